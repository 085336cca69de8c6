/**
 * What a client asks of a document, and the value of the forwarded write that carries it to an owner:
 * `[1 if it keeps the expiry, else 0][limit of a value, u32][the change as JSON]`.
 */
import { RotundaError } from '../../common/errors.js'
import { ByteReader, ByteWriter, readRest, WireError } from '../../wire/bytes.js'
import type { ForwardWrite } from '../../wire/messages.js'
import { type Change, checkChange } from './change.js'

export interface ChangeOrder {
  readonly change: Change
  /** The client's name of the change; empty if it has none. */
  readonly operation: Uint8Array
  readonly wallMs: number
  /** In wall milliseconds; 0: never. Undefined keeps the document's. */
  readonly expiryMs: number | undefined
  readonly maxValueBytes: number
}

export function encodeOrder({ change, expiryMs, maxValueBytes }: ChangeOrder): Uint8Array {
  const json = Buffer.from(JSON.stringify(change))
  const writer = new ByteWriter(5 + json.length)
  writer.u8(Number(expiryMs === undefined))
  writer.u32(maxValueBytes)
  writer.raw(json)
  return writer.written()
}

/** Throws WireError. */
export function decodeOrder(
  write: Pick<ForwardWrite, 'value' | 'operation' | 'wallMs' | 'expiryMs'>,
): ChangeOrder {
  const { operation, wallMs } = write
  const body = new ByteReader(write.value)
  const expiryMs = body.u8() === 1 ? undefined : (write.expiryMs ?? 0)
  const maxValueBytes = body.u32()
  try {
    return {
      change: checkChange(JSON.parse(readRest(body).toString())),
      operation,
      wallMs,
      expiryMs,
      maxValueBytes,
    }
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RotundaError)
      throw new WireError('a change is malformed')
    throw error
  }
}
