/**
 * Many requests in flight over few connections, each system through its own client, in turns within one run.
 * docs/internals/benchmarks.md says how to read it.
 */
import * as option from '../../support/harness/options.js'
import { UsageError } from '../../support/harness/options.js'
import { printRow, printTable, writeJson } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { inTurns } from '../../support/measure/statistics.js'
import { cellsOf, HEAD, jsonOf, type Measured } from './report.js'
import { CONNECTIONS, ROWS, type Row, Subject } from './subject.js'
import { SYSTEMS, startSystem } from './systems.js'

const given = options(
  {
    peers: option.someOf(Object.keys(SYSTEMS), [], 'systems beside Rotunda'),
    build: option.build,
    inFlight: option.whole(128, `requests in flight, over ${CONNECTIONS} connections`),
    rate: option.whole(undefined, 'requests a second; latencies count from when one was due'),
    seconds: option.seconds(5),
    warmup: option.real(2, 'seconds of the same load before each window'),
    // In their first minute, nodes record more about the versions that a write replaces
    // (src/node/2-local/replica/prunable-fingerprints.ts), which costs up to a fifth of a put. Then each key must be rewritten once.
    settle: option.real(90, 'seconds of load before the first window: a young cluster is slower'),
    rounds: option.rounds(3),
    only: option.someOf(ROWS, ['put', 'get'], 'rows (get-one asks one replica)'),
    keys: option.listOf(option.whole(0, '10000,250000 measures with few keys and then with many'), [10_000]),
    valueBytes: option.valueBytes(),
    json: option.json,
  },
  {
    peers: ['rotunda-http', 'rotunda-log', 'etcd'],
    inFlight: 8,
    keys: [100],
    seconds: 0.1,
    warmup: 0,
    settle: 0,
    rounds: 1,
  },
)
const { inFlight, rate, valueBytes, rounds, seconds } = given
const keyCounts = given.keys.toSorted((one, other) => one - other)
if (keyCounts[0]! < inFlight)
  throw new UsageError('--keys: each request in flight needs a key of its own (--in-flight)')

/** Time for V8 to compile the hot code of a row. Until then a put costs a third more. */
const FIRST_WARM_UP_MS = 1_000 * Math.min(12, given.settle)

const subjects: Subject[] = []
const load = { inFlight, rate, valueBytes, keys: keyCounts.at(-1)! }
for (const name of new Set(['rotunda', ...given.peers])) {
  const peer = await startSystem(name)
  if (peer !== undefined) subjects.push(await Subject.start(peer, load))
}
if (given.build !== undefined) {
  const peer = await startSystem('rotunda', { build: given.build })
  subjects.push(await Subject.start({ ...peer!, name: 'other-build' }, load))
}
const settledMs = performance.now() + 1_000 * given.settle

async function measure(keys: number, row: Row): Promise<Measured[]> {
  do for (const subject of subjects) await subject.run(row, FIRST_WARM_UP_MS)
  while (performance.now() < settledMs)
  const runs = subjects.map((subject) => async () => {
    await subject.run(row, given.warmup * 1_000)
    return subject.run(row, seconds * 1_000)
  })
  const results = await inTurns(rounds, runs)
  return results.map((windows, place) => ({ keys, row, system: subjects[place]!.peer.name, windows }))
}

const pace = rate === undefined ? '' : `, ${rate} due a second`
printTable(
  `${inFlight} requests in flight over ${CONNECTIONS} connections${pace}, values of ${valueBytes} bytes, ${rounds} × ${seconds} s. In brackets: 95 % confidence.`,
  HEAD,
)
const all: Measured[] = []
for (const keys of keyCounts) {
  for (const subject of subjects) await subject.fill(keys)
  for (const row of given.only) {
    const measured = await measure(keys, row)
    // The other systems do not encrypt traffic between their servers. Another build does.
    const clear = measured.find(({ system }) => system === 'rotunda-clear')
    for (const each of measured)
      printRow(cellsOf(each, (each.system === 'other-build' ? undefined : clear) ?? measured[0]!))
    all.push(...measured)
  }
}
writeJson(given.json, jsonOf(given, all))
