/**
 * When each API token was last used, anywhere in the cluster. A request only marks its token in memory. A tick saves
 * and sends the first use of each hour, and the latest time wins. So the time outlives the node that served the request.
 */

import { TOKEN_USES, type TokenUse } from '../../../formats/record-fields.js'
import { readVersioned, writeVersioned } from '../../../formats/records.js'
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isAwaited, presentMembers } from '../../../protocol/membership/state.js'
import { idOf, type TokenRecord } from '../../../protocol/tokens/tokens.js'
import type { Message } from '../../../wire/messages.js'
import { RECORDS, readRecord } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { GossipedRecord } from '../../2-local/peers/gossiped-record.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { TokenService } from './tokens.js'

const HOUR_MS = 3_600_000
/** Makes up for lost messages. */
const GOSSIP_EVERY_MS = 10_000
/** The record is written whole, so a larger one is written less often: under 3 kB a second. */
const SAVE_PAUSE_MS_PER_TOKEN = 10
/** A use may arrive before its token. So this many uses of unknown tokens are kept. */
const SPARE_USES = 64

interface LastUsesDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly peers: Pick<Peers, 'ids' | 'isUp'>
  readonly membership: Pick<Membership, 'self' | 'state'>
  readonly tokens: Pick<TokenService, 'book'>
  send(to: string, message: Message): void
}

export class LastUses implements Service {
  readonly handlers: MessageHandlers = { tokensUsed: (_from, { uses }) => this.#merge(uses) }
  readonly #deps: LastUsesDeps
  readonly #record: GossipedRecord
  /** The tokens that were used since the last tick. */
  readonly #marked = new Set<TokenRecord>()
  /** Wall times by token id. Those of other nodes are right only to the hour. */
  readonly #times = new Map<string, number>()
  #isStarted = false
  #isChanged = false
  #saveAtMs = 0

  constructor(deps: LastUsesDeps) {
    this.#deps = deps
    this.#record = new GossipedRecord({
      guard: deps.guard,
      peers: deps.peers,
      gossipEveryMs: GOSSIP_EVERY_MS,
      gossip: (peers) => this.#tell(peers, this.#all),
      encode: () => [
        { type: 'system', name: RECORDS.tokenUses, value: writeVersioned(1, TOKEN_USES, this.#all) },
      ],
    })
  }

  mark(token: TokenRecord): void {
    this.#marked.add(token)
  }

  /** Undefined if no use is known. */
  timeOf(token: TokenRecord): number | undefined {
    if (this.#marked.has(token)) return this.#deps.clock.wallMs()
    return this.#credible(this.#times.get(idOf(token)) ?? 0) || undefined
  }

  /** The start of the hour of `timeOf`, on which all members agree. */
  hourOf(token: TokenRecord): number | undefined {
    const atMs = this.timeOf(token)
    return atMs && startOfHour(atMs)
  }

  /** The names of the members whose clients may have used a token later: they are unreachable. */
  get unheard(): string[] {
    const { membership, peers } = this.#deps
    const isHeard = (id: string) => id === membership.self || peers.isUp(id)
    return presentMembers(membership.state)
      .flatMap((facts) => (isHeard(facts.id) || isAwaited(facts) ? [] : facts.name))
      .sort()
  }

  peerUp(peer: string): void {
    this.#tell([peer], this.#all)
  }

  tick(nowMs: number): void {
    const { tokens, clock, peers } = this.#deps
    const { book } = tokens
    if (!this.#isStarted && book.live.length === 0) return
    if (!this.#isStarted) this.#load()
    const atMs = Math.max(0, Math.floor(clock.wallMs()))
    const uses = [...this.#marked].map((token) => ({ id: idOf(token), atMs }))
    this.#marked.clear()
    this.#tell(peers.ids, this.#merge(uses))
    if (this.#times.size > book.live.length + SPARE_USES)
      for (const id of this.#times.keys()) if (book.withId(id) === undefined) this.#times.delete(id)
    if (this.#isChanged && nowMs >= this.#saveAtMs) {
      this.#isChanged = false
      this.#saveAtMs = nowMs + SAVE_PAUSE_MS_PER_TOKEN * this.#times.size
      this.#record.changed()
    }
    this.#record.tick(nowMs)
  }

  #load(): void {
    this.#isStarted = true
    readRecord(this.#deps.guard, RECORDS.tokenUses, (bytes) => {
      const stored = bytes && readVersioned(bytes, 1, TOKEN_USES.read)
      this.#tell(this.#deps.peers.ids, this.#merge(stored ?? []))
      this.#record.loaded()
    })
  }

  get #all(): TokenUse[] {
    return [...this.#times].map(([id, atMs]) => ({ id, atMs }))
  }

  /** Returns the uses that begin a new hour. */
  #merge(uses: readonly TokenUse[]): TokenUse[] {
    const news: TokenUse[] = []
    for (const use of uses) {
      const knownMs = this.#times.get(use.id)
      if (knownMs !== undefined && this.#credible(use.atMs) <= this.#credible(knownMs)) continue
      this.#times.set(use.id, use.atMs)
      if (knownMs === undefined || startOfHour(knownMs) !== startOfHour(use.atMs)) news.push(use)
    }
    this.#isChanged ||= news.length > 0
    return news
  }

  /** 0 for a time in the future. It comes from a wrong clock, and would hide all later uses. */
  #credible(atMs: number): number {
    return atMs > this.#deps.clock.wallMs() + HOUR_MS ? 0 : atMs
  }

  #tell(peers: readonly string[], uses: readonly TokenUse[]): void {
    const { send } = this.#deps
    if (uses.length === 0) return
    for (const peer of peers) send(peer, { type: 'tokensUsed', id: 0, uses })
  }
}

function startOfHour(ms: number): number {
  return ms - (ms % HOUR_MS)
}
