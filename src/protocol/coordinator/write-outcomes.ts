/** What a quorum write (write.ts) tells its client: the new context, or why it failed. */
import type { Failure } from '../../common/errors.js'
import {
  CODES,
  contextAfterWrite,
  decodeObject,
  earliestExpiryMs,
  readContext,
  type Sibling,
  siblingCount,
} from '../../kernel/index.js'
import { isDocument } from '../documents/origins.js'
import type { LocalFault } from '../effects.js'
import { differ, isByClient, isChosen, OPERATION_REUSED, rememberedContent } from './chosen-names.js'
import type { QuorumTally } from './quorum.js'
import { REPEAT_TOO_LATE, TOO_LATE } from './retry-marks.js'
import type { CoordinatedWrite, WriteTask } from './write-plan.js'

/** The refusal of a key at its limit of siblings, if some of them have expired. See `MakeRoomMachine`. */
export const FULL_OF_EXPIRED: Failure = { status: 'error', code: 'TOO_MANY_SIBLINGS' }

const NO_SECOND_ZONE =
  'The write needs nodes in two zones, and has not reached a second one. It may still survive.'

const NO_ACTOR = new Uint8Array(14)
const NOTHING = new Uint8Array(0)

/**
 * Covers this write and what it replaced, but no sibling that the client has not seen. `actor` minted the dot; it is
 * undefined for a retry. `given` is the context of the client's request.
 */
export function contextForClient(
  object: Uint8Array,
  actor: Uint8Array | undefined,
  task: WriteTask,
  given: Uint8Array = NOTHING,
): Uint8Array {
  if (actor !== undefined && siblingCount(object) === 1) return readContext(object)
  const { operation = NOTHING } = task.kind === 'write' ? task.write : task
  // The repeat of a blind write has not replaced what it has read, and its client has not seen that.
  const isCovered = task.kind === 'write' && (actor !== undefined || given.length > 0)
  return contextAfterWrite(object, ownDot(object, actor, operation), isCovered ? task.context : given)
}

/** This write's dot: the newest of the local actor or, for a retry, that of the sibling with its operation id. */
function ownDot(object: Uint8Array, actor: Uint8Array | undefined, operation: Uint8Array) {
  let own = { actor: NO_ACTOR as Uint8Array, counter: 0 }
  for (const { dot, operation: theirs } of decodeObject(object).siblings) {
    const isOwn =
      actor !== undefined
        ? Buffer.compare(dot.actor, actor) === 0 && dot.counter > own.counter
        : operation.length > 0 && Buffer.compare(theirs, operation) === 0
    if (isOwn) own = dot
  }
  return own
}

/** The sibling that this operation has written. */
export function attemptIn(object: Uint8Array, operation: Uint8Array): Sibling | undefined {
  if (operation.length === 0) return undefined
  return decodeObject(object).siblings.find((sibling) => Buffer.compare(sibling.operation, operation) === 0)
}

/** True if the object shows that the operation was given to another write. A document checks each of its changes itself. */
export function isReused(object: Uint8Array, write: CoordinatedWrite): boolean {
  if (write.kind === 'change') return false
  const remembered = rememberedContent(object, write)
  if (remembered !== undefined) return differ(remembered, write.content)
  const attempt = attemptIn(object, write.operation)
  if (attempt === undefined) return false
  if (attempt.tombstone !== (write.kind === 'delete' || write.kind === 'touch')) return true
  // A schema, or the put of an update, may turn the same content into other bytes.
  // Wire version 20 carries no digest for a put if unchanged.
  const lacksDigest = write.content === undefined && isChosen(write.operation)
  const isAsGiven = !lacksDigest && !isByClient(write.content) && !isDocument(attempt) && !isDocument(write)
  return isAsGiven && Buffer.compare(attempt.value, write.value) !== 0
}

/** For a write whose name the replica knows. If only the name is left of a chosen one, it may have had other content. */
export function refusalOfRepeat(object: Uint8Array, write: CoordinatedWrite): Failure | undefined {
  if (isReused(object, write)) return OPERATION_REUSED
  if (write.kind === 'change' || write.content === undefined || !isChosen(write.operation)) return undefined
  return (rememberedContent(object, write) ?? attemptIn(object, write.operation)) === undefined
    ? REPEAT_TOO_LATE
    : undefined
}

/** Too few nodes can store the write. `isDiskFull`: one of them has refused it for lack of space. */
export function quorumUnmet(tally: QuorumTally, isDiskFull: boolean): Failure {
  const numbers = { needed: tally.needed, got: tally.reachable, n: tally.voters.length }
  if (isDiskFull) return { status: 'error', code: 'STORAGE_FULL', numbers }
  if (tally.lacksSecondZone)
    return { status: 'error', code: 'QUORUM_UNMET', message: NO_SECOND_ZONE, numbers }
  return { status: 'error', code: 'QUORUM_UNMET', numbers }
}

/** The kernel refused to apply the write to `object`. */
export function notApplied(code: number, object: Uint8Array, task: WriteTask): Failure {
  switch (code) {
    case CODES.TOO_MANY_SIBLINGS:
      return hasExpiredSibling(object, task)
        ? FULL_OF_EXPIRED
        : { status: 'error', code: 'TOO_MANY_SIBLINGS' }
    case TOO_LATE:
      return REPEAT_TOO_LATE
    case CODES.BAD_CONTEXT:
      return { status: 'error', code: 'BAD_CONTEXT' }
    default:
      return {
        status: 'error',
        code: 'INTERNAL',
        message: `The write could not be applied to the stored value (code ${code}). Unless "rotunda doctor" finds damage, report this as a bug.`,
      }
  }
}

function hasExpiredSibling(object: Uint8Array, task: WriteTask): boolean {
  if (object.length === 0 || task.kind !== 'write') return false
  const expiryMs = earliestExpiryMs(object)
  return expiryMs > 0 && expiryMs <= task.write.wallMs
}

/** The local replica refused before a dot was minted. */
export function notBegun(fault: LocalFault): Failure {
  switch (fault) {
    case 'overloaded':
      return { status: 'error', code: 'OVERLOADED' }
    case 'full':
      return {
        status: 'error',
        code: 'STORAGE_FULL',
        message: 'The storage of this node is full; nothing was written.',
        begun: false,
      }
    case 'unavailable':
      return {
        status: 'error',
        code: 'NOT_READY',
        message: 'This node cannot write to its disk now; nothing was written.',
      }
  }
}
