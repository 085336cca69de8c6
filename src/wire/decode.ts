/** Bytes → messages. Total: any input gives messages or a WireError. Byte fields are subarrays of the frame. */
import { limits } from '../limits.js'
import { ByteReader, WireError } from './bytes.js'
import { decodeEntropy } from './entropy.js'
import { BIRTH_WORDS, readDigest64, readEnd, readFailure, readRowKey, readStatus } from './fields.js'
import {
  type ForwardRead,
  type ForwardReadDone,
  type ForwardWrite,
  type ForwardWriteDone,
  type HintedWrite,
  type JoinAnswer,
  type JoinRequest,
  type KeyPage,
  MESSAGE_NUMBERS,
  type Message,
  type MessageType,
  type Place,
  type RangeRows,
  type ReplicaRow,
} from './messages.js'
import { decodePassing } from './passing.js'
import { decodeReaping } from './reaping.js'

const NOTHING = Buffer.alloc(0)
/** By their numbers; holes where there is none. */
const NAMES: (MessageType | undefined)[] = []
for (const name of Object.keys(MESSAGE_NUMBERS) as MessageType[]) NAMES[MESSAGE_NUMBERS[name]] = name
const TEXT_BYTES = 1024
const PREPARED = ['ready', 'busy', 'data', 'stale'] as const

/** Reads the whole batch of one frame, giving each message to `take`; stops with a WireError at the first malformed one. */
export function decodeBatch(frame: Uint8Array, take: (message: Message) => void): void {
  const reader = new ByteReader(frame)
  while (reader.left > 0) {
    const number = reader.u8()
    const id = reader.u32()
    const end = reader.enter(reader.u32())
    const message = decodeBody(typeOf(number), id, reader)
    reader.leave(end)
    take(message)
  }
}

function typeOf(number: number): MessageType {
  const type = NAMES[number]
  if (type === undefined) throw new WireError(`message type ${number} is unknown`)
  return type
}

function decodeBody(type: MessageType, id: number, body: ByteReader): Message {
  switch (type) {
    case 'replicaWrite':
      return {
        type,
        id,
        durable: flag(body.u8()),
        leftMs: body.u32(),
        ring: readDigest64(body),
        rowKey: readRowKey(body, body.u16()),
        object: rest(body),
      }
    case 'replicaWritten':
      return { type, id, status: readStatus(body), state: rest(body) }
    case 'replicaRead':
      return {
        type,
        id,
        leftMs: body.u32(),
        ring: readDigest64(body),
        rowKey: readRowKey(body, body.u16()),
        digest: readDigest(body),
      }
    case 'replicaRow':
      return replicaRow(id, body)
    case 'forwardRead':
      return forwardRead(id, body)
    case 'forwardReadDone':
      return forwardReadDone(id, body)
    case 'forwardWrite':
      return forwardWrite(id, body)
    case 'forwardWriteDone':
      return forwardWriteDone(id, body)
    case 'rangeRead':
      return rangeRead(id, body)
    case 'rangeRows':
      return rangeRows(id, body)
    case 'listKeys':
      return {
        type,
        id,
        ring: readDigest64(body),
        limit: body.u32(),
        bucket: bounded(body.bytes(), limits.bucketBytes),
        prefix: bounded(body.bytes(), limits.keyBytes),
        after: bounded(body.bytes(), limits.keyBytes),
      }
    case 'keyPage':
      return keyPage(id, body)
    case 'listBuckets':
      return {
        type,
        id,
        limit: body.u32(),
        from: bounded(body.bytes(), limits.keyBytes),
        to: bounded(body.bytes(), limits.keyBytes),
      }
    case 'bucketPage':
      return {
        type,
        id,
        incomplete: body.u8() !== 0,
        names: Array.from({ length: body.count(4) }, () => bounded(body.bytes(), limits.bucketBytes)),
      }
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
      return { type, id }
    case 'hintedWrite':
      return hintedWrite(id, body)
    case 'gossipDigest':
    case 'tokensDigest':
      return { type, id, digest: body.raw(16) }
    case 'tokensProposed':
      return { type, id, tokens: rest(body) }
    case 'tokensKnown':
      return { type, id, asks: flag(body.u8()), tokens: rest(body) }
    case 'gossipState':
      return { type, id, final: flag(body.u8()), state: rest(body) }
    case 'joinRequest':
      return joinRequest(id, body)
    case 'joinAnswer':
      return joinAnswer(id, body)
    case 'joinPrepare':
    case 'joinPrepared':
    case 'joinAbort':
    case 'gossipSummary':
    case 'gossipNews':
    case 'birth':
      return membership(type, id, body)
    case 'reapAsk':
    case 'expiryAsk':
    case 'reapAnswer':
    case 'reapAgree':
    case 'reapDrop':
    case 'reapDropped':
    case 'reapFlush':
    case 'reapFlushed':
      return decodeReaping(type, id, body)
    case 'passedRequest':
    case 'passedAnswer':
    case 'passedArrived':
      return decodePassing(type, id, body)
    default:
      return decodeEntropy(type, id, body)
  }
}

function membership(
  type: 'joinPrepare' | 'joinPrepared' | 'joinAbort' | 'gossipSummary' | 'gossipNews' | 'birth',
  id: number,
  body: ByteReader,
): Message {
  if (type === 'joinPrepare') return { type, id, nodeId: body.text(64), ring: readDigest64(body) }
  if (type === 'joinPrepared') return { type, id, verdict: choice(body, PREPARED), state: rest(body) }
  if (type === 'joinAbort') return { type, id, nodeId: body.text(64) }
  if (type === 'gossipSummary') return { type, id, summary: rest(body) }
  if (type === 'birth')
    return { type, id, word: choice(body, BIRTH_WORDS), place: body.u16(), reason: body.text(TEXT_BYTES) }
  return { type, id, summary: body.bytes(), news: rest(body) }
}

function forwardRead(id: number, body: ByteReader): ForwardRead {
  const leftMs = body.u32()
  const r = body.u8()
  const strict = flag(body.u8())
  return { type: 'forwardRead', id, leftMs, r, strict, rowKey: readRowKey(body, body.left) }
}

function hintedWrite(id: number, body: ByteReader): HintedWrite {
  const leftMs = body.u32()
  const ring = readDigest64(body)
  const target = body.text(64)
  return {
    type: 'hintedWrite',
    id,
    leftMs,
    ring,
    target,
    rowKey: readRowKey(body, body.u16()),
    object: rest(body),
  }
}

function forwardReadDone(id: number, body: ByteReader): ForwardReadDone {
  const known = body.u8()
  if (known === 255) return { type: 'forwardReadDone', id, outcome: readFailure(body) }
  const fastest = body.text(64)
  return {
    type: 'forwardReadDone',
    id,
    outcome: { status: 'ok', known: flag(known), fastest, object: rest(body) },
  }
}

function forwardWriteDone(id: number, body: ByteReader): ForwardWriteDone {
  const known = body.u8()
  if (known === 255) return { type: 'forwardWriteDone', id, outcome: readFailure(body) }
  const fastest = body.text(64)
  const context = body.bytes()
  return {
    type: 'forwardWriteDone',
    id,
    outcome: { status: 'ok', known: flag(known), fastest, context, object: rest(body) },
  }
}

function rest(body: ByteReader): Buffer {
  return body.raw(body.left)
}

function readDigest(body: ByteReader): Buffer {
  const digest = rest(body)
  if (digest.length !== 0 && digest.length !== 16) throw new WireError('a digest has 16 bytes')
  return digest
}

function bounded(bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length > maxBytes) throw new WireError('a field is longer than allowed')
  return bytes
}

function flag(value: number): boolean {
  if (value > 1) throw new WireError('a flag is 0 or 1')
  return value === 1
}

function choice<const Names extends readonly string[]>(body: ByteReader, names: Names): Names[number] {
  const name = names[body.u8()]
  if (name === undefined) throw new WireError('a choice is out of range')
  return name
}

function replicaRow(id: number, body: ByteReader): ReplicaRow {
  const code = readStatus(body)
  const incomplete = flag(body.u8())
  const bytes = rest(body)
  return {
    type: 'replicaRow',
    id,
    status: code,
    incomplete,
    object: code === 4 ? NOTHING : bytes,
    state: code === 4 ? bytes : NOTHING,
  }
}

function forwardWrite(id: number, body: ByteReader): ForwardWrite {
  const leftMs = body.u32()
  const w = body.u8()
  const flags = body.u8()
  if (flags > 127) throw new WireError('an unknown flag is set')
  const expiryMs = (flags & 32) === 0 ? 0 : readEnd(body)
  const touches = (flags & 64) !== 0
  if (touches && expiryMs === 0) throw new WireError('a touch names an end')
  const write: ForwardWrite = {
    type: 'forwardWrite',
    id,
    leftMs,
    w,
    tombstone: (flags & 1) !== 0,
    blind: (flags & 2) !== 0,
    returnObject: (flags & 4) !== 0,
    strict: (flags & 8) !== 0,
    replaces: (flags & 16) !== 0,
    wallMs: body.u53(),
    rowKey: readRowKey(body, body.u16()),
    operation: bounded(body.raw(body.u8()), limits.operationBytes),
    context: body.bytes(),
    attributes: bounded(body.bytes(), limits.attributesBytes),
    value: bounded(rest(body), limits.valueBytesCeiling),
  }
  return expiryMs === 0 ? write : { ...write, expiryMs, touches }
}

function rangeRead(id: number, body: ByteReader): Message {
  const ring = readDigest64(body)
  return { type: 'rangeRead', id, ring, maxRows: body.u32(), maxBytes: body.u32(), from: rest(body) }
}

function rangeRows(id: number, body: ByteReader): RangeRows {
  const code = readStatus(body)
  const incomplete = flag(body.u8())
  const next = body.raw(body.u16())
  const rows = []
  for (let left = body.count(9); left > 0; left--)
    rows.push({ rowKey: readRowKey(body, body.u16()), object: body.bytes() })
  return { type: 'rangeRows', id, status: code, incomplete, next, rows }
}

function keyPage(id: number, body: ByteReader): KeyPage {
  const code = readStatus(body)
  const flags = body.u8()
  if (flags > 3) throw new WireError('an unknown flag is set')
  const state = body.bytes()
  const keys = []
  for (let left = body.count(4); left > 0; left--) {
    const key = bounded(body.raw(body.u16()), limits.keyBytes)
    const bits = body.u8()
    keys.push({
      key,
      live: (bits & 1) !== 0,
      conflict: (bits & 4) !== 0,
      digest: body.raw((bits & 2) !== 0 ? 16 : 0),
    })
  }
  return {
    type: 'keyPage',
    id,
    status: code,
    incomplete: (flags & 1) !== 0,
    state,
    keys,
    done: (flags & 2) !== 0,
  }
}

function joinRequest(id: number, body: ByteReader): JoinRequest {
  return {
    type: 'joinRequest',
    id,
    nodeId: body.text(64),
    name: body.text(TEXT_BYTES),
    address: body.text(TEXT_BYTES),
    peerAddress: body.text(TEXT_BYTES),
    zone: body.text(TEXT_BYTES),
    weight: body.f64(),
    boot: body.u53(),
    incarnation: body.text(64),
    ...(body.left > 0 ? { place: place(body) } : {}),
  }
}

function place(body: ByteReader): Place {
  const of = body.text(TEXT_BYTES)
  const bits = body.u8()
  if (bits > 3) throw new WireError('a place has weight and zone, and nothing else')
  return { of, weight: (bits & 1) !== 0, zone: (bits & 2) !== 0 }
}

function joinAnswer(id: number, body: ByteReader): JoinAnswer {
  return {
    type: 'joinAnswer',
    id,
    verdict: choice(body, ['accepted', 'later', 'refused'] as const),
    reason: body.text(TEXT_BYTES),
    nodeId: body.text(64),
    bootBase: body.u53(),
    state: rest(body),
  }
}
