/**
 * The child process of DelayProxy. The nodes' connections pass through it, so it can delay or drop one node's traffic
 * for any system, whichever side dialled.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'

const INODE_FIELD = 9

/** The inodes of all TCP sockets, by `local port:remote port` (Linux only). */
function readSockets(): Map<string, string> {
  const portOf = (address = '') => Number.parseInt(address.slice(-4), 16)
  const rows = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
  return new Map(rows.map((row) => [`${portOf(row[1])}:${portOf(row[2])}`, row[INODE_FIELD] ?? '']))
}

/** Tells whether one of these processes has dialled a connection. Reads /proc once, since all traffic waits meanwhile. */
function diallerTest(): (pids: readonly number[], near: Socket) => boolean {
  let sockets: Map<string, string> | undefined
  const files = new Map<readonly number[], string[]>()
  return (pids, { remotePort, localPort }) => {
    sockets ??= readSockets()
    if (!files.has(pids)) files.set(pids, pids.flatMap(filesOf))
    return files.get(pids)!.includes(`socket:[${sockets.get(`${remotePort}:${localPort}`)}]`)
  }
}

function filesOf(pid: number): string[] {
  const folder = `/proc/${pid}/fd`
  try {
    return readdirSync(folder).map((file) => {
      try {
        return readlinkSync(`${folder}/${file}`)
      } catch {
        return ''
      }
    })
  } catch {
    return []
  }
}

/** The slow node's number, its processes, and the delay in each direction. */
export interface SlowNode {
  readonly node: number
  /** The other nodes of its site. `pids` then includes theirs, and traffic among them is not delayed. */
  readonly beside?: readonly number[]
  readonly pids: readonly number[]
  readonly delayMs: number
}

type End = Pick<SlowNode, 'node' | 'pids'>
export type Link = readonly [End, End]

/** Bytes so far: to the slow side, from it, and into a cut link. */
export interface Crossed {
  there: number
  back: number
  dropped: number
}

interface Route {
  readonly node: number
  /** The proxy listens on `port` and forwards to `target`. */
  readonly port: number
  readonly target: number
}

/** `slow: null` ends the delay. */
export type ProxyCommand =
  | { readonly ways: readonly Route[] }
  | { readonly slow: SlowNode | null }
  | { readonly cut: Link }
  | 'crossed'

const connections = new Set<ProxiedConnection>()
let slow: SlowNode | null = null
let cut: Link | undefined
const crossed: Crossed = { there: 0, back: 0, dropped: 0 }

class ProxiedConnection {
  readonly #node: number
  readonly #near: Socket
  readonly #far: Socket
  /** Its end on the slow side, if only one is. */
  #slowEnd: Socket | undefined
  #isCut = false
  delayMs = 0

  constructor(near: Socket, { node, target }: Route) {
    this.#node = node
    this.#near = near
    this.#far = connect({ port: target, host: '127.0.0.1', noDelay: true })
    this.#join(near, this.#far)
    this.#join(this.#far, near)
    this.look()
  }

  look(hasDialled = diallerTest()): void {
    this.#isCut =
      cut?.some(({ node }, at, ends) => node === this.#node && hasDialled(ends[1 - at]!.pids, this.#near)) ===
      true
    this.delayMs = 0
    if (slow === null) return
    const leadsThere = slow.node === this.#node || slow.beside?.includes(this.#node) === true
    if (leadsThere === hasDialled(slow.pids, this.#near)) return
    this.#slowEnd = leadsThere ? this.#far : this.#near
    this.delayMs = slow.delayMs
  }

  /** Bytes stay in order: whichever timer fires, it passes on the oldest. */
  #join(from: Socket, to: Socket): void {
    const waiting: (() => void)[] = []
    const next = () => waiting.shift()!()
    const pass = (act: () => void) => {
      if (this.#isCut) return
      waiting.push(act)
      if (this.delayMs === 0) next()
      else setTimeout(next, this.delayMs)
    }
    from.on('data', (bytes) => {
      if (this.#slowEnd !== undefined) crossed[to === this.#slowEnd ? 'there' : 'back'] += bytes.length
      if (this.#isCut) crossed.dropped += bytes.length
      pass(() => to.write(bytes))
    })
    from.on('error', () => {})
    from.on('close', () => {
      connections.delete(this)
      pass(() => to.destroySoon())
    })
  }
}

async function open(way: Route): Promise<void> {
  const server = createServer({ noDelay: true }, (near) => connections.add(new ProxiedConnection(near, way)))
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(way.port, '127.0.0.1', resolve)
  })
}

process.on('message', (order: ProxyCommand) => {
  if (order === 'crossed') process.send!(crossed)
  else if ('ways' in order) void Promise.all(order.ways.map(open)).then(() => process.send!('done'))
  else {
    if ('slow' in order) slow = order.slow
    else cut = order.cut
    const hasDialled = diallerTest()
    for (const connection of connections) connection.look(hasDialled)
    process.send!('done')
  }
})
process.once('disconnect', () => process.exit(0))
