/**
 * A blind write replaces whatever its coordinator reads. If the network holds back one attempt, and it arrives after
 * its retry and the next write, it would undo that write. So a retry leaves a mark in the object, and an attempt that
 * finds the mark of its operation writes nothing. Touches and changes of documents do the same.
 *
 * Marks are extensions of the object, which every release keeps through writes and merges. So a mark travels with
 * each version that a node with the mark has written. A merge keeps the greater extension of each type, and can remove none. So
 * there are few types, and a mark begins with its time: a newer one takes the place of an older one.
 */
import type { Failure } from '../../common/errors.js'
import { digestOf, extensionsOf, withExtension } from '../../kernel/index.js'
import type { Named } from './chosen-names.js'

/** Beside the kernel's CODES: the write may undo a later one. */
export const TOO_LATE = -100
export const REPEAT_TOO_LATE: Failure = { status: 'error', code: 'REPEAT_TOO_LATE' }

const FIRST_TYPE = 64
const TYPES = 16
const TIME_BYTES = 6
const HASH_BYTES = 8
/** A younger mark gives way only if all are young. It is twice the longest timeout. */
const YOUNG_MS = 120_000

function hashOf(operation: Uint8Array): Uint8Array {
  return digestOf(operation).subarray(0, HASH_BYTES)
}

/** True if a retry of this operation was applied to the object. */
export function hasRetryMark(object: Uint8Array, operation: Uint8Array): boolean {
  const marks = [...extensionsOf(object, FIRST_TYPE + TYPES).values()]
  const hash = marks.length > 0 && hashOf(operation)
  return hash && marks.some((mark) => Buffer.compare(mark.subarray(TIME_BYTES), hash) === 0)
}

/** Call it only for an object to which the operation was applied. */
export function withRetryMark(object: Uint8Array, { operation, wallMs }: Named): Uint8Array {
  if (hasRetryMark(object, operation)) return object
  const [marks, hash] = [extensionsOf(object, FIRST_TYPE + TYPES), hashOf(operation)]
  const timeOf = (type: number) =>
    marks.has(type) ? Buffer.from(marks.get(type)!).readUIntBE(0, TIME_BYTES) : 0
  const rankOf = (type: number) => Math.max(timeOf(type), wallMs - YOUNG_MS)
  // Concurrent retries cannot see each other's marks, so each starts its search elsewhere.
  const types = Array.from({ length: TYPES }, (_, at) => FIRST_TYPE + ((hash[0]! + at) % TYPES))
  const type = types.reduce((best, one) => (rankOf(one) < rankOf(best) ? one : best))
  const time = Buffer.alloc(TIME_BYTES)
  time.writeUIntBE(Math.max(Math.floor(wallMs), timeOf(type) + 1), 0, TIME_BYTES)
  return withExtension(object, type, Buffer.concat([time, hash]))
}
