/** The laws of join, apply and show, as properties of random histories on three replicas. */
import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import type { Change } from '../../../../src/protocol/documents/change.js'
import type { Document } from '../../../../src/protocol/documents/document.js'
import { decodeDocument, encodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import type { Field } from '../../../../src/protocol/documents/fields.js'
import { joinDocuments as join } from '../../../../src/protocol/documents/join.js'
import { withoutRepeats } from '../../../../src/protocol/documents/names.js'
import { showDocument } from '../../../../src/protocol/documents/show.js'
import { cases, inFullRun } from '../../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'

const RUNS = { numRuns: Number(process.env.DOCUMENT_RUNS ?? cases(60)) }

const replica = fc.nat(2)
const name = fc.constantFrom('a', 'b')
const mirror = (leaf: fc.Arbitrary<unknown>) =>
  fc.dictionary(name, fc.oneof(leaf, fc.dictionary(name, leaf, { noNullPrototype: true })), {
    noNullPrototype: true,
  })
const members = fc.array(fc.constantFrom('x', 'y', 1), { maxLength: 2 })
const patch = mirror(fc.oneof(fc.constantFrom(null, null, 'text', true, 10), members))
const anyChange = fc.oneof(
  fc.record({ set: patch }),
  fc.record({ replace: patch }),
  fc.record({ replaceAll: patch }),
  fc.record({ increment: mirror(fc.integer({ min: -2, max: 3 })) }),
  fc.record({ add: mirror(members) }),
  fc.record({ remove: mirror(members) }),
) as fc.Arbitrary<Change>

const history = <Made>(change: fc.Arbitrary<Made>, maxLength: number) =>
  fc.array(
    fc.oneof(
      { weight: 12, arbitrary: fc.record({ at: replica, change, isNamed: fc.boolean() }) },
      { weight: 5, arbitrary: fc.record({ at: replica, hears: replica }) },
      { weight: 1, arbitrary: fc.record({ at: replica, restarts: fc.constant(true) }) },
      { weight: 1, arbitrary: fc.record({ at: replica, repeats: fc.constant(true) }) },
    ),
    { maxLength, size: 'max' },
  )

/** All that two documents must share to be equal, whatever the order of their lists. */
function meaning({ root, terms, writers, cuts, ...rest }: Document): unknown {
  const tree = ({ cells, members, fields }: Field): unknown => [
    cells,
    ...[members, fields].map((inner) => inner.entries().map(([key, field]) => [key, tree(field)])),
  ]
  const sorted = (list: readonly object[]) =>
    list.map((entry) => JSON.stringify(Object.entries(entry).sort())).sort()
  const names = rest.names.map((block) => ({ ...block, names: [...block.names] }))
  return {
    ...rest,
    // It belongs to a stored version, and is no part of a join.
    expiry: undefined,
    names,
    root: tree(root),
    terms: sorted(terms),
    writers: sorted(writers),
    cuts: sorted(cuts),
  }
}

const shown = (document: Document) => showDocument(withoutRepeats(document)).toString()

test('the join is commutative, associative and idempotent, and a change is above what it was applied to', async (t) => {
  const picks = fc.array(fc.tuple(fc.nat(), fc.nat(), fc.nat()), { minLength: 8, maxLength: 8 })
  const property = fc.property(history(anyChange, 30), picks, (steps, triples) => {
    const replicas = ['a', 'b', 'c'].map((node) => new DocumentReplica(node))
    const versions: Document[] = []
    let last: [Change, string?] = [{}]
    for (const [index, step] of steps.entries()) {
      const own = replicas[step.at]!
      if ('hears' in step) own.merge(replicas[step.hears]!.object)
      else if ('restarts' in step) own.restart()
      else {
        if ('change' in step) last = step.isNamed ? [step.change, `op ${index}`] : [step.change]
        const [row, before] = [own.row, own.versions.map(({ value }) => decodeDocument(value))]
        own.change(...last)
        if (own.row === row) continue
        const after = decodeDocument(own.versions[0]!.value)
        for (const older of before) assert.equal(shown(join(older, after)), shown(after))
        versions.push(after)
      }
    }
    for (const triple of versions.length === 0 ? [] : triples) {
      const [a, b, c] = triple.map((pick) => versions[pick % versions.length]!) as [
        Document,
        Document,
        Document,
      ]
      assert.deepEqual(meaning(join(a, b)), meaning(join(b, a)))
      assert.deepEqual(meaning(join(join(a, b), c)), meaning(join(a, join(b, c))))
      assert.deepEqual(meaning(join(a, a)), meaning(a))
      assert.deepEqual(meaning(decodeDocument(encodeDocument(join(a, b)).value)), meaning(join(a, b)))
    }
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

test('on one replica, set is the MergePatch of RFC 7396', async (t) => {
  type Plain = Record<string, unknown>
  const isPlain = (json: unknown): json is Plain => json?.constructor === Object
  const mergePatch = (target: unknown, given: unknown): unknown => {
    if (!isPlain(given)) return given
    const result = isPlain(target) ? { ...target } : {}
    for (const [key, value] of Object.entries(given)) {
      if (value === null) delete result[key]
      else result[key] = mergePatch(result[key], value)
    }
    return result
  }
  const property = fc.property(patch, fc.array(patch, { minLength: 1 }), (original, patches) => {
    const own = new DocumentReplica('a')
    own.put(JSON.stringify(original, null, 1))
    for (const set of patches) own.change({ set } as Change)
    assert.deepEqual(own.json, patches.reduce(mergePatch, original))
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

/** The model keeps every change for ever: an increment or an add counts unless a removal had seen it. */
class Oracle {
  readonly #made = new Map<number, { field: string; amount: number }>()
  readonly #removed = new Map<number, number[]>()

  record(id: number, field: string, amount: number | null, seen: ReadonlySet<number>): void {
    if (amount !== null) this.#made.set(id, { field, amount })
    else
      this.#removed.set(
        id,
        [...seen].filter((other) => this.#made.get(other)?.field === field),
      )
  }

  show(seen: ReadonlySet<number>): unknown {
    const removed = new Set([...seen].flatMap((id) => this.#removed.get(id) ?? []))
    const [counts, tags] = [{} as Record<string, number>, new Set<string>()]
    for (const [id, { field, amount }] of this.#made) {
      if (!seen.has(id) || removed.has(id)) continue
      counts[field] = (counts[field] ?? 0) + amount
      tags.add(field)
    }
    return { counts, tags: [...tags].sort() }
  }
}

interface Count {
  readonly field: string
  /** Null removes the field. */
  readonly amount: number | null
}

type Step = { readonly at: number } & (
  | { readonly change: Count; readonly isNamed: boolean }
  | { readonly hears: number }
  | { readonly restarts: true }
  | { readonly repeats: true }
)

/** Throws as soon as a replica shows something else than the oracle. */
function play(steps: readonly Step[], keptNames: number): void {
  const replicas = ['a', 'b', 'c'].map((node) => new DocumentReplica(node, { keptNames }))
  const seen = replicas.map(() => new Set<number>())
  const oracle = new Oracle()
  const check = (at: number) =>
    assert.deepEqual({ counts: {}, tags: [], ...(replicas[at]!.json as object) }, oracle.show(seen[at]!))
  for (const [id, step] of steps.entries()) {
    const own = replicas[step.at]!
    own.nowMs = START_MS + id
    if ('restarts' in step) own.restart()
    if ('hears' in step) {
      own.merge(replicas[step.hears]!.object)
      for (const other of seen[step.hears]!) seen[step.at]!.add(other)
    }
    if ('change' in step) {
      const { field, amount } = step.change
      const change =
        amount === null
          ? { set: { counts: { [field]: null } }, remove: { tags: [field] } }
          : { increment: { counts: { [field]: amount } }, add: { tags: [field] } }
      own.change(change, step.isNamed ? `op ${id}` : undefined)
      oracle.record(id, field, amount, seen[step.at]!)
      seen[step.at]!.add(id)
    }
    check(step.at)
  }
  exchange(...replicas)
  for (const other of seen) for (const id of other) seen[0]!.add(id)
  check(0)
}

// With few names, increments go into totals at once, as they do in a long partition.
for (const keptNames of [1, ...inFullRun(2, 4), 256]) {
  test(`counters and sets show exactly what no removal had seen, with ${keptNames} names kept`, async (t) => {
    const made = fc.record({ field: name, amount: fc.option(fc.integer({ min: -2, max: 9 }), { freq: 8 }) })
    const property = fc.property(history(made, 120), (steps) => play(steps, keptNames))
    await t.notThrowsAsync(fc.assert(property, RUNS))
  })
}

const named = (at: number, field: string, amount: number | null) => ({
  at,
  change: { field, amount },
  isNamed: true,
})
const unnamed = (at: number, field: string, amount: number | null) => ({
  ...named(at, field, amount),
  isNamed: false,
})
const times = (count: number, step: Step) => Array<Step>(count).fill(step)

// Replica 1 forgets a block of names. Replica 0 adds a name to that block, so the next join brings all of it back.
for (const keptNames of [1, 256]) {
  test(`an increment stays in its total when its forgotten name comes back, with ${keptNames} names kept`, (t) => {
    const enough = keptNames === 1 ? 1 : keptNames + 32
    const steps = [
      named(0, 'a', 1),
      named(0, 'a', 0),
      { at: 1, hears: 0 },
      ...times(enough, named(1, 'a', 0)),
      named(0, 'a', 0),
      { at: 1, hears: 0 },
      ...times(enough + 1, unnamed(0, 'a', 0)),
      unnamed(1, 'a', 0),
    ]
    t.notThrows(() => play(steps, keptNames))
  })
}

test('an increment stays in its total when removals bring its forgotten name back', (t) => {
  const steps = [
    named(1, 'b', -1),
    named(1, 'a', null),
    { at: 0, hears: 1 },
    named(0, 'a', null),
    named(1, 'a', null),
    { at: 0, hears: 1 },
    unnamed(1, 'b', 0),
    unnamed(0, 'a', null),
    unnamed(1, 'a', null),
  ]
  t.notThrows(() => play(steps, 1))
})

// Replica 1 cuts the start off a total, and cannot know where the rest begins. Replica 0 sums that rest up from its cells.
test('a removal holds although its total began between two increments', (t) => {
  const steps = [
    unnamed(2, 'a', 0),
    unnamed(2, 'b', 8),
    { at: 0, hears: 2 },
    named(2, 'a', 1),
    named(1, 'a', -2),
    unnamed(2, 'b', 9),
    named(0, 'a', null),
    { at: 1, hears: 2 },
    unnamed(1, 'b', 9),
    { at: 1, hears: 0 },
    { at: 0, hears: 2 },
    unnamed(1, 'a', null),
    unnamed(0, 'a', 8),
    named(2, 'a', 3),
    unnamed(2, 'a', -2),
    { at: 0, hears: 2 },
    named(0, 'b', null),
  ]
  t.notThrows(() => play(steps, 1))
})

test('a join keeps the origin that one of its sides has', (t) => {
  const [ofPut, blind] = [new DocumentReplica('a'), new DocumentReplica('b')]
  ofPut.put('{"n":5}')
  for (const one of [ofPut, blind]) one.change({ increment: { n: 1 } })
  const [a, b] = [ofPut, blind].map(({ versions }) => decodeDocument(versions[0]!.value)) as [
    Document,
    Document,
  ]
  t.deepEqual([a.origin !== 0, b.origin], [true, 0])
  t.deepEqual([join(a, b).origin, join(b, a).origin], [a.origin, a.origin])
})
