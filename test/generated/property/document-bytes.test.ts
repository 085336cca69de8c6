/** A document stays bytes until it is used, and is copied where it can be. None of that may show: it behaves as plain maps do. */
import test from 'ava'
import * as fc from 'fast-check'
import { type Document, EMPTY_DOCUMENT, NEVER_MS } from '../../../src/protocol/documents/document.js'
import { decodeDocument, encodeDocument } from '../../../src/protocol/documents/encoding/format.js'
import {
  CELL,
  type Cell,
  EMPTY_FIELD,
  type Field,
  NO_FIELDS,
  newCell,
} from '../../../src/protocol/documents/fields.js'
import { NAME_BYTES } from '../../../src/protocol/documents/names.js'
import { cases } from '../../support/full-run.js'

/** Some begin with others, and one needs two bytes for its length. */
const NAMES = ['', 'a', 'aa', 'aab', 'ab', 'b', 'z'.repeat(130)]
const WRITER = { id: 9, node: 9, isConditional: false, mark: 9, seenUpTo: 0, forgotten: 0 }

type Model = Record<string, Cell | undefined>

const term = fc.constantFrom(1, 2)
const number = fc.integer({ min: 1, max: 3 })
const cell = fc.oneof(
  fc
    .tuple(fc.record({ term, number }), fc.constantFrom(1, -2, 2 ** 40))
    .map(([dot, amount]) => newCell(CELL.INCREMENT, dot, amount)),
  fc
    .tuple(fc.record({ term, number }), fc.constantFrom('1', '2', `"${'x'.repeat(70)}"`))
    .map(([dot, text]) => newCell(CELL.VALUE, dot, 5, text)),
)
/** Undefined removes a field. */
const edits: fc.Arbitrary<Model> = fc.dictionary(
  fc.constantFrom(...NAMES),
  fc.option(cell, { nil: undefined }),
)
const termOrder = fc.constantFrom([1, 2], [2, 1], [1, 2, 3], [3, 1, 2])

const stored = (document: Document) => decodeDocument(encodeDocument(document).value)
const inner = ({ root }: Document) => root.fields.get('in').fields

/** The edits go into the object `in`. */
function edited(document: Document, model: Model, terms: readonly number[]): Document {
  const fields = Object.entries(model).map(([name, one]): [string, Field] => [
    name,
    { ...EMPTY_FIELD, cells: one ? [one] : [] },
  ])
  return {
    ...document,
    writers: [WRITER],
    terms: terms.map((id) => ({ id, writer: WRITER.id, seen: 3, settled: 0 })),
    root: {
      ...EMPTY_FIELD,
      fields: NO_FIELDS.with([['in', { ...EMPTY_FIELD, fields: inner(document).with(fields) }]]),
    },
  }
}

test('edits upon stored fields read as a map, before and after they are written, in any order of terms', async (t) => {
  const property = fc.property(
    fc.array(fc.tuple(edits, termOrder), { minLength: 2, maxLength: 4 }),
    (steps) => {
      let document = EMPTY_DOCUMENT
      const model: Model = {}
      for (const [step, terms] of steps) {
        Object.assign(model, step)
        const present = NAMES.filter((name) => model[name] !== undefined)
        const unwritten = edited(document, step, terms)
        document = stored(unwritten)
        for (const fields of [unwritten, document].map(inner)) {
          t.is(
            JSON.stringify(NAMES.map((name) => fields.get(name).cells[0])),
            JSON.stringify(NAMES.map((name) => model[name])),
          )
          t.is(
            `${fields.entries().map(([name]) => name.length + name)}`,
            `${present.map((name) => name.length + name)}`,
          )
          t.is(fields.isEmpty, present.length === 0)
        }
        // A sweep finds increments by these marks.
        const counting = present.filter((name) => model[name]!.kind === CELL.INCREMENT)
        t.deepEqual(
          inner(document)
            .counting()
            .map(([name]) => name),
          counting,
        )
        t.is(document.root.fields.counting().length, Math.min(1, counting.length))
      }
    },
  )
  await fc.assert(property)
})

test('the differences of two stored objects include every field that differs, and with equal terms no other', async (t) => {
  const property = fc.property(edits, edits, termOrder, (first, more, terms) => {
    const [a, b] = [
      edited(EMPTY_DOCUMENT, first, [1, 2]),
      edited(EMPTY_DOCUMENT, { ...first, ...more }, terms),
    ]
      .map(stored)
      .map(inner)
    const differing = NAMES.filter(
      (name) => JSON.stringify(a!.get(name).cells) !== JSON.stringify(b!.get(name).cells),
    )
    const found = a!.differences(b!)
    t.deepEqual(
      NAMES.filter((name) => found.has(name) && (terms[0] === 1 || differing.includes(name))),
      differing,
    )
  })
  await fc.assert(property)
})

test('all records of a document survive its encoding', async (t) => {
  const few = <Entry>(entry: fc.Arbitrary<Entry>) => fc.array(entry, { maxLength: 2 })
  const [large, writer] = [fc.constantFrom(0, 1, 200, 2 ** 47), fc.constantFrom(7, 8)]
  const writerOf = (id: number) =>
    fc.record({
      id: fc.constant(id),
      node: large,
      isConditional: fc.boolean(),
      mark: large,
      seenUpTo: large,
      forgotten: large,
    })
  const termOf = (id: number) =>
    fc.record({ id: fc.constant(id), writer, seen: fc.constantFrom(3, 300), settled: number })
  const state = fc.constantFrom(
    { isRemoved: false, isDeleted: false },
    { isRemoved: true, isDeleted: false },
    { isRemoved: true, isDeleted: true },
  )
  const put = fc.record(
    { id: large, wallMs: large, expiryMs: fc.constantFrom(1, NEVER_MS), isConditional: fc.constant(true) },
    { requiredKeys: ['id', 'wallMs', 'expiryMs'] },
  )
  const write = fc.record({ mark: large, counter: large })
  const named = few(fc.record({ term, number: large, endMs: fc.constantFrom(1, NEVER_MS), write }))
  const touch = fc.constantFrom({ touchMs: 0, touchedUntilMs: 0 }, { touchMs: 5, touchedUntilMs: 2 ** 47 })
  const expiry = fc.tuple(named, touch).map(([named, touch]) => ({ named, ...touch }))
  const records = fc.record({
    expiry: fc.option(expiry, { nil: undefined, freq: 2 }),
    ...{ origin: large, begunMs: large, unswept: large, time: fc.constantFrom(9, 2 ** 50) },
    writers: fc.tuple(writerOf(7), writerOf(8)),
    terms: fc.tuple(termOf(2), termOf(1)),
    names: few(
      fc.record({
        term,
        from: large,
        firstTime: number,
        lastTime: fc.constantFrom(3, 9),
        names: number.map((count) => Buffer.alloc(count * NAME_BYTES, count)),
      }),
    ),
    cuts: few(
      fc.record({ path: large, writer, first: number, last: fc.constantFrom(3, 300), amount: fc.integer() }),
    ),
    puts: few(fc.tuple(put, state).map(([one, flags]) => ({ ...one, ...flags }))),
    updates: few(fc.record({ term: large, number: large, ballot: large })),
    creators: few(fc.record({ id: large, written: large, deleted: large })),
  })
  const property = fc.property(records, (given) => {
    const { root: _, ...read } = stored({ ...given, root: EMPTY_FIELD })
    const names = read.names.map((block) => ({ ...block, names: Buffer.from(block.names) }))
    const updates = read.updates.map(({ trace, ...update }) => (trace ? { ...update, trace } : update))
    t.deepEqual({ ...read, names, updates }, given)
  })
  await fc.assert(property, { numRuns: cases(60) })
})
