/** The rows that all nodes read for one tenant's screen: with a grouped index, and with a plain one that the program filters. */
import { deepEqual, equal } from 'node:assert/strict'
import { type Condition, connect } from '../../src/client/node.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, options } from '../support/harness/run.js'
import { median } from '../support/measure/statistics.js'

const given = options({
  nodes: option.whole(3, 'members', 1, 9),
  tenants: option.whole(41, 'tenants', 1),
  rounds: option.rounds(5),
})
const TICKETS_OF_A_TENANT = 146
const DAY_MS = 86_400_000

const cluster = await Cluster.start({ nodes: given.nodes })
const db = await connect(cluster.urls, { timeoutMs: 60_000 })
atEnd(() => db.close())

const tickets = db.bucket('tickets')
const prefix = `tenant-${given.tenants >> 1}/`
const SCREENS: [title: string, field: string, condition: Condition, limit: number, matches: number][] = [
  ['20 open tickets by due date', 'queue', { startsWith: 'open/' }, 20, 20],
  ['its 6 tickets of March', 'due', { from: '2030-03', below: '2030-04' }, 100, 6],
  ['10 addresses that begin with some letters', 'email', { startsWith: 'ma' }, 10, 10],
]

function ticket(tenant: number, n: number): [string, object] {
  const due = new Date(Date.UTC(2030, 0, 1) + 5 * n * DAY_MS).toISOString()
  const email = `${['ann', 'bob', 'mary', 'max', 'zoe'][n % 5]}${n}@example.com`
  return [`tenant-${tenant}/${n}`, { due, email, queue: `${n % 3 === 0 ? 'open' : 'closed'}/${due}` }]
}

async function rowsRead(): Promise<number> {
  const texts = await Promise.all(cluster.urls.map(async (url) => (await fetch(`${url}/metrics`)).text()))
  const counts = texts.join('\n').matchAll(/^rotunda_storage_(?:rows_read|cache_hits)_total\S* (\d+)/gm)
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0)
}

/** The median, since anti-entropy reads rows too. */
async function rowsFor(screen: () => Promise<unknown>): Promise<string> {
  const rows: number[] = []
  while (rows.length < given.rounds) {
    const before = await rowsRead()
    await screen()
    rows.push((await rowsRead()) - before)
  }
  return `${median(rows)}`
}

for (const [, field] of SCREENS)
  for (const grouped of [true, false]) await tickets.index(field, { grouped }).create()
for (let tenant = 0; tenant < given.tenants; tenant++)
  await tickets.setMany(
    Array.from({ length: TICKETS_OF_A_TENANT }, (_, n) => ticket(tenant, n)),
    { w: 'all' },
  )

printTable(`Rows read: ${given.nodes} nodes, ${given.tenants} tenants`, [
  'screen',
  'grouped index',
  'plain index',
])
for (const [title, field, condition, limit, matches] of SCREENS) {
  const ofGroup = () => tickets.index(field, { grouped: true }).page({ ...condition, prefix, limit })
  const filtered = async () => {
    const own: unknown[] = []
    let cursor: string | undefined
    do {
      const page = await tickets.index(field).page({ ...condition, cursor })
      own.push(...page.entries.filter(([key]) => key.startsWith(prefix)))
      cursor = page.cursor
    } while (cursor && own.length < limit)
    return own.slice(0, limit)
  }
  const { entries } = await ofGroup()
  equal(entries.length, matches)
  deepEqual(await filtered(), entries)
  printRow([title, await rowsFor(ofGroup), await rowsFor(filtered)])
}
