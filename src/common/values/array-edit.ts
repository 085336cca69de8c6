/** What an `update` has done to an array. Appends and removals merge with concurrent edits, and a rewrite stays whole. */
export type ArrayEdit = 'append' | 'removal' | 'rewrite'

/**
 * Elements are texts that are equal for equal values. `from` is undefined if there was no array.
 *
 * A removal together with an append is a rewrite, because a change of the last element looks the same. So is a new array
 * of several elements, which may be a first position. And a removal goes by value, so it takes all equal elements.
 */
export function arrayEdit(from: readonly string[] | undefined, to: readonly string[]): ArrayEdit {
  if (from === undefined) return to.length > 1 ? 'rewrite' : 'append'
  if (from.every((element, at) => element === to[at])) return 'append'
  const kept = new Set(to)
  const left = from.filter((element) => kept.has(element))
  return left.length === to.length && left.every((element, at) => element === to[at]) ? 'removal' : 'rewrite'
}
