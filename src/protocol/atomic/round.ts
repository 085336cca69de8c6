/**
 * A round of CASPaxos for the requests that wait for one atomic key (docs/internals/correctness.md).
 *
 *     look ──▶ read ──▶ answers             if no request writes, and a majority has one settled row
 *       │        │
 *       └────────┴──▶ prepare ──▶ accept ──▶ answers
 *                        └───────────┴──▶ pause ──▶ look          after a rival's ballot, or a change of voters
 *
 * A write in a streak (streak.ts) begins at the accept. The look is this node's own vote for a read. It tells which
 * way to go, and spares the others sending the value.
 *
 * Such an accept may leave out spare owners. It asks them only if another voter dissents or is late.
 *
 * Every answer rests on a state that a majority has accepted, also a refusal: a state that only one owner has accepted
 * may yet be dropped.
 */
import type { Failure } from '../../common/errors.js'
import type { AtomicAsk, AtomicVote } from '../../wire/atomic.js'
import { ReplicaStatus } from '../../wire/fields.js'
import { quorum } from '../coordinator/quorum.js'
import { type Effect, type Input, NO_NODES, type StateMachine } from '../effects.js'
import type { PauseMark } from '../liveness/pause-mark.js'
import type { LeaseClock, Proposal } from './decide.js'
import { type Electorate, shortList } from './electorate.js'
import { endsTransaction } from './holds.js'
import {
  decideWithReceipts,
  encodeReceipts,
  type Signature,
  type TicketedCandidate,
  type TicketedDecision,
  type TicketedVerdict,
} from './receipts.js'
import { decodeRegister, encodeAccepted, joinRegisters, NO_REGISTER, type Register } from './register.js'
import { mayGoOn, preparedBallot, type Streak } from './streak.js'

export interface RoundRequest extends TicketedCandidate {
  readonly deadlineMs: number
  /** Of a write: from its arrival at this node. */
  readonly pauseMark?: PauseMark | undefined
  /** The round adds to them. While there are none, the write cannot take effect. */
  proposals: readonly Proposal[]
}

/** What the node knows when an attempt begins. */
export interface Outlook {
  readonly electorate: Electorate
  /** The holders that are up and complete, in the order in which a read asks them. */
  readonly voters: readonly string[]
  /** The holders that are new processes of members, and are about to connect. */
  readonly starting?: readonly string[]
  /** The voters that have held up a request lately. A read does not wait for them if it can do without. */
  readonly late?: readonly string[]
  readonly floor: number
  /** How long a voter usually takes at most. */
  readonly lateAfterMs: number
}

/** Reads the node's knowledge, clock and randomness. It changes nothing outside. */
export interface RoundContext {
  readonly self: string
  outlook(rowKey: Uint8Array): Outlook
  wallMs(): number
  readonly leases?: LeaseClock
  /** A ballot from the clock, `count` above the last one. */
  clockBallot(count: number): number
  /** A random integer below `bound`. */
  chance(bound: number): number
}

export interface RoundTask {
  readonly id: number
  readonly rowKey: Uint8Array
  readonly requests: readonly RoundRequest[]
  /** False if another owner leads the key. The round then only reads. */
  readonly mayPropose: boolean
  readonly signature: Signature
  /** The key's streak, which no other round may have. */
  readonly streak: Streak | undefined
  /** The owners that an accept of the streak may leave out. */
  readonly spare?: readonly string[] | undefined
}

export type RoundOutcome =
  | {
      readonly status: 'decided'
      /** Those that were not late. */
      readonly requests: readonly RoundRequest[]
      readonly verdicts: readonly TicketedVerdict[]
    }
  /** A read was not enough, and the round may not propose. */
  | { readonly status: 'unsettled' }
  | Failure

type Effects = Effect<RoundOutcome>[]
type Phase = 'look' | 'read' | 'prepare' | 'accept' | 'pause' | 'over'

/** Why a node's vote does not count. After `rival` and `stale` another attempt may succeed. */
type Dissent = 'rival' | 'stale' | 'away' | 'full' | 'overloaded' | 'unsynced'

/** A phase without a majority begins again after this time, which doubles for slow disks. */
const PHASE_MS = 500
const LOOK_MS = 100
const PAUSE_MS = 25
const LONGEST_PAUSE_MS = 200
/** A round that has proposed a write waits this long for a majority to return, to spare its client the doubt. */
const PATIENCE_MS = 1_000
/** How often a round looks whether the processes that it waits for have started. */
const START_PAUSE_MS = 100
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)

/** True for a write that a pause has caught before its first proposal. A later one must find out what became of the first. */
export function hasWaited({ pauseMark, proposals }: RoundRequest): boolean {
  return proposals.length === 0 && pauseMark?.hasWaited === true
}

function isLate(request: RoundRequest, nowMs: number): boolean {
  return nowMs >= request.deadlineMs || hasWaited(request)
}

export class AtomicRound implements StateMachine<RoundOutcome> {
  readonly id: number
  readonly rowKey: Uint8Array
  readonly deadlineMs: number
  lateMs = NEVER
  /** Attempts that a rival's ballot has ended. */
  collisions = 0
  /** Accepts that needed no prepare. */
  preparesSkipped = 0
  /** What the key's next round may go on from: the given streak while it is unused, or the state last accepted. */
  streak: Streak | undefined
  /** The owners that the present accept, or the chosen one, has left out. */
  leftOut: readonly string[] = NO_NODES
  readonly #spare: readonly string[]
  readonly #context: RoundContext
  readonly #mayPropose: boolean
  readonly #signature: Signature
  #requests: readonly RoundRequest[]
  #outlook: Outlook
  #phase: Phase = 'look'
  /** Numbers the phases, so that a late vote counts for no other. */
  #step = 0
  #ballot = 0
  /** The highest promise and floor seen. */
  #promised = 0
  #floor = 0
  #own: Register = NO_REGISTER
  #decision: TicketedDecision | undefined
  #proposed: Uint8Array = NOTHING
  readonly #awaited = new Set<string>()
  readonly #votes = new Map<string, Register>()
  readonly #dissents = new Map<string, Dissent>()
  #phaseMs = PHASE_MS
  #patientUntilMs = NEVER

  constructor(task: RoundTask, context: RoundContext) {
    const { id, rowKey, requests, mayPropose, signature, streak, spare = NO_NODES } = task
    this.id = id
    this.rowKey = rowKey
    this.deadlineMs = requests.reduce((latest, { deadlineMs }) => Math.max(latest, deadlineMs), 0)
    this.#context = context
    this.#mayPropose = mayPropose
    this.#signature = signature
    this.streak = streak
    this.#spare = spare
    this.#requests = requests
    this.#outlook = context.outlook(rowKey)
  }

  /** The other phases ask all voters. */
  overdue(nowMs: number): readonly string[] {
    const hasChosen = this.#phase === 'look' || this.#phase === 'read'
    return hasChosen && nowMs >= this.lateMs ? [...this.#awaited] : NO_NODES
  }

  start(nowMs: number, out: Effects): void {
    const { voters, late, floor } = this.#outlook
    const { self } = this.#context
    this.#enter('look', nowMs + LOOK_MS)
    this.#own = NO_REGISTER
    this.#floor = Math.max(this.#floor, floor)
    if (!this.#hasMajority((node) => voters.includes(node))) return this.#noMajority(nowMs, out)
    if (this.#skipsPrepare(nowMs, out)) return
    if (voters.includes(self) && late?.includes(self) !== true) this.#ask([self], out)
    else this.#looked(nowMs, out)
  }

  step(input: Input, nowMs: number, out: Effects): void {
    if (this.#phase === 'over') return
    switch (input.kind) {
      case 'answer':
        if (input.message.type === 'atomicVote') this.#voted(input.from, input.message, nowMs, out)
        return
      case 'unsent':
      case 'lost':
      case 'suspected':
        if (!this.#awaited.delete(input.to)) return
        this.#dissents.set(input.to, 'away')
        return this.#tally(nowMs, out)
      case 'placement':
        if (this.#phase === 'pause') this.#again(nowMs, out)
        return
      case 'late':
        return this.#late(nowMs, out)
      default:
    }
  }

  expire(_nowMs: number, out: Effects): void {
    this.#finish({ status: 'error', code: 'TIMEOUT' }, out)
  }

  #enter(phase: Phase, lateMs: number): void {
    this.#phase = phase
    this.lateMs = lateMs
    this.#step++
    // `clear` allocates, even if there is nothing to clear.
    if (this.#awaited.size > 0) this.#awaited.clear()
    if (this.#votes.size > 0) this.#votes.clear()
    if (this.#dissents.size > 0) this.#dissents.clear()
  }

  #again(nowMs: number, out: Effects): void {
    this.#outlook = this.#context.outlook(this.rowKey)
    this.start(nowMs, out)
  }

  #late(nowMs: number, out: Effects): void {
    if (this.#phase === 'look') return this.#looked(nowMs, out)
    if (this.#phase === 'pause') return this.#again(nowMs, out)
    if (this.#phase === 'read' && this.#askTheRest(nowMs, out)) return
    if (this.leftOut.length > 0) return this.#askLeftOut(out)
    if (this.#votes.size + this.#dissents.size <= 1) this.#phaseMs *= 2
    if (this.#phase === 'read') this.#prepare(nowMs, out)
    else this.#retry(nowMs, out)
  }

  /** A read begins with as few voters as it needs, this node among them. */
  #looked(nowMs: number, out: Effects): void {
    const { voters, electorate, lateAfterMs } = this.#outlook
    const hasProposed = this.#requests.some(({ proposals }) => proposals.length > 0)
    if (hasProposed || this.#decideAt(Number.MAX_SAFE_INTEGER, this.#own).isChanged)
      return this.#prepare(nowMs, out)
    this.#phase = 'read'
    const asksFewest = electorate.lists.length === 1 && this.#votes.size === 1 && isSettled(this.#own)
    const others = voters.filter((voter) => !this.#isAsked(voter))
    const asked = asksFewest ? others.slice(0, quorum(electorate.holders.length) - 1) : others
    // With no voter left to ask, being late leads to a prepare. Distance alone must not: watches would read again for ever.
    this.lateMs = nowMs + (asked.length < others.length ? lateAfterMs : this.#phaseMs)
    this.#ask(asked, out)
    this.#tally(nowMs, out)
  }

  #askTheRest(nowMs: number, out: Effects): boolean {
    const rest = this.#outlook.voters.filter((voter) => !this.#isAsked(voter))
    if (rest.length > 0) this.lateMs = nowMs + this.#phaseMs
    this.#ask(rest, out)
    return rest.length > 0
  }

  #askLeftOut(out: Effects): void {
    this.#ask(this.leftOut, out, this.#proposed)
    this.leftOut = NO_NODES
  }

  #isAsked(node: string): boolean {
    return this.#awaited.has(node) || this.#votes.has(node) || this.#dissents.has(node)
  }

  /** Goes on with the streak, if there is a write. Like a prepare, it leaves room for a version for each request. */
  #skipsPrepare(nowMs: number, out: Effects): boolean {
    const { streak } = this
    const { electorate, voters } = this.#outlook
    if (streak === undefined || !this.#mayPropose) return false
    const ballot = streak.ballot + this.#requests.length
    if (!mayGoOn(streak, ballot, electorate.digest, this.#floor)) return false
    if (this.#requests.some((request) => isLate(request, nowMs))) return false
    const decision = this.#decideAt(ballot, decodeRegister(streak.object))
    if (!decision.isChanged) return false
    this.preparesSkipped++
    this.#takeBallot(ballot)
    const spare = this.#spare
    if (spare.length > 0 && this.#hasMajority((node) => voters.includes(node) && !spare.includes(node)))
      this.leftOut = spare
    this.#propose(decision, nowMs, out)
    return true
  }

  #takeBallot(ballot: number): void {
    this.streak = undefined
    this.#ballot = ballot
    this.#promised = Math.max(this.#promised, ballot)
  }

  /** The ballot leaves room for a version for each increment. */
  #prepare(nowMs: number, out: Effects): void {
    if (!this.#mayPropose) return this.#finish({ status: 'unsettled' }, out)
    const count = this.#requests.length
    const least = Math.max(Math.max(this.#promised, this.#floor) + count, this.#context.clockBallot(count))
    this.#takeBallot(preparedBallot(least))
    this.#enter('prepare', nowMs + this.#phaseMs)
    this.#ask(this.#outlook.electorate.holders, out)
  }

  #accept(register: Register, nowMs: number, out: Effects): void {
    this.#requests = this.#requests.filter((request) => !isLate(request, nowMs))
    if (this.#requests.length === 0) return this.expire(nowMs, out)
    this.#propose(this.#decideAt(this.#ballot, register), nowMs, out)
  }

  #propose(decision: TicketedDecision, nowMs: number, out: Effects): void {
    const ballot = this.#ballot
    for (const index of decision.writers) {
      const request = this.#requests[index]!
      request.proposals = [
        ...request.proposals,
        { ballot, result: decision.verdicts[index] as Proposal['result'] },
      ]
    }
    this.#decision = decision
    this.#enter('accept', nowMs + this.#phaseMs)
    this.#proposed = encodeAccepted(ballot, decision.state, encodeReceipts(decision.receipts))
    const asked = this.#outlook.electorate.holders.filter((node) => !this.leftOut.includes(node))
    this.#ask(asked, out, this.#proposed)
  }

  #decideAt(ballot: number, register: Register): TicketedDecision {
    const { leases } = this.#context
    const moment = { ballot, wallMs: this.#context.wallMs(), leases, floor: this.#floor }
    return decideWithReceipts(register, this.#requests, moment, this.#signature)
  }

  #ask(nodes: readonly string[], out: Effects, object: Uint8Array = NOTHING): void {
    const phase = this.#phase === 'prepare' || this.#phase === 'accept' ? this.#phase : 'read'
    const message: AtomicAsk = {
      type: 'atomicAsk',
      id: this.id,
      step: this.#step,
      electorate: this.#outlook.electorate.digest,
      phase,
      ballot: phase === 'read' ? 0 : this.#ballot,
      known: this.#own.state === undefined ? 0 : this.#own.accepted,
      addsValue: phase === 'accept' && this.#addsValue(this.#decision!),
      rowKey: this.rowKey,
      object,
    }
    for (const to of nodes) {
      this.#awaited.add(to)
      out.push({ kind: 'send', conversation: this.id, to, message })
    }
  }

  /** A full disk refuses a transaction's write at its hold. After the commit it would be too late. */
  #addsValue({ writers, state: { hold } }: TicketedDecision): boolean {
    if (hold?.stamp === this.#ballot) return hold.writes
    return writers.some((index) => !endsTransaction(this.#requests[index]!.operation))
  }

  #voted(from: string, vote: AtomicVote, nowMs: number, out: Effects): void {
    if (vote.step !== this.#step || !this.#awaited.delete(from)) return
    if (vote.status === ReplicaStatus.stale && from !== this.#context.self)
      out.push({ kind: 'learn', conversation: this.id, from, state: vote.object })
    const dissent = vote.status === ReplicaStatus.ok ? this.#rivalIn(vote) : dissentOf(vote.status)
    if (dissent !== undefined) this.#dissents.set(from, dissent)
    else this.#votes.set(from, this.#registerIn(vote))
    if (this.#phase === 'look') this.#own = this.#votes.get(from) ?? NO_REGISTER
    this.#tally(nowMs, out)
  }

  /** An owner promises a ballot only once, so that two coordinators never share one. */
  #rivalIn({ promised, floor }: AtomicVote): 'rival' | undefined {
    this.#promised = Math.max(this.#promised, promised)
    this.#floor = Math.max(this.#floor, floor)
    if (this.#phase === 'prepare') return Math.max(promised, floor) < this.#ballot ? undefined : 'rival'
    return this.#phase === 'accept' && promised > this.#ballot ? 'rival' : undefined
  }

  /** A vote leaves out the state that this node has itself. */
  #registerIn({ promised, accepted, hasState, object }: AtomicVote): Register {
    if (!hasState) return { promised, accepted, state: undefined }
    const { state, receipts } = object.length > 0 ? decodeRegister(object) : this.#own
    return { promised, accepted, state, receipts }
  }

  #tally(nowMs: number, out: Effects): void {
    if (this.#phase === 'look') return this.#looked(nowMs, out)
    if (this.#phase === 'read') return this.#tallyRead(nowMs, out)
    if (this.leftOut.length > 0 && this.#dissents.size > 0) this.#askLeftOut(out)
    const votes = this.#votes
    if (this.#hasMajority((node) => votes.has(node))) {
      if (this.#phase === 'accept') this.#chosen(out)
      else this.#accept([...votes.values()].reduce(joinRegisters), nowMs, out)
    } else if (this.#hasMajority((node) => votes.has(node) || this.#awaited.has(node))) this.#hurry(nowMs)
    else if (this.#hasMajority((node) => this.#mayVoteLater(node))) this.#retry(nowMs, out)
    else this.#noMajority(nowMs, out)
  }

  /** A read needs a majority that holds one state, and has promised nothing beyond it. */
  #tallyRead(nowMs: number, out: Effects): void {
    const votes = this.#votes
    const settled = [...votes.values()].find(
      (one) => isSettled(one) && this.#hasMajority((node) => areAlike(votes.get(node), one)),
    )
    if (settled !== undefined) {
      const decision = this.#decideAt(Number.MAX_SAFE_INTEGER, settled)
      return decision.isChanged ? this.#prepare(nowMs, out) : this.#decided(decision, out)
    }
    const [first = NO_REGISTER] = votes.values()
    const differ = this.#dissents.size > 0 || [...votes.values()].some((one) => !areAlike(one, first))
    if (differ || this.#awaited.size === 0) this.#askTheRest(nowMs, out)
    if (this.#awaited.size > 0) {
      const awaitsOnlyLate = [...this.#awaited].every((node) => this.#outlook.late?.includes(node))
      if (awaitsOnlyLate && this.#hasMajority((node) => votes.has(node))) this.#prepare(nowMs, out)
      else if (differ || !isSettled(first)) this.#hurry(nowMs, true)
    } else if (this.#hasMajority((node) => votes.has(node))) this.#prepare(nowMs, out)
    else if (this.#hasMajority((node) => this.#mayVoteLater(node))) this.#retry(nowMs, out)
    else this.#noMajority(nowMs, out)
  }

  /** The phase hangs on a slow voter, although another attempt could do without it. */
  #hurry(nowMs: number, isRead = false): void {
    const mayDoWithout = (node: string) => !this.#awaited.has(node) && this.#mayVoteLater(node)
    if ((isRead || this.#dissents.size > 0) && this.#hasMajority(mayDoWithout))
      this.lateMs = Math.min(this.lateMs, nowMs + this.#outlook.lateAfterMs)
  }

  #mayVoteLater(node: string): boolean {
    const dissent = this.#dissents.get(node)
    return this.#votes.has(node) || this.#awaited.has(node) || dissent === 'rival' || dissent === 'stale'
  }

  #hasMajority(counts: (node: string) => boolean): boolean {
    return shortList(this.#outlook.electorate, counts) === undefined
  }

  /** The first collision is usually with a ballot that has finished. Rivals that go on back off at random. */
  #retry(nowMs: number, out: Effects): void {
    const dissents = [...this.#dissents.values()]
    if (dissents.includes('stale')) return this.#enter('pause', nowMs + PAUSE_MS)
    if (!dissents.includes('rival') || this.collisions++ === 0) return this.#again(nowMs, out)
    const boundMs = Math.min(LONGEST_PAUSE_MS, PAUSE_MS * this.collisions)
    this.#enter('pause', nowMs + this.#context.chance(boundMs))
  }

  /** True if only processes that are starting are missing for a majority, and there is time to look again. */
  #awaitsStart(nowMs: number): boolean {
    const { voters, starting = [] } = this.#outlook
    if (this.#hasMajority((node) => voters.includes(node))) return false
    if (this.#requests.some(({ deadlineMs }) => nowMs + 2 * START_PAUSE_MS >= deadlineMs)) return false
    return this.#hasMajority((node) => voters.includes(node) || starting.includes(node))
  }

  #noMajority(nowMs: number, out: Effects): void {
    if (this.#awaitsStart(nowMs)) return this.#enter('pause', nowMs + START_PAUSE_MS)
    if (this.#requests.some(({ proposals }) => proposals.length > 0)) {
      this.#patientUntilMs = Math.min(this.#patientUntilMs, nowMs + PATIENCE_MS)
      const isFull = [...this.#dissents.values()].includes('full')
      if (nowMs < this.#patientUntilMs && !isFull) return this.#enter('pause', nowMs + 2 * PAUSE_MS)
    }
    const { electorate, voters } = this.#outlook
    const mayVote = (node: string) =>
      this.#phase === 'look' ? voters.includes(node) : this.#mayVoteLater(node)
    const list = shortList(electorate, mayVote)!
    const dissents = list.map((node) => this.#dissents.get(node))
    this.#finish(refusal(dissents, list.filter(mayVote).length), out)
  }

  #chosen(out: Effects): void {
    const { electorate } = this.#outlook

    this.streak = { ballot: this.#ballot, object: this.#proposed, electorate: electorate.digest }
    this.#decided(this.#decision!, out)
  }

  #decided({ verdicts }: TicketedDecision, out: Effects): void {
    this.#finish({ status: 'decided', requests: this.#requests, verdicts }, out)
  }

  #finish(outcome: RoundOutcome, out: Effects): void {
    this.#enter('over', NEVER)
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}

function isSettled({ promised, accepted }: Register): boolean {
  return promised === accepted
}

function areAlike(one: Register | undefined, other: Register): boolean {
  if (one === undefined || one.promised !== other.promised || one.accepted !== other.accepted) return false
  return (one.state === undefined) === (other.state === undefined)
}

function dissentOf(status: ReplicaStatus): Dissent {
  switch (status) {
    case ReplicaStatus.stale:
      return 'stale'
    case ReplicaStatus.full:
      return 'full'
    case ReplicaStatus.overloaded:
      return 'overloaded'
    case ReplicaStatus.refused:
      return 'unsynced'
    default:
      return 'away'
  }
}

/** `dissents`: one entry for each node of the list that lacks its majority. */
function refusal(dissents: readonly (Dissent | undefined)[], got: number): Failure {
  const n = dissents.length
  const numbers = { needed: quorum(n), got, n }
  const sentence = `An atomic key needs ${numbers.needed} of its ${n} owners, and ${got} can vote.`
  if (dissents.includes('full'))
    return { status: 'error', code: 'STORAGE_FULL', message: `${sentence} An owner's disk is full.`, numbers }
  const why = dissents.includes('unsynced')
    ? ' A node with --durability os never votes.'
    : dissents.includes('overloaded')
      ? ' An owner is overloaded.'
      : ''
  return { status: 'error', code: 'QUORUM_UNMET', message: sentence + why, numbers }
}
