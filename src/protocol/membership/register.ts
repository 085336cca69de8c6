/**
 * The cluster register: small named values that all members gossip and save. It is the place for new state of the whole
 * cluster. A value is opaque here, so a build stores, merges and forwards entries that it does not know, and a new entry
 * needs neither a message nor a wire version.
 *
 * Of two entries with one name, the higher stamp wins, and on a tie the greater value. A stamp is the writer's time, or
 * one more than the stamp that it replaces. So a write wins over all that its writer had seen, whatever the clocks say.
 * The merge is a join:
 *
 *     merge(a, b) = merge(b, a)      merge(a, merge(b, c)) = merge(merge(a, b), c)      merge(a, a) = a
 *
 * Names are fixed by builds, one for each feature, and are never removed. Beyond the limit, the oldest entries go.
 */
import { limits } from '../../common/limits.js'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.js'
import { record, repeated, shortBytes, text, u53 } from '../../wire/layout.js'

export interface Entry {
  readonly name: string
  readonly stamp: number
  readonly value: Uint8Array
}

/** Sorted by name. */
export type Register = readonly Entry[]

/** Returns `known` itself if `heard` adds nothing. */
export function mergeRegisters(known: Register, heard: Register): Register {
  const byName = new Map(known.map((entry) => [entry.name, entry]))
  for (const entry of heard) {
    const old = byName.get(entry.name)
    if (old === undefined || (entry.stamp - old.stamp || Buffer.compare(entry.value, old.value)) > 0)
      byName.set(entry.name, entry)
  }
  const merged = [...byName.values()]
    .sort((one, other) => other.stamp - one.stamp || compareNames(one, other))
    .slice(0, limits.registerEntries)
    .sort(compareNames)
  return merged.every((entry, at) => entry === known[at]) ? known : merged
}

/** Throws RangeError for a name or value that other members would refuse. */
export function withEntry(known: Register, name: string, value: Uint8Array, wallMs: number): Register {
  if (Buffer.byteLength(name) > limits.registerNameBytes || value.length > limits.registerValueBytes)
    throw new RangeError(`the entry ${name} is too large for the register`)
  const replaced = known.find((entry) => entry.name === name)?.stamp ?? 0
  const stamp = Math.min(Number.MAX_SAFE_INTEGER, Math.max(Math.floor(wallMs), replaced + 1))
  return mergeRegisters(known, [{ name, stamp, value }])
}

function compareNames(one: Entry, other: Entry): number {
  return one.name < other.name ? -1 : 1
}

const VERSION = 1
const ENTRIES = repeated(
  record<Entry>({
    name: text(limits.registerNameBytes),
    stamp: u53,
    value: shortBytes(limits.registerValueBytes),
  }),
)

export function encodeRegister(register: Register): Uint8Array {
  const writer = new ByteWriter(128)
  writer.u8(VERSION)
  ENTRIES.write(writer, register)
  return writer.take()
}

/** Throws WireError for any invalid input. Values are copies, so that they keep no frame alive. */
export function decodeRegister(bytes: Uint8Array): Register {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of the register is unknown')
  const entries = ENTRIES.read(reader)
  if (entries.length > limits.registerEntries) throw new WireError('the register has too many entries')
  if (entries.some(({ name }, at) => at > 0 && name <= entries[at - 1]!.name))
    throw new WireError('the entries of the register are not sorted by name')
  return entries.map((entry) => ({ ...entry, value: new Uint8Array(entry.value) }))
}
