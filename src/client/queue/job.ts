/** A call while it is in a key's queue. */
import type { Deadline } from '../deadline.js'
import { RotundaError } from '../errors.js'
import type { Timer } from '../platform.js'
import type { CallReply, Written } from '../transport/target.js'
import type { Work } from './key-work.js'

export interface Job<Own = Work> {
  readonly work: Own
  /** It waits for no function of an update: a `get` or `put` by such a function, or a single request of an atomic key. */
  readonly isNested: boolean
  readonly deadline: Deadline
  readonly resolve: (written: Written) => void
  readonly reject: (error: unknown) => void
  /** Its turn has come, so it may have been sent. */
  hasBegun?: boolean
  /** Enforces the deadline while the job waits. After that, the work enforces it. */
  timer?: Timer
  stopListening?: (() => void) | undefined
  /** Set when a shared change was refused: the next write that begins with this job holds at most this many. */
  maxShared?: number
  /** A get may return its value, so it has perhaps taken effect even if it is never sent. */
  isReadBack?: boolean
  /** Of an update: how often it has run in vain. */
  staleRuns?: number | undefined
  /** What its next run builds on, in place of a read. */
  known?: CallReply | undefined
  /** Its function has skipped or thrown on a draft of another update. That counts once the draft is written. */
  declined?: { readonly thrown?: readonly [error: unknown] } | undefined
}

/** A shared write ends with the earliest deadline, so only calls with about as much time share one. */
export function hasLikeTime({ deadline }: Job, leftMs: number): boolean {
  return deadline.leftMs > leftMs / 2 && deadline.leftMs < leftMs * 2
}

/** Each caller gets an error of its own, for its stack. */
export function copyOf(error: unknown): unknown {
  return error instanceof RotundaError ? new RotundaError(error) : error
}
