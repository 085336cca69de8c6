/**
 * One round of an exact update, under one ballot (ballots.ts):
 *
 * 1. It reads a majority of the owners, which promise the ballot.
 * 2. If they differ, it only *settles* what it has read: it stores that on a majority, and the next round goes on from there.
 *    A higher ballot drops this update, with all that the update has replaced. So it must find all that too.
 * 3. The update is applied to the coordinator's row, if that has nothing else. An owner stores it in any case, but counts
 *    only if it has promised no higher ballot by then.
 */
import type { Failure } from '../../common/errors.js'
import { CODES, coveredBy, decodeObject, objectClock } from '../../kernel/index.js'
import { OUTBID } from '../coordinator/outbid.js'
import { type FirstRead, ReadThenWriteMachine } from '../coordinator/read-then-write.js'
import type { CoordinatedWrite, WritePlan, WriteTask } from '../coordinator/write-plan.js'
import { STALE_READ } from '../documents/updates/stale-reads.js'
import type { DerivedWrite, Deriver, Effect, Input } from '../effects.js'
import { type Ballot, highestBallotIn } from './ballots.js'

const NOTHING = new Uint8Array(0)

/** The updates that share a round. It judges the row, and makes their write. */
export interface Update<Order = unknown> extends Deriver {
  /** Those that the write applies, or that it finds applied and writes again. */
  readonly written: readonly Order[]
  readonly refusals: ReadonlyMap<Order, Failure>
  /** These hold only once the write has counted (fate.ts). */
  readonly refusalsAfterWrite: ReadonlyMap<Order, Failure>
}

export class UpdateRound extends ReadThenWriteMachine implements Deriver {
  /** What it has read, if it only settles that. */
  settles: Uint8Array | undefined
  /** The update has seen the row, and its own refusals hold. */
  isJudged = false
  /** False as long as the update cannot have been stored. */
  isApplied = false
  /** Set it with the outcome. Its write may still wait for the disk to read the row, and must then apply nothing. */
  isOver = false
  /** Takes the place of the outcome. */
  refusal: Failure | undefined
  readonly #ballot: Ballot
  readonly #update: Update
  readonly #settled: Uint8Array | undefined
  #read: Uint8Array = NOTHING

  /** `settled` is what an earlier round of this update has settled. */
  constructor(
    write: CoordinatedWrite,
    plan: WritePlan & { readonly ballot: Ballot },
    firstRead: FirstRead,
    update: Update,
    settled: Uint8Array | undefined,
  ) {
    super(write, plan, firstRead)
    this.#ballot = plan.ballot
    this.#update = update
    this.#settled = settled
  }

  protected override task(object: Uint8Array | undefined): WriteTask | Failure {
    // Storage reserves room by the value. A changed document, or a rewrite, is about as large as the old object.
    const value = object !== undefined && object.length > this.write.value.length ? object : this.write.value
    const task = { kind: 'write', write: { ...this.write, value, deriver: this }, context: NOTHING } as const
    if (object === undefined) return task
    this.#read = object
    if (this.isReadAgreed || Buffer.compare(object, this.#settled ?? NOTHING) === 0)
      return { ...task, base: object }
    if (this.#settled !== undefined) return STALE_READ
    this.settles = object
    return { kind: 'keep', object }
  }

  derive(object: Uint8Array, actor: Uint8Array): DerivedWrite | number {
    if (this.isOver) return CODES.BAD_WRITE
    this.refusal = this.#refusalOf(object)
    if (this.refusal !== undefined) return CODES.BAD_WRITE
    this.isJudged = true
    const derived = this.#update.derive(object, actor)
    if (typeof derived === 'number') return derived
    this.isApplied = true
    return { ...derived, dot: this.#ballot.dot }
  }

  withNames(object: Uint8Array, hasCounted: boolean): Uint8Array {
    return this.#update.withNames?.(object, hasCounted) ?? object
  }

  #refusalOf(object: Uint8Array): Failure | undefined {
    const ballot = this.#ballot
    if (!ballot.isHeld()) return OUTBID
    if (object.length === 0) return undefined
    // A restore can bring a ballot that nobody has promised.
    const highest = highestBallotIn(object, ballot.dot.actor)
    if (highest >= ballot.dot.counter) {
      ballot.outbidBy(highest)
      return OUTBID
    }
    return hasMore(object, this.#read) ? STALE_READ : undefined
  }
}

/** True if the object has a version that the other one has not seen. */
function hasMore(object: Uint8Array, other: Uint8Array): boolean {
  if (Buffer.compare(object, other) === 0) return false
  const { siblings } = decodeObject(object)
  return other.length === 0 || coveredBy(objectClock(other), siblings).length < siblings.length
}

/** Waits between two rounds. As a conversation it counts as in flight, and ends when its node stops. */
export class Pause {
  readonly id: number
  readonly rowKey: Uint8Array
  readonly deadlineMs: number
  readonly lateMs: number
  readonly onlyReads = true

  constructor(id: number, { rowKey, deadlineMs }: CoordinatedWrite, untilMs: number) {
    this.id = id
    this.rowKey = rowKey
    this.deadlineMs = deadlineMs
    this.lateMs = untilMs
  }

  start(): void {}

  step(input: Input, _nowMs: number, out: Effect<'over' | 'expired'>[]): void {
    if (input.kind === 'late') this.#end('over', out)
  }

  expire(_nowMs: number, out: Effect<'over' | 'expired'>[]): void {
    this.#end('expired', out)
  }

  #end(outcome: 'over' | 'expired', out: Effect<'over' | 'expired'>[]): void {
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}
