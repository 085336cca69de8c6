/**
 * What a route is: what it takes, what it answers, and who does that. The server, `Allow` and the OpenAPI document are made of these
 * objects (index.ts has them by path), so whatever is said of a route is said once, beside its code.
 */

import { isUtf8 } from 'node:buffer'
import { type ErrorCode, RotundaError } from '../../errors.js'
import { allowsOrigin, originRefusal, type Permission } from '../access.js'
import type { Operation } from '../request-metrics.js'
import { type Exchange, readBody, refuseBody } from './exchange.js'
import { fits, type Json, NamedSchema, type Schema, TEXT } from './schema.js'
import type { ClientSocket, HeaderList } from './types.js'
import { bucketOf, keyOf, type ParameterTable, Query, type ValuesOf } from './url.js'

/** Headers, answers and content are written as in the OpenAPI document. */
interface RouteDescription {
  /** What is read by GET can be asked for by HEAD too (index.ts). */
  readonly method: 'GET' | 'HEAD' | 'OPTIONS' | 'PUT' | 'PATCH' | 'POST' | 'DELETE'
  /** What it counts as. */
  readonly operation: Operation
  /** What its caller's API token must be good for. */
  readonly needs: Permission
  readonly summary: string
  readonly description?: string
  /** Of the request, by name. */
  readonly headers?: Json
  /** By status, those that are no errors. Default of a description: the summary. */
  readonly answers: Readonly<Record<number, Json>>
  /** Beside those that follow from what it takes. */
  readonly errors?: readonly ErrorCode[]
  /** What errors of a status have besides. */
  readonly besideErrors?: Readonly<Record<number, { readonly headers?: Json; readonly schema?: Schema }>>
  /** What people do with it takes many of these requests, such as a backup: alike ones are one line of the audit log. */
  readonly isPart?: boolean
  /** It goes into the audit log although it needs no scope admin. */
  readonly isAudited?: boolean
  /** It takes one of the places for requests in flight, and is shed when there is none. */
  readonly admits?: boolean
}

export interface Route extends RouteDescription {
  /** It may also be asked for by whoever proves that he knows the cluster's secret. */
  readonly takesProof?: boolean
  readonly query?: Query
  readonly body?: { readonly description?: string; readonly content: Json }
  readonly answer: (exchange: Exchange) => void
}

/** A body that is taken whole. */
export interface Body<Content> {
  /** Begins the sentence that refuses a larger one. */
  readonly what: string
  readonly maxBytes: number
  /** Throws BAD_PARAM. */
  readonly read: (bytes: Uint8Array) => Content
  /** What the audit log may say of it; without it nothing. */
  readonly audited?: (content: Content) => unknown
  readonly content: Json
}

interface RouteDefinition<Known extends ParameterTable, Content> extends RouteDescription {
  readonly query?: Known
  readonly body?: Body<Content>
  /** Also whoever proves that he knows the cluster's secret may ask for it; only of what has a body, which the proof is made of. */
  readonly takesProof?: boolean
  readonly work: (asked: {
    readonly exchange: Exchange
    /** Both are empty where the path has none. */
    readonly bucket: Uint8Array
    readonly key: Uint8Array
    readonly query: ValuesOf<Known>
    readonly body: Content
    /** When the request was there, with its body: its timeout counts from here. */
    readonly sinceMs: number
  }) => void
}

const NONE = new Uint8Array(0)

/** Any route but those of values, which have their own order of things: the request is read and checked by what the route says, then `work` is called. */
export function defineRoute<Known extends ParameterTable = Record<never, never>, Content = undefined>(
  route: RouteDefinition<Known, Content>,
): Route {
  const { query: parameters = {} as Known, body, takesProof = false, work, ...described } = route
  const query = new Query(parameters)
  const changes = route.method === 'POST' || route.method === 'PUT' || route.method === 'DELETE'
  const errors: readonly ErrorCode[] = [...(route.errors ?? []), ...(changes ? ['FORBIDDEN' as const] : [])]
  function answer(exchange: Exchange): void {
    const { server, target, startMs } = exchange
    if (changes) refuseForeignPage(exchange)
    const bucket = target.path.includes('{bucket}') ? bucketOf(target) : NONE
    const key = target.path.includes('{key}') ? keyOf(target) : NONE
    const asked = { exchange, bucket, key, query: query.read(target) }
    if (body === undefined) refuseBody(exchange)
    if (route.admits) exchange.admit()
    if (body === undefined) work({ ...asked, body: undefined as Content, sinceMs: startMs })
    else {
      const then = (bytes: Uint8Array): void => {
        if (exchange.owesProof) {
          const { authorization } = exchange.request.fields
          server.access.checkProof(authorization, route.method, target.url, bytes)
          if (exchange.audited !== undefined) exchange.audited.by = { secret: true }
        }
        const content = body.read(bytes)
        if (exchange.audited !== undefined) exchange.audited.what = body.audited?.(content)
        work({ ...asked, body: content, sinceMs: server.clock.monotonicMs() })
      }
      readBody(exchange, body.maxBytes, then, body.what)
    }
  }
  return { ...described, errors, query, ...(body && { body, takesProof }), answer }
}

/** A form or script of any page can send a POST without being asked for leave first. Throws FORBIDDEN. */
function refuseForeignPage({ server, request }: Exchange): void {
  const { origin, host } = request.fields
  if (origin !== undefined && !allowsOrigin(server.allowedOrigins, origin, host, request.socket))
    throw new RotundaError('FORBIDDEN', originRefusal(origin))
}

/** For routes that answer everybody: true if this caller may be told about the cluster. */
export function maySeeStatus({ server, request }: Exchange): boolean {
  return server.access.showsStatusTo(
    (request.socket as ClientSocket).certificate,
    request.fields.authorization,
  )
}

/** JSON objects that operators send: a few fields, each with its schema and the words that refuse what does not fit it. */

const MAX_BYTES = 4 * 1024

export interface Field<Value> {
  readonly schema: Json
  /** Throws BAD_PARAM for what does not fit, or is not there. */
  readonly read: (value: unknown, name: string) => Value
  readonly isOptional?: boolean
  /** The audit log does not show it. */
  readonly isRedacted?: boolean
}

export type Fields = Readonly<Record<string, Field<unknown>>>
type FieldValues<Known extends Fields> = {
  readonly [Name in keyof Known]: Known[Name] extends Field<infer Value> ? Value : never
}

export function badBody(message: string): RotundaError {
  return new RotundaError('BAD_PARAM', `${message}; nothing was changed.`)
}

/** A field that must be there. `is` follows its name in the sentence that refuses another value. */
export function field<Value>(schema: Json, is: string): Field<Value> {
  return {
    schema,
    read(value, name) {
      if (value !== undefined && fits(schema, value)) return value as Value
      throw badBody(`${name} ${is}`)
    },
  }
}

export function optional<Value>({ schema, read }: Field<Value>): Field<Value | undefined> {
  return {
    schema,
    read: (value, name) => (value === undefined ? undefined : read(value, name)),
    isOptional: true,
  }
}

interface JsonBody<Known extends Fields> {
  /** Of its schema in the OpenAPI document. */
  readonly name: string
  readonly what: string
  readonly example: Json
  readonly fields: Known
  /** The sentence about a field that it does not take. */
  readonly surplus: (name: string) => string
}

/** A body that is an object of these fields, and of no others. */
export function jsonBody<Known extends Fields>(body: JsonBody<Known>): Body<FieldValues<Known>> {
  const { name, what, example, fields, surplus } = body
  const all = Object.entries(fields)
  const schema = new NamedSchema(name, {
    type: 'object',
    required: all.filter(([, { isOptional }]) => !isOptional).map(([of]) => of),
    properties: Object.fromEntries(all.map(([of, one]) => [of, one.schema])),
    additionalProperties: false,
  })
  return {
    what,
    maxBytes: MAX_BYTES,
    content: { 'application/json': { schema, example } },
    audited: (content) =>
      Object.fromEntries(Object.entries(content).filter(([of]) => fields[of]?.isRedacted !== true)),
    read(bytes) {
      const content = objectIn(bytes, example)
      const unknown = Object.keys(content).find((one) => !Object.hasOwn(fields, one))
      if (unknown !== undefined) throw badBody(surplus(JSON.stringify(unknown.slice(0, 40))))
      return Object.fromEntries(
        all.map(([of, { read }]) => [of, read(content[of], of)]),
      ) as FieldValues<Known>
    },
  }
}

function objectIn(bytes: Uint8Array, example: Json): Record<string, unknown> {
  let content: unknown
  try {
    content = isUtf8(bytes) ? JSON.parse(Buffer.from(bytes).toString('utf8')) : undefined
  } catch {
    content = undefined
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content))
    throw badBody(`The body is to be a JSON object, like ${JSON.stringify(example)}`)
  return content as Record<string, unknown>
}

/** Answers in JSON about the cluster and its keys; values have representation.ts. */

const OK = 200

export function jsonHeaders(): HeaderList {
  return [
    'Content-Type',
    'application/json',
    'Cache-Control',
    'no-store',
    'X-Content-Type-Options',
    'nosniff',
  ]
}

export function sendJson(exchange: Exchange, content: unknown, headers: HeaderList = []): void {
  exchange.send(OK, [...jsonHeaders(), ...headers], JSON.stringify(content))
}

/** Content in JSON, for the OpenAPI document. */
export function inJson(schema: Schema): Json {
  return { 'application/json': { schema } }
}

/** Which member has given the answer, where it matters: this node, or the one that the request was passed on to. */
export function memberHeader({ server }: Exchange, member = server.database.nodeId): HeaderList {
  return member === '' ? [] : ['Rotunda-Member', member]
}

export const MEMBER_HEADER: Json = {
  'Rotunda-Member': { description: 'The id of the member that gave the answer.', schema: TEXT },
}
