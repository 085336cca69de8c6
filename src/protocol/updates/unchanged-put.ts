/**
 * The writes of a plain key's updates: puts that are refused if the key has a version which their context has not read,
 * or if the value that was read has expired.
 * Those that wait for a key share a round, which applies at most one.
 */
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import {
  CODES,
  clockOf,
  coveredBy,
  coversContext,
  type Dot,
  decodeObject,
  earliestExpiryMs,
  liveCount,
  type Prunable,
  readContext,
  type Sibling,
} from '../../kernel/index.js'
import { hasOtherWrite, hasVersion, versionNamed } from '../atomic/names.js'
import {
  isSameRun,
  OF_UPDATES,
  OPERATION_REUSED,
  rememberedContent,
  withChosenName,
} from '../coordinator/chosen-names.js'
import { REPEAT_TOO_LATE } from '../coordinator/retry-marks.js'
import type { CoordinatedWrite, Written } from '../coordinator/write-plan.js'
import { bareTombstone } from '../documents/deletes/tombstone.js'
import { hasRemains } from '../documents/origins.js'
import { STALE_READ } from '../documents/updates/stale-reads.js'
import { isDeleted, visibleVersions } from '../documents/versions.js'
import type { DerivedWrite, Deriver } from '../effects.js'
import { rootAfter } from './blind-deletes.js'
import { isRewrite, NONE_COUNTED, type Rewrite } from './fate.js'
import {
  encodeNames,
  idOf,
  NAMES_EXTENSION,
  type NamedRow,
  namedRow,
  namesAllSince,
  namesUnder,
  type UpdateNames,
  withUpdate,
} from './names.js'
import type { Update } from './round.js'

const NOTHING = new Uint8Array(0)
const UNNAMED = new Uint8Array(8)

/** What decides which versions a read shows. */
interface Visibility {
  readonly nowMs: number
  /** The bucket has `resolve: newest`. */
  readonly newest: boolean
}

/** A put that is not exact. Only its coordinator's row is compared with its context. */
export class UnchangedPut implements Deriver {
  refusal: Failure | undefined
  readonly #write: CoordinatedWrite
  readonly #visibility: Visibility

  constructor(write: CoordinatedWrite, visibility: Visibility) {
    this.#write = write
    this.#visibility = visibility
  }

  derive(object: Uint8Array): DerivedWrite | number {
    const write = this.#write
    const { context = NOTHING } = write
    const siblings = object.length === 0 ? [] : decodeObject(object).siblings
    if (siblings.some((sibling) => !sibling.tombstone && hasName(sibling, write))) return CODES.ALREADY
    if (hasReadAll(context, siblings) && !hasExpired(write, object, this.#visibility))
      return { write, context }
    this.refusal = STALE_READ
    return CODES.BAD_WRITE
  }
}

/** `repeat`: it has counted, and needs no write. */
type Verdict = Failure | Rewrite | 'repeat' | 'apply'

export interface PutRules extends Visibility {
  /** The dot of this round's version. */
  readonly dot: Dot
  readonly prunable: Prunable | undefined
  /** The ballots under which earlier rounds have applied a put. */
  appliedAt(put: CoordinatedWrite): readonly number[]
}

export class ExactPuts implements Update<CoordinatedWrite> {
  readonly refusals = new Map<CoordinatedWrite, Failure>()
  readonly refusalsAfterWrite = new Map<CoordinatedWrite, Failure>()
  readonly #puts: () => readonly CoordinatedWrite[]
  readonly #rules: PutRules
  readonly written: CoordinatedWrite[] = []
  /** The value that the key has after this round's write, if that is its only one. */
  #value: Uint8Array | undefined
  #applied: CoordinatedWrite | undefined
  /** Those that are known only from the list of names. An equal value must not tell them what others have written. */
  readonly #replaced: CoordinatedWrite[] = []

  /** `puts` gives those that are still wanted when the row is at hand. */
  constructor(puts: () => readonly CoordinatedWrite[], rules: PutRules) {
    this.#puts = puts
    this.#rules = rules
  }

  derive(object: Uint8Array): DerivedWrite | number {
    const row = namedRow(object)
    const rewrites = new Map<CoordinatedWrite, Rewrite>()
    let hasRepeat = false
    for (const put of this.#puts()) {
      const verdict = this.#verdictOf(put, row)
      if (verdict === 'apply') this.#applied = put
      else if (verdict === 'repeat') hasRepeat = true
      else if (isRewrite(verdict)) rewrites.set(put, verdict)
      else this.refusals.set(put, verdict)
    }
    const applied = this.#applied
    const derived = applied ? this.#apply(applied, row) : rewrites.size > 0 ? this.#again(row) : undefined
    for (const [put, { refusal }] of rewrites) {
      if (derived === undefined) this.refusals.set(put, STALE_READ)
      else if (refusal === undefined) this.written.push(put)
      else this.refusalsAfterWrite.set(put, refusal)
    }
    this.#value = derived?.write.tombstone ? undefined : derived?.write.value
    return derived ?? (hasRepeat ? CODES.ALREADY : CODES.BAD_WRITE)
  }

  withNames(object: Uint8Array, hasCounted: boolean): Uint8Array {
    return hasCounted
      ? this.written.reduce((named, put) => withChosenName(named, put, OF_UPDATES), object)
      : object
  }

  /** A put that others have built on since has not seen their values, so it keeps the context that it came with. */
  answerTo(put: CoordinatedWrite, shared: Written): Written {
    if (put.returnObject) return { ...shared, context: readContext(shared.object!) }
    const isLatest =
      this.#value !== undefined &&
      !this.#replaced.includes(put) &&
      Buffer.compare(this.#value, put.value) === 0
    return { ...shared, object: undefined, context: isLatest ? shared.context : (put.context ?? NOTHING) }
  }

  #verdictOf(put: CoordinatedWrite, row: NamedRow): Verdict {
    const { object, siblings } = row
    const remembered = rememberedContent(object, put)
    if (remembered !== undefined) return isSameRun(remembered, put.content) ? 'repeat' : OPERATION_REUSED
    const earlier = this.#rules.appliedAt(put)
    const known = this.#ofAttempt(put, earlier, row)
    if (known !== undefined) return known
    const { context = NOTHING, isRepeat, ageMs = 0 } = put
    // The value that it created may have been deleted and collected by now.
    if (isRepeat && context.length === 0 && ageMs >= limits.gcAfterMs) return REPEAT_TOO_LATE
    // What only the client has read is not settled, so an exact update must not replace it.
    const isAhead = context.length > 0 && (object.length === 0 || !coversContext(object, context))
    const isAsRead = !isAhead && hasReadAll(context, siblings) && !hasExpired(put, object, this.#rules)
    if (isAsRead && this.#applied === undefined) return 'apply'
    if (!(isRepeat && put.operation.length > 0) && earlier.length === 0) return STALE_READ
    // Tombstone GC takes ballots out of the clock, but not if an update follows from the read. Pruning does so later.
    const isYoung = (!isRepeat || put.ageMs !== undefined) && ageMs < limits.gcAfterMs
    const follows = context.length > 0 && !isAhead && row.updates.length > 0
    const hasAllBallots = isYoung || (follows && ageMs < limits.pruneAfterMs)
    return hasAllBallots && namesAllSince(context, row) ? { refusal: NONE_COUNTED } : STALE_READ
  }

  /** The verdict on a put whose name the row or this round has. `earlier` are the ballots that it was applied at here. */
  #ofAttempt(put: CoordinatedWrite, earlier: readonly number[], row: NamedRow): Verdict | undefined {
    const { operation, content, value, isRepeat } = put
    const applied = this.#applied
    if (applied !== undefined && hasName(applied, put)) {
      const isSame = applied.content === content && Buffer.compare(applied.value, value) === 0
      return { refusal: isSame ? undefined : OPERATION_REUSED }
    }
    const named = row.siblings.find((sibling) => hasName(sibling, put))
    if (named !== undefined && content === undefined && Buffer.compare(named.value, value) !== 0)
      return OPERATION_REUSED
    const id = operation.length === 0 ? undefined : idOf(operation, content)
    const isIn = ({ names }: UpdateNames) =>
      id === undefined
        ? earlier.some((ballot) => hasVersion(names, ballot))
        : versionNamed(names, id) !== undefined
    const isListed = row.updates.some(isIn)
    if (named === undefined && earlier.length === 0 && isListed) this.#replaced.push(put)
    if (isListed || (named !== undefined && content === undefined))
      // A late first attempt must leave the dot alone: its client may hold a context from the retry.
      return isRepeat || earlier.length > 0 || content !== undefined
        ? { refusal: undefined }
        : REPEAT_TOO_LATE
    const hasOtherRun = content !== undefined && row.updates.some(({ names }) => hasOtherWrite(names, id!))
    return named !== undefined || hasOtherRun ? { refusal: OPERATION_REUSED } : undefined
  }

  #apply(put: CoordinatedWrite, row: NamedRow): DerivedWrite {
    const { dot, prunable, nowMs, newest } = this.#rules
    const { object } = row
    const hasValue = object.length > 0 && !isDeleted(visibleVersions(object, nowMs, newest))
    const id = put.operation.length === 0 ? UNNAMED : idOf(put.operation, put.content)
    this.written.push(put)
    return {
      // A fingerprint would let a failed update that has seen one attempt drop another (attempts.rs).
      write: { ...put, operationIsClients: false, prunable },
      context: put.context ?? NOTHING,
      extensions: [
        [NAMES_EXTENSION, encodeNames(withUpdate(namesUnder(dot.actor, row), id, dot))],
        ...(hasValue ? [rootAfter(object)] : []),
      ],
    }
  }

  /**
   * The key as it is, under this ballot. That drops each failed update, with any value that it has replaced: so there must
   * be only one. It has no name, since the kernel takes no second version with that of the first.
   */
  #again(row: NamedRow): DerivedWrite | undefined {
    const { dot, nowMs, prunable } = this.#rules
    const [kept, other] = row.siblings.filter(({ tombstone }) => !tombstone)
    // A new tombstone would replace what a deleted document has left in its own.
    if (other !== undefined || (kept === undefined && row.siblings.some(hasRemains))) return undefined
    const { tombstone, value, attributes, wallMs, expiryMs = 0 } = kept ?? bareTombstone(nowMs)
    return {
      write: {
        ...bareTombstone(wallMs),
        tombstone,
        value,
        attributes,
        expiryMs,
        keepsExpiry: true,
        prunable,
      },
      context: kept === undefined ? NOTHING : clockOf([kept.dot]),
      extensions: [
        [NAMES_EXTENSION, encodeNames(namesUnder(dot.actor, row))],
        ...(tombstone ? [] : [rootAfter(row.object)]),
      ],
    }
  }
}

function hasName({ operation }: Pick<Sibling, 'operation'>, put: CoordinatedWrite): boolean {
  return operation.length > 0 && Buffer.compare(operation, put.operation) === 0
}

function hasReadAll(context: Uint8Array, siblings: readonly Sibling[]): boolean {
  return (context.length === 0 ? 0 : coveredBy(context, siblings).length) === siblings.length
}

/** Expiry writes nothing, so the context of a read still covers its value. A row that is behind the read tells nothing. */
function hasExpired(
  { mustExist, context = NOTHING }: CoordinatedWrite,
  object: Uint8Array,
  { nowMs, newest }: Visibility,
): boolean {
  if (!mustExist || object.length === 0 || context.length === 0) return false
  const expiryMs = earliestExpiryMs(object)
  // An expired value that has been removed leaves no sibling.
  if ((expiryMs === 0 || expiryMs > nowMs) && liveCount(object) > 0) return false
  return coversContext(object, context) === 1 && isDeleted(visibleVersions(object, nowMs, newest))
}
