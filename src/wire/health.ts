/** Messages 230 to 232: health probes and reports among members. */
import { choice, counted, flag, record, repeated, text, u53 } from '../formats/layout.js'
import { familyCodec, trailing } from './fields.js'

/** What the sender thinks of itself, and of the receiver. */
export interface Opinions {
  readonly isSick: boolean
  readonly findsYouSick: boolean
  /** Unless both are false: the same for failing, which moves the ordered writes. */
  readonly failing?: { readonly self: boolean; readonly you: boolean } | undefined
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

/** Worst first. `out`: not settled. `unlinked`: well, but it lacks a good link to a member that is well too. */
export const FITNESS = ['out', 'sick', 'unlinked', 'fit'] as const
export const SYMPTOMS = ['full-disk', 'slow-disk', 'unmeasured-disk', 'sick'] as const
export type Symptom = (typeof SYMPTOMS)[number]

/** For the readiness probes of the others. Sent on every new connection, and again when it changes. */
export interface FitnessReport {
  readonly type: 'fitnessReport'
  readonly id: number
  readonly fitness: (typeof FITNESS)[number]
  /** Also those that all members have, which make none `sick`. */
  readonly symptoms: readonly Symptom[]
  /** The ids of the processes that the sender does not reach, or that are `out` or `sick`. */
  readonly unfit: readonly string[]
}

export type HealthMessage = HealthAsk | HealthAnswer | FitnessReport

const OPINIONS = { isSick: flag, findsYouSick: flag }
const FAILING = { failing: trailing(record({ self: flag, you: flag })) }

export const HEALTH_CODEC = familyCodec<HealthMessage>({
  healthAsk: { ...OPINIONS, ...FAILING },
  healthAnswer: { ...OPINIONS, readMs: u53, writeMs: u53, refuses: flag, ...FAILING },
  fitnessReport: {
    fitness: choice(...FITNESS),
    symptoms: counted(choice(...SYMPTOMS), 1),
    unfit: repeated(text(32)),
  },
})
