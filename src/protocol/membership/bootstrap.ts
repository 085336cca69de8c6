/**
 * How a cluster begins where all its nodes are started by the same command, with one list of addresses that names every one of them.
 *
 * A node without a cluster cannot know by itself whether there is none yet, or whether it has only lost its disk. So nobody begins a cluster before everybody on the list
 * was reached and has said that it has none either; a single one that has leads the others in. That leaves the question who begins, to which there must be one answer,
 * also while links break, nodes are started anew, and lists differ:
 *
 *     a (1st)                    b (2nd)                  c (3rd)
 *       │ ── ask, place 0 ────────▶ │ ── ask, place 1 ──────▶ │
 *       │                           │ ◀─── yes ────────────── │
 *       │                           │ ── withdrawn ─────────▶ │      b has heard of a, who stands before it
 *       │ ◀─── yes ──────────────── │                         │
 *       │ ── ask, place 0 ──────────────────────────────────▶ │
 *       │ ◀────────────────────────────────── yes ─────────── │
 *     begins                      joins                     joins
 *
 *  1. Whoever finds itself on its list, and all others of it without a cluster, asks them. It begins when every one has said yes, on links that still stand.
 *  2. A node says yes to one at a time, and takes that back only when the asker says that it has withdrawn, or when the same machine (by name or address) is there anew: another
 *     process that knows nothing, so what the earlier one may have begun is gone. That a link broke says nothing: the asker may have begun.
 *  3. It says yes only to somebody on its own list, and while all of its list is there without a cluster. So a node that was started anew in between, and has forgotten to whom it
 *     said yes, finds that one first: as a member (and joins it), or not at all (and waits).
 *  4. Of two who ask the one that stands earlier on its list goes on, then the one with the lower id. The other withdraws; it cannot have begun, as that takes a yes of the first.
 *
 * Two who begin would both need a yes of each other or of somebody whom both lists name, and 2 and 3 keep that one from giving both. What this costs: one machine of the list that is away
 * keeps the cluster from beginning, and the operator has to take it off the list, or say on one node that it is to begin whatever the others are.
 *
 * An address names the node that says it is its own. One that only led to a node when it was dialled may be a balancer's, and lead the next one elsewhere: two halves of the nodes could each find
 * themselves complete. It is good for finding a cluster, and none begins by it.
 */

import { limits } from '../../limits.js'
import type { BootstrapMessage } from '../../wire/messages.js'
import { type ClusterState, presentMembers } from './state.js'

/** A node without a cluster that is connected. */
export interface Newcomer {
  readonly name: string
  readonly peerAddress: string
  /** It may be asked. One of an earlier build never begins by itself where it has a list, and is nobody's rival. */
  readonly births: boolean
}

interface BootstrapDeps {
  readonly self: string
  /** What this node tells others to dial. */
  readonly ownAddress: string
  readonly list: readonly string[]
  /** Why this node must begin no cluster, though others may; undefined: it may. */
  readonly unfit: string | undefined
}

export type BootstrapEffect =
  | { readonly kind: 'tell'; readonly to: string; readonly message: BootstrapMessage }
  /** Nobody else does. */
  | { readonly kind: 'begin' }

interface Seed {
  /** As the operator wrote it. */
  readonly address: string
  /** The node that it led to last, this one too. */
  leadsTo: string | undefined
  why: string
}

interface VoteRequest {
  readonly round: number
  readonly place: number
}

const RETRY_MS = 1000
/** Of a reason that is passed on: a message is for people, and short. */
const REASON_CHARACTERS = 300

export class Bootstrap {
  readonly #deps: BootstrapDeps
  readonly #list: readonly Seed[]
  readonly #newcomers = new Map<string, Newcomer>()
  readonly #members = new Set<string>()
  /** Who asks this node, as it said last. */
  readonly #voteRequests = new Map<string, VoteRequest>()
  /** To whom this node has said yes. */
  #votedFor: (Newcomer & { readonly id: string }) | undefined
  #isAsking = false
  #hasBegun = false
  #round = 0
  /** In this round: who was asked, and what they said. */
  readonly #asked = new Set<string>()
  readonly #yes = new Set<string>()
  readonly #no = new Map<string, string>()
  /** Asked in rounds before this one: they must hear that it is over. */
  readonly #askedBefore = new Set<string>()
  #againMs = 0
  /** How many nodes were all there at a time, and had no cluster; 1 where that has not been so. */
  #nodes = 1

  constructor(deps: BootstrapDeps) {
    this.#deps = deps
    const once = new Map(deps.list.map((address) => [normalizeAddress(address), address]))
    this.#list = [...once.values()].map((address) => ({
      address,
      leadsTo: undefined,
      why: 'not reached yet',
    }))
  }

  /** This node stands on its list: it was started as all others are. */
  get isListed(): boolean {
    return this.#list.some(({ address, leadsTo }) => this.isOwn(address) || leadsTo === this.#deps.self)
  }

  /** Addresses that have led to a node without a cluster, which has another one itself: they may lead elsewhere when they are dialled again. */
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

  /** The node that this one said yes to is gone, and its machine is there anew. */
  #clearVoteIfRestarted(): void {
    const votedFor = this.#votedFor
    if (votedFor === undefined || this.#newcomers.has(votedFor.id)) return
    for (const { name, peerAddress } of this.#newcomers.values())
      if (votedFor.name === name || votedFor.peerAddress === peerAddress) this.#votedFor = undefined
  }

  /** A node that has a cluster: there is nothing to begin. */
  memberUp(id: string): void {
    this.#members.add(id)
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

  /** An address of the list leads to this peer, which is up; or to this node. */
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
        // It holds itself ready for a question that is over.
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

  /** Call often. What was said may have got lost, and what kept others from saying yes may be over. */
  tick(nowMs: number, out: BootstrapEffect[]): void {
    if (nowMs < this.#againMs || this.#hasBegun) return
    this.#againMs = nowMs + RETRY_MS
    this.#advance(out)
    if (!this.#isAsking) for (const id of this.#askedBefore) this.#tell(id, 'withdrawn', out)
    else for (const id of this.#asked) if (!this.#yes.has(id)) this.#tell(id, 'ask', out)
  }

  /** For whom it waits, in words that go on "… the cluster has not begun: "; '' when for nobody. */
  get waitsFor(): string {
    const missing = this.#missing
    const waits = missing.length > 0 ? `it waits for ${missing.join(' and ')}` : ''
    if (!this.isListed) {
      const { ownAddress } = this.#deps
      return `${waits || 'the others have none yet'}; it begins none itself, as --join does not name its own address, ${ownAddress}`
    }
    if (waits !== '') return waits
    if (this.#votedFor !== undefined) return `it waits for ${titleOf(this.#votedFor)} to begin`
    const reasons = [...this.#no].map(([id, why]) => `${titleOf(this.#newcomers.get(id)!)}: ${why}`)
    if (reasons.length > 0) return `it waits for ${reasons.join('; ')}`
    if (this.#deps.unfit !== undefined) return this.#deps.unfit
    return this.#others.length > 0 ? 'it asks the others who is to begin' : ''
  }

  /** Addresses behind which there is no node without a cluster, as far as known. */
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
    return `it leads to ${who}, which tells others to dial ${known}: write that into --join, or start ${who} with --peer-advertise ${address} if nobody else is behind it`
  }

  /** Of an earlier process at the same address the end may not have been noticed yet: the last one counts. */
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

  /** Everybody on the list is there, and nobody has a cluster. */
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

  /** Something has changed: is it time to ask, to say yes, to begin? */
  #advance(out: BootstrapEffect[]): void {
    if (this.#hasBegun || !this.#isComplete) return
    this.#nodes = this.#others.length + 1
    if (this.#votedFor !== undefined) return
    const first = this.#bestCandidate()
    const own = { id: this.#deps.self, place: this.#place }
    const mayAsk = this.#deps.unfit === undefined && own.place >= 0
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
      if (this.#asked.has(id) || !this.#newcomers.get(id)!.births) continue
      this.#asked.add(id)
      this.#askedBefore.delete(id)
      this.#tell(id, 'ask', out)
    }
    if (!others.every((id) => this.#yes.has(id) || !this.#newcomers.get(id)!.births)) return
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

/** Two spellings that mean the same everywhere. */
function normalizeAddress(address: string): string {
  return address.toLowerCase().replace(/^localhost:/, '127.0.0.1:')
}

function titleOf({ name, peerAddress }: Newcomer): string {
  return `${name} (${peerAddress})`
}

/**
 * A stray: a node that lost its disk and has begun a cluster of its own, while the others still know it as a member. It was started without a word of them, so it serves
 * what is empty, and takes writes that nobody else will see. It cannot know that. The others do: they dial its old address, find somebody else there, and say whom they seek
 * (`seeks` in src/wire/handshake.ts). This says whether the one that hears its own name then is the one who is wrong.
 */

interface StrayEvidence {
  readonly state: ClusterState
  readonly self: string
  /** Another member of its own cluster is connected. */
  readonly hearsOthers: boolean
  readonly wallMs: number
}

/**
 * Alone in its cluster it is. Beside others that is certain only while their cluster is young: two of three that lost their disks have found each other before the third one called. The one that
 * began it goes first, and then each that is left behind. Later on whoever calls may as well be a machine of a cluster that was given up long ago, switched on again, and
 * that must not end one which is at work.
 */
export function isStray({ state, self, hearsOthers, wallMs }: StrayEvidence): boolean {
  if (presentMembers(state).length <= 1) return true
  const isYoung = Math.abs(wallMs - state.birth.bornMs) < limits.youngClusterMs
  return isYoung && (!hearsOthers || founderOf(state) === self)
}

/** Who let itself in. */
function founderOf({ changes }: ClusterState): string | undefined {
  return changes.find(({ kind, author, member }) => kind === 'join' && author === member)?.member
}
