/**
 * Counts the recent restarts of each member. A member in a crash loop is never away long enough for an alert.
 *
 * Others' restarts show in their gossiped facts: a new session is a start, and a new incarnation with it means that the
 * stop was not clean. So they are known while the member is down, and if it has lost its disk. The node's own restarts
 * are in a record on its disk, because a single node has no witness.
 */

import { limits } from '../../../common/limits.js'
import type { RestartsJson } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isAwaited, type MemberFacts } from '../../../protocol/membership/state.js'
import {
  decodeRestarts,
  encodeRestarts,
  listIn,
  RECORDS,
  type Restart,
  readRecord,
} from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import type { OpenReport, StorageGuard } from '../../1-base/storage/index.js'

interface RestartsDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly log: Pick<Log, 'warn'>
  readonly membership: Pick<Membership, 'self' | 'state'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
}

export class Restarts implements Service {
  readonly #deps: RestartsDeps
  /** By process id, oldest first. */
  readonly #restarts = new Map<string, readonly Restart[]>()
  /** By process id. */
  readonly #firstStarts = new Map<string, number>()
  #facts: readonly MemberFacts[]

  constructor(deps: RestartsDeps) {
    this.#deps = deps
    this.#facts = deps.membership.state.facts
  }

  /** Adds this start to the node's record. A failed write is not repeated: the peers count too. */
  recordStart({ fresh, clean }: Pick<OpenReport, 'fresh' | 'clean'>): void {
    if (fresh) return
    const { guard, log, membership } = this.#deps
    if (!clean) log.warn('unclean-start')
    readRecord(guard, RECORDS.restarts, (record) => {
      this.#restarts.set(membership.self, listIn(record, decodeRestarts))
      const value = encodeRestarts(this.#add(membership.self, !clean))
      guard.write([{ type: 'system', name: RECORDS.restarts, value }], () => {})
    })
  }

  adopted(): void {
    const { self, state } = this.#deps.membership
    const known = this.#facts
    this.#facts = state.facts
    const changed = state.facts.filter((facts, index) => facts !== known[index] && facts.id !== self)
    if (changed.length === 0) return
    const byId = new Map(known.map((facts) => [facts.id, facts]))
    for (const { id, boot, session, incarnation } of changed) {
      const before = byId.get(id)
      if (before === undefined || boot <= before.boot) continue
      if (isAwaited(before)) this.#firstStarts.set(id, this.#deps.clock.wallMs())
      else if (session !== before.session) this.#add(id, incarnation !== before.incarnation)
    }
  }

  /** When this node heard that a process has taken the place that was reserved for it. */
  firstStartMs(id: string): number | undefined {
    return this.#firstStarts.get(id)
  }

  #add(id: string, crashed: boolean): readonly Restart[] {
    const restart = { atMs: Math.max(0, Math.floor(this.#deps.clock.wallMs())), crashed }
    const restarts = [...this.#recentOf(id), restart].slice(-limits.restartsCounted)
    this.#restarts.set(id, restarts)
    return restarts
  }

  /** The clock may have been set back, so times far ahead do not count either. */
  #recentOf(id: string): readonly Restart[] {
    const wallMs = this.#deps.clock.wallMs()
    return (this.#restarts.get(id) ?? []).filter(({ atMs }) => Math.abs(wallMs - atMs) < limits.restartsMs)
  }

  /** The processes that have restarted within `limits.restartsMs`. */
  get recent(): readonly RestartsJson[] {
    return [...this.#restarts.keys()].flatMap((id) => {
      const restarts = this.#recentOf(id)
      const last = restarts.at(-1)
      if (last === undefined) return []
      return {
        id,
        starts: restarts.length,
        crashes: restarts.filter(({ crashed }) => crashed).length,
        lastSeconds: Math.max(0, Math.round((this.#deps.clock.wallMs() - last.atMs) / 1_000)),
      }
    })
  }
}
