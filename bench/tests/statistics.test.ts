import { createHistogram } from 'node:perf_hooks'
import test from 'ava'
import { recordUs } from '../../src/cli/commands/bench/histogram.js'
import { isSteady } from '../requests/databases/steady.js'
import { countInReport } from '../support/measure/counts.js'
import { ticksOfStat } from '../support/measure/cpu.js'
import { type AllocationNode, asCpuProfile, functionTimes, ownerTimes } from '../support/measure/profile.js'
import { median, ratioOfMedians, spread } from '../support/measure/statistics.js'

test('recordUs takes fractions, and latencies below a microsecond', (t) => {
  const histogram = createHistogram()
  for (const latencyUs of [-5, 0, 0.4, 70.9]) recordUs(histogram, latencyUs)
  t.deepEqual([histogram.count, histogram.percentile(75), histogram.max], [4, 1, 70])
})

test('median, spread and ratio of rounds', (t) => {
  t.is(median([9, 1, 5]), 5)
  t.is(median([4, 1, 3, 2]), 2.5)
  t.is(median([]), Number.NaN)
  t.is(spread([90, 100, 110]), 0.1)
  t.is(spread([7]), 0)
  t.is(ratioOfMedians([150, 151, 400], [100, 90, 101]), 1.51)
  t.is(ratioOfMedians([1], []), Number.NaN)
})

test('processor time is found behind a process name that looks like more fields', (t) => {
  const line = '4242 (a) S (b c) S 1 4242 4242 0 -1 4194304 100 0 0 0 321 45 7 8 20 0 11 0 123456 1 2'
  t.is(ticksOfStat(line), 366)
})

test('an event that perf cannot count is not reported as 0', (t) => {
  const report = '29;;raw_syscalls:sys_enter;1774898;100.00;;\n<not supported>;;instructions;0;100.00;;\n'
  t.is(countInReport(report, 'raw_syscalls:sys_enter'), 29)
  t.is(countInReport(report, 'instructions'), Number.NaN)
  t.is(countInReport('Access to performance monitoring is limited.', 'instructions'), Number.NaN)
})

test('a profile gives each function its own time and, once even where it recurs, that of what it calls', (t) => {
  const frame = (functionName: string, url: string) => ({ functionName, url, lineNumber: 9 })
  const work = frame('work', 'file:///x/dist/src/node/driver.js')
  const profile = {
    nodes: [
      { id: 1, callFrame: frame('(root)', ''), children: [2, 3, 6] },
      { id: 2, callFrame: frame('(idle)', '') },
      { id: 3, callFrame: work, children: [4, 5] },
      { id: 4, callFrame: work },
      { id: 5, callFrame: frame('', 'file:///x/node_modules/ws/lib/sender.js') },
      { id: 6, callFrame: frame('writev', '') },
    ],
    samples: [2, 3, 4, 5, 6, 2],
    timeDeltas: [1, 1000, 10, 20, 40, 80],
  }
  const times = functionTimes(profile)
  t.deepEqual(
    times.slice(0, 3).map(({ name, place, selfUs, totalUs }) => [name, place, selfUs, totalUs]),
    [
      ['native code under (root)', '', 80, 80],
      ['(anonymous)', 'ws/lib/sender.js:10', 40, 40],
      ['work', 'src/node/driver.js:10', 30, 70],
    ],
  )
  t.deepEqual(ownerTimes(times).slice(0, 3), [
    { owner: 'native code', selfUs: 80 },
    { owner: 'ws', selfUs: 40 },
    { owner: 'src/node', selfUs: 30 },
  ])
  t.false(times.some(({ name }) => name === '(idle)'))
  t.is(functionTimes(profile, 25).find(({ place }) => place.startsWith('ws/'))?.selfUs, 25)
})

test('a profile of allocations is shown like one of time', (t) => {
  const node = (functionName: string, selfSize: number, children: AllocationNode[] = []): AllocationNode => ({
    callFrame: {
      functionName,
      url: functionName === '' ? '' : 'file:///x/dist/src/formats/bytes.js',
      lineNumber: 0,
    },
    selfSize,
    children,
  })
  const root = node('(root)', 0, [node('take', 100, [node('', 7), node('take', 20)]), node('write', 50)])
  t.deepEqual(
    functionTimes(asCpuProfile(root)).map(({ name, selfUs, totalUs }) => [name, selfUs, totalUs]),
    [
      ['take', 120, 127],
      ['write', 50, 50],
      ['native code under take', 7, 7],
      ['(root)', 0, 177],
    ],
  )
})

test('isSteady waits for a level cost and an idle compiler', (t) => {
  const steady = (costs: number[], compilerUs = 1) => isSteady(costs.map((cpuUs) => ({ cpuUs, compilerUs })))
  const level = [900, 101, 99, 100, 300, 98, 102]
  t.true(steady(level))
  t.false(steady(level, 20))
  t.false(steady([100, 100, 100, 100, 100]))
  t.false(steady([115, 112, 109, 106, 103, 100]))
})
