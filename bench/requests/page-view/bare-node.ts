/**
 * The least that a quorum costs with Node.js, ws, TLS and RocksDB: a write is synced here and on one peer, and a read
 * asks one peer. There is no third copy, version, checksum, timeout or repair.
 * Arguments: its directory, its port for clients, its port for peers, and those of the peers.
 */
import { createServer as createHttpServer } from 'node:http'
import { createServer } from 'node:net'
import { promisify } from 'node:util'
import { WebSocketServer } from 'ws'
import { loadRocksdb } from '#native'
import { acceptEncrypted, dialEncrypted, ownIdentity } from '../../../src/io/network/tls.js'
import { untilOpen } from '../peers/programs.js'
import { type BareCall, type BareLink, linkTo, serveLink } from './bare-link.js'

type Done = (error: Error | undefined) => void

interface RocksDb {
  open(done: Done): void
  put(key: string, value: string, options: { sync: boolean }, done: Done): void
}

const HOST = '127.0.0.1'
const [clientPort, peerPort, ...otherPorts] = process.argv.slice(3).map(Number)
const db = (loadRocksdb() as (directory: string) => RocksDb)(process.argv[2]!)
await promisify(db.open.bind(db))()
const put = promisify(db.put.bind(db))
const cache = new Map<string, unknown>()
const peers: BareLink[] = []
let turn = 0

const askPeer: BareLink = (call) => peers[turn++ % peers.length]!(call)

function store(key: string, value: unknown): Promise<void> {
  cache.set(key, value)
  return put(key, JSON.stringify(value), { sync: true })
}

async function perform({ kind, key, value }: BareCall): Promise<unknown> {
  if (kind === 'confirm') return cache.has(key)
  if (kind === 'copy') return await store(key, value)
  if (kind === 'get') {
    await askPeer({ kind: 'confirm', key })
    return cache.get(key)
  }
  const next = kind === 'put' ? value : Number(cache.get(key) ?? 0) + 1
  await Promise.all([askPeer({ kind: 'copy', key, value: next }), store(key, next)])
  return next
}

const server = createHttpServer()
new WebSocketServer({ server }).on('connection', (socket) => serveLink(socket, perform))
const identity = ownIdentity()
createServer((raw) => server.emit('connection', acceptEncrypted(raw, identity))).listen(peerPort, HOST)
for (const port of otherPorts) {
  await untilOpen(port)
  peers.push(await linkTo(port, { createConnection: () => dialEncrypted(HOST, port) }))
}
server.listen(clientPort, HOST)
