/**
 * Several disks lose data at once or in quick turns: more than W copies can make up for. It runs in the seeds that have
 * no fault budget, on keys that rest, and check/repair-check.ts judges.
 */

import type { ClientWorld } from '../caller.js'
import { isKnownCopy, isRefilled } from '../check/copies.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import { spoilTable } from '../lost-files.js'
import type { Prng } from '../prng.js'
import { RestingKeys } from '../resting-keys.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

/** A refill of these takes more than one page. */
const PLAIN_KEYS = 80
const ATOMIC_KEYS = 16
const LOOK_MS = 50

export class DiskLossScenario {
  readonly resting: RestingKeys
  /** Keys that at some moment were only on disks that were being filled from empty, or that are no known copy. */
  readonly endangered = new Set<string>()
  readonly #deps: ClientWorld
  readonly #world: World
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  readonly #emptied = new Set<SimHost>()
  #lookedMs = Number.NEGATIVE_INFINITY
  #left = 0
  /** Undefined if the keys could not be written. */
  clusterId: string | undefined

  constructor(deps: ClientWorld, prng: Prng, runUntil: RunUntil) {
    const { world } = deps
    this.#deps = deps
    this.#world = world
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(world.timeline, 'disk losses')
    this.resting = new RestingKeys(
      world,
      runUntil,
      PLAIN_KEYS,
      world.config.atomicClients > 0 ? ATOMIC_KEYS : 0,
    )
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  /** Call before the faults. */
  prepare(): void {
    if (!this.resting.write()) return
    this.clusterId = this.#world.up()[0]?.node?.cluster().clusterId
    this.#look()
  }

  start(): void {
    const prng = this.#prng
    const { hosts, config } = this.#world
    const victims = prng.shuffled(hosts).slice(0, prng.whole(Math.min(2, hosts.length), hosts.length))
    const kinds = ['wipe', 'table', 'rows'] as const
    const [usual, gapMs] = [prng.pick(['wipe', ...kinds] as const), prng.pick([0, 0, 1_000, 5_000])]
    const rows = this.resting.keys.filter(() => prng.chance(0.3)).map((key) => this.resting.rowOf(key))
    let atMs = prng.between(0, config.spanMs / 2)
    this.#left = this.clusterId === undefined ? 0 : victims.length
    for (const host of victims.slice(0, this.#left)) {
      const kind = prng.chance(0.7) ? usual : prng.pick(kinds)
      this.#scheduler.later(atMs, () => this.#strike(host, kind, rows))
      atMs += prng.between(0, gapMs)
    }
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #strike(host: SimHost, kind: 'wipe' | 'table' | 'rows', rows: readonly string[]): void {
    const world = this.#world
    const { timeline } = world
    this.#left--
    // One disk keeps the membership, or the others would found another cluster.
    const isLast = world.hosts.every((other) => other === host || world.isNewcomer(other))
    if (host.state === 'off' || !world.hosts.includes(host) || (kind === 'wipe' && isLast)) return
    this.#deps.counters.count(`disk losses: ${kind}`)
    host.crash(false)
    host.lostSomethingAtMs = timeline.nowMs
    if (kind === 'wipe') host.disk.wipe()
    else if (kind === 'table') spoilTable(world, host, this.#prng, true)
    else for (const row of rows) if (host.disk.get(row) !== undefined) host.disk.damaged.set(row, 'flip')
    timeline.trace.act(timeline.nowMs, `${host.name} is killed, and its disk suffers: ${kind}`)
    world.startLater(host, this.#prng.pick([300, 3_000]))
  }

  /** Goes on to the end of the run, since its operator may set a directory aside late. */
  #look(): void {
    const { timeline, allHosts, deadHosts } = this.#world
    for (const host of allHosts) {
      if (this.#world.isNewcomer(host)) this.#emptied.add(host)
      else if (this.#emptied.has(host) && isRefilled(host) && host.node!.cluster().transfers === 0)
        this.#emptied.delete(host)
    }
    const sound = allHosts.filter((host) => !this.#emptied.has(host) && !deadHosts.hasDied(host))
    if (sound.length < allHosts.length || allHosts.some((host) => host.lostSomethingAtMs >= this.#lookedMs))
      for (const key of this.resting.keys)
        if (!sound.some((host) => isKnownCopy(host, this.resting.rowOf(key)))) this.endangered.add(key)
    this.#lookedMs = timeline.nowMs
    timeline.after(LOOK_MS, 'disk losses', () => this.#look())
  }
}
