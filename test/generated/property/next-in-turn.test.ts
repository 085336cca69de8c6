/** The fairness of `nextInTurn`, among items that fail for ever. */
import test from 'ava'
import * as fc from 'fast-check'
import { nextInTurn } from '../../../src/protocol/background/next-in-turn.js'
import { cases } from '../../support/full-run.js'

const item = fc.record({
  dueMs: fc.nat(5_000),
  takesMs: fc.constantFrom(1, 250, 10_000),
  delayMs: fc.nat(2_000),
  isFree: fc.boolean(),
})

test('no item goes twice while another is overdue, and until then they go in order', async (t) => {
  const property = fc.property(fc.array(item), fc.constantFrom(0, 5_000), (drawn, patienceMs) => {
    const items = drawn.map((one) => ({ ...one, passedBy: new Set<unknown>() }))
    for (let [turn, nowMs] = [0, 0]; turn < 200; turn++) {
      const next = nextInTurn(items, nowMs, ({ isFree }) => isFree, patienceMs)
      const due = items.filter(({ isFree, dueMs }) => isFree && dueMs <= nowMs)
      const overdue = due.filter(({ dueMs }) => nowMs - dueMs > patienceMs)
      if (overdue.length === 0 ? next !== due[0] : !overdue.includes(next!)) return false
      if (overdue.some(({ passedBy }) => passedBy.has(next))) return false
      for (const { passedBy } of overdue) passedBy.add(next)
      nowMs += next?.takesMs ?? 250
      if (next !== undefined) Object.assign(next, { dueMs: nowMs + next.delayMs, passedBy: new Set() })
    }
    return true
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: cases(300) }))
})
