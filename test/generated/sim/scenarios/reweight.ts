/** Changes weights and zones while clients work, sometimes concurrently through two nodes. */
import type { ChangeRequest } from '../../../../src/node/1-base/api/administration.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

const AGAIN_MS = 400

export class ReweightScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'reshaper')
  }

  start(): void {
    const { reshapes } = this.#world.config
    for (let number = 0; number < reshapes; number += 1)
      this.#scheduler.later(this.#world.sometime(this.#prng), () => this.#act())
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #act(): void {
    const asked = this.#prng.shuffled(this.#world.hosts).slice(0, this.#prng.chance(0.4) ? 2 : 1)
    for (const host of asked) this.#reshape(host, this.#change())
  }

  #change(): Omit<ChangeRequest, 'deadlineMs'> {
    const member = this.#prng.pick(this.#world.hosts).name
    if (this.#prng.chance(0.6)) return { kind: 'weight', member, weight: this.#prng.pick([0.5, 1, 2, 3]) }
    this.#world.hasOtherZones = true
    const second = this.#prng.chance(0.3) ? `,${this.#prng.pick(this.#world.hosts).name}` : ''
    return { kind: 'zone', member: member + second, zone: this.#prng.pick(['a', 'b']) }
  }

  #reshape(host: SimHost, change: Omit<ChangeRequest, 'deadlineMs'>): void {
    const { hosts } = this.#world
    const again = (): void =>
      this.#scheduler.later(AGAIN_MS, () => {
        if (this.#world.hosts.length > 0) this.#reshape(this.#prng.pick(this.#world.hosts), change)
      })
    if (!hosts.includes(host) || host.node === undefined || host.state !== 'up' || host.isStopped)
      return again()
    this.#scheduler.tell(`${change.member} gets another ${change.kind}, says ${host.name}`)
    ask(this.#world, host, change, (isRecorded, code) => {
      if (isRecorded) this.#counters.count(`change ${change.kind}`)
      else if (code !== 'BAD_PARAM' && code !== 'NOT_FOUND') again()
    })
  }
}
