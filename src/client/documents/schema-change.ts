/**
 * A `change` in a bucket with a schema. Nodes see stored values, and programs see what reads show:
 *
 *     stored   { pieces: [{ id: 'p1', note: 'red' }] }
 *     shown    { pieces: [{ id: 'p1', gift: false }] }      to remove this piece, a change must name the stored one
 *
 * Changes are parsed JSON here. Each function returns a Refusal where the change would do something else than it says.
 */
import { keepsValue } from '../../common/values/same-value.js'
import { issuePath, issueText, jsonText, type Schema } from '../codecs.js'
import { conversions, convertedTwice } from '../schemas/converted-reads.js'
import { mapGaps } from '../schemas/gaps.js'
import type { Refusal } from '../schemas/schema-write.js'
import {
  counterparts,
  type Fields,
  fieldOf,
  fingerprint,
  isFields,
  isSame,
  jsonOf,
  mapFields,
  mapLeaves,
  overlaid,
} from '../schemas/trees.js'

/** `settle` gets the leaves of `over`, each with the value that it meets. */
function joined(under: unknown, over: unknown, settle: (old: unknown, leaf: unknown) => unknown): unknown {
  if (!isFields(over)) return over === undefined ? under : settle(under, over)
  return mapFields([under, over], (name) => joined(fieldOf(under, name), fieldOf(over, name), settle))
}

/** The document with the values that the change writes. Its operator `update` has only the nulls of required-nulls.ts. */
function withValues(stored: unknown, { update, replace, set, increment, add }: Fields): unknown {
  const replaced = { ...Object(overlaid(stored, fieldOf(update, 'to'))), ...Object(replace) }
  const patched = joined(replaced, set, (_, leaf) => leaf ?? undefined)
  const counted = joined(patched, increment, (old, amount) => Number(old ?? 0) + Number(amount))
  return joined(counted, add, (old, members) => [old ?? [], members].flat())
}

async function validated(schema: Schema, stored: unknown) {
  try {
    return await schema['~standard'].validate(structuredClone(stored))
  } catch (cause) {
    return { issues: [{ message: `${cause}` }] }
  }
}

/** What a read shows, with dates as text. Undefined if the schema refuses the document. */
async function shownOf(schema: Schema, stored: unknown): Promise<unknown> {
  const result = await validated(schema, stored)
  return result.issues ? undefined : mapLeaves(result.value, (leaf) => jsonOf(leaf) ?? leaf)
}

/** For a change that would create its document: every read and listing of an invalid one would fail. */
export async function refusalOfFirst(schema: Schema, change: Fields): Promise<Refusal | undefined> {
  const result = await validated(schema, withValues({}, change))
  if (result.issues === undefined) return undefined
  const reason = `it is missing, and the schema refuses the document that this change would create: ${issueText(result)}`
  return { reason, issues: result.issues }
}

/** For a change with a converted value of an earlier read, which had found `stored`. */
export async function refusalOfOutput(
  schema: Schema,
  stored: unknown,
  change: Fields,
): Promise<Refusal | undefined> {
  const changed = withValues(stored, { ...change, increment: undefined })
  const [before, after] = await Promise.all([validated(schema, stored), validated(schema, changed)])
  const ofRead = before.issues ? [] : conversions(stored, before.value)
  // A list that was read from a text is no valid input, so it would make the document unreadable.
  if (after.issues) {
    const faulty = Array.from(after.issues, (issue) => `.${issuePath(issue)}`.replace(/\.\d+(\..*)?$/, ''))
    const parts = partsOf(withValues({}, change)).filter(({ path }) =>
      faulty.some((one) => path.startsWith(one)),
    )
    return convertedTwice(ofRead, parts)
  }
  const old = new Set(ofRead.map(fingerprint))
  return convertedTwice(
    ofRead,
    conversions(changed, after.value).filter((one) => !old.has(fingerprint(one))),
  )
}

function partsOf(input: unknown, path = ''): { path: string; input: unknown }[] {
  const inner = isFields(input) || Array.isArray(input) ? Object.entries(input) : []
  return [
    { path, input },
    ...inner.flatMap(([name, part]) => partsOf(part, isFields(input) ? `${path}.${name}` : path)),
  ]
}

function arrayPaths(mirror: unknown, path: string[] = []): string[][] {
  if (isFields(mirror))
    return Object.keys(mirror).flatMap((name) => arrayPaths(mirror[name], [...path, name]))
  return Array.isArray(mirror) ? [path] : []
}

function arrayAt(value: unknown, path: readonly string[]): unknown[] | undefined {
  const found = path.reduce(fieldOf, value)
  return Array.isArray(found) ? found : undefined
}

function withArray(value: unknown, path: readonly string[], array: unknown): unknown {
  return overlaid(
    value,
    path.reduceRight((inner, name) => ({ [name]: inner }), array),
  )
}

/** One element: as it is stored, as a backfill would store it, and the fingerprint of what a read shows. */
function formsOf(stored: unknown, read: unknown = stored) {
  const filled = mapGaps({ stored, read, views: [] }, (gap) =>
    keepsValue(gap.stored, gap.read) ? gap.read : gap.stored,
  )
  return {
    stored,
    filled: fingerprint(filled),
    shown: fingerprint(read),
    names: isJson(filled) ? [stored, filled] : [stored],
  }
}

/**
 * The change with the stored elements that its `remove` and `add` mean. A member means the elements that reads show as it,
 * or else those that a backfill would make equal to it. `isCombined`: the order of its members is lost, so it is refused if that counts.
 */
export async function withStoredMembers(
  schema: Schema,
  stored: unknown,
  given: Fields,
  isCombined: boolean,
): Promise<{ change: Fields } | Refusal> {
  const document = withValues(stored, { ...given, add: undefined })
  const read = await shownOf(schema, document)
  const change = { ...given }
  for (const path of arrayPaths(overlaid(given.remove, given.add))) {
    const [elements = [], shown = [], removed = [], added = []] = [
      document,
      read,
      given.remove,
      given.add,
    ].map((one) => arrayAt(one, path))
    const shownWith = async (array: unknown[]) =>
      arrayAt(await shownOf(schema, withArray(document, path, array)), path) ?? []
    const paired = (array: unknown[], reads: unknown[]) =>
      counterparts(reads, array).map((one, at) => formsOf(array[at], one))
    const all = [...elements, ...removed, ...added]
    const members = paired(all, await shownWith(all)).slice(elements.length)
    const [removals, additions] = [members.slice(0, removed.length), members.slice(removed.length)]
    const meant = meanings(paired(elements, shown))
    const refusal = {
      reason: `it is unclear which stored element of ${path.join('.')} to remove, because the schema makes or moves it. Use update`,
    }
    const amongAdded = meanings(additions)
    if (
      isCombined &&
      members.some((one) => amongAdded(one).some((other) => !isSame(one.stored, other.stored)))
    )
      return refusal

    const gone = removals.flatMap((one) => (meant(one).length > 0 ? meant(one) : [one]))
    if (removed.length > 0) {
      const [unwanted, taken] = [removed, gone.map((one) => one.stored)].map(
        (some) => new Set(some.map(fingerprint)),
      )
      const left = arrayAt(document, path)
        ? await shownWith(elements.filter((one) => !taken!.has(fingerprint(one))))
        : shown
      // With a random default, no two reads show the same element.
      const isUnsteady =
        gone.some((one) => removals.includes(one)) &&
        !isSame(shown, arrayAt(await shownOf(schema, document), path) ?? [])
      if (isUnsteady || left.some((one) => unwanted!.has(fingerprint(one)))) return refusal
      // A backfill may come between this read and the change.
      const names = new Map(gone.flatMap((one) => one.names).map((one) => [fingerprint(one), one]))
      change.remove = withArray(change.remove, path, [...names.values()])
    }
    const firstAdded = new Map([...additions].reverse().map((one) => [one.filled, one]))
    if (added.length > 0)
      change.add = withArray(
        change.add,
        path,
        additions.map((one) => (meant(one)[0] ?? firstAdded.get(one.filled)!).stored),
      )
    if (
      isCombined &&
      additions.some((one) => meant(one).some((old) => gone.includes(old) && !isSame(old.stored, one.stored)))
    )
      return refusal
  }
  return { change }
}

type Forms = ReturnType<typeof formsOf>

function meanings(elements: readonly Forms[]): (member: Forms) => Forms[] {
  const found = new Map<string, Forms[]>()
  for (const one of elements)
    for (const name of [`shown ${one.shown}`, `filled ${one.filled}`, `stored ${fingerprint(one.stored)}`])
      if (!found.get(name)?.push(one)) found.set(name, [one])
  return ({ stored, filled }) =>
    found.get(`shown ${fingerprint(stored)}`) ??
    found.get(`filled ${filled}`) ??
    found.get(`stored ${fingerprint(stored)}`) ??
    []
}

/** A computed field may be a bigint or a Set. */
function isJson(value: unknown): boolean {
  try {
    return jsonText(value) !== ''
  } catch {
    return false
  }
}
