/**
 * Every bound of the system, with its reason. A limit that can be configured has its default here. In a process with
 * little memory, those that bound it are smaller (`fitLimits` in io/resources.ts).
 */

const KiB = 1024
const MiB = 1024 * KiB

/** Valid names of members and zones, which appear in logs, metrics and host lists. */
export const LABEL_PATTERN = '^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$'
export const LABEL_RULE =
  '1 to 64 letters, digits, dots, hyphens and underscores, the first a letter or digit'

export const limits = {
  /** Bucket length fits one byte in the row key. */
  bucketBytes: 255,
  keyBytes: 1024,
  /** Default largest value; the paper's objects are below 1 MB. Configurable up to `valueBytesCeiling`. */
  valueBytes: MiB,
  valueBytesCeiling: 8 * MiB,
  /** A client's write beyond these is refused until it merges; repair and handoff never are. */
  siblings: 128,
  siblingBytes: 8 * MiB,
  operationBytes: 64,
  /** The stored name of an atomic bucket has a prefix of eight bytes. */
  atomicBucketBytes: 247,
  /** Every round of an atomic key sends its whole value to all owners. */
  atomicValueBytes: 64 * KiB,
  /** An atomic key recognises repeats of this many writes. Each takes 16 bytes of its row. */
  atomicNames: 32,
  /** The tombstone of an atomic key keeps those names for twice as long as a request may be under way. */
  atomicRestMs: 120_000,
  /** Open increments of one key at a node. They share writes, and leave other keys a part of `requestsInFlight`. */
  keyIncrements: 8_192,
  /** An atomic key keeps receipts for this many writes in flight, about 40 bytes each, and results up to this size. */
  atomicReceipts: 256,
  receiptResultBytes: 256,
  /** The states that a node keeps to skip their keys' next prepare: about 20,000 small ones, each this long at most. */
  streakBytes: 32 * MiB,
  streakMs: 120_000,
  /** The keys of one transaction, and the bytes of the values that it writes. */
  transactionKeys: 100,
  transactionValueBytes: MiB,
  transactionIdBytes: 16,
  /** A transaction's record has its values, and the names and attributes of its keys. */
  transactionRecordBytes: 2 * MiB,
  /** How long a transaction may be repeated. Its record stays for longer, by twice the time that a request may be under way. */
  transactionRepeatMs: 600_000,
  transactionRecordMs: 720_000,
  /** The keys of all transactions that a node coordinates. They leave other calls half of `requestsInFlight`. */
  transactionKeysInFlight: 5_000,
  /** Open records that an owner notes for its sweeper. A listing finds the others. */
  openTransactions: 100_000,
  /** Requests that wait for locks at one node. Over HTTP they leave half of `clientConnections` to the holders. */
  lockWaiters: 5_000,
  /** The longest timer. A waiter that asks again loses its place, so a wait must be able to outlast any queue. */
  lockWaitMs: 2 ** 31 - 1,
  /** A label is written with every step of its lock. */
  lockLabelBytes: 256,
  /** A change of a document is parsed and applied in one turn of the event loop: its JSON, and its fields and members. */
  changeBytes: MiB,
  changeFields: 20_000,
  /** Levels of objects and arrays in a document, itself included. The code that walks it is recursive. */
  documentDepth: 32,
  /** Slots in which a replica remembers replaced writes, of 32 bytes each: some seconds of a busy node's writes. */
  replacedWrites: 65_536,
  /** Named changes that a document remembers, so that a repeat counts once. */
  documentOperations: 256,
  /**
   * Added to the age of a repeated write, for its way to the node and for the difference of the nodes' clocks. More
   * would refuse repeats at busy documents that could be applied.
   */
  repeatClockMarginMs: 250,
  /** Removed counts whose amounts a document remembers, at 12 bytes each. They matter only after a long partition. */
  documentCuts: 32,
  /** Exact updates that a joined document remembers, at 14 bytes each and their traces. */
  documentUpdates: 8,
  /** Those that an update keeps of the ones before it. A join needs them only if they all have failed in a row. */
  documentEarlierUpdates: 2,
  /** Concurrent changes that a document remembers for naming its expiry. Those with the earliest expiries go. */
  documentNamings: 8,
  /** Expiries that a plain value remembers having shortened, and siblings that the record of a touch names. */
  expiryLineages: 4,
  /** Roots of updates that a tombstone ends, at 12 bytes each. A delete needs one, or more if it removes siblings. */
  endedRoots: 16,
  /** Dropped cells in the trace of an exact update, at about 9 bytes each. With more it has no trace. */
  documentGhosts: 1_024,
  /** Removed puts that a document remembers, at 9 to 14 bytes each, to take their fields out of concurrent versions. */
  documentPuts: 8,
  /** Creators that the put of an update takes over. They fill half of `seenChars`. */
  inheritedCreators: 64,
  /** The bookkeeping that the tombstone of a document carries. It usually has up to 2 KiB. */
  remainsBytes: 16 * KiB,
  /** Nodes whose deletes and touches since a document's last change its tombstone records, at 12 bytes each. */
  tombstoneSkips: 16,
  /** The header by which a read tells the operator `update` what it has seen. A term or a creator takes about 15 characters. */
  seenChars: 2_048,
  /** Entries of each list in a document's bookkeeping. Real ones have dozens; the lists are searched linearly. */
  documentEntries: 4_096,
  /** Changes that share one write. Each is applied in the same turn. */
  changesInWrite: 64,
  /** Clients of which a node remembers that their update has lost to a rival, over all keys. The oldest give way. */
  updateRivals: 16_384,
  /** Content type, encoding and meta of one version together. */
  attributesBytes: 8 * KiB,
  /** A context token of 250 actors stays under 8 KiB; the request head can hold several. */
  contextTokenBytes: 48 * KiB,
  headBytes: 64 * KiB,
  /** Request target: a bucket and a key with every byte percent-encoded, or a listing's prefix and cursor, need less. */
  targetBytes: 8 * KiB,
  defaultTimeoutMs: 5_000,
  maxTimeoutMs: 60_000,
  listPageKeys: 1_000,
  listPageKeysDefault: 100,
  /** A member reads the row of each key that it lists, about this much at a time. */
  listStepBytes: 4 * MiB,
  /** Concurrent quorum reads of one page, for keys whose replicas differ. Each brings a whole value. */
  listPageReads: 32,
  /** The stored objects of a page with values, unless a single one is larger. */
  listValueBytes: 4 * MiB,
  /** The keys and values of all pages that a node is gathering. */
  listBytesHeld: 128 * MiB,
  /** Rounds to fill one page, and the deleted or expired rows that a member reads in one, before it answers. */
  listPageRounds: 6,
  listEndedRows: 2_000,
  /** Each index of a bucket costs each of its writes. Creations that race may exceed these two. */
  bucketIndexes: 8,
  indexes: 256,
  /** Definitions that are gossiped, dropped ones included. Raising it needs a wire version. */
  indexRegisterEntries: 1_024,
  indexFieldBytes: 255,
  /** An entry holds this much of a text. LMDB takes no key above 1,978 bytes. */
  indexTermBytes: 256,
  /** A client's write may not grow an indexed field beyond this. Merges and older values may. */
  indexTerms: 1_000,
  /** The JSON of a term in a query. */
  queryTermBytes: 16 * KiB,
  /** The terms of `oneOf`. Each may cost a member one scan for a page. */
  queryTerms: 100,
  /** The keys of a part of a group that a query sorts itself, for each page. */
  queryPartKeys: 10_000,
  /** One step of a build or a sweep, and the rows and entries at which a build's ends early. */
  indexStepKeys: 1_024,
  indexStepBytes: 2 * MiB,
  /** Each bucket of a page costs every member a seek and a read, and a short listing if its first key is deleted. */
  listPageBuckets: 100,
  /** Concurrent listings for that page. A member runs its scans one after another. */
  bucketProbes: 8,
  /** Concurrent database calls of one bulk request: enough to share a commit, a quarter of `minAdmittedRequests`. */
  bulkConcurrency: 64,
  /** Keys that one step of a clear lists and deletes. A clear that is stopped still finishes its step. */
  clearStepKeys: 500,
  /** A delete reads its row. Beyond `heldRowBytes` rows would be dropped and read again, and pile up as garbage. */
  clearBytesAtOnce: 16 * MiB,
  /** Repeats of a failed step within one HTTP request; the pauses add up to six seconds, in which a dead member is noticed. */
  clearRetries: 6,
  /** How often a clear over HTTP sends its count. */
  clearProgressMs: 1_000,
  partitions: 65_536,
  replicas: 15,
  /** Buckets with properties, and dropped ones until they are freed: with a thousand members the gossiped state still fits its frame. */
  buckets: 2_048,
  /** Bucket changes queued for the local disk. */
  bucketChanges: 256,
  /** Valid API tokens, and their encoded size. */
  tokens: 4_096,
  tokensBytes: 512 * KiB,
  /**
   * With the revoked and expired ones that are still gossiped. They must fit one peer frame, even if several nodes
   * create tokens at once.
   */
  gossipedTokensBytes: 720 * KiB,
  /**
   * Retired tokens stay on the disk, in case the clock is wrong or an old copy of a revoked one returns: about 14,000
   * revocations. More than `gossipedTokensBytes`, so that a wrong clock drops none of those.
   */
  retiredTokensBytes: 768 * KiB,
  /** Verified tokens that the server caches, of each kind. */
  tokenCacheEntries: 1_024,
  /** A connection string that the command makes. It holds a few CAs, and fits a variable on Windows. */
  connectionStringBytes: 16 * KiB,
  /** The members that it names. A client learns the others from any that answers. */
  connectionStringAddresses: 5,
  /** Scopes per token, each with a prefix. */
  tokenScopes: 16,
  tokenNameBytes: 64,
  /** The life of a narrow token. It cannot be revoked by itself, so it must end soon. */
  narrowSeconds: 86_400,
  narrowSecondsDefault: 900,
  /** Its entries are searched linearly, and it must fit a header line of 8 KiB, the limit of common proxies. */
  narrowEntries: 32,
  narrowTermsBytes: 3 * KiB,
  /** Enough for an e-mail address. */
  subjectBytes: 256,
  /** Token changes queued for the local disk. */
  tokenChanges: 256,
  /** Valid invitations of one member. They are one small file. */
  invitations: 256,
  /** The longest life of an invitation, which gives its holder the cluster's secret. */
  invitationSeconds: 30 * 24 * 3_600,
  /** If tokens are required, a WebSocket client must authenticate within this time. */
  socketAuthTimeoutMs: 30_000,
  /** Members of one cluster; the paper's full membership scales to hundreds. */
  members: 1_000,
  /** The name of a zone. */
  zoneBytes: 64,
  /** Processes of one member. */
  cores: 128,
  /**
   * Gossip fan-out to random members. About one node in 3,000 misses a rumour, and catches up by digests within
   * seconds.
   */
  gossipPartners: 8,
  /** Changes that wait for a second member to save them, and for how long. Then they are answered with a warning. */
  secondCopies: 1_024,
  secondCopyMs: 2_000,
  /** A member dials its seeds after another member has been missing this long. Longer than a restart takes. */
  seedsAfterMs: 15_000,
  /** How long a cluster counts as new. One created by mistake is detected within seconds of a connection. */
  youngClusterMs: 600_000,
  /** Client writes wait at most this long for the founding nodes to join. An earlier write would get fewer replicas. */
  awaitFoundersMs: 10_000,
  /** A member's new process may take this long to start on a busy machine. After that, writes do not wait for it. */
  awaitCoreMs: 60_000,
  /**
   * Peer requests that name owners this node has heard of but not saved yet wait until it has: at most this many, this
   * many bytes (keys and objects, not frames), this long.
   */
  deferredRequests: 4_096,
  deferredBytes: 16 * MiB,
  deferredMs: 100,
  /** Size of each of the few caches of encoded transfer progress. */
  movesBytes: 4 * MiB,
  /** Recent rumours kept to detect duplicates: a few seconds' worth when many nodes start at once. */
  rumoursRemembered: 256,
  /**
   * Slots for changes, and for facts, in a membership summary. One kilobyte tells which sixteenth of 10,000 entries
   * differs.
   */
  gossipSlots: 64,
  /** Refused nodes listed for operators, and how long they stay after their last attempt. */
  refusedNodes: 16,
  refusedNodeMs: 600_000,
  /** Starts that a directory remembers, to tell its own history from that of a copy. */
  startsRemembered: 1_000,
  /** The latest removed members whose addresses are probed, and for how long: they may be the other side of a split. */
  removedProbed: 16,
  removedProbedMs: 30 * 86_400_000,
  /** Requests that one node coordinates at a time. More are rejected before any work. */
  requestsInFlight: 10_000,
  /**
   * Target mean queueing delay, above which client requests are held back. Three nodes on one core saturate at 4 ms.
   * At 15 ms a request, which queues several times, takes 100 ms.
   */
  queueTargetMs: 12,
  /** The window for that mean: several garbage collections, about 30 requests of a client. */
  queueIntervalMs: 250,
  /** This many client requests are always admitted: too few to be the cause of a delay. */
  minAdmittedRequests: 256,
  /**
   * A node that has been quiet admits this many, the `socketRequests` that its hello announces, until their queue has stood
   * this long. That is well within `defaultTimeoutMs`.
   */
  burstRequests: 1_024,
  burstMs: 2_000,
  /** A refused caller with this many requests under way is named as flooding. A node keeps the latest few. */
  floodRequests: 32,
  floodsNamed: 8,
  /** `rotunda top` keeps this many callers and keys for each figure, and slow requests. Each summing may miss 1/33 of a total. */
  activityRanks: 32,
  /** A table is cut back to those when it has this many rows: over twice the ranks of all figures, so that cuts are rare. */
  activityRows: 512,
  slowRequestMs: 100,
  /**
   * While requests are held back, new connections wait unread about this long, which must not fail a health check.
   * Then `acceptsPerPoll` are read at a time.
   */
  acceptWaitMs: 250,
  acceptsPerPoll: 64,
  /** Queued peer writes and key lookups above which a replica reports overload. A few seconds' worth. */
  replicaOperations: 16_384,
  replicaReads: 32_768,
  /** A replica also reports overload once its queued writes have exceeded one batch for this long. */
  diskBehindMs: 2_000,
  /** Recent forwarded writes kept to detect duplicate frames. */
  forwardsRemembered: 1_024,
  /** A later forward with the same id is another write. At 100,000 requests a second, ids wrap after six hours. */
  forwardMemoryMs: 3_600_000,
  /** An actor has 12 bits for the boot number, so the incarnation must change when that wraps. */
  bootsOfAnIncarnation: 4_096,
  /**
   * Answered requests that wait for slow replicas. Counted separately, so that a silent replica does not cause load
   * shedding.
   */
  requestsAnswered: 10_000,
  /** The value bytes that they hold: enough for a peer that lags by a second. */
  answeredBytes: 64 * MiB,
  /**
   * A replica whose object differs from the coordinator's sends it whole up to this size, which is cheaper than
   * another round trip. For larger ones it sends clock and dots first.
   */
  inlineObjectBytes: 4 * KiB,
  /** Bytes of stored hints, counted once per target, so that a long outage cannot fill the disk. */
  hintBytes: 4 * 1024 * MiB,
  /** Hints in flight to one target, and in one batch, which must be no more. A larger hint goes alone. */
  replays: 256,
  replayBytes: 4 * MiB,
  replayBatch: 16,
  replayBatchBytes: 64 * KiB,
  /** Rows that a replica gives to the storage in one call. They succeed or fail together. */
  commitsPerWrite: 32,
  /** Items of background work in one turn of the event loop, however little time they take. */
  sliceItems: 1_024,
  /** Operations in one key queue. A hot key must not use up the memory. */
  keyQueueOperations: 4_096,
  /** Values above this are large: their writes take turns. */
  largeValueBytes: 64 * KiB,
  /** Bytes of large writes in flight, and waiting. The first saturates a disk and network of 1 GB/s. */
  largeWriteBytes: 16 * MiB,
  largeWriteBytesWaiting: 128 * MiB,
  /**
   * Bytes of large rows that were read and are still held: by requests that wait for other replicas, by key queues
   * that wait for the disk, and by hint replays. Further rows are read again later.
   */
  heldRowBytes: { requests: 32 * MiB, keyQueues: 32 * MiB, hints: 16 * MiB },
  /** Bytes of values held by requests in flight. */
  requestBytesInFlight: 256 * MiB,
  /** Bytes of large answers not yet taken by their clients: slow readers must not fill the memory. */
  responseBytesInFlight: 256 * MiB,
  /** Answers above this are counted against `responseBytesInFlight`; counting each small one would cost more than it protects. */
  responseBytesCounted: 64 * KiB,
  /** Requests of one connection that wait for the answer to one before them. */
  pipelinedRequests: 100,
  /**
   * Client connections per node; fewer under a low open-file limit (diagnostics/load/file-budget.ts) or with little memory.
   * Each may hold a 64 KiB request head.
   */
  clientConnections: 10_000,
  /** Of those, kept for probes, operators, and clients that have yet to say who they are. A sixteenth at most. */
  spareConnections: 64,
  /**
   * At the connection limit, one that was idle this long is evicted for a new one. Active clients send more often, and
   * pools expect to lose connections.
   */
  idleEvictionMs: 1_000,
  /** A node warns at startup if its open-file limit allows fewer client connections than this. */
  clientConnectionsWarning: 1_000,
  /** Files of a node beside tables and connections: it idles with 27 of them, and compactions, backups and checks of tables open more. */
  ownFiles: 64,
  /** Tables that RocksDB keeps open at the most: some 250 GB. */
  tableFiles: 4_096,
  /** A request's head must be complete by then (slow-header attack), and so must the handshake of TLS before it. */
  headTimeoutMs: 10_000,
  /** How often the certificate files are re-read. They are two small files, and a renewal should apply soon. */
  certificateReloadMs: 5_000,
  /** The earliest warning of a certificate's expiry. It leaves time to order one by hand. */
  certificateWarningMs: 14 * 24 * 3_600_000,
  /** The same for the cluster's CA, whose successor every client must get. */
  authorityWarningMs: 90 * 24 * 3_600_000,
  /** A certificate of `tls: auto` is valid this long before and after its issue, for wrong clocks. Apple takes 825 days in all. */
  issuedValidityMs: 365 * 24 * 3_600_000,
  /** The life of the CA that `rotunda init` makes. Its successor must be given to every client. */
  authorityLifeMs: 20 * 365 * 24 * 3_600_000,
  /** A certificate of `tls: auto` is issued again at this age. */
  issuedRenewalMs: 30 * 24 * 3_600_000,
  /** A whole request must have arrived by then: 1 MiB at 20 KB/s. */
  requestTimeoutMs: 60_000,
  /** How often `headTimeoutMs` and `requestTimeoutMs` are checked. */
  requestTimeoutCheckMs: 2_000,
  /** An open connection without a request is closed after this; above the 60 s at which common proxies give theirs up. */
  keepAliveMs: 72_000,
  /** One day. No balancer keeps connections longer, and vanished clients are dropped by then. */
  maxKeepAliveSeconds: 86_400,
  /** A connection without traffic is closed after this. Longer than `maxTimeoutMs`, which a response may take. */
  idleSocketMs: 90_000,
  /** After a request was refused early, this much of its body is still taken, so that the client sees the answer and no reset. */
  lingerBytes: 9 * MiB,
  lingerMs: 2_000,
  /** Client WebSockets: frame bytes in addition to one value, and requests in flight per connection. */
  socketFrameBytes: 4 * MiB,
  socketRequests: 1_024,
  /**
   * Requests (four times `socketRequests`) and decoded values per frame. A frame is handled in one turn, and five
   * million one-byte values took seconds.
   */
  socketFrameRequests: 4_096,
  socketFrameValues: 262_144,
  /**
   * WebSocket fragments and received chunks per frame. Each has a few hundred bytes of overhead, and the largest frame
   * needs fewer on any network.
   */
  socketFragments: 16_384,
  socketBufferedChunks: 32_768,
  /**
   * Above this many unsent response bytes, a connection's requests are refused. It is closed at twice as many, or if
   * it then reads nothing for `socketStalledMs`.
   */
  socketUnsentBytes: 16 * MiB,
  socketStalledMs: 10_000,
  /**
   * How long a response may wait for a client that sends but does not read: 1 MiB at 17 KB/s. It holds memory that
   * others need.
   */
  socketUnreadMs: 60_000,
  /** Answers of one turn go out in frames of about this size at the most, one larger answer alone. */
  socketAnswerBytes: MiB,
  /**
   * Browsers show only whole messages, and a client gives up after a second of silence. So frames of changes are kept
   * to about `socketChangesBytes`, and a client can ask for all frames in parts: one takes 1 s at 64 kbit/s.
   */
  socketChangesBytes: 16 * KiB,
  socketPartBytes: 8 * KiB,
  /** While a long frame arrives, its sender is told this often that the node is there: its pings wait behind the frame. */
  socketLifeSignMs: 200,
  /** A client is pinged after this much silence, and closed after twice as much. */
  socketPingMs: 30_000,
  /** The longest that balancers may need to notice that a node is about to stop. */
  maxDrainSeconds: 600,
  /** How long a closing node waits for requests in flight. */
  closeGraceMs: 10_000,
  /** How long a closing node leaves idle connections open, since a request may be in transit. */
  closeDrainMs: 300,
  /** Remembered spellings of an allowed Host. */
  hostCacheEntries: 256,
  /** Remembered encodings of a content type without more attributes. */
  contentTypes: 256,
  /** Largest frame on the peer data channel: the largest object with its siblings, plus a batch around it. */
  peerDataFrameBytes: 16 * MiB,
  /** Messages for one peer leave at once when they have this many bytes, so that a frame stays well below the largest. */
  bundleBytes: 256 * KiB,
  /**
   * Replicas merge siblings that each accepted separately, so a row can be larger than a frame. It travels in parts, up
   * to the size that 32 nodes can accept for one key while all are cut off from each other.
   */
  peerMessageBytes: 256 * MiB,
  /** Such rows that are arriving, from all peers together: the largest, with its head. */
  peerPartsBytes: 257 * MiB,
  /** Largest frame on the control channel: the gossiped state of a full cluster. */
  peerControlFrameBytes: MiB,
  /** A frame travels in pieces of at most this (header included), so that nothing waits longer than for one of them. */
  peerPieceBytes: 64 * KiB,
  /**
   * Incomplete large frames per connection, and their bytes. Bounds the memory held for a peer that never finishes
   * them.
   */
  peerPartialFrames: 8,
  peerPartialBytes: 32 * MiB,
  /**
   * A connection takes more values while less than this is queued, which keeps a fast network busy while the next are
   * fetched. Further values wait once for all peers, without a copy for each.
   */
  peerCongestedBytes: 4 * MiB,
  /**
   * Default send windows: queued bytes per peer and channel, the next frame included. `data` holds
   * `peerCongestedBytes`, one largest frame and about 100,000 small messages. A peer that lets its window fill up
   * loses the connection.
   */
  peerDataWindowBytes: 32 * MiB,
  peerControlWindowBytes: 4 * MiB,
  /** Responses queued for a congested peer. Its further requests are answered as overloaded. */
  answerBytesWaiting: 32 * MiB,
  /** Bytes given to a socket ahead of the network: enough to keep it busy, few enough that a small frame soon gets its turn. */
  peerSocketBytes: 256 * KiB,
  /**
   * One handshake message, and all bytes before authentication except the HTTP head. Bounds the memory of
   * unauthenticated peers.
   */
  peerHandshakeMessageBytes: KiB,
  peerUnprovenBytes: 4 * KiB,
  /** Head of the HTTP request that opens a peer connection: ours has 200 bytes. */
  peerHeadBytes: 4 * KiB,
  /** Unauthenticated peer connections. Above this the oldest is closed. */
  peerUnprovenConnections: 64,
  peerHandshakeMs: 5_000,
  /** The longest pause between two attempts to dial a member. */
  peerRedialMs: 5_000,
  /** Cluster secrets known at a time: a rotation needs two. */
  secrets: 8,
  /** Writes that wait for the disk: some seconds' worth. Beyond it they are refused before anything has begun. */
  storageQueueWrites: 65_536,
  storageQueueBytes: 128 * MiB,
  /** One batch: large enough to share a sync among thousands, small enough that the next is not kept waiting. A single larger write goes alone. */
  storageBatchOperations: 4_096,
  storageBatchBytes: 8 * MiB,
  /**
   * Durability `buffered`: rows acknowledged from memory, which is the most that a crash can lose. Above this,
   * acknowledgements wait for the disk. The buffer is flushed with one sync after `bufferMs` or at `bufferBatchBytes`.
   */
  bufferWrites: 16_384,
  bufferBytes: 32 * MiB,
  bufferMs: 20,
  bufferBatchBytes: 2 * MiB,
  /**
   * An owner that a write's quorum does not need waits this long for another write to share a sync with, and then as
   * long for a frame that takes its answer along. Both together stay below what makes a peer look late.
   */
  gatherMs: 20,
  /** The most writes that wait so, their largest value, and the most reads that wait for one of them. */
  gatheredWrites: 16,
  gatheredValueBytes: 16 * KiB,
  gatheredReaders: 16,
  /** With more requests or writes in progress, a node is under load: they share syncs and frames without waiting. */
  fewRequests: 2,
  /** Keys queued for a lookup, in each lane. Further ones are reported as temporarily unreadable. */
  storageQueueReads: 262_144,
  /** If a batch or a lookup takes longer, the disk counts as stalled and no new writes are accepted until it finishes. */
  storageStallMs: 2_000,
  /** Rows of a full engine lookup, and the fewest that are worth waking another thread. */
  storageLookupRows: 512,
  storageLookupLeastRows: 4,
  /** Bytes per lookup: if its rows are like recent ones, and if all are like the largest of their bucket. */
  storageLookupBytes: 16 * MiB,
  storageLookupMostBytes: 32 * MiB,
  /** The bound of a bucket's rows is stored as a multiple of this. It is at least one, so usual rows never change it. */
  rowBoundBytes: 8 * KiB,
  /** Full lookups in flight. An engine with more threads gets more and smaller ones. */
  storageLookups: 2,
  /** Scan pages in flight (more quick ones if threads are free) and queued, of quick ones and of others, and the size of one page, which is verified in one event-loop turn. */
  storageScans: 1,
  storageQueueScans: 1_024,
  storageScanRows: 4_096,
  storageScanBytes: 4 * MiB,
  /** A listing that asks for up to this many keys is cached, and does not wait behind long scans. */
  quickScanRows: 256,
  /** The cache of listings that return no more than that: the keys of one range, and the scans that may fill it at a time. */
  rangeCacheSpanKeys: 1_024,
  rangeCacheScans: 64,
  /** The most ranges that an insertion into that cache moves. */
  rangeCacheChunkSpans: 256,
  /** Default time in which the scrub reads all tables. With 100 GB it reads 2.3 MB a second, for half of that time. */
  scrubPeriodMs: 86_400_000,
  /** While compaction fails, rows are refused at this many tables in level 0. RocksDB slows writes at 20, and stops at 36. */
  level0Tables: 16,
  /** How often free disk space is measured. */
  storageMeasureMs: 1_000,
  /** The reserve file is written after this many measurements. */
  storageReserveAfter: 5,
  /**
   * Default free space, in addition to the reserve, below which rows are refused. Compaction must still be able to
   * run.
   */
  minFreeBytes: 128 * MiB,
  /** The reserve for reopening after a full disk holds two write buffers and this margin. */
  storageReserveMarginBytes: 8 * MiB,
  /** A write buffer of RocksDB takes a thirty-second of the disk, within these bounds, and less in a small process. */
  writeBufferBytes: { least: 4 * MiB, most: 64 * MiB },
  /** The most that one compaction of RocksDB writes: its own limit of 25 tables, and the tables at both ends. */
  compactionBytes: 2_048 * MiB,
  /** Commits applied to hash trees per native call, and buffered during one scan page: about 2 ms of work. */
  treeUpdates: 2_048,
  /** A page of a tree's scan: every row's checksum is verified in one turn. */
  treeScanRows: 512,
  treeScanBytes: MiB,
  /** Every tree is rebuilt once per period, one at a time, even without known damage. Two weeks, as in Riak. */
  treeRebuildMs: 14 * 24 * 3_600_000,
  /** Approximate interval between exchanges of two replicas; longer if a node has very many partitions. */
  exchangeEveryMs: 10_000,
  /** The next exchange begins no sooner than this after the one before: a node with 65,536 partitions has hundreds of chunks. */
  exchangeGapMs: 250,
  /** Partitions compared by one message: 4 KiB of roots. */
  exchangePartitions: 256,
  /** Default of how many exchanges one node conducts at a time, each with another peer. */
  exchanges: 2,
  /** Pages of whole partitions that one node has asked for at a time. */
  copyLanes: 8,
  /** Stalled jobs that a node reports. More than a few members that hold them up have a common cause. */
  stallsReported: 16,
  /** The lowest --transfer-rate. It sends a value of the default maximum size in about 30 seconds. */
  minTransferRate: 32 * KiB,
  /** An exchange is aborted after this long, and soon resumes with the remaining differences. */
  exchangeMs: 60_000,
  /**
   * An exchange waits for hint replay to its peer, up to this long after the previous exchange. It would mostly find
   * the same rows.
   */
  exchangeWaitsMs: 600_000,
  /** Timeout for one response within an exchange. */
  exchangeAnswerMs: 10_000,
  /** Tree nodes per request (eight children each: 16 KiB), segments per request, and keys per response. */
  exchangePlaces: 128,
  exchangeSegments: 64,
  exchangeKeys: 1_024,
  /**
   * Rows scanned to find those keys; a range of row keys holds sixteen segments. Beyond this the response says where
   * to resume.
   */
  exchangeScanRows: 4_096,
  exchangeScanBytes: 4 * MiB,
  /** Rows and bytes in flight in each direction of an exchange. A larger row is sent alone. */
  exchangeRows: 64,
  exchangeBytes: MiB,
  /**
   * A starting member waits up to this long to hear from another before it serves clients, in case it was removed
   * while down.
   */
  hearMembersMs: 2_000,
  /** The same beside members that may run an unsupported release. The first one takes no TLS, so it must call: every 5 s. */
  hearUnsupportedMs: 6_000,
  /** Reads wait during this much of a restart within the process. It covers `hearMembersMs`. */
  restartHoldMs: 3_000,
  /** Such a request is refused when it has only this long left, so that its client can still ask another node. */
  restartReserveMs: 1_000,
  /** A sole member waits this long for its `--join` addresses. If they lead to members, its directory is an old copy. */
  askSeedsMs: 5_000,
  /**
   * An empty node waits this long before it founds a cluster alone. A member that knows it calls sooner: after an attempt
   * that hangs (`peerHandshakeMs`), a pause (`peerRedialMs`) and a handshake.
   */
  awaitCallersMs: 11_000,
  /**
   * Background rate limit in units per second (a unit costs about one client request): the guaranteed minimum, and a
   * maximum above what a task can use. Then the window for client p99, and its longest extension under light traffic.
   */
  background: { least: 100, most: 20_000, windowMs: 500, longestMs: 5_000 },
  /** Metrics name each partition's last exchange up to this many partitions; beyond it only the oldest. */
  exchangeAges: 256,
  /** The longest time to live: ten years, with their leap days. */
  ttlSeconds: 3_653 * 24 * 3_600,
  /** An expired value stays on the disks this long: twice as long as a touch may be under way (`maxTimeoutMs`). */
  expiryGraceMs: 120_000,
  /** Clocks that are further apart disagree. NTP keeps them within milliseconds. */
  clockSkewMs: 1_000,
  /** After the cluster's time has stepped, older leases keep their length this long: four default leases. */
  clockStepGraceMs: 120_000,
  /** Expired values wait this long for several members, such as a zone. Most cuts between sites are shorter. */
  expiryPatienceMs: 3_600_000,
  /** Approximate interval of tombstone GC rounds, while there are tombstones. It grows beyond three members. */
  gcEveryMs: 5_000,
  /** Minimum age of a tombstone before GC. Until then the row still recognises a retried write. */
  gcAfterMs: 15_000,
  /** Clock entries without live versions that are not pruned, for owners that will write again. */
  unusedEntries: 8,
  /**
   * A key must be unchanged this long before its clock is pruned. Pruning is not urgent, and a disk that loses the
   * tail of its log loses less than this, so the other replicas still know what it forgot.
   */
  pruneAfterMs: 3_600_000,
  /**
   * All members must be up this long before operation fingerprints become prunable: anti-entropy and hint replay have
   * finished by then. `prunableBytes` holds eight bytes for each recently superseded operation.
   */
  prunableAfterMs: 60_000,
  prunableBytes: 512 * KiB,
  /** Keys and key bytes per GC round: one message, and one lookup of each key on every member. */
  gcKeys: 512,
  gcKeyBytes: 256 * KiB,
  /** A GC round fails after this long. */
  gcRoundMs: 20_000,
  /** Timeout for all members to confirm that messages sent to them have arrived. */
  gcFlushMs: 10_000,
  /** Tombstones tracked in memory. Further ones wait in an index on the disk. */
  tombstones: 131_072,
  tombstoneBytes: 32 * MiB,
  /** Changes of that index in one write: half of `storageBatchOperations`. */
  tombstoneIndexBatch: 2_048,
  /**
   * The memory for counting each bucket by its name: some 25,000 buckets. Further ones share the slots, each of which
   * then has about a hundredth of a percent of their bytes.
   */
  usageNameBytes: 4 * MiB,
  usageSlots: 8_192,
  /** Sums by place on the ring, and as many by time of expiry, at about 80 bytes each. */
  usageCells: 32_768,
  /** The buckets in a report of usage, and in the metrics of a process. */
  usageBuckets: 1_000,
  usageMetricBuckets: 20,
  /** `rotunda compact` gives up a wait without progress after this. An expired value may need four minutes to go. */
  compactionPatienceMs: 360_000,
  /** Size of a backup page, similar to a tree scan's, and concurrent page requests. */
  backupPageRows: 1_024,
  backupPageBytes: MiB,
  backupPagesAtOnce: 32,
  /** Size of a restore request (a page, and the largest row that replicas can merge), and concurrent requests. */
  restoredRows: 4_096,
  restoredBytes: 264 * MiB,
  restoresAtOnce: 8,
  /** The default age at which the last backup counts as overdue: a day, and time for the next one to run. */
  backupOverdueSeconds: 26 * 3_600,
  /**
   * Backup and restore bytes, and requests, being proxied to one member. A quarter of the send window, which leaves
   * capacity for client requests.
   */
  proxiedBytes: 4 * MiB,
  proxiedAtOnce: 16,
  /** Per restore request: rows in flight to their owners, and rows started in one slice (0.5 to 2 ms). */
  restoredRowsAtOnce: 256,
  restoredRowsInSlice: 128,
  /** Watches that one node serves. One of a key that nobody else watches takes a few kilobytes. */
  watches: 100_000,
  /** Watches that begin or close in one turn of the event loop. They take a few milliseconds. */
  watchesPerTurn: 128,
  /** The memory of these watches without their changes. Long keys and many members reach it before their number. */
  watchBytes: 512 * MiB,
  /** Callers with few watches may exceed both by this share, so that a leak of another does not lock them out. */
  watchReserve: 1 / 8,
  /** Live windows that one node serves. Each looks at every change of its prefix. One caller may have half of them. */
  windows: 20_000,
  /** Those of one subject of narrow tokens: enough for the lists in a user's tabs. */
  subjectWindows: 256,
  /** The keys of one live window. */
  windowKeys: 100_000,
  /** The keys of all live windows, and the values that their clients have not taken yet. */
  windowBytes: 256 * MiB,
  /** The memory of all subscriptions to this node's changes. */
  watchSubscriptionBytes: 256 * MiB,
  /** The keys of a member's recent commits, for watches that were away: some 250,000 short ones. */
  changeLogBytes: 8 * MiB,
  /** The part of it that a clean stop saves, in one record. */
  savedChangeLogBytes: MiB,
  /** Keys and bytes that wait for one slow client before its watch falls back on the change logs, and bytes for all. */
  watchQueueKeys: 65_536,
  watchQueueBytes: 16 * MiB,
  watchBytesWaiting: 256 * MiB,
  /** Changed keys of one watched range that wait for a quorum. Beyond this, its watches fall back on the change logs. */
  watchOpenKeys: 32_768,
  /** Notices queued for a congested member before its subscriptions are dropped. It replays them later. */
  watchNoticeBytesWaiting: 8 * MiB,
  /** What one member gives for a page of a watch, and the pages that a node reads at a time. */
  watchPageKeys: 512,
  watchPageBytes: MiB,
  watchPagesAtOnce: 16,
  /** Pages that a node keeps for some seconds, for other watches that scan the same prefix. */
  watchKeptPageBytes: 32 * MiB,
  /** Earlier change logs that a member remembers by their id: one for each start. */
  watchLogsRemembered: 32,
  /** Timers for values that are about to expire, on a replica and for one watched range. */
  watchExpiries: 65_536,
  /** Bytes of changes that a connection has not sent yet. Above this they wait in their watches, and replace each other. */
  watchUnsentBytes: 512 * KiB,
  /** A comment is sent this often on a stream of events. Common proxies close a silent one after 60 s. */
  eventStreamPingMs: 15_000,
  /** Streams of the cluster's state. Each may hold one complete state unsent, megabytes in a large cluster. */
  clusterViewers: 256,
  /** The doctor judges clients' requests over this time: long enough to run it after an error. Its text says "minute". */
  clientOutcomesMs: 60_000,
  /** Restarts count for this long, so that a crash every quarter of an hour shows. The doctor's text says "hour". */
  restartsMs: 3_600_000,
  /** Restarts kept for each member, far more than any alarm needs. */
  restartsCounted: 100,
  /** Acknowledgements of lost data that wait for the local disk. */
  lossAcknowledgements: 64,
  /** The cluster register, which is gossiped whole. Builds refuse a larger one, so raising these needs a wire version. */
  registerEntries: 64,
  registerNameBytes: 64,
  registerValueBytes: KiB,
  /** Changes of the register that wait for the disk. */
  registerWrites: 64,
  /** Buckets of earlier releases with a grouped name that the membership names. With more, no bucket is grouped. */
  ungroupedBuckets: 256,
  /** The doctor names a group with more rows or bytes: anti-entropy reads all of it to repair one key (docs/develop/keys.md). */
  groupKeys: 100_000,
  groupBytes: 256 * MiB,
  /** The large groups that a process reports, and the unusually large partitions of which it tells its peers. */
  largeGroups: 16,
  largePartitions: 256,
  /** A scan that asks all members waits this long for those beyond its quorum. One that copies rows can be far slower. */
  stragglerMs: 200,
  /** The longest time for which a pace can be set. One without a time lasts. */
  paceSeconds: 30 * 86_400,
  /** Records of losses by disks that are kept for each cause. An incident makes one for each owner at most. */
  diskLosses: 64,
  /** A large entry of Next.js or unstorage is stored in parts of this size, so that 32 siblings of one fit into a key. */
  storePartBytes: MiB / 4,
  /** A larger entry is not stored: each request would move it between the cluster and the application. */
  storeEntryBytes: 32 * MiB,
  /** Deleted fields whose names a session keeps. Beyond them, a field that a parallel request has added earlier may be lost. */
  sessionDeletedFields: 32,
  /** Calls of one store that wait for earlier calls of their keys. */
  storeWaitingCalls: 100_000,
  /** Windows whose end a rate limit's store remembers. A refund in another one costs a read more. */
  storeWindows: 10_000,
  /** Entries that a Next.js process keeps for when the cluster is away. Next.js's own cache has 50 MB. */
  nextCopiesBytes: 64 * MiB,
  /** Revalidated tags that wait for the cluster, and recent ones that a process keeps beside its mirror. */
  nextTags: 10_000,
  /** Records of one import. The table that finds two with one key takes 1.3 GB at this size. */
  importRecords: 50_000_000,
  /** Columns of an export as CSV: as many as Excel and LibreOffice open. */
  exportColumns: 16_384,
  /** Log output buffered for a stalled reader. More is dropped, so that logging never blocks. */
  outputChars: MiB,
  /**
   * Distinct refused or multi-request actions that the audit log tracks per minute. Unauthenticated clients get half
   * of them.
   */
  auditKinds: 1_000,
  /** Audit lines queued while the disk is stalled. */
  auditWaiting: 10_000,
  /** RocksDB closes in milliseconds, or a second on a slow disk. After this it counts as hung. */
  storageCloseMs: 30_000,
  /**
   * Reads prefer other replicas for this long after a node returns. It may lack writes that hint replay brings within
   * seconds.
   */
  steadyMs: 10_000,
  /** A process with less memory may be killed under load, and says so. 256 MB pass as well as 256 MiB. */
  leastMemoryBytes: 240 * MiB,
  /** Row cache size if the engine holds all rows in memory anyway. */
  storageCacheOfMemoryBytes: 128 * MiB,
} as const
