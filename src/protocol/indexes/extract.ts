/**
 * Finds the terms of a field in stored objects.
 *
 * A replica files more than its row shows, because every term that a merge of rows shows needs an entry at one of those
 * rows. A merge can reveal a version that has expired or is not the newest, and a value of a document that has lost to a
 * concurrent one. What is filed depends on no clock and no property of the bucket, so a row always gives the same entries.
 *
 * For several fields it files the tuples that each version shows, and those that the row shows at any time. No row could file
 * all that a merge may show (meetings.ts).
 */
import { asBuffer, isUtf8 } from '../../common/encoding/bytes.js'
import { type Failure, RotundaError } from '../../common/errors.js'
import { joinFields, splitFields } from '../../common/index-fields.js'
import { limits } from '../../common/limits.js'
import {
  decodeObject,
  KernelError,
  onlyValue,
  type Sibling,
  siblingVisibilities,
  VISIBILITY,
} from '../../kernel/index.js'
import type { Document } from '../documents/document.js'
import { nameText } from '../documents/encoding/json-text.js'
import { CELL, EMPTY_FIELD, type Field, isEmpty } from '../documents/fields.js'
import { documentIn, documentsAmong, isDocument } from '../documents/origins.js'
import { withoutLost } from '../documents/replaces.js'
import { withTrueExpiry } from '../documents/shared-expiry.js'
import { showLeaf, typeOf } from '../documents/show.js'
import { isCount } from '../documents/totals.js'
import { showsConflict, visibleVersions } from '../documents/versions.js'
import { ASIDE_SIBLINGS, asideLacking, filedAs, isScalar, MISSING, termOf, tupleOf } from './terms.js'

/** The names of a field. */
export type Path = readonly string[]

/** What an index sorts by: one field, or several. */
export type Indexed = Path | { readonly paths: readonly Path[] }

export function indexedBy(field: string): Indexed {
  const paths = splitFields(field).map((one) => one.split('.'))
  return paths.length === 1 ? paths[0]! : { paths }
}

export function pathsIn(indexed: Indexed): readonly Path[] {
  return 'paths' in indexed ? indexed.paths : [indexed]
}

export function fieldText(indexed: Indexed): string {
  return joinFields(pathsIn(indexed).map((path) => path.join('.')))
}

/**
 * The terms of one value, from those of its fields. Arrays give a tuple for each choice of their elements. A write may not
 * make more than the limit; in an older value or a merge, the array that would pass it counts as missing.
 */
function termsOfFields(indexed: Indexed, termsOf: (path: Path) => string[]): string[] {
  if (!('paths' in indexed)) return termsOf(indexed)
  let choices: string[][] = [[]]
  for (const [at, path] of indexed.paths.entries()) {
    const own = termsOf(path)
    const terms = own.length > 1 ? [...new Set(own)] : own
    const isTooMany =
      Math.min(choices.length, terms.length) > 1 && choices.length * terms.length > limits.indexTerms
    const taken = at > 0 && (terms.length === 0 || isTooMany) ? [MISSING] : terms
    choices = choices.flatMap((before) => taken.map((term) => [...before, term]))
  }
  return choices.map((terms) => tupleOf(terms, terms.length))
}

const OPENING_BRACE = 0x7b

/** For each path, the terms under which a row with this object is filed. It never throws for a valid object. */
export function filedTerms(object: Uint8Array, paths: readonly Indexed[]): Set<string>[] {
  const { siblings } = decodeObject(object)
  const values = siblings.map(jsonOf)
  const hasDocuments = siblings.some(isDocument)
  const hasSeveral = siblings.length > 1 && hasSeveralValues(siblings)
  return paths.map((path) => {
    const filed = new Set<string>(hasSeveral ? [ASIDE_SIBLINGS] : undefined)
    for (const [at, sibling] of siblings.entries())
      if (!sibling.tombstone) for (const term of lackedBy(sibling, values[at], path)) filed.add(term)
    for (const json of values) for (const term of termsOfJson(json, path)) filed.add(filedAs(term))
    if (!hasDocuments) return filed
    for (const term of 'paths' in path
      ? tuplesOfVersions(object, siblings, path)
      : termsOfVersions(siblings, path))
      filed.add(filedAs(term))
    return filed
  })
}

/** For each path, true if both objects are certainly filed under the same terms. It finds no terms, and so is cheap for any number. */
export function areFiledAlike(one: Uint8Array, other: Uint8Array, paths: readonly Indexed[]): boolean[] {
  const [a, b] = [one, other].map((object) => {
    const only = onlyValue(object)
    const [sibling, second] = only !== undefined && isDocument(only) ? decodeObject(object).siblings : []
    return sibling === undefined || second !== undefined ? undefined : documentIn(sibling)
  })
  if (a === undefined || b === undefined) return []
  return unlessMalformed(() =>
    paths.map((path) =>
      'paths' in path
        ? showAlike(a, b, path)
        : hasSameTerms(storedField(a, path), storedField(b, path)) && lacks(a, path) === lacks(b, path),
    ),
  )
}

/** The terms of the values that a get shows. `visible` is from `visibleVersions`. */
export function shownTerms(visible: Uint8Array, path: Indexed): string[] {
  const only = onlyValue(visible)
  if (only !== undefined && !isDocument(only)) return termsOfJson(jsonOf(only), path)
  const { siblings } = decodeObject(visible)
  const visibilities = Buffer.allocUnsafe(siblings.length)
  siblingVisibilities(visible, visibilities)
  const shown = siblings.filter(({ tombstone }, at) => tombstone || visibilities[at] === VISIBILITY.SHOWN)
  return shown.flatMap((sibling) => termsOfJson(jsonOf(sibling), path)).concat(termsOfJoins(shown, path))
}

/** The terms under which the values that a get shows are set aside. */
export function shownAside(visible: Uint8Array, indexed: Indexed): string[] {
  const { siblings } = decodeObject(visible)
  const lacked = siblings.flatMap((one) => (one.tombstone ? [] : lackedBy(one, jsonOf(one), indexed)))
  return showsConflict(visible) ? [ASIDE_SIBLINGS, ...lacked] : lacked
}

function hasSeveralValues(siblings: readonly Sibling[]): boolean {
  const live = siblings.filter(({ tombstone }) => !tombstone)
  return live.length > 1 && (!live.every(isDocument) || documentsAmong(live).length > 1)
}

/** A term for each field at which the version has neither a term nor an array. `json` is from `jsonOf`. */
function lackedBy(sibling: Sibling, json: unknown, indexed: Indexed): string[] {
  const document = json === undefined ? documentIn(sibling) : undefined
  const isLacked = (path: Path) => {
    if (document !== undefined) return lacks(document, path)
    const part = partAt(json, path)
    return !isScalar(part) && !Array.isArray(part)
  }
  return unlessMalformed(() =>
    pathsIn(indexed).flatMap((path, at) => (isLacked(path) ? asideLacking(at) : [])),
  )
}

function lacks(document: Document, path: Path): boolean {
  return isEmpty(shownLeaf(document, path))
}

/** The terms of a value that is put. */
export function termsOfValue(value: Uint8Array, path: Path): string[] {
  return termsAt(jsonOf({ value }), path)
}

/** The terms that a reader sees in a document. Throws KernelError for malformed bytes. */
export function termsOfDocument(document: Document, indexed: Indexed): string[] {
  return termsOfFields(indexed, (path) => {
    const field = shownLeaf(document, path)
    return isEmpty(field) ? [] : termsOfText(showLeaf(field))
  })
}

function showAlike(a: Document, b: Document, indexed: Indexed): boolean {
  return pathsIn(indexed).every((path) => hasSameTerms(shownLeaf(a, path), shownLeaf(b, path)))
}

/** `excessOfTerms` for a change of a document. Throws KernelError for malformed bytes. */
export function excessOfChange(
  paths: readonly Indexed[],
  after: Document,
  before: Document,
): Failure | undefined {
  return excessOfTerms(
    paths.filter((path) => !showAlike(after, before, path)),
    (path) => termsOfDocument(after, path),
    (path) => termsOfDocument(before, path),
  )
}

/** The empty field unless a reader sees something at the path that is no object. */
function shownLeaf({ root }: Document, path: Path): Field {
  let field = root
  for (const name of path) {
    if (field !== root && typeOf(field) !== 'object') return EMPTY_FIELD
    field = withoutLost(field).fields.get(nameText(name))
  }
  return typeOf(field) === 'object' ? EMPTY_FIELD : field
}

function storedField({ root }: Document, path: Path): Field {
  return path.reduce((field, name) => field.fields.get(nameText(name)), root)
}

/** False if they may differ. Whether a counter is filed also depends on the fields above it. */
function hasSameTerms(a: Field, b: Field): boolean {
  const isSame = a.cells.every((cell, at) => {
    const { kind, role, amount, text } = b.cells[at] ?? {}
    return (
      !isCount(cell) &&
      cell.kind === kind &&
      cell.role === role &&
      cell.amount === amount &&
      cell.text === text
    )
  })
  return isSame && a.cells.length === b.cells.length && a.members.hasNamesOf(b.members)
}

/** The refusal of a write that grows an indexed field beyond the limit. `before` is called only for such a field. */
export function excessOfTerms(
  paths: readonly Indexed[],
  after: (path: Path) => readonly string[],
  before: (path: Path) => readonly string[],
): Failure | undefined {
  const limit = limits.indexTerms
  for (const path of paths) {
    const countOf = (termsOf: typeof after) =>
      pathsIn(path).reduce((count, one) => count * (new Set(termsOf(one)).size || 1), 1)
    const got = countOf(after)
    if (got <= limit || got <= countOf(before)) continue
    const message = `The indexed field ${fieldText(path)} would have ${got} terms, and may grow to ${limit}; nothing was written.`
    return { status: 'error', code: 'TOO_LARGE', message, numbers: { limit, got }, begun: false }
  }
  return undefined
}

/** Every value and member, and the sums of a counter: in each version, and in their join as they expire one by one. */
function termsOfVersions(siblings: readonly Sibling[], path: Path): string[] {
  let hasCounts = false
  const terms = siblings.flatMap((sibling) =>
    unlessMalformed(() => {
      const document = documentIn(sibling)
      if (document === undefined) return []
      const { cells, members } = storedField(document, path)
      const values = cells.filter(({ kind, role }) => kind === CELL.VALUE && role !== 'order')
      const set = members.isEmpty ? [] : [`[${members.names()}]`]
      const stored = [...values.map(({ text }) => text), ...set].flatMap(termsOfText)
      if (!cells.some(isCount)) return stored
      hasCounts = true
      return stored.concat(termsOfDocument(document, path))
    }),
  )
  return hasCounts ? terms.concat(termsWhileExpiring(siblings, path)) : terms
}

function tuplesOfVersions(object: Uint8Array, siblings: readonly Sibling[], indexed: Indexed): string[] {
  const ofEach = siblings.flatMap((sibling) =>
    unlessMalformed(() => {
      const document = documentIn(sibling)
      return document === undefined ? [] : termsOfDocument(document, indexed)
    }),
  )
  return siblings.length === 1
    ? ofEach
    : ofEach.concat(unlessMalformed(() => tuplesEverShown(object, indexed)))
}

/** It asks as readers do: a sibling can shorten the life of a version, and an expired one can still remove fields. */
function tuplesEverShown(object: Uint8Array, indexed: Indexed): string[] {
  const ends = decodeObject(withTrueExpiry(object)).siblings.map(({ expiryMs = 0 }) => expiryMs)
  return [...new Set([0, ...ends])].flatMap((nowMs) => {
    const visible = visibleVersions(object, nowMs, false)
    const ofNewest = showsConflict(visible) ? shownTerms(visibleVersions(object, nowMs, true), indexed) : []
    return shownTerms(visible, indexed).concat(ofNewest)
  })
}

function termsWhileExpiring(siblings: readonly Sibling[], path: Indexed): string[] {
  if (siblings.length === 1) return []
  const endOf = ({ tombstone, expiryMs }: Sibling) =>
    (tombstone ? undefined : expiryMs) ?? Number.POSITIVE_INFINITY
  const joins = [...new Set(siblings.map(endOf))].map((endMs) =>
    siblings.filter((one) => endOf(one) >= endMs),
  )
  return joins.flatMap((living) => termsOfJoins(living, path))
}

function termsOfJoins(siblings: readonly Sibling[], path: Indexed): string[] {
  return documentsAmong(siblings).flatMap((versions) =>
    unlessMalformed(() => termsOfDocument(versions.joined, path)),
  )
}

/** A client may put any bytes under the type of documents. */
function unlessMalformed<Item>(list: () => Item[]): Item[] {
  try {
    return list()
  } catch (error) {
    if (error instanceof KernelError || error instanceof RotundaError || error instanceof SyntaxError)
      return []
    throw error
  }
}

/** Undefined unless the value is a JSON object. Spaces and a byte-order mark may come first. */
function jsonOf({ value }: Pick<Sibling, 'value'>): unknown {
  const start = value[0] === 0xef && value[1] === 0xbb && value[2] === 0xbf ? 3 : 0
  const first = value[start]
  const mayBeObject =
    first === OPENING_BRACE || first === 0x20 || first === 0x0a || first === 0x0d || first === 0x09
  if (!mayBeObject || !isUtf8(value)) return undefined
  try {
    return JSON.parse(asBuffer(value).toString('utf8', start))
  } catch {
    return undefined
  }
}

function termsOfJson(json: unknown, indexed: Indexed): string[] {
  return termsOfFields(indexed, (path) => termsAt(json, path))
}

function partAt(json: unknown, path: Path): unknown {
  let inner = json
  for (const name of path) {
    if (typeof inner !== 'object' || inner === null || Array.isArray(inner) || !Object.hasOwn(inner, name))
      return undefined
    inner = (inner as Record<string, unknown>)[name]
  }
  return inner
}

function termsAt(json: unknown, path: Path): string[] {
  const inner = partAt(json, path)
  if (Array.isArray(inner)) return inner.filter(isScalar).map(termOf)
  return isScalar(inner) ? [termOf(inner)] : []
}

/** `text` is JSON as a document stores it. */
function termsOfText(text: string): string[] {
  return termsAt(JSON.parse(Buffer.from(text, 'latin1').toString()), [])
}
