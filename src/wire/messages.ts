/**
 * What nodes say to each other. A frame holds a batch of messages; each message is
 *
 *   u8 type, u32 id, u32 length of the body, body
 *
 * `id` belongs to the asker; an answer quotes it. `ring` is the digest of the placement table under which a request was sent:
 * a node never answers under a table that differs from its own, it answers `stale` with its membership state instead.
 * Deadlines on the wire are time left, never clock readings.
 */

import type {
  SegmentKeys,
  SegmentKeysFound,
  SegmentRows,
  SegmentRowsFound,
  TreeNodes,
  TreeNodesFound,
  TreeRoots,
  TreeRootsFound,
} from './entropy-messages.js'
import type { PassingMessage } from './passing-messages.js'
import type { ReapMessage } from './reaping-messages.js'

export type * from './entropy-messages.js'
export type * from './passing-messages.js'
export type * from './reaping-messages.js'

/** Their numbers on the wire: append, never renumber. */
export const MESSAGE_NUMBERS = {
  replicaWrite: 1,
  replicaWritten: 2,
  replicaRead: 3,
  replicaRow: 4,
  forwardRead: 5,
  forwardReadDone: 6,
  forwardWrite: 7,
  forwardWriteDone: 8,
  rangeRead: 9,
  rangeRows: 10,
  listKeys: 11,
  keyPage: 12,
  ping: 13,
  pong: 14,
  forwardOffer: 15,
  forwardAccept: 16,
  hintedWrite: 17,
  gossipDigest: 20,
  gossipState: 21,
  joinRequest: 22,
  joinAnswer: 23,
  joinPrepare: 24,
  joinPrepared: 25,
  joinAbort: 26,
  gossipSummary: 27,
  gossipNews: 28,
  birth: 29,
  tokensDigest: 30,
  tokensKnown: 31,
  treeRoots: 40,
  treeRootsFound: 41,
  treeNodes: 42,
  treeNodesFound: 43,
  segmentKeys: 44,
  segmentKeysFound: 45,
  segmentRows: 46,
  segmentRowsFound: 47,
  reapAsk: 48,
  reapAnswer: 49,
  reapAgree: 50,
  reapDrop: 51,
  reapDropped: 52,
  reapFlush: 53,
  reapFlushed: 54,
  passedRequest: 56,
  passedAnswer: 57,
  passedArrived: 58,
  expiryAsk: 60,
  tokensProposed: 75,
  listBuckets: 80,
  bucketPage: 81,
} as const
export type MessageType = keyof typeof MESSAGE_NUMBERS

/** How a replica answered. The order is the wire's: append, never renumber. */
export const ReplicaStatus = {
  /** Written: durable in the mode in force. Read: see the object. */
  ok: 0,
  /** Read: the object equals the one whose digest was sent. */
  same: 1,
  /** Read: certainly no row. */
  missing: 2,
  /** Read: there may be a row that cannot be trusted. Never to be taken for missing. */
  unknown: 3,
  /** Another placement table is in force here; `state` carries the membership it follows from. */
  stale: 4,
  /** Storage is fenced or closed. */
  unavailable: 5,
  /** Storage is below its free-space floor. */
  full: 6,
  /** Queues are full; nothing was begun. */
  overloaded: 7,
  /** The bytes were not a valid object. */
  refused: 8,
  /** Written: held in memory, and the disk has it later (durability `buffered`). It counts towards W, and is no durable copy. */
  buffered: 9,
  /** Read: another object than the one whose digest was sent; `object` is its skeleton, which tells whether it is worth asking for. */
  skeleton: 10,
} as const
export type ReplicaStatus = (typeof ReplicaStatus)[keyof typeof ReplicaStatus]

/** 64 bits as two unsigned 32-bit halves: cheap to compare, cheap to send. */
export interface Digest64 {
  readonly high: number
  readonly low: number
}

export interface ReplicaWrite {
  readonly type: 'replicaWrite'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  /** Answer when the disk has it, whatever the mode in force is. */
  readonly durable: boolean
}
export interface ReplicaWritten {
  readonly type: 'replicaWritten'
  readonly id: number
  readonly status: ReplicaStatus
  /** Only with `stale`. */
  readonly state: Uint8Array
}
export interface ReplicaRead {
  readonly type: 'replicaRead'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  readonly rowKey: Uint8Array
  /** 16 bytes: digest of the asker's own object; all zero = it has none; empty = send the object in any case. */
  readonly digest: Uint8Array
}
export interface ReplicaRow {
  readonly type: 'replicaRow'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack rows: its versions count, its silence about others does not, and it does not count towards R. */
  readonly incomplete: boolean
  readonly object: Uint8Array
  readonly state: Uint8Array
}
export interface ForwardRead {
  readonly type: 'forwardRead'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all (from wire version 2 on). */
  readonly r: number
  /** Only owners count. */
  readonly strict: boolean
}
export interface ForwardReadDone {
  readonly type: 'forwardReadDone'
  readonly id: number
  readonly outcome:
    | RemoteFailure
    | {
        readonly status: 'ok'
        readonly known: boolean
        readonly object: Uint8Array
        readonly fastest: string
      }
}
export interface ForwardWrite {
  readonly type: 'forwardWrite'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all (from wire version 2 on). */
  readonly w: number
  readonly tombstone: boolean
  readonly blind: boolean
  /** A put without a context that replaces what its coordinator reads (from wire version 4 on). */
  readonly replaces: boolean
  readonly returnObject: boolean
  /** Only owners count. */
  readonly strict: boolean
  readonly wallMs: number
  /** When the value ends, in wall milliseconds; absent or 0: never (from wire version 9 on). */
  readonly expiryMs?: number
  /** A touch: it raises ends to `expiryMs` and writes no version (from wire version 9 on). */
  readonly touches?: boolean
  readonly context: Uint8Array
  readonly attributes: Uint8Array
  readonly operation: Uint8Array
  readonly value: Uint8Array
}
export interface ForwardWriteDone {
  readonly type: 'forwardWriteDone'
  readonly id: number
  readonly outcome:
    | RemoteFailure
    | {
        readonly status: 'ok'
        readonly context: Uint8Array
        readonly known: boolean
        readonly object: Uint8Array
        readonly fastest: string
      }
}
/** Why a forwarded request failed; `begun` is false when it certainly had no effect, so that another owner may be asked. */
export interface RemoteFailure {
  readonly status: 'error'
  readonly begun: boolean
  readonly code: string
  readonly message: string
  readonly numbers: readonly (readonly [string, number])[]
}
export interface RangeRead {
  readonly type: 'rangeRead'
  readonly id: number
  readonly ring: Digest64
  readonly from: Uint8Array
  readonly maxRows: number
  readonly maxBytes: number
}
export interface RangeRows {
  readonly type: 'rangeRows'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  /** Where the scan goes on; empty = the range is finished. */
  readonly next: Uint8Array
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly object: Uint8Array }[]
}
export interface ListKeys {
  readonly type: 'listKeys'
  readonly id: number
  readonly ring: Digest64
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  /** Empty = from the start. */
  readonly after: Uint8Array
  readonly limit: number
}
export interface KeyPage {
  readonly type: 'keyPage'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  readonly state: Uint8Array
  /** Keys with the 16-byte version digest of their object, and whether a live version is in it; an empty digest = unreadable. */
  readonly keys: readonly {
    readonly key: Uint8Array
    readonly live: boolean
    readonly digest: Uint8Array
    /** A reader is shown several values. Before wire version 9 the bit is never set, and ignored. */
    readonly conflict?: boolean
  }[]
  readonly done: boolean
}
/** The first `limit` names of buckets from `from` (included) to `to` (excluded), in byte order. */
export interface BucketRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly limit: number
}
/** Wire version 9. */
export interface ListBuckets extends BucketRange {
  readonly type: 'listBuckets'
  readonly id: number
}
export interface BucketPage {
  readonly type: 'bucketPage'
  readonly id: number
  /** Names may be missing: the scan failed, or the node is being refilled. */
  readonly incomplete: boolean
  readonly names: readonly Uint8Array[]
}
export interface Ping {
  readonly type: 'ping'
  readonly id: number
}
export interface Pong {
  readonly type: 'pong'
  readonly id: number
}
/** "Would you take a write from me?": asked of a peer not heard from just now, so that a paused one is never handed a write. */
export interface ForwardOffer {
  readonly type: 'forwardOffer'
  readonly id: number
}
export interface ForwardAccept {
  readonly type: 'forwardAccept'
  readonly id: number
}
/** A replica write for an owner that is away: keep it durably, and hand it on when it is back. Answered by ReplicaWritten. */
export interface HintedWrite {
  readonly type: 'hintedWrite'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  /** Node id of the owner, 32 hex digits. */
  readonly target: string
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
}
export interface GossipDigest {
  readonly type: 'gossipDigest'
  readonly id: number
  /** 16 bytes. */
  readonly digest: Uint8Array
}
export interface GossipState {
  readonly type: 'gossipState'
  readonly id: number
  readonly state: Uint8Array
  /** The sender lacks nothing we know of: no answer is wanted. */
  readonly final: boolean
}
export interface JoinRequest {
  readonly type: 'joinRequest'
  readonly id: number
  readonly nodeId: string
  readonly name: string
  readonly address: string
  readonly peerAddress: string
  readonly zone: string
  readonly weight: number
  readonly boot: number
  readonly incarnation: string
  /** It is to come in as somebody's replacement. */
  readonly place?: Place | undefined
}
/** The place that a newcomer is to take. */
export interface Place {
  /** Name or id of the member that has it. */
  readonly of: string
  /** Whose weight it is to have: that of the member, instead of its own. */
  readonly weight: boolean
  /** Likewise the zone. */
  readonly zone: boolean
}
export interface JoinAnswer {
  readonly type: 'joinAnswer'
  readonly id: number
  readonly verdict: 'accepted' | 'later' | 'refused'
  /** A sentence, unless accepted. */
  readonly reason: string
  /** The id to use from now on: another than asked for when an empty directory comes back under a member's name. */
  readonly nodeId: string
  /** Added to the boot counter of the new directory, so that it counts on from the old one. */
  readonly bootBase: number
  readonly state: Uint8Array
}
export interface JoinPrepare {
  readonly type: 'joinPrepare'
  readonly id: number
  readonly nodeId: string
  readonly ring: Digest64
}
export interface JoinPrepared {
  readonly type: 'joinPrepared'
  readonly id: number
  readonly verdict: 'ready' | 'busy' | 'data' | 'stale'
  readonly state: Uint8Array
}
export interface JoinAbort {
  readonly type: 'joinAbort'
  readonly id: number
  readonly nodeId: string
}

/** "This is what I know, in short; what do I lack?" Wire version 2. */
export interface GossipSummary {
  readonly type: 'gossipSummary'
  readonly id: number
  readonly summary: Uint8Array
}
/** Part of a membership state. Wire version 2. */
export interface GossipNews {
  readonly type: 'gossipNews'
  readonly id: number
  /** What the sender knows, in short, where it wants to be told what it lacks; else empty. */
  readonly summary: Uint8Array
  readonly news: Uint8Array
}

/** Between nodes without a cluster: who of them begins one. Only to those whose Hello has `births`. */
export interface BirthWord {
  readonly type: 'birth'
  /** The number of the question, of whoever asks; an answer quotes it. */
  readonly id: number
  /** `ask`: may I begin? `yes`: nobody else may. `no`: not now. `withdrawn`: I do not ask that any more, and have begun nothing. */
  readonly word: 'ask' | 'yes' | 'no' | 'withdrawn'
  /** Of `ask`: where its sender stands in the list that it was given, from 0. */
  readonly place: number
  /** Of `no`: why, for people. */
  readonly reason: string
}

/** "This is what I know of API tokens, in short." Wire version 6. */
export interface TokensDigest {
  readonly type: 'tokensDigest'
  readonly id: number
  /** 16 bytes. */
  readonly digest: Uint8Array
}
/** New API tokens, for the arbiter to accept or not. It answers with `tokensKnown`. Wire version 9. */
export interface TokensProposed {
  readonly type: 'tokensProposed'
  readonly id: number
  readonly tokens: Uint8Array
}

/** Records of API tokens: all that are known, or some that are new. Wire version 6. */
export interface TokensKnown {
  readonly type: 'tokensKnown'
  readonly id: number
  /** The sender wants to be told what it lacks of all. */
  readonly asks: boolean
  readonly tokens: Uint8Array
}

export type Message =
  | ReplicaWrite
  | ReplicaWritten
  | ReplicaRead
  | ReplicaRow
  | ForwardRead
  | ForwardReadDone
  | ForwardWrite
  | ForwardWriteDone
  | RangeRead
  | RangeRows
  | ListKeys
  | KeyPage
  | ListBuckets
  | BucketPage
  | Ping
  | Pong
  | ForwardOffer
  | ForwardAccept
  | HintedWrite
  | GossipDigest
  | GossipState
  | JoinRequest
  | JoinAnswer
  | JoinPrepare
  | JoinPrepared
  | JoinAbort
  | GossipSummary
  | GossipNews
  | BirthWord
  | TokensDigest
  | TokensKnown
  | TokensProposed
  | TreeRoots
  | TreeRootsFound
  | TreeNodes
  | TreeNodesFound
  | SegmentKeys
  | SegmentKeysFound
  | SegmentRows
  | SegmentRowsFound
  | ReapMessage
  | PassingMessage
