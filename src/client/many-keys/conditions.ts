/** The fields of an index and the conditions of its queries: their types, their checks, and their form in a request. */

import { MAX_INDEX_FIELDS } from '../../common/index-fields.js'
import { isDate } from '../../common/values/realms.js'
import { RotundaError } from '../errors.js'
import { badArgument } from '../options/arguments.js'
import type { Fields } from '../transport/target.js'

/** What an index sorts by. A Date stands for the stored form of its time; the query rejects with `CODEC` if it cannot. */
export type Term = null | boolean | number | string | Date

/** The fields of a type that have terms, as names joined by dots. Below five levels any name is taken. */
export type FieldPath<Value, Depth extends unknown[] = []> = unknown extends Value
  ? string
  : Value extends Term | undefined | readonly unknown[]
    ? never
    : Depth['length'] extends 5
      ? string
      : {
          [Name in keyof Value & string]:
            | ([TermsOf<Value[Name]>] extends [never] ? never : Name)
            | `${Name}.${FieldPath<Value[Name], [...Depth, 0]>}`
        }[keyof Value & string]

type Scalars<Value> = unknown extends Value ? Term : Extract<Value, Term>
type TermsOf<Value> = Value extends readonly (infer Element)[] ? Scalars<Element> : Scalars<Value>

/** The terms of a field of a type. */
export type TermAt<Value, Path extends string> = unknown extends Value
  ? Term
  : Value extends object
    ? Path extends `${infer Name}.${infer Rest}`
      ? TermAt<Value[Name & keyof Value], Rest>
      : TermsOf<Value[Path & keyof Value]>
    : never

type Bound<Of> = Of extends string ? string : Of extends number ? number : Of extends Date ? Date : never

/** At most one condition, or `from` with `below`. `prefix`, `start` and `end` bound the keys, and need `equals` or `oneOf`, except for the `prefix` of a grouped index. */
export interface Condition<Of = Term> {
  /** Only this term. */
  readonly equals?: Of
  /** Only these terms, up to 100. */
  readonly oneOf?: readonly Of[]
  /** Only numbers or texts from this one on. */
  readonly from?: Bound<Of>
  /** Only numbers or texts below this one. */
  readonly below?: Bound<Of>
  /** Only texts that begin with this. */
  readonly startsWith?: Of extends string | Date ? string : never
}

/** One to four fields of a type. */
export type FieldPaths<Value> = readonly [
  FieldPath<Value>,
  FieldPath<Value>?,
  FieldPath<Value>?,
  FieldPath<Value>?,
]

/** The terms of each of these fields. */
export type TermsAt<Value, Paths> = { -readonly [At in keyof Paths]: TermAt<Value, Paths[At] & string> }

type Heads<First extends unknown[]> =
  | ((First extends [] ? { readonly equals?: never } : { readonly equals: Readonly<First> }) & {
      readonly oneOf?: never
    })
  | (First extends [] ? never : { readonly oneOf: readonly Readonly<First>[]; readonly equals?: never })

/**
 * For a list of fields. `equals` has the terms of the first fields, and `oneOf` several such lists of one length. `from`,
 * `below` and `startsWith` are about the next field. `prefix`, `start` and `end` need a term for each field, except for the `prefix` of a grouped index.
 */
export type FieldsCondition<Terms, First extends unknown[] = []> = Terms extends readonly [
  infer Next,
  ...infer Rest,
]
  ? (Heads<First> & Omit<Condition<Next>, 'equals' | 'oneOf'>) | FieldsCondition<Rest, [...First, Next]>
  : Heads<First> & { readonly from?: never; readonly below?: never; readonly startsWith?: never }

/** A copy of the conditions of a query. It has only those that were given. */
export interface Asked {
  /** The terms of the first fields: one list for `equals`, and any number for `oneOf`. */
  readonly heads?: readonly (readonly Term[])[]
  readonly isOneOf?: boolean
  /** Of the next field. */
  readonly bounds: { readonly from?: Term; readonly below?: Term; readonly startsWith?: Term }
}

const BOUNDS = ['from', 'below', 'startsWith'] as const
const MAX_TERMS = 100

/** The argument of `index` as a list. */
export function fieldsIn(given: unknown): string[] {
  const fields: unknown[] = Array.isArray(given) ? Array.from(given) : [given]
  if (!fields.every((one) => typeof one === 'string') || !fields.length || fields.length > MAX_INDEX_FIELDS)
    throw badArgument(
      `index takes the path of a field, such as "address.city", or a list of up to ${MAX_INDEX_FIELDS} of them`,
    )
  // A request would spell them as other fields.
  const unfit = fields.find((one) => (fields.length > 1 ? /,(\.|$)/.test(one) : /^\..*,\./s.test(one)))
  if (unfit !== undefined)
    throw badArgument(
      fields.length > 1
        ? `the field ${unfit} has a name that ends with a comma, so it cannot be one of several`
        : 'index takes several fields as a list, such as ["city", "status"]',
    )
  return fields
}

/** `listed`: the number of the index's fields, if they were given as a list. */
export function askedIn(options: Condition, listed: number | undefined): Asked {
  const { equals, oneOf } = options
  const given = BOUNDS.filter((name) => options[name] !== undefined)
  const bounds = Object.fromEntries(given.map((name) => [name, copyOf(options[name], name)]))
  if (equals === undefined && oneOf === undefined) return { bounds }
  if (oneOf !== undefined && !(Array.isArray(oneOf) && oneOf.length <= MAX_TERMS))
    throw badArgument(`oneOf must be an array of up to ${MAX_TERMS} terms`)
  const name = oneOf ? 'each of oneOf' : 'equals'
  const orList = listed ? ', or an array of those' : '. For several fields, give index() an array of them'
  const heads = Array.from(oneOf ?? [equals], (head) =>
    listed && Array.isArray(head)
      ? Array.from(head, (term, at) => copyOf(term, `term ${at + 1} of ${name}`))
      : [copyOf(head, name, listed || Array.isArray(head) ? orList : '')],
  )
  if (heads.some(({ length }) => !length || length > (listed ?? 1) || length !== heads[0]!.length))
    throw badArgument(
      `${name} must have 1 to ${listed} terms, one for each field${oneOf ? ', and all equally many' : ''}`,
    )
  if (oneOf && equals !== undefined)
    throw new RotundaError({
      code: 'BAD_PARAM',
      message: 'A query takes one condition, but not equals with oneOf',
    })
  return { heads, isOneOf: !!oneOf, bounds }
}

function copyOf(term: unknown, name: string, more = ''): Term {
  const text = typeof term === 'bigint' ? undefined : JSON.stringify(term)
  if (text === undefined || /^[[{]/.test(text) || (text === 'null' && term !== null))
    throw badArgument(`${name} must be a text, a finite number, true, false or null${more}`)
  return isDate(term) ? new Date(+term) : JSON.parse(text)
}

/** The conditions in a request for an index of `count` fields. */
export function requestFields({ heads, isOneOf, bounds }: Asked, count: number): Fields {
  const lists = count === 1 ? heads?.flat() : heads
  const all = { ...(lists && (isOneOf ? { oneOf: lists } : { equals: lists[0] })), ...bounds }
  return Object.fromEntries(Object.entries(all).map(([name, json]) => [name, JSON.stringify(json)]))
}
