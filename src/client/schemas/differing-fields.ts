/** Where reads show a value otherwise than it is stored. */
import { asFields } from './instances.js'
import { differingNames, fieldOf, isFields, isSame, isSameTime, jsonForm } from './trees.js'

/** The elements of an array share a `path`. */
export interface Difference {
  readonly path: string
  readonly stored: unknown
  readonly read: unknown
}

/** Compares as JSON, so an instance that holds what is stored is no difference. Nor is the same time in another form. */
export function differingFields(stored: unknown, shown: unknown, path = ''): Difference[] {
  if (stored === shown) return []
  const read = asFields(stored, shown)
  if (isFields(stored) && isFields(read))
    return differingNames(stored, read).flatMap((name) =>
      differingFields(fieldOf(stored, name), fieldOf(read, name), `${path}.${name}`),
    )
  if (Array.isArray(stored) && Array.isArray(read) && stored.length === read.length)
    return stored.flatMap((one, at) => differingFields(one, read[at], path))
  return isSame(jsonForm(stored), jsonForm(read)) || isSameTime(stored, read) ? [] : [{ path, stored, read }]
}
