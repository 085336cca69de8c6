/**
 * Writes that start with a quorum read: delete, touch, the replacing put and the put that makes room. The read and the write share one
 * conversation, and the result of the read decides what is written.
 */
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import {
  coveredBy,
  coversContext,
  decodeObject,
  liveCount,
  liveCovered,
  objectClock,
  readContext,
  type Sibling,
  touchObject,
  withExpiries,
} from '../../kernel/index.js'
import { TombstoneWrite } from '../documents/deletes/tombstone.js'
import { hasLife, hasLivedSince, withNextLife } from '../documents/lives.js'
import { hasRemains, isDocument } from '../documents/origins.js'
import { withoutEnded, withSharedExpiry } from '../documents/shared-expiry.js'
import { CHANGED_SINCE_READ, hasUnseenChanges } from '../documents/updates/stale-reads.js'
import { visibleVersions } from '../documents/versions.js'
import type { Effect, Input, Placement, StateMachine, WriteFields } from '../effects.js'
import { withTouch } from '../replica/lineage.js'
import { isSameDot } from '../updates/ballots.js'
import { type EndedRoot, rootsEndedBy } from '../updates/blind-deletes.js'
import { rememberedContent } from './chosen-names.js'
import { markedIf, type QuorumChoice } from './quorum.js'
import { type Found, ReadMachine } from './read.js'
import { hasRetryMark, REPEAT_TOO_LATE } from './retry-marks.js'
import { WriteMachine } from './write.js'
import { attemptIn } from './write-outcomes.js'
import type { CoordinatedWrite, WritePlan, WriteTask, Written } from './write-plan.js'

const NOTHING = new Uint8Array(0)

/** The read that comes before the write. */
export interface FirstRead {
  readonly r: number
  /** Resolved again if the owners change. Default: `r`. */
  readonly readChoice?: QuorumChoice
  /** As in `ReadRequest`; `r` is of that zone's owners. */
  readonly zone?: string | undefined
  /** The bucket has `resolve: newest`. */
  readonly newest?: boolean
  /** As in `ReadRequest`. */
  readonly skipped?: readonly string[]
  readonly lateAfterMs?: number
}

type Effects = Effect<Written | Failure>[]

export abstract class ReadThenWriteMachine implements StateMachine<Written | Failure> {
  readonly id: number
  readonly deadlineMs: number
  readonly rowKey: Uint8Array
  protected readonly write: CoordinatedWrite
  protected readonly firstRead: FirstRead
  readonly #plan: WritePlan
  #placement: Placement
  #reading: ReadMachine | undefined
  #writing: WriteMachine | undefined
  #readOpen = true

  constructor(write: CoordinatedWrite, plan: WritePlan, firstRead: FirstRead) {
    this.id = plan.id
    this.rowKey = write.rowKey
    this.deadlineMs = write.deadlineMs
    this.write = write
    this.firstRead = firstRead
    this.#plan = plan
    this.#placement = plan.placement
  }

  /** Decides what to write; undefined means nothing. `object` is undefined if no replica asked knows the key. */
  protected abstract task(object: Uint8Array | undefined): WriteTask | Failure | undefined

  protected get ownersRead(): number {
    return this.#reading?.ownersRead ?? 0
  }

  protected get isReadAgreed(): boolean {
    return this.#reading?.isAgreed === true
  }

  get lateMs(): number {
    const ofRead = (this.#readOpen ? this.#reading?.lateMs : undefined) ?? Number.POSITIVE_INFINITY
    return Math.min(ofRead, this.#writing?.lateMs ?? ofRead)
  }

  fallbacksFor(node: string): readonly string[] | undefined {
    return (this.#writing ?? this.#reading)?.fallbacksFor(node)
  }

  overdue(nowMs: number): readonly string[] {
    return (this.#writing ?? this.#reading)?.overdue(nowMs) ?? []
  }

  get heldBytes(): number {
    return (this.#writing ?? this.#reading)?.heldBytes ?? 0
  }

  start(nowMs: number, out: Effects): void {
    const { r: needed, readChoice: choice, zone, skipped = [], lateAfterMs = 0 } = this.firstRead
    const { id, self, ballot } = this.#plan
    const { rowKey, sloppy, deadlineMs } = this.write
    this.#reading = new ReadMachine({
      id,
      self,
      rowKey,
      needed,
      choice,
      zone,
      sloppy,
      placement: this.#placement,
      deadlineMs,
      skipped,
      lateAfterMs,
      ballot,
    })
    this.#relay(nowMs, out, (own) => this.#reading?.start(nowMs, own))
  }

  step(input: Input, nowMs: number, out: Effects): void {
    if (input.kind === 'placement') this.#placement = input.placement
    if (this.#readOpen) this.#relay(nowMs, out, (own) => this.#reading?.step(input, nowMs, own))
    this.#writing?.step(input, nowMs, out)
  }

  expire(nowMs: number, out: Effects): void {
    if (this.#writing === undefined) this.#relay(nowMs, out, (own) => this.#reading?.expire(nowMs, own))
    else this.#writing.expire(nowMs, out)
  }

  /** Passes on the read's effects, except `done`, which starts the write, and `close`, which ends only the read. */
  #relay(nowMs: number, out: Effects, run: (own: Effect<Found | Failure>[]) => void): void {
    const own: Effect<Found | Failure>[] = []
    run(own)
    for (const effect of own) {
      if (effect.kind === 'close') this.#readOpen = false
      else if (effect.kind === 'done') this.#decide(effect.outcome, nowMs, out)
      else out.push(effect)
    }
  }

  #decide(outcome: Found | Failure, nowMs: number, out: Effects): void {
    if (outcome.status === 'error') return this.#end({ ...outcome, begun: false }, out)
    const task = this.task(outcome.object)
    // A fallback holds only what was written while the owners were away.
    if (task === undefined && outcome.object === undefined && this.ownersRead === 0)
      return this.#end(noOwnerRead(this.#placement.owners.length), out)
    if (task !== undefined && 'status' in task) return this.#end(task, out)
    const { id, self, needed, durableBy, disks, canRelay, ballot } = this.#plan
    if (task === undefined) {
      return this.#end(markedIf(outcome.sloppy, nothingWritten(self)), out)
    }
    const [placement, hasReadSloppily] = [this.#placement, outcome.sloppy]
    this.#writing = new WriteMachine(
      this.write,
      { id, self, placement, needed, durableBy, disks, canRelay, hasReadSloppily, ballot },
      task,
    )
    this.#writing.start(nowMs, out)
  }

  #end(outcome: Written | Failure, out: Effects): void {
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}

/** The answer to a write that had nothing to do. */
export function nothingWritten(self: string): Written {
  return { status: 'ok', context: NOTHING, object: undefined, fastest: self }
}

export function noOwnerRead(n: number): Failure {
  const message =
    'The value of the key is unknown, since its owners are down or being refilled: try again later; nothing was written.'
  return { status: 'error', code: 'QUORUM_UNMET', message, numbers: { needed: 1, got: 0, n }, begun: false }
}

/**
 * A delete writes a tombstone over the versions that its context covers or, without a context, those that the read
 * finds. Without a context it also removes what exact updates make of them meanwhile (updates/blind-deletes.ts).
 *
 * If none of them is live, it mints no dot but still replicates the deleted state to W nodes. A single tombstone could
 * be lost with its node, which would undo an acknowledged delete. The retry of a blind delete does mint one: its mark
 * needs a row that tombstone GC leaves alone for a while.
 *
 * A later version of a document still holds the fields that the context had seen, so such a delete is refused.
 */
export class DeleteMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask | Failure | undefined {
    const { write } = this
    const { context } = write
    if (object === undefined) {
      if (context !== undefined) return this.#tombstone(context, [])
      return mustBeRemembered(write) && this.ownersRead > 0 ? this.#tombstone(NOTHING, []) : undefined
    }
    // Or a clear would never delete a document that keeps changing.
    const newer = valuesAfter(object, write.writtenUpToMs).filter(
      (version) => !hasLivedSince(write.writtenUpToMs!, version, objectClock(object)),
    )
    if (newer.length > 0)
      return { ...REPEAT_TOO_LATE, numbers: { writtenMs: Math.max(...newer.map(({ wallMs }) => wallMs)) } }
    const removes =
      context === undefined
        ? liveCount(object) > 0 || mustBeRemembered(write)
        : this.#removes(object, context)
    // A retry must not remove what a concurrent change has added to a document.
    const attempt = attemptIn(object, write.operation)
    const isApplied = (attempt !== undefined && hasRemains(attempt)) || isRemembered(object, write)
    const { newest = false } = this.firstRead
    if (!isApplied && context !== undefined && hasUnseenChanges(object, context, write.wallMs, newest))
      return CHANGED_SINCE_READ
    if (!removes || isApplied) return { kind: 'keep', object }
    const { clock, siblings } = decodeObject(object)
    const removed = context === undefined ? siblings : coveredBy(context, siblings)
    const seen = context ?? readContext(object)
    const endsLife = removed.some(hasLife)
    const ended = context === undefined ? rootsEndedBy(write, object) : []
    return onTopOf(
      object,
      this.#tombstone(
        endsLife ? withNextLife(seen, clock, removed, write.writtenUpToMs) : seen,
        removed,
        ended,
      ),
    )
  }

  #tombstone(
    context: Uint8Array,
    removed: readonly Sibling[],
    ended?: readonly EndedRoot[],
  ): WriteTask & { kind: 'write' } {
    const deriver = new TombstoneWrite({ write: this.write, context }, removed, true, ended)
    return { kind: 'write', write: { ...this.write, deriver }, context }
  }

  /**
   * A context that is ahead of the replicas asked must be recorded, because the versions that it saw may exist
   * elsewhere.
   */
  #removes(object: Uint8Array, context: Uint8Array): boolean {
    return liveCovered(object, context) > 0 || coversContext(object, context) !== 1
  }
}

/**
 * A replacing put writes with the context that the read finds. Sequential puts leave one value; concurrent ones become
 * siblings.
 *
 * If the operation was applied before, it mints no dot, because a retry must not replace siblings written since. The
 * object found is still made durable on W nodes.
 */
export class ReplaceMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask {
    const write =
      this.firstRead.newest && object !== undefined ? stampedAbove(object, this.write) : this.write
    if (object === undefined) return { kind: 'write', write, context: NOTHING }
    const { operation } = write
    if (attemptIn(object, operation) !== undefined || isRemembered(object, write))
      return { kind: 'keep', object, operation }
    return onTopOf(object, { kind: 'write', write, context: readContext(object) })
  }
}

/** A node with a slow clock must not stamp a write as older than the versions that it has seen. */
function stampedAbove(object: Uint8Array, write: WriteFields): WriteFields {
  const latestMs = decodeObject(object).siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs), 0)
  return write.wallMs > latestMs ? write : { ...write, wallMs: latestMs + 1 }
}

function isRemembered(object: Uint8Array, write: WriteFields): boolean {
  return hasRetryMark(object, write.operation) || rememberedContent(object, write) !== undefined
}

/** Another attempt may follow this one, and must find it even if it has changed nothing. */
function mustBeRemembered({ firstSentMs, content }: WriteFields): boolean {
  return firstSentMs !== undefined || content !== undefined
}

/** The replica judges a retry by its own row (replaced-writes.ts), which must therefore have all that was read. */
function onTopOf(object: Uint8Array, task: WriteTask & { kind: 'write' }): WriteTask {
  return task.write.firstSentMs === undefined ? task : { ...task, base: object }
}

function valuesAfter(object: Uint8Array, wallMs: number | undefined): Sibling[] {
  if (wallMs === undefined) return []
  return decodeObject(object).siblings.filter((sibling) => !sibling.tombstone && sibling.wallMs > wallMs)
}

/**
 * Repeats a put that met the limit of siblings, and replaces the versions that have expired. A client could do the same
 * with the context of a read, which covers them.
 *
 * The read is needed because this replica may have missed a touch.
 */
export class MakeRoomMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask {
    const { write } = this
    const task = { kind: 'write', write, context: write.context ?? NOTHING } as const
    if (object === undefined) return task
    return { ...task, base: withoutEnded(object, write.wallMs, this.firstRead.newest === true) }
  }
}

/**
 * A touch extends the expiry of the live versions and makes the result durable on W nodes.
 *
 * It mints no dot, so it makes no sibling and cannot outlive a delete. The read is needed because this replica may
 * lack the version that the client means. An expiry that is late enough already is replicated too, since only one node
 * may have it. For the writes that are about to replace those versions it leaves a record: a tombstone beside a document,
 * or else an extension of the object.
 *
 * A first attempt leaves no trace. So a retry extends no value that was written since, and is refused if one ends too soon.
 */
export class TouchMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask | Failure | undefined {
    const { newest = false } = this.firstRead
    const { wallMs, firstSentMs = wallMs } = this.write
    const visible = object && visibleVersions(object, wallMs, newest)
    if (object !== undefined && isRemembered(object, this.write)) return { kind: 'keep', object }
    if (object === undefined || visible === undefined || liveCount(visible) === 0) {
      if (this.write.firstSentMs === undefined || this.ownersRead === 0) return undefined
      const tombstone = { ...this.write, tombstone: true, expiryMs: 0, firstSentMs: undefined }
      return object === undefined
        ? { kind: 'write', write: tombstone, context: NOTHING }
        : { kind: 'keep', object }
    }
    const newer = valuesAfter(visible, this.write.firstSentMs)
    const earlierMs = newer.length === 0 ? 0 : wallMs - firstSentMs + limits.repeatClockMarginMs
    const expiryMs = Math.max(1, this.write.expiryMs! - earlierMs)
    if (newer.some((sibling) => (sibling.expiryMs ?? expiryMs) < expiryMs)) return REPEAT_TOO_LATE
    const { siblings } = decodeObject(visible)
    const puts = siblings.filter((sibling) => !sibling.tombstone && !isDocument(sibling))
    const shared = withTouch(withSharedExpiry(object), puts, expiryMs)
    // A put whose expiry a sibling has shortened may have expired before the time that it stores.
    const isIn = (all: readonly Sibling[], { dot }: Sibling) => all.find((other) => isSameDot(other.dot, dot))
    const hidden = decodeObject(shared).siblings.filter((one) => !isDocument(one) && !isIn(siblings, one))
    const touched = withExpiries(touchObject(shared, wallMs, expiryMs), (one) => isIn(hidden, one)?.expiryMs)
    const expires = (sibling: Sibling) => sibling.expiryMs !== undefined && isDocument(sibling)
    if (!siblings.some(expires)) return { kind: 'keep', object: touched }
    const write = { ...this.write, tombstone: true, expiryMs, firstSentMs: undefined }
    const deriver = new TombstoneWrite({ write, context: NOTHING }, [])
    return { kind: 'write', write: { ...write, deriver }, context: NOTHING, base: touched }
  }
}
