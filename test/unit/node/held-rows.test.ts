import test from 'ava'
import { HeldRows } from '../../../src/node/1-base/held-rows.js'
import { Conversations } from '../../../src/node/2-local/peers/conversations.js'
import type { Effect, StateMachine } from '../../../src/protocol/effects.js'

const MiB = 1024 * 1024

function heldRows() {
  const rows = new HeldRows<string>(3 * MiB)
  const again: string[] = []
  const take = (holder: string, bytes: number) => rows.take(holder, bytes, () => again.push(holder))
  return { rows, again, take }
}

test('rows that do not fit are read again in order, and their room is reserved', (t) => {
  const { rows, again, take } = heldRows()
  t.deepEqual(
    [take('a', 2 * MiB), take('b', 2 * MiB), take('c', MiB), take('d', MiB)],
    [true, false, false, false],
  )
  t.true(take('small', 1_000))
  rows.release('a')
  t.deepEqual(again, ['b', 'c'])
  t.deepEqual([take('b', 2 * MiB), take('c', MiB)], [true, true])
  rows.release('c')
  t.deepEqual(again, ['b', 'c', 'd'])
})

test('a row above the limit goes alone, and a holder that gives up lets the next one in', (t) => {
  const { rows, again, take } = heldRows()
  t.deepEqual(
    [take('a', MiB), take('gone', 8 * MiB), take('b', MiB), take('huge', 8 * MiB)],
    [true, false, false, false],
  )
  rows.release('gone')
  t.deepEqual(again, ['b'])
  rows.release('a')
  rows.release('b')
  t.deepEqual(again, ['b', 'huge'])
})

test('a conversation holds its row until it is answered, and hint replays have their own room', (t) => {
  const conversations = new Conversations(
    0,
    () => {},
    (error) => t.fail(String(error)),
  )
  for (const id of [1, 2, 3]) {
    const answer = (_input: unknown, _nowMs: number, out: Effect[]) =>
      void out.push({ kind: 'done', conversation: id, outcome: undefined })
    const machine: StateMachine = {
      id,
      deadlineMs: 1,
      rowKey: Buffer.of(id),
      start() {},
      step: answer,
      expire() {},
    }
    conversations.begin(machine, 0, () => {})
  }
  let reads = 0
  t.true(conversations.mayHold(1, 'requests', 100 * MiB, () => reads++))
  t.false(conversations.mayHold(2, 'requests', MiB, () => reads++))
  t.true(conversations.mayHold(3, 'hints', MiB, () => reads++))
  t.is(reads, 0)
  conversations.step(1, { kind: 'late' }, 0)
  t.is(reads, 1)
})
