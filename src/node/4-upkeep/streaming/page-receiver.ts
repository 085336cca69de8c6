/**
 * Runs this node's `PartitionCopier`: it chooses the sources, paces the requests and merges the pages. It follows the
 * plan of a refill while there is one, and otherwise fetches the partitions that move to this node. Those wait
 * while the disk has no room for moves. A refill does not: the node held these rows before.
 */

import { Copy } from '../../../formats/record-fields.js'
import { liveCount } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Input, IoEffect } from '../../../protocol/effects.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf } from '../../../protocol/membership/state.js'
import { OwnCopies } from '../../../protocol/replica/own-copies.js'
import { Arrivals } from '../../../protocol/transfer/arrivals.js'
import {
  type CopierEffect,
  type CopyPlan,
  PartitionCopier,
  type Source,
} from '../../../protocol/transfer/partition-copier.js'
import type { RangeRows } from '../../../wire/scans.js'
import { RECORDS } from '../../1-base/records.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Replica } from '../../2-local/replica/replica.js'

/** About the time to merge a page. One more lane covers this much of a round trip. */
const PAGE_MS = 12
/** A new member copies nothing until no node has joined for this long. Each further one takes part of its share. */
const MORE_JOINS_MS = 1_000

interface PageReceiverDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly governor: Governor
  readonly replica: Replica
  /** The most peers to copy from at a time: `--transfers`. */
  readonly peersAtOnce: number
  readonly room: { readonly bytes: number }
  nextId(): number
  perform(effect: IoEffect): void
}

/** What a refill adds to its plan. */
export interface RefillPlan extends CopyPlan {
  mayAsk(peer: string): boolean
  fetched(rows: RangeRows['rows']): void
  /** No lane is open. */
  idle(): void
}

export class PageReceiver implements Service {
  readonly task = 'rebuild'
  pagesStored = 0
  readonly #deps: PageReceiverDeps
  readonly #copier: PartitionCopier
  readonly #arrivals: Arrivals
  #refill: RefillPlan | undefined
  #plan: CopyPlan
  #savedArrivals = 0
  /** The number of membership changes at the last look, and when copying may begin after them. */
  #changes = 0
  #copyAtMs = 0

  /** `arrived`: the record of `Arrivals`, from before the start. */
  constructor(deps: PageReceiverDeps, arrived: Uint8Array | undefined) {
    const { membership, nextId } = deps
    const record = (arrived && OwnCopies.decode(arrived)) ?? new OwnCopies(Copy.none)
    this.#deps = deps
    this.#copier = new PartitionCopier(membership.ring, nextId)
    this.#arrivals = new Arrivals(membership.self, record, (peer) => deps.peers.isConnected(peer))
    this.#plan = this.#arrivals
    this.adopted()
  }

  get isBusy(): boolean {
    return this.#refill !== undefined || this.#arrivals.isWaiting
  }

  get isPaused(): boolean {
    return this.#refill === undefined && this.#deps.room.bytes === 0 && this.#arrivals.isWaiting
  }

  /** The peers from which a partition is still wanted. */
  get awaited(): readonly string[] {
    if (!this.isBusy) return []
    const { holders } = this.#deps.membership.ring
    return [...new Set(holders.flatMap((_, partition) => this.#plan.wantedFrom(partition)))]
  }

  /** True while a partition is still to be copied. Exchanges leave it out, since they would send its rows again. */
  isCopying(partition: number): boolean {
    return this.#plan.wantedFrom(partition).length > 0
  }

  /** Undefined ends the copying for a refill. */
  refillBy(refill: RefillPlan | undefined): void {
    if (refill === this.#refill) return
    const arrivals = this.#arrivals
    this.#refill = refill
    this.#plan =
      refill === undefined
        ? arrivals
        : {
            wantedFrom: (partition) => refill.wantedFrom(partition),
            refused: (partition, peer) => refill.refused?.(partition, peer),
            copied: (result) => {
              arrivals.copied(result)
              refill.copied(result)
            },
          }
    this.adopted()
  }

  /** Call when rows were lost here. */
  lost(): void {
    this.#copier.forget()
  }

  adopted(): void {
    const { ring, state, self } = this.#deps.membership
    const hasJoined = state.changes.length > this.#changes && state.changes.at(-1)!.kind === 'join'
    if (hasJoined && !ring.owners.some((owners) => owners.includes(self)))
      this.#copyAtMs = this.#deps.clock.monotonicMs() + MORE_JOINS_MS
    this.#changes = state.changes.length
    this.#arrivals.place(ring)
    this.#copier.follow(this.#plan, ring)
  }

  readonly idsInUse = () => this.#copier.idsInUse()

  owns(id: number): boolean {
    return this.#copier.owns(id)
  }

  step(_: number, input: Input): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (input.kind === 'unsent') this.#copier.interrupted(input.to, nowMs)
    if (input.kind !== 'answer' || input.message.type !== 'rangeRows') return
    const out: CopierEffect[] = []
    this.#copier.answered(input.from, input.message, nowMs, out)
    this.#perform(out)
  }

  away({ to }: PeerUnavailable): void {
    this.#copier.interrupted(to, this.#deps.clock.monotonicMs())
  }

  tick(nowMs: number): void {
    this.#advance(nowMs)
    this.#saveArrivals()
  }

  #advance(nowMs: number): void {
    const { governor, guard, peersAtOnce } = this.#deps
    if (this.#copier.isIdle) this.#refill?.idle()
    if (nowMs < this.#copyAtMs) return
    if (!this.isBusy || this.isPaused || guard.state !== 'open' || !governor.mayPage(nowMs)) return
    const page = governor.pageSize
    const out: CopierEffect[] = []
    this.#copier.advance({ nowMs, sources: this.#sources(), peersAtOnce, page }, out)
    this.#perform(out)
  }

  /** Complete peers come before incomplete ones, and then near peers before far ones. */
  #sources(): ReadonlyMap<string, Source> {
    const { peers, membership, governor } = this.#deps
    const up = peers.ids.filter((id) => peers.isUp(id) && this.#refill?.mayAsk(id) !== false)
    const near = new Set(peers.near(up))
    // Pages that arrive together are merged together, and clients wait behind them.
    const nearLanes = governor.yieldsToClients ? 1 : 3
    const sourceOf = (id: string): Source => ({
      rank: (factsOf(membership.state, id)?.incomplete === true ? 2 : 0) + (near.has(id) ? 0 : 1),
      lanes: nearLanes + Math.round((2 * peers.oneWayMs(id)) / PAGE_MS),
    })
    return new Map(up.map((id) => [id, sourceOf(id)]))
  }

  #perform(effects: readonly CopierEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'send') this.#deps.perform(effect)
      else this.#merge(effect.id, effect.rows)
    }
  }

  /** All rows are submitted in the turn in which they arrive, so that tombstone GC notices them. */
  #merge(id: number, rows: RangeRows['rows']): void {
    const { clock, governor, replica } = this.#deps
    let isStored = replica.refusal(() => rows.every(({ object }) => liveCount(object) === 0)) === undefined
    // Several pages may have been on their way when the room ran out.
    isStored &&= !this.isPaused
    let open = 1
    const done = (fault: unknown) => {
      isStored &&= fault === undefined
      if (--open > 0) return
      const nowMs = clock.monotonicMs()
      governor.pageEnded(nowMs, rows.length)
      if (isStored) this.pagesStored++
      this.#copier.merged(id, isStored, nowMs)
      this.#advance(nowMs)
    }
    governor.pageBegan(clock.monotonicMs())
    if (isStored) {
      this.#refill?.fetched(rows)
      open += rows.length
      for (const { rowKey, object } of rows)
        replica.submit(rowKey, {
          kind: 'merge',
          conversation: 0,
          peer: '',
          messageId: 0,
          object,
          durable: true,
          done,
        })
    }
    done(undefined)
  }

  /** Does not wait for the disk: a stale record only costs copying a partition twice. */
  #saveArrivals(): void {
    const { record } = this.#arrivals
    if (this.#savedArrivals === record.revision) return
    this.#savedArrivals = record.revision
    this.#deps.guard.write([{ type: 'system', name: RECORDS.arrived, value: record.encode() }], () => {})
  }
}
