/**
 * The fields that reads show otherwise than they are stored. Operators act on stored values, so they may not do there what
 * a reader expects. The client does not predict that: it compares what it has read, and warns.
 */
import { isDate } from '../../common/values/realms.js'
import { timeIn } from '../../common/values/same-value.js'
import type { Schema } from '../codecs.js'
import { asFields } from './instances.js'
import { fieldOf, isFields, isSame, jsonForm } from './trees.js'

/** The elements of an array share a `path`. */
export type Difference = { readonly path: string; readonly stored: unknown; readonly read: unknown }

/** The same time in another form is no difference, nor is an instance that holds what is stored. */
export function differingFields(
  stored: unknown,
  shown: unknown,
  path = '',
  found: Difference[] = [],
): Difference[] {
  if (stored === shown) return found
  const read = asFields(stored, shown)
  if (isFields(stored) && isFields(read))
    for (const name in { ...stored, ...read })
      differingFields(fieldOf(stored, name), fieldOf(read, name), `${path}.${name}`, found)
  else if (Array.isArray(stored) && Array.isArray(read) && stored.length === read.length)
    for (const [at, one] of stored.entries()) differingFields(one, read[at], path, found)
  else if (!isSameTime(stored, read) && !isSame(jsonForm(stored), jsonForm(read)))
    found.push({ path, stored, read })
  return found
}

/** A date may also come from seconds, or from a text that is not ISO 8601. */
function isSameTime(stored: unknown, read: unknown): boolean {
  const ms = typeof stored === 'number' ? stored * 1_000 : typeof stored === 'string' && Date.parse(stored)
  return (isDate(read) && ms === +read) || timeIn(stored) === timeIn(jsonForm(read))
}

/** For each schema. Beyond it, a new field counts as the object that holds it, so no warning is lost. */
const MAX_FIELDS = 10_000

export const [DIFFERS, TOUCHED] = [1, 2]
/** Each field has the uses of itself, and those of itself or its parts. */
const bySchema = new WeakMap<Schema, Map<string, { own: number; within: number }>>()

/** Notes a use of a field. Returns the path of the field, if any, that now both differs in reads and is touched by operators. */
export function noteUse(schema: Schema, bucket: string, path: string, use: number): string | undefined {
  if (!bySchema.has(schema)) bySchema.set(schema, new Map())
  const [fields, names] = [bySchema.get(schema)!, path.split('.')]
  const idAt = (depth: number) => `${bucket}/${names.slice(0, depth).join('.')}`
  const fits = (depth: number) => fields.size < MAX_FIELDS || fields.has(idAt(depth))
  for (let depth = 1; ; depth++) {
    const id = fits(depth) ? idAt(depth) : 'other buckets'
    const field = fields.get(id) ?? { own: 0, within: 0 }
    fields.set(id, field)
    const isLast = depth === names.length || !fits(depth + 1)
    field.within |= use
    if (isLast) field.own |= use
    if (field.own && field.within === (DIFFERS | TOUCHED)) return names.slice(0, depth).join('.')
    if (isLast) return undefined
  }
}
