/**
 * A client with a live window, which the server's code serves. It pulls at its own pace, and opens the window again on
 * any node when it ends. Some have narrow tokens that soon end.
 */
import { RotundaError } from '../../../src/common/errors.js'
import type { WindowRequest } from '../../../src/node/1-base/api/requests.js'
import { atomicBucketName, isAtomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { Caller } from '../../../src/server/access.js'
import { ServedWatch } from '../../../src/server/served-watch.js'
import type { ServerState } from '../../../src/server/state.js'
import type { Answer } from '../../../src/server/websocket/answers.js'
import type { ClientWorld } from './caller.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'
import type { SimProcess } from './process.js'
import { textOf } from './scenarios/listings.js'
import { serverStateOf } from './server-state.js'

export interface Row {
  /** In latin1. */
  readonly position: string
  /** One for each sibling. */
  readonly values: readonly string[]
}

interface Connection {
  readonly host: SimHost
  readonly process: SimProcess
  readonly watch: ServedWatch
  /** When its token ends, on its node's clock. */
  readonly endsMs: number
  readonly rows: Map<unknown, Row>
  phase: 'new' | 'filling' | 'ready'
  /** The last change said that the step has more. */
  isAmid?: boolean
  /** `next` has returned undefined, and `wake` is due. */
  isWaiting: boolean
}

const LOOK_MS = 400
/** A window that was refused waits for longer, so that nodes come to rest. */
const REFUSED_MS = 3_000
const TOKEN_MS = 1_500

const servers = new WeakMap<SimProcess, ServerState>()

function serverOf(host: SimHost, process: SimProcess, prng: Prng): ServerState {
  if (servers.has(process)) return servers.get(process)!
  const server = serverStateOf(host, prng, { anonymousNarrowTokens: true })
  // Permits that are kept would start a real timer. `#look` takes its place.
  server.watchAccess.add = (_, caller, bucket, kind) => {
    const { narrow } = caller
    return { caller, bucket, kind, narrow, scope: 'read', beganOpen: false, holders: new Set() }
  }
  servers.set(process, server)
  return server
}

export class WindowViewer {
  readonly name: string
  readonly request: WindowRequest
  /** Why its last window has ended. */
  trouble = ''
  readonly #deps: ClientWorld
  readonly #prng: Prng
  #pauseMs: number
  #needsToken: boolean
  #connection: Connection | undefined
  #awayUntilMs = 0
  #isOn = false

  constructor(name: string, request: WindowRequest, deps: ClientWorld, prng: Prng) {
    this.name = name
    this.request = request
    this.#deps = deps
    this.#prng = prng
    this.#pauseMs = prng.pick([0, 0, 5, 200])
    this.#needsToken = prng.chance(0.25)
  }

  /** In the order of the query. Undefined unless its window is ready, and it has pulled all events of its last step. */
  get rows(): Row[] | undefined {
    const connection = this.#connection
    if (connection?.phase !== 'ready' || !connection.isWaiting || !connection.process.alive) return undefined
    if (connection.isAmid) return undefined
    const rows = [...connection.rows.values()].sort((one, other) => (one.position < other.position ? -1 : 1))
    return this.request.window.reverse ? rows.reverse() : rows
  }

  start(): void {
    this.#isOn = true
    this.#awayUntilMs = 0
    this.#look()
  }

  /** From now on it reads at once, and opens its window without a token. */
  settle(): void {
    this.#pauseMs = 0
    this.#needsToken = false
  }

  stop(): void {
    this.#isOn = false
    this.#leave()
  }

  #look(): void {
    if (!this.#isOn) return
    const { timeline } = this.#deps.world
    if (this.#connection?.process.alive === false) this.#connection = undefined
    const connection = this.#connection
    if (connection === undefined && timeline.nowMs >= this.#awayUntilMs) this.#connect()
    if (connection && hasEndedToken(connection))
      connection.process.enter('window', () => {
        if (connection.isWaiting && hasEndedToken(connection)) this.#pull(connection)
      })
    timeline.after(LOOK_MS, 'viewer looks', () => this.#look())
  }

  #connect(): void {
    const host = this.#prng.pick(this.#deps.world.hosts)
    const { process } = host
    if (host.state !== 'up' || host.isStopped || process === undefined) return
    process.enter('window', () => {
      const server = serverOf(host, process, this.#prng.split('server'))
      const { window: live, ...range } = this.request
      const query = { ...range, live, initial: true, cursor: undefined }
      try {
        const caller = this.#needsToken ? this.#narrowCaller(server) : new Caller()
        const watch = new ServedWatch(server, { caller, from: this.name }, query, () => this.#wake(watch))
        const endsMs = caller.narrow?.endsMs ?? Number.POSITIVE_INFINITY
        this.#connection = { host, process, watch, endsMs, rows: new Map(), phase: 'new', isWaiting: false }
      } catch (error) {
        if (!(error instanceof RotundaError)) throw error
        this.trouble = error.code
      }
      this.#tell(() => `opens at ${host.name}: ${this.#connection ? 'ok' : this.trouble}`)
      if (this.#connection) this.#pull(this.#connection)
    })
  }

  #narrowCaller({ access }: ServerState): Caller {
    const { bucket } = this.request
    const name = textOf(isAtomicBucket(bucket) ? atomicBucketName(bucket) : bucket)
    const { token } = access.narrow(undefined, {
      subject: 'viewer',
      ttlMs: 1 + this.#prng.exponential(TOKEN_MS),
      entries: [
        {
          bucket: name,
          keys: '',
          exact: false,
          write: false,
          kind: isAtomicBucket(bucket) ? 'atomic' : 'plain',
        },
      ],
    })
    return access.callerBy(undefined, `Bearer ${token}`)
  }

  #wake(watch: ServedWatch): void {
    const connection = this.#connection
    if (connection?.watch !== watch) return
    if (connection.isWaiting) this.#pull(connection)
    else this.#object('was woken while it did not wait')
  }

  #pull(connection: Connection): void {
    connection.isWaiting = false
    while (connection === this.#connection) {
      const mustEnd = hasEndedToken(connection)
      const answer = connection.watch.next()
      if (mustEnd && answer?.status !== 'error') this.#object('outlives its token')
      connection.isWaiting = answer === undefined
      if (answer === undefined) return
      this.#take(connection, answer)
      const waitMs = this.#prng.exponential(this.#pauseMs)
      if (waitMs === 0) continue
      this.#deps.world.timeline.after(waitMs, 'viewer reads', () =>
        connection.process.enter('window', () => this.#pull(connection)),
      )
      return
    }
  }

  #take(connection: Connection, answer: Answer): void {
    const { counters, world } = this.#deps
    const { status } = answer
    if (status !== 'change') this.#tell(() => `gets ${status} at ${connection.host.name}`)
    if (status === 'error') {
      this.trouble = String(answer.reason ?? answer.code)
      if (this.trouble === 'INTERNAL') this.#object('meets a bug of the server')
      if (connection.phase === 'ready') counters.count(`window ended with ${this.trouble}`)
      else this.#awayUntilMs = world.timeline.nowMs + this.#prng.exponential(REFUSED_MS)
      return this.#leave()
    }
    if (answer.isolated) return
    if ((status === 'restart') !== (connection.phase === 'new')) this.#object(`gets ${status} out of turn`)
    connection.isAmid = answer.more === true
    if (status === 'change') this.#change(connection, answer)
    else if (status !== 'cursor') connection.phase = status === 'restart' ? 'filling' : 'ready'
  }

  #change({ rows, phase }: Connection, answer: Answer): void {
    const { key, found, position, versions = [answer] } = answer
    this.#tell(() => (found ? `gets ${key} at ${position}` : `loses ${key}`))
    if (found)
      rows.set(key, {
        position: textOf(Buffer.from(position as string, 'hex')),
        values: (versions as { value: Uint8Array }[]).map(({ value }) => textOf(value)),
      })
    else if (!rows.delete(key)) this.#object(`is told of ${key}, which is not in it`)
    if (rows.size > this.request.window.limit!) this.#object(`has ${rows.size} keys`)
    if (phase === 'ready') this.#deps.counters.count('changes of ready windows')
  }

  #leave(): void {
    const connection = this.#connection
    this.#connection = undefined
    connection?.process.enter('unwatch', () => connection.watch.close())
  }

  #object(what: string): void {
    this.#deps.violations.add('windows', `${this.name} ${what}`)
  }

  #tell(what: () => string): void {
    const { timeline } = this.#deps.world
    timeline.trace.detail(timeline.nowMs, () => `${this.name} ${what()}`)
  }
}

function hasEndedToken({ host, endsMs }: Connection): boolean {
  return Number.isFinite(endsMs) && host.timeMs() >= endsMs
}
