/** Every operation on a document beside every other one, against a naive model (docs/develop/documents.md has the table). */
import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import type { Change } from '../../../src/protocol/documents/change.js'
import { isDeleted } from '../../../src/protocol/documents/versions.js'
import { cases } from '../../support/full-run.js'
import { DocumentReplica, START_MS } from '../../support/model/document-replica.js'
import { type Edit, NaiveDocument } from '../../support/model/naive-document.js'

const RUNS = Number(process.env.DOCUMENT_RUNS ?? cases(100))
const HOUR_MS = 3_600_000
const NEVER = Number.POSITIVE_INFINITY

const item = fc.constantFrom('milk', 'gum')
const plain = <Fields>(fields: fc.Arbitrary<Fields>) =>
  fields.map((json): Fields => JSON.parse(JSON.stringify(json)))
const items = plain(fc.dictionary(item, fc.nat(9)))
const note = fc.constantFrom('text', 7, null, [1, 2], {}, { card: 'visa' }, { bank: null })
const whole = plain(fc.record({ items, note }, { requiredKeys: [] }))
const edit = fc.oneof(
  {
    weight: 3,
    arbitrary: fc
      .tuple(item, fc.integer({ min: -2, max: 9 }))
      .map(([name, amount]): Edit => ({ does: 'increment', path: ['items', name], amount })),
  },
  item.map((name): Edit => ({ does: 'unset', path: ['items', name] })),
  fc
    .tuple(fc.constantFrom('add', 'remove'), item)
    .map(([does, member]): Edit => ({ does, path: ['tags'], member })),
  note.map((value): Edit => ({ does: 'replace', path: ['note'], value })),
  items.map((value): Edit => ({ does: 'replace', path: ['items'], value })),
)

function changeOf(edit: Edit): Change {
  const at = (leaf: unknown) => edit.path.reduceRight((inner, name) => ({ [name]: inner }), leaf)
  if (edit.does === 'unset') return { set: at(null) } as Change
  if (edit.does === 'increment') return { increment: at(edit.amount) } as Change
  if (edit.does !== 'replace') return { [edit.does]: at([edit.member]) }
  return { [edit.path.length === 0 ? 'replaceAll' : 'replace']: at(edit.value) }
}

/** A replica of the product, and what the model says of it. All share a clock that every operation moves on. */
class Side {
  readonly replica: DocumentReplica
  readonly model = new NaiveDocument()
  /** A put that has replaced the document here. The model knows no siblings. */
  put: { readonly json: unknown; readonly expiryMs: number } | undefined
  readonly #clock: { nowMs: number }

  constructor(name: string, clock: { nowMs: number }, rules = {}) {
    this.replica = new DocumentReplica(name, rules)
    this.#clock = clock
  }

  tick(): number {
    this.#clock.nowMs += 10
    this.replica.nowMs = this.#clock.nowMs
    return this.#clock.nowMs
  }

  change(edit: Edit, expiryMs?: number, name = '', mustExist = false): void {
    const isRefused = mustExist && this.replica.shown.length === 0
    const atMs = this.tick()
    if (!isRefused) this.model.change(edit, atMs, expiryMs, mustExist)
    const asked = {
      mustExist,
      change: changeOf(edit),
      expiryMs: expiryMs === NEVER ? 0 : expiryMs,
      operation: Buffer.from(name),
    }
    assert.equal(this.replica.write([asked])[0]?.code, isRefused ? 'NOT_FOUND' : undefined)
  }

  write(json: object, expiryMs: number): void {
    this.model.change({ does: 'replace', path: [], value: json }, this.tick(), expiryMs)
    this.replica.put(JSON.stringify(json), { expiryMs })
  }

  delete(): void {
    this.tick()
    this.model.delete()
    this.replica.delete()
  }

  touch(expiryMs: number): void {
    this.tick()
    this.model.touch(expiryMs)
    this.replica.touch(expiryMs)
  }

  hear(other: Side): void {
    this.model.hear(other.model)
    this.replica.merge(other.replica.object)
  }
}

const hours = (count: number) => START_MS + count * HOUR_MS
const someExpiry = fc.constantFrom(hours(1), hours(3), hours(5))
type Act = (side: Side, backup: Side) => void
const act = <Given>(given: fc.Arbitrary<Given>, run: (side: Side, given: Given) => void) =>
  given.map(
    (value): Act =>
      Object.assign((side: Side) => run(side, value), { toString: () => JSON.stringify(value) }),
  )

/** At a replica, `clear` is a delete and an import is a put. test/real/cluster/data/document-pairs.test.ts runs the commands. */
const OPERATIONS = {
  change: act(edit, (side, given) => side.change(given)),
  'change with create: false': act(edit, (side, given) => side.change(given, undefined, '', true)),
  'change of the expiry': act(fc.tuple(edit, fc.oneof(someExpiry, fc.constant(NEVER))), (side, given) =>
    side.change(...given),
  ),
  set: act(fc.tuple(whole, fc.option(someExpiry, { nil: undefined })), (side, [value, expiryMs]) =>
    side.change({ does: 'replace', path: [], value }, expiryMs),
  ),
  'put or import': act(fc.tuple(whole, someExpiry), (side, [json, expiryMs]) => {
    side.put = { json: { ...json, put: side.tick() }, expiryMs }
    side.write(side.put.json as object, expiryMs)
  }),
  touch: act(someExpiry, (side, expiryMs) => side.touch(expiryMs)),
  'delete or clear': fc.constant<Act>((side) => side.delete()),
  'delete and change': act(edit, (side, given) => {
    side.delete()
    side.change(given)
  }),
  restore: fc.constant<Act>((side, backup) => side.hear(backup)),
}

/** A document that began from a put or from changes, and expires after two hours. It may be a put that was never changed. */
const start = fc.record({
  put: fc.option(whole),
  edits: fc.array(edit, { maxLength: 6 }),
  backupAt: fc.nat(5),
  keptNames: fc.constantFrom(1, 256),
})

/** What readers must see at a time: each value with its expiry. */
function expected(sides: readonly Side[], nowMs: number): string[] {
  const joined = new NaiveDocument()
  for (const { model } of sides) joined.hear(model)
  const values = sides.flatMap(({ put }) => put ?? [])
  const [other] = sides.filter(({ put }) => put === undefined)
  if (values.length === 0) values.push(joined)
  else if (other !== undefined && WRITERS.has(other)) {
    const { json, expiryMs } = other.model
    values.push({ json, expiryMs: KEEPERS.has(other) ? Math.min(expiryMs, values[0]!.expiryMs) : expiryMs })
  }
  return values
    .flatMap(({ json, expiryMs }) =>
      json === undefined || expiryMs <= nowMs ? [] : described(json, expiryMs),
    )
    .sort()
}

/** The sides that have made a version since they parted. Only that stays beside a put. */
const WRITERS = new WeakSet<Side>()
/** Those that have kept the document's expiry, which the put may have shortened. */
const KEEPERS = new WeakSet<Side>()

function described(json: unknown, expiryMs: number): string {
  const sorted = (_: string, value: unknown) =>
    value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value
  return `${JSON.stringify(json, sorted)} for ${(expiryMs - START_MS) / HOUR_MS} h`
}

function shown({ replica }: Side, nowMs: number): string[] {
  replica.nowMs = nowMs
  return replica.shown
    .map(({ value, expiryMs = NEVER }) => described(JSON.parse(`${Buffer.from(value)}`), expiryMs))
    .sort()
}

const NAMES = Object.keys(OPERATIONS) as (keyof typeof OPERATIONS)[]

for (const [at, one] of NAMES.entries())
  for (const other of NAMES.slice(at))
    test(`${one} beside ${other}, before and after each expiry`, async (t) => {
      const property = fc.property(
        start,
        OPERATIONS[one],
        OPERATIONS[other],
        fc.boolean(),
        (before, first, second, isSwapped) => {
          const clock = { nowMs: START_MS }
          const [a, b, backup] = ['a', 'b', 'c'].map(
            (name) => new Side(name, clock, { keptNames: before.keptNames }),
          ) as [Side, Side, Side]
          if (before.put !== null) a.write(before.put, hours(2))
          for (const [index, edit] of before.edits.entries()) {
            if (index === before.backupAt) backup.hear(a)
            a.change(edit, hours(2))
          }
          b.hear(a)
          const acts = [
            [a, first, one],
            [b, second, other],
          ] as const
          for (const [side, run, name] of isSwapped ? acts.toReversed() : acts) {
            if (/^change( with|$)/.test(name) && side.model.json !== undefined) KEEPERS.add(side)
            run(side, backup)
            if (/change|set/.test(name) && side.model.json !== undefined) WRITERS.add(side)
          }
          const objects = [a.replica.object, b.replica.object]
          a.replica.merge(objects[1]!)
          b.replica.merge(objects[0]!)
          assert.deepEqual(a.replica.object, b.replica.object)
          for (const nowMs of [clock.nowMs, hours(1), hours(2), hours(3), hours(5)])
            assert.deepEqual(shown(a, nowMs), expected([a, b], nowMs))
          // Tombstone GC takes the row exactly if nothing is left.
          if (a.replica.row.length > 0)
            assert.equal(isDeleted(a.replica.object), expected([a, b], clock.nowMs).length === 0)
        },
      )
      await t.notThrowsAsync(fc.assert(property, { numRuns: RUNS }))
    })

const step = fc.oneof(
  {
    weight: 10,
    arbitrary: act(fc.tuple(edit, fc.boolean(), fc.boolean()), (side, [given, isNamed, mustExist]) =>
      side.change(given, undefined, isNamed ? `${side.tick()}` : '', mustExist),
    ),
  },
  { weight: 6, arbitrary: fc.nat(2) },
  OPERATIONS['change of the expiry'],
  OPERATIONS.set,
  OPERATIONS.touch,
  OPERATIONS['delete or clear'],
  fc.constant<Act>(({ replica }) => replica.restart()),
)

// With one name kept, increments go into totals at once.
for (const keptNames of [1, 256])
  test(`in any history of three replicas no write is lost and none comes back, with ${keptNames} names kept`, async (t) => {
    const steps = fc.array(fc.tuple(fc.nat(2), step), { maxLength: 40, size: 'max' })
    const property = fc.property(fc.option(whole), steps, (put, history) => {
      const clock = { nowMs: START_MS }
      const sides = ['a', 'b', 'c'].map((name) => new Side(name, clock, { keptNames }))
      if (put !== null) sides[0]!.write(put, hours(2))
      for (const side of sides) side.hear(sides[0]!)
      for (const [at, run] of history) {
        const side = sides[at]!
        if (typeof run === 'number') side.hear(sides[run]!)
        else run(side, side)
        // Where three writes meet, the order of merges decides whether an empty document is missing, and may add to its life.
        assert.deepEqual(side.replica.json ?? {}, side.model.json ?? {})
        for (const { expiryMs = NEVER } of side.replica.shown)
          assert(expiryMs >= side.model.expiryMs, 'it expires early')
      }
    })
    await t.notThrowsAsync(fc.assert(property, { numRuns: RUNS }))
  })
