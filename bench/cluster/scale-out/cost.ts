/**
 * What one call costs all servers of a small and of a large cluster, at the same load for each member. A ratio of 1 scales
 * perfectly. Both clusters run at the same time, so whatever else the machine does slows both alike.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { limits } from '../../../src/common/limits.js'
import { cadenceOf } from '../../../src/protocol/tombstone-gc/cadence.js'
import { someOf, text, whole } from '../../support/harness/options.js'
import { figure, printTable } from '../../support/harness/report.js'
import { fail, options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { CALLS, orderOf, Shop } from './shop.js'

const ROWS = [...CALLS, 'delete', 'expiry'] as const
const SMALL = 3
/** For the last rounds of a turn to end. */
const SLACK_MS = 4_000

const given = options(
  {
    nodes: whole(12, 'members of the large cluster', SMALL + 1, 100),
    rows: someOf(ROWS, ROWS, 'what to measure; delete takes one minute, and expiry three'),
    rate: whole(20, 'calls a second for each member; a quarter as many mirrors'),
    seconds: whole(6, 'the length of each measurement'),
    warm: whole(100, 'calls for each member before a measurement', 0),
    bucket: text('orders@grouped', 'the bucket of the orders'),
    build: text(undefined, 'the folder of another build to measure'),
  },
  { nodes: SMALL + 1, rows: [...CALLS, 'delete'], rate: 4, seconds: 1, warm: 0 },
)
const { intervalMs } = cadenceOf(limits.gcEveryMs, given.nodes)
/** Keys go for a whole interval of tombstone GC, so that its rounds are as full as under a steady load. */
const GOING_PER_MEMBER = Math.round((given.rate * intervalMs) / 1_000)

interface Spent {
  readonly calls: number
  readonly cpuUs: number
  readonly frames: number
  readonly collected: number
  readonly ms: number
}

async function countsOf({ cluster }: Shop) {
  const pages = await Promise.all(cluster.urls.map(async (url) => (await fetch(`${url}/metrics`)).text()))
  const total = (name: string) =>
    pages.reduce((sum, page) => sum + Number(new RegExp(`^rotunda_${name} (\\S+)`, 'm').exec(page)?.[1]), 0)
  return { frames: total('frames_received_total'), collected: total('tombstones_reaped_total') }
}

/** `work` resolves with its number of calls. */
function measure(work: (shop: Shop) => Promise<number>): Promise<Spent[]> {
  return onBoth(async (shop) => {
    const { pids } = shop.cluster
    const before = await countsOf(shop)
    const [beganUs, beganMs] = [cpuTime(pids).totalUs, performance.now()]
    const calls = await work(shop)
    const [cpuUs, ms] = [cpuTime(pids).totalUs - beganUs, performance.now() - beganMs]
    const { frames, collected } = await countsOf(shop)
    return { calls, cpuUs, ms, frames: frames - before.frames, collected: collected - before.collected }
  })
}

function onBoth<Result>(work: (shop: Shop) => Promise<Result>): Promise<Result[]> {
  return Promise.all(shops.map(work))
}

/** Spreads the calls evenly over `ms`, whether or not earlier ones have ended. */
async function paced(calls: number, ms: number, call: (number: number) => Promise<unknown>): Promise<number> {
  const beganMs = performance.now()
  const made: Promise<unknown>[] = []
  const errors: unknown[] = []
  while (made.length < calls) {
    const waitMs = beganMs + (made.length * ms) / calls - performance.now()
    if (waitMs > 0) await sleep(waitMs)
    made.push(call(made.length).catch((error) => errors.push(error)))
  }
  await Promise.all(made)
  if (errors.length > 0) fail(`${errors.length} of ${calls} calls failed; try a lower --rate. ${errors[0]}`)
  return calls
}

const goingIn = ({ cluster }: Shop) => GOING_PER_MEMBER * cluster.size
const shops = await Promise.all(
  [SMALL, given.nodes].map((nodes) => Shop.open({ nodes, build: given.build }, given.bucket)),
)
const results = new Map<(typeof ROWS)[number], Spent[]>()

for (const name of CALLS.filter((one) => given.rows.includes(one))) {
  const share = name === 'mirror' ? 1 / 4 : 1
  const each = Math.ceil(share * given.rate * given.seconds)
  await onBoth((shop) => shop.repeat(share * given.warm, 1, () => shop.call(name)))
  await sleep(1_000)
  results.set(
    name,
    await measure((shop) => paced(each * shop.cluster.size, given.seconds * 1_000, () => shop.call(name))),
  )
}

// The deletes and the idle time are measured within the grace period of these values.
const expiresMs = Date.now() + intervalMs
const hasExpiry = given.rows.includes('expiry')
if (hasExpiry)
  await onBoth((shop) =>
    paced(goingIn(shop), intervalMs, (at) =>
      shop.db.bucket('sessions').put(`s${at}`, orderOf(at), { context: null, ttlMs: intervalMs }),
    ),
  )

if (given.rows.includes('delete')) {
  await onBoth((shop) =>
    shop.db
      .bucket('drafts')
      .setMany(Array.from({ length: goingIn(shop) }, (_, at) => [`d${at}`, orderOf(at)] as const)),
  )
  await sleep(1_000)
  const deleteAll = async (shop: Shop) => {
    await paced(goingIn(shop), intervalMs, (at) => shop.db.bucket('drafts').delete(`d${at}`))
    return sleep(limits.gcAfterMs + intervalMs + SLACK_MS, goingIn(shop))
  }
  results.set('delete', await measure(deleteAll))
}

await sleep(2_000)
const idleMs = hasExpiry ? expiresMs + limits.expiryGraceMs - Date.now() - 1_000 : 2_000 * given.seconds
if (idleMs < 1_000)
  throw new Error('Values have expired during the deletes. Measure these two rows in separate runs.')
const idle = await measure(() => sleep(idleMs, 0))
if (hasExpiry) {
  // The values expire over one interval, the last ones may just miss a turn of removal, and then one of tombstone GC.
  const turns = 3 + Math.ceil((limits.gcAfterMs + SLACK_MS) / intervalMs)
  results.set('expiry', await measure((shop) => sleep(turns * intervalMs + 2 * SLACK_MS, goingIn(shop))))
}

const rows = [...results].map(([name, both]) => {
  const perCall = (what: 'cpuUs' | 'frames') =>
    both.map((spent, at) => (spent[what] - (idle[at]![what] * spent.ms) / idle[at]!.ms) / spent.calls)
  const [small, large] = perCall('cpuUs') as [number, number]
  for (const { calls, collected } of name === 'delete' || name === 'expiry' ? both : [])
    if (collected !== calls) fail(`${name}: ${collected} of ${calls} tombstones were collected in time`)
  return [name, ...[small, large, large / small, ...perCall('frames')].map((value) => figure([value]))]
})
printTable(
  `For one call, less what idle members spend; ${given.rate} calls a second for each member`,
  ['call', `CPU µs, ${SMALL} members`, `${given.nodes}`, '×', `frames, ${SMALL} members`, `${given.nodes}`],
  rows,
)
const idleShares = idle.map(({ cpuUs, ms }, at) => figure([cpuUs / ms / shops[at]!.cluster.size]))
console.log(`\nAn idle member spends ${idleShares.join(' and ')} ms of CPU a second.`)
await onBoth((shop) => shop.close())
