/** MessagePack: what is written comes back, in the bytes that others write too, and reading is total. */
import test from 'ava'
import * as fc from 'fast-check'
import {
  MsgpackError,
  MsgpackReader,
  MsgpackWriter,
  PORTABLE_TEXTS,
} from '../../../src/common/encoding/msgpack.js'
import { NODE_TEXTS } from '../../../src/server/websocket/formats.js'
import { cases } from '../../support/full-run.js'

function written(value: unknown, texts = PORTABLE_TEXTS): Buffer {
  const writer = new MsgpackWriter(texts, [], (bytes) => Buffer.allocUnsafe(bytes))
  writer.write(value)
  return Buffer.concat(writer.take())
}

const anything = fc.letrec((tie) => ({
  value: fc.oneof(
    { weight: 4, arbitrary: fc.string({ unit: 'grapheme' }) },
    fc.string({ maxLength: 300 }),
    fc.maxSafeInteger(),
    fc.integer({ min: -40, max: 300 }),
    fc.double({ noNaN: true }),
    fc.boolean(),
    fc.constant(null),
    fc.uint8Array({ maxLength: 300 }),
    fc.bigInt({ min: 2n ** 60n, max: 2n ** 64n - 1n }),
    fc.array(tie('value'), { maxLength: 20 }),
    fc.dictionary(fc.oneof(fc.string(), fc.constant('__proto__')), tie('value'), {
      maxKeys: 20,
      noNullPrototype: true,
    }),
  ),
})).value

for (const [name, texts] of [
  ['portable', PORTABLE_TEXTS],
  ["Node's own", NODE_TEXTS],
] as const) {
  test(`what is written comes back (${name} texts)`, async (t) => {
    await fc.assert(
      fc.property(anything, (value) => {
        const reader = new MsgpackReader(written(value, texts), texts)
        t.deepEqual(plain(reader.read()), plain(value))
        t.true(reader.done)
      }),
      { numRuns: cases(500) },
    )
  })
}

/** Buffers as Uint8Arrays, which are the same bytes. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return [...value]
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  return Object.entries(value).map(([name, member]) => [name, plain(member)])
}

test('any bytes give a value or a MsgpackError', async (t) => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      const reader = new MsgpackReader(bytes)
      try {
        while (!reader.done) reader.read()
      } catch (error) {
        t.true(error instanceof MsgpackError, String(error))
      }
      t.pass()
    }),
    { numRuns: cases(5_000) },
  )
})

test('a length beyond the input is refused before any item is read', (t) => {
  // Bytes, text, array and map with 2 ** 32 - 1 items. Reading the item c1 would give another error.
  for (const type of ['c6', 'db', 'dd', 'df'])
    t.throws(() => new MsgpackReader(Buffer.from(`${type}ffffffffc1`, 'hex')).read(), {
      instanceOf: MsgpackError,
      message: /ends in the middle/,
    })
})

const bytesOf: readonly (readonly [value: unknown, hex: string])[] = [
  [0, '00'],
  [127, '7f'],
  [128, 'cc80'],
  [-1, 'ff'],
  [-32, 'e0'],
  [-33, 'd2ffffffdf'],
  [65_536, 'ce00010000'],
  [2 ** 53 - 1, 'cf001fffffffffffff'],
  [1.5, 'cb3ff8000000000000'],
  [null, 'c0'],
  [true, 'c3'],
  ['é', 'd902c3a9'],
  ['id', 'a26964'],
  [new Uint8Array([1, 2]), 'c4020102'],
  [{ a: [], b: undefined }, '81a16190'],
]

test('the bytes are those of the specification', (t) => {
  for (const [value, hex] of bytesOf) t.is(written(value).toString('hex'), hex, String(value))
})

test('a large byte string is passed on, not copied', (t) => {
  const large = new Uint8Array(100_000)
  const writer = new MsgpackWriter()
  writer.write({ value: large, after: 1 })
  t.true(writer.take().includes(large))
})

test('maps with other keys are Maps, and a name of the prototype is a name', (t) => {
  const map = new MsgpackReader(Buffer.from('8301a16102a16203a163', 'hex')).read()
  t.deepEqual(
    map,
    new Map([
      [1, 'a'],
      [2, 'b'],
      [3, 'c'],
    ]),
  )
  const object = new MsgpackReader(written({ ['__proto__']: { polluted: true } })).read() as Record<
    string,
    unknown
  >
  t.is(Object.getPrototypeOf(object), Object.prototype)
  t.deepEqual(Object.keys(object), ['__proto__'])
})
