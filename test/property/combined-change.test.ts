/** A combination of changes that the node applies has the effect of its changes in turn, and hides no refusal. */
import test from 'ava'
import fc from 'fast-check'
import { CombinedChange } from '../../src/client/document-change.js'
import { RotundaError } from '../../src/common/errors.js'
import { applyChange } from '../../src/protocol/documents/apply.js'
import { checkChange } from '../../src/protocol/documents/change.js'
import { EMPTY_DOCUMENT } from '../../src/protocol/documents/document.js'
import { showDocument } from '../../src/protocol/documents/show.js'
import { beginWrite } from '../../src/protocol/documents/terms.js'

/** Few names, so that changes meet. */
const names = fc.constantFrom('a', 'b', '__proto__')
const members = fc.array(fc.constantFrom(1, 'x', 'y'), { maxLength: 2 })

function mirrors(leaves: fc.Arbitrary<unknown>, depth = 2): fc.Arbitrary<object> {
  const values = depth === 1 ? leaves : fc.oneof(leaves, mirrors(leaves, depth - 1))
  return fc.array(fc.tuple(names, values), { maxLength: 2 }).map(Object.fromEntries)
}

const operators = fc.oneof(
  fc.record({ set: mirrors(fc.oneof(fc.constantFrom(null, 7, 'text', {}), members)) }),
  fc.record({ increment: mirrors(fc.constantFrom(1, -1, 3, 0.1)) }),
  fc.record({ add: mirrors(members) }),
  fc.record({ remove: mirrors(members) }),
)
const changes = fc
  .array(operators, { minLength: 1, maxLength: 2 })
  .map((all) => JSON.stringify(Object.assign({}, ...all)))

/** The JSON after these changes, and whether any was refused. */
function after(texts: readonly string[]): { json: string; isRefused: boolean } {
  let { document, term } = beginWrite(EMPTY_DOCUMENT, { node: 1, lastMark: 1, mark: 2, isInformed: true })
  let isRefused = false
  for (const text of texts) {
    try {
      document = applyChange(document, term, {
        change: checkChange(JSON.parse(text)),
        name: undefined,
        wallMs: 1,
      })
    } catch (error) {
      if (!(error instanceof RotundaError)) throw error
      isRefused = true
    }
  }
  return { json: showDocument(document).toString(), isRefused }
}

test('a combination means the same as its changes in turn', (t) => {
  let compared = 0
  fc.assert(
    fc.property(changes, fc.array(changes, { minLength: 2, maxLength: 4 }), (start, [first, ...others]) => {
      const combined = new CombinedChange(first!)
      // One that is not taken must leave no trace.
      const taken = others.filter((text) => combined.append(text))
      const together = after([start, combined.text])
      if (together.isRefused || taken.length === 0) return true
      compared++
      const inTurn = after([start, first!, ...taken])
      return !inTurn.isRefused && inTurn.json === together.json
    }),
    { numRuns: 5_000 },
  )
  t.true(compared > 500, `${compared} were compared`)
})
