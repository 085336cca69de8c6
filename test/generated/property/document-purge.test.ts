import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { decodeObject } from '../../../src/kernel/index.js'
import type { Change, JsonObject } from '../../../src/protocol/documents/change.js'
import { versionsToPurge } from '../../../src/protocol/documents/deletes/hidden-values.js'
import { cases } from '../../support/full-run.js'
import { DocumentReplica, exchange } from '../../support/model/document-replica.js'

const TEXTS = ['first', 'second', 'third', 'fourth']
const text = fc.constantFrom(...TEXTS)
const list = fc.array(text, { maxLength: 3 })
const objectOf = <Value>(value: fc.Arbitrary<Value>) => fc.dictionary(fc.constantFrom('a', 'b'), value)
const leaf = fc.oneof(text, list, fc.constantFrom(null, 1))
const fields = objectOf(fc.oneof(leaf, objectOf(leaf)))
const act = fc.oneof(
  fc.constantFrom(['exchange', {}], ['delete', {}], ['increment', { a: 1 }]),
  fc.tuple(fc.constantFrom('set', 'replace', 'replaceAll', 'update'), fields),
  fc.tuple(fc.constantFrom('add', 'remove', 'update'), objectOf(list)),
)

test('a purge changes no JSON, and leaves no text that it lacks', async (t) => {
  const property = fc.property(fc.array(fc.tuple(fc.boolean(), act), { minLength: 4 }), (steps) => {
    const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
    for (const [isA, [does, to]] of steps) {
      const side = isA ? a : b
      const update = { from: (side.json ?? {}) as JsonObject, to, seen: side.shown[0]?.seen ?? '' }
      if (does === 'exchange') exchange(a, b)
      else if (does === 'delete') side.delete()
      else side.change({ [does]: does === 'update' ? update : to } as Change)
    }
    exchange(a, b)
    const [json] = a.texts
    fc.pre(json !== undefined)
    a.write([{ change: {}, mustExist: true, purges: true }])
    exchange(a, b)
    const left = TEXTS.filter((one) => Buffer.from(b.row).includes(one) && !json.includes(one))
    assert.deepEqual([b.texts, left, versionsToPurge(decodeObject(b.object).siblings)], [[json], [], []])
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: cases(300) }))
})
