/** `rotunda bench`: loads a running cluster, and shows how fast it answers. */

import { randomBytes } from 'node:crypto'
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import type { Client } from '../../../client/client.js'
import { forEachConcurrently } from '../../../common/concurrency.js'
import { isLoopback } from '../../../config/parsers.js'
import type { Invocation } from '../../../config/settings.js'
import { count } from '../../../diagnostics/amounts.js'
import { connectClient, faultOf, listKeys } from '../../remote/client.js'
import { onStopSignals } from '../../stop-signal.js'
import { LiveLine, printError, printJson, printLine, table } from '../../terminal.js'
import { Load, type Workload } from './load.js'

const BUCKET = 'rotunda-bench'
const TIMEOUT_MS = 5_000
const EXIT_INTERRUPTED = 130
/** For filling and cleaning up. */
const CONCURRENCY = 256
/** Margin for clock skew and for requests still in flight at the end of a run. */
const LEFT_AFTER_MS = 600_000
const OF_A_RUN = /^([0-9a-z]{8})-[0-9a-f]{8}\//

export async function bench({ settings }: Invocation): Promise<number> {
  const { url, seconds, inFlight, rate, keys, benchValueBytes: valueBytes } = settings
  // Keys start with the run's end time, so that leftovers of a killed run can be recognised.
  const run = `${(Date.now() + seconds * 1_000).toString(36)}-${randomBytes(4).toString('hex')}/`
  const keyOf = (number: number) => `${run}${number}`
  const workload: Workload = {
    bucket: BUCKET,
    keyOf,
    keys,
    valueBytes,
    reads: settings.reads / 100,
    inFlight,
    rate,
    seconds,
  }
  const client = await connectClient(settings.urls, { timeoutMs: TIMEOUT_MS })
  let load: Load | undefined
  let isStopped = false
  onStopSignals(
    () => {
      isStopped = true
      load?.stop()
    },
    () => {
      process.stderr.write('\n')
      printError(`stopped at once: keys stay in the bucket ${BUCKET}; a later bench deletes them`)
      process.exit(EXIT_INTERRUPTED)
    },
  )
  try {
    await fill(new Load(client, workload), workload, () => isStopped)
    if (!isStopped) {
      load = new Load(client, workload)
      const idle = performance.eventLoopUtilization()
      const line = new LiveLine(liveText(load, seconds))
      await load.run().finally(() => line.end())
      const busy = performance.eventLoopUtilization(idle).utilization
      const circumstances = { busy, isLocal: isLoopback(url.hostname.replace(/^\[|\]$/g, '')) }
      if (settings.json) await printJson(resultJson(load, workload, circumstances))
      else await printLine(resultText(load, workload, circumstances))
    }
  } catch (error) {
    throw faultOf(error)
  } finally {
    await cleanUp(client, run)
    await client.close()
  }
  return load !== undefined && load.failures > 0 ? 1 : 0
}

/** Writes the keys for reads to find. Always writes one, to check that writes work. */
async function fill(load: Load, { keys, keyOf, reads }: Workload, isStopped: () => boolean): Promise<void> {
  await load.write(keyOf(0))
  const wanted = reads === 0 ? 1 : keys
  let written = 1
  using _line = new LiveLine(() => `first it writes ${count(wanted, 'key')}: ${written}`)
  await forEachConcurrently(
    (function* () {
      for (let number = 1; number < wanted && !isStopped(); number++) yield keyOf(number)
    })(),
    CONCURRENCY,
    async (key) => {
      await load.write(key)
      written++
    },
  )
}

async function cleanUp(client: Client, run: string): Promise<void> {
  let deleted = 0
  using _line = new LiveLine(() => `last it deletes its keys: ${deleted}`)
  const decoder = new TextDecoder()
  async function* own() {
    for await (const bytes of listKeys(client, BUCKET)) {
      const key = decoder.decode(bytes)
      const untilMs = Number.parseInt(OF_A_RUN.exec(key)?.[1] ?? 'zzzzzzzzz', 36)
      if (key.startsWith(run) || untilMs + LEFT_AFTER_MS < Date.now()) yield key
    }
  }
  try {
    await forEachConcurrently(own(), CONCURRENCY, async (key) => {
      const fields = { op: 'delete', bucket: BUCKET, key, operation: client.operation() }
      await client.call(fields, true, client.deadline({}))
      deleted++
    })
  } catch (error) {
    printError(`keys stay in the bucket ${BUCKET}; a later bench deletes them: ${(error as Error).message}`)
  }
}

const SHOWN = { p50: 50, p90: 90, p99: 99, 'p99.9': 99.9 }
/** Above this share of a core, the benchmark client is the bottleneck. */
const BUSY = 0.85
const WINDOW_MS = 1_000

interface Circumstances {
  /** The event-loop utilisation of this process. */
  readonly busy: number
  /** The cluster runs on this host. */
  readonly isLocal: boolean
}

/** The live status line, updated once a second. */
function liveText(load: Load, seconds: number): () => string {
  let [sinceMs, answered] = [performance.now(), 0]
  let shown = ''
  return () => {
    const passedMs = performance.now() - sinceMs
    if (passedMs >= WINDOW_MS) {
      const rate = (1_000 * (load.answered - answered)) / passedMs
      shown = `${number(rate)} requests/s, p99 so far ${ms(both(load).percentile(SHOWN.p99))}, ${load.failures} failed`
      ;[sinceMs, answered] = [performance.now(), load.answered]
    }
    return `${Math.floor(load.seconds)} of ${seconds} s  ${shown}`
  }
}

function both({ reads, writes }: Load): RecordableHistogram {
  const all = createHistogram()
  all.add(reads)
  all.add(writes)
  return all
}

function number(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

function ms(valueUs: number): string {
  return `${(valueUs / 1_000).toFixed(valueUs < 10_000 ? 2 : valueUs < 100_000 ? 1 : 0)} ms`
}

export function resultText(load: Load, workload: Workload, circumstances: Circumstances): string {
  const kinds: [string, RecordableHistogram][] = [
    ['reads', load.reads],
    ['writes', load.writes],
  ]
  const rows = kinds
    .filter(([, histogram]) => histogram.count > 0)
    .map(([name, histogram]) => [
      ...[name, number(histogram.count / load.seconds)],
      ...[...Object.values(SHOWN).map((percent) => histogram.percentile(percent)), histogram.max].map(ms),
    ])
  const codes = [...load.failed].map(([code, times]) => `${code} ${number(times)}`).join(', ')
  const failed = load.failures === 0 ? [] : [`${number(load.failures)} failed: ${codes}`]
  const below = [...failed, ...remarks(load, workload, circumstances)]
  return [
    `${number(load.answered)} requests in ${load.seconds.toFixed(1)} s, ${pace(workload)}`,
    '',
    table(['', 'PER SECOND', ...Object.keys(SHOWN), 'max'], rows),
    ...(below.length === 0 ? [] : ['', ...below]),
  ].join('\n')
}

function pace({ inFlight, rate }: Workload): string {
  return rate === undefined ? `${inFlight} under way at a time` : `${number(rate)} due a second`
}

function remarks(load: Load, { rate, inFlight }: Workload, { busy, isLocal }: Circumstances): string[] {
  const share = Math.round(100 * busy)
  return [
    ...(load.unsent > 0
      ? [
          `${number(load.unsent)} more were due and never sent: ${inFlight} under way do not reach ${rate} a second.`,
        ]
      : []),
    ...(busy > BUSY
      ? [`This process was busy ${share} % of the time: the cluster may be faster. Run several at once.`]
      : []),
    ...(isLocal
      ? ['Client and node share this machine and its processors, and no network is between them.']
      : []),
  ]
}

export function resultJson(load: Load, workload: Workload, circumstances: Circumstances): object {
  const of = (histogram: RecordableHistogram) => ({
    count: histogram.count,
    perSecond: rounded(histogram.count / load.seconds),
    ms: Object.fromEntries([
      ...Object.entries(SHOWN).map(([name, percent]) => [name, histogram.percentile(percent) / 1_000]),
      ['max', histogram.max / 1_000],
    ]),
  })
  const { keys, valueBytes, inFlight, rate = null } = workload
  return {
    seconds: rounded(load.seconds),
    ...{ keys, valueBytes, inFlight, rate },
    reads: of(load.reads),
    writes: of(load.writes),
    failed: Object.fromEntries(load.failed),
    unsent: load.unsent,
    remarks: remarks(load, workload, circumstances),
  }
}

function rounded(value: number): number {
  return Number(value.toFixed(2))
}
