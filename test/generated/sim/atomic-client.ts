/** A client of atomic keys. It asks any node, gives up early at times, and repeats a write under its name. */
import { ERRORS } from '../../../src/common/errors.js'
import type { AtomicOperation, AtomicValue } from '../../../src/common/values/atomic-operation.js'
import type { AtomicDone, Failure } from '../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from './caller.js'
import { ATOMIC_BUCKET, type AtomicCheck } from './check/atomic-check.js'
import type { Attempt, Change, Heard, Operation } from './check/atomic-history.js'
import { ANY, MISSING, type Shown } from './check/linearizability.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'

const NOTHING = new Uint8Array(0)
const TIMEOUTS_MS = [300, 2_000, 5_000, 5_000]
/** The long ones let the key forget the name. */
const REPEAT_AFTER_MS = [0, 0, 20, 300, 3_000]

export interface Habits {
  /** The chances that it stops waiting long before the deadline, and that an answer is lost on its way. */
  readonly givesUp: number
  readonly losesAnswers: number
  /** The most attempts of a conditional write. */
  readonly attempts: number
}

export const PATIENT: Habits = { givesUp: 0, losesAnswers: 0, attempts: 3 }

type Outcome = AtomicDone | Failure | undefined

interface Write {
  readonly key: string
  readonly request: AtomicOperation
  readonly operation: Operation
  /** In virtual time. */
  readonly begunMs: number
  readonly done: (isWritten: boolean) => void
}

export class AtomicClient {
  readonly name: string
  /** If set, it asks only this node, and with the longest timeout. */
  host: SimHost | undefined
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #check: AtomicCheck
  readonly #caller: Caller
  readonly #habits: Habits
  /** What it last knew of each key that has a value. */
  readonly #known = new Map<string, Pick<Shown, 'value' | 'version'>>()
  #writes = 0

  constructor(name: string, deps: ClientWorld, prng: Prng, check: AtomicCheck, habits: Habits) {
    this.name = name
    this.#deps = deps
    this.#prng = prng
    this.#check = check
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#habits = habits
  }

  known(key: string): Pick<Shown, 'value' | 'version'> | undefined {
    return this.#known.get(key)
  }

  get(key: string, done: (isAnswered: boolean) => void): void {
    const start = this.#check.step()
    this.#send(this.#anyHost(), key, { kind: 'get' }, (outcome, words) => {
      if (outcome?.status !== 'ok' || outcome.result !== 'read') return done(false)
      const action = { kind: 'read', found: this.#learn(key, outcome.current) } as const
      this.#check.history(key).read({ words, action, start, answer: this.#check.answered() })
      done(true)
    })
  }

  /** Replaces the version that it knows, or creates the key. A set takes any version. */
  put(key: string, value: string, ttlMs: number, done: Write['done'], isSet = false): void {
    const expects = isSet ? ANY : (this.#known.get(key)?.version ?? MISSING)
    const fields = { expects, value: Buffer.from(value), attributes: NOTHING, ttlMs, name: this.#nextName() }
    this.#write(key, { kind: 'put', ...fields }, { kind: 'write', expects, value, hasTtl: ttlMs > 0 }, done)
  }

  /** Deletes the version that it knows. */
  delete(key: string, done: Write['done']): void {
    const expects = this.#known.get(key)!.version
    const request = { kind: 'delete', expects, name: this.#nextName() } as const
    this.#write(key, request, { kind: 'write', expects, hasTtl: false }, done)
  }

  /** Deletes any version. */
  remove(key: string, takes: boolean, done: Write['done']): void {
    const request = { kind: 'delete', expects: ANY, name: this.#nextName(), takes } as const
    this.#write(key, request, { kind: 'write', expects: ANY, hasTtl: false }, done)
  }

  increment(key: string, by: number, ttlMs: number, done: Write['done']): void {
    this.#write(key, { kind: 'increment', by, ttlMs }, { kind: 'increment', by, hasTtl: ttlMs > 0 }, done)
  }

  #nextName(): Uint8Array | undefined {
    return this.#prng.chance(0.1) ? undefined : Buffer.from(`${this.name}.${++this.#writes}`)
  }

  #write(key: string, request: AtomicOperation, change: Change, done: Write['done']): void {
    const begunMs = this.#deps.world.timeline.nowMs
    this.#attempt({ key, request, operation: this.#check.history(key).begin(change), begunMs, done })
  }

  #attempt(write: Write): void {
    const { key, operation, done } = write
    const host = this.#anyHost()
    const request = this.#asRetry(write, host)
    const words = `${this.name}: ${requestInWords(request)}, still open`
    const attempt: Attempt = {
      start: this.#check.step(),
      heard: { is: 'unknown' },
      words,
      isRetry: 'retry' in request,
    }
    operation.attempts.push(attempt)
    this.#send(host, key, request, (outcome, said) => {
      attempt.words = said
      attempt.heard = this.#heard(write, outcome)
      if (outcome?.status === 'ok' && outcome.result === 'written')
        this.#checkLease(write, outcome.expiryMs, said)
      const { is } = attempt.heard
      const isNamed = 'name' in request && request.name !== undefined
      const mayRepeat = is === 'not-written' || (is === 'unknown' && isNamed)
      if (operation.attempts.length > 1 && !mayRepeat) this.#deps.counters.count(`atomic repeats ${is}`)
      if (!mayRepeat || operation.attempts.length >= this.#habits.attempts) return done(is === 'done')
      const afterMs = this.#prng.pick(REPEAT_AFTER_MS)
      this.#deps.world.timeline.after(afterMs, 'atomic repeat', () => this.#attempt(write))
    })
  }

  /** A create tells its age once an attempt may have counted, as the JavaScript client's does. */
  #asRetry({ request, operation: { attempts }, begunMs }: Write, host: SimHost): AtomicOperation {
    const isCreate = request.kind === 'put' && request.expects === MISSING
    if (!isCreate || !attempts.some(({ heard }) => heard.is === 'unknown')) return request
    const ageMs = Math.ceil(this.#deps.world.timeline.nowMs - begunMs) + attempts.length
    const firstSentMs = Math.max(0, Math.floor(host.clock.wallMs() - ageMs))
    return { ...request, retry: { ageMs, firstSentMs } }
  }

  #heard({ key, operation: { change } }: Write, outcome: Outcome): Heard {
    if (outcome === undefined) return { is: 'unknown' }
    if (outcome.status === 'error')
      return { is: outcome.begun === false || !ERRORS[outcome.code].mayBeWritten ? 'not-written' : 'unknown' }
    const answer = this.#check.answered()
    switch (outcome.result) {
      case 'written': {
        const { version, expiryMs } = outcome
        const value = change.kind === 'write' ? change.value : undefined
        if (value === undefined) this.#known.delete(key)
        else this.#known.set(key, { value, version })
        return { is: 'done', ...answer, version, expiryMs: expiryMs === 0 ? undefined : expiryMs }
      }
      case 'taken':
        this.#known.delete(key)
        return { is: 'done', ...answer, version: outcome.version, removed: shownOf(outcome.removed)! }
      case 'counted': {
        const { count, version, expiryMs } = outcome
        this.#known.set(key, { value: String(count), version })
        return { is: 'done', ...answer, count, version, expiryMs }
      }
      case 'refused':
        if (outcome.forgotten) this.#deps.counters.count('atomic refusals that say forgotten')
        return {
          is: 'refused',
          ...answer,
          found: this.#learn(key, outcome.current),
          forgotten: outcome.forgotten,
        }
      case 'uncountable':
        return { is: 'uncountable', ...answer }
      default:
        throw new Error(`a write of ${key} was answered as a get`)
    }
  }

  #learn(key: string, current: AtomicValue | undefined): Shown | undefined {
    const found = shownOf(current)
    if (found === undefined) this.#known.delete(key)
    else this.#known.set(key, found)
    return found
  }

  #anyHost(): SimHost {
    const { world } = this.#deps
    if (this.host !== undefined) return this.host
    const up = world.up()
    return this.#prng.pick(up.length > 0 && this.#prng.chance(0.9) ? up : world.hosts)
  }

  /** Calls `done` once, with undefined if no answer reaches the client. */
  #send(
    host: SimHost,
    key: string,
    operation: AtomicOperation,
    done: (outcome: Outcome, words: string) => void,
  ) {
    const { world, counters } = this.#deps
    const { timeline } = world
    const what = `${requestInWords(operation)} of ${key} at ${host.name}`
    const sentMs = timeline.nowMs
    let isOpen = true
    const end = (outcome: Outcome): void => {
      if (!isOpen) return
      isOpen = false
      const times = `${sentMs.toFixed(1)} to ${timeline.nowMs.toFixed(1)} ms`
      const words = `${this.name}: ${what}, ${times}: ${outcomeInWords(outcome)}`
      timeline.trace.detail(timeline.nowMs, () => words)
      counters.count(`atomic ${outcome?.status === 'ok' ? outcome.result : (outcome?.code ?? 'silence')}`)
      done(outcome, words)
    }
    if (this.#prng.chance(this.#habits.givesUp))
      timeline.after(this.#prng.pick([3, 30, 300]), 'atomic client gives up', () => end(undefined))
    const isLost = operation.kind !== 'get' && this.#prng.chance(this.#habits.losesAnswers)
    const answered = (outcome: AtomicDone | Failure): void => {
      if (outcome.status === 'ok' && 'current' in outcome && !world.time.wasDoubted(sentMs))
        this.#checkExpiry(what, outcome.current, world.time.earliestAt(sentMs))
      end(isLost ? undefined : outcome)
    }
    const timeoutMs = this.host === undefined ? this.#prng.pick(TIMEOUTS_MS) : Math.max(...TIMEOUTS_MS)
    const request = { bucket: Buffer.from(ATOMIC_BUCKET), key: Buffer.from(key), operation }
    this.#caller.ask<AtomicDone>(
      { host, what, timeoutMs, answered, silence: () => end(undefined) },
      (deadlineMs, answer) => host.node?.atomic({ ...request, deadlineMs }, answer),
    )
  }

  /** With the check of its end, this shows that a lease lasts its time to live in true time. */
  #checkLease({ request, begunMs }: Write, expiryMs: number, words: string): void {
    const { world, violations } = this.#deps
    if (expiryMs === 0 || !('ttlMs' in request) || !world.time.isWitnessed) return
    const shortMs = Math.floor(world.time.earliestAt(begunMs) + request.ttlMs - expiryMs)
    if (shortMs > 1) violations.add('time', `a lease is ${shortMs} ms short: ${words}`)
  }

  /** No value is shown that had expired on every right clock when the request was sent. */
  #checkExpiry(what: string, shown: AtomicValue | undefined, earliestWallMs: number): void {
    const { violations } = this.#deps
    if (shown === undefined || shown.expiryMs === 0) return
    if (shown.expiryMs < earliestWallMs)
      violations.add(
        'atomic',
        `${what} showed a value ${earliestWallMs - shown.expiryMs} ms after its expiry`,
      )
  }
}

export function shownOf(current: AtomicValue | undefined): Shown | undefined {
  if (current === undefined) return undefined
  return {
    value: Buffer.from(current.value).toString(),
    version: current.version,
    expiryMs: current.expiryMs,
  }
}

export function shownInWords(shown: Shown | undefined): string {
  if (shown === undefined) return 'nothing'
  return `'${shown.value}' of version ${shown.version}${shown.expiryMs === 0 ? '' : ` until ${shown.expiryMs}`}`
}

function versionInWords({ expects }: { readonly expects: number }): string {
  return expects === ANY ? 'any version' : `version ${expects}`
}

function requestInWords(operation: AtomicOperation): string {
  const ttl = 'ttlMs' in operation && operation.ttlMs > 0 ? ` for ${operation.ttlMs} ms` : ''
  switch (operation.kind) {
    case 'get':
      return 'get'
    case 'put':
      return `put '${Buffer.from(operation.value)}'${ttl} over ${versionInWords(operation)}`
    case 'delete':
      return `${operation.takes ? 'take' : 'delete'} of ${versionInWords(operation)}`
    case 'increment':
      return `increment by ${operation.by}${ttl}`
    case 'lock':
      return `${operation.step} by ${operation.lease}${ttl}`
    default:
      return operation.kind
  }
}

function outcomeInWords(outcome: Outcome): string {
  if (outcome === undefined) return 'no answer'
  if (outcome.status === 'error') return `${outcome.code}${outcome.begun === false ? ', not begun' : ''}`
  switch (outcome.result) {
    case 'read':
    case 'stepped':
      return shownInWords(shownOf(outcome.current))
    case 'written':
      return `written as version ${outcome.version}`
    case 'taken':
      return `took ${shownInWords(shownOf(outcome.removed))} as version ${outcome.version}`
    case 'refused':
      return `refused${outcome.forgotten ? ' (forgotten)' : ''}, found ${shownInWords(shownOf(outcome.current))}`
    case 'counted':
      return `${outcome.count} as version ${outcome.version}`
    case 'uncountable':
      return outcome.why
    default:
      return outcome.result
  }
}
