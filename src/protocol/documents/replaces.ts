/**
 * Keeps a replace whole. It gives each object that it writes a marker with the role `whole`, and removes all such markers
 * that it has seen. So two of them in one field are concurrent, and the values with the earlier one's dot are hidden:
 *
 *     desired    whole (A4)  whole (B2, later)
 *       mode     "interval" (A4)  "threshold" (B2)
 *       seconds  5 (A4)
 *       above    9 (B2)                              shown: { mode: "threshold", above: 9 }
 *
 * Hidden values stay stored until their field is written. If a join dropped them, a replace could lose to one attempt of
 * a repeated replace and win against the other, and nothing would be left of either.
 */
import type { ChangeDot } from './document.js'
import { CELL, type Field, NO_FIELDS } from './fields.js'

/** The replaces that have lost in this field, and the `outer` ones that have lost above it. */
export function lostReplaces({ cells }: Field, outer: readonly ChangeDot[] = []): readonly ChangeDot[] {
  if (cells.length < 2) return outer
  const rivals = cells.filter((cell) => cell.role === 'whole' && !isMadeBy(cell, outer))
  // The sort is stable, so of equal stamps the greater dot wins.
  return [...outer, ...rivals.sort((a, b) => a.amount - b.amount).slice(0, -1)]
}

export function isMadeBy(cell: ChangeDot, changes: readonly ChangeDot[]): boolean {
  return changes.some(({ term, number }) => cell.term === term && cell.number === number)
}

/** The field without what lost replaces have written. What their changes have incremented or added stays. */
export function withoutLost(field: Field, outer?: readonly ChangeDot[]): Field {
  const lost = lostReplaces(field, outer)
  if (lost.length === 0) return field
  const fields = NO_FIELDS.with(
    field.fields.entries().map(([name, inner]) => [name, withoutLost(inner, lost)]),
  )
  const cells = field.cells.flatMap((cell) => {
    if (!isMadeBy(cell, lost)) return cell
    const isHidden = cell.kind === CELL.VALUE || (cell.kind === CELL.OBJECT && fields.isEmpty)
    return isHidden ? [] : { ...cell, role: undefined }
  })
  return { ...field, cells, fields }
}
