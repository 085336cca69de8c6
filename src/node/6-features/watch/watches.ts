/**
 * The watches that this node serves. Start here: `begin` makes a watcher (watcher.ts) on the topic of its range
 * (topic.ts), which subscribes to the members (publisher.ts). docs/internals/architecture.md follows a change through them.
 *
 * Ticks go only to the topics and watchers that wait for something, so a quiet watch takes no processor time.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import { hasMajorities } from '../../../protocol/membership/majorities.js'
import type { GapReport } from '../../../protocol/watch/gaps.js'
import { keptRange, nameOfRange, RangeIndex } from '../../../protocol/watch/ranges.js'
import type { KeyRange, WatchChanges } from '../../../wire/messages.js'
import type { Failure, WatchRequest } from '../../1-base/api/requests.js'
import { BUG, type Bugs, contained } from '../../1-base/bugs.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { Feeds, type FeedsDeps } from './feeds.js'
import { GapReports, type GapReportsDeps } from './gap-reports.js'
import { KeyWatcher } from './key-watcher.js'
import { Pacer } from './pacer.js'
import { PrefixWatcher } from './prefix-watcher.js'
import type { QuorumReads } from './quorum-reads.js'
import { SICK_FEED_MS, Topic, type TopicDeps } from './topic.js'
import type { Watcher, WatcherHost } from './watcher.js'

export interface WatchesDeps extends FeedsDeps, GapReportsDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly peers: Peers
  readonly reads: QuorumReads
  /** See `limits.watchQueueKeys`. */
  readonly watchQueueKeys: number
}

const ISOLATED_EVERY_MS = 2_000
/** Ticks may come ten times as often. Only topics with open keys need those. */
const SWEEP_EVERY_MS = 200
/** If more watchers wait, they take turns. A sweep of all could take so long that the next one is due at its end. */
const SWEPT_WATCHERS = 2_048

const TOO_MANY: Failure = {
  status: 'error',
  code: 'OVERLOADED',
  message: `This node serves ${limits.watches} watches already: close some, or use another node.`,
}

const tooLarge = (): Failure => ({
  status: 'error',
  code: 'OVERLOADED',
  message: `The watches of this node take ${limits.watchBytes / 2 ** 20} MiB of memory already: close some, or use another node.`,
})

const STOPPING: Failure = { status: 'error', code: 'NOT_READY', message: 'The node is stopping.' }

const INTERRUPTED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'This node has met a bug. Watch again from the last cursor.',
}

export class Watches implements Service, WatcherHost {
  /** Notices come unasked, so they do not show that their sender hears this node. */
  readonly handlers: MessageHandlers = { watchChanges: (from, message) => this.#received(from, message) }
  readonly replyHandlers: MessageHandlers = {
    watchDropped: (from, { id }) => {
      const feed = this.#feeds.get(id)
      if (feed?.member === from) this.#guard(feed.topic, () => feed.topic.dropped(feed))
    },
  }
  readonly clock: Clock
  tickedMs = 0
  readonly memory = { bytes: 0 }
  readonly counts = { changes: 0, restarts: { cursor: 0, members: 0, slow: 0 } }
  readonly maxKeys: number
  readonly #deps: WatchesDeps
  readonly #topicDeps: TopicDeps
  readonly #watchers = new Set<Watcher>()
  readonly #topics = new Map<string, Topic>()
  readonly #index = new RangeIndex<Topic>()
  readonly #feeds: Feeds<Topic>
  readonly #gapReports: GapReports
  /** The estimated memory of each watcher and topic without their changes, and the sum. */
  readonly #sizes = new Map<Watcher | Topic, number>()
  #bytes = 0
  /** Those that need ticks. */
  readonly #tickedWatchers = new Set<Watcher>()
  readonly #tickedTopics = new Set<Topic>()
  /** Topics that have had notices lately. They get every tick. */
  readonly #busy = new Set<Topic>()
  /** Topics with expiry timers, and the wall time of the first. */
  readonly #timed = new Set<Topic>()
  #nextExpiryMs = Number.POSITIVE_INFINITY
  readonly #wakes: (() => void)[] = []
  readonly #wakeAll: Pacer
  #sweepDueMs = 0
  #isolatedDueMs = Number.POSITIVE_INFINITY

  constructor(deps: WatchesDeps) {
    this.#deps = deps
    this.#wakeAll = new Pacer(deps, () => {
      for (const wake of this.#wakes.splice(0)) contained(wake, deps.bugs.report)()
    })
    this.maxKeys = deps.watchQueueKeys
    const { clock, membership, reads } = deps
    this.clock = clock
    this.#feeds = new Feeds<Topic>(deps)
    this.#gapReports = new GapReports(deps)
    this.#topicDeps = {
      clock,
      membership,
      reads,
      isUp: (member) => this.#isUp(member),
      isSick: (member) => deps.peers.health.isSick(member) || deps.peers.isSilent(member),
      feeds: this.#feeds,
      keptPages: { bytes: 0 },
      guard: (topic, work) => this.#guard(topic, work),
      startTicks: (topic) => this.#tickedTopics.add(topic),
      startTimer: (topic) => {
        if (topic.listeners.size > 0) this.#timed.add(topic)
        this.#nextExpiryMs = Math.min(this.#nextExpiryMs, topic.nextExpiryMs)
      },
    }
  }

  get size(): number {
    return this.#watchers.size
  }

  /** The share of their budget that the watches take. */
  get fullness(): number {
    return Math.max(this.size / limits.watches, this.#bytes / limits.watchBytes)
  }

  get isBusy(): boolean {
    return this.#busy.size > 0
  }

  /** False while backlogs take so much memory that no further page may be read. */
  get hasRoom(): boolean {
    return this.memory.bytes < limits.watchBytesWaiting / 2
  }

  begin(request: WatchRequest, wake: () => void): Watcher | Failure {
    const factor = 1 + ((request.headroom ?? 1) - 1) * limits.watchReserve
    if (this.#watchers.size >= limits.watches * factor) return TOO_MANY
    if (this.#bytes >= limits.watchBytes * factor) return tooLarge()
    const topic = this.#topics.get(topicName(request)) ?? this.#addTopic(keptRange(request))
    const watcher = new (request.exact ? KeyWatcher : PrefixWatcher)(this, topic, request, wake)
    topic.listeners.add(watcher)
    this.#watchers.add(watcher)
    this.#count(watcher, bytesOf(WATCHER_BYTES, topic))
    const { peers, scheduler, clock } = this.#deps
    // The next tick of an idle node is too far off.
    if (peers.health.avoided > 0) scheduler.after(SICK_FEED_MS + 1, () => watcher.tick(clock.monotonicMs()))
    return watcher
  }

  /** True if some topic holds a state of this key. Tombstone GC waits, or that state might outlive its delete. */
  remembers(rowKey: Uint8Array): boolean {
    const topics: Topic[] = []
    this.#index.find(rowKey, topics)
    return topics.some((topic) => topic.remembers(rowKey))
  }

  readonly idsInUse = () => this.#feeds.idsInUse()

  stop(): void {
    for (const watcher of this.#watchers) watcher.end(STOPPING)
  }

  onBug(error: unknown): void {
    this.#deps.bugs.report(error)
    this.interrupt()
  }

  /** After a bug that may have made any watch miss a change. Their clients go on from their cursors. */
  interrupt(): void {
    for (const watcher of this.#watchers) watcher.end(INTERRUPTED)
  }

  /** A bug ends the watches of this topic. */
  #guard(topic: Topic, work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#deps.bugs.report(error)
      for (const watcher of this.#watchers) if (watcher.topic === topic) watcher.end(BUG)
    }
  }

  closed(watcher: Watcher): void {
    const { topic } = watcher
    this.#watchers.delete(watcher)
    this.#tickedWatchers.delete(watcher)
    this.#count(watcher, 0)
    topic.listeners.delete(watcher)
    if (topic.listeners.size > 0) return
    contained(() => topic.close(), this.#deps.bugs.report)()
    this.#count(topic, 0)
    for (const topics of [this.#tickedTopics, this.#busy, this.#timed]) topics.delete(topic)
    this.#index.delete(topic)
    this.#topics.delete(topicName(topic.range))
  }

  gapReportOn(member: string, among: readonly string[], isHurried: boolean): GapReport | undefined {
    return this.#gapReports.on(member, among, isHurried)
  }

  hurryGapReport(member: string, reported: () => void): void {
    this.#gapReports.hurry(member, reported)
  }

  startTicks(watcher: Watcher): void {
    this.#tickedWatchers.add(watcher)
  }

  wakeLater(wake: () => void): void {
    this.#wakes.push(wake)
    this.#wakeAll.ask()
  }

  peerUp(peer: string): void {
    for (const topic of this.#topics.values()) topic.subscribe(peer)
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    for (const topic of this.#topics.values()) {
      const feed = topic.feeds.get(to)
      if (feed !== undefined) topic.ended(feed)
    }
  }

  adopted(): void {
    for (const topic of this.#topics.values()) topic.adopted()
  }

  tick(nowMs: number): void {
    const isSweep = nowMs >= this.#sweepDueMs
    this.tickedMs = nowMs
    if (this.#timed.size > 0) this.#expire(nowMs)
    for (const topic of isSweep ? this.#tickedTopics : this.#busy) {
      this.#guard(topic, () => topic.tick(nowMs))
      if (!topic.needsTicks) this.#tickedTopics.delete(topic)
    }
    for (const topic of this.#busy) if (!topic.isBusy) this.#busy.delete(topic)
    if (this.memory.bytes > limits.watchBytesWaiting) this.#shedLargest()
    if (!isSweep) return
    this.#sweepDueMs = nowMs + SWEEP_EVERY_MS
    this.#tickWatchers(nowMs)
    this.#gapReports.tick(nowMs)
    if (!this.hasRoom) this.#shedStalled(nowMs)
    this.#checkIsolation(nowMs)
  }

  #tickWatchers(nowMs: number): void {
    let left = Math.min(this.#tickedWatchers.size, SWEPT_WATCHERS)
    for (const watcher of this.#tickedWatchers) {
      if (left-- === 0) return
      this.#tickedWatchers.delete(watcher)
      if (watcher.needsTicks) this.#guard(watcher.topic, () => watcher.tick(nowMs))
      if (watcher.needsTicks) this.#tickedWatchers.add(watcher)
    }
  }

  #addTopic(range: KeyRange): Topic {
    const topic = new Topic(this.#topicDeps, range)
    this.#topics.set(topicName(range), topic)
    this.#index.add(topic)
    this.#count(topic, bytesOf(TOPIC_BYTES, topic))
    return topic
  }

  #count(item: Watcher | Topic, bytes: number): void {
    this.#bytes += bytes - (this.#sizes.get(item) ?? 0)
    if (bytes > 0) this.#sizes.set(item, bytes)
    else this.#sizes.delete(item)
  }

  #expire(nowMs: number): void {
    const wallMs = this.clock.wallMs()
    if (wallMs < this.#nextExpiryMs) return
    this.#nextExpiryMs = Number.POSITIVE_INFINITY
    for (const topic of this.#timed) {
      if (topic.nextExpiryMs <= wallMs) this.#guard(topic, () => topic.expire(wallMs, nowMs))
      if (topic.nextExpiryMs === Number.POSITIVE_INFINITY) this.#timed.delete(topic)
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, topic.nextExpiryMs)
    }
  }

  /** Empties the largest backlogs until the rest fit. */
  #shedLargest(): void {
    const largest = [...this.#watchers].sort((one, other) => other.heldBytes - one.heldBytes)
    for (const watcher of largest) if (this.memory.bytes > limits.watchBytesWaiting) watcher.shed()
  }

  /** Clients that have stopped reading must not keep others from getting pages. */
  #shedStalled(nowMs: number): void {
    for (const watcher of this.#watchers)
      if (!this.hasRoom && nowMs - watcher.unreadSinceMs > limits.socketStalledMs) watcher.shed()
  }

  #checkIsolation(nowMs: number): void {
    const { ring } = this.#deps.membership
    const isUp = (id: string) => this.#isUp(id)
    // Few members are enough if the others were all in one large zone.
    const isIsolated =
      this.size > 0 &&
      ring.members.filter(isUp).length * 2 <= ring.members.length &&
      !hasMajorities(ring, isUp)
    this.#isolatedDueMs = isIsolated
      ? Math.min(this.#isolatedDueMs, nowMs + ISOLATED_EVERY_MS)
      : Number.POSITIVE_INFINITY
    if (nowMs < this.#isolatedDueMs) return
    this.#isolatedDueMs = nowMs + ISOLATED_EVERY_MS
    for (const watcher of this.#watchers) if (!hasMajorities(watcher.topic.scope, isUp)) watcher.isolated()
  }

  #isUp(member: string): boolean {
    return member === this.#deps.membership.self || this.#deps.peers.isUp(member)
  }

  #received(from: string, message: WatchChanges): void {
    const { membership, reply } = this.#deps
    const feed = this.#feeds.get(message.id)
    // The cancellation may have overtaken the subscription.
    if (feed?.member !== from) return reply(from, { type: 'watchCancel', id: message.id })
    // Every replica tells of a change.
    this.#wakeAll.count(message.notices.length / membership.ring.n)
    this.#guard(feed.topic, () => {
      feed.topic.received(feed, message)
      if (message.notices.length > 0) this.#busy.add(feed.topic)
    })
  }
}

/** Measured: what a watcher and a topic take at least, and more for each member and each byte of their range. */
const WATCHER_BYTES = { least: 1_200, perMember: 120, perByte: 2 }
const TOPIC_BYTES = { least: 2_400, perMember: 200, perByte: 4 }

function bytesOf({ least, perMember, perByte }: typeof TOPIC_BYTES, { feeds, range }: Topic): number {
  return least + perMember * feeds.size + perByte * (range.bucket.length + range.prefix.length)
}

function topicName(range: KeyRange): string {
  return `${range.exact ? '=' : '*'}${nameOfRange(range)}`
}
