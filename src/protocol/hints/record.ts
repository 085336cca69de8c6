/**
 * The disk format of hints (docs/internals/storage-format.md):
 *
 *   a fallback's record, one for each key    u8 version, u64 number, u8 targets, 16 bytes each, row (may be empty)
 *   a hint, one for each key and target      u8 version, u8 flags (1: the record holds a row), u32 bytes
 *   the totals of all hints                  u8 version, u64 hints, u64 bytes
 *
 * The row is an ordinary one with its envelope, but is sealed by the record around it. It is empty if the node is an
 * owner, which replays its own row. `number` rises with every change and is never reused, so that the acknowledgement
 * of an older state cannot remove the hint for a newer one.
 */
import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { record, u53 } from '../../formats/layout.js'
import { readVersioned, writeVersioned } from '../../formats/records.js'

const VERSION = 1
const HOLDS_ROW = 1
const ID_BYTES = 16

export interface FallbackRecord {
  readonly number: number
  /** The distinct node ids (32 hex digits) of the owners that still need the row. */
  readonly targets: readonly string[]
  readonly row: Uint8Array
}

export interface HintEntry {
  readonly holdsRow: boolean
  /** The size of its fallback record. */
  readonly bytes: number
}

/** The encoded size of the record. */
export function fallbackBytes({ targets, row }: FallbackRecord): number {
  return 10 + targets.length * ID_BYTES + row.length
}

export function encodeFallback({ number, targets, row }: FallbackRecord): Uint8Array {
  const writer = new ByteWriter(fallbackBytes({ number, targets, row }))
  writer.u8(VERSION)
  writer.u53(number)
  writer.u8(targets.length)
  for (const target of targets) writer.raw(idBytes(target))
  writer.raw(row)
  return writer.take()
}

/** Throws WireError for malformed bytes. The row is not copied. */
export function decodeFallback(bytes: Uint8Array): FallbackRecord {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError("the version of a fallback's record is unknown")
  const number = reader.u53()
  const targets: string[] = []
  for (let left = reader.u8(); left > 0; left--) targets.push(reader.raw(ID_BYTES).toString('hex'))
  return { number, targets, row: reader.raw(reader.left) }
}

export function encodeHint({ holdsRow, bytes }: HintEntry): Uint8Array {
  const writer = new ByteWriter(6)
  writer.u8(VERSION)
  writer.u8(holdsRow ? HOLDS_ROW : 0)
  writer.u32(bytes)
  return writer.take()
}

/** Throws WireError for malformed bytes. */
export function decodeHint(bytes: Uint8Array): HintEntry {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of a hint is unknown')
  const hint = { holdsRow: (reader.u8() & HOLDS_ROW) !== 0, bytes: reader.u32() }
  reader.end()
  return hint
}

export type HintTotals = { hints: number; bytes: number }
const TOTALS = record<HintTotals>({ hints: u53, bytes: u53 })

export const encodeTotals = (totals: HintTotals) => writeVersioned(VERSION, TOTALS, totals)
/** Undefined for the version alone, which stands for unknown totals. */
export const decodeTotals = (bytes: Uint8Array) => readVersioned(bytes, VERSION, TOTALS.read)

/** `[16 bytes of node id][row key]`: the key under which a hint is kept. */
export function hintKey(target: string, rowKey: Uint8Array): Uint8Array {
  const key = Buffer.allocUnsafe(ID_BYTES + rowKey.length)
  key.set(idBytes(target))
  key.set(rowKey, ID_BYTES)
  return key
}

export function splitHintKey(key: Uint8Array): { readonly target: string; readonly rowKey: Uint8Array } {
  if (key.length <= ID_BYTES) throw new WireError("a hint's key is too short")
  const target = Buffer.from(key.buffer, key.byteOffset, ID_BYTES).toString('hex')
  return { target, rowKey: key.subarray(ID_BYTES) }
}

/** The key prefix of a target's hints. */
export function hintsOf(target: string): Uint8Array {
  return idBytes(target)
}

/** True if the id has the form that a hint can store. */
export function isNodeId(id: string): boolean {
  return /^[0-9a-f]{32}$/.test(id)
}

function idBytes(id: string): Uint8Array {
  if (!isNodeId(id)) throw new WireError('a node id has 32 hex digits')
  return Buffer.from(id, 'hex')
}
