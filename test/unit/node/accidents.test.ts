/** Histories of test/generated/accidents/ that have shown a fault. The full run plays all pairs. */
import test from 'ava'
import { OWN_RECORDS } from '../../../src/node/1-base/records.js'
import { ACCIDENTS } from '../../generated/accidents/accidents.js'
import { play } from '../../generated/accidents/history.js'
import { pairs, parsePlan, planText, ROLES, RUNS } from '../../generated/accidents/plans.js'

const HISTORIES = {
  'a revert and a damaged record of progress hide no write': 'member,recent-snapshot,alone,progress',
  'a revert and a damaged record of progress undo no delete': 'member,old-snapshot,down,progress',
  'a snapshot of a single node answers nothing before it has asked its seeds':
    'founder,old-snapshot,alone,kill',
  'a snapshot of a single node that has served alone rolls nothing back':
    'founder,old-snapshot,long-alone,kill',
  'a crash right after a revert is noticed does not hide it':
    'founder-without-join,recent-snapshot,crash-6,starts',
  'a founder that has lost its membership and is an old copy gets back in':
    'founder-without-join,old-database,alone,kill',
}

for (const [title, plan] of Object.entries(HISTORIES))
  test(title, (t) => t.deepEqual(play(parsePlan(plan)), []))

test('the pairs of accidents cover every stored record, role and run', (t) => {
  const plans = [...pairs(1, true)]
  const names = Object.values(OWN_RECORDS).flatMap(({ name, read }) => (read === 'never' ? [] : name))
  t.true(names.every((name) => name in ACCIDENTS))
  t.is(new Set(plans.map(({ accidents }) => accidents.join())).size, Object.keys(ACCIDENTS).length ** 2)
  t.is(new Set(plans.map(({ role, runs }) => `${role} ${runs}`)).size, ROLES.length * RUNS.length)
  t.deepEqual(parsePlan(planText(plans[7]!)), plans[7])
})
