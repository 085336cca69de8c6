/**
 * Sends the object of a quorum write (write.ts) to other nodes. The write says who must get it; this says how:
 *
 * - A *spare* owner is one that the quorum is not expected to need. It is sent to last, and may delay its commit.
 * - With `local`, owners of another zone get the write through one of them (relays.ts).
 * - A node with another ring is *stale*. It is sent the write again once the two rings agree.
 */
import type { HintedWrite, ReplicaWrite } from '../../wire/messages.js'
import { type Effect, holdersOf, NO_NODES, type Placement } from '../effects.js'
import type { QuorumTally } from './quorum.js'
import { Relays } from './relays.js'
import type { CoordinatedWrite, WritePlan } from './write-plan.js'

type Effects = Effect<unknown>[]

export class WriteSender {
  /** The merged object. Nothing may be sent before it is set. */
  object: Uint8Array | undefined
  /** The present placement. Every message names its ring. */
  placement: Placement
  readonly #write: CoordinatedWrite
  readonly #plan: WritePlan
  #hasSent = false
  #relays: Relays | undefined
  #stale: readonly string[] = NO_NODES

  constructor(write: CoordinatedWrite, plan: WritePlan) {
    this.#write = write
    this.#plan = plan
    this.placement = plan.placement
  }

  toOwner(to: string, durable: boolean, nowMs: number, out: Effects): void {
    const { id } = this.#plan
    const message: ReplicaWrite = {
      type: 'replicaWrite',
      id,
      durable,
      spare: !durable && this.#spare.includes(to),
      leftMs: this.#leftMs(nowMs),
      ring: this.placement.ring,
      rowKey: this.#write.rowKey,
      object: this.object!,
    }
    const onward = this.#relays?.onwardOf(to) ?? 0
    const ballot = this.#plan.ballot?.dot.counter
    const sent =
      ballot !== undefined ? { ...message, ballot } : onward === 0 ? message : { ...message, onward }
    out.push({ kind: 'send', conversation: id, to, message: sent })
  }

  /** Asks `to` to keep a hint for the owner `target`. */
  toFallback(to: string, target: string, nowMs: number, out: Effects): void {
    const { id } = this.#plan
    const message: HintedWrite = {
      type: 'hintedWrite',
      id,
      leftMs: this.#leftMs(nowMs),
      ring: this.placement.ring,
      target,
      rowKey: this.#write.rowKey,
      object: this.object!,
    }
    out.push({ kind: 'send', conversation: id, to, message })
  }

  #leftMs(nowMs: number): number {
    return Math.max(0, Math.ceil(this.#write.deadlineMs - nowMs))
  }

  // Spare owners

  get hasSpareOwners(): boolean {
    return this.#spare.length > 0
  }

  /** The owners in the order of sending: the spare ones last. */
  get owners(): readonly string[] {
    const spare = this.#spare
    const owners = holdersOf(this.placement)
    return spare.length === 0 ? owners : owners.toSorted((a, b) => +spare.includes(a) - +spare.includes(b))
  }

  get #spare(): readonly string[] {
    return this.#plan.spared?.owners ?? NO_NODES
  }

  // Relays

  /** When `checkRelays` is due. */
  get lateMs(): number {
    return this.#relays?.lateMs ?? Number.POSITIVE_INFINITY
  }

  /** Returns the owners that a relay will serve. Only the first sending uses relays, and only for owners that do not vote. */
  chooseRelays(tally: QuorumTally, nowMs: number): readonly string[] {
    const canRelay = this.#hasSent ? undefined : this.#plan.canRelay
    this.#hasSent = true
    this.#relays = undefined
    if (canRelay === undefined) return NO_NODES
    const isAble = (owner: string) => !tally.voters.includes(owner) && tally.isOpen(owner) && canRelay(owner)
    const { placement } = this
    this.#relays = new Relays(placement, placement.owners.filter(isAble), nowMs, this.#write.deadlineMs)
    return this.#relays.behind
  }

  /** If a relay has failed or is late, sends directly to the owners behind relays that have not answered. */
  checkRelays(tally: QuorumTally, nowMs: number, out: Effects): void {
    const relays = this.#relays
    if (relays === undefined) return
    const hasFailed = (owner: string) => tally.hasFailed(owner) && relays.isRelay(owner)
    if (nowMs < relays.lateMs && !this.placement.owners.some(hasFailed)) return
    this.#relays = undefined
    for (const owner of relays.behind) if (tally.isOpen(owner)) this.toOwner(owner, false, nowMs, out)
  }

  // Stale nodes

  noteStale(node: string): void {
    if (!this.#stale.includes(node)) this.#stale = [...this.#stale, node]
  }

  /** Returns the stale nodes and forgets them. */
  takeStale(): readonly string[] {
    const stale = this.#stale
    this.#stale = NO_NODES
    return stale
  }
}
