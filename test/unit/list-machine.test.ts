import test from 'ava'
import { limits } from '../../src/common/limits.js'
import { type ListEffect, ListMachine } from '../../src/protocol/coordinator/list.js'
import { ReplicaStatus } from '../../src/wire/messages.js'
import { objectOf } from '../model/objects.js'

const NOTHING = new Uint8Array(0)

test('keys whose replicas differ are read a few at a time, and all are listed', (t) => {
  const members = ['a', 'b']
  const keys = Array.from({ length: 100 }, (_, key) => Buffer.from(`${1000 + key}`))
  const machine = new ListMachine({
    id: 1,
    self: 'a',
    members,
    bucket: Buffer.from('b'),
    prefix: NOTHING,
    after: undefined,
    limit: 1_000,
    r: 2,
    n: 2,
    placement: { ring: { high: 0, low: 0 } as never, owners: members, beyond: [] },
    deadlineMs: 1,
    ownersOf: () => members,
  })
  const out: ListEffect[] = []
  for (const [at, from] of members.entries()) {
    const digest = new Uint8Array(16).fill(at)
    const page = { id: 1, status: ReplicaStatus.ok, incomplete: false, state: NOTHING, done: true }
    const message = {
      type: 'keyPage',
      ...page,
      keys: keys.map((key) => ({ key, live: true, digest })),
    } as const
    machine.step({ kind: 'answer', from, message }, 0, out)
  }
  const found = { status: 'ok', object: objectOf('x', { value: 'v' }), fastest: 'a' } as const
  for (let effect = out[0]; effect?.kind === 'read-key'; effect = out[0]) {
    t.true(out.length <= limits.listPageReads)
    out.shift()
    machine.keyRead(effect.key, found, out)
  }
  t.deepEqual(out[0], {
    kind: 'done',
    conversation: 1,
    outcome: { status: 'ok', keys, done: true, next: undefined },
  })
})
