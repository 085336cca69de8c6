/**
 * The processor time of the nodes and the client for a change through a schema, beside the same change without one. Then
 * several processes change one document, with the default timeout. Every count is checked.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printTable, ratio } from '../../support/harness/report.js'
import { atEnd, fail, options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { PLUS_ONE, sampleOf } from './schema-sample.js'

const given = options({
  operations: option.whole(1_000, 'changes in each window; of one document a tenth'),
  rounds: option.rounds(6),
  clients: option.whole(16, 'clients, each with one change under way, and then processes'),
  fields: option.whole(25, 'fields of a document, of some 40 bytes each'),
  durability: option.durability,
})

const WARM_UP_ROUNDS = 2
const CHANGES_OF_PROCESS = 50
const cluster = await Cluster.start(given)
const clients = await Promise.all(
  Array.from({ length: given.clients }, () => connect(cluster.urls, { timeoutMs: 60_000 })),
)
const { schema, document } = sampleOf(given.fields)
const rows = [
  { name: 'without a schema', options: {}, keys: given.clients },
  { name: 'with a schema', options: { schema }, keys: given.clients },
  { name: 'with a schema, all of one document', options: { schema }, keys: 1 },
].map((row) => ({ ...row, costsUs: [] as number[], ofClientUs: [] as number[], changes: 0 }))
const unchecked = (name: string) => clients[0]!.documents<{ n: number }>(name)
for (const { name, keys } of rows)
  await unchecked(name).setMany(Array.from({ length: keys }, (_, at) => [`key-${at}`, document]))

const usedUs = () => [cpuTime(cluster.pids).totalUs, cpuTime([process.pid]).totalUs]
for (let round = -WARM_UP_ROUNDS; round < given.rounds; round++)
  for (const row of round % 2 === 0 ? rows : rows.toReversed()) {
    const operations = Math.ceil(given.operations / (row.keys === 1 ? 10 : 1))
    const [before, last] = [usedUs(), row.changes + operations]
    await Promise.all(
      clients.map(async (db, at) => {
        const documents = db.documents<{ n: number }>(row.name, row.options)
        while (row.changes < last) {
          row.changes++
          await documents.change(`key-${at % row.keys}`, PLUS_ONE)
        }
      }),
    )
    const [ofNodes, ofClient] = usedUs().map((us, at) => (us - before[at]!) / operations)
    if (round < 0) continue
    row.costsUs.push(ofNodes! + ofClient!)
    row.ofClientUs.push(ofClient!)
  }

for (const { name, changes } of rows) {
  let counted = 0
  for await (const [, { n }] of unchecked(name).entries()) counted += n
  assert.equal(counted, changes, name)
}
printTable(
  `${given.clients} clients, ${given.fields} fields, ${given.durability}`,
  ['change', 'CPU, µs', '× without', 'of it in the client'],
  rows.map(({ name, costsUs, ofClientUs }) => [
    name,
    figure(costsUs),
    ratio(costsUs, rows[0]!.costsUs),
    figure(ofClientUs),
  ]),
)

await unchecked('shared').set('k', document)
const writers = Array.from({ length: given.clients }, () =>
  fork(new URL('./schema-writer.js', import.meta.url), [`${given.fields}`, ...cluster.urls]),
)
for (const writer of writers) atEnd(() => writer.kill())
await Promise.all(writers.map((writer) => once(writer, 'message')))
const reports = await Promise.all(
  writers.map(async (writer) => {
    writer.send(CHANGES_OF_PROCESS)
    return (await once(writer, 'message'))[0] as { failed: number; slowestMs: number }
  }),
)
const failed = reports.reduce((sum, report) => sum + report.failed, 0)
const [made, counted] = [writers.length * CHANGES_OF_PROCESS, (await unchecked('shared').get('k')).value!.n]
await Promise.all(clients.map((db) => db.close()))
printTable(
  `${writers.length} processes, one document`,
  ['changes', 'failed', 'counted', 'slowest, ms'],
  [[made, failed, counted, Math.round(Math.max(...reports.map(({ slowestMs }) => slowestMs)))].map(String)],
)
if (failed > 0 || counted !== made) fail('not every change got through')
