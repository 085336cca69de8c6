/** What live windows and `oneOf` cost, each beside the work that it is made of. Figures are CPU time of all nodes, but for one latency. */
import { equal } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Mirror } from '../../src/client/node.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../support/harness/report.js'
import { atEnd, options } from '../support/harness/run.js'
import { cpuTime } from '../support/measure/cpu.js'
import { inTurns, median } from '../support/measure/statistics.js'

const given = options({
  largeKeys: option.whole(1_000_000, 'keys in the large bucket', 1_000),
  windows: option.whole(1_000, 'live windows beside the writes'),
  calls: option.whole(200, 'pages or windows in a round; it has ten times as many writes'),
  rounds: option.rounds(5),
})
const ROWS = 50
const TERMS = 30
/** The term of every second key. The others have theirs in pairs. */
const COMMON = -1
/** The third copy is written after the answer. */
const TRAILING_MS = 150

const cluster = await Cluster.start()
const db = await connect(cluster.urls, { timeoutMs: 60_000 })
atEnd(() => db.close())

type Call = (at: number) => Promise<unknown>
type Measure = () => Promise<number>

const numbered = (at: number) => String(at).padStart(8, '0')
const draw = (bound: number) => Math.floor(Math.random() * bound)
const bucketOf = (name: string) => db.bucket<{ rank: number }>(name)

async function repeat(count: number, inFlight: number, call: Call): Promise<void> {
  let begun = 0
  const work = async () => {
    while (begun < count) await call(begun++)
  }
  await Promise.all(Array.from({ length: inFlight }, work))
}

function cpuUsOf(count: number, inFlight: number, call: Call): Measure {
  return async () => {
    const { totalUs } = cpuTime(cluster.pids)
    await repeat(count, inFlight, call)
    await sleep(TRAILING_MS)
    return (cpuTime(cluster.pids).totalUs - totalUs) / count
  }
}

async function row(title: string, ...measures: [subject: Measure, reference: Measure]): Promise<void> {
  await inTurns(1, measures)
  const [subject = [], reference = []] = await inTurns(given.rounds, measures)
  printRow([title, figure([median(subject)]), figure([median(reference)]), ratio(subject, reference)])
}

/** One call at a time, since equal windows would share their pages. */
async function reads(keys: number): Promise<void> {
  const bucket = bucketOf(`of-${keys}`)
  const index = bucket.index('rank')
  await index.create()
  await repeat(keys, 256, (at) =>
    bucket.put(numbered(at), { rank: at % 2 ? COMMON : at >> 2 }, { context: null }),
  )
  const page = (query: () => object) =>
    cpuUsOf(given.calls, 1, async () =>
      equal((await index.page({ limit: ROWS, ...query() })).entries.length, ROWS),
    )
  const opening = cpuUsOf(given.calls, 1, async () => {
    const mirror = await index.mirror({ reverse: true, limit: ROWS })
    equal(mirror.size, ROWS)
    await mirror.close()
  })
  await row(
    `open a window of ${ROWS} among ${keys} keys × its page`,
    opening,
    page(() => ({ reverse: true })),
  )
  const stride = Math.floor(keys / 4 / TERMS)
  // A node remembers the keys of a range that it has scanned, so a repeated query needs no scan for each term.
  for (const [which, pick] of [
    ['random', draw],
    ['repeated', () => 0],
  ] as const)
    await row(
      `a page with ${TERMS} ${which} terms among ${keys} keys × with one`,
      page(() => ({ oneOf: Array.from({ length: TERMS }, (_, at) => at * stride + pick(stride)) })),
      page(() => ({ equals: COMMON, start: numbered(pick(keys - 2 * ROWS)) })),
    )
}

const tickets = bucketOf('tickets')
const byRank = tickets.index('rank', { grouped: true })

/** Writes of the tenant `own` that rank behind all windows, beside so many mirrors. */
function writesBeside(count: number, open: (at: number) => Promise<Mirror<unknown>>): Measure {
  const writes = cpuUsOf(10 * given.calls, 64, () =>
    tickets.set(`own/late-${draw(1_000)}`, { rank: 1e6 + draw(1e6) }),
  )
  return async () => {
    const mirrors: Mirror<unknown>[] = []
    await repeat(count, 64, async (at) => mirrors.push(await open(at)))
    const us = await writes()
    await Promise.all(mirrors.map((mirror) => mirror.close()))
    await sleep(TRAILING_MS)
    return us
  }
}

/** The median time from the start of a write to its change in the mirror. */
function latencyUsOf(open: () => Promise<Mirror<{ rank: number }>>): Measure {
  let rank = 0
  return async () => {
    const [mirror, times] = [await open(), [] as number[]]
    await repeat(given.calls, 1, async () => {
      const [value, begunMs] = [{ rank: ++rank }, performance.now()]
      let stop = () => {}
      const shown = new Promise<number>((resolve) => {
        stop = mirror.subscribe((key) => mirror.get(key)?.rank === value.rank && resolve(performance.now()))
      })
      await tickets.set('quick/1', value)
      times.push(1_000 * ((await shown) - begunMs))
      stop()
    })
    await mirror.close()
    return median(times)
  }
}

printTable('3 nodes', ['work', 'µs', 'beside, µs', 'ratio'])
await byRank.create()
await repeat(10, 1, (rank) => tickets.set(`own/${rank}`, { rank }))
const watch = (prefix: string) => () => tickets.mirror({ prefix })
await row(
  `a write beside ${given.windows} windows of other tenants × a write`,
  writesBeside(given.windows, (at) => byRank.mirror({ prefix: `other-${at}/`, limit: 5 })),
  writesBeside(0, watch('own/')),
)
await row(
  `a write that ${given.windows} windows of its tenant do not show × beside one watch`,
  writesBeside(given.windows, (at) => byRank.mirror({ prefix: 'own/', from: -at, limit: 5 })),
  writesBeside(1, watch('own/')),
)
await row(
  'the time from a write to its window × to a watch',
  latencyUsOf(() => byRank.mirror({ prefix: 'quick/', limit: ROWS })),
  latencyUsOf(watch('quick/')),
)
await reads(1_000)
await reads(given.largeKeys)
