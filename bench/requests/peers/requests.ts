/**
 * The cost of a request at full load and when there are few, beside NATS and another build. The systems take turns in
 * many short windows, so that a change of the machine's speed hits all alike.
 */
import { createHistogram } from 'node:perf_hooks'
import * as option from '../../support/harness/options.js'
import { figure, percentilesMs, printRow, printTable, ratio } from '../../support/harness/report.js'
import { isSmoke, options } from '../../support/harness/run.js'
import { counted } from '../../support/measure/counts.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import { type Row, Subject, type Window } from './subject.js'
import { SYSTEMS, startSystem } from './systems.js'

const ROWS = ['put-few', 'get-few', 'get-one-few', 'put', 'get', 'get-one'] as const
const IN_FLIGHT = 128
const KEYS = isSmoke ? IN_FLIGHT : 10_000

const given = options(
  {
    system: option.oneOf(Object.keys(SYSTEMS), 'rotunda-clear', 'what is measured'),
    peers: option.someOf(['none', ...Object.keys(SYSTEMS)], ['nats'], 'what it is compared with'),
    build: option.build,
    only: option.someOf(ROWS, ROWS, 'rows'),
    rate: option.whole(300, 'requests a second in the rows with few'),
    seconds: option.seconds(0.5),
    rounds: option.rounds(20),
    // See `settle` of requests/peers/main.ts.
    settle: option.real(60, 'seconds of load before the first window: a young cluster is slower'),
    cold: option.flag('no warm-up of the rows with few, as after a start'),
    valueBytes: option.valueBytes(),
  },
  { seconds: 0.1, rounds: 1, settle: 0 },
)
const { rounds, seconds } = given
/** Before each window. It also lets the system that ran before finish its work. */
const LEAD_IN_MS = 200
const WARM_UP_MS = 1_000 * Math.min(20, given.settle / 3)

const load = { inFlight: IN_FLIGHT, valueBytes: given.valueBytes, keys: KEYS }
const subjects: Subject[] = []
for (const name of [given.system, ...given.peers.filter((peer) => peer !== 'none')]) {
  const peer = await startSystem(name)
  if (peer !== undefined) subjects.push(await Subject.start(peer, load))
}
if (given.build !== undefined) {
  const peer = await startSystem(given.system, { build: given.build })
  subjects.push(await Subject.start({ ...peer!, name: 'other-build' }, load))
}
const settledMs = performance.now() + 1_000 * given.settle
const onAll = (run: (subject: Subject) => Promise<unknown>) => Promise.all(subjects.map(run))
await onAll((subject) => subject.fill(KEYS))

const costOf = ({ serverUs, operations }: Window) => serverUs / operations
const rateOf = ({ operations, seconds }: Window) => operations / seconds
const p50Of = ({ latencies }: Window) => latencies.percentile(50)

async function measure(name: (typeof ROWS)[number]): Promise<void> {
  const row = name.replace(/-few$/, '') as Row
  const rate = row === name ? undefined : given.rate
  await onAll((subject) => subject.run(row, Math.max(0, settledMs - performance.now()), rate))
  if (rate === undefined) await onAll((subject) => subject.run(row, WARM_UP_MS))
  else if (!given.cold) await onAll((subject) => subject.runAlone(row, WARM_UP_MS))
  const window = async (subject: Subject) => {
    await subject.run(row, LEAD_IN_MS, rate)
    return subject.run(row, 1_000 * seconds, rate)
  }
  const all = await inTurns(
    rounds,
    subjects.map((subject) => () => window(subject)),
  )
  for (const [place, subject] of subjects.entries()) {
    const windows = all[place]!
    const latencies = createHistogram()
    for (const one of windows) latencies.add(one.latencies)
    const { result, ...counts } = await counted(subject.peer.pids, () =>
      subject.run(row, 2_000 * seconds, rate),
    )
    printRow([
      name,
      subject.peer.name,
      figure([median(windows.map(rateOf))]),
      ...percentilesMs(latencies, [50, 99]),
      figure([median(windows.map(costOf))]),
      ...[counts.contextSwitches, counts.systemCalls, counts.instructions].map((count) =>
        figure([count / result.operations]),
      ),
      ...[costOf, p50Of, rateOf].map((of) => (place === 0 ? '' : ratio(all[0]!.map(of), windows.map(of)))),
    ])
  }
}

printTable(
  `${IN_FLIGHT} requests in flight, or ${given.rate} a second (few); values of ${given.valueBytes} bytes, ${rounds} × ${seconds} s. ` +
    `CPU and counts are of all servers, for one request. Ratios are ${given.system} to the row's system, with 95 % confidence.`,
  [
    'row',
    'system',
    'ops/s',
    'p50 ms',
    'p99 ms',
    'CPU µs',
    'switches',
    'system calls',
    'instructions',
    'CPU ×',
    'p50 ×',
    'ops/s ×',
  ],
)
for (const name of given.only) await measure(name)
