/** Generators for every type of peer message. */
import * as fc from 'fast-check'
import { ABSENT, ANY } from '../../../src/common/values/atomic-operation.js'
import { FITNESS, SYMPTOMS } from '../../../src/wire/health.js'
import { type Message, ReplicaStatus } from '../../../src/wire/messages.js'
import { objectOf } from './objects.js'

/** Plain objects, as the decoder makes them. */
const record = <R>(fields: { [K in keyof R]: fc.Arbitrary<R[K]> }) =>
  fc.record(fields, { noNullPrototype: true })
export const bytes = (maxLength: number, minLength = 0) =>
  fc.uint8Array({ minLength, maxLength }).map((b) => Buffer.from(b))
const u32 = fc.nat(0xffff_ffff)
const ring = record({ high: u32, low: u32 })
const status = fc.integer({ min: 0, max: 9 }) as fc.Arbitrary<0 | 1 | 2 | 3>
const text = fc.string({ maxLength: 40, unit: 'grapheme' }).filter((s) => Buffer.byteLength(s) <= 1024)
const shortText = fc.string({ maxLength: 40 })
const rowKey = fc
  .tuple(bytes(2, 2), bytes(20, 1), bytes(60, 1))
  .map(([hash, bucket, key]) => Buffer.concat([hash, Buffer.from([bucket.length]), bucket, key]))
const expiryMs = fc.integer({ min: 1, max: 2 ** 48 - 1 })
const nodes = fc.nat(4).chain((count) => bytes(16 * count, 16 * count))
const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const position = record({ log: u48, seq: u48 })
const range = fc
  .boolean()
  .chain((exact) =>
    record({ bucket: bytes(20, 1), prefix: bytes(50, exact ? 1 : 0), exact: fc.constant(exact) }),
  )
export const NOTHING = Buffer.alloc(0)

const failure = record({
  status: fc.constant('error' as const),
  begun: fc.boolean(),
  code: shortText,
  message: text,
  numbers: fc.array(fc.tuple(shortText, fc.double({ noNaN: true })), { maxLength: 5 }),
})
const read = record({
  status: fc.constant('ok' as const),
  known: fc.boolean(),
  fastest: shortText,
  object: bytes(100),
})
const written = record({
  status: fc.constant('ok' as const),
  known: fc.boolean(),
  fastest: shortText,
  object: bytes(100),
  context: bytes(50),
})

const is = <const T>(value: T) => fc.constant(value)
const version = fc.maxSafeNat()
const condition = { expects: version, name: fc.option(bytes(64, 1), { nil: undefined }) }
const lease = fc.stringMatching(/^[!-~]{1,64}$/)
const claim = { lease, attempt: lease, label: shortText, ttlMs: fc.integer({ min: 1 }) }
const holder = { transaction: bytes(16, 16), attempt: version }
const atomicOperation = fc.oneof(
  record({
    kind: is('put'),
    ...condition,
    ttlMs: u32,
    isRecord: is(true),
    attributes: bytes(0),
    value: bytes(60),
  }),
  record({
    kind: is('hold'),
    ...holder,
    writes: fc.boolean(),
    reads: fc.boolean(),
    waits: fc.boolean(),
    expects: fc.oneof(is(ANY), version),
  }),
  record({
    kind: is('release'),
    ...holder,
    stamp: version,
    write: fc.option(record({ expiryMs: u32, attributes: bytes(20), value: bytes(60) }), { nil: undefined }),
  }),
  record({ kind: is('get') }),
  record({ kind: is('put'), ...condition, ttlMs: u32, attributes: bytes(20), value: bytes(60) }),
  record({ kind: is('delete'), ...condition }),
  record({
    kind: is('put'),
    ...condition,
    ttlMs: is(0),
    expiryMs: fc.integer({ min: 1 }),
    attributes: bytes(20),
    value: bytes(60),
  }),
  record({
    kind: is('put'),
    ...condition,
    expects: is(ANY),
    ttlMs: u32,
    attributes: bytes(20),
    value: bytes(60),
  }),
  record({
    kind: is('put'),
    expects: is(ABSENT),
    name: is(Buffer.from('retry~')),
    ttlMs: u32,
    retry: record({ ageMs: fc.maxSafeNat(), firstSentMs: u48 }),
    attributes: bytes(20),
    value: bytes(60),
  }),
  record({ kind: is('delete'), ...condition, expects: is(ANY) }),
  record({ kind: is('delete'), ...condition, expects: is(ANY), takes: is(true) }),
  record({ kind: is('lock'), step: is('acquire'), queues: fc.boolean(), ...claim }),
  record({ kind: is('lock'), step: is('renew'), lease, ttlMs: u32 }),
  record({
    kind: is('lock'),
    step: is('release'),
    lease,
    attempt: fc.option(lease, { nil: undefined }),
    heir: fc.option(record(claim), { nil: undefined }),
  }),
  record({ kind: is('increment'), by: fc.maxSafeInteger(), ttlMs: u32 }),
)
const present = record({ version, expiryMs: u48, attributes: bytes(20), value: bytes(60) })
const current = fc.option(present, { nil: undefined })
const ok = is('ok')
const atomicResult = fc.oneof(
  record({ status: ok, result: is('held'), stamp: version, current }),
  record({ status: ok, result: is('released') }),
  record({
    status: ok,
    result: is('blocked'),
    hold: record({ ...holder, stamp: version, writes: fc.boolean() }),
  }),
  record({ status: ok, result: is('read'), asOf: version, current }),
  record({ status: ok, result: is('refused'), forgotten: fc.boolean(), current }),
  record({ status: ok, result: is('written'), version, expiryMs: u48 }),
  record({ status: ok, result: is('stepped'), asOf: version, current }),
  record({ status: ok, result: is('taken'), version, removed: present }),
  record({ status: ok, result: is('counted'), version, expiryMs: u48, count: fc.maxSafeInteger() }),
  record({ status: ok, result: is('uncountable'), why: fc.constantFrom('no-integer', 'overflow') }),
)

const newcomer = {
  nodeId: shortText,
  name: text,
  address: text,
  peerAddress: text,
  zone: text,
  weight: fc.double({ noNaN: true }),
  boot: fc.maxSafeNat(),
  incarnation: shortText,
}

function of<const T extends string, R>(type: T, rest: { [K in keyof R]: fc.Arbitrary<R[K]> }) {
  return record({ type: fc.constant(type), id: u32, ...rest })
}

const ofKey = {
  key: bytes(60, 1),
  live: fc.boolean(),
  conflict: fc.boolean(),
  digest: fc.oneof(bytes(16, 16), fc.constant(NOTHING)),
}
const pageDigest = fc.option(bytes(16, 16), { nil: undefined })
const omitsEnded = fc.option(fc.boolean(), { nil: undefined })
const leftMs = fc.option(u32, { nil: undefined })
const keyState = fc.oneof(record(ofKey), record({ ...ofKey, object: bytes(100) }))

const failing = fc.option(fc.record({ self: fc.boolean(), you: fc.boolean() }, { noNullPrototype: true }), {
  nil: undefined,
})

export const message = fc.oneof(
  of('replicaWrite', {
    leftMs: u32,
    ring,
    rowKey,
    object: bytes(200),
    durable: fc.boolean(),
    spare: fc.constant(false),
  }),
  of('replicaWrite', {
    leftMs: u32,
    ring,
    rowKey,
    object: bytes(200),
    durable: fc.constant(false),
    spare: fc.constant(true),
  }),
  of('replicaWrite', {
    leftMs: u32,
    ring,
    rowKey,
    object: bytes(200),
    durable: fc.boolean(),
    spare: fc.constant(false),
    ballot: fc.maxSafeNat(),
  }),
  of('replicaRead', {
    leftMs: u32,
    ring,
    rowKey,
    digest: fc.oneof(bytes(16, 16), fc.constant(NOTHING)),
    ballot: fc.maxSafeNat(),
  }),
  of('replicaHurry', {}),
  of('replicaWritten', { status, state: bytes(50) }),
  of('replicaRead', { leftMs: u32, ring, rowKey, digest: fc.oneof(bytes(16, 16), fc.constant(NOTHING)) }),
  of('replicaRow', {
    status: fc.constant(0 as const),
    incomplete: fc.boolean(),
    object: bytes(200),
    state: fc.constant(NOTHING),
  }),
  of('replicaRow', {
    status: fc.constant(4 as const),
    incomplete: fc.boolean(),
    object: fc.constant(NOTHING),
    state: bytes(200),
  }),
  of('forwardRead', { leftMs: u32, r: fc.nat(255), strict: fc.boolean(), rowKey }),
  of('forwardReadDone', { outcome: fc.oneof(failure, read) }),
  of('forwardWrite', {
    leftMs: u32,
    w: fc.nat(255),
    kind: fc.constantFrom('put', 'delete'),
    blind: fc.boolean(),
    returnObject: fc.boolean(),
    strict: fc.boolean(),
    wallMs: fc.maxSafeNat(),
    rowKey,
    operation: bytes(64),
    context: bytes(50),
    attributes: bytes(50),
    value: bytes(200),
  }).chain((write) =>
    fc
      .oneof(
        fc.constant({}),
        fc.constant({ kind: 'replace', blind: true }),
        record({ expiryMs }),
        record({ expiryMs, kind: fc.constant('touch') }),
        record({ expiryMs, kind: fc.constant('change') }),
        record({ content: u32 }),
        fc.constant({ blind: false, isOrdered: true, isRelayed: true }),
        fc.constant({ kind: 'put', blind: false, isOrdered: true, isRepeat: true }),
      )
      .chain((more) =>
        fc
          .oneof(fc.constant({}), fc.constant({ isWire20: true }), record({ content: u32, ageMs: u32 }))
          .map((layout) => ({ ...write, ...more, ...layout })),
      ),
  ),
  of('forwardWriteDone', { outcome: fc.oneof(failure, written) }),
  of('partitionRead', { ring, maxRows: u32, maxBytes: u32, end: u32, from: bytes(50) }),
  of('rangeRows', {
    status,
    incomplete: fc.boolean(),
    next: bytes(50),
    rows: fc.array(record({ rowKey, object: bytes(60) }), { maxLength: 5 }),
  }),
  of('rangeRows', {
    status,
    incomplete: fc.constant(true),
    copies: fc.uint8Array({ max: 2, maxLength: 20 }).map((copies) => Buffer.from(copies)),
    next: bytes(50),
    rows: fc.array(record({ rowKey, object: bytes(60) }), { maxLength: 2 }),
  }),
  of('replicaRow', {
    status: fc.constant(ReplicaStatus.unknown),
    incomplete: fc.boolean(),
    damaged: fc.constant(true as const),
    object: fc.constant(NOTHING),
    state: fc.constant(NOTHING),
  }),
  of('listKeys', {
    leftMs: u32,
    digest: pageDigest,
    omitsEnded,
    ring,
    limit: u32,
    bucket: bytes(255),
    prefix: bytes(100),
    after: bytes(100),
  }),
  of('keyPage', {
    status,
    incomplete: fc.boolean(),
    done: fc.boolean(),
    state: bytes(40),
    keys: fc.array(keyState, { maxLength: 5 }),
  }),
  of('listRange', {
    leftMs: u32,
    digest: pageDigest,
    omitsEnded,
    ...{ ring, limit: u32, bucket: bytes(255), prefix: bytes(100), after: bytes(100) },
    ...{ start: bytes(100), end: bytes(100), reverse: fc.boolean(), valueBytes: u32 },
    skipped: fc.array(
      bytes(16, 16).map((id) => Buffer.from(id).toString('hex')),
      { maxLength: 3 },
    ),
  }),
  of('listIndex', {
    leftMs: u32,
    digest: pageDigest,
    omitsEnded: fc.boolean(),
    spans: fc.option(fc.array(fc.record({ prefix: bytes(9), start: bytes(9), end: bytes(9) })), {
      nil: undefined,
    }),
    ...{ ring, limit: u32, bucket: bytes(255), prefix: bytes(1_500), after: bytes(100), field: shortText },
    ...{
      start: bytes(100),
      end: bytes(100),
      reverse: fc.boolean(),
      valueBytes: u32,
      skipped: fc.constant([]),
    },
  }),
  of('keyPage', {
    ...{ status, incomplete: fc.boolean(), done: fc.boolean(), state: bytes(40), keys: fc.constant([]) },
    index: fc.constantFrom('unknown' as const, 'building' as const),
  }),
  of('keyPage', {
    ...{ status, incomplete: fc.boolean(), done: fc.boolean(), state: bytes(40), keys: fc.constant([]) },
    isSame: fc.constant(true as const),
  }),
  of('indexesKnown', { register: bytes(200) }),
  of('listFirstKeys', { leftMs, ring, limit: u32, from: bytes(100), to: bytes(100) }),
  of('firstKeys', {
    incomplete: fc.boolean(),
    buckets: fc.array(record({ bucket: bytes(60, 1), first: keyState }), { maxLength: 5 }),
  }),
  of('ping', {}),
  of('pong', {}),
  of('forwardOffer', {}),
  of('forwardAccept', {}),
  of('hintedWrite', { leftMs: u32, ring, target: shortText, rowKey, object: bytes(200) }),
  of('gossipDigest', { digest: bytes(16, 16) }),
  of('gossipState', { final: fc.boolean(), state: bytes(200) }),
  of('joinRequest', { ...newcomer, place: fc.constant(undefined) }),
  of('joinRequest', { ...newcomer, place: record({ of: text, weight: fc.boolean(), zone: fc.boolean() }) }),
  of('joinAnswer', {
    verdict: fc.constantFrom('accepted' as const, 'later' as const, 'refused' as const),
    reason: text,
    nodeId: shortText,
    bootBase: fc.maxSafeNat(),
    state: bytes(100),
  }),
  of('joinPrepare', { nodeId: shortText, ring }),
  of('joinPrepared', {
    verdict: fc.constantFrom('ready' as const, 'busy' as const, 'data' as const, 'stale' as const),
    state: bytes(50),
  }),
  of('joinAbort', { nodeId: shortText }),
  of('gossipSummary', { summary: bytes(200) }),
  of('gossipNews', { summary: bytes(200), news: bytes(200) }),
  of('tokensDigest', { digest: bytes(16, 16) }),
  of('tokensUsed', {
    uses: fc.array(
      fc.record({ id: fc.string({ maxLength: 16 }), atMs: fc.maxSafeNat() }, { noNullPrototype: true }),
    ),
  }),
  of('tokensProposed', { tokens: bytes(200) }),
  of('tokensKnown', { asks: fc.boolean(), tokens: bytes(200) }),
  of('progressMade', { progress: fc.record({ since: u32, rounds: u32, boot: u32, commit: u32 }) }),
  of('saveAsk', {}),
  of('saveDone', {}),
  of('progressKnown', { record: bytes(200) }),
  of('lossesKnown', { losses: bytes(200) }),
  of('onlyCrashed', { isSo: fc.boolean() }),
  of('largePartitions', {
    partitions: fc.nat(),
    sizes: fc.array(
      fc
        .tuple(fc.nat(), fc.nat(), fc.maxSafeNat())
        .map(([partition, rows, bytes]) => ({ partition, rows, bytes })),
    ),
  }),
  of('groupsAsk', { state: bytes(200) }),
  of('groupsAnswer', { stage: fc.nat(3), state: bytes(200) }),
  of('registerKnown', { register: bytes(200) }),
  of('diskLossesKnown', { losses: bytes(200) }),
  of('birth', {
    word: fc.constantFrom('ask' as const, 'yes' as const, 'no' as const, 'withdrawn' as const),
    place: fc.nat(0xffff),
    reason: text,
  }),
  of('treeRoots', { ring, chunk: u32, digest: bytes(16, 16) }),
  of('treeRootsFound', { status, incomplete: fc.boolean(), roots: nodes }),
  of('treeNodes', {
    ring,
    places: fc.array(record({ partition: fc.nat(0xffff), level: fc.nat(255), node: u32 }), { maxLength: 5 }),
  }),
  of('treeNodesFound', { status, incomplete: fc.boolean(), nodes }),
  of('segmentKeys', { ring, from: bytes(50), segments: fc.array(u32, { maxLength: 5 }) }),
  of('segmentKeysFound', {
    status,
    incomplete: fc.boolean(),
    next: bytes(50),
    keys: fc.array(record({ rowKey, digest: bytes(16, 16) }), { maxLength: 5 }),
  }),
  of('segmentRows', { ring, keys: fc.array(record({ rowKey, metadata: bytes(50) }), { maxLength: 5 }) }),
  of('segmentRowsFound', {
    status,
    incomplete: fc.boolean(),
    rows: fc.array(record({ wants: fc.boolean(), object: bytes(60) }), { maxLength: 5 }),
  }),
  of('gcAsk', {
    state: bytes(16, 16),
    keys: fc.array(record({ rowKey, digest: bytes(16, 16) }), { maxLength: 5 }),
  }),
  of('expiryAsk', {
    state: bytes(16, 16),
    keys: fc.array(
      fc.oneof(
        record({ rowKey, digest: bytes(16, 16) }),
        record({ rowKey, digest: bytes(16, 16), skipsHistory: fc.constant(true) }),
        record({ rowKey, digest: bytes(16, 16), expiry: record({ expiryMs, newest: fc.boolean() }) }),
      ),
      { maxLength: 5 },
    ),
  }),
  of('removalAsk', {
    state: bytes(16, 16),
    without: fc.array(
      bytes(16, 16).map((id) => id.toString('hex')),
      { maxLength: 3 },
    ),
    keys: fc.array(
      record({
        rowKey,
        digest: bytes(16, 16),
        expiry: record({ expiryMs, newest: fc.boolean() }),
        removal: record({
          left: fc.constantFrom(NOTHING, Buffer.from(objectOf('x'))),
          versions: fc.array(record({ dot: record({ actor: bytes(14, 14), counter: u48 }), expiryMs }), {
            maxLength: 3,
          }),
        }),
      }),
      { maxLength: 5 },
    ),
  }),
  of('gcAnswer', { status, clean: bytes(10) }),
  of('gcAgree', { clean: bytes(10) }),
  of('gcDrop', { clean: bytes(10) }),
  of('gcDropped', { status, clean: bytes(10) }),
  of('gcFlush', {}),
  of('gcFlushed', {}),
  of('proxyRequest', {
    leftMs: u32,
    request: fc.oneof(
      record({ kind: fc.constantFrom('view' as const, 'activity' as const) }),
      record({
        kind: fc.constant('space' as const),
        wants: fc.constantFrom('report' as const, 'compaction' as const, 'cancellation' as const),
        asker: fc.string(),
        counters: fc.array(record({ id: fc.string(), places: u32 })),
      }),
      record({
        kind: fc.constantFrom('rows' as const, 'digests' as const, 'kept' as const),
        from: bytes(50),
        to: bytes(50),
      }),
      record({
        kind: fc.constant('restore' as const),
        history: fc.string({ maxLength: 16, unit: 'binary-ascii' }),
        rounds: fc.maxSafeNat(),
        reaped: fc.constantFrom('hold' as const, 'allow' as const, 'count' as const),
        rows: bytes(200),
      }),
    ),
  }),
  of('proxyAnswer', {
    number: u32,
    outcome: fc.oneof(failure, record({ status: fc.constant('ok' as const), body: bytes(200) })),
  }),
  of('proxyAck', {}),
  of('watchSubscribe', { range }),
  of('watchCancel', {}),
  of('watchDropped', {}),
  of('watchChanges', {
    number: fc.maxSafeNat(),
    upTo: position,
    incomplete: fc.boolean(),
    notices: fc.array(
      record({ rowKey, kind: fc.constantFrom('object', 'digest', 'expired'), bytes: bytes(50) }),
      { maxLength: 5 },
    ),
  }),
  of('watchReplay', { range, from: position }),
  of('watchReplayed', {
    isLost: fc.boolean(),
    upTo: position,
    keys: fc.array(record({ seq: u48, rowKey }), { maxLength: 5 }),
  }),
  of('watchScan', { ring, range, after: bytes(50), maxBytes: u32 }),
  of('atomicAsk', {
    step: u32,
    electorate: ring,
    phase: fc.constantFrom('read', 'prepare', 'accept'),
    ballot: fc.maxSafeNat(),
    known: fc.maxSafeNat(),
    addsValue: fc.boolean(),
    rowKey,
    object: bytes(60),
  }),
  of('atomicVote', {
    step: u32,
    status,
    promised: fc.maxSafeNat(),
    accepted: fc.maxSafeNat(),
    floor: fc.maxSafeNat(),
    hasState: fc.boolean(),
    object: bytes(60),
  }),
  of('forwardAtomic', { leftMs: u32, rowKey, operation: atomicOperation }),
  of('forwardAtomic', {
    leftMs: u32,
    rowKey,
    operation: atomicOperation,
    ticket: fc.record(
      {
        node: fc.maxSafeNat(),
        number: fc.maxSafeNat(),
        oldestOpen: fc.maxSafeNat(),
        sentMs: fc.maxSafeNat(),
      },
      { noNullPrototype: true },
    ),
  }),
  of('forwardAtomicDone', { outcome: fc.oneof(failure, atomicResult) }),
  of('adoptionAsk', {}),
  of('neverVotes', {}),
  of('standing', { hasHints: fc.boolean(), reason: fc.string({ maxLength: 40 }) }),
  of('messagePart', {
    total: fc.nat(),
    offset: fc.nat(),
    bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  }),
  of('jobReport', {
    roomBytes: fc.maxSafeNat(),
    stalls: fc.subarray([
      { job: 'move', member: 'a'.repeat(32), reason: 'no-room' },
      { job: 'cleanup', member: 'b'.repeat(32), reason: 'silent' },
    ] as const satisfies unknown[]),
  }),
  of('refillProgress', {
    done: fc.double({ min: 0, max: 1, noNaN: true }),
    bytesPerSecond: fc.maxSafeNat(),
    isCopying: fc.boolean(),
    secondsLeft: fc.option(fc.maxSafeNat(), { nil: undefined }),
  }),
  ...(['timeAsk', 'timeAnswer'] as const).map((type) =>
    of(type, {
      hostMs: fc.maxSafeNat(),
      clusterMs: fc.maxSafeNat(),
      basis: fc.constantFrom('unknown', 'carried', 'agreed'),
      hasStepped: fc.boolean(),
      ...(type === 'timeAnswer' && { pausedMs: fc.option(fc.maxSafeNat(), { nil: undefined }) }),
    }),
  ),
  of('fitnessReport', {
    fitness: fc.constantFrom(...FITNESS),
    symptoms: fc.subarray([...SYMPTOMS]),
    unfit: fc.array(fc.stringMatching(/^[0-9a-f]{32}$/)),
  }),
  of('healthAsk', { isSick: fc.boolean(), findsYouSick: fc.boolean(), failing }),
  of('healthAnswer', {
    isSick: fc.boolean(),
    findsYouSick: fc.boolean(),
    readMs: fc.nat(),
    writeMs: fc.nat(),
    refuses: fc.boolean(),
    failing,
  }),
  of('adoptionAnswer', { boot: fc.maxSafeNat(), revision: fc.maxSafeNat(), floor: fc.maxSafeNat() }),
  of('watchGap', { ring, member: fc.string({ maxLength: 32 }) }),
  of('watchGapAnswer', {
    status,
    head: position,
    comparedAgoMs: fc.option(fc.nat(), { nil: undefined }),
    logs: fc.array(position, { maxLength: 5 }),
  }),
  of('watchRows', {
    status,
    incomplete: fc.boolean(),
    last: bytes(50),
    rows: fc.array(record({ rowKey, object: bytes(60) }), { maxLength: 5 }),
    state: bytes(50),
  }),
) as fc.Arbitrary<Message>
