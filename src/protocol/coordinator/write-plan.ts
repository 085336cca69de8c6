/** What a quorum write (write.ts) is given, and what it answers. */
import type { WriteKind } from '../../wire/messages.js'
import type { ChangeOrder } from '../documents/order.js'
import type { DurableBy, Placement, WriteFields } from '../effects.js'
import type { PauseMark } from '../liveness/pause-mark.js'
import type { Ballot } from '../updates/ballots.js'
import type { QuorumChoice } from './quorum.js'

export interface Written {
  readonly status: 'ok'
  readonly context: Uint8Array
  readonly object: Uint8Array | undefined
  readonly fastest: string
  /** The expiry of a changed document, if it has one. */
  readonly expiryMs?: number
  /** A fallback counted towards W, or towards the read before the write. */
  readonly sloppy?: true
  /** Its merge with the writes that it has met (indexes/meetings.ts). */
  readonly merge?: Uint8Array
}

export type WriteTask =
  /** `base` is merged into the local copy first. */
  | {
      readonly kind: 'write'
      readonly write: WriteFields
      readonly context: Uint8Array
      readonly base?: Uint8Array
    }
  /** Replicates an existing object. `operation` identifies the earlier attempt in it. */
  | { readonly kind: 'keep'; readonly object: Uint8Array; readonly operation?: Uint8Array }

/**
 * A put, delete or touch with the bucket's defaults filled in. The coordinator builds it once, from a client's request or a
 * forwarded one. The same object then goes through the state machine and the key queue to the kernel.
 */
export interface CoordinatedWrite extends WriteFields {
  readonly rowKey: Uint8Array
  /** Undefined for a blind write. */
  readonly context: Uint8Array | undefined
  readonly kind: WriteKind
  /** Resolved again if the owners change during the write. */
  readonly w: QuorumChoice
  /** With `local`: the zone of the node that the client asked. */
  readonly zone?: string | undefined
  /** Fallbacks count towards W. */
  readonly sloppy: boolean
  readonly returnObject: boolean
  /** The owner to try first when forwarding, or ''. */
  readonly preferred: string
  readonly deadlineMs: number
  /** From its arrival at this node. */
  readonly pauseMark?: PauseMark | undefined
  /** Another node forwarded it, so it is not forwarded again, unless it is ordered. */
  readonly forwarded: boolean
  /** Of an ordered write: the node that forwarded it. */
  readonly sender?: string
  /** It may only be passed on, to an owner before its sender. */
  readonly isRelayed?: boolean | undefined
  /** The first reachable owner coordinates it, even if that one is busy or slow. */
  readonly isOrdered?: boolean | undefined
  /** Of a put: see updates/unchanged-put.ts. */
  readonly ifUnchanged?: boolean | undefined
  /** With `ifUnchanged`: its read has found a value. Wire version 20 does not carry it. */
  readonly mustExist?: boolean | undefined
  /** It is an update that counts only by a majority of the owners (updates/round.ts). */
  readonly isExact?: boolean | undefined
  /** Of an update: its client has given up on an earlier attempt. */
  readonly isRepeat?: boolean | undefined
  /** Of a repeated put if unchanged: how long before `wallMs` it was first sent. Wire version 20 does not carry it. */
  readonly ageMs?: number | undefined
  /** Of a delete without a context: it is refused if a value was written after this wall time. */
  readonly writtenUpToMs?: number | undefined
  /** Set when the write begins, since it may wait in a queue first. */
  prunable: WriteFields['prunable']
  /** Only a change has it. */
  readonly order?: ChangeOrder
}

/** The coordinator's decisions when a write begins. */
export interface WritePlan {
  readonly id: number
  readonly self: string
  readonly placement: Placement
  /** W as a number of nodes under `placement`. */
  readonly needed: number
  readonly durableBy: DurableBy
  /** How long a durable copy usually takes at most, and who was late before. Without it, none is ever late. */
  readonly disks?: { readonly lateAfterMs: number; isLate(member: string): boolean } | undefined
  /** The spare owners, which may delay their commit. Read each time the write is sent. */
  readonly spared?: { readonly owners: readonly string[] } | undefined
  /** With `local`: true if this owner of another zone can pass the write on now, or get it that way. */
  readonly canRelay?: ((owner: string) => boolean) | undefined
  /** Of an exact update. */
  readonly ballot?: Ballot | undefined
  /** A fallback counted for the read before this write. */
  readonly hasReadSloppily?: true | undefined
}
