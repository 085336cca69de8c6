/**
 * A `change` in a bucket with a schema. Nodes see stored values, and programs see what reads show:
 *
 *     stored   { pieces: [{ id: 'p1', note: 'red' }] }
 *     shown    { pieces: [{ id: 'p1', gift: false }] }      to remove this piece, a change must name the stored one
 *
 * Changes are parsed JSON here. A Refusal means that the change would destroy stored data.
 */
import { keepsValue } from '../../common/values/same-value.js'
import { issuePath, issueText, jsonText, type Schema } from '../codecs.js'
import { conversions, convertedTwice } from '../schemas/converted-reads.js'
import { allDifferences, type Difference, differingFields } from '../schemas/differing-fields.js'
import { mapGaps, withoutPath } from '../schemas/gaps.js'
import { classesIn, opened } from '../schemas/instances.js'
import type { Refusal } from '../schemas/schema-write.js'
import { CLEARS, unsafeUses, WRITES } from '../schemas/surprises.js'
import {
  allParts,
  counterparts,
  type Fields,
  fieldOf,
  fingerprint,
  isFields,
  isSame,
  isSameTime,
  jsonForm,
  mapFields,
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

/** What a read shows, as JSON. Undefined if the schema refuses the document. */
async function shownOf(schema: Schema, stored: unknown): Promise<unknown> {
  const result = await validated(schema, stored)
  return result.issues ? undefined : opened(result.value, classesIn(stored, result.value), jsonForm)
}

/** Where the document with the change's values reads otherwise than it is stored. Undefined if the schema refuses it. */
async function differencesAfter(
  schema: Schema,
  stored: unknown,
  change: Fields,
): Promise<Difference[] | undefined> {
  const changed = withValues(stored, change)
  return differencesIn(changed, await validated(schema, changed))
}

function differencesIn(
  stored: unknown,
  result: Awaited<ReturnType<typeof validated>>,
): Difference[] | undefined {
  try {
    return result.issues ? undefined : allDifferences(stored, result.value)
  } catch {
    // The `toJSON` of an output may throw.
    return undefined
  }
}

/** For a change that has created its document. Its `increment` and `add` have met what its other operators had left. */
export async function differencesOfFirst(schema: Schema, change: Fields): Promise<Difference[]> {
  const met = await differencesAfter(schema, {}, { ...change, increment: undefined, add: undefined })
  return met ?? (await differencesAfter(schema, {}, change)) ?? []
}

/** True if only times differ, and none in an array, where one time could stand in two forms. */
export async function staysExact(schema: Schema, stored: unknown, change: Fields): Promise<boolean> {
  return !!(await differencesAfter(schema, stored, change))?.every((one) => isSameTime(one.stored, one.read))
}

/** For a change that would create its document: every read and listing of an invalid one would fail. */
export async function refusalOfFirst(schema: Schema, change: Fields): Promise<Refusal | undefined> {
  const result = await validated(schema, withValues({}, change))
  if (result.issues === undefined) return undefined
  const reason = `it is missing, and the schema refuses the document that this change would create: ${issueText(result)}`
  return { reason, issues: result.issues }
}

/** For a change with a converted value of an earlier read, which had found `stored`. Without a refusal, it gives the differences afterwards. */
export async function refusalOfOutput(
  schema: Schema,
  stored: unknown,
  change: Fields,
): Promise<Refusal | Difference[] | undefined> {
  const changed = withValues(stored, { ...change, increment: undefined })
  const [before, after] = await Promise.all([validated(schema, stored), validated(schema, changed)])
  const ofRead = before.issues ? [] : conversions(stored, before.value)
  // A list that was read from a text is no valid input, so it would make the document unreadable.
  if (after.issues) {
    const faulty = Array.from(after.issues, (issue) => `.${issuePath(issue)}`.replace(/\.\d+(\..*)?$/, ''))
    const parts = allParts(withValues({}, change)).filter(({ path }) =>
      faulty.some((one) => path.startsWith(one)),
    )
    return convertedTwice(ofRead, parts)
  }
  const old = new Set(ofRead.map(fingerprint))
  const differences = differencesIn(changed, after)
  // A schema that moves values can show another one in a field that the change leaves alone. Nothing is known then.
  const known = new Set([...allDifferences(stored, changed), ...(differences ?? [])].map(({ path }) => path))
  const isKnown = (path: string): boolean =>
    known.has(path) || (path !== '' && isKnown(path.slice(0, path.lastIndexOf('.'))))
  const isMoved = !ofRead.every(({ path }) => isKnown(path))
  return (
    convertedTwice(
      ofRead,
      conversions(changed, after.value).filter((one) => !old.has(fingerprint(one))),
    ) ?? (isMoved ? undefined : differences)
  )
}

export function leavesOf(mirror: unknown, path: string[] = []): [path: string[], leaf: unknown][] {
  if (!isFields(mirror)) return [[path, mirror]]
  return Object.keys(mirror).flatMap((name) => leavesOf(mirror[name], [...path, name]))
}

function arrayAt(value: unknown, path: readonly string[]): unknown[] {
  const found = path.reduce(fieldOf, value)
  return Array.isArray(found) ? found : []
}

export function addsObjects({ add }: Fields): boolean {
  return leavesOf(add).some(([path]) => arrayAt(add, path).some((one) => Object(one) === one))
}

/** True if each element to remove is stored as it is given. */
export function holdsRemoved(stored: unknown, { remove }: Fields): boolean {
  return leavesOf(remove).every(([path]) => {
    const elements = new Set(arrayAt(stored, path).map(fingerprint))
    return arrayAt(remove, path).every((one) => elements.has(fingerprint(one)))
  })
}

function withArray(value: unknown, path: readonly string[], array: unknown): unknown {
  const mirror = path.reduceRight((inner, name) => ({ [name]: inner }), array)
  return overlaid(value, mirror)
}

/** One element: as it is stored, as a read shows it, and as a backfill would store it. */
function formsOf(stored: unknown, shown: unknown) {
  const filled = mapGaps({ stored, read: shown, views: [] }, (gap) =>
    (keepsValue(gap.stored, gap.read) || isSameTime(gap.stored, gap.read)) && isJson(gap.read)
      ? gap.read
      : gap.stored,
  )
  return { stored, shown, filled }
}

type Forms = ReturnType<typeof formsOf>

/** True if a read may show another value in the element's place, as a fallback does. Dropped fields do not count. */
function mayBeFallback({ filled, shown }: Forms): boolean {
  return differingFields(filled, shown).some(({ read }) => read !== undefined)
}

/** Finds the elements that have a value in this form. */
function finder(elements: readonly Forms[], form: keyof Forms): (value: unknown) => Forms[] | undefined {
  const found = new Map<string, Forms[]>()
  for (const one of elements)
    if (!found.get(fingerprint(one[form]))?.push(one)) found.set(fingerprint(one[form]), [one])
  return (value) => found.get(fingerprint(value))
}

/**
 * The change with the stored elements that its `remove` and `add` mean. A member means the element that is stored as it, or
 * else those that reads show as it, or else those that a backfill would make equal to it. A `remove` also takes the same
 * value in other forms, but leaves what may be a fallback. `missed` has the arrays in which an operator may have missed its element.
 * `isCombined`: the order of its members is lost, so it is refused if two of them may mean one element.
 */
export async function withStoredMembers(
  schema: Schema,
  stored: unknown,
  given: Fields,
  isCombined: boolean,
): Promise<{ change: Fields; differing: Difference[]; missed: string[] } | Refusal> {
  const document = withValues(stored, { ...given, add: undefined })
  const read = (await shownOf(schema, document)) ?? document
  const [change, missed] = [{ ...given }, [] as string[]]
  for (const [path] of leavesOf(overlaid(given.remove, given.add))) {
    const [removed, added] = [arrayAt(given.remove, path), arrayAt(given.add, path)]
    const [array, shown] = [arrayAt(document, path), arrayAt(read, path)]
    const shownWith = async (other: unknown[]) =>
      arrayAt(await shownOf(schema, withArray(document, path, other)), path)
    const paired = (some: unknown[], reads: unknown[]) =>
      counterparts(reads, some).map((one, at) => formsOf(some[at], one))
    const all = [...array, ...removed, ...added]
    const allShown = await shownWith(all)
    if (isSame(all, allShown) && isSame(array, shown)) continue
    const [elements, members] = [paired(array, shown), paired(all, allShown).slice(array.length)]
    const [removals, additions] = [members.slice(0, removed.length), members.slice(removed.length)]
    const [asStored, asShown] = [finder(elements, 'stored'), finder(elements, 'shown')]
    const [asFilled, twins] = [finder(elements, 'filled'), finder(members, 'filled')]
    const meant = (one: Forms) => asStored(one.stored) ?? asShown(one.stored) ?? asFilled(one.filled) ?? [one]

    const otherForms = ({ filled }: Forms) => [
      ...(asFilled(filled) ?? []),
      ...(asShown(filled) ?? []).filter((one) => !mayBeFallback(one)),
    ]
    const gone = new Set(removals.flatMap((one) => [...meant(one), ...otherForms(one)]))
    // A schema that converts and sorts can pair the wrong two. The element is then still shown without its partner.
    const matched = new Set(removed.filter((one) => !asStored(one) && asShown(one)).map(fingerprint))
    const left = gone.size > 0 ? await shownWith(array.filter((_, at) => !gone.has(elements[at]!))) : []
    const isTwin = (one: Forms) =>
      [...twins(one.filled)!, ...meant(one).filter((old) => gone.has(old))].some(
        (other) => !isSame(one.stored, other.stored),
      )
    if (left.some((one) => matched.has(fingerprint(one))) || (isCombined && additions.some(isTwin)))
      return {
        reason: `it is unclear which stored element of ${path.join('.')} to remove, because the schema moves it. Use update`,
      }
    // No two reads show the same random default, so such an element is never found. One that is added may be it.
    const differences = allDifferences(array, shown)
    const defaults = new Set(differences.filter((one) => unsafeUses(one) & CLEARS).map((one) => one.path))
    const blurred = (one: Forms) =>
      fingerprint([...defaults].reduce((all, name) => withoutPath(all, name), one.shown))
    const alike = new Set(elements.filter((one) => !isSame(one.stored, one.filled)).map(blurred))
    const stillShown = new Set(left.map(fingerprint))
    const isNew = (one: Forms) => meant(one)[0] === one
    const mayHide = defaults.size > 0 || differences.some((one) => unsafeUses(one) & WRITES)
    const isLeft = (one: Forms) =>
      [one.stored, one.shown].some((form) => stillShown.has(fingerprint(form))) || (mayHide && isNew(one))
    // An output that was not found may be no input at all.
    const isDoubtful = (one: Forms) => (one.shown === undefined ? mayHide : alike.has(blurred(one)))
    if (removals.some(isLeft) || additions.some((one) => isNew(one) && isDoubtful(one)))
      missed.push(`.${path.join('.')}`)
    // A backfill may come between this read and the change.
    const names = [...gone].flatMap((one) =>
      asStored(one.filled) || isSame(one.stored, one.filled) ? [one.stored] : [one.stored, one.filled],
    )
    const firstAdded = finder(additions, 'filled')
    // A text or number is added as given, unless it is what a read has converted.
    const toAdd = (one: Forms) =>
      typeof one.stored === 'object'
        ? meant(firstAdded(one.filled)![0]!)[0]!.stored
        : (one.stored !== one.shown && asShown(one.stored) ? meant(one)[0]! : one).stored
    if (removed.length > 0) change.remove = withArray(change.remove, path, names)
    if (added.length > 0) change.add = withArray(change.add, path, additions.map(toAdd))
  }
  return { change, differing: allDifferences(document, read), missed }
}

/** A computed field may be a Map. */
function isJson(value: unknown): boolean {
  try {
    return jsonText(value) !== ''
  } catch {
    return false
  }
}
