import type { BatchOperation } from '../../ports/engine.js'
import { openRecord, sealRecord } from './small-record.js'

/**
 * Sealed records other than rows: the node's own (its identity, the membership it knows …), what it keeps as a fallback, and
 * hints. The payload begins with the number of the commit that wrote it, so that one of a batch that has not ended is known, as rows are.
 */
const COMMIT_BYTES = 8

export function recordOperation(
  key: Uint8Array,
  value: Uint8Array | undefined,
  commit: number,
): BatchOperation {
  if (value === undefined) return { type: 'del', key }
  const payload = Buffer.allocUnsafe(COMMIT_BYTES + value.length)
  payload.writeBigUInt64LE(BigInt(commit))
  payload.set(value, COMMIT_BYTES)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

/** What `recordOperation` put in, and the commit that did. */
export function openPayload(
  key: Uint8Array,
  record: Uint8Array,
): { readonly commit: number; readonly value: Uint8Array } | 'damaged' {
  const payload = openRecord(key, record)
  if (payload === 'damaged' || payload.length < COMMIT_BYTES) return 'damaged'
  return { commit: Number(payload.readBigUInt64LE()), value: payload.subarray(COMMIT_BYTES) }
}
