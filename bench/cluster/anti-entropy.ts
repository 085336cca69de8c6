/**
 * What it costs to find and repair a few differing keys among many. Two replicas in memory, real trees, real
 * messages, no processes; the default is 100 keys of 1,000,000. The exit code is 1 where more than 3 × their own bytes + 64 KiB were on the wire.
 */

import { Conversation } from '../../test/support/model/exchange-conversation.js'
import { byRowKey, MemoryReplica, makeRow, type StoredRow } from '../../test/support/model/memory-replica.js'
import * as option from '../support/harness/options.js'
import { figure, printTable } from '../support/harness/report.js'
import { fail, options } from '../support/harness/run.js'

const { keys, differing, valueBytes, partitions } = options(
  {
    keys: option.whole(1_000_000, 'keys'),
    differing: option.whole(100, 'keys that differ'),
    valueBytes: option.valueBytes(100),
    partitions: option.whole(256, 'a power of two'),
  },
  { keys: 2_000 },
)
const MEMBERS = ['a', 'b', 'c']
const ALLOWANCE_BYTES = 64 * 1024

/** A third of the differing keys is missing on each replica, and the last third is outdated on one. */
function rowsOf(key: number): { readonly a: StoredRow | undefined; readonly b: StoredRow | undefined } {
  const row = makeRow(`key ${key}`, 1, 1, valueBytes)
  if (key >= differing) return { a: row, b: row }
  if (key % 3 === 0) return { a: row, b: undefined }
  if (key % 3 === 1) return { a: undefined, b: row }
  const newer = makeRow(`key ${key}`, 1, 2, valueBytes)
  return key % 2 === 0 ? { a: row, b: newer } : { a: newer, b: row }
}

const ours: StoredRow[] = []
const theirs: StoredRow[] = []
let ownBytes = 0
for (let key = 0; key < keys; key++) {
  const { a, b } = rowsOf(key)
  if (a !== undefined) ours.push(a)
  if (b !== undefined) theirs.push(b)
  if (key < differing) {
    const larger = [a, b].map((one) => (one === undefined ? 0 : one.rowKey.length + one.row.length))
    ownBytes += Math.max(...larger)
  }
}
ours.sort(byRowKey)
theirs.sort(byRowKey)
const a = new MemoryReplica('a', MEMBERS, partitions)
const b = new MemoryReplica('b', MEMBERS, partitions)
let cpu = process.cpuUsage()
a.fill(ours)
const filled = process.cpuUsage(cpu)
b.fill(theirs)

const chunk = Array.from({ length: Math.min(256, partitions) }, (_, partition) => partition)
cpu = process.cpuUsage()
const { outcome, bytes, messages, largest } = await new Conversation(a, b, chunk).run()
const spent = process.cpuUsage(cpu)
const allowed = 3 * ownBytes + ALLOWANCE_BYTES
const again = await new Conversation(a, b, chunk).run()
printTable(
  `${keys} keys of ${valueBytes} bytes in ${partitions} partitions; ${differing} differ, with ${ownBytes} bytes`,
  ['', 'measured'],
  [
    ['a tree update, ns a row', figure([((filled.user + filled.system) * 1_000) / keys])],
    ['the exchange, ms of CPU on both sides', figure([(spent.user + spent.system) / 1_000])],
    ['its bytes', `${bytes} in ${messages} messages, the largest ${largest}; allowed ${allowed}`],
    ['bytes of the next one', `${again.bytes} in ${again.messages} messages`],
  ],
)
if (again.outcome.result !== 'same' || outcome.pulled + outcome.pushed !== differing)
  fail(
    `The exchange pulled ${outcome.pulled} rows and pushed ${outcome.pushed}, and the next one said: ${again.outcome.result}.`,
  )
if (bytes > allowed) fail('The exchange took too many bytes.')
