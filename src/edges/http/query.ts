/**
 * Query parameters: few, known by name for each route, each at most once. Anything else is a 400, so that a typo is never ignored.
 * A parameter is one object, which says how it is read and what the OpenAPI document tells of it.
 */
import { RotundaError } from '../../errors.js'
import { limits } from '../../limits.js'
import type { QuorumChoice } from '../../node/requests.js'
import { TIME_WORDS, TTL_SECONDS, TTL_WORDS, timeMsOf, ttlMsOf } from '../expiry.js'
import { fits, type Json, TEXT, TIME } from './schema.js'
import type { Target } from './target.js'

/** Raw texts by parameter name; not yet decoded. */
export type Texts = ReadonlyMap<string, string>

export interface Parameter<Value> {
  readonly description: string
  readonly schema: Json
  readonly required?: boolean
  /** What the raw text means, or its absence. Throws BAD_PARAM. `texts`: of all parameters, for one that depends on others. */
  readonly read: (raw: string | undefined, name: string, texts: Texts) => Value
}

export type ParameterTable = Readonly<Record<string, Parameter<unknown>>>
export type ValuesOf<Known extends ParameterTable> = {
  readonly [Name in keyof Known]: Known[Name] extends Parameter<infer Value> ? Value : never
}

const NO_TEXTS: Texts = new Map()

/** The parameters that a route takes. */
export class Query<Known extends ParameterTable = ParameterTable> {
  readonly parameters: Known
  readonly #names: readonly string[]
  /** What a request without any has: most are such. */
  #ofNone: ValuesOf<Known> | undefined

  constructor(parameters: Known) {
    this.parameters = parameters
    this.#names = Object.keys(parameters)
  }

  /** The values that a target has; throws BAD_PARAM. */
  read(target: Target): ValuesOf<Known> {
    if (target.pathEnd < target.url.length - 1) return this.#valuesIn(this.#textsIn(target))
    this.#ofNone ??= this.#valuesIn(NO_TEXTS)
    return this.#ofNone
  }

  #textsIn({ url, pathEnd }: Target): Texts {
    const texts = new Map<string, string>()
    for (let at = pathEnd + 1, end = 0; at < url.length; at = end + 1) {
      end = url.indexOf('&', at)
      if (end === -1) end = url.length
      if (end === at) continue
      const equals = url.indexOf('=', at)
      const nameEnd = equals === -1 || equals > end ? end : equals
      const name = this.#names.find((known) => known.length === nameEnd - at && url.startsWith(known, at))
      if (name === undefined) {
        const names = this.#names.join(', ') || 'none'
        throw badParameter(`Unknown parameter ${quoted(url.slice(at, nameEnd))}; this request takes ${names}`)
      }
      if (texts.has(name)) throw badParameter(`The parameter ${name} is there twice`)
      texts.set(name, url.slice(nameEnd + 1, end))
    }
    return texts
  }

  #valuesIn(texts: Texts): ValuesOf<Known> {
    const values: Record<string, unknown> = {}
    for (const name of this.#names) values[name] = this.parameters[name]!.read(texts.get(name), name, texts)
    return values as ValuesOf<Known>
  }
}

export function badParameter(message: string): RotundaError {
  return new RotundaError('BAD_PARAM', `${message}.`)
}

/** Text of a request as it is repeated in an answer: as JSON, and not much of it. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text)
}

/** A decimal number without sign or leading zeros, within bounds of at most nine digits; undefined for anything else. */
function numberWithin(text: string, least: number, most: number): number | undefined {
  if (text.length === 0 || text.length > 9 || (text.length > 1 && text.charCodeAt(0) === 48)) return undefined
  let value = 0
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48
    if (digit < 0 || digit > 9) return undefined
    value = value * 10 + digit
  }
  return value >= least && value <= most ? value : undefined
}

/** Percent-decoded; where that cannot be, as it is: no parameter that is read this way takes a percent sign. */
export function decoded(raw: string): string {
  if (!raw.includes('%')) return raw
  try {
    return decodeURIComponent(raw)
  } catch {
    return raw
  }
}

/** Taken as it stands. */
export function rawText(description: string, schema: Json = TEXT): Parameter<string | undefined> {
  return { description, schema, read: (raw) => raw }
}

/** A parameter whose text, percent-decoded, is understood by `of`: what it does not know is refused with the words of what it `takes`. */
function parameter<Value, Standard = undefined>(
  description: string,
  schema: Json,
  takes: string,
  of: (text: string) => Value | undefined,
  standard?: Standard,
): Parameter<Value | Standard> {
  return {
    description,
    schema: { ...schema, default: standard },
    read(raw, name) {
      if (raw === undefined) return standard as Standard
      const text = decoded(raw)
      const value = of(text)
      if (value !== undefined) return value
      throw badParameter(`The parameter ${name} is ${quoted(text)}; it takes ${takes}`)
    },
  }
}

/** A whole number within bounds, or `standard` where the parameter is absent. */
export function number<Standard extends number | undefined>(
  description: string,
  minimum: number,
  maximum: number,
  standard: Standard,
): Parameter<number | Standard> {
  const schema = { type: 'integer', minimum, maximum }
  const of = (text: string): number | undefined => numberWithin(text, minimum, maximum)
  return parameter(description, schema, `a number from ${minimum} to ${maximum}`, of, standard)
}

/** One of these words; `standard` where the parameter is absent. */
export function word<const Word extends string, Standard extends Word | undefined = undefined>(
  description: string,
  words: readonly Word[],
  standard?: Standard,
): Parameter<Word | Standard> {
  const of = (text: string): Word | undefined => words.find((one) => one === text)
  return parameter(description, { type: 'string', enum: words }, words.join(' or '), of, standard)
}

const QUORUMS = ['one', 'quorum', 'all'] as const
export const QUORUM: Json = {
  anyOf: [
    { enum: QUORUMS },
    { type: 'integer', minimum: 1, maximum: limits.replicas, description: 'Up to N.' },
  ],
}
export const QUORUM_WORDS = 'one, quorum, all or a number from 1 to N'

/** `r` or `w`. That a number is not above the N in force is for the node to say. */
export function quorum(description: string): Parameter<QuorumChoice | undefined> {
  const of = (text: string): QuorumChoice | undefined =>
    QUORUMS.find((one) => one === text) ?? numberWithin(text, 1, limits.replicas)
  return parameter(description, QUORUM, QUORUM_WORDS, of)
}

export const TIMEOUT = number(
  'How long to wait, in milliseconds.',
  1,
  limits.maxTimeoutMs,
  limits.defaultTimeoutMs,
)

const DECIMAL = /^\d{1,9}(?:\.\d{1,24})?$/

function ttlMsIn(text: string): number | undefined {
  return DECIMAL.test(text) ? ttlMsOf(Number(text)) : undefined
}

/** Of a put; read as milliseconds. */
export const TTL = parameter<number | 'none'>(
  'The value ends after this many seconds; none: never. Default: ttlSeconds of the bucket.',
  { anyOf: [TTL_SECONDS, { const: 'none' }] },
  `${TTL_WORDS}, or none`,
  (text) => (text === 'none' ? text : ttlMsIn(text)),
)

/** Of a touch; read as milliseconds. */
export const TOUCH_TTL: Parameter<number | undefined> = {
  ...parameter(
    'Versions that have an end live for at least this many seconds from now.',
    TTL_SECONDS,
    TTL_WORDS,
    ttlMsIn,
  ),
  required: true,
}

export const EXPIRES_AT = parameter(
  'The value ends at this time. Not together with ttl.',
  TIME,
  TIME_WORDS,
  timeMsOf,
)

const ID = { type: 'string', pattern: '^[0-9a-f]{32}$' }

/** Undefined: whoever is asked. */
export const MEMBER = parameter(
  'The id of the member that is meant: any other one passes the request on to it. Default: whoever is asked.',
  ID,
  'the id of a member, 32 hex digits',
  (text) => (fits(ID, text) ? text : undefined),
)
