/** Cleanup drops a row after the outcome `held`, and after no other. Seeds seldom make such a transfer fail. */
import test from 'ava'
import type { Effect, Input, Placement } from '../../../../src/protocol/effects.js'
import {
  RowTransferMachine,
  type RowTransferOutcome,
} from '../../../../src/protocol/transfer/row-transfer.js'
import { ReplicaStatus } from '../../../../src/wire/messages.js'
import { NOTHING } from '../state-machines.js'

const ownedBy = (...owners: readonly string[]) => ({ owners }) as Placement

function answer(from: string, status: ReplicaStatus = ReplicaStatus.ok): Input {
  return { kind: 'answer', from, message: { type: 'replicaWritten', id: 1, status, state: NOTHING } }
}

function outcomesAfter(...inputs: (Input | 'deadline')[]): RowTransferOutcome[] {
  const machine = new RowTransferMachine(
    1,
    'self',
    { rowKey: NOTHING, object: NOTHING },
    ownedBy('a', 'b'),
    100,
  )
  const out: Effect<RowTransferOutcome>[] = []
  machine.start(0, out)
  for (const input of inputs) {
    if (input === 'deadline') machine.expire(100, out)
    else machine.step(input, 1, out)
  }
  return out.flatMap((effect) => (effect.kind === 'done' ? [effect.outcome] : []))
}

test('a row transfer needs an answer from each owner', (t) => {
  t.deepEqual(outcomesAfter(answer('a'), answer('a'), answer('c')), [])
  t.deepEqual(outcomesAfter(answer('a'), answer('b')), ['held'])
})

test('a row transfer fails if an owner is overloaded, lost or late, or has the row only in memory', (t) => {
  const [busy, buffered] = [answer('b', ReplicaStatus.overloaded), answer('b', ReplicaStatus.buffered)]
  for (const trouble of [busy, buffered, { kind: 'lost', to: 'b' }, 'deadline'] as const)
    t.deepEqual(outcomesAfter(answer('a'), trouble, answer('b')), ['failed'])
})

test('a row transfer passes over a full owner only if another has the row', (t) => {
  t.deepEqual(outcomesAfter(answer('a'), answer('b', ReplicaStatus.full)), ['held'])
  t.deepEqual(outcomesAfter(answer('a', ReplicaStatus.full), answer('b', ReplicaStatus.full)), ['failed'])
})

test('a row transfer starts over with other owners, and ends if this node is one', (t) => {
  const moved = (...owners: string[]): Input => ({ kind: 'placement', placement: ownedBy(...owners) })
  const stale = [answer('a'), answer('b', ReplicaStatus.stale)]
  t.deepEqual(outcomesAfter(...stale, moved('a', 'c'), answer('c')), [])
  t.deepEqual(outcomesAfter(...stale, moved('a', 'c'), answer('c'), answer('a')), ['held'])
  t.deepEqual(outcomesAfter(...stale, moved('a', 'self')), ['owned'])
})
