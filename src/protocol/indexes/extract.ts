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
import { CELL, isEmpty } from '../documents/fields.js'
import { documentIn, documentsAmong, isDocument } from '../documents/origins.js'
import { withoutLost } from '../documents/replaces.js'
import { showField, typeOf } from '../documents/show.js'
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
export function termsOfDocument({ root }: Document, path: Path): string[] {
  let field = root
  for (const name of path) {
    if (field !== root && typeOf(field) !== 'object') return []
    field = withoutLost(field).fields.get(nameText(name))
  }
  return isEmpty(field) || typeOf(field) === 'object' ? [] : termsOfText(showField(field))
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
      const { cells, members } = path.reduce((field, name) => field.fields.get(nameText(name)), document.root)
      const values = cells.filter(({ kind, role }) => kind === CELL.VALUE && role !== 'order')
      const set = members.isEmpty ? [] : [`[${members.entries().map(([member]) => member)}]`]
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
function unlessMalformed(terms: () => string[]): string[] {
  try {
    return terms()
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
