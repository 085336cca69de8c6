/** Which changes of a document only remove, and so do not create a missing one. */

/** True if the merge patch has fields, and sets none of them. */
export function onlyRemoves(patch: unknown): boolean {
  const values = Object.prototype.toString.call(patch) === '[object Object]' ? Object.values(patch!) : []
  return values.length > 0 && values.every((value) => value === null || onlyRemoves(value))
}

/** True if the change removes fields or members, and does nothing else. */
export function isRemoval(change: object): boolean {
  const { replaceAll, update, replace, set, increment, remove, add } = change as Record<string, object>
  const hasFields = (argument: object = {}) => Object.keys(argument).length > 0
  if ((replaceAll ?? update) !== undefined || [replace, increment, add].some(hasFields)) return false
  return hasFields(set) ? onlyRemoves(set) : hasFields(remove)
}
