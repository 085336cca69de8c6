/** The parameters of indexes and queries, for HTTP and WebSocket alike. */
import { latin1 } from '../common/encoding/bytes.js'
import { groupOfKey } from '../common/groups.js'
import { splitFields } from '../common/index-fields.js'
import { limits } from '../common/limits.js'
import type { ListRequest } from '../node/1-base/api/requests.js'
import { FIELD_RULE, isValidField } from '../protocol/indexes/definitions.js'
import type { IndexQuery } from '../protocol/indexes/query.js'
import {
  ALL_TERMS,
  ASIDE_SIBLINGS,
  asideLacking,
  between,
  isScalar,
  justTerm,
  oneOf,
  type Scalar,
  startingWith,
  type TermRange,
  tuplesWith,
} from '../protocol/indexes/terms.js'
import { badParameter } from './parameter.js'

export const CONDITIONS = ['equals', 'oneOf', 'from', 'below', 'startsWith', 'aside'] as const

type Condition = (typeof CONDITIONS)[number]

/** Gives a parameter of the request as text. */
export type QueryTexts = (name: 'index' | Condition) => string | undefined

/** Throws BAD_PARAM. */
export function fieldOf(index: string | undefined): string {
  if (index !== undefined && isValidField(index)) return index
  throw badParameter(`The field of an index is ${FIELD_RULE}`)
}

/** Undefined for an ordinary listing. Throws BAD_PARAM. */
export function queryOf(
  textOf: QueryTexts,
  { prefix, start, end, conflicts }: Pick<ListRequest, 'prefix' | 'start' | 'end' | 'conflicts'>,
  grouped = false,
): IndexQuery | undefined {
  const index = textOf('index')
  const given = CONDITIONS.filter((name) => textOf(name) !== undefined)
  if (index === undefined) {
    if (given.length > 0)
      throw badParameter(`The condition ${given[0]} needs index, the field that it is about`)
    if (grouped) throw badParameter('The parameter grouped needs index, the field of a grouped index')
    return undefined
  }
  const fields = splitFields(fieldOf(index))
  const { terms, isExact } = given.includes('aside')
    ? asideOf(textOf('aside')!, given, fields)
    : termsOf(textOf, given, fields.length)
  const group = grouped ? groupOfKey(prefix) : undefined
  if (grouped && group === undefined)
    throw badParameter('A query of a grouped index needs a prefix that begins with one group, such as acme/')
  // Such a query would read the keys of all tenants.
  if (!isExact && ((prefix.length && !grouped) || start?.length || end?.length))
    throw badParameter(
      'In a query, prefix, start and end bound the keys, and need equals or oneOf, with a term for each field; from, below and startsWith bound the terms. A grouped index takes a prefix within one group with any query',
    )
  if (conflicts) throw badParameter('A listing takes index or conflicts, not both')
  if (group === undefined) return { field: index, ...terms }
  const isInPart = !isExact && group.length < prefix.length
  return { field: index, ...terms, group: latin1(group), ...(isInPart && { isInPart }) }
}

function asideOf(text: string, given: readonly Condition[], fields: readonly string[]) {
  const at = fields.findIndex((field) => text === `lacks:${field}`)
  if (given.length > 1 || (at < 0 && text !== 'siblings'))
    throw badParameter(
      'The parameter aside is siblings, or lacks: and a field of the index, and takes no condition',
    )
  return { terms: justTerm(at < 0 ? ASIDE_SIBLINGS : asideLacking(at)), isExact: true }
}

/** `isExact`: the conditions name a term for each of the `count` fields. */
function termsOf(textOf: QueryTexts, given: readonly Condition[], count: number) {
  const [name, other] = given.filter((one) => one === 'equals' || one === 'oneOf')
  const bounds = given.filter((one) => one !== name)
  const heads = name === undefined ? [[]] : headsOf(name, textOf(name)!, count)
  const isExact = name !== undefined && (heads[0]?.length ?? count) === count
  if (count > 1 && bounds.length > 0 && heads[0]?.length === count)
    throw badParameter(`With a term for each field in ${name}, no field is left for ${bounds.join(' and ')}`)
  if (
    other ||
    (bounds.length > 1 && bounds.join() !== 'from,below') ||
    (bounds.length > 0 && count === 1 && name)
  )
    throw badParameter(
      count === 1
        ? `A query takes one condition, or from with below, but not ${given.join(' with ')}`
        : `A query takes equals or oneOf for the first fields, and for the next one startsWith, or from and below; these are ${given.join(' with ')}`,
    )
  const next = bounds.length > 0 ? rangeOf(textOf) : undefined
  if (count > 1) return { terms: tuplesWith(heads, count, next), isExact }
  return { terms: isExact ? oneOf(heads.flat()) : (next ?? ALL_TERMS), isExact }
}

/** The terms of the first fields: one list for `equals`, and several for `oneOf`. A bare term is that of the first field. */
function headsOf(name: 'equals' | 'oneOf', text: string, count: number): Scalar[][] {
  const json = parsed(name, text)
  const given = name === 'equals' ? [json] : json
  if (!Array.isArray(given) || given.length > limits.queryTerms) throw notTerms(name, count)
  const heads = given.map((one): unknown[] => (count > 1 && Array.isArray(one) ? one : [one]))
  if (!heads.every((head) => head.every(isScalar))) throw notTerms(name, count)
  if (heads.some(({ length }) => length === 0 || length > count || length !== heads[0]!.length))
    throw badParameter(
      `This index has ${count} fields, so ${name} takes 1 to ${count} terms in a list, and equally many in each`,
    )
  if (heads.flat().some((term) => typeof term === 'number' && Math.abs(term) > Number.MAX_SAFE_INTEGER))
    throw badParameter('A number beyond 2^53 − 1 would also equal its neighbours; store such ids as texts')
  return heads
}

function rangeOf(textOf: QueryTexts): TermRange {
  const [from, below, startsWith] = (['from', 'below', 'startsWith'] as const).map((name) => {
    const text = textOf(name)
    const term = text === undefined ? undefined : parsed(name, text)
    if (text === undefined || isScalar(term)) return term
    throw notTerms(name, 1)
  })
  if (typeof startsWith === 'string') return startingWith(startsWith)
  if (startsWith !== undefined) throw badParameter('The condition startsWith takes a text, in double quotes')
  const types = [
    ...new Set([from, below].flatMap((bound) => (bound === undefined ? [] : typeof bound))),
  ].join()
  if (types !== 'number' && types !== 'string')
    throw badParameter('The bounds from and below are both numbers or both texts')
  return between(from as number | string | undefined, below as number | string | undefined)
}

/** Undefined if it is no JSON. */
function parsed(name: Condition, text: string): unknown {
  if (Buffer.byteLength(text) > limits.queryTermBytes)
    throw badParameter(`The condition ${name} has at most ${limits.queryTermBytes} bytes`)
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function notTerms(name: Condition, count: number): Error {
  const list = name === 'oneOf' ? `an array of up to ${limits.queryTerms} terms, each ` : ''
  const orList = count > 1 ? ', or an array of those for the first fields' : ''
  return badParameter(
    `The condition ${name} takes JSON: ${list}a text in double quotes, a number, true, false or null${orList}`,
  )
}
