/** What a key can tell about earlier writes, and the states that a node keeps for its streaks. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ANY, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import {
  decideWithReceipts,
  decodeReceipts,
  encodeReceipts,
} from '../../../../src/protocol/atomic/receipts.js'
import { decodeRegister, encodeAccepted, NO_REGISTER } from '../../../../src/protocol/atomic/register.js'
import { Streaks } from '../../../../src/protocol/atomic/streak.js'
import type { ForwardTicket } from '../../../../src/wire/atomic.js'
import { NOTHING } from '../state-machines.js'

const INCREMENT = { kind: 'increment', by: 1, ttlMs: 0 } as const
const GET = { kind: 'get' } as const
const ticketOf = (number: number, sentMs: number, more = {}) => ({
  node: 7,
  number,
  sentMs,
  oldestOpen: 0,
  ...more,
})

class Key {
  register = NO_REGISTER
  wallMs = 100

  /** Decides at the next ballot, in a round that begins now. */
  ask(operation: AtomicOperation, ticket?: ForwardTicket, proposedAt?: number, node = 1): string | number {
    const ballot = this.register.accepted + 1
    const result = { result: 'counted', count: -1, version: 0, expiryMs: 0 } as const
    const proposals = proposedAt === undefined ? [] : [{ ballot: proposedAt, result }]
    const { wallMs } = this
    const { state, receipts, verdicts, isChanged } = decideWithReceipts(
      this.register,
      [{ operation, id: undefined, proposals, ticket }],
      { ballot, wallMs, floor: 0 },
      { node, sentMs: wallMs },
    )
    if (isChanged) this.register = decodeRegister(encodeAccepted(ballot, state, encodeReceipts(receipts)))
    const verdict = verdicts[0]!
    return typeof verdict === 'string'
      ? verdict
      : verdict.result === 'counted'
        ? verdict.count
        : verdict.result
  }
}

test('a ticket counts once, and not at all after an inquiry has missed it', (t) => {
  const key = new Key()
  t.deepEqual(
    [INCREMENT, INCREMENT, GET].map((operation) => key.ask(operation, ticketOf(0, 10))),
    [1, 1, 1],
  )
  t.is(key.ask(INCREMENT, ticketOf(0, 10, { node: 8 })), 2)
  t.deepEqual([key.ask(GET, ticketOf(1, 20)), key.ask(GET, ticketOf(2, 15))], ['read', 'read'])
  t.deepEqual(
    [key.ask(INCREMENT, ticketOf(1, 20)), key.ask(INCREMENT, ticketOf(1, 20), 99)],
    ['fenced', 'unknown'],
  )
  t.is(key.ask(INCREMENT, ticketOf(3, 21)), 3)
})

test('an inquiry is in doubt once its receipt may have been forgotten', (t) => {
  const losses: ((key: Key) => unknown)[] = [
    (key) => Object.assign(key, { wallMs: 101 + limits.maxTimeoutMs }).ask(INCREMENT),
    (key) =>
      Array.from({ length: limits.atomicReceipts }, (_, at) => key.ask(INCREMENT, ticketOf(at + 2, 50))),
    (key) => Object.assign(key.register, { receipts: undefined }),
    (key) => Object.assign(key.register, { receipts: Uint8Array.of(0x80) }),
  ]
  for (const lose of losses) {
    const key = new Key()
    key.ask(INCREMENT, ticketOf(0, 100))
    lose(key)
    t.deepEqual([key.ask(GET, ticketOf(0, 100)), key.ask(GET, ticketOf(1, 101))], ['unknown', 'read'])
  }
})

test('a result that is too large for a receipt is in doubt', (t) => {
  const key = new Key()
  const value = Buffer.alloc(limits.receiptResultBytes)
  key.ask({ kind: 'put', expects: ANY, value, attributes: NOTHING, ttlMs: 0, name: undefined })
  t.is(key.ask({ kind: 'delete', expects: ANY, takes: true, name: undefined }, ticketOf(0, 10)), 'taken')
  t.is(key.ask(GET, ticketOf(0, 10)), 'unknown')
})

test('a proposal without a receipt is made again only if no receipt was lost', (t) => {
  const cases = [
    [{}, limits.atomicNames + 2],
    [{ lostBallot: 1 }, 'unknown'],
    [{ forgottenMs: 100 }, 'unknown'],
  ] as const
  for (const [marks, expected] of cases) {
    const key = new Key()
    for (let count = 0; count <= limits.atomicNames; count++) key.ask(INCREMENT)
    Object.assign(key.register, {
      receipts: encodeReceipts({ ...decodeReceipts(key.register.receipts!)!, ...marks }),
    })
    t.is(key.register.state!.horizon, 1)
    t.is(key.ask(INCREMENT, undefined, 1, 2), expected)
  }
})

test('Streaks forgets a state after its time, and the oldest when it is full', (t) => {
  const streaks = new Streaks()
  const keep = (key: string, bytes = 1) =>
    streaks.keep(key, { ballot: 1, object: Buffer.alloc(bytes), electorate: { high: 0, low: 0 } })
  const kept = () => [...'abcde'].filter((key) => streaks.of(key)).join('')
  keep('a')
  t.deepEqual(
    [0, 1, limits.streakMs / 2].map((nowMs) => {
      streaks.tick(nowMs)
      return kept()
    }),
    ['a', 'a', ''],
  )
  for (const key of 'abcde') keep(key, limits.streakBytes / 4)
  streaks.end('c')
  t.is(kept(), 'de')
  streaks.clear()
  t.is(kept(), '')
})
