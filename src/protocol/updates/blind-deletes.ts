/**
 * Lets a blind delete win over the exact updates of a plain key that are concurrent with it.
 *
 * The delete's tombstone covers only the version that it has read, and an update may replace that version meanwhile. So a
 * value has a *root*: the write that its run of updates began from. Updates pass it on, the tombstone names the roots that
 * it has removed, and a merge drops an update with such a root:
 *
 *     put       A1     root A1
 *     update    B:7    root A1         delete    has seen A1, ends root A1         merged: no value
 *
 * Both writes reach a majority, so every later read of a majority meets both, or the merge of an owner that had both.
 * A put, and an update that finds no value, begin another root, which the tombstone leaves alone.
 */
import { limits } from '../../common/limits.js'
import {
  decodeObject,
  type Extension,
  liveCount,
  Reader,
  rowObject,
  siblingCount,
  siblingExtensions,
  withSiblings,
} from '../../kernel/index.js'
import type { CoordinatedWrite } from '../coordinator/write-plan.js'
import { markOf } from '../documents/document.js'
import type { DerivedWrite } from '../effects.js'
import { decodeNumbers, encodeNumbers } from '../replica/numbers.js'

/** Of a value and of a tombstone (docs/internals/storage-format.md#roots). */
const ROOT_EXTENSION = 9

/**
 * An update that is written this much later did not overlap the delete. It stays, since the tombstone of a failed delete
 * may turn up after days. One timeout is for the delete, and one for clocks that differ.
 */
const OVERLAP_MS = 2 * limits.maxTimeoutMs

/** The updates of this root are deleted, if they were written up to that wall time. */
export interface EndedRoot {
  readonly root: number
  readonly untilMs: number
}

/** The extension of an update that replaces all values of the object. It must have one. */
export function rootAfter(object: Uint8Array): Extension {
  return [ROOT_EXTENSION, encodeNumbers([jointRoot(rootsIn(object))])]
}

/** What a blind delete ends, if it has read this object. An update may have read one of the values, or merged them all. */
export function rootsEndedBy({ wallMs, writtenUpToMs }: CoordinatedWrite, object: Uint8Array): EndedRoot[] {
  const roots = rootsIn(object)
  const untilMs = Math.floor(writtenUpToMs ?? wallMs + OVERLAP_MS)
  return (roots.length > 1 ? [jointRoot(roots), ...roots] : roots).map((root) => ({ root, untilMs }))
}

/** A tombstone replaces the others of its row, so it takes over the roots that they have ended lately. */
export function withEndedRoots(
  tombstone: DerivedWrite,
  own: readonly EndedRoot[],
  object: Uint8Array,
): DerivedWrite {
  const earlier = object.length === 0 ? [] : endedIn(object)
  const ended = [...own, ...earlier.filter(({ untilMs }) => untilMs + OVERLAP_MS > tombstone.write.wallMs)]
  if (ended.length === 0) return tombstone
  const numbers = ended.slice(0, limits.endedRoots).flatMap(({ root, untilMs }) => [root, untilMs])
  return { ...tombstone, extensions: [[ROOT_EXTENSION, encodeNumbers(numbers)]] }
}

/** The same bytes if no tombstone has ended an update. The clock keeps a dropped dot, so other replicas drop it too. */
export function withoutDeletedUpdates(object: Uint8Array): Uint8Array {
  if (siblingCount(object) < 2 || liveCount(object) === 0) return object
  const ended = endedIn(object)
  if (ended.length === 0) return object
  const stored = siblingExtensions(object, ROOT_EXTENSION)
  const deleted = decodeObject(object).siblings.map(({ tombstone, wallMs }, at) => {
    const [own] = tombstone ? [] : numbersIn(stored[at])
    return ended.some(({ root, untilMs }) => root === own && wallMs <= untilMs)
  })
  let at = 0
  return deleted.includes(true) ? withSiblings(object, () => !deleted[at++]) : object
}

/** As `withoutDeletedUpdates`, in place, for the row in the first `length` bytes. Returns its new length. */
export function dropDeletedUpdates(buffer: Uint8Array, length: number): number {
  const object = rowObject(buffer.subarray(0, length))
  const left = withoutDeletedUpdates(object)
  if (left !== object) object.set(left)
  return length - object.length + left.length
}

function numbersIn(extension: Uint8Array | undefined): number[] {
  return extension === undefined ? [] : decodeNumbers(new Reader(extension, 'bad-object'))
}

function rootsIn(object: Uint8Array): number[] {
  const stored = siblingExtensions(object, ROOT_EXTENSION)
  const roots = decodeObject(object).siblings.flatMap(({ tombstone, dot }, at) =>
    tombstone ? [] : (numbersIn(stored[at])[0] ?? markOf(dot)),
  )
  return [...new Set(roots)]
}

function jointRoot(roots: readonly number[]): number {
  return roots.reduce((sum, root) => (sum + root) % 2 ** 48)
}

function endedIn(object: Uint8Array): EndedRoot[] {
  if (liveCount(object) === siblingCount(object)) return []
  const stored = siblingExtensions(object, ROOT_EXTENSION)
  return decodeObject(object).siblings.flatMap(({ tombstone }, at) => {
    const numbers = tombstone ? numbersIn(stored[at]) : []
    const ended: EndedRoot[] = []
    while (numbers.length >= 2) ended.push({ root: numbers.shift()!, untilMs: numbers.shift()! })
    return ended
  })
}
