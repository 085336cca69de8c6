/** The terms and names of a document, through restarts and joins of versions that are behind. */
import test from 'ava'
import { applyChange } from '../../../../src/protocol/documents/apply.js'
import { isConditionalPut } from '../../../../src/protocol/documents/deletes/deletes.js'
import {
  type Document,
  EMPTY_DOCUMENT,
  hasSeen,
  latestOf,
} from '../../../../src/protocol/documents/document.js'
import { CELL } from '../../../../src/protocol/documents/fields.js'
import { joinDocuments } from '../../../../src/protocol/documents/join.js'
import {
  isRemembered,
  knowsName,
  mayHaveForgotten,
  nameOf,
  namesWhere,
  withoutOldNames,
} from '../../../../src/protocol/documents/names.js'
import { beginWrite } from '../../../../src/protocol/documents/terms.js'
import { withTotals } from '../../../../src/protocol/documents/totals.js'

const name = (number: number) => nameOf(Buffer.from(`change ${number}`))
const known = (document: Document, count: number) =>
  Array.from({ length: count }, (_, at) => at + 1).filter((number) => knowsName(document, name(number)))

/** The versions of a document that one node increments, from the empty one on. Its first mark is 1. */
function history(count: number): Document[] {
  const versions = [EMPTY_DOCUMENT]
  for (let mark = 1; mark <= count; mark++) {
    const { document, term } = beginWrite(versions.at(-1)!, {
      node: 1,
      lastMark: mark - 1,
      mark,
      isInformed: true,
    })
    versions.push(
      applyChange(document, term, { change: { increment: { n: 1 } }, name: name(mark), wallMs: mark }),
    )
  }
  return versions
}

const VERSIONS = history(40)

function bothJoins(a: Document, b: Document): Document[] {
  return [joinDocuments(a, b), joinDocuments(b, a)]
}

test('a join with an earlier version keeps the names of the later, and what either has taken back stays so', (t) => {
  for (const [early, late] of [
    [2, 5],
    [5, 16],
    [16, 17],
    [17, 35],
  ] as const) {
    const behind = { ...VERSIONS[early]!, names: namesWhere(VERSIONS[early]!, ({ number }) => number !== 2) }
    for (const joined of bothJoins(behind, VERSIONS[late]!))
      t.deepEqual(
        known(joined, 40),
        known(VERSIONS[late]!, 40).filter((number) => number !== 2),
      )
  }
})

test('a document keeps at least the latest names, says when it may have forgotten one, and a join brings none back', (t) => {
  const full = VERSIONS[40]!
  for (const kept of [1, 8, 9, 24, 25]) {
    const short = withoutOldNames(full, kept)
    const names = known(short, 40)
    t.true(names.length >= kept && names.length < kept + 16, `${names.length} for ${kept}`)
    for (let number = 1; number <= 40; number++) {
      t.is(isRemembered(short, { term: 1, number }), names.includes(number))
      if (!names.includes(number)) t.true(mayHaveForgotten(short, number, kept))
    }
    t.false(mayHaveForgotten(short, 41, kept))
    t.is(short.writers[0]!.forgotten, 40 - names.length)
    for (const joined of bothJoins(short, full)) t.deepEqual(known(joined, 40), names)
  }
})

test('a total is not undone by a version that still has its increments', (t) => {
  const summed = withTotals(withoutOldNames(VERSIONS[40]!, 8), 8)
  for (const other of [VERSIONS[1]!, VERSIONS[20]!, VERSIONS[40]!])
    for (const { root } of bothJoins(summed, other)) {
      const { cells } = root.fields.get('n')
      t.like(cells[0], { kind: CELL.TOTAL, first: 1, number: 32, amount: 32 })
      t.is(cells.length, 9)
    }
})

test('a node goes on in its term, after a restart in a new one, and uninformed as a new writer', (t) => {
  const begun = (lastMark: number, isInformed: boolean, node = 1) => {
    const { document, term } = beginWrite(VERSIONS[3]!, { node, lastMark, mark: 99, isInformed })
    return [term, document.terms.find(({ id }) => id === term)!.writer]
  }
  t.deepEqual(
    [begun(3, false), begun(50, true), begun(50, false), begun(3, true, 2)],
    [
      [1, 1],
      [99, 1],
      [99, 99],
      [99, 99],
    ],
  )
})

test('restarts leave a bounded number of terms, and the changes of dropped ones stay seen', (t) => {
  let document = EMPTY_DOCUMENT
  for (let mark = 1; mark <= 20; mark++) {
    const begun = beginWrite(document, { node: 1, lastMark: -1, mark, isInformed: true })
    const change = { set: mark === 2 ? { early: 1 } : { n: mark } }
    document = applyChange(begun.document, begun.term, { change, name: undefined, wallMs: mark })
  }
  t.deepEqual(
    document.terms.map(({ id }) => id),
    [2, 15, 16, 17, 18, 19, 20],
  )
  for (let number = 1; number <= 21; number++)
    t.is(hasSeen(document, { term: number, number }, 1), number <= 20)
  t.is(latestOf(document, 1), 20)
})

test('a writer whose terms are no longer listed keeps its numbers, and its node begins as another', (t) => {
  const document = { ...EMPTY_DOCUMENT, writers: [{ ...VERSIONS[1]!.writers[0]!, seenUpTo: 7 }] }
  t.is(latestOf(document, 1), 7)
  t.like(beginWrite(document, { node: 1, lastMark: 1, mark: 2, isInformed: true }).document.terms, [
    { id: 2, writer: 2 },
  ])
})

test('a put is conditional only if it says so, and only until it is removed', (t) => {
  const put = { id: 1, wallMs: 1, expiryMs: 1, isRemoved: false, isDeleted: false }
  const puts = [put, { ...put, isConditional: true }, { ...put, isConditional: true, isRemoved: true }]
  t.deepEqual(puts.map(isConditionalPut), [false, true, false])
})
