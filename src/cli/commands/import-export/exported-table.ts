/**
 * The cells of an exported table. Every CSV reader takes them, and their quotes tell an import the types:
 *
 *     key,"zip","n","tags","phone"        a field's name has quotes, and a column of ours has none
 *     ann,"53111",5,"[""a""]",'+49 228    text that looks like a number has quotes
 *     bob,"",null,,'[1]                   empty text, null, no such field, text that looks like an array
 *
 * Other programs quote all names, or only those that need it. So the header also tells that a file is an export.
 */
import { isJson } from '../../../common/encoding/json-scan.js'

/** This column is no field. Its name, unlike quotes, outlasts a spreadsheet. */
export const EXPIRY_COLUMN = 'rotunda:expiresAt'
export const isExpiryColumn = (name: string): boolean => /^\s*rotunda:expiresAt\s*$/i.test(name)
/** In that column. An empty cell, as in a row that somebody has added, leaves the expiry to the bucket. */
export const NEVER = 'never'

const FORMULA = /^[\t\r\n]|^\s*[=+\-@＝＋－＠]/
const NEGATIVE_NUMBER = /^-\d+([.,]\d+)?(e[-+]?\d+)?$/i
const NEEDS_QUOTES = /[",;\t\r\n]/
/** A spreadsheet writes `true` back as `TRUE`. */
const LITERAL = /^(-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?|true|false|TRUE|FALSE|null)$/

const inQuotes = (text: string): string => `"${text.replaceAll('"', '""')}"`
const cellOf = (text: string): string => (NEEDS_QUOTES.test(text) ? inQuotes(text) : text)
const isNested = (text: string): boolean => /^[[{]/.test(text) && isJson(text)

/** An apostrophe keeps a spreadsheet from running a text as a formula, and an import from reading it as JSON. */
function needsApostrophe(text: string): boolean {
  const rest = text.replace(/^'+/, '')
  return (FORMULA.test(rest) && !NEGATIVE_NUMBER.test(rest)) || isNested(rest)
}

const guarded = (text: string): string => (needsApostrophe(text) ? `'${text}` : text)

export function unguarded(cell: string): string {
  return cell[0] === "'" && needsApostrophe(cell) ? cell.slice(1) : cell
}

export function keyCell(key: string): string {
  return cellOf(guarded(key))
}

/** `json` is undefined for a missing field. */
export function fieldCell(json = ''): string {
  if (json[0] !== '"') return cellOf(json)
  const text: string = JSON.parse(json)
  return text === '' || LITERAL.test(text) ? inQuotes(text) : cellOf(guarded(text))
}

/** The inverse of `fieldCell`. */
export function fieldIn(cell: string, isQuoted: boolean): string | undefined {
  if (!isQuoted && cell === '') return undefined
  if (!isQuoted && LITERAL.test(cell)) return /^[TF]/.test(cell) ? cell.toLowerCase() : cell
  return isNested(cell) ? cell : JSON.stringify(unguarded(cell))
}

export interface ExportedColumns {
  readonly fields: Iterable<string>
  /** True if a last column holds the values that are no JSON objects. */
  readonly hasValues: boolean
}

export function headerCells({ fields, hasValues }: ExportedColumns): string[] {
  const names = [...fields]
  const unused = (name: string): string => (names.includes(name) ? unused(`_${name}`) : name)
  const isMarked = names.some((name) => !NEEDS_QUOTES.test(name))
  return [
    isMarked ? unused('key') : inQuotes('key'),
    ...names.map((name) => inQuotes(guarded(name))),
    ...(hasValues ? [unused('value')] : []),
  ]
}

/** Undefined unless an export has written this header. */
export function exportedColumns(
  cells: readonly string[],
  raw: string,
  delimiter: string,
): ExportedColumns | undefined {
  const line = raw.trimEnd()
  const hasValues = line.endsWith('value')
  const columns = { fields: cells.slice(1, hasValues ? -1 : undefined).map(unguarded), hasValues }
  return headerCells(columns).join(delimiter) === line ? columns : undefined
}
