/**
 * One watched range on this node, shared by all its watchers: the subscriptions to the members, the keys that they
 * have told of, and the reads.
 *
 *     members ── notices ──▶ feeds ──▶ ChangedKeys ── states ──▶ watchers
 *                              └── positions ──▶ checkpoint, once all notices before it are shown ──▶ cursors
 *
 * A feed begins at the member's present position. A watcher that needs what came before asks for a replay.
 */

import { empty } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import type { LogPosition } from '../../../formats/record-fields.js'
import { earliestExpiryMs, liveCount, splitRowKey } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { isAtomicBucket } from '../../../protocol/atomic/key-space.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import { visibleVersions } from '../../../protocol/documents/versions.js'
import { rowKeyIn } from '../../../protocol/groups/layout.js'
import { hasMajorities } from '../../../protocol/membership/majorities.js'
import { type Membership, propertiesOf } from '../../../protocol/membership/membership.js'
import { type Scope, scopeOf } from '../../../protocol/membership/scope.js'
import { factsOf, removed } from '../../../protocol/membership/state.js'
import {
  type Basis,
  type ChangedKey,
  type ChangedKeyEffect,
  ChangedKeys,
  type Source,
} from '../../../protocol/watch/changed-keys.js'
import { formerMembersOf, keyCursor, type ReadRules, sameRules } from '../../../protocol/watch/cursor.js'
import { awayMark, isSteady, logIdOf } from '../../../protocol/watch/log-history.js'
import { nameOfRow } from '../../../protocol/watch/ranges.js'
import type { ChangeNotice, KeyRange, WatchChanges } from '../../../wire/messages.js'
import type { Change } from './backlog.js'
import { ANSWER_MS, type Feed, type Feeds } from './feeds.js'
import type { QuorumReads, Replay } from './quorum-reads.js'
import { type PageRead, type PageTaker, SharedPages } from './shared-pages.js'

export interface TopicListener {
  changed(change: Change, basis: Basis): void
  /** A feed has begun at this position, or has ended. */
  feedChanged(member: string, position: LogPosition | undefined): void
  /** All that the live feeds told up to these positions has been passed to `changed`. */
  checkpoint(positions: ReadonlyMap<string, LogPosition>): void
  /** A member has left in good order: its feed was live until others had all its rows. */
  left(member: string): void
  /** The members or the read rules may have changed. */
  adopted(): void
  /** Notices were dropped. */
  overflowed(): void
}

export interface TopicDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly reads: Pick<QuorumReads, 'key' | 'scan' | 'replay'>
  readonly feeds: Pick<Feeds<Topic>, 'subscribe' | 'unsubscribe'>
  /** The memory of all kept pages of the node. */
  readonly keptPages: { bytes: number }
  /** Connected and not suspected. */
  isUp(member: string): boolean
  /** Sick or silent. */
  isSick(member: string): boolean
  /** Ticks the topic for as long as it `needsTicks`. */
  /** Runs `work`. If it throws, the topic's watches end. */
  guard(topic: Topic, work: () => void): void
  startTicks(topic: Topic): void
  /** Calls `expire` when the topic's `nextExpiryMs` has come. */
  startTimer(topic: Topic): void
}

/** How long a watch waits for the feed of a sick member. One that begins later costs a replay of that member's log. */
export const SICK_FEED_MS = 100
const RESUBSCRIBE_MS = 100
/** Cursors follow changes soon. Positions that moved for other keys only keep cursors young, which has time. */
const CHECKPOINT_MS = 200
const QUIET_CHECKPOINT_MS = 4_000
/** A checkpoint costs a position for each watcher and member. With many of both it comes less often. */
const POSITIONS_PER_MS = 50
/** Values that expire as soon as this get a timer here, in case the replicas' clocks are ahead. */
const NEAR_MS = 5_000
/** Such a timer first gives the replicas this long to tell, which saves a read. */
const TELL_MS = 300
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)

export class Topic {
  readonly range: KeyRange
  readonly listeners = new Set<TopicListener>()
  readonly feeds = new Map<string, Feed<Topic>>()
  /** Of a prefix: whom it asks under the present ring. */
  scope: Scope
  readonly #deps: TopicDeps
  /** Only for a single key. */
  #rowKey: Uint8Array | undefined
  /** Notices of atomic keys only say which key to read, and only a round decides that a value has expired. */
  readonly #isAtomic: boolean
  readonly #keys = new ChangedKeys()
  readonly #effects: ChangedKeyEffect[] = []
  readonly #pages: SharedPages
  /** Expiry timers by name, for values whose expiry no replica may announce. */
  readonly #timers = new Map<string, { readonly rowKey: Uint8Array; readonly dueMs: number }>()
  /** The wall time of the first timer. */
  nextExpiryMs = NEVER
  /** The next checkpoint, which waits until the notices of its round are shown. */
  #candidate: { readonly round: number; readonly positions: Map<string, LogPosition> } | undefined
  /** What the feeds have brought since the last candidate. */
  #news: 'nothing' | 'positions' | 'notices' = 'nothing'
  #checkpointMs = Number.NEGATIVE_INFINITY
  #rules: ReadRules
  /** Until then, watches do not begin without a member that is up. It counts from the first subscription. */
  #patientUntilMs = NEVER
  #hasRead = false

  constructor(deps: TopicDeps, range: KeyRange) {
    this.#deps = deps
    this.range = range
    this.#isAtomic = isAtomicBucket(range.bucket)
    this.scope = scopeOf(deps.membership, range)
    this.#pages = new SharedPages({
      clock: deps.clock,
      memory: deps.keptPages,
      watchers: () => this.listeners.size,
      kept: () => deps.startTicks(this),
      changeOf: ({ rowKey, object }, isOvertaken) => {
        const name = nameOfRow(rowKey)
        return this.#changeOf(
          name,
          rowKey,
          isOvertaken(name) ? object : this.#keys.withKnown(name, object),
          false,
        )
      },
    })
    this.#rules = this.#presentRules()
    this.adopted()
  }

  get rules(): ReadRules {
    return this.#rules
  }

  /** The owners of each partition in its scope. */
  get owners(): readonly (readonly string[])[] {
    return this.scope.owners
  }

  get isInGroup(): boolean {
    return this.scope.partition !== undefined
  }

  /** True while a subscription waits for its turn on this node. */
  get isQueued(): boolean {
    return this.#hasFeed('queued')
  }

  get isRefused(): boolean {
    return [...this.feeds.values()].some(({ isRefused, state }) => isRefused && state !== 'away')
  }

  /** False for a topic that only waits for notices or for a member to connect. */
  get needsTicks(): boolean {
    const hasCheckpoint = this.#candidate !== undefined || this.#news !== 'nothing'
    const hasMemories = this.#keys.size > 0 || this.#pages.keepsSome
    return hasCheckpoint || hasMemories || this.#hasFeed('asked') || this.#hasFeed('ended')
  }

  /** True once the members that are up have answered, and they are a majority of the owners of every key. */
  get isSubscribed(): boolean {
    const { clock, membership, isUp, isSick } = this.#deps
    const isLive = (member: string) => this.feeds.get(member)?.position !== undefined
    const leftMs = this.#patientUntilMs - clock.monotonicMs()
    const isPatient = (member: string) => leftMs > (isSick(member) ? ANSWER_MS - SICK_FEED_MS : 0)
    for (const { member } of this.feeds.values())
      if (!isLive(member) && isUp(member) && isPatient(member)) return false
    if (this.#rowKey === undefined) return hasMajorities(this.scope, isLive)
    const owners = membership.ring.ownersOf(this.#rowKey)
    return owners.filter(isLive).length >= quorum(owners.length)
  }

  isUp(member: string): boolean {
    return this.#deps.isUp(member)
  }

  isSick(member: string): boolean {
    return this.#deps.isSick(member)
  }

  remembers(rowKey: Uint8Array): boolean {
    return this.#keys.remembers(nameOfRow(rowKey))
  }

  /**
   * A watcher begins to take states. It has missed what was shown here, and its pages may lack that: a timer or one
   * replica can be ahead of those that answer. So their notices must not be taken for repeats.
   */
  resumed(): void {
    this.#keys.showAgain()
  }

  /** Sets the timer that a value needs which was read by a listing. `isPartial`: an earlier end may be hidden in it. */
  expectExpiry(key: Uint8Array, object: Uint8Array, isPartial: boolean): void {
    if (earliestExpiryMs(object) === 0) return
    const rowKey = rowKeyIn(this.#deps.membership, this.range.bucket, key)
    this.#changeOf(nameOfRow(rowKey), rowKey, object, false, isPartial)
  }

  /** True if some key waits for a tick. */
  get isBusy(): boolean {
    return this.#keys.size > 0 && !this.#keys.hasShown(Number.MAX_SAFE_INTEGER)
  }

  /** Subscribes to the members that may hold the keys now, and to no others. */
  adopted(): void {
    const { membership, feeds } = this.#deps
    const { ring } = membership
    const { bucket, prefix, exact } = this.range
    const wasInGroup = this.isInGroup
    this.scope = scopeOf(membership, this.range)
    // The placement of an empty bucket can change. The copy is not from Buffer's pool, of which it would keep 64 KiB alive.
    const isPlacedAnew = this.#rowKey === undefined || this.isInGroup !== wasInGroup
    if (exact && isPlacedAnew) {
      this.#rowKey = new Uint8Array(rowKeyIn(membership, bucket, prefix))
      this.#keys.clear()
      this.#recheck()
    }
    const wanted = this.#rowKey === undefined ? this.scope.members : ring.holdersOf(this.#rowKey)
    const rules = this.#presentRules()
    const surplus = [...this.feeds.values()].filter(({ member }) => !wanted.includes(member))
    const hasChanged = !sameRules(rules, this.#rules) || surplus.length > 0
    this.#rules = rules
    for (const feed of surplus) {
      if (feed.state === 'live' && !wasInGroup && !removed(membership.state).includes(feed.member))
        for (const listener of this.listeners) listener.left(feed.member)
      feeds.unsubscribe(feed)
      this.feeds.delete(feed.member)
    }
    const added = wanted.filter((member) => !this.feeds.has(member))
    for (const member of added)
      this.feeds.set(member, {
        topic: this,
        member,
        state: 'away',
        retryMs: 0,
        id: 0,
        number: 0,
        position: undefined,
        log: 0,
        isRefused: false,
      })
    for (const member of added) this.subscribe(member)
    if (!hasChanged) return
    this.#keys.distrust()
    this.#pages.clear()
    this.#recheck()
    for (const listener of [...this.listeners]) listener.adopted()
  }

  subscribe(member: string): void {
    const feed = this.feeds.get(member)
    if (feed === undefined) return
    this.ended(feed)
    this.#deps.feeds.subscribe(feed)
  }

  /** The subscription is on its way to the member. */
  asked({ retryMs }: Feed<Topic>): void {
    this.#patientUntilMs = Math.min(this.#patientUntilMs, retryMs)
    this.#deps.startTicks(this)
  }

  /** The member has ended the subscription, or has no room for it. */
  dropped(feed: Feed<Topic>): void {
    feed.isRefused = feed.state === 'asked'
    this.ended(feed)
  }

  /** The subscription is over. A later tick asks again: soon, unless the member has refused it. */
  ended(feed: Feed<Topic>): void {
    const { feeds, clock, startTicks } = this.#deps
    const wasLive = feed.state === 'live'
    feeds.unsubscribe(feed)
    feed.retryMs = clock.monotonicMs() + (wasLive ? RESUBSCRIBE_MS : ANSWER_MS)
    startTicks(this)
    if (wasLive) for (const listener of [...this.listeners]) listener.feedChanged(feed.member, undefined)
  }

  received(feed: Feed<Topic>, { number, upTo, incomplete, notices }: WatchChanges): void {
    // A frame may come twice. One that is missing cannot be made up for.
    if (number < feed.number) return
    if (number > feed.number) return this.ended(feed)
    const source = { member: feed.member, after: feed.position ?? upTo, upTo }
    feed.number++
    feed.state = 'live'
    feed.position = upTo
    if (number === 0) return this.#began(feed, upTo)
    if (this.#rowKey === undefined && this.#news !== 'notices')
      this.#news = notices.length > 0 ? 'notices' : 'positions'
    const { clock, startTicks } = this.#deps
    const nowMs = clock.monotonicMs()
    for (const notice of notices) this.#tell(incomplete ? '' : feed.member, notice, nowMs, source)
    startTicks(this)
    if (this.#keys.size <= 2 * limits.watchOpenKeys) return
    this.#keys.forgetShown()
    if (this.#keys.size <= limits.watchOpenKeys) return
    this.#keys.clear()
    this.#candidate = undefined
    for (const listener of [...this.listeners]) listener.overflowed()
  }

  tick(nowMs: number): void {
    for (const { member, state, retryMs } of this.feeds.values())
      if ((state === 'asked' || state === 'ended') && nowMs >= retryMs) this.subscribe(member)
    this.#keys.tick(nowMs, this.#effects)
    this.#drain()
    this.#pages.tick(nowMs)
    this.#checkpoint(nowMs)
  }

  /** Looks again at the keys whose timers are due. */
  expire(wallMs: number, nowMs: number): void {
    this.nextExpiryMs = NEVER
    for (const [name, { rowKey, dueMs }] of this.#timers) {
      if (dueMs > wallMs) this.nextExpiryMs = Math.min(this.nextExpiryMs, dueMs)
      else if (this.#timers.delete(name)) this.#tell('', { rowKey, kind: 'expired', bytes: NOTHING }, nowMs)
    }
    this.#deps.startTicks(this)
  }

  close(): void {
    for (const feed of this.feeds.values()) this.#deps.feeds.unsubscribe(feed)
    this.feeds.clear()
    this.listeners.clear()
    this.#keys.clear()
    this.#pages.clear()
  }

  /** See `SharedPages.moment`. */
  moment(): number {
    return this.#pages.moment()
  }

  /** The states after the key `after`, read from now on or after the moment `liveSince`. */
  scan(after: Uint8Array, liveSince: number | undefined, done: PageTaker): void {
    const read: PageRead = (begins, wasRead) =>
      this.#deps.reads.scan(this.range, after, begins, this.#guarded(wasRead))
    this.#hasRead = true
    if (this.range.exact) this.#pages.read('key', read, done)
    else this.#pages.scan(after, liveSince, read, done)
  }

  /** The states of the keys that have changed after some positions, read from now on. */
  replay(replay: Replay, done: PageTaker): void {
    const name = replay.once === undefined ? JSON.stringify([...replay.from]) : Symbol('of one watcher')
    this.#pages.read(
      name,
      (begins, wasRead) => this.#deps.reads.replay(this.range, replay, begins, this.#guarded(wasRead)),
      done,
    )
  }

  /** Marks for the members without a live feed, from which a watch can go on when they return. */
  awayMarks(): Map<string, LogPosition> {
    const { membership } = this.#deps
    const marks = new Map<string, LogPosition>()
    for (const { member, state } of this.feeds.values()) {
      const facts = state === 'live' ? undefined : factsOf(membership.state, member)
      if (facts !== undefined) marks.set(member, awayMark(logIdOf(facts), membership.ring.digest))
    }
    return marks.size === 0 || isSteady(membership) ? marks : new Map()
  }

  #hasFeed(state: Feed<Topic>['state']): boolean {
    for (const feed of this.feeds.values()) if (feed.state === state) return true
    return false
  }

  #presentRules(): ReadRules {
    const { membership } = this.#deps
    const { table } = membership.ring
    return {
      copies: table.copies,
      newest: propertiesOf(membership, this.range.bucket)?.newest === true,
      formerMembers: this.range.exact ? 0 : formerMembersOf(this.scope),
    }
  }

  #began(feed: Feed<Topic>, position: LogPosition): void {
    if (feed.log !== 0 && feed.log !== position.log) this.#keys.distrust()
    feed.log = position.log
    feed.isRefused = false
    this.#recheck()
    for (const listener of [...this.listeners]) listener.feedChanged(feed.member, position)
  }

  /** A single key needs no replay: it is read again, and its watchers show it if it differs. */
  #recheck(): void {
    if (this.#rowKey === undefined || !this.#hasRead) return
    this.#tell('', { rowKey: this.#rowKey, kind: 'digest', bytes: NOTHING }, this.#deps.clock.monotonicMs())
    this.#deps.startTicks(this)
  }

  #tell(by: string, sent: ChangeNotice, nowMs: number, source?: Source): void {
    const { membership, clock } = this.#deps
    const notice: ChangeNotice = this.#isAtomic
      ? { rowKey: sent.rowKey, kind: 'digest', bytes: NOTHING }
      : sent
    const told = { by, notice, source, placement: membership.ring.placementOf(notice.rowKey) }
    if (notice.kind === 'expired') this.#keys.tellExpiry(told, nowMs, clock.wallMs(), this.#effects)
    else this.#keys.tell(told, nowMs, this.#effects)
    this.#drain()
  }

  /** Neither kind of effect comes back here before this returns. */
  #drain(): void {
    for (const { kind, key, object, isWritten, basis } of this.#effects) {
      if (kind === 'show') this.#show(key, object, isWritten, basis!)
      else this.#read(key)
    }
    empty(this.#effects)
  }

  #read(key: ChangedKey): void {
    const { reads, clock } = this.#deps
    reads.key(
      key.rowKey,
      () => this.#keys.has(key),
      this.#guarded((read) => {
        this.#keys.wasRead(key, read, clock.monotonicMs(), this.#effects)
        this.#drain()
      }),
    )
  }

  #guarded<Result>(take: (result: Result) => void): typeof take {
    return (result) => this.#deps.guard(this, () => take(result))
  }

  #show(key: ChangedKey, object: Uint8Array | undefined, isWritten: boolean, basis: Basis): void {
    const change = this.#changeOf(key.name, key.rowKey, object, !isWritten)
    // Two deletes are two states: a page may have shown a value between them.
    const state = change.object ?? NOTHING
    // By this node's clock nothing has ended yet. Its timer will tell.
    if (!isWritten && state === key.object) return this.#keys.wasNotShown(key)
    if (key.shown !== undefined && Buffer.compare(key.shown, state) === 0) return
    key.shown = state
    if (this.#timers.size > 0 && !isFound(change)) this.#timers.delete(key.name)
    this.#pages.shown(key.name)
    for (const listener of this.listeners) listener.changed(change, basis)
  }

  /**
   * Hides what reads hide, and sets a timer where no replica's notice may come at the next end: replicas go by their
   * own clocks, and may miss the ends after a row's first. `isDue`: one has told it already.
   */
  #changeOf(
    name: string,
    rowKey: Uint8Array,
    stored: Uint8Array | undefined,
    isDue: boolean,
    isPartial = false,
  ): Change {
    const wallMs = this.#deps.clock.wallMs()
    const object = this.#isAtomic ? stored : stored && visibleVersions(stored, wallMs, this.#rules.newest)
    const expiryMs = object === undefined ? 0 : earliestExpiryMs(object)
    const needsTimer =
      expiryMs > 0 &&
      (isDue ||
        isPartial ||
        this.range.exact ||
        expiryMs < wallMs + NEAR_MS ||
        earliestExpiryMs(stored!) < expiryMs)
    if (needsTimer && this.#timers.size < limits.watchExpiries) {
      const atMs = Math.max(expiryMs, wallMs)
      const dueMs = Math.min(isDue ? atMs : atMs + TELL_MS, this.#timers.get(name)?.dueMs ?? NEVER)
      this.#timers.set(name, { rowKey: this.#rowKey ?? rowKey, dueMs })
      this.nextExpiryMs = Math.min(this.nextExpiryMs, dueMs)
      this.#deps.startTimer(this)
    }
    const cursor = this.range.exact ? keyCursor(object) : undefined
    return { type: 'change', name, key: splitRowKey(rowKey).key, object, holders: 0, cursor }
  }

  #checkpoint(nowMs: number): void {
    const everyMs = Math.max(
      this.#news === 'notices' ? CHECKPOINT_MS : QUIET_CHECKPOINT_MS,
      (this.listeners.size * this.feeds.size) / POSITIONS_PER_MS,
    )
    if (this.#candidate === undefined && this.#news !== 'nothing' && nowMs >= this.#checkpointMs + everyMs) {
      this.#news = 'nothing'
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
