/** The answers of rotunda.v1 that several operations share: errors, and the versions of a key. */
import { type Failure, RotundaError, toldOf } from '../../common/errors.js'
import { operationNamed } from '../../common/operations.js'
import { decodeObject, onlyValue, type Sibling } from '../../kernel/index.js'
import { isDocument } from '../../protocol/documents/origins.js'
import { showDocuments } from '../../protocol/documents/versions.js'
import { attributeFields } from '../attribute-fields.js'
import { digestText } from '../http/representation.js'
import { logBug, type ServerState } from '../state.js'
import { isoTime } from '../time-text.js'
import { expiresAt, versionsOf } from '../values.js'

/** Undefined fields are left out when it is encoded. */
export type Answer = { readonly status: string } & Readonly<Record<string, unknown>>

/** An error answer. A failed write says whether it may have happened. */
export function errorAnswer(op: unknown, failure: Omit<Failure, 'status'>): Answer {
  const { code, reason, numbers } = failure
  const told = toldOf(failure, Boolean(operationNamed(op)?.writes))
  return { status: 'error', code, ...told, ...(reason && { reason }), ...numbers }
}

/** The answer for an exception. One that is no RotundaError is a bug, and is logged. */
export function thrown(
  server: ServerState,
  op: unknown,
  error: unknown,
  known?: Pick<Failure, 'written'>,
): Answer {
  if (error instanceof RotundaError) return errorAnswer(op, { ...error, message: error.message, ...known })
  const requestId = logBug(server, String(op), error)
  return { ...errorAnswer(op, { code: 'INTERNAL' }), requestId }
}

/** Live versions with the context that covers them. */
export function versionsAnswer(
  server: ServerState,
  bucket: Uint8Array,
  key: Uint8Array,
  object: Uint8Array | undefined,
  fastest: string,
  showsValues: boolean,
): Answer {
  if (object === undefined || object.length === 0) return { status: 'missing' }
  const { live, tombstones, context: seen } = versionsOf(object)
  const context = server.tokens.seal('context', bucket, key, fastest, seen)
  if (live.length === 0) return { status: 'missing', context }
  const status = live.length === 1 ? 'value' : 'siblings'
  const etag = digestText(object)
  if (!showsValues) return { status, context, etag }
  const versions = live.map(versionOf)
  const dots = live.length === 1 ? live[0]!.seen : undefined
  return { status, context, etag, versions, tombstones: tombstones.length, seen: dots }
}

/** The entry of a key with one version, without context and times, which cost more than the value. */
export function briefEntry(object: Uint8Array): { value: Uint8Array; contentType: unknown } | undefined {
  const stored = onlyValue(object)
  const only = stored && isDocument(stored) ? showDocuments(decodeObject(object).siblings)[0] : stored
  return only && { value: only.value, contentType: attributeFields(only).contentType }
}

function versionOf(sibling: Sibling): Record<string, unknown> {
  const { contentType, contentEncoding, meta } = attributeFields(sibling)
  return {
    value: sibling.value,
    contentType,
    contentEncoding,
    meta,
    writtenAt: isoTime(sibling.wallMs),
    expiresAt: expiresAt(sibling.expiryMs),
    document: 'seen' in sibling || undefined,
  }
}

/** The bytes of an answer's values, plus `overhead` for each. */
export function valueBytesOf(
  { versions, value, entries, values }: Readonly<Record<string, unknown>>,
  overhead = 0,
): number {
  let bytes = (value as Uint8Array | undefined)?.length ?? 0
  if (Array.isArray(versions))
    for (const { value } of versions) bytes += (value as Uint8Array).length + overhead
  const list = entries ?? values
  if (Array.isArray(list)) for (const entry of list) bytes += valueBytesOf(entry, overhead) + overhead
  return bytes
}
