/** The parameters of indexes and queries, for HTTP and WebSocket alike. */
import { latin1 } from '../common/encoding/bytes.js'
import { groupOfKey } from '../common/groups.js'
import { limits } from '../common/limits.js'
import type { ListRequest } from '../node/1-base/api/requests.js'
import { FIELD_RULE, isValidField } from '../protocol/indexes/definitions.js'
import type { IndexQuery } from '../protocol/indexes/query.js'
import {
  ALL_TERMS,
  between,
  isScalar,
  oneOf,
  type Scalar,
  startingWith,
  type TermRange,
} from '../protocol/indexes/terms.js'
import { badParameter } from './parameter.js'

const CONDITIONS = ['equals', 'oneOf', 'from', 'below', 'startsWith'] as const

/** Gives a parameter of the request as text. */
export type QueryTexts = (name: 'index' | (typeof CONDITIONS)[number]) => string | undefined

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
  if (given.length > 1 && given.join() !== 'from,below')
    throw badParameter(`A query takes one condition, or from with below, but not ${given.join(' with ')}`)
  if (grouped && groupOfKey(prefix)?.length !== prefix.length)
    throw badParameter(
      'A query of a grouped index needs one group as its prefix, such as acme/, with no other slash and nothing behind it',
    )
  // The cursors of such a query would show the keys and terms of other tenants.
  const namesTerms = given[0] === 'equals' || given[0] === 'oneOf'
  if (!namesTerms && ((prefix.length && !grouped) || start?.length || end?.length))
    throw badParameter(
      'In a query, prefix, start and end bound the keys, and need equals or oneOf; from, below and startsWith bound the terms. A grouped index takes a group as the prefix of any query',
    )
  if (conflicts) throw badParameter('A listing takes index or conflicts, not both')
  return { field: fieldOf(index), ...termsOf(textOf), ...(grouped && { group: latin1(prefix) }) }
}

function termsOf(textOf: QueryTexts): TermRange {
  const [equals, several, from, below, startsWith] = CONDITIONS.map((name) => parseTerms(name, textOf(name)))
  const named = [equals, several].flat().filter(isScalar)
  if (named.some((term) => typeof term === 'number' && Math.abs(term) > Number.MAX_SAFE_INTEGER))
    throw badParameter('A number beyond 2^53 − 1 would also equal its neighbours; store such ids as texts')
  if (equals !== undefined || several !== undefined) return oneOf(named)
  if (typeof startsWith === 'string') return startingWith(startsWith)
  if (startsWith !== undefined) throw badParameter('The condition startsWith takes a text, in double quotes')
  const types = [
    ...new Set([from, below].flatMap((bound) => (bound === undefined ? [] : typeof bound))),
  ].join()
  if (types === '') return ALL_TERMS
  if (types !== 'number' && types !== 'string')
    throw badParameter('The bounds from and below are both numbers or both texts')
  return between(from as number | string | undefined, below as number | string | undefined)
}

function parseTerms(name: string, text: string | undefined): Scalar | Scalar[] | undefined {
  if (text === undefined) return undefined
  if (Buffer.byteLength(text) > limits.queryTermBytes)
    throw badParameter(`The condition ${name} has at most ${limits.queryTermBytes} bytes`)
  try {
    const term: unknown = JSON.parse(text)
    if (name !== 'oneOf' && isScalar(term)) return term
    if (name === 'oneOf' && Array.isArray(term) && term.length <= limits.queryTerms && term.every(isScalar))
      return term
  } catch {
    // It gets the same message as an array or an object.
  }
  const list = name === 'oneOf' ? `an array of up to ${limits.queryTerms} terms, each ` : ''
  throw badParameter(
    `The condition ${name} takes JSON: ${list}a text in double quotes, a number, true, false or null`,
  )
}
