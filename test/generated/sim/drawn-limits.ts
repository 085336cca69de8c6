/**
 * The limits of a seed, drawn as FoundationDB draws its knobs. A seed has a few dozen keys, so with the real limits no
 * scan would have a second page and no queue would fill. On a real node nearly every page is a later one.
 *
 * Each limit that a node reads is in `DRAWN` or `NOT_DRAWN`, except for times: virtual time reaches those as they are.
 */
import { limits } from '../../../src/common/limits.js'
import type { Prng } from './prng.js'

type Widened<Value> = Value extends number ? number : { readonly [Name in keyof Value]: Widened<Value[Name]> }
export type Limits = Widened<typeof limits>
type Choices = { readonly [Name in keyof Limits]?: readonly Limits[Name][] }

const FEW = [1, 2, 5]
const SOME = [4, 16]
/** Less than one row, a few small ones, and most of a seed's. */
const BYTES = [1, 400, 4_000]
/** Room for a few rows, where one that does not fit is refused. */
const ROOM = [2_000, 20_000]

/** Work beyond these takes more steps. The first two cut the pages of every scan, whatever size its caller asks for. */
const STEPS = {
  storageScanRows: FEW,
  storageScanBytes: BYTES,
  storageScans: [2],
  storageBatchOperations: FEW,
  storageBatchBytes: BYTES,
  storageLookups: [1],
  storageLookupRows: FEW,
  storageLookupLeastRows: [1],
  storageLookupBytes: BYTES,
  storageLookupMostBytes: [limits.valueBytes, 3 * limits.valueBytes],
  rowBoundBytes: [16, 200],
  commitsPerWrite: FEW,
  sliceItems: FEW,
  bufferWrites: FEW,
  bufferBytes: BYTES,
  bufferBatchBytes: BYTES,
  largeValueBytes: [20, 200],
  largeWriteBytes: BYTES,
  heldRowBytes: BYTES.map((bytes) => ({ requests: bytes, keyQueues: bytes, hints: bytes })),
  bundleBytes: BYTES,
  gatheredWrites: FEW,
  gatheredReaders: FEW,
  gatheredValueBytes: [30, 400],
  changesInWrite: FEW,
  streakBytes: BYTES,
  replayBatch: FEW,
  replayBatchBytes: BYTES,
  replays: FEW,
  replayBytes: BYTES,
  copyLanes: [1, 2],
  stallsReported: [1, 2],
  treeScanRows: FEW,
  treeScanBytes: BYTES,
  treeUpdates: SOME,
  exchanges: [1],
  exchangePartitions: [6, 16],
  exchangePlaces: FEW,
  exchangeSegments: FEW,
  exchangeKeys: FEW,
  exchangeScanRows: FEW,
  exchangeScanBytes: BYTES,
  exchangeRows: FEW,
  exchangeBytes: BYTES,
  gcKeys: [2, 5],
  gcKeyBytes: [20, 100],
  tombstones: SOME,
  tombstoneIndexBatch: FEW,
  listStepBytes: BYTES,
  listValueBytes: BYTES,
  listPageReads: FEW,
  listPageRounds: [1, 2],
  listEndedRows: FEW,
  quickScanRows: SOME,
  rangeCacheSpanKeys: SOME,
  rangeCacheScans: [1],
  rangeCacheChunkSpans: FEW,
  indexStepKeys: FEW,
  indexStepBytes: BYTES,
  backupPageRows: FEW,
  backupPageBytes: BYTES,
  restoredRowsAtOnce: FEW,
  restoredRowsInSlice: FEW,
  bulkConcurrency: FEW,
  watchPagesAtOnce: FEW,
  watchKeptPageBytes: [1, 40_000],
  gossipPartners: [1, 2],
  bootsOfAnIncarnation: [2, 3],
} satisfies Choices

/** Work beyond these is refused or forgotten. Few are small at a time, or a seed would do little but refuse. */
const CAPACITIES = {
  storageQueueWrites: SOME,
  storageQueueBytes: ROOM,
  // A node that starts reads up to ten of its own records at once.
  storageQueueReads: [12],
  storageQueueScans: SOME,
  keyQueueOperations: [2, 5],
  keyIncrements: [2, 5],
  replicaReads: SOME,
  largeWriteBytesWaiting: ROOM,
  answerBytesWaiting: ROOM,
  requestsAnswered: FEW,
  answeredBytes: BYTES,
  deferredRequests: FEW,
  deferredBytes: BYTES,
  atomicReceipts: FEW,
  receiptResultBytes: [1],
  backupPagesAtOnce: FEW,
  restoresAtOnce: FEW,
  openTransactions: FEW,
  // The last transaction of a seed has twelve keys.
  transactionKeysInFlight: [12],
  proxiedAtOnce: FEW,
  proxiedBytes: BYTES,
  watchQueueBytes: ROOM,
  watchOpenKeys: SOME,
  watchNoticeBytesWaiting: ROOM,
} satisfies Choices

export const DRAWN: Choices = { ...STEPS, ...CAPACITIES }

/** By the reason. */
export const NOT_DRAWN: Readonly<Record<string, readonly (keyof Limits)[]>> = {
  'it only decides a warning of a plan': ['connectionStringAddresses'],
  'it only decides what operators are told about large groups': [
    'groupBytes',
    'groupKeys',
    'largeGroups',
    'largePartitions',
  ],
  'it is an option of a node, which swarm.ts or node-maker.ts draws': [
    'changeLogBytes',
    'documentOperations',
    'hintBytes',
    'inlineObjectBytes',
    'tombstoneBytes',
    'unusedEntries',
    'watchPageBytes',
    'watchPageKeys',
    'watchQueueKeys',
  ],
  'it only decides whether a page counts towards the pace of background work': ['listPageKeysDefault'],
  'it defines valid input or a format, and larger input is refused before any work': [
    'atomicValueBytes',
    'attributesBytes',
    'bucketBytes',
    'buckets',
    'changeBytes',
    'changeFields',
    'cores',
    'documentDepth',
    'documentEntries',
    'gossipSlots',
    'bucketIndexes',
    'indexes',
    'indexFieldBytes',
    'indexRegisterEntries',
    'indexTermBytes',
    'indexTerms',
    'queryTerms',
    'queryPartKeys',
    'windowKeys',
    'queryTermBytes',
    'keyBytes',
    'listPageKeys',
    'lockLabelBytes',
    'members',
    'operationBytes',
    'partitions',
    'peerDataFrameBytes',
    'peerMessageBytes',
    'peerPartsBytes',
    'peerHandshakeMessageBytes',
    'registerEntries',
    'registerNameBytes',
    'registerValueBytes',
    'replicas',
    'siblingBytes',
    'siblings',
    'transactionIdBytes',
    'transactionKeys',
    'transactionRecordBytes',
    'transactionValueBytes',
    'ttlSeconds',
    'valueBytes',
    'valueBytesCeiling',
  ],
  'a promise ends where it is reached, and the checkers go by its real value': [
    'atomicNames',
    'documentCuts',
    'documentEarlierUpdates',
    'documentGhosts',
    'documentNamings',
    'expiryLineages',
    'documentUpdates',
    'documentPuts',
    'endedRoots',
    'inheritedCreators',
    'forwardsRemembered',
    'prunableBytes',
    'remainsBytes',
    'replacedWrites',
    'savedChangeLogBytes',
    'seenChars',
    'startsRemembered',
    'tombstoneSkips',
    'updateRivals',
    'watchExpiries',
    'watchLogsRemembered',
  ],
  'the simulated engine has no tables': ['level0Tables'],
  'seeds reach it as it is': ['background', 'fewRequests', 'minAdmittedRequests', 'storageReserveAfter'],
  'it turns a request away at the door, as the fault `crowd` does': [
    'bucketChanges',
    'burstRequests',
    'listBytesHeld',
    'lockWaiters',
    'lossAcknowledgements',
    'registerWrites',
    'replicaOperations',
    'requestsInFlight',
    'secondCopies',
    'ungroupedBuckets',
    'watchBytes',
    'watchBytesWaiting',
    'watches',
    'watchReserve',
    'watchSubscriptionBytes',
    'windowBytes',
    'windows',
  ],
  'it bounds only what is reported or charged': [
    'compactionBytes',
    'backupOverdueSeconds',
    'diskLosses',
    'exchangeAges',
    'floodsNamed',
    'activityRanks',
    'activityRows',
    'peerPieceBytes',
    'refusedNodes',
    'restartsCounted',
    'usageBuckets',
    'usageCells',
    'usageMetricBuckets',
    'usageNameBytes',
    'usageSlots',
  ],
  'it bounds a cache of the membership, which no row passes': [
    'movesBytes',
    'removedProbed',
    'rumoursRemembered',
  ],
  'seeds have no tokens, list no buckets, and read no page for seconds': [
    'gossipedTokensBytes',
    'listPageBuckets',
    'retiredTokensBytes',
    'tokenChanges',
    'tokenNameBytes',
    'tokenScopes',
    'tokens',
    'tokensBytes',
  ],
}

/** Each limit has a stream of its own, so a new one shifts no other. */
export function drawLimits(prng: Prng): Partial<Limits> {
  const some = (choices: Choices, share: number) =>
    Object.entries(choices).flatMap(([name, values]) => {
      const own = prng.split(name)
      return own.chance(share) ? [[name, own.pick<unknown>(values)]] : []
    })
  const drawn: Partial<Limits> = Object.fromEntries([
    ...some(STEPS, prng.pick([0.25, 0.5, 0.9])),
    ...some(CAPACITIES, prng.pick([0, 0.1, 0.3])),
  ])
  const all = { ...limits, ...drawn }
  const reads = Math.min(all.replicaReads, all.storageQueueReads)
  return {
    ...drawn,
    // A watch's page fails with any of its reads, so these alone must not overload a replica.
    ...(all.bulkConcurrency > reads && { bulkConcurrency: reads / 2 }),
    ...(all.replayBatch > all.replays && { replayBatch: all.replays }),
    // A copied page is stored only if all its rows can be looked up at once.
    ...(all.storageScanRows > all.storageQueueReads && { storageScanRows: all.storageQueueReads / 3 }),
  }
}

/** Puts the limits in force for all nodes of this process. The returned function brings the real ones back. */
export function imposeLimits(drawn: Partial<Limits>): () => void {
  const real = { ...limits }
  // A crowd beyond the real size of a burst would take most of its seed's time.
  Object.assign(limits, { burstRequests: limits.minAdmittedRequests }, drawn)
  return () => void Object.assign(limits, real)
}
