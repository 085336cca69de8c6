import { RotundaError } from '../errors.js'
import { CODES, checkContext } from '../kernel/index.js'
import type { Edge } from './edge.js'
import type { Opened, Purpose } from './sealed-token.js'

/**
 * What a client's token holds, or undefined where it is none of this cluster's for this purpose, bucket and key. Throws NOT_READY while a
 * starting node does not know yet of which cluster it is: whoever was told "bad" then would throw a good token away.
 */
export function openToken(
  edge: Edge,
  purpose: Purpose,
  bucket: Uint8Array,
  key: Uint8Array,
  token: string,
): Opened | undefined {
  if (edge.database.clusterId === '') throw new RotundaError('NOT_READY')
  return edge.tokens.open(purpose, bucket, key, token)
}

/** The verified context of a write; undefined = blind. Throws BAD_CONTEXT. */
export function contextOf(
  edge: Edge,
  bucket: Uint8Array,
  key: Uint8Array,
  token: string | undefined,
): Opened | undefined {
  if (token === undefined) return undefined
  const opened = openToken(edge, 'context', bucket, key, token)
  if (opened === undefined || checkContext(opened.payload) === CODES.BAD_CONTEXT)
    throw new RotundaError('BAD_CONTEXT')
  return opened
}

/** Either says what is to be replaced, and they may say different things. */
export const BOTH =
  'A put takes replace or a context, not both: replace is for what a quorum shows now, a context for what its client has seen. Nothing was written.'
