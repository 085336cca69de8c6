/** What can be done to a row. Operations wait in the key's queue (key-queues.ts). */

import type { Expiry } from '../../wire/messages.js'
import type { LocalFault, WriteFields } from '../effects.js'

export interface KeyWrite {
  readonly kind: 'write'
  readonly conversation: number
  readonly write: WriteFields
  readonly context: Uint8Array
  /** If this merge throws, the write is refused too. */
  readonly basis?: KeyMerge | undefined
}

export interface KeyMerge {
  readonly kind: 'merge'
  /** The local state machine that waits for the result, or 0. */
  readonly conversation: number
  /** The peer that waits for an answer to `messageId`, or ''. */
  readonly peer: string
  readonly messageId: number
  readonly object: Uint8Array
  /** The row was exchanged with enough other owners: it is complete again. */
  readonly completes?: boolean
  /** Wait for the disk in every durability mode. `Replica` handles this; the queue ignores it. */
  readonly durable?: boolean
  /** No client waits for it. */
  readonly isOfJob?: boolean
  /** Takes the result in place of a conversation or peer. */
  readonly done?: (fault: LocalFault | 'refused' | undefined) => void
  /** Of a peer's exact update. The answer counts only if no higher ballot is promised once it is stored. */
  readonly bid?: { readonly rowKey: Uint8Array; readonly ballot: number } | undefined
  /** For an atomic key. It takes the result in place of a conversation or peer. */
  readonly vote?: PendingVote
  /** The queue sets it when it applies the merge: the row's object, if that has met this one (indexes/meetings.ts). */
  met?: Uint8Array
}

/** A row as a merge found it. `known` is false if it was unreadable. */
export interface RowBefore {
  readonly object: Uint8Array | undefined
  readonly known: boolean
  readonly incomplete: boolean
}

export interface PendingVote {
  /** Once it is applied: true if it only promised a ballot, or accepted again what the row showed already. */
  keepsState(): boolean
  /** The queue sets it when it applies the merge. */
  before: RowBefore | undefined
  done(fault: LocalFault | 'refused' | undefined): void
}

/**
 * Drops the row if its object still has this digest. All members have agreed that the versions it covers cannot come
 * back. If the row has a live value, only obsolete entries of its version vector are pruned.
 */
export interface KeyDrop {
  readonly kind: 'drop'
  /** The object's digest, 16 bytes. */
  readonly digest: Uint8Array
  /** Identifies the round of tombstone GC that waits. */
  readonly ticket: number
  /** Takes the result in its place. */
  readonly done?: KeyMerge['done']
  /** This node does not own the key and all owners have this state, so live values are dropped too. */
  readonly isElsewhere?: boolean
  /** Drop the row only if it is damaged, whatever its digest. No other owner has the key. */
  readonly ifDamaged?: boolean
  /** Drop only these expired values. Their dots stay in the version vector. */
  readonly expiry?: Expiry | undefined
  /** With `expiry`, on a former owner: what the owners keep. It is merged into the row, which may be older than the digest. */
  readonly left?: Uint8Array | undefined
  /** Its commit may wait a moment for a client's, and share that sync. `Replica` handles this. */
  readonly mayWait?: boolean
}

export type KeyOperation = KeyWrite | KeyMerge | KeyDrop
