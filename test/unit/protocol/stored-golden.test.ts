/** Placement by group and a node's own records, against the golden files. A change of either would hide stored data. */
import test from 'ava'
import { type Member, Topology } from '../../../src/client/transport/topology.js'
import { Copy } from '../../../src/formats/record-fields.js'
import { keyHash, makeRowKey, makeRowKeys, partitionOf } from '../../../src/kernel/index.js'
import {
  decodeRestarts,
  decodeStandalone,
  encodeRestarts,
  encodeStandalone,
} from '../../../src/node/1-base/records.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { layoutOf, placesByGroup, rowKeyIn, Stage } from '../../../src/protocol/groups/layout.js'
import { decodeState, encodeState } from '../../../src/protocol/membership/state-codec.js'
import { OwnCopies } from '../../../src/protocol/replica/own-copies.js'
import { decodeCovered, encodeCovered } from '../../../src/protocol/replica/rebuild.js'
import { decodeTokens, encodeTokens } from '../../../src/protocol/tokens/tokens.js'
import { decodeHistory, encodeHistory } from '../../../src/protocol/watch/log-history.js'
import { bytes, golden, hex } from '../../support/model/golden.js'

interface Case {
  bucket: string
  atomic: boolean
  key: string
  hashed: string
  hash: string
  rowKey: string
  partitionOf256: number
  partitionOf65536: number
  ungroupedRowKey: string
}

const { cases } = golden<{ cases: Case[] }>('groups.json')
const { records } = golden<{ records: Record<string, string> }>('records.json')
const [A, B] = ['a'.repeat(32), 'b'.repeat(32)]

const storedName = ({ bucket, atomic }: Case) => (atomic ? atomicBucket(bytes(bucket)) : bytes(bucket))

function storedMembership() {
  const state = decodeState(bytes(records.membership!))
  return { state, own: state.facts[0]! }
}

test('groups.json: a node stores each key under its golden row key', (t) => {
  const membership = storedMembership()
  for (const c of cases) {
    const [bucket, key] = [storedName(c), bytes(c.key)]
    const rowKey = rowKeyIn(membership, bucket, key)
    t.is(hex(rowKey), c.rowKey)
    t.is(hex(makeRowKey(bucket, key)), c.rowKey)
    t.is(hex(makeRowKey(bucket, key, false)), c.ungroupedRowKey)
    t.is(keyHash(bucket, bytes(c.hashed)).toString(16).padStart(16, '0'), c.hash)
    t.deepEqual([partitionOf(rowKey, 8), partitionOf(rowKey, 16)], [c.partitionOf256, c.partitionOf65536])
  }
})

test('groups.json: the keys of a page get the same row keys', (t) => {
  const page = cases.filter(({ bucket, atomic }) => bucket === cases[0]!.bucket && !atomic)
  const keys = page.map(({ key }) => bytes(key))
  t.deepEqual(
    makeRowKeys(storedName(page[0]!), keys, true).map(hex),
    page.map(({ rowKey }) => rowKey),
  )
})

test('groups.json: the client finds each golden partition', (t) => {
  const members = Array.from({ length: 256 }, (_, index) => ({ id: String(index) }) as Member)
  const topology = new Topology({ ringDigest: '', members, partitions: members.map((_, index) => [index]) })
  for (const { bucket, key, atomic, partitionOf256 } of cases)
    t.is(topology.ownersOf(bytes(bucket), bytes(key), atomic)[0], members[partitionOf256])
})

test('records.json: the membership says which buckets are not grouped despite their names', (t) => {
  const membership = storedMembership()
  t.like(layoutOf(membership.state), { stage: Stage.IN_USE, hadEarlierRelease: true })
  t.false(placesByGroup(membership, Buffer.from('old@grouped')))
  t.true(placesByGroup(membership, Buffer.from('new@grouped')))
})

test('records.json: the membership is read and written alike', (t) => {
  const { state } = storedMembership()
  t.like(state, {
    birth: { clusterId: 'c'.repeat(32), n: 1, partitions: 2, bornMs: 1_000 },
    changes: [
      { stamp: 1, author: A, kind: 'join', member: A, weight: 1, zone: 'east', atMs: 1_001 },
      { kind: 'join', member: B, weight: 1.5, zone: 'west', after: [{ stamp: 1, author: A }] },
      { kind: 'copies', amount: 1 },
    ],
    facts: [
      { id: A, name: 'n1', address: 'http://n1', peerAddress: 'n1:7500', boot: 3, revision: 2 },
      { incarnation: '1'.repeat(16), session: '2'.repeat(16), speaks: { wire: { min: 1, max: 16 } } },
    ],
    buckets: [
      {
        bucket: 'carts',
        stamp: 7,
        properties: { r: 2, w: 'all', sloppy: false, newest: true, ttlMs: 60_000 },
      },
    ],
    moves: {
      current: [{ level: 1, list: [A] }],
      transfers: [{ by: A, level: 2, transferred: new Map([[1, [B]]]), cutoverAcked: new Set([1]) }],
    },
  })
  t.is(hex(encodeState(state)), records.membership!)
})

test('records.json: the other records are read and written alike', (t) => {
  const holds = <Value>(
    name: string,
    value: Value,
    encode: (value: Value) => Uint8Array,
    decode: (bytes: Uint8Array) => unknown,
  ) => {
    t.deepEqual(decode(bytes(records[name]!)), value, name)
    t.is(hex(encode(value)), records[name]!, name)
  }
  const grants = [
    { scope: 'read', prefix: 'cart' },
    { scope: 'write', prefix: 'orders', exact: true },
  ] as const
  const token = { hash: 'd'.repeat(64), name: 'shop', madeMs: 1_000, endsMs: 2_000, revoked: false, grants }
  holds('tokens', [token], encodeTokens, decodeTokens)
  holds('rebuild', 65_538, encodeCovered, decodeCovered)
  holds('apart', 'why', encodeStandalone, decodeStandalone)
  const restarts = [
    { atMs: 1_000, crashed: false },
    { atMs: 2_000, crashed: true },
  ]
  holds('restarts', restarts, encodeRestarts, decodeRestarts)
  const history = { boot: 5, ring: { high: 6, low: 7 }, logs: [{ log: 8, seq: 9 }] }
  holds('change-logs', history, encodeHistory, decodeHistory)
  const arrived = OwnCopies.decode(bytes(records.arrived!))!
  t.deepEqual([arrived.of(0), arrived.of(1), hex(arrived.encode())], [Copy.none, Copy.whole, records.arrived])
})
