/**
 * A change of a document: its types, and the combination of several changes into one.
 *
 * A node applies the operators of one change in the order of OPERATORS. So two changes combine operator by operator,
 * unless that would move an operator of the second before one of the first on the same field:
 *
 *   increment a: 1, then increment a: 2    →   increment a: 3
 *   set a: 5, then increment a: 2          →   set a: 5, increment a: 2
 *   increment a: 2, then set a: 5          →   two writes
 */
import { badArgument } from './arguments.js'
import { jsonText } from './codecs.js'

/** Where a document has no type, an operator may name any field. */
interface AnyFields<Leaf> {
  readonly [field: string]: Leaf | AnyFields<Leaf> | undefined
}

/** A JSON merge patch (RFC 7396) of a value: objects are patched field by field, and `null` removes a field. */
export type MergePatch<Value> = Value extends readonly (infer Member)[]
  ? readonly Member[]
  : Value extends object
    ? { readonly [Field in keyof Value]?: MergePatch<Value[Field]> | null | undefined }
    : Value

/** The numbers of a value, each with an amount. */
export type Increments<Value> = unknown extends Value
  ? number | AnyFields<number>
  : Value extends number
    ? number
    : Value extends readonly unknown[]
      ? never
      : Value extends object
        ? { readonly [Field in keyof Value]?: Increments<Value[Field]> | undefined }
        : never

/** The arrays of a value, each with some members. */
export type Members<Value> = unknown extends Value
  ? readonly unknown[] | AnyFields<readonly unknown[]>
  : Value extends readonly (infer Member)[]
    ? readonly Member[]
    : Value extends object
      ? { readonly [Field in keyof Value]?: Members<Value[Field]> | undefined }
      : never

/** Each operator mirrors the document, down to the fields that it changes. They are applied in this order. */
export interface Change<Document> {
  /** Sets fields, and removes those that are `null`. Of two concurrent values the later one stays. */
  readonly set?: MergePatch<Document> | undefined
  /** Adds to numbers, from 0 if the field is missing. Concurrent increments all count. */
  readonly increment?: Increments<Document> | undefined
  /** Removes members from sets. A member that is added concurrently stays. */
  readonly remove?: Members<Document> | undefined
  /** Adds members to sets, which are shown as arrays. */
  readonly add?: Members<Document> | undefined
}

const OPERATORS = ['set', 'increment', 'remove', 'add']

/** A shared write grows until the changes in it have this much JSON, which is far below the limit of a change. */
const MAX_COMBINED_CHARS = 256 * 1024

type Fields = Record<string, unknown>

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Throws a TypeError unless these are operators. The node checks what is in them. */
export function checkOperators(change: unknown): void {
  const wanted = 'a change is an object with set, increment, add or remove'
  if (!isObject(change)) throw badArgument(wanted)
  for (const [name, fields] of Object.entries(change)) {
    if (!OPERATORS.includes(name)) throw badArgument(`${wanted}, not ${name}`)
    if (fields !== undefined && !isObject(fields))
      throw badArgument(`${name} takes an object that mirrors the document`)
  }
}

/** Without prototypes, `__proto__` and `constructor` are fields like any other. */
function parsed(text: string): Record<string, Fields | undefined> {
  return JSON.parse(text, (_, value) => (isObject(value) ? Object.setPrototypeOf(value, null) : value))
}

/** True if one argument of `operator` can stand for `earlier` and then `later`. */
function canJoin(operator: string, earlier: unknown, later: unknown): boolean {
  if (earlier === undefined) return true
  // No merge patch says "remove this field, then make it an object".
  if (isObject(later))
    return (
      isObject(earlier) && Object.keys(later).every((name) => canJoin(operator, earlier[name], later[name]))
    )
  if (operator === 'set') return true
  if (operator !== 'increment') return Array.isArray(earlier) && Array.isArray(later)
  // Sums of fractions depend on their order.
  return (
    [earlier, later].every(Number.isSafeInteger) &&
    Number.isSafeInteger((earlier as number) + (later as number))
  )
}

/** Follows `canJoin`. Changes `earlier` in place. */
function join(operator: string, earlier: unknown, later: unknown): unknown {
  if (earlier === undefined) return later
  if (isObject(later)) {
    const fields = earlier as Fields
    for (const name in later) fields[name] = join(operator, fields[name], later[name])
  } else if (operator === 'set') return later
  else if (operator === 'increment') return (earlier as number) + (later as number)
  else for (const member of later as unknown[]) (earlier as unknown[]).push(member)
  return earlier
}

/** Changes of one document, as one change with the same effect. All are JSON texts that have passed `checkOperators`. */
export class CombinedChange {
  readonly #first: string
  /** Parsed only if there is a second change. */
  #operators: Record<string, Fields | undefined> | undefined
  #chars: number

  constructor(first: string) {
    this.#first = first
    this.#chars = first.length
  }

  get text(): string {
    return this.#operators === undefined ? this.#first : jsonText(this.#operators)
  }

  /** False if the change cannot be combined, which leaves all as it was. */
  append(text: string): boolean {
    if (this.#chars + text.length > MAX_COMBINED_CHARS) return false
    this.#operators ??= parsed(this.#first)
    const [earlier, later] = [this.#operators, parsed(text)]
    const fits = (operator: string): boolean => {
      const overtaken = OPERATORS.slice(OPERATORS.indexOf(operator) + 1)
      const isOvertaken = (field: string) => overtaken.some((other) => earlier[other]?.[field] !== undefined)
      return (
        !Object.keys(later[operator]!).some(isOvertaken) &&
        canJoin(operator, earlier[operator], later[operator])
      )
    }
    if (!Object.keys(later).every(fits)) return false
    for (const operator in later)
      earlier[operator] = join(operator, earlier[operator], later[operator]) as Fields
    this.#chars += text.length
    return true
  }
}
