/**
 * Two members are cut off together and go on serving clients, while an operator asks the others to remove both, without
 * force. Where the two are a majority of some key's owners, the second removal must be refused.
 */
import type { ClientWorld } from '../caller.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

const LOOK_MS = 100
/** Longer than it takes to notice that members are gone. */
const APART_MS = 15_000
/** The cut lasts this long after both are removed. */
const AFTER_MS = 6_000

export class MinorityRemovalScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  #apart: readonly SimHost[] = []
  #untilMs = Number.POSITIVE_INFINITY

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'remover')
  }

  get isDone(): boolean {
    return this.#deps.world.timeline.nowMs > this.#untilMs
  }

  start(): void {
    const { world } = this.#deps
    this.#apart = this.#prng.shuffled(world.hosts).slice(0, 2)
    this.#scheduler.later(this.#prng.exponential(500), () => {
      this.#scheduler.tell(`${this.#apart.map(({ name }) => name)} are cut off and taken for dead`)
      for (const host of this.#apart) world.deadHosts.takenForDead(host)
      this.#untilMs = world.timeline.nowMs + APART_MS
      this.#keepApart()
      this.#remove(this.#apart)
    })
  }

  stop(): void {
    this.#scheduler.stop()
    this.#deps.world.cutOff(this.#apart, false)
  }

  /** Other faults reconnect the ways that they have cut. */
  #keepApart(): void {
    this.#deps.world.cutOff(this.#apart, !this.isDone)
    if (!this.isDone) this.#scheduler.later(LOOK_MS, () => this.#keepApart())
  }

  #remove([host, ...others]: readonly SimHost[]): void {
    const { world, counters } = this.#deps
    if (host === undefined) this.#untilMs = world.timeline.nowMs + AFTER_MS
    if (host === undefined || this.isDone) return
    const asked = this.#prng.pick(world.hosts.filter((one) => !this.#apart.includes(one)))
    const again = (): void => this.#scheduler.later(5 * LOOK_MS, () => this.#remove([host, ...others]))
    if (asked.state !== 'up' || asked.isStopped) return again()
    ask(world, asked, { kind: 'remove', member: host.name }, (isRecorded, code) => {
      if (others.length === 0) counters.count(`second removals ${isRecorded ? 'recorded' : 'refused'}`)
      if (isRecorded || code === 'NOT_FOUND') this.#scheduler.later(LOOK_MS, () => this.#remove(others))
      else again()
    })
  }
}
