/**
 * The watches that this node serves. Start here: `begin` makes a watcher (watcher.ts) on the topic of its range
 * (topic.ts), which subscribes to the members (publisher.ts). docs/correctness.md says why no state is missed.
 */
import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { nameOfRange, RangeIndex } from '../../protocol/watch/ranges.js'
import type { KeyRange, Message, WatchChanges } from '../../wire/messages.js'
import type { Peers } from '../membership/peers.js'
import type { Conversations } from '../requests/conversations.js'
import type { Failure, Watch, WatchRequest } from '../requests.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../service.js'
import { Pacer } from './pacer.js'
import type { QuorumReads } from './quorum-reads.js'
import { type Feed, Topic, type TopicDeps } from './topic.js'
import { KeyWatcher, PrefixWatcher, type Watcher, type WatcherHost } from './watcher.js'

export interface WatchesDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
  readonly peers: Peers
  readonly reads: QuorumReads
  readonly conversations: Pick<Conversations, 'nextId'>
  /** See `limits.watchQueueKeys`. */
  readonly watchQueueKeys: number
  /** False unless the member is connected and runs a build with watches. */
  hasWatches(member: string): boolean
  reply(to: string, message: Message): void
}

const ISOLATED_EVERY_MS = 2_000
/** Ticks may come ten times as often. Only topics with open keys need those. */
const SWEEP_EVERY_MS = 200

const TOO_MANY: Failure = {
  status: 'error',
  code: 'OVERLOADED',
  message: `This node serves ${limits.watches} watches already.`,
}

const STOPPING: Failure = { status: 'error', code: 'NOT_READY', message: 'The node is stopping.' }

export class Watches implements Service, WatcherHost {
  readonly replyHandlers: MessageHandlers = {
    watchChanges: (from, message) => this.#received(from, message),
    watchDropped: (from, { id }) => {
      const feed = this.#feeds.get(id)
      if (feed?.member === from) feed.topic.ended(feed)
    },
  }
  readonly memory = { bytes: 0 }
  readonly counts = { changes: 0, restarts: { cursor: 0, members: 0, slow: 0 } }
  readonly maxKeys: number
  readonly #deps: WatchesDeps
  readonly #topicDeps: TopicDeps
  readonly #watchers = new Set<Watcher>()
  readonly #topics = new Map<string, Topic>()
  readonly #index = new RangeIndex<Topic>()
  /** By the id of their subscription. */
  readonly #feeds = new Map<number, Feed>()
  /** Topics that have had notices lately. */
  readonly #busy = new Set<Topic>()
  readonly #wakes: (() => void)[] = []
  readonly #wakeAll: Pacer
  #sweepDueMs = 0
  #isolatedDueMs = Number.POSITIVE_INFINITY

  constructor(deps: WatchesDeps) {
    this.#deps = deps
    this.#wakeAll = new Pacer(deps, () => {
      for (const wake of this.#wakes.splice(0)) wake()
    })
    this.maxKeys = deps.watchQueueKeys
    const { clock, membership, reads } = deps
    this.#topicDeps = {
      clock,
      membership,
      reads,
      isUp: (member) => this.#isUp(member),
      subscribe: (feed) => this.#subscribe(feed),
      unsubscribe: (feed) => this.#unsubscribe(feed),
    }
  }

  get size(): number {
    return this.#watchers.size
  }

  get isBusy(): boolean {
    return this.#busy.size > 0
  }

  /** False while backlogs take so much memory that no further page may be read. */
  get hasRoom(): boolean {
    return this.memory.bytes < limits.watchBytesWaiting / 2
  }

  begin(request: WatchRequest, wake: () => void): Watch | Failure {
    if (this.#watchers.size >= limits.watches) return TOO_MANY
    const { bucket, prefix, exact } = request
    const name = topicName(request)
    const topic =
      this.#topics.get(name) ??
      new Topic(this.#topicDeps, { bucket: Buffer.from(bucket), prefix: Buffer.from(prefix), exact })
    if (!this.#topics.has(name)) this.#index.add(topic)
    this.#topics.set(name, topic)
    const watcher = new (exact ? KeyWatcher : PrefixWatcher)(this, topic, request, wake)
    topic.listeners.add(watcher)
    this.#watchers.add(watcher)
    return watcher
  }

  /** True if some topic holds a state of this key. Tombstone GC waits, or that state might outlive its delete. */
  remembers(rowKey: Uint8Array): boolean {
    const topics: Topic[] = []
    this.#index.find(rowKey, topics)
    return topics.some((topic) => topic.remembers(rowKey))
  }

  stop(): void {
    for (const watcher of this.#watchers) watcher.end(STOPPING)
  }

  closed(watcher: Watcher): void {
    const { topic } = watcher
    this.#watchers.delete(watcher)
    topic.listeners.delete(watcher)
    if (topic.listeners.size > 0) return
    topic.close()
    this.#index.delete(topic)
    this.#topics.delete(topicName(topic.range))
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
    for (const topic of isSweep ? this.#topics.values() : this.#busy) topic.tick(nowMs)
    for (const topic of this.#busy) if (!topic.isBusy) this.#busy.delete(topic)
    if (this.memory.bytes > limits.watchBytesWaiting) this.#shed()
    if (!isSweep) return
    this.#sweepDueMs = nowMs + SWEEP_EVERY_MS
    for (const watcher of this.#watchers) {
      watcher.tick(nowMs)
      const isStalled = watcher.backlogBytes > 0 && nowMs - watcher.readAtMs > limits.socketStalledMs
      if (isStalled && !this.hasRoom) watcher.restart('slow')
    }
    this.#checkIsolation(nowMs)
  }

  /** Restarts the slowest readers until the backlogs fit. */
  #shed(): void {
    const slowest = [...this.#watchers].sort((one, other) => other.backlogBytes - one.backlogBytes)
    for (const watcher of slowest) if (this.memory.bytes > limits.watchBytesWaiting) watcher.restart('slow')
  }

  #checkIsolation(nowMs: number): void {
    const { members } = this.#deps.membership.ring
    const isIsolated = this.size > 0 && members.filter((id) => this.#isUp(id)).length * 2 <= members.length
    this.#isolatedDueMs = isIsolated
      ? Math.min(this.#isolatedDueMs, nowMs + ISOLATED_EVERY_MS)
      : Number.POSITIVE_INFINITY
    if (nowMs < this.#isolatedDueMs) return
    this.#isolatedDueMs = nowMs + ISOLATED_EVERY_MS
    for (const watcher of this.#watchers) watcher.isolated()
  }

  #isUp(member: string): boolean {
    return member === this.#deps.membership.self || this.#deps.peers.isUp(member)
  }

  #subscribe(feed: Feed): void {
    const { conversations, hasWatches, reply } = this.#deps
    if (!hasWatches(feed.member)) return
    feed.id = conversations.nextId()
    this.#feeds.set(feed.id, feed)
    reply(feed.member, { type: 'watchSubscribe', id: feed.id, range: feed.topic.range })
  }

  #unsubscribe(feed: Feed): void {
    const { id, member } = feed
    feed.id = 0
    if (this.#feeds.delete(id) && this.#deps.hasWatches(member))
      this.#deps.reply(member, { type: 'watchCancel', id })
  }

  #received(from: string, message: WatchChanges): void {
    const { membership, reply } = this.#deps
    const feed = this.#feeds.get(message.id)
    // The cancellation may have overtaken the subscription.
    if (feed?.member !== from) return reply(from, { type: 'watchCancel', id: message.id })
    // Every replica tells of a change.
    this.#wakeAll.count(message.notices.length / membership.ring.n)
    feed.topic.received(feed, message)
    if (message.notices.length > 0) this.#busy.add(feed.topic)
  }
}

function topicName(range: KeyRange): string {
  return `${range.exact ? '=' : '*'}${nameOfRange(range)}`
}
