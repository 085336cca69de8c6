/**
 * The JSON of `GET /v1/cluster` and `GET /v1/cluster/ring`. The command and the dashboard read these types, the node's views are derived from them,
 * and the compiler holds the OpenAPI schemas to their field names.
 *
 * Unless noted, a field is optional because earlier builds do not send it. Null means unknown or not applicable.
 */
import type {
  ABSENCES,
  BACKLOGS,
  JOBS,
  LINK_TROUBLES,
  PACES,
  STALL_REASONS,
  TOKEN_MISTAKES,
} from './terms.js'
import type { ZoneCopies } from './zone-copies.js'

export interface ClusterJson {
  readonly clusterId: string
  /** The id of the member that answers. */
  readonly self: string
  readonly n: number
  readonly r: number
  readonly w: number
  /** The number of partitions. */
  readonly q: number
  /** 16 hex digits: a digest of the placement table and the settings it follows from. */
  readonly ringDigest: string
  readonly members: readonly MemberJson[]
  /** The versions that all members use together. */
  readonly versions?: { readonly wire: number; readonly storage: number }
  readonly features?: readonly string[]
  /** Nodes that this one refused to talk to in the last ten minutes. */
  readonly refused?: readonly RefusedNode[]
  readonly pendingHints: number
  /** Keys for which this node holds only tombstones. */
  readonly tombstones: number
  /** Members that blocked the last round of tombstone GC. Empty if there is nothing to collect. */
  readonly reapingStoppedBy: readonly GcBlocker[]
  /** Partitions that are moving to other owners, and how many of them this node has yet to transfer. */
  readonly transfers: number
  readonly toHandOver?: number
  readonly move?: MoveJson | null
  /** Jobs that stand still, on this node or on those that it reaches. */
  readonly stalls?: readonly StallJson[]
  readonly reapHistory?: GcHistoryJson | null
  /** Why the node is not a member yet, in words. */
  readonly waitsFor?: string | null
  /** Null if the node is not a member yet, or its build does not report it. */
  readonly condition?: ConditionJson | null
  /** Null if the request was proxied to another member. */
  readonly requests: KeyRequestsJson | null
}

export interface MemberJson {
  readonly id: string
  readonly name: string
  /** host:port for clients. Empty for a replacement that has not joined yet. */
  readonly address: string
  /** Clients use TLS at that address. */
  readonly tls?: boolean
  /** host:port for other nodes. */
  readonly peerAddress: string
  readonly zone: string
  readonly weight: number
  readonly status: 'joining' | 'member' | 'leaving' | 'removed'
  /** The name of its successor. Present only if it was replaced. */
  readonly replacedBy?: string
  /** Present only if its status is `removed` because it has finished leaving. */
  readonly hasLeft?: boolean
  readonly liveness: 'self' | 'up' | 'suspected' | 'down'
  /** How this node lost it. Present only if it is not up, and was since this node started. */
  readonly absence?: Absence
  /** Time since this node last heard from it. Null if it has not since starting. */
  readonly silentSeconds?: number | null
  /** It is rebuilding its rows from the other owners. */
  readonly incomplete: boolean
  /** Present only while it is incomplete and tells this node of its progress. */
  readonly refill?: RefillJson
  /** The lowest and highest versions of its build, as last announced. The lowest storage version is the one its directory may hold. */
  readonly speaks?: { readonly wire: readonly [number, number]; readonly storage: readonly [number, number] }
}

export type Absence = keyof typeof ABSENCES

export interface PoorLinkJson {
  /** Of the member at its other end. */
  readonly id: string
  readonly trouble: keyof typeof LINK_TROUBLES
}

/** The pauses of a process in the last 30 seconds, and their sum. Both are 0 if it is sick for another reason. */
export interface SicknessJson {
  readonly pauses: number
  readonly pausedMs: number
}

/** An estimate of how far a refill has come. */
export interface RefillJson {
  /** From 0 to 1. */
  readonly done: number
  /** The bytes of rows that have arrived, as a mean over the last half minute. */
  readonly bytesPerSecond: number
  /** Null if the refill has just begun, or stands still. */
  readonly secondsLeft: number | null
}

export interface RefusedNode {
  readonly id: string
  readonly name: string
  readonly peerAddress: string
  readonly build: string
  /** `clone`: a second process of a member. `split`: it belongs to a second cluster with this one's id or addresses. */
  readonly why: 'other-cluster' | 'no-common-version' | 'other-secret' | 'clone' | 'split'
  /** The same as a sentence. */
  readonly reason: string
}

export interface GcBlocker {
  readonly id: string
  readonly name: string
  /** `away`: unreachable. `silent`: timed out. `rebuilding`: it lost rows. `restarted`: during the round. `unavailable`: it cannot tell. */
  readonly reason: 'away' | 'silent' | 'rebuilding' | 'restarted' | 'unavailable'
}

/** The position of a member's tombstone GC history, which backups record. */
export interface GcHistoryJson {
  /** 16 hex digits. */
  readonly history: string
  readonly rounds: number
  /** The history goes back to the cluster's creation. */
  readonly fromFoundation: boolean
  /** The run of the member that the history covers in full. */
  readonly run?: string
}

/** The progress of the current rebalance. */
export interface MoveJson {
  /** Partitions that get other owners, and how many of them have not arrived yet. */
  readonly partitions: number
  readonly left: number
  /** The recent rate, as this node sees it. */
  readonly perSecond: number | null
  readonly leftSeconds: number | null
  /** Why it stands still, in words. It has no time left then. */
  readonly stalled?: string | null
  /** Rows of moving partitions that this node has sent since it started, and their bytes. A row sent to two nodes counts twice. */
  readonly rowsSent: number
  readonly bytesSent?: number
  /** The estimated size of the partitions that new owners do not have in full, counted once for each such owner. */
  readonly bytesMoving?: number | null
  /** The part of `bytesMoving` that this node has received as a new owner. */
  readonly bytesArrived?: number
  /** The member that blocks the most partitions comes first. */
  readonly waitsFor: readonly MoveBlocker[]
}

export interface StallJson {
  readonly job: (typeof JOBS)[number]
  /** The name of the member whose refill or cleanup it is. Null for a move. */
  readonly of: string | null
  /** The name of the member that holds it up. */
  readonly waitsFor: string
  readonly reason: (typeof STALL_REASONS)[number]
}

export interface MoveBlocker {
  readonly id: string
  readonly name: string
  /** `hand-over`: send the new owners what they lack. `let-go`: acknowledge the cutover. `receive`: be reachable. */
  readonly task: 'hand-over' | 'let-go' | 'receive'
  readonly partitions: number
  /** It answers this node. */
  readonly isThere: boolean
}

/** The cluster's time as one node has it. */
export interface TimeJson {
  /** `agreed`: most members' clocks confirm it now. `carried`: they did earlier. `unknown`: not since the node started. */
  readonly basis: 'agreed' | 'carried' | 'unknown'
  /** The clocks in view disagree, and none has a majority; or the basis is unknown and no other clock is in view. */
  readonly isInDoubt: boolean
  /** How far the clock of its host is ahead of that time. */
  readonly hostAheadMs: number
}

/** A node's report on itself, for diagnostics. Times are milliseconds since the Unix epoch. */
export interface ConditionJson {
  /** The package version, or '' if the node was given none. */
  readonly build: string
  /** By its host's clock. */
  readonly wallMs: number
  readonly time?: TimeJson | null
  /** Why it cannot coordinate requests now. */
  readonly reasons: readonly string[]
  /** Why its member is not settled: the reasons above, and rows that it lacks. */
  readonly unsettled?: readonly string[] | null
  /** Describes another cluster that counts this node as a member. */
  readonly knownElsewhere: string | null
  /** Sentences on what others on the network can do to the node or its clients. */
  readonly exposure?: readonly string[] | null
  /** Clients need a token or a certificate. */
  readonly requiresAuth?: boolean | null
  /** Directories that it has set aside with the writes of a cluster that began by mistake. */
  readonly unmerged?: readonly string[] | null
  /** Likewise, with the writes that it took while it ran on a snapshot of a single node. */
  readonly unmergedSnapshots?: readonly string[] | null
  /** Those that it has set aside as old copies. They may hold writes that no other member has. */
  readonly unmergedCopies?: readonly string[] | null
  /** Flags that it ignores, a zone that is too small, and a certificate for another address. Every release's doctor prints these. */
  readonly placement?: readonly PlacementWarning[] | null
  readonly storage: {
    readonly state: string
    /** How long an overdue read or write has been running, and which it is. */
    readonly stalledSeconds: number
    readonly stalledIn?: 'read' | 'write' | null
    /** Which measurement of the disk fails, and why. */
    readonly unmeasured?: string | null
    /** How long a write takes, or 0 unless the disk is slow. */
    readonly slowMs?: number | null
    readonly tablesDamaged: number
    /** Since the start: damaged rows, and how often storage was closed and checked after a failed write. */
    readonly rowsDamaged: number
    readonly fences: number
    readonly freeBytes: number | null
    /** With less free space the node accepts no rows. */
    readonly floorBytes: number
    /** It refuses rows. That ends only at an eighth above the floor. */
    readonly isFull?: boolean
    readonly shrinking: { readonly bytes: number; readonly seconds: number } | null
    /** Null if the engine is not RocksDB. */
    readonly tables?: TablesJson | null
  }
  readonly hints: { readonly bytes: number; readonly limitBytes: number; readonly stillSeconds: number }
  /** Jobs whose backlog this node has not measured in full yet, as after a start. Their figures may be too low. */
  readonly unknownBacklogs?: readonly (typeof BACKLOGS)[number][]
  readonly reapingStillSeconds: number
  /** Null if the node has met no value with an expiry since it started. */
  readonly expiry?: ExpiryJson | null
  /** The longest time for which a partition has not been found in sync with another owner. */
  readonly comparedSeconds: number
  /** Ids of members whose links are unencrypted although this node encrypts. */
  readonly inTheClear?: readonly string[] | null
  /** When the server certificate expires. */
  readonly certificateEndsMs: number | null
  /** When the next CA for client certificates expires. */
  readonly clientAuthoritiesEndMs?: number | null
  /** How long before these two ends a warning is due. Nodes before 0.5.0 do not say it. */
  readonly certificateWarningMs?: number | null
  readonly clientAuthoritiesWarningMs?: number | null
  readonly tokens?: TokensJson | null
  /** The resources of the process. Null for a node without a host of its own. */
  readonly means: {
    readonly openFilesLimit: number | null
    readonly memoryBytes: number
    readonly memoryLimitBytes: number
    readonly swappedBytes: number | null
    readonly cores?: number
  } | null
  /** Why the process may run out of memory under load. */
  readonly memoryShortage?: string | null
  /** The load of the main thread in the last ten minutes. */
  readonly busyPercent?: number | null
  /** The kinds of clients' requests of which some have failed here in the last minute. */
  readonly clients?: readonly ClientsJson[] | null
  /** Callers that were refused here in the last minute while they had the most requests under way. */
  readonly floods?: readonly FloodJson[] | null
  /** What this process had no room for in the last minute. */
  readonly shortages?: readonly ShortageJson[] | null
  readonly hotSpot?: HotSpotJson | null
  /** Members that answer this node's probes, but few of its requests. */
  readonly unanswered?: readonly UnansweredJson[] | null
  readonly poorLinks?: readonly PoorLinkJson[] | null
  /** Set while it keeps pausing, or stays sick for a reason that no other field shows. */
  readonly sickness?: SicknessJson | null
  /** Members that have restarted in the last hour, as far as this node has seen. */
  readonly restarts?: readonly RestartsJson[] | null
  /** Losses of data that no operator has acknowledged. */
  readonly losses?: readonly LossJson[] | null
  readonly unsyncedLoss?: UnsyncedLossJson | null
  /** Most owners of these partitions have lost their data, and with it any write that only they had. */
  readonly majorityLoss?: UnsyncedLossJson | null
  readonly withoutMajority?: WithoutMajorityJson | null
  /** Null if the cluster does not use atomic keys. */
  readonly atomic?: AtomicKeysJson | null
  /** Null if the cluster has never had a whole backup, and expects none. */
  readonly lastBackup?: LastBackupJson | null
  readonly pace?: PaceJson | null
  readonly unbuiltIndexes?: readonly UnbuiltIndexJson[] | null
  readonly groups?: GroupsJson | null
}

/** A name is left out unless the caller may read its bucket. */
export interface GroupsJson {
  readonly large: readonly LargeGroupJson[]
  /** The buckets with keys here that are not grouped despite their names. An empty name stands for all buckets. */
  readonly ungrouped: readonly { readonly name?: BucketNameJson }[]
}

export interface LargeGroupJson {
  /** The same at all of its owners. */
  readonly id: number
  /** With the deleted ones that tombstone GC has not removed yet. */
  readonly keys: number
  readonly bytes: number
  readonly name?: BucketNameJson & { readonly group: string }
}

export type Pace = (typeof PACES)[number]

export interface PaceInEffectJson {
  readonly pace: Pace
  /** When it ends, and which pace follows. Null: it lasts. */
  readonly untilMs: number | null
  readonly afterwards: Pace | null
}

/** How fast one node may move data. */
export interface PaceJson extends PaceInEffectJson {
  /** The share of its time, 0 to 1, that refills, moves and hinted handoff may take now. */
  readonly share: number
  readonly limitedBy: 'nothing' | 'clients' | 'pace'
  /** Its part of `--transfer-rate`, in bytes per second. */
  readonly transferRate: number | null
}

/** The answer to `POST /v1/cluster/pace`. */
export interface PaceSetJson extends PaceInEffectJson {
  /** The names of members whose builds have no paces. */
  readonly notFollowing: readonly string[]
}

export interface LastBackupJson {
  /** 0: a job has tried, but no whole backup has ended yet. */
  readonly endedMs: number
  /** The age at which it counts as overdue; 0: never. */
  readonly overdueSeconds: number
  /** The last whole restore from another cluster: the first 16 digits of that cluster's id, and when it ended. */
  readonly restoredFrom?: { readonly cluster: string; readonly atMs: number } | null
}

export interface AtomicKeysJson {
  /** Every new version is above this number. Backups record it. */
  readonly floor: number
  /** Partitions whose atomic keys this node cannot serve, and the number of all. */
  readonly unserved: number
  readonly of: number
  /** The owners that those partitions lack, and all members that never vote. */
  readonly blockers: readonly AtomicBlocker[]
}

export interface AtomicBlocker {
  readonly name: string
  /** `os`: its durability. `older`: its build. `removed`: its partitions are still being copied. */
  readonly reason: 'away' | 'refilling' | 'os' | 'older' | 'removed'
}

export type RequestKind = 'read' | 'write'

export interface ClientsJson {
  readonly kind: RequestKind
  /** All of this kind, served or not. */
  readonly requests: number
  /** The failed ones by error code, the most frequent first. */
  readonly causes: readonly { readonly code: string; readonly requests: number }[]
  readonly lastFailedSeconds: number
  /** Requests served since the last failure. */
  readonly servedSince: number
}

export interface ShortageJson {
  /** `subscriptions`: what a replica keeps for the watches of all nodes. */
  readonly of: 'connections' | 'watches' | 'subscriptions'
  /** Since the shortage began: new ones that were refused, and old ones that were closed to make room. */
  readonly refused: number
  readonly closed: number
  readonly lastSeconds: number
  /** A caller with most of them, named as in `FloodJson`. */
  readonly heaviest: {
    readonly caller: string
    readonly holds: number
    /** The number of that token's subjects, if they hold most of these together. Otherwise 0; absent before 0.7.0. */
    readonly subjects: number
  } | null
}

export interface FloodJson {
  /** Such as `token shop`, `subject "alice" of token shop` or `address 10.0.0.7`. */
  readonly caller: string
  /** Since the flood began: its refused requests, and the most that it had under way. */
  readonly refused: number
  readonly underWay: number
  /** At each refusal, no other caller had a request under way. */
  readonly isAlone?: boolean
  readonly lastRefusedSeconds: number
}

/** Reads and writes of replicas that were sent to one member in the last 20 seconds or so. */
export interface UnansweredJson {
  readonly id: string
  readonly requests: number
  readonly unanswered: number
}

export interface RestartsJson {
  readonly id: string
  readonly starts: number
  /** The starts that followed no clean stop. */
  readonly crashes: number
  readonly lastSeconds: number
}

/** Partitions that lack a majority of their owners now, because `members` are unreachable or being refilled. */
export interface WithoutMajorityJson extends PartitionShareJson {
  readonly members: readonly string[]
}

/** `partitions` have a copy, but it may lack the latest writes. */
export type UnsyncedLossJson = Required<Omit<LossJson, 'cause'>>

/** `partitions` of `of` were left without any copy, or with the cause `damage` without a whole one. */
export interface LossJson {
  readonly id: string
  readonly name: string
  /** Nodes before 0.3.0 know only `removal`, and send neither of these. */
  readonly cause?: 'removal' | 'disks' | 'damage'
  readonly members?: readonly string[]
  readonly partitions: number
  readonly of: number
  readonly atMs: number
}

/** What removing or replacing a member costs. */
export interface LossForecastJson {
  /** The partitions of which it has the last copy, and the number of all. */
  readonly partitions: number
  readonly of: number
  /** Partitions whose other copies are all on members that cannot be reached, and the names of those. */
  readonly atRisk: number
  readonly atRiskOn: readonly string[]
}

/** The answer of `GET /v1/cluster/plan`. The route's schema describes the fields. */
export interface PlanJson {
  /** Only if there are several zones, before or after. */
  readonly zones?: Readonly<Record<'before' | 'after', readonly ZoneCopies[]>>
  readonly warnings?: readonly PlacementWarning[]
  readonly q: { readonly before: number; readonly after: number }
  readonly n: { readonly before: number; readonly after: number }
  readonly moving: number
  readonly moves: readonly {
    readonly from: string | null
    readonly to: string | null
    readonly partitions: number
    readonly bytes: number | null
  }[]
  readonly movedPartitions: number
  readonly movedBytes: number | null
  readonly bytesKnownOf: number
  readonly loss?: LossForecastJson
  readonly majorityLoss?: MajorityLossJson
  readonly members: readonly {
    readonly name: string
    readonly before: ShareJson | null
    readonly after: ShareJson | null
    readonly receivesBytes?: number | null
    readonly roomBytes?: number | null
  }[]
}

export interface PlacementWarning {
  /** Absent if it can wait. */
  readonly urgency?: 'now' | 'soon'
  readonly problem: string
  readonly remedy: string
}

/** The partition copies that a member owns, and its target by weight. */
export interface ShareJson {
  readonly partitions: number
  readonly due: number
}

export interface MajorityLossJson extends PartitionShareJson {
  /** True if the members own nothing yet, so that no write is lost. Absent before 0.7.0. */
  readonly joining?: boolean
}

/** `partitions` out of `of`. */
export interface PartitionShareJson {
  readonly partitions: number
  readonly of: number
}

/** What expiry leaves on a node's disk. */
export interface ExpiryJson {
  /** Keys whose values expired more than four minutes ago and are still there, and their estimated size. */
  readonly keys: number
  readonly bytes: number
  /** The members that they wait for. `clock`: they have not expired by its clock. */
  readonly waitsFor: readonly { readonly name: string; readonly reason: GcBlocker['reason'] | 'clock' }[]
  /** The members without which values are removed. The keys of those values wait for them. */
  readonly leftOut: readonly Pick<GcBlocker, 'name' | 'reason'>[]
  /** Of those values, keys without a value and hints together, over the last ten minutes. 0 if nothing waits. */
  readonly growthBytesPerHour: number
}

/** Requests for keys since the node started. */
export interface KeyRequestsJson {
  readonly reads: number
  readonly writes: number
  readonly failures: number
  /** Reads of plain keys that showed one version, two, and more. Absent before 0.3.0. */
  readonly versions?: readonly number[]
  /** Upper bounds of the latency histogram. `counts` has one more entry, for slower requests. */
  readonly limitsSeconds: readonly number[]
  readonly counts: readonly number[]
}

/** The answer of `GET /v1/cluster/ok-to-stop`. */
export interface StopVerdictJson {
  readonly okToStop: boolean
  /** The names of the members that were asked about. */
  readonly members: readonly string[]
  readonly reasons: readonly string[]
  /** False if they could not stop even if all others were settled. */
  readonly waitingHelps: boolean
  /** Why a yes is less certain than usual. */
  readonly warnings?: readonly string[] | undefined
}

export interface RingJson extends Pick<ClusterJson, 'q' | 'n' | 'ringDigest'> {
  readonly members: readonly Pick<MemberJson, 'id' | 'name' | 'address' | 'tls'>[]
  /** Each partition's owners in order, as indices into `members`. */
  readonly partitions: readonly (readonly number[])[]
}

/** An event of `GET /v1/cluster` as a stream. Times are on the wall clock of the node that sends it. */
export interface ClusterEventJson {
  readonly type: 'cluster'
  readonly atMs: number
  readonly cluster: ClusterJson
  /** An event with a ring is complete. Any other one adds to the event before it. */
  readonly ring?: RingJson
  /** The views of other members, by id. Null: it is away, or did not answer. */
  readonly views: Readonly<Record<string, ViewJson | null>>
  /** The requests at each process of this member, by its number. */
  readonly requests: Readonly<Record<string, KeyRequestsJson>>
}

/** A member's own answer to `GET /v1/cluster`, timed by the wall clock of whoever asked. */
export interface ViewJson {
  readonly cluster: ClusterJson
  readonly askedMs: number
  readonly answeredMs: number
}

/** The answer of `GET /v1/cluster/usage`. */
export interface UsageJson {
  /** The largest first. */
  readonly buckets: readonly BucketUsageJson[]
  readonly indexes: readonly IndexUsageJson[]
  readonly members: readonly MemberUsageJson[]
  /** True if small buckets are left out. */
  readonly hasMore: boolean
  /** The share of the partitions that were counted, from 0 to 1. */
  readonly coverage: number
}

export interface BucketNameJson {
  readonly bucket: string
  /** The exact name. Present only if it is not UTF-8. */
  readonly bucket64?: string
  readonly atomic: boolean
}

/** The program that embeds a node has none of these. */
export interface CallerNameJson {
  readonly token?: string | undefined
  readonly tokenId?: string | undefined
  readonly subject?: string | undefined
  readonly certificate?: string | undefined
  /** If most of its requests and connections come from one address, that one. Otherwise any of them. */
  readonly address?: string | undefined
}

export interface KeyNameJson extends BucketNameJson {
  readonly key: string
  /** The exact key. Present only if it is not UTF-8. */
  readonly key64?: string
}

/** A busy process at which one caller or one key makes most of the load. With neither, it is slow for lack of CPU. */
export interface HotSpotJson {
  readonly member: string
  /** Each share is present if it is over half. */
  readonly callerPercent?: number | undefined
  readonly keyPercent?: number | undefined
  /** The status, which every token may read, leaves out the subject and the key. */
  readonly caller?: CallerNameJson | undefined
  readonly key?: KeyNameJson | undefined
}

/** One copy of a bucket's live values. */
export interface BucketUsageJson extends BucketNameJson {
  readonly keys: number
  readonly bytes: number
}

/** A member with all its processes. */
export interface MemberUsageJson {
  readonly name: string
  /** Its database on the disk. */
  readonly bytes: number | null
  /** Free space, less what is set aside for compaction. Rows are refused below --free-space-floor. */
  readonly freeBytes: number | null
  /** Present only if it has not answered: "n3 is down". */
  readonly problem?: string
  /** Present if it was told to compact since its start. */
  readonly compaction?: CompactionJson
}

export interface CompactionJson {
  readonly state: 'running' | 'ended'
  /** The share of the database that is rewritten, from 0 to 1. */
  readonly done: number
  readonly waitsFor: string | null
  /** Sentences on the old values that it could not remove. */
  readonly problems: readonly string[]
}

/** Compaction and scrub of a node's tables. */
export interface TablesJson {
  readonly level0Tables: number
  /** Failed flushes and compactions since the start, and whether one was in the last minute. */
  readonly backgroundErrors: number
  readonly compactionFails: boolean
  /** What happens to writes until compaction has caught up. */
  readonly stall: 'none' | 'slowed' | 'stopped' | 'refused'
  /** When the last scrub of all tables ended, or 0. */
  readonly scrubbedMs: number
  /** How long the present scrub has taken; 0 between two. */
  readonly scrubbingSeconds: number
  readonly scrubPeriodSeconds: number
}

/** How far one process has built an index. */
export interface IndexBuildJson {
  /** From 0 to 1. */
  readonly done: number
  readonly secondsLeft: number | null
  /** Why it does not go on, as the end of a sentence about the member. */
  readonly problem: string | null
}

/** Tells the indexes of one bucket apart. */
export interface IndexFieldJson {
  readonly field: string
  /** Only a member's condition has it for a plain index. */
  readonly grouped?: boolean
}

/** It does not name the bucket, because every token may read a member's condition. */
export interface UnbuiltIndexJson extends IndexBuildJson, IndexFieldJson {
  /** The same at all members. */
  readonly id: string
}

export interface IndexDefinitionJson extends BucketNameJson, IndexFieldJson {}

export interface IndexUsageJson extends IndexDefinitionJson, Pick<IndexJson, 'ready'> {
  /** The entries at all members that have answered, before compression. */
  readonly bytes: number
}

export interface IndexJson extends IndexFieldJson {
  /** All members that are up have built it. */
  readonly ready: boolean
  /** These two are there unless it is ready. Queries work once a majority of every key's owners has built it. */
  readonly queriesWork?: boolean
  readonly building?: readonly (IndexBuildJson & { readonly member: string })[]
}

export type TokenMistake = keyof typeof TOKEN_MISTAKES

export interface TokensJson {
  /** Tokens in use that expire soon, or have expired. */
  readonly expiring: readonly {
    readonly id: string
    readonly name: string
    readonly leftSeconds: number
    /** A client has sent it in the last minute, after its expiry. */
    readonly isRefused: boolean
  }[]
  /** Those of the last minute, each with the latest client's address. */
  readonly mistakes: readonly { readonly mistake: TokenMistake; readonly from: string }[]
}
