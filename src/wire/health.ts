/** Messages 230 and 231 (wire version 18): health probes among members. */
import { familyCodec, flag, u53 } from './layout.js'

/** What the sender thinks of itself, and of the receiver. */
export interface Opinions {
  readonly isSick: boolean
  readonly findsYouSick: boolean
}

export interface HealthAsk extends Opinions {
  readonly type: 'healthAsk'
  /** 0 only tells of a changed opinion, and gets no answer. */
  readonly id: number
}

export interface HealthAnswer extends Opinions {
  readonly type: 'healthAnswer'
  readonly id: number
  /** How long a read and a write of the sender's disk take now. */
  readonly readMs: number
  readonly writeMs: number
  /** Its disk is full, stalled or failing. */
  readonly refuses: boolean
}

export type HealthMessage = HealthAsk | HealthAnswer

const OPINIONS = { isSick: flag, findsYouSick: flag }

export const HEALTH_CODEC = familyCodec<HealthMessage>({
  healthAsk: OPINIONS,
  healthAnswer: { ...OPINIONS, readMs: u53, writeMs: u53, refuses: flag },
})
