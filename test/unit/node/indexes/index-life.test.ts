/** Indexes through kills, losses, moves and full disks. Each test ends by comparing every disk's entries with its rows. */
import test, { type ExecutionContext } from 'ava'
import { latin1 } from '../../../../src/common/encoding/bytes.js'
import { decodeObject, makeRowKey, rowObject } from '../../../../src/kernel/index.js'
import type { IndexesListed, Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Listed, ListRequest } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { equalTo } from '../../../../src/protocol/indexes/terms.js'
import { isOwner } from '../../../generated/sim/check/copies.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const INDEX = { bucket: BUCKET, field: 'status' }
const entriesOn = ({ disk }: SimHost) => disk.keys().filter((key) => key.startsWith('e'))
const rowOf = (key: string) => `d${latin1(makeRowKey(BUCKET, Buffer.from(key)))}`
const filedBy = ({ node }: SimHost) => node!.measurements().get('index_keys_filed_total')!

/** Three members and a spare host, with the keys k0, k1 … all `open`. */
function orders(count = 12, options: Partial<NodeOptions> = {}) {
  const cluster = ScriptedCluster.formed(4, { cacheBytes: 0, ...options }, 3)
  const [n1, n2, n3, n4] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const set = (key: string, status: string, w: 'all' | 'quorum' = 'all') =>
    cluster.write(n1, 'put', key, w, { kind: 'replace', value: Buffer.from(JSON.stringify({ status })) })
  for (let at = 0; at < count; at++) set(`k${at}`, 'open')
  const change = (kind: 'create' | 'drop') =>
    cluster.ask<Recorded>(n1, (node, deadlineMs, done) =>
      node.changeIndex({ ...INDEX, kind, deadlineMs }, done),
    )
  const state = () =>
    (
      cluster.ask(n1, (node, deadlineMs, done) =>
        node.listIndexes({ ...INDEX, deadlineMs }, done),
      ) as IndexesListed
    ).indexes[0]!
  /** The number of matches, or why the query has failed. */
  const matches = (status: string, r: ListRequest['r'] = 'quorum', host = n1) => {
    const request = { ...INDEX, prefix: Buffer.alloc(0), after: undefined, limit: 200, r }
    const query = { ...INDEX, ...equalTo(status) }
    const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
      node.list({ ...request, query, deadlineMs }, done),
    )
    return page.status === 'ok' ? page.keys.length : (page.reason ?? page.code)
  }
  const create = () => {
    change('create')
    cluster.until('built', () => state().ready)
  }
  const restart = (host: SimHost, more: Partial<NodeOptions> = {}) => {
    cluster.kill(host.state === 'off' ? [] : [host])
    cluster.options = { ...options, ...more }
    cluster.start([host], [n1, n2, n3])
    cluster.settle([n1, n2, n3])
  }
  const isExact = (t: ExecutionContext) => {
    cluster.wait(5_000)
    t.true(state().ready)
    for (const host of cluster.hosts) {
      const rows = host.disk.keys().filter((key) => key.startsWith('d'))
      const wanted = rows.flatMap((key) =>
        decodeObject(rowObject(host.disk.get(key)!)).siblings.map(
          ({ value }) => `${JSON.parse(latin1(value)).status}\0${key.slice(5)}`,
        ),
      )
      t.deepEqual(
        entriesOn(host).map((key) => key.slice(8)),
        wanted.sort(),
        host.name,
      )
    }
  }
  return { cluster, n1, n2, n3, n4, set, change, state, matches, create, restart, isExact }
}

test('a build tells its progress, goes on after a kill, and is not repeated after another', (t) => {
  const { cluster, n1, n3, change, state, restart, isExact } = orders(300)
  cluster.ask(n1, (node, deadlineMs, done) => node.setPace({ pace: 'gentle', forMs: 0, deadlineMs }, done))
  cluster.wait(1_000)
  n3.disk.slowMs = 150
  change('create')
  cluster.until('begun', () => filedBy(n3) > 150)
  const [progress] = state().building!
  t.like(state(), { ready: false, queriesWork: true })
  t.true(progress!.done > 0.5 && progress!.done < 1 && progress!.secondsLeft! > 0, JSON.stringify(progress))
  t.deepEqual(n3.node!.unsettled(), [])
  n3.disk.slowMs = 0
  restart(n3)
  isExact(t)
  t.true(filedBy(n3) > 0 && filedBy(n3) < 300, `${filedBy(n3)} keys were filed again`)
  restart(n3)
  isExact(t)
  t.is(filedBy(n3), 0)
})

test('writes beside a build leave no old entry, and lose none', (t) => {
  const { n3, set, change, isExact } = orders()
  Object.assign(n3.disk, { slowMs: 10, lateReadMs: 30 })
  change('create')
  for (let at = 0; at < 40; at++) set(`k${(7 * at) % 20}`, `status ${at}`, 'quorum')
  isExact(t)
})

test('a refilled member and a new one get the index, and moved rows leave no entries', (t) => {
  const { cluster, n3, n4, matches, create, restart, isExact } = orders()
  create()
  cluster.kill([n3])
  n3.disk.wipe()
  restart(n3)
  cluster.start([n4])
  for (let round = 0; round < 40; round++) {
    t.is(matches('open'), 12)
    cluster.wait(50)
  }
  cluster.settle()
  isExact(t)
  t.is(matches('open', 'all', n4), 12)
})

test('a table repair that loses entries of intact rows leads to a new build', (t) => {
  const { cluster, n3, matches, create, isExact } = orders()
  create()
  n3.disk.damageTable([...entriesOn(n3).slice(0, 3), 'i\x01bk0', rowOf('k9')])
  cluster.has(n3, 'k9')
  t.is(matches('open', 'quorum', n3), 12)
  cluster.until('repaired', () => !n3.disk.hasDamagedTable)
  isExact(t)
})

test('a damaged entry does not count, and its build is replaced', (t) => {
  const { cluster, n3, matches, create, isExact } = orders()
  create()
  n3.disk.damaged.set(entriesOn(n3)[0]!, 'flip')
  t.deepEqual([matches('open', 'all'), matches('open')], ['QUORUM_UNMET', 12])
  isExact(t)
  t.is(matches('open', 'all'), 12)
  t.deepEqual(cluster.logged('index-rebuilding'), ['n3'])
})

test('the entries of a damaged row go away after it was written over', (t) => {
  const { n3, set, create, isExact } = orders()
  create()
  n3.disk.damaged.set(rowOf('k1'), 'flip')
  set('k1', 'paid', 'quorum')
  isExact(t)
})

test('a build waits at a row that it cannot read, and says so', (t) => {
  const { cluster, n3, change, state, isExact } = orders()
  n3.disk.failingReads.add(rowOf('k5'))
  change('create')
  cluster.wait(2_000)
  t.like(state().building, [{ member: 'n3', problem: 'waits for the repair of a damaged row' }])
  const unbuilt = () => n3.node!.cluster().condition!.unbuiltIndexes
  t.like(unbuilt(), [{ field: 'status', grouped: false, problem: 'waits for the repair of a damaged row' }])
  n3.disk.failingReads.clear()
  isExact(t)
  t.deepEqual(unbuilt(), [])
})

test('a build passes over a damaged row that a move has left behind', (t) => {
  const { cluster, n1, n3, n4, matches, create } = orders(24)
  const rows = n3.disk.keys().filter((key) => key.startsWith('d'))
  cluster.start([n4])
  const isMoved = (key: string) => !isOwner(n3, n1.node!.ring(), key) && n3.disk.get(key) !== undefined
  cluster.timeline.runUntil(cluster.timeline.nowMs + 60_000, () => rows.some(isMoved))
  const left = rows.find(isMoved)!
  n3.disk.damaged.set(left, 'checksum')
  cluster.settle()
  create()
  t.deepEqual([matches('open', 'all'), n3.disk.damaged.has(left)], [24, true])
})

test('a build passes over a damaged row whose key no other owner has', (t) => {
  const { cluster, n1, n2, n3, set, matches, create, isExact } = orders(12, { hintBytes: 0 })
  cluster.cut([n3], [n1, n2])
  cluster.write(n3, 'put', 'lone', 1)
  cluster.wait(10_000)
  n3.disk.damaged.set(rowOf('lone'), 'checksum')
  cluster.cut([n3], [n1, n2], false)
  cluster.wait(10_000)
  create()
  t.deepEqual([matches('open', 'all'), n3.disk.damaged.has(rowOf('lone'))], [12, true])
  set('lone', 'paid', 'quorum')
  isExact(t)
  t.is(matches('paid', 'one', n3), 1)
})

test('of two owners, one gives up a damaged row whose key the other lacks, and no other row', (t) => {
  for (const isLoweredLater of [false, true]) {
    const { cluster, n1, n2, n3, matches, create, isExact } = orders(12, { hintBytes: 0, partitions: 1 })
    const lower = () => {
      cluster.ask(n1, (node, deadlineMs, done) =>
        node.change({ kind: 'copies', copies: 2, deadlineMs }, done),
      )
      cluster.settle([n1, n2, n3])
    }
    create()
    if (!isLoweredLater) lower()
    const { members, owners } = n1.node!.ring()
    const frail = [n1, n2, n3].find(({ name }) => name === members[owners[0]![0]!]!.name)!
    const others = [n1, n2, n3].filter((host) => host !== frail)
    cluster.cut([frail], others)
    cluster.write(frail, 'put', 'lone', 1, { value: Buffer.from('{"status":"open"}') })
    cluster.wait(10_000)
    for (const key of ['lone', 'k1']) frail.disk.damaged.set(rowOf(key), 'checksum')
    cluster.cut([frail], others, false)
    cluster.wait(10_000)
    matches('open')
    cluster.wait(10_000)
    t.is(frail.disk.damaged.has(rowOf('lone')), isLoweredLater)
    if (isLoweredLater) lower()
    cluster.has(frail, 'lone', 'one')
    cluster.wait(10_000)
    t.deepEqual([matches('open'), cluster.has(n1, 'lone'), cluster.has(frail, 'k1')], [12, false, true])
    t.is(cluster.linesOf('row-given-up').length, 1)
    isExact(t)
  }
})

test('a build waits for a damaged row that the other owners cannot read either', (t) => {
  const { cluster, n1, n2, n3, change, state } = orders()
  for (const { disk } of [n1, n2, n3]) disk.damaged.set(rowOf('k1'), 'checksum')
  change('create')
  cluster.wait(30_000)
  t.false(state().queriesWork)
})

test('a full disk pauses a build, and still takes a drop', (t) => {
  const { cluster, n2, n3, change, state, matches, isExact } = orders(12, { minFreeBytes: 1_000_000 })
  const resize = (sizeBytes: number) => {
    for (const { disk } of [n2, n3]) disk.sizeBytes = sizeBytes
    cluster.wait(12_000)
  }
  resize(900_000)
  change('create')
  cluster.wait(500)
  t.like(state(), { queriesWork: false, building: [{ problem: 'waits for free disk space' }] })
  t.is(matches('open'), 'index-building')
  resize(Number.POSITIVE_INFINITY)
  isExact(t)
  resize(900_000)
  change('drop')
  cluster.until('swept', () => cluster.hosts.flatMap(entriesOn).length === 0)
  t.is(matches('open'), 'no-index')
})

test('a member that was away during a drop does not bring the index back', (t) => {
  const { cluster, n3, change, matches, create, restart } = orders()
  create()
  cluster.kill([n3])
  change('drop')
  restart(n3)
  cluster.until('swept', () => cluster.hosts.flatMap(entriesOn).length === 0)
  t.is(matches('open', 'all', n3), 'no-index')
})

test('a page asks two of three steady members, and the third if one of them fails', (t) => {
  const { cluster, n2, matches, create } = orders(12, { steadyMs: 100, cacheBytes: 1_000_000 })
  create()
  const asked: string[] = []
  cluster.filter(({ type }, _, to) => type === 'listIndex' && asked.push(to.name) < 0)
  cluster.wait(200)
  t.deepEqual([matches('open'), matches('open'), asked.sort()], [12, 12, ['n2', 'n3']])
  n2.pause()
  t.deepEqual([matches('open'), matches('open')], [12, 12])
})

test('a page asks the third member if one of the two has not heard of the index', (t) => {
  const { cluster, n3, matches, change } = orders(12, { steadyMs: 100 })
  cluster.filter(({ type }, _, to) => type === 'indexesKnown' && to === n3)
  change('create')
  cluster.wait(2_000)
  t.deepEqual([matches('open'), matches('open'), matches('open', 'all')], [12, 12, 'index-building'])
})

test('a page does not deny an index that only the member which it left out has heard of', (t) => {
  const { cluster, n2, matches, change } = orders(12, { steadyMs: 100 })
  cluster.filter(({ type }) => type === 'indexesKnown')
  change('create')
  cluster.wait(2_000)
  for (let turn = 0; turn < 2; turn++) t.is(matches('open', 'quorum', n2), 'index-building')
})
