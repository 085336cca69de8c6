/** Machines that are reverted to a snapshot, and logs that lose their end, on whole simulated clusters. */
import test from 'ava'
import type { Hello } from '../../../../src/common/network/hello.js'
import { ABSENT, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import { isLiveRow } from '../../../../src/kernel/index.js'
import type { AtomicDone } from '../../../../src/node/1-base/api/requests.js'
import type { Durability } from '../../../../src/node/1-base/storage/index.js'
import { answerHello } from '../../../../src/node/3-cluster/identity/handshake.js'
import { RollbackCheck } from '../../../../src/node/3-cluster/identity/rollback-check.js'
import type { IdentityFacts } from '../../../../src/protocol/identity/handshake-cases.js'
import { adviceFor, NO_PROGRESS, type OtherCopy } from '../../../../src/protocol/identity/rollback.js'
import type { SimHost } from '../../../generated/sim/host.js'
import type { Prng } from '../../../generated/sim/prng.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

type Three = readonly [SimHost, SimHost, SimHost]

const GONE = Array.from({ length: 12 }, (_, at) => `gone-${at}`)
const KEPT = Array.from({ length: 12 }, (_, at) => `kept-${at}`)

/** Returns a function that kills the hosts and reverts them. */
function snapshot(hosts: readonly SimHost[]): () => void {
  const images = hosts.map(({ disk }) => disk.snapshot())
  return () => {
    for (const [at, host] of hosts.entries()) {
      host.crash(false)
      host.restore(images[at]!)
    }
  }
}

function collect(cluster: ScriptedCluster, isGone = (key: string) => key.includes('gone-')): void {
  const hasRow = ({ disk }: SimHost) => disk.keys().some((key) => key.startsWith('d') && isGone(key))
  cluster.until('collected', () => !cluster.hosts.some(hasRow))
}

/** Takes a snapshot of these hosts while the keys of GONE have values, then has those deleted and collected. */
function deletedSince(cluster: ScriptedCluster, hosts: readonly SimHost[]): () => void {
  const [n1] = cluster.hosts as Three
  for (const key of [...GONE, ...KEPT]) cluster.write(n1, 'put', key)
  cluster.wait(100)
  const revert = snapshot(hosts)
  for (const key of GONE) cluster.write(n1, 'delete', key)
  collect(cluster)
  return revert
}

function shown(cluster: ScriptedCluster, host: SimHost): string[] {
  return [...GONE, ...KEPT].filter((key) => cluster.has(host, key) !== false)
}

function atomic(cluster: ScriptedCluster, host: SimHost, operation: AtomicOperation) {
  const request = { bucket: BUCKET, key: Buffer.from('gone-token'), operation }
  const outcome = cluster.ask<AtomicDone>(host, (node, deadlineMs, done) =>
    node.atomic({ ...request, deadlineMs }, done),
  )
  return outcome.status === 'ok' ? outcome : { result: outcome.code }
}

const CREATE: AtomicOperation = {
  ...{ kind: 'put', expects: ABSENT, value: Buffer.from('x') },
  ...{ attributes: NO_ATTRIBUTES, ttlMs: 0, name: undefined },
}

for (const durability of ['fsync', 'os', 'buffered', 'memory'] as const) {
  test(`a reverted machine brings no deleted value back, though all have restarted (${durability})`, (t) => {
    const cluster = ScriptedCluster.formed(3, { durability })
    const [n1, n2, n3] = cluster.hosts as Three
    deletedSince(cluster, [n1])()
    for (const host of [n2, n3]) host.crash(true)
    cluster.start(cluster.hosts)
    cluster.until('set aside', () => cluster.setAside.length > 0)
    cluster.settle()
    t.deepEqual(cluster.setAside, ['n1'])
    t.deepEqual(shown(cluster, n1), KEPT)
  })
}

/** Three members are down. n1 is reverted and starts alone, and the new n4 asks it to join. */
function joiningThroughOldCopy() {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [n1, n2, n3, n4] = cluster.hosts as readonly [...Three, SimHost]
  deletedSince(cluster, [n1])()
  cluster.kill([n2, n3])
  cluster.start([n1, n4], [n1])
  cluster.wait(10_000)
  return { cluster, n1, n2, n3, n4 }
}

test('a reverted machine hands no deleted value to a new node', (t) => {
  const { cluster, n2, n3, n4 } = joiningThroughOldCopy()
  const waitsFor = n4.node!.health().reasons.join()
  cluster.start([n2, n3])
  cluster.until('set aside', () => cluster.setAside.length > 0)
  cluster.settle()
  t.deepEqual(shown(cluster, n4), KEPT)
  t.regex(waitsFor, /has reached no other member since its start/)
})

test('the last member admits a new node once the others are removed', (t) => {
  const { cluster, n1, n4 } = joiningThroughOldCopy()
  for (const member of ['n2', 'n3'])
    cluster.ask(n1, (node, deadlineMs, done) =>
      node.change({ kind: 'remove', member, force: true, deadlineMs }, done),
    )
  cluster.settle([n1, n4])
  t.true(KEPT.every((key) => cluster.has(n4, key) === true))
})

test('the last member admits a node whose place was reserved by force', (t) => {
  const { cluster, n1, n4 } = joiningThroughOldCopy()
  const change = { kind: 'replace', member: 'n2', by: 'n4', force: true } as const
  cluster.ask(n1, (node, deadlineMs, done) => node.change({ ...change, deadlineMs }, done))
  cluster.until('admitted', () => cluster.logged('identity-confirmed').includes('n4'))
  t.is(n4.node!.clusterId, n1.node!.clusterId)
})

test('a replace that is repeated says that the place is reserved already', (t) => {
  const cluster = ScriptedCluster.formed(3)
  cluster.kill(cluster.hosts.slice(1, 2))
  cluster.wait(5_000)
  const replace = (member: string, by: string) =>
    cluster.ask<{ message?: string }>(cluster.hosts[0]!, (node, deadlineMs, done) =>
      node.change({ kind: 'replace', member, by, force: true, deadlineMs }, done as never),
    ).message
  t.is(replace('n2', 'n9'), undefined)
  t.regex(replace('n2', 'n9')!, /^n9 has the place of n2 already/)
  t.regex(replace('n3', 'n9')!, /^A member named n9 already exists/)
})

test('the last member admits those that have lost their disks, and then a new node', (t) => {
  const { cluster, n1, n2, n3, n4 } = joiningThroughOldCopy()
  for (const { disk } of [n2, n3]) disk.wipe()
  cluster.start([n2, n3], [n1])
  cluster.settle()
  t.true(KEPT.every((key) => cluster.has(n4, key) === true))
})

const cutsPower = test.macro((t, durability: Durability) => {
  const cluster = ScriptedCluster.formed(3, { durability })
  const [n1] = cluster.hosts as Three
  // A start syncs the disk, so only what follows can be lost.
  cluster.kill([n1])
  cluster.start([n1])
  cluster.wait(1_000)
  cluster.settle()
  deletedSince(cluster, [])
  n1.crash(false)
  n1.disk.cutPower({ chance: () => true } as unknown as Prng)
  cluster.start([n1])
  cluster.settle()
  t.deepEqual(cluster.logged('old-copy-refused'), [])
  t.deepEqual(shown(cluster, n1), KEPT)
})

test('a power cut after tombstone GC is no revert, and brings nothing back (fsync)', cutsPower, 'fsync')
test('a power cut after tombstone GC is no revert, and brings nothing back (os)', cutsPower, 'os')
test('a power cut after tombstone GC is no revert, and brings nothing back (buffered)', cutsPower, 'buffered')
test('a power cut after tombstone GC is no revert, and brings nothing back (memory)', cutsPower, 'memory')

test('a first node without --join starts again after a power cut in its first second (os)', (t) => {
  const cluster = new ScriptedCluster(3, { durability: 'os' })
  const [n1, n2, n3] = cluster.hosts as Three
  cluster.start([n1], [])
  cluster.start([n2, n3], [n1])
  cluster.settle()
  cluster.write(n1, 'put', 'kept')
  n1.crash(false)
  t.true(n1.disk.cutPower({ chance: () => true } as unknown as Prng) > 0)
  cluster.start([n1], [])
  cluster.settle()
  t.deepEqual([cluster.ended, cluster.has(n1, 'kept')], [[], true])
})

test('a reverted machine whose member was removed learns of it and ends, and brings nothing back', (t) => {
  const cluster = ScriptedCluster.formed(4)
  const [n1, n2] = cluster.hosts as Three
  const others = cluster.hosts.slice(1)
  deletedSince(cluster, [n1])()
  cluster.wait(5_000)
  t.like(
    cluster.ask(n2, (node, deadlineMs, done) =>
      node.change({ kind: 'remove', member: 'n1', deadlineMs }, done),
    ),
    { status: 'ok' },
  )
  cluster.settle(others)
  cluster.start([n1])
  cluster.until('ended', () => cluster.ended.length > 0)
  t.like(cluster.ended, [{ kind: 'removed' }])
  cluster.settle(others)
  t.deepEqual(shown(cluster, n2), KEPT)
})

test('hints whose index is lost with a damaged table are still handed off', (t) => {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 600_000 })
  const [n1, , n3] = cluster.hosts as Three
  const stored = (kind: string) => n1.disk.keys().filter((key) => key.startsWith(kind))
  n3.crash(false)
  cluster.wait(3_000)
  for (const key of KEPT) cluster.write(n1, 'put', key, 2)
  cluster.wait(1_000)
  n1.crash(false)
  t.true(stored('f').length > 0)
  n1.disk.damageTable(stored('h'))
  cluster.start([n1, n3])
  cluster.until('repaired', () => cluster.logged('storage-mended').length > 0)
  cluster.until('handed off', () => stored('f').length === 0)
  t.deepEqual(stored('h'), [])
})

test('a crash costs no refill', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1] = cluster.hosts as Three
  deletedSince(cluster, [])
  cluster.wait(2_000)
  n1.crash(true)
  cluster.start([n1])
  cluster.settle()
  t.deepEqual(cluster.logged('rebuilding'), [])
})

test('a member that was away during a refill causes no second one', (t) => {
  const cluster = ScriptedCluster.formed(4)
  const [n1, n2, n3, n4] = cluster.hosts as [SimHost, ...Three]
  for (let round = 0; round < 10; round++) for (const key of KEPT) cluster.write(n1, 'put', key)
  cluster.wait(3_000)
  cluster.kill([n1, n2])
  n1.disk.wipe()
  cluster.start([n1], [n3, n4])
  cluster.wait(3_000)
  cluster.kill([n1])
  cluster.start([n1, n2])
  cluster.settle()
  t.is(cluster.linesOf('rebuilding').length, 1, 'only the start with an empty directory')
})

test('a used one-time token stays used', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2] = cluster.hosts as Three
  const created = atomic(cluster, n2, CREATE)
  const use = {
    kind: 'delete',
    expects: 'version' in created ? created.version : 0,
    name: undefined,
  } as const
  cluster.wait(100)
  const revert = snapshot([n1])
  t.is(atomic(cluster, n2, use).result, 'written')
  collect(cluster)
  revert()
  cluster.start([n1])
  cluster.wait(1_000)
  cluster.settle()
  t.is(atomic(cluster, n1, use).result, 'refused')
})

test('a reverted machine that has forgotten a vote is refilled in place before it votes again', (t) => {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 600_000 })
  const [n1, n2, n3] = cluster.hosts as Three
  atomic(cluster, n2, { kind: 'delete', expects: ABSENT, name: undefined })
  cluster.wait(1_000)
  const revert = snapshot([n1])
  cluster.cut([n2], [n3])
  cluster.write(n1, 'put', 'kept', 2)
  cluster.wait(3_000)
  n3.crash(false)
  t.is(atomic(cluster, n2, CREATE).result, 'written')
  revert()
  cluster.start([n1, n3])
  cluster.cut([n1], [n2])
  cluster.wait(5_000)
  t.not(atomic(cluster, n3, CREATE).result, 'written')
  cluster.cut([n1, n3], [n2], false)
  cluster.settle()
  t.is(atomic(cluster, n3, CREATE).result, 'refused')
  t.deepEqual([cluster.logged('rebuilding'), cluster.setAside], [['n1'], []])
})

test('a log that loses its end after tombstone GC brings no deleted value back', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2] = cluster.hosts as Three
  deletedSince(cluster, [])
  n1.crash(false)
  const hasValue = () =>
    n1.disk.keys().some((key) => key.startsWith('d') && key.includes('gone-') && isLiveRow(n1.disk.get(key)!))
  const oneBatch = { chance: () => false, whole: () => 1 } as unknown as Prng
  while (!hasValue())
    if (n1.disk.loseTail(oneBatch, Number.POSITIVE_INFINITY) === 0) return t.fail('no value is left')
  cluster.start([n1])
  cluster.wait(1_000)
  cluster.settle()
  t.deepEqual(cluster.setAside, ['n1'])
  t.deepEqual(shown(cluster, n2), KEPT)
})

test('a damaged record of progress hides no revert in a cluster that has collected nothing', (t) => {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 600_000 })
  const [n1, n2, n3] = cluster.hosts as Three
  const revert = snapshot([n1])
  cluster.filter(({ type }, _, to) => type === 'replicaWrite' && to === n3)
  cluster.write(n1, 'put', 'kept', 2)
  cluster.wait(3_000)
  revert()
  cluster.cut([n1], [n2, n3])
  cluster.start([n1])
  cluster.wait(3_000)
  for (let at = 0; at < 40; at++) cluster.write(n1, 'put', `alone-${at}`, 'one')
  n1.crash(false)
  n1.disk.damaged.set('sprogress', 'checksum')
  cluster.cut([n2], [n3])
  cluster.cut([n1], [n3], false)
  cluster.start([n1])
  cluster.wait(3_000)
  t.not(cluster.has(n3, 'kept', 'quorum'), false)
  t.deepEqual(cluster.logged('rebuilding'), ['n1'])
})

test('restarts while it is cut off do not hide an old copy', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  deletedSince(cluster, [n1])()
  cluster.cut([n1], [n2, n3])
  for (let starts = 0; starts < 3; starts++) {
    cluster.kill([n1])
    cluster.start([n1])
    cluster.wait(3_000)
    for (let at = 0; at < 40; at++) cluster.write(n1, 'put', `alone-${at}`, 'one')
  }
  t.is(cluster.has(n1, GONE[0]!, 'quorum'), 'QUORUM_UNMET')
  cluster.cut([n1], [n2, n3], false)
  cluster.until('set aside', () => cluster.setAside.length > 0)
  cluster.settle()
  t.deepEqual(shown(cluster, n1), KEPT)
})

test('a member that joined after the last round refuses the old copy too', (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [n1, n2, n3] = cluster.hosts as Three
  const n4 = cluster.hosts[3]!
  deletedSince(cluster, [n1])()
  cluster.start([n4], [n2])
  cluster.until('joined', () => n4.state === 'up')
  cluster.cut([n1], [n2, n3])
  cluster.start([n1])
  cluster.until('refused', () => cluster.logged('old-copy-refused').length > 0)
  t.deepEqual(cluster.logged('old-copy-refused'), ['n4'])
})

test('an old copy waits, unready, while the other owners of a partition are down', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 2 })
  const [n1, n2, n3] = cluster.hosts as Three
  deletedSince(cluster, [n1])()
  cluster.kill([n3])
  cluster.start([n1])
  cluster.wait(20_000)
  t.deepEqual(cluster.setAside, [])
  t.regex(n1.node!.health().reasons.join(), /^n2 says that this data directory is an old copy/)
  cluster.start([n3])
  cluster.until('set aside', () => cluster.setAside.length > 0)
  cluster.settle()
  t.deepEqual(shown(cluster, n2), KEPT)
})

test('an old copy that is the last copy is kept, and says so', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 1 })
  const [n1, n2] = cluster.hosts as Three
  deletedSince(cluster, [n1])()
  cluster.start([n1])
  cluster.until('kept', () => cluster.logged('old-copy-kept').length > 0)
  cluster.settle()
  cluster.wait(15_000)
  t.deepEqual(cluster.setAside, [])
  t.true(KEPT.every((key) => cluster.has(n2, key) === true))
  t.regex(n1.node!.health().warnings.join(), /last copy of some partitions, so it is kept/)
})

test('two of three reverted machines are refilled from the third', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2] = cluster.hosts as Three
  deletedSince(cluster, [n1, n2])()
  cluster.start([n1, n2])
  cluster.until('set aside', () => cluster.setAside.length === 2)
  cluster.settle()
  t.deepEqual(shown(cluster, n1), KEPT)
})

test('a reverted majority that has served without the rest keeps its writes', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  deletedSince(cluster, [n1, n2])()
  cluster.kill([n3])
  cluster.start([n1, n2])
  cluster.wait(5_000)
  cluster.write(n1, 'put', 'later', 'quorum')
  cluster.start([n3])
  cluster.until('kept', () => cluster.logged('old-copy-kept').length === 2)
  cluster.wait(15_000)
  cluster.settle()
  t.deepEqual([cluster.setAside, cluster.has(n3, 'later')], [[], true])
})

test('a cluster whose machines are all reverted together serves its earlier state', (t) => {
  const cluster = ScriptedCluster.formed(3)
  deletedSince(cluster, cluster.hosts)()
  cluster.start(cluster.hosts)
  cluster.settle()
  t.deepEqual(cluster.logged('old-copy-refused'), [])
  t.deepEqual(shown(cluster, cluster.hosts[0]!), [...GONE, ...KEPT])
})

test('a staging copy that calls with later marks does not stop a member', (t) => {
  const member = { id: 'b'.repeat(32), peerAddress: 'n2:7500' }
  const birth = { clusterId: 'c'.repeat(32), n: 3, partitions: 8, bornMs: 1 }
  const [own, later] = [NO_PROGRESS, { ...NO_PROGRESS, rounds: 1 }]
  const doubtAfter = (peerAddress: string, isDialled: boolean) => {
    const check = new RollbackCheck({
      clock: { monotonicMs: () => 0 },
      membership: { state: { birth, changes: [], facts: [member] } },
      book: { mark: own, heardOf: () => own, isNewLoss: () => false },
      hasMajority: () => false,
      started: { forgotOthers: true },
    } as unknown as ConstructorParameters<typeof RollbackCheck>[0])
    const marks = { mark: later, heard: later, advice: 'set-aside' }
    const hello = { nodeId: member.id, name: 'n2', peerAddress, marks } as unknown as Hello
    const facts = { isDialled, isMember: true, here: {} } as IdentityFacts
    const identity = { establish() {}, factsAbout: () => facts, perform() {} }
    t.false(answerHello({ identity, rollback: check }, hello, isDialled).links)
    return check.doubt
  }
  t.is(doubtAfter('staging2:7500', false), undefined)
  t.regex(doubtAfter('n2:7500', false)!, /n2 says that this data directory is an old copy/)
  t.regex(doubtAfter('moved2:7500', true)!, /old copy/)
})

test('an old copy is set aside only if each of its partitions has a sound copy elsewhere', (t) => {
  const owners = [
    ['old', 'a', 'b'],
    ['old', 'b', 'c'],
    ['c', 'd', 'e'],
  ]
  const advice = (copies: Record<string, OtherCopy>) =>
    adviceFor('old', { owners, holders: owners }, (owner) => copies[owner] ?? 'none')
  t.is(advice({ b: 'sound' }), 'set-aside')
  t.is(advice({ a: 'sound', c: 'unknown' }), 'wait')
  t.is(advice({ a: 'unknown' }), 'keep')
})
