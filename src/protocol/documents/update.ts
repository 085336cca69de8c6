/**
 * The operator `update`: a client has read `from` and made `to` of it. Other changes may have come between its read and
 * its write. They are kept, as if the update had been concurrent with them.
 */
import type { Field } from './fields.js'
import { arrayOf, asMember, elementsOf } from './json-text.js'
import { numberIn } from './show.js'
import { isCount, sumOf } from './totals.js'

/** `to`, without the members that were removed since the read, and with those that were added. All are texts of arrays. */
export function mergedArray(from: string, to: string, current: string): string {
  const membersOf = (array: string) => new Set(elementsOf(array).map(asMember))
  const [read, wanted, now] = [membersOf(from), membersOf(to), membersOf(current)]
  const kept = elementsOf(to).filter((element) => !read.has(asMember(element)) || now.has(asMember(element)))
  const added = elementsOf(current).filter((element) => {
    const member = asMember(element)
    return !read.has(member) && !wanted.has(member)
  })
  return arrayOf([...kept, ...added])
}

/**
 * What was added to a number since it showed `from`. If its counts cannot explain the difference, it was set since, and
 * they all came after that.
 */
export function addedSince(from: number, field: Field): number {
  const counts = field.cells.filter(isCount)
  const difference = numberIn(field) - from
  const reach = sumOf(counts.filter(({ amount }) => amount * difference > 0))
  const roundingError = 4 * Number.EPSILON * Math.max(Math.abs(from), Math.abs(reach))
  const isExplained = Math.abs(difference) <= Math.abs(reach) + roundingError
  return isExplained ? difference : sumOf(counts)
}
