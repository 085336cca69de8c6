/** An operator runs `rotunda compact` beside clients and faults. It rewrites hints and documents, which must lose nothing. */
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

const REQUEST_MS = 5_000
const AGAIN_MS = 400

export class CompactionScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng) {
    this.#world = world
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(world.timeline, 'compactor')
  }

  start(): void {
    if (!this.#world.config.names.has('compact')) return
    for (let left = this.#prng.whole(1, 3); left > 0; left--)
      this.#scheduler.later(this.#world.sometime(this.#prng), () => this.compact())
  }

  stop(): void {
    this.#scheduler.stop()
  }

  compact(): void {
    const [host] = this.#prng.shuffled(this.#world.up())
    const again = () => this.#scheduler.later(AGAIN_MS, () => this.compact())
    if (host === undefined) return again()
    this.#scheduler.tell(`all members are to compact, says ${host.name}`)
    const deadlineMs = host.clock.monotonicMs() + REQUEST_MS
    host.process?.enter('request', () =>
      host.node?.compact({ wants: 'compaction', members: [], deadlineMs }, ({ status }) => {
        if (status === 'error') again()
      }),
    )
  }
}
