/**
 * A get (paper 4.5): ask the owners, answer when R distinct ones have, with every causally unrelated version; stay on for
 * the stragglers, then repair whoever turned out to be behind (read repair).
 *
 * Owners that R does not need may be spared. They are asked all the same as soon as one that was asked is late, cannot say, or has something else than the
 * others: then nobody's answer can be done without.
 *
 * The coordinator is an owner: it reads its own row first and sends the digest of it along, so that a replica that agrees answers
 * with one byte instead of the value. Converged replicas thus move no values and merge nothing. One that holds a large object which
 * differs answers with its skeleton first: what it lacks is all that is asked of a replica that is behind, and of several that are ahead alike one is
 * asked for the object (see read.ts).
 *
 * Where its own row takes long (a slow disk), it does not wait for it: the others are asked as well. Then, too, a large object comes from one of them only.
 *
 * For an owner that is away, the next node beyond the owners is asked: it may hold a hint for that owner (paper 4.6). What it shows is
 * merged in any case; with a sloppy quorum it also counts, where the owners themselves are too few. When no owner can be reached, a
 * node that is none coordinates and begins with what it keeps itself.
 *
 * A replica that may lack rows (it lost its disk and is being filled again) is merged but does not count: its "missing" means
 * "unknown". A row that cannot be trusted likewise.
 */
import type { Failure } from '../../errors.js'
import {
  checkObject,
  compareMetadata,
  digestOf,
  mergeObjects,
  mergeObjectsBound,
  RELATION,
} from '../../kernel/index.js'
import { type ReplicaRow, ReplicaStatus } from '../../wire/messages.js'
import type { Effect, Input, Placement, StateMachine } from '../effects.js'
import { type QuorumChoice, QuorumTally, quorumOf } from './quorum.js'

export interface Found {
  readonly status: 'ok'
  readonly object: Uint8Array | undefined
  readonly fastest: string
}

export interface ReadRequest {
  readonly id: number
  readonly self: string
  readonly rowKey: Uint8Array
  /** R */
  readonly needed: number
  /** What R came from: asked for anew where another list of owners is read. Absent: that number. */
  readonly choice?: QuorumChoice | undefined
  /** Nodes that stand in for owners count towards R. */
  readonly sloppy: boolean
  readonly placement: Placement
  readonly deadlineMs: number
  /** Owners other than this node that are asked only if the rest does not do. */
  readonly skipped?: readonly string[]
  /** So long the rest may take. */
  readonly lateAfterMs?: number
}

interface Answer {
  readonly from: string
  readonly object: Uint8Array | undefined
}

/** The node's own row is in memory, or some milliseconds away on any disk that works. */
const OWN_ROW_LATE_MS = 100

const ABSENT = new Uint8Array(16)
/** No object has this digest: "show me what you have, and of a large object its skeleton first". */
const UNLIKE_ANY = new Uint8Array(16).fill(0xff)
const NOTHING = new Uint8Array(0)
const NO_NODES: readonly never[] = []

export class ReadMachine implements StateMachine {
  readonly id: number
  readonly deadlineMs: number
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #tally: QuorumTally
  readonly #choice: QuorumChoice
  readonly #answers: Answer[] = []
  readonly #pending = new PendingObjects()
  #placement: Placement
  /** Digest of the local object, once it is read. */
  #digest: Uint8Array = UNLIKE_ANY
  #merged: Uint8Array | undefined
  #agreed = true
  #replied = false
  /** The others have been asked. */
  #asked = false
  #lateMs = Number.POSITIVE_INFINITY
  #skipped: readonly string[]
  readonly #lateAfterMs: number

  constructor(request: ReadRequest) {
    const { placement, self } = request
    this.id = request.id
    this.#self = self
    this.rowKey = request.rowKey
    this.deadlineMs = request.deadlineMs
    this.#placement = placement
    this.#choice = request.choice ?? request.needed
    this.#skipped = request.skipped ?? NO_NODES
    this.#lateAfterMs = request.lateAfterMs ?? 0
    this.#tally = new QuorumTally(placement.owners, request.needed, request.sloppy)
    if (!placement.owners.includes(self)) this.#tally.useSelfAsFallback(self, placement)
  }

  get lateMs(): number {
    return this.#lateMs
  }

  get heldBytes(): number {
    return this.#merged?.length ?? 0
  }

  start(nowMs: number, out: Effect[]): void {
    this.#lateMs = nowMs + OWN_ROW_LATE_MS
    out.push({ kind: 'read', conversation: this.id, rowKey: this.rowKey })
  }

  step(input: Input, nowMs: number, out: Effect[]): void {
    switch (input.kind) {
      case 'row':
        this.#local(input, nowMs, out)
        break
      case 'answer':
        if (input.message.type !== 'replicaRow') return
        this.#answer(input.from, input.message, nowMs, out)
        break
      case 'unsent':
      case 'lost':
      case 'suspected':
        this.#unavailable(input.to, nowMs, out)
        break
      case 'placement':
        this.#updatePlacement(input.placement, nowMs, out)
        break
      case 'late':
        this.#lateMs = Number.POSITIVE_INFINITY
        if (this.#asked) this.#askSkipped(nowMs, out)
        else {
          this.#asked = true
          this.#skipped = NO_NODES
          this.#askOthers(nowMs, out)
        }
        break
      default:
        return
    }
    this.#resolvePending(nowMs, out)
    if (this.#skipped.length > 0 && this.#asked && !this.#canSkip) this.#askSkipped(nowMs, out)
    this.#conclude(out)
  }

  /** Those who were asked agree so far, and are enough if the rest of them does as well. */
  get #canSkip(): boolean {
    const { got, open, needed } = this.#tally
    return this.#agreed && got + open - this.#skipped.length >= needed
  }

  expire(_nowMs: number, out: Effect[]): void {
    if (!this.#replied) this.#reply(out, timedOut(this.#tally, this.#placement.owners.length))
    this.#close(out)
  }

  #local(row: Input & { kind: 'row' }, nowMs: number, out: Effect[]): void {
    this.#lateMs = Number.POSITIVE_INFINITY
    if (row.object === undefined) this.#digest = row.known ? ABSENT : UNLIKE_ANY
    else this.#digest = digestOf(row.object)
    if (this.#answers.length === 0) this.#merged = row.object
    else if (row.object !== undefined) this.#merge(row.object)
    else if (this.#merged !== undefined) this.#agreed = false
    this.#take(this.#self, row.object, row.counts && row.known)
    const first = !this.#asked
    this.#asked = true
    if (!row.known) this.#unavailable(this.#self, nowMs, out)
    if (first) this.#askOthers(nowMs, out)
  }

  /** Every owner but this node, and those that are spared. */
  #askOthers(nowMs: number, out: Effect[]): void {
    if (this.#skipped.length > 0) this.#lateMs = nowMs + this.#lateAfterMs
    for (const owner of this.#placement.owners)
      if (owner !== this.#self && !this.#skipped.includes(owner)) this.#askOwner(owner, nowMs, out)
  }

  #askSkipped(nowMs: number, out: Effect[]): void {
    const skipped = this.#skipped
    this.#skipped = NO_NODES
    this.#lateMs = Number.POSITIVE_INFINITY
    for (const owner of skipped) this.#askOwner(owner, nowMs, out)
  }

  #askOwner(owner: string, nowMs: number, out: Effect[]): void {
    if (this.#tally.isOpen(owner)) this.#ask(owner, this.#digest, nowMs, out)
    else this.#askFallback(owner, nowMs, out)
  }

  /** With no digest at all: for the object itself, whatever it is. */
  #ask(owner: string, digest: Uint8Array, nowMs: number, out: Effect[]): void {
    const message = {
      type: 'replicaRead',
      id: this.id,
      leftMs: Math.max(0, Math.ceil(this.deadlineMs - nowMs)),
      ring: this.#placement.ring,
      rowKey: this.rowKey,
      digest,
    } as const
    out.push({ kind: 'send', conversation: this.id, to: owner, message })
  }

  /** An owner, or one who stands in for one, is not to be expected to show anything. */
  #unavailable(node: string, nowMs: number, out: Effect[]): void {
    const owner = this.#tally.fallbackTarget(node) ?? node
    this.#pending.forget(node)
    if (owner === node) this.#tally.fail(node)
    else this.#tally.failFallback(node)
    if (this.#asked && this.#placement.owners.includes(owner)) this.#askFallback(owner, nowMs, out)
  }

  #askFallback(owner: string, nowMs: number, out: Effect[]): void {
    if (this.#tally.hasCounted(owner) || this.#tally.hasFallback(owner)) return
    const node = this.#tally.nextFallback(owner, this.#placement, this.#self)
    if (node !== undefined) this.#ask(node, this.#digest, nowMs, out)
  }

  #answer(from: string, row: ReplicaRow, nowMs: number, out: Effect[]): void {
    const isFallback = this.#tally.fallbackTarget(from) !== undefined
    if (!this.#tally.isOpen(from) && this.#hasAnswered(from)) return
    if (row.status === ReplicaStatus.metadata) {
      this.#agreed = false
      this.#pending.add(from, row.object, !row.incomplete)
      return
    }
    this.#pending.forget(from)
    switch (row.status) {
      case ReplicaStatus.same:
        this.#take(from, this.#answers[0]?.object, !row.incomplete)
        return
      case ReplicaStatus.ok:
        if (this.#merge(row.object)) this.#take(from, row.object, !row.incomplete)
        else this.#unavailable(from, nowMs, out)
        return
      case ReplicaStatus.missing:
        if (this.#merged !== undefined && !isFallback) this.#agreed = false
        this.#take(from, undefined, !row.incomplete)
        return
      case ReplicaStatus.stale:
        out.push({ kind: 'learn', conversation: this.id, from, state: row.state })
        return
      case ReplicaStatus.unknown:
        this.#agreed = false
        this.#take(from, undefined, false)
        this.#unavailable(from, nowMs, out)
        return
      default:
        this.#unavailable(from, nowMs, out)
    }
  }

  /** Who told its versions without their values counts once all of them are here: from this node, from others, or from itself, asked once more. */
  #resolvePending(nowMs: number, out: Effect[]): void {
    for (const { from, counts, standing } of this.#pending.takeResolved(this.#merged)) {
      if (standing === 'malformed') this.#unavailable(from, nowMs, out)
      else this.#take(from, standing === 'alike' ? this.#merged : undefined, counts)
    }
    for (const from of this.#pending.toAsk()) this.#ask(from, NOTHING, nowMs, out)
  }

  /** One that failed (it was suspected) may answer all the same. */
  #hasAnswered(node: string): boolean {
    return this.#answers.some(({ from }) => from === node)
  }

  #take(from: string, object: Uint8Array | undefined, counts: boolean): void {
    this.#answers.push({ from, object })
    const isFallback = this.#tally.fallbackTarget(from) !== undefined
    if (counts && isFallback) this.#tally.countFallback(from)
    else if (counts) this.#tally.count(from)
    else if (isFallback) this.#tally.failFallback(from)
    else this.#tally.fail(from)
  }

  /** False when the peer's bytes are no object. */
  #merge(object: Uint8Array): boolean {
    this.#agreed = false
    if (this.#merged === undefined) {
      if (checkObject(object) !== 0) return false
      this.#merged = object
      return true
    }
    const out = Buffer.allocUnsafe(mergeObjectsBound(this.#merged, object))
    const length = mergeObjects(this.#merged, object, out)
    if (length > 0) this.#merged = out.subarray(0, length)
    return length > 0
  }

  /** The table changed under way: only its owners count from now on; ask those not asked under it and not yet heard. */
  #updatePlacement(placement: Placement, nowMs: number, out: Effect[]): void {
    this.#placement = placement
    this.#skipped = NO_NODES
    this.#pending.clear()
    this.#tally.place(placement.owners, quorumOf(this.#choice, placement.owners.length))
    if (!placement.owners.includes(this.#self)) this.#tally.useSelfAsFallback(this.#self, placement)
    for (const owner of placement.owners) {
      if (!this.#tally.isOpen(owner)) continue
      if (owner !== this.#self) this.#ask(owner, this.#digest, nowMs, out)
      // It stood in until now; as an owner it counts with what it holds now.
      else if (this.#hasAnswered(owner))
        out.push({ kind: 'read', conversation: this.id, rowKey: this.rowKey })
    }
  }

  #conclude(out: Effect[]): void {
    if (!this.#replied && this.#answers.length > 0) {
      if (this.#tally.enough) this.#reply(out, { status: 'ok', object: this.#merged, fastest: this.#self })
      else if (this.#tally.hopeless) this.#reply(out, unmetRead(this.#tally, this.#placement.owners.length))
    }
    if (this.#replied && this.#isOver) this.#close(out)
  }

  /** Nobody who was asked may still answer. */
  get #isOver(): boolean {
    const { allAnswered, open } = this.#tally
    return allAnswered || (this.#skipped.length > 0 && open === this.#skipped.length)
  }

  #reply(out: Effect[], outcome: Found | Failure): void {
    this.#replied = true
    out.push({ kind: 'done', conversation: this.id, outcome })
  }

  /** Read repair: every owner that answered something else than the merged object gets it. It merges; nothing unseen is overwritten. */
  #close(out: Effect[]): void {
    if (!this.#agreed && this.#merged !== undefined) this.#repair(this.#merged, out)
    out.push({ kind: 'close', conversation: this.id })
  }

  #repair(merged: Uint8Array, out: Effect[]): void {
    for (const { from, object } of this.#answers) {
      if (!this.#placement.owners.includes(from)) continue
      if (object === merged || (object !== undefined && Buffer.compare(object, merged) === 0)) continue
      if (from === this.#self)
        out.push({ kind: 'merge', conversation: 0, rowKey: this.rowKey, object: merged })
      else {
        const message = {
          type: 'replicaWrite',
          id: 0,
          leftMs: 0,
          ring: this.#placement.ring,
          rowKey: this.rowKey,
          object: merged,
          durable: false,
        } as const
        out.push({ kind: 'send', conversation: 0, to: from, message })
      }
    }
  }
}

/** The sentence of the error itself speaks of writes. */
export const TOO_FEW_TO_READ = 'Fewer nodes than the read needs could be reached.'

function unmetRead(tally: QuorumTally, n: number): Failure {
  const numbers = { needed: tally.needed, got: tally.reachable, n }
  return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
}

export function timedOut(tally: QuorumTally, n: number): Failure {
  return {
    status: 'error',
    code: 'TIMEOUT',
    numbers: { needed: tally.needed, got: tally.gotWithFallbacks, n },
  }
}

/**
 * Objects of which a read has been told clock and dots, and not the values (the skeleton).
 *
 *     skeleton is within what is merged here      the replica is behind, or alike: its values are not needed
 *     it has something more                       it is asked for the object, unless one with the same skeleton is already
 *
 * Nothing counts for the read before all that the skeleton names is in what is merged: an answer shows everything of everybody who counts.
 */

interface PendingObject {
  readonly from: string
  readonly metadata: Uint8Array
  /** The replica counts towards R. */
  readonly counts: boolean
  asked: boolean
}

export interface Seen {
  readonly from: string
  readonly counts: boolean
  /** `alike`: the replica holds what is merged here. `behind`: less. `malformed`: what it sent is no skeleton. */
  readonly standing: 'alike' | 'behind' | 'malformed'
}

export class PendingObjects {
  #pending: PendingObject[] = []

  /** A replica that says the same twice is asked once. */
  add(from: string, metadata: Uint8Array, counts: boolean): void {
    const asked = this.#pending.some((other) => other.from === from && other.asked)
    this.forget(from)
    this.#pending.push({ from, metadata, counts, asked })
  }

  /** The replica has shown its object, or will not. */
  forget(from: string): void {
    if (this.#pending.length > 0) this.#pending = this.#pending.filter((other) => other.from !== from)
  }

  clear(): void {
    this.#pending = []
  }

  /** Takes out those of which nothing is missing in `merged` (undefined: no object), and those that are none. */
  takeResolved(merged: Uint8Array | undefined): readonly Seen[] {
    if (this.#pending.length === 0 || merged === undefined) return NO_NODES
    const seen: Seen[] = []
    this.#pending = this.#pending.filter(({ from, metadata, counts }) => {
      const relation = compareMetadata(merged, metadata)
      if (relation === RELATION.SECOND_NEWER || relation === RELATION.CONCURRENT) return true
      const standing =
        relation < 0 ? 'malformed' : relation === RELATION.EQUAL ? ('alike' as const) : ('behind' as const)
      seen.push({ from, counts, standing })
      return false
    })
    return seen
  }

  /** Who is to be asked for its object now; each is named once. */
  toAsk(): readonly string[] {
    if (this.#pending.length === 0) return NO_NODES
    const names: string[] = []
    for (const pending of this.#pending) {
      const isAsked = this.#pending.some(
        ({ asked, metadata }) => asked && Buffer.compare(metadata, pending.metadata) === 0,
      )
      if (isAsked) continue
      pending.asked = true
      names.push(pending.from)
    }
    return names
  }
}
