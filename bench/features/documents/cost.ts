/**
 * The processor time of all nodes for a change of a document, beside a put of the same JSON. Each worker has keys of its
 * own, so no two changes share a write. Every count is checked at the end.
 */
import assert from 'node:assert/strict'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printTable, ratio } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { cpuTable, Profiler } from '../../support/profiler.js'

const given = options({
  operations: option.whole(3_000, 'operations of 10 KiB in each window; of 100 KiB a fifth'),
  rounds: option.rounds(8),
  inFlight: option.whole(32, 'workers'),
  durability: option.durability,
  firstInspectorPort: option.whole(undefined, 'profiles changes too, through inspectors from this port on'),
})

/** Some 40 bytes for each field, half of them numbers. */
function documentOf(bytes: number): Record<string, string | number> {
  const json: Record<string, string | number> = {}
  for (let field = 0, length = 2; length < bytes; field++) {
    const [name, value] = [
      `field-${field}`,
      field % 2 === 0 ? 0 : `text ${field} `.padEnd(48, 'lorem ipsum '),
    ]
    json[name] = value
    length += name.length + JSON.stringify(value).length + 4
  }
  return json
}

const cluster = await Cluster.start(given)
const db = await connect(cluster.urls, { timeoutMs: 60_000 })
const workers = Array.from({ length: given.inFlight }, (_, worker) => `key-${worker}`)

/** One kind of operation on values of one size. */
interface Row {
  readonly name: string
  readonly operations: number
  readonly costsUs: number[]
  run(key: string): Promise<unknown>
}

async function rowsOf(kib: number, operations: number) {
  const json = documentOf(kib * 1_024)
  const counters = Object.keys(json).filter((name) => json[name] === 0)
  const [values, documents] = [
    db.bucket<Uint8Array>(`values-${kib}`, { codec: 'bytes' }),
    db.documents<Record<string, number>>(`documents-${kib}`),
  ]
  const bytes = Buffer.from(JSON.stringify(json))
  const contexts = new Map<string, string>()
  let changes = 0
  for (const key of workers) await documents.change(key, { set: json as Record<string, number> })
  const row = (name: string, run: Row['run']): Row => ({
    name: `${name} of ${kib} KiB`,
    operations,
    costsUs: [],
    run,
  })
  return {
    put: row('put', async (key) =>
      contexts.set(key, (await values.put(key, bytes, { context: contexts.get(key) ?? null })).context),
    ),
    replace: row('replacing put', (key) => values.set(`${key}-replaced`, bytes)),
    change: row('change', (key) =>
      documents.change(key, { increment: { [counters[(changes++ * 7) % counters.length]!]: 1 } }),
    ),
    async check() {
      let sum = 0
      for (const key of workers) {
        const { value } = await documents.get(key)
        for (const name of counters) sum += value![name]!
      }
      assert.equal(sum, changes)
    },
  }
}

async function window({ operations, run }: Row): Promise<number> {
  const before = cpuTime(cluster.pids).totalUs
  let left = operations
  await Promise.all(
    workers.map(async (key) => {
      while (left-- > 0) await run(key)
    }),
  )
  return (cpuTime(cluster.pids).totalUs - before) / operations
}

const [small, large] = [
  await rowsOf(10, given.operations),
  await rowsOf(100, Math.ceil(given.operations / 5)),
]
const rows = [small.put, small.replace, small.change, large.change]
// The warm-up also fills the documents' lists of names.
for (const row of [...rows, small.put, small.put, small.change, small.change, small.change]) await window(row)
for (let round = 0; round < given.rounds; round++) for (const row of rows) row.costsUs.push(await window(row))
if (given.firstInspectorPort !== undefined) {
  const profiler = await Profiler.attach(given.firstInspectorPort)
  await profiler.startCpu()
  const costUs = await window(small.change)
  console.log(cpuTable(small.change.name, await profiler.stopCpu(`${cluster.directory}/cpuprofile`), costUs))
  profiler.detach()
}
await Promise.all([small.check(), large.check()])
await db.close()
printTable(
  `${given.inFlight} in flight, ${given.durability}`,
  ['operation', 'CPU, µs', '× a put of 10 KiB'],
  rows.map(({ name, costsUs }) => [name, figure(costsUs), ratio(costsUs, small.put.costsUs)]),
)
