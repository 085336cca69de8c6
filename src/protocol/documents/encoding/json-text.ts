/**
 * JSON as a document stores it: text with one character for each byte of UTF-8. What was put keeps its spelling, so a
 * change of one field does not round a number of 64 bits in another.
 */
import { endOfString, endOfValue, withoutSpaces } from '../../../common/encoding/json-scan.js'
import { limits } from '../../../common/limits.js'
import { jsonHash } from '../../../common/values/json-hash.js'
import { KernelError } from '../../../kernel/index.js'
import { isObject, type Json, tooDeep } from '../change.js'
import { CELL, type Field, fieldOf, NO_FIELDS, newCell, ORIGIN } from '../fields.js'
import { parseExact, stringifyExact } from './exact-numbers.js'

const NOT_ASCII = /[\u0080-\uffff]/
const PLAIN_NAME = /^[\w-]*$/
/** Printable ASCII without a quote or a backslash. */
const PLAIN_TEXT = /^[ !#-[\]-~]*$/
const EXACT_INTEGER = /^-?[1-9]\d{0,14}$/
/** More searches through an array can cost as much as its parse. */
const MAX_SEARCHES = 64

export function textOf(json: Json): string {
  if (typeof json === 'string' && PLAIN_TEXT.test(json)) return `"${json}"`
  if (Number.isFinite(json)) return `${json}`
  const text = stringifyExact(json)
  return NOT_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}

export function nameText(name: string): string {
  return PLAIN_NAME.test(name) ? name : textOf(name).slice(1, -1)
}

/** Equal members have equal text: the fields of objects are sorted. */
export function memberText(member: Json): string {
  if (Array.isArray(member)) return `[${member.map(memberText).join(',')}]`
  if (!isObject(member)) return textOf(member)
  let text = ''
  for (const name of Object.keys(member).sort())
    text += `${text === '' ? '' : ','}${textOf(name)}:${memberText(member[name]!)}`
  return `{${text}}`
}

/** True if the two have the same `memberText`. */
export function isSameMember(a: Json, b: Json): boolean {
  if (a === b) return true
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((element, at) => isSameMember(element, b[at]))
  if (!isObject(a)) return !isObject(b) && !Array.isArray(b) && textOf(a) === textOf(b)
  if (!isObject(b)) return false
  const names = Object.keys(a)
  return (
    names.length === Object.keys(b).length &&
    names.every((name) => Object.hasOwn(b, name) && isSameMember(a[name]!, b[name]!))
  )
}

function isMember(element: string): boolean {
  return element.startsWith('"') ? !element.includes('\\') : EXACT_INTEGER.test(element)
}

/** The text that an element of an array has as a member. Throws KernelError if it is no JSON. */
export function asMember(element: string): string {
  return isMember(element) ? element : memberText(parsed(element))
}

/** `asMember` of each. One parse of all is much cheaper than one for each. */
export function asMembers(elements: readonly string[]): readonly string[] {
  return elements.every(isMember) ? elements : parsedElements(arrayOf(elements)).map(memberText)
}

/** `asMember` of those elements that equal one of `members`. The others are not printed, which costs most. */
export function membersIn(array: string, members: readonly string[]): string[] {
  if (array === '[]' || lacksAll(array, members)) return []
  const hashes = new Set(parsedElements(arrayOf(members)).map((member) => jsonHash(member)))
  const mayEqual = parsedElements(array).map((element) => hashes.has(jsonHash(element)))
  if (!mayEqual.includes(true)) return []
  const wanted = new Set(members)
  return asMembers(elementsOf(array).filter((_, at) => mayEqual[at])).filter((member) => wanted.has(member))
}

/** True if each member has a string that the array lacks. Without escapes a string has one spelling, so that needs no parse. */
function lacksAll(array: string, members: readonly string[]): boolean {
  let searches = 0
  const isLacking = (piece: string, at: number) =>
    at % 2 === 1 && searches++ < MAX_SEARCHES && !array.includes(`"${piece}"`)
  const isPlain = (text: string) => !text.includes('\\')
  return members.every((member) => isPlain(member) && isPlain(array) && member.split('"').some(isLacking))
}

function parsedElements(array: string): readonly Json[] {
  return parsed(array) as readonly Json[]
}

/** The texts of an array's elements. */
export function elementsOf(array: string): string[] {
  const elements: string[] = []
  for (let at = 1; at < array.length - 1; at++) {
    const end = endWithinDepth(array, at, 0)
    elements.push(array.slice(at, end))
    at = end
  }
  return elements
}

export function arrayOf(elements: readonly string[]): string {
  return `[${elements.join(',')}]`
}

/** The elements that are left when each of `others` has taken out the first one that equals it. */
export function surplusOf(elements: readonly string[], others: readonly string[]): string[] {
  // Mostly both begin with the same texts, which take each other out.
  let start = 0
  while (start < others.length && elements[start] === others[start]) start++
  const rest = elements.slice(start)
  if (start === others.length || rest.length === 0) return rest
  const counts = new Map<string, number>()
  for (const member of asMembers(others.slice(start))) counts.set(member, (counts.get(member) ?? 0) + 1)
  const members = asMembers(rest)
  return rest.filter((_, at) => {
    const count = counts.get(members[at]!) ?? 0
    counts.set(members[at]!, count - 1)
    return count <= 0
  })
}

const utf8 = new TextDecoder('utf-8', { fatal: true })

export function isJsonObject(bytes: Uint8Array): boolean {
  try {
    return isObject(JSON.parse(utf8.decode(bytes)))
  } catch {
    return false
  }
}

/** The fields of a JSON object that was put, as cells of the origin. Throws RotundaError if it is too deep. */
export function fieldsOfPut(bytes: Uint8Array): Field {
  const text = withoutSpaces(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1'))
  const dot = { term: ORIGIN, number: 0 }
  // A byte-order mark may come first.
  let at = text.indexOf('{')
  const read = (depth: number): Field => {
    if (text[at] !== '{') {
      const start = at
      at = endWithinDepth(text, at, depth)
      return fieldOf(newCell(CELL.VALUE, dot, 0, text.slice(start, at)))
    }
    if (depth >= limits.documentDepth) throw tooDeep()
    const entries: [string, Field][] = []
    if (text[at + 1] === '}') at++
    while (text[at++] !== '}') {
      const start = at
      at = endOfString(text, at) + 1
      entries.push([asMember(text.slice(start, at - 1)).slice(1, -1), read(depth + 1)])
    }
    return { cells: [newCell(CELL.OBJECT, dot)], members: NO_FIELDS, fields: NO_FIELDS.with(entries) }
  }
  return read(0)
}

/** The end of a value that has `depth` levels above it. */
function endWithinDepth(text: string, start: number, depth: number): number {
  const end = endOfValue(text, start, limits.documentDepth - depth)
  if (end < 0) throw tooDeep()
  return end
}

/** Throws KernelError if it is no JSON. */
export function parsed(text: string): Json {
  try {
    return parseExact(Buffer.from(text, 'latin1').toString()) as Json
  } catch {
    throw new KernelError('bad-object', 'A value in a document is no JSON.')
  }
}
