/** Puts that name an expiry, puts that keep it and touches of one plain key, at replicas that merge in any order. */
import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { withoutEnded } from '../../../src/protocol/documents/shared-expiry.js'
import { cases } from '../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../support/model/document-replica.js'

const NEVER = Number.POSITIVE_INFINITY
const hours = (count: number) => START_MS + count * 3_600_000
const replica = fc.nat(2)
const someEnd = fc.constantFrom(hours(1), hours(2), hours(3))
const step = fc.oneof(
  fc.record({ at: replica, names: fc.oneof(someEnd, fc.constant(NEVER)) }),
  fc.record({ at: replica, touches: someEnd }),
  { weight: 2, arbitrary: fc.record({ at: replica, keepsAfterReadAt: replica }) },
  { weight: 2, arbitrary: fc.record({ at: replica, hears: replica }) },
)

const endOf = ({ shown }: DocumentReplica) => Math.max(...shown.map(({ expiryMs = NEVER }) => expiryMs))

test('replicas agree, and a key lives as long as each put says that no other has replaced', async (t) => {
  const property = fc.property(fc.array(step, { maxLength: 16, size: 'max' }), (steps) => {
    const replicas = ['a', 'b', 'c'].map((name) => new DocumentReplica(name))
    /** By replica: the numbers of the naming puts that it has seen. */
    const seen = replicas.map(() => new Set([-1]))
    const standing = new Map([[-1, hours(2)]])
    replicas[0]!.put('first', { expiryMs: hours(2) })
    exchange(...replicas)
    for (const [number, one] of steps.entries()) {
      const own = replicas[one.at]!
      const learn = (from: number) => (seen[one.at] = seen[one.at]!.union(seen[from]!))
      own.nowMs = START_MS + 10 * (number + 1)
      if ('touches' in one) own.touch(one.touches)
      else if ('hears' in one) {
        own.merge(replicas[one.hears]!.object)
        learn(one.hears)
      } else if ('keepsAfterReadAt' in one) {
        own.putKeepingExpiry(`${number}`, replicas[one.keepsAfterReadAt]!.object)
        learn(one.keepsAfterReadAt)
      } else {
        own.put(`${number}`, { expiryMs: one.names === NEVER ? 0 : one.names })
        for (const earlier of seen[one.at]!) standing.delete(earlier)
        seen[one.at]!.add(number)
        standing.set(number, one.names)
      }
    }
    // A merge may extend a version, which the others learn in a second exchange.
    exchange(...replicas.toReversed())
    exchange(...replicas)
    const [a, b, c] = replicas as [DocumentReplica, DocumentReplica, DocumentReplica]
    for (const other of [b, c]) assert.deepEqual(other.object, a.object)
    assert(
      Math.min(endOf(a), hours(9)) >= Math.min(Math.max(...standing.values()), hours(9)),
      'it expires early',
    )
    // Removal takes exactly the values that readers no longer see.
    for (const nowMs of [hours(1), hours(2), hours(3)]) {
      for (const one of [a, b]) one.nowMs = nowMs
      b.merge(withoutEnded(b.object, nowMs, false))
      assert.deepEqual(b.texts, a.texts)
      assert.equal(b.versions.length, a.texts.length)
    }
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: cases(500) }))
})
