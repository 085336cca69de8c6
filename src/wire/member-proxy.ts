/** Messages that proxy a request to the member that it names (types 56 to 58), and their codecs. */

import { ROW_KEY_BYTES } from '../formats/backup-rows.js'
import { ByteReader, ByteWriter, readChoice, WireError } from '../formats/bytes.js'
import { choice, type Field, record, rest, shortBytes, text, u32, u53 } from '../formats/layout.js'
import { familyCodec, type RemoteFailure, readFailure, writeFailure } from './fields.js'
import { SPACE_REQUEST, type SpaceRequest } from './space.js'

/** The requests that can be addressed to one member. */
export type MemberRequest =
  /** How it sees the cluster. */
  | { readonly kind: 'view' }
  /** Set its damaged tables aside. */
  | { readonly kind: 'repair' }
  /** Its use of disk space. */
  | ({ readonly kind: 'space' } & SpaceRequest)
  /** What its clients do. */
  | { readonly kind: 'activity' }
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
      /** What to do with keys that may have been deleted since. `count` is a dry run. */
      readonly reaped: 'hold' | 'allow' | 'count'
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
const KINDS = ['view', 'rows', 'digests', 'kept', 'restore', 'repair', 'space', 'activity'] as const
const HISTORY_BYTES = 16

/** A bound may be one byte longer than a row key, to name the successor of the longest key. */
const BOUND_BYTES = ROW_KEY_BYTES + 1

const range = record({ from: shortBytes(BOUND_BYTES), to: rest })
const restore = record({
  history: text(HISTORY_BYTES),
  rounds: u53,
  reaped: choice('hold', 'allow', 'count'),
  rows: rest,
})

const request: Field<MemberRequest> = {
  write(writer, asked) {
    writer.u8(KINDS.indexOf(asked.kind))
    if (asked.kind === 'restore') restore.write(writer, asked)
    else if (asked.kind === 'space') SPACE_REQUEST.write(writer, asked)
    else if ('from' in asked) range.write(writer, asked)
  },
  read(body) {
    const kind = readChoice(body, KINDS)
    if (kind === 'view' || kind === 'repair' || kind === 'activity') return { kind }
    if (kind === 'restore') return { kind, ...restore.read(body) }
    if (kind === 'space') return { kind, ...SPACE_REQUEST.read(body) }
    const { from, to } = range.read(body)
    if (to.length > BOUND_BYTES) throw new WireError('the border of a range is longer than any row key')
    return { kind, from, to }
  },
}

const outcome: Field<ProxyAnswer['outcome']> = {
  write(writer, answer) {
    if (answer.status === 'error') return writeFailure(writer, answer)
    writer.u8(0)
    writer.raw(answer.body)
  },
  read(body) {
    const mark = body.u8()
    if (mark === 255) return readFailure(body)
    if (mark !== 0) throw new WireError('an answer is neither good nor bad')
    return { status: 'ok', body: rest.read(body) }
  },
}

export const PROXY_CODEC = familyCodec<ProxyMessage>({
  proxyRequest: { leftMs: u32, request },
  proxyAnswer: { number: u32, outcome },
  proxyAck: {},
})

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

export function encodeRepaired(tables: number): Uint8Array {
  const writer = new ByteWriter(4)
  writer.u32(tables)
  return writer.take()
}

/** Throws WireError. */
export function decodeRepaired(body: Uint8Array): { readonly status: 'ok'; readonly tables: number } {
  return { status: 'ok', tables: new ByteReader(body).u32() }
}
