/**
 * A transaction's *record*: an atomic key that alone decides its fate (docs/internals/storage-format.md).
 *
 *     missing ──▶ pending ──▶ committed ──▶ done ──▶ expired
 *                    └──────▶ aborted ─────────────▶ expired
 *
 * Each step expects the version before it. Only the node that has created a pending record commits it. Anybody may abort
 * it, or finish a committed one. An open record never expires.
 */
import { ATOMIC_PREFIX } from '../../common/atomic-prefix.js'
import { limits } from '../../common/limits.js'
import type { AtomicContent } from '../../common/values/atomic-operation.js'
import type { TransactionKey, TransactionPart } from '../../common/values/transaction.js'
import { readNewContent, writeNewContent } from '../../formats/atomic-result.js'
import { asFlag, ByteReader, ByteWriter, readChoice, writeShortBytes } from '../../formats/bytes.js'
import { digestOf, splitRowKey } from '../../kernel/index.js'
import { atomicBucket } from '../atomic/key-space.js'
import { isChosen } from '../coordinator/chosen-names.js'

/** The atomic bucket of the records. No client may use a name with this prefix. */
export const RECORDS: Uint8Array = Buffer.concat([ATOMIC_PREFIX, Buffer.from('transactions')])
export const STORED_RECORDS = atomicBucket(RECORDS)

export interface CommittedPart extends TransactionKey {
  /** That of its hold, and the version of its write. */
  readonly stamp: number
  readonly write: AtomicContent | undefined
}

interface Head {
  /** From `contentDigest`. */
  readonly digest: Uint8Array
  /** In wall milliseconds. */
  readonly begunMs: number
}

export interface PendingRecord extends Head {
  readonly state: 'pending'
  readonly keys: readonly TransactionKey[]
}

/** `done`: all holds have ended. It keeps the writes for backups. */
export interface CommittedRecord extends Head {
  readonly state: 'committed' | 'done'
  /** The version of the pending record. */
  readonly attempt: number
  readonly parts: readonly CommittedPart[]
}

export interface AbortedRecord extends Head {
  readonly state: 'aborted'
  /** The places of the failed checks, in the order of the keys. Empty after any other cause. */
  readonly failed: readonly number[]
}

export type TransactionRecord = PendingRecord | CommittedRecord | AbortedRecord

/** The order is stored: append only. */
const STATES = ['pending', 'committed', 'done', 'aborted'] as const

export function isOpen({ state }: TransactionRecord): boolean {
  return state === 'pending' || state === 'committed'
}

export function isRecordBucket(stored: Uint8Array): boolean {
  return stored.length === STORED_RECORDS.length && Buffer.compare(stored, STORED_RECORDS) === 0
}

export function isRecordRowKey(rowKey: Uint8Array): boolean {
  return rowKey[2] === STORED_RECORDS.length && isRecordBucket(splitRowKey(rowKey).bucket)
}

/**
 * The key of a named transaction's record. Chosen names are apart for each `caller`. Those of our client are random, and
 * stay the same if it changes its token between two attempts.
 */
export function transactionId(name: Uint8Array, caller: string): Uint8Array {
  const writer = new ByteWriter(128)
  writer.bytes(name)
  if (isChosen(name)) writer.bytes(Buffer.from(caller))
  return digestOf(writer.take())
}

/** Tells a repeat from another transaction of the same name. */
export function contentDigest(parts: readonly TransactionPart[]): Uint8Array {
  const writer = new ByteWriter(256)
  for (const part of parts) {
    const { expects, write } = part
    writeKey(writer, part)
    writer.f64(expects)
    writer.u8(Number(write !== undefined))
    if (write === undefined) continue
    writer.f64(write.ttlMs)
    writeNewContent(writer, { ...write, expiryMs: write.expiryMs ?? 0 })
  }
  return digestOf(writer.take())
}

export function encodeRecord(record: TransactionRecord): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(STATES.indexOf(record.state))
  writer.raw(record.digest)
  writer.u53(record.begunMs)
  if (record.state === 'pending') for (const key of record.keys) writeKey(writer, key)
  else if (record.state === 'aborted') for (const place of record.failed) writer.u8(place)
  else {
    writer.u53(record.attempt)
    for (const part of record.parts) {
      writeKey(writer, part)
      writer.u53(part.stamp)
      writer.u8(Number(part.write !== undefined))
      if (part.write !== undefined) writeNewContent(writer, part.write)
    }
  }
  return writer.take()
}

/** Throws WireError. */
export function decodeRecord(bytes: Uint8Array): TransactionRecord {
  const body = new ByteReader(bytes)
  const state = readChoice(body, STATES)
  const head = { digest: body.raw(limits.transactionIdBytes), begunMs: body.u53() }
  const rest = <Item>(read: () => Item): Item[] => {
    const items: Item[] = []
    while (body.left > 0) items.push(read())
    return items
  }
  if (state === 'pending') return { state, ...head, keys: rest(() => readKey(body)) }
  if (state === 'aborted') return { state, ...head, failed: rest(() => body.u8()) }
  return { state, ...head, attempt: body.u53(), parts: rest(() => readPart(body)) }
}

function writeKey(writer: ByteWriter, { bucket, key }: TransactionKey): void {
  writeShortBytes(writer, bucket)
  writeShortBytes(writer, key)
}

function readKey(body: ByteReader): TransactionKey {
  return { bucket: body.raw(body.u16()), key: body.raw(body.u16()) }
}

function readPart(body: ByteReader): CommittedPart {
  return { ...readKey(body), stamp: body.u53(), write: asFlag(body.u8()) ? readNewContent(body) : undefined }
}
