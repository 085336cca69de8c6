/**
 * Clients that work on a few hot atomic keys: values, leases and counters. They move on to other keys and come back, so
 * that tombstone GC runs between the lives of a key.
 */
import { AtomicClient, type Habits, PATIENT } from '../atomic-client.js'
import { AtomicWatcher } from '../atomic-watcher.js'
import type { ClientWorld } from '../caller.js'
import { AtomicCheck, readAtomicRow } from '../check/atomic-check.js'
import { rowNameOf } from '../check/row-book.js'
import { rowKeyOfFallback } from '../fallback-reader.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { RoundFaults } from '../round-faults.js'
import { AtomicRaceScenario } from './atomic-races.js'
import { LockScenario } from './locks.js'
import { ScenarioScheduler } from './scheduler.js'

const TTLS_MS = [20, 100, 400, 2_000]
/** Far apart, so that a sum tells which unanswered increments it includes. */
const AMOUNTS = [1, 1, 1_000]
/** Clients go from one set of keys to the other after about so many requests. */
const REQUESTS_OF_A_TURN = 40
/** Seeds in which few requests succeed end here, to keep them cheap. */
const LONGEST_MS = 12_000
const AFTER_ERROR_MS = 150
const SERVE_MS = 30_000
const GC_MS = 60_000
const LOOK_MS = 250

type Use = 'value' | 'lease' | 'counter'

interface Key {
  readonly name: string
  readonly use: Use
  /** Of the increments that find it missing. */
  readonly ttlMs: number
}

export class AtomicScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #check: AtomicCheck
  readonly #scheduler: ScenarioScheduler
  readonly #faults: RoundFaults
  readonly #watchers: AtomicWatcher[] = []
  /** Makes the requests after the faults. */
  readonly #last: AtomicClient
  #locks: LockScenario | undefined
  #race: AtomicRaceScenario | undefined
  #hot: readonly Key[]
  #resting: readonly Key[]
  #left: number
  #busy = 0
  #values = 0
  #pausedUntilMs = 0
  #untilMs = 0

  constructor(deps: ClientWorld, prng: Prng) {
    const { world, violations } = deps
    this.#deps = deps
    this.#prng = prng
    this.#check = new AtomicCheck(world, violations)
    this.#scheduler = new ScenarioScheduler(world.timeline, 'atomic clients')
    this.#faults = new RoundFaults(world, prng.split('faults'))
    this.#last = new AtomicClient('last', deps, prng.split('last'), this.#check, PATIENT)
    const keys = (set: string) =>
      Array.from({ length: world.config.atomicKeys }, (_, number): Key => {
        const use = prng.pick<Use>(['value', 'value', 'lease', 'counter'])
        return { name: `${use}-${set}${number}`, use, ttlMs: prng.pick([0, prng.pick(TTLS_MS)]) }
      })
    this.#hot = keys('a')
    this.#resting = keys('b')
    this.#left = world.config.atomicRequests
    world.onAtomicRow = (...change) => this.#written(...change)
  }

  get isDone(): boolean {
    if (this.#race !== undefined) return this.#race.isDone
    return this.#left <= 0 || this.#deps.world.timeline.nowMs > this.#untilMs
  }

  start(): void {
    const prng = this.#prng
    const { atomicClients, atomicWatchers, atomicRace, spanMs } = this.#deps.world.config
    if (atomicRace !== 'none') {
      this.#race = new AtomicRaceScenario(this.#deps, prng.split('race'), this.#check)
      return this.#race.start(atomicRace)
    }
    this.#untilMs = this.#deps.world.timeline.nowMs + Math.max(LONGEST_MS, spanMs)
    this.#faults.start()
    if (this.#deps.world.config.lockWorkers > 0)
      this.#locks = new LockScenario(this.#deps, prng.split('locks'), this.#check)
    this.#locks?.start()
    const habits: Habits = {
      givesUp: prng.pick([0, 0.05, 0.2]),
      losesAnswers: prng.pick([0, 0.05, 0.2]),
      attempts: prng.pick([1, 2, 4]),
    }
    for (let number = 1; number <= atomicClients; number++)
      this.#goOn(new AtomicClient(`a${number}`, this.#deps, prng.split(`a${number}`), this.#check, habits), 0)
    for (let number = 1; number <= atomicWatchers; number++) {
      const key = prng.chance(0.3) ? prng.pick(this.#hot).name : ''
      this.#watchers.push(new AtomicWatcher(this.#deps, prng.split(`watcher ${number}`), this.#check, key))
    }
    for (const watcher of this.#watchers) watcher.start()
  }

  stop(): void {
    this.#scheduler.stop()
    this.#faults.stop()
    this.#locks?.stop()
    for (const watcher of this.#watchers) watcher.leaves = 0
  }

  /**
   * After the faults every node serves every key. Then one key gets a lasting value, and the others are deleted or
   * expire. Their rows must leave the disks.
   */
  finish(runUntil: RunUntil): boolean {
    const { world } = this.#deps
    runUntil(world.timeline.nowMs + GC_MS, () => this.#busy === 0)
    world.setClocks(0)
    if (this.#locks?.finish(runUntil) === false) return false
    const [lasting, ...others] = this.#prng.shuffled(this.#check.keys)
    if (lasting === undefined) return true
    const isServed =
      this.#awaitWatchers(runUntil) &&
      world.hosts.every((host) => this.#servesAt(runUntil, host, lasting)) &&
      this.#serves(runUntil, `a put of ${lasting}`, (done) => this.#put(this.#last, lasting, 0, done)) &&
      others.every((key) => this.#serves(runUntil, `a write of ${key}`, (done) => this.#end(key, done)))
    if (!isServed) return false
    if (!world.collectsSoon) return true
    const stays = this.#await(runUntil, GC_MS, () => this.#check.leftovers(others))
    if (stays.length > 0)
      this.#report('reaping', `${GC_MS} ms after their end rows are left: ${stays.join(', ')}`)
    return stays.length === 0
  }

  /** After the last restores: reads must still fit the history, and watchers must know what they show. */
  readAgain(runUntil: RunUntil): boolean {
    const isRight = this.#awaitWatchers(runUntil)
    for (const watcher of this.#watchers) watcher.stop()
    return isRight
  }

  judge(): void {
    this.#check.judge()
    this.#check.falsify()
    this.#locks?.judge()
  }

  #written(host: SimHost, engineKey: string, before?: Uint8Array, after?: Uint8Array): void {
    if (rowKeyOfFallback(engineKey) !== undefined)
      this.#report('atomic', `${host.name} keeps a hint of an atomic key`)
    const key = rowNameOf(engineKey)?.key
    if (key === undefined) return
    const [older, newer] = [before && readAtomicRow(before), after && readAtomicRow(after)]
    this.#check.written(host.name, key, older, newer)
    if (newer === undefined && older?.isLive === false && !this.#scheduler.isOver)
      this.#deps.counters.count('atomic rows dropped between lives')
    this.#faults.written(host)
  }

  #goOn(client: AtomicClient, afterMs: number): void {
    const { config, timeline } = this.#deps.world
    const pauseMs = Math.max(afterMs, this.#pausedUntilMs - timeline.nowMs)
    this.#scheduler.later(pauseMs + this.#prng.exponential(config.atomicThinkMs), () => {
      if (this.#left-- <= 0) return
      if (this.#prng.chance(1 / REQUESTS_OF_A_TURN)) this.#turn()
      const sentMs = timeline.nowMs
      this.#busy++
      this.#request(client, this.#prng.pick(this.#hot), (isServed) => {
        this.#busy--
        // Errors that come at once must not use up the requests while a fault lasts.
        this.#goOn(client, !isServed && timeline.nowMs - sentMs < config.linkMs ? AFTER_ERROR_MS : 0)
      })
    })
  }

  /** All clients pause, and then come at once: bursts spread the requests over the time of the faults. */
  #turn(): void {
    const { config, timeline } = this.#deps.world
    this.#pausedUntilMs =
      timeline.nowMs + this.#prng.exponential((config.spanMs * REQUESTS_OF_A_TURN) / config.atomicRequests)
    if (this.#prng.chance(0.5)) [this.#hot, this.#resting] = [this.#resting, this.#hot]
  }

  #request(client: AtomicClient, { name, use, ttlMs }: Key, done: (isServed: boolean) => void): void {
    const prng = this.#prng
    if (prng.chance(0.3)) return client.get(name, done)
    if (prng.chance(use === 'counter' ? 0.85 : 0.03))
      return client.increment(name, prng.pick(AMOUNTS), ttlMs, done)
    const isUnconditional = prng.chance(use === 'counter' ? 0.6 : 0.15)
    if (isUnconditional && prng.chance(0.5)) return client.remove(name, prng.chance(0.5), done)
    if (client.known(name) !== undefined && prng.chance(0.3)) return client.delete(name, done)
    this.#put(
      client,
      name,
      use === 'lease' || prng.chance(0.1) ? prng.pick(TTLS_MS) : 0,
      done,
      isUnconditional,
    )
  }

  /** Each value is written once. Those of counters are integers that increments do not reach. */
  #put(
    client: AtomicClient,
    key: string,
    ttlMs: number,
    done: (isWritten: boolean) => void,
    isSet = false,
  ): void {
    const number = ++this.#values
    client.put(key, key.startsWith('counter') ? `${number}000000` : `v${number}`, ttlMs, done, isSet)
  }

  #end(key: string, done: (isWritten: boolean) => void): void {
    if (this.#last.known(key) !== undefined && this.#prng.chance(0.5)) this.#last.delete(key, done)
    else this.#put(this.#last, key, TTLS_MS[0]!, done)
  }

  #servesAt(runUntil: RunUntil, host: SimHost, key: string): boolean {
    this.#last.host = host
    const isServed = this.#serves(runUntil, `a get at ${host.name}`, (done) =>
      // A removal that waited for a fenced disk may end the host only now.
      this.#deps.world.hosts.includes(host) ? this.#last.get(key, done) : done(true),
    )
    this.#last.host = undefined
    return isServed
  }

  /** Makes the request until it succeeds. */
  #serves(runUntil: RunUntil, what: string, request: (done: (isServed: boolean) => void) => void): boolean {
    const { timeline } = this.#deps.world
    let isServed = false
    const ask = (): void =>
      request((isDone) => {
        isServed = isDone
        if (!isDone) timeline.after(AFTER_ERROR_MS, 'final atomic request', ask)
      })
    ask()
    if (runUntil(timeline.nowMs + SERVE_MS, () => isServed)) return true
    this.#report('A5', `${SERVE_MS} ms after the cluster was whole, ${what} still fails (atomic keys)`)
    return false
  }

  /** Reads all keys once no value is about to expire. Watchers must come to know the same. */
  #awaitWatchers(runUntil: RunUntil): boolean {
    const { keys } = this.#check
    const { world } = this.#deps
    if (this.#watchers.length > 0) {
      world.setClocks(Math.max(...TTLS_MS))
      // Leases from before the step keep their length.
      runUntil(world.timeline.nowMs + Math.max(...TTLS_MS), () => false)
    }
    if (!keys.every((key) => this.#serves(runUntil, `a get of ${key}`, (done) => this.#last.get(key, done))))
      return false
    const differences = this.#await(runUntil, SERVE_MS, () =>
      this.#watchers.flatMap((one) =>
        keys.flatMap((key) => one.difference(key, this.#last.known(key)?.version) ?? []),
      ),
    )
    for (const difference of differences) this.#report('watch', difference)
    return differences.length === 0
  }

  /** Waits until `find` finds nothing, and returns what it found last. */
  #await(runUntil: RunUntil, withinMs: number, find: () => string[]): string[] {
    const { world, violations } = this.#deps
    for (let waitedMs = 0; waitedMs < withinMs && !violations.any && find().length > 0; waitedMs += LOOK_MS)
      runUntil(world.timeline.nowMs + LOOK_MS, () => false)
    return find()
  }

  /** Later findings mostly follow from the first. */
  #report(invariant: 'A5' | 'atomic' | 'reaping' | 'watch', sentence: string): void {
    if (!this.#deps.violations.any) this.#deps.violations.add(invariant, sentence)
  }
}
