/**
 * What a route is: what it takes, what it answers, and who does that. The server, `Allow` and the OpenAPI document are made of these
 * objects (routes.ts has them by path), so whatever is said of a route is said once, beside its code.
 */

import { type ErrorCode, RotundaError } from '../../errors.js'
import type { Needs } from '../access.js'
import { allowsOrigin, originRefusal } from '../origins.js'
import { readBody, refuseBody } from './body.js'
import type { Exchange } from './exchange.js'
import type { Operation } from './http-measurements.js'
import { type ParameterTable, Query, type ValuesOf } from './query.js'
import type { Json, Schema } from './schema.js'
import { bucketOf, keyOf } from './target.js'
import type { EdgeSocket } from './types.js'

/** Headers, answers and content are written as in the OpenAPI document. */
interface Described {
  /** What is read by GET can be asked for by HEAD too (routes.ts). */
  readonly method: 'GET' | 'HEAD' | 'OPTIONS' | 'PUT' | 'PATCH' | 'POST' | 'DELETE'
  /** What it counts as. */
  readonly operation: Operation
  /** What its caller's API token must be good for. */
  readonly needs: Needs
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

export interface Route extends Described {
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
  readonly mostBytes: number
  /** Throws BAD_PARAM. */
  readonly read: (bytes: Uint8Array) => Content
  /** What the audit log may say of it; without it nothing. */
  readonly audited?: (content: Content) => unknown
  readonly content: Json
}

interface Control<Known extends ParameterTable, Content> extends Described {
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
export function control<Known extends ParameterTable = Record<never, never>, Content = undefined>(
  route: Control<Known, Content>,
): Route {
  const { query: parameters = {} as Known, body, takesProof = false, work, ...described } = route
  const query = new Query(parameters)
  const changes = route.method === 'POST' || route.method === 'PUT' || route.method === 'DELETE'
  const errors: readonly ErrorCode[] = [...(route.errors ?? []), ...(changes ? ['FORBIDDEN' as const] : [])]
  function answer(exchange: Exchange): void {
    const { edge, target, startMs } = exchange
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
          edge.access.checkProof(authorization, route.method, target.url, bytes)
          if (exchange.audited !== undefined) exchange.audited.by = { secret: true }
        }
        const content = body.read(bytes)
        if (exchange.audited !== undefined) exchange.audited.what = body.audited?.(content)
        work({ ...asked, body: content, sinceMs: edge.clock.monotonicMs() })
      }
      readBody(exchange, body.mostBytes, then, body.what)
    }
  }
  return { ...described, errors, query, ...(body && { body, takesProof }), answer }
}

/** A form or script of any page can send a POST without being asked for leave first. Throws FORBIDDEN. */
function refuseForeignPage({ edge, request }: Exchange): void {
  const { origin, host } = request.fields
  if (origin !== undefined && !allowsOrigin(edge.allowedOrigins, origin, host, request.socket))
    throw new RotundaError('FORBIDDEN', originRefusal(origin))
}

/** For routes that answer everybody: true if this caller may be told about the cluster. */
export function maySeeStatus({ edge, request }: Exchange): boolean {
  return edge.access.showsStatusTo((request.socket as EdgeSocket).certificate, request.fields.authorization)
}
