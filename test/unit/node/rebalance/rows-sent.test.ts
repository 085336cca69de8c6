/** How often a move sends a row. */
import test from 'ava'
import type { Message } from '../../../../src/wire/messages.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEYS = Array.from({ length: 240 }, (_, number) => `${number}`.padEnd(1_000, '.'))

function rowsIn(message: Message): readonly { object: Uint8Array }[] {
  if (message.type === 'rangeRows' || message.type === 'segmentRowsFound')
    return message.rows.filter(({ object }) => object.length > 0)
  return message.type === 'replicaWrite' ? [message] : []
}

/** Four hosts, of which `members` hold the keys. `sent` counts the rows that each gets from then on. */
function filled(members: number, options = {}) {
  const cluster = ScriptedCluster.formed(4, { n: 3, partitions: 16, ...options }, members)
  for (const key of KEYS) cluster.write(cluster.hosts[0]!, 'put', key)
  cluster.settle(cluster.hosts.slice(0, members))
  const sent = cluster.hosts.map(() => 0)
  const distinct = new Set<string>()
  cluster.filter((message, _, to) => {
    sent[cluster.hosts.indexOf(to)]! += rowsIn(message).length
    for (const { object } of rowsIn(message)) distinct.add(Buffer.from(object).toString('latin1'))
    return false
  })
  return { cluster, sent, distinct, all: () => sent.reduce((sum, rows) => sum + rows) }
}

test('a join sends each moved row once, and the former owners drop theirs', (t) => {
  const { cluster, sent, distinct } = filled(3)
  const joiner = cluster.hosts[3]!
  cluster.start([joiner])
  cluster.settle()
  cluster.wait(10_000)

  t.true(distinct.size > 0.6 * KEYS.length)
  t.is(sent[3], distinct.size)
  const dropped = cluster.hosts.map(({ node }) => node!.measurements().get('transfer_rows_dropped_total')!)
  t.is(
    dropped.reduce((sum, rows) => sum + rows),
    distinct.size,
  )
  t.deepEqual(sent.slice(0, 3), [0, 0, 0])
  t.true(KEYS.every((key) => cluster.has(joiner, key) === true))
})

test('a leave sends each moved row once', (t) => {
  const { cluster, distinct, all } = filled(4)
  const [first, leaver] = [cluster.hosts[0]!, cluster.hosts[3]!]
  cluster.ask(first, (node, deadlineMs, done) =>
    node.change({ kind: 'leave', member: leaver.name, deadlineMs }, done),
  )
  cluster.settle(cluster.hosts.slice(0, 3))
  cluster.wait(10_000)

  t.true(distinct.size > 0.6 * KEYS.length)
  t.is(all(), distinct.size)
  t.true(KEYS.every((key) => cluster.has(first, key) === true))
})

test('a joiner that restarts does not fetch its finished partitions again', (t) => {
  const { cluster, sent, distinct } = filled(3, { transferRate: 33_000 })
  const joiner = cluster.hosts[3]!
  cluster.start([joiner])
  cluster.until('half of the rows have arrived', () => sent[3]! > KEYS.length / 2)
  cluster.kill([joiner])
  cluster.start([joiner])
  cluster.settle()

  const held = distinct.size
  t.true(sent[3]! < 1.35 * held, `${sent[3]} rows were sent for ${held}`)
})

test('a join during a refill makes the refilled node fetch no row twice', (t) => {
  const { cluster, sent } = filled(3, { transferRate: 33_000 })
  const [wiped, joiner] = [cluster.hosts[2]!, cluster.hosts[3]!]
  cluster.kill([wiped])
  wiped.disk.wipe()
  cluster.start([wiped])
  cluster.until('some rows have arrived', () => sent[2]! > KEYS.length / 8)
  cluster.start([joiner])
  cluster.settle()

  t.true(sent[2]! <= 1.05 * KEYS.length, `${sent[2]} rows were sent`)
  t.true(KEYS.every((key) => cluster.has(wiped, key) === true))
})
