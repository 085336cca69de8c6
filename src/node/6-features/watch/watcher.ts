/**
 * One watch. It passes on the states of its topic, and reads pages for what came before them: all that is there, or
 * what has changed since its cursor. The client pulls the events, and pages are read as fast as it takes them.
 *
 *     with `initial` ──▶ restarting ── `restart` ──▶ catching-up ── `ready` ──▶ ready
 *     with a cursor ───────────────────────────────▶ catching-up
 *     with neither ────▶ opening ───────────────────────────────── `ready` ──▶ ready
 *
 * Every phase can lead to `restarting` or `closed`. key-watcher.ts and prefix-watcher.ts say which pages are needed.
 *
 * A state from the topic wins over a page that was being read meanwhile. If the page's state is newer, its own notices
 * are still to come.
 */
import { limits } from '../../../common/limits.js'
import type { LogPosition } from '../../../formats/record-fields.js'
import type { Clock } from '../../../ports/clock.js'
import { TOO_FEW_TO_READ } from '../../../protocol/coordinator/read.js'
import type { Basis } from '../../../protocol/watch/changed-keys.js'
import type { GapReport } from '../../../protocol/watch/gaps.js'
import type { Failure, Watch, WatchEvent, WatchRequest } from '../../1-base/api/requests.js'
import type { Change } from './backlog.js'
import { Backlog, type BacklogMemory, detach } from './backlog.js'
import type { Page } from './quorum-reads.js'
import type { Topic, TopicListener } from './topic.js'

export type RestartReason = 'cursor' | 'members' | 'slow'

export interface WatcherHost {
  readonly clock: Clock
  /** The time of the last tick, which is cheaper to read than the clock. */
  readonly tickedMs: number
  readonly memory: BacklogMemory
  readonly maxKeys: number
  readonly counts: { changes: number; readonly restarts: Record<RestartReason, number> }
  gapReportOn(member: string, among: readonly string[], isHurried: boolean): GapReport | undefined
  hurryGapReport(member: string, reported: () => void): void
  /** Calls `wake` soon, in a later step of the event loop. */
  wakeLater(wake: () => void): void
  /** Ticks the watcher for as long as it `needsTicks`. */
  startTicks(watcher: Watcher): void
  closed(watcher: Watcher): void
}

type Phase =
  /** `restart` is the next event. Until the client takes it, the watch holds nothing and reads nothing. */
  | 'restarting'
  /** `ready` is the first event. A change before it would have no cursor from which its key could be followed. */
  | 'opening'
  | 'catching-up'
  | 'ready'
  | 'closed'

/** A watch reads one page at a time. */
type PageState =
  | { readonly name: 'none' }
  /** `overtaken`: the keys whose states the watch has taken from the topic since it asked for the page. */
  | { readonly name: 'reading'; readonly overtaken: Set<string> }
  /** It waits in the backlog. The watch goes on when the client begins its next batch. */
  | { readonly name: 'queued' }
  /** The watch goes on at the next tick. */
  | { readonly name: 'failed' }

/** `behind`: a page was asked for. `blocked`: the members must answer first. */
export type CatchUp = 'caught-up' | 'behind' | 'blocked'

export type GoodPage = Page<Change> & { readonly status: 'ok' }

/** A watch that is not ready, and gets no further for this long, ends. Its client may find a better node. */
const PATIENCE_MS = limits.defaultTimeoutMs
/** A client is slow if this many changes wait for it, or if it has taken none for this long. */
const SLOW_CHANGES = 256
const SLOW_MS = 1_000
const NO_QUORUM: Failure = { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ }
const NO_ROOM: Failure = {
  status: 'error',
  code: 'OVERLOADED',
  message: 'A member that stores these keys has no memory for more watches.',
}
const RESTART: WatchEvent = { type: 'restart' }
const NO_PAGE: PageState = { name: 'none' }
const QUEUED: PageState = { name: 'queued' }
const FAILED: PageState = { name: 'failed' }

export abstract class Watcher implements Watch, TopicListener {
  readonly status = 'ok'
  readonly topic: Topic
  protected readonly backlog: Backlog
  protected readonly host: WatcherHost
  /** Since when the client could have taken an event, and has not. */
  unreadSinceMs = 0
  readonly #wake: () => void
  #phase: Phase
  #page = NO_PAGE
  #standing: CatchUp = 'behind'
  #stuckSinceMs: number | undefined
  /** `next` has returned undefined, and `wake` has not been called since. */
  #isAsleep = false
  /** Comes before all other events. */
  #urgent: WatchEvent | undefined
  /** The watch has come further than its last cursor says. */
  #hasMoved = false
  /** The `cursor` or `ready` that ends the batch which the client is taking. */
  #batchEnd: (WatchEvent & { readonly type: 'ready' | 'cursor' }) | undefined
  /** The last cursor that the client has. */
  #given: Uint8Array | undefined

  constructor(host: WatcherHost, topic: Topic, { cursor, initial }: WatchRequest, wake: () => void) {
    this.host = host
    this.topic = topic
    this.backlog = new Backlog(host.memory)
    this.#phase = cursor !== undefined ? 'catching-up' : initial ? 'restarting' : 'opening'
    this.#wake = () => {
      if (this.#phase !== 'closed' || this.#urgent !== undefined) wake()
    }
  }

  /** Starts from nothing, after a `restart`. */
  protected abstract reset(): void
  /** Asks for the next page, if one is needed and can be read. */
  protected abstract catchUp(): CatchUp
  /** Covers all that has gone into the backlog. Undefined before the watch has begun. */
  protected abstract cursor(): Uint8Array | undefined
  /** Takes a state from the topic. */
  protected abstract show(change: Change, basis: Basis): void
  /** All after this cursor was dropped from the backlog; without one, all since the beginning or the `restart`. */
  protected abstract rewind(cursor: Uint8Array | undefined): void

  /** The memory that `shed` would free. */
  get heldBytes(): number {
    return this.backlog.bytes + this.backlog.notedBytes
  }

  /** False for a watch that only waits for changes or for its client. */
  get needsTicks(): boolean {
    return this.#page === FAILED || (this.#page === NO_PAGE && this.#isActive && this.isWaiting)
  }

  next(): WatchEvent | undefined {
    const event = this.#next()
    this.#isAsleep = event === undefined
    this.unreadSinceMs = this.host.tickedMs
    if (event?.type === 'change') this.host.counts.changes++
    return event
  }

  close(): void {
    this.#urgent = undefined
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    this.#forget()
    this.host.closed(this)
  }

  end(failure: Failure): void {
    this.close()
    this.#urgent = { type: 'error', failure }
    this.wake()
  }

  isolated(): void {
    this.#urgent = { type: 'isolated' }
    this.wake()
  }

  /** Drops all that the client has not taken. It is read again when the client asks for more. */
  shed(): void {
    if (!this.#isActive || this.heldBytes === 0) return
    if (this.#batchEnd?.type === 'ready') this.#phase = 'catching-up'
    this.#forget()
    this.dropWaiting()
  }

  tick(nowMs: number): void {
    const isStuck = this.#page === FAILED || (this.#standing === 'blocked' && !this.topic.isQueued)
    this.#stuckSinceMs = isStuck ? (this.#stuckSinceMs ?? nowMs) : undefined
    if (isStuck && !this.isReady && nowMs - this.#stuckSinceMs! >= PATIENCE_MS)
      return this.end(this.topic.isRefused ? NO_ROOM : NO_QUORUM)
    if (this.#page === FAILED) this.#page = NO_PAGE
    this.advance()
  }

  changed(change: Change, basis: Basis): void {
    // A state that the watch does not take must not overtake a page, or the key would be in neither.
    if (this.#phase === 'restarting' || !this.takesStates) return
    if (this.#isReadSlowly) detach(change)
    const page = this.#page
    if (page.name === 'reading') page.overtaken.add(change.name)
    this.show(change, basis)
    // The page is given up, and asked for again when it arrives.
    if (page === this.#page && page.name === 'reading' && page.overtaken.size > limits.watchOpenKeys)
      this.#page = NO_PAGE
  }

  overflowed(): void {
    if (this.#isActive) this.dropWaiting()
  }

  feedChanged(_member: string, _position: LogPosition | undefined): void {
    this.advance()
  }

  checkpoint(_positions: ReadonlyMap<string, LogPosition>): void {}

  left(_member: string): void {}

  adopted(): void {}

  get #isReadSlowly(): boolean {
    if (this.#isAsleep) return false
    return this.backlog.waiting >= SLOW_CHANGES || this.host.tickedMs - this.unreadSinceMs >= SLOW_MS
  }

  protected get isReady(): boolean {
    return this.#phase === 'ready'
  }

  protected get isRestarting(): boolean {
    return this.#phase === 'restarting'
  }

  /** False while the watch ignores the topic's states, because pages will bring them. */
  protected get takesStates(): boolean {
    return true
  }

  /** True if `catchUp` may find something to do later, although no event says so. */
  protected get isWaiting(): boolean {
    return this.#standing === 'blocked'
  }

  protected restart(reason: RestartReason): void {
    if (!this.#isActive) return
    this.host.counts.restarts[reason]++
    this.#phase = 'restarting'
    this.#given = undefined
    this.#forget()
    this.wake()
  }

  /** Drops the changes that wait for the next batch, and the page that is being read. */
  protected dropWaiting(): void {
    this.backlog.dropWaiting()
    this.#page = QUEUED
    this.#hasMoved = false
    this.rewind(this.#batchEnd?.cursor ?? this.#given)
    this.wake()
  }

  /** The client gets a new cursor after the next batch. */
  protected moved(): void {
    this.#hasMoved = true
    this.wake()
  }

  protected wake(): void {
    if (!this.#isAsleep) return
    this.#isAsleep = false
    this.unreadSinceMs = this.host.tickedMs
    this.host.wakeLater(this.#wake)
  }

  protected advance(): void {
    if (this.#hasCaughtUp() && !this.isReady) this.wake()
  }

  /** Goes on before the client has begun to take the last page. */
  protected readAhead(): void {
    if (this.#page !== QUEUED) return
    this.#page = NO_PAGE
    this.advance()
  }

  /** Reads a page. `take` gets it with the names of the keys that the watch has had from the topic meanwhile. */
  protected readPage(
    read: (done: (page: Page<Change>) => void) => void,
    take: (page: GoodPage, overtaken: ReadonlySet<string>) => void,
  ): CatchUp {
    const reading = { name: 'reading', overtaken: new Set<string>() } as const
    this.#page = reading
    read((page) => {
      if (this.#page !== reading) return this.advance()
      this.#page = page.status === 'ok' ? QUEUED : FAILED
      if (page.status !== 'ok') return this.host.startTicks(this)
      this.#stuckSinceMs = undefined
      take(page, reading.overtaken)
      this.moved()
    })
    return 'behind'
  }

  get #isActive(): boolean {
    return this.#phase !== 'closed' && this.#phase !== 'restarting'
  }

  #hasCaughtUp(): boolean {
    if (!this.#isActive || this.#page !== NO_PAGE) return false
    this.#standing = this.catchUp()
    if (this.needsTicks) this.host.startTicks(this)
    return this.#standing === 'caught-up'
  }

  #next(): WatchEvent | undefined {
    const urgent = this.#urgent
    this.#urgent = undefined
    if (urgent !== undefined || this.#phase === 'closed') return urgent
    const event = this.#isActive ? (this.#fromBatch() ?? this.#beginBatch()) : undefined
    if (!this.isRestarting) return event
    this.#phase = 'catching-up'
    this.#forget()
    this.reset()
    return RESTART
  }

  #fromBatch(): WatchEvent | undefined {
    const change = this.backlog.take()
    if (change !== undefined) return change
    const last = this.#batchEnd
    this.#batchEnd = undefined
    if (last !== undefined) this.#given = last.cursor
    return last
  }

  #beginBatch(): WatchEvent | undefined {
    const hadPage = this.#page === QUEUED
    if (hadPage) this.#page = NO_PAGE
    const becomesReady = (hadPage || !this.isReady) && this.#hasCaughtUp() && !this.isReady
    const isOpening = this.#phase === 'opening'
    if (this.isRestarting || (isOpening && !becomesReady)) return undefined
    const cursor = becomesReady || this.#hasMoved ? this.cursor() : undefined
    if (cursor !== undefined) this.#batchEnd = { type: becomesReady ? 'ready' : 'cursor', cursor }
    this.#hasMoved = false
    if (this.backlog.waiting > 0 && !isOpening) this.backlog.beginBatch()
    if (becomesReady) {
      this.#phase = 'ready'
      // What is left to do after `ready` begins with the next batch.
      if (this.#page === NO_PAGE) this.#page = QUEUED
    }
    return this.#fromBatch()
  }

  #forget(): void {
    this.backlog.clear()
    this.#batchEnd = undefined
    this.#page = NO_PAGE
    this.#stuckSinceMs = undefined
    this.#hasMoved = false
  }
}
