/** What the replay of hints makes of each outcome, and what it tells other services. */
import test from 'ava'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import { HintReplay } from '../../../../src/node/2-local/hints/hint-replay.js'
import type { HintRef } from '../../../../src/protocol/hints/replay.js'
import { AS_IS, B, C, FakeNode } from '../../../support/scripted/fake-node.js'
import { KEY } from '../../protocol/state-machines.js'

function replaying(twist = AS_IS) {
  const node = new FakeNode()
  const count = { hints: 1, targets: [B], replayed: 0, hintsFor: (id: string) => Number(id === B) }
  const scan = (_: string, _from: unknown, done: (found: HintRef[]) => void) =>
    done([{ rowKey: KEY, bytes: 1 }])
  Object.assign(node.replica.hints, { count, scan, mayReplay: true, mayHoldFor: (id: string) => id === B })
  twist(node)
  const replay = new HintReplay(node.deps({ coordinator: { placement: node.ring.placementOf } }))
  node.tick(replay)
  return { node, count, replay }
}

test('HintReplay replays to a target that is up or removed, until it is stopped', (t) => {
  const { node, replay } = replaying(({ down }) => down.add(B))
  t.false(replay.isBusy)
  node.membership.record('remove', B)
  node.tick(replay)
  t.deepEqual([replay.isBusy, node.begun[0]!.machine.deadlineMs], [true, 10_000])
  replay.stop()
  node.begun.pop()!.done('replayed')
  node.tick(replay, 60_000)
  t.deepEqual([replay.isBusy, replay.isReplayingTo(C), replay.hasHintsFor(C)], [false, false, false])
})

test('HintReplay delivers nothing while the hints are counted', (t) => {
  const { node, replay } = replaying(({ replica }) => Object.assign(replica.hints, { mayReplay: false }))
  t.is(node.begun.length, 0)
  Object.assign(node.replica.hints, { mayReplay: true })
  node.tick(replay)
  t.is(node.begun.length, 1)
})

test('HintReplay lets nobody wait for hints that fail or cannot be read', (t) => {
  const cases = [
    ['replayed', 1, true, true],
    ['gone', 0, true, true],
    ['failed', 0, false, true],
    [OVERLOADED, 0, false, true],
    ['unreadable', 0, false, false],
  ] as const
  for (const [result, replayed, isReplaying, hasHints] of cases) {
    const { node, count, replay } = replaying()
    node.begun.pop()!.done(result)
    node.tick(replay, 1_000)
    node.begun.pop()!.done(result)
    t.deepEqual(
      [count.replayed, replay.isReplayingTo(B), replay.hasHintsFor(B)],
      [2 * replayed, isReplaying, hasHints],
    )
  }
})
