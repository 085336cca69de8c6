/** The write of a plain key's update: a put that is refused if the key has a version which its context has not read. */
import type { Failure } from '../../common/errors.js'
import {
  CODES,
  clockOf,
  coveredBy,
  coversContext,
  type Dot,
  decodeObject,
  type Sibling,
} from '../../kernel/index.js'
import { OPERATION_REUSED } from '../coordinator/chosen-names.js'
import { REPEAT_TOO_LATE } from '../coordinator/retry-marks.js'
import type { CoordinatedWrite } from '../coordinator/write-plan.js'
import { STALE_READ } from '../documents/updates/stale-reads.js'
import type { DerivedWrite } from '../effects.js'
import { isSameDot } from './ballots.js'
import type { Update } from './round.js'

const NOTHING = new Uint8Array(0)

export class UnchangedPut implements Update {
  refusal: Failure | undefined
  readonly #write: CoordinatedWrite
  readonly #earlier: Dot | undefined

  /** `earlier` is the dot under which an earlier round has applied it. */
  constructor(write: CoordinatedWrite, earlier?: Dot) {
    this.#write = write
    this.#earlier = earlier
  }

  derive(object: Uint8Array): DerivedWrite | number {
    const write = this.#write
    const { context = NOTHING, isExact } = write
    const siblings = object.length === 0 ? [] : decodeObject(object).siblings
    const attempt = siblings.find((sibling) => this.#isAttempt(sibling))
    if (attempt !== undefined && !isExact) return CODES.ALREADY
    if (attempt !== undefined && Buffer.compare(attempt.value, write.value) !== 0)
      return this.#refuse(OPERATION_REUSED)
    // A late first attempt must leave the dot alone: its client may hold a context from the retry.
    if (attempt !== undefined && !write.isRepeat && this.#earlier === undefined)
      return this.#refuse(REPEAT_TOO_LATE)
    if (attempt !== undefined && siblings.every((sibling) => sibling === attempt || sibling.tombstone))
      return again(write, attempt)
    // What only the client has read is not settled, so an exact update must not replace it.
    const isAhead = isExact && context.length > 0 && (object.length === 0 || !coversContext(object, context))
    const read = context.length === 0 ? 0 : coveredBy(context, siblings).length
    if (isAhead || read < siblings.length) return this.#refuse(STALE_READ)
    // A fingerprint would let a failed update that has seen one attempt drop another (attempts.rs).
    return { write: isExact ? { ...write, operationIsClients: false } : write, context }
  }

  #refuse(refusal: Failure): number {
    this.refusal = refusal
    return CODES.BAD_WRITE
  }

  #isAttempt({ dot, operation, tombstone }: Sibling): boolean {
    const name = this.#write.operation
    if (this.#earlier !== undefined && isSameDot(dot, this.#earlier)) return true
    return !tombstone && name.length > 0 && Buffer.compare(operation, name) === 0
  }
}

/**
 * A ballot between the attempt's and this one may have passed over the attempt, so it counts only when it is written
 * again. That would drop a failed update in between, with any sibling that it has replaced: so there must be none. The
 * kernel takes no second version with its name.
 */
function again(write: CoordinatedWrite, { dot, value, attributes, expiryMs = 0 }: Sibling): DerivedWrite {
  return {
    write: { ...write, value, attributes, expiryMs, operation: NOTHING, operationIsClients: false },
    context: clockOf([dot]),
  }
}
