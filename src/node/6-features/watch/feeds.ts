/**
 * This node's subscriptions to the members. They are asked for at a bounded rate, because thousands begin at once when
 * clients move here or a member returns, and requests would wait behind them.
 */

import type { LogPosition } from '../../../formats/record-fields.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { KeyRange, Message } from '../../../wire/messages.js'
import type { Conversations } from '../../2-local/peers/conversations.js'

/** What a feed needs of its topic. */
interface Subscriber {
  readonly range: KeyRange
  asked(feed: { readonly retryMs: number }): void
}

/** The subscription of one topic to one member. */
export interface Feed<Topic extends Subscriber> {
  readonly topic: Topic
  readonly member: string
  /**
   * `away`: the member is not connected. `queued`: it waits for its turn to ask.
   * `ended`: it will ask again.
   */
  state: 'away' | 'queued' | 'asked' | 'live' | 'ended'
  /** When to ask again if it is `asked` or `ended`. */
  retryMs: number
  /** Names the subscription while it is `asked` or `live`. */
  id: number
  /** The number of the next batch. */
  number: number
  /** How far the member has told. Only while it is `live`. */
  position: LogPosition | undefined
  /** The log that it told from last; 0 if none. */
  log: number
  /** The member had no room for the last subscription that it answered. */
  isRefused: boolean
}

export interface FeedsDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly conversations: Pick<Conversations, 'nextId'>
  /** True for this node too. */
  isConnected(member: string): boolean
  reply(to: string, message: Message): void
}

/** A member that has not answered a subscription by then is asked again, and nothing waits for it. */
export const ANSWER_MS = 2_000
/** Subscriptions between two pauses. With their answers and first reads they take a few milliseconds. */
const SLICE = 192
const PAUSE_MS = 10

export class Feeds<Topic extends Subscriber> {
  readonly #deps: FeedsDeps
  /** By the id of their subscription. */
  readonly #asked = new Map<number, Feed<Topic>>()
  readonly #queued = new Set<Feed<Topic>>()
  #leftInSlice = SLICE

  constructor(deps: FeedsDeps) {
    this.#deps = deps
  }

  readonly idsInUse = () => this.#asked.keys()

  get(id: number): Feed<Topic> | undefined {
    return this.#asked.get(id)
  }

  /** The feed must not be `asked` or `live`. */
  subscribe(feed: Feed<Topic>): void {
    const { clock, scheduler, conversations, isConnected, reply } = this.#deps
    feed.state = !isConnected(feed.member) ? 'away' : this.#leftInSlice === 0 ? 'queued' : 'asked'
    if (feed.state === 'queued') this.#queued.add(feed)
    if (feed.state !== 'asked') return
    if (--this.#leftInSlice === 0) scheduler.after(PAUSE_MS, () => this.#nextSlice())
    feed.id = conversations.nextId()
    feed.retryMs = clock.monotonicMs() + ANSWER_MS
    this.#asked.set(feed.id, feed)
    feed.topic.asked(feed)
    reply(feed.member, { type: 'watchSubscribe', id: feed.id, range: feed.topic.range })
  }

  unsubscribe(feed: Feed<Topic>): void {
    const { id, member } = feed
    this.#queued.delete(feed)
    feed.state = 'ended'
    feed.id = 0
    feed.number = 0
    feed.position = undefined
    if (this.#asked.delete(id) && this.#deps.isConnected(member))
      this.#deps.reply(member, { type: 'watchCancel', id })
  }

  #nextSlice(): void {
    this.#leftInSlice = SLICE
    for (const feed of this.#queued) {
      if (this.#leftInSlice === 0) return
      this.#queued.delete(feed)
      this.subscribe(feed)
    }
  }
}
