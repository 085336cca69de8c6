/**
 * Clients fill one budget of a node after the other and keep them full, while the node has a real memory limit. Then
 * writers, readers and listings work beside them. The other two nodes have no limit. Linux only.
 */
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { packed, type Said, SocketClient } from '../../test/support/model/socket-client.js'
import { Cluster } from '../support/harness/cluster.js'
import { underMemoryLimit } from '../support/harness/memory-group.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, fail, needLinux, options } from '../support/harness/run.js'

const { memory, calls, unenforced } = options(
  {
    memory: option.whole(256, 'MiB of the first node', 256, 2048),
    calls: option.whole(12, 'requests of each writer, reader and lister at the end'),
    unenforced: option.flag('only show the limit to the node, which needs no root'),
  },
  { calls: 1 },
)
needLinux()
const MiB = 1024 * 1024
const PROMISED = 0.85
const MOST_STEPS = 2_000
const cluster = await Cluster.start({
  durability: 'os',
  moreArguments: ['--cores', '1'],
  ...(unenforced ? { memoryBytes: [memory * MiB] } : { prefixes: [underMemoryLimit(memory * MiB)] }),
})
const [port, otherPort] = cluster.clientPorts as [number, number]
const value = randomBytes(800_000)
const [pid] = cluster.pidsOf(0)
let peakMiB = 0
const sampler = setInterval(() => {
  if (cluster.hasEnded(0)) throw new Error(`The node has died:\n${cluster.endOfLog(0)}`)
  const kib = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0
  peakMiB = Math.max(peakMiB, Number(kib) / 1024)
}, 10)
const sockets: Socket[] = []
atEnd(() => {
  clearInterval(sampler)
  return cluster.killNode(0)
})

const times = <T>(count: number, make: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, index) => make(index)))

async function metric(name: string): Promise<number> {
  const lines = (await (await fetch(`${cluster.urls[0]}/metrics`)).text()).split('\n')
  const line = lines.find((one) => one.startsWith(`rotunda_${name} `))
  if (line === undefined) throw new Error(`There is no metric ${name}.`)
  return Number(line.split(' ')[1])
}

const inMiB = async (name: string) => `${Math.round((await metric(name)) / MiB)} MiB`

/** Repeats `step` until it says that the budget is full. */
async function fill(step: (index: number) => Promise<boolean>): Promise<void> {
  for (let index = 0; index < MOST_STEPS; index++) if (await step(index)) return
  throw new Error('The budget does not fill.')
}

async function stage(name: string, work: () => Promise<string>): Promise<void> {
  peakMiB = 0
  const held = await work()
  await sleep(100)
  printRow([name, held, `${Math.round(peakMiB)}`, `${Math.round((100 * peakMiB) / memory)} %`])
  if (peakMiB > PROMISED * memory) fail('That is more than the manual promises.')
}

/** It watches a key, so that it never counts as idle. */
async function client(at = port): Promise<SocketClient> {
  const opened = await SocketClient.open(at, 'rotunda.v1')
  if (opened.closed === undefined)
    await opened.ask({ op: 'watch', bucket: 'quiet', key: 'k', initial: false })
  return opened
}

/** Resolves with the status of the answer, and reads no further. */
async function http(head: string): Promise<{ socket: Socket; status: number }> {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  sockets.push(socket)
  socket.write(`${head}\r\nHost: localhost\r\n\r\n`)
  await once(socket, 'readable')
  return { socket, status: Number(String(socket.read(12)).slice(9)) }
}

let ids = 1_000_000
/** True if one of the watches was refused. */
async function watchKeys(watcher: SocketClient): Promise<boolean> {
  const watches = Array.from({ length: 400 }, () => ({
    id: ids++,
    op: 'watch',
    bucket: 'carts',
    key: `user${ids}`,
    initial: false,
  }))
  watcher.send(...watches)
  await watcher.until(() => watcher.received.length >= watches.length)
  return watcher.received.splice(0).some(({ code }) => code === 'OVERLOADED')
}

let refused = 0
async function served(by: SocketClient, request: Said): Promise<void> {
  await fill(async () => {
    const { status, code, message } = await by.ask({ ...request, timeout: 60_000 })
    if (by.closed !== undefined) throw new Error(`A working client was closed: ${by.closed.reason}`)
    if (status !== 'error') return true
    if (code !== 'OVERLOADED' && code !== 'QUORUM_UNMET') throw new Error(`${code}: ${message}`)
    refused++
    return sleep(300, false)
  })
}

const [near, far, reader] = await Promise.all([client(), client(otherPort), client()])
const put = (by: SocketClient, bucket: string, key: string, bytes = value) =>
  served(by, { op: 'put', bucket, key, value: bytes })
const ROW_BYTES = 50_000
const rows = Math.ceil((memory * MiB) / 5 / ROW_BYTES / 16) * 16
const getRow = (row: number) => served(reader, { op: 'get', bucket: 'rows', key: `k${row}`, values: false })
const limit = await metric('http_connections_limit')
/** Places for the HTTP clients of later stages, and the spare ones. */
const LEFT = 64 + memory / 4
const leaked: SocketClient[] = []

printTable(`Peak memory without mapped files, of ${memory} MiB`, [
  'filled in addition',
  'held',
  'MiB',
  'share',
])
await stage('caches and write buffers', async () => {
  for (let row = 0; row < rows; row += 16)
    await times(16, (n) => put(near, 'rows', `k${row + n}`, value.subarray(0, ROW_BYTES)))
  for (let row = 0; row < rows; row += 16) await times(16, (n) => getRow(row + n))
  // With seven siblings an answer is larger than the kernel's buffers.
  for (let sibling = 0; sibling < 7; sibling++) await put(near, 'files', 'large', randomBytes(value.length))
  await put(near, 'files', 'one')
  return `${rows} values of 50 KB`
})
const late = await times(32, () => client())
for (const [at, one] of late.entries())
  await one.ask({ op: 'watch', bucket: 'news', prefix: `${at}/`, initial: false, window: 1 })
await stage('connections', async () => {
  while (leaked.length + late.length + 32 < limit - LEFT) leaked.push(...(await times(16, () => client())))
  return `${await metric('http_connections')} of ${limit}`
})
await stage('watches', async () => {
  await fill(() => watchKeys(near))
  return `${await metric('watches')}`
})
await stage('watches at another node', async () => {
  await fill(
    async () => (await watchKeys(far)) || (await metric('watch_budget_used_ratio{of="subscriptions"}')) >= 1,
  )
  return `${await metric('watch_subscriptions')} subscriptions`
})
await stage('changes that are not read', async () => {
  let most = 0
  await fill(async (round) => {
    await times(late.length, (at) => put(far, 'news', `${at}/${round}`, value.subarray(0, ROW_BYTES)))
    await sleep(200)
    const before = most
    most = Math.max(most, await metric('watch_queued_bytes'))
    return round > 2 && most === before
  })
  return `${Math.round(most / MiB)} MiB`
})
await stage('answers that are not read', async () => {
  await fill(async () => (await http('GET /v1/kv/files/large?timeout=60000 HTTP/1.1')).status === 503)
  return inMiB('http_response_bytes_in_flight')
})
await stage('uploads and frames that do not end', async () => {
  const head = `PUT /v1/kv/files/k HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: ${value.length + 1}`
  await fill(async () => {
    const { socket, status } = await http(head)
    if (status === 100) await new Promise((resolve) => socket.write(value, resolve))
    return sleep(20, status !== 100)
  })
  await fill(async (index) => {
    leaked[index]!.socket.send(packed({ id: 0, op: 'put', value }), { fin: false })
    return sleep(20, leaked[0]!.closed !== undefined)
  })
  return `${await inMiB('http_request_bytes_in_flight')} of uploads`
})
await stage('8 + 8 writers, 8 readers, 4 listings', async () => {
  // The writers at this node take the place of some uploads.
  for (const socket of sockets.slice(-6)) socket.destroy()
  const repeat = (clients: number, call: (name: string) => Promise<void>) =>
    times(clients, async (number) => {
      for (let turn = 0; turn < calls; turn++) await call(`${number}/${turn}`)
    })
  await Promise.all([
    repeat(8, (name) => put(near, 'files', `near/${name}`)),
    repeat(8, (name) => put(far, 'files', `far/${name}`)),
    repeat(8, () => served(reader, { op: 'get', bucket: 'files', key: 'one' })),
    repeat(4, () =>
      served(reader, { op: 'list', bucket: 'rows', start: `k${randomInt(rows)}`, limit: 15, values: true }),
    ),
  ])
  const held = await Promise.all(
    ['http_request_bytes_in_flight', 'http_response_bytes_in_flight', 'watch_queued_bytes'].map(inMiB),
  )
  return `${refused} refusals; uploads, answers and changes at the end: ${held.join(', ')}`
})
