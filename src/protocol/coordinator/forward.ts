/**
 * Forwards a request to an owner of its key (paper 4.5), which passes on only ordered writes. It prefers the owner that answered the
 * preceding read fastest.
 *
 * A failed read is retried on another owner. A write is retried only if the first owner has certainly not started it:
 * it was never sent, or the owner said so. Otherwise the outcome is an indeterminate TIMEOUT, because a second
 * coordinator would mint a second dot.
 *
 * A peer that was not heard from just now gets an offer first, and the write only after accepting. Otherwise a paused
 * process could apply the write long after a client has read and deleted its result elsewhere.
 *
 * A write that has waited through a pause, of this node or of an owner that then refuses it, goes to no further owner.
 * Its client may have moved on (liveness/pause-mark.ts).
 *
 * An unusually slow owner is hedged before it is suspected. A read also goes to the next owner, and the first answer
 * wins. An offer moves on to the next owner.
 *
 * An owner that misses a key in a sloppy read may be cut off from the other owners. So the next one is asked, until it
 * is late.
 *
 * An *ordered* write stays with an owner that is only slow or busy: a second coordinator would merge with the first.
 * The offer of an exact update moves on like any other.
 *
 * If no owner can be reached or can start the request, the outcome is `unreached`. This node may then coordinate as a
 * fallback.
 */
import { ERRORS, type ErrorCode, type Failure } from '../../common/errors.js'
import type {
  ForwardAtomic,
  ForwardAtomicDone,
  ForwardRead,
  ForwardWrite,
  Message,
  RemoteFailure,
} from '../../wire/messages.js'
import { type Effect, type Input, NO_NODES, type StateMachine } from '../effects.js'
import { PAUSE_MS, type PauseMark, WAS_PAUSED } from '../liveness/pause-mark.js'
import { markedIf, type QuorumChoice } from './quorum.js'
import type { Found } from './read.js'
import type { Written } from './write-plan.js'

export type ForwardedWrite = Omit<ForwardWrite, 'id' | 'leftMs'> & {
  /** It is not sent: the receiver decides that for itself. */
  readonly isExact?: boolean | undefined
}
type ForwardedAtomic = Omit<ForwardAtomic, 'id' | 'leftMs'>
export type ForwardBody = Omit<ForwardRead, 'id' | 'leftMs'> | ForwardedWrite | ForwardedAtomic

type AtomicAnswer = Extract<ForwardAtomicDone['outcome'], { status: 'ok' }>

/** An owner's answer to a forwarded read or write. */
export type ForwardAnswer<Body> =
  (Body extends ForwardedWrite ? Written : Body extends ForwardedAtomic ? AtomicAnswer : Found) | Failure

/** No owner started the request. */
export interface Unreached {
  readonly status: 'unreached'
  readonly failure: Failure
}

/** An owner to try. */
export interface ForwardTarget {
  readonly id: string
  /** It was heard from a moment ago. */
  readonly fresh: boolean
  /** How long it may take before another one is asked. */
  readonly lateAfterMs: number
}

/** A write cannot be hedged, and includes a sync. So its owner has this much longer before later ones avoid it. */
const WRITE_MS = 200

type Effects<Body> = Effect<ForwardAnswer<Body> | Unreached>[]

export class ForwardMachine<Body extends ForwardBody>
  implements StateMachine<ForwardAnswer<Body> | Unreached>
{
  readonly id: number
  readonly deadlineMs: number
  readonly rowKey: Uint8Array
  readonly #body: Body
  readonly #n: number
  readonly #pauseMark: PauseMark | undefined
  #targets: readonly ForwardTarget[]
  /** Owners whose answer is accepted: one for a write; for a read, all that were asked and have not failed. */
  readonly #asked = new Set<string>()
  #lateMs = Number.POSITIVE_INFINITY
  #overdueMs = Number.POSITIVE_INFINITY
  /** The request itself was sent, not just an offer. */
  #sent = false
  #sentMs = 0
  #closed = false
  /** The outcome, unless another owner gives a better one. */
  #sloppyMiss: ForwardAnswer<Body> | undefined

  constructor(
    id: number,
    body: Body,
    targets: readonly ForwardTarget[],
    n: number,
    deadlineMs: number,
    pauseMark?: PauseMark,
  ) {
    this.id = id
    this.deadlineMs = deadlineMs
    this.rowKey = body.rowKey
    this.#body = body
    this.#targets = targets
    this.#n = n
    this.#pauseMark = pauseMark
  }

  get onlyReads(): boolean {
    return this.#body.type === 'forwardRead'
  }

  get lateMs(): number {
    return this.#mayHedge || this.#sloppyMiss ? this.#lateMs : Number.POSITIVE_INFINITY
  }

  overdue(nowMs: number): readonly string[] {
    return nowMs >= this.#overdueMs && dependsOnOwner(this.#body) ? this.awaited : NO_NODES
  }

  start(nowMs: number, out: Effects<Body>): void {
    this.#next(nowMs, out)
  }

  step(input: Input, nowMs: number, out: Effects<Body>): void {
    if (this.#closed) return
    switch (input.kind) {
      case 'answer':
        if (this.#asked.has(input.from)) this.#answer(input.from, input.message, nowMs, out)
        return
      case 'unsent':
        if (this.#asked.has(input.to)) this.#tryNext(input.to, nowMs, out)
        return
      case 'suspected':
        if (!this.#asked.has(input.to)) return
        // A suspected owner may still apply a write that it has. Wait for it, unless a repeat can count only once.
        if (!this.#isWriteSent) this.#tryNext(input.to, nowMs, out)
        else if (isRecognizable(this.#body)) this.#finish(out, { ...indeterminate(), message: OWNER_SILENT })
        return
      case 'lost':
        if (!this.#asked.has(input.to)) return
        if (this.#isWriteSent)
          this.#finish(out, { ...indeterminate(), message: OWNER_LOST, reason: 'connection-lost' })
        else this.#tryNext(input.to, nowMs, out)
        return
      case 'late':
        this.#lateMs = Number.POSITIVE_INFINITY
        if (this.#sloppyMiss) this.#finish(out, this.#sloppyMiss)
        else if (this.#mayHedge) this.#next(nowMs, out)
        return
      default:
    }
  }

  /** The owners whose answer it waits for. */
  get awaited(): readonly string[] {
    return [...this.#asked]
  }

  /** True if an owner has the write. */
  get mayBeApplied(): boolean {
    return this.#isWriteSent
  }

  get #mayHedge(): boolean {
    const staysWithOwner = isOrdered(this.#body) && !(this.#body as ForwardedWrite).isExact
    return this.#targets.length > 0 && !this.#isWriteSent && !staysWithOwner
  }

  /** An owner has the write and may apply it. */
  get #isWriteSent(): boolean {
    return this.#sent && isWrite(this.#body)
  }

  expire(_nowMs: number, out: Effects<Body>): void {
    const notSent: Failure = {
      status: 'error',
      code: 'TIMEOUT',
      message: 'No owner of the key accepted the write in time; nothing was written.',
      begun: false,
    }
    this.#finish(out, this.#sent ? indeterminate() : notSent)
  }

  /** Gives up on an owner and tries the next, unless another is being asked already. */
  #tryNext(failed: string, nowMs: number, out: Effects<Body>): void {
    this.#asked.delete(failed)
    if (this.#asked.size === 0) this.#next(nowMs, out)
  }

  #next(nowMs: number, out: Effects<Body>): void {
    if (this.#pauseMark?.hasWaited) return this.#finish(out, WAS_PAUSED)
    const [target, ...others] = this.#targets
    this.#targets = others
    if (target === undefined) {
      const numbers = { needed: 1, got: 0, n: this.#n }
      const failure = {
        status: 'error',
        code: 'QUORUM_UNMET',
        message: NO_OWNER,
        numbers,
        begun: false,
      } as const
      this.#finish(out, { status: 'unreached', failure })
      return
    }
    if (isWrite(this.#body)) this.#asked.clear()
    this.#asked.add(target.id)
    this.#lateMs = nowMs + target.lateAfterMs
    this.#overdueMs = this.#lateMs + (isWrite(this.#body) ? WRITE_MS : 0)
    this.#sent = target.fresh || !isWrite(this.#body)
    this.#send(target.id, this.#sent ? this.#request(nowMs) : { type: 'forwardOffer', id: this.id }, out)
  }

  #request(nowMs: number): Message {
    this.#sentMs = nowMs
    return { ...this.#body, id: this.id, leftMs: Math.max(0, Math.ceil(this.deadlineMs - nowMs)) }
  }

  #send(to: string, message: Message, out: Effects<Body>): void {
    out.push({ kind: 'send', conversation: this.id, to, message })
  }

  #answer(from: string, message: Message, nowMs: number, out: Effects<Body>): void {
    if (message.type === 'forwardAccept' && !this.#sent) {
      if (this.#pauseMark?.hasWaited) return this.#finish(out, WAS_PAUSED)
      this.#sent = true
      this.#send(from, this.#request(nowMs), out)
    } else if (isAnswer(message)) {
      const outcome = message.outcome
      if (outcome.status === 'error') this.#failed(from, outcome, nowMs, out)
      else if (this.#targets.length > 0 && isSloppyMiss(message)) {
        this.#sloppyMiss = found(message) as ForwardAnswer<Body>
        this.#tryNext(from, nowMs, out)
      } else this.#finish(out, found(message) as ForwardAnswer<Body>)
    }
  }

  #failed(from: string, failure: RemoteFailure, nowMs: number, out: Effects<Body>): void {
    if (this.#isWriteSent && failure.code === 'NOT_READY' && nowMs - this.#sentMs > PAUSE_MS)
      return this.#finish(out, localFailure(failure))
    if (isOrdered(this.#body)) {
      const isBusy = failure.code === 'OVERLOADED' || failure.code === 'TIMEOUT'
      return failure.begun || isBusy
        ? this.#finish(out, localFailure(failure))
        : this.#tryNext(from, nowMs, out)
    }
    // An owner that is busy, or has refused a ticket or a name, still leads its atomic key. A second one's rounds would collide.
    const isLeading =
      this.#body.type === 'forwardAtomic' &&
      /^(OVERLOADED|REPEAT_TOO_LATE|OPERATION_REUSED)$/.test(failure.code)
    const hasOther = this.#asked.size > 1 || (this.#targets.length > 0 && !isLeading)
    if (!failure.begun && hasOther) this.#tryNext(from, nowMs, out)
    else if (!failure.begun && failure.code === 'NOT_READY')
      this.#finish(out, { status: 'unreached', failure: localFailure(failure) })
    else this.#finish(out, localFailure(failure))
  }

  #finish(out: Effects<Body>, last: ForwardAnswer<Body> | Unreached): void {
    const outcome = last.status === 'ok' ? last : (this.#sloppyMiss ?? last)
    this.#closed = true
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}

const OWNER_LOST =
  'The write was forwarded to an owner of the key, and the connection to it was lost before it answered. The write may or may not have happened.'
const OWNER_SILENT =
  'The write was forwarded to an owner of the key, which has stopped answering. The write may or may not have happened.'
const NO_OWNER = 'No owner of the key can be reached from here; nothing was written.'

export function isOrdered(body: ForwardBody): boolean {
  return body.type === 'forwardWrite' && body.isOrdered === true
}

/** False if the request may be slow at any owner: it waits in its key's queue, or for more than a majority. */
function dependsOnOwner(body: ForwardBody): boolean {
  if (body.type === 'forwardAtomic' || isOrdered(body)) return false
  const choice = choiceOf(body.type === 'forwardRead' ? body.r : body.w)
  return choice === undefined || choice === 'local' || choice === 1 || choice === 2
}

function isWrite(body: ForwardBody): boolean {
  return body.type === 'forwardAtomic' ? body.operation.kind !== 'get' : body.type === 'forwardWrite'
}

/** True for an atomic write that its key knows again, by the client's name for it or by the forwarder's ticket. */
function isRecognizable(body: ForwardBody): boolean {
  if (body.type !== 'forwardAtomic') return false
  return body.ticket !== undefined || ('name' in body.operation && body.operation.name !== undefined)
}

function isAnswer(message: Message): message is Message & { type: `forward${string}Done` } {
  const { type } = message
  return type === 'forwardReadDone' || type === 'forwardWriteDone' || type === 'forwardAtomicDone'
}

function isSloppyMiss(message: Message): boolean {
  if (message.type !== 'forwardReadDone' || message.outcome.status !== 'ok') return false
  return message.outcome.sloppy === true && !message.outcome.known
}

function found(message: Message): Found | Written | AtomicAnswer {
  if (message.type === 'forwardAtomicDone' && message.outcome.status === 'ok') return message.outcome
  if (message.type === 'forwardReadDone' && message.outcome.status === 'ok') {
    const { known, object, fastest, sloppy } = message.outcome
    return markedIf(sloppy, { status: 'ok', object: known ? object : undefined, fastest } as const)
  }
  if (message.type === 'forwardWriteDone' && message.outcome.status === 'ok') {
    const { context, known, object, fastest, expiryMs, sloppy } = message.outcome
    const written = { status: 'ok', context, object: known ? object : undefined, fastest } as const
    return markedIf(sloppy, expiryMs === undefined ? written : { ...written, expiryMs })
  }
  throw new RangeError('not an answer to a forwarded request')
}

function indeterminate(): Failure {
  return { status: 'error', code: 'TIMEOUT' }
}

/** Another build may name errors that this one does not know. */
export function localFailure(failure: RemoteFailure): Failure {
  const code: ErrorCode = Object.hasOwn(ERRORS, failure.code) ? (failure.code as ErrorCode) : 'INTERNAL'
  const { message, begun, numbers } = failure
  return { status: 'error', code, message, numbers: Object.fromEntries(numbers), ...(!begun && { begun }) }
}

/** Encodes a failure for the forwarding node. */
export function remoteFailure(failure: Failure, begun: boolean): RemoteFailure {
  const message = failure.message ?? ERRORS[failure.code].sentence
  return {
    status: 'error',
    begun,
    code: failure.code,
    message,
    numbers: Object.entries(failure.numbers ?? {}),
  }
}

/** The words in a forwarded request, from `FIRST_WORD` up. `local` is meant in the sender's zone. */
const WORDS = ['zones', 'local', 'all'] as const
const FIRST_WORD = 253

/**
 * Encodes R or W for a forwarded request. Words stay symbolic, because the receiver may know another N
 * and resolves them for each owner list.
 */
export function forwardedChoice(choice: QuorumChoice | undefined): number {
  if (choice === undefined || choice === 'quorum') return 0
  if (choice === 'one') return 1
  return typeof choice === 'number' ? choice : FIRST_WORD + WORDS.indexOf(choice)
}

/** The inverse of `forwardedChoice`. */
export function choiceOf(forwarded: number): QuorumChoice | undefined {
  if (forwarded === 0) return undefined
  return forwarded < FIRST_WORD ? forwarded : WORDS[forwarded - FIRST_WORD]
}
