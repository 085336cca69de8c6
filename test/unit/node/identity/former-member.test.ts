/** Tombstone GC does not ask former members, so a machine that returns from a snapshot may hold deleted values. */
import test from 'ava'
import type { Changed } from '../../../../src/node/1-base/api/administration.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEYS = [...'abcdefghijkl']

/** The deleted keys that have a value again after the former member has run. */
function resurrected(kind: 'leave' | 'remove', hasHints: boolean, gossipDelayMs: number): string[] {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [first, second, , former] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const staying = cluster.hosts.slice(0, 3)
  cluster.start([former], [first])
  cluster.settle()

  if (hasHints) cluster.kill([second])
  for (const key of KEYS) cluster.write(first, 'put', key, 3, { sloppy: true })
  const snapshot = former.disk.snapshot()
  if (hasHints) cluster.start([second])
  cluster.settle()

  if (kind === 'remove') cluster.kill([former])
  cluster.wait(1_000)
  cluster.ask<Changed>(first, (node, deadlineMs, done) =>
    node.change({ kind, member: former.name, deadlineMs }, done),
  )
  cluster.until('gone', () => former.state === 'off' && cluster.isSettled(staying))
  for (const key of KEYS) cluster.write(first, 'delete', key)
  cluster.until('collected', () => staying.every(({ disk }) => !disk.keys().some((key) => key[0] === 'd')))
  // The refusal must not depend on what the owners have in memory.
  cluster.kill(staying)
  cluster.start(staying)
  cluster.settle(staying)

  former.disk.restore(snapshot)
  cluster.filter(({ type }, _from, to, send) => {
    const isDelayed = to === former && type.startsWith('gossip')
    if (isDelayed) cluster.timeline.after(gossipDelayMs, 'late gossip', send)
    return isDelayed
  })
  cluster.start([former], [first])
  cluster.until('ended', () => former.state === 'off')
  return KEYS.filter((key) => cluster.has(first, key) !== false)
}

const nothingReturns = test.macro((t, kind: 'leave' | 'remove', hasHints: boolean) => {
  for (const gossipDelayMs of [0, 2_000])
    t.deepEqual(resurrected(kind, hasHints, gossipDelayMs), [], `gossip takes ${gossipDelayMs} ms`)
})

test('a snapshot with rows from before a leave brings no deleted value back', nothingReturns, 'leave', false)
test('a snapshot with hints from before a leave brings no deleted value back', nothingReturns, 'leave', true)
test(
  'a snapshot with rows from before a removal brings no deleted value back',
  nothingReturns,
  'remove',
  false,
)
test(
  'a snapshot with hints from before a removal brings no deleted value back',
  nothingReturns,
  'remove',
  true,
)

/** A member that has left, with a snapshot from before. `ending` runs it until it ends. */
function afterLeave() {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [staying, former] = [cluster.hosts.slice(0, 3), cluster.hosts[3]!]
  const ending = () => {
    if (former.state === 'off') cluster.start([former], staying)
    cluster.until('ended', () => former.state === 'off')
    const { kind, unmerged } = cluster.ended.pop()!
    return `${kind} ${unmerged ?? 'empty'}`
  }
  cluster.start([former], staying)
  cluster.settle()
  const snapshot = former.disk.snapshot()
  for (const key of KEYS) cluster.write(former, 'put', key)
  cluster.ask<Changed>(former, (node, deadlineMs, done) =>
    node.change({ kind: 'leave', member: former.name, deadlineMs }, done),
  )
  return { cluster, staying, former, snapshot, ending, firstEnding: ending() }
}

test('a member that has handed everything over reports no writes, at any start', (t) => {
  const { firstEnding, ending } = afterLeave()
  t.deepEqual([firstEnding, ending()], ['left empty', 'left empty'])
})

test('a former member that took writes keeps them, and says so at each start', (t) => {
  // It owns some of the keys, and is only a fallback for the others.
  for (const key of KEYS.slice(0, 6)) {
    const { cluster, staying, former, snapshot, ending } = afterLeave()
    const stored = () => former.disk.keys().filter((one) => /^[df]/.test(one))
    former.disk.restore(snapshot)
    cluster.cut([former], staying)
    cluster.start([former], staying)
    cluster.wait(10_000)
    cluster.write(former, 'put', key, 1, { sloppy: true })
    const written = stored()
    cluster.cut([former], staying, false)
    t.deepEqual([ending(), ending()], ['left old-copy', 'left old-copy'])
    t.true(written.length > 0 && written.every((one) => stored().includes(one)))
  }
})
