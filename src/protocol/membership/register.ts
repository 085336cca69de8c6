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
import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { type Field, record, repeated, shortBytes, text, u53 } from '../../formats/layout.js'

export interface Entry {
  readonly name: string
  readonly stamp: number
  readonly value: Uint8Array
}

/** Sorted by name. */
export type Register = readonly Entry[]

interface RegisterBounds {
  readonly entries: number
  readonly nameBytes: number
  readonly valueBytes: number
  /** Such entries are the last to go beyond the limit. */
  readonly isKept?: (entry: Entry) => boolean
}

const VERSION = 1

/** A register with these bounds. Members refuse one that exceeds them. */
export class RegisterFormat {
  readonly #bounds: RegisterBounds
  readonly #entries: Field<Register>

  constructor(bounds: RegisterBounds) {
    this.#bounds = bounds
    this.#entries = repeated(
      record<Entry>({ name: text(bounds.nameBytes), stamp: u53, value: shortBytes(bounds.valueBytes) }),
    )
  }

  /** Returns `known` itself if `heard` adds nothing. */
  readonly merge = (known: Register, heard: Register): Register => {
    const { entries, isKept = () => false } = this.#bounds
    const byName = new Map(known.map((entry) => [entry.name, entry]))
    for (const entry of heard) {
      const old = byName.get(entry.name)
      if (old === undefined || (entry.stamp - old.stamp || Buffer.compare(entry.value, old.value)) > 0)
        byName.set(entry.name, entry)
    }
    const merged = [...byName.values()]
      .sort(
        (one, other) => +isKept(other) - +isKept(one) || other.stamp - one.stamp || compareNames(one, other),
      )
      .slice(0, entries)
      .sort(compareNames)
    return merged.every((entry, at) => entry === known[at]) ? known : merged
  }

  /** Throws RangeError for a name or value that other members would refuse. */
  readonly withEntry = (known: Register, name: string, value: Uint8Array, wallMs: number): Register => {
    if (Buffer.byteLength(name) > this.#bounds.nameBytes || value.length > this.#bounds.valueBytes)
      throw new RangeError(`the entry ${name} is too large for the register`)
    const replaced = known.find((entry) => entry.name === name)?.stamp ?? 0
    const stamp = Math.min(Number.MAX_SAFE_INTEGER, Math.max(Math.floor(wallMs), replaced + 1))
    return this.merge(known, [{ name, stamp, value }])
  }

  readonly encode = (register: Register): Uint8Array => {
    const writer = new ByteWriter(128)
    writer.u8(VERSION)
    this.#entries.write(writer, register)
    return writer.take()
  }

  /** Throws WireError for any invalid input. Values are copies, so that they keep no frame alive. */
  readonly decode = (bytes: Uint8Array): Register => {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== VERSION) throw new WireError('the version of the register is unknown')
    const entries = this.#entries.read(reader)
    if (entries.length > this.#bounds.entries) throw new WireError('the register has too many entries')
    if (entries.some(({ name }, at) => at > 0 && name <= entries[at - 1]!.name))
      throw new WireError('the entries of the register are not sorted by name')
    return entries.map((entry) => ({ ...entry, value: new Uint8Array(entry.value) }))
  }
}

export const CLUSTER_REGISTER = new RegisterFormat({
  entries: limits.registerEntries,
  nameBytes: limits.registerNameBytes,
  valueBytes: limits.registerValueBytes,
})

function compareNames(one: Entry, other: Entry): number {
  return one.name < other.name ? -1 : 1
}
