/**
 * One host dies permanently while clients work, and is removed or replaced. It may be switched on later with its old
 * disk. It is always the lossy host, so no other disk loses data. In some seeds it is only cut off, alone or with
 * others, and mistaken for dead: it serves clients until it learns of its removal.
 */
import type { ChangeRequest } from '../../../../src/node/1-base/api/administration.js'
import { siteOf } from '../check/site-check.js'
import type { Counters } from '../counters.js'
import { DISASTERS } from '../faults.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ask, isHostPresent } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

const AGAIN_MS = 400
const LOOK_MS = 300

/** `asks`: the newcomer asks for the place. `waits`: the place is kept for it. */
type Way = 'remove' | 'asks' | 'waits'

export class DeadNodeScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #scheduler: ScenarioScheduler
  #newcomer: SimHost | undefined

  constructor(world: World, prng: Prng, counters: Counters) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'undertaker')
  }

  start(): void {
    const { death, faults, spanMs } = this.#world.config
    if (!death) return
    // Its disk has its other disasters first.
    const afterMs = DISASTERS.some((fault) => faults.has(fault)) ? spanMs / 2 : 0
    this.#scheduler.later(afterMs + this.#world.sometime(this.#prng) * (1 - afterMs / spanMs), () => {
      if (!this.#world.leaving.has(this.#world.lossyHost)) this.strike()
    })
  }

  strike(): void {
    const { hosts, lossyHost, config } = this.#world
    if (!hosts.includes(lossyHost)) return
    if (config.mistaken) this.#misjudge()
    else this.#die()
  }

  /** Revives a host that was not removed yet, and starts a replacement for which a place may be reserved. */
  stop(): void {
    this.#scheduler.stop()
    if (this.#world.awaitedHost !== undefined) this.#letIn()
    this.#world.deadHosts.over()
    this.#world.places.clear()
  }

  #die(): void {
    const world = this.#world
    const host = world.lossyHost
    const isPowerCut = this.#prng.chance(0.5)
    host.crash(isPowerCut)
    // In this durability mode a power cut may rightly lose acknowledged writes.
    if (isPowerCut && world.config.durability === 'os') host.lostSomethingAtMs = world.timeline.nowMs
    world.onDataLost(host)
    world.deadHosts.dies(host)
    this.#counters.count('machine dead for ever')
    this.#scheduler.tell(`${host.name} dies for ever`)
    this.#scheduler.later(this.#prng.between(300, 4_000), () => this.#removeMember(host))
  }

  #misjudge(): void {
    const world = this.#world
    const host = world.lossyHost
    const company = world.hosts.filter((other) => other !== host && this.#prng.chance(0.25))
    const apart = [host, ...company.slice(0, world.hosts.length - 2)]
    world.deadHosts.takenForDead(host)
    this.#counters.count('live machine taken for dead')
    this.#scheduler.tell(`${apart.map(({ name }) => name)} are cut off, and ${host.name} is taken for dead`)
    world.cutOff(apart, true)
    this.#scheduler.later(this.#prng.between(1_000, 9_000), () => world.cutOff(apart, false))
    this.#scheduler.later(this.#prng.between(300, 2_000), () => this.#removeMember(host))
  }

  #removeMember(host: SimHost): void {
    const world = this.#world
    const staying = world.hosts.filter(
      (one) => one !== host && world.isMainProcess(one) && !world.leaving.has(one),
    )
    this.#newcomer = world.reserve.at(-1)
    const ways: Way[] = [
      ...(staying.length >= world.n ? (['remove'] as const) : []),
      ...(this.#newcomer === undefined ? [] : (['asks', 'waits'] as const)),
    ]
    if (ways.length === 0) return this.stop()
    const way = this.#prng.pick(ways)
    this.#counters.count(`change ${way === 'remove' ? way : 'replace'}`)
    if (way === 'asks') this.#letIn(host.name)
    else this.#record(host, way)
    this.#look(host)
  }

  #letIn(place?: string): void {
    const [world, newcomer] = [this.#world, this.#newcomer!]
    const how = place === undefined ? '' : ` in the place of ${place}`
    this.#scheduler.tell(`${newcomer.name} is to join${how}`)
    world.awaitedHost = undefined
    world.enlist(newcomer)
    if (place !== undefined) world.places.set(newcomer, place)
    world.start(newcomer)
  }

  /** Asked of any node, until one has recorded it. The operator forces what was refused for want of a majority. */
  #record(host: SimHost, way: 'remove' | 'waits', force = false): void {
    const world = this.#world
    if (!world.deadHosts.isBeingRemoved(host)) return
    const again = (forced = force): void =>
      this.#scheduler.later(AGAIN_MS, () => this.#record(host, way, forced))
    const asked = this.#prng.pick(world.hosts)
    if (asked.node === undefined || asked.state !== 'up' || asked.isStopped) return again()
    const members = asked.node.cluster().members.filter(isHostPresent)
    // A joining node may not be a member yet, and enough must remain for N.
    if (way === 'remove' && members.length <= world.n) return again()
    if (way === 'waits') this.#awaitNewcomer(host)
    const member = host.name
    const change: Omit<ChangeRequest, 'deadlineMs'> =
      way === 'remove' ? { kind: 'remove', member } : { kind: 'replace', member, by: this.#newcomer!.name }
    ask(world, asked, { ...change, force }, (isRecorded, code) => {
      if (!isRecorded) again(force || code === 'QUORUM_UNMET')
      else if (world.awaitedHost !== undefined)
        this.#scheduler.later(this.#prng.between(1, 3_000), () => this.#letIn())
    })
  }

  /** A reserved place keeps its zone, so a newcomer of another site counts for one in which it does not stand. */
  #awaitNewcomer({ name }: SimHost): void {
    const world = this.#world
    const { sites } = world.config
    world.awaitedHost = this.#newcomer
    world.hasOtherZones ||= siteOf(name, sites) !== siteOf(this.#newcomer!.name, sites)
  }

  #look(host: SimHost): void {
    if (!this.#isOver(host)) return this.#scheduler.later(LOOK_MS, () => this.#look(host))
    this.#scheduler.tell(`${host.name} is buried`)
    this.#world.markRemoved(host)
    if (this.#prng.chance(0.6))
      this.#scheduler.later(this.#prng.between(100, 6_000), () => this.#powerOnAgain(host))
  }

  /** Some node says that it has gone; where it lives, it must have heard that itself. */
  #isOver(host: SimHost): boolean {
    const { hosts, config } = this.#world
    if (config.mistaken) return !hosts.includes(host)
    const isGone = ({ node }: SimHost) =>
      node?.cluster().members.some(({ name, status }) => name === host.name && status === 'removed') === true
    return hosts.some((one) => one !== host && one.state === 'up' && isGone(one))
  }

  #powerOnAgain(host: SimHost): void {
    this.#scheduler.tell(`somebody switches ${host.name} on again`)
    this.#counters.count('removed machine returns')
    this.#world.deadHosts.revived(host)
    this.#world.hosts.push(host)
    this.#world.start(host)
  }
}
