/**
 * The named writes that this replica has held lately, in memory. A row names only the last 16 that were replaced, and not
 * when. So on a busy key it cannot tell a retry that was applied and overwritten from one whose first attempt never arrived.
 *
 * An operation that is missing here was not applied since a given time, unless one of these has happened since then:
 *
 * - the replica has started, or has lost a commit;
 * - another write has taken the operation's slot;
 * - the row has *skipped* a write: it took in a dot whose version was replaced already.
 *
 * All times are those of versions. Keys and operations share slots, which causes needless doubt and no wrong answer.
 */
import { limits } from '../../common/limits.js'
import { CODES, dotCount, forEachSibling, objectAt } from '../../kernel/index.js'
import { TOO_LATE } from '../coordinator/retry-marks.js'
import type { WriteFields } from '../effects.js'

const SLOTS = limits.replacedWrites
/** The numbers of a slot: an operation's hash and time, the latest time that it has forgotten, and that of a key's skip. */
const [HASH, HELD_MS, FORGOTTEN_MS, SKIPPED_MS, NUMBERS] = [0, 1, 2, 3, 4]
/** A name that comes again later than this, and without an age, is a new write. */
const LATEST_ATTEMPT_MS = 2 * limits.maxTimeoutMs

export class ReplacedWrites {
  readonly #slots = new Float64Array(SLOTS * NUMBERS)
  /** Nothing is known of the versions up to this time. */
  #unknownMs: number
  #latestMs = 0
  #keyHash = 0

  constructor(startedMs: number) {
    this.#unknownMs = startedMs
  }

  /** Records a change of a row. `before` or `after` is undefined if the key has no row then. */
  note(rowKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    this.#keyHash = hashOf(0, rowKey, 0, rowKey.length)
    if (before !== undefined) forEachSibling(before, objectAt(before), this.#hold)
    if (after === undefined) return
    const known = before === undefined ? 0 : dotCount(before, objectAt(before))
    if (dotCount(after, objectAt(after)) <= known + 1) return
    const at = slotOf(this.#keyHash) + SKIPPED_MS
    this.#slots[at] = Math.max(this.#slots[at]!, latestMsIn(after))
  }

  readonly #hold = (row: Uint8Array, wallMs: number, from: number, to: number): void => {
    if (from === to) return
    const slots = this.#slots
    const hash = hashOf(this.#keyHash, row, from, to)
    const at = slotOf(hash)
    const heldMs = slots[at + HELD_MS]!
    if (slots[at + HASH] !== hash)
      slots[at + FORGOTTEN_MS] = Math.max(slots[at + FORGOTTEN_MS]!, Math.min(heldMs, wallMs))
    if (wallMs < heldMs) return
    slots[at + HASH] = hash
    slots[at + HELD_MS] = wallMs
    this.#latestMs = Math.max(this.#latestMs, wallMs)
  }

  /** A row was lost, so what has replaced an operation may be gone. */
  forget(): void {
    this.#unknownMs = Math.max(this.#unknownMs, this.#latestMs)
  }

  /** CODES.ALREADY for a write that was applied, TOO_LATE for one that may undo a later write, or 0. */
  check(rowKey: Uint8Array, row: Uint8Array, write: WriteFields): number {
    const { operation, wallMs, firstSentMs } = write
    // An update judges the row itself. Its attempt may have been dropped by a rival that had not seen it.
    if (operation.length === 0 || (write.deriver !== undefined && !write.tombstone)) return 0
    const slots = this.#slots
    const keyHash = hashOf(0, rowKey, 0, rowKey.length)
    const hash = hashOf(keyHash, operation, 0, operation.length)
    const at = slotOf(hash)
    const sinceMs = (firstSentMs ?? wallMs) - limits.repeatClockMarginMs
    const heldMs = slots[at + HASH] === hash ? slots[at + HELD_MS]! : 0
    if (heldMs > Math.max(this.#unknownMs, Math.min(sinceMs, wallMs - LATEST_ATTEMPT_MS)))
      return row.length === 0 ? TOO_LATE : CODES.ALREADY
    if (firstSentMs === undefined || row.length === 0) return 0
    const doubtMs = Math.max(this.#unknownMs, slots[at + FORGOTTEN_MS]!, slots[slotOf(keyHash) + SKIPPED_MS]!)
    // With the margin, the client's own write just before would count as a later one.
    return doubtMs >= sinceMs && latestMsIn(row) > firstSentMs ? TOO_LATE : 0
  }
}

function latestMsIn(row: Uint8Array): number {
  let latestMs = 0
  forEachSibling(row, objectAt(row), (_, wallMs) => {
    latestMs = Math.max(latestMs, wallMs)
  })
  return latestMs
}

/** 53 bits, from two multiplicative hashes. It runs for every write, where a call of the kernel would cost more. */
function hashOf(seed: number, bytes: Uint8Array, from: number, to: number): number {
  let low = (seed >>> 0) ^ 0x811c9dc5
  let high = (seed / 2 ** 32) ^ 0x41c6ce57
  for (let at = from; at < to; at++) {
    low = Math.imul(low ^ bytes[at]!, 0x9e3779b1)
    high = Math.imul(high ^ bytes[at]!, 0x5f356495)
    low ^= high >>> 15
    high ^= low >>> 13
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0)
}

function slotOf(hash: number): number {
  return ((hash >>> 0) % SLOTS) * NUMBERS
}
