/** A11: no row on a disk is larger than the record `row-bounds` says, if the next start would trust that record. */
import { limits } from '../../../../src/common/limits.js'
import type { Counters } from '../counters.js'
import type { Change } from '../disk.js'
import type { SimHost } from '../host.js'
import type { Violations } from './violation.js'

export const ROW_BOUNDS_KEY = 'srow-bounds'
/** The version and checksum of a record, and its commit. */
const HEAD_BYTES = 5
const PAYLOAD_AT = HEAD_BYTES + 8

/** Call with each batch that has become visible. It reads the record as docs/internals/storage-format.md describes it. */
export function checkRowBounds(
  host: SimHost,
  changes: readonly Change[],
  violations: Violations,
  counters: Counters,
): void {
  const { disk, name } = host
  const [stored, mark] = [disk.get(ROW_BOUNDS_KEY), changes.find(({ key }) => key === 'scommit')?.value]
  if (stored === undefined || mark === undefined || disk.damaged.has(ROW_BOUNDS_KEY)) return
  const record = Buffer.from(stored).subarray(PAYLOAD_AT)
  if (record.readBigUInt64LE(1) !== Buffer.from(mark).readBigUInt64LE(HEAD_BYTES + 8)) return
  const places = record.readUInt32LE(9)
  const units = new Map<number, number>()
  for (let at = 13; at < record.length; at += 6)
    units.set(record.readUInt16LE(at), record.readUInt32LE(at + 2))
  const changed = changes.map(({ key }) => key)
  const isNew = changed.includes(ROW_BOUNDS_KEY)
  if (isNew && places < 65_536) counters.count('row bounds learned again')
  for (const key of isNew ? disk.keys() : changed) {
    if (key[0] !== 'd' || key.charCodeAt(1) * 256 + key.charCodeAt(2) >= places || disk.damaged.has(key))
      continue
    const [bytes, bound] = [disk.get(key)?.length ?? 0, (units.get(slotOf(key)) ?? 1) * limits.rowBoundBytes]
    if (bytes > bound)
      violations.add('A11', `${name} has a row of ${bytes} bytes, and a bound of ${bound} for it`)
  }
}

function slotOf(key: string): number {
  let hash = 0
  for (let at = 3; at <= 3 + key.charCodeAt(3); at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return Math.imul(hash, 0x9e3779b1) >>> 22
}
