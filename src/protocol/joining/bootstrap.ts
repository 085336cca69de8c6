/**
 * Bootstrap: founding a cluster when all nodes start with the same command and one list of all their addresses.
 *
 * A node with an empty disk cannot tell whether no cluster exists or it has only lost its data. So a cluster is
 * founded only after every node on the list has said that it has none. If one has a cluster, the others join it.
 * Otherwise they must elect exactly one founder, even while links break, nodes restart and lists differ:
 *
 *     a (1st)                    b (2nd)                  c (3rd)
 *       │ ── ask, place 0 ────────▶ │ ── ask, place 1 ──────▶ │
 *       │                           │ ◀─── yes ────────────── │
 *       │                           │ ── withdrawn ─────────▶ │      b has heard of a, which is listed first
 *       │ ◀─── yes ──────────────── │                         │
 *       │ ── ask, place 0 ──────────────────────────────────▶ │
 *       │ ◀────────────────────────────────── yes ─────────── │
 *     founds                      joins                     joins
 *
 * 1. A node asks for votes if it is on its own list and no listed node has a cluster. It founds the cluster when all
 *    have said yes, on links that are still up.
 * 2. A node votes for one candidate at a time. The vote ends only when the candidate withdraws, or when its host (by
 *    name or address) returns as an empty node, so that any cluster it founded is gone. A broken link does not end the
 *    vote, because the candidate may have founded the cluster.
 * 3. A node votes only for a node on its own list, and only while all listed nodes are connected and have no cluster.
 *    A voter that restarts and forgets its vote must therefore reach its candidate first. It joins if that is a
 *    member, and waits if it is unreachable.
 * 4. Of two candidates, the one with the earlier place on its list wins, then the one with the lower id. The loser
 *    withdraws. It cannot have founded a cluster, since that needs the winner's vote.
 *
 * Two founders would both need the vote of each other or of a node on both lists, and rules 2 and 3 forbid that. The
 * price is that one missing host blocks the bootstrap. The operator must then take it off the list, or tell one node
 * to found the cluster regardless.
 *
 * A node whose list names no other node has nobody to ask. Its cluster may have grown before it lost its disk, and those
 * members keep dialling its address. So it waits until each could have called, and founds no cluster once one has.
 *
 * An address counts only for the node that advertises it. Any other may be a load balancer's, through which two halves
 * of the nodes could each seem complete. Such an address can find a cluster, but not found one.
 */

import { limits } from '../../common/limits.js'
import { normalizeAddress } from '../../common/network/core-address.js'
import type { BootstrapMessage } from '../../wire/messages.js'
import { type ClusterState, presentMembers } from '../membership/state.js'

/** A connected node that has no cluster. */
export interface Newcomer {
  readonly name: string
  readonly peerAddress: string
}

interface BootstrapDeps {
  readonly self: string
  /** The advertised peer address. */
  readonly ownAddress: string
  readonly list: readonly string[]
  /** Why this node must not be the founder. Undefined if it may. */
  readonly unfit: string | undefined
  /** How long it waits for calls if the list names no other node. Default 0. */
  readonly awaitCallersMs?: number
}

export type BootstrapEffect =
  | { readonly kind: 'tell'; readonly to: string; readonly message: BootstrapMessage }
  /** This node has won, and founds the cluster. */
  | { readonly kind: 'begin' }

interface Seed {
  /** As the operator wrote it. */
  readonly address: string
  /** The node last reached at this address, which may be this one. */
  leadsTo: string | undefined
  why: string
}

interface VoteRequest {
  readonly round: number
  readonly place: number
}

const RETRY_MS = 1000
/** Of a longer time between two ticks, only this counts as waited: a paused process takes no calls. */
const LONGEST_TICK_MS = 500
/** Limits the reason sent with a `no`, which is a short text for people. */
const REASON_CHARACTERS = 300

export class Bootstrap {
  readonly #deps: BootstrapDeps
  readonly #list: readonly Seed[]
  readonly #newcomers = new Map<string, Newcomer>()
  readonly #members = new Set<string>()
  /** The latest request of each candidate. */
  readonly #voteRequests = new Map<string, VoteRequest>()
  #votedFor: (Newcomer & { readonly id: string }) | undefined
  #isAsking = false
  #hasBegun = false
  #round = 0
  /** The nodes asked in this round, and their answers. */
  readonly #asked = new Set<string>()
  readonly #yes = new Set<string>()
  readonly #no = new Map<string, string>()
  /** The nodes asked in earlier rounds. They must be told of the withdrawal. */
  readonly #askedBefore = new Set<string>()
  #againMs = 0
  /** The number of listed nodes when all were last connected without a cluster. 1 until then. */
  #nodes = 1
  /** What is left of the wait for calls. */
  #awaitsCallersMs: number
  #tickedMs: number | undefined
  /** A member that has asked for this node by its name. */
  #caller: Newcomer | undefined

  constructor(deps: BootstrapDeps) {
    this.#deps = deps
    const once = new Map(deps.list.map((address) => [normalizeAddress(address), address]))
    this.#list = [...once.values()].map((address) => ({
      address,
      leadsTo: undefined,
      why: 'not reached yet',
    }))
    this.#awaitsCallersMs = deps.awaitCallersMs ?? 0
  }

  /** True if this node is on its own list, as when all nodes start with one command. */
  get isListed(): boolean {
    return this.#list.some(({ address, leadsTo }) => this.isOwn(address) || leadsTo === this.#deps.self)
  }

  /** Addresses that led to a new node which advertises another one. A second dial may reach a different node. */
  get indirectAddresses(): readonly string[] {
    const isIndirect = (entry: Seed) =>
      this.#newcomers.has(entry.leadsTo ?? '') && this.#nodeAt(entry) === undefined
    return this.#list.filter(isIndirect).map(({ address }) => address)
  }

  get nodes(): number {
    return this.#nodes
  }

  isOwn(address: string): boolean {
    return normalizeAddress(address) === normalizeAddress(this.#deps.ownAddress)
  }

  newcomerUp(id: string, newcomer: Newcomer, out: BootstrapEffect[]): void {
    this.#newcomers.set(id, newcomer)
    this.#clearVoteIfRestarted()
    if (this.#askedBefore.has(id) && !this.#isAsking) this.#tell(id, 'withdrawn', out)
    this.#advance(out)
  }

  /** Clears the vote if the candidate is gone and its host is back as a new node. */
  #clearVoteIfRestarted(): void {
    const votedFor = this.#votedFor
    if (votedFor === undefined || this.#newcomers.has(votedFor.id)) return
    for (const { name, peerAddress } of this.#newcomers.values())
      if (votedFor.name === name || votedFor.peerAddress === peerAddress) this.#votedFor = undefined
  }

  /** A member has connected, so a cluster exists already. */
  memberUp(id: string): void {
    this.#members.add(id)
  }

  /** A member has dialled this address, and asked for this node's name. */
  sought(caller: Newcomer): void {
    this.#caller = caller
  }

  peerDown(id: string): void {
    this.#members.delete(id)
    this.#newcomers.delete(id)
    this.#voteRequests.delete(id)
    this.#yes.delete(id)
    this.#no.delete(id)
    if (this.#asked.delete(id)) this.#askedBefore.add(id)
    for (const entry of this.#list) if (entry.leadsTo === id) entry.leadsTo = undefined
    this.#clearVoteIfRestarted()
  }

  /** Notes that a listed address leads to this connected peer, or to this node. */
  reached(address: string, id: string): void {
    const entry = this.#list.find((one) => one.address === address)
    if (entry !== undefined) entry.leadsTo = id
  }

  failed(address: string, why: string): void {
    const entry = this.#list.find((one) => one.address === address)
    if (entry === undefined) return
    entry.leadsTo = undefined
    entry.why = why
  }

  hear(from: string, message: BootstrapMessage, out: BootstrapEffect[]): void {
    if (!this.#newcomers.has(from)) return
    switch (message.word) {
      case 'ask':
        return this.#onVoteRequest(from, { round: message.id, place: message.place }, out)
      case 'withdrawn':
        if ((this.#voteRequests.get(from)?.round ?? 0) > message.id) return
        this.#voteRequests.delete(from)
        if (this.#votedFor?.id === from) this.#votedFor = undefined
        return this.#advance(out)
      case 'yes':
        // Free the voter: this node is no longer a candidate.
        if (!this.#isAsking) return this.#tell(from, 'withdrawn', out)
        if (message.id !== this.#round) return
        this.#yes.add(from)
        this.#no.delete(from)
        return this.#advance(out)
      case 'no':
        if (message.id === this.#round) this.#no.set(from, message.reason)
        return
      default:
        message.word satisfies never
    }
  }

  /** Repeats messages: they may have been lost, and a voter that said no may agree now. */
  tick(nowMs: number, out: BootstrapEffect[]): void {
    this.#awaitsCallersMs -= Math.min(nowMs - (this.#tickedMs ?? nowMs), LONGEST_TICK_MS)
    this.#tickedMs = nowMs
    if (this.#isAlone) return this.#advance(out)
    if (nowMs < this.#againMs || this.#hasBegun) return
    this.#againMs = nowMs + RETRY_MS
    this.#advance(out)
    if (!this.#isAsking) for (const id of this.#askedBefore) this.#tell(id, 'withdrawn', out)
    else for (const id of this.#asked) if (!this.#yes.has(id)) this.#tell(id, 'ask', out)
  }

  /** Why the cluster has not been founded yet, as a clause for a message. Empty if there is no obstacle. */
  get waitsFor(): string {
    const missing = this.#missing
    const waits = missing.length > 0 ? `it waits for ${missing.join(' and ')}` : ''
    if (!this.isListed) {
      const { ownAddress } = this.#deps
      return `${waits || 'the others have none yet'}; it does not start one itself, as --join does not name its own address, ${ownAddress}`
    }
    if (waits !== '') return waits
    if (this.#votedFor !== undefined) return `it waits for ${titleOf(this.#votedFor)} to begin`
    const reasons = [...this.#no].map(([id, why]) => `${titleOf(this.#newcomers.get(id)!)}: ${why}`)
    if (reasons.length > 0) return `it waits for ${reasons.join('; ')}`
    if (this.#unfit !== undefined) return this.#unfit
    return this.#others.length > 0 ? 'it asks the others which node starts the cluster' : ''
  }

  get #isAlone(): boolean {
    return this.#list.every(({ address }) => this.isOwn(address))
  }

  /** Why this node must not be the founder now. */
  get #unfit(): string | undefined {
    const { unfit, awaitCallersMs = 0 } = this.#deps
    if (unfit !== undefined || !this.#isAlone) return unfit
    if (this.#caller !== undefined)
      return `it waits for ${titleOf(this.#caller)}, which knows this node as a member of its cluster; if that cluster is gone for good, start with --new-cluster`
    if (this.#awaitsCallersMs <= 0) return undefined
    return `the node may have lost its disk, so it waits ${awaitCallersMs / 1_000} s for members to call before it starts a cluster of its own; --new-cluster skips this wait`
  }

  /** The listed addresses at which no new node has been found, each with the reason. */
  get #missing(): string[] {
    return this.#list
      .filter((entry) => this.#nodeAt(entry) === undefined)
      .map((entry) => `${entry.address} (${this.#whyMissing(entry)})`)
  }

  #whyMissing({ address, leadsTo, why }: Seed): string {
    const { self, ownAddress } = this.#deps
    const other = this.#newcomers.get(leadsTo ?? '')
    if (other === undefined && leadsTo !== self) return why
    const [who, known] = other === undefined ? ['this node', ownAddress] : [other.name, other.peerAddress]
    return `it leads to ${who}, which tells others to dial ${known}: write that into --join, or start ${who} with --peer-advertise ${address} if no other node is behind that address`
  }

  /** The latest connection wins, because an earlier process at this address may have died unnoticed. */
  #nodeAt({ address }: Seed): string | undefined {
    if (this.isOwn(address)) return this.#deps.self
    const at = normalizeAddress(address)
    return [...this.#newcomers].findLast(([, { peerAddress }]) => normalizeAddress(peerAddress) === at)?.[0]
  }

  #isOnList(id: string): boolean {
    return this.#list.some((entry) => this.#nodeAt(entry) === id)
  }

  get #others(): string[] {
    const found = new Set(this.#list.map((entry) => this.#nodeAt(entry)))
    return [...found].filter((id): id is string => id !== undefined && id !== this.#deps.self)
  }

  /** True if all listed nodes are connected and none has a cluster. */
  get #isComplete(): boolean {
    return this.#members.size === 0 && this.#missing.length === 0
  }

  get #place(): number {
    return this.#list.findIndex(({ address }) => this.isOwn(address))
  }

  #onVoteRequest(from: string, question: VoteRequest, out: BootstrapEffect[]): void {
    const known = this.#voteRequests.get(from)
    if (known !== undefined && known.round > question.round) return
    this.#voteRequests.set(from, question)
    const before = this.#votedFor
    this.#advance(out)
    if (this.#votedFor?.id !== from) this.#tell(from, 'no', out, question.round)
    else if (before === this.#votedFor) this.#tell(from, 'yes', out, question.round)
  }

  /** Asks for votes, votes or founds the cluster, as the present state allows. */
  #advance(out: BootstrapEffect[]): void {
    if (this.#hasBegun || !this.#isComplete) return
    this.#nodes = this.#others.length + 1
    if (this.#votedFor !== undefined) return
    const first = this.#bestCandidate()
    const own = { id: this.#deps.self, place: this.#place }
    const mayAsk = this.#unfit === undefined && own.place >= 0
    if (mayAsk && (first === undefined || isBefore(own, first))) return this.#ask(out)
    if (first === undefined) return
    this.#withdraw(out)
    this.#votedFor = { id: first.id, ...this.#newcomers.get(first.id)! }
    this.#tell(first.id, 'yes', out, first.round)
  }

  #bestCandidate(): (VoteRequest & { readonly id: string }) | undefined {
    return [...this.#voteRequests]
      .filter(([id]) => this.#isOnList(id))
      .map(([id, question]) => ({ id, ...question }))
      .sort((a, b) => (isBefore(a, b) ? -1 : 1))[0]
  }

  #ask(out: BootstrapEffect[]): void {
    if (!this.#isAsking) this.#round++
    this.#isAsking = true
    const others = this.#others
    for (const id of others) {
      if (this.#asked.has(id)) continue
      this.#asked.add(id)
      this.#askedBefore.delete(id)
      this.#tell(id, 'ask', out)
    }
    if (!others.every((id) => this.#yes.has(id))) return
    this.#hasBegun = true
    out.push({ kind: 'begin' })
  }

  #withdraw(out: BootstrapEffect[]): void {
    if (!this.#isAsking) return
    this.#isAsking = false
    for (const id of this.#asked) {
      this.#askedBefore.add(id)
      this.#tell(id, 'withdrawn', out)
    }
    this.#asked.clear()
    this.#yes.clear()
    this.#no.clear()
  }

  #tell(to: string, word: BootstrapMessage['word'], out: BootstrapEffect[], round = this.#round): void {
    if (!this.#newcomers.has(to)) return
    const place = word === 'ask' ? this.#place : 0
    const reason = word === 'no' ? this.#whyNot(to).slice(0, REASON_CHARACTERS) : ''
    out.push({ kind: 'tell', to, message: { type: 'birth', id: round, word, place, reason } })
  }

  #whyNot(asker: string): string {
    if (this.#members.size > 0) return 'it has found a cluster'
    if (this.#hasBegun) return 'it begins the cluster itself'
    if (!this.#isOnList(asker)) return `its --join does not name ${this.#newcomers.get(asker)!.peerAddress}`
    if (this.#isAsking && this.#missing.length === 0) return 'it stands before the other on the list'
    return this.waitsFor
  }
}

interface Candidate {
  readonly id: string
  readonly place: number
}

function isBefore(a: Candidate, b: Candidate): boolean {
  return a.place === b.place ? a.id < b.id : a.place < b.place
}

function titleOf({ name, peerAddress }: Newcomer): string {
  return `${name} (${peerAddress})`
}

/**
 * True if this node is a stray: it lost its disk and became part of a new cluster, while the old cluster still counts it
 * as a member. A stray serves empty data and takes writes that the others never see. It finds out only when they dial
 * its old address and ask for its name (`seeks` in the handshake), which is when this is called.
 *
 * A node alone in its cluster is a stray. With other members, that is certain only while the cluster is young: all
 * listed nodes lost their disks, and found each other before an unlisted member called. Later, the caller could be a
 * host of a long abandoned cluster that was switched on again, and that must not end a working cluster.
 */
export function isStray(state: ClusterState, wallMs: number): boolean {
  return presentMembers(state).length <= 1 || isYoung(state, wallMs)
}

export function isYoung({ birth }: ClusterState, wallMs: number): boolean {
  return Math.abs(wallMs - birth.bornMs) < limits.youngClusterMs
}
