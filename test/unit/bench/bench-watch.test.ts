/** The bookkeeping of `npm run bench -- watch`: it must not flatter a watch that skips or misses states. */
import test from 'ava'
import { Ledger } from '../../../bench/features/watch/ledger.js'
import { figure, quantiles, ratio } from '../../../bench/support/harness/report.js'

function watchedKey() {
  const ledger = new Ledger(1)
  ledger.put(0, 1, 0).ackMs = 1
  const saw = ledger.watcher(0)
  saw(1, 2)
  ledger.take()
  return { ledger, saw }
}

test('a skipped put counts until a later one is seen, and a repeated one counts once', (t) => {
  const { ledger, saw } = watchedKey()
  ledger.put(0, 2, 10).ackMs = 12
  const last = ledger.put(0, 3, 20)
  saw(3, 24)
  last.ackMs = 25
  saw(2, 30)
  saw(3, 40)
  t.deepEqual(ledger.take(), { fromStart: [14, 4], fromAck: [12, -1] })
})

test('a watcher is behind unless the last state that it saw is the last one put', (t) => {
  const { ledger, saw } = watchedKey()
  const behind = [ledger.behind]
  for (const step of [
    () => ledger.watcher(0),
    () => ledger.put(0, 2, 10),
    () => ledger.put(0, 3, 11),
    () => saw(2, 12),
    () => saw(3, 13),
    () => saw(3, 14),
    () => saw(2, 15),
  ]) {
    step()
    behind.push(ledger.behind)
  }
  t.deepEqual(behind, [0, 1, 2, 2, 2, 1, 1, 2])
})

test('figures keep their sign, and ratios are taken round by round', (t) => {
  t.deepEqual(quantiles([10, -2, -1, 9]), { p50: -1, p99: 10 })
  t.is(figure([-3, -1, 1]), '-1.00 ± 2.00')
  t.is(ratio([2, 20, 200], [1, 10, 100]), '2.00 (2.00 to 2.00)')
})
