/** In half of the seeds, operators set paces through any node. No guarantee may depend on the pace. */
import { PACES } from '../../../../src/common/status/terms.js'
import type { Counters } from '../counters.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

const REQUEST_MS = 5_000

export class PaceScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'pacer')
  }

  start(): void {
    for (let left = this.#prng.pick([0, 0, 1, 3]); left > 0; left--)
      this.#scheduler.later(this.#world.sometime(this.#prng), () => this.#set())
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #set(): void {
    const [host] = this.#prng.shuffled(this.#world.up())
    const node = host?.node
    if (host === undefined || node === undefined || host.isStopped) return
    const wanted = { pace: this.#prng.pick(PACES), forMs: this.#prng.pick([0, 3_000]) }
    this.#scheduler.tell(`the pace is ${wanted.pace}, says ${host.name}`)
    host.process?.enter('request', () =>
      node.setPace({ ...wanted, deadlineMs: host.clock.monotonicMs() + REQUEST_MS }, ({ status }) => {
        if (status === 'ok') this.#counters.count('paces set')
      }),
    )
  }
}
