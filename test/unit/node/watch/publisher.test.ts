/** The bounds of a member's subscriptions. A subscriber is told of each one that is dropped. */
import test from 'ava'
import { ExpiryIndex } from '../../../../src/node/2-local/replica/expiry-index.js'
import type { Started } from '../../../../src/node/2-local/startup.js'
import { Publisher } from '../../../../src/node/6-features/watch/publisher.js'
import type { KeyCommit } from '../../../../src/protocol/replica/key-queues.js'
import { imposeLimits } from '../../../generated/sim/drawn-limits.js'
import { putRow } from '../../../support/model/objects.js'
import { B, FakeNode } from '../../../support/scripted/fake-node.js'
import { FIELDS, KEY, NOTHING } from '../../protocol/state-machines.js'

function publishing() {
  const node = new FakeNode()
  Object.assign(node.outbox, { hold() {}, release: () => false })
  Object.assign(node.replica, { expiryIndex: new ExpiryIndex(node.guard as never, false) })
  const started = { own: node.membership.own, report: { lost: 'nothing', boot: 1 } } as Started
  const publisher = new Publisher(node.deps({ changeLogBytes: 1_000 }), started)
  const range = { bucket: Buffer.from('b'), prefix: NOTHING, exact: false }
  const subscribe = (id: number) =>
    publisher.handlers.watchSubscribe!(B, { type: 'watchSubscribe', id, range })
  return { node, publisher, subscribe }
}

test.serial('Publisher refuses subscriptions beyond its bound', (t) => {
  t.teardown(imposeLimits({ watches: 2 }))
  const { node, publisher, subscribe } = publishing()
  for (const id of [1, 2, 3]) subscribe(id)
  t.deepEqual([publisher.subscriptions, node.messages], [2, [{ type: 'watchDropped', id: 3, to: B }]])
})

test.serial('Publisher drops a subscriber whose notices pile up on a congested link', (t) => {
  t.teardown(imposeLimits({ watchNoticeBytesWaiting: 1 }))
  const { node, publisher, subscribe } = publishing()
  const commit: Partial<KeyCommit> = {
    rowKey: KEY,
    row: putRow(NOTHING, 'x', {}),
    expiryMs: 0,
    operations: [{ kind: 'write', conversation: 1, write: FIELDS, context: NOTHING }],
  }
  subscribe(1)
  for (const isCongested of [false, true]) {
    node.isCongested = isCongested
    publisher.committed([commit as KeyCommit])
    t.deepEqual([publisher.subscriptions, node.told()], isCongested ? [0, ['b:watchDropped']] : [1, []])
  }
})
