/**
 * The JSON of `GET /v1/cluster` and the routes beside it. Each field is declared here only: a schema documents it in
 * OpenAPI, selects it for the answer, and gives it a type. The node's views are derived from those types.
 *
 * A new field is optional until every release that this one links with sends it. Null means unknown or not applicable.
 * The dashboard may import only types from here, or its bundle would have all this text.
 */
import {
  AMOUNT,
  BASE64URL,
  COUNT,
  closedObject,
  described,
  enumOf,
  FLAG,
  FRACTION,
  INTEGER,
  keyOf,
  listOf,
  NamedSchema,
  NUMBER,
  object,
  orNull,
  type SchemaOf,
  TEXT,
  type ValueOf,
} from '../json-schema.js'
import { limits } from '../limits.js'
import { ABSENCES, BACKLOGS, JOBS, LINK_TROUBLES, PACES, STALL_REASONS, TOKEN_MISTAKES } from './terms.js'

const NOT_NEGATIVE: SchemaOf<number> = { type: 'number', minimum: 0 }

// The names of buckets, keys and callers

const EXACT_NAME = described(BASE64URL, 'The exact name, if it is not UTF-8.')
export const BUCKET = { bucket: TEXT, atomic: FLAG }
export const EXACT_BUCKET = { bucket64: EXACT_NAME }
export const KEY = { ...BUCKET, key: TEXT }
export const EXACT_KEY = { ...EXACT_BUCKET, key64: EXACT_NAME }

/** The program that embeds a node has none of these. */
export const CALLER = {
  token: TEXT,
  tokenId: TEXT,
  subject: TEXT,
  certificate: TEXT,
  address: described(TEXT, 'The address with most of its load. If none has over half, any of them.'),
}

const BUCKET_NAME = object(BUCKET, EXACT_BUCKET)
const KEY_NAME = object(KEY, EXACT_KEY)
const CALLER_NAME = object({}, CALLER)
export type BucketNameJson = ValueOf<typeof BUCKET_NAME>
export type KeyNameJson = ValueOf<typeof KEY_NAME>
export type CallerNameJson = ValueOf<typeof CALLER_NAME>

// Indexes

const INDEXED = described(TEXT, 'One field, such as address.city, or several, such as .city,.status.')
const GROUPED = described(FLAG, 'True for a grouped index.')

export const INDEX_DEFINITION = object({ ...BUCKET, field: INDEXED }, { ...EXACT_BUCKET, grouped: GROUPED })
export type IndexDefinitionJson = ValueOf<typeof INDEX_DEFINITION>
/** Tells the indexes of one bucket apart. */
export type IndexFieldJson = Pick<IndexDefinitionJson, 'field' | 'grouped'>

const BUILD_PROGRESS = {
  done: described(NUMBER, 'From 0 to 1.'),
  secondsLeft: orNull(INTEGER),
  problem: orNull(TEXT, 'Why the member does not go on, as the end of a sentence about it.'),
}

/** It does not name the bucket, because every token may read a member's condition. */
const UNBUILT_INDEX = object({ id: TEXT, field: INDEXED, ...BUILD_PROGRESS, grouped: GROUPED })
export type UnbuiltIndexJson = ValueOf<typeof UNBUILT_INDEX>
export type IndexBuildJson = Pick<UnbuiltIndexJson, keyof typeof BUILD_PROGRESS>

export const INDEX = new NamedSchema(
  'Index',
  closedObject(
    { field: INDEXED, ready: described(FLAG, 'All members that are up have built it.') },
    {
      grouped: GROUPED,
      queriesWork: described(FLAG, "Unless ready: a majority of every key's owners has built it."),
      building: listOf(
        closedObject({ member: TEXT, ...BUILD_PROGRESS }),
        'Unless ready: the members that have not finished.',
      ),
    },
  ),
)
export type IndexJson = ValueOf<typeof INDEX>

// How fast data may move

export const PACE = enumOf(
  PACES,
  "How refills, moves of partitions and hinted handoff share a node with its clients. `gentle`: they slow down whenever clients do. `normal`: they keep a share of the node's time. `urgent`: they do not yield.",
)
export type Pace = ValueOf<typeof PACE>

const PACE_IN_EFFECT = {
  pace: PACE,
  untilMs: described(AMOUNT, 'When this pace ends, in milliseconds since 1970; null: it lasts.'),
  afterwards: enumOf([...PACES, null], 'The pace that follows then.'),
}

const PACE_OF_NODE = object({
  ...PACE_IN_EFFECT,
  share: described(FRACTION, 'The share of its time that they may take now.'),
  limitedBy: enumOf(['nothing', 'clients', 'pace'], 'Why that share is below 1.'),
  transferRate: described(AMOUNT, 'The most bytes that it sends per second; null: no limit.'),
})
export type PaceJson = ValueOf<typeof PACE_OF_NODE>
export type PaceInEffectJson = Pick<PaceJson, keyof typeof PACE_IN_EFFECT>

export const PACE_SET = new NamedSchema('PaceSet', object(PACE_IN_EFFECT))
export type PaceSetJson = ValueOf<typeof PACE_SET>

// A node's condition: its report on itself, for diagnostics

const TIME_OF_CLUSTER = object({
  basis: enumOf(
    ['agreed', 'carried', 'unknown'],
    "Whether most members' clocks confirm it now, did earlier, or never have since the start.",
  ),
  /** The clocks in view disagree, and none has a majority; or the basis is unknown and no other clock is in view. */
  isInDoubt: described(FLAG, 'The node cannot tell which clock is right.'),
  hostAheadMs: described(INTEGER, 'How far the clock of its host is ahead of that time.'),
})
export type TimeJson = ValueOf<typeof TIME_OF_CLUSTER>

const WARNING = { problem: TEXT, remedy: TEXT }
const PLACEMENT_WARNING = object(WARNING, { urgency: enumOf(['now', 'soon'], 'Absent if it can wait.') })
export type PlacementWarning = ValueOf<typeof PLACEMENT_WARNING>

const TABLES = object({
  level0Tables: described(COUNT, 'Tables that wait for their first compaction.'),
  backgroundErrors: described(COUNT, 'Failed flushes and compactions since the node started.'),
  compactionFails: described(FLAG, 'One has failed in the last minute.'),
  stall: enumOf(
    ['none', 'slowed', 'stopped', 'refused'],
    'What happens to writes until compaction has caught up.',
  ),
  scrubbedMs: described(COUNT, 'When the last scrub of all tables ended; 0 if none has.'),
  scrubbingSeconds: described(COUNT, 'How long the present scrub has taken; 0 between two.'),
  scrubPeriodSeconds: COUNT,
})
export type TablesJson = ValueOf<typeof TABLES>

const STORAGE = object({
  state: enumOf(['closed', 'opening', 'open', 'fenced', 'closing', 'failed']),
  stalledSeconds: described(COUNT, 'How long an overdue read or write has been in progress.'),
  stalledIn: orNull(TEXT as SchemaOf<RequestKind>, '`read` or `write`, while one is overdue.'),
  unmeasured: orNull(TEXT, 'Which measurement of the disk fails, and why.'),
  slowMs: described(NOT_NEGATIVE, 'How long a write takes; 0 unless the disk is slow.'),
  tablesDamaged: COUNT,
  tables: orNull(TABLES, 'Compaction and scrub of the data files. null: the engine is not RocksDB.'),
  rowsDamaged: described(COUNT, 'Damaged rows found since the node started.'),
  fences: described(
    COUNT,
    'How often the database was closed and checked because a write failed, since the node started.',
  ),
  freeBytes: AMOUNT,
  floorBytes: described(COUNT, 'The node stores no rows when less space is free.'),
  isFull: described(FLAG, 'It refuses rows. That ends only at an eighth above the floor.'),
  shrinking: orNull(
    object({ bytes: COUNT, seconds: COUNT }),
    'The steady loss of free space, in bytes over a number of seconds; null: it is too early to tell.',
  ),
})

const HINTS = object({
  bytes: COUNT,
  limitBytes: COUNT,
  stillSeconds: described(
    COUNT,
    'Time since a hint was replayed, no hints were held, or a member came or went.',
  ),
})

/** `away`: unreachable. `silent`: timed out. `rebuilding`: it lost rows. `restarted`: during the round. `unavailable`: it cannot tell. */
const GC_REASONS = ['away', 'silent', 'rebuilding', 'restarted', 'unavailable'] as const
const GC_BLOCKER = object({ id: TEXT, name: TEXT, reason: enumOf(GC_REASONS) })
export type GcBlocker = ValueOf<typeof GC_BLOCKER>

/** `clock`: the values have not expired by its clock. */
const EXPIRY_BLOCKER = object({ name: TEXT, reason: enumOf([...GC_REASONS, 'clock']) })

const EXPIRY = object({
  keys: described(COUNT, 'Keys whose values expired more than four minutes ago and are still on the disk.'),
  bytes: described(COUNT, 'Their estimated size.'),
  waitsFor: listOf(EXPIRY_BLOCKER, 'The members that they wait for.'),
  leftOut: listOf(EXPIRY_BLOCKER, 'The members without which values are removed. Their keys wait for them.'),
  growthBytesPerHour: described(
    COUNT,
    'The growth of those values, keys without a value and hints together, over the last ten minutes. 0 if nothing waits.',
  ),
})
export type ExpiryJson = ValueOf<typeof EXPIRY>

const TOKEN_MISTAKE = keyOf(TOKEN_MISTAKES)
export type TokenMistake = ValueOf<typeof TOKEN_MISTAKE>

const TOKENS = object({
  expiring: listOf(
    object({ id: TEXT, name: TEXT, leftSeconds: INTEGER, isRefused: FLAG }),
    'Up to ten tokens in use that expire soon or have expired, and whether one was refused for that in the last minute.',
  ),
  mistakes: listOf(
    object({ mistake: TOKEN_MISTAKE, from: TEXT }),
    'Malformed tokens of the last minute that --require-auth would refuse, each with the address of its latest sender.',
  ),
})
export type TokensJson = ValueOf<typeof TOKENS>

const RESOURCES = object({
  openFilesLimit: AMOUNT,
  memoryBytes: described(COUNT, 'The memory that it takes; on Linux without mapped files.'),
  memoryLimitBytes: described(COUNT, 'The memory of the machine or container.'),
  swappedBytes: described(AMOUNT, 'The process’s memory that is in swap.'),
  cores: described(COUNT, 'Processor cores that it may use.'),
})

const REQUEST_KIND = enumOf(['read', 'write'])
export type RequestKind = ValueOf<typeof REQUEST_KIND>

const CLIENTS = object({
  kind: REQUEST_KIND,
  requests: described(COUNT, 'All requests of this kind, served or not.'),
  causes: listOf(
    object({ code: TEXT, requests: COUNT }),
    'The failed ones by error code, the most frequent first.',
  ),
  lastFailedSeconds: COUNT,
  servedSince: described(COUNT, 'Requests served since the last failure.'),
})
export type ClientsJson = ValueOf<typeof CLIENTS>

/** Each share is present if it is over half. */
export const HOT_SPOT = object(
  { member: TEXT },
  { caller: CALLER_NAME, callerPercent: COUNT, key: KEY_NAME, keyPercent: COUNT },
)
export type HotSpotJson = ValueOf<typeof HOT_SPOT>

const FLOOD = object({
  caller: described(TEXT, 'Such as `token shop`, `subject "alice" of token shop` or `address 10.0.0.7`.'),
  refused: described(COUNT, 'Its refused requests since the flood began.'),
  underWay: described(COUNT, 'The most that it had under way since then.'),
  lastRefusedSeconds: COUNT,
  isAlone: described(FLAG, 'At each refusal, no other caller had a request under way.'),
})
export type FloodJson = ValueOf<typeof FLOOD>

const HEAVIEST = object({
  caller: TEXT,
  holds: COUNT,
  subjects: described(
    COUNT,
    "The number of that token's subjects, if they hold most of these together, or 0.",
  ),
})

const SHORTAGE = object({
  of: described(
    TEXT as SchemaOf<'connections' | 'watches' | 'subscriptions'>,
    '`connections`, `watches`, or `subscriptions` of watches to this replica.',
  ),
  refused: described(COUNT, 'New ones that were refused since the shortage began.'),
  closed: described(COUNT, 'Closed to make room for others.'),
  lastSeconds: COUNT,
  heaviest: orNull(HEAVIEST, 'A caller with most of them, named as in `floods`.'),
})
export type ShortageJson = ValueOf<typeof SHORTAGE>

/** Reads and writes of replicas that were sent to one member in the last 20 seconds or so. */
const UNANSWERED = object({ id: TEXT, requests: COUNT, unanswered: COUNT })
export type UnansweredJson = ValueOf<typeof UNANSWERED>

const POOR_LINK = object({ id: TEXT, trouble: keyOf(LINK_TROUBLES) })
export type PoorLinkJson = ValueOf<typeof POOR_LINK>

const SICKNESS = object({ pauses: COUNT, pausedMs: COUNT })
export type SicknessJson = ValueOf<typeof SICKNESS>

const RESTARTS = object({
  id: TEXT,
  starts: COUNT,
  crashes: described(COUNT, 'The starts that followed no clean stop.'),
  lastSeconds: COUNT,
})
export type RestartsJson = ValueOf<typeof RESTARTS>

const LOSS = object({
  id: described(TEXT, 'The first of `members`.'),
  name: TEXT,
  cause: enumOf(
    ['removal', 'disks', 'damage'],
    '`removal`: a member was removed with the last copies. `disks`: all owners lost their disks. `damage`: all copies lacked some rows, so single keys may be lost.',
  ),
  members: listOf(TEXT, 'The names of the removed member, or of the owners that lost rows.'),
  partitions: described(COUNT, 'Partitions that were left without any copy, or without a whole one.'),
  of: described(COUNT, 'The number of all partitions at that time.'),
  atMs: described(COUNT, 'When the member was removed or the loss was found, in milliseconds since 1970.'),
})
export type LossJson = ValueOf<typeof LOSS>
/** As a backup's manifest has it. Those from before 0.3.0 know only removals, and lack `cause` and `members`. */
export type RecordedLoss = Omit<LossJson, 'cause' | 'members'> & Partial<LossJson>

/** `partitions` have a copy, but it may lack the latest writes. */
const POSSIBLE_LOSS = object({
  id: described(TEXT, 'The first of `members`.'),
  name: TEXT,
  members: listOf(TEXT, 'The names of the owners.'),
  partitions: COUNT,
  of: COUNT,
  atMs: described(COUNT, 'When it was found, in milliseconds since 1970.'),
})
export type UnsyncedLossJson = ValueOf<typeof POSSIBLE_LOSS>

const WITHOUT_MAJORITY = object({
  partitions: COUNT,
  of: COUNT,
  members: listOf(TEXT, 'The names of the missing owners.'),
})
export type WithoutMajorityJson = ValueOf<typeof WITHOUT_MAJORITY>
/** `partitions` out of `of`. */
export type PartitionShareJson = Pick<WithoutMajorityJson, 'partitions' | 'of'>

const ATOMIC_BLOCKER = object({
  name: TEXT,
  reason: enumOf(
    ['away', 'refilling', 'os', 'removed'],
    '`os`: its durability. `removed`: its partitions are still being copied.',
  ),
})
export type AtomicBlocker = ValueOf<typeof ATOMIC_BLOCKER>

const ATOMIC_KEYS = object({
  floor: described(COUNT, 'Every new version is above this number. Backups record it.'),
  unserved: described(COUNT, 'Partitions whose atomic keys it cannot serve now.'),
  of: described(COUNT, 'The number of all partitions.'),
  blockers: listOf(ATOMIC_BLOCKER, 'The owners that those partitions lack, and all members that never vote.'),
})
export type AtomicKeysJson = ValueOf<typeof ATOMIC_KEYS>

const STUCK_TRANSACTION = object(
  { id: TEXT, seconds: described(COUNT, 'Since this member first saw it open.') },
  { code: described(TEXT, 'The error of the last try to end it. Missing before the first has failed.') },
)
const STUCK_TRANSACTIONS = object({ count: COUNT, oldest: listOf(STUCK_TRANSACTION) })
export type StuckTransactionsJson = ValueOf<typeof STUCK_TRANSACTIONS>

/** `keys` includes the deleted ones that tombstone GC has not removed yet. */
const LARGE_GROUP = object(
  { id: COUNT, keys: COUNT, bytes: COUNT },
  { name: object({ ...BUCKET, group: TEXT }, EXACT_BUCKET) },
)
export type LargeGroupJson = ValueOf<typeof LARGE_GROUP>

const GROUPS = object({
  large: listOf(LARGE_GROUP, 'Its groups beyond the advised size. A group has the same id at all members.'),
  ungrouped: listOf(
    object({}, { name: BUCKET_NAME }),
    'Its buckets that are not grouped despite their names. An empty name stands for all buckets.',
  ),
})
export type GroupsJson = ValueOf<typeof GROUPS>

const RESTORED_FROM = object({
  cluster: described(TEXT, 'The first 16 digits of its id.'),
  atMs: described(COUNT, 'When the restore ended, in milliseconds since 1970.'),
})

const LAST_BACKUP = object({
  endedMs: described(
    COUNT,
    'When it ended, in milliseconds since 1970. 0: a job has tried, but none has ended yet.',
  ),
  overdueSeconds: described(COUNT, 'The age at which it counts as overdue; 0: never.'),
  restoredFrom: orNull(RESTORED_FROM, 'The other cluster whose backup was last restored here in full.'),
})
export type LastBackupJson = ValueOf<typeof LAST_BACKUP>

const CONDITION_ALWAYS = {
  build: described(TEXT, 'The version of its package. Empty if the node was given none.'),
  wallMs: described(COUNT, 'The wall clock of its host, in milliseconds since 1970.'),
  time: described(TIME_OF_CLUSTER, "The cluster's time as it has it: the median of the members' clocks."),
  reasons: listOf(TEXT, 'Why it cannot coordinate requests now.'),
  unsettled: listOf(TEXT, 'Why its member is not settled, as `/health/settled` says.'),
  knownElsewhere: orNull(TEXT, 'Describes another cluster that counts this node as its member.'),
  exposure: listOf(TEXT, 'Security warnings: how the node or its clients are exposed on the network.'),
  requiresAuth: described(FLAG, 'Clients need a token or a certificate.'),
  unmerged: listOf(
    TEXT,
    'Directories that it has set aside with the writes of a cluster that began by mistake.',
  ),
  unmergedSnapshots: listOf(
    TEXT,
    'Directories that it has set aside with the writes that it took on a snapshot of a single node.',
  ),
  unmergedCopies: listOf(
    TEXT,
    'Directories that it has set aside as old copies. They may hold writes that no other member has.',
  ),
  placement: listOf(
    PLACEMENT_WARNING,
    'Flags that it ignores, a zone with too few members, a certificate that lacks its advertised address, and files with which it could not start again.',
  ),
  storage: STORAGE,
  hints: HINTS,
  unknownBacklogs: listOf(enumOf(BACKLOGS), 'Jobs whose figures may be too low, as after a start.'),
  reapingStillSeconds: described(
    COUNT,
    'Time since tombstone GC removed a tombstone, there were none, or a member came or went.',
  ),
  expiry: orNull(
    EXPIRY,
    'What expiry leaves on its disk. null: it has met no value with an expiry since it started.',
  ),
  comparedSeconds: described(COUNT, 'The longest time since a partition was found equal on another owner.'),
  inTheClear: listOf(
    TEXT,
    'Members whose links are not encrypted although this node encrypts, by id: encryption is turned off there.',
  ),
  certificateEndsMs: described(
    AMOUNT,
    "When the node's TLS certificate or an intermediate one expires, in milliseconds since 1970; null: there is none.",
  ),
  clientAuthoritiesEndMs: described(
    AMOUNT,
    'When the next CA for client certificates expires; null: clients are not asked for certificates.',
  ),
  certificateWarningMs: described(AMOUNT, 'With less time left, the certificate should have been renewed.'),
  clientAuthoritiesWarningMs: described(AMOUNT, 'The same for that CA.'),
  tokens: TOKENS,
  means: orNull(RESOURCES, 'The resources available to the process. null: not known.'),
  memoryShortage: orNull(TEXT, 'Why the process may run out of memory under load.'),
  busyPercent: described(
    AMOUNT,
    'How busy its main thread was in the last ten minutes, which uses one processor core at most; null: it is too early to tell.',
  ),
  clients: listOf(CLIENTS, 'The kinds of requests for keys of which some failed here in the last minute.'),
  hotSpot: orNull(
    HOT_SPOT,
    'Set while it is busy, and one caller or key makes most of the load or it is slow for lack of CPU. Only /v1/cluster/activity names a subject or key.',
  ),
  floods: listOf(
    FLOOD,
    'Callers that were refused here in the last minute while they had the most requests under way.',
  ),
  shortages: listOf(SHORTAGE, 'What it had no room for in the last minute.'),
  unanswered: listOf(UNANSWERED, 'Members that answer its probes, but few of its requests.'),
  poorLinks: listOf(
    POOR_LINK,
    'Members whose links to it keep breaking or take over a second for a round trip, or whose clocks run much slower than its own.',
  ),
  sickness: orNull(
    SICKNESS,
    'Set while it keeps pausing, with the pauses of the last 30 s. Both are 0 if it stays sick for a reason that no other field shows.',
  ),
  restarts: listOf(RESTARTS, 'Members that have restarted in the last hour, as far as it has seen.'),
  losses: listOf(LOSS, 'Losses of data that have not been acknowledged.'),
  unsyncedLoss: orNull(
    POSSIBLE_LOSS,
    'Partitions whose owners went down with unsynced writes, as in a power cut with durability `os`; null once it is acknowledged.',
  ),
  majorityLoss: orNull(
    POSSIBLE_LOSS,
    'Partitions of which most owners have lost their data, and with it any write that only they had; null once it is acknowledged.',
  ),
  withoutMajority: orNull(
    WITHOUT_MAJORITY,
    'Partitions of which most owners are unreachable or being refilled, so that listings fail.',
  ),
  atomic: orNull(ATOMIC_KEYS, 'Null: the cluster does not use atomic keys.'),
  pace: described(PACE_OF_NODE, 'How fast it may move data.'),
  groups: described(GROUPS, 'A name is left out unless the caller may read its bucket.'),
  unbuiltIndexes: listOf(
    UNBUILT_INDEX,
    'The indexes that it has not built yet. An index has the same id at all members.',
  ),
  lastBackup: orNull(
    LAST_BACKUP,
    'The last whole backup. Null: the cluster has never had one, and expects none.',
  ),
}
const KEYS = object(
  {
    secrets: listOf(TEXT, 'The ids of the secrets that it accepts. The first signs.'),
    cas: listOf(TEXT, 'With tls: auto, the ids of its CAs. The first signs.'),
  },
  { rotatesTo: described(TEXT, 'During a rotation: the id of the new CA.') },
)
export type KeysJson = ValueOf<typeof KEYS>
const CONDITION_FIELDS = object(CONDITION_ALWAYS, {
  keys: KEYS,
  hasClusterCa: described(
    FLAG,
    "It issues its certificate from the cluster's CA, whose end then counts as the certificate's.",
  ),
  isCheckingFiles: described(
    FLAG,
    'Set while its check of the files that a start needs has taken over a second. `placement` has the last result.',
  ),
  stuckTransactions: described(
    STUCK_TRANSACTIONS,
    'Set while it knows of transactions that have been open for over 30 seconds.',
  ),
})
export const CONDITION = new NamedSchema('Condition', CONDITION_FIELDS)
export type ConditionJson = ValueOf<typeof CONDITION>

// GET /v1/cluster

const KEY_REQUESTS_FIELDS = object({
  reads: COUNT,
  writes: COUNT,
  failures: described(COUNT, 'Those that were answered with a status of 500 or more.'),
  versions: listOf(COUNT, 'Reads of plain keys that showed one version, two, and more.'),
  limitsSeconds: listOf(NUMBER, 'The bounds of the latency classes.'),
  counts: listOf(COUNT, 'How many are in each class; the last one has those that took longer.'),
  inTime: described(COUNT, 'Those in `counts` that did not fail, and took at most 300 ms.'),
})
/** Requests for keys since the node started. */
const KEY_REQUESTS = new NamedSchema('KeyRequests', KEY_REQUESTS_FIELDS)
export type KeyRequestsJson = ValueOf<typeof KEY_REQUESTS>

const REFILL = object({
  done: described(FRACTION, 'The estimated share that is done.'),
  bytesPerSecond: described(COUNT, 'Rows that have arrived, as a mean over the last half minute.'),
  secondsLeft: described(AMOUNT, 'At that rate; null: the refill has just begun, or stands still.'),
})
export type RefillJson = ValueOf<typeof REFILL>

const RANGE: SchemaOf<readonly [number, number]> = { type: 'array', items: COUNT, minItems: 2, maxItems: 2 }

const MEMBER_FIELDS = object(
  {
    id: TEXT,
    name: TEXT,
    address: described(TEXT, 'host:port for clients. Empty for a replacement that has not joined yet.'),
    tls: described(FLAG, 'They speak TLS there.'),
    peerAddress: described(TEXT, 'host:port for nodes.'),
    zone: TEXT,
    weight: NUMBER,
    status: enumOf(['joining', 'member', 'leaving', 'removed']),
    liveness: enumOf(['self', 'up', 'suspected', 'down'], 'As this node sees it.'),
    silentSeconds: described(
      AMOUNT,
      'Time since this node last heard from the member; null: not since this node started.',
    ),
    incomplete: described(FLAG, 'Its rows are being fetched from the other owners.'),
    speaks: described(
      object({ wire: RANGE, storage: RANGE }),
      'The lowest and the highest version that its build speaks, as it said last. The lowest storage version is the one that its directory may hold.',
    ),
  },
  {
    replacedBy: described(TEXT, 'The member that replaced it, if any.'),
    refill: described(REFILL, 'Only while it is incomplete and tells this node of its progress.'),
    isNew: described(FLAG, 'It began to join seconds ago, so its links may not be up yet.'),
    hasLeft: described(FLAG, 'Its status is `removed` because it has finished leaving.'),
    absence: keyOf(
      ABSENCES,
      'How this node lost it: by a clean stop, a broken connection, or silence. Only if it is not up, and was since this node started.',
    ),
  },
)
const MEMBER = new NamedSchema('Member', MEMBER_FIELDS)
export type MemberJson = ValueOf<typeof MEMBER>
export type Absence = keyof typeof ABSENCES

const MOVE_BLOCKER = object({
  id: TEXT,
  name: TEXT,
  task: enumOf(
    ['hand-over', 'let-go', 'receive'],
    'The task: transfer rows to pending owners, acknowledge the cutover, or be reachable to receive rows.',
  ),
  partitions: COUNT,
  isThere: described(FLAG, 'It answers this node.'),
})

const MOVE_FIELDS = object({
  partitions: described(COUNT, 'Partitions that get new owners in the current change.'),
  left: described(COUNT, 'Partitions that have not reached their new owners yet.'),
  perSecond: described(AMOUNT, 'The recent pace, as seen by this node; null: unknown.'),
  leftSeconds: described(AMOUNT, 'How long it will take at that pace.'),
  stalled: orNull(TEXT, 'Why it stands still, in words; `leftSeconds` is null then.'),
  rowsSent: described(
    COUNT,
    'Rows of moving partitions that this node has sent since it started; a row sent to two owners counts twice.',
  ),
  bytesSent: described(COUNT, 'The bytes of these rows.'),
  bytesMoving: orNull(
    COUNT,
    'The estimated bytes of objects in partitions that new owners do not fully hold yet, counted once for each new owner. Partitions that this node does not hold count as the mean of the others. null: unknown.',
  ),
  bytesArrived: described(COUNT, 'The part of those bytes that this node holds as a new owner.'),
  waitsFor: listOf(
    MOVE_BLOCKER,
    'Members that the moving partitions wait for, sorted by how many they hold up.',
  ),
})
export const MOVE = new NamedSchema('Move', MOVE_FIELDS)
export type MoveJson = ValueOf<typeof MOVE>

const STALL = object({
  job: enumOf(JOBS),
  of: orNull(TEXT, 'The member whose refill or cleanup it is. Null for a move.'),
  waitsFor: described(TEXT, 'The member that holds it up.'),
  reason: enumOf(STALL_REASONS),
})
export type StallJson = ValueOf<typeof STALL>

/** The id of a tombstone GC history. Backups use it too. */
export const HISTORY: SchemaOf<string> = { type: 'string', pattern: '^[0-9a-f]{16}$' }

const GC_HISTORY = object({
  history: HISTORY,
  rounds: COUNT,
  fromFoundation: described(FLAG, 'The history goes back to the creation of the cluster.'),
  run: described(
    TEXT,
    'Changes when the member starts or reopens its storage. The history covers the whole run.',
  ),
})

const REFUSED = object({
  id: TEXT,
  name: TEXT,
  peerAddress: TEXT,
  build: described(TEXT, 'The version of its package; empty if its secret differs.'),
  why: enumOf(
    ['other-cluster', 'no-common-version', 'other-secret', 'stranger', 'clone', 'split'],
    "`stranger`: another node, with another secret, answers at this member's address. `clone`: a second process of a member. `split`: it belongs to a second cluster with this one's id or addresses.",
  ),
  reason: described(TEXT, 'A sentence.'),
})
export type RefusedNode = ValueOf<typeof REFUSED>

const CLUSTER_FIELDS = object(
  {
    clusterId: TEXT,
    self: described(TEXT, 'The id of the node that answers.'),
    n: COUNT,
    r: COUNT,
    w: COUNT,
    q: described(COUNT, 'Number of partitions.'),
    ringDigest: described(
      TEXT,
      '16 hex digits: a digest of the placement table and the settings it follows from.',
    ),
    pendingHints: COUNT,
    tombstones: described(COUNT, 'Keys of which this node holds nothing but tombstones.'),
    reapingStoppedBy: listOf(
      GC_BLOCKER,
      'Members that tombstone GC on this node waits for. Empty if there is nothing to collect.',
    ),
    transfers: described(COUNT, 'Partitions that are moving to other owners.'),
    stalls: listOf(STALL, 'Jobs that stand still, on this node or on those that it reaches.'),
    toHandOver: described(COUNT, 'The moving partitions that this node still has to transfer.'),
    move: orNull(MOVE, 'The progress of rebalancing; null if no partition is moving.'),
    reapHistory: orNull(
      GC_HISTORY,
      'This member’s position in its history of tombstone GC. A backup records it; a restore uses it to find which of its keys may have been deleted since.',
    ),
    waitsFor: orNull(
      TEXT,
      'What the node waits for while it does not know the members of a cluster, in a sentence.',
    ),
    versions: described(
      object({ wire: COUNT, storage: COUNT }),
      'The versions that all members use together.',
    ),
    features: listOf(TEXT, 'The features that every member supports, such as expiry, watch and documents.'),
    refused: listOf(REFUSED, 'Nodes that this one did not talk to in the last ten minutes, and why.'),
    members: listOf(MEMBER),
    condition: orNull(CONDITION, 'The condition of the answering node; null: it is not a member yet.'),
    requests: orNull(
      KEY_REQUESTS,
      'Requests for keys at the node that was asked; null: another member gave the answer.',
    ),
  },
  {
    indexDigest: described(TEXT, 'It changes when this node hears that an index was created or dropped.'),
  },
)
export const CLUSTER = new NamedSchema('Cluster', CLUSTER_FIELDS)
export type ClusterJson = ValueOf<typeof CLUSTER>

// GET /v1/cluster/ring: what a client needs to place a key by itself

const RING_FIELDS = object({
  q: COUNT,
  n: COUNT,
  ringDigest: TEXT,
  hashRule: { type: 'object', additionalProperties: TEXT } as SchemaOf<Readonly<Record<string, string>>>,
  members: listOf(object({ id: TEXT, name: TEXT, address: TEXT, tls: FLAG })),
  partitions: listOf(listOf(COUNT), 'For each partition its owners in order, as indices into members.'),
})
export const RING = new NamedSchema('Ring', RING_FIELDS)
export type RingJson = ValueOf<typeof RING>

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

// GET /v1/cluster/ok-to-stop

const STOP_VERDICT_FIELDS = object(
  {
    okToStop: FLAG,
    members: listOf(TEXT, 'The names of the members that were asked about.'),
    reasons: listOf(TEXT, 'Why they may not stop.'),
    waitingHelps: described(FLAG, 'False: they could not stop even if all others were settled.'),
  },
  { warnings: listOf(TEXT, 'Why a yes is less certain than usual.') },
)
export const STOP_VERDICT = new NamedSchema('StopVerdict', STOP_VERDICT_FIELDS)
export type StopVerdictJson = ValueOf<typeof STOP_VERDICT>

// GET /v1/cluster/plan

export const LOSS_FORECAST = described(
  object({
    partitions: described(COUNT, 'Partitions of which the member has the last copy. They are lost.'),
    of: described(COUNT, 'The number of all partitions.'),
    atRisk: described(COUNT, 'Partitions whose other copies all cannot be reached, or are being refilled.'),
    atRiskOn: listOf(TEXT, 'The members that have those copies.'),
  }),
  'Only for a removal or replacement that leaves partitions without a copy within reach.',
)
export type LossForecastJson = ValueOf<typeof LOSS_FORECAST>

const MAJORITY_LOSS = object({
  partitions: described(COUNT, 'Partitions whose atomic keys lose the majority of their owners.'),
  of: described(COUNT, 'The number of all partitions.'),
  joining: described(FLAG, 'True if the members own nothing yet, so that no write is lost.'),
})
export type MajorityLossJson = ValueOf<typeof MAJORITY_LOSS>

const SHARE = orNull(
  object({ partitions: COUNT, due: NOT_NEGATIVE }),
  'The partition copies that the member owns, and its target by weight. null: it is not a member then.',
)
export type ShareJson = NonNullable<ValueOf<typeof SHARE>>

const BEFORE_AND_AFTER = object({ before: COUNT, after: COUNT })
const ESTIMATED_BYTES = orNull(
  COUNT,
  'An estimate, of objects without keys and overhead; null: this node cannot tell.',
)
const ZONES = listOf(
  object({ zone: TEXT, least: COUNT, most: COUNT }),
  'The fewest and the most copies of a key in each zone.',
)

const PLANNED_MOVE = object({
  from: orNull(TEXT, 'null: there are more copies than before.'),
  to: orNull(TEXT, 'null: there are fewer, and nothing is sent.'),
  partitions: COUNT,
  bytes: ESTIMATED_BYTES,
})

const PLANNED_MEMBER = object({
  name: TEXT,
  before: SHARE,
  after: SHARE,
  receivesBytes: orNull(
    COUNT,
    'An estimate of what it would receive, on its disk; null: unknown, or it is no member then.',
  ),
  roomBytes: orNull(
    COUNT,
    'What moves may still copy to its disk; null: unknown, as for a member that is down.',
  ),
})

const PLAN_FIELDS = object(
  {
    change: enumOf(['join', 'leave', 'remove', 'replace', 'weight', 'zone', 'split', 'copies']),
    q: BEFORE_AND_AFTER,
    n: BEFORE_AND_AFTER,
    moving: described(COUNT, 'Partitions that are already moving; the plan starts from their new owners.'),
    moves: listOf(PLANNED_MOVE),
    movedPartitions: described(COUNT, 'Partition copies that get a new owner.'),
    movedBytes: ESTIMATED_BYTES,
    bytesKnownOf: described(
      COUNT,
      'Partitions that the asked node holds, so that it knows their bytes; for others it takes the mean.',
    ),
    members: listOf(PLANNED_MEMBER),
  },
  {
    basis: described(
      TEXT,
      'A digest of the members and settings that the plan starts from. A change that names it is refused once they differ. Nodes of 0.11.0 give none.',
    ),
    loss: LOSS_FORECAST,
    majorityLoss: described(
      MAJORITY_LOSS,
      'Only for a removal or replacement that needs `force` because of atomic keys.',
    ),
    zones: described(
      object({ before: ZONES, after: ZONES }),
      'Only if there are several zones, before or after.',
    ),
    warnings: listOf(
      object(WARNING),
      'Copies that would be deleted, members that would lack room, and zones that would have too few members for their share.',
    ),
  },
)
export const PLAN = new NamedSchema('Plan', PLAN_FIELDS)
export type PlanJson = ValueOf<typeof PLAN>

// GET /v1/cluster/usage, and compaction

const COMPACTION = object({
  state: enumOf(['running', 'ended']),
  done: described(FRACTION, 'The share of its database that is rewritten.'),
  waitsFor: orNull(TEXT),
  problems: listOf(TEXT, 'Why old values may be left. If it has ended without any, none are.'),
})
export type CompactionJson = ValueOf<typeof COMPACTION>

/** A member with all its processes. */
export const MEMBER_USAGE = object(
  {
    name: TEXT,
    bytes: described(AMOUNT, 'The size of its database on the disk.'),
    freeBytes: described(AMOUNT, 'Its free space, less what is set aside for compaction.'),
  },
  {
    problem: described(TEXT, 'Why it has no figures.'),
    compaction: described(COMPACTION, 'Only if it was told to compact since its start.'),
  },
)
export type MemberUsageJson = ValueOf<typeof MEMBER_USAGE>

const BUCKET_USAGE = object({ ...BUCKET, keys: COUNT, bytes: COUNT }, EXACT_BUCKET)
export type BucketUsageJson = ValueOf<typeof BUCKET_USAGE>

const INDEX_USAGE = object(
  { ...BUCKET, field: INDEXED, bytes: COUNT, ready: FLAG },
  { ...EXACT_BUCKET, grouped: GROUPED },
)
export type IndexUsageJson = ValueOf<typeof INDEX_USAGE>

const USAGE_FIELDS = object({
  buckets: listOf(
    BUCKET_USAGE,
    `One copy of the live values of up to ${limits.usageBuckets} buckets, the largest first.`,
  ),
  indexes: listOf(
    INDEX_USAGE,
    'The size of their entries at all members that have answered, before compression.',
  ),
  members: listOf(MEMBER_USAGE),
  hasMore: described(FLAG, 'True if small buckets are left out.'),
  coverage: described(
    FRACTION,
    'The share of the partitions that were counted. The figures of buckets are scaled up from it.',
  ),
})
export const USAGE = new NamedSchema('Usage', USAGE_FIELDS)
export type UsageJson = ValueOf<typeof USAGE>
