/** The fields that only messages have, and the codec of a family of messages. src/formats has the other fields. */
import { asFlag, type ByteReader, type ByteWriter, WireError } from '../formats/bytes.js'
import { type Field, type Layout, record, u8 } from '../formats/layout.js'

/** How a replica answered. The order is the wire's: append, never renumber. */
export const ReplicaStatus = {
  /** Written: stored as the durability mode requires. Read: the object is attached. */
  ok: 0,
  /** Read: the object equals the one whose digest was sent. */
  same: 1,
  /** Read: certainly no row. */
  missing: 2,
  /** Read: there may be a row that cannot be trusted. Never to be taken for missing. */
  unknown: 3,
  /** The replica has another placement table; `state` carries its membership state. */
  stale: 4,
  /** Storage is fenced or closed. */
  unavailable: 5,
  /** Storage is below its free-space floor. */
  full: 6,
  /** Queues are full; nothing was begun. */
  overloaded: 7,
  /** The bytes were not a valid object. */
  refused: 8,
  /** Written: held in memory, and the disk has it later (durability `buffered`). It counts towards W, and is no durable copy. */
  buffered: 9,
  /** Read: the object differs from the digest sent. `object` is its metadata, which shows whether to fetch it. */
  metadata: 10,
  /** The replica has promised a higher ballot, which `object` or `state` carries. It has stored a write all the same. */
  outbid: 11,
} as const
export type ReplicaStatus = (typeof ReplicaStatus)[keyof typeof ReplicaStatus]

/** Why a forwarded request failed; `begun` is false when it certainly had no effect, so that another owner may be asked. */
export interface RemoteFailure {
  readonly status: 'error'
  readonly begun: boolean
  readonly code: string
  readonly message: string
  readonly numbers: readonly (readonly [string, number])[]
}

const LAST_STATUS = ReplicaStatus.outbid
const NAME_BYTES = 64
const SENTENCE_BYTES = 1024

/** An expiry time in wall milliseconds. Objects store it in 48 bits. */
export function readExpiryMs(body: ByteReader): number {
  const expiryMs = body.u53()
  if (expiryMs === 0 || expiryMs >= 2 ** 48) throw new WireError('an expiry is out of range')
  return expiryMs
}

export function readStatus(body: ByteReader): ReplicaStatus {
  const value = body.u8()
  if (value > LAST_STATUS) throw new WireError(`replica status ${value} is unknown`)
  return value as ReplicaStatus
}

/** Writes a text for people, cut between characters to what readers accept. A longer one would cost the connection. */
export function writeSentence(writer: ByteWriter, text: string): void {
  if (Buffer.byteLength(text) <= SENTENCE_BYTES) return writer.text(text)
  const buffer = Buffer.alloc(SENTENCE_BYTES)
  writer.text(buffer.toString('utf8', 0, buffer.write(text)))
}

/** A failure begins with 255, which no successful answer does. */
export function writeFailure(writer: ByteWriter, outcome: RemoteFailure): void {
  writer.u8(255)
  writer.u8(outcome.begun ? 1 : 0)
  writer.text(outcome.code)
  writeSentence(writer, outcome.message)
  writer.u8(outcome.numbers.length)
  for (const [name, value] of outcome.numbers) {
    writer.text(name)
    writer.f64(value)
  }
}

/** Reads a failure whose 255 was already consumed. */
export function readFailure(body: ByteReader): RemoteFailure {
  const begun = asFlag(body.u8())
  const code = body.text(NAME_BYTES)
  const message = body.text(SENTENCE_BYTES)
  const numbers: [string, number][] = []
  for (let left = body.u8(); left > 0; left--) numbers.push([body.text(NAME_BYTES), body.f64()])
  return { status: 'error', begun, code, message, numbers }
}

export const status: Field<ReplicaStatus> = { write: u8.write, read: readStatus }

/** A last field that may be missing. */
export function trailing<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    write(writer, value) {
      if (value !== undefined) field.write(writer, value)
    },
    read: (body) => (body.left > 0 ? field.read(body) : undefined),
  }
}

export interface FamilyCodec<Family extends { readonly type: string }> {
  encode(writer: ByteWriter, message: Family): void
  decode(type: Family['type'], id: number, body: ByteReader): Family
}

/** The fields of a message that follow its head. */
export type Body<Message> = Omit<Message, 'type' | 'id'>

/** A message whose fields share bytes takes a `Field` for its whole body in place of a layout. */
export function familyCodec<Family extends { readonly type: string }>(
  layouts: { readonly [Message in Family as Message['type']]: Layout<Body<Message>> | Field<Body<Message>> },
): FamilyCodec<Family> {
  const bodies = new Map<string, Field<object>>()
  for (const [type, layout] of Object.entries<object>(layouts as Record<string, object>))
    bodies.set(type, 'write' in layout ? (layout as Field<object>) : record<object>(layout))
  return {
    encode: (writer, message) => bodies.get(message.type)!.write(writer, message),
    decode: (type, id, body) => ({ type, id, ...bodies.get(type)!.read(body) }) as unknown as Family,
  }
}
