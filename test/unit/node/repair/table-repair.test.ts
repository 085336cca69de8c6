/** When a node gives up a damaged table, and what it tells the operator who asks for that. */
import test from 'ava'
import type { ReopenReport } from '../../../../src/node/1-base/storage/index.js'
import { RepairHistory, TableRepair } from '../../../../src/node/4-upkeep/repair/table-repair.js'
import { SimEngine } from '../../../generated/sim/engine.js'
import type { SimHost } from '../../../generated/sim/host.js'
import {
  A,
  AS_IS,
  B,
  C,
  FakeNode,
  FENCED,
  INCOMPLETE,
  type Twist,
} from '../../../support/scripted/fake-node.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

function damaged(twist = AS_IS, more = {}) {
  const node = new FakeNode()
  Object.assign(node.guard, {
    recordsToKeep: () => [{ name: 'identity' }],
    repair: () => node.logged.push('repair'),
  }).stats.tablesDamaged = 1
  twist(node)
  const repair = new TableRepair(
    node.deps({ history: new RepairHistory(), canRepair: true, isCopying: () => false, ...more }),
  )
  const answers: unknown[] = []
  const ask = () =>
    repair.begin(100, (answer) => answers.push(answer.status === 'ok' ? answer.tables : answer.code))
  const repairsAfter = (ms: number) => {
    node.tick(repair, ms)
    node.written()
    return node.logged.splice(0).includes('repair')
  }
  return { node, repair, answers, ask, repairsAfter }
}

const ALONE: Twist = ({ ring }) => ring.setOwners([A])
const REFILLING: Twist = ({ membership }) => membership.setFacts(B, { incomplete: true })
const SOUND: Twist = ({ guard }) => Object.assign(guard.stats, { tablesDamaged: 0 })

test('TableRepair begins only when reads can do without this node', (t) => {
  const cases: [Twist, boolean, object?][] = [
    [AS_IS, true],
    [AS_IS, false, { canRepair: false }],
    [FENCED, false],
    [SOUND, false],
    [REFILLING, false],
    [ALONE, false],
    [({ ring }) => [ring.setOwners([A]), ring.move([B])], true],
    [({ ring }) => [ring.setOwners([B], [A]), ring.move([C])], false],
    [({ ring, down }) => [ring.setOwners([A, B], [A, C]), down.add(C)], false],
    [({ ring, down }) => [ring.setOwners([A, B], [B, C]), down.add(C)], true],
    [(node) => [INCOMPLETE(node), node.down.add(B)], true],
  ]
  for (const [twist, expected, more] of cases)
    t.is(damaged(twist, more).repairsAfter(0), expected, String(twist))
})

test('TableRepair goes ahead for a refill that it holds up, but not for a later one', (t) => {
  for (const isLater of [false, true]) {
    const { node, repair, repairsAfter } = damaged(REFILLING)
    repair.holdsUp(C)
    t.false(repairsAfter(0))
    repair.holdsUp(B)
    node.membership.setFacts(B, { incomplete: !isLater })
    t.false(repairsAfter(1))
    REFILLING(node)
    t.deepEqual([repairsAfter(1_000), repairsAfter(60_000)], [!isLater, !isLater])
  }
})

test('TableRepair pauses ever longer, and does not repeat a failed repair', (t) => {
  const { node, repairsAfter } = damaged()
  t.true(repairsAfter(0))
  for (const pauseMs of [5_000, 10_000]) {
    node.guard.stats.tablesRepaired++
    t.deepEqual([repairsAfter(pauseMs - 1), repairsAfter(1)], [false, true])
  }
  t.false(repairsAfter(1e7))
})

test('TableRepair repeats a repair that a full disk has stopped', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [first, , frail] = cluster.hosts as [SimHost, SimHost, SimHost]
  cluster.write(first, 'put', 'key', 3)
  const { repair } = SimEngine.prototype
  // The disk fills up just as the repair begins.
  Object.assign(frail.engine!, {
    repair(this: SimEngine, done: Parameters<typeof repair>[0]) {
      frail.disk.full = cluster.logged('storage-not-mended').length === 0
      repair.call(this, done)
    },
  })
  frail.disk.damageTable(frail.disk.keys().filter((key) => key[0] === 'd'))
  cluster.until('the repair has failed', () => {
    cluster.has(frail, 'key')
    return cluster.logged('storage-not-mended').length > 0
  })
  frail.disk.full = false
  cluster.wait(20_000)
  t.deepEqual([frail.node!.unsettled(), cluster.has(frail, 'key')], [[], true])
})

test('TableRepair pauses briefly again after hours without damage', (t) => {
  const { node, repairsAfter } = damaged()
  const { stats } = node.guard
  t.true(repairsAfter(0))
  Object.assign(stats, { tablesDamaged: 0, tablesRepaired: 1 })
  t.false(repairsAfter(7_200_000))
  stats.tablesDamaged = 1
  t.true(repairsAfter(0))
  stats.tablesRepaired++
  t.true(repairsAfter(5_000))
})

test('TableRepair searches after the start, and after new damage once a minute', (t) => {
  const { node, repair } = damaged(SOUND)
  const scans = [
    [0, 0],
    [0, 1],
    [1, 1],
    [2, 59_999],
    [2, 1],
    [2, 60_000],
  ].map(([rows, afterMs]) => {
    node.guard.stats.rowsDamaged = rows!
    node.tick(repair, afterMs)
    return node.scans.length
  })
  t.deepEqual(scans, [1, 1, 2, 2, 3, 3])
})

test('TableRepair tells an operator why it does nothing', (t) => {
  const cases: [Twist, unknown, object?][] = [
    [FENCED, 'NOT_READY'],
    [SOUND, 0],
    [AS_IS, 'BAD_PARAM'],
    [ALONE, 'STORAGE_DAMAGED', { canRepair: false }],
  ]
  for (const [twist, expected, more] of cases) {
    const { node, ask, answers } = damaged(twist, more)
    ask()
    t.deepEqual([answers, node.writes], [[expected], []])
  }
})

test('TableRepair saves the identity first, and tells an operator how the repair has ended', (t) => {
  const { node, repair, ask, answers } = damaged(ALONE)
  ask()
  ask()
  t.like(node.written(false), [{ name: 'identity' }])
  t.deepEqual(node.logged, ['mending-put-off'])
  for (const mended of [2, 0]) {
    ask()
    node.written()
    node.guard.stats.tablesRepaired += mended
    repair.ended({ mended } as ReopenReport)
  }
  ask()
  repair.ended({ mended: 0, repairError: 'no space left on device' } as ReopenReport)
  ask()
  node.tick(repair, 100)
  t.deepEqual(answers, ['NOT_READY', 'NOT_READY', 2, 'STORAGE_DAMAGED', 'NOT_READY', 'TIMEOUT'])
})
