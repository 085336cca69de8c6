/** Messages that proxy a request to the member that it names (types 56 to 58, wire version 3), and their codecs. */

import { ROW_KEY_BYTES } from './backup-rows.js'
import {
  ByteReader,
  ByteWriter,
  type RemoteFailure,
  readFailure,
  WireError,
  writeFailure,
  writeShortBytes,
} from './bytes.js'

/** The requests that can be addressed to one member. */
export type MemberRequest =
  /** How it sees the cluster. */
  | { readonly kind: 'view' }
  /** A page of its rows, for a backup. */
  | {
      readonly kind: 'rows' | 'digests' | 'kept'
      readonly from: Uint8Array
      /** Empty: to the end. */
      readonly to: Uint8Array
    }
  /** Rows of a backup. */
  | {
      readonly kind: 'restore'
      /** The id of the member's tombstone GC history when the backup began, 16 hex digits; '' if none was recorded. */
      readonly history: string
      /** The rounds in that history at the time. */
      readonly rounds: number
      readonly allowReaped: boolean
      /** As encodeRows has them. */
      readonly rows: Uint8Array
    }

export interface ProxyRequest {
  readonly type: 'proxyRequest'
  readonly id: number
  readonly leftMs: number
  readonly request: MemberRequest
}
export interface ProxyAnswer {
  readonly type: 'proxyAnswer'
  readonly id: number
  /** Numbers the answer for its `ProxyAck`. */
  readonly number: number
  readonly outcome: RemoteFailure | { readonly status: 'ok'; readonly body: Uint8Array }
}
/** Acknowledges the answer whose number is `id`, so that the next one can be sent. */
export interface ProxyAck {
  readonly type: 'proxyAck'
  readonly id: number
}

export type ProxyMessage = ProxyRequest | ProxyAnswer | ProxyAck

/** The order is the wire's: append only. */
const KINDS = ['view', 'rows', 'digests', 'kept', 'restore'] as const
const HISTORY_BYTES = 16

export function encodeProxy(writer: ByteWriter, message: ProxyMessage): void {
  switch (message.type) {
    case 'proxyRequest':
      writer.u32(message.leftMs)
      writeRequest(writer, message.request)
      return
    case 'proxyAnswer': {
      const { number, outcome } = message
      writer.u32(number)
      if (outcome.status === 'error') return writeFailure(writer, outcome)
      writer.u8(0)
      writer.raw(outcome.body)
      return
    }
    case 'proxyAck':
      return
    default:
      message satisfies never
  }
}

function writeRequest(writer: ByteWriter, request: MemberRequest): void {
  writer.u8(KINDS.indexOf(request.kind))
  if (request.kind === 'view') return
  if (request.kind === 'restore') {
    writer.text(request.history)
    writer.u53(request.rounds)
    writer.u8(request.allowReaped ? 1 : 0)
    writer.raw(request.rows)
  } else {
    writeShortBytes(writer, request.from)
    writer.raw(request.to)
  }
}

export function decodeProxy(type: ProxyMessage['type'], id: number, body: ByteReader): ProxyMessage {
  switch (type) {
    case 'proxyRequest':
      return { type, id, leftMs: body.u32(), request: readRequest(body) }
    case 'proxyAnswer': {
      const number = body.u32()
      const mark = body.u8()
      if (mark === 255) return { type, id, number, outcome: readFailure(body) }
      if (mark !== 0) throw new WireError('an answer is neither good nor bad')
      return { type, id, number, outcome: { status: 'ok', body: body.raw(body.left) } }
    }
    case 'proxyAck':
      return { type, id }
  }
}

/** The outcomes of restored rows, in wire order. */
export const RESTORED = ['written', 'known', 'held', 'failed'] as const

export type RestoredCounts = Readonly<Record<(typeof RESTORED)[number], number>>

export function encodeRestored(counts: RestoredCounts): Uint8Array {
  const writer = new ByteWriter(4 * RESTORED.length)
  for (const name of RESTORED) writer.u32(counts[name])
  return writer.take()
}

/** Throws WireError. */
export function decodeRestored(body: Uint8Array): RestoredCounts & { readonly status: 'ok' } {
  const reader = new ByteReader(body)
  const [written, known, held, failed] = [reader.u32(), reader.u32(), reader.u32(), reader.u32()]
  return { status: 'ok', written, known, held, failed }
}

function readRequest(body: ByteReader): MemberRequest {
  const kind = KINDS[body.u8()]
  switch (kind) {
    case undefined:
      throw new WireError('an unknown request was passed on')
    case 'view':
      return { kind }
    case 'restore': {
      const history = body.text(HISTORY_BYTES)
      const rounds = body.u53()
      const allowed = body.u8()
      if (allowed > 1) throw new WireError('a flag is 0 or 1')
      return { kind, history, rounds, allowReaped: allowed === 1, rows: body.raw(body.left) }
    }
    default:
      return { kind, from: readRangeBound(body, body.u16()), to: readRangeBound(body, body.left) }
  }
}

/** A bound may be one byte longer than a row key, to name the successor of the longest key. */
function readRangeBound(body: ByteReader, length: number): Buffer {
  if (length > ROW_KEY_BYTES + 1) throw new WireError('the border of a range is longer than any row key')
  return body.raw(length)
}
