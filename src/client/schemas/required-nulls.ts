/**
 * In the operator `set`, `null` removes a field. If the schema requires that field and lets it be null, the document
 * would be unreadable, so the null is stored. A change reads nothing: the schema is asked about the patch alone.
 */
import { issuePath, type Schema } from '../codecs.js'
import { type Fields, fieldOf, isFields, mapFields, overlaid } from './trees.js'

/** The leaves of a patch that `keeps` accepts. With `prunes`, without the objects that are empty then. */
function filtered(
  patch: unknown,
  keeps: (leaf: unknown, path: string[]) => boolean,
  prunes = false,
  path: string[] = [],
): unknown {
  if (!isFields(patch)) return keeps(patch, path) ? patch : undefined
  const fields = mapFields([patch], (name) => filtered(patch[name], keeps, prunes, [...path, name]))
  return prunes && Object.keys(fields).length === 0 ? undefined : fields
}

/** Undefined if the change needs no other operators. */
export async function withRequiredNulls(schema: Schema, change: Fields): Promise<Fields | undefined> {
  const { set, replace } = change
  if (!filtered(set, (leaf) => leaf === null, true)) return undefined
  const faultsOf = async (keepsNulls: boolean) => {
    const { issues = [] } = await schema['~standard'].validate(
      filtered(structuredClone(set), (leaf) => keepsNulls || leaf !== null),
    )
    return new Set(Array.from(issues, issuePath))
  }
  // A schema may throw for a part of a document.
  const [asMissing, asNull] = await Promise.all([false, true].map(faultsOf)).catch(() => [])
  // A union names only the object that lacks the field.
  const isCured = (path: string[]): boolean =>
    !asNull?.has(path.join('.')) &&
    (asMissing?.has(path.join('.')) || (path.length > 0 && isCured(path.slice(0, -1))))
  const isRequired = (leaf: unknown, path: string[]) => leaf === null && isCured(path)
  const nulls = filtered(set, isRequired, true)
  if (!isFields(nulls)) return undefined
  // `replace` reaches only top-level fields. It runs after `update`, and would undo what that has written below them.
  const isReplaced = (name: string) => nulls[name] === null || fieldOf(replace, name) !== undefined
  const [top, to] = [true, false].map((side) =>
    filtered(nulls, (_, [name]) => isReplaced(name!) === side, true),
  )
  return {
    ...change,
    update: to && { from: {}, to },
    replace: overlaid(replace, top),
    set: filtered(set, (leaf, path) => !isRequired(leaf, path)),
  }
}
