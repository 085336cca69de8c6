/**
 * Operators act on stored values, and programs see what reads show. This finds the fields where that may surprise a program:
 *
 *     stored     shown     increment: -1     set: 5
 *     missing    0         exact             exact
 *     missing    100       -1, not 99        exact
 *     2500       25        24.99, not 24     0.05, not 5
 *
 * Each difference that a read has shown makes some uses of its field unsafe. A field is reported once a change has made such
 * a use of it, in either order and for any key. No schema runs here: only the rules of the operators count.
 */
import { keepsValue } from '../../common/values/same-value.js'
import type { Schema } from '../codecs.js'
import { groupOf } from '../options/option-places.js'
import type { Difference } from './differing-fields.js'
import { allParts, type Fields, fingerprint, isFields, isSame, isSameTime, jsonForm } from './trees.js'

/** A value is written to the field, or below it. */
export const WRITES = 1
/** `set` removes the field. */
export const CLEARS = 2
/** The result is computed from the old value: by `increment`, or by an operator on a part of it. */
const BUILDS_ON = 4
/** `add` compares elements with the stored ones. */
const ADDS = 8
/** Like ADDS, but the client reads the document first, and finds objects that are stored in another form. */
export const MATCHES = 16

/** Either the `uses` that a change makes of a field, or those that a difference makes unsafe. */
export interface Note {
  readonly path: string
  readonly uses: number
}

/** True if reads may show two of the stored elements as one. */
function mayJoinElements(stored: unknown, read: unknown): boolean {
  const distinct = (list: unknown) => new Set((list as []).map(fingerprint)).size
  try {
    return distinct(read) < distinct(stored)
  } catch {
    // An element may be circular.
    return true
  }
}

export function unsafeUses({ stored, read, isList }: Difference): number {
  const shown = jsonForm(read)
  if (isList) return mayJoinElements(stored, read) ? MATCHES | ADDS : MATCHES
  if (isSameTime(stored, read)) return 0
  // Operators take a missing field for 0, [] or {}, and a removed field that reads as empty surprises nobody.
  if ((stored ?? null) === null)
    return shown && !isSame(shown, []) && !isSame(shown, {}) ? CLEARS | BUILDS_ON : 0
  // A text that is only trimmed, for example, still means what was written.
  return keepsValue(stored, shown) ? BUILDS_ON | ADDS : ~CLEARS
}

/** `remove` is left out: it reads the document, and so knows its result. */
export function usesOf({ update, replace, set, increment, add }: Fields): Note[] {
  const written = (value: unknown, path = '') =>
    allParts(value, path).map(({ path }) => ({ path, uses: WRITES }))
  const below = (mirror: unknown, leaf: (value: unknown, path: string) => Note[], path = ''): Note[] => {
    if (!isFields(mirror)) return mirror === undefined ? [] : leaf(mirror, path)
    const inner = Object.keys(mirror).flatMap((name) => below(mirror[name], leaf, `${path}.${name}`))
    return [{ path, uses: BUILDS_ON }, ...inner]
  }
  return [
    ...(replace ? written(replace) : []),
    ...below(Object(update).to, written),
    ...below(set, (value, path) => (value === null ? [{ path, uses: CLEARS }] : written(value, path))),
    ...below(increment, (_, path) => [{ path, uses: BUILDS_ON }]),
    ...below(add, (value, path) => [{ path, uses: BUILDS_ON | ADDS | MATCHES }, ...written(value, path)]),
  ]
}

/** For each schema. Beyond it, a new field counts as its top-level field, and beyond twice as many all count as one. */
const MAX_FIELDS = 10_000

export const [OF_READ, OF_CHANGE] = [0, 1]
/** Each field has the uses that reads have made unsafe, and those that changes have made. */
const bySchema = new WeakMap<Schema, Map<string, number[]>>()

/** Returns the uses that this note has shown to be both made and unsafe. */
export function surprisesOf(schema: Schema, bucket: string, side: number, { path, uses }: Note): number {
  if (!bySchema.has(schema)) bySchema.set(schema, new Map())
  const fields = bySchema.get(schema)!
  const ids = [undefined, 2].map((depth) => `${bucket}/${groupOf(path, depth)}`)
  const id = ids.find((one, at) => fields.has(one) || fields.size < MAX_FIELDS << at) ?? ''
  const field = fields.get(id) ?? [0, 0]
  fields.set(id, field)
  field[side]! |= uses
  return uses & field[1 - side]!
}
