/** A11: checks resource bounds, during the run and when the cluster is idle. */
import { limits } from '../../../../src/common/limits.js'
import type { MetricName } from '../../../../src/node/1-base/metrics.js'
import type { World } from '../world.js'
import { checkDistinctHosts } from './distinct-hosts-check.js'
import type { RowBook } from './row-book.js'
import type { Violations } from './violation.js'

/** Events between two runs of the costlier checks. */
const LOOK_EVERY = 512
/** How often nodes are asked for their own counts, in events. */
const ASK_EVERY = 4_096
/** Timers of one node: a few for itself, and a few for each request and peer. */
const MAX_TIMERS = 2_000
const MAX_IDLE_TIMERS = 64
/** A client's write is refused beyond the cap; merges of replicas may pass it, but not by much more than there are nodes. */
const SIBLING_SLACK = 128

/** Far more than the hosts of a seed can have been. Beyond it, members add and remove each other in a loop. */
const MAX_MEMBERS_EVER = 100

export class BoundsCheck {
  readonly #world: World
  readonly #book: RowBook
  readonly #violations: Violations
  #events = 0

  constructor(world: World, book: RowBook, violations: Violations) {
    this.#world = world
    this.#book = book
    this.#violations = violations
  }

  afterEvent(): void {
    this.#events += 1
    if (this.#events % LOOK_EVERY !== 0) return
    if (this.#events % ASK_EVERY === 0) this.#ask()
    if (this.#book.mostSiblings > limits.siblings + SIBLING_SLACK)
      this.#violations.add('A11', `an object has ${this.#book.mostSiblings} siblings`)
    for (const host of this.#world.hosts) this.#timers(host.name, host.process?.timers ?? 0, MAX_TIMERS)
  }

  /** Checks how much nodes hold for clients and peers. hint-check.ts bounds their hints. */
  #ask(): void {
    const { cores } = this.#world.config
    if (cores > 0) checkDistinctHosts(this.#world.hosts, this.#violations)
    for (const { name, node } of this.#world.hosts) {
      const counts = node?.measurements()
      const within = (what: MetricName, most: number): void => {
        const count = counts?.get(what) ?? 0
        if (count > most) this.#violations.add('A11', `${name} has ${what} ${count}, and may have ${most}`)
      }
      const members = node?.cluster().members.length ?? 0
      if (members > MAX_MEMBERS_EVER)
        this.#violations.add('A11', `${name} knows ${members} members, past and present`)
      within('replica_operations', limits.replicaOperations)
      within('requests_in_flight', limits.requestsInFlight + limits.requestsAnswered)
      within('rows_to_recover', 100_000)
      within('tombstones', limits.tombstones)
    }
  }

  /** After everything was answered and all is calm, nothing is left over. */
  atRest(): void {
    for (const host of this.#world.hosts) {
      this.#timers(host.name, host.process?.timers ?? 0, MAX_IDLE_TIMERS)
    }
  }

  #timers(name: string, timers: number, most: number): void {
    if (timers > most) this.#violations.add('A11', `${name} keeps ${timers} timers`)
  }
}
