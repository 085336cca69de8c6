/** What a write of a document may take for known: by its coordinator's read, and by the client that gets its context. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { CoordinatedWrite, WritePlan } from '../../../../src/protocol/coordinator/write-plan.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { ChangeMachine } from '../../../../src/protocol/documents/change-machine.js'
import { DocumentWrite } from '../../../../src/protocol/documents/document-write.js'
import type { ChangeOrder } from '../../../../src/protocol/documents/order.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'

const NOTHING = new Uint8Array(0)
const RULES = {
  ...{ node: 1, nowMs: START_MS + 100, newest: false, ttlMs: undefined, prunable: undefined },
  keptNames: limits.documentOperations,
}

test('a coordinator is informed by a majority, and knows its own writes only by the quorum of a local read', (t) => {
  for (const zone of [undefined, 'east'])
    for (const ownersRead of [0, 1, 2, 3]) {
      const document = new DocumentWrite(() => [], RULES)
      const plan = { placement: { owners: [...'abcde'] } } as unknown as WritePlan
      const machine = new ChangeMachine({ zone } as CoordinatedWrite, plan, { r: 2 } as never, document)
      Object.defineProperty(machine, 'ownersRead', { value: ownersRead })
      Reflect.get(machine, 'task').call(machine, undefined)
      t.deepEqual(
        [document.isInformed, document.hasOwnWrites, document.unread !== undefined, machine.hasReadSloppily],
        [ownersRead === 3, zone !== undefined && ownersRead >= 2, ownersRead === 0, ownersRead < 2],
      )
    }
})

/** The position of the change whose client knows all that was written; −1 if none does. */
function knower(object: Uint8Array, ...changes: Change[]): number {
  const orders = changes.map(
    (change): ChangeOrder => ({
      change,
      operation: NOTHING,
      wallMs: RULES.nowMs,
      expiryMs: undefined,
      maxValueBytes: limits.valueBytes,
    }),
  )
  const write = new DocumentWrite(() => orders, RULES)
  write.isInformed = true
  write.derive(object, new ActorSource('1'.repeat(16), 0).next)
  if (write.refusals.size > 0) throw new Error('a change has failed')
  return orders.indexOf(write.fullyKnownTo!)
}

test('a client knows the whole document after its replace, or after an update that is alone and had read all', (t) => {
  const one = new DocumentReplica('a')
  one.change({ set: { a: 1 } })
  const update: Change = { update: { from: { a: 1 }, to: { a: 2 }, seen: one.shown[0]!.seen! } }
  const other: Change = { increment: { n: 1 } }
  t.is(knower(one.object, update), 0)
  t.is(knower(NOTHING, { update: { from: {}, to: { a: 1 } } }), 0)
  t.is(knower(one.object, { replaceAll: { a: 1 } }, { replaceAll: { b: 1 } }), 1)
  for (const changes of [[other], [other, update], [update, other]]) t.is(knower(one.object, ...changes), -1)
  one.change(other)
  t.is(knower(one.object, update), -1)
})

test('a write by a slow clock still wins over what had lost to the write that it has seen', (t) => {
  const writes: ((json: JsonObject) => Change)[] = [
    (json) => ({ replaceAll: json }),
    (json) => ({ replace: { in: json } }),
    (json) => ({ set: { text: JSON.stringify(json) } }),
  ]
  for (const [write, between] of writes.flatMap((one) => [[one, {}] as const, [one, { fast: 1 }] as const])) {
    const [fast, slow, other, alone] = ['a', 'b', 'c', 'd'].map((name) => new DocumentReplica(name))
    fast!.change(write({}))
    exchange(fast!, slow!, other!)
    fast!.nowMs += 2_000
    other!.nowMs += 1_000
    fast!.change(write(between))
    other!.change(write({ other: 1 }))
    exchange(fast!, slow!)
    for (const one of [slow!, alone!]) one.change(write({ slow: 1 }))
    exchange(slow!, other!)
    t.deepEqual(other!.json, alone!.json)
  }
})
