/** A client that watches: it pulls events at its own pace, leaves at any of them, and comes back on any node. */
import type { Watch, WatchEvent } from '../../../src/node/1-base/api/requests.js'
import type { ClientWorld } from './caller.js'
import { EventCheck, inWords, type Opening, type Picture } from './check/watch-check.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'
import type { SimProcess } from './process.js'

const LOOK_MS = 500
const AWAY_MS = [1, 50, 500, 3_000, 20_000]
const NO_CURSOR = Uint8Array.of(0)

export interface Habits {
  readonly initial: boolean
  /** The mean pause after an event; 0: it pulls all at once. */
  readonly pauseMs: number
  /** The chances, at each event, that it stops reading for seconds, and that it leaves. */
  readonly stalls: number
  readonly leaves: number
}

/** Where a watcher is: all that it needs to go on. */
export interface Place {
  readonly picture: Picture
  readonly cursor: Uint8Array | undefined
  /** The cursor is not one of these keys. */
  readonly isForeign: boolean
}

interface Connection {
  readonly host: SimHost
  readonly process: SimProcess
  readonly watch: Watch
  readonly check: EventCheck
  /** `next` has returned undefined, and `wake` is due. */
  isWaiting: boolean
  hasRestarted: boolean
}

export class Watcher {
  readonly name: string
  readonly picture: Picture
  /** When it last got a `restart`, or its first `ready`. */
  restartedAtMs = Number.POSITIVE_INFINITY
  onEvent: (event: WatchEvent) => void = () => {}
  readonly #deps: ClientWorld
  readonly #prng: Prng
  #habits: Habits
  #cursor: Uint8Array | undefined
  #isForeign: boolean
  #connection: Connection | undefined
  #awayUntilMs = 0
  #isOver = false
  /** Why it last had no watch. */
  #trouble = ''

  constructor(name: string, deps: ClientWorld, prng: Prng, habits: Habits, place: Place) {
    const { history, prefix, exact } = place.picture.range
    this.name = `${name} of ${history.bucket}/${prefix}${exact ? '' : '*'}`
    this.#deps = deps
    this.#prng = prng
    this.#habits = habits
    this.picture = place.picture
    this.#cursor = place.cursor
    this.#isForeign = place.isForeign
  }

  get place(): Place {
    return { picture: this.picture.copy(), cursor: this.#cursor, isForeign: this.#isForeign }
  }

  /** Its watch is ready, and it has pulled all events. */
  get isCaughtUp(): boolean {
    const connection = this.#connection
    return connection?.check.isReady === true && connection.isWaiting && connection.process.alive
  }

  get whereabouts(): string {
    return this.#connection === undefined
      ? `without a watch ${this.#trouble}`
      : `at ${this.#connection.host.name}`
  }

  start(): void {
    if (this.#isOver) return
    const { timeline } = this.#deps.world
    if (this.#connection?.process.alive === false) {
      this.#deps.counters.count('watchers that lost their node')
      this.#leave(0)
    }
    if (this.#connection === undefined && timeline.nowMs >= this.#awayUntilMs) this.#connect()
    timeline.after(LOOK_MS, 'watcher looks', () => this.start())
  }

  /** From now on it stays, and reads at once. */
  settle(): void {
    this.#habits = { ...this.#habits, pauseMs: 0, stalls: 0, leaves: 0 }
    this.#awayUntilMs = 0
  }

  stop(): void {
    this.#isOver = true
    this.#leave(0)
  }

  #connect(): void {
    const host = this.#prng.pick(this.#deps.world.hosts)
    const { process, node } = host
    if (host.state !== 'up' || host.isStopped || process === undefined || node === undefined) return
    const { history, prefix, exact } = this.picture.range
    const range = { bucket: Buffer.from(history.bucket), prefix: Buffer.from(prefix), exact }
    const request = { ...range, initial: this.#habits.initial, cursor: this.#cursor }
    process.enter('watch', () => {
      let connection: Connection | undefined
      const watch = node.watch(request, () => this.#wake(connection))
      const opening = this.#opening()
      this.#tell(() => `opens with ${opening} at ${host.name}: ${watch.status}`)
      if (watch.status === 'error') {
        this.#trouble = `after ${watch.code}`
        return
      }
      const check = new EventCheck(
        `${this.name} at ${host.name}`,
        this.picture,
        opening,
        this.#deps.violations,
      )
      connection = { host, process, watch, check, isWaiting: false, hasRestarted: opening !== 'cursor' }
      this.#connection = connection
      this.#pull(connection)
    })
  }

  #opening(): Opening {
    if (this.#cursor === undefined) return this.#habits.initial ? 'initial' : 'changes'
    return this.#isForeign ? 'foreign' : 'cursor'
  }

  #wake(connection: Connection | undefined): void {
    if (connection !== undefined && connection !== this.#connection) return
    if (connection?.isWaiting) this.#pull(connection)
    else this.#deps.violations.add('watch', `${this.name} was woken while it did not wait`)
  }

  #pull(connection: Connection): void {
    const prng = this.#prng
    connection.isWaiting = false
    while (connection === this.#connection) {
      const event = connection.watch.next()
      connection.isWaiting = event === undefined
      if (event === undefined) return
      this.#take(connection, event)
      const { pauseMs, stalls, leaves } = this.#habits
      if (event.type === 'error' || prng.chance(event.type === 'isolated' ? 0.3 : leaves)) {
        if (connection.check.isInSnapshot) this.#deps.counters.count('watchers that left in a snapshot')
        return this.#leave(leaves > 0 ? prng.pick(AWAY_MS) : 0)
      }
      const waitMs = prng.chance(stalls) ? prng.between(1_000, 8_000) : prng.exponential(pauseMs)
      if (waitMs === 0) continue
      this.#deps.world.timeline.after(waitMs, 'watcher reads', () =>
        connection.process.enter('watch', () => this.#pull(connection)),
      )
      return
    }
  }

  #take(connection: Connection, event: WatchEvent): void {
    const { counters, world } = this.#deps
    const { check } = connection
    const wasReady = check.isReady
    check.take(event)
    world.timeline.trace.text(event.type)
    this.#tell(() => `gets ${this.#inWords(event)}`)
    counters.count(`watch event ${event.type}`)
    if (event.type === 'error') this.#trouble = `after ${event.failure.code}`
    else if (event.type === 'restart') {
      if (wasReady) counters.count('running watches restarted')
      else if (!connection.hasRestarted) counters.count('watches resumed with a restart')
      connection.hasRestarted = true
      this.restartedAtMs = world.timeline.nowMs
      this.#cursor = NO_CURSOR
      this.#isForeign = true
    } else if (event.type !== 'isolated' && event.cursor !== undefined) {
      if (event.type === 'ready' && !connection.hasRestarted)
        counters.count('watches resumed without a restart')
      this.restartedAtMs = Math.min(this.restartedAtMs, world.timeline.nowMs)
      this.#cursor = Uint8Array.from(event.cursor)
      this.#isForeign = false
    }
    this.onEvent(event)
  }

  #leave(awayMs: number): void {
    const connection = this.#connection
    if (connection === undefined) return
    const { timeline } = this.#deps.world
    this.#tell(() => `leaves ${connection.host.name}`)
    this.#connection = undefined
    connection.process.enter('unwatch', () => connection.watch.close())
    this.#awayUntilMs = timeline.nowMs + awayMs
    timeline.after(awayMs, 'watcher returns', () => {
      if (this.#connection === undefined && !this.#isOver) this.#connect()
    })
  }

  #inWords(event: WatchEvent): string {
    if (event.type !== 'change') return event.type
    const key = Buffer.from(event.key).toString('latin1')
    return `${key} ${inWords(this.picture.keys.get(key) ?? [])}`
  }

  #tell(what: () => string): void {
    const { timeline } = this.#deps.world
    timeline.trace.detail(timeline.nowMs, () => `${this.name} ${what()}`)
  }
}
