/** One disk that goes back or loses rows, in whole clusters. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Changed, Repaired } from '../../../../src/node/1-base/api/administration.js'
import { OWN_RECORDS, type OwnRecord } from '../../../../src/node/1-base/records.js'
import { SimEngine } from '../../../generated/sim/engine.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { Prng } from '../../../generated/sim/prng.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { keysOf, ScriptedBucket } from '../groups/grouped-cluster.js'

const rowsOn = ({ disk }: SimHost) => disk.keys().filter((key) => key.startsWith('d'))
const lossesAt = ({ node }: SimHost) => node!.cluster().condition!.losses!.map(({ cause }) => cause)

function stop(cluster: ScriptedCluster, host: SimHost): void {
  host.stop(() => {})
  cluster.until('stopped', () => host.state === 'off')
}

test('quorum reads outvote a replica whose rows went back while its records and trees did not', (t) => {
  for (let seed = 0; seed < 6; seed++) {
    const prng = new Prng(`rows go back ${seed}`)
    const cluster = ScriptedCluster.formed(3, { steadyMs: 0, gcAfterMs: 3_600_000 })
    const [victim, orders, keys] = [cluster.hosts[seed % 3]!, new ScriptedBucket(cluster), keysOf('ann/')]
    const write = (kind: 'put' | 'delete', key: string) => {
      for (const bucket of [BUCKET, orders.bucket]) cluster.write(victim, kind, key, 'all', { bucket })
    }
    for (const key of keys) if (prng.chance(0.7)) write('put', key)
    const older = victim.disk.snapshot()
    const live = keys.filter(() => prng.chance(0.5))
    for (const key of keys) write(live.includes(key) ? 'put' : 'delete', key)
    if (seed % 2 === 0) stop(cluster, victim)
    victim.disk.revertRows(older)
    if (seed % 2 === 0) cluster.start([victim])
    cluster.wait(5_000)
    t.is(new Set(cluster.hosts.map(({ node }) => node!.treeRoots().join())).size, 1)
    for (const host of [victim, ...cluster.hosts]) {
      t.deepEqual(orders.list(host, 'ann/', { values: true }), live)
      t.deepEqual(
        keys.filter((key) => cluster.has(host, key, 'quorum')),
        live,
      )
    }
  }
})

test('a database that goes back under a running node is noticed, with or without a write', (t) => {
  for (const size of [1, 3])
    for (const isEmptied of [false, true])
      for (const writes of [false, true]) {
        const cluster = ScriptedCluster.formed(size)
        const victim = cluster.hosts[0]!
        const { disk } = victim
        disk.mayGoBack = true
        const { rows } = disk.snapshot()
        cluster.write(victim, 'put', 'k')
        cluster.wait(3_000)
        disk.restore({ rows: isEmptied ? new Map() : rows, slots: disk.slots })
        if (writes) t.throws(() => cluster.write(victim, 'put', 'later'))
        cluster.wait(10_000)
        cluster.settle()
        t.deepEqual(
          [cluster.has(victim, 'k', 1), lossesAt(victim), cluster.ended, cluster.setAside],
          [size > 1, size > 1 ? [] : [isEmptied ? 'disks' : 'damage'], [], []],
        )
      }
})

/** A single node with a token and a pace. A damaged table holds one row and all its own records. */
function damagedAlone() {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  const record = { hash: 'a'.repeat(64), name: 'app', madeMs: 1, endsMs: 0, revoked: false, grants: [] }
  cluster.ask(host, (node, deadlineMs, done) => node.changeToken({ kind: 'add', record, deadlineMs }, done))
  cluster.ask(host, (node, deadlineMs, done) => node.setPace({ pace: 'urgent', forMs: 0, deadlineMs }, done))
  cluster.write(host, 'put', 'lost')
  const lost = rowsOn(host)
  cluster.write(host, 'put', 'kept')
  host.disk.damageTable([...lost, ...host.disk.keys().filter((key) => /^[si]/.test(key))])
  cluster.has(host, 'lost')
  cluster.wait(1_000)
  const repair = (done: (outcome: unknown) => void = () => {}) =>
    host.process!.enter('repair', () =>
      host.node!.repair({ member: undefined, deadlineMs: host.clock.monotonicMs() + 5_000 }, done),
    )
  return { cluster, host, repair }
}

test('a table repair keeps tokens valid throughout, and answers once the node serves again', (t) => {
  const { cluster, host, repair } = damagedAlone()
  let outcome: unknown
  repair((answer) => {
    outcome = answer
  })
  cluster.timeline.runUntil(cluster.timeline.nowMs + 5_000, () => {
    t.is(host.node!.tokenBook.live.length, 1)
    return outcome !== undefined
  })
  t.deepEqual(outcome, { status: 'ok', tables: 1 } satisfies Repaired)
  t.deepEqual([cluster.has(host, 'kept'), cluster.has(host, 'lost')], [true, false])
})

test('a table repair keeps records and keys, and reports its loss, wherever a stop or a kill meets it', (t) => {
  for (const isKill of [false, true])
    for (let events = 0; events < 120; events += 3) {
      const { cluster, host, repair } = damagedAlone()
      const kept = Object.values<OwnRecord>(OWN_RECORDS).filter(
        ({ name, loss }) => loss !== 'may go' && host.disk.get(`s${name}`) !== undefined,
      )
      repair()
      let left = events
      cluster.timeline.runUntil(
        cluster.timeline.nowMs + 5_000,
        () => !host.disk.hasDamagedTable && left-- === 0,
      )
      if (isKill) cluster.kill([host])
      else stop(cluster, host)
      cluster.start([host])
      cluster.wait(3_000)
      t.deepEqual(
        kept.filter(({ name }) => host.disk.get(`s${name}`) === undefined),
        [],
      )
      t.deepEqual(
        [
          new ScriptedBucket(cluster, 'b').list(host),
          lossesAt(host),
          host.node!.tokenBook.live.length,
          cluster.ended,
        ],
        [['kept'], ['damage'], 1, []],
      )
    }
})

test('the key index is repaired again if a lost tail takes back its repair and the mark of its gaps', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  cluster.write(host, 'put', 'kept')
  const withGaps = new Map([...host.disk.snapshot().rows].filter(([key]) => !key.startsWith('i')))
  cluster.write(host, 'put', 'later')
  cluster.wait(10_000)
  cluster.kill([host])
  host.disk.restore({ rows: withGaps, slots: host.disk.slots })
  cluster.start([host])
  cluster.wait(10_000)
  t.deepEqual(new ScriptedBucket(cluster, 'b').list(host), ['kept'])
})

test('a value leaves the disk at its expiry, though its entry in the expiry index was lost before', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  const entries = () => host.disk.keys().filter((key) => key.startsWith('x'))
  cluster.write(host, 'put', 'brief', 'all', { expiryMs: host.clock.wallMs() + 60_000 })
  const withGaps = new Map([...host.disk.snapshot().rows].filter(([key]) => !key.startsWith('x')))
  cluster.write(host, 'put', 'later')
  cluster.wait(10_000)
  cluster.kill([host])
  host.disk.restore({ rows: withGaps, slots: host.disk.slots })
  cluster.start([host])
  cluster.wait(10_000)
  t.is(entries().length, 1)
  cluster.wait(600_000)
  t.deepEqual([rowsOn(host), entries()], [[], []])
})

test('a single node that starts with a damaged table collects new tombstones', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  cluster.write(host, 'put', 'lost')
  const lost = rowsOn(host)
  stop(cluster, host)
  host.disk.damageTable(lost)
  cluster.start([host])
  cluster.settle()
  for (const kind of ['put', 'delete'] as const) cluster.write(host, kind, 'gone')
  cluster.wait(10_000)
  t.deepEqual([rowsOn(host), host.disk.hasDamagedTable], [lost, true])
})

test('a node ends if its engine hangs in the close that follows a repair', (t) => {
  const { cluster, host, repair } = damagedAlone()
  const failures: string[] = []
  host.node!.supervisor.onFatal = ({ kind }) => failures.push(kind)
  repair()
  cluster.timeline.runUntil(cluster.timeline.nowMs + 5_000, () => !host.disk.hasDamagedTable)
  const { close } = SimEngine.prototype
  SimEngine.prototype.close = () => {}
  try {
    cluster.wait(limits.storageCloseMs + 10_000)
  } finally {
    SimEngine.prototype.close = close
  }
  t.deepEqual(failures, ['stuck'])
})

test('each of two overlapping stops is answered', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  const answered: number[] = []
  for (const turn of [1, 2])
    host.process!.enter('stop', () => host.node!.supervisor.stop(() => answered.push(turn)))
  cluster.wait(1_000)
  t.deepEqual(answered, [1, 2])
})

test('with two owners, a row that both have lost is given up after the refill, named and reported', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 2 })
  const [a, b] = cluster.hosts as [SimHost, SimHost]
  cluster.write(a, 'put', 'intact')
  cluster.wait(2_000)
  const older = b.disk.snapshot()
  cluster.write(a, 'put', 'k')
  cluster.wait(3_000)
  a.disk.damaged.set(rowsOn(a).find((key) => key.endsWith('k'))!, 'checksum')
  cluster.kill([b])
  b.disk.restore(older)
  cluster.start([b])
  for (let time = 0; time < 10; time++) {
    cluster.has(a, 'k', 'quorum')
    cluster.wait(4_000)
  }
  t.deepEqual(new ScriptedBucket(cluster, 'b').list(a), ['intact'])
  t.like(cluster.linesOf('row-given-up'), [{ fields: { bucket: 'b', key: 'k' } }])
  t.deepEqual(lossesAt(b), ['damage'])
})

test('a row that is reported as lost is named, also if a write replaces it before it is dropped', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 2 })
  const [a, b] = cluster.hosts as [SimHost, SimHost]
  cluster.write(a, 'put', 'k')
  for (const host of [a, b]) stop(cluster, host)
  const row = rowsOn(a)[0]!
  a.disk.damaged.set(row, 'checksum')
  b.disk.write([{ key: row, value: undefined }])
  // The drop waits until the report is on the disk.
  a.disk.slowSyncMs = 300
  cluster.start([a, b])
  cluster.until('reported', () => a.node?.health().ready === true && lossesAt(a).length > 0)
  t.true(a.disk.damaged.has(row))
  cluster.write(a, 'put', 'k')
  cluster.wait(10_000)
  t.true(cluster.has(a, 'k', 'quorum'))
  t.like(cluster.linesOf('row-given-up'), [{ fields: { bucket: 'b', key: 'k' } }])
})

test('a damaged row is no loss if its key moves away and is deleted while its recovery waits', (t) => {
  t.plan(1)
  for (const at of [0, 1, 2]) {
    const cluster = ScriptedCluster.formed(3)
    const [victim, via] = [cluster.hosts[at]!, cluster.hosts[(at + 1) % 3]!]
    cluster.write(via, 'put', 'k')
    cluster.kill([victim, via])
    victim.disk.damaged.set(rowsOn(victim)[0]!, 'checksum')
    cluster.start([victim])
    cluster.wait(500)
    // The recovery has failed without `via`. All that follows ends before its next attempt.
    cluster.start([via])
    cluster.wait(500)
    cluster.write(via, 'put', 'k')
    cluster.ask<Changed>(via, (node, deadlineMs, done) =>
      node.change({ kind: 'copies', copies: 2, deadlineMs }, done),
    )
    cluster.until('moved', () => cluster.hosts.flatMap(rowsOn).length === 2)
    const isStillOwner = rowsOn(victim).length > 0
    if (isStillOwner) continue
    cluster.write(via, 'delete', 'k')
    cluster.wait(15_000)
    t.deepEqual(lossesAt(via), [])
  }
})

test('a directory that is set aside for a damaged record of progress is reported', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const victim = cluster.hosts[0]!
  for (const kind of ['put', 'delete'] as const) cluster.write(victim, kind, 'gone')
  cluster.until('collected', () => cluster.hosts.flatMap(rowsOn).length === 0)
  stop(cluster, victim)
  victim.disk.damaged.set('sprogress', 'checksum')
  cluster.start([victim])
  cluster.wait(20_000)
  t.deepEqual(cluster.unmerged, ['n1'])
})

test('a snapshot of a single node is set aside, however long before its cluster it starts', (t) => {
  for (const aheadMs of [1_000, 20_000, 300_000]) {
    const cluster = ScriptedCluster.formed(3, {}, 1)
    const [first, ...others] = cluster.hosts as [SimHost, ...SimHost[]]
    const snapshot = first.disk.snapshot()
    stop(cluster, first)
    cluster.start(cluster.hosts)
    cluster.settle()
    cluster.write(first, 'put', 'k')
    cluster.wait(3_000)
    cluster.kill(cluster.hosts)
    first.disk.restore(snapshot)
    cluster.start([first])
    cluster.wait(aheadMs)
    cluster.start(others)
    cluster.wait(20_000)
    t.deepEqual([cluster.setAside, cluster.has(first, 'k', 'quorum')], [['n1'], true])
  }
})
