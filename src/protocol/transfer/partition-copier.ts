/**
 * Copies whole partitions from peers, page by page. A refill and a new owner use it alike: a `CopyPlan` says which
 * partitions are wanted from whom.
 *
 * A lane copies a run of neighbouring partitions from one peer, and has one page in flight:
 *
 *     ask for a page ─► merge its rows through the key queues ─► ask for the next
 *
 * Several lanes run at once, so that the peer reads and the network carries while this node writes. The farther the
 * peer, the more lanes. A lane that is cut off leaves a bookmark, from which the same peer goes on later. If
 * that peer is much slower than another (source-speeds.ts), the other goes on from there.
 *
 * Rows travel in the order of their hashes. Writes that come meanwhile go to this node anyway, as to any holder.
 */

import { limits } from '../../common/limits.js'
import { Copy } from '../../formats/record-fields.js'
import { type Message, type RangeRows, ReplicaStatus } from '../../wire/messages.js'
import type { Ring } from '../membership/ring.js'
import { SourceSpeeds } from './source-speeds.js'

const ANSWER_MS = 10_000
const RETRY_MS = 500
/** A peer whose queue is full is ready soon. */
const OVERLOADED_MS = 100
/** A peer that answers this often with another ring is passed over. With a full disk it never adopts ours. */
const STALE_ANSWERS = 10
/** With nothing to copy, the plan is asked again after this time. */
const IDLE_MS = 200
/** A lane covers at most this share of the ring, so that there is work for all lanes. */
const RUNS = 16

/** A partition has been merged here, as one peer has it. */
export interface Copied {
  readonly partition: number
  readonly from: string
  /** How much the peer had of it. */
  readonly copy: Copy
  /** The peer was complete and could read every row. */
  readonly isSound: boolean
  /** False if the copy began under an earlier plan, when the peer may not have been an owner, or at another peer. */
  readonly isCurrent: boolean
}

export interface CopyPlan {
  /** The peers from which this partition is still wanted. It is copied from one at a time. */
  wantedFrom(partition: number): readonly string[]
  copied(result: Copied): void
  /** The peer cannot scan this partition. If the plan still wants it, the peer is asked again later. */
  refused?(partition: number, peer: string): void
}

export interface Source {
  /** The lowest is asked. */
  readonly rank: number
  /** The most lanes that this node runs, counting those of other peers, when it opens one to this peer. */
  readonly lanes: number
}

export type CopierEffect =
  | { readonly kind: 'send'; readonly conversation: number; readonly to: string; readonly message: Message }
  /** Merge these rows durably, and then call `merged`. */
  | { readonly kind: 'merge-page'; readonly id: number; readonly rows: RangeRows['rows'] }

export type CopierRing = Pick<Ring, 'digest' | 'partitions' | 'partitionOf' | 'rangeOf' | 'digestOfRun'>

/** What this node may do now. */
export interface Chance {
  readonly nowMs: number
  /** The peers that may be asked. */
  readonly sources: ReadonlyMap<string, Source>
  /** The most peers to copy from at a time. */
  readonly peersAtOnce: number
  readonly page: { readonly maxRows: number; readonly maxBytes: number }
}

/** How far a partition has been copied from one peer. */
interface Bookmark {
  readonly peer: string
  partition: number
  cursor: Uint8Array
  /** The worst that the peer has said so far of this partition. */
  copy: Copy
  isSound: boolean
  isCurrent: boolean
}

interface Lane extends Bookmark {
  /** The partition after the run. */
  readonly end: number
  /** Of the request for the page at the cursor. It is kept for a retry, so that a late answer still counts. */
  id: number
  askAtMs: number
  /** While a page is awaited: the time up to which the wait has been measured. */
  measuredMs: number | undefined
  staleAnswers: number
  merging: RangeRows | undefined
}

export class PartitionCopier {
  readonly #nextId: () => number
  #ring: CopierRing
  #plan: CopyPlan | undefined
  #lanes: Lane[] = []
  /** By partition. */
  readonly #bookmarks = new Map<number, Bookmark>()
  /** Peers that could not scan are passed over until this time, so that they hold up no other. */
  readonly #refusedUntilMs = new Map<string, number>()
  readonly #speeds = new SourceSpeeds()
  /** Where the search for the next run begins. */
  #searchFrom = 0
  #searchAtMs = 0

  constructor(ring: CopierRing, nextId: () => number) {
    this.#ring = ring
    this.#nextId = nextId
  }

  get isIdle(): boolean {
    return this.#lanes.length === 0
  }

  readonly idsInUse = () => this.#lanes.map(({ id }) => id)

  owns(id: number): boolean {
    return this.#lanes.some((lane) => lane.id === id)
  }

  /** Call when the plan or the ring has changed. Lanes that are still wanted go on. */
  follow(plan: CopyPlan, ring: CopierRing): void {
    if (ring.partitions !== this.#ring.partitions) this.forget()
    if (plan !== this.#plan)
      for (const one of [...this.#lanes, ...this.#bookmarks.values()]) one.isCurrent = false
    this.#plan = plan
    this.#ring = ring
    this.#searchAtMs = 0
    for (const lane of this.#lanes)
      if (this.#endOfRun(lane.partition, lane.peer, lane.end) < lane.end) this.#cut(lane)
    for (const [partition, { peer }] of this.#bookmarks)
      if (!this.#wants(partition, peer)) this.#bookmarks.delete(partition)
  }

  /** Call when rows were lost here: what was copied of unfinished partitions may be gone. */
  forget(): void {
    this.#lanes = []
    this.#bookmarks.clear()
    this.#searchFrom = 0
  }

  /** Asks for the pages that are due, and opens lanes. Call often, and after each `merged`. */
  advance(chance: Chance, out: CopierEffect[]): void {
    for (const lane of this.#lanes) {
      this.#measure(lane, 0, chance.nowMs)
      if (lane.merging) continue
      // A slow peer is left between two pages, or the one on its way would be sent twice.
      const isDue = chance.nowMs >= lane.askAtMs
      if (!chance.sources.has(lane.peer) || (isDue && this.#isSlow(lane, chance))) this.#cut(lane)
    }
    while (this.#openLane(chance));
    // Lanes beyond the limit wait, as when clients have come since they were opened.
    for (const [index, lane] of this.#lanes.entries())
      if (!lane.merging && chance.nowMs >= lane.askAtMs && index < chance.sources.get(lane.peer)!.lanes)
        this.#ask(lane, chance, out)
  }

  answered(from: string, page: RangeRows, nowMs: number, out: CopierEffect[]): void {
    const lane = this.#lanes.find(({ id, peer }) => id === page.id && peer === from)
    if (lane === undefined || lane.merging) return
    const { status } = page
    lane.staleAnswers = status === ReplicaStatus.stale ? lane.staleAnswers + 1 : 0
    if (status === ReplicaStatus.ok) {
      const bytes = page.rows.reduce((sum, { rowKey, object }) => sum + rowKey.length + object.length, 0)
      this.#measure(lane, bytes, nowMs)
      lane.measuredMs = undefined
      lane.merging = page
      out.push({ kind: 'merge-page', id: lane.id, rows: page.rows })
    } else if (status === ReplicaStatus.unavailable || lane.staleAnswers >= STALE_ANSWERS) {
      this.#cut(lane)
      this.#refusedUntilMs.set(from, nowMs + RETRY_MS)
      if (status === ReplicaStatus.unavailable) this.#plan?.refused?.(lane.partition, from)
    } else lane.askAtMs = nowMs + (status === ReplicaStatus.overloaded ? OVERLOADED_MS : RETRY_MS)
  }

  /** The page is asked for again unless every row was stored. */
  merged(id: number, isStored: boolean, nowMs: number): void {
    const lane = this.#lanes.find((one) => one.id === id)
    const page = lane?.merging
    if (lane === undefined || page === undefined) return
    lane.merging = undefined
    lane.id = this.#nextId()
    lane.askAtMs = isStored ? nowMs : nowMs + RETRY_MS
    if (isStored) this.#pass(lane, page)
  }

  /** Requests to this peer, or its answers, may have been lost. */
  interrupted(peer: string, nowMs: number): void {
    for (const lane of this.#lanes) if (lane.peer === peer) lane.askAtMs = nowMs + RETRY_MS
  }

  /** The lanes of one peer wait side by side. */
  #measure(lane: Lane, bytes: number, nowMs: number): void {
    const { peer, measuredMs } = lane
    if (measuredMs === undefined) return
    this.#speeds.waited(peer, (nowMs - measuredMs) / this.#lanesOf(peer), bytes, nowMs)
    lane.measuredMs = nowMs
  }

  #isSlow({ partition, peer }: Bookmark, chance: Chance): boolean {
    const usable = this.#usable(partition, chance)
    return usable.includes(peer) && !this.#withoutSlow(usable, chance).includes(peer)
  }

  #withoutSlow(peers: readonly string[], { sources, nowMs }: Chance): string[] {
    return this.#speeds.withoutSlow(peers, (peer) => sources.get(peer)!.rank, nowMs)
  }

  #usable(partition: number, { sources, nowMs }: Chance): string[] {
    const isUsable = (peer: string) => sources.has(peer) && nowMs >= (this.#refusedUntilMs.get(peer) ?? 0)
    return this.#plan!.wantedFrom(partition).filter(isUsable)
  }

  /** Moves the cursor past a page. Each partition that it leaves is here now. */
  #pass(lane: Lane, { next, incomplete, copies }: RangeRows): void {
    const isEnd = next.length === 0
    const last = isEnd ? lane.end - 1 : this.#ring.partitionOf(next)
    for (; lane.partition < lane.end && lane.partition <= last; lane.partition++) {
      const { partition, peer: from } = lane
      const said = incomplete ? (copies?.at(partition - last - 1) ?? Copy.none) : Copy.whole
      lane.copy = Math.min(lane.copy, said) as Copy
      lane.isSound &&= !incomplete
      if (partition === last && !isEnd) break
      this.#plan?.copied({
        partition,
        from,
        copy: lane.copy,
        isSound: lane.isSound,
        isCurrent: lane.isCurrent,
      })
      lane.copy = Copy.whole
      lane.isSound = true
    }
    lane.cursor = next
    if (lane.partition >= lane.end) this.#close(lane)
  }

  #ask(lane: Lane, { nowMs, page }: Chance, out: CopierEffect[]): void {
    const { id, peer: to, cursor: from, partition, end } = lane
    const ring = this.#ring
    lane.askAtMs = nowMs + ANSWER_MS
    lane.measuredMs ??= nowMs
    const message: Message = {
      type: 'partitionRead',
      id,
      ring: ring.digestOfRun(partition, end),
      end,
      from,
      ...page,
    }
    out.push({ kind: 'send', conversation: id, to, message })
  }

  /** Opens a lane at the next wanted partition. False if there is none, or no room for it. */
  #openLane(chance: Chance): boolean {
    const { partitions } = this.#ring
    const free = this.#freeSources(chance)
    if (this.#plan === undefined || free.size === 0 || chance.nowMs < this.#searchAtMs) return false
    for (let looked = 0; looked < partitions; looked++) {
      const partition = (this.#searchFrom + looked) % partitions
      const peer = this.#isInLane(partition) ? undefined : this.#bestSource(partition, chance, free)
      if (peer === undefined || !free.has(peer)) continue
      this.#open(partition, peer, chance)
      return true
    }
    this.#searchAtMs = chance.nowMs + IDLE_MS
    return false
  }

  #freeSources({ sources, peersAtOnce }: Chance): ReadonlySet<string> {
    const busy = new Set(this.#lanes.map(({ peer }) => peer))
    const isFree = ([peer, { lanes }]: [string, Source]) =>
      this.#lanes.length < Math.min(lanes, limits.copyLanes) && (busy.has(peer) || busy.size < peersAtOnce)
    return new Set([...sources].filter(isFree).map(([peer]) => peer))
  }

  /** The peer of a bookmark, or else the least busy of the best rank. */
  #bestSource(partition: number, chance: Chance, free: ReadonlySet<string>): string | undefined {
    const { sources } = chance
    const usable = this.#withoutSlow(this.#usable(partition, chance), chance)
    const begun = this.#bookmarks.get(partition)?.peer
    if (begun !== undefined && usable.includes(begun)) return begun
    const load = (peer: string) => (free.has(peer) ? this.#lanesOf(peer) : limits.copyLanes)
    const cost = (peer: string) => sources.get(peer)!.rank * (limits.copyLanes + 1) + load(peer)
    return usable.sort((one, other) => cost(one) - cost(other))[0]
  }

  #open(partition: number, peer: string, chance: Chance): void {
    const { partitions } = this.#ring
    const most = Math.min(partitions, partition + Math.ceil(partitions / RUNS))
    const isTaken = (other: number) => this.#isInLane(other) || this.#bookmarks.has(other)
    let end = this.#endOfRun(partition, peer, most)
    for (let other = end - 1; other > partition; other--) if (isTaken(other)) end = other
    const begun = this.#bookmarks.get(partition)
    this.#bookmarks.delete(partition)
    const cursor = this.#ring.rangeOf(partition).from
    const fresh = { peer, partition, cursor, copy: Copy.whole, isSound: true, isCurrent: true }
    const takesOver = begun !== undefined && this.#isSlow(begun, chance)
    if (takesOver) end = partition + 1
    const start = takesOver ? { ...begun, peer, isCurrent: false } : begun?.peer === peer ? begun : fresh
    const unasked = { askAtMs: 0, measuredMs: undefined, staleAnswers: 0, merging: undefined }
    this.#lanes.push({ ...start, ...unasked, end, id: this.#nextId() })
    this.#searchFrom = end
  }

  /** The first partition from `first` on that is not wanted from this peer; at most `most`. */
  #endOfRun(first: number, peer: string, most: number): number {
    let end = first
    while (end < most && this.#wants(end, peer)) end++
    return end
  }

  #cut(lane: Lane): void {
    const { peer, partition, cursor, copy, isSound, isCurrent } = lane
    const hasBegun = Buffer.compare(cursor, this.#ring.rangeOf(partition).from) > 0
    if (hasBegun) this.#bookmarks.set(partition, { peer, partition, cursor, copy, isSound, isCurrent })
    this.#searchFrom = partition
    this.#close(lane)
  }

  #close(lane: Lane): void {
    this.#lanes = this.#lanes.filter((other) => other !== lane)
    this.#searchAtMs = 0
  }

  #wants(partition: number, peer: string): boolean {
    return this.#plan?.wantedFrom(partition).includes(peer) === true
  }

  #isInLane(partition: number): boolean {
    return this.#lanes.some((lane) => lane.partition <= partition && partition < lane.end)
  }

  #lanesOf(peer: string): number {
    return this.#lanes.filter((lane) => lane.peer === peer).length
  }
}
