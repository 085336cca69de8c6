/** Messages 190 and 191: members compare their clocks. */
import { choice, flag, u53 } from '../formats/layout.js'
import { familyCodec, trailing } from './fields.js'

/**
 * What a node's time rests on.
 *
 * - `agreed`: the clocks of a majority of the members confirm it now.
 * - `carried`: they did earlier, here or at a peer. The monotonic clock has carried it forward since.
 * - `unknown`: they have not since the node started.
 */
export type TimeBasis = 'agreed' | 'carried' | 'unknown'

/** The sender's clocks, in milliseconds since 1970. */
export interface ClockReading {
  /** Its host's wall clock. */
  readonly hostMs: number
  /** The cluster's time as it has it. */
  readonly clusterMs: number
  readonly basis: TimeBasis
  /** Its cluster time has stepped lately. */
  readonly hasStepped: boolean
}

/** Has a reading too, so that the receiver hears of a jump at once. */
export interface TimeAsk extends ClockReading {
  readonly type: 'timeAsk'
  readonly id: number
}

export interface TimeAnswer extends ClockReading {
  readonly type: 'timeAnswer'
  readonly id: number
  /** The longest pause of its process in the last seconds, if it had one. */
  readonly pausedMs?: number | undefined
}

export type TimeMessage = TimeAsk | TimeAnswer

const READING = {
  hostMs: u53,
  clusterMs: u53,
  basis: choice('unknown', 'carried', 'agreed'),
  hasStepped: flag,
}

export const TIME_CODEC = familyCodec<TimeMessage>({
  timeAsk: READING,
  timeAnswer: { ...READING, pausedMs: trailing(u53) },
})
