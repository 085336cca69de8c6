/**
 * GET /v1/cluster and /v1/cluster/ring. The schemas document the answers and select their fields. src/common/status/cluster-json.ts
 * has the types.
 */

import type {
  AtomicBlocker,
  AtomicKeysJson,
  BucketNameJson,
  ClientsJson,
  ClusterJson,
  ConditionJson,
  ExpiryJson,
  GroupsJson,
  KeyRequestsJson,
  LastBackupJson,
  LossJson,
  MemberJson,
  MoveJson,
  RefillJson,
  RestartsJson,
  RingJson,
  StallJson,
  TimeJson,
  UnansweredJson,
  UnsyncedLossJson,
} from '../../../common/status/cluster-json.js'
import { ABSENCES, BACKLOGS, JOBS, LINK_TROUBLES, STALL_REASONS } from '../../../common/status/terms.js'
import type { Viewed } from '../../../node/administration.js'
import type { ClusterView, RingView } from '../../../node/cluster-view.js'
import { FEATURES } from '../../features.js'
import { knownCluster, knownRing } from '../../known-cluster.js'
import {
  BUCKETS_SECONDS,
  keyAccessOf,
  type Labels,
  type MetricFamily,
  READ_VERSIONS,
} from '../../request-metrics.js'
import type { ServerState } from '../../state.js'
import { defineRoute, inJson, MEMBER_HEADER, memberHeader, sendJson } from '../route.js'
import { AMOUNT, COUNT, FLAG, type Json, listOf, NamedSchema, object, project, TEXT } from '../schema.js'
import { MEMBER, TIMEOUT } from '../url.js'
import { HOT_SPOT } from './activity.js'
import { BUILD_FIELDS, GROUPED_FIELD } from './indexes.js'
import { PACE_SHOWN } from './pace.js'
import { mayListBucket } from './space.js'
import { TOKEN_TROUBLES } from './tokens.js'

function described(schema: Json, description: string): Json {
  return { ...schema, description }
}

const TABLES = {
  ...object({
    level0Tables: described(COUNT, 'Tables that wait for their first compaction.'),
    backgroundErrors: described(COUNT, 'Failed flushes and compactions since the node started.'),
    compactionFails: described(FLAG, 'One has failed in the last minute.'),
    stall: described(
      { enum: ['none', 'slowed', 'stopped', 'refused'] },
      'What happens to writes until compaction has caught up.',
    ),
    scrubbedMs: described(COUNT, 'When the last scrub of all tables ended; 0 if none has.'),
    scrubbingSeconds: described(COUNT, 'How long the present scrub has taken; 0 between two.'),
    scrubPeriodSeconds: COUNT,
  }),
  type: ['object', 'null'],
  description: 'Compaction and scrub of the data files. null: the engine is not RocksDB.',
}

const STORAGE = object({
  state: { enum: ['closed', 'opening', 'open', 'fenced', 'closing', 'failed'] },
  stalledSeconds: described(COUNT, 'How long an overdue read or write has been in progress.'),
  stalledIn: { type: ['string', 'null'], description: '`read` or `write`, while one is overdue.' },
  unmeasured: { type: ['string', 'null'], description: 'Which measurement of the disk fails, and why.' },
  slowMs: described(
    AMOUNT,
    'How long a write takes; 0 unless the disk is slow. null: its build does not tell.',
  ),
  tablesDamaged: COUNT,
  tables: TABLES,
  rowsDamaged: described(COUNT, 'Damaged rows found since the node started.'),
  fences: described(
    COUNT,
    'How often the database was closed and checked because a write failed, since the node started.',
  ),
  freeBytes: AMOUNT,
  floorBytes: described(COUNT, 'The node stores no rows when less space is free.'),
  isFull: { type: 'boolean', description: 'It refuses rows. That ends only at an eighth above the floor.' },
  shrinking: {
    ...object({ bytes: COUNT, seconds: COUNT }),
    type: ['object', 'null'],
    description:
      'The steady loss of free space, in bytes over a number of seconds; null: it is too early to tell.',
  },
})

const HINTS = object({
  bytes: COUNT,
  limitBytes: COUNT,
  stillSeconds: described(
    COUNT,
    'Time since a hint was replayed, no hints were held, or a member came or went.',
  ),
})

const EXPIRY_BLOCKER = object({
  name: TEXT,
  reason: { enum: ['away', 'silent', 'rebuilding', 'restarted', 'unavailable', 'clock'] },
})

const EXPIRY = {
  ...object<keyof ExpiryJson>({
    keys: described(COUNT, 'Keys whose values expired more than four minutes ago and are still on the disk.'),
    bytes: described(COUNT, 'Their estimated size.'),
    waitsFor: listOf(EXPIRY_BLOCKER, 'The members that they wait for.'),
    leftOut: listOf(
      EXPIRY_BLOCKER,
      'The members without which values are removed. Their keys wait for them.',
    ),
    growthBytesPerHour: described(
      COUNT,
      'The growth of those values, keys without a value and hints together.',
    ),
  }),
  type: ['object', 'null'],
  description: 'What expiry leaves on its disk. null: it has met no value with an expiry since it started.',
}

const RESOURCES = {
  ...object({
    openFilesLimit: AMOUNT,
    memoryBytes: described(COUNT, 'The memory that it takes; on Linux without mapped files.'),
    memoryLimitBytes: described(COUNT, 'The memory of the machine or container.'),
    swappedBytes: described(AMOUNT, 'The process’s memory that is in swap.'),
    cores: described(COUNT, 'Processor cores that it may use.'),
  }),
  type: ['object', 'null'],
  description: 'The resources available to the process. null: not known.',
}

const CLIENTS = object<keyof ClientsJson>({
  kind: { enum: ['read', 'write'] },
  requests: described(COUNT, 'All requests of this kind, served or not.'),
  causes: listOf(object({ code: TEXT, requests: COUNT }), 'The failed ones by error code.'),
  lastFailedSeconds: COUNT,
  servedSince: described(COUNT, 'Requests served since the last failure.'),
})

const UNANSWERED = object<keyof UnansweredJson>({ id: TEXT, requests: COUNT, unanswered: COUNT })

const RESTARTS = object<keyof RestartsJson>({
  id: TEXT,
  starts: COUNT,
  crashes: described(COUNT, 'The starts that followed no clean stop.'),
  lastSeconds: COUNT,
})

const POSSIBLE_LOSS = object<keyof UnsyncedLossJson>({
  id: described(TEXT, 'The first of `members`.'),
  name: TEXT,
  members: listOf(TEXT, 'The names of the owners.'),
  partitions: COUNT,
  of: COUNT,
  atMs: described(COUNT, 'When it was found, in milliseconds since 1970.'),
})

const LOSS = object<keyof LossJson>({
  id: described(TEXT, 'The first of `members`.'),
  name: TEXT,
  cause: {
    enum: ['removal', 'disks', 'damage'],
    description:
      '`removal`: a member was removed with the last copies. `disks`: all owners lost their disks. `damage`: all copies lacked some rows, so single keys may be lost.',
  },
  members: listOf(TEXT, 'The names of the removed member, or of the owners that lost rows.'),
  partitions: described(COUNT, 'Partitions that were left without any copy, or without a whole one.'),
  of: described(COUNT, 'The number of all partitions at that time.'),
  atMs: described(COUNT, 'When the member was removed or the loss was found, in milliseconds since 1970.'),
})

const ATOMIC_BLOCKER = object<keyof AtomicBlocker>({
  name: TEXT,
  reason: {
    enum: ['away', 'refilling', 'os', 'older', 'removed'],
    description:
      '`os`: its durability. `older`: its build. `removed`: its partitions are still being copied.',
  },
})

const ATOMIC_KEYS = {
  ...object<keyof AtomicKeysJson>({
    floor: described(COUNT, 'Every new version is above this number.'),
    unserved: described(COUNT, 'Partitions whose atomic keys it cannot serve now.'),
    of: described(COUNT, 'The number of all partitions.'),
    blockers: listOf(
      ATOMIC_BLOCKER,
      'The owners that those partitions lack, and all members that never vote.',
    ),
  }),
  type: ['object', 'null'],
  description: 'Null: the cluster does not use atomic keys.',
}

/** Null in the view of a member whose build does not report it. */
function listOrNull(items: Json, description: string): Json {
  return { ...listOf(items, description), type: ['array', 'null'] }
}

const CONDITION = new NamedSchema(
  'Condition',
  object<keyof ConditionJson>({
    build: described(TEXT, 'The version of its package.'),
    wallMs: described(COUNT, 'The wall clock of its host, in milliseconds since 1970.'),
    time: {
      ...object<keyof TimeJson>({
        basis: {
          enum: ['agreed', 'carried', 'unknown'],
          description:
            "Whether most members' clocks confirm it now, did earlier, or never have since the start.",
        },
        isInDoubt: { type: 'boolean', description: 'The node cannot tell which clock is right.' },
        hostAheadMs: { type: 'integer', description: 'How far the clock of its host is ahead of that time.' },
      }),
      type: ['object', 'null'],
      description: "The cluster's time as it has it: the median of the members' clocks.",
    },
    reasons: listOf(TEXT, 'Why it cannot coordinate requests now.'),
    unsettled: listOrNull(TEXT, 'Why its member is not settled, as `/health/settled` says.'),
    knownElsewhere: {
      type: ['string', 'null'],
      description: 'Describes another cluster that counts this node as its member.',
    },
    exposure: listOf(TEXT, 'Security warnings: how the node or its clients are exposed on the network.'),
    requiresAuth: { type: ['boolean', 'null'], description: 'Clients need a token or a certificate.' },
    unmerged: listOrNull(
      TEXT,
      'Directories that it has set aside with the writes of a cluster that began by mistake.',
    ),
    unmergedSnapshots: listOrNull(
      TEXT,
      'Directories that it has set aside with the writes that it took on a snapshot of a single node.',
    ),
    unmergedCopies: listOrNull(
      TEXT,
      'Directories that it has set aside as old copies. They may hold writes that no other member has.',
    ),
    placement: listOrNull(
      object({ problem: TEXT, remedy: TEXT }, { urgency: { enum: ['now', 'soon'] } }),
      'Flags that it ignores, a zone with too few members, and a certificate that lacks its advertised address.',
    ),
    storage: STORAGE,
    hints: HINTS,
    unknownBacklogs: listOf({ enum: BACKLOGS }, 'Jobs whose figures may be too low, as after a start.'),
    reapingStillSeconds: described(
      COUNT,
      'Time since tombstone GC removed a tombstone, there were none, or a member came or went.',
    ),
    expiry: EXPIRY,
    comparedSeconds: described(COUNT, 'The longest time since a partition was found equal on another owner.'),
    inTheClear: listOf(
      TEXT,
      'Members whose links are not encrypted although this node encrypts, by id: their build cannot encrypt, or encryption is turned off.',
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
    tokens: TOKEN_TROUBLES,
    means: RESOURCES,
    memoryShortage: {
      type: ['string', 'null'],
      description: 'Why the process may run out of memory under load.',
    },
    busyPercent: described(
      AMOUNT,
      'How busy its main thread was in the last ten minutes, which uses one processor core at most; null: it is too early to tell.',
    ),
    clients: listOrNull(
      CLIENTS,
      'The kinds of requests for keys of which some failed here in the last minute.',
    ),
    hotSpot: {
      description:
        'Set while it is busy, and one caller or key makes most of the load or it is slow for lack of CPU. Only /v1/cluster/activity names a subject or key.',
      oneOf: [{ type: 'null' }, HOT_SPOT],
    },
    floods: listOrNull(
      object({ caller: TEXT, refused: COUNT, underWay: COUNT, lastRefusedSeconds: COUNT }, { isAlone: FLAG }),
      'Callers that were refused here in the last minute while they had the most requests under way.',
    ),
    shortages: listOrNull(
      object({
        of: described(TEXT, '`connections`, `watches`, or `subscriptions` of watches to this replica.'),
        refused: COUNT,
        closed: described(COUNT, 'Closed to make room for others.'),
        lastSeconds: COUNT,
        heaviest: {
          ...object({ caller: TEXT, holds: COUNT }, { subjects: COUNT }),
          type: ['object', 'null'],
        },
      }),
      'What it had no room for in the last minute.',
    ),
    unanswered: listOrNull(UNANSWERED, 'Members that answer its probes, but few of its requests.'),
    poorLinks: listOrNull(
      object({ id: TEXT, trouble: { enum: Object.keys(LINK_TROUBLES) } }),
      'Members whose links to it keep breaking or take over a second for a round trip, or whose clocks run much slower than its own.',
    ),
    sickness: {
      ...object({ pauses: COUNT, pausedMs: COUNT }),
      type: ['object', 'null'],
      description:
        'Set while it keeps pausing, with the pauses of the last 30 s. Both are 0 if it stays sick for a reason that no other field shows.',
    },
    restarts: listOrNull(RESTARTS, 'Members that have restarted in the last hour, as far as it has seen.'),
    losses: listOrNull(LOSS, 'Losses of data that have not been acknowledged.'),
    unsyncedLoss: {
      ...POSSIBLE_LOSS,
      type: ['object', 'null'],
      description:
        'Partitions whose owners went down with unsynced writes, as in a power cut with durability `os`; null once it is acknowledged.',
    },
    majorityLoss: {
      ...POSSIBLE_LOSS,
      type: ['object', 'null'],
      description:
        'Partitions of which most owners have lost their data, and with it any write that only they had; null once it is acknowledged.',
    },
    withoutMajority: {
      ...object({ partitions: COUNT, of: COUNT, members: listOf(TEXT, 'The names of the missing owners.') }),
      type: ['object', 'null'],
      description:
        'Partitions of which most owners are unreachable or being refilled, so that listings fail.',
    },
    atomic: ATOMIC_KEYS,
    pace: PACE_SHOWN,
    groups: {
      ...object<keyof GroupsJson>({
        large: listOf(
          object(
            { id: COUNT, keys: COUNT, bytes: COUNT },
            { name: object({ bucket: TEXT, atomic: FLAG, group: TEXT }, { bucket64: TEXT }) },
          ),
          'Its groups beyond the advised size. A group has the same id at all members.',
        ),
        ungrouped: listOf(
          object({}, { name: object({ bucket: TEXT, atomic: FLAG }, { bucket64: TEXT }) }),
          'Its buckets that are not grouped despite their names. An empty name stands for all buckets.',
        ),
      }),
      type: ['object', 'null'],
      description: 'A name is left out unless the caller may read its bucket.',
    },
    unbuiltIndexes: listOrNull(
      object({ id: TEXT, field: TEXT, ...BUILD_FIELDS }, GROUPED_FIELD),
      'The indexes that it has not built yet. An index has the same id at all members.',
    ),
    lastBackup: {
      ...object<keyof LastBackupJson>({
        endedMs: described(
          COUNT,
          'When it ended, in milliseconds since 1970. 0: a job has tried, but none has ended yet.',
        ),
        overdueSeconds: described(COUNT, 'The age at which it counts as overdue; 0: never.'),
        restoredFrom: {
          ...object({
            cluster: described(TEXT, 'The first 16 digits of its id.'),
            atMs: described(COUNT, 'When the restore ended, in milliseconds since 1970.'),
          }),
          type: ['object', 'null'],
          description: 'The other cluster whose backup was last restored here in full.',
        },
      }),
      type: ['object', 'null'],
      description: 'The last whole backup. Null: the cluster has never had one, and expects none.',
    },
  }),
)

// A summary of requests for keys since the start. Two samples give rates and percentiles, far more cheaply than
// /metrics.

const FAILED = 500
const TOTALS = /_(http|websocket)_requests_total$/
const VERSIONS = /_read_versions_total$/
const DURATIONS = /_(http|websocket)_request_duration_seconds$/

const KEY_REQUESTS = new NamedSchema(
  'KeyRequests',
  object<keyof KeyRequestsJson>({
    reads: COUNT,
    writes: COUNT,
    failures: { ...COUNT, description: 'Those that were answered with a status of 500 or more.' },
    versions: listOf(COUNT, 'Reads of plain keys that showed one version, two, and more.'),
    limitsSeconds: listOf({ type: 'number' }, 'The bounds of the latency classes.'),
    counts: listOf(COUNT, 'How many are in each class; the last one has those that took longer.'),
  }),
)

/** The time that a lock is waited for says nothing about the node. */
function showsLatency(operation: unknown): boolean {
  return keyAccessOf(operation) !== undefined && operation !== 'lock_acquire'
}

export function keyRequests({ measurements, socketMetrics, readVersions }: ServerState): KeyRequestsJson {
  let [reads, writes, failures] = [0, 0, 0]
  const counts = new Array<number>(BUCKETS_SECONDS.length + 1).fill(0)
  for (const transport of [measurements, socketMetrics]) {
    for (const { operation, status, requests } of transport.statuses()) {
      const access = keyAccessOf(operation)
      if (access === undefined) continue
      if (access === 'read') reads += requests
      else writes += requests
      if (status >= FAILED) failures += requests
    }
    for (const { operation, counts: ofOperation } of transport.histograms())
      if (showsLatency(operation)) for (const [index, count] of ofOperation.entries()) counts[index]! += count
  }
  return { reads, writes, failures, versions: [...readVersions], limitsSeconds: BUCKETS_SECONDS, counts }
}

/** The same for another process of this member, of which only the metrics are known. */
export function keyRequestsIn(families: readonly MetricFamily[]): KeyRequestsJson {
  const sum = (name: RegExp, counts: (labels: Labels) => boolean) =>
    families
      .filter((family) => name.test(family.name))
      .flatMap(({ values }) => values)
      .reduce((total, { labels, value }) => total + (counts(labels) ? value : 0), 0)
  const isRead = ({ operation }: Labels) => keyAccessOf(operation) === 'read'
  const isWrite = ({ operation }: Labels) => keyAccessOf(operation) === 'write'
  const isOfKey = (labels: Labels) => isRead(labels) || isWrite(labels)
  const upTo = [...BUCKETS_SECONDS, '+Inf'].map((le) =>
    sum(DURATIONS, (labels) => showsLatency(labels.operation) && labels.le === le),
  )
  return {
    reads: sum(TOTALS, isRead),
    writes: sum(TOTALS, isWrite),
    failures: sum(TOTALS, (labels) => isOfKey(labels) && Number(labels.status) >= FAILED),
    versions: READ_VERSIONS.map((label) => sum(VERSIONS, ({ versions }) => versions === label)),
    limitsSeconds: BUCKETS_SECONDS,
    counts: upTo.map((count, index) => count - (upTo[index - 1] ?? 0)),
  }
}

// GET /v1/cluster

const RANGE = { ...listOf(COUNT), minItems: 2, maxItems: 2 }

const REFILL = described(
  object<keyof RefillJson>({
    done: { type: 'number', minimum: 0, maximum: 1, description: 'The estimated share that is done.' },
    bytesPerSecond: described(COUNT, 'Rows that have arrived, as a mean over the last half minute.'),
    secondsLeft: described(AMOUNT, 'At that rate; null: the refill has just begun, or stands still.'),
  }),
  'Only while it is incomplete and tells this node of its progress.',
)

const MEMBER_SHOWN = new NamedSchema(
  'Member',
  object<Exclude<keyof MemberJson, 'replacedBy' | 'refill' | 'hasLeft' | 'absence'>>(
    {
      id: TEXT,
      name: TEXT,
      address: { ...TEXT, description: 'host:port for clients.' },
      tls: { ...FLAG, description: 'They speak TLS there.' },
      peerAddress: { ...TEXT, description: 'host:port for nodes.' },
      zone: TEXT,
      weight: { type: 'number' },
      status: { enum: ['joining', 'member', 'leaving', 'removed'] },
      liveness: { enum: ['self', 'up', 'suspected', 'down'], description: 'As this node sees it.' },
      silentSeconds: {
        ...AMOUNT,
        description: 'Time since this node last heard from the member; null: not since this node started.',
      },
      incomplete: { ...FLAG, description: 'Its rows are being fetched from the other owners.' },
      speaks: {
        ...object({ wire: RANGE, storage: RANGE }),
        description: 'The lowest and the highest version that its build speaks, as it said last.',
      },
    },
    {
      replacedBy: { ...TEXT, description: 'The member that replaced it, if any.' },
      refill: REFILL,
      hasLeft: described(FLAG, 'Its status is `removed` because it has finished leaving.'),
      absence: described(
        { enum: Object.keys(ABSENCES) },
        'How this node lost it: by a clean stop, a broken connection, or silence.',
      ),
    },
  ),
)

const MOVE_BLOCKER = object({
  id: TEXT,
  name: TEXT,
  task: {
    enum: ['hand-over', 'let-go', 'receive'],
    description:
      'The task: transfer rows to pending owners, acknowledge the cutover, or be reachable to receive rows.',
  },
  partitions: COUNT,
  isThere: { ...FLAG, description: 'It answers this node.' },
})

const MOVE = new NamedSchema(
  'Move',
  object<keyof MoveJson>({
    partitions: { ...COUNT, description: 'Partitions that get new owners in the current change.' },
    left: { ...COUNT, description: 'Partitions that have not reached their new owners yet.' },
    perSecond: { ...AMOUNT, description: 'The recent pace, as seen by this node; null: unknown.' },
    leftSeconds: { ...AMOUNT, description: 'How long it will take at that pace.' },
    stalled: {
      type: ['string', 'null'],
      description: 'Why it stands still, in words; `leftSeconds` is null then.',
    },
    rowsSent: {
      ...COUNT,
      description:
        'Rows of moving partitions that this node has sent since it started; a row sent to two owners counts twice.',
    },
    bytesSent: { ...COUNT, description: 'The bytes of these rows.' },
    bytesMoving: {
      type: ['integer', 'null'],
      minimum: 0,
      description:
        'The estimated bytes of objects in partitions that new owners do not fully hold yet, counted once for each new owner. Partitions that this node does not hold count as the mean of the others. null: unknown.',
    },
    bytesArrived: { ...COUNT, description: 'The part of those bytes that this node holds as a new owner.' },
    waitsFor: listOf(
      MOVE_BLOCKER,
      'Members that the moving partitions wait for, sorted by how many they hold up.',
    ),
  }),
)

/** The id of a tombstone GC history. Backups use it too. */
export const HISTORY: Json = { type: 'string', pattern: '^[0-9a-f]{16}$' }

const GC_HISTORY: Json = {
  ...object(
    {
      history: HISTORY,
      rounds: COUNT,
      fromFoundation: { ...FLAG, description: 'The history goes back to the creation of the cluster.' },
    },
    {
      run: {
        ...TEXT,
        description:
          'Changes when the member starts or reopens its storage. The history covers the whole run.',
      },
    },
  ),
  type: ['object', 'null'],
  description:
    'This member’s position in its history of tombstone GC. A backup records it; a restore uses it to find which of its keys may have been deleted since.',
}

const GC_BLOCKER = object({
  id: TEXT,
  name: TEXT,
  reason: { enum: ['away', 'silent', 'rebuilding', 'restarted', 'unavailable'] },
})

const REFUSED = object({
  id: TEXT,
  name: TEXT,
  peerAddress: TEXT,
  build: { ...TEXT, description: 'The version of its package; empty if its secret differs.' },
  why: { enum: ['other-cluster', 'no-common-version', 'other-secret', 'clone', 'split'] },
  reason: { ...TEXT, description: 'A sentence.' },
})

const CLUSTER = new NamedSchema(
  'Cluster',
  object<keyof ClusterJson>({
    clusterId: TEXT,
    self: { ...TEXT, description: 'The id of the node that answers.' },
    n: COUNT,
    r: COUNT,
    w: COUNT,
    q: { ...COUNT, description: 'Number of partitions.' },
    ringDigest: TEXT,
    pendingHints: COUNT,
    tombstones: { ...COUNT, description: 'Keys of which this node holds nothing but tombstones.' },
    reapingStoppedBy: listOf(GC_BLOCKER, 'Members that tombstone GC on this node waits for.'),
    transfers: { ...COUNT, description: 'Partitions that are moving to other owners.' },
    stalls: listOf(
      object<keyof StallJson>({
        job: { enum: JOBS },
        of: { type: ['string', 'null'], description: 'The member whose refill or cleanup it is.' },
        waitsFor: { ...TEXT, description: 'The member that holds it up.' },
        reason: { enum: STALL_REASONS },
      }),
      'Jobs that stand still, on this node or on those that it reaches.',
    ),
    toHandOver: { ...COUNT, description: 'The moving partitions that this node still has to transfer.' },
    move: {
      description: 'The progress of rebalancing; null if no partition is moving.',
      oneOf: [{ type: 'null' }, MOVE],
    },
    reapHistory: GC_HISTORY,
    waitsFor: {
      type: ['string', 'null'],
      description: 'What the node waits for while it does not know the members of a cluster, in a sentence.',
    },
    versions: {
      ...object({ wire: COUNT, storage: COUNT }),
      description: 'The versions that all members use together.',
    },
    features: listOf(TEXT, 'The features that every member supports, such as expiry, watch and documents.'),
    refused: listOf(REFUSED, 'Nodes that this one did not talk to in the last ten minutes, and why.'),
    members: listOf(MEMBER_SHOWN),
    condition: {
      description:
        'The condition of the answering node; null: it is not a member yet, or its build does not report it.',
      oneOf: [{ type: 'null' }, CONDITION],
    },
    requests: {
      description: 'Requests for keys at the node that was asked; null: another member gave the answer.',
      oneOf: [{ type: 'null' }, KEY_REQUESTS],
    },
  }),
)

type MayName = (name: BucketNameJson) => boolean

/** The scope `status` alone shows no names of buckets or keys. */
function groupsJson({ large, ungrouped }: GroupsJson, mayName: MayName): GroupsJson {
  const shown = <Item extends GroupsJson['ungrouped'][number]>({ name, ...rest }: Item) =>
    ({ ...rest, ...(name && (name.bucket === '' || mayName(name)) && { name }) }) as Item
  return { large: large.map(shown), ungrouped: ungrouped.map(shown) }
}

export function clusterJson(
  view: ClusterView,
  requests: KeyRequestsJson | null,
  mayName: MayName = () => false,
): ClusterJson {
  const { partitions: q, move, condition } = view
  const members = view.members.map(({ speaks: { wire, storage }, ...member }) => {
    return { ...member, speaks: { wire: [wire.min, wire.max], storage: [storage.min, storage.max] } }
  })
  return project(CLUSTER, {
    ...view,
    q,
    features: FEATURES,
    move: move && project(MOVE, move),
    members,
    condition:
      condition &&
      project(CONDITION, { ...condition, groups: condition.groups && groupsJson(condition.groups, mayName) }),
    requests,
  }) as ClusterJson
}

export const showCluster = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'The cluster as this node sees it, or the member that is named',
  query: { member: MEMBER, timeout: TIMEOUT },
  answers: { 200: { headers: MEMBER_HEADER, content: inJson(CLUSTER) } },
  errors: ['NOT_PASSED_ON'],
  work({ exchange, query: { member, timeout }, sinceMs }) {
    const { database } = exchange.server
    const show = (view: ClusterView, requests: KeyRequestsJson | null) =>
      sendJson(exchange, clusterJson(view, requests, mayListBucket(exchange)), memberHeader(exchange, member))
    if (member === undefined || member === database.nodeId)
      show(knownCluster(database), keyRequests(exchange.server))
    else
      exchange.ask<Viewed>(
        (done) => database.view({ member, deadlineMs: sinceMs + timeout }, done),
        ({ cluster }) => show(cluster, null),
      )
  },
})

// GET /v1/cluster/ring: what a client needs to place a key by itself.

const HASH_RULE = {
  algorithm: 'md5',
  input: 'one byte with the length of the bucket, the bucket, the key',
  groups: 'if the bucket ends in @grouped and the key has a slash, the input ends with its first slash',
  hash: 'the first 8 bytes of the digest as a big-endian number of 64 bits',
  partition: 'hash >> (64 - log2(partitions))',
} as const

const RING = new NamedSchema(
  'Ring',
  object<keyof RingJson | 'hashRule'>({
    q: COUNT,
    n: COUNT,
    ringDigest: TEXT,
    hashRule: { type: 'object', additionalProperties: TEXT },
    members: listOf(object({ id: TEXT, name: TEXT, address: TEXT, tls: FLAG })),
    partitions: listOf(listOf(COUNT), 'For each partition its owners in order, as indices into members.'),
  }),
)

export function ringJson({ partitions: q, owners: partitions, ...ring }: RingView): RingJson {
  return project(RING, { ...ring, q, partitions, hashRule: HASH_RULE }) as RingJson
}

export const showRing = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'Which nodes own which partition, and how a key finds its partition',
  answers: { 200: { content: inJson(RING) } },
  work({ exchange }) {
    sendJson(exchange, ringJson(knownRing(exchange.server.database)))
  },
})
