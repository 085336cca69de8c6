/** The client's combination of changes, applied by the code of the nodes. */
import test from 'ava'
import * as fc from 'fast-check'
import { combine } from '../../../src/client/documents/combined-change.js'
import { RotundaError } from '../../../src/common/errors.js'
import { applyChange } from '../../../src/protocol/documents/apply.js'
import { checkChange } from '../../../src/protocol/documents/change.js'
import { EMPTY_DOCUMENT } from '../../../src/protocol/documents/document.js'
import { showDocument } from '../../../src/protocol/documents/show.js'
import { beginWrite } from '../../../src/protocol/documents/terms.js'
import { cases } from '../../support/full-run.js'

/** Few names, so that changes meet. */
const names = fc.constantFrom('a', 'a', 'a', '__proto__')
const members = fc.array(fc.constantFrom(1, '1', { x: 1, y: 2 }, { y: 2, x: 1 }), { maxLength: 2 })
const values = fc.oneof(fc.constantFrom(null, 7, 'text', {}), members)

function mirrors(leaves: fc.Arbitrary<unknown>, depth = 3): fc.Arbitrary<object> {
  const inner = depth === 1 ? leaves : fc.oneof(leaves, mirrors(leaves, depth - 1))
  return fc.array(fc.tuple(names, inner), { minLength: 1, maxLength: 2 }).map(Object.fromEntries)
}

const operators = fc.oneof(
  fc.record({ replace: mirrors(values) }),
  fc.record({ set: mirrors(values) }),
  fc.record({ increment: mirrors(fc.constantFrom(1, -1, 3, 0.5)) }),
  fc.record({ add: mirrors(members) }),
  fc.record({ remove: mirrors(members) }),
)
const changes = fc
  .oneof({ arbitrary: fc.tuple(operators), weight: 4 }, fc.tuple(operators, operators))
  .map((all) => JSON.stringify(Object.assign({}, ...all)))

/** The JSON after these changes, and whether any was refused. */
function after(texts: readonly string[]): { json: string; isRefused: boolean } {
  let { document, term } = beginWrite(EMPTY_DOCUMENT, { node: 1, lastMark: 1, mark: 2, isInformed: true })
  let isRefused = false
  for (const text of texts) {
    try {
      const change = checkChange(JSON.parse(text))
      document = applyChange(document, term, { change, name: undefined, wallMs: 1 })
    } catch (error) {
      if (!(error instanceof RotundaError)) throw error
      isRefused = true
    }
  }
  return { json: showDocument(document).toString(), isRefused }
}

test('a combined change equals its parts applied in order, and hides no refusal of a part', async (t) => {
  let compared = 0
  await fc.assert(
    fc.property(mirrors(values), fc.array(changes, { minLength: 2, maxLength: 6 }), (fields, parts) => {
      const start = JSON.stringify({ replace: fields })
      const { text, count } = combine(parts)
      const together = after([start, text])
      if (together.isRefused || count === 1) return true
      compared++
      const inOrder = after([start, ...parts.slice(0, count)])
      return !inOrder.isRefused && inOrder.json === together.json
    }),
    { numRuns: cases(10_000) },
  )
  t.true(compared > cases(1_000), `${compared} were compared`)
})

/** Each gives the changes of one round. */
const CROWDS: Record<string, (n: number) => object[]> = {
  'adds and removes of different members': (n) => [{ add: { s: [n] } }, { remove: { s: [-n - 1] } }],
  'adds and removes of the same member': () => [{ add: { s: [1] } }, { remove: { s: [1] } }],
  'sets and increments of different fields in one object': (n) => [
    { set: { o: { [`old ${n}`]: null } } },
    { increment: { o: { [`new ${n}`]: 1 } } },
  ],
  'adds and increments of different fields in one object': (n) => [
    { add: { o: { s: [n] } } },
    { increment: { o: { n: 1 } } },
  ],
  'removals and increments of the same counter': () => [
    { set: { o: { n: null } } },
    { increment: { o: { n: 1 } } },
  ],
  'replacements of an object and changes within it': (n) => [
    { replace: { o: { n, none: null } } },
    { increment: { o: { n: 1 } }, add: { o: { s: [n] } } },
    { set: { o: { text: 'a' } } },
  ],
}

for (const [crowd, round] of Object.entries(CROWDS))
  test(`alternating ${crowd} become one change`, (t) => {
    const parts = Array.from({ length: 50 }, (_, n) => round(n).map((one) => JSON.stringify(one))).flat()
    const { text, count } = combine(parts)
    t.is(count, parts.length)
    t.deepEqual(after([text]), { ...after(parts), isRefused: false })
  })

test('fractions, and sums beyond 2^53, are not added up', (t) => {
  const count = (...amounts: number[]) => combine(amounts.map((n) => `{"increment":{"n":${n}}}`)).count
  t.deepEqual([count(1, 2, 0.1), count(0.1, 1), count(2 ** 52, 2 ** 52)], [2, 1, 1])
})
