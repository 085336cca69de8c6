/** What operators ask of a node, and what they get: properties of buckets, changes of the cluster, plans, backups, health. As in requests.ts outcomes are values, and `done` is called once. */
import type { Failure } from '../errors.js'
import type { QuorumChoice } from '../protocol/coordinator/quorum.js'
import type { TokenRecord, TokenSet } from '../protocol/membership/tokens.js'
import type { HistoryMark } from '../protocol/tombstone-gc/history.js'
import type { CopiedRow } from '../wire/backup-rows.js'
import type { ClusterView, Health, RingView } from './cluster-view.js'
import type { Series } from './metrics.js'

/** What requests for keys of a bucket take where they do not say themselves. */
export interface BucketView {
  readonly r: QuorumChoice
  readonly w: QuorumChoice
  readonly sloppy: boolean
  /** `resolve: newest`. */
  readonly newest?: boolean
  /** The time to live of puts that name none. */
  readonly ttlMs?: number
}

export interface BucketRequest {
  readonly bucket: Uint8Array
  /** What is undefined stays at the cluster's default; undefined as a whole: the bucket's properties are dropped. */
  readonly properties: Partial<BucketView> | undefined
  readonly deadlineMs: number
}

export interface BucketSet {
  readonly status: 'ok'
}

export interface TokenChange {
  readonly kind: 'add' | 'revoke'
  readonly record: TokenRecord
  readonly deadlineMs: number
}

export interface TokenChanged {
  readonly status: 'ok'
}

/** What an operator wants to be done with a member. */
export interface ChangeRequest {
  readonly kind: 'leave' | 'remove' | 'replace' | 'weight' | 'zone'
  /** Its name or its id. */
  readonly member: string
  readonly weight?: number | undefined
  readonly zone?: string | undefined
  /** Of a replacement: the name under which the new machine will come. */
  readonly by?: string | undefined
  /** Of a removal or replacement: record it without asking the other members. */
  readonly force?: boolean | undefined
  readonly deadlineMs: number
}

/** What an operator wants to be done with the whole cluster. */
export type ClusterChangeRequest =
  /** So many partitions, a power of two; absent: twice as many as there are. */
  | { readonly kind: 'split'; readonly partitions?: number | undefined; readonly deadlineMs: number }
  /** N. */
  | { readonly kind: 'copies'; readonly copies: number; readonly deadlineMs: number }

/** A change whose consequences somebody wants to see before it is made. Members by name or id, but for one that is to come: by name. */
export type PlanRequest =
  | { readonly kind: 'join'; readonly member: string; readonly weight?: number; readonly zone?: string }
  | { readonly kind: 'leave' | 'remove'; readonly member: string }
  | { readonly kind: 'weight'; readonly member: string; readonly weight: number }
  | { readonly kind: 'zone'; readonly member: string; readonly zone: string }
  | {
      readonly kind: 'replace'
      readonly member: string
      readonly by: string
      readonly weight?: number
      readonly zone?: string
    }
  | { readonly kind: 'split'; readonly partitions?: number }
  | { readonly kind: 'copies'; readonly copies: number }

/** Partitions of which one member would become an owner in place of another. */
export interface PlannedMove {
  /** By name; undefined: there are more copies than before. */
  readonly from: string | undefined
  /** Undefined: there are fewer. */
  readonly to: string | undefined
  readonly partitions: number
  /** About so many bytes of objects; undefined: this node cannot tell. */
  readonly bytes: number | undefined
}

/** What a member owns: copies of partitions, and how many it should own by weight. */
export interface Share {
  readonly partitions: number
  readonly due: number
}

export interface PlannedShare {
  readonly name: string
  /** Undefined: not a member before, or after. */
  readonly before: Share | undefined
  readonly after: Share | undefined
}

export interface Planned {
  readonly status: 'ok'
  readonly partitions: { readonly before: number; readonly after: number }
  readonly copies: { readonly before: number; readonly after: number }
  /** Partitions that are on their way already; the plan begins where they arrive. */
  readonly moving: number
  readonly moves: readonly PlannedMove[]
  /** By name. */
  readonly members: readonly PlannedShare[]
  /** Partitions whose bytes this node knows since it holds them; of the others it takes the mean of these. */
  readonly known: number
}

export interface Changed {
  readonly status: 'ok'
  /** Partitions that are on their way to other owners. */
  readonly moving: number
  /** Q and N from now on; there may be fewer members than copies are wanted. */
  readonly partitions: number
  readonly copies: number
}

/** Asked by id of the member that is meant. */
export interface ViewRequest {
  readonly member: string
  readonly deadlineMs: number
}

export interface Viewed {
  readonly status: 'ok'
  readonly cluster: ClusterView
}

export interface CopyRequest {
  /** Id of the member that is meant; undefined: whoever is asked. */
  readonly member?: string | undefined
  /** `rows`: this node's own, whole; `digests`: the same, each with the digest of its object; `kept`: what it keeps for owners that are away. */
  readonly of: 'rows' | 'digests' | 'kept'
  /** First row key, included. */
  readonly from: Uint8Array
  /** Where to stop, excluded; undefined = the end. */
  readonly to: Uint8Array | undefined
  readonly deadlineMs: number
}

export interface CopiedRange {
  readonly status: 'ok'
  /** See src/wire/backup-rows.ts. */
  readonly page: Uint8Array
}

export interface RestoreRequest {
  /** As of a copy. */
  readonly member?: string | undefined
  /** With objects that the kernel has found to be such, under their own keys. */
  readonly rows: readonly CopiedRow[]
  /** How far this member's history of reaping had come when the backup was begun, if it knows. */
  readonly mark: HistoryMark | undefined
  /** Also values that may have been deleted since. */
  readonly allowReaped: boolean
  readonly deadlineMs: number
}

export interface Restored {
  readonly status: 'ok'
  /** A quorum of the owners has them on their disks. */
  readonly written: number
  /** The owners had all of it. */
  readonly known: number
  /** Left out: they would add a value that may have been deleted since. */
  readonly held: number
  /** Not written, or only in part; they may be sent again. */
  readonly failed: number
}

export interface ExplainRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly deadlineMs: number
}

export interface ReplicaExplanation {
  readonly nodeId: string
  readonly name: string
  readonly answer: 'ok' | 'missing' | 'unknown' | 'timeout' | 'down' | 'refused'
  readonly tookMs: number | undefined
  /** Why not, in words, where answer is none of ok and missing. */
  readonly reason: string | undefined
  readonly object: Uint8Array | undefined
  /** This replica may lack rows and does not count towards R. */
  readonly incomplete: boolean
  /** The replica's copy is a fallback's (hinted) one. */
  readonly hint: boolean
}

export interface Explained {
  readonly status: 'ok'
  readonly partition: number
  /** The 64-bit key hash. */
  readonly hash: bigint
  readonly preferenceList: readonly {
    readonly nodeId: string
    readonly name: string
    readonly owner: boolean
  }[]
  readonly replicas: readonly ReplicaExplanation[]
}

/** Monotonic counters and gauges by Prometheus-style name without prefix. */
export type Measurements = ReadonlyMap<Series, number>

/** What operators, and whoever watches, hold of a node. */
export interface Administration {
  explain(request: ExplainRequest, done: (outcome: Explained | Failure) => void): void
  /** Undefined for a node that has no cluster yet. */
  bucket(bucket: Uint8Array): BucketView | undefined
  setBucket(request: BucketRequest, done: (outcome: BucketSet | Failure) => void): void
  /** API tokens as this node knows them now. */
  readonly tokenBook: TokenSet
  /** Adds an API token, or revokes one. Answered once it is on this node's disk; the others hear of it at once. */
  changeToken(request: TokenChange, done: (outcome: TokenChanged | Failure) => void): void
  /** The cluster as another member sees it. */
  view(request: ViewRequest, done: (outcome: Viewed | Failure) => void): void
  /** Shows rows of a member to a backup. */
  copy(request: CopyRequest, done: (outcome: CopiedRange | Failure) => void): void
  /** Takes rows of a backup into the cluster. */
  restore(request: RestoreRequest, done: (outcome: Restored | Failure) => void): void
  /** Records an act of an operator. */
  change(request: ChangeRequest | ClusterChangeRequest, done: (outcome: Changed | Failure) => void): void
  /** What a change would move; nothing is recorded. */
  plan(request: PlanRequest): Planned | Failure
  cluster(): ClusterView
  ring(): RingView
  health(): Health
  measurements(): Measurements
}
