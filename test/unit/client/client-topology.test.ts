/** The client places keys as docs/reference/websocket.md says. A wrong owner would only cost a hop, so no other test would notice. */
import { createHash } from 'node:crypto'
import test from 'ava'
import { type Member, Topology } from '../../../src/client/transport/topology.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'

const members = Array.from({ length: 256 }, (_, index) => ({ id: String(index) }) as Member)
const topology = new Topology({ ringDigest: '', members, partitions: members.map((_, index) => [index]) })

test('a name has the same partition as text and as bytes', (t) => {
  for (const bucket of ['b'.repeat(255), 'košík', 'b'])
    for (const key of ['ü'.repeat(512), '🐎', 'k']) {
      const length = Uint8Array.of(Buffer.byteLength(bucket))
      const owner =
        members[
          createHash('md5')
            .update(length)
            .update(bucket + key)
            .digest()[0]!
        ]
      t.is(topology.ownersOf(bucket, key)[0], owner)
      t.is(topology.ownersOf(Buffer.from(bucket), Buffer.from(key))[0], owner)
    }
})

test('an atomic key is placed by the stored name of its bucket', (t) => {
  for (const key of ['a', 'b', 'c'])
    t.is(topology.ownersOf('košík', key, true), topology.ownersOf(atomicBucket(Buffer.from('košík')), key))
})

test('a name that is too long goes to some node', (t) => {
  for (const name of ['x'.repeat(5_000), new Uint8Array(5_000)]) t.is(topology.ownersOf(name, name).length, 1)
})
