/**
 * The format on disk: engine keys, checksummed records, the commit mark, the watermark, and the contents of a batch.
 *
 * Everything is in one database, so one batch with one sync covers it. The first byte of a key tells its kind:
 *
 *   d [row key]                       a row (the row key is hash bits, bucket length, bucket, key)
 *   i [bucket length][bucket][key]    the key index, for listings in key order
 *   e [build id][term][key]           an entry of an index on a field
 *   f [row key]                       a fallback record: data kept for owners that were down
 *   g [row key]                       the tombstone index: a candidate for GC that is not tracked in memory
 *   h [16 bytes of node id][row key]  a hint: replay that record to this node
 *   s [name]                          the node's own records
 *   t [first segment, u32]            a page of the hash trees, valid only after a clean stop
 *   x [end, u48][row key]             the expiry index: the row's earliest version has expired by then
 */

import { asBuffer } from '../../../common/encoding/bytes.js'
import { crc32c, sealRow } from '../../../kernel/index.js'
import type { BatchOperation } from '../../../ports/engine.js'
import type { EntryChanges, Lost, RecordSpace, RowRead, WriteOperation } from './types.js'

const DATA = 0x64
const INDEX = 0x69
const SYSTEM = 0x73

/** Key spaces of sealed records other than the node's own. */
const RECORD_SPACES = {
  fallback: 0x66,
  hint: 0x68,
  tree: 0x74,
  expiry: 0x78,
  tombstone: 0x67,
  entry: 0x65,
} as const

/** A row key begins with a hash of this length. The key index leaves it out. */
const HASH_BYTES = 2

export function rowKeyToEngine(rowKey: Uint8Array): Buffer {
  return tagged(DATA, rowKey)
}

export function engineToRowKey(key: Uint8Array): Uint8Array {
  return key.subarray(1)
}

export function indexKeyOf(rowKey: Uint8Array): Buffer {
  return tagged(INDEX, rowKey.subarray(HASH_BYTES))
}

export function systemKey(name: string): Buffer {
  return tagged(SYSTEM, Buffer.from(name, 'ascii'))
}

export function recordKey(space: RecordSpace, key: Uint8Array): Buffer {
  return tagged(RECORD_SPACES[space], key)
}

const EXPIRY_BYTES = 6

/** Rounds an expiry time up to a second, so that a busy key moves in the expiry index at most once a second. */
export function indexedExpiryMs(expiryMs: number): number {
  return Math.min(Math.ceil(expiryMs / 1_000) * 1_000, 2 ** 48 - 1)
}

/** A row's key in the space `expiry`. */
export function expiryKey(expiryMs: number, rowKey: Uint8Array): Buffer {
  const key = Buffer.allocUnsafe(EXPIRY_BYTES + rowKey.length)
  key.writeUIntBE(indexedExpiryMs(expiryMs), 0, EXPIRY_BYTES)
  key.set(rowKey, EXPIRY_BYTES)
  return key
}

export function splitExpiryKey(key: Uint8Array): { expiryMs: number; rowKey: Uint8Array } {
  let expiryMs = 0
  for (let at = 0; at < EXPIRY_BYTES; at++) expiryMs = expiryMs * 256 + (key[at] ?? 0)
  return { expiryMs, rowKey: key.subarray(EXPIRY_BYTES) }
}

export function isTreePage(key: Uint8Array): boolean {
  return key[0] === RECORD_SPACES.tree
}

export function endOfRecords(space: RecordSpace): Buffer {
  return Buffer.of(RECORD_SPACES[space] + 1)
}

export function endOfRows(): Buffer {
  return Buffer.of(DATA + 1)
}

/** The index of one bucket, narrowed to a prefix. */
export function indexPrefix(bucket: Uint8Array, prefix: Uint8Array): Buffer {
  return Buffer.concat([Buffer.of(INDEX, bucket.length), bucket, prefix])
}

/** The index of the buckets whose names have this length, narrowed to a prefix of the name. */
export function indexOfLength(length: number, prefix: Uint8Array): Buffer {
  return Buffer.concat([Buffer.of(INDEX, length), prefix])
}

/** True for the keys that listings scan. */
export function isIndexKey(key: Uint8Array): boolean {
  return key[0] === INDEX || key[0] === RECORD_SPACES.entry
}

/** The engine key of an entry, or what all of a build begin with. */
export function entryKey(entry: string): Buffer {
  return Buffer.from(`e${entry}`, 'latin1')
}

export function endOfIndex(): Buffer {
  return Buffer.of(INDEX + 1)
}

export function bucketInIndex(indexKey: Uint8Array): Uint8Array {
  return indexKey.subarray(2, 2 + indexKey[1]!)
}

export function keyInIndex(bucket: Uint8Array, indexKey: Uint8Array): Uint8Array {
  return indexKey.subarray(2 + bucket.length)
}

/** The first key after all keys with this prefix. Undefined if all its bytes are 0xff. */
export function afterPrefix(prefix: Uint8Array): Buffer | undefined {
  let end = prefix.length
  while (prefix[end - 1] === 0xff) end--
  if (end === 0) return undefined
  const key = Buffer.from(prefix.subarray(0, end))
  key[end - 1]!++
  return key
}

/** The key right after this one. */
export function successor(key: Uint8Array): Buffer {
  const next = Buffer.alloc(key.length + 1)
  next.set(key)
  return next
}

function tagged(tag: number, rest: Uint8Array): Buffer {
  const key = Buffer.allocUnsafe(1 + rest.length)
  key[0] = tag
  key.set(rest, 1)
  return key
}

const VERSION = 1
const HEAD_BYTES = 5

/**
 * Wraps anything that is not a row: system records, index rows and the slots of the side file.
 *
 *   u8 version = 1 | crc32c of name and payload, u32 LE | payload
 *
 * In the database the name is the whole key. The checksum covers it, so a misplaced record reads as damaged.
 */
export function sealRecord(name: Uint8Array, payload: Uint8Array): Buffer {
  return sealNamed(crc32c(name), payload)
}

/** Like `sealRecord`, with the CRC-32C of a constant name computed in advance. */
function sealNamed(nameSum: number, payload: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(HEAD_BYTES + payload.length)
  record[0] = VERSION
  record.writeUInt32LE(crc32c(payload, nameSum), 1)
  record.set(payload, HEAD_BYTES)
  return record
}

/** The payload, or `damaged` for anything that `sealRecord` did not make for this name. */
export function openRecord(name: Uint8Array, record: Uint8Array): Buffer | 'damaged' {
  if (record.length < HEAD_BYTES || record[0] !== VERSION) return 'damaged'
  const bytes = asBuffer(record)
  // Index rows have no payload, and a page checks dozens.
  const payload = bytes.length === HEAD_BYTES ? NOTHING : bytes.subarray(HEAD_BYTES)
  const sum = payload.length === 0 ? crc32c(name) : crc32c(payload, crc32c(name))
  return bytes.readUInt32LE(1) === sum >>> 0 ? payload : 'damaged'
}

/**
 * System records, fallback records and hints begin with their commit number. As with rows, this lets reads recognise
 * uncommitted ones.
 */
const COMMIT_BYTES = 8

function recordOperation(
  key: Uint8Array,
  value: Uint8Array | undefined,
  commit: number,
  replacedBytes = 0,
): BatchOperation {
  if (value === undefined) return { type: 'del', key, replacedBytes }
  const payload = Buffer.allocUnsafe(COMMIT_BYTES + value.length)
  payload.writeBigUInt64LE(BigInt(commit))
  payload.set(value, COMMIT_BYTES)
  return { type: 'put', key, value: sealRecord(key, payload), replacedBytes }
}

/** Decodes a record written by `recordOperation`. */
export function openPayload(
  key: Uint8Array,
  record: Uint8Array,
): { readonly commit: number; readonly value: Uint8Array } | 'damaged' {
  const payload = openRecord(key, record)
  if (payload === 'damaged' || payload.length < COMMIT_BYTES) return 'damaged'
  return { commit: Number(payload.readBigUInt64LE()), value: payload.subarray(COMMIT_BYTES) }
}

/**
 * A directory records its position in two places that fail independently.
 *
 * The *commit mark* is a system record in every batch. It holds the last commit and the boot that made it.
 *
 * The *watermark* is in the side file. It follows the database and never leads it, so a database that is behind its
 * watermark has lost its tail. The file's two slots are written alternately, and the higher sequence number wins.
 */
export interface Position {
  readonly commit: number
  readonly boot: number
  /** 16 hex digits. */
  readonly incarnation: string
}

export interface CommitMark extends Position {
  /** Rows have been written here. */
  readonly hasRows: boolean
}

export interface Watermark extends Position {
  /** Counts the writes of the side file. Even ones are in slot 0. */
  readonly sequence: number
  /** Set by the last write of a clean stop. */
  readonly clean: boolean
  /** Set by the first write in a new directory, before anything is acknowledged. */
  readonly creating: boolean
  /** This node has had peers. */
  readonly shared: boolean
  /** This boot acknowledges rows from memory, so an unclean stop loses some. */
  readonly buffered: boolean
  /** A data loss, kept here until the node has recorded it. */
  readonly lost: Lost
  /** Written by a release before 0.11.0, which required tokens only if it was told to. */
  readonly isOpenByDefault?: true
}

const POSITION_BYTES = 24
const MARK_BYTES = POSITION_BYTES + 1
const WATERMARK_BYTES = POSITION_BYTES + 9
const HAS_ROWS = 1
const CLEAN = 1
const CREATING = 2
const LOST_TAIL = 4
const LOST_EVERYTHING = 8
const SHARED = 16
const BUFFERED = 32
/** Always beside `LOST_TAIL`. */
const LOST_TABLE = 64
/** Earlier releases ignore it, and their next write clears it. */
const CLOSED_BY_DEFAULT = 128
const LOSS_FLAGS = { nothing: 0, tail: LOST_TAIL, table: LOST_TAIL | LOST_TABLE, everything: LOST_EVERYTHING }
const SLOT_NAME = Buffer.from('rotunda side file')

/** `nameSum`: the CRC-32C of its name. */
export function encodeMark(nameSum: number, mark: CommitMark): Buffer {
  const payload = writePosition(Buffer.allocUnsafe(MARK_BYTES), mark)
  payload[POSITION_BYTES] = mark.hasRows ? HAS_ROWS : 0
  return sealNamed(nameSum, payload)
}

export function decodeMark(name: Uint8Array, record: Uint8Array): CommitMark | 'damaged' {
  const payload = openRecord(name, record)
  if (payload === 'damaged' || payload.length !== MARK_BYTES) return 'damaged'
  return { ...readPosition(payload), hasRows: (payload[POSITION_BYTES]! & HAS_ROWS) !== 0 }
}

export function encodeWatermark(watermark: Watermark): Buffer {
  const payload = writePosition(Buffer.allocUnsafe(WATERMARK_BYTES), watermark)
  payload.writeBigUInt64LE(BigInt(watermark.sequence), POSITION_BYTES)
  payload[WATERMARK_BYTES - 1] = flagsOf(watermark) | (watermark.isOpenByDefault ? 0 : CLOSED_BY_DEFAULT)
  return sealRecord(SLOT_NAME, payload)
}

export function decodeWatermark(record: Uint8Array): Watermark | 'damaged' {
  const payload = openRecord(SLOT_NAME, record)
  if (payload === 'damaged' || payload.length !== WATERMARK_BYTES) return 'damaged'
  const flags = payload[WATERMARK_BYTES - 1]!
  return {
    ...readPosition(payload),
    sequence: Number(payload.readBigUInt64LE(POSITION_BYTES)),
    clean: (flags & CLEAN) !== 0,
    creating: (flags & CREATING) !== 0,
    shared: (flags & SHARED) !== 0,
    buffered: (flags & BUFFERED) !== 0,
    lost: lostFrom(flags),
    ...((flags & CLOSED_BY_DEFAULT) === 0 && { isOpenByDefault: true }),
  }
}

function flagsOf({ clean, creating, shared, buffered, lost }: Watermark): number {
  const loss = LOSS_FLAGS[lost]
  return (
    (clean ? CLEAN : 0) | (creating ? CREATING : 0) | (shared ? SHARED : 0) | (buffered ? BUFFERED : 0) | loss
  )
}

function lostFrom(flags: number): Lost {
  if ((flags & LOST_EVERYTHING) !== 0) return 'everything'
  if ((flags & LOST_TABLE) !== 0) return 'table'
  return (flags & LOST_TAIL) !== 0 ? 'tail' : 'nothing'
}

function writePosition(payload: Buffer, position: Position): Buffer {
  writeU53(payload, position.commit, 0)
  writeU53(payload, position.boot, 8)
  payload.write(position.incarnation, 16, 'hex')
  return payload
}

/** Writes a u64 LE. It avoids BigInt because it runs for every batch. */
function writeU53(payload: Buffer, value: number, at: number): void {
  const high = Math.floor(value / 0x1_0000_0000)
  payload.writeUInt32LE(value - high * 0x1_0000_0000, at)
  payload.writeUInt32LE(high, at + 4)
}

function readPosition(payload: Buffer): Position {
  return {
    commit: Number(payload.readBigUInt64LE(0)),
    boot: Number(payload.readBigUInt64LE(8)),
    incarnation: payload.toString('hex', 16, POSITION_BYTES),
  }
}

/** The key of the commit mark. */
export const MARK_KEY = systemKey('commit')
const MARK_NAME_SUM = crc32c(MARK_KEY)

const NOTHING = Buffer.alloc(0)

/** Turns writes into engine operations: rows sealed with the commit number, index entries and records. */
export function appendOperations(
  batch: BatchOperation[],
  operations: readonly WriteOperation[],
  commit: number,
): void {
  for (const operation of operations) {
    switch (operation.type) {
      case 'row':
        appendRow(batch, operation, commit)
        break
      case 'drop':
        batch.push({
          type: 'del',
          key: rowKeyToEngine(operation.rowKey),
          replacedBytes: sizeOf(operation.before),
        })
        batch.push({ type: 'del', key: indexKeyOf(operation.rowKey) })
        appendExpiry(batch, operation, commit)
        appendEntries(batch, operation.entries)
        break
      case 'entries':
        appendEntries(batch, operation.entries)
        break
      case 'record':
        batch.push(
          recordOperation(
            recordKey(operation.space, operation.key),
            operation.value,
            commit,
            operation.replacedBytes,
          ),
        )
        break
      case 'index':
        batch.push(indexOperation(operation.rowKey))
        break
      case 'system':
        batch.push(recordOperation(systemKey(operation.name), operation.value, commit))
        break
      default:
        operation satisfies never
    }
  }
}

/** `previous` is the mark that it replaces. To overwrite an older one would hide that the database has gone back. */
export function markOperation(mark: CommitMark, previous?: { commit: number } | 'damaged'): BatchOperation {
  const mayReplace = (stored: Uint8Array | undefined) => {
    const found = stored && decodeMark(MARK_KEY, stored)
    return typeof previous !== 'object' || (typeof found === 'object' && found.commit >= previous.commit)
  }
  return { type: 'put', key: MARK_KEY, value: encodeMark(MARK_NAME_SUM, mark), mayReplace }
}

/** True if the operation stores user data. Such writes need free space, and make the node non-empty. */
export function holdsData(operation: WriteOperation): boolean {
  if (operation.type === 'record') return operation.space === 'fallback' && operation.value !== undefined
  return operation.type === 'row' || (operation.type === 'entries' && operation.entries.added.length > 0)
}

/** The approximate size of an operation in a batch. */
function operationBytes(operation: WriteOperation): number {
  switch (operation.type) {
    case 'row':
      return operation.rowKey.length + operation.row.length + changeBytes(operation.entries)
    case 'drop':
      return 2 * operation.rowKey.length + changeBytes(operation.entries)
    case 'entries':
      return changeBytes(operation.entries)
    case 'record':
      return operation.key.length + (operation.value?.length ?? 0)
    case 'index':
      return operation.rowKey.length
    case 'system':
      return operation.name.length + (operation.value?.length ?? 0)
    default:
      return operation satisfies never
  }
}

export function bytesOf(operations: readonly WriteOperation[]): number {
  let bytes = 0
  for (const operation of operations) bytes += operationBytes(operation)
  return bytes
}

function sizeOf(row: RowRead): number {
  return row === undefined || row === 'unreadable' ? 0 : row.length
}

function appendRow(
  batch: BatchOperation[],
  operation: WriteOperation & { type: 'row' },
  commit: number,
): void {
  const { rowKey, row, isNew } = operation
  sealRow(rowKey, row, commit)
  batch.push({
    type: 'put',
    key: rowKeyToEngine(rowKey),
    value: row,
    replacedBytes: sizeOf(operation.before),
  })
  if (isNew) batch.push(indexOperation(rowKey))
  appendExpiry(batch, operation, commit)
  appendEntries(batch, operation.entries)
}

function appendEntries(batch: BatchOperation[], entries: EntryChanges | undefined): void {
  if (entries === undefined) return
  for (const entry of entries.removed) batch.push({ type: 'del', key: entryKey(entry), isQueried: true })
  for (const key of entries.added.map(entryKey))
    batch.push({ type: 'put', key, value: sealRecord(key, NOTHING) })
}

/** The size of these entries before compression. */
export function entryBytes(entries: readonly string[]): number {
  return entries.reduce((sum, { length }) => sum + 1 + length + HEAD_BYTES, 0)
}

function changeBytes(entries: EntryChanges | undefined): number {
  return entries === undefined ? 0 : entryBytes(entries.added) + entryBytes(entries.removed)
}

/**
 * Moves a row's entry in the expiry index. An unchanged entry is written too, because after a failed batch only a
 * key's newest write is retried.
 */
function appendExpiry(
  batch: BatchOperation[],
  {
    rowKey,
    expiryMs = 0,
    expiryBeforeMs = 0,
  }: { rowKey: Uint8Array; expiryMs?: number; expiryBeforeMs?: number },
  commit: number,
): void {
  if (expiryBeforeMs > 0 && indexedExpiryMs(expiryBeforeMs) !== indexedExpiryMs(expiryMs))
    batch.push({ type: 'del', key: recordKey('expiry', expiryKey(expiryBeforeMs, rowKey)), moreFollow: true })
  if (expiryMs > 0)
    batch.push(recordOperation(recordKey('expiry', expiryKey(expiryMs, rowKey)), NOTHING, commit))
}

function indexOperation(rowKey: Uint8Array): BatchOperation {
  const key = indexKeyOf(rowKey)
  return { type: 'put', key, value: sealRecord(key, NOTHING) }
}
