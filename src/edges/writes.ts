import { RotundaError } from '../errors.js'
import { CODES, checkContext } from '../kernel/index.js'
import type { WriteRequest } from '../node/requests.js'
import type { Edge } from './edge.js'
import { expiryOf } from './expiry.js'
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

const NO_BYTES = new Uint8Array(0)

/** What a client has said about a write, parsed and checked. */
interface WriteArguments extends Pick<WriteRequest, 'bucket' | 'key' | 'w' | 'deadlineMs' | 'replaces'> {
  readonly value?: Uint8Array | undefined
  readonly attributes?: Uint8Array | undefined
  readonly context?: Opened | undefined
  readonly operation?: Uint8Array | undefined
  readonly ttlMs?: number | 'none' | undefined
  readonly expiresAtMs?: number | undefined
  readonly returnObject?: boolean
}

/** Builds every write that the server gives the database. The outcome of a touch has an object only if the key was live. Throws BAD_PARAM. */
export function writeRequest(
  { clock }: Edge,
  kind: 'put' | 'delete' | 'touch',
  given: WriteArguments,
): WriteRequest {
  const wallMs = clock.wallMs()
  // No spread: V8 would build the object's shape anew for every write.
  return {
    bucket: given.bucket,
    key: given.key,
    tombstone: kind === 'delete',
    context: given.context?.payload,
    replaces: given.replaces ?? false,
    value: given.value ?? NO_BYTES,
    attributes: given.attributes ?? NO_BYTES,
    wallMs,
    expiryMs: expiryOf(wallMs, given.ttlMs, given.expiresAtMs),
    touches: kind === 'touch',
    operation: given.operation,
    w: given.w,
    sloppy: undefined,
    deadlineMs: given.deadlineMs,
    preferred: given.context?.hint ?? '',
    returnObject: given.returnObject ?? kind === 'touch',
  }
}
