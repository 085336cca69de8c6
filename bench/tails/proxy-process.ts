/**
 * A process of its own through which every connection to a node goes, of clients and of other nodes: so one node can be made slow for all, whatever it is and whoever dials. It is told
 * what to do by `DelayProxy`.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'

/** Whose process dialled a connection, as Linux tells it. */

const PORT_DIGITS = 4
const INODE_FIELD = 9

/** Whether one of these processes holds the end of a connection upon this machine that has `port`. */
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

/** Of the node that is slow: its number, its processes, and how much longer bytes take to it and from it. */
export interface SlowNode {
  readonly node: number
  readonly pids: readonly number[]
  readonly delayMs: number
}

interface Route {
  readonly node: number
  /** Where connections are taken, and where they go on to. */
  readonly port: number
  readonly target: number
}

/** `slow` null: none is. */
export type ProxyCommand = { readonly ways: readonly Route[] } | { readonly slow: SlowNode | null }

const connections = new Set<ProxiedConnection>()
let slow: SlowNode | null = null

class ProxiedConnection {
  readonly #node: number
  readonly #near: Socket
  readonly #far: Socket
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
    if (slow === null) this.delayMs = 0
    else if (slow.node === this.#node || holdsPort(slow.pids, this.#near.remotePort!))
      this.delayMs = slow.delayMs
  }

  /** Bytes keep their order: all of a passage are delayed alike, and timers of one length fire in turn. */
  #join(from: Socket, to: Socket): void {
    const pass = (act: () => void) => (this.delayMs === 0 ? act() : setTimeout(act, this.delayMs))
    from.on('data', (bytes) => pass(() => to.write(bytes)))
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
  if ('slow' in order) {
    slow = order.slow
    for (const connection of connections) connection.look()
    process.send!('done')
  } else void Promise.all(order.ways.map(open)).then(() => process.send!('done'))
})
process.once('disconnect', () => process.exit(0))
