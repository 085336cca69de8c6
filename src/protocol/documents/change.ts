/** A change of a document as clients send it, and its check against the limits. */

import { parseTime } from '../../common/encoding/iso-time.js'
import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { ExactNumber, isFloat, stringifyExact } from './encoding/exact-numbers.js'

export type Json = null | boolean | number | bigint | ExactNumber | string | readonly Json[] | JsonObject

export interface JsonObject {
  readonly [field: string]: Json
}

/** Mirrors the document, down to the fields that an operator changes. */
export interface Mirror<Leaf> {
  readonly [field: string]: Leaf | Mirror<Leaf>
}

/** What a client has read, and what it has made of that. Fields that are equal in both may be left out. See update.ts. */
export interface Update {
  readonly from: JsonObject
  readonly to: JsonObject
  readonly seen?: string | undefined
  /** The token of the read's context. The server opens it, and passes it on as the order's `readContext`. */
  readonly context?: string
  /** The MD5 of what was read, in hex. The change fails with STALE_READ unless a read would still return that. */
  readonly digest?: string
  /** The expiry that was read, in ISO 8601. It applies only if the node lacks the document. */
  readonly expiresAt?: string
  /**
   * What the reader has assumed for fields that it did not find. They are stored, and lose to every other write. With a
   * digest they may also stand for values that were read.
   */
  readonly defaults?: JsonObject
}

/** The operators are applied in this order. */
export interface Change {
  /** The whole document. Like a put, it replaces any value, and does not keep the expiry. */
  readonly replaceAll?: JsonObject
  readonly update?: Update
  /** Each of these fields of the document becomes exactly its value. */
  readonly replace?: JsonObject
  /** A JSON merge patch (RFC 7396). */
  readonly set?: JsonObject
  readonly increment?: Mirror<number | ExactNumber>
  readonly remove?: Mirror<readonly Json[]>
  readonly add?: Mirror<readonly Json[]>
}

export const OPERATORS = ['replaceAll', 'update', 'replace', 'set', 'increment', 'remove', 'add'] as const
type Operator = (typeof OPERATORS)[number]

/** True for an update whose read had found a value. Without `seen`, only fields or an expiry show that. */
export function hasReadDocument({ update }: Change): boolean {
  if (update === undefined) return false
  return Boolean(update.seen) || Object.keys(update.from).length > 0 || update.expiresAt !== undefined
}

/** True for a change that asks to be exact, whichever operators it has. */
export function isRerunUpdate({ update }: Change): boolean {
  return update?.digest !== undefined
}

/** True if the change names a field or an element to remove, whatever else it does. */
export function removesAnything({ update, set = {}, remove = {} }: Change): boolean {
  const hasLeaf = (json: Json, matches: (leaf: Json) => boolean): boolean =>
    isObject(json) ? Object.values(json).some((inner) => hasLeaf(inner, matches)) : matches(json)
  return (
    hasLeaf(set, (leaf) => leaf === null) ||
    hasLeaf(remove, (members) => (members as readonly Json[]).length > 0) ||
    (update !== undefined && lacksPartOf(update.from, update.to))
  )
}

function lacksPartOf(read: Json, made: Json): boolean {
  if (isObject(read) && isObject(made))
    return Object.keys(read).some(
      (name) => !Object.hasOwn(made, name) || lacksPartOf(read[name]!, made[name]!),
    )
  if (!Array.isArray(read) || !Array.isArray(made)) return false
  const kept = new Set(made.map(stringifyExact))
  return read.some((element) => !kept.has(stringifyExact(element)))
}

/** The `expiresAt` of an update in wall milliseconds. Undefined if it is missing or invalid. */
export function parseExpiry(expiresAt: unknown): number | undefined {
  const timeMs = typeof expiresAt === 'string' ? parseTime(expiresAt) : undefined
  return timeMs !== undefined && timeMs > 0 ? timeMs : undefined
}

/**
 * Checks parsed JSON, and returns it as a change. A bare merge patch is `{ set: patch }`. Throws RotundaError: BAD_PARAM
 * for a wrong shape, TOO_LARGE beyond `changeBytes`, `changeFields` or `documentDepth`. To spare the parsing, refuse a
 * body above `changeBytes` first.
 */
export function checkChange(json: unknown): Change {
  if (!isObject(json)) throw malformed(`A change is an object with ${OPERATOR_NAMES}`)
  const check = new ChangeCheck()
  for (const [name, argument] of Object.entries(json)) {
    const operator = OPERATORS.find((known) => known === name)
    if (operator === undefined) throw malformed(`A change takes ${OPERATOR_NAMES}, not ${fieldName([name])}`)
    if (!isObject(argument)) throw malformed(`${operator} takes an object that mirrors the document`)
    if (operator !== 'update') check.mirror(operator, argument)
    else check.update(argument)
  }
  const gotBytes = check.mostBytes > limits.changeBytes ? Buffer.byteLength(stringifyExact(json)) : 0
  if (gotBytes > limits.changeBytes)
    throw tooLarge(`A change has at most ${limits.changeBytes} bytes`, {
      limitBytes: limits.changeBytes,
      gotBytes,
    })
  return json
}

export const OPERATOR_NAMES = 'set, increment, add, remove, replace, replaceAll or update'

/** The most that JSON takes for one character, and for a float with the punctuation of its field. */
const [CHAR_BYTES, FIELD_BYTES] = [6, 32]

class ChangeCheck {
  /** The change's JSON is no longer. That spares most changes their printing. It begins with room for the operators. */
  mostBytes = 1_024
  readonly #path: (string | number)[] = []
  #fields = 0

  mirror(operator: Operator, object: Record<string, unknown>): void {
    this.#each(object, (value) => {
      if (isObject(value)) this.mirror(operator, value)
      else if (operator === 'increment') this.#amount(value)
      else if (operator !== 'add' && operator !== 'remove') this.#json(value)
      else if (Array.isArray(value)) this.#json(value)
      else throw malformed(`${operator} takes an array of members for ${fieldName(this.#path)}`)
    })
  }

  update({
    from,
    to,
    seen = '',
    expiresAt,
    defaults = {},
    context = '',
    digest,
    ...others
  }: JsonObject): void {
    const isSeen = typeof seen === 'string' && seen.length <= limits.seenChars
    if (!isObject(from) || !isObject(to) || !isObject(defaults) || !isSeen || Object.keys(others).length > 0)
      throw malformed(
        'update takes the objects from and to, and may take the object defaults and the texts seen, expiresAt, context and digest',
      )
    if (typeof context !== 'string')
      throw malformed('context of an update must be the text that its read returned')
    if (digest !== undefined && !(typeof digest === 'string' && /^[\da-f]{32}$/.test(digest)))
      throw malformed('digest of an update must be an MD5 as 32 hex digits in lower case')
    if (expiresAt !== undefined && parseExpiry(expiresAt) === undefined)
      throw malformed('expiresAt of an update must be a time such as 2031-03-04T08:30:00Z')
    this.mostBytes += CHAR_BYTES * `${seen}${context}${expiresAt}`.length
    for (const side of [from, to, defaults]) this.mirror('update', side)
  }

  #amount(value: unknown): void {
    const isNumber = typeof value === 'number' || value instanceof ExactNumber
    if (!isNumber || !(Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER))
      throw malformed(`increment takes a number between -2^53 and 2^53 for ${fieldName(this.#path)}`)
    if (value instanceof ExactNumber && !isFloat(value.text))
      throw malformed(`The amount for ${fieldName(this.#path)} has more digits than a 64-bit float holds`)
  }

  /** MessagePack also has bytes, whole numbers of 64 bits, and numbers that are not finite. */
  #json(value: unknown): void {
    if (Array.isArray(value) || isObject(value)) this.#each(value, (inner) => this.#json(inner))
    else if (
      value !== null &&
      typeof value !== 'string' &&
      typeof value !== 'boolean' &&
      typeof value !== 'bigint' &&
      !Number.isFinite(value instanceof ExactNumber ? Number(value) : value)
    )
      throw malformed(`The value of ${fieldName(this.#path)} is not JSON`)
  }

  #each(container: object, check: (value: unknown) => void): void {
    const { documentDepth, changeFields } = limits
    if (this.#path.length >= documentDepth) throw tooDeep()
    const names = Array.isArray(container) ? undefined : Object.keys(container)
    const { length } = names ?? (container as unknown[])
    this.#fields += length
    if (this.#fields > changeFields)
      throw tooLarge(`A change has at most ${changeFields} fields and members`, { limit: changeFields })
    for (let at = 0; at < length; at++) {
      const name = names?.[at] ?? at
      const value = (container as Record<string, unknown>)[name]
      this.mostBytes += FIELD_BYTES + CHAR_BYTES * (charsOf(name) + charsOf(value))
      this.#path.push(name)
      check(value)
      this.#path.pop()
    }
  }
}

/** The length of a text, or of a number that is no float. */
function charsOf(value: unknown): number {
  if (typeof value === 'string') return value.length
  return typeof value === 'bigint' || value instanceof ExactNumber ? stringifyExact(value).length : 0
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && Object.prototype.toString.call(value) === '[object Object]'
}

const SHOWN_NAME_CHARS = 80

/** A path for messages, such as `items.milk` or `items["a.b"]`. */
export function fieldName(path: readonly (string | number)[]): string {
  const parts = path.map(String).map((name, at) => {
    if (name.length > SHOWN_NAME_CHARS) return `[${JSON.stringify(`${name.slice(0, SHOWN_NAME_CHARS)}…`)}]`
    return /^[\w$-]+$/.test(name) ? `${at === 0 ? '' : '.'}${name}` : `[${JSON.stringify(name)}]`
  })
  return parts.join('')
}

function malformed(sentence: string): RotundaError {
  return new RotundaError('BAD_PARAM', `${sentence}; nothing was written.`)
}

export function tooDeep(): RotundaError {
  const limit = limits.documentDepth
  return tooLarge(`A document is at most ${limit} levels deep`, { limit })
}

export function tooLarge(sentence: string, numbers: Record<string, number>): RotundaError {
  return new RotundaError('TOO_LARGE', `${sentence}; nothing was written.`, numbers)
}
