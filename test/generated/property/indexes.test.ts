import test from 'ava'
import * as fc from 'fast-check'
import type { Change } from '../../../src/protocol/documents/change.js'
import { DOCUMENT_TYPE } from '../../../src/protocol/documents/origins.js'
import { visibleVersions } from '../../../src/protocol/documents/versions.js'
import {
  CREATED,
  DROPPED,
  definitionOf,
  INDEX_REGISTER,
  indexName,
} from '../../../src/protocol/indexes/definitions.js'
import { areFiledAlike, filedTerms, shownTerms } from '../../../src/protocol/indexes/extract.js'
import {
  between,
  equalTo,
  filedAs,
  isScalar,
  keyAt,
  positionsOf,
  startingWith,
  termOf,
} from '../../../src/protocol/indexes/terms.js'
import { cases } from '../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../support/model/document-replica.js'

const RUNS = { seed: 1, numRuns: cases(500) }
const unit = fc.constantFrom('\0', '\x01', '\x02', 'a', 'é', '\uffff', '😀')
const text = fc
  .tuple(fc.constantFrom(0, 254), fc.string({ unit, maxLength: 4 }))
  .map(([length, end]) => 'x'.repeat(length) + end)
const number = fc.double({ noNaN: true })
const key = fc
  .uint8Array({ minLength: 1, maxLength: 3 })
  .map((bytes) => Buffer.from(bytes).toString('latin1'))
const order = <Value>(one: Value, other: Value) => Number(one > other) - Number(one < other)

test('numbers are filed in their order, and texts by their first 256 bytes and then by key', async (t) => {
  await fc.assert(
    fc.property(number, number, (a, b) => order(termOf(a), termOf(b)) === order(a, b)),
    RUNS,
  )
  t.is(termOf(-0), termOf(0))
  const start = (one: string) => Buffer.from(one).subarray(0, 256)
  await fc.assert(
    fc.property(text, key, text, key, (a, keyA, b, keyB) => {
      t.is(
        order(filedAs(termOf(a)) + keyA, filedAs(termOf(b)) + keyB),
        start(a).compare(start(b)) || order(keyA, keyB),
      )
    }),
    RUNS,
  )
})

test('a position gives its key back', async (t) => {
  await fc.assert(
    fc.property(fc.oneof(text, number, fc.constantFrom(null, true)), key, (value, name) => {
      t.deepEqual(keyAt(Buffer.from(filedAs(termOf(value)) + name, 'latin1')), Buffer.from(name, 'latin1'))
    }),
    RUNS,
  )
})

test('a condition holds exactly the texts that match, and its scan reaches each of them', async (t) => {
  const isBelow = (one: string, other: string) => Buffer.from(one).compare(Buffer.from(other)) < 0
  await fc.assert(
    fc.property(text, text, key, (value, bound, name) => {
      for (const [range, matches] of [
        [equalTo(bound), value === bound],
        [startingWith(bound), value.startsWith(bound)],
        [between(bound, undefined), !isBelow(value, bound)],
        [between(undefined, bound), isBelow(value, bound)],
      ] as const) {
        const [term, { start, end }] = [termOf(value), positionsOf(range)]
        t.is(range.low <= term && term < range.high, matches)
        if (matches) t.true(start <= filedAs(term) + name && filedAs(term) + name < end)
      }
    }),
    { ...RUNS, numRuns: cases(3_000) },
  )
})

const PATH = ['a', 'é']
const scalar = fc.constantFrom<unknown>('x', 'ü"', 1, 2.5, true)
const value = fc.oneof(scalar, fc.array(scalar, { maxLength: 2 }), fc.constantFrom(null, { deeper: 1 }))
const nested = (inner: unknown) => ({ a: { é: inner } })

function histories(counts: boolean) {
  const change = fc.oneof(
    ...['set', 'replace', 'replaceAll'].map((name) => value.map((one) => ({ [name]: nested(one) }))),
    ...['add', 'remove'].map((name) => scalar.map((one) => ({ [name]: nested([one]) }))),
    fc.constantFrom({ set: { a: null } }, { set: { a: 5 } }, { replace: { a: { other: 1 } } }),
    { arbitrary: fc.constant({ increment: nested(3) }), weight: counts ? 6 : 0 },
  )
  const step = fc.record({
    at: fc.nat(2),
    kind: fc.constantFrom(
      'change',
      'change',
      'change',
      'conditional',
      'put',
      'blind',
      'delete',
      'merge',
      'merge',
    ),
    expiryMs: fc.constantFrom(0, 0, START_MS + 100, START_MS + 200),
    change,
    value,
  })
  return fc
    .record({ newest: fc.boolean(), steps: fc.array(step, { minLength: 4, maxLength: 14 }) })
    .map(({ newest, steps }) => {
      const replicas = ['p', 'q', 'r'].map((name) => new DocumentReplica(name, { newest }))
      for (const { at, kind, expiryMs, change, value } of steps) {
        const replica = replicas[at]!
        if (kind === 'merge') replica.merge(replicas[(at + 1) % 3]!.object)
        else if (kind === 'delete') replica.delete()
        else if (kind === 'put' || kind === 'blind')
          replica.put(JSON.stringify(nested(value)), { isBlind: kind === 'blind', expiryMs })
        else
          replica.write([
            { change: change as Change, expiryMs: expiryMs || undefined, mustExist: kind === 'conditional' },
          ])
      }
      return {
        newest,
        steps,
        objects: replicas.map(({ object }) => object).filter(({ length }) => length > 0),
      }
    })
}

test('rows that count as filed alike have the same terms', async (t) => {
  await fc.assert(
    fc.property(histories(true), ({ steps }) => {
      const replica = new DocumentReplica('a')
      replica.change({})
      for (const { change } of steps) {
        const before = replica.object
        replica.change(change as Change)
        if (areFiledAlike(before, replica.object, [PATH])[0])
          t.deepEqual(filedTerms(replica.object, [PATH]), filedTerms(before, [PATH]))
      }
    }),
    RUNS,
  )
})

test('a change beside an indexed array or set leaves its row filed alike', (t) => {
  for (const operator of ['set', 'add']) {
    const replica = new DocumentReplica('a')
    replica.change({ [operator]: nested(['x', 'y']) })
    const before = replica.object
    replica.change({ increment: { a: { n: 1 } } })
    t.deepEqual(areFiledAlike(before, replica.object, [PATH, ['a', 'n']]), [true, false])
  }
})

for (const counts of [false, true])
  test(
    counts
      ? 'a row that has all increments is filed under their sum'
      : 'every term that a merge shows is filed at one of the rows',
    async (t) => {
      await fc.assert(
        fc.property(histories(counts), ({ newest, objects }) => {
          const reader = new DocumentReplica('reader', { newest })
          for (const object of objects) reader.merge(object)
          fc.pre(objects.length > 0)
          const filed = (counts ? [reader.object] : objects).flatMap((object) => [
            ...filedTerms(object, [PATH])[0]!,
          ])
          for (const nowMs of [START_MS + 50, START_MS + 150, START_MS + 250]) {
            reader.nowMs = nowMs
            const shown = reader.texts
              .flatMap((json) => JSON.parse(json).a?.é)
              .filter(isScalar)
              .map(termOf)
            const judged = shownTerms(visibleVersions(reader.object, nowMs, newest), PATH)
            if (
              `${judged.sort()}` !== `${shown.sort()}` ||
              shown.some((term) => !filed.includes(filedAs(term)))
            )
              return false
          }
          return true
        }),
        { ...RUNS, numRuns: cases(800) },
      )
      t.pass()
    },
  )

test('a value that has lost to a concurrent one stays filed, since a removal reveals it', (t) => {
  const [first, later] = [new DocumentReplica('p'), new DocumentReplica('q')]
  later.nowMs += 1_000
  first.change({ set: { v: 'lost' } })
  later.change({ set: { v: 'won' } })
  first.merge(later.object)
  first.change({ set: { other: 1 } })
  later.change({ set: { v: null } })
  t.true(filedTerms(first.object, [['v']])[0]!.has(filedAs(termOf('lost'))))
  exchange(first, later)
  t.deepEqual(first.json, { other: 1, v: 'lost' })
})

test('no bytes under the type of documents make the extraction throw', async (t) => {
  const source = new DocumentReplica('p')
  source.change({ set: nested('text'), add: { s: [1, 'x'] }, increment: { n: 2 } } as Change)
  const whole = source.versions[0]!.value
  const paths = [PATH, ['s'], ['n']]
  await fc.assert(
    fc.property(fc.nat(whole.length - 1), fc.nat(255), (at, byte) => {
      const replica = new DocumentReplica('q')
      replica.merge(source.object)
      replica.put(Uint8Array.from(whole).with(at, byte), { contentType: DOCUMENT_TYPE, isBlind: true })
      t.true(filedTerms(replica.object, paths)[0]!.has(filedAs(termOf('text'))))
      for (const path of paths) shownTerms(replica.object, path)
    }),
    { ...RUNS, numRuns: cases(800) },
  )
})

test('the longest definition is gossiped, and no number of drops evicts it', (t) => {
  const longest = { bucket: Buffer.alloc(255, 0xff), field: 'x'.repeat(255) }
  const { withEntry, merge, encode, decode } = INDEX_REGISTER
  const drops = Array.from({ length: 2_000 }, (_, at) => ({ name: `\x01b${at}`, stamp: 9, value: DROPPED }))
  const all = decode(encode(merge(withEntry([], indexName(longest), CREATED, 1), drops)))
  t.is(all.length, 1_024)
  t.deepEqual(definitionOf(all.at(-1)!.name), longest)
})
