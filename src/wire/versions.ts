/**
 * The versions that this build supports. Two kinds change independently:
 *
 * - wire: messages between nodes. Two nodes use the highest that both support, and no node uses one that some member
 *   lacks. It falls again when a member is downgraded.
 * - storage: rows and the node's own records. Rows are sent in their stored form, so a version is written only when
 *   every member can read it. Written data stays, so this one never falls.
 *
 * A build that changes a format raises the highest version here, keeps the old behaviour for lower ones, and checks
 * which is in use (docs/internals/protocol.md). It also needs a new release number, with a row in docs/releases/README.md.
 * Each release links with the one before it. The lowest wire version rises, and the code for lower ones is deleted, when
 * OLDEST_LINKED does.
 */
import { rangeText, type SupportedVersions, type VersionRange } from '../formats/version-ranges.js'

export const SPEAKS: SupportedVersions = { wire: { min: 19, max: 19 }, storage: { min: 1, max: 1 } }

/** The first release with the lowest wire version of SPEAKS. */
export const OLDEST_LINKED = '0.10.0'

/**
 * The wire version from which on nodes have each feature. *Pairwise* features need only the two nodes involved;
 * *cluster-wide* ones wait for all members. node/features.ts says how a request is refused until then.
 *
 * Version 2 is that of the first release, 15 that of 0.5.0, 16 of 0.6.0, 17 of 0.7.0, and 18 of 0.9.0. Two additions are
 * ignored by the releases that lack them: `leaves` in reads and listings, which only 17 knows, and from 18 on the digest
 * of the sender's ring at the end of a report on disk space.
 */
export const WIRE_OF = {
  /** Pairwise. Requests for another member are proxied to it (messages 56 to 58). */
  memberProxy: 3,
  /** Pairwise. A forwarded put may replace what its coordinator reads. */
  replacing: 4,
  /** Fingerprints of operations, in contexts (pairwise) and in versions (cluster-wide). */
  fingerprints: 5,
  /** Pairwise. Gossip of API tokens (messages 30 and 31). */
  tokens: 6,
  /** Cluster-wide. Members of several processes. */
  cores: 7,
  /** Cluster-wide. New processes share their member's addresses (core-address.ts). */
  coreAddresses: 8,
  /** Cluster-wide. Expiry times, and `ttlSeconds` and `resolve` of buckets (message 60). */
  expiry: 9,
  /** Pairwise. A new API token is proposed to an arbiter (message 75). */
  tokenProposals: 9,
  /** Cluster-wide. Scopes for one bucket (`read=BUCKET`). */
  exactScopes: 9,
  /** Cluster-wide. Members tell the names of their buckets (messages 80 and 81). */
  bucketNames: 9,
  /** Cluster-wide. A page of keys marks those with conflicts. */
  conflictMarks: 9,
  /** Cluster-wide. Watches (messages 90 to 97). */
  watches: 10,
  /** Pairwise. A Hello names the sender's session and what it knows of the receiver, which shows clones and splits. */
  sessions: 11,
  /** Cluster-wide. Expired values are removed from hints too, and while a member is down (message 100). */
  removals: 11,
  /** Pairwise. Members tell of partitions that a removal left without a copy (message 110). */
  losses: 11,
  /** Pairwise. A watch goes on over a gap in a member's change log, as after a crash (messages 115 and 116). */
  logGaps: 11,
  /** Pairwise. The notice of an expiry says what is left of the row. */
  expiryRemainders: 11,
  /** Cluster-wide. Members vote on atomic keys (messages 130 to 135 and 140), and tombstone GC keeps their promises. */
  atomicKeys: 12,
  /** Cluster-wide. Members change documents, and show their versions joined. */
  documents: 12,
  /** Pairwise. A node that replaces the last copy of a partition is answered with `warned` first. */
  joinWarnings: 12,
  /** Pairwise. A `spare` write tells an owner that its quorum can do without it (message 18). */
  spareOwners: 12,
  /** Pairwise. A node says whether it has hints for a peer, and tells its member's processes if it is settled (message 170). */
  standing: 13,
  /** Cluster-wide. Deletes and touches of documents merge with concurrent changes, and changes can replace. */
  documentRemovals: 13,
  /** Pairwise. Members remember each other's progress, and so notice a directory that went back (messages 160 and 161). */
  progress: 13,
  /** Pairwise. A second member confirms an operator's change (messages 162 and 163). */
  secondCopies: 13,
  /** Pairwise. Members tell of losses by disks (message 150), pages have `copies`, and a row can be `damaged`. */
  diskLosses: 13,
  /** Pairwise. Unconditional writes of atomic keys and the steps of locks can be forwarded. */
  locks: 13,
  /** Cluster-wide. The quorums `local` and `zones`, and writes that an owner passes on within its zone. */
  sites: 13,
  /** Cluster-wide. One prepare serves a block of ballots, rounds keep receipts, and a forwarded atomic write has a ticket. */
  streaks: 13,
  /** Pairwise. Members compare their clocks (messages 190 and 191). */
  clusterTime: 13,
  /** Cluster-wide. Listings have ranges, a direction and values; names of buckets have their first keys (messages 205 to 207). */
  ranges: 13,
  /** Cluster-wide. Members accept narrow tokens. */
  narrowTokens: 13,
  /** Cluster-wide. Members obey the horizon of bucket properties, so dropped ones are freed. */
  freedBuckets: 13,
  /** A member retires revoked tokens. Earlier builds follow it. */
  freedTokens: 13,
  /** Pairwise. A proxied restore can be a dry run, and nodes have the other routes for going back to a backup. */
  dryRestores: 13,
  /** Pairwise. The answer to a forwarded request says whether a fallback counted (`sloppy`). */
  sloppyAnswers: 14,
  /** Pairwise. A forwarded write can fail with DOCUMENT_CHANGED. */
  staleReads: 14,
  /** Pairwise. Members gossip the cluster register (message 164), and follow the pace in it. */
  register: 14,
  /** Pairwise. A node tells how far its refill has come (message 171). */
  refillProgress: 14,
  /**
   * Pairwise. Runs of partitions are copied side by side (message 208). An exchange leaves out what is being copied, and
   * its answers rest on durable rows. With an older peer, a refill has one page in flight, and a move sends its rows by
   * exchanges and cleanup.
   */
  partitionReads: 14,
  /** Pairwise. A proxied request can ask for the repair of damaged tables. */
  repairRequests: 14,
  /** Cluster-wide. Members decrypt the watch cursors of narrow tokens. */
  encryptedCursors: 14,
  /** Cluster-wide. Nodes record a restore from another cluster, and an overwrite can spare more keys. */
  recovery: 14,
  /** Members report their use of disk space (pairwise), and compact on request (cluster-wide). */
  space: 15,
  /** Cluster-wide. Members keep indexes, and take `brief` in the listings of clients. */
  indexes: 15,
  /** Pairwise. A loss can have the cause `unsynced`. */
  unsyncedLosses: 15,
  /** Pairwise. A node tells its room for moves and its stalled jobs (message 210). */
  jobReports: 15,
  /** Pairwise. A message that is larger than a frame travels in parts (message 211). */
  messageParts: 15,
  /** Cluster-wide. A leave can be cancelled, also just as it ends. */
  cancelledLeaves: 15,
  /** Cluster-wide. A change can have `create: false`, a delete wins over it and over updates, and a replace stays whole. */
  documentConditions: 15,
  /** Cluster-wide. Members can place keys by their group (messages 226 to 228). */
  groups: 16,
  /** Cluster-wide. Members keep grouped indexes. */
  groupedIndexes: 16,
  /** A scan of keys needs only the same table, and its answer tells how far moves have come. */
  scansInMoves: 16,
  /** Cluster-wide. Deletes number the lives of documents, updates have a context and a digest, and writes can be ordered. */
  documentLives: 16,
  /** Pairwise. An update can have `defaults`. */
  defaults: 16,
  /** Pairwise. The questions of a listing tell the time that is left. */
  listDeadlines: 16,
  /** Pairwise. A proxied request can ask what a member's clients do. */
  activity: 16,
  /** Pairwise. A loss can have the cause `majority`, and a node tells if it has only crashed (message 229). */
  majorityLosses: 16,
  /** Pairwise. Members probe each other's health (messages 230 and 231), and tell their pauses with the clock (message 191). */
  healthProbes: 18,
  /** Pairwise. Members tell when API tokens were last used (message 76). */
  tokenUses: 18,
  /** Pairwise. Health probes tell which members order no writes (messages 230 and 231). */
  failingMembers: 19,
  /** Cluster-wide. A put or delete without a context can be marked as a retry (coordinator/retry-marks.ts). */
  retryMarks: 19,
  /** Pairwise. An ordered write can be relayed to an owner that its sender does not reach. */
  relayedOrders: 19,
} as const

export type Feature = keyof typeof WIRE_OF

/** The ranges as fields of a Hello. */
export function announced({ wire, storage }: SupportedVersions) {
  const [wireMin, wireMax, storageMin, storageMax] = [wire.min, wire.max, storage.min, storage.max]
  return { wireMin, wireMax, storageMin, storageMax }
}

/** The highest version that both speak, or undefined. */
export function highestCommon(a: VersionRange, b: VersionRange): number | undefined {
  const highest = Math.min(a.max, b.max)
  return highest >= Math.max(a.min, b.min) ? highest : undefined
}

/** True for the wire version of a release before OLDEST_LINKED. */
export function isUnsupported(wire: number): boolean {
  return wire < SPEAKS.wire.min
}

/** A node and its versions, for error messages. */
export interface Announced {
  readonly name: string
  readonly build: string
  readonly speaks: SupportedVersions
}

/** A sentence on why the two nodes are incompatible; undefined if they are compatible. */
export function mismatch(own: Announced, other: Announced): string | undefined {
  if (isUnsupported(other.speaks.wire.max) && !isUnsupported(own.speaks.wire.min))
    return (
      `${other.name} runs ${other.build === '' ? 'an older release' : `Rotunda ${other.build}`}, and this release links with ${OLDEST_LINKED} or later. ` +
      `Upgrade every member to ${OLDEST_LINKED} first, or stop all members and start them with this release`
    )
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

function named({ name, build }: Announced): string {
  return build === '' ? name : `${name} (Rotunda ${build})`
}
