/** What indexes cost, each beside the same work without one. All figures are CPU time of all nodes. */
import { equal } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { recordFor } from '../requests/databases/workloads.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../support/harness/report.js'
import { atEnd, options } from '../support/harness/run.js'
import { cpuTime } from '../support/measure/cpu.js'
import { inTurns, median } from '../support/measure/statistics.js'

const given = options({
  nodes: option.whole(3, 'members', 1, 9),
  records: option.whole(10_000, 'records of 1 KB, with and without an index', 1_000),
  keys: option.whole(100_000, 'small records for builds and a change of status; 0 leaves these out', 0),
  largeKeys: option.whole(1_000_000, 'small records in the large bucket; 0 leaves it out', 0),
  inFlight: option.whole(64, 'requests in flight'),
  seconds: option.seconds(1),
  rounds: option.rounds(5),
})
const PAGE = 20
const WARMUP_ROUNDS = 3
/** The third copy is written after the answer. */
const TRAILING_MS = 150

const cluster = await Cluster.start({ nodes: given.nodes })
const db = await connect(cluster.urls, { timeoutMs: 60_000 })
atEnd(() => db.close())

type Call = (at: number) => Promise<unknown>

const keyAt = (at: number) => String(at).padStart(8, '0')
const below = (count: number) => Math.floor(Math.random() * count)
const full = async (page: Promise<{ entries: unknown[] }>) => equal((await page).entries.length, PAGE)

/** The CPU time of one call, of those that are made while `goesOn` holds. */
async function cost(call: Call, goesOn: (calls: number) => boolean): Promise<number> {
  const beforeUs = cpuTime(cluster.pids).totalUs
  let calls = 0
  const worker = async () => {
    while (goesOn(calls)) await call(calls++)
  }
  await Promise.all(Array.from({ length: given.inFlight }, worker))
  if (calls > 1) await sleep(TRAILING_MS)
  return (cpuTime(cluster.pids).totalUs - beforeUs) / calls
}

const times = (count: number, call: Call) => cost(call, (calls) => calls < count)

async function compare(title: string, ...calls: [subject: Call, reference: Call]): Promise<void> {
  const windows = calls.map((call) => () => {
    const untilMs = performance.now() + 1_000 * given.seconds
    return cost(call, () => performance.now() < untilMs)
  })
  await inTurns(WARMUP_ROUNDS, windows)
  const [subject, reference] = (await inTurns(given.rounds, windows)) as [number[], number[]]
  printRow([title, figure([median(subject)]), figure([median(reference)]), ratio(subject, reference)])
}

function printOnce(title: string, subject: number, reference: number): void {
  printRow([title, figure([subject]), figure([reference]), (subject / reference).toFixed(2)])
}

async function records(): Promise<void> {
  const [plain, indexed] = [db.bucket('plain'), db.bucket('indexed')]
  const byStatus = indexed.index('status')
  await byStatus.create()
  for (const bucket of [plain, indexed])
    await times(given.records, (at) => bucket.set(keyAt(at), recordFor('orders')))
  const write = (bucket: typeof plain) => () => bucket.set(keyAt(below(given.records)), recordFor('orders'))
  const start = () => below(given.records / 2)
  const page = () => full(plain.page({ start: keyAt(start()), limit: PAGE }))
  await compare('a write with an index × without', write(indexed), write(plain))
  await compare('a page of 20 × its 20 gets', page, () => {
    const first = start()
    return plain.getMany(Array.from({ length: PAGE }, (_, at) => keyAt(first + at)))
  })
  await compare(
    '20 matches × a page of 20',
    () => full(byStatus.page({ equals: 'paid', start: keyAt(start()), limit: PAGE })),
    page,
  )
}

/** Fills a bucket, and then builds its index. */
async function built(keys: number) {
  const bucket = db.bucket<{ status: string; note: string }>(`of-${keys}`)
  const set = (at: number, status: string) => bucket.set(keyAt(at), { status, note: `order number ${at}` })
  const index = bucket.index('status')
  const setUs = await times(keys, (at) => set(at, 'open'))
  printOnce(`a build, for each of ${keys} keys × a set`, (await times(1, () => index.create())) / keys, setUs)
  const first = (equals: string) => () => full(index.page({ equals, limit: PAGE }))
  const anywhere = () => full(index.page({ equals: 'open', start: keyAt(below(keys - PAGE)), limit: PAGE }))
  return { set, first, anywhere }
}

printTable(`${given.nodes} nodes, ${given.inFlight} requests in flight`, [
  'work',
  'CPU, µs',
  'beside, µs',
  'ratio',
])
await records()
if (given.keys > 0) {
  const small = await built(given.keys)
  if (given.largeKeys > 0) {
    const large = await built(given.largeKeys)
    const sizes = `among ${given.largeKeys} keys × among ${given.keys}`
    await compare(`the first 20 matches ${sizes}`, large.first('open'), small.first('open'))
    await compare(`20 matches anywhere ${sizes}`, large.anywhere, small.anywhere)
  }
  await times(given.keys - PAGE, (at) => small.set(at, 'paid'))
  const [left, fresh] = [small.first('open'), small.first('paid')]
  printOnce(
    'the very first page of a status that all have left × a fresh one',
    await times(1, left),
    await times(1, fresh),
  )
  await compare('the same page from then on', left, fresh)
}
