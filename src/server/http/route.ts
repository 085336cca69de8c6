/**
 * How to declare a route, with its JSON body and response. Routing, the `Allow` header and the OpenAPI document all
 * come from these declarations. routes/index.ts lists them by path.
 */

import { isUtf8 } from 'node:buffer'
import { type ErrorCode, RotundaError } from '../../common/errors.js'
import { OPERATIONS, type OperationEntry, type RequestName } from '../../common/operations.js'
import { allowsOrigin, originRefusal, type Permission } from '../access.js'
import { LABEL_OF } from '../operation-labels.js'
import { PARAMETERS } from '../operation-parameters.js'
import type { Operation } from '../request-metrics.js'
import { readBody, refuseBody } from './body-reader.js'
import type { Exchange } from './exchange.js'
import { jsonHeaders } from './headers.js'
import { type ParameterTable, Query, type ValuesOf } from './query.js'
import { fits, type Json, NamedSchema, type Schema, TEXT } from './schema.js'
import type { ClientSocket, HeaderList } from './types.js'
import { bucketOf, keyOf } from './url.js'

/** Headers, answers and content are written as in the OpenAPI document. */
interface RouteDescription {
  /** Every GET route also serves HEAD. */
  readonly method: OperationEntry['method'] | 'HEAD' | 'OPTIONS'
  /** Its label in metrics. */
  readonly operation: Operation
  readonly needs: Permission
  /** As in the table of operations. Without it, narrow tokens are refused. */
  readonly keys?: OperationEntry['keys']
  readonly summary: string
  readonly description?: string
  /** Request headers by name. */
  readonly headers?: Json
  /** Successful responses by status. Their description defaults to the summary. */
  readonly answers: Readonly<Record<number, Json>>
  /** Errors besides those implied by its inputs. */
  readonly errors?: readonly ErrorCode[]
  /** Extra headers and fields of error responses, by status. */
  readonly besideErrors?: Readonly<Record<number, { readonly headers?: Json; readonly schema?: Schema }>>
  /** One action, such as a backup, takes many of these requests. The audit log folds equal ones into one line. */
  readonly isPart?: boolean
  /** It goes into the audit log although it needs no scope admin. */
  readonly isAudited?: boolean
  /** It takes an in-flight slot, and is refused if none is free. */
  readonly admits?: boolean
}

export interface Route extends RouteDescription {
  /** A proof of the cluster secret may replace a token. */
  readonly takesProof?: boolean
  readonly query?: Query
  readonly body?: { readonly description?: string; readonly content: Json; readonly isOptional?: boolean }
  readonly answer: (exchange: Exchange) => void
  /** Takes the place of `answer` for a GET that asks for server-sent events. */
  readonly answerWithEvents?: (exchange: Exchange) => void
  /** Takes the place of this route for a request that has a body. */
  readonly withBody?: Route
}

/** A request body that is read in full. */
export interface Body<Content> {
  /** The subject of the TOO_LARGE message. */
  readonly what: string
  readonly maxBytes: number
  /** Throws BAD_PARAM. */
  readonly read: (bytes: Uint8Array) => Content
  /** Picks what the audit log shows of the body. Default: nothing. */
  readonly audited?: (content: Content) => unknown
  readonly content: Json
}

interface RouteDefinition<Known extends ParameterTable, Content> extends RouteDescription {
  readonly query?: Known
  readonly body?: Body<Content>
  /** A proof of the cluster secret may replace a token. Needs a `body`, which the proof covers. */
  readonly takesProof?: boolean
  readonly work: (asked: {
    readonly exchange: Exchange
    /** Both are empty where the path has none. */
    readonly bucket: Uint8Array
    readonly key: Uint8Array
    readonly query: ValuesOf<Known>
    readonly body: Content
    /** When the request was complete. Its timeout counts from here. */
    readonly sinceMs: number
  }) => void
}

/** What the tables of operations and of their parameters say about a route. */
export function ofOperation<Name extends RequestName>(
  name: Name,
): Pick<Route, 'method' | 'operation' | 'needs' | 'keys' | 'admits'> & {
  readonly query: (typeof PARAMETERS)[Name]
} {
  const { method, scope } = OPERATIONS[name]
  const { keys }: OperationEntry = OPERATIONS[name]
  return { method, operation: LABEL_OF[name], needs: scope, keys, admits: true, query: PARAMETERS[name] }
}

const NONE = new Uint8Array(0)

/**
 * Makes a route that parses and checks its request as declared, then calls `work`. The routes for values check in
 * another order and do not use it.
 */
export function defineRoute<Known extends ParameterTable = Record<never, never>, Content = undefined>(
  route: RouteDefinition<Known, Content>,
): Route {
  const { query: parameters = {} as Known, body, takesProof = false, work, ...described } = route
  const query = new Query(parameters)
  const changes = !['GET', 'HEAD', 'OPTIONS'].includes(route.method)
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

/** Stops CSRF: any web page can send a POST without a preflight. Throws FORBIDDEN. */
function refuseForeignPage({ server, request }: Exchange): void {
  const { origin, host } = request.fields
  if (origin !== undefined && !allowsOrigin(server.allowedOrigins, origin, host, request.socket))
    throw new RotundaError('FORBIDDEN', originRefusal(origin))
}

/** For public routes: true if this caller may be told about the cluster. */
export function maySeeStatus({ server, request }: Exchange): boolean {
  return server.access.showsStatusTo(
    (request.socket as ClientSocket).certificate,
    request.fields.authorization,
  )
}

// JSON request bodies. Each field has a schema and an error message.

const MAX_BYTES = 4 * 1024

export interface Field<Value> {
  readonly schema: Json
  /** Throws BAD_PARAM if the value is invalid or missing. */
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

/** A required field. The error message is its name followed by `is`. */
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

/** A field that is checked by code that both transports share. */
export function checkedLater(schema: Json, isOptional: boolean): Field<unknown> {
  return { schema, read: (value) => value, isOptional }
}

interface JsonBody<Known extends Fields> {
  /** The schema's name in the OpenAPI document. */
  readonly name: string
  readonly what: string
  readonly example: Json
  readonly fields: Known
  /** The error message for an unknown field. */
  readonly surplus: (name: string) => string
  readonly maxBytes?: number
}

/** A body that is an object of these fields, and of no others. */
export function jsonBody<Known extends Fields>(body: JsonBody<Known>): Body<FieldValues<Known>> {
  const { name, what, example, fields, surplus, maxBytes = MAX_BYTES } = body
  const all = Object.entries(fields)
  const schema = new NamedSchema(name, {
    type: 'object',
    required: all.filter(([, { isOptional }]) => !isOptional).map(([of]) => of),
    properties: Object.fromEntries(all.map(([of, one]) => [of, one.schema])),
    additionalProperties: false,
  })
  return {
    what,
    maxBytes,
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
    content = isUtf8(bytes) ? JSON.parse(new TextDecoder().decode(bytes)) : undefined
  } catch {
    content = undefined
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content))
    throw badBody(`The body must be a JSON object, like ${JSON.stringify(example)}`)
  return content as Record<string, unknown>
}

// JSON responses. For values, see representation.ts.

const OK = 200

export function sendJson(exchange: Exchange, content: unknown, headers: HeaderList = []): void {
  exchange.send(OK, [...jsonHeaders(), ...headers], JSON.stringify(content))
}

/** Content in JSON, for the OpenAPI document. */
export function inJson(schema: Schema): Json {
  return { 'application/json': { schema } }
}

/** Names the member that answered: this node, or the one that the request was proxied to. */
export function memberHeader({ server }: Exchange, member = server.database.nodeId): HeaderList {
  return member === '' ? [] : ['Rotunda-Member', member]
}

export const MEMBER_HEADER: Json = {
  'Rotunda-Member': { description: 'The id of the member that gave the answer.', schema: TEXT },
}

export function warningHeader({ warning }: { readonly warning?: string | undefined }): HeaderList {
  return warning === undefined ? [] : ['Rotunda-Warning', warning]
}

export const WARNING_HEADER: Json = {
  'Rotunda-Warning': {
    description:
      'Set if no other member has confirmed the change, which may then be lost with this node; or if it leaves too little disk space, or fewer members than N; or if it gives a bucket a w with which updates are not exact.',
    schema: TEXT,
  },
}

/** A route at a path, which is written as in the OpenAPI document. */
export interface RouteAt extends Route {
  readonly path: string
}
