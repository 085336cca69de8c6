/**
 * All hosts stop, get new addresses, and restart as two islands whose hosts know only each other. Then one host is
 * given seeds of both, and the cluster must reunite.
 */
import type { Counters } from '../counters.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

export class AddressChangeScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler
  #areApart = false

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'mover')
  }

  start(): void {
    const { islands } = this.#world.config
    if (islands) this.#scheduler.later(this.#world.sometime(this.#prng), () => this.#move())
  }

  /** Reunites the islands if they are still apart. */
  stop(): void {
    this.#scheduler.stop()
    if (this.#areApart) this.#bridge()
  }

  #move(): void {
    const world = this.#world
    const moving = this.#prng.shuffled(world.hosts.filter((host) => !world.deadHosts.isDead(host)))
    if (moving.length < 2) return
    const border = this.#prng.whole(1, moving.length - 1)
    const islands = [moving.slice(0, border), moving.slice(border)]
    const named = islands.map((island) => island.map(({ name }) => name).join(' '))
    this.#scheduler.tell(
      `all machines get other addresses, and come up as two islands: ${named.join(' and ')}`,
    )
    this.#counters.count('islands')
    for (const host of moving) {
      host.crash(this.#prng.chance(0.3) && world.config.durability === 'fsync')
      host.move()
    }
    for (const island of islands) {
      for (const host of island) {
        world.seeds.set(
          host,
          island.filter((other) => other !== host),
        )
        world.startLater(host, this.#prng.between(1, 1_500))
      }
    }
    this.#areApart = true
    this.#scheduler.later(this.#prng.between(500, 8_000), () => this.#bridge())
  }

  /** Gives all hosts all addresses for their next start, and restarts one member whose disk loses nothing. */
  #bridge(): void {
    const { hosts, lossyHost, seeds } = this.#world
    const moved = hosts.filter((one) => seeds.has(one) && !this.#world.isNewcomer(one))
    const sound = moved.filter((one) => one !== lossyHost)
    seeds.clear()
    this.#areApart = false
    if (moved.length === 0) return
    const host = this.#prng.pick(sound.length > 0 ? sound : moved)
    // An old copy believes no caller. If it can dial no member, it asks for a restart with their addresses.
    for (const one of new Set([host, ...moved.filter(({ mayShowOldCopy }) => mayShowOldCopy)])) {
      this.#scheduler.tell(`${one.name} is given addresses of both islands`)
      if (one.state !== 'off') one.crash(false)
      this.#world.startLater(one, this.#prng.between(1, 1_000))
    }
  }
}
