/** The result of an atomic request. Receipts store it in atomic rows, and the answer to a forwarded request carries it. */
import { LAST_TIME_MS } from '../common/encoding/iso-time.js'
import { limits } from '../common/limits.js'
import type {
  AtomicContent,
  AtomicResult,
  AtomicValue,
  Hold,
  Holder,
} from '../common/values/atomic-operation.js'
import { asFlag, ByteReader, ByteWriter, bounded, readChoice, WireError } from './bytes.js'
import { unlessMalformed } from './records.js'

/** The orders are stored: append only. */
const RESULTS = [
  'read',
  'written',
  'refused',
  'counted',
  'uncountable',
  'taken',
  'stepped',
  'held',
  'released',
  'blocked',
] as const
const NOTHING = new Uint8Array(0)
const REASONS = ['no-integer', 'overflow'] as const

export function encodeResult(result: AtomicResult): Uint8Array {
  const writer = new ByteWriter(64)
  writeResult(writer, result)
  return writer.take()
}

/** Undefined if the bytes are no result. */
export function decodeResult(bytes: Uint8Array): AtomicResult | undefined {
  const body = new ByteReader(bytes)
  return unlessMalformed(() => readResult(body.u8(), body))
}

export function writeResult(writer: ByteWriter, outcome: AtomicResult): void {
  writer.u8(RESULTS.indexOf(outcome.result))
  switch (outcome.result) {
    case 'read':
    case 'stepped':
      writer.u53(outcome.asOf ?? 0)
      return writeValue(writer, outcome.current)
    case 'refused':
      writer.u8(Number(outcome.forgotten))
      return writeValue(writer, outcome.current)
    case 'uncountable':
      return writer.u8(REASONS.indexOf(outcome.why))
    case 'taken':
      writer.u53(outcome.version)
      return writePresent(writer, outcome.removed)
    case 'held':
      writer.u53(outcome.stamp)
      return writeValue(writer, outcome.current)
    case 'released':
      return
    case 'blocked':
      return writeHold(writer, outcome.hold)
    default:
      writer.u53(outcome.version)
      writer.u53(outcome.expiryMs)
      if (outcome.result === 'counted') writer.f64(outcome.count)
  }
}

/** `mark` is the first byte, which the caller has read. */
export function readResult(mark: number, body: ByteReader): AtomicResult & { readonly status: 'ok' } {
  const [status, result] = ['ok', RESULTS[mark]] as const
  switch (result) {
    case 'read':
    case 'stepped':
      return { status, result, asOf: body.u53(), current: readValue(body) }
    case 'refused':
      return { status, result, forgotten: asFlag(body.u8()), current: readValue(body) }
    case 'uncountable':
      return { status, result, why: readChoice(body, REASONS) }
    case 'taken':
      return { status, result, version: body.u53(), removed: readPresent(body) }
    case 'written':
      return { status, result, version: body.u53(), expiryMs: body.u53() }
    case 'counted':
      return { status, result, version: body.u53(), expiryMs: body.u53(), count: readInteger(body) }
    case 'held':
      return { status, result, stamp: body.u53(), current: readValue(body) }
    case 'released':
      return { status, result }
    case 'blocked':
      return { status, result, hold: readHold(body) }
    default:
      throw new WireError('the result of an atomic request is unknown')
  }
}

function writeValue(writer: ByteWriter, current: AtomicValue | undefined): void {
  writer.u8(Number(current !== undefined))
  if (current !== undefined) writePresent(writer, current)
}

function writePresent(writer: ByteWriter, current: AtomicValue): void {
  writer.u53(current.version)
  writer.u53(current.expiryMs)
  writer.bytes(current.attributes)
  writer.bytes(current.value)
}

function readValue(body: ByteReader): AtomicValue | undefined {
  return asFlag(body.u8()) ? readPresent(body) : undefined
}

function readPresent(body: ByteReader): AtomicValue {
  return { version: body.u53(), expiryMs: body.u53(), ...readContent(body, limits.transactionRecordBytes) }
}

export function readContent(
  body: ByteReader,
  maxBytes: number = limits.atomicValueBytes,
): Pick<AtomicValue, 'attributes' | 'value'> {
  const attributes = bounded(body.bytes(), limits.attributesBytes)
  return { attributes, value: bounded(body.bytes(), maxBytes) }
}

export function writeNewContent(writer: ByteWriter, { value, attributes, expiryMs }: AtomicContent): void {
  writer.u8(Number(value !== undefined))
  if (value === undefined) return
  writer.u53(expiryMs)
  writer.bytes(attributes)
  writer.bytes(value)
}

export function readNewContent(body: ByteReader): AtomicContent {
  if (!asFlag(body.u8())) return { value: undefined, attributes: NOTHING, expiryMs: 0 }
  return { expiryMs: readExpiry(body), ...readContent(body) }
}

export function readExpiry(body: ByteReader): number {
  const expiryMs = body.u53()
  if (expiryMs > LAST_TIME_MS) throw new WireError('an expiry is out of range')
  return expiryMs
}

export function writeHolder(writer: ByteWriter, { transaction, attempt }: Holder): void {
  writer.raw(transaction)
  writer.u53(attempt)
}

export function readHolder(body: ByteReader): Holder {
  return { transaction: body.raw(limits.transactionIdBytes), attempt: body.u53() }
}

function writeHold(writer: ByteWriter, hold: Hold): void {
  writeHolder(writer, hold)
  writer.u53(hold.stamp)
  writer.u8(Number(hold.writes))
}

function readHold(body: ByteReader): Hold {
  return { ...readHolder(body), stamp: body.u53(), writes: asFlag(body.u8()) }
}

export function readInteger(body: ByteReader): number {
  const number = body.f64()
  if (!Number.isSafeInteger(number)) throw new WireError('a count is no safe integer')
  return number
}
