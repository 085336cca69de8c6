/** Changes from a peer that are framed well, but say something impossible. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { ByteReader, ByteWriter, WireError } from '../../../src/formats/bytes.js'
import { decodeOrder, encodeOrder } from '../../../src/protocol/documents/order.js'
import { decodeChange, encodeChange } from '../../../src/protocol/membership/change-codec.js'
import { clusterAct, nextChange } from '../../../src/protocol/membership/state.js'
import { idOf } from '../../support/model/moving-cluster.js'

test('a forwarded change of a document that is no JSON, or no change, is a WireError', (t) => {
  const write = { operation: new Uint8Array(0), wallMs: 1, expiryMs: 0 }
  const head = encodeOrder({ ...write, change: {}, maxValueBytes: 100 }).subarray(0, -'{}'.length)
  const decoded = (json: string) => decodeOrder({ ...write, value: Buffer.concat([head, Buffer.from(json)]) })
  t.deepEqual(decoded('{"increment":{"n":1}}').change, { increment: { n: 1 } })
  for (const json of ['', '{"set":', '[]', '{"multiply":{}}', '{"increment":{"n":"1"}}'])
    t.throws(() => decoded(json), { instanceOf: WireError }, json)
})

test('a change of N or of the partitions is decoded only within their bounds', (t) => {
  const birth = { clusterId: idOf(1), n: 3, partitions: 8, bornMs: 1 }
  const state = { birth, changes: [], facts: [], buckets: [] }
  for (const [kind, valid, invalid] of [
    ['copies', [1, limits.replicas], [0, limits.replicas + 1]],
    ['split', [1, limits.partitions], [0, 12, 2 * limits.partitions]],
  ] as const) {
    const decoded = (amount: number) => {
      const writer = new ByteWriter(256)
      encodeChange(writer, nextChange(state, idOf(2), clusterAct(kind, amount), 1), true)
      return decodeChange(new ByteReader(writer.take()), true).amount
    }
    for (const amount of valid) t.is(decoded(amount), amount)
    for (const amount of invalid) t.throws(() => decoded(amount), { instanceOf: WireError })
  }
})
