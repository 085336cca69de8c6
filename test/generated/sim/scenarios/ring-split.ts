/**
 * Splits the ring while clients work: once, twice, or concurrently through two nodes. Some seeds also split through a
 * member that is cut off and does not know that partitions are moving.
 */
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

/** The delay before a refused or unanswered request is retried. */
const AGAIN_MS = 300
/** The interval of polling for transfers among the other members. */
const LOOK_MS = 10
/** How long a member is cut off, and how many times. */
const APART_MS = 8_000
const MAX_TRIES = 6
/** Kept small, because every tree of every node is checked against its disk in the end. */
const MAX_PARTITIONS = 256

/** The member that is cut off, those seen with partitions to transfer meanwhile, and a callback for the end. */
interface Watched {
  readonly apart: SimHost
  readonly untilMs: number
  readonly givers: Set<SimHost>
  readonly end: (again: boolean) => void
}

export class RingSplitScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'splitter')
  }

  start(): void {
    const { splits, splitApart, calmMs } = this.#world.config
    if (splitApart) this.#scheduler.later(this.#prng.exponential(calmMs), () => this.#partWith(MAX_TRIES))
    if (splits === 0) return
    const isAtOnce = splits > 1 && this.#prng.chance(0.5)
    const atMs = this.#world.sometime(this.#prng)
    for (let number = 0; number < splits; number += 1)
      this.#scheduler.later(isAtOnce ? atMs : this.#world.sometime(this.#prng), () => this.split(number))
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** Asked of any node; of another one for each split, as far as there are. */
  split(number: number): void {
    const { hosts } = this.#world
    const host = hosts[(this.#prng.below(hosts.length) + number) % hosts.length]!
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.split(number))
    const now = host.node?.ring().partitions ?? 0
    if (host.state !== 'up' || host.isStopped || now === 0) return again()
    const partitions = now * this.#prng.pick([2, 2, 4])
    if (partitions <= MAX_PARTITIONS) this.#ask(host, partitions, again)
  }

  #ask(host: SimHost, partitions: number, again: () => void): void {
    ask(this.#world, host, { kind: 'split', partitions }, (isRecorded, code) => {
      if (isRecorded) this.#counters.count('change split')
      // BAD_PARAM means that the node has heard of another split.
      else if (code !== 'BAD_PARAM') again()
    })
  }

  /** Cuts a member off, so that it misses the changes that the others start. */
  #partWith(tries: number): void {
    const { config, timeline } = this.#world
    const there = this.#world.up()
    if (tries === 0 || there.length < 2) return
    const apart = this.#prng.pick(there)
    this.#scheduler.tell(`${apart.name} is cut off until it has split the ring`)
    this.#world.cutOff([apart], true)
    const end = (again: boolean): void => {
      this.#world.cutOff([apart], false)
      if (again) this.#scheduler.later(this.#prng.exponential(config.calmMs), () => this.#partWith(tries - 1))
    }
    const watched = { apart, untilMs: timeline.nowMs + APART_MS, givers: new Set<SimHost>(), end }
    this.#watch(watched, this.#prng.chance(0.5))
  }

  /**
   * Waits until the others start a move that this member does not know of. In half of the cases also waits until one
   * of them has finished its transfers.
   */
  #watch(watched: Watched, isPatient: boolean): void {
    const { apart, untilMs, givers, end } = watched
    const { hosts, timeline } = this.#world
    if (apart.state !== 'up' || apart.isStopped || timeline.nowMs > untilMs) return end(true)
    const views = hosts.map((host) => [host, host.state === 'up' ? host.node?.cluster() : undefined] as const)
    for (const [host, view] of views) if (host !== apart && (view?.toHandOver ?? 0) > 0) givers.add(host)
    const isDone = views.some(
      ([host, view]) => givers.has(host) && view?.toHandOver === 0 && view.transfers > 0,
    )
    if (isDone || (givers.size > 0 && !isPatient)) return this.#splitAt(apart, isDone ? 0 : 200, end)
    this.#scheduler.later(LOOK_MS, () => this.#watch(watched, isPatient))
  }

  #splitAt(apart: SimHost, withinMs: number, end: (again: boolean) => void): void {
    this.#scheduler.later(withinMs === 0 ? 0 : this.#prng.exponential(withinMs), () => {
      const partitions = 2 * (apart.node?.ring().partitions ?? MAX_PARTITIONS)
      if (apart.state !== 'up' || apart.isStopped || partitions > MAX_PARTITIONS) return end(false)
      ask(this.#world, apart, { kind: 'split', partitions }, (isRecorded) => {
        if (isRecorded) this.#counters.count('split apart from a move')
        end(!isRecorded)
      })
    })
  }
}
