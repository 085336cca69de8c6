import test from 'ava'
import { figure, quantiles, ratio } from '../support/harness/report.js'

test('figures keep their sign, and ratios are taken round by round', (t) => {
  t.deepEqual(quantiles([10, -2, -1, 9]), { p50: -1, p99: 10 })
  t.is(figure([-3, -1, 1]), '-1.00 ± 2.00')
  t.is(ratio([2, 20, 200], [1, 10, 100]), '2.00 (2.00 to 2.00)')
})
