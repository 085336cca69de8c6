/**
 * Finds the terms of a field in stored objects.
 *
 * A replica files more than its row shows, because every term that a merge of rows shows needs an entry at one of those
 * rows. A merge can reveal a version that has expired or is not the newest, and a value of a document that has lost to a
 * concurrent one. What is filed depends on no clock and no property of the bucket, so a row always gives the same entries.
 */
import { asBuffer, isUtf8 } from '../../common/encoding/bytes.js'
import { type Failure, RotundaError } from '../../common/errors.js'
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
import { showLeaf, typeOf } from '../documents/show.js'
import { isCount } from '../documents/totals.js'
import { filedAs, isScalar, termOf } from './terms.js'

/** The names of a field. */
export type Path = readonly string[]

const OPENING_BRACE = 0x7b

/** For each path, the terms under which a row with this object is filed. It never throws for a valid object. */
export function filedTerms(object: Uint8Array, paths: readonly Path[]): Set<string>[] {
  const { siblings } = decodeObject(object)
  const values = siblings.map(jsonOf)
  const hasDocuments = siblings.some(isDocument)
  return paths.map((path) => {
    const filed = new Set<string>()
    for (const json of values) for (const term of termsAt(json, path)) filed.add(filedAs(term))
    if (hasDocuments) for (const term of termsOfVersions(siblings, path)) filed.add(filedAs(term))
    return filed
  })
}

/** For each path, true if both objects are certainly filed under the same terms. It finds no terms, and so is cheap for any number. */
export function areFiledAlike(one: Uint8Array, other: Uint8Array, paths: readonly Path[]): boolean[] {
  const [a, b] = [one, other].map((object) => {
    const only = onlyValue(object)
    const [sibling, second] = only !== undefined && isDocument(only) ? decodeObject(object).siblings : []
    return sibling === undefined || second !== undefined ? undefined : documentIn(sibling)
  })
  if (a === undefined || b === undefined) return []
  return unlessMalformed(() => paths.map((path) => hasSameTerms(storedField(a, path), storedField(b, path))))
}

/** The terms of the values that a get shows. `visible` is from `visibleVersions`. */
export function shownTerms(visible: Uint8Array, path: Path): string[] {
  const only = onlyValue(visible)
  if (only !== undefined && !isDocument(only)) return termsAt(jsonOf(only), path)
  const { siblings } = decodeObject(visible)
  const visibilities = Buffer.allocUnsafe(siblings.length)
  siblingVisibilities(visible, visibilities)
  const shown = siblings.filter(({ tombstone }, at) => tombstone || visibilities[at] === VISIBILITY.SHOWN)
  return shown.flatMap((sibling) => termsAt(jsonOf(sibling), path)).concat(termsOfJoins(shown, path))
}

/** The terms of a value that is put. */
export function termsOfValue(value: Uint8Array, path: Path): string[] {
  return termsAt(jsonOf({ value }), path)
}

/** The terms that a reader sees in a document. Throws KernelError for malformed bytes. */
export function termsOfDocument(document: Document, path: Path): string[] {
  const field = shownLeaf(document, path)
  return isEmpty(field) ? [] : termsOfText(showLeaf(field))
}

/** `excessOfTerms` for a change of a document. Throws KernelError for malformed bytes. */
export function excessOfChange(
  paths: readonly Path[],
  after: Document,
  before: Document,
): Failure | undefined {
  return excessOfTerms(
    paths.filter((path) => !hasSameTerms(shownLeaf(after, path), shownLeaf(before, path))),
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
  paths: readonly Path[],
  after: (path: Path) => readonly string[],
  before: (path: Path) => readonly string[],
): Failure | undefined {
  const limit = limits.indexTerms
  for (const path of paths) {
    const got = new Set(after(path)).size
    if (got <= limit || got <= new Set(before(path)).size) continue
    const message = `The indexed field ${path.join('.')} would have ${got} terms, and may grow to ${limit}; nothing was written.`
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
  if (!hasCounts || siblings.length === 1) return terms
  const endOf = ({ tombstone, expiryMs }: Sibling) =>
    (tombstone ? undefined : expiryMs) ?? Number.POSITIVE_INFINITY
  const joins = [...new Set(siblings.map(endOf))].map((endMs) =>
    siblings.filter((one) => endOf(one) >= endMs),
  )
  return terms.concat(joins.flatMap((living) => termsOfJoins(living, path)))
}

function termsOfJoins(siblings: readonly Sibling[], path: Path): string[] {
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

function termsAt(json: unknown, path: Path): string[] {
  let inner = json
  for (const name of path) {
    if (typeof inner !== 'object' || inner === null || Array.isArray(inner) || !Object.hasOwn(inner, name))
      return []
    inner = (inner as Record<string, unknown>)[name]
  }
  if (Array.isArray(inner)) return inner.filter(isScalar).map(termOf)
  return isScalar(inner) ? [termOf(inner)] : []
}

/** `text` is JSON as a document stores it. */
function termsOfText(text: string): string[] {
  return termsAt(JSON.parse(Buffer.from(text, 'latin1').toString()), [])
}
