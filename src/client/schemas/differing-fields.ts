/** Where reads show a value otherwise than it is stored. */
import { asFields } from './instances.js'
import { fieldOf, isFields, isSame, isSameTime, jsonForm } from './trees.js'

/** The elements of an array share a `path`. */
export interface Difference {
  readonly path: string
  readonly stored: unknown
  readonly read: unknown
  /** It is an array, listed after those of its elements that differ. */
  readonly isList?: true
}

/** Compares as JSON, so an instance that holds what is stored is no difference. */
export function allDifferences(
  stored: unknown,
  shown: unknown,
  path = '',
  found: Difference[] = [],
): Difference[] {
  if (stored === shown) return found
  const [read, before] = [asFields(stored, shown), found.length]
  if (isFields(stored) && isFields(read))
    for (const name in { ...stored, ...read })
      allDifferences(fieldOf(stored, name), fieldOf(read, name), `${path}.${name}`, found)
  else if (Array.isArray(stored) && Array.isArray(read) && stored.length === read.length) {
    for (const [at, one] of stored.entries()) allDifferences(one, read[at], path, found)
    if (found.length > before) found.push({ path, stored, read, isList: true })
  } else if (!isSame(jsonForm(stored), jsonForm(read))) found.push({ path, stored, read })
  return found
}

/** Without the arrays around them, and without the same time in another form. */
export function differingFields(stored: unknown, shown: unknown): Difference[] {
  return allDifferences(stored, shown).filter((one) => !one.isList && !isSameTime(one.stored, one.read))
}
