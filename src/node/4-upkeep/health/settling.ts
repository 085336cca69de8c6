/**
 * Tells whether this member is settled: it is ready and holds all rows that it should, so that another one may go.
 *
 * Gossip is not used, because it still lists a member as complete just after that has come back empty. Each process
 * checks itself, and trusts only what a peer has reported on their present connection.
 *
 * Kubernetes takes a node that is not settled away from clients, so no common event may fail all its probes at once.
 * That is why hints count only after a start, and why few of the members that take over from a removed one tell it so.
 * Members also tell each other what they lack, so that all stay in service if they lack the same, or else the best one.
 */

import { hostName } from '../../../common/core-names.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import {
  factsOf,
  isArrival,
  type MemberFacts,
  presentMembers,
  removed,
} from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { SettlingReport } from '../../../wire/standing.js'
import { PeerReports } from '../../1-base/peer-reports.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** A disruption budget lets no pod go while one is not ready, except that pod itself. With two it lets none go. */
export const MOST_NOT_READY = 2

/** What keeps a process from being settled, the mildest first. With all but the last, it serves. */
const LACKS = ['nothing', 'takeover', 'hints', 'damage', 'unsynced', 'rows', 'service'] as const
type Lack = (typeof LACKS)[number]
type Reason = readonly [lack: Lack, text: string]

const rankOf = (reasons: readonly Reason[]) => Math.max(0, ...reasons.map(([lack]) => LACKS.indexOf(lack)))
const textsOf = (reasons: readonly Reason[]) => reasons.map(([, text]) => text)

export interface SettlingDeps {
  readonly membership: Pick<Membership, 'self' | 'own' | 'confirmed' | 'state' | 'ring'>
  readonly peers: Pick<Peers, 'ids' | 'isUp' | 'isStranger'>
  /** Why this process is not ready, or is about to stop. */
  unready(): readonly string[]
  /** What is damaged on its disk, and can be fetched from other owners. */
  damage(): readonly string[]
  /** False while its disk is full. */
  takesRows(): boolean
  /** True if it is refilled after a crash, and has all that it had synced. */
  hasOnlyCrashed(): boolean
  hasHintsFor(peer: string): boolean
  send(to: string, message: SettlingReport): void
}

export class Settling implements Service {
  readonly handlers: MessageHandlers = { standing: (from, message) => this.peerReports.hear(from, message) }
  readonly peerReports = new PeerReports<SettlingReport>(
    (to, report) => this.#deps.send(to, report),
    (told, { hasHints, reason }) => told.hasHints === hasHints && told.reason === reason,
  )
  readonly #deps: SettlingDeps
  /** The other processes of this member. */
  #siblings: readonly MemberFacts[] = []
  #partitionsAwaited = 0
  /** By member: how many partitions of removed members are on their way to it. */
  #takers: ReadonlyMap<string, number> = new Map()
  /** The hints that waited for this process at its start have arrived. */
  #hasCaughtUp = false

  constructor(deps: SettlingDeps) {
    this.#deps = deps
    this.adopted()
  }

  /** Why this member is not settled; empty if it is. */
  get reasons(): string[] {
    return textsOf([...this.#ownReasons(), ...this.#ofSiblings(), ...this.#takeover()])
  }

  /** As `reasons`, for a probe that also decides who gets clients. */
  get reasonsForReadiness(): string[] {
    const { membership, peers } = this.#deps
    const reasons = [...this.#ownForReadiness(), ...this.#ofSiblings()].filter(([lack]) => lack !== 'nothing')
    if (reasons.length === 0) return []
    const [rank, host] = [rankOf(reasons), hostOf(membership.state, membership.self)]
    const ranks = new Map<string, number>()
    for (const { id } of presentMembers(membership.state)) {
      const member = hostOf(membership.state, id)
      const said = peers.isUp(id)
        ? parsed(this.peerReports.heard.get(id)?.reason ?? '')
        : (['service', ''] as const)
      if (member !== host) ranks.set(member, Math.max(rankOf([said]), ranks.get(member) ?? 0))
    }
    // An evicted pod may come back without its rows. If all such pods passed, a drain would empty one after the other.
    const isShared = LACKS[rank] !== 'rows' && [...ranks.values()].every((its) => its === rank)
    const isBest = [...ranks].every(([member, its]) => its > rank || (its === rank && member > host))
    return LACKS[rank] !== 'service' && ranks.size > 0 && (isShared || isBest) ? [] : textsOf(reasons)
  }

  /** A removal leaves most members in service. */
  #ownForReadiness(): Reason[] {
    const { membership, peers } = this.#deps
    const { state, self, ring } = membership
    const host = hostOf(state, self)
    if (!this.#takers.has(host)) return this.#ownReasons()
    const sound = ring.table.hosts.filter(
      (id) => (id === host || peers.isUp(id)) && factsOf(state, id)?.incomplete !== true,
    )
    const telling = sound.filter((id) => this.#takers.has(id)).sort()
    const tells = telling.slice(0, Math.min(MOST_NOT_READY, sound.length - 1)).includes(host)
    return [...this.#ownReasons(), ...(tells ? this.#takeover() : [])]
  }

  #takeover(): Reason[] {
    const { state, self } = this.#deps.membership
    const partitions = this.#takers.get(hostOf(state, self))
    const text = `it takes over from a removed member, and ${partitions} of those partitions have not arrived`
    return partitions === undefined ? [] : [['takeover', text]]
  }

  #ofSiblings(): Reason[] {
    return this.#siblings.flatMap(({ id, name }): Reason[] => {
      const reason = this.#deps.peers.isUp(id) ? this.peerReports.heard.get(id)?.reason : undefined
      if (reason === undefined) return [['service', `its process ${name} does not answer`]]
      const [lack, text] = parsed(reason)
      return text === '' ? [] : [[lack, `in its process ${name}, ${text}`]]
    })
  }

  adopted(): void {
    const { state, self } = this.#deps.membership
    const host = hostOf(state, self)
    this.#siblings = presentMembers(state).filter(({ id }) => id !== self && hostOf(state, id) === host)
    this.#partitionsAwaited = awaitedByJoin(this.#deps.membership)
    this.#takers = takersOf(this.#deps.membership)
  }

  peerUp(peer: string): void {
    this.#tell([peer])
  }

  tick(): void {
    this.#tell(this.#deps.peers.ids)
  }

  #tell(peers: readonly string[]): void {
    const { hasHintsFor } = this.#deps
    const lack = LACKS[rankOf(this.#ownForReadiness())]
    for (const peer of peers) {
      if (this.#deps.peers.isStranger(peer)) continue
      const hasHints = this.peerReports.told.get(peer)?.hasHints !== false && hasHintsFor(peer)
      const text = this.#siblings.some(({ id }) => id === peer) ? (this.#ownReasons()[0]?.[1] ?? '') : ''
      const reason = lack === 'nothing' && text === '' ? '' : `${lack}:${text}`
      this.peerReports.tell(peer, { type: 'standing', id: 0, hasHints, reason })
    }
  }

  #ownReasons(): Reason[] {
    const { membership, unready, damage, takesRows, hasOnlyCrashed } = this.#deps
    const { own, state, self, confirmed } = membership
    const reasons = unready().map((text): Reason => ['service', text])
    if (reasons.length === 0 && !confirmed)
      reasons.push(['service', 'no other member has confirmed its data directory yet'])
    // Only a node that is ready has tried to reach all members. A full one gets no hints, and is judged by its disk.
    if (reasons.length === 0)
      for (const text of this.#catchUp()) reasons.push([takesRows() ? 'hints' : 'nothing', text])
    // The end of a refill counts once it is on the disk.
    if (own.incomplete || factsOf(state, self)?.incomplete === true)
      reasons.push([hasOnlyCrashed() ? 'unsynced' : 'rows', 'it lost rows and is being refilled'])
    if (this.#partitionsAwaited > 0)
      reasons.push([
        'rows',
        `it is joining, and ${this.#partitionsAwaited} of its partitions have not arrived`,
      ])
    return [...reasons, ...damage().map((text): Reason => ['damage', text])]
  }

  /**
   * A write that this node missed may be on one other owner and in one hint, and those two may be the next to lose
   * their disks. Members that cannot be reached are not waited for.
   */
  #catchUp(): string[] {
    if (this.#hasCaughtUp) return []
    const { peers, membership } = this.#deps
    const holders = peers.ids.filter((id) => this.peerReports.heard.get(id)?.hasHints !== false)
    this.#hasCaughtUp = holders.length === 0
    const names = new Set(holders.map((id) => hostName(factsOf(membership.state, id)?.name ?? id)))
    return this.#hasCaughtUp
      ? []
      : [`it waits for writes that it has missed, from ${[...names].sort().join(', ')}`]
  }
}

/** Reads `SettlingReport.reason`. */
function parsed(reason: string): Reason {
  const lack = reason === '' ? 'nothing' : LACKS.find((one) => reason.startsWith(`${one}:`))
  return lack === undefined ? ['service', reason] : [lack, reason.slice(lack.length + 1)]
}

/** The partitions that are on their way to this process because it is new. */
function awaitedByJoin({ state, ring, self }: SettlingDeps['membership']): number {
  if (ring.moving.size === 0) return 0
  const last = state.changes.at(-1)!
  const isOwnMove = last.member === hostOf(state, self) && (isArrival(last) || last.kind === 'cores')
  if (!isOwnMove && ring.owners.some((owners) => owners.includes(self))) return 0
  return [...ring.moving.keys()].filter(
    (partition) => ring.table.lists[partition]!.includes(self) && !ring.owners[partition]!.includes(self),
  ).length
}

/** Until these partitions arrive they lack a copy, and the loss of another owner takes their majority. */
function takersOf({ state, ring }: SettlingDeps['membership']): Map<string, number> {
  const takers = new Map<string, number>()
  const gone = new Set(removed(state))
  if (gone.size === 0) return takers
  for (const partition of ring.moving.keys()) {
    const owners = ring.owners[partition]!
    if (!owners.some((id) => gone.has(id))) continue
    for (const id of ring.table.lists[partition]!) {
      const host = ring.table.cores.hostOf(id)
      if (!owners.includes(id)) takers.set(host, (takers.get(host) ?? 0) + 1)
    }
  }
  return takers
}
