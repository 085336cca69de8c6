/** Reading and writing stored records that a node can do without. */
import { ByteReader, ByteWriter, WireError } from './bytes.js'
import type { Field } from './layout.js'

/** Undefined if `decode` throws WireError. */
export function unlessMalformed<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch (error) {
    if (error instanceof WireError) return undefined
    throw error
  }
}

/** Reads a record that begins with its version. Undefined if it has another version, is malformed or has bytes left over. */
export function readVersioned<T>(
  bytes: Uint8Array,
  version: number,
  read: (reader: ByteReader) => T,
): T | undefined {
  return unlessMalformed(() => {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== version) return undefined
    const value = read(reader)
    reader.end()
    return value
  })
}

export function writeVersioned<T>(version: number, layout: Field<T>, value: T): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(version)
  layout.write(writer, value)
  return writer.take()
}
