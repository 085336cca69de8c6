/**
 * One watched range on this node, shared by all its watchers: the subscriptions to the members, the keys that they
 * have told of, and the reads.
 *
 *     members ── notices ──▶ feeds ──▶ ChangedKeys ── states ──▶ watchers
 *                              └── positions ──▶ checkpoint, once all notices before it are shown ──▶ cursors
 *
 * A feed begins at the member's present position. A watcher that needs what came before asks for a replay.
 */
import { empty } from '../../fifo.js'
import { earliestEndMs, liveCount, makeRowKey, splitRowKey, visibleObject } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { type Membership, propertiesOf } from '../../protocol/membership/membership.js'
import { removed } from '../../protocol/membership/state.js'
import { type ChangedKey, type ChangedKeyEffect, ChangedKeys } from '../../protocol/watch/changed-keys.js'
import { keyCursor, settingsOf } from '../../protocol/watch/cursor.js'
import { nameOfRow } from '../../protocol/watch/ranges.js'
import type { ChangeNotice, KeyRange, LogPosition, WatchChanges } from '../../wire/messages.js'
import { keyText } from '../storage/format.js'
import { hasMajorities, type Page, type QuorumReads, type Row } from './quorum-reads.js'

/** A state to show. All watchers of the topic get the same one. */
export interface Change {
  readonly type: 'change'
  readonly name: string
  readonly key: Uint8Array
  readonly object: Uint8Array | undefined
  /** The number of backlogs that hold it. */
  holders: number
  /** Only for a single key. */
  readonly cursor: Buffer | undefined
}

export interface TopicListener {
  changed(change: Change): void
  /** A feed has begun at this position, or has ended. */
  feedChanged(member: string, position: LogPosition | undefined): void
  /** All that the live feeds told up to these positions has been passed to `changed`. */
  checkpoint(positions: ReadonlyMap<string, LogPosition>): void
  /** A member has left in good order: its feed was live until others had all its rows. */
  left(member: string): void
  /** The members or the settings may have changed. */
  adopted(): void
  /** Notices were dropped. */
  overflowed(): void
}

type PageTaker = (page: Page<Change>) => void
type PageRead = (begins: () => boolean, done: (page: Page) => void) => void

/** The subscription to one member. */
export interface Feed {
  readonly topic: Topic
  readonly member: string
  /** 0 while there is no subscription. */
  id: number
  askedMs: number
  /** The number of the next batch. */
  number: number
  /** Undefined until the member has answered. */
  position: LogPosition | undefined
  /** The log that it told from last; 0 if none. */
  log: number
}

export interface TopicDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly reads: QuorumReads
  /** Connected and not suspected. */
  isUp(member: string): boolean
  /** Gives the feed an id and asks its member. Does nothing if the member cannot be asked. */
  subscribe(feed: Feed): void
  unsubscribe(feed: Feed): void
}

/** A member that has not answered a subscription by then is asked again, and nothing waits for it. */
const ANSWER_MS = 2_000
const RESUBSCRIBE_MS = 100
/** Cursors follow changes soon. Positions that moved for other keys only keep cursors young, which has time. */
const CHECKPOINT_MS = 200
const QUIET_CHECKPOINT_MS = 4_000
/** A checkpoint costs a position for each watcher and member. With many of both it comes less often. */
const POSITIONS_PER_MS = 50
/** Ends as near as this get a timer here, in case the replicas' clocks are ahead. */
const NEAR_MS = 5_000
const NOTHING = new Uint8Array(0)

export class Topic {
  readonly range: KeyRange
  readonly listeners = new Set<TopicListener>()
  readonly feeds = new Map<string, Feed>()
  readonly #deps: TopicDeps
  /** Only for a single key. */
  readonly #rowKey: Uint8Array | undefined
  readonly #keys = new ChangedKeys()
  readonly #effects: ChangedKeyEffect[] = []
  /** By the name of a page that is being read: who waits for a read of it to begin. */
  readonly #pages = new Map<string, PageTaker[]>()
  /** For each page that is being read: the keys shown meanwhile. Its states of them may be deleted and collected. */
  readonly #overtaken = new Set<Set<string>>()
  /** Values that end at a time that no replica may tell, by name. */
  readonly #ends = new Map<string, { readonly rowKey: Uint8Array; readonly endMs: number }>()
  #nextEndMs = Number.POSITIVE_INFINITY
  #candidate: { readonly round: number; readonly positions: Map<string, LogPosition> } | undefined
  #hasMoved = false
  #hasNotices = false
  #checkpointMs = Number.NEGATIVE_INFINITY
  #settings = 0
  #hasRead = false
  readonly #createdMs: number

  constructor(deps: TopicDeps, range: KeyRange) {
    this.#deps = deps
    this.range = range
    this.#rowKey = range.exact ? makeRowKey(range.bucket, range.prefix) : undefined
    this.#createdMs = deps.clock.monotonicMs()
    this.adopted()
  }

  /** See `settingsOf`. */
  get settings(): number {
    return this.#settings
  }

  /** True once the members that are up have answered, and they are a majority of the owners of every key. */
  get isSubscribed(): boolean {
    const { clock, membership, isUp } = this.#deps
    const isLive = (member: string) => this.feeds.get(member)?.position !== undefined
    const isPatient = clock.monotonicMs() < this.#createdMs + ANSWER_MS
    for (const { member } of this.feeds.values())
      if (isPatient && !isLive(member) && isUp(member)) return false
    if (this.#rowKey === undefined) return hasMajorities(membership.ring, isLive)
    const owners = membership.ring.ownersOf(this.#rowKey)
    return owners.filter(isLive).length >= quorum(owners.length)
  }

  isUp(member: string): boolean {
    return this.#deps.isUp(member)
  }

  remembers(rowKey: Uint8Array): boolean {
    return this.#keys.remembers(nameOfRow(rowKey))
  }

  /**
   * A watcher goes on from a cursor. It has missed what was shown here, and no log may have that yet: a timer or a read
   * can be ahead of the replicas' notices. So those must not be taken for repeats.
   */
  resumed(): void {
    this.#keys.showAgain()
  }

  /** True if some key waits for a tick. */
  get isBusy(): boolean {
    return this.#keys.size > 0 && !this.#keys.hasShown(Number.MAX_SAFE_INTEGER)
  }

  /** Subscribes to the members that may hold the keys now, and to no others. */
  adopted(): void {
    const { membership, unsubscribe } = this.#deps
    const { ring } = membership
    const wanted = this.#rowKey === undefined ? ring.members : ring.holdersOf(this.#rowKey)
    const settings = settingsOf(
      ring.table.copies,
      propertiesOf(membership, this.range.bucket)?.newest === true,
      this.range.exact ? 0 : ring.table.gone.filter((member) => !wanted.includes(member)).length,
    )
    const surplus = [...this.feeds.values()].filter(({ member }) => !wanted.includes(member))
    const hasChanged = settings !== this.#settings || surplus.length > 0
    this.#settings = settings
    for (const feed of surplus) {
      if (feed.position !== undefined && !removed(membership.state).includes(feed.member))
        for (const listener of this.listeners) listener.left(feed.member)
      unsubscribe(feed)
      this.feeds.delete(feed.member)
    }
    const added = wanted.filter((member) => !this.feeds.has(member))
    for (const member of added)
      this.feeds.set(member, {
        topic: this,
        member,
        id: 0,
        askedMs: 0,
        number: 0,
        position: undefined,
        log: 0,
      })
    for (const member of added) this.subscribe(member)
    if (!hasChanged) return
    this.#keys.distrust()
    this.#recheck()
    for (const listener of [...this.listeners]) listener.adopted()
  }

  subscribe(member: string): void {
    const feed = this.feeds.get(member)
    if (feed === undefined) return
    this.ended(feed)
    feed.askedMs = this.#deps.clock.monotonicMs()
    this.#deps.subscribe(feed)
  }

  /** The subscription is over. The next tick asks again. */
  ended(feed: Feed): void {
    const wasLive = feed.position !== undefined
    this.#deps.unsubscribe(feed)
    feed.number = 0
    feed.position = undefined
    if (wasLive) for (const listener of [...this.listeners]) listener.feedChanged(feed.member, undefined)
  }

  received(feed: Feed, { number, upTo, incomplete, notices }: WatchChanges): void {
    // A frame may come twice. One that is missing cannot be made up for.
    if (number < feed.number) return
    if (number > feed.number) return this.ended(feed)
    feed.number++
    feed.position = upTo
    if (number === 0) return this.#began(feed, upTo)
    this.#hasMoved = true
    this.#hasNotices ||= notices.length > 0
    const nowMs = this.#deps.clock.monotonicMs()
    for (const notice of notices) this.#tell(incomplete ? '' : feed.member, notice, nowMs)
    if (this.#keys.size <= 2 * limits.watchOpenKeys) return
    this.#keys.forgetShown()
    if (this.#keys.size <= limits.watchOpenKeys) return
    this.#keys.clear()
    for (const listener of [...this.listeners]) listener.overflowed()
  }

  tick(nowMs: number): void {
    for (const { member, id, position, askedMs } of this.feeds.values())
      if (position === undefined && nowMs >= askedMs + (id === 0 ? RESUBSCRIBE_MS : ANSWER_MS))
        this.subscribe(member)
    if (this.#ends.size > 0) this.#expire(nowMs)
    this.#keys.tick(nowMs, this.#effects)
    this.#drain()
    if (this.#rowKey === undefined) this.#checkpoint(nowMs)
  }

  close(): void {
    for (const feed of this.feeds.values()) this.#deps.unsubscribe(feed)
    this.feeds.clear()
    this.listeners.clear()
    this.#keys.clear()
  }

  /** The states after the key `after`, read from now on. */
  scan(after: Uint8Array, done: PageTaker): void {
    this.#hasRead = true
    this.#page(`scan ${keyText(after)}`, done, (begins, read) =>
      this.#deps.reads.scan(this.range, after, begins, read),
    )
  }

  /** The states of the keys that have changed after these positions, read from now on. */
  replay(from: ReadonlyMap<string, LogPosition>, done: PageTaker): void {
    this.#page(JSON.stringify([...from]), done, (begins, read) =>
      this.#deps.reads.replay(this.range, from, begins, read),
    )
  }

  #page(name: string, done: PageTaker, read: PageRead): void {
    const known = this.#pages.get(name)
    if (known !== undefined) return void known.push(done)
    const waiting = [done]
    this.#pages.set(name, waiting)
    this.#readPage(name, waiting, read)
  }

  /** A read serves those who asked before it began. Whoever asks meanwhile shares the next one. */
  #readPage(name: string, waiting: PageTaker[], read: PageRead): void {
    let served: PageTaker[] = []
    const overtaken = new Set<string>()
    const begins = (): boolean => {
      served = waiting.splice(0)
      this.#overtaken.add(overtaken)
      return this.listeners.size > 0
    }
    read(begins, (page) => {
      this.#overtaken.delete(overtaken)
      if (waiting.length > 0) this.#readPage(name, waiting, read)
      else this.#pages.delete(name)
      const changeOf = ({ rowKey, object }: Row): Change => {
        const key = nameOfRow(rowKey)
        return this.#changeOf(
          key,
          rowKey,
          overtaken.has(key) ? object : this.#keys.withKnown(key, object),
          false,
        )
      }
      const shown = page.status === 'ok' ? { ...page, items: page.items.map(changeOf) } : page
      for (const take of served) take(shown)
    })
  }

  #began(feed: Feed, position: LogPosition): void {
    if (feed.log !== 0 && feed.log !== position.log) this.#keys.distrust()
    feed.log = position.log
    this.#recheck()
    for (const listener of [...this.listeners]) listener.feedChanged(feed.member, position)
  }

  /** A single key needs no replay: it is read again, and its watchers show it if it differs. */
  #recheck(): void {
    if (this.#rowKey === undefined || !this.#hasRead) return
    this.#tell('', { rowKey: this.#rowKey, kind: 'digest', bytes: NOTHING }, this.#deps.clock.monotonicMs())
  }

  #tell(by: string, notice: ChangeNotice, nowMs: number): void {
    const placement = this.#deps.membership.ring.placementOf(notice.rowKey)
    this.#keys.tell({ by, notice, placement }, nowMs, this.#effects)
    this.#drain()
  }

  /** Neither kind of effect comes back here before this returns. */
  #drain(): void {
    for (const { kind, key, isWritten } of this.#effects) {
      if (kind === 'show') this.#show(key, isWritten)
      else this.#read(key)
    }
    empty(this.#effects)
  }

  #read(key: ChangedKey): void {
    const { reads, clock } = this.#deps
    reads.key(
      key.rowKey,
      () => this.#keys.has(key),
      (read) => {
        this.#keys.wasRead(key, read, clock.monotonicMs(), this.#effects)
        this.#drain()
      },
    )
  }

  #show(key: ChangedKey, isWritten: boolean): void {
    const change = this.#changeOf(key.name, key.rowKey, key.object, !isWritten)
    // Two deletes are two states: a page may have shown a value between them.
    const state = change.object ?? NOTHING
    // By this node's clock nothing has ended yet. Its timer will tell.
    if (!isWritten && state === key.object) return this.#keys.wasNotShown(key)
    if (key.shown !== undefined && Buffer.compare(key.shown, state) === 0) return
    key.shown = state
    for (const overtaken of this.#overtaken) overtaken.add(key.name)
    for (const listener of this.listeners) listener.changed(change)
  }

  /**
   * Hides what reads hide, and sets a timer where no replica's notice may come at the next end: replicas go by their
   * own clocks, and may miss the ends after a row's first. `isDue`: one has told it already.
   */
  #changeOf(name: string, rowKey: Uint8Array, stored: Uint8Array | undefined, isDue: boolean): Change {
    const wallMs = this.#deps.clock.wallMs()
    const object = stored && visibleObject(stored, wallMs, this.#settings % 2 === 1)
    const endMs = object === undefined ? 0 : earliestEndMs(object)
    const needsTimer =
      endMs > 0 && (isDue || this.range.exact || endMs < wallMs + NEAR_MS || earliestEndMs(stored!) < endMs)
    if (needsTimer && this.#ends.size < limits.watchExpiries) {
      this.#ends.set(name, { rowKey, endMs: Math.min(endMs, this.#ends.get(name)?.endMs ?? endMs) })
      this.#nextEndMs = Math.min(this.#nextEndMs, endMs)
    }
    const cursor = this.range.exact ? keyCursor(object) : undefined
    return { type: 'change', name, key: splitRowKey(rowKey).key, object, holders: 0, cursor }
  }

  #expire(nowMs: number): void {
    const wallMs = this.#deps.clock.wallMs()
    if (wallMs < this.#nextEndMs) return
    this.#nextEndMs = Number.POSITIVE_INFINITY
    for (const [name, { rowKey, endMs }] of this.#ends) {
      if (endMs > wallMs) this.#nextEndMs = Math.min(this.#nextEndMs, endMs)
      else if (this.#ends.delete(name)) this.#tell('', { rowKey, kind: 'expired', bytes: NOTHING }, nowMs)
    }
  }

  #checkpoint(nowMs: number): void {
    const everyMs = Math.max(
      this.#hasNotices ? CHECKPOINT_MS : QUIET_CHECKPOINT_MS,
      (this.listeners.size * this.feeds.size) / POSITIONS_PER_MS,
    )
    if (this.#candidate === undefined && this.#hasMoved && nowMs >= this.#checkpointMs + everyMs) {
      this.#hasMoved = false
      this.#hasNotices = false
      this.#checkpointMs = nowMs
      this.#candidate = { round: this.#keys.endRound(), positions: this.positions() }
    }
    if (this.#candidate === undefined || !this.#keys.hasShown(this.#candidate.round)) return
    const { positions } = this.#candidate
    this.#candidate = undefined
    for (const listener of this.listeners) listener.checkpoint(positions)
  }

  /** How far each live feed has told. */
  positions(): Map<string, LogPosition> {
    return new Map(
      [...this.feeds.values()].flatMap(({ member, position }) => (position ? [[member, position]] : [])),
    )
  }
}

export function isFound({ object }: Change): boolean {
  return object !== undefined && liveCount(object) > 0
}
