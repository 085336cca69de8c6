/**
 * Cursors of watches as bytes. The server signs them and binds them to their range.
 *
 *   one key   1 │ digest of the state that was shown (16)
 *   prefix    2 │ read rules (4) │ members (2) │ { tag of the member (6) │ log (6) │ seq (6) } … │ scanning (1) │ last key
 *
 * The first byte 3 is taken by the encrypted cursors of narrow tokens (src/server/cursor-cipher.ts).
 *
 * A cursor travels in a header, so members are named by a hash of their id.
 */

import type { LogPosition } from '../../formats/record-fields.js'
import { DIGEST_BYTES, digestOf, liveCount } from '../../kernel/index.js'
import type { Scope } from '../membership/scope.js'

const OF_KEY = 1
const OF_PREFIX = 2
const HEAD_BYTES = 7
const NUMBER_BYTES = 6
const MEMBER_BYTES = 3 * NUMBER_BYTES

const NOT_FOUND = new Uint8Array(DIGEST_BYTES)

/** All states without a value have the same cursor. */
export function keyCursor(visible: Uint8Array | undefined): Buffer {
  const digest = visible === undefined || liveCount(visible) === 0 ? NOT_FOUND : digestOf(visible)
  // Not from Buffer's pool: a watch keeps it, and would keep 64 KiB alive with it.
  const cursor = Buffer.alloc(1 + DIGEST_BYTES, OF_KEY)
  cursor.set(digest, 1)
  return cursor
}

export function isKeyCursor(bytes: Uint8Array): boolean {
  return bytes.length === 1 + DIGEST_BYTES && bytes[0] === OF_KEY
}

/** Cursors of up to this many members are padded to one length. Each further length is for four times as many. */
const PADDED_MEMBERS = 16

/** The bytes to add to a prefix's cursor, so that its length does not tell the number of members. */
export function paddingOf(cursor: Uint8Array): number {
  const members = (cursor[5] ?? 0) * 256 + (cursor[6] ?? 0)
  let padded = PADDED_MEMBERS
  while (padded < members) padded *= 4
  return (padded - members) * MEMBER_BYTES
}

/** What a watch of a prefix has shown. */
export interface Progress {
  rules: ReadRules
  /** By member: all its changes up to here were shown. A member that is not named starts at its beginning. */
  readonly marks: Map<string, LogPosition>
  /** While the first listing goes on: its last key so far, or empty. */
  scannedTo: Uint8Array | undefined
}

/** What can change the result of a read without a write that a present member could tell of. */
export interface ReadRules {
  readonly copies: number
  /** The bucket shows only the newest value. */
  readonly newest: boolean
  /** The members that are gone. One may have joined, deleted keys and left again without any cursor naming it. */
  readonly formerMembers: number
}

/** The upper half of the three bytes of `formerMembers`, which no count of members reaches. */
const OF_GROUPS = 2 ** 23

/**
 * A group loses holders that stay members, and may move away and back while a watch is off. So its number is a hash
 * of its holders and its last move, and each change of those restarts its watches.
 */
export function formerMembersOf({ ring, partition, members }: Scope): number {
  if (partition === undefined) return ring.table.gone.filter((member) => !members.includes(member)).length
  return OF_GROUPS + (tagOf(`${ring.levelOfLastMove(partition)} ${members.toSorted()}`) % OF_GROUPS)
}

export function sameRules(one: ReadRules, other: ReadRules): boolean {
  return (
    one.copies === other.copies && one.newest === other.newest && one.formerMembers === other.formerMembers
  )
}

export function encodeProgress({ rules, marks, scannedTo }: Progress): Buffer {
  const bytes = Buffer.alloc(HEAD_BYTES + marks.size * MEMBER_BYTES + 1 + (scannedTo?.length ?? 0))
  bytes[0] = OF_PREFIX
  bytes.writeUIntBE(rules.formerMembers, 1, 3)
  bytes[4] = rules.copies * 2 + (rules.newest ? 1 : 0)
  let at = bytes.writeUInt16BE(marks.size, 5)
  for (const [member, { log, seq }] of marks)
    for (const number of [tagOf(member), log, seq]) at = bytes.writeUIntBE(number, at, NUMBER_BYTES)
  bytes[at] = scannedTo === undefined ? 0 : 1
  if (scannedTo !== undefined) bytes.set(scannedTo, at + 1)
  return bytes
}

/** Undefined if the bytes are no such cursor, or name a node that is not one of `members`. */
export function decodeProgress(cursor: Uint8Array, members: readonly string[]): Progress | undefined {
  const bytes = Buffer.from(cursor)
  if (bytes.length <= HEAD_BYTES || bytes[0] !== OF_PREFIX) return undefined
  const end = HEAD_BYTES + bytes.readUInt16BE(5) * MEMBER_BYTES
  if (end >= bytes.length) return undefined
  const byTag = new Map(members.map((member) => [tagOf(member), member]))
  const marks = new Map<string, LogPosition>()
  for (let at = HEAD_BYTES; at < end; at += MEMBER_BYTES) {
    const number = (index: number) => bytes.readUIntBE(at + index * NUMBER_BYTES, NUMBER_BYTES)
    const member = byTag.get(number(0))
    if (member === undefined) return undefined
    marks.set(member, { log: number(1), seq: number(2) })
  }
  return {
    rules: { formerMembers: bytes.readUIntBE(1, 3), copies: bytes[4]! >> 1, newest: (bytes[4]! & 1) === 1 },
    marks,
    scannedTo: bytes[end] === 0 ? undefined : bytes.subarray(end + 1),
  }
}

/** A 48-bit hash of a text, never 0. */
export function tagOf(text: string): number {
  let [high, low] = [0x811c9dc5, 0x9e3779b9]
  for (let at = 0; at < text.length; at++) {
    high = Math.imul(high ^ text.charCodeAt(at), 0x01000193)
    low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(at), 0x85ebca6b)
  }
  return (high >>> 16) * 2 ** 32 + (low >>> 0) || 1
}
