/** Clients that fight over a few atomic keys by plain HTTP, through any node, and record what they were told. */
import { Agent } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Prng } from '../../generated/sim/prng.js'
import { http, type Reply } from '../../support/processes/http.js'
import { LAUNCHER } from '../../support/processes/run.js'
import type { TestNode } from '../../support/processes/test-node.js'
import { type Answer, type Call, MISSING, nowUs, type Request, type Shown } from './calls.js'
import { lockAnswer, lockRequest } from './lock-calls.js'

const TIMEOUT_MS = 800
const GIVE_UP_MS = 1_200
const LOCK_WAITS_MS = [0, 50, 300]
const AFTER_FAILURE_MS = 30
const ATTEMPTS = 3
const KEYS = ['register-a', 'register-b', 'register-c', 'counter', 'lock'] as const
/** The search takes exponential time in the writes without an answer, so a key is soon followed by a new one. */
const CALLS_OF_KEY = 2_000
const UNKNOWN_OF_KEY = 6
const UNKNOWN: Answer = { outcome: 'unknown', shown: MISSING }

/** The history, and the keys that are in use. */
export class Recorder {
  readonly calls: Call[] = []
  /** Attempts that failed, by error code. */
  readonly failures = new Map<string, number>()
  /** Answers that the HTTP API does not allow. */
  readonly surprises: string[] = []
  readonly #keys = KEYS.map((name) => ({ name, generation: 0, calls: 0, unknown: 0 }))
  #values = 0

  pickKey(prng: Prng): string {
    const { name, generation } = prng.pick(this.#keys)
    return `${name}.${generation}`
  }

  nextValue(): number {
    return ++this.#values
  }

  add(call: Call): void {
    this.calls.push(call)
    const key = this.#keys.find(({ name, generation }) => call.key === `${name}.${generation}`)
    if (key === undefined) return
    key.calls++
    if (call.outcome === 'unknown') key.unknown++
    if (key.calls >= CALLS_OF_KEY || key.unknown >= UNKNOWN_OF_KEY)
      Object.assign(key, { generation: key.generation + 1, calls: 0, unknown: 0 })
  }

  failed(code: string): void {
    this.failures.set(code, (this.failures.get(code) ?? 0) + 1)
  }
}

export class AtomicClient {
  readonly #number: number
  readonly #nodes: readonly TestNode[]
  readonly #recorder: Recorder
  readonly #prng: Prng
  readonly #agent = new Agent({ keepAlive: true })
  /** What it saw last of each key. */
  readonly #seen = new Map<string, Shown>()
  /** The lock that it holds or may hold. */
  #held: Pick<Request, 'key' | 'value'> | undefined
  #node: TestNode

  constructor(number: number, nodes: readonly TestNode[], recorder: Recorder, prng: Prng) {
    this.#number = number
    this.#nodes = nodes
    this.#recorder = recorder
    this.#prng = prng
    this.#node = nodes[number % nodes.length]!
  }

  async work(over: AbortSignal): Promise<void> {
    while (!over.aborted) {
      // It mostly stays with one node, so that each side of a partition keeps clients.
      if (this.#prng.chance(0.05)) this.#node = this.#prng.pick(this.#nodes)
      if (!(await this.call(this.#nextRequest()))) await sleep(AFTER_FAILURE_MS)
    }
  }

  /** True if the request got an answer. */
  async call(request: Request): Promise<boolean> {
    const calledUs = nowUs()
    const answer = await this.#repeated(request)
    if (answer === undefined) return false
    const { name: node } = this.#node.setup
    const call = { client: this.#number, node, ...request, ...answer, calledUs, returnedUs: nowUs() }
    this.#recorder.add(call)
    const { key, kind, value } = request
    // The node releases a grant that it could not deliver.
    if (kind === 'acquire' && answer === UNKNOWN) this.#recorder.add({ ...call, kind: 'release' })
    if (kind === 'acquire' && answer.outcome !== 'refused') this.#held = { key, value }
    if (kind === 'release' && answer !== UNKNOWN) this.#held = undefined
    if (answer.outcome !== 'unknown') this.#seen.set(request.key, answer.shown)
    return answer.outcome !== 'unknown'
  }

  close(): void {
    this.#agent.destroy()
  }

  #nextRequest(): Request {
    const prng = this.#prng
    const key = this.#recorder.pickKey(prng)
    const isLock = key.startsWith('lock')
    if (this.#held !== undefined && (isLock || prng.chance(0.7)))
      return { ...this.#held, kind: prng.chance(0.3) ? 'renew' : 'release', expects: MISSING }
    if (prng.chance(0.35)) return { key, kind: 'get', expects: MISSING, value: 0 }
    if (isLock) return { key, kind: 'acquire', expects: MISSING, value: this.#recorder.nextValue() }
    if (prng.chance(0.2)) {
      const kind = prng.pick(['set', 'set', 'remove', 'take'] as const)
      return { key, kind, expects: MISSING, value: kind === 'set' ? this.#recorder.nextValue() : 0 }
    }
    if (key.startsWith('counter'))
      return { key, kind: 'increment', expects: MISSING, value: this.#prng.pick([1, 2, 3]) }
    const expects = this.#seen.get(key) ?? MISSING
    if (expects.version > 0 && this.#prng.chance(0.3)) return { key, kind: 'delete', expects, value: 0 }
    return {
      key,
      kind: expects.version === 0 ? 'create' : 'replace',
      expects,
      value: this.#recorder.nextValue(),
    }
  }

  /**
   * A write with `If-Match` is repeated through other nodes under its operation id, and must count once. Other writes
   * are not: they may still succeed after their repeat. Undefined if nothing was done.
   */
  async #repeated(request: Request): Promise<Answer | undefined> {
    const operation = `write-${this.#recorder.nextValue()}`
    const first = await this.#attempt(request, operation, false)
    if (first !== UNKNOWN || request.expects.version === 0) return first
    for (let attempt = 1; attempt < ATTEMPTS; attempt++) {
      this.#node = this.#prng.pick(this.#nodes)
      const answer = await this.#attempt(request, operation, true)
      if (answer !== undefined && answer !== UNKNOWN) return answer
    }
    return UNKNOWN
  }

  async #attempt(request: Request, operation: string, isRepeat: boolean): Promise<Answer | undefined> {
    const { key, kind } = request
    const mayBeWritten = kind === 'get' || kind === 'renew' ? undefined : UNKNOWN
    const isOld = this.#node.setup.launcher !== LAUNCHER
    let reply: Reply
    try {
      reply = await this.#send(request, operation)
    } catch (error) {
      const { code = 'no answer' } = error as NodeJS.ErrnoException
      this.#recorder.failed(code)
      return code === 'ECONNREFUSED' ? undefined : mayBeWritten
    }
    const { status, body } = reply
    if (isOld && /Unknown parameter|at this path/.test(body.toString()))
      return void this.#recorder.failed('unknown to the last release')
    const ofLock = key.startsWith('lock') ? lockAnswer(request, reply) : undefined
    if (ofLock !== undefined) return ofLock
    if (status === 404 && kind === 'take') return { outcome: 'refused', shown: MISSING }
    if (status < 300) {
      if (kind === 'delete' || kind === 'remove')
        return { outcome: reply.headers.etag ? 'ok' : 'refused', shown: MISSING }
      const value = body.length > 0 && status === 200 ? Number(body.toString()) : request.value
      return { outcome: 'ok', shown: { value, version: versionOf(reply) } }
    }
    if (status === 404 && request.kind === 'get') return { outcome: 'ok', shown: MISSING }
    const { error } = JSON.parse(body.toString()) as { error: ErrorBody }
    if (status === 412)
      return isRepeat && error.forgotten ? UNKNOWN : { outcome: 'refused', shown: shownIn(error) }
    this.#recorder.failed(error.code)
    if (status !== 503 && status !== 504 && error.code !== 'LOCK_LOST')
      this.#recorder.surprises.push(`${request.kind}: ${status} ${body}`)
    return error.written === 'no' ? undefined : mayBeWritten
  }

  #send(request: Request, operation: string): Promise<Reply> {
    const { key, kind, expects, value } = request
    const url = `${this.#node.url}/v1/atomic/histories/${key}?timeout=${TIMEOUT_MS}`
    const ask = { agent: this.#agent, timeoutMs: GIVE_UP_MS }
    if (key.startsWith('lock')) {
      const [method, query] = lockRequest(request, this.#prng.pick(LOCK_WAITS_MS))
      const headers = kind === 'acquire' ? { 'Rotunda-Operation': `${value}` } : {}
      return http(method, url.replace('/atomic/', '/locks/') + query, { ...ask, headers })
    }
    if (kind === 'get') return http('GET', url, ask)
    if (kind === 'set') return http('PUT', `${url}&unconditional=true`, { ...ask, body: `${value}` })
    if (kind === 'remove' || kind === 'take')
      return http('DELETE', `${url}&unconditional=true${kind === 'take' ? '&return=body' : ''}`, ask)
    if (kind === 'increment') return http('POST', `${url}&increment=${value}`, ask)
    const condition = kind === 'create' ? { 'If-None-Match': '*' } : { 'If-Match': `"${expects.version}"` }
    const headers = { ...condition, 'Rotunda-Operation': operation, 'Content-Type': 'application/json' }
    return kind === 'delete'
      ? http('DELETE', url, { ...ask, headers })
      : http('PUT', url, { ...ask, headers, body: `${value}` })
  }
}

interface ErrorBody {
  readonly code: string
  readonly written?: string
  readonly forgotten?: boolean
  readonly version?: number
  readonly value?: string
}

function versionOf({ headers }: Reply): number {
  return Number(JSON.parse(headers.etag!))
}

function shownIn({ version, value }: ErrorBody): Shown {
  return version ? { value: Number(Buffer.from(value!, 'base64').toString()), version } : MISSING
}
