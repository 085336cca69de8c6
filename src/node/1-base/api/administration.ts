/**
 * The node's interface for operators: bucket properties, cluster changes, plans, backups and health. As in
 * requests.ts, failures are values and `done` is called once.
 */

import type { Failure } from '../../../common/errors.js'
import type { ActivityJson, ActivitySummary } from '../../../common/status/activity-json.js'
import type {
  HotSpotJson,
  IndexJson,
  LossForecastJson,
  Pace,
  PlanJson,
  TokenMistake,
  UsageJson,
} from '../../../common/status/cluster-json.js'
import type { CopiedRow } from '../../../formats/backup-rows.js'
import type { PaceInEffect } from '../../../protocol/background/pace-setting.js'
import type { SavedBucket } from '../../../protocol/backups/bucket-list.js'
import type { BackupNews } from '../../../protocol/backups/last-backup.js'
import type { ReplicaAnswer } from '../../../protocol/coordinator/explain.js'
import type { QuorumChoice } from '../../../protocol/coordinator/quorum.js'
import type { IndexDefinition } from '../../../protocol/indexes/definitions.js'
import type { TokenRecord, TokenSet } from '../../../protocol/tokens/tokens.js'
import type { HistoryMark } from '../../../protocol/tombstone-gc/history.js'
import type { BucketAmount, SpaceRequest } from '../../../wire/space.js'
import type { Series } from '../metrics.js'
import type { ClusterView, Health, RingView } from './cluster-view.js'

/** A bucket's defaults for requests. */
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
  /** Omitted properties keep the cluster's default. Undefined removes all of the bucket's properties. */
  readonly properties: Partial<BucketView> | undefined
  /** These stay as they are. */
  readonly kept?: readonly (keyof BucketView)[]
  readonly deadlineMs: number
}

/** A change of the gossiped state is in effect. */
export interface Recorded {
  readonly status: 'ok'
  /** Set if there are other members, and none has confirmed that it has the change on its disk. */
  readonly warning?: string
}

export type BucketSet = Recorded

export interface IndexChange extends IndexDefinition {
  readonly kind: 'create' | 'drop'
  readonly deadlineMs: number
}

export type IndexesRequest = Pick<IndexChange, 'bucket' | 'deadlineMs'>

export interface IndexesListed {
  readonly status: 'ok'
  readonly indexes: readonly IndexJson[]
}

export interface TokenChange {
  readonly kind: 'add' | 'revoke'
  readonly record: TokenRecord
  /** Revoke the tokens that have the name of the new one. */
  readonly replaces?: boolean | undefined
  /** Add the first token even if it closes nodes that have callers. */
  readonly lockOut?: boolean | undefined
  readonly deadlineMs: number
}

export type TokenChanged = Recorded

/** Whether the cluster has ever had a token. `unknown` until a starting node has asked the members. */
export type TokenHistory = 'some' | 'none' | 'unknown'

interface PlannedChange {
  /** That of a plan. The change is refused unless it still holds. */
  readonly basis?: string | undefined
  readonly deadlineMs: number
}

/** A change to one member. */
export interface ChangeRequest extends PlannedChange {
  readonly kind: 'leave' | 'remove' | 'replace' | 'weight' | 'zone'
  /** Its name or its id. For `leave` and `zone` there may be several, with commas: their data then moves only once. */
  readonly member: string
  readonly weight?: number | undefined
  readonly zone?: string | undefined
  /** For `replace`: the name of the new node. */
  readonly by?: string | undefined
  /** For `remove` and `replace`: do not ask the other members. For the others: begin even if the data does not fit. */
  readonly force?: boolean | undefined
  /** For `remove` and `replace`: go ahead although partitions are left without a copy within reach. */
  readonly loseData?: boolean | undefined
  /** For `leave`: go ahead although a single member remains. */
  readonly oneCopy?: boolean | undefined
  /** For `leave`: take it back. */
  readonly cancel?: boolean | undefined
}

/** A change to the whole cluster. */
export type ClusterChangeRequest = PlannedChange &
  /** The new number of partitions, a power of two. Default: double the present one. */
  (
    | { readonly kind: 'split'; readonly partitions?: number | undefined }
    /** The new replication factor, N. */
    | { readonly kind: 'copies'; readonly copies: number; readonly force?: boolean | undefined }
  )

/** A dry run of a change. Members are given by name or id; a future member by name. */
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
  /** A member's name; undefined if a replica is added. */
  readonly from: string | undefined
  /** Undefined if a replica is removed. */
  readonly to: string | undefined
  readonly partitions: number
  /** Estimated size of the objects; undefined if this node cannot tell. */
  readonly bytes: number | undefined
}

/** How many partition replicas a member owns, and how many it should own by weight. */
export interface Share {
  readonly partitions: number
  readonly due: number
}

export interface PlannedShare {
  readonly name: string
  /** Undefined: not a member before, or after. */
  readonly before: Share | undefined
  readonly after: Share | undefined
  /** What it would be sent, and what moves may still copy to it. Undefined if unknown. */
  readonly receivesBytes?: number | undefined
  readonly roomBytes?: number | undefined
}

export interface Planned {
  readonly status: 'ok'
  /** The name of the table that it starts from. Every recorded change gives another; the progress of a move does not. */
  readonly basis: string
  readonly partitions: { readonly before: number; readonly after: number }
  readonly copies: { readonly before: number; readonly after: number }
  /** Partitions that are moving already. The plan assumes that they have arrived. */
  readonly moving: number
  readonly moves: readonly PlannedMove[]
  /** By name. */
  readonly members: readonly PlannedShare[]
  /** Partitions that this node holds and knows the size of. Their mean is used for the others. */
  readonly known: number
  /** Set for a removal or replacement that leaves partitions without a copy within reach. */
  readonly loss?: LossForecastJson | undefined
  /** Set for a removal or replacement that takes the majority of the owners of atomic keys. */
  readonly majorityLoss?: PlanJson['majorityLoss'] | undefined
  readonly zones?: PlanJson['zones']
  readonly warnings?: PlanJson['warnings']
}

export interface Changed extends Recorded {
  /** Partitions that are on their way to other owners. */
  readonly moving: number
  /** The new Q and N. N may exceed the number of members. */
  readonly partitions: number
  readonly copies: number
  /** As in `Planned`. */
  readonly loss?: LossForecastJson | undefined
}

export interface LossAcknowledgement {
  /** The name or id of a member that the loss names. */
  readonly member: string
  readonly deadlineMs: number
}

export type LossAcknowledged = Recorded

export interface PaceRequest {
  readonly pace: Pace
  /** 0: it lasts. */
  readonly forMs: number
  readonly deadlineMs: number
}

export interface PaceSet extends Recorded, PaceInEffect {}

/** `member` is an id. */
export interface ViewRequest {
  readonly member: string
  readonly deadlineMs: number
}

export interface Viewed {
  readonly status: 'ok'
  readonly cluster: ClusterView
}

export interface RepairRequest {
  /** The id of the process to repair. Default: this one. */
  readonly member: string | undefined
  readonly deadlineMs: number
}

export interface Repaired {
  readonly status: 'ok'
  /** The damaged tables that were set aside. */
  readonly tables: number
}

export interface UsageRequest {
  readonly deadlineMs: number
}

export interface Usage extends Omit<UsageJson, 'buckets'> {
  readonly status: 'ok'
  readonly buckets: readonly BucketAmount[]
}

export interface CompactRequest extends Pick<SpaceRequest, 'wants'> {
  /** Names or ids. Empty: all members. */
  readonly members: readonly string[]
  readonly deadlineMs: number
}

export interface Compacting extends Pick<UsageJson, 'members'> {
  readonly status: 'ok'
}

export interface CopyRequest {
  /** The id of the member to ask. Default: this node. */
  readonly member?: string | undefined
  /**
   * `rows`: the node's own rows. `digests`: the digests of their objects. `kept`: its hints. `transactions`: the committed
   * ones of the whole cluster (backups/committed-page.ts), whichever member is named.
   */
  readonly of: 'rows' | 'digests' | 'kept' | 'transactions'
  /** First row key, included. */
  readonly from: Uint8Array
  /** Where to stop, excluded; undefined = the end. */
  readonly to: Uint8Array | undefined
  readonly deadlineMs: number
}

export interface CopiedRange {
  readonly status: 'ok'
  /** See src/formats/backup-rows.ts. */
  readonly page: Uint8Array
}

export interface RestoreRequest {
  /** The id of the member to ask. Default: this node. */
  readonly member?: string | undefined
  /** The kernel has validated their objects and keys. */
  readonly rows: readonly CopiedRow[]
  /** The position in this member's tombstone GC history when the backup began, if known. */
  readonly mark: HistoryMark | undefined
  /** Also restore values that may have been deleted since. */
  readonly allowReaped: boolean
  /** Write nothing, and count as held each key of which something may have been deleted since. */
  readonly isDryRun?: boolean
  /** The floor of atomic keys in the backup's cluster. It is not passed on to another member. */
  readonly atomicFloor?: number | undefined
  readonly deadlineMs: number
}

export interface Restored {
  readonly status: 'ok'
  /** A quorum of the owners has them on their disks. */
  readonly written: number
  /** The owners had these rows already. */
  readonly known: number
  /** Left out: they would add a value that may have been deleted since. */
  readonly held: number
  /** Not written, or only in part; they may be sent again. */
  readonly failed: number
}

/** A whole backup has just ended. */
export interface BackupRecord extends BackupNews {
  readonly deadlineMs: number
}

export interface ExplainRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly deadlineMs: number
}

export interface ReplicaExplanation extends ReplicaAnswer {
  readonly name: string
}

export interface Explained {
  readonly status: 'ok'
  readonly partition: number
  /** Given if the key is placed by its group. */
  readonly group?: Uint8Array
  /** The 64-bit hash of the key, or of that group. */
  readonly hash: bigint
  readonly preferenceList: readonly {
    readonly nodeId: string
    readonly name: string
    readonly zone?: string
    readonly owner: boolean
  }[]
  readonly replicas: readonly ReplicaExplanation[]
}

/** Monotonic counters and gauges by Prometheus-style name without prefix. */
export type Measurements = ReadonlyMap<Series, number>

/** The server tells it how clients use API tokens. See tokens/token-monitor.ts. */
export interface TokenObserver {
  readonly lastUses: {
    mark(token: TokenRecord): void
    hourOf(token: TokenRecord): number | undefined
    readonly unheard: readonly string[]
  }
  refused(hash: string): void
  /** The expired token with this id that is not revoked, even if the book no longer has it. */
  expiredWithId(id: string): TokenRecord | undefined
  servedWithoutToken(mistake: TokenMistake | undefined, from: string): void
}

export interface Administration {
  explain(request: ExplainRequest, done: (outcome: Explained | Failure) => void): void
  /** Undefined for a node that has no cluster yet. */
  bucket(bucket: Uint8Array): BucketView | undefined
  setBucket(request: BucketRequest, done: (outcome: BucketSet | Failure) => void): void
  changeIndex(request: IndexChange, done: (outcome: Recorded | Failure) => void): void
  /** Asks all members how far they have built the indexes of a bucket. */
  listIndexes(request: IndexesRequest, done: (outcome: IndexesListed | Failure) => void): void
  /** The indexes of all buckets. Undefined while the node starts. */
  indexes(): readonly IndexDefinition[] | undefined
  /** API tokens as this node knows them now. */
  readonly tokenBook: TokenSet
  readonly tokenHistory: TokenHistory
  /** What the node answers while it does not serve. */
  readonly notReady: Failure
  /** Is told of callers while the node is open by default. Undefined while the node starts. */
  readonly firstToken?: { served(): void } | undefined
  /** Undefined while the node starts. */
  readonly tokenMonitor?: TokenObserver | undefined
  /** Adds an API token, or revokes one. Answered once it is on this node's disk; the others hear of it at once. */
  changeToken(request: TokenChange, done: (outcome: TokenChanged | Failure) => void): void
  /** The cluster as another member sees it. */
  view(request: ViewRequest, done: (outcome: Viewed | Failure) => void): void
  /** Gives up the unreadable rows of a process that has the only copy of its keys. */
  repair(request: RepairRequest, done: (outcome: Repaired | Failure) => void): void
  /** The server gives its record of this process's clients. */
  reportActivityOf(source: ActivitySource): void
  /** Asks all members what their clients do. */
  activity(deadlineMs: number, done: (outcome: Activity | Failure) => void): void
  /** Asks all members what takes their space. */
  usage(request: UsageRequest, done: (outcome: Usage | Failure) => void): void
  /** Begins, cancels or shows the rewrite of members' databases. */
  compact(request: CompactRequest, done: (outcome: Compacting | Failure) => void): void
  /** The largest buckets among this node's own rows. Empty while it counts them. */
  ownBuckets(): readonly BucketAmount[]
  /** Reads a page of a member's rows for a backup. */
  copy(request: CopyRequest, done: (outcome: CopiedRange | Failure) => void): void
  /** Writes rows from a backup into the cluster. */
  restore(request: RestoreRequest, done: (outcome: Restored | Failure) => void): void
  recordBackup(request: BackupRecord, done: (outcome: Recorded | Failure) => void): void
  /** The buckets that have properties. Undefined for a node that has no cluster yet. */
  savedBuckets(): readonly SavedBucket[] | undefined
  /** True once this node has heard of the cluster's first transaction. */
  readonly usesTransactions: boolean
  /** Records an operator's change. */
  change(request: ChangeRequest | ClusterChangeRequest, done: (outcome: Changed | Failure) => void): void
  /** Ends the reports of a loss of data, on all members. */
  acknowledgeLoss(request: LossAcknowledgement, done: (outcome: LossAcknowledged | Failure) => void): void
  /** Sets how fast data may move, on all members. */
  setPace(request: PaceRequest, done: (outcome: PaceSet | Failure) => void): void
  /** Computes what a change would move, without recording it. */
  plan(request: PlanRequest): Planned | Failure
  cluster(): ClusterView
  ring(): RingView
  /** By partition: the owners that reads ask, then the other lists of a moving one. */
  ownerLists(): readonly (readonly (readonly string[])[])[]
  health(): Health
  /** Why this member is not settled (health/settling.ts); empty if it is. */
  unsettled(isForReadiness?: boolean): readonly string[]
  measurements(): Measurements
}

/** Only the server knows the callers of this process. */
export interface ActivitySource {
  lastMinute(): ActivitySummary
  hotSpot(thread: ThreadLoad): HotSpotJson | undefined
}

/** The main thread in the last seconds: its utilisation, and how long input waited for it on average. */
export interface ThreadLoad {
  readonly busyPercent: number
  readonly lateMs: number
}

export type Activity = ActivityJson & { readonly status: 'ok' }
