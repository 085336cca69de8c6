/**
 * Tells whether this member is settled: it is ready and holds all rows that it should, so that another one may go.
 *
 * Gossip is not used, because it still lists a member as complete just after that has come back empty. Each process
 * checks itself, and trusts only what a peer has reported on their present connection.
 *
 * Orchestrators take a node that is not settled away from clients, so no common event may unsettle all at once. That
 * is why members stay settled while they take over partitions of others, and why hints count only after a start.
 */
import { hostName } from '../../common/core-names.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { factsOf, isArrival, type MemberFacts, presentMembers } from '../../protocol/membership/state.js'
import { hostOf } from '../../protocol/membership/table.js'
import type { Standing } from '../../wire/standing.js'
import { WIRE_OF_STANDING } from '../../wire/versions.js'
import type { Peers } from '../membership/peers.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../service.js'

export interface SettlingDeps {
  readonly membership: Pick<Membership, 'self' | 'own' | 'confirmed' | 'state' | 'ring'>
  readonly peers: Pick<Peers, 'ids' | 'isUp' | 'isStranger'>
  /** Why this process is not ready, or is about to stop. */
  unready(): readonly string[]
  /** What is damaged on its disk. */
  damage(): { readonly tables: number; readonly rows: number }
  hasHintsFor(peer: string): boolean
  wireWith(peer: string): number
  send(to: string, message: Standing): void
}

export class Settling implements Service {
  readonly handlers: MessageHandlers = { standing: (from, message) => void this.#heard.set(from, message) }
  readonly #deps: SettlingDeps
  /** By connected peer. */
  readonly #heard = new Map<string, Standing>()
  readonly #told = new Map<string, Standing>()
  /** The other processes of this member. */
  #siblings: readonly MemberFacts[] = []
  #partitionsAwaited = 0
  /** The hints that waited for this process at its start have arrived. */
  #hasCaughtUp = false

  constructor(deps: SettlingDeps) {
    this.#deps = deps
    this.adopted()
  }

  /** Why this member is not settled; empty if it is. */
  get reasons(): string[] {
    const ofSiblings = this.#siblings.flatMap(({ id, name }) => {
      const reason = this.#deps.peers.isUp(id) ? this.#heard.get(id)?.reason : undefined
      if (reason === '') return []
      return reason === undefined
        ? `its process ${name} does not answer`
        : `in its process ${name}, ${reason}`
    })
    return [...this.#ownReasons(), ...ofSiblings]
  }

  adopted(): void {
    const { state, self } = this.#deps.membership
    const host = hostOf(state, self)
    this.#siblings = presentMembers(state).filter(({ id }) => id !== self && hostOf(state, id) === host)
    this.#partitionsAwaited = awaitedByJoin(this.#deps.membership)
  }

  peerUp(peer: string): void {
    this.#heard.delete(peer)
    this.#told.delete(peer)
    this.#tell(peer)
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#heard.delete(to)
    this.#told.delete(to)
  }

  tick(): void {
    if (!this.#hasCaughtUp) this.#ownReasons()
    for (const peer of this.#deps.peers.ids) this.#tell(peer)
  }

  #tell(peer: string): void {
    const { hasHintsFor, send } = this.#deps
    const told = this.#told.get(peer)
    const isSibling = this.#siblings.some(({ id }) => id === peer)
    if ((told?.hasHints === false && !isSibling) || !this.#speaksOfStanding(peer)) return
    const hasHints = hasHintsFor(peer)
    const reason = isSibling ? (this.#ownReasons()[0] ?? '') : ''
    if (told?.hasHints === hasHints && told.reason === reason) return
    const message = { type: 'standing', id: 0, hasHints, reason } as const
    this.#told.set(peer, message)
    send(peer, message)
  }

  #speaksOfStanding(peer: string): boolean {
    const { peers, wireWith } = this.#deps
    return !peers.isStranger(peer) && wireWith(peer) >= WIRE_OF_STANDING
  }

  #ownReasons(): string[] {
    const { membership, unready, damage } = this.#deps
    const { own, state, self, confirmed } = membership
    const reasons = [...unready()]
    if (reasons.length === 0 && !confirmed)
      reasons.push('no other member has confirmed its data directory yet')
    // Only a node that is ready has tried to reach all members.
    if (reasons.length === 0) reasons.push(...this.#catchUp())
    const { tables, rows } = damage()
    // The end of a refill counts once it is on the disk.
    if (own.incomplete || factsOf(state, self)?.incomplete === true)
      reasons.push('it lost rows and is being refilled')
    if (this.#partitionsAwaited > 0)
      reasons.push(`it is joining, and ${this.#partitionsAwaited} of its partitions have not arrived`)
    if (tables > 0) reasons.push('a table of its database is damaged, and not repaired yet')
    if (rows > 0) reasons.push(`damaged rows are being fetched from other owners (${rows})`)
    return reasons
  }

  /**
   * A write that this node missed may be on one other owner and in one hint, and those two may be the next to lose
   * their disks. Members that cannot be reached are not waited for.
   */
  #catchUp(): string[] {
    if (this.#hasCaughtUp) return []
    const { peers, membership } = this.#deps
    const holders = peers.ids.filter(
      (id) => this.#speaksOfStanding(id) && this.#heard.get(id)?.hasHints !== false,
    )
    this.#hasCaughtUp = holders.length === 0
    const names = new Set(holders.map((id) => hostName(factsOf(membership.state, id)?.name ?? id)))
    return this.#hasCaughtUp
      ? []
      : [`it waits for writes that it has missed, from ${[...names].sort().join(', ')}`]
  }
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
