/**
 * Short faults that strike in the middle of a round, when a node writes a promise or accepts a state. A round takes
 * milliseconds, so the faults of the nemesis seldom meet one.
 */
import type { ForwardAtomic } from '../../../src/wire/atomic.js'
import { isOfTransactions } from './check/transaction-check.js'
import type { SimHost } from './host.js'
import { filterMessages } from './message-filter.js'
import type { Prng } from './prng.js'
import type { World } from './world.js'

const LENGTHS_MS = [5, 20, 20, 100, 400, 1_500]
const LATE_STEPS = 0.3
/** Long enough for a sync and its answer, at times. */
const AFTER_MS = 1.5

type Way = readonly [from: SimHost, to: SimHost]

export class RoundFaults {
  readonly #world: World
  readonly #prng: Prng
  /** Whether the requests of a phase get into trouble, by coordinator, round and step. */
  readonly #phases = new Map<string, boolean>()
  #isOn = false

  constructor(world: World, prng: Prng) {
    this.#world = world
    this.#prng = prng
  }

  start(): void {
    const { config, fabric } = this.#world
    this.#isOn = true
    if (config.troubledPhases > 0 || config.lateSteps.length > 0)
      filterMessages(fabric, (message, from, _, send) =>
        message.type === 'forwardAtomic'
          ? this.#delays(message, send)
          : message.type === 'atomicAsk' && this.#takes(`${from} ${message.id} ${message.step}`, send),
      )
  }

  stop(): void {
    this.#isOn = false
    filterMessages(this.#world.fabric, undefined)
  }

  /** Called when the host writes the row of an atomic key. */
  written(host: SimHost): void {
    if (!this.#isOn || !this.#prng.chance(this.#world.config.roundFaults)) return
    const fault = this.#prng.pick(this.#faultsOf(host))
    this.#later(this.#prng.pick([0, this.#prng.exponential(AFTER_MS)]), () => {
      if (this.#isOn && host.state === 'up') fault()
    })
  }

  /** As on a slow link. It leaves a transaction between two steps for long, at times beyond the patience of others. */
  #delays({ rowKey, operation }: ForwardAtomic, send: () => void): boolean {
    const isStep = this.#world.config.lateSteps.includes(operation.kind)
    if (
      !isStep ||
      !isOfTransactions(Buffer.from(rowKey).toString('latin1')) ||
      !this.#prng.chance(LATE_STEPS)
    )
      return false
    this.#later(this.#prng.pick(LENGTHS_MS), send)
    return true
  }

  /** Most requests of a troubled phase are lost. Without tombstone GC, which needs them in order, some come late. */
  #takes(phase: string, send: () => void): boolean {
    const { troubledPhases, gcEveryMs } = this.#world.config
    const isTroubled = this.#phases.get(phase) ?? this.#prng.chance(troubledPhases)
    this.#phases.set(phase, isTroubled)
    if (!isTroubled || this.#prng.chance(0.3)) return false
    if (gcEveryMs === 0 && this.#prng.chance(0.8)) this.#later(this.#prng.pick(LENGTHS_MS), send)
    return true
  }

  /** Processes and disks fail only in ways that the seed has. */
  #faultsOf(host: SimHost): (() => void)[] {
    const { config, hosts, lossyHost, deadHosts } = this.#world
    const others = hosts.filter((other) => other !== host)
    const from = others.map((other): Way => [host, other])
    const to = others.map((other): Way => [other, host])
    const some = this.#prng.shuffled(hosts.flatMap((one) => hosts.map((other): Way => [one, other])))
    const mayLose = config.faults.has('wipe') && host === lossyHost && !deadHosts.hasDied(host)
    return [
      () => this.#hold(from),
      () => this.#hold(to),
      () => this.#hold(some.slice(0, hosts.length)),
      () => this.#hold(some.slice(0, 2 * hosts.length)),
      () => this.#stallDisk(this.#prng.pick(hosts)),
      ...(config.faults.has('kill') ? [() => this.#crash(host, 'is killed')] : []),
      ...(config.faults.has('power-cut') ? [() => this.#crash(host, 'loses power')] : []),
      ...(config.faults.has('blackout') ? [() => this.#blackout()] : []),
      ...(mayLose ? [() => this.#crash(host, 'loses its database')] : []),
    ]
  }

  /** Frames on these ways wait, and are lost if the connection is reset meanwhile. */
  #hold(ways: readonly Way[]): void {
    const { fabric } = this.#world
    const links = ways.filter(([from, to]) => from !== to)
    for (const [from, to] of links) {
      const ends = [from.identity.peerAddress, to.identity.peerAddress] as const
      if (fabric.link(...ends).cut) continue
      const lengthMs = this.#prng.pick(LENGTHS_MS)
      const isLost = this.#prng.chance(0.2)
      this.#tell(`frames from ${from.name} to ${to.name} ${isLost ? 'are lost' : 'wait'} for ${lengthMs} ms`)
      fabric.setCut(...ends, true)
      this.#later(lengthMs, () => {
        if (isLost) fabric.reset(...ends, 'connection reset')
        fabric.setCut(...ends, false)
      })
    }
  }

  #stallDisk({ name, disk }: SimHost): void {
    const slowMs = this.#prng.pick(LENGTHS_MS)
    this.#tell(`${name}'s disk stalls for ${slowMs} ms`)
    disk.slowMs = slowMs
    this.#later(this.#prng.pick([5, 20]), () => {
      disk.slowMs = 0
    })
  }

  #blackout(): void {
    for (const host of this.#world.up()) this.#crash(host, 'loses power')
  }

  #crash(host: SimHost, how: 'is killed' | 'loses power' | 'loses its database'): void {
    this.#tell(`${host.name} ${how} in a round`)
    host.crash(how === 'loses power')
    if (how === 'loses its database') {
      host.disk.loseDatabase()
      host.lostSomethingAtMs = this.#world.timeline.nowMs
    }
    this.#world.startLater(host, this.#prng.pick([1, 10, 300]))
  }

  #later(delayMs: number, run: () => void): void {
    this.#world.timeline.after(delayMs, 'round fault', run)
  }

  #tell(line: string): void {
    this.#world.timeline.trace.act(this.#world.timeline.nowMs, line)
  }
}
