/**
 * Clients that use every operation on the same few keys: put, set, delete, touch and changes of documents, with and
 * without a time to live. Watches and backups see these keys too.
 */
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import { encodeAttributes } from '../../../../src/kernel/index.js'
import type { Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import { fieldOf, SHARED, SharedKeyCheck, type SharedWrite, writesIn } from '../check/shared-key-check.js'
import { spreadOf } from '../check/spread.js'
import { Holdings, type WriteHistory } from '../check/watch-check.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { ScenarioScheduler } from './scheduler.js'

const CLIENTS = 3
const REQUESTS = 120
/** Clients go on to a new key after about so many requests: with time, any write of a key may have been removed. */
const REQUESTS_OF_A_KEY = 12
const TTLS_MS = [300, 3_000, 7_200_000]
const TIMEOUT_MS = 2_000
const PATIENCE_MS = 120_000
const LOOK_MS = 500
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)
const ACTS = [
  'get',
  'get',
  'get',
  'get',
  'put',
  'put',
  'set',
  'delete',
  'touch',
  'change',
  'change',
  'change',
] as const

/** What a read has shown. */
interface Held {
  readonly context: Uint8Array
  readonly shown: readonly number[]
}

export class SharedKeyScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #scheduler: ScenarioScheduler
  readonly #keys: SharedKeyCheck[] = []
  readonly #held = new Map<SharedKeyCheck, Held>()
  #begun = 0
  #left = REQUESTS

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'shared keys')
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  /** What was written, for the checker of watches. */
  get history(): WriteHistory {
    const begun = () => this.#begun
    return {
      bucket: SHARED,
      get begun() {
        return begun()
      },
      numberOf: (key, { value }) => {
        const writes = this.#keys.find((one) => one.key === key)?.writes ?? []
        const ids = writesIn(value)
        return ids.every((id) => writes.some((write) => write.id === id)) ? Math.max(0, ...ids) : undefined
      },
      liveKeys: () => [],
    }
  }

  start(): void {
    for (let client = 0; client < CLIENTS; client++) this.#goOn()
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** After the faults: replicas agree without a read, and then show all that was acknowledged. */
  finish(runUntil: RunUntil): boolean {
    const { world, violations } = this.#deps
    const unsettled = () => new Holdings(world, SHARED).unsettled
    const unread = new Set(this.#keys)
    for (
      let waitedMs = 0;
      waitedMs < PATIENCE_MS && unread.size > 0 && !violations.any;
      waitedMs += LOOK_MS
    ) {
      if (unsettled().length === 0)
        for (const key of unread) this.#get(key, 'all', (isOk) => isOk && unread.delete(key))
      runUntil(world.timeline.nowMs + LOOK_MS, () => unread.size === 0)
    }
    if (unread.size > 0 && !violations.any)
      violations.add('A4', `shared keys cannot be read, or their owners still differ: ${unsettled()}`)
    return unread.size === 0
  }

  #goOn(): void {
    const { world, violations } = this.#deps
    const prng = this.#prng
    const pauseMs = prng.exponential(prng.pick([0.02, 1.98]) * ((CLIENTS * world.config.spanMs) / REQUESTS))
    this.#scheduler.later(pauseMs, () => {
      if (this.#left-- <= 0) return
      if (this.#keys.length === 0 || prng.chance(1 / REQUESTS_OF_A_KEY))
        this.#keys.push(new SharedKeyCheck(`m${this.#keys.length}`, violations, world.copies))
      const key = prng.pick(this.#keys.slice(prng.pick([-1, -1, -2, -8])))
      const act = prng.pick(ACTS)
      const next = () => this.#goOn()
      if (act === 'get') this.#get(key, 'quorum', next)
      else if (act === 'touch') this.#touch(key, next)
      else this.#write(key, act, next)
    })
  }

  #get(key: SharedKeyCheck, r: 'quorum' | 'all', done: (isOk: boolean) => void): void {
    const { world, violations } = this.#deps
    const begunMs = world.timeline.nowMs
    const sloppy = r === 'quorum' && this.#prng.chance(world.config.sloppiness)
    key.readBegins()
    this.#ask<Found>(
      `get of ${key.key} at r=${r}`,
      ({ node }, deadlineMs, answer) => node?.get({ ...nameOf(key), r, sloppy, deadlineMs }, answer),
      (outcome, host, where) => {
        if (outcome?.status !== 'ok') return done(false)
        const { live, context } = versionsOf(outcome.object)
        const shown = live.flatMap(({ value }) => writesIn(value))
        world.timeline.trace.detail(world.timeline.nowMs, () => `${where} shows [${shown}]`)
        if (live.some(({ expiryMs = NEVER }) => expiryMs <= host.timeMs()))
          violations.add('expiry', `${where} shows a value after its end`)
        const latestWallMs = Math.max(...world.allHosts.map(({ clock }) => clock.latestWallMs))
        const mayBeOld = world.whyQuorumsMiss(sloppy, outcome)
        const read = { shown, begunMs, latestWallMs, mayBeOld, isFinal: r === 'all' }
        key.read(read, where)
        if (r === 'quorum') key.falsify(read)
        if (context.length > 0) this.#held.set(key, { context: Uint8Array.from(context), shown })
        done(true)
      },
    )
  }

  #touch(key: SharedKeyCheck, done: () => void): void {
    const ttlMs = this.#prng.pick(TTLS_MS)
    this.#ask<Written>(
      `touch of ${key.key}`,
      (host, deadlineMs, answer) => {
        const times = { wallMs: host.timeMs(), expiryMs: host.timeMs() + ttlMs, deadlineMs }
        host.node?.write({ ...BLIND, ...nameOf(key), ...times, kind: 'touch' }, answer)
      },
      done,
    )
  }

  #write(key: SharedKeyCheck, kind: SharedWrite['kind'], done: () => void): void {
    const { world, counters } = this.#deps
    const prng = this.#prng
    const held = kind === 'put' ? this.#held.get(key) : undefined
    const sloppy = prng.chance(world.config.sloppiness)
    const ttlMs = kind !== 'delete' && prng.chance(0.2) ? prng.pick(TTLS_MS) : undefined
    const id = ++this.#begun
    const write: SharedWrite = {
      ...{ id, kind, seen: held?.shown ?? [], begunMs: world.timeline.nowMs },
      mayBeMissed: world.whyUnansweredMisses(sloppy),
      ...{ expiryMs: NEVER, ackedMs: NEVER, endedMs: NEVER, isRefused: false },
    }
    key.readBegins()
    key.writes.push(write)
    const fields = { [fieldOf(id)]: true }
    const removes = kind === 'set' || kind === 'delete'
    const operation = prng.chance(0.5) || removes ? Buffer.from(`shared-${id}`) : undefined
    const ended = () => {
      write.endedMs = world.timeline.nowMs
    }
    const answered = removes ? world.removals.follow(operation!, ended) : undefined
    this.#ask<Written>(
      `${sloppy ? 'sloppy ' : ''}${kind} ${id} of ${key.key}${ttlMs ? ` for ${ttlMs} ms` : ''}`,
      (host, deadlineMs, answer) => {
        const wallMs = host.timeMs()
        write.expiryMs = wallMs + (ttlMs ?? NEVER)
        const expiry = ttlMs === undefined ? {} : { expiryMs: write.expiryMs }
        const request = { ...BLIND, ...nameOf(key), ...expiry, operation, sloppy, wallMs, deadlineMs }
        if (kind === 'change')
          return host.node?.changeDocument(
            { ...request, change: { set: fields }, maxValueBytes: limits.valueBytes },
            answer,
          )
        if (kind === 'delete') return host.node?.write({ ...request, kind }, answer)
        const attributes = encodeAttributes({
          contentType: 'application/json',
          contentEncoding: '',
          meta: [],
        })
        const value = { value: Buffer.from(JSON.stringify(fields)), attributes, context: held?.context }
        host.node?.write({ ...request, ...value, kind: kind === 'set' ? 'replace' : 'put' }, answer)
      },
      (outcome) => {
        answered?.(outcome, TIMEOUT_MS)
        if (outcome?.status === 'error') write.isRefused = writtenOf(outcome) === 'no'
        if (outcome?.status === 'ok') {
          write.ackedMs = world.timeline.nowMs
          write.mayBeMissed = world.whyQuorumsMiss(sloppy, outcome)
          write.spread = spreadOf(world, nameOf(key), outcome)
          write.spread?.acknowledged(write.begunMs)
          counters.count(`shared ${kind} acknowledged`)
        }
        done()
      },
    )
  }

  /** Through any node. The outcome is undefined if no answer came. */
  #ask<Outcome extends { status: 'ok' }>(
    request: string,
    send: (host: SimHost, deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void,
    ended: (outcome: Outcome | Failure | undefined, host: SimHost, where: string) => void,
  ): void {
    const { hosts, timeline } = this.#deps.world
    const host = this.#prng.pick(hosts)
    const what = `${request} at ${host.name}`
    const end = (outcome?: Outcome | Failure) => {
      timeline.trace.detail(
        timeline.nowMs,
        () => `${what}: ${outcome?.status === 'error' ? outcome.code : outcome?.status}`,
      )
      ended(outcome, host, what)
    }
    this.#caller.ask<Outcome>(
      { host, what, timeoutMs: TIMEOUT_MS, answered: end, silence: end },
      (deadlineMs, answer) => send(host, deadlineMs, answer),
    )
  }
}

const BLIND = {
  context: undefined,
  value: NOTHING,
  attributes: NOTHING,
  operation: undefined,
  sloppy: false,
  preferred: '',
  returnObject: false,
}

function nameOf({ key }: SharedKeyCheck): { bucket: Uint8Array; key: Uint8Array } {
  return { bucket: Buffer.from(SHARED), key: Buffer.from(key) }
}
