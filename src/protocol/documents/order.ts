/**
 * What a client asks of a document, and the value of the forwarded write that carries it to an owner:
 * `[flags, u8][limit of a value, u32][age in ms, u32, if flagged][context after its length, u32, if flagged][the change as JSON]`.
 */
import { RotundaError } from '../../common/errors.js'
import { ByteReader, ByteWriter, readRest, WireError } from '../../formats/bytes.js'
import { checkContext } from '../../kernel/index.js'
import type { ForwardWrite } from '../../wire/messages.js'
import { type Change, checkChange } from './change.js'
import { parseExact, stringifyExact } from './encoding/exact-numbers.js'

export interface ChangeOrder {
  readonly change: Change
  /** The client's name of the change; empty if it has none. */
  readonly operation: Uint8Array
  /** A digest of what the caller gave (chosen-names.ts). */
  readonly content?: number | undefined
  readonly wallMs: number
  /** In wall milliseconds; 0: never. Undefined keeps the document's. */
  readonly expiryMs: number | undefined
  readonly maxValueBytes: number
  /** Set on a repeat: how long before `wallMs` the client first sent it. */
  readonly ageMs?: number | undefined
  /** `create: false`. */
  readonly mustExist?: boolean | undefined
  /** Of an update whose read has found a value: the context of that read, which names its life (lives.ts). */
  readonly readContext?: Uint8Array | undefined
  /** See hidden-values.ts. It does nothing if no value is hidden. */
  readonly purges?: boolean | undefined
}

const KEEPS_EXPIRY = 1
const HAS_AGE = 2
const MUST_EXIST = 4
const PURGES = 8
const HAS_CONTEXT = 16
/** 49 days. An older repeat is judged as one of this age. */
const MAX_AGE_MS = 2 ** 32 - 1

export function encodeOrder(order: ChangeOrder): Uint8Array {
  const { change, expiryMs, maxValueBytes, ageMs, mustExist, purges, readContext } = order
  const json = Buffer.from(stringifyExact(change))
  const writer = new ByteWriter(13 + (readContext?.length ?? 0) + json.length)
  writer.u8(
    (expiryMs === undefined ? KEEPS_EXPIRY : 0) |
      (ageMs === undefined ? 0 : HAS_AGE) |
      (mustExist ? MUST_EXIST : 0) |
      (purges ? PURGES : 0) |
      (readContext ? HAS_CONTEXT : 0),
  )
  writer.u32(maxValueBytes)
  if (ageMs !== undefined) writer.u32(Math.min(ageMs, MAX_AGE_MS))
  if (readContext) writer.bytes(readContext)
  writer.raw(json)
  return writer.written()
}

/** Throws WireError. */
export function decodeOrder(
  write: Pick<ForwardWrite, 'value' | 'operation' | 'wallMs' | 'expiryMs' | 'content'>,
): ChangeOrder {
  const { operation, wallMs, content } = write
  const body = new ByteReader(write.value)
  const flags = body.u8()
  const expiryMs = flags & KEEPS_EXPIRY ? undefined : (write.expiryMs ?? 0)
  const maxValueBytes = body.u32()
  const age = flags & HAS_AGE ? { ageMs: body.u32() } : undefined
  const read = flags & HAS_CONTEXT ? { readContext: body.bytes() } : undefined
  if (read && checkContext(read.readContext) !== 0)
    throw new WireError('the context of an update is malformed')
  try {
    return {
      change: checkChange(parseExact(readRest(body).toString())),
      operation,
      wallMs,
      expiryMs,
      maxValueBytes,
      ...(content === undefined ? undefined : { content }),
      ...age,
      ...read,
      ...(flags & MUST_EXIST ? { mustExist: true } : undefined),
      ...(flags & PURGES ? { purges: true } : undefined),
    }
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RotundaError)
      throw new WireError('a change is malformed')
    throw error
  }
}
