/** Where two siblings differ. */
import test from 'ava'
import * as fc from 'fast-check'
import { differences } from '../../../src/dashboard/data/differences.js'

test('differences finds some exactly if the texts differ', async (t) => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'c\n', 'd\n', '\n', '😀', '😁') })
  const property = fc.property(text, text, text, text, (head, one, other, tail) => {
    const found = [...differences(head + one + tail, head + other + tail)]
    return (
      (found.length === 0) === (one === other) &&
      found.every(({ own, other }) => own !== other && own.isWellFormed())
    )
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})

test('differences names each changed place with its line, also after an insertion', (t) => {
  const lines = Array.from({ length: 900 }, (_, at) => `item ${at}: paid\n`).join('')
  const edited = `new\n${lines.replace('800: paid', '800: void')}`
  t.deepEqual(
    [...differences(edited, lines)],
    [
      { line: 1, before: '', own: 'new\n', other: '', after: '' },
      { line: 802, before: 'item 800: ', own: 'void', other: 'paid', after: '' },
    ],
  )
})

test('differences shows only the surroundings in a long line', (t) => {
  const [side, near] = ['x'.repeat(9_000), 'x'.repeat(30)]
  t.deepEqual(
    [...differences(`${side}1${side}`, `${side}2${side}`)],
    [{ line: 1, before: `…${near}`, own: '1', other: '2', after: `${near}…` }],
  )
})
