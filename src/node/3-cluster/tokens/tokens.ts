/**
 * Stores and gossips API tokens. Each member has all tokens on its disk and sends changes to the others at once. It
 * also compares digests with one peer a second, in turn, so a member that was down catches up within seconds.
 *
 *     A ── digest ───────────────────▶ B     equal: done
 *     A ◀── all of B's records ─────── B
 *     A ── what B lacks, if anything ▶ B
 *
 * A new token is first proposed to the *arbiter*, the reachable member with the lowest id. It takes the first proposal
 * for a name or hash and answers with the deciding records, so one of two concurrent requests is refused. No majority
 * is needed: an operator must be able to make a token to repair a cluster.
 *
 * Tokens are kept outside the membership state, so a new member asks for them (token-inquiry.ts). An empty record on
 * the disk says that it has heard of none.
 */

import { limits } from '../../../common/limits.js'
import { WireError } from '../../../formats/bytes.js'
import { digestOf } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Hello } from '../../../ports/network.js'
import { RevokedTokens } from '../../../protocol/tokens/revoked-tokens.js'
import { INQUIRY, TokenInquiry } from '../../../protocol/tokens/token-inquiry.js'
import {
  decodeTokens,
  encodeTokens,
  hasEnded,
  isRetired,
  isSameToken,
  mergeTokens,
  pruneRetired,
  revoked,
  type TokenRecord,
  TokenSet,
  whyNoRoom,
  wins,
} from '../../../protocol/tokens/tokens.js'
import type { TokensKnown } from '../../../wire/messages.js'
import type { TokenChange } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { GossipedRecord, type Saved } from '../../2-local/peers/gossiped-record.js'
import type { Outbox } from '../../2-local/peers/outbox.js'
import type { Peers } from '../../2-local/peers/peers.js'

const COMPARE_EVERY_MS = 1_000

export interface TokenServiceDeps {
  readonly clock: Clock
  readonly log: Log
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly peers: Pick<Peers, 'ids' | 'isUp'>
  readonly membership: { readonly self: string }
  readonly outbox: Pick<Outbox, 'post'>
  /** The ids of all other members' processes, connected or not. */
  others(): readonly string[]
  wake(): void
  /** Undefined for a node without a server, which asks nobody. */
  readonly start?: Start | undefined
}

interface Start {
  /** The node has heard, although its disk may have no record. */
  readonly hadHeard: boolean
  isOver(): boolean
  /** False while `others` may be incomplete. */
  knowsMembers(): boolean
}

interface Proposal {
  readonly deadlineMs: number
  readonly done: Saved
  readonly record: TokenRecord
  /** From then on this node decides without the arbiter. */
  readonly aloneAtMs: number
  sentTo?: string
}

export class TokenService implements Service {
  readonly handlers: MessageHandlers
  readonly #deps: TokenServiceDeps
  /** All records, as on the disk. */
  #stored: readonly TokenRecord[] = []
  #storedByHash: ReadonlyMap<string, TokenRecord> | undefined
  /** The records that are not retired. */
  #book = new TokenSet()
  #digest: Uint8Array = digestOf(encodeTokens([]))
  readonly waits: GossipedRecord['waits']
  readonly #record: GossipedRecord
  readonly #revoked = new RevokedTokens()
  readonly #inquiry = new TokenInquiry()
  #isOnDisk = false
  /** The record could not be read, so only another member can tell that there were no tokens. */
  #wasDamaged = false
  readonly #proposals = new Set<Proposal>()

  constructor(deps: TokenServiceDeps) {
    this.#deps = deps
    this.#record = new GossipedRecord({
      guard: deps.guard,
      peers: deps.peers,
      gossipEveryMs: COMPARE_EVERY_MS,
      gossip: (peers) => this.#gossip(peers),
      encode: () => [{ type: 'system', name: RECORDS.tokens, value: encodeTokens(this.#stored) }],
      notWritten: (reason) => deps.log.warn('tokens-not-written', { reason }),
    })
    this.waits = this.#record.waits
    this.handlers = {
      tokensDigest: (from, { digest }) => {
        if (Buffer.compare(digest, INQUIRY) === 0) return this.#answerInquiry(from)
        this.#revoked.shown(from, digest)
        if (Buffer.compare(digest, this.#digest) !== 0) this.#tell([from], this.#book.records, true)
        // Only a peer with records compares, so all of its records are retired.
        else if (this.#stored.length === 0) this.#ask(from)
      },
      tokensKnown: (from, message) => this.#hear(from, message),
      tokensProposed: (from, { tokens }) => {
        for (const record of decodeTokens(tokens)) this.#arbitrate(from, record)
      },
    }
    deps.guard.readSystem(RECORDS.tokens, (value) => this.#resume(value))
  }

  get isLoaded(): boolean {
    return this.#record.isLoaded
  }

  /** True if this node knows whether the cluster has had a token, at least as of an earlier run. */
  get hasHeard(): boolean {
    return this.isLoaded && (this.#stored.length > 0 || this.#inquiry.hasHeard)
  }

  /** True while a starting node has no tokens, and a connected peer may have some. */
  get awaitsAnswers(): boolean {
    const { start, peers } = this.#deps
    if (start === undefined || this.#stored.length > 0) return false
    return !this.isLoaded || peers.ids.some((peer) => this.#inquiry.awaits(peer))
  }

  get book(): TokenSet {
    return this.#book
  }

  /** With the retired records, which the book leaves out. */
  get stored(): readonly TokenRecord[] {
    return this.#stored
  }

  /** The record with this hash if it has expired and is not revoked, even a retired one. */
  expired(hash: string): TokenRecord | undefined {
    this.#storedByHash ??= new Map(this.#stored.map((record) => [record.hash, record]))
    const record = this.#storedByHash.get(hash)
    return record?.revoked === false && hasEnded(record, this.#deps.clock.wallMs()) ? record : undefined
  }

  /** Calls back once the change is on this node's disk. */
  change({ kind, record, replaces, deadlineMs }: TokenChange, done: Saved): void {
    if (this.waits.all.length + this.#proposals.size >= limits.tokenChanges)
      return done({ status: 'error', code: 'OVERLOADED' })
    if (kind === 'revoke') {
      this.#publish(revoked(record))
      return this.#record.whenSaved(deadlineMs, done)
    }
    // A request that is repeated or replayed must not revoke the token that has since taken the name.
    if (replaces && !this.#stored.some(({ hash }) => hash === record.hash))
      for (const old of this.#book.live) if (old.name === record.name) this.#publish(revoked(old))
    const nowMs = this.#deps.clock.monotonicMs()
    this.#proposals.add({ record, deadlineMs, done, aloneAtMs: (nowMs + deadlineMs) / 2 })
    this.#advanceProposals(nowMs)
  }

  get isSaved(): boolean {
    return this.#record.isSaved
  }

  tellAll(peer: string): void {
    this.#tell([peer], this.#book.records, false)
  }

  peerUp(peer: string, _hello: Hello): void {
    // Gossip leaves retired revocations out, and the peer may be new or have lost its disk.
    const wallMs = this.#deps.clock.wallMs()
    const retired = this.#stored.filter((record) => record.revoked && isRetired(record, wallMs))
    if (retired.length > 0 && this.#collector(peer) === undefined) this.#tell([peer], retired, false)
    this.#compare(peer)
    this.#inquire()
  }

  tick(nowMs: number): void {
    this.#inquire()
    this.#advanceProposals(nowMs)
    this.#record.tick(nowMs)
  }

  /** Asks the peers that have not answered, and saves the news that there are no tokens. */
  #inquire(): void {
    const { start, peers, others, clock } = this.#deps
    if (start === undefined || !this.isLoaded || this.#stored.length > 0) return
    const inquiry = this.#inquiry
    if (!inquiry.hasHeard && start.knowsMembers() && !(this.#wasDamaged && others().length === 0))
      inquiry.review(others())
    if (inquiry.hasHeard && !this.#isOnDisk) {
      this.#isOnDisk = true
      this.#record.changed()
    }
    if (inquiry.hasHeard && start.isOver()) return
    for (const peer of inquiry.due(peers.ids, clock.monotonicMs())) this.#ask(peer)
  }

  #ask(peer: string): void {
    this.#deps.outbox.post(peer, 'control', { type: 'tokensDigest', id: 0, digest: INQUIRY })
    this.#deps.wake()
  }

  #answerInquiry(from: string): void {
    this.#inquiry.askedBy(from)
    this.#inquire()
    const { records } = this.#book
    // One retired record shows that the cluster has had a token.
    if (this.hasHeard) this.#tell([from], records.length > 0 ? records : this.#stored.slice(0, 1), false)
  }

  #gossip(peers: readonly string[]): void {
    this.#updateBook()
    for (const peer of peers) this.#compare(peer)
    this.#retireRevoked()
  }

  /** The connected member that retires revocations: the one with the lowest id. Undefined if it is this node. */
  #collector(except?: string): string | undefined {
    const { peers, membership } = this.#deps
    const ids = peers.ids.filter((id) => id < membership.self && id !== except)
    return ids.sort()[0]
  }

  #retireRevoked(): void {
    if (!this.#revoked.isDue) return
    const { peers, others, clock } = this.#deps
    const collector = this.#collector()
    if (collector !== undefined) return this.#compare(collector)
    const retired = this.#revoked.retire(this.#book.records, others(), clock.wallMs())
    if (retired.length === 0) return
    this.#learn(retired)
    this.#tell(peers.ids, retired, false)
  }

  #advanceProposals(nowMs: number): void {
    for (const proposal of this.#proposals) {
      if (!this.#record.isLoaded && nowMs < proposal.deadlineMs) continue
      const isOpen = this.#judge(proposal.record) === 'new' && nowMs < proposal.aloneAtMs
      if (!isOpen || !this.#askArbiter(proposal)) this.#decide(proposal)
    }
  }

  abort(): void {
    for (const proposal of this.#proposals) this.#decide(proposal)
  }

  #decide(proposal: Proposal): void {
    const { record, deadlineMs, done } = proposal
    const verdict = this.#judge(record)
    this.#proposals.delete(proposal)
    if (verdict === 'new') this.#publish(record)
    if (typeof verdict === 'string') this.#record.whenSaved(deadlineMs, done)
    else done(verdict)
  }

  /** False if this node is the arbiter. */
  #askArbiter(proposal: Proposal): boolean {
    const { peers, membership, outbox, wake } = this.#deps
    const [arbiter] = peers.ids.filter((peer) => peer < membership.self && peers.isUp(peer)).sort()
    if (arbiter === undefined) return false
    if (proposal.sentTo !== arbiter) {
      proposal.sentTo = arbiter
      outbox.post(arbiter, 'control', {
        type: 'tokensProposed',
        id: 0,
        tokens: encodeTokens([proposal.record]),
      })
      wake()
    }
    return true
  }

  #arbitrate(from: string, record: TokenRecord): void {
    if (this.#judge(record) === 'new') return this.#publish(record)
    const sameHash = this.#stored.filter(({ hash }) => hash === record.hash)
    const sameName = this.#book.live.filter(({ name }) => name === record.name)
    this.#tell([from], mergeTokens(sameHash, sameName), false)
  }

  /** `known`: the same request was carried out before. */
  #judge(record: TokenRecord): 'new' | 'known' | Failure {
    if (!this.#record.isLoaded) return { status: 'error', code: 'NOT_READY' }
    const { records, live } = this.#book
    const known = this.#stored.find(({ hash }) => hash === record.hash)
    if (known?.revoked) return refusal('This token was revoked')
    if (known !== undefined && isSameToken(known, record)) return 'known'
    if (known !== undefined && (records.includes(known) || wins(known, record)))
      return refusal(
        'The name, scopes and expiry of a token cannot be changed: create another token and revoke this one',
      )
    if (live.some(({ name }) => name === record.name)) return refusal('There is a token of this name already')
    const full = whyNoRoom(records, this.#deps.clock.wallMs())
    if (full === undefined) return 'new'
    return { ...refusal(full.reason), code: full.passes ? 'NOT_READY' : 'BAD_PARAM' }
  }

  #publish(record: TokenRecord): void {
    this.#learn([record])
    this.#tell(this.#deps.peers.ids, [record], false)
  }

  /** A node without tokens stays quiet: nodes that have some start the comparison. */
  #compare(peer: string): void {
    if (this.#stored.length === 0) return
    this.#deps.outbox.post(peer, 'control', { type: 'tokensDigest', id: 0, digest: this.#digest })
    this.#deps.wake()
  }

  #tell(peers: readonly string[], records: readonly TokenRecord[], asks: boolean): void {
    const { outbox, wake } = this.#deps
    const message: TokensKnown = { type: 'tokensKnown', id: 0, asks, tokens: encodeTokens(records) }
    for (const peer of peers) outbox.post(peer, 'control', message)
    wake()
  }

  #hear(from: string, { asks, tokens }: TokensKnown): void {
    const theirs = decodeTokens(tokens)
    this.#learn(theirs)
    this.#inquiry.answeredBy(from)
    this.#inquire()
    this.#advanceProposals(this.#deps.clock.monotonicMs())
    if (!asks) return
    const wallMs = this.#deps.clock.wallMs()
    const known = new Map(theirs.map((record) => [record.hash, record]))
    const lacking = this.#stored.filter((record) => {
      const one = known.get(record.hash)
      return one === undefined ? !isRetired(record, wallMs) : wins(record, one)
    })
    if (lacking.length > 0) this.#tell([from], lacking, false)
  }

  /** Takes effect at once, so that a slow disk cannot delay a revocation. */
  #learn(records: readonly TokenRecord[]): void {
    const merged = mergeTokens(this.#stored, records)
    if (merged === this.#stored) return
    this.#stored = pruneRetired(merged, this.#deps.clock.wallMs())
    this.#storedByHash = undefined
    this.#updateBook()
    this.#record.changed()
  }

  /** Retires records by the wall clock, and brings them back if the clock is set back. */
  #updateBook(): void {
    const wallMs = this.#deps.clock.wallMs()
    const records = this.#stored.filter((record) => !isRetired(record, wallMs))
    const before = this.#book.records
    if (records.length === before.length && records.every((record, at) => record === before[at])) return
    this.#book = new TokenSet(records)
    const encoded = encodeTokens(records)
    this.#digest = digestOf(encoded)
    this.#revoked.changed(records, encoded.length, this.#digest)
  }

  #resume(value: Uint8Array | 'unreadable' | undefined): void {
    try {
      if (value === 'unreadable') throw new WireError('the record cannot be read')
      if (value !== undefined) this.#learn(decodeTokens(value))
      this.#isOnDisk = value !== undefined
      if (this.#isOnDisk || (this.#deps.start?.hadHeard ?? true)) this.#inquiry.resume()
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.#wasDamaged = true
      this.#deps.log.warn('tokens-unreadable', {
        reason: `the stored tokens are damaged (${error.message}); other members will send them again`,
      })
    }
    this.#record.loaded()
    this.#inquire()
  }
}

function refusal(reason: string): Failure {
  return { status: 'error', code: 'BAD_PARAM', message: `${reason}; nothing was changed.` }
}
