/** Stored documents, which a client can also put under their type, and forwarded changes. */
import assert from 'node:assert/strict'
import { limits } from '../../../../src/common/limits.js'
import { WireError } from '../../../../src/formats/bytes.js'
import { decodeObject } from '../../../../src/kernel/index.js'
import { decodeOrder, encodeOrder } from '../../../../src/protocol/documents/order.js'
import { DOCUMENT_TYPE } from '../../../../src/protocol/documents/origins.js'
import { isDeleted } from '../../../../src/protocol/documents/versions.js'
import { DocumentReplica } from '../../../support/model/document-replica.js'
import { GOLDEN_CHANGES, goldenReplicas } from '../../../support/model/golden-documents.js'
import { decoded, type Target } from '../target.js'

const NOTHING = new Uint8Array(0)
/** Each input is put, changed, joined and shown. */
const MEMORY_BYTES = 4 * 1024 * 1024
const golden = () => goldenReplicas().map(({ versions }) => versions[0]!.value)
let sound: Uint8Array | undefined

const documents: Target = {
  name: 'documents',
  memoryBytes: MEMORY_BYTES,
  seeds: golden,
  /** Showing, changing and joining refuse malformed bytes without throwing. */
  run(bytes) {
    sound ??= golden()[0]!
    for (const values of [[bytes], [bytes, sound]]) {
      const replica = new DocumentReplica('a', { keptNames: 1 })
      for (const value of values) replica.put(value, { contentType: DOCUMENT_TYPE, isBlind: true })
      if (replica.texts.length === 0) throw new Error('a value is not shown')
      replica.write(GOLDEN_CHANGES.map((change, at) => ({ change, operation: Uint8Array.of(at) })))
      if (replica.texts.length === 0) throw new Error('a change has left nothing')
    }
  },
}

const tombstones: Target = {
  name: 'document-tombstones',
  memoryBytes: MEMORY_BYTES,
  seeds: () =>
    goldenReplicas().map((replica) => {
      replica.delete()
      return decodeObject(replica.object).siblings[0]!.attributes
    }),
  /** Whatever a tombstone carries, the version beside it can be read, changed and deleted without throwing. */
  run(attributes) {
    sound ??= golden()[0]!
    const replica = new DocumentReplica('a')
    replica.put(sound, { contentType: DOCUMENT_TYPE })
    replica.addTombstone(attributes)
    if (replica.texts.length > 1) throw new Error('a tombstone is shown')
    isDeleted(replica.object)
    replica.change(GOLDEN_CHANGES[0]!)
    replica.delete()
    assert.deepEqual(replica.texts, [])
  },
}

const putJson: Target = {
  name: 'put-documents',
  memoryBytes: MEMORY_BYTES,
  seeds: () => [
    Buffer.from(' {"a\\u0062": [1.0, {"]": "\\""}], "b": {"c": {}, "é": null}, "n": -1e2, "b": {"t": true}}'),
  ],
  words: ['{', '}', '[', ']', '":', ',', '\\"', '\\u0000', '"__proto__":', 'null'],
  /** A JSON object means the same after a change that does nothing. */
  run(bytes) {
    const replica = new DocumentReplica('a')
    replica.put(bytes)
    if (replica.change({}) === undefined) assert.deepEqual(replica.json, JSON.parse(bytes.toString()))
  },
}

const orders: Target = {
  name: 'changes',
  memoryBytes: MEMORY_BYTES,
  seeds: () =>
    GOLDEN_CHANGES.map((change) =>
      encodeOrder({
        change,
        operation: NOTHING,
        wallMs: 1,
        expiryMs: undefined,
        maxValueBytes: limits.valueBytes,
      }),
    ),
  words: [
    '"set":',
    '"increment":',
    '"add":',
    '"remove":',
    '"replace":',
    '"replaceAll":',
    '"update":{"seen":"1.1","to":{},"from":',
    '"__proto__":',
    '{}',
    '[]',
    'null',
    '1e308',
    '1234567890123456789',
  ],
  /** What the check lets pass is applied or refused, and leaves JSON. */
  run(value) {
    const order = decoded(() => decodeOrder({ value, operation: NOTHING, wallMs: 1 }), WireError)
    if (order === undefined) return
    const replica = new DocumentReplica('a')
    replica.change({})
    for (let times = 0; times < 2; times++) replica.change(order.change)
    assert.equal(typeof replica.json, 'object')
  },
}

export const DOCUMENTS: readonly Target[] = [documents, tombstones, putJson, orders]
