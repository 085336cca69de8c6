/** The processor time of the nodes and the client for an update with `rerun`, beside one without. Every count is checked. */
import assert from 'node:assert/strict'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printTable, ratio } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'

const given = options({
  operations: option.whole(1_000, 'updates in each window; of one document a tenth'),
  rounds: option.rounds(8),
  clients: option.whole(16, 'clients, each with one update under way'),
  fields: option.whole(25, 'fields of a document, of some 40 bytes each'),
  durability: option.durability,
})

const WARM_UP_ROUNDS = 2
const cluster = await Cluster.start(given)
const clients = await Promise.all(
  Array.from({ length: given.clients }, () => connect(cluster.urls, { timeoutMs: 60_000 })),
)
const pids = [...cluster.pids, process.pid]
const texts = Object.fromEntries(
  Array.from({ length: given.fields }, (_, at) => [`field-${at}`, 'lorem ipsum '.repeat(2)]),
)
const rows = [
  { name: 'update', rerun: false, keys: given.clients },
  { name: 'with rerun', rerun: true, keys: given.clients },
  { name: 'with rerun, all of one document', rerun: true, keys: 1 },
].map((row) => ({ ...row, costsUs: [] as number[], runs: 0, updates: 0 }))

for (let round = -WARM_UP_ROUNDS; round < given.rounds; round++)
  for (const row of round % 2 === 0 ? rows : rows.toReversed()) {
    const operations = Math.ceil(given.operations / (row.keys === 1 ? 10 : 1))
    const [beforeUs, last] = [cpuTime(pids).totalUs, row.updates + operations]
    const plusOne = (document = { ...texts, n: 0 }) => {
      row.runs++
      return { ...document, n: document.n + 1 }
    }
    await Promise.all(
      clients.map(async (db, at) => {
        const documents = db.documents<{ n: number }>(row.name, { rerun: row.rerun })
        while (row.updates < last) {
          row.updates++
          await documents.update(`key-${at % row.keys}`, plusOne)
        }
      }),
    )
    if (round >= 0) row.costsUs.push((cpuTime(pids).totalUs - beforeUs) / operations)
  }

for (const { name, updates } of rows) {
  let counted = 0
  for await (const [, { n }] of clients[0]!.documents<{ n: number }>(name).entries()) counted += n
  assert.equal(counted, updates, name)
}
await Promise.all(clients.map((db) => db.close()))
printTable(
  `${given.clients} clients, ${given.fields} fields, ${given.durability}`,
  ['operation', 'CPU, µs', '× an update', 'runs of its function'],
  rows.map(({ name, costsUs, runs, updates }) => [
    name,
    figure(costsUs),
    ratio(costsUs, rows[0]!.costsUs),
    (runs / updates).toFixed(1),
  ]),
)
