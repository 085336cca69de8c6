/**
 * One watch. It passes on the states of its topic, and reads by itself what came before them: all that is there, or
 * what has changed since its cursor. Pages are read as fast as the reader takes them.
 *
 * A state from the topic wins over a page that was being read meanwhile. If the page's state is newer, its own notices
 * are still to come.
 */
import { limits } from '../../limits.js'
import { TOO_FEW_TO_READ } from '../../protocol/coordinator/read.js'
import { BEGINNING } from '../../protocol/watch/change-log.js'
import {
  decodeProgress,
  encodeProgress,
  FORMER_MEMBER,
  isKeyCursor,
  keyCursor,
  type Progress,
} from '../../protocol/watch/cursor.js'
import type { LogPosition } from '../../wire/messages.js'
import type { Failure, Watch, WatchEvent, WatchRequest } from '../requests.js'
import { Backlog, type BacklogMemory } from './backlog.js'
import type { Page } from './quorum-reads.js'
import { type Change, isFound, type Topic, type TopicListener } from './topic.js'

export type RestartReason = 'cursor' | 'members' | 'slow'

export interface WatcherHost {
  readonly memory: BacklogMemory
  readonly maxKeys: number
  readonly counts: { changes: number; readonly restarts: Record<RestartReason, number> }
  /** Calls `wake` soon, in a later step of the event loop. */
  wakeLater(wake: () => void): void
  closed(watcher: Watcher): void
}

/** A watch that is not ready, and gets no further for this long, ends. Its client may find a better node. */
const PATIENCE_MS = limits.defaultTimeoutMs
const NO_QUORUM: Failure = { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ }
const RESTART: WatchEvent = { type: 'restart' }
const NOTHING = new Uint8Array(0)

export abstract class Watcher implements Watch, TopicListener {
  readonly status = 'ok'
  readonly topic: Topic
  protected readonly backlog: Backlog
  protected readonly host: WatcherHost
  /** `restart` is the next event. Until the reader takes it, the watch holds nothing and reads nothing. */
  protected owesRestart: boolean
  protected owesReady = true
  /** The cursor has moved since the last batch began. */
  protected hasMoved = false
  /** It lacks changes of a member that does not answer now. Every tick looks whether it does again. */
  protected awaitsMember = false
  /** When the reader last asked for an event, to the last tick. */
  readAtMs = 0
  #wasRead = true
  readonly #wake: () => void
  /** `ready` is the first event. A change before it would have no cursor from which its key could be followed. */
  #beginsWithReady: boolean
  #isAsleep = false
  #isClosed = false
  /** Comes before all other events. */
  #urgent: WatchEvent | undefined
  #afterBatch: WatchEvent | undefined
  /** While a page is read: the keys that the topic has shown since it was asked for. */
  #overtaken: Set<string> | undefined
  /** A page waits in the backlog, or has failed. The next batch, or the next tick, lets the watch go on. */
  #waitsFor: 'batch' | 'tick' | undefined
  #stuckSinceMs: number | undefined

  constructor(host: WatcherHost, topic: Topic, { cursor, initial }: WatchRequest, wake: () => void) {
    this.host = host
    this.topic = topic
    this.backlog = new Backlog(host.memory)
    this.owesRestart = cursor === undefined && initial
    this.#beginsWithReady = cursor === undefined && !initial
    this.#wake = () => {
      if (!this.#isClosed || this.#urgent !== undefined) wake()
    }
  }

  /** Starts from nothing, after a `restart`. */
  protected abstract reset(): void
  /** Asks for the next page, if one is needed and can be read. True if the watch has caught up. */
  protected abstract catchUp(): boolean
  /** Covers all that has gone into the backlog. Undefined before the watch has begun. */
  protected abstract cursor(): Uint8Array | undefined
  /** Takes a state from the topic. */
  protected abstract show(change: Change): void

  get backlogBytes(): number {
    return this.backlog.bytes
  }

  next(): WatchEvent | undefined {
    const event = this.#next()
    this.#isAsleep = event === undefined
    this.#wasRead = true
    if (event?.type === 'change') this.host.counts.changes++
    return event
  }

  close(): void {
    this.#urgent = undefined
    if (this.#isClosed) return
    this.#isClosed = true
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

  restart(reason: RestartReason): void {
    if (!this.owesRestart) this.host.counts.restarts[reason]++
    this.owesRestart = true
    this.#forget()
    this.wake()
  }

  tick(nowMs: number): void {
    if (this.#wasRead || this.#isAsleep) this.readAtMs = nowMs
    this.#wasRead = false
    const isStuck = this.#waitsFor === 'tick' || (this.#isIdle && this.owesReady && !this.topic.isSubscribed)
    if (isStuck) this.#stuckSinceMs ??= nowMs
    if (isStuck && this.owesReady && nowMs - this.#stuckSinceMs! >= PATIENCE_MS) return this.end(NO_QUORUM)
    if (this.#waitsFor === 'tick') this.#waitsFor = undefined
    if (isStuck || this.owesReady || this.awaitsMember) this.advance()
  }

  changed(change: Change): void {
    if (this.owesRestart) return
    this.#overtaken?.add(change.name)
    this.show(change)
    if ((this.#overtaken?.size ?? 0) > limits.watchOpenKeys) this.#overtaken = undefined
  }

  overflowed(): void {
    this.restart('slow')
  }

  feedChanged(_member: string, _position: LogPosition | undefined): void {
    this.advance()
  }

  checkpoint(_positions: ReadonlyMap<string, LogPosition>): void {}

  left(_member: string): void {}

  adopted(): void {}

  protected wake(): void {
    if (!this.#isAsleep) return
    this.#isAsleep = false
    this.host.wakeLater(this.#wake)
  }

  protected advance(): void {
    if (this.#isIdle && this.catchUp() && this.owesReady) this.wake()
  }

  /** Reads a page. `take` gets it with the names of the keys that the topic has shown meanwhile. */
  protected readPage(
    read: (done: (page: Page<Change>) => void) => void,
    take: (page: Page<Change> & { status: 'ok' }, overtaken: ReadonlySet<string>) => void,
  ): void {
    const overtaken = new Set<string>()
    this.#overtaken = overtaken
    read((page) => {
      if (this.#overtaken !== overtaken) return this.advance()
      this.#overtaken = undefined
      if (page.status === 'lost') return this.restart(this.owesReady ? 'cursor' : 'members')
      this.#waitsFor = page.status === 'ok' ? 'batch' : 'tick'
      if (page.status !== 'ok') return
      this.#stuckSinceMs = undefined
      take(page, overtaken)
      this.hasMoved = true
      this.wake()
    })
  }

  get #isIdle(): boolean {
    return (
      !this.#isClosed && !this.owesRestart && this.#overtaken === undefined && this.#waitsFor === undefined
    )
  }

  #next(): WatchEvent | undefined {
    const urgent = this.#urgent
    this.#urgent = undefined
    if (urgent !== undefined || this.#isClosed) return urgent
    if (!this.owesRestart) return this.#fromBatch() ?? this.#beginBatch()
    this.owesRestart = false
    this.owesReady = true
    this.#beginsWithReady = false
    this.reset()
    return RESTART
  }

  #fromBatch(): WatchEvent | undefined {
    const change = this.backlog.take()
    if (change !== undefined) return change
    const last = this.#afterBatch
    this.#afterBatch = undefined
    return last
  }

  #beginBatch(): WatchEvent | undefined {
    const hadPage = this.#waitsFor === 'batch'
    if (hadPage) this.#waitsFor = undefined
    const isReady = (hadPage || this.owesReady) && this.#isIdle && this.catchUp() && this.owesReady
    if (this.#beginsWithReady && !isReady) return undefined
    const cursor = isReady || this.hasMoved ? this.cursor() : undefined
    if (cursor !== undefined) this.#afterBatch = { type: isReady ? 'ready' : 'cursor', cursor }
    if (isReady) this.owesReady = false
    this.hasMoved = false
    if (this.backlog.waiting > 0 && !this.#beginsWithReady) this.backlog.beginBatch()
    this.#beginsWithReady = false
    return this.#fromBatch()
  }

  #forget(): void {
    this.backlog.clear()
    this.#afterBatch = undefined
    this.#overtaken = undefined
    this.#waitsFor = undefined
    this.#stuckSinceMs = undefined
    this.hasMoved = false
  }
}

/** Watches one key. Its cursor is a digest of the state that it showed, so it needs no member's log. */
export class KeyWatcher extends Watcher {
  /** Undefined while the first state is unknown and is not to be shown. */
  #cursor: Uint8Array | undefined
  #hasRead = false

  constructor(host: WatcherHost, topic: Topic, request: WatchRequest, wake: () => void) {
    super(host, topic, request, wake)
    const { cursor } = request
    if (cursor === undefined) return
    if (!isKeyCursor(cursor)) this.restart('cursor')
    // A missing key is shown again: its reader may have seen a value after this cursor, which has gone since.
    else this.#cursor = keyCursor(undefined).equals(cursor) ? NOTHING : Buffer.from(cursor)
  }

  protected reset(): void {
    this.#cursor = keyCursor(undefined)
    this.#hasRead = false
  }

  protected catchUp(): boolean {
    if (!this.#hasRead && this.topic.isSubscribed)
      this.readPage(
        (done) => this.topic.scan(NOTHING, done),
        ({ items: [state] }, overtaken) => {
          this.#hasRead = true
          this.#cursor ??= state!.cursor
          if (overtaken.size === 0) this.show(state!)
        },
      )
    return this.#hasRead
  }

  protected cursor(): Uint8Array | undefined {
    return this.#hasRead ? this.#cursor : undefined
  }

  protected show(change: Change): void {
    if (this.#cursor !== undefined && change.cursor!.equals(this.#cursor)) return
    this.#cursor = change.cursor
    this.backlog.add(change)
    this.wake()
  }
}

/** Watches the keys with a prefix. Its cursor has a position in the change log of each member. */
export class PrefixWatcher extends Watcher {
  /** Undefined until the members have answered the subscription. */
  #progress: Progress | undefined
  #showsAll = false
  /** By member with a live feed: the position after which its changes come through the topic. */
  #liveAfter: Map<string, LogPosition>
  /** What a page has added to the backlog, which does not count against a slow reader. */
  #allowance = { keys: 0, bytes: 0 }

  constructor(host: WatcherHost, topic: Topic, request: WatchRequest, wake: () => void) {
    super(host, topic, request, wake)
    this.#liveAfter = topic.positions()
    if (request.cursor === undefined) return
    topic.resumed()
    this.#progress = decodeProgress(request.cursor, [...topic.feeds.keys()])
    if (this.#progress?.settings !== topic.settings) this.restart('cursor')
  }

  override feedChanged(member: string, position: LogPosition | undefined): void {
    if (position === undefined) this.#liveAfter.delete(member)
    else this.#liveAfter.set(member, position)
    this.advance()
  }

  override checkpoint(positions: ReadonlyMap<string, LogPosition>): void {
    const marks = this.#progress?.marks
    if (marks === undefined || this.owesRestart) return
    for (const [member, position] of positions) {
      const mark = marks.get(member)
      if (mark?.log !== position.log || mark.seq >= position.seq || !this.#follows(member, mark)) continue
      marks.set(member, position)
      this.hasMoved = true
    }
    if (this.hasMoved) this.wake()
  }

  override left(member: string): void {
    const progress = this.#progress
    if (progress === undefined || !this.#follows(member, progress.marks.get(member) ?? BEGINNING)) return
    progress.marks.delete(member)
    progress.settings += FORMER_MEMBER
    this.hasMoved = true
    this.wake()
  }

  /** Nobody can tell what any other member that is gone had changed last, or what only it held. */
  override adopted(): void {
    const { feeds, settings } = this.topic
    for (const member of this.#liveAfter.keys()) if (!feeds.has(member)) this.#liveAfter.delete(member)
    if (this.#progress === undefined) return
    const lacksMember = [...this.#progress.marks.keys()].some((member) => !feeds.has(member))
    if (lacksMember || this.#progress.settings !== settings) this.restart('members')
  }

  protected reset(): void {
    this.#progress = undefined
    this.#showsAll = true
    this.#liveAfter = this.topic.positions()
  }

  protected catchUp(): boolean {
    const { topic } = this
    if (this.owesReady && !topic.isSubscribed) return false
    this.#progress ??= {
      settings: topic.settings,
      marks: new Map(this.#liveAfter),
      scannedTo: this.#showsAll ? NOTHING : undefined,
    }
    const progress = this.#progress
    const { marks, scannedTo } = progress
    const lagging = [...this.#liveAfter.keys()]
      .map((member) => [member, marks.get(member) ?? BEGINNING] as const)
      .filter(([member, mark]) => !this.#follows(member, mark))
    const behind = lagging.filter(([member]) => topic.isUp(member))
    this.awaitsMember = behind.length < lagging.length
    if (behind.length > 0)
      this.readPage(
        (done) => topic.replay(new Map(behind), done),
        ({ items, upTo = [] }, overtaken) => {
          this.#addPage(items, overtaken)
          for (const [member, position] of upTo) marks.set(member, position)
        },
      )
    else if (scannedTo !== undefined)
      this.readPage(
        (done) => topic.scan(scannedTo, done),
        ({ items, next }, overtaken) => {
          this.#addPage(items.filter(isFound), overtaken)
          progress.scannedTo = next
        },
      )
    return behind.length === 0 && scannedTo === undefined
  }

  protected cursor(): Uint8Array | undefined {
    return this.#progress && encodeProgress(this.#progress)
  }

  protected show(change: Change): void {
    const { backlog, host } = this
    backlog.add(change)
    const isFull =
      backlog.waiting > host.maxKeys + this.#allowance.keys ||
      backlog.bytes > limits.watchQueueBytes + this.#allowance.bytes
    if (isFull) this.restart('slow')
    else this.wake()
  }

  /** True if the member's live feed goes on where this mark ends. */
  #follows(member: string, mark: LogPosition): boolean {
    const after = this.#liveAfter.get(member)
    return after?.log === mark.log && after.seq <= mark.seq
  }

  #addPage(changes: readonly Change[], overtaken: ReadonlySet<string>): void {
    const before = this.backlog.bytes
    for (const change of changes) if (!overtaken.has(change.name)) this.backlog.add(change)
    // The page before it may not be used up yet.
    this.#allowance = { keys: changes.length, bytes: 2 * Math.max(0, this.backlog.bytes - before) }
  }
}
