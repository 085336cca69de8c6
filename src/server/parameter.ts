/**
 * The kinds of request parameters. Each has its OpenAPI description and parses its text in a URL. One that WebSocket
 * takes too also checks its typed form, against the same bounds and with the same default.
 */

import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { QUORUM_WORDS, quorumSyntax, quorumWord } from '../common/quorum-words.js'
import type { QuorumChoice } from '../node/1-base/api/requests.js'
import { COUNT, FLAG, fits, type Json, TEXT, TIME } from './http/schema.js'
import { decodeBase64urlComponent, decodePercent, queryComponent } from './http/url.js'
import { TIME_SYNTAX, TTL_SECONDS, TTL_SYNTAX, timeMsOf, ttlMsOf } from './values.js'
import {
  boundedKey,
  type Fields,
  flagField,
  isWithin,
  numberField,
  refuseField,
  textField,
} from './websocket/fields.js'

/** Raw texts by parameter name; not yet decoded. */
export type Texts = ReadonlyMap<string, string>

export interface Parameter<Value> {
  readonly description: string
  readonly schema: Json
  readonly required?: boolean
  /** It may be given several times. The texts are joined by commas. */
  readonly repeats?: true
  /**
   * Parses the raw text, or gives the default. Throws BAD_PARAM. `texts` has all parameters, for one that depends on
   * others. `isBase64`: the path spells its bucket and key in base64url.
   */
  readonly read: (raw: string | undefined, name: string, texts: Texts, isBase64: boolean) => Value
}

/** A parameter that is also a field of WebSocket requests. `Typed` differs where only HTTP lets it be absent. */
export interface SharedParameter<Value, Typed = Value> extends Parameter<Value> {
  /** Checks the field, or gives the default. Throws BAD_PARAM or BAD_KEY. */
  readonly readField: (fields: Fields, name: string) => Typed
}

export function badParameter(message: string): RotundaError {
  return new RotundaError('BAD_PARAM', `${message}.`)
}

/** Quotes and shortens client input for an error message. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text)
}

/** A decimal number without sign or leading zeros, within bounds that are safe integers; undefined for anything else. */
function numberWithin(text: string, least: number, most: number): number | undefined {
  if (text.length === 0 || text.length > 16 || (text.length > 1 && text.charCodeAt(0) === 48))
    return undefined
  let value = 0
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48
    if (digit < 0 || digit > 9) return undefined
    value = value * 10 + digit
  }
  return value >= least && value <= most ? value : undefined
}

/** Percent-decodes. Broken input is returned unchanged, since no such parameter takes a percent sign. */
export function decoded(raw: string): string {
  if (!raw.includes('%')) return raw
  try {
    return decodeURIComponent(raw)
  } catch {
    return raw
  }
}

/** A parameter that `of` parses after percent-decoding. `takes` describes valid values in the error message. */
function parameter<Value, Default = undefined>(
  description: string,
  schema: Json,
  takes: string,
  of: (text: string) => Value | undefined,
  defaultValue?: Default,
): Parameter<Value | Default> {
  return {
    description,
    schema: { ...schema, default: defaultValue },
    read(raw, name) {
      if (raw === undefined) return defaultValue as Default
      const text = decoded(raw)
      const value = of(text)
      if (value !== undefined) return value
      throw badParameter(`The parameter ${name} is ${quoted(text)}; it takes ${takes}`)
    },
  }
}

/** Leaves the default out of the OpenAPI document, so that generated clients do not send it. */
export function withHiddenDefault<Value>(shared: SharedParameter<Value>): SharedParameter<Value> {
  return { ...shared, schema: { ...shared.schema, default: undefined } }
}

/** Gives undefined in place of the default. */
export function optional<Value>(shared: SharedParameter<Value>): SharedParameter<Value | undefined> {
  return {
    ...withHiddenDefault(shared),
    read: (raw, ...rest) => (raw === undefined ? undefined : shared.read(raw, ...rest)),
    readField: (fields, name) =>
      (fields[name] ?? null) === null ? undefined : shared.readField(fields, name),
  }
}

/** A parameter that is not decoded. */
export function rawText(description: string, schema: Json = TEXT): SharedParameter<string | undefined> {
  return { description, schema, read: (raw) => raw, readField: textField }
}

/** Any text. In a URL it is percent-encoded and has at most `maxBytes`; errors there call it `noun`. */
export function text(
  description: string,
  noun: string,
  maxBytes: number,
  schema?: Json,
): SharedParameter<string | undefined> {
  const component = queryComponent(noun, 0, maxBytes)
  return {
    ...rawText(description, schema),
    read: (raw) => raw && decodePercent(raw, 0, raw.length, component).toString(),
  }
}

/** A prefix or a bound of keys in a URL: percent-encoded UTF-8, or base64url. */
export function keyBoundIn(raw: string, name: string, isBase64: boolean): Uint8Array {
  const component = queryComponent(`parameter ${name}`, 0, limits.keyBytes)
  return (isBase64 ? decodeBase64urlComponent : decodePercent)(raw, 0, raw.length, component)
}

/** A prefix or a bound of keys. Empty if it is absent. */
export function keyBound(description: string): SharedParameter<Uint8Array> {
  return {
    description,
    schema: TEXT,
    read: (raw, name, _, isBase64) => keyBoundIn(raw ?? '', name, isBase64),
    readField: (fields, name) => boundedKey(fields[name] ?? '', name, 0, limits.keyBytes),
  }
}

/** A whole number within bounds, or `defaultValue` where the parameter is absent. */
export function number<Default extends number | undefined>(
  description: string,
  minimum: number,
  maximum: number,
  defaultValue: Default,
): SharedParameter<number | Default> {
  const schema = { type: 'integer', minimum, maximum }
  const of = (text: string): number | undefined => numberWithin(text, minimum, maximum)
  return {
    ...parameter(description, schema, `a number from ${minimum} to ${maximum}`, of, defaultValue),
    readField: (fields, name) => numberField(fields, name, minimum, maximum, defaultValue),
  }
}

/** One of these words; `defaultValue` where the parameter is absent. */
export function word<const Word extends string, Default extends Word | undefined = undefined>(
  description: string,
  words: readonly Word[],
  defaultValue?: Default,
): Parameter<Word | Default> {
  const of = (text: string): Word | undefined => words.find((one) => one === text)
  return parameter(description, { type: 'string', enum: words }, words.join(' or '), of, defaultValue)
}

export function flag(description: string, defaultValue: boolean): SharedParameter<boolean> {
  const of = (text: string) => (text === 'true' || text === 'false' ? text === 'true' : undefined)
  return {
    ...parameter(description, FLAG, 'true or false', of, defaultValue),
    readField: (fields, name) => flagField(fields, name, defaultValue),
  }
}

/** `return`: true if a write is to be answered like a get. */
export function returnsBody(description: string): SharedParameter<boolean> {
  return withHiddenDefault({
    ...parameter(
      description,
      { ...TEXT, enum: ['body'] },
      'body',
      (text) => text === 'body' || undefined,
      false,
    ),
    readField: (fields, name) => fields[name] === 'body' || flagField(fields, name, false),
  })
}

/** Names of members or zones, in repeated parameters or with commas between them. */
export function names(description: string): Parameter<readonly string[]> {
  const of = (text: string) => (/^[\w./-]{1,80}(,[\w./-]{1,80})*$/.test(text) ? text.split(',') : undefined)
  const list = parameter(
    description,
    { type: 'array', items: TEXT },
    'names, with commas between them',
    of,
    [],
  )
  return { ...list, repeats: true }
}

/** The schema of `r` or `w`. */
export function quorumSchema(name: 'r' | 'w'): Json {
  const count = { type: 'integer', minimum: 1, maximum: limits.replicas, description: 'Up to N.' }
  return { anyOf: [{ enum: QUORUM_WORDS[name] }, count] }
}

/** `r` or `w`. The node checks a number against the current N. */
export function quorum(name: 'r' | 'w', description: string): SharedParameter<QuorumChoice | undefined> {
  const takes = quorumSyntax(name)
  const of = (text: string): QuorumChoice | undefined =>
    quorumWord(name, text) ?? numberWithin(text, 1, limits.replicas)
  return {
    ...parameter(description, quorumSchema(name), takes, of),
    readField(fields) {
      const value = fields[name] ?? undefined
      if (value === undefined || isWithin(value, 1, limits.replicas)) return value
      return quorumWord(name, value) ?? refuseField(name, takes)
    },
  }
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

/** The TTL of a put, parsed into milliseconds. */
export const TTL: SharedParameter<number | 'none' | undefined> = {
  ...parameter<number | 'none'>(
    'The value expires after this many seconds; none: never. Default: ttlSeconds of the bucket.',
    { anyOf: [TTL_SECONDS, { const: 'none' }] },
    `${TTL_SYNTAX}, or none`,
    (text) => (text === 'none' ? text : ttlMsIn(text)),
  ),
  readField({ ttl }) {
    if (ttl === undefined || ttl === null) return undefined
    return ttl === 'none' ? ttl : (ttlMsOf(ttl) ?? refuseField('ttl', `${TTL_SYNTAX}, or "none"`))
  },
}

/** The TTL of a touch, parsed into milliseconds. */
export const TOUCH_TTL: SharedParameter<number | undefined, number> = {
  ...parameter(
    'Versions that have an expiry live for at least this many seconds from now.',
    TTL_SECONDS,
    TTL_SYNTAX,
    ttlMsIn,
  ),
  required: true,
  readField: ({ ttl }) => ttlMsOf(ttl) ?? refuseField('ttl', `${TTL_SYNTAX}, and is required`),
}

export const AGE: SharedParameter<number | undefined> = {
  ...parameter(
    'For a repeated write: milliseconds since its first attempt. Neither it nor an earlier attempt that arrives late then undoes a later write. If the node cannot tell any more whether the write was applied, the answer is REPEAT_TOO_LATE.',
    COUNT,
    'a whole number of milliseconds',
    (text) => (/^\d{1,15}$/.test(text) ? Number(text) : undefined),
  ),
  readField: (fields, name) => numberField(fields, name, 0, Number.MAX_SAFE_INTEGER, undefined),
}

export const SEEN: SharedParameter<string | undefined> = {
  ...parameter(
    'Makes a put with a context the update of a document, which a concurrent delete wins over. It is the Rotunda-Seen of the read, or none. With Rotunda-If-Unchanged, it says that the read has found a value: the put is refused if that has expired.',
    TEXT,
    'the Rotunda-Seen of a read, or none',
    (text) => text || undefined,
  ),
  readField: textField,
}

/** Parsed into wall milliseconds. */
export const EXPIRES_AT: SharedParameter<number | undefined> = {
  ...parameter('The value expires at this time. Not together with ttl.', TIME, TIME_SYNTAX, timeMsOf),
  readField(fields, name) {
    const text = textField(fields, name)
    return text === undefined ? undefined : (timeMsOf(text) ?? refuseField(name, TIME_SYNTAX))
  },
}

/** HTTP requires it. Over WebSocket it is 1 if it is absent. */
export const INCREMENT: SharedParameter<number | undefined, number> = {
  ...parameter(
    'The number to add. It may be negative.',
    { type: 'integer', minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER },
    'a safe integer, such as 1 or -5',
    (text) =>
      /^(0|-?[1-9]\d*)$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined,
  ),
  required: true,
  readField: (fields, name) => numberField(fields, name, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER, 1),
}

const ID = { type: 'string', pattern: '^[0-9a-f]{32}$' }

/** Undefined means the node that receives the request. */
export const MEMBER = parameter(
  'The id of the target member; any other node forwards the request to it. Default: the node that is asked.',
  ID,
  'the id of a member, 32 hex digits',
  (text) => (fits(ID, text) ? text : undefined),
)
