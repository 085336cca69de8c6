/** Answers in JSON about the cluster and its keys; values have answer-versions.ts. */
import type { Exchange } from './exchange.js'
import { type Json, type Schema, TEXT } from './schema.js'
import type { HeaderList } from './types.js'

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
export function givenBy({ edge }: Exchange, member = edge.database.nodeId): HeaderList {
  return member === '' ? [] : ['Rotunda-Member', member]
}

export const GIVEN_BY: Json = {
  'Rotunda-Member': { description: 'The id of the member that gave the answer.', schema: TEXT },
}
