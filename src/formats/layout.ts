/**
 * Describes the bytes of a record or message once, for both directions. A layout lists the fields in the order of their bytes:
 *
 *     treeRoots: { ring: digest64, chunk: u32, digest: fixed(16) }
 *
 * The compiler checks it against the value's type. Every `read` returns a value or throws WireError. Messages that
 * are sent for each request have hand-written codecs instead, since V8 cannot specialise the loop over fields.
 */
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  readChoice,
  readDigest64,
  readRest,
  readRowKey,
  writeDigest64,
  writeShortBytes,
} from './bytes.js'

export interface Field<Value> {
  write(writer: ByteWriter, value: Value): void
  read(body: ByteReader): Value
}

const NODE_ID_BYTES = 16

export type Layout<Value> = { readonly [Name in keyof Value]-?: Field<Value[Name]> }

export const u8: Field<number> = { write: (writer, value) => writer.u8(value), read: (body) => body.u8() }
export const u16: Field<number> = { write: (writer, value) => writer.u16(value), read: (body) => body.u16() }
export const u32: Field<number> = { write: (writer, value) => writer.u32(value), read: (body) => body.u32() }
export const u53: Field<number> = { write: (writer, value) => writer.u53(value), read: (body) => body.u53() }
export const f64: Field<number> = { write: (writer, value) => writer.f64(value), read: (body) => body.f64() }
export const flag: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (body) => asFlag(body.u8()),
}
export const digest64: Field<Digest64> = { write: writeDigest64, read: readDigest64 }
export const rowKey: Field<Uint8Array> = {
  write: writeShortBytes,
  read: (body) => readRowKey(body, body.u16()),
}

/** All bytes up to the end of the record or message. */
export const rest: Field<Uint8Array> = { write: (writer, value) => writer.raw(value), read: readRest }

export const nodeIds: Field<readonly string[]> = {
  write(writer, ids) {
    writer.u16(ids.length)
    for (const id of ids) writer.raw(Buffer.from(id, 'hex'))
  },
  read: (body) =>
    Array.from({ length: body.fitting(body.u16(), NODE_ID_BYTES) }, () =>
      body.raw(NODE_ID_BYTES).toString('hex'),
    ),
}

export function fixed(length: number): Field<Uint8Array> {
  return { write: rest.write, read: (body) => body.raw(length) }
}

/** Bytes after a u32 length. */
export function bytes(maxBytes = Number.POSITIVE_INFINITY): Field<Uint8Array> {
  return { write: (writer, value) => writer.bytes(value), read: (body) => bounded(body.bytes(), maxBytes) }
}

/** Bytes after a u16 length. */
export function shortBytes(maxBytes = Number.POSITIVE_INFINITY): Field<Uint8Array> {
  return { write: writeShortBytes, read: (body) => bounded(body.raw(body.u16()), maxBytes) }
}

export function text(maxBytes: number): Field<string> {
  return { write: (writer, value) => writer.text(value), read: (body) => body.text(maxBytes) }
}

/** One byte, the index of the name. So the list is append only. */
export function choice<const Name extends string>(...names: Name[]): Field<Name> {
  return { write: (writer, name) => writer.u8(names.indexOf(name)), read: (body) => readChoice(body, names) }
}

/** Items after a u32 count. A count for which the bytes are too few is refused before any item is read. */
export function counted<Item>(item: Field<Item>, minItemBytes: number): Field<readonly Item[]> {
  return {
    write(writer, items) {
      writer.u32(items.length)
      for (const one of items) item.write(writer, one)
    },
    read: (body) => Array.from({ length: body.count(minItemBytes) }, () => item.read(body)),
  }
}

/** Items up to the end of the record or message. */
export function repeated<Item>(item: Field<Item>): Field<readonly Item[]> {
  return {
    write(writer, items) {
      for (const one of items) item.write(writer, one)
    },
    read(body) {
      const items: Item[] = []
      while (body.left > 0) items.push(item.read(body))
      return items
    },
  }
}

export function record<Value>(layout: Layout<Value>): Field<Value> {
  const fields = Object.entries(layout) as [keyof Value, Field<Value[keyof Value]>][]
  return {
    write(writer, value) {
      for (const [name, field] of fields) field.write(writer, value[name])
    },
    read(body) {
      const value = {} as Value
      for (const [name, field] of fields) value[name] = field.read(body)
      return value
    },
  }
}
