/** Where the writes of a document are coordinated, and what they do while owners are busy or down. */
import test from 'ava'
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import { limits } from '../../../../src/common/limits.js'
import type { DocumentRequest, Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = { bucket: BUCKET, key: Buffer.from('k') }
const VISIT = { increment: { visits: 1 } }
const PLUS_ONE = { update: { from: { n: 0 }, to: { n: 1 }, digest: md5Hex(Buffer.from('{"n":0}')) } }

/** A cluster that holds `{ n: 0 }`. */
function world(size: number, options = {}) {
  const cluster = ScriptedCluster.formed(size, { expiryGraceMs: 2_000, ...options })
  /** Returns a function that waits for the outcome. */
  const send = (host: SimHost, change: Change, more: Partial<DocumentRequest> = {}) => {
    let outcome: Written | Failure | undefined
    const times = { wallMs: host.timeMs(), deadlineMs: host.clock.monotonicMs() + 5_000 }
    const request = {
      ...KEY,
      ...times,
      change,
      operation: undefined,
      returnObject: false,
      maxValueBytes: limits.valueBytes,
    }
    host.process!.enter('request', () =>
      host.node!.changeDocument({ ...request, ...more }, (answer) => {
        outcome = answer
      }),
    )
    return () => {
      cluster.until('answered', () => outcome !== undefined)
      return outcome!.status === 'ok' ? 'ok' : outcome!.code
    }
  }
  const [owners, coordinators] = [new Set<SimHost>(), new Set<SimHost>()]
  cluster.filter(({ type }, from, to) => {
    if (type === 'replicaWritten') owners.add(to).add(from)
    if (type === 'replicaWritten') coordinators.add(to)
    return false
  })
  send(cluster.hosts[0]!, { set: { n: 0 } }, { w: 'all', isOrdered: true })()
  const [first, second, third] = [...owners] as [SimHost, SimHost, SimHost]
  const read = () => {
    const found = cluster.ask<Found>(first, (node, deadlineMs, done) =>
      node.get({ ...KEY, r: 'all', deadlineMs }, done),
    )
    return found.status === 'ok'
      ? versionsOf(found.object).live.map(({ value }) => `${Buffer.from(value)}`)
      : found.code
  }
  return {
    cluster,
    send,
    read,
    first,
    second,
    third,
    coordinators,
    others: cluster.hosts.filter((host) => !owners.has(host)),
  }
}

test('of updates with one digest through all nodes, one is written', (t) => {
  const { cluster, send, coordinators } = world(4)
  const outcomes = cluster.hosts.map((host) => send(host, PLUS_ONE)).map((outcome) => outcome())
  t.deepEqual([outcomes.sort(), coordinators.size], [['STALE_READ', 'STALE_READ', 'STALE_READ', 'ok'], 1])
})

test('ordered changes stay with a first owner that is overloaded', (t) => {
  const { send, first, second, others, coordinators } = world(4)
  for (let count = 0; count <= limits.keyQueueOperations; count++) send(first, VISIT)
  const outcomes = [second, ...others].map((host) => send(host, VISIT, { isOrdered: true }))
  t.deepEqual([outcomes.map((outcome) => outcome()), coordinators.size], [['OVERLOADED', 'OVERLOADED'], 1])
})

test('only ordered changes wait for a silent first owner, and the next one takes over', (t) => {
  const { cluster, send, first, second, third } = world(3)
  const forwardedTo = new Set<SimHost>()
  cluster.filter(({ type }, from, to) => {
    if (type === 'forwardWrite' || type === 'forwardOffer') forwardedTo.add(to)
    return from === first || to === first
  })
  t.deepEqual([send(second, { set: { n: 0 } })(), forwardedTo.size], ['ok', 0])
  cluster.kill([first])
  cluster.wait(5_000)
  const outcomes = [second, third].map((host) => send(host, PLUS_ONE)).map((outcome) => outcome())
  t.deepEqual(outcomes.sort(), ['STALE_READ', 'ok'])
})

test('of updates with one digest, one is written whichever link of the first owner is cut', (t) => {
  for (const name of ['second', 'third', 'other'] as const) {
    const { cluster, send, coordinators, first, ...hosts } = world(4)
    cluster.cut([first], name === 'other' ? hosts.others : [hosts[name]])
    cluster.wait(5_000)
    const outcomes = cluster.hosts.map((host) => send(host, PLUS_ONE)).map((outcome) => outcome())
    t.deepEqual(outcomes.sort(), ['STALE_READ', 'STALE_READ', 'STALE_READ', 'ok'], name)
    t.true(coordinators.size === 1 && coordinators.has(first), name)
  }
})

test('a strict ordered change tries a failing owner if the key has no other', (t) => {
  const { cluster, send } = world(3, { n: 1 })
  const hasRow = ({ disk }: SimHost) => disk.keys().some((key) => key.startsWith('d'))
  const owner = cluster.hosts.find(hasRow)!
  const [asker] = cluster.hosts.filter((host) => host !== owner) as [SimHost]
  const strict = { isOrdered: true, sloppy: false }
  owner.disk.slowMs = 900
  for (let turn = 0; turn < 8; turn++) send(asker, VISIT)()
  t.is(send(asker, VISIT, { ...strict, deadlineMs: asker.clock.monotonicMs() + 300 })(), 'TIMEOUT')
  t.is(send(asker, VISIT, strict)(), 'ok')
})

test('no write is forwarded to a first owner that has said that it stops', (t) => {
  const { cluster, send, first, second, third, others } = world(4)
  const forwardedTo = new Set<SimHost>()
  cluster.filter(({ type }, _, to) => {
    if (type === 'forwardWrite' || type === 'forwardOffer') forwardedTo.add(to)
    return false
  })
  first.stop(() => {})
  cluster.wait(20)
  const senders = [second, third, ...others]
  const updates = senders.map((host) => send(host, PLUS_ONE))
  t.deepEqual(updates.map((outcome) => outcome()).sort(), ['STALE_READ', 'STALE_READ', 'ok'])
  for (const isOrdered of [false, true])
    for (const host of senders) t.is(send(host, VISIT, { isOrdered })(), 'ok')
  t.false(forwardedTo.has(first))
})

test('an ordered delete waits for the changes before it', (t) => {
  const { cluster, send, read, first } = world(3)
  const outcomes = [send(first, VISIT), send(first, VISIT)]
  cluster.write(first, 'delete', 'k', 'all', { isOrdered: true })
  t.deepEqual([outcomes.map((outcome) => outcome()), read()], [['ok', 'ok'], []])
})

test('a change that removes anything is refused while no owner can be read', (t) => {
  const { cluster, send, first, second, third, others } = world(5)
  cluster.kill([first, second, third])
  cluster.wait(5_000)
  t.is(send(others[0]!, VISIT)(), 'ok')
  for (const removal of [
    { remove: { roles: ['admin'] } },
    { ...VISIT, set: { a: { b: null, c: 1 } } },
    { update: { from: { roles: ['admin'] }, to: { roles: [] } } },
    { update: { from: { n: 0 }, to: {} } },
  ])
    t.is(send(others[0]!, removal)(), 'QUORUM_UNMET')
})

test('a deleted document stays gone if the next one expires while an owner is down', (t) => {
  const { cluster, send, read, first, second, third } = world(3)
  cluster.cut([third], [first, second])
  cluster.wait(5_000)
  t.is(send(third, VISIT, { w: 1, mustExist: true })(), 'ok')
  cluster.kill([third])
  cluster.write(first, 'delete', 'k', 'quorum')
  t.is(send(first, { replaceAll: { code: 4711 } }, { expiryMs: first.timeMs() + 1_000 })(), 'ok')
  cluster.wait(40_000)
  cluster.cut([third], [first, second], false)
  cluster.start([third])
  cluster.settle()
  cluster.wait(5_000)
  t.deepEqual(read(), [])
  const hasRow = ({ disk }: SimHost) => disk.keys().some((key) => key.startsWith('d'))
  cluster.until('all rows are collected', () => !cluster.hosts.some(hasRow), 300_000)
})
