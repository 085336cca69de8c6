/** Every kind of restore beside every kind of update, whatever history the cluster has had since the backup. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { CopiedRow } from '../../../../src/formats/backup-rows.js'
import { pruneObject } from '../../../../src/kernel/index.js'
import type { Restored } from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { overwrite } from '../../../../src/server/overwrite.js'
import type { ServerState } from '../../../../src/server/state.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { type Ask, Orders, WAYS, type Way } from '../../../generated/sim/orders.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** A cluster with a `seed` of its own is founded an hour later. */
function world(size = 3, seed?: string) {
  const cluster = new ScriptedCluster(size, { exchangeEveryMs: 3_600_000 }, seed)
  const { hosts } = cluster
  if (seed !== undefined) cluster.wait(3_600_000)
  const through = { host: hosts[0]! }
  const ask: Ask = (request) => {
    const outcome = cluster.ask(through.host, request)
    if (outcome.status === 'error') throw new Error(outcome.code)
    cluster.wait(10)
    return outcome
  }
  const start = (some = hosts) => {
    cluster.start(some)
    cluster.wait(3_000)
    cluster.settle()
  }
  const restart = (some = hosts, meanwhile = (_: SimHost) => {}) => {
    cluster.kill(some)
    some.forEach(meanwhile)
    start(some)
  }
  /** Returns the way back. */
  const snapshot = (isCold = false) => {
    for (const host of isCold ? hosts : []) host.stop(() => {})
    if (isCold) cluster.until('stopped', () => hosts.every(({ state }) => state === 'off'))
    const images = new Map(hosts.map((host) => [host, host.disk.snapshot()]))
    if (isCold) start()
    return (some = hosts) => restart(some, (host) => host.restore(images.get(host)!))
  }
  const orders = new Orders(ask)
  const place = (order: string, ways: readonly Way[] = WAYS) => {
    for (const way of ways) orders.place(way, order)
  }
  start()
  return { cluster, hosts, through, ask, orders, restart, snapshot, place }
}
type World = ReturnType<typeof world>

/** The orders of each sibling, with the last one in capitals. */
function told(values: readonly JsonObject[]): string[] {
  return values
    .map(({ last, ...orders }) => Object.keys(orders).map((one) => (one === last ? one.toUpperCase() : one)))
    .map((orders) => orders.sort().join(' '))
    .sort()
}

/** `rotunda restore --overwrite`, or `--into` without it. */
async function writeAgain(
  { cluster, hosts }: World,
  orders: Orders,
  rows: CopiedRow[],
  keepsValues: boolean,
) {
  const [host] = hosts as [SimHost]
  const passed = (['get', 'write', 'changeDocument', 'atomic'] as const).map((method) => [
    method,
    (request: never, done: (outcome: unknown) => void) =>
      done(cluster.ask(host, (node, _, answer) => node[method](request, answer))),
  ])
  const database = { ...Object.fromEntries(passed), bucket: () => ({}), largestRowBytes: 1, requestLimit: 99 }
  const server = { database, clock: host.node!.clock, valueBytes: limits.valueBytes, inProgress: 0 }
  const unlimited = { writtenAfterMs: undefined, writtenBeforeMs: undefined, keepsUndated: false }
  const deadlineMs = host.clock.monotonicMs() + 5_000
  const request = { ...unlimited, bucket: orders.bucket, rows, keepsValues, isDryRun: false, deadlineMs }
  const { failure } = await overwrite(server as unknown as ServerState, request)
  if (failure !== undefined) throw new Error(failure.code)
}

/** The backup has the orders a, b and c. The snapshots have only a. */
interface History {
  readonly size?: number
  /** The snapshots are of nodes that have stopped cleanly. */
  readonly isCold?: boolean
  since(world: World, revert: ReturnType<World['snapshot']>, backup: CopiedRow[]): World | undefined
  /** What a key has before its next order. */
  readonly has: string
}

const HISTORIES: Record<string, History> = {
  'the same cluster': { since: () => undefined, has: 'a b c' },
  'a cluster with one reverted node': {
    since: ({ hosts }, revert) => void revert([hosts[0]!]),
    has: 'a b c',
  },
  'a cluster whose nodes were all reverted': { since: (_, revert) => void revert(), has: 'a' },
  'a cluster that was reverted to a clean stop': {
    isCold: true,
    since: (_, revert) => void revert(),
    has: 'a',
  },
  'a reverted cluster with higher ballots': {
    since: ({ orders, restart }, revert) => {
      revert()
      for (const key of ['plain', 'document'] as const) {
        restart()
        orders.place(key, 'a')
      }
      return undefined
    },
    has: 'a',
  },
  'a single node that was reverted': { size: 1, since: (_, revert) => void revert(), has: 'a' },
  'a cluster that has lost all disks': {
    since: ({ hosts, restart }) => void restart(hosts, ({ disk }) => disk.wipe()),
    has: '',
  },
  'another cluster': { since: () => world(3, 'another'), has: '' },
  'a cluster that was started from the backup': {
    since: (_, __, backup) => {
      const other = world(3, 'another')
      other.orders.restore(backup, true)
      return other
    },
    has: 'a b c',
  },
}

for (const [name, { size, isCold, since, has }] of Object.entries(HISTORIES))
  test(`a restore into ${name} keeps the later updates of every kind`, async (t) => {
    const first = world(size)
    first.place('a')
    const revert = first.snapshot(isCold)
    first.place('b')
    const older = first.orders.backup(WAYS)
    first.restart()
    first.place('c')
    const backup = first.orders.backup(WAYS)
    const now = since(first, revert, backup) ?? first
    const { orders } = now
    now.place('d')
    const later = `D ${has}`.trim()
    const merged = (way: Way) => {
      if (has === 'a b c' || way === 'atomic') return [later]
      return way.startsWith('document') ? ['D a b c'] : ['C a b', later]
    }
    const check = (step: string, expected: (way: Way) => string[], of = orders) => {
      for (const way of WAYS) t.deepEqual(told(of.shown(way)), expected(way), `${step}: ${way}`)
    }

    t.like(orders.restore(backup), { held: 0 })
    check('a merge', merged)
    for (const rows of [backup, older]) orders.restore(rows, true)
    check('--allow-reaped', merged)
    now.place('e')
    orders.restore(backup, true)
    check('the next update', (way) => [way === 'atomic' ? `E ${has} d`.replace('  ', ' ') : 'E a b c d'])

    await writeAgain(now, orders, backup, false)
    check('--overwrite', () => ['C a b'])
    now.place('f')
    check('an update after --overwrite', () => ['F a b c'])

    const copy = new Orders(now.ask, 'copy')
    await writeAgain(now, copy, backup, true)
    for (const way of WAYS) copy.place(way, 'g')
    await writeAgain(now, copy, backup, true)
    check('--into', () => ['G a b c'], copy)
  })

const EXACT: readonly Way[] = ['plain', 'document']

test('a later backup replaces what an earlier one has restored', (t) => {
  const old = world()
  old.place('a', EXACT)
  const revert = old.snapshot()
  const backups = ['b', 'c'].map((order) => {
    old.place(order, EXACT)
    return old.orders.backup(EXACT)
  })
  revert()
  const used = world(3, 'used')
  new Orders(used.ask, 'other').place('plain', 'x')
  for (const { orders } of [old, used, world(3, 'new')])
    for (const backup of [...backups, ...backups]) {
      orders.restore(backup, true)
      const last = backup === backups[0] && !told(orders.shown('plain'))[0]!.includes('C') ? 'B a' : 'C a b'
      for (const way of EXACT) t.deepEqual(told(orders.shown(way)), [last])
    }
})

test('a restore into a new cluster stores the bytes of the backup, and updates exceed its ballots', (t) => {
  const old = world(1)
  for (const order of 'abc') {
    old.restart()
    old.place(order, ['document'])
  }
  old.orders.change('document', { set: { c: true } })
  const [row] = old.orders.backup(['document']) as [CopiedRow]
  const pruned = Buffer.alloc(row.object.length)
  for (const object of [row.object, Uint8Array.from(pruned.subarray(0, pruneObject(row.object, pruned)))]) {
    const { cluster, hosts, through, orders, place } = world(3, 'new')
    const [a, b, c] = hosts as [SimHost, SimHost, SimHost]
    orders.restore([{ ...row, object }], true)
    t.deepEqual(orders.backup(['document']), [{ ...row, object }])
    cluster.cut([a], [b, c])
    cluster.wait(5_000)
    orders.change('document', { set: { note: true } }, 1)
    through.host = b
    place('d', ['document'])
    cluster.cut([a], [b, c], false)
    cluster.wait(15_000)
    cluster.kill([c])
    t.deepEqual(told(orders.shown('document')), ['D a b c note'])
  }
})

test('a restore brings back no failed update, and waits for the owner that may have it', (t) => {
  for (const way of EXACT) {
    const { cluster, hosts, through, orders, place } = world()
    place('a', [way])
    cluster.filter(({ type }) => type === 'replicaWrite')
    t.throws(() => place('failed', [way]))
    const holder = hosts.find((host) =>
      host.disk.keys().some((key) => `${Buffer.from(host.disk.get(key)!)}`.includes('failed')),
    )!
    const others = hosts.filter((host) => host !== holder)
    through.host = holder
    const backup = orders.backup([way])
    cluster.cut([holder], others)
    cluster.wait(5_000)
    cluster.filter()
    through.host = others[0]!
    place('b', [way])
    const restore = () =>
      cluster.ask<Restored | Failure>(through.host, (node, deadlineMs, done) =>
        node.restore({ rows: backup, mark: undefined, allowReaped: true, deadlineMs }, done),
      )
    t.like(restore(), { failed: 1 })
    cluster.cut([holder], others, false)
    cluster.wait(15_000)
    t.like(restore(), { failed: 0 })
    t.deepEqual(told(orders.shown(way)), ['B a'])
  }
})

test('a restored document hides nothing that a later update wrote', (t) => {
  const first = { text: 'a', box: { x: 1 }, list: [1, 2], flat: 1, count: 1, other: 1 }
  const later = { ...first, text: 'later', box: { x: 2 }, list: [2, 1], flat: { y: 1 }, count: 5 }
  const rivals: [Change, JsonObject][] = [
    [{ set: { text: 'b', box: 0, list: [3], flat: 'b', other: 2 } }, { other: 2 }],
    [
      { set: { text: { z: 1 } }, increment: { count: 1 }, add: { list: [3] } },
      { count: 6, list: [2, 1, 3] },
    ],
    [{ replace: { box: { z: 1 }, flat: { z: 1 } } }, { box: { x: 2, z: 1 }, flat: { y: 1, z: 1 } }],
  ]
  for (const [change, kept] of rivals) {
    const { orders, snapshot } = world(1)
    orders.update('document', () => first)
    const revert = snapshot()
    orders.update('document', (from) => ({ ...from, saved: true }))
    orders.change('document', change)
    const backup = orders.backup(['document'])
    revert()
    orders.update('document', () => later)
    orders.restore(backup, true)
    t.deepEqual(orders.shown('document'), [{ ...later, saved: true, ...kept }])
  }
})

test('a restore leaves a key alone if its delete or change would undo a later update', (t) => {
  for (const way of ['document', 'document, no rerun'] as const)
    for (const isDeleted of way === 'document' ? [true, false] : [true]) {
      const { orders, place, snapshot } = world(1)
      place('a', [way])
      const revert = snapshot()
      if (isDeleted) orders.delete(way)
      else orders.change(way, { set: { last: 'a' } })
      const backup = orders.backup([way])
      revert()
      place('b', [way])
      orders.restore(backup, true)
      t.deepEqual(told(orders.shown(way)), ['B a'])
    }
})
