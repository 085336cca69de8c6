/** Changes N once or twice while clients work. */
import { ERRORS } from '../../../src/common/errors.js'
import type { Counters } from '../counters.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

/** The delay before a refused or unanswered request is retried. */
const AGAIN_MS = 400

export class ReplicationFactorScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'copier')
  }

  start(): void {
    this.#next(this.#world.config.copies)
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #next(wanted: readonly number[]): void {
    const [copies, ...others] = wanted
    if (copies === undefined) return
    this.#scheduler.later(this.#world.sometime(this.#prng) / this.#world.config.copies.length, () =>
      this.#ask(copies, others),
    )
  }

  /** Asked of any node, until one has recorded it. */
  #ask(copies: number, others: readonly number[]): void {
    const host = this.#prng.pick(this.#world.hosts)
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.#ask(copies, others))
    if (host.state !== 'up' || host.isStopped) return again()
    ask(this.#world, host, { kind: 'copies', copies }, (isRecorded, code) => {
      if (!isRecorded && code !== 'BAD_PARAM') {
        if (code === undefined || ERRORS[code].mayBeWritten) this.#world.copiesInDoubt.push(copies)
        return again()
      }
      this.#counters.count('change copies')
      this.#world.copiesRecorded.push({ copies, by: host })
      this.#next(others)
    })
  }
}
