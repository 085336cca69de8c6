/**
 * The child process of DelayProxy. All client and peer connections pass through it, so it can delay one node's traffic
 * for any system, whichever side dialled.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'

const PORT_DIGITS = 4
const INODE_FIELD = 9

/** True if one of these processes owns the local socket with `port` (Linux only). */
function holdsPort(pids: readonly number[], port: number): boolean {
  const end = `:${port.toString(16).toUpperCase().padStart(PORT_DIGITS, '0')}`
  const row = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .find(([, local]) => local?.endsWith(end) === true)
  const inode = row?.[INODE_FIELD]
  return inode !== undefined && pids.some((pid) => filesOf(pid).includes(`socket:[${inode}]`))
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

/** Bytes so far, to the slow side and from it. */
export interface Crossed {
  there: number
  back: number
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
  | 'crossed'

const connections = new Set<ProxiedConnection>()
let slow: SlowNode | null = null
const crossed: Crossed = { there: 0, back: 0 }

class ProxiedConnection {
  readonly #node: number
  readonly #near: Socket
  readonly #far: Socket
  /** Its end on the slow side, if only one is. */
  #slowEnd: Socket | undefined
  delayMs = 0

  constructor(near: Socket, { node, target }: Route) {
    this.#node = node
    this.#near = near
    this.#far = connect({ port: target, host: '127.0.0.1', noDelay: true })
    this.#join(near, this.#far)
    this.#join(this.#far, near)
    this.look()
  }

  look(): void {
    this.delayMs = 0
    if (slow === null) return
    const leadsThere = slow.node === this.#node || slow.beside?.includes(this.#node) === true
    if (leadsThere === holdsPort(slow.pids, this.#near.remotePort ?? 0)) return
    this.#slowEnd = leadsThere ? this.#far : this.#near
    this.delayMs = slow.delayMs
  }

  /** Bytes stay in order: whichever timer fires, it passes on the oldest. */
  #join(from: Socket, to: Socket): void {
    const waiting: (() => void)[] = []
    const next = () => waiting.shift()!()
    const pass = (act: () => void) => {
      waiting.push(act)
      if (this.delayMs === 0) next()
      else setTimeout(next, this.delayMs)
    }
    from.on('data', (bytes) => {
      if (this.#slowEnd !== undefined) crossed[to === this.#slowEnd ? 'there' : 'back'] += bytes.length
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
  else if ('slow' in order) {
    slow = order.slow
    for (const connection of connections) connection.look()
    process.send!('done')
  } else void Promise.all(order.ways.map(open)).then(() => process.send!('done'))
})
process.once('disconnect', () => process.exit(0))
