/**
 * Makes a backup hold each transaction whole or not at all. Keys are copied one by one, so a transaction may have written
 * some of them before their copy and others after it. Its record has all writes, and the backup *rolls forward*:
 *
 *     scan         copy the keys, and scan before records expire         scan         scan
 *     old          taken                                                 taken        late
 *
 * A scan finishes the committed transactions that it lists. Each counts by the first scan that saw it:
 *
 * - `old` ones were whole before the first key was copied. Their writes are not made again, since a key may have been
 *   deleted and collected since. But they keep an earlier write from being made.
 * - `taken` ones include all of which a copied row can show a write.
 * - A scan is no snapshot, and may miss a transaction on which a taken one builds. The next scan has it. So a `late` one is
 *   taken if it precedes a taken one on some key.
 *
 * Of the taken writes of a key, the one with the highest stamp replaces an older row.
 */
import { ByteReader, ByteWriter, writeShortBytes } from '../../formats/bytes.js'
import { atomicBucket } from '../atomic/key-space.js'
import { NO_NAMES } from '../atomic/names.js'
import { decodeRegister, encodeAccepted } from '../atomic/register.js'
import { type LayoutSource, rowKeyIn } from '../groups/layout.js'
import type { CommittedRecord } from '../transactions/record.js'

const NOTHING = new Uint8Array(0)

/** What a committed transaction did to one key. */
export interface Touch {
  readonly rowKey: Uint8Array
  readonly stamp: number
  /** The register that its write makes of a missing key. Empty if it only read the key. */
  readonly written: Uint8Array
}

/**
 * A write is accepted at its stamp. The cluster has had only the hold at that ballot, which ends in the same write. Any
 * higher ballot may have the next hold there, which a restore must not replace.
 */
export function touchesOf({ parts, begunMs: wallMs }: CommittedRecord, membership: LayoutSource): Touch[] {
  return parts.map(({ bucket, key, stamp, write }) => {
    const state = write && { ...write, version: stamp, wallMs, names: NO_NAMES, horizon: stamp }
    const rowKey = rowKeyIn(membership, atomicBucket(bucket), key)
    return { rowKey, stamp, written: state === undefined ? NOTHING : encodeAccepted(stamp, state) }
  })
}

export function encodeTouches(touches: readonly Touch[]): Uint8Array {
  const writer = new ByteWriter(256)
  for (const { rowKey, stamp, written } of touches) {
    writeShortBytes(writer, rowKey)
    writer.u53(stamp)
    writer.bytes(written)
  }
  return writer.take()
}

/** Throws WireError. */
export function decodeTouches(bytes: Uint8Array): Touch[] {
  const [body, touches] = [new ByteReader(bytes), [] as Touch[]]
  while (body.left > 0)
    touches.push({ rowKey: body.raw(body.u16()), stamp: body.u53(), written: body.bytes() })
  return touches
}

export const STANDINGS = ['old', 'taken', 'late'] as const
export type Standing = (typeof STANDINGS)[number]

/** A touch, as far as the rule needs it. */
export interface Trace {
  /** Equal for the traces of one key. */
  readonly key: string
  /** Equal for the traces of one transaction. */
  readonly transaction: number
  readonly standing: Standing
  readonly writes: boolean
}

/**
 * The rule. It gets all traces twice, key by key and the highest stamp first: through `note`, and then through `picks`.
 * Without late ones the first pass is not needed. It remembers only late transactions.
 */
export class Redo {
  /** The late transactions that come just before each late one. */
  readonly #before = new Map<number, number[]>()
  readonly #taken = new Set<number>()
  #noted: Trace | undefined
  #decidedKey: string | undefined

  note(trace: Trace): void {
    const next = this.#noted
    this.#noted = trace
    if (trace.standing !== 'late' || next?.key !== trace.key) return
    if (this.#isTaken(next)) this.#take(trace.transaction)
    else this.#before.getOrInsert(next.transaction, []).push(trace.transaction)
  }

  /** True for the write that a row of its key must not be older than. */
  picks(trace: Trace): boolean {
    if (trace.key === this.#decidedKey || !trace.writes || !this.#isTaken(trace)) return false
    this.#decidedKey = trace.key
    return trace.standing !== 'old'
  }

  #isTaken({ standing, transaction }: Trace): boolean {
    return standing !== 'late' || this.#taken.has(transaction)
  }

  #take(first: number): void {
    for (const open = [first]; open.length > 0;) {
      const transaction = open.pop()!
      this.#taken.add(transaction)
      for (const earlier of this.#before.get(transaction) ?? []) open.push(earlier)
      this.#before.delete(transaction)
    }
  }
}

/**
 * A key's object with the write of a `Touch`; undefined if it is not older than that. With `keepsGone`, a key without a
 * value gets only the write that holds it: the version of a collected key is lost.
 */
export function rolledForward(
  object: Uint8Array | undefined,
  written: Uint8Array,
  keepsGone = false,
): Uint8Array | undefined {
  const [{ accepted, state }, write] = [decodeRegister(object), decodeRegister(written).state!]
  if ((state?.version ?? accepted) >= write.version) return undefined
  if (keepsGone && state?.value === undefined && state?.hold?.stamp !== write.version) return undefined
  return encodeAccepted(write.version, {
    ...state,
    ...write,
    names: state?.names ?? NO_NAMES,
    hold: undefined,
  })
}
