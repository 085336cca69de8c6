/** One member stays away, or restarts again and again, while sessions expire and are touched on the others. */
import type { ClientWorld } from '../caller.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'

/** Shorter than the grace period of expiry, so that its clock never counts as steady. */
const SHORT_LIFE_MS = 350

export class LongAbsenceScenario {
  readonly host: SimHost
  readonly #deps: ClientWorld
  readonly #prng: Prng
  #isStopped = false
  #isOver = false

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.host = prng.pick(deps.world.hosts.filter((host) => host !== deps.world.lossyHost))
  }

  start(): void {
    this.#deps.world.absentHost = this.host
    const restarts = this.#deps.world.config.absence === 'restarting'
    this.#later(this.#deps.world.sometime(this.#prng), () => (restarts ? this.#restart() : this.#die()))
  }

  /** It does not return by itself any more. */
  stop(): void {
    this.#isStopped = true
    if (this.#deps.world.config.absence === 'dead') this.#die()
  }

  /** It returns for good, once the world is healed. */
  end(): void {
    this.#isOver = true
    this.#deps.world.absentHost = undefined
    this.#deps.world.keptOff.clear()
  }

  #die(): void {
    const { world, counters } = this.#deps
    if (world.keptOff.has(this.host)) return
    world.timeline.trace.act(world.timeline.nowMs, `${this.host.name} dies, and stays off`)
    counters.count('long absences')
    world.keptOff.add(this.host)
    this.host.crash(this.#prng.chance(0.5) && world.config.durability !== 'os')
    if (this.#prng.chance(0.5)) this.#later(this.#prng.between(3_000, 12_000), () => this.#visit())
  }

  /** It comes back with old ends while clients work, and dies again. */
  #visit(): void {
    const { world } = this.#deps
    if (this.#isStopped || !world.hosts.includes(this.host)) return
    world.timeline.trace.act(world.timeline.nowMs, `${this.host.name} is started again`)
    world.keptOff.clear()
    world.start(this.host)
    this.#later(this.#prng.between(200, 5_000), () => this.#die())
  }

  #restart(): void {
    const { world, counters } = this.#deps
    if (!world.hosts.includes(this.host)) return
    counters.count('restarts in a loop')
    this.host.crash(false)
    world.start(this.host)
    this.#later(SHORT_LIFE_MS, () => this.#restart())
  }

  #later(delayMs: number, run: () => void): void {
    this.#deps.world.timeline.after(delayMs, 'absence', () => {
      if (!this.#isOver) run()
    })
  }
}
