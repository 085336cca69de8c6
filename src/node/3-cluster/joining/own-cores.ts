/**
 * Keeps this member's number of processes as configured. It records the number and reserves a place for each
 * extra process, which then joins under that name.
 *
 * A name has one directory, and so one process at a time. While a process leaves, no place is reserved under its name:
 * it would wait to hand its partitions to a process that can start only after it has exited.
 */

import { coreName, coreNumber } from '../../../common/core-names.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { placeholderFacts } from '../../../protocol/membership/replacement.js'
import {
  type ClusterState,
  departed,
  type MemberFacts,
  nextChange,
  presentMembers,
  withChange,
  withFacts,
} from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { StartupMembers } from './startup-members.js'

interface OwnCoresDeps {
  /** The number of processes. Undefined keeps the present number. */
  readonly wanted: number | undefined
  /** Called with the names of all extra processes whenever they change. */
  onChanged(names: readonly string[]): void
  readonly membership: Membership
  readonly startupMembers: Pick<StartupMembers, 'isTooSmall'>
  readonly clock: Pick<Clock, 'wallMs'>
  readonly log: Pick<Log, 'info' | 'warn'>
  newId(): string
  offer(state: ClusterState): void
}

export class OwnCores {
  readonly #deps: OwnCoresDeps
  #lookedAt: ClusterState | undefined
  #names: readonly string[] = []
  /** How many processes can run before one would need the name of a process that leaves. */
  #mostNow = Number.POSITIVE_INFINITY

  constructor(deps: OwnCoresDeps) {
    this.#deps = deps
  }

  tick(): void {
    this.#lookAtState()
    const { wanted, membership, startupMembers } = this.#deps
    if (wanted === undefined || !membership.confirmed || membership.isAdopting) return
    const [further, possible] = [this.#further, Math.min(wanted, this.#mostNow)]
    if (further === undefined || further.length + 1 === possible) return
    // A new process does not know the founders, and would take writes without them. Their joins would wait for it too.
    if (further.length + 1 < possible && startupMembers.isTooSmall) return
    this.#record(further, possible)
  }

  /** True if the ring is about to give partitions to processes that do not run yet. */
  get isAboutToAdd(): boolean {
    const { wanted = 1, membership } = this.#deps
    // Without another member's confirmation nothing is added, and that member may stay away for long.
    if (wanted === 1 || (!membership.confirmed && membership.ring.hosts > 1)) return false
    const further = this.#further
    return further !== undefined && further.length + 1 < Math.min(wanted, this.#mostNow)
  }

  /** The extra processes in the ring. Undefined if this member is not in it, or leaves. */
  get #further(): readonly string[] | undefined {
    const { self, state, ring } = this.#deps.membership
    const { hosts, cores } = ring.table
    return hosts.includes(self) && !departed(state).has(self) ? cores.of(self).slice(1) : undefined
  }

  /** The reported names include processes that are leaving and still have partitions to transfer. */
  #lookAtState(): void {
    const { membership, onChanged } = this.#deps
    const { state, self } = membership
    if (state === this.#lookedAt) return
    this.#lookedAt = state
    const cores = presentMembers(state).filter(({ id }) => id !== self && hostOf(state, id) === self)
    const away = departed(state)
    this.#mostNow = Math.min(...cores.flatMap(({ id, name }) => (away.has(id) ? coreNumber(name) - 1 : [])))
    const names = [...new Set(cores.map(({ name }) => name))].sort()
    if (names.join() === this.#names.join()) return
    this.#names = names
    onChanged(names)
  }

  #record(before: readonly string[], wanted: number): void {
    const { membership, clock, log, newId, offer } = this.#deps
    const { self, state, own } = membership
    const kept = before.slice(0, wanted - 1)
    const added: MemberFacts[] = []
    while (kept.length + added.length < wanted - 1)
      added.push(placeholderFacts(newId(), coreName(own.name, kept.length + added.length + 2)))
    const cores = [...kept, ...added.map(({ id }) => id)]
    log.info('cores-changed', { before: before.length + 1, now: wanted })
    const act = { kind: 'cores', member: self, weight: 1, zone: '', cores } as const
    const changed = withChange(state, nextChange(state, self, act, clock.wallMs()))
    offer(added.reduce(withFacts, changed))
  }
}
