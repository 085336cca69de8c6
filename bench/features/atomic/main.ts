/**
 * Atomic keys beside Rotunda's plain puts and gets, the conditional writes of NATS KV, and etcd's transactions. All
 * rows take turns within one run. docs/internals/benchmarks.md says how to read it.
 */
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { CONNECTIONS, Subject } from '../../requests/peers/subject.js'
import { startSystem } from '../../requests/peers/systems.js'
import * as option from '../../support/harness/options.js'
import { UsageError } from '../../support/harness/options.js'
import {
  figure,
  percentilesMs,
  printRow,
  printTable,
  ratio,
  writeJson,
} from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { inTurns } from '../../support/measure/statistics.js'
import { Contender, type Measured, ROWS } from './contender.js'
import { longestPause } from './pause.js'

const given = options({
  systems: option.someOf(['rotunda', 'nats', 'etcd'], ['rotunda', 'nats', 'etcd'], 'systems'),
  only: option.someOf(ROWS, ROWS, 'rows'),
  build: option.text(
    undefined,
    'the folder of another build of Rotunda, whose plain puts and gets are measured too',
  ),
  inFlight: option.whole(128, `requests in flight, from ${CONNECTIONS} clients`),
  counters: option.whole(64, 'clients that increment one key'),
  keys: option.whole(10_000, 'keys'),
  valueBytes: option.valueBytes(),
  seconds: option.seconds(2),
  warmup: option.real(0.3, 'seconds of the same load before each window'),
  settle: option.real(90, 'seconds of load before the first window: plain puts cost more in a young cluster'),
  rounds: option.whole(5, 'windows of each row, in turns', 0),
  losses: option.whole(3, 'fresh clusters of each system, in which a node is frozen and one is killed', 0),
  json: option.json,
})
if (given.keys < given.inFlight)
  throw new UsageError('--keys: each request in flight needs a key of its own (--in-flight)')

/** For a frozen node to catch up. */
const RECOVER_MS = 5_000
const PLAIN = ['get', 'put'] as const
const plainLoad = { ...given, toAll: true }

interface Line {
  readonly system: string
  readonly row: string
  run(ms: number): Promise<Measured>
}

const costs = (windows: readonly Measured[]) =>
  windows.map(({ serverUs, operations }) => serverUs / operations)
const rates = (windows: readonly Measured[]) => windows.map(({ operations, seconds }) => operations / seconds)

async function measureLoads(): Promise<object[]> {
  const lines: Line[] = []
  const running: { stop(): Promise<void> }[] = []
  const addPlain = async (system: string, subject: Subject) => {
    await subject.fill(given.keys)
    for (const row of PLAIN) lines.push({ system, row, run: (ms) => subject.run(row, ms) })
    running.push(subject)
  }
  for (const system of given.systems) {
    const peer = await startSystem(system)
    if (peer === undefined) continue
    const contender = await Contender.start(peer, given)
    for (const row of given.only) lines.push({ system, row, run: (ms) => contender.run(row, ms) })
    running.push(contender)
    if (system === 'rotunda') await addPlain(system, await Subject.start(peer, plainLoad))
    else running.push(peer)
  }
  const other = given.build && (await startSystem('rotunda', { build: given.build }))
  if (other) await addPlain('other build', await Subject.start(other, plainLoad))

  const settledMs = performance.now() + 1_000 * given.settle
  do for (const { run } of lines) await run(1_000 * given.seconds)
  while (performance.now() < settledMs)
  const results = await inTurns(
    given.rounds,
    lines.map(({ run }) => async () => {
      await run(1_000 * given.warmup)
      return run(1_000 * given.seconds)
    }),
  )
  for (const one of running) await one.stop()
  const measured = lines.map(({ system, row }, at) => ({ system, row, windows: results[at]! }))
  printLoads(measured)
  return measured.map(({ windows, ...which }) => ({
    ...which,
    cpuUs: costs(windows),
    perSecond: rates(windows),
  }))
}

function printLoads(
  measured: readonly { system: string; row: string; windows: readonly Measured[] }[],
): void {
  const { inFlight, valueBytes, rounds, seconds } = given
  printTable(
    `${inFlight} requests in flight, values of ${valueBytes} bytes, ${rounds} × ${seconds} s. In brackets: 95 % confidence.`,
    ['row', 'system', 'ops/s', 'p50 ms', 'p99 ms', 'CPU µs/op', 'CPU × plain', "Rotunda's ops/s ×"],
  )
  const ofRotunda = (row: string) =>
    measured.find((one) => one.system === 'rotunda' && one.row === row)?.windows
  for (const name of [...PLAIN, ...ROWS])
    for (const { system, row, windows } of measured.filter(({ row }) => row === name)) {
      const latencies = createHistogram()
      for (const window of windows) latencies.add(window.latencies)
      const plain = ofRotunda(['get', 'read', 'refused'].includes(row) ? 'get' : 'put')
      const own = ofRotunda(row)
      printRow([
        ...[
          row,
          system,
          figure(rates(windows)),
          ...percentilesMs(latencies, [50, 99]),
          figure(costs(windows)),
        ],
        plain === undefined || plain === windows ? '' : ratio(costs(windows), costs(plain)),
        own === undefined || own === windows ? '' : ratio(rates(own), rates(windows)),
      ])
    }
}

async function measurePauses(): Promise<object[]> {
  printTable('The longest pause of a key when its leader or first owner is lost, in ms', [
    'system',
    'frozen',
    'killed',
  ])
  const pauses: object[] = []
  for (const system of given.systems) {
    const [frozenMs, killedMs]: [number[], number[]] = [[], []]
    while (killedMs.length < given.losses) {
      const peer = await startSystem(system)
      if (peer === undefined) break
      frozenMs.push(Math.round(await longestPause(peer, 'SIGSTOP')))
      await sleep(RECOVER_MS)
      killedMs.push(Math.round(await longestPause(peer, 'SIGKILL')))
      await peer.stop()
    }
    printRow([system, frozenMs.join(', '), killedMs.join(', ')])
    pauses.push({ system, frozenMs, killedMs })
  }
  return pauses
}

const loads = given.rounds > 0 ? await measureLoads() : []
const pauses = given.losses > 0 ? await measurePauses() : []
writeJson(given.json, { options: given, loads, pauses })
