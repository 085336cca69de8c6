/** Totals and cuts only save room: a counter shows what it would if every increment were kept (totals.ts). */
import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { applyChange } from '../../../src/protocol/documents/apply.js'
import type { Change } from '../../../src/protocol/documents/change.js'
import { type Document, EMPTY_DOCUMENT } from '../../../src/protocol/documents/document.js'
import { CELL } from '../../../src/protocol/documents/fields.js'
import { joinDocuments } from '../../../src/protocol/documents/join.js'
import { showDocument } from '../../../src/protocol/documents/show.js'
import { beginWrite } from '../../../src/protocol/documents/terms.js'
import { withTotals } from '../../../src/protocol/documents/totals.js'
import { cases } from '../../support/full-run.js'
import { NaiveDocument } from '../../support/model/naive-document.js'

/** One node's version of a document, which sums up its increments only when it is told to. */
class Version {
  document: Document = EMPTY_DOCUMENT
  readonly #node: number
  #writes = 0

  constructor(node: number) {
    this.#node = node
  }

  get json(): unknown {
    return JSON.parse(`${showDocument(this.document)}`)
  }

  /** The cells of `n`, written as in totals.ts. */
  get cells(): string[] {
    const { cells } = this.document.root.fields.get('n')
    return cells.map(({ kind, amount, first, number }) =>
      kind === CELL.TOTAL ? `total ${amount} (${first} to ${number})` : `${amount} (${number})`,
    )
  }

  change(change: Change): void {
    const lastMark = 1_000 * this.#node + this.#writes++
    const author = { node: this.#node, lastMark, mark: lastMark + 1, isInformed: true }
    const { document, term } = beginWrite(this.document, author)
    this.document = applyChange(document, term, { change, name: undefined, wallMs: 1 })
  }

  /** Leaves the increments of each writer's last `kept` changes. */
  sum(kept: number): void {
    this.document = withTotals(this.document, kept)
  }

  hear(other: Version): void {
    this.document = joinDocuments(this.document, other.document)
  }
}

test('the example in totals.ts: a cut takes the start off a total', (t) => {
  const [a, b] = [new Version(1), new Version(2)]
  for (const n of [2, 3]) a.change({ increment: { n } })
  b.hear(a)
  b.change({ set: { n: null } })
  t.like(b.document.cuts, [{ first: 1, last: 2, amount: 5 }])
  for (const n of [10, 20]) a.change({ increment: { n } })
  a.sum(1)
  t.deepEqual(a.cells, ['total 15 (1 to 3)', '20 (4)'])
  a.hear(b)
  t.deepEqual(a.cells, ['total 10 (3 to 3)', '20 (4)'])
  t.deepEqual(a.json, { n: 30 })
})

const node = fc.nat(2)
const name = fc.constantFrom('m', 'n')
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ node, name, amount: fc.integer({ min: -9, max: 99 }) }) },
  { weight: 1, arbitrary: fc.record({ node, removes: name }) },
  { weight: 3, arbitrary: fc.record({ node, keeps: fc.nat(3) }) },
  { weight: 3, arbitrary: fc.record({ node, hears: node }) },
)

test('whenever any node makes totals, a counter is the sum of the increments that no removal had seen', async (t) => {
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const nodes = [1, 2, 3].map((id) => ({ version: new Version(id), model: new NaiveDocument() }))
    for (const [atMs, step] of steps.entries()) {
      const { version, model } = nodes[step.node]!
      if ('keeps' in step) version.sum(step.keeps)
      else if ('hears' in step) {
        version.hear(nodes[step.hears]!.version)
        model.hear(nodes[step.hears]!.model)
      } else if ('removes' in step) {
        version.change({ set: { [step.removes]: null } })
        model.change({ does: 'unset', path: [step.removes] }, atMs)
      } else {
        version.change({ increment: { [step.name]: step.amount } })
        model.change({ does: 'increment', path: [step.name], amount: step.amount }, atMs)
      }
      assert.deepEqual(version.json, model.json ?? {})
    }
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: Number(process.env.DOCUMENT_RUNS ?? cases(200)) }))
})
