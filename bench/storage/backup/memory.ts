/**
 * The peak memory of the commands that read or write a whole backup. The node is a mock that makes up its rows and
 * stores nothing, so the figures are those of the command alone.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type CopiedRow, decodeRows, encodePage } from '../../../src/formats/backup-rows.js'
import { digestOf } from '../../../src/kernel/index.js'
import { objectOf } from '../../../test/support/model/objects.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable } from '../../support/harness/report.js'
import { atEnd, freshDirectory, options } from '../../support/harness/run.js'
import { measured } from './command.js'

const STEPS = ['second', 'export', 'restore', 'overwrite'] as const
const { keys, only } = options({
  keys: option.whole(10_000_000, 'keys', 256, 10 ** 8),
  only: option.someOf(STEPS, STEPS, 'what follows the first point'),
})

const ID = '1'.repeat(32)
const RING = '0'.repeat(16)
const PAGE_ROWS = 1_024
const PER_RANGE = Math.ceil(keys / 256)
const [OLD, NEW] = ['old value', 'new value'].map((value) => objectOf('a', { value })) as [
  Uint8Array,
  Uint8Array,
]
const DIGESTS = new Map([OLD, NEW].map((object) => [object, digestOf(object)]))
let state: 'filled' | 'changed' | 'empty' = 'filled'

/** In the bucket `b`. The hash is made up, and keys of all ranges interleave. */
function rowKeyOf(range: number, index: number): Buffer {
  return Buffer.from(
    `${String.fromCharCode(range, 0, 1)}b${String(index).padStart(7, '0')}-${range}`,
    'latin1',
  )
}

/** The first row at or after a bound. */
function indexAt(bound: Buffer): number {
  return bound.length === 2 ? 0 : Number(bound.toString('latin1', 4, 11)) + Number(bound.at(-1) === 0)
}

function page(query: URLSearchParams): Uint8Array {
  const [from, to] = ['from', 'to'].map((name) => Buffer.from(query.get(name) ?? '', 'hex')) as [
    Buffer,
    Buffer,
  ]
  const [range, first, digests] = [from[0]!, indexAt(from), query.get('of') === 'digests']
  const isEmpty = state === 'empty' || query.get('of') === 'kept'
  const end = isEmpty ? 0 : to.length > 2 ? indexAt(to) : PER_RANGE
  const rows: CopiedRow[] = []
  for (let index = first; index < Math.min(end, first + PAGE_ROWS); index++) {
    const object = state === 'changed' && index % 1_000 === 0 ? NEW : OLD
    rows.push({ rowKey: rowKeyOf(range, index), object: digests ? DIGESTS.get(object)! : object })
  }
  const next = first + PAGE_ROWS < end ? rowKeyOf(range, first + PAGE_ROWS) : new Uint8Array(0)
  return encodePage({ incomplete: false, ring: RING, next, digests, rows })
}

async function answer(request: IncomingMessage): Promise<Uint8Array | object> {
  const { pathname, searchParams } = new URL(request.url!, 'http://node')
  const { length } = decodeRows(await buffer(request))
  const members = [{ id: ID, name: 'mock', address, status: 'member' }]
  const reapHistory = { history: RING, rounds: 0, fromFoundation: true }
  const cluster = { clusterId: ID, self: ID, n: 1, q: 256, ringDigest: RING, members, reapHistory }
  if (pathname === '/v1/cluster/backup') return page(searchParams)
  if (pathname === '/v1/cluster/restore') return { written: length, known: 0, held: 0, failed: 0 }
  if (pathname === '/v1/cluster/overwrite') return { effects: Array(length).fill('returned') }
  // One answer with the fields of all other routes.
  const others = { partitions: Array(256).fill([0]), buckets: [], keys: [], cursor: null }
  return { ...cluster, ...others, versions: { wire: 13 }, pendingHints: 0 }
}

const server = createServer(async (request, response) => {
  const body = await answer(request)
  response.end(body instanceof Uint8Array ? body : JSON.stringify(body))
}).listen(0, '127.0.0.1')
atEnd(() => server.close())
await once(server, 'listening')
const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
const series = join(freshDirectory(), 'series')

async function row(name: string, ...args: string[]): Promise<void> {
  const { seconds, peakMiB, said } = await measured(...args, '--url', address)
  printRow([
    name,
    figure([peakMiB]),
    figure([seconds]),
    said.replace(series, 'DIR').replace(/; content.*/, ''),
  ])
}

printTable(`${256 * PER_RANGE} keys`, ['', 'peak MiB', 'seconds', 'output'])
await row('first point', 'backup', series, '--series')
state = 'changed'
if (only.includes('second')) await row('second point', 'backup', series, '--series')
if (only.includes('export')) await row('export --from', 'export', 'b', devNull, '--from', series)
state = 'empty'
if (only.includes('restore')) await row('restore', 'restore', series)
if (only.includes('overwrite'))
  await row('restore --overwrite --prune', 'restore', series, '--bucket', 'b', '--overwrite', '--prune')
