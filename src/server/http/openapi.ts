/**
 * Builds the OpenAPI document from the routes. @fastify/swagger describes only what Fastify parses and validates,
 * which is nothing here (see server.ts), so it would need every route declared twice.
 */
import { ERRORS, type ErrorCode, REASONS } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import type { Permission } from '../access.js'
import { operationId } from './openapi-ids.js'
import { typed, typedParameter } from './openapi-types.js'
import type { Route, RouteAt } from './route.js'
import {
  BASE64URL,
  COUNT,
  FLAG,
  type Json,
  listOf,
  NamedSchema,
  object,
  type Schema,
  TEXT,
  TIME,
  TRANSACTION_KEY,
} from './schema.js'
import { isAtomicPath } from './url.js'

const DESCRIPTION = `A key-value store that takes every write and shows conflicts instead of losing them.

Read a key, keep its Rotunda-Context, and send that with the next write: the write then replaces what was read. Writes that did not see each
other become siblings, and a read answers 300 with all of them.

Atomic keys, at /v1/atomic, have conditional writes instead of siblings, and need a majority of their owners.

Every error is JSON of one form; its code says what happened. Unknown query parameters are a 400 and never ignored, unknown paths a 404,
known paths with another method a 405.`

const TOKEN: Json = {
  type: 'http',
  scheme: 'bearer',
  description:
    'An API token: `rotunda_` and 43 characters. Requests for keys also take a narrow token. Nodes require one if they listen beyond loopback, or if their cluster has ever had a token. Open nodes also serve requests that have no token, except those that manage tokens.',
}

export function openapiDocument(routes: readonly RouteAt[], version: string): Json {
  const paths: Record<string, Json> = {}
  for (const route of routes)
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operationOf(route) }
  const schemas: Record<string, Json> = {}
  const ofRequests = routes.flatMap(({ body }) =>
    Object.values(body?.content ?? {}).map((type) => (type as Json).schema),
  )
  /** Moves a named schema into the components and returns a reference to it. */
  const refer = (key: string, value: unknown): unknown => {
    if (!(value instanceof NamedSchema)) return key === 'schema' ? typed(value as Json) : value
    schemas[value.name] ??= plain(typed(value.schema, ofRequests.includes(value)))
    return { $ref: `#/components/schemas/${value.name}` }
  }
  const plain = (json: Schema): Json => JSON.parse(JSON.stringify(json, refer))
  const license = { name: 'MIT', identifier: 'MIT' }
  return {
    openapi: '3.1.0',
    info: { title: 'Rotunda', version, description: DESCRIPTION, license },
    servers: [{ url: '/' }],
    paths: plain(paths),
    components: { schemas, securitySchemes: { token: TOKEN } },
  }
}

function operationOf(route: RouteAt): Json {
  const { method, needs, summary, description, body, answers, besideErrors } = route
  const hasBody = method !== 'HEAD'
  const shown = Object.entries(answers).map(([status, { content, ...answer }]) => [
    status,
    { description: summary, ...answer, ...(hasBody ? { content } : {}) },
  ])
  return {
    operationId: operationId(method, route.path),
    summary: hasBody ? summary : `${summary}, without the body`,
    description,
    security: securityOf(needs),
    parameters: parametersOf(route),
    requestBody: body && { required: !body.isOptional, description: body.description, content: body.content },
    responses: marked(
      { ...Object.fromEntries(shown), ...errorAnswers(errorsOf(route), hasBody, besideErrors) },
      /^\/v1\/kv(64)?\/\{bucket\}\/\{key/.test(route.path),
      route.query?.parameters.ordered !== undefined,
    ),
  }
}

const MARK: Json = { description: 'A node has answered, not a gateway.', schema: { const: '1' } }
const SICK: Json = { description: 'This node is sick: prefer another.', schema: { const: 'true' } }
const ZONE: Json = {
  description: "The node's zone, percent-encoded, if it has one and the caller may see its status.",
  schema: { type: 'string' },
}

const SLOPPY: Json = {
  description:
    'Too few owners of the key could be reached, and a fallback counted towards R or W. A read may lack acknowledged writes; a write may be missing from reads until its hints are replayed.',
  schema: { const: 'true' },
}

const UNORDERED: Json = {
  description:
    "The write had `ordered=true` or a digest, and the key's first owner did not decide it. It may be merged with a concurrent write.",
  schema: { const: 'true' },
}

/** Adds the headers that any answer can have. `isOfKey`: the route reads or writes one plain key. */
function marked(responses: Record<string, Json>, isOfKey: boolean, mayBeOrdered: boolean): Json {
  const common = { 'Rotunda-Api': MARK, 'Rotunda-Zone': ZONE, 'Rotunda-Sick': SICK }
  return Object.fromEntries(
    Object.entries(responses).map(([status, answer]) => {
      const hasQuorum = isOfKey && (Number(status) < 400 || status === '404')
      const headers = {
        ...(answer.headers as Json),
        ...common,
        ...(hasQuorum && { 'Rotunda-Sloppy': SLOPPY }),
        ...(hasQuorum && mayBeOrdered && { 'Rotunda-Unordered': UNORDERED }),
      }
      return [status, { ...answer, headers }]
    }),
  )
}

function securityOf(needs: Permission): Json[] {
  if (needs === 'nothing') return []
  return needs === 'operator' ? [{ token: ['admin'] }] : [{ token: [needs] }, {}]
}

/** The route's own errors, and those implied by its inputs. */
function errorsOf({ path, needs, query, body, admits, errors = [] }: RouteAt): ErrorCode[] {
  const codes: ErrorCode[] = errors.filter((code) => code !== 'FORBIDDEN' || needs === 'nothing')
  if (needs !== 'nothing') codes.push('UNAUTHENTICATED', 'FORBIDDEN')
  if (path.includes('{bucket}')) codes.push('BAD_KEY')
  if (query?.parameters.timeout !== undefined) codes.push('TIMEOUT')
  if (body !== undefined) codes.push('LENGTH_REQUIRED', 'TOO_LARGE')
  if (admits) codes.push('OVERLOADED')
  return codes
}

function parametersOf({ path, query, headers = {} }: RouteAt): Json[] {
  return [
    ...[...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => pieceOf(name!, path)),
    ...Object.entries(query?.parameters ?? {}).map(([name, { description, schema, required = false }]) => {
      return { name, in: 'query', required, ...typedParameter(description, schema) }
    }),
    ...Object.entries(headers).map(([name, header]) => {
      return { name, in: 'header', required: false, ...(header as Json) }
    }),
  ]
}

/** A bucket, a key or a field in a path. */
function pieceOf(name: string, path: string): Json {
  if (name === 'field')
    return {
      name,
      in: 'path',
      required: true,
      description: 'Names joined by dots, in percent-encoded UTF-8.',
      schema: TEXT,
    }
  const isAtomic = isAtomicPath(path)
  const bucketBytes = isAtomic ? limits.atomicBucketBytes : limits.bucketBytes
  const inBase64 = path.includes('64/{bucket}')
  const bytes = inBase64
    ? 'any kind in base64url without padding.'
    : `UTF-8, percent-encoded, decoded once; a slash is written %2F. URL parsers remove "." and "..": use ${isAtomic ? path.split('/')[2] : 'kv'}64 for those.`
  return {
    name,
    in: 'path',
    required: true,
    description: `1 to ${name === 'key' ? limits.keyBytes : bucketBytes} bytes of ${bytes}`,
    schema: inBase64 ? BASE64URL : { ...TEXT, minLength: 1 },
  }
}

/** Errors that any request may get. */
const ALWAYS: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'BAD_PARAM',
  'METHOD_NOT_ALLOWED',
  'REQUEST_TIMEOUT',
  'URI_TOO_LONG',
  'EXPECTATION_FAILED',
  'BAD_HOST',
  'HEADERS_TOO_LARGE',
  'NOT_IMPLEMENTED',
  'INTERNAL',
  'NOT_READY',
]

const OF_WRITES = {
  written: {
    ...TEXT,
    enum: ['no', 'maybe'],
    description: 'With every failed write: may it, a part of it or an earlier attempt still take effect?',
  },
  version: {
    ...COUNT,
    description: 'With CONDITION_FAILED: the present version, unless the key is missing.',
  },
  expiresAt: { ...TIME, description: 'When that version expires.' },
  value: {
    ...TEXT,
    contentEncoding: 'base64',
    description: 'Its value, if the caller may read it. contentType and meta come with it.',
  },
  forgotten: {
    ...FLAG,
    description: 'The key no longer knows whether an earlier attempt of this operation succeeded.',
  },
  failed: listOf(TRANSACTION_KEY, 'With CONDITION_FAILED of a transaction: keys whose checks have failed.'),
}

/** No enum: a generated client would throw at a code that is newer than itself. */
const CODE = { ...TEXT, description: `Later versions may add to these: ${Object.keys(ERRORS).join(', ')}.` }

const REASON = {
  ...TEXT,
  description: `Tells cases of one code apart. Later versions may add to these: ${Object.keys(REASONS).join(', ')}.`,
}

const ERROR = new NamedSchema(
  'Error',
  object(
    {
      error: {
        ...object({ code: CODE, message: TEXT }, { reason: REASON, help: TEXT, ...OF_WRITES }),
        description: 'Numbers that explain the error come with the code, such as needed, got, n, limitBytes.',
        additionalProperties: true,
      },
    },
    { requestId: { ...TEXT, description: 'With INTERNAL: find it in the log.' } },
  ),
)

const REQUEST_ID = { description: 'Identifies this answer in the log.', schema: TEXT }
const RETRY_AFTER = { description: 'Seconds to wait before trying again.', schema: COUNT }
const ALLOW = { description: 'The methods that the path takes.', schema: TEXT }

function errorHeaders(codes: readonly ErrorCode[]): Json {
  const comesAgain = codes.includes('OVERLOADED') || codes.includes('NOT_READY')
  return {
    'Rotunda-Request-Id': REQUEST_ID,
    ...(comesAgain ? { 'Retry-After': RETRY_AFTER } : {}),
    ...(codes.includes('METHOD_NOT_ALLOWED') ? { Allow: ALLOW } : {}),
  }
}

function describeCode(code: ErrorCode): string {
  const { retry, mayBeWritten, sentence } = ERRORS[code]
  const again = retry ? ' The same request may succeed later.' : ''
  const written = mayBeWritten ? ' A write that got this answer may still have happened.' : ''
  return `\`${code}\`: ${sentence}${again}${written}`
}

/** Answers by status for these codes and for those that any request may get. `hasBody` is false for HEAD. */
function errorAnswers(
  codes: readonly ErrorCode[],
  hasBody: boolean,
  beside: Route['besideErrors'] = {},
): Json {
  const byStatus = new Map<number, ErrorCode[]>()
  for (const code of [...codes, ...ALWAYS]) {
    const { status } = ERRORS[code]
    byStatus.getOrInsert(status, []).push(code)
  }
  const answers: Record<string, unknown> = {}
  for (const [status, ofStatus] of byStatus) {
    const { headers, schema: more } = beside[status] ?? {}
    // One schema for all: generators make classes for each, and the description names the codes.
    const schema = more === undefined ? ERROR : { allOf: [ERROR, more] }
    answers[status] = {
      description: ofStatus.map(describeCode).join('\n\n'),
      headers: { ...errorHeaders(ofStatus), ...headers },
      ...(hasBody ? { content: { 'application/json': { schema } } } : {}),
    }
  }
  return answers
}
