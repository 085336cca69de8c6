/**
 * One build's HTTP server over a stub database. `node server.js ROOT` loads it from `ROOT/dist` and prints its port.
 * Writes are answered together at the end of the event loop turn, as a node does for the replies in one frame.
 */
import { pathToFileURL } from 'node:url'
import type { Database, Found, WriteRequest, Written } from '../../src/node/requests.js'
import type { createApi } from '../../src/server/api.js'

const NODE_ID = '00112233445566778899aabbccddeeff'
/** Three actors, as the clock of a key has them on three nodes. */
const CONTEXT = Buffer.from([1, 3, ...actor(1), 1, 0, ...actor(2), 1, 0, ...actor(3), 1, 0])

function actor(byte: number): number[] {
  return Array.from({ length: 14 }, () => byte)
}

type Outcome = (outcome: Written & Found) => void

function nothing(): never {
  throw new Error('not measured here')
}

const waiting: Outcome[] = []

function answerAll(): void {
  const object = undefined
  for (const done of waiting.splice(0)) done({ status: 'ok', context: CONTEXT, object, fastest: NODE_ID })
}

function answerLater(_request: unknown, done: Outcome): void {
  if (waiting.push(done) === 1) setImmediate(answerAll)
}

const database: Database = {
  clusterId: 'c0ffee00c0ffee00c0ffee00c0ffee00',
  nodeId: NODE_ID,
  requestLimit: 1000,
  admits: () => true,
  answered: () => {},
  acknowledgeLoss: () => {},
  retryAfterSeconds: () => 1,
  get: answerLater,
  write: (request: WriteRequest, done) => answerLater(request, done),
  list: nothing,
  bucketNames: nothing,
  watch: () => ({ status: 'error', code: 'NOT_IMPLEMENTED' }),
  explain: nothing,
  bucket: () => undefined,
  setBucket: nothing,
  tokenBook: { live: [] } as unknown as Database['tokenBook'],
  changeToken: nothing,
  change: nothing,
  view: nothing,
  copy: nothing,
  restore: nothing,
  plan: nothing,
  cluster: nothing,
  ring: nothing,
  health: nothing,
  measurements: () => new Map(),
}

const { href } = pathToFileURL(`${process.argv[2]}/dist/src/server/api.js`)
const build = (await import(href)) as { createApi: typeof createApi }
const silent = (): void => {}
const api = build.createApi({
  database,
  clock: { monotonicMs: () => performance.now(), wallMs: () => Date.now() },
  random: { bytes: (length) => new Uint8Array(length) },
  log: { debug: silent, info: silent, warn: silent, error: silent },
  audit: { record: silent, notWritten: 0 },
  secrets: [Buffer.from('a secret of the cluster, for the benchmark')],
  allowedHosts: [],
  version: '0',
  nodeName: 'n1',
})
const { port } = await api.listen('127.0.0.1', 0)
process.stdout.write(`${port}\n`)
process.stdin.resume().on('end', () => process.exit())
