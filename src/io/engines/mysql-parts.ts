/**
 * Stores a value that is too large for the server's `max_allowed_packet` in several rows. Replicas merge siblings that
 * each accepted separately, so no limit on writes prevents one.
 *
 *     its key              a pointer: PREFIX, and the SHA-256 of the key
 *     the pointer, 0       the first part
 *     the pointer, 1       …
 */
import { createHash } from 'node:crypto'
import { asBuffer, latin1 } from '../../common/encoding/bytes.js'
import type { BatchOperation } from '../../ports/engine.js'
import type { MysqlSession } from './mysql-session.js'

/** No key of a node begins like this. */
const PREFIX = Buffer.from('\xffrotunda part', 'latin1')
const POINTER_BYTES = PREFIX.length + 32
const PART_BYTES = 4 * 1024 * 1024
/** The rest of a statement: its key and its head. */
const MARGIN_BYTES = 4_096

/** An SQL condition. */
export const IS_PART = `(k BETWEEN X'${PREFIX.toString('hex')}' AND X'${PREFIX.toString('hex')}${'ff'.repeat(33)}')`

export class MysqlParts {
  readonly #largestBytes: number
  /** The number of parts, by pointer. Only this session writes the table, and it is opened anew after a failed commit. */
  readonly #counts = new Map<string, number>()

  private constructor(largestBytes: number) {
    this.#largestBytes = largestBytes
  }

  static async open(writer: MysqlSession, table: string): Promise<MysqlParts> {
    const [[packetBytes]] = (await writer.query('SELECT @@max_allowed_packet')) as [[unknown]]
    const parts = new MysqlParts(Number(packetBytes) - MARGIN_BYTES)
    for (const [key] of (await writer.query(`SELECT k FROM ${table} WHERE ${IS_PART} ORDER BY k`)) as [
      Buffer,
    ][])
      parts.#counts.set(latin1(key.subarray(0, POINTER_BYTES)), key[POINTER_BYTES]! + 1)
    return parts
  }

  /** The operation, with those that remove the key's old parts and write its new ones. */
  split(operation: BatchOperation): BatchOperation[] {
    const isLarge = operation.type === 'put' && operation.value.length > this.#largestBytes
    if (!isLarge && this.#counts.size === 0) return [operation]
    const pointer = pointerOf(operation.key)
    const keys = (length = 0) => Array.from({ length }, (_, at) => partKey(pointer, at))
    const old = keys(this.#counts.get(latin1(pointer))).map((key) => ({ type: 'del', key }) as const)
    this.#counts.delete(latin1(pointer))
    if (!isLarge) return [...old, operation]
    const parts = keys(Math.ceil(operation.value.length / PART_BYTES)).map((key, at) => ({
      ...operation,
      key,
      value: operation.value.subarray(at * PART_BYTES, (at + 1) * PART_BYTES),
    }))
    this.#counts.set(latin1(pointer), parts.length)
    return [...old, ...parts, { ...operation, value: pointer }]
  }
}

export function isPointer(key: Uint8Array, value: Uint8Array): boolean {
  return value.length === POINTER_BYTES && value[0] === PREFIX[0] && pointerOf(key).equals(value)
}

/** One statement reads the key again with its parts, since a commit may have replaced them. */
export async function readParts(
  session: MysqlSession,
  table: string,
  key: Uint8Array,
): Promise<Uint8Array | undefined> {
  const pointer = pointerOf(key)
  const sql = `SELECT k, v FROM ${table} WHERE k = ? OR k BETWEEN ? AND ? ORDER BY k`
  const rows = (await session.execute(sql, [asBuffer(key), pointer, partKey(pointer, 0xff)])) as [
    Buffer,
    Buffer,
  ][]
  const own = rows.find(([other]) => other.equals(key))
  if (own === undefined || !pointer.equals(own[1])) return own?.[1]
  return Buffer.concat(rows.filter((row) => row !== own).map(([, part]) => part))
}

function pointerOf(key: Uint8Array): Buffer {
  return Buffer.concat([PREFIX, createHash('sha256').update(key).digest()])
}

function partKey(pointer: Buffer, number: number): Buffer {
  return Buffer.concat([pointer, Buffer.of(number)])
}
