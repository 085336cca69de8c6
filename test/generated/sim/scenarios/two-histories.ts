/**
 * A backup meets a cluster whose history has forked from its own:
 *
 *     updates ── snapshots ─┬─ updates ── backup
 *                           └─ some or all disks are reverted or wiped ── updates ── restore ── a partition, updates
 *
 * The restore must lose no update of either history, and bring back none that was replaced.
 */
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import type { ClientWorld } from '../caller.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import { Orders, type Request, type Way } from '../orders.js'
import type { Prng } from '../prng.js'

const WAYS: readonly Way[] = ['plain', 'document']
const FATES = ['none is lost', 'one is reverted', 'all are reverted', 'all are wiped'] as const
const PATIENCE_MS = 60_000
const TIMEOUT_MS = 5_000

/** Ends the script after a violation. */
class Stuck extends Error {}

export class TwoHistories {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #runUntil: RunUntil
  readonly #orders = new Orders((request) => this.#ask(request))
  /** Those that take requests. */
  #hosts: readonly SimHost[]
  #placed = 0

  constructor(deps: ClientWorld, prng: Prng, runUntil: RunUntil) {
    this.#deps = deps
    this.#prng = prng
    this.#runUntil = runUntil
    this.#hosts = deps.world.hosts
  }

  run(): void {
    const { world } = this.#deps
    world.leaveAlone()
    world.onEnded = (host, { join = host.seeds }) => {
      host.disk.wipe()
      world.timeline.after(100, 'start again', () => host.state === 'off' && host.start(join))
    }
    try {
      const placed = this.#restoreAfterFork()
      if (world.hosts.length >= 3) this.#updateBesideChange(placed)
    } catch (error) {
      if (!(error instanceof Stuck)) throw error
    }
  }

  /** Returns all orders. */
  #restoreAfterFork(): string[] {
    const { hosts } = this.#deps.world
    const common = this.#live(0)
    const images = new Map(hosts.map((host) => [host, host.disk.snapshot()]))
    const saved = this.#live(1)
    const backup = this.#orders.backup(WAYS)
    const fate = this.#prng.pick([...FATES, ...FATES.slice(2), ...FATES.slice(2)])
    this.#tell(`a backup is taken, and of the disks ${fate}`)
    const struck =
      fate === 'none is lost' ? [] : fate === 'one is reverted' ? [this.#prng.pick(hosts)] : hosts
    this.#restart(struck, (host) => {
      host.restore(images.get(host)!)
      if (fate === 'all are wiped') host.disk.wipe()
    })
    const later = this.#prng.chance(0.4) ? [] : this.#live(1)
    const isForked = struck.length === hosts.length && later.length > 0
    const placed = [...common, ...saved, ...later]
    for (let times = this.#prng.whole(1, 2); times > 0; times--) {
      this.#tell('the backup is restored')
      this.#orders.restore(backup, true)
      this.#deps.counters.count('restores beside updates')
      for (const way of WAYS) this.#check('a restore', way, placed, way === 'plain' && isForked ? 2 : 1)
    }
    return placed
  }

  /** A node that is cut off changes the document, and so keeps a version that names the ballots of before. */
  #updateBesideChange(placed: readonly string[]): void {
    const { world } = this.#deps
    const [apart, ...others] = this.#prng.shuffled(world.hosts) as [SimHost, ...SimHost[]]
    this.#tell(`${apart.name} is cut off, and changes the document`)
    world.cutOff([apart], true)
    this.#wait(TIMEOUT_MS)
    this.#hosts = [apart]
    this.#orders.change('document', { set: { note: true } }, 1)
    this.#hosts = others
    const last = this.#place()
    this.#orders.update('document', (from) => ({ ...from, [last]: 'paid' }))
    world.cutOff([apart], false)
    this.#wait(3 * TIMEOUT_MS)
    this.#check('the partition', 'document', [...placed, 'note', last], 1)
    this.#check('the partition', 'plain', [...placed, last], 1)
  }

  /** A few orders. Restarts between them raise the ballots. */
  #live(least: number): string[] {
    const orders = Array.from({ length: this.#prng.whole(least, 3) }, () => {
      if (this.#prng.chance(0.3)) this.#restart(this.#deps.world.hosts, () => {})
      return this.#place()
    })
    this.#wait(TIMEOUT_MS / 2)
    return orders
  }

  #place(): string {
    const order = `order ${++this.#placed}`
    this.#tell(`${order} is placed`)
    for (const way of WAYS) this.#orders.place(way, order)
    return order
  }

  #check(after: string, way: Way, orders: readonly string[], siblings: number): void {
    const values = this.#orders.shown(way)
    const lost = orders.filter((order) => !values.some((value) => value[order]))
    const key = `after ${after} the key "${way}"`
    if (lost.length > 0) this.#fail(`${key} has lost ${lost.join(', ')}`)
    if (values.length !== siblings) this.#fail(`${key} has ${values.length} siblings`)
    if (!values.some(({ last }) => last === orders.at(-1))) this.#fail(`${key} hides its latest update`)
  }

  #restart(hosts: readonly SimHost[], meanwhile: (host: SimHost) => void): void {
    const { world } = this.#deps
    for (const host of hosts) host.crash(false)
    for (const host of hosts) {
      meanwhile(host)
      host.start(world.hosts.map(({ identity }) => identity.peerAddress))
    }
    // A node learns of its revert only from the others.
    this.#wait(TIMEOUT_MS / 2)
    if (!this.#runUntil(world.timeline.nowMs + PATIENCE_MS, () => world.isWhole()))
      this.#fail(`the cluster does not return: ${world.whyNotHealthy()}`)
  }

  #ask<Outcome extends { readonly status: 'ok' }>(request: Request<Outcome>): Outcome {
    const host = this.#prng.pick(this.#hosts)
    let outcome = undefined as Outcome | Failure | undefined
    host.process!.enter('request', () =>
      request(host.node!, host.clock.monotonicMs() + TIMEOUT_MS, (answer) => {
        outcome = answer
      }),
    )
    this.#runUntil(this.#deps.world.timeline.nowMs + 2 * TIMEOUT_MS, () => outcome !== undefined)
    return outcome?.status === 'ok' ? outcome : this.#fail(`${host.name} answers ${outcome?.code}`)
  }

  #wait(ms: number): void {
    this.#runUntil(this.#deps.world.timeline.nowMs + ms, () => false)
  }

  #tell(what: string): void {
    const { timeline } = this.#deps.world
    timeline.trace.act(timeline.nowMs, what)
  }

  #fail(what: string): never {
    const { violations } = this.#deps
    if (!violations.any) violations.add('updates', what)
    throw new Stuck()
  }
}
