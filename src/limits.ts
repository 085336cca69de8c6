/** Every bound of the system, with its reason. A limit that can be configured has its default here. */

const KiB = 1024
const MiB = 1024 * KiB

/** What names of members and zones are made of: they appear in logs, metrics and host lists. */
export const LABEL_PATTERN = '^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$'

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
  /** Content type, encoding and meta of one version together. */
  attributesBytes: 8 * KiB,
  /** A context token of 250 actors stays under 8 KiB; the head has room for several. */
  contextTokenBytes: 48 * KiB,
  headBytes: 64 * KiB,
  /** Request target: a bucket and a key with every byte percent-encoded, or a listing's prefix and cursor, need less. */
  targetBytes: 8 * KiB,
  defaultTimeoutMs: 5_000,
  maxTimeoutMs: 60_000,
  listPageKeys: 1_000,
  listPageKeysDefault: 100,
  /** Each bucket of a page costs every member a seek and a short listing. */
  listPageBuckets: 100,
  /** Those listings at a time; a member runs its scans one after another. */
  bucketProbes: 8,
  /** Calls of the database that one request for many keys has under way: enough to share a commit, a quarter of `minAdmittedRequests`. */
  bulkConcurrency: 64,
  /** Keys that one step of a clear lists and deletes. A clear that is stopped still finishes its step. */
  clearStepKeys: 500,
  /** Repeats of a failed step within one HTTP request; the pauses add up to six seconds, in which a dead member is noticed. */
  clearRetries: 6,
  /** How often a clear over HTTP sends its count. */
  clearProgressMs: 1_000,
  partitions: 65_536,
  replicas: 15,
  /** Buckets that properties were ever set for, dropped ones included: with a thousand members the gossiped state still fits its frame. */
  buckets: 2_048,
  /** Settings of buckets that wait to be written here. */
  bucketChanges: 256,
  /** API tokens, revoked ones included, and bytes of all that is known of them: they fit a frame between nodes, also where several nodes made some at once. */
  tokens: 4_096,
  tokensBytes: 512 * KiB,
  /** Tokens that ended long ago stay on the disk in case the clock is wrong. More than `tokensBytes`, so that all valid ones fit. */
  retiredTokensBytes: 768 * KiB,
  /** Verified tokens that an edge remembers. */
  tokenCacheEntries: 1_024,
  /** Scopes of one token, each with a prefix, and its name. */
  tokenScopes: 16,
  tokenNameBytes: 64,
  /** Changes of tokens that wait to be written here. */
  tokenChanges: 256,
  /** Whoever opens a WebSocket where tokens are asked for has shown a good one by then. */
  socketAuthTimeoutMs: 30_000,
  /** Members of one cluster; the paper's full membership scales to hundreds. */
  members: 1_000,
  /** Processes of one member. */
  cores: 128,
  /** A node that has learnt something tells so many others, chosen by chance: one in three thousand hears it from nobody, and learns it by digests within seconds. */
  gossipPartners: 8,
  /** A member that misses another one for so long dials the addresses that it was started with: longer than a restart takes. */
  seedsAfterMs: 15_000,
  /** So long a cluster is young: what was begun by mistake is noticed within seconds of a call. */
  youngClusterMs: 600_000,
  /** Nodes that were there when their cluster began are waited for, so long at most, before clients write: a write before they are in would have fewer copies. */
  awaitFoundersMs: 10_000,
  /** Requests of peers that wait for lists of owners to be adopted which are known here and not yet on the disk, bytes of their keys and objects (not of the frames that they came in), and for how long at the most. */
  deferredRequests: 4_096,
  deferredBytes: 16 * MiB,
  deferredMs: 100,
  /** Of what members handed over, as it was last spelled, for each of the few spellings that are remembered. */
  movesBytes: 4 * MiB,
  /** Rumours that are known when they come again, from another side: some seconds' worth where many nodes start at once. */
  rumoursRemembered: 256,
  /** Slots of changes, and of facts, in the summary of a membership state that is compared: one kilobyte says which sixteenth of ten thousand entries differs. */
  gossipSlots: 64,
  /** Nodes remembered that this one does not talk to, for people to see, and for how long after the last attempt. */
  refusedNodes: 16,
  refusedNodeMs: 600_000,
  /** Requests one node coordinates at a time; beyond it they are shed before any work. */
  requestsInFlight: 10_000,
  /**
   * What input may wait before work on it begins, in the mean; beyond it requests of clients are held back. Three nodes that share a core are
   * saturated at 4 ms; at 15 ms a request, which waits several times on its way, takes a tenth of a second.
   */
  queueTargetMs: 12,
  /** Over how long that is judged: several collections of garbage, some thirty requests of a client. */
  queueIntervalMs: 250,
  /** Requests of clients that are never held back for it: so few are not the reason why a node is late. */
  minAdmittedRequests: 256,
  /**
   * New connections wait unread while requests are held back: about this long (a health check must not take it for death), and then so many at a time are
   * read, one look after the other.
   */
  acceptWaitMs: 250,
  acceptsPerPoll: 64,
  /** Rows that peers want written, and keys that wait for a look-up, beyond which a replica says that it is overloaded. Some seconds' worth. */
  replicaOperations: 16_384,
  replicaReads: 32_768,
  /** It says so too while the disk has been behind for as long as this: writes that do not fit into the next batch. */
  diskBehindMs: 2_000,
  /** Forwarded writes by which a frame that arrives again is known. */
  forwardsRemembered: 1_024,
  /** Requests that were answered and stay for stragglers: replicas that do not answer must not shed those that could be served. */
  requestsAnswered: 10_000,
  /** Bytes of values that they hold: as much as a peer is behind that takes a second longer than the others. */
  answeredBytes: 64 * MiB,
  /**
   * A replica that holds another object than the coordinator shows it whole up to this size, which costs less than being asked once more; of a larger one it tells
   * clock and dots first.
   */
  inlineObjectBytes: 4 * KiB,
  /** Bytes of hints that a node keeps for others, counted once for each target: a share of the disk that a long outage cannot pass. */
  hintBytes: 4 * 1024 * MiB,
  /** Operations waiting in one key's lane: a hot key must not hold the memory of all. */
  keyQueueOperations: 4_096,
  /** Values above this are large: their writes take turns. */
  largeValueBytes: 64 * KiB,
  /** Large values that are being written at a time, and those that wait: with the first a disk and a network of a gigabyte a second are busy. */
  largeWriteBytes: 16 * MiB,
  largeWriteBytesWaiting: 128 * MiB,
  /** Bytes of values held by requests in flight. */
  requestBytesInFlight: 256 * MiB,
  /** Bytes of large answers not yet taken by their clients: slow readers must not fill the memory. */
  responseBytesInFlight: 256 * MiB,
  /** Answers above this are counted against `responseBytesInFlight`; counting each small one would cost more than it protects. */
  responseBytesCounted: 64 * KiB,
  /** Requests of one connection that wait for the answer to one before them. */
  pipelinedRequests: 100,
  /** Client connections of one node at the most; where the process may open few files there are fewer (diagnostics/file-budget.ts). Each may hold a head of 64 KiB. */
  clientConnections: 10_000,
  /** When all are taken, one that was idle for so long gives way to the next. A client that works asks more often; one that keeps a pool expects to lose some of it. */
  idleEvictionMs: 1_000,
  /** With room for fewer than this a start says that the process may open few files. */
  clientConnectionsWarning: 1_000,
  /** Files of a node beside tables and connections: it idles with 27 of them, and compactions, backups and checks of tables open more. */
  ownFiles: 64,
  /** Tables that RocksDB keeps open at the most: some 250 GB. */
  tableFiles: 4_096,
  /** A request's head must be complete by then (slow-header attack), and so must the handshake of TLS before it. */
  headTimeoutMs: 10_000,
  /** The files of a node's certificate are read again so often: a renewed one is in force soon, and it is two small files. */
  certificateReloadMs: 5_000,
  /** A whole request must have arrived by then: 1 MiB at 20 KB/s. */
  requestTimeoutMs: 60_000,
  /** How often the two above are looked at. */
  requestTimeoutCheckMs: 2_000,
  /** An open connection without a request is closed after this; above the 60 s at which common proxies give theirs up. */
  keepAliveMs: 72_000,
  /** A day: no balancer keeps one for longer, and a client that has gone without a word is noticed by then. */
  maxKeepAliveSeconds: 86_400,
  /** A connection on which nothing moves is closed; above `maxTimeoutMs`, for which an answer may take. */
  idleSocketMs: 90_000,
  /** After a request was refused early, this much of its body is still taken, so that the client sees the answer and no reset. */
  lingerBytes: 9 * MiB,
  lingerMs: 2_000,
  /** WebSocket connections of clients: bytes of a frame beside one value, and requests of one connection under way at a time. */
  socketFrameBytes: 4 * MiB,
  socketRequests: 1_024,
  /**
   * Requests of one frame, four times what may be under way, and values in it: all of a frame is read and answered in one turn, and five million bytes that each are a value took seconds.
   */
  socketFrameRequests: 4_096,
  socketFrameValues: 262_144,
  /**
   * Pieces of one frame: fragments that its sender made, and portions in which they arrived. Each takes some hundred bytes beside its own; the largest frame arrives in
   * fewer on every network.
   */
  socketFragments: 16_384,
  socketBufferedChunks: 32_768,
  /** Answers that a connection has not taken yet, beyond which its requests are refused, and beyond twice of which it is closed at once; who has taken none of them for so long then is closed. */
  socketUnsentBytes: 16 * MiB,
  socketStalledMs: 10_000,
  /** So long any answer may wait for a client that takes nothing, though it goes on talking: 1 MiB at 17 KB/s. What it holds is missing to others. */
  socketUnreadMs: 60_000,
  /** Answers of one turn go out in frames of about this size at the most, one larger answer alone. */
  socketAnswerBytes: MiB,
  /** A client that said nothing for so long is asked whether it is there, and closed after twice that. */
  socketPingMs: 30_000,
  /** The longest that balancers may need to notice that a node is about to stop. */
  maxDrainSeconds: 600,
  /** How long a closing node waits for requests in flight. */
  closeGraceMs: 10_000,
  /** How long a closing node leaves connections open on which nothing was asked: a request may be on its way. */
  closeDrainMs: 300,
  /** Remembered spellings of an allowed Host. */
  hostCacheEntries: 256,
  /** Remembered encodings of a content type without more attributes. */
  contentTypes: 256,
  /** Largest frame between peers on the data channel: an object of the largest value and siblings, and room for a batch around it. */
  peerDataFrameBytes: 16 * MiB,
  /** Largest frame on the control channel: the gossiped state of a full cluster. */
  peerControlFrameBytes: MiB,
  /** A frame travels in pieces of at most this (header included), so that nothing waits longer than for one of them. */
  peerPieceBytes: 64 * KiB,
  /** Large frames of one connection that are under way at a time, and their bytes: what a peer can make us hold while it never finishes. */
  peerPartialFrames: 8,
  peerPartialBytes: 32 * MiB,
  /**
   * Values are given to a connection while less than this waits there for the peer. Enough to keep a fast network busy while the next ones are fetched; what waits
   * behind it does so once for all peers, and not as a copy for each.
   */
  peerCongestedBytes: 4 * MiB,
  /**
   * Default send windows: bytes that may wait for one peer on one channel, the next frame included. On `data` what crowds it, one largest frame on top, and as much as a
   * hundred thousand words. Whoever takes nothing for so long has lost its connection.
   */
  peerDataWindowBytes: 32 * MiB,
  peerControlWindowBytes: 4 * MiB,
  /** Answers that were made and wait for a peer whose connection is crowded. Whoever asks for more is told that there is too much to do. */
  answerBytesWaiting: 32 * MiB,
  /** Bytes given to a socket ahead of the network: enough to keep it busy, few enough that a small frame soon gets its turn. */
  peerSocketBytes: 256 * KiB,
  /** One message of the peer handshake, and all bytes of a connection before its proof (HTTP head excluded): strangers get no more memory. */
  peerHandshakeMessageBytes: KiB,
  peerUnprovenBytes: 4 * KiB,
  /** Head of the HTTP request that opens a peer connection: ours has 200 bytes. */
  peerHeadBytes: 4 * KiB,
  /** Connections without proof at a time; beyond it the oldest goes. */
  peerUnprovenConnections: 64,
  peerHandshakeMs: 5_000,
  /** Cluster secrets known at a time: a rotation needs two. */
  secrets: 8,
  /** Writes that wait for the disk: some seconds' worth. Beyond it they are refused before anything has begun. */
  storageQueueWrites: 65_536,
  storageQueueBytes: 128 * MiB,
  /** One batch: large enough to share a sync among thousands, small enough that the next is not kept waiting. A single larger write goes alone. */
  storageBatchOperations: 4_096,
  storageBatchBytes: 8 * MiB,
  /**
   * Durability `buffered`: rows acknowledged from memory, beyond which an acknowledgement waits for the disk again; what a crash takes at most. They
   * are written out after so long, or when there are so many bytes of them: one sync for each.
   */
  bufferWrites: 16_384,
  bufferBytes: 32 * MiB,
  bufferMs: 20,
  bufferBatchBytes: 2 * MiB,
  /** Keys that wait for a look-up; beyond it they are unreadable for now. */
  storageQueueReads: 262_144,
  /** A batch that takes longer than this: the disk stands still, and nothing new is promised until it moves. */
  storageStallMs: 2_000,
  /** One look-up in the engine and how many may be under way: the thread pool has four threads, and the writer needs one. */
  storageLookupRows: 512,
  /** Of the rows of one look-up, about. */
  storageLookupBytes: 16 * MiB,
  storageLookups: 2,
  /** Pages of scans: under way, waiting, and the size of one, which a turn of the event loop has to check. */
  storageScans: 1,
  storageQueueScans: 1_024,
  storageScanRows: 4_096,
  storageScanBytes: 4 * MiB,
  /** How often the free room on the disk is measured. */
  storageMeasureMs: 1_000,
  /** The reserve is written after so many measurements. */
  storageReserveAfter: 5,
  /** Default room on the disk below which rows are refused, beside the reserve: compaction must still be able to work. */
  storageFloorBytes: 128 * MiB,
  /** Default reserve: what a reopen after a full disk must write, both write buffers and some. */
  storageReserveBytes: 136 * MiB,
  /** Commits put into hash trees by one native call, and those remembered beside a page of a tree's scan: some two milliseconds' worth. */
  treeUpdates: 2_048,
  /** A page of a tree's scan: every row's checksum is verified in one turn. */
  treeScanRows: 512,
  treeScanBytes: MiB,
  /** Every tree is built anew once in this time, one after the other, whether or not anything is known against it: two weeks, as in Riak. */
  treeRebuildMs: 14 * 24 * 3_600_000,
  /** How long two replicas go without comparing their trees, about; longer where a node has very many partitions. */
  exchangeEveryMs: 10_000,
  /** The next exchange begins no sooner than this after the one before: a node with 65,536 partitions has hundreds of chunks. */
  exchangeGapMs: 250,
  /** Partitions compared by one message: 4 KiB of roots. */
  exchangePartitions: 256,
  /** Default of how many exchanges one node conducts at a time, each with another peer. */
  exchanges: 2,
  /** The least that an operator can limit rows to that a node sends in a second: the largest value usually allowed goes within half a minute. */
  minTransferRate: 32 * KiB,
  /** An exchange that has not ended by then is broken off, and goes on soon with what still differs. */
  exchangeMs: 60_000,
  /** For so long after the last one with a peer an exchange waits for hints that are being handed to it: it would find mostly what they bring. */
  exchangeWaitsMs: 600_000,
  /** The longest wait for one answer within it. */
  exchangeAnswerMs: 10_000,
  /** Nodes asked for by one message (eight below each: 16 KiB), segments, and what an answer about segments holds at most. */
  exchangePlaces: 128,
  exchangeSegments: 64,
  exchangeKeys: 1_024,
  /** Rows read to find them: a range of row keys holds sixteen segments. Beyond it the answer says where to go on. */
  exchangeScanRows: 4_096,
  exchangeScanBytes: 4 * MiB,
  /** Rows, and bytes of them, on their way in one direction of an exchange. One larger row goes alone. */
  exchangeRows: 64,
  exchangeBytes: MiB,
  /** A member that starts serves no client for so long unless it has heard another one: that would know if it was removed while it was away. */
  hearMembersMs: 2_000,
  /**
   * Units a second that a task in the background always gets (a unit is about one client's request) and the most that it gets, which is more than it can
   * use; over how long clients' p99 is taken, and how long at most where there are few requests.
   */
  background: { least: 100, most: 20_000, windowMs: 500, longestMs: 5_000 },
  /** Metrics name each partition's last exchange up to this many partitions; beyond it only the oldest. */
  exchangeAges: 256,
  /** The longest time to live: ten years, with their leap days. */
  ttlSeconds: 3_653 * 24 * 3_600,
  /** An expired value stays on the disks this long: twice as long as a touch may be under way (`maxTimeoutMs`). */
  expiryGraceMs: 120_000,
  /** How often a node that has tombstones to let go of tries to, about. */
  gcEveryMs: 5_000,
  /** A tombstone is left alone for so long: a client that repeats a write meanwhile is recognised by what the row remembers. */
  gcAfterMs: 15_000,
  /** Entries of a clock that are left alone, although nothing is left of their actors: those of owners that will write again. */
  unusedEntries: 8,
  /**
   * A key is left alone for so long before its clock sheds what it has to spare. Nothing presses, and a disk that loses the end of its log does not reach back so
   * far: what it forgets, the others should still remember.
   */
  pruneAfterMs: 3_600_000,
  /**
   * So long all members must have been there before operations of clients count as settled: exchanges have come round by then, and what was kept for owners has been handed over. Memory for
   * operations that are: eight bytes for each that somebody went on from lately.
   */
  prunableAfterMs: 60_000,
  prunableBytes: 512 * KiB,
  /** Keys of one round of reaping, and bytes of them: one message, and one look at each key on every member. */
  gcKeys: 512,
  gcKeyBytes: 256 * KiB,
  /** A round of reaping that has not ended by then has failed. */
  gcRoundMs: 20_000,
  /** The longest wait for all members to say that what was sent to them has arrived. */
  gcFlushMs: 10_000,
  /** Tombstones known at a time, and what they may take in memory. Beyond it they are looked for on the disk when these have gone. */
  tombstones: 131_072,
  tombstoneBytes: 32 * MiB,
  /** Between two pages of the scan that finds tombstones of earlier starts: four megabytes a second at most. */
  tombstoneScanMs: 250,
  /** One page of rows for a backup: as one of a tree's scan. Pages asked for at a time. */
  backupPageRows: 1_024,
  backupPageBytes: MiB,
  backupPagesAtOnce: 32,
  /** Rows of a backup in one request: some pages, or one of the largest objects; requests at a time. */
  restoredRows: 4_096,
  restoredBytes: 16 * MiB,
  restoresAtOnce: 8,
  /**
   * Pages and rows of backups on their way to one other member because the request reached the wrong one: a quarter of the link's window, so that clients' requests find room. And
   * such requests under way to one member.
   */
  proxiedBytes: 4 * MiB,
  proxiedAtOnce: 16,
  /** Of one request, rows on their way to their owners at a time, and those begun in one piece: half a millisecond or two. */
  restoredRowsAtOnce: 256,
  restoredRowsInSlice: 128,
  /** Lines that wait for a reader of the log who stands still. Beyond it they are lost, so that nothing ever waits for the log. */
  outputChars: MiB,
  /** Acts that were refused, or are made of many requests, and are told apart within a minute of the audit log; half of them for those whom nobody knows. */
  auditKinds: 1_000,
  /** Lines that wait for the audit log's file while its disk stands still. */
  auditWaiting: 10_000,
  /** RocksDB closes in milliseconds, or a second where the disk is slow. After this it is taken for one that never does. */
  storageCloseMs: 30_000,
  /** So long after a node has come back, reads spare it first: it may lack what hints bring within seconds. */
  steadyMs: 10_000,
  /** Of memory for rows, where the engine has them all in memory as well. */
  storageCacheOfMemoryBytes: 128 * MiB,
} as const
