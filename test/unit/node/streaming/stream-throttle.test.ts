/** How streamed rows are counted and throttled. */
import test from 'ava'
import { type OutgoingRow, StreamThrottle } from '../../../../src/node/4-upkeep/streaming/stream-throttle.js'
import { ExchangeThrottle, type Sender } from '../../../../src/node/6-features/anti-entropy/anti-entropy.js'
import type { Effect } from '../../../../src/protocol/effects.js'
import type { Membership } from '../../../../src/protocol/membership/membership.js'
import type { Message } from '../../../../src/wire/messages.js'

const KiB = 1024
const RING = { high: 1, low: 2 }

/** Row keys are one byte: their partition. */
function membership(...moving: number[]): Membership {
  const ring = {
    moving: new Map(moving.map((partition) => [partition, {}])),
    partitionOf: (rowKey: Uint8Array) => rowKey[0]!,
  }
  return { ring } as unknown as Membership
}

function row(partition: number, bytes: number): OutgoingRow {
  return { rowKey: Uint8Array.of(partition), object: new Uint8Array(bytes - 1) }
}

test('rows of partitions that move are counted once each when they leave, others are not; cleanup counts every copy', (t) => {
  const throttle = new StreamThrottle(membership(3, 4), 0, undefined)
  let left = 0
  const leave = () => {
    left++
  }
  throttle.send('given', [row(3, 100)], { leave })
  throttle.send('asked', [row(4, 50), row(5, 1_000), row(3, 7)], { leave })
  throttle.send('pages', [row(5, 1_000)], { leave })
  t.is(left, 3)
  t.deepEqual([throttle.rowsSent, throttle.bytesSent], [3, 157])
  t.true(throttle.mayCleanUp())
  throttle.countCleanedUp(row(9, 10), 3)
  t.deepEqual([throttle.rowsSent, throttle.bytesSent], [6, 187])
})

test('with a rate limit a row is counted when it is sent, and not at all if its conversation has ended', (t) => {
  const throttle = new StreamThrottle(membership(1), 0, 100 * KiB)
  const said: string[] = []
  const departure = (name: string, isWanted: boolean) => ({
    leave: () => void said.push(name),
    isWanted: () => isWanted,
    drop: () => void said.push(`not ${name}`),
  })
  throttle.send('asked', [row(1, 100 * KiB)], departure('a', true))
  throttle.send('asked', [row(1, 1_000)], departure('b', false))
  throttle.send('asked', [row(1, 2_000)], departure('c', true))
  t.is(throttle.bytesSent, 100 * KiB)
  t.true(throttle.isWaiting)
  for (let nowMs = 25; nowMs <= 1_000; nowMs += 25) throttle.tick(nowMs)
  t.deepEqual(said, ['a', 'not b', 'c'])
  t.is(throttle.bytesSent, 100 * KiB + 2_000)
  t.false(throttle.isWaiting)
})

interface Exchanging extends Sender {
  readonly name: string
}

function sending(perSecond: number | undefined) {
  const sent: string[] = []
  const ended = new Set<Sender>()
  const governor = {
    units: 10,
    may: () => governor.units > 0,
    spend: (_: string, units: number) => {
      governor.units -= units
    },
  }
  const throttle = new StreamThrottle(membership(), 0, perSecond)
  const departures = new ExchangeThrottle<Exchanging>({
    ...{ governor, throttle },
    isUnderWay: (sender) => !ended.has(sender),
    perform: ({ to, message }) => void sent.push(`${to} ${message.type}`),
  })
  return { sent, ended, governor, throttle, departures }
}

function effect(to: string, message: Message): Extract<Effect, { kind: 'send' }> {
  return { kind: 'send', conversation: 1, to, message }
}

const ROW: Message = {
  ...{ type: 'replicaWrite', id: 1, leftMs: 1, ring: RING, rowKey: Uint8Array.of(1), durable: false },
  object: new Uint8Array(100 * KiB),
}
const QUESTION: Message = { type: 'treeNodes', id: 1, ring: RING, places: [] }

test('an exchange whose rows wait for the rate says so, and holds no question of another one up', (t) => {
  const { sent, ended, throttle, departures } = sending(100 * KiB)
  const [a, b]: Exchanging[] = [
    { name: 'a', rowsWaiting: 0 },
    { name: 'b', rowsWaiting: 0 },
  ]
  for (let i = 0; i < 3; i++) departures.send(a!, effect('a', ROW))
  departures.send(b!, effect('b', QUESTION))
  t.deepEqual(sent, ['a replicaWrite', 'b treeNodes'])
  t.is(a!.rowsWaiting, 2)
  t.is(b!.rowsWaiting, 0)
  throttle.tick(1_100)
  t.deepEqual(sent, ['a replicaWrite', 'b treeNodes', 'a replicaWrite'])
  t.is(a!.rowsWaiting, 1)
  ended.add(a!)
  throttle.tick(10_000)
  t.is(sent.length, 3, 'what has ended sends no more')
  t.false(throttle.isWaiting)
})

test('questions and rows wait in order until the governor grants them', (t) => {
  const { sent, governor, departures } = sending(undefined)
  const one: Exchanging = { name: 'a', rowsWaiting: 0 }
  governor.units = 1
  departures.send(one, effect('a', ROW))
  departures.send(one, effect('b', QUESTION))
  departures.send(one, effect('c', ROW))
  t.deepEqual(sent, ['a replicaWrite'])
  governor.units = 1
  departures.release()
  t.deepEqual(sent, ['a replicaWrite', 'b treeNodes'])
  governor.units = 5
  departures.release()
  t.deepEqual(sent, ['a replicaWrite', 'b treeNodes', 'c replicaWrite'])
  t.is(one.rowsWaiting, 0)
})
