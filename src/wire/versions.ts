/**
 * The versions that this build supports. Two kinds change independently:
 *
 * - wire: messages between nodes. Two nodes use the highest that both support, and no node uses one that some member
 *   lacks. It falls again when a member is downgraded.
 * - storage: rows and the node's own records. Rows are sent in their stored form, so a version is written only when
 *   every member can read it. Written data stays, so this one never falls.
 *
 * A build that changes a format raises the highest version here, keeps the old behaviour for lower ones, and checks
 * which is in use (docs/internals/protocol.md). It also needs a new release number, with a row in docs/operate/upgrading.md. The lowest
 * version goes up when its support is removed.
 */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface SupportedVersions {
  readonly wire: VersionRange
  readonly storage: VersionRange
}

/**
 * The wire versions. *Pairwise* features need only the two nodes involved; *cluster-wide* ones wait for all members.
 *
 * - 2: that of the first release.
 * - 3: requests for another member are proxied to it (messages 56 to 58). Pairwise.
 * - 4: a forwarded put may replace what its coordinator reads. Pairwise.
 * - 5: fingerprints of operations, in contexts (pairwise) and in versions (cluster-wide).
 * - 6: gossip of API tokens (messages 30 and 31). Pairwise.
 * - 7: members of several processes. Cluster-wide.
 * - 8: new processes share their member's addresses (core-address.ts). Cluster-wide.
 * - 9: expiry times, and `ttlSeconds` and `resolve` of buckets (message 60). Cluster-wide.
 * - 10: watches (messages 90 to 97). Cluster-wide.
 * - 11: clones and split clusters are told apart from members. Pairwise.
 *   Expired values are removed from hints too, and while a member is away (message 100). Cluster-wide.
 *   Losses of data by removals are told (message 110). Pairwise.
 *   Watches go on after a crash (messages 115 and 116), and notices of expiry say what is left of a row. Pairwise.
 * - 12: atomic keys (messages 130 to 135 and 140). Cluster-wide.
 *   Changes of documents. Cluster-wide.
 *   A node that replaces the last copy of a partition is warned first. Pairwise.
 *   A write tells an owner that its quorum can do without it (message 18). Pairwise.
 * - 13: a node says whether it has hints for a peer, and tells its member's processes if it is settled (message 170). Pairwise.
 *   Deletes and touches of documents merge with concurrent changes, and changes can replace. Cluster-wide.
 *   Members remember each other's progress, and so notice a directory that went back (messages 160 and 161). Pairwise.
 *   A second member confirms an operator's change (messages 162 and 163). Pairwise.
 *   Losses of data by disks are told (message 150), and answers say what a replica lacks. Pairwise.
 *   Unconditional writes of atomic keys and the steps of locks can be forwarded. Pairwise.
 *   The quorums `local` and `zones`, and writes that an owner passes on within its zone. Cluster-wide.
 *   An atomic key that is written again skips the prepare, and a forwarded atomic write has a ticket. Cluster-wide.
 *   Members compare their clocks (messages 190 and 191). Pairwise.
 *   Listings have ranges and values, and the names of buckets come with their first keys (messages 205 to 207). Cluster-wide.
 *   Narrow tokens are checked, and dropped bucket properties are freed. Cluster-wide.
 *   A proxied restore can be a dry run. Pairwise.
 * - 14: the answer to a forwarded request says whether a fallback counted. Pairwise.
 *   A forwarded write can fail with DOCUMENT_CHANGED. Pairwise.
 *   Gossip of the cluster register (message 164). Pairwise.
 *   A node tells how far its refill has come (message 171). Pairwise.
 *   Runs of partitions are copied side by side (message 208). An exchange leaves out what is being copied, and its
 *   answers rest on durable rows. Pairwise.
 * - 15: that of release 0.5.0.
 *   Members report their use of disk space (pairwise), and compact on request (cluster-wide).
 *   A loss can have the cause `unsynced`. Pairwise.
 *   A node tells its room for moves and its stalled jobs (message 210). Pairwise.
 *   A message that is larger than a frame travels in parts (message 211). Pairwise.
 *   A leave can be cancelled. Cluster-wide.
 *   Changes of documents can be conditional, and concurrent replaces stay whole. Cluster-wide.
 * - 16: that of release 0.6.0. The constants below name its features.
 * - 17: that of release 0.7.0. Reads and listings may carry `leaves`, which later releases ignore.
 * - 18: that of release 0.9.0. Members probe each other's health (messages 230 and 231). Pairwise.
 *   An answer about the clock tells of the sender's pauses (message 191). Pairwise.
 *   Members tell when API tokens were last used (message 76). Pairwise.
 *   A report on disk space ends with the digest of the sender's ring, which earlier releases ignore.
 * - 19: health probes tell which members order no writes (messages 230 and 231). Pairwise.
 */
export const SPEAKS: SupportedVersions = { wire: { min: 2, max: 19 }, storage: { min: 1, max: 1 } }

export const WIRE_OF_MEMBER_PROXY = 3

export const WIRE_OF_HEALTH_PROBES = 18

export const WIRE_OF_FAILING_MEMBERS = 19

export const WIRE_OF_RETRY_MARKS = 19

export const WIRE_OF_TOKEN_USES = 18

/** From this wire version on members can place keys by their group (messages 226 to 228). */
export const WIRE_OF_GROUPS = 16

/** From this wire version on a scan of keys needs only the same table, and its answer tells how far moves have come. */
export const WIRE_OF_SCANS_IN_MOVES = 16

/** From this wire version on members answer requests about disk space. */
export const WIRE_OF_SPACE = 15

/** From this wire version on members keep indexes, and take `brief` in the listings of clients. */
export const WIRE_OF_INDEXES = 15

/** From this wire version on members keep grouped indexes. */
export const WIRE_OF_GROUPED_INDEXES = 16

/** From this wire version on a forwarded put can have `replaces`. */
export const WIRE_OF_REPLACING = 4

/** From this wire version on contexts may hold fingerprints of operations. */
export const WIRE_OF_FINGERPRINTS = 5

/** From this wire version on members tell each other of API tokens. */
export const WIRE_OF_TOKENS = 6

/** From this wire version on a member may be made of several processes. */
export const WIRE_OF_CORES = 7

/** From this wire version on all processes of a member are reached at its addresses. */
export const WIRE_OF_CORE_ADDRESSES = 8

/** From this wire version on members hide and remove expired values. */
export const WIRE_OF_EXPIRY = 9

/** From this wire version on a new API token is proposed to an arbiter (message 75). */
export const WIRE_OF_TOKEN_PROPOSALS = 9

/** From this wire version on a member honours scopes for one bucket (`read=BUCKET`). */
export const WIRE_OF_EXACT_SCOPES = 9

/** From this wire version on members tell the names of their buckets (messages 80 and 81). */
export const WIRE_OF_BUCKET_NAMES = 9

/** From this wire version on a page of keys marks those with conflicts. */
export const WIRE_OF_CONFLICT_MARKS = 9

/** From this wire version on members tell watches of their changes. */
export const WIRE_OF_WATCHES = 10

/** From this wire version on expired values are removed from hints too, and while a member is away. */
export const WIRE_OF_REMOVALS = 11

/** From this wire version on members tell each other of partitions that a removal left without a copy. */
export const WIRE_OF_LOSSES = 11
/** From this wire version on a watch can go on over a gap in a member's change log (messages 115 and 116). */
export const WIRE_OF_LOG_GAPS = 11

/** From this wire version on the notice of an expiry says what is left of the row. */
export const WIRE_OF_EXPIRY_REMAINDERS = 11

/** From this wire version on a Hello names the sender's session, and what it knows of the receiver. */
export const WIRE_OF_SESSIONS = 11

/** From this wire version on a join can be answered with `warned`. */
export const WIRE_OF_JOIN_WARNINGS = 12

/** From this wire version on members vote on atomic keys, and tombstone GC keeps their promises. */
export const WIRE_OF_ATOMIC_KEYS = 12

/** From this wire version on an owner grants one prepare for each block of ballots, and rounds keep receipts. */
export const WIRE_OF_STREAKS = 13

/** From this wire version on the answer to a forwarded request can have `sloppy`. */
export const WIRE_OF_SLOPPY_ANSWERS = 14

/** From this wire version on members change documents, and show their versions joined. */
export const WIRE_OF_DOCUMENTS = 12

/** From this wire version on tombstones carry the remains of documents, and a change can replace fields or the whole. */
export const WIRE_OF_DOCUMENT_REMOVALS = 13

/** From this wire version on a change can have `create: false`, a delete wins over it and over updates, and a replace stays whole. */
export const WIRE_OF_DOCUMENT_CONDITIONS = 15

/** From this wire version on deletes number the lives of documents, updates have a context and a digest, and writes can be ordered. */
export const WIRE_OF_DOCUMENT_LIVES = 16

/** From this wire version on an update can have `defaults`. */
export const WIRE_OF_DEFAULTS = 16

/** From this wire version on a node knows the error DOCUMENT_CHANGED. */
export const WIRE_OF_STALE_READS = 14

/** From this wire version on a `replicaWrite` can be `spare`. */
export const WIRE_OF_SPARE_OWNERS = 12

/** From this wire version on peers tell each other their `standing`. */
export const WIRE_OF_STANDING = 13

/** From this wire version on members gossip the cluster register, and follow the pace in it. */
export const WIRE_OF_REGISTER = 14

/** From this wire version on a node tells how far its refill has come. */
export const WIRE_OF_REFILL_PROGRESS = 14

/** From this wire version on a node tells its room for moves, and which of its jobs stand still. */
export const WIRE_OF_JOB_REPORTS = 15

/** From this wire version on a message can be larger than a frame. */
export const WIRE_OF_MESSAGE_PARTS = 15

/** From this wire version on members cope with a leave that ends just as it is cancelled. */
export const WIRE_OF_CANCELLED_LEAVES = 15

/** Pairwise. With an older peer, a refill has one page in flight, and a move sends its rows by exchanges and cleanup. */
export const WIRE_OF_PARTITION_READS = 14

/** From this wire version on members tell how far their directories have come. */
export const WIRE_OF_PROGRESS = 13

/** From this wire version on a member confirms that it has saved another's change. */
export const WIRE_OF_SECOND_COPIES = 13

/** From this wire version on members tell of losses by disks, pages have `copies`, and a row can be `damaged`. */
export const WIRE_OF_DISK_LOSSES = 13

/** From this wire version on a forwarded atomic request can be an unconditional write or the step of a lock. */
export const WIRE_OF_LOCKS = 13
/** From this wire version on R and W can be `local` or `zones`. */
export const WIRE_OF_SITES = 13
/** From this wire version on members tell their clocks, for the cluster's time. */
export const WIRE_OF_CLUSTER_TIME = 13
/** From this wire version on members list ranges of keys, in both directions and with values. */
export const WIRE_OF_RANGES = 13
/** Pairwise. From this wire version on the questions of a listing tell the time that is left. */
export const WIRE_OF_LIST_DEADLINES = 16

/** From this wire version on a proxied request can ask for the repair of damaged tables. */
export const WIRE_OF_REPAIR_REQUESTS = 14
/** Pairwise. From this wire version on a proxied request can ask what a member's clients do. */
export const WIRE_OF_ACTIVITY = 16

/** From this wire version on a node can read losses with the cause `unsynced`. */
export const WIRE_OF_UNSYNCED_LOSSES = 15

/** From this wire version on a node can read losses with the cause `majority`, and message 229. */
export const WIRE_OF_MAJORITY_LOSSES = 16

/** From this wire version on members accept narrow tokens. */
export const WIRE_OF_NARROW_TOKENS = 13
/** From this version on, members decrypt the watch cursors of narrow tokens. */
export const WIRE_OF_ENCRYPTED_CURSORS = 14
/** From this wire version on a restore can be a dry run, and nodes have the other routes for going back to a backup. */
export const WIRE_OF_DRY_RESTORES = 13
/** From this wire version on nodes record a restore from another cluster, and an overwrite can spare more keys. */
export const WIRE_OF_RECOVERY = 14

/** From this wire version on members obey the horizon of bucket properties. */
export const WIRE_OF_FREED_BUCKETS = 13

/** From this wire version on a member retires revoked tokens. Earlier builds follow it. */
export const WIRE_OF_FREED_TOKENS = 13

/** The versions of the first release. Assumed for a member that has announced none. */
export const FIRST: SupportedVersions = { wire: { min: 2, max: 2 }, storage: { min: 1, max: 1 } }

/** The ranges as fields of a Hello. */
export function announced({ wire, storage }: SupportedVersions) {
  const [wireMin, wireMax, storageMin, storageMax] = [wire.min, wire.max, storage.min, storage.max]
  return { wireMin, wireMax, storageMin, storageMax }
}

export function sameRanges(a: SupportedVersions, b: SupportedVersions): boolean {
  return rangeText(a.wire) === rangeText(b.wire) && rangeText(a.storage) === rangeText(b.storage)
}

/** The highest version that both speak, or undefined. */
export function highestCommon(a: VersionRange, b: VersionRange): number | undefined {
  const highest = Math.min(a.max, b.max)
  return highest >= Math.max(a.min, b.min) ? highest : undefined
}

/** A node and its versions, for error messages. */
export interface Announced {
  readonly name: string
  readonly build: string
  readonly speaks: SupportedVersions
}

/** A sentence on why the two nodes are incompatible; undefined if they are compatible. */
export function mismatch(own: Announced, other: Announced): string | undefined {
  for (const what of ['wire', 'storage'] as const) {
    const [mine, theirs] = [own.speaks[what], other.speaks[what]]
    if (highestCommon(mine, theirs) !== undefined) continue
    const word = mine.max < theirs.min ? 'old' : 'new'
    return (
      `${named(own)} speaks ${what} version ${rangeText(mine)} and ${named(other)} ${rangeText(theirs)}: ` +
      `${own.name} is too ${word} for ${other.name}`
    )
  }
  return undefined
}

export function rangeText({ min, max }: VersionRange): string {
  return min === max ? `${min}` : `${min} to ${max}`
}

function named({ name, build }: Announced): string {
  return build === '' ? name : `${name} (Rotunda ${build})`
}
