/** The real client and the real server, joined by the simulator's links in virtual time. */
import { EventEmitter } from 'node:events'
import { Agent, request } from 'node:http'
import { Duplex, Readable } from 'node:stream'
import type { Platform, PlatformSocket } from '../../../src/client/platform.js'
import { limits } from '../../../src/common/limits.js'
import { OWNER } from '../../../src/server/access.js'
import { FEATURES } from '../../../src/server/features.js'
import { newServer, registerRoutes } from '../../../src/server/http/server.js'
import { ClientConnection } from '../../../src/server/websocket/connection.js'
import { BinaryFormat } from '../../../src/server/websocket/formats.js'
import { topologyOf, topologySignature } from '../../../src/server/websocket/operations.js'
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import type { Prng } from '../sim/prng.js'
import { serverStateOf } from '../sim/server-state.js'

/** The address of all clients in the fabric. */
export const CLIENTS = 'clients'
const RETRANSMIT_MS = 200
/** The server's promises and immediates run at least this often, in virtual time. */
const STEP_MS = 10
const PIECE_BYTES = 4_096
const nothing = () => {}

// Event streams ping by real time. On a slow host, a ping would draw from the seed's random numbers.
Object.assign(limits, { eventStreamPingMs: 2 ** 31 - 1 })

export const pathOf = (bucket: string, key: string) =>
  [bucket, key].map((name) => `/${Buffer.from(name).toString('base64url')}`).join('')

/** A time in which a member stood still, or one message between it and a client was on its way. */
export interface Delay {
  readonly address: string
  readonly fromMs: number
  readonly toMs: number
}

export class ClientNetwork {
  /** What each connection carries to its client. */
  downBytesPerMs = Number.POSITIVE_INFINITY
  /** The messages that took longer than a step. */
  readonly transits: Delay[] = []
  readonly #cluster: ScriptedCluster
  readonly #prng: Prng
  readonly #servers = new WeakMap<object, ReturnType<typeof serverOf>>()
  /** For each open connection: resets it if its process has ended. */
  readonly #checks = new Set<(isOver: boolean) => void>()
  #hasInput = false

  constructor(cluster: ScriptedCluster, prng: Prng) {
    this.#cluster = cluster
    this.#prng = prng
  }

  /** For one client. `sent` gets each request as a method and a path, which ends with `pathOf` if it has a key. */
  platform(sent: (to: SimHost, text: string) => void = nothing): Platform {
    const { timeline, hosts } = this.#cluster
    const epochMs = hosts[0]!.clock.wallMs() - timeline.nowMs
    const hostOf = (url: string) => hosts.find(({ name }) => name === new URL(url).hostname)!
    const agent = new Agent({ keepAlive: true })
    agent.createConnection = ({ host }) => this.#tcp(hostOf(`http://${host}`))
    return {
      openSocket: (url) => this.#webSocket(hostOf(url), sent),
      fetch: (url, init) => {
        sent(hostOf(url), `${init.method} ${new URL(url).pathname}`)
        return fetchBy(agent, url, init)
      },
      later: (ms, work) => this.later(ms, work),
      afterTurn: (work) => this.later(0, work),
      monotonicMs: () => timeline.nowMs,
      wallMs: () => epochMs + timeline.nowMs,
      random: () => this.#prng.between(0, 1),
    }
  }

  later(ms: number, work: () => void) {
    const event = this.#cluster.timeline.after(Math.max(0, ms), CLIENTS, () => {
      this.#hasInput = true
      work()
    })
    return { cancel: () => void Object.assign(event, { run: undefined }) }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.later(ms, resolve))
  }

  /** Lets virtual time pass until `work` has ended, and then closes all connections. */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    const { timeline } = this.#cluster
    let isOver = false
    work.catch(nothing).then(() => (isOver = true))
    for (const endMs = timeline.nowMs + 600_000; !isOver;) {
      if (timeline.nowMs > endMs) throw new Error('the clients have not finished in ten minutes')
      this.#hasInput = false
      timeline.runUntil(timeline.nowMs + STEP_MS, () => this.#hasInput)
      await new Promise(setImmediate)
      if (!this.#hasInput || isOver) for (const check of this.#checks) check(isOver)
    }
    return work
  }

  /** One direction of a TCP connection: in order, and nothing is lost. */
  #direction(from: string, to: string): (deliver: () => void, bytes?: number) => void {
    const { fabric, timeline } = this.#cluster
    const link = fabric.link(from, to)
    const address = from === CLIENTS ? to : from
    const underWay: { fromMs: number; dueMs: number; deliver: () => void }[] = []
    let freeMs = 0
    const next = (): void => {
      while (!link.cut && underWay[0] && underWay[0].dueMs <= timeline.nowMs + 1e-6) {
        const { fromMs, deliver } = underWay.shift()!
        if (timeline.nowMs - fromMs > STEP_MS) this.transits.push({ address, fromMs, toMs: timeline.nowMs })
        deliver()
      }
      if (underWay[0]) this.later(link.cut ? RETRANSMIT_MS : underWay[0].dueMs - timeline.nowMs, next)
    }
    return (deliver, bytes = 0) => {
      const fromMs = timeline.nowMs
      freeMs = Math.max(freeMs, fromMs) + bytes / this.downBytesPerMs
      const dueMs = freeMs + link.delayMs(200) + link.retransmitMs()
      if (underWay.push({ fromMs, dueMs, deliver }) === 1) this.later(dueMs - fromMs, next)
    }
  }

  /** A connection to the process that runs now. `server` is undefined if there is none. */
  #connect(host: SimHost, reset: () => void, dispose = nothing) {
    const { process, node, identity } = host
    const up = this.#direction(CLIENTS, identity.peerAddress)
    const down = this.#direction(identity.peerAddress, CLIENTS)
    const listens = host.state === 'up'
    const check = (isOver: boolean): void => {
      if (listens && process!.alive && !isOver) return
      this.#checks.delete(check)
      // At the end no time passes, and Node.js keeps all that an open HTTP request reaches.
      if (isOver) reset()
      else down(reset)
      dispose()
    }
    this.#checks.add(check)
    if (listens && !this.#servers.has(node!)) this.#servers.set(node!, serverOf(host, this.#prng))
    return {
      server: listens ? this.#servers.get(node!) : undefined,
      toNode: (work: () => void) => up(() => listens && process!.enter('request', work)),
      toClient: (work: () => void, bytes = 0) => process?.alive && down(work, bytes),
    }
  }

  #webSocket(host: SimHost, sent: (to: SimHost, text: string) => void): PlatformSocket {
    const far = Object.assign(new EventEmitter(), { OPEN: 1, readyState: 1, pause: nothing, resume: nothing })
    const close = (): void => {
      if (far.readyState++ !== far.OPEN) return
      this.later(0, () => near.closed(1006, ''))
      toNode(() => far.emit('close'))
    }
    const { server, toNode, toClient } = this.#connect(host, close)
    const near: PlatformSocket = {
      ...{ received: nothing, closed: nothing, unsentBytes: 0, close, terminate: close },
      send(pieces) {
        const frame = Buffer.concat(pieces)
        for (const request of new BinaryFormat().requests(frame, true)) {
          const { op, bucket = '', key = '' } = Object(request)
          sent(host, `${op.toUpperCase()} ${pathOf(bucket, key)}`)
        }
        toNode(() => far.emit('message', frame, true))
      },
    }
    const pieces: Uint8Array[] = []
    const send = (piece: Uint8Array, { fin }: { fin: boolean }, taken = nothing): void => {
      pieces.push(piece)
      if (!fin) return
      const frame = Buffer.concat(pieces.splice(0))
      for (const { length } of piecesOf(frame).slice(0, -1)) toClient(() => near.receiving?.(), length)
      toClient(() => near.received(frame), piecesOf(frame).at(-1)!.length)
      taken()
    }
    toNode(() => {
      const { state } = server!
      const { database } = state
      const socket = Object.assign(far, { send, close, terminate: close }) as never
      const raw = { isAdmitted: true } as never
      const connection = new ClientConnection(state, socket, new BinaryFormat(), OWNER, raw)
      connection.push({
        ...{ op: 'hello', node: database.nodeId, name: host.name, cluster: database.clusterId },
        ...{ zone: database.zone, features: FEATURES },
        maxFrameBytes: limits.socketFrameBytes + limits.valueBytes,
        maxValueBytes: limits.valueBytes,
        maxInFlight: limits.socketRequests,
      })
      const pushTopology = (before: string): void => {
        const now = connection.wantsTopology ? topologySignature(database) : before
        if (now !== before) connection.push({ op: 'topology', ...topologyOf(database) })
        if (far.readyState === far.OPEN) host.process!.timer(1_000, 'topology', () => pushTopology(now))
      }
      pushTopology('')
    })
    return near
  }

  #tcp(host: SimHost): Duplex {
    const reset = () =>
      near.destroy(
        Object.assign(new Error('no connection'), { code: server ? 'ECONNRESET' : 'ECONNREFUSED' }),
      )
    const { server, toNode, toClient } = this.#connect(host, reset, () => far.destroy())
    const near: Duplex = socketTo(toNode, () => far)
    const far: Duplex = socketTo(toClient, () => near)
    server?.http().then((http) => http.emit('connection', far))
    return near
  }
}

function piecesOf(bytes: Buffer): Buffer[] {
  const count = Math.max(1, Math.ceil(bytes.length / PIECE_BYTES))
  return Array.from({ length: count }, (_, at) => bytes.subarray(at * PIECE_BYTES, (at + 1) * PIECE_BYTES))
}

function socketTo(carry: (work: () => void, bytes?: number) => void, other: () => Duplex): Duplex {
  const socket = new Duplex({
    read: nothing,
    writev(chunks, done) {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk))
      for (const piece of piecesOf(bytes)) carry(() => other().push(piece), piece.length)
      done()
    },
  })
  socket.on('error', nothing).on('close', () => carry(() => other().destroy()))
  const self = () => socket
  return Object.assign(socket, { setTimeout: self, setKeepAlive: self, ref: self, unref: self })
}

function serverOf(host: SimHost, random: Prng) {
  const state = serverStateOf(host, random)
  const makeHttp = async () => {
    const app = newServer(state)
    registerRoutes(app, state)
    await app.ready()
    return app.server
  }
  let http: ReturnType<typeof makeHttp> | undefined
  return { state, http: () => (http ??= makeHttp()) }
}

function fetchBy(
  agent: Agent,
  url: string,
  { method, headers, body, signal }: RequestInit,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    const options = { agent, method, headers: Object.fromEntries(headers as Headers) }
    const sent = request(url, options, (answer) => {
      const head = { status: answer.statusCode!, headers: answer.headers as Record<string, string> }
      if (head.status === 204) answer.resume()
      resolve(new Response(head.status === 204 ? null : (Readable.toWeb(answer) as never), head))
    })
    signal!.onabort = () => sent.destroy(new Error('aborted'))
    sent.on('error', reject).end(body)
  })
}
