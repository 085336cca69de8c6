/** What a join of documents keeps beside their fields. A loss there shows only after further deletes, removals or touches. */
import test from 'ava'
import * as fc from 'fast-check'
import {
  creatorsOf,
  hasMissedDelete,
  isLive,
  joinCreators,
  withCreatorsOfRead,
  withDelete,
} from '../../../src/protocol/documents/deletes/deletes.js'
import { type Document, EMPTY_DOCUMENT } from '../../../src/protocol/documents/document.js'
import { joinDocuments } from '../../../src/protocol/documents/join.js'
import { cases } from '../../support/full-run.js'

const [id, small, flag] = [fc.integer({ min: 1, max: 2 }), fc.nat(3), fc.boolean()]
const byId = <Entry extends { id: number }>(entry: fc.Arbitrary<Entry>) =>
  fc.uniqueArray(entry, { selector: (one) => one.id })
const creators = byId(
  fc.tuple(id, small, small).map(([id, a, b]) => ({
    id,
    written: 1 + Math.max(a, b),
    deleted: Math.min(a, b + 1) + Number(a === b),
  })),
)
const documents: fc.Arbitrary<Document> = fc
  .record({
    begunMs: small,
    time: small,
    unswept: small,
    creators,
    puts: byId(fc.record({ id, wallMs: small, expiryMs: small, isRemoved: flag, isDeleted: flag })),
    writers: byId(
      fc.record({
        id,
        node: fc.constant(0),
        isConditional: flag,
        mark: small,
        seenUpTo: small,
        forgotten: small,
      }),
    ),
    terms: byId(fc.record({ id, seen: small, settled: small }).map((term) => ({ ...term, writer: term.id }))),
    cuts: fc.uniqueArray(fc.record({ path: id, writer: id, first: id, last: id, amount: fc.constant(1) }), {
      selector: (cut) => JSON.stringify(cut),
    }),
  })
  .map((records) => ({ ...EMPTY_DOCUMENT, ...records }))

/** Of these, the join has the least. Of all other numbers and flags it has the greatest. */
const EARLIEST = ['begunMs', 'wallMs']

function bound(name: string, records: readonly object[]): number {
  const values = records.map((record) => Number(Reflect.get(record, name)))
  return EARLIEST.includes(name) ? Math.min(...values) : Math.max(...values)
}

test('a join has each put, writer, term and creator of both sides once, as far as either has come', async (t) => {
  await fc.assert(
    fc.property(documents, documents, (a, b) => {
      const joined = joinDocuments(a, b)
      for (const name of ['begunMs', 'time', 'unswept'] as const) t.is(joined[name], bound(name, [a, b]))
      for (const list of ['puts', 'writers', 'terms', 'creators'] as const) {
        const given = [...a[list], ...b[list]]
        t.deepEqual(joined[list].map(({ id }) => id).sort(), [...new Set(given.map(({ id }) => id))].sort())
        for (const entry of joined[list]) {
          const sides = given.filter(({ id }) => id === entry.id)
          for (const [name, value] of Object.entries(entry))
            if (name !== 'mark') t.is(Number(value), bound(name, sides), name)
        }
      }
    }),
    { numRuns: cases(60) },
  )
})

test('a join has each cut of both sides once', async (t) => {
  const texts = ({ cuts }: Document) => cuts.map((cut) => JSON.stringify(cut))
  await fc.assert(
    fc.property(documents, documents, (a, b) => {
      t.deepEqual(texts(joinDocuments(a, b)).sort(), [...new Set([...texts(a), ...texts(b)])].sort())
    }),
    { numRuns: cases(60) },
  )
})

test('a delete leaves no writer or put live, and only a version from before it has missed it', async (t) => {
  await fc.assert(
    fc.property(documents, (drawn) => {
      const document = {
        ...drawn,
        creators: [],
        puts: drawn.puts.map((put) => ({ ...put, id: 10 + put.id })),
      }
      const [before, after] = [creatorsOf(document), creatorsOf(withDelete(document))]
      t.false(after.some(isLive))
      t.is(
        hasMissedDelete(before, after),
        before.some(({ written, deleted }) => deleted < written),
      )
      t.false(hasMissedDelete(after, after))
      const laterLife = after.map(({ id, written }) => ({ id, written: written + 1, deleted: written + 1 }))
      t.false(hasMissedDelete(after, laterLife), 'it counts on no write that the later delete took')
    }),
    { numRuns: cases(60) },
  )
})

test('an update learns every delete that its read had seen, and the writes that came after one', async (t) => {
  await fc.assert(
    fc.property(creators, creators, (own, read) => {
      const after = creatorsOf(withCreatorsOfRead({ ...EMPTY_DOCUMENT, creators: own }, read))
      const state = (list: typeof after) =>
        list.map(({ id, written, deleted }) => [id, deleted, written > deleted])
      t.deepEqual(state(after), state(joinCreators([...own, ...read])))
    }),
  )
})
