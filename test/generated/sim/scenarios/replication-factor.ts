/** Changes N once or twice while clients work. */
import { ERRORS } from '../../../../src/common/errors.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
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
  #wasWarned = false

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
      this.ask(copies, others),
    )
  }

  /** Asked of any node, until one has recorded it. */
  ask(copies: number, others: readonly number[]): void {
    const { config, hosts, lossyHost, deadHosts } = this.#world
    // The host may lose its disk at the worst moment: cut off, and right after its answer.
    const mayLose = config.faults.has('wipe') && hosts.includes(lossyHost) && !deadHosts.hasDied(lossyHost)
    const isDoomed = mayLose && this.#prng.chance(0.5)
    const host = isDoomed ? lossyHost : this.#prng.pick(hosts)
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.ask(copies, others))
    if (host.state !== 'up' || host.isStopped) return again()
    if (isDoomed) this.#world.cutOff([host], true)
    ask(this.#world, host, { kind: 'copies', copies }, (isRecorded, code, warning) => {
      if (isDoomed) this.#world.timeline.after(0, 'copier', () => this.#wipe(host))
      // The operator reads the warning, and asks again.
      if (warning !== undefined) {
        this.#wasWarned = true
        this.#world.copiesInDoubt.push(copies)
        return again()
      }
      if (!isRecorded && code !== 'BAD_PARAM') {
        if (code === undefined || ERRORS[code].mayBeWritten) this.#world.copiesInDoubt.push(copies)
        return again()
      }
      this.#counters.count('change copies')
      // After a warning, "N is that already" may rest on one disk.
      if (isRecorded || !this.#wasWarned) this.#world.copiesRecorded.push({ copies, by: host })
      else this.#world.copiesInDoubt.push(copies)
      this.#next(others)
    })
  }

  #wipe(host: SimHost): void {
    const world = this.#world
    if (host.state !== 'off') {
      world.timeline.trace.act(world.timeline.nowMs, `${host.name} loses its power and its disk`)
      host.crash(true)
      host.lostSomethingAtMs = world.timeline.nowMs
      host.disk.wipe()
      world.startLater(host, AGAIN_MS)
    }
    world.timeline.after(2 * AGAIN_MS, 'copier', () => world.cutOff([host], false))
  }
}
