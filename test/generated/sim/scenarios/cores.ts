/**
 * Changes the number of processes of members while clients work, or has them leave with all processes. Each process is
 * a simulated host, and can die alone. The lossy host is never chosen, since only one disk may lose data.
 */
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

const LOOK_MS = 300

export class CoresScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'divider')
  }

  start(): void {
    for (const [host, cores] of this.#world.cores)
      this.#scheduler.later(this.#world.sometime(this.#prng), () => this.#divide(host, cores))
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #divide(host: SimHost, all: readonly SimHost[]): void {
    const world = this.#world
    if (!world.hosts.includes(host) || world.leaving.has(host)) return
    const cores = all.slice(0, this.#prng.whole(1, all.length))
    this.#restart(host, cores.length + 1)
    this.#counters.count('change cores')
    for (const core of cores) {
      world.hosts.push(core)
      world.startLater(core, this.#prng.between(1, 1_500))
    }
    if (this.#prng.chance(0.6))
      this.#scheduler.later(this.#prng.between(500, 8_000), () => this.#next(host, cores))
  }

  #restart(host: SimHost, cores: number): void {
    this.#scheduler.tell(`${host.name} is started with ${cores} cores`)
    host.useCores(cores)
    if (host.state !== 'off') host.crash(this.#prng.chance(0.3) && this.#world.config.durability === 'fsync')
    this.#world.startLater(host, this.#prng.between(1, 500))
  }

  /** Once all processes are members. */
  #next(host: SimHost, cores: readonly SimHost[]): void {
    const world = this.#world
    const members = world.up()[0]?.node?.cluster().members ?? []
    const isIn = (one: SimHost) =>
      one.state === 'up' && members.some(({ name, status }) => name === one.name && status === 'member')
    if (![host, ...cores].every(isIn)) return this.#scheduler.later(LOOK_MS, () => this.#next(host, cores))
    if (this.#mayLeave(host) && this.#prng.chance(0.5)) return this.#leave(host, cores)
    const kept = this.#prng.whole(0, cores.length - 1)
    for (const core of cores.slice(kept)) world.leaving.add(core)
    this.#restart(host, kept + 1)
  }

  /** Enough members must remain for N. */
  #mayLeave(host: SimHost): boolean {
    const world = this.#world
    const isStaying = (one: SimHost) => one !== host && world.isMainProcess(one) && !world.leaving.has(one)
    const { changes, islands } = world.config
    return changes === 0 && !islands && world.hosts.filter(isStaying).length >= world.n
  }

  #leave(host: SimHost, cores: readonly SimHost[]): void {
    const world = this.#world
    if (!this.#mayLeave(host)) return
    const again = (): void => this.#scheduler.later(LOOK_MS, () => this.#leave(host, cores))
    const up = world.up()
    if (up.length === 0) return again()
    const asked = this.#prng.pick(up)
    this.#scheduler.tell(`${host.name} is to leave with all its cores, says ${asked.name}`)
    ask(world, asked, { kind: 'leave', member: host.name }, (isRecorded, code) => {
      if (!isRecorded && code !== 'NOT_FOUND') return again()
      this.#counters.count('change leave')
      for (const one of [host, ...cores]) if (world.hosts.includes(one)) world.leaving.add(one)
    })
  }
}
