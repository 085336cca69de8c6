/**
 * Calls a second by the size of the cluster. Each node has a fixed CPU quota, which stands for a machine of its own. The
 * quotas and this client must fit into the machine together: the table shows how much of its quota a node has used.
 *
 * A second of CPU does less on a busy machine, whose processes share caches. So small clusters run side by side, as many
 * as make up the nodes of the largest, and their mean counts.
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { listOf, real, someOf, text, whole } from '../../support/harness/options.js'
import { figure, printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { type Axis, chart } from '../paper/chart.js'
import { CpuQuota, defaultParentGroup } from './cpu-quota.js'
import { CALLS, type CallName, Shop } from './shop.js'

const COLOURS = ['#2f6f9f', '#b5562b', '#2c7a3f', '#c9a227', '#7a4f9f', '#2b9a9a', '#b5407b', '#3b3a36']
const RAMP_MS = 1_000
const WARM_WIDTH = 16

const given = options(
  {
    sizes: listOf(whole(3, 'numbers of nodes, ascending', 1, 100), [3, 6, 12]),
    calls: someOf(CALLS, ['get', 'put', 'page'], 'what to measure'),
    quota: real(0.1, 'cores for each node', 0.05, 64),
    width: whole(16, 'calls in flight for each node'),
    // After a shorter warm-up, the rates under so small a quota vary tenfold.
    warm: whole(7_000, 'calls for each node before a measurement, without the quota', 0),
    seconds: whole(15, 'the length of each measurement'),
    bucket: text('orders@grouped', 'the bucket of the orders'),
    cgroup: text(defaultParentGroup(), 'the control group below which the quotas are made'),
    plot: text(undefined, 'an SVG file to write'),
  },
  { sizes: [3, 4], quota: 0.3, width: 2, warm: 0, seconds: 1 },
)
const quotas = Array.from({ length: Math.max(...given.sizes) }, () => new CpuQuota(given.cgroup))

async function measure(shops: readonly Shop[], name: CallName) {
  const pids = shops.flatMap(({ cluster }) => cluster.pids)
  const { size } = shops[0]!.cluster
  await Promise.all(shops.map((shop) => shop.repeat(given.warm, WARM_WIDTH, () => shop.call(name))))
  for (const quota of quotas) quota.limit(given.quota)
  let [calls, isOver] = [0, false]
  const callers = shops.flatMap((shop) =>
    Array.from({ length: given.width * size }, async () => {
      for (; !isOver; calls++) await shop.call(name)
    }),
  )
  const look = () => ({ calls, us: cpuTime(pids).totalUs, ms: performance.now() })
  const before = await sleep(RAMP_MS).then(look)
  const after = await sleep(given.seconds * 1_000).then(look)
  isOver = true
  for (const quota of quotas) quota.limit(undefined)
  await Promise.all(callers)
  const seconds = (after.ms - before.ms) / 1_000
  const usedCores = (after.us - before.us) / 1e6 / seconds / size / shops.length
  const rate = (after.calls - before.calls) / seconds / shops.length
  return { rate, usedPercent: (100 * usedCores) / given.quota }
}

function plotOf(rates: ReadonlyMap<CallName, readonly number[]>): string {
  const { sizes } = given
  const curve = (name: string, colour: string, values: readonly number[]) => {
    return { name, colour, points: values.map((value, at) => [sizes[at]!, value / values[0]!] as const) }
  }
  const axis = (label: string, ticks: readonly number[]): Axis => {
    return { label, from: ticks[0]!, to: ticks.at(-1)!, ticks, scale: 'linear', text: String }
  }
  const curves = [
    curve('in proportion to the nodes', '#c4c2bc', sizes),
    ...[...rates].map(([name, values], at) => curve(name, COLOURS[at]!, values)),
  ]
  const highest = Math.ceil(Math.max(...curves.flatMap(({ points }) => points.map(([, y]) => y))))
  const y = axis(`calls a second, × those of ${sizes[0]} nodes`, [...Array(highest + 1).keys()])
  return chart('Throughput by the number of nodes', [{ x: axis('nodes', sizes), y, curves }])
}

const rates = new Map(given.calls.map((name) => [name, [] as number[]]))
printTable(`With ${given.quota} cores for each node`, [
  'nodes',
  'call',
  'a second',
  '×',
  '% of the quota used',
])
for (const nodes of given.sizes) {
  const shops: Shop[] = []
  while ((shops.length + 1) * nodes <= quotas.length) {
    const shop = await Shop.open({ nodes }, given.bucket)
    for (let node = 0; node < nodes; node++)
      quotas[shops.length * nodes + node]!.add(shop.cluster.pidsOf(node))
    shops.push(shop)
  }
  for (const [name, values] of rates) {
    const { rate, usedPercent } = await measure(shops, name)
    values.push(rate)
    printRow([`${nodes}`, name, ...[rate, rate / values[0]!, usedPercent].map((value) => figure([value]))])
  }
  await Promise.all(shops.map((shop) => shop.close()))
}
if (given.plot !== undefined) writeFileSync(given.plot, plotOf(rates))
