import test from 'ava'
import type { Lie } from '../../generated/sim/check/violation.js'
import { Shares } from '../../generated/sim/shares.js'

/** Each seed has 100 falsified answers. The seeds take turns in how many of them are caught. */
function fails(lie: Lie, seeds: number, caught: readonly number[], excuse = 'sloppy'): boolean {
  const shares = new Shares()
  for (let seed = 0; seed < seeds; seed++) {
    const count = caught[seed % caught.length]!
    shares.add({ [`falsified ${lie}: caught`]: count, [`falsified ${lie}: ${excuse}`]: 100 - count })
  }
  return shares.lines(false).some((line) => line.startsWith('error: ') && line.includes(lie))
}

test('--shares takes a small fall for noise in few seeds, and not in many', (t) => {
  t.false(fails('A1', 3, [0]))
  t.false(fails('A1', 50, [28, 88]))
  t.true(fails('A1', 250, [28, 88]))
})

test('--shares fails for a blunt checker, one without samples, and a miss without an excuse', (t) => {
  t.true(fails('A1', 50, [10, 60]))
  const empty = new Shares()
  for (let seed = 0; seed < 250; seed++) empty.add({})
  t.regex(empty.lines(false).join('\n'), /^error: the share of A1/m)
  t.true(fails('A1', 50, [99], 'unexplained'))
  t.true(fails('atomic writes', 12, [100, 100, 99]))
})
