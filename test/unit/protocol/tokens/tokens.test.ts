/** Token sets merge in any order, and revoked tokens never return. */
import test from 'ava'
import * as fc from 'fast-check'
import { scopesInWords } from '../../../../src/cli/commands/token.js'
import { WireError } from '../../../../src/formats/bytes.js'
import {
  allows,
  decodeTokens,
  encodeTokens,
  type Grant,
  isRetired,
  mergeTokens,
  parseScope,
  revoked,
  SCOPES,
  scopeText,
  type TokenRecord,
  TokenSet,
} from '../../../../src/protocol/tokens/tokens.js'

const DAY_MS = 24 * 3_600_000

const grant: fc.Arbitrary<Grant> = fc.record({
  scope: fc.constantFrom(...SCOPES),
  prefix: fc.constantFrom('', 'shop-', 'ÿ'),
})
const record: fc.Arbitrary<TokenRecord> = fc
  .record({
    hash: fc.constantFrom('a'.repeat(64), 'b'.repeat(64), 'c'.repeat(64)),
    name: fc.constantFrom('x', 'y'),
    madeMs: fc.nat(3),
    endsMs: fc.nat(3),
    revoked: fc.constant(false),
    grants: fc.array(grant, { maxLength: 3 }),
  })
  .chain((live) => fc.constantFrom(live, { ...live, byCertificate: true as const }, revoked(live)))
const records = fc.array(record, { maxLength: 8 }).map((all) => mergeTokens([], all))

test('merging is commutative, associative and idempotent', async (t) => {
  const law = fc.property(records, records, records, (a, b, c) => {
    t.deepEqual(mergeTokens(a, b), mergeTokens(b, a))
    t.deepEqual(mergeTokens(mergeTokens(a, b), c), mergeTokens(a, mergeTokens(b, c)))
    t.is(mergeTokens(a, a), a)
    t.is(mergeTokens(mergeTokens(a, b), b).length, mergeTokens(a, b).length)
  })
  await t.notThrowsAsync(fc.assert(law))
})

test('merging an old state never brings back a revoked token', async (t) => {
  const law = fc.property(records, record, (old, one) => {
    const now = mergeTokens(mergeTokens(old, [one]), [revoked(one)])
    for (const merged of [mergeTokens(now, old), mergeTokens(old, now), mergeTokens(now, [one])])
      t.is(new TokenSet(merged).find(one.hash, 0), undefined)
  })
  await t.notThrowsAsync(fc.assert(law))
})

test('every set of tokens survives encoding, and invalid bytes throw WireError', async (t) => {
  const law = fc.property(records, fc.nat(), fc.nat(255), (all, at, byte) => {
    const bytes = encodeTokens(all)
    t.deepEqual(decodeTokens(bytes), all)
    bytes[at % bytes.length] = byte
    try {
      decodeTokens(bytes)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
    }
  })
  await t.notThrowsAsync(fc.assert(law))
})

test('an expired token grants nothing, and is retired a day later', (t) => {
  const one = { hash: 'a'.repeat(64), name: 'x', madeMs: 1, endsMs: 1_000, revoked: false, grants: [] }
  const book = new TokenSet([one])
  t.is(book.find(one.hash, 999), one)
  t.is(book.find(one.hash, 1_000), undefined)
  t.false(isRetired(one, 1_000 + DAY_MS))
  t.true(isRetired(one, 1_001 + DAY_MS))
})

test('a prefix grants the buckets that begin with it, but no request that names no bucket', (t) => {
  const may = (grants: Grant[], scope: Grant['scope'], bucket?: string) =>
    allows(
      { hash: '', name: '', madeMs: 0, endsMs: 0, revoked: false, grants },
      scope,
      bucket === undefined ? undefined : Buffer.from(bucket),
    )
  const shop: Grant = { scope: 'admin', prefix: 'shop-' }
  t.true(may([shop], 'admin', 'shop-a'))
  t.true(may([shop], 'read', 'shop-'))
  t.false(may([shop], 'read', 'shop'))
  t.false(may([shop], 'admin'))
  t.true(may([shop], 'status'))
  t.false(may([{ scope: 'write', prefix: '' }], 'read', 'b'))
})

function withScope(text: string): TokenRecord {
  return {
    hash: 'a'.repeat(64),
    name: 'x',
    madeMs: 0,
    endsMs: 0,
    revoked: false,
    grants: [parseScope(text)!],
  }
}

test('an exact scope grants one bucket', (t) => {
  const [one] = decodeTokens(encodeTokens([withScope('read=catalog')])) as [TokenRecord]
  const read = ['catalo', 'catalog', 'catalog-internal'].filter((name) =>
    allows(one, 'read', Buffer.from(name)),
  )
  t.deepEqual(read, ['catalog'])
  t.false(allows(one, 'write', Buffer.from('catalog')))
  t.false(allows(withScope('admin=catalog'), 'admin', undefined))
  t.deepEqual(one.grants.map(scopeText), ['read=catalog'])
  t.deepEqual(parseScope('read:=a'), { scope: 'read', prefix: '=a' })
})

test('every accepted scope is read back, and fits the limit of earlier builds', (t) => {
  const longest = encodeTokens([withScope('read')]).length + 255
  for (const start of ['read:', 'read=', 'write:', 'write=', 'admin:', 'admin=']) {
    for (const name of ['b'.repeat(254), 'b'.repeat(255), '€'.repeat(85), '😀']) {
      const bytes = encodeTokens([withScope(start + name)])
      t.deepEqual(decodeTokens(bytes), [withScope(start + name)])
      t.true(bytes.length <= longest)
    }
    for (const name of ['', 'b'.repeat(256), 'é'.repeat(128), '\ud800'])
      t.is(parseScope(start + name), undefined)
  }
})

test('scopes are said in words', (t) => {
  const words = {
    'read,write:shop-': 'reads all buckets; writes those that begin with shop-',
    'read:a,read:b*': 'reads buckets that begin with a or "b*"',
    'read=catalog,write=a,write=b,write:c':
      'reads the bucket catalog; writes the buckets a, b and those that begin with c',
    'read:a,read': 'reads all buckets',
    'admin=a': 'reads, writes and configures the bucket a',
    'read:a,admin': 'reads and writes all buckets; changes the cluster and its tokens',
    status: 'sees status and metrics only',
  }
  for (const [scopes, said] of Object.entries(words)) t.is(scopesInWords(scopes.split(',')), said)
})
