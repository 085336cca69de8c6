/**
 * Puts and gets over HTTP on three real nodes (or more), beside a baseline of as many bare processes, in turns, with the
 * servers' processor time for an operation. docs/internals/benchmarks.md says how to read it.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { SYSTEM_NAMES, type SystemName } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { UsageError } from '../../support/harness/options.js'
import { writeJson } from '../../support/harness/report.js'
import { fail, options } from '../../support/harness/run.js'
import { inTurns } from '../../support/measure/statistics.js'
import { allocationTable, cpuTable, FIRST_INSPECTOR_PORT, Profiler } from '../../support/profiler.js'
import { jsonOf, linesOf, overBudget, printLines } from './report.js'
import { ROW_NAMES, type Round, type RowName, Subject } from './subject.js'

const given = options({
  seconds: option.seconds(8),
  warmup: option.real(2, 'seconds of the same load before each window'),
  warmupOperations: option.whole(
    30_000,
    "requests before a system's first window of a row, for V8 to compile",
    0,
  ),
  rounds: option.rounds(3),
  connections: option.whole(32, 'clients, with one request in flight each', 1, 10_000),
  valueBytes: option.valueBytes(),
  keys: option.whole(20_000, 'keys of the rows put, get and mixed'),
  siblings: option.whole(16, 'blind puts on one key before the next is taken', 1, 128),
  nodes: option.whole(3, 'of each system; three of them own a key', 3, 9),
  only: option.someOf(ROW_NAMES, ROW_NAMES, 'rows'),
  systems: option.someOf(SYSTEM_NAMES, SYSTEM_NAMES, 'systems'),
  durability: option.durability,
  json: option.json,
  assertRatio: option.real(
    undefined,
    "fail if a put, get or mixed costs more than this many times the baseline's",
  ),
  cpuProf: option.text(
    undefined,
    'a folder for profiles of node 1 (time, allocations); prints the top functions',
  ),
})
export type Options = typeof given
if (given.keys < given.connections) throw new UsageError('--keys: each connection needs a key of its own')

function inspectorPort(system: SystemName): number | undefined {
  return given.cpuProf === undefined
    ? undefined
    : FIRST_INSPECTOR_PORT + given.nodes * SYSTEM_NAMES.indexOf(system)
}

/** Two more windows, whose figures are not counted: being profiled costs time. */
async function profile(subject: Subject, row: RowName, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true })
  const profiler = await Profiler.attach(inspectorPort(subject.system)!)
  const title = `${row} on ${subject.system}`
  const file = join(directory, `${subject.system}-${row}`)
  const timed = await subject.run(row, () => void profiler.startCpu())
  const cpu = await profiler.stopCpu(`${file}.cpuprofile`)
  console.log(cpuTable(title, cpu, timed.serverCpu.mainUs / timed.operations))
  const counted = await subject.run(row, () => void profiler.startAllocations())
  const allocations = await profiler.stopAllocations(`${file}.heapprofile`)
  console.log(allocationTable(title, allocations, counted.operations))
  profiler.detach()
}

const subjects: Subject[] = []
for (const system of new Set(given.systems)) {
  console.error(`${system}: starting ${given.nodes} nodes, putting ${given.keys} keys …`)
  subjects.push(await Subject.start(system, inspectorPort(system), given))
}
const rounds: Round[] = []
for (const row of given.only) {
  console.error(`${row} …`)
  rounds.push(
    ...(
      await inTurns(
        given.rounds,
        subjects.map((subject) => () => subject.run(row)),
      )
    ).flat(),
  )
}
const lines = linesOf(rounds, given)
printLines(lines, given)
writeJson(given.json, jsonOf(lines, rounds, given))
if (given.assertRatio !== undefined)
  for (const { row, ratio } of overBudget(lines, given.assertRatio))
    fail(`${row}: ${ratio.toFixed(2)} × the baseline is more than ${given.assertRatio}`)
if (given.cpuProf !== undefined)
  for (const subject of subjects) for (const row of given.only) await profile(subject, row, given.cpuProf)
