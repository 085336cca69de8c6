/**
 * A quorum read (paper 4.5). It asks the owners and returns all siblings once R have answered. It then waits for
 * stragglers and repairs the owners that are behind (read repair).
 *
 * Owners beyond R may be skipped. They are asked as soon as another owner is late, fails or differs.
 *
 * The coordinator reads its own row first and sends its digest, so a replica that agrees answers with one byte.
 * Converged replicas thus send no values and need no merge. A replica with a different, large object sends its
 * metadata first. The values are fetched only if they are new, and from only one of several equal replicas (see
 * PendingObjects).
 *
 * If the local disk is slow, the others are asked without waiting for it. A large object still comes from only one of
 * them, unless it has retry marks or chosen names, which metadata does not show.
 *
 * For an unavailable owner, the next fallback is asked, since it may hold a hint (paper 4.6). Its object is always
 * merged, and counts in a sloppy quorum if the owners are too few. If no owner is reachable, a fallback coordinates
 * and starts with its own hints.
 *
 * A read at `local` knows only the owners and fallbacks of its zone. It asks and repairs no others, unless it
 * has to borrow (quorum.ts).
 *
 * The reply of a rebuilding replica is merged but not counted, because its "missing" means "unknown". The same holds
 * for a row that cannot be trusted.
 */
import type { Failure } from '../../common/errors.js'
import {
  checkObject,
  compareMetadata,
  DIGEST_BYTES,
  joinObjects,
  objectDigest,
  RELATION,
} from '../../kernel/index.js'
import { type ReplicaRow, ReplicaStatus } from '../../wire/messages.js'
import { type Effect, type Input, NO_NODES, type Placement, type StateMachine } from '../effects.js'
import { sameDigest } from '../membership/ring.js'
import type { Ballot } from '../updates/ballots.js'
import { withoutDeletedUpdates } from '../updates/blind-deletes.js'
import { OUTBID, promisedIn } from './outbid.js'
import { isHalf, markedIf, type QuorumChoice, QuorumTally, quorumOf, withinZone } from './quorum.js'

export interface Found {
  readonly status: 'ok'
  readonly object: Uint8Array | undefined
  readonly fastest: string
  /** A fallback counted towards the quorum, so it need not overlap other quorums. */
  readonly sloppy?: true
}

export interface ReadRequest {
  readonly id: number
  readonly self: string
  readonly rowKey: Uint8Array
  /** R */
  readonly needed: number
  /** R as requested, resolved again if the owners change. Default: `needed`. */
  readonly choice?: QuorumChoice | undefined
  /** Only the nodes of this zone are asked, if it has an owner. */
  readonly zone?: string | undefined
  /** Fallbacks count towards R. */
  readonly sloppy: boolean
  readonly placement: Placement
  readonly deadlineMs: number
  /** Other owners that are asked only if the rest are not enough. With this node among them, all are asked at once. */
  readonly skipped?: readonly string[]
  /** How long to wait before asking the skipped owners. */
  readonly lateAfterMs?: number
  /** Of an exact update. The other owners count only if they promise it. */
  readonly ballot?: Ballot | undefined
}

interface Answer {
  readonly from: string
  readonly object: Uint8Array | undefined
}

/** The node's own row is in memory, or some milliseconds away on any disk that works. */
const OWN_ROW_LATE_MS = 100

const ABSENT = new Uint8Array(16)
/** No object has this digest, so the replica sends its object, or the metadata of a large one. */
const UNLIKE_ANY = new Uint8Array(16).fill(0xff)
const NOTHING = new Uint8Array(0)

type Effects = Effect<Found | Failure>[]

export class ReadMachine implements StateMachine<Found | Failure> {
  readonly onlyReads = true
  readonly id: number
  readonly deadlineMs: number
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #tally: QuorumTally
  readonly #choice: QuorumChoice
  readonly #zone: string | undefined
  readonly #answers: Answer[] = []
  readonly #pending = new PendingObjects()
  #placement: Placement
  /** `#placement` with the nodes of all zones. */
  #whole: Placement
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
  readonly #ballot: Ballot | undefined
  /** The nodes that have another ring. While this node's stays, only they are asked again. */
  #stale: readonly string[] = NO_NODES

  constructor(request: ReadRequest) {
    const { self, zone } = request
    const placement = withinZone(request.placement, zone)
    this.#zone = zone
    this.id = request.id
    this.#self = self
    this.rowKey = request.rowKey
    this.deadlineMs = request.deadlineMs
    this.#placement = placement
    this.#whole = request.placement
    this.#choice = request.choice ?? request.needed
    this.#skipped = request.skipped ?? NO_NODES
    this.#lateAfterMs = request.lateAfterMs ?? 0
    this.#ballot = request.ballot
    this.#tally = new QuorumTally(placement.owners, request.needed, request.sloppy)
    if (!placement.owners.includes(self)) this.#tally.useSelfAsFallback(self, placement)
  }

  get lateMs(): number {
    return this.#lateMs
  }

  /** The owners whose answers count so far. */
  get ownersRead(): number {
    return this.#tally.got
  }

  /** True if R owners hold exactly what it has read, and no other list of owners may lack that. */
  get isAgreed(): boolean {
    if (this.#placement.others?.length) return false
    const holds = ({ from, object }: Answer) =>
      this.#tally.hasCounted(from) && Buffer.compare(object ?? NOTHING, this.#merged ?? NOTHING) === 0
    return (
      this.#agreed || new Set(this.#answers.filter(holds).map(({ from }) => from)).size >= this.#tally.needed
    )
  }

  get heldBytes(): number {
    return this.#merged?.length ?? 0
  }

  fallbacksFor(node: string): readonly string[] | undefined {
    return this.#tally.fallbacksFor(node, this.#placement)
  }

  overdue(nowMs: number): readonly string[] {
    if (nowMs < this.#lateMs) return NO_NODES
    if (!this.#asked) return [this.#self]
    return this.#placement.owners.filter(
      (owner) => this.#tally.isOpen(owner) && !this.#skipped.includes(owner),
    )
  }

  start(nowMs: number, out: Effects): void {
    out.push({ kind: 'read', conversation: this.id, rowKey: this.rowKey })
    if (this.#skipped.includes(this.#self)) this.#askWithoutOwnRow(nowMs, out)
    else this.#lateMs = nowMs + OWN_ROW_LATE_MS
  }

  step(input: Input, nowMs: number, out: Effects): void {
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
        if (sameDigest(input.placement.ring, this.#placement.ring))
          for (const node of this.#stale) this.#ask(node, this.#digest, nowMs, out)
        else {
          this.#whole = input.placement
          this.#updatePlacement(withinZone(input.placement, this.#zone), nowMs, out)
        }
        this.#stale = NO_NODES
        break
      case 'late':
        this.#lateMs = Number.POSITIVE_INFINITY
        if (this.#asked) this.#askSkipped(nowMs, out)
        else this.#askWithoutOwnRow(nowMs, out)
        break
      default:
        return
    }
    this.#resolvePending(nowMs, out)
    if (this.#skipped.length > 0 && this.#asked && !this.#canSkip) this.#askSkipped(nowMs, out)
    if (this.#zone !== undefined && this.#asked && this.#tally.hopeless)
      this.#askFurther(this.#zone, nowMs, out)
    this.#conclude(out)
  }

  /** A zone may have no owner to spare. One that is being refilled needs a fallback too, and then the read borrows. */
  #askFurther(zone: string, nowMs: number, out: Effects): void {
    for (const owner of this.#placement.owners)
      if (this.#tally.hasFailed(owner)) this.#askFallback(owner, nowMs, out)
    const { hopeless, got, open, voters } = this.#tally
    const whole = this.#whole
    if (!hopeless || this.#replied || whole === this.#placement || !isHalf(got + open, voters.length)) return
    this.#updatePlacement(whole, nowMs, out)
    this.#tally.requireLocal({ ...whole, holders: whole.owners }, zone)
  }

  /** True while the replies agree and R can be reached without the skipped owners. */
  get #canSkip(): boolean {
    const { got, open, needed } = this.#tally
    return this.#agreed && got + open - this.#skipped.length >= needed
  }

  expire(_nowMs: number, out: Effects): void {
    if (!this.#replied) this.#reply(out, timedOut(this.#tally, this.#placement.owners.length))
    this.#close(out)
  }

  #local(row: Input & { kind: 'row' }, nowMs: number, out: Effects): void {
    this.#lateMs = Number.POSITIVE_INFINITY
    if (row.object === undefined) this.#digest = row.known ? ABSENT : UNLIKE_ANY
    else this.#digest = pooledDigestOf(row.object)
    if (this.#answers.length === 0) this.#merged = row.object
    else if (row.object !== undefined) this.#merge(row.object)
    else if (this.#merged !== undefined) this.#agreed = false
    this.#take(this.#self, row.object, row.counts && row.known)
    const first = !this.#asked
    this.#asked = true
    if (!row.known) this.#unavailable(this.#self, nowMs, out)
    if (first) this.#askOthers(nowMs, out)
  }

  #askWithoutOwnRow(nowMs: number, out: Effects): void {
    this.#asked = true
    this.#skipped = NO_NODES
    this.#askOthers(nowMs, out)
  }

  /** Asks the other owners, except the skipped ones. */
  #askOthers(nowMs: number, out: Effects): void {
    if (this.#skipped.length > 0) this.#lateMs = nowMs + this.#lateAfterMs
    for (const owner of this.#placement.owners)
      if (owner !== this.#self && !this.#skipped.includes(owner)) this.#askOwner(owner, nowMs, out)
  }

  #askSkipped(nowMs: number, out: Effects): void {
    const skipped = this.#skipped
    this.#skipped = NO_NODES
    this.#lateMs = Number.POSITIVE_INFINITY
    for (const owner of skipped) this.#askOwner(owner, nowMs, out)
  }

  #askOwner(owner: string, nowMs: number, out: Effects): void {
    if (this.#tally.isOpen(owner)) this.#ask(owner, this.#digest, nowMs, out)
    else this.#askFallback(owner, nowMs, out)
  }

  /** An empty digest asks for the whole object, whatever its size. */
  #ask(owner: string, digest: Uint8Array, nowMs: number, out: Effects): void {
    const message = {
      type: 'replicaRead',
      id: this.id,
      leftMs: Math.max(0, Math.ceil(this.deadlineMs - nowMs)),
      ring: this.#placement.ring,
      rowKey: this.rowKey,
      digest,
    } as const
    const ballot = this.#ballot?.dot.counter
    const isBid = ballot !== undefined && this.#placement.owners.includes(owner)
    out.push({
      kind: 'send',
      conversation: this.id,
      to: owner,
      message: isBid ? { ...message, ballot } : message,
    })
  }

  /** Gives up on an owner or fallback, and asks the next fallback. */
  #unavailable(node: string, nowMs: number, out: Effects): void {
    const owner = this.#tally.fallbackTarget(node) ?? node
    this.#pending.forget(node)
    if (owner === node) this.#tally.fail(node)
    else this.#tally.failFallback(node)
    if (this.#asked && this.#placement.owners.includes(owner)) this.#askFallback(owner, nowMs, out)
  }

  #askFallback(owner: string, nowMs: number, out: Effects): void {
    if (this.#tally.hasCounted(owner) || this.#tally.hasFallback(owner)) return
    const node = this.#tally.nextFallback(owner, this.#placement, this.#self)
    if (node !== undefined) this.#ask(node, this.#digest, nowMs, out)
  }

  #answer(from: string, row: ReplicaRow, nowMs: number, out: Effects): void {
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
        if (!this.#stale.includes(from)) this.#stale = [...this.#stale, from]
        out.push({ kind: 'learn', conversation: this.id, from, state: row.state })
        return
      case ReplicaStatus.outbid: {
        const promised = promisedIn(row.object)
        this.#ballot?.outbidBy(promised)
        if (promised > 0 && !this.#replied) this.#reply(out, OUTBID)
        return this.#unavailable(from, nowMs, out)
      }
      case ReplicaStatus.unknown:
        this.#agreed = false
        this.#take(from, undefined, false)
        this.#unavailable(from, nowMs, out)
        return
      default:
        this.#unavailable(from, nowMs, out)
    }
  }

  /**
   * A replica that sent metadata counts once all its versions are merged here, from any source. If need be it is asked
   * for them.
   */
  #resolvePending(nowMs: number, out: Effects): void {
    for (const { from, counts, standing } of this.#pending.takeResolved(this.#merged)) {
      if (standing === 'malformed') this.#unavailable(from, nowMs, out)
      else this.#take(from, standing === 'alike' ? this.#merged : undefined, counts)
    }
    for (const from of this.#pending.toAsk()) this.#ask(from, NOTHING, nowMs, out)
  }

  /** A node that failed by being suspected may still answer. */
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
    const merged = joinObjects(this.#merged, object)
    if (merged !== undefined) this.#merged = withoutDeletedUpdates(merged)
    return merged !== undefined
  }

  /** Only the new owners count from now on. Asks those that have not answered. */
  #updatePlacement(placement: Placement, nowMs: number, out: Effects): void {
    this.#placement = placement
    this.#skipped = NO_NODES
    this.#pending.clear()
    this.#tally.place(placement.owners, quorumOf(this.#choice, placement.owners.length))
    if (!placement.owners.includes(this.#self)) this.#tally.useSelfAsFallback(this.#self, placement)
    for (const owner of placement.owners) {
      if (!this.#tally.isOpen(owner)) continue
      if (owner !== this.#self) this.#ask(owner, this.#digest, nowMs, out)
      // This node was a fallback. As an owner it must read its row again.
      else if (this.#hasAnswered(owner))
        out.push({ kind: 'read', conversation: this.id, rowKey: this.rowKey })
    }
  }

  #conclude(out: Effects): void {
    if (!this.#replied && this.#answers.length > 0) {
      const { enough, hopeless, got, open, needed } = this.#tally
      const n = this.#placement.owners.length
      // One restart can take a zone's only owner away. That its fallbacks have nothing does not make the key missing.
      const isUnknown = this.#zone !== undefined && got === 0 && this.#merged === undefined
      if (enough && !isUnknown) this.#reply(out, this.#found)
      else if (enough && open === 0) this.#reply(out, { ...NO_LOCAL_OWNER, numbers: { needed, got, n } })
      else if (hopeless) this.#reply(out, unmetRead(this.#tally, n))
    }
    if (this.#replied && this.#isOver) this.#close(out)
  }

  get #found(): Found {
    const found = { status: 'ok', object: this.#merged, fastest: this.#self } as const
    return markedIf(this.#tally.restsOnFallbacks, found)
  }

  /** True if no reply is outstanding. */
  get #isOver(): boolean {
    const { allAnswered, open } = this.#tally
    return allAnswered || (this.#skipped.length > 0 && open === this.#skipped.length)
  }

  #reply(out: Effects, outcome: Found | Failure): void {
    this.#replied = true
    out.push({ kind: 'done', conversation: this.id, outcome })
  }

  /**
   * Read repair: sends the merged object to each owner that differed. The owner merges it, so no unseen version is
   * overwritten.
   */
  #close(out: Effects): void {
    if (!this.#agreed && this.#merged !== undefined) this.#repair(this.#merged, out)
    out.push({ kind: 'close', conversation: this.id })
  }

  #repair(merged: Uint8Array, out: Effects): void {
    for (const { from, object } of this.#answers) {
      if (!this.#placement.owners.includes(from)) continue
      if (object === merged || (object !== undefined && Buffer.compare(object, merged) === 0)) continue
      out.push(repairOf(from, this.#self, this.#placement, this.rowKey, merged))
    }
  }
}

/** Unlike `digestOf`, it takes memory from Node's pool. V8 would move a small array off its heap for the native call. */
function pooledDigestOf(object: Uint8Array): Uint8Array {
  const digest = Buffer.allocUnsafe(DIGEST_BYTES)
  objectDigest(object, digest)
  return digest
}

/** Replaces the default message of QUORUM_UNMET, which is about writes. */
export const TOO_FEW_TO_READ = 'Fewer nodes than the read needs could be reached.'

const NO_LOCAL_OWNER = {
  status: 'error',
  code: 'QUORUM_UNMET',
  message:
    'The owners of the key in this zone are down or being refilled. Ask with r=quorum, or in another zone.',
} as const

function unmetRead(tally: QuorumTally, n: number): Failure {
  const numbers = { needed: tally.needed, got: tally.reachable, n }
  return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
}

/** Gives an owner the object, and waits for no answer. */
export function repairOf(
  to: string,
  self: string,
  { ring }: Placement,
  rowKey: Uint8Array,
  object: Uint8Array,
): Effect<never> {
  if (to === self) return { kind: 'merge', conversation: 0, rowKey, object }
  const message = { type: 'replicaWrite', id: 0, leftMs: 0, ring, rowKey, object, durable: false } as const
  return { kind: 'send', conversation: 0, to, message }
}

export function timedOut(tally: QuorumTally, n: number): Failure {
  return {
    status: 'error',
    code: 'TIMEOUT',
    numbers: { needed: tally.needed, got: tally.gotWithFallbacks, n },
  }
}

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
  /** Compared with the merged object. `malformed`: the metadata is invalid. */
  readonly standing: 'alike' | 'behind' | 'malformed'
}

/**
 * Objects of which a read has only the metadata (version vector and dots).
 *
 *     the merged object covers it      the replica is behind or equal: its values are not needed
 *     it has something more            fetch the object, unless one with equal metadata is being fetched
 *
 * A replica counts only once the merged object covers its metadata, so the answer includes the versions of every
 * counted replica.
 */
class PendingObjects {
  #pending: PendingObject[] = []

  /** A duplicate reply causes no second fetch. */
  add(from: string, metadata: Uint8Array, counts: boolean): void {
    const asked = this.#pending.some((other) => other.from === from && other.asked)
    this.forget(from)
    this.#pending.push({ from, metadata, counts, asked })
  }

  /** Called when the replica has sent its object or has failed. */
  forget(from: string): void {
    if (this.#pending.length > 0) this.#pending = this.#pending.filter((other) => other.from !== from)
  }

  clear(): void {
    this.#pending = []
  }

  /** Removes and returns the entries that `merged` covers, and the malformed ones. */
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

  /** The replicas to fetch from now. Each is returned once. */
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
