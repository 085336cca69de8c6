/** The interface between buckets and their client. client.ts implements it. */
import type { Closing } from './closing.js'
import type { Deadline } from './deadline.js'
import type { UnsettledChanges } from './documents/unsettled-changes.js'
import type { CallOptions } from './options/call-options.js'
import type { Platform } from './platform.js'
import type { KeyQueue } from './queue/key-queue.js'
import type { CallReply, Fields } from './transport/target.js'
import type { ChangeOf, Watch, WatchMark } from './watch/watch.js'

/** What buckets need of a client. */
export interface Caller {
  readonly platform: Platform
  readonly maxPending: number
  readonly unsettled: UnsettledChanges
  readonly closing: Closing
  /** Starts the timeout of a call. */
  deadline(options: CallOptions): Deadline
  /** Returns a unique operation id, which makes retries of a write idempotent. */
  operation(): string
  /** The errors CONDITION_FAILED, LOCK_HELD and TRANSACTION_CONFLICT are answers. The others throw. */
  call(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<CallReply>
  /** Watches with the fields of the op `watch`. */
  watch<Change>(fields: Fields, options: CallOptions, changeOf: ChangeOf<Change>): Watch<WatchMark | Change>
  /** True while its calls are few, and their values small. At least `calls` count as under way. */
  isLight(calls: number): boolean
  /** Admits a call that waits or makes several requests. Throws CLOSED or OVERLOADED. */
  admit(deadline: Deadline, bytes?: number, requests?: number): void
  /** Adds the bytes of a value to an admitted call. Throws OVERLOADED. */
  charge(deadline: Deadline, bytes: number): void
  /** Must follow an `admit` that did not throw. */
  release(deadline: Deadline): void
  /** The queue of a key's calls. A job or a read must be added at once. */
  queueOf(id: string): KeyQueue
  /** True if a new job would have to wait for a write. */
  isQueued(id: string): boolean
  /** Calls `listener` at each `reauthenticate`. Returns a function that ends this. */
  onUserChange?(listener: () => void): (() => void) | undefined
}
