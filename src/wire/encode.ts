/** Messages → bytes. Everything is written into one buffer for each peer and turn: one copy, no intermediate objects. */
import type { ByteWriter } from './bytes.js'
import { encodeEntropy } from './entropy.js'
import { BIRTH_WORDS, writeDigest64, writeFailure, writeSentence, writeShortBytes } from './fields.js'
import {
  type BirthWord,
  type ForwardReadDone,
  type ForwardWrite,
  type ForwardWriteDone,
  type GossipNews,
  type GossipSummary,
  type HintedWrite,
  type JoinAbort,
  type JoinAnswer,
  type JoinPrepare,
  type JoinPrepared,
  type JoinRequest,
  type KeyPage,
  type ListKeys,
  MESSAGE_NUMBERS,
  type Message,
  type RangeRows,
  type ReplicaRead,
  type ReplicaRow,
  type ReplicaWrite,
} from './messages.js'
import { encodePassing } from './passing.js'
import { encodeReaping } from './reaping.js'

const NOTHING = new Uint8Array(0)

/** Appends one message with its head. */
export function encodeMessage(writer: ByteWriter, message: Message): void {
  writer.u8(MESSAGE_NUMBERS[message.type])
  writer.u32(message.id)
  const lengthAt = writer.length
  writer.u32(0)
  encodeBody(writer, message)
  writer.patchU32(lengthAt, writer.length - lengthAt - 4)
}

function encodeBody(writer: ByteWriter, message: Message): void {
  switch (message.type) {
    case 'replicaWrite':
      return replicaWrite(writer, message)
    case 'replicaWritten':
      writer.u8(message.status)
      writer.raw(message.state)
      return
    case 'replicaRead':
      return replicaRead(writer, message)
    case 'replicaRow':
      return replicaRow(writer, message)
    case 'forwardRead':
      writer.u32(message.leftMs)
      writer.u8(message.r)
      writer.u8(message.strict ? 1 : 0)
      writer.raw(message.rowKey)
      return
    case 'forwardReadDone':
      return forwardReadDone(writer, message)
    case 'forwardWrite':
      return forwardWrite(writer, message)
    case 'forwardWriteDone':
      return forwardWriteDone(writer, message)
    case 'rangeRead':
      writeDigest64(writer, message.ring)
      writer.u32(message.maxRows)
      writer.u32(message.maxBytes)
      writer.raw(message.from)
      return
    case 'rangeRows':
      return rangeRows(writer, message)
    case 'listKeys':
      return listKeys(writer, message)
    case 'keyPage':
      return keyPage(writer, message)
    case 'listBuckets':
      writer.u32(message.limit)
      writer.bytes(message.from)
      writer.bytes(message.to)
      return
    case 'bucketPage':
      writer.u8(message.incomplete ? 1 : 0)
      writer.u32(message.names.length)
      for (const name of message.names) writer.bytes(name)
      return
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
      return
    case 'hintedWrite':
      return hintedWrite(writer, message)
    case 'gossipDigest':
    case 'tokensDigest':
      writer.raw(message.digest)
      return
    case 'tokensProposed':
      writer.raw(message.tokens)
      return
    case 'tokensKnown':
      writer.u8(message.asks ? 1 : 0)
      writer.raw(message.tokens)
      return
    case 'gossipState':
      writer.u8(message.final ? 1 : 0)
      writer.raw(message.state)
      return
    case 'joinRequest':
      return joinRequest(writer, message)
    case 'joinAnswer':
      return joinAnswer(writer, message)
    case 'joinPrepare':
    case 'joinPrepared':
    case 'joinAbort':
    case 'gossipSummary':
    case 'gossipNews':
      return membership(writer, message)
    case 'birth':
      return birthWord(writer, message)
    case 'reapAsk':
    case 'expiryAsk':
    case 'reapAnswer':
    case 'reapAgree':
    case 'reapDrop':
    case 'reapDropped':
    case 'reapFlush':
    case 'reapFlushed':
      return encodeReaping(writer, message)
    case 'passedRequest':
    case 'passedAnswer':
    case 'passedArrived':
      return encodePassing(writer, message)
    default:
      return encodeEntropy(writer, message)
  }
}

function birthWord(writer: ByteWriter, { word, place, reason }: BirthWord): void {
  writer.u8(BIRTH_WORDS.indexOf(word))
  writer.u16(place)
  writeSentence(writer, reason)
}

function membership(
  writer: ByteWriter,
  message: JoinPrepare | JoinPrepared | JoinAbort | GossipSummary | GossipNews,
): void {
  switch (message.type) {
    case 'joinPrepare':
      writer.text(message.nodeId)
      writeDigest64(writer, message.ring)
      return
    case 'joinPrepared':
      writer.u8(['ready', 'busy', 'data', 'stale'].indexOf(message.verdict))
      writer.raw(message.state)
      return
    case 'joinAbort':
      writer.text(message.nodeId)
      return
    case 'gossipSummary':
      writer.raw(message.summary)
      return
    case 'gossipNews':
      writer.bytes(message.summary)
      writer.raw(message.news)
      return
    default:
      message satisfies never
  }
}

function replicaWrite(writer: ByteWriter, message: ReplicaWrite): void {
  writer.u8(message.durable ? 1 : 0)
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.object)
}

function hintedWrite(writer: ByteWriter, message: HintedWrite): void {
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writer.text(message.target)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.object)
}

function replicaRead(writer: ByteWriter, message: ReplicaRead): void {
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.digest)
}

function replicaRow(writer: ByteWriter, message: ReplicaRow): void {
  writer.u8(message.status)
  writer.u8(message.incomplete ? 1 : 0)
  writer.raw(message.state.length > 0 ? message.state : message.object)
}

function forwardReadDone(writer: ByteWriter, { outcome }: ForwardReadDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  writer.u8(outcome.known ? 1 : 0)
  writer.text(outcome.fastest)
  writer.raw(outcome.object)
}

function forwardWriteDone(writer: ByteWriter, { outcome }: ForwardWriteDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  writer.u8(outcome.known ? 1 : 0)
  writer.text(outcome.fastest)
  writer.bytes(outcome.context)
  writer.raw(outcome.object)
}

function forwardWrite(writer: ByteWriter, message: ForwardWrite): void {
  const { expiryMs = 0 } = message
  writer.u32(message.leftMs)
  writer.u8(message.w)
  writer.u8(
    (message.tombstone ? 1 : 0) |
      (message.blind ? 2 : 0) |
      (message.returnObject ? 4 : 0) |
      (message.strict ? 8 : 0) |
      (message.replaces ? 16 : 0) |
      (expiryMs > 0 ? 32 : 0) |
      (message.touches ? 64 : 0),
  )
  if (expiryMs > 0) writer.u53(expiryMs)
  writer.u53(message.wallMs)
  writeShortBytes(writer, message.rowKey)
  writer.u8(message.operation.length)
  writer.raw(message.operation)
  writer.bytes(message.context)
  writer.bytes(message.attributes)
  writer.raw(message.value)
}

function rangeRows(writer: ByteWriter, message: RangeRows): void {
  writer.u8(message.status)
  writer.u8(message.incomplete ? 1 : 0)
  writeShortBytes(writer, message.next)
  writer.u32(message.rows.length)
  for (const row of message.rows) {
    writeShortBytes(writer, row.rowKey)
    writer.bytes(row.object)
  }
}

function listKeys(writer: ByteWriter, message: ListKeys): void {
  writeDigest64(writer, message.ring)
  writer.u32(message.limit)
  writer.bytes(message.bucket)
  writer.bytes(message.prefix)
  writer.bytes(message.after)
}

function keyPage(writer: ByteWriter, message: KeyPage): void {
  writer.u8(message.status)
  writer.u8((message.incomplete ? 1 : 0) | (message.done ? 2 : 0))
  writer.bytes(message.state)
  writer.u32(message.keys.length)
  for (const entry of message.keys) {
    writeShortBytes(writer, entry.key)
    writer.u8((entry.live ? 1 : 0) | (entry.digest.length === 16 ? 2 : 0) | (entry.conflict ? 4 : 0))
    writer.raw(entry.digest.length === 16 ? entry.digest : NOTHING)
  }
}

function joinRequest(writer: ByteWriter, message: JoinRequest): void {
  writer.text(message.nodeId)
  writer.text(message.name)
  writer.text(message.address)
  writer.text(message.peerAddress)
  writer.text(message.zone)
  writer.f64(message.weight)
  writer.u53(message.boot)
  writer.text(message.incarnation)
  const { place } = message
  if (place === undefined) return
  writer.text(place.of)
  writer.u8((place.weight ? 1 : 0) | (place.zone ? 2 : 0))
}

function joinAnswer(writer: ByteWriter, message: JoinAnswer): void {
  writer.u8(['accepted', 'later', 'refused'].indexOf(message.verdict))
  writeSentence(writer, message.reason)
  writer.text(message.nodeId)
  writer.u53(message.bootBase)
  writer.raw(message.state)
}
