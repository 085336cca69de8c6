/** What a node tells its peers of its own state: whether they can be settled, and how its jobs get on. */
import type { StallJson } from '../common/status/cluster-json.js'
import { JOBS, STALL_REASONS } from '../common/status/terms.js'
import { WireError } from '../formats/bytes.js'
import { choice, type Field, f64, flag, record, repeated, text, u53 } from '../formats/layout.js'
import { familyCodec, trailing } from './fields.js'

/** Sent on every new connection, and again when it changes. */
export interface SettlingReport {
  readonly type: 'standing'
  readonly id: number
  /** The sender has hints to replay to the receiver. */
  readonly hasHints: boolean
  /** `LACK:TEXT`, or empty if the sender is settled (health/settling.ts). Only processes of its own member get the text. */
  readonly reason: string
}

export interface RefillEstimate {
  /** From 0 to 1. */
  readonly done: number
  readonly bytesPerSecond: number
  /** Undefined if the refill has just begun, or stands still. */
  readonly secondsLeft: number | undefined
}

/** Sent about once a second during a refill. */
interface RefillProgressMessage extends RefillEstimate {
  readonly type: 'refillProgress'
  readonly id: number
  /** The sender still copies rows from an owner that has not refused it. */
  readonly isCopying: boolean
}

/** Sent on a new connection by a node that is refilled after a crash, and taken back if it loses more. */
interface OnlyCrashed {
  readonly type: 'onlyCrashed'
  readonly id: number
  /** The sender still has all that it had synced. */
  readonly isSo: boolean
}

export interface Obstacle {
  /** The id of the process that holds a job up. */
  readonly member: string
  readonly reason: StallJson['reason']
}

export interface Stall extends Obstacle {
  readonly job: StallJson['job']
}

/** Sent on every new connection, and again when it changes much. */
export interface JobReport {
  readonly type: 'jobReport'
  readonly id: number
  /** The bytes that moves may still copy to the sender. */
  readonly roomBytes: number
  /** The sender's jobs that stand still. */
  readonly stalls: readonly Stall[]
}

export interface PartitionSize {
  readonly partition: number
  readonly rows: number
  /** Of the objects. */
  readonly bytes: number
}

/** The sender's partitions that groups have made much larger than its others. */
export interface LargePartitions {
  readonly type: 'largePartitions'
  readonly id: number
  /** The Q by which they are numbered. */
  readonly partitions: number
  readonly sizes: readonly PartitionSize[]
}

export type StandingMessage =
  LargePartitions | SettlingReport | RefillProgressMessage | OnlyCrashed | JobReport

const share: Field<number> = {
  write: f64.write,
  read(body) {
    const value = body.f64()
    if (!(value >= 0 && value <= 1)) throw new WireError('a share is from 0 to 1')
    return value
  },
}

export const STANDING_CODEC = familyCodec<StandingMessage>({
  standing: { hasHints: flag, reason: text(0xffff) },
  refillProgress: { done: share, bytesPerSecond: u53, isCopying: flag, secondsLeft: trailing(u53) },
  onlyCrashed: { isSo: flag },
  largePartitions: {
    partitions: u53,
    sizes: repeated(record<PartitionSize>({ partition: u53, rows: u53, bytes: u53 })),
  },
  jobReport: {
    roomBytes: u53,
    stalls: repeated(
      record<Stall>({ job: choice(...JOBS), member: text(32), reason: choice(...STALL_REASONS) }),
    ),
  },
})
