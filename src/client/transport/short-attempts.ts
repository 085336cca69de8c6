/**
 * Decides which writes begin with a short attempt. A node that has just fallen sick then holds a write for 400 ms, not
 * for its share of the timeout, and the retry goes to another. If all nodes have turned slow, retries only add to their
 * load. So attempts are short only while writes are quick, and those that time out are a small share of all.
 *
 * A node gives up on sick owners that cannot answer within the attempt's time. If fallbacks stood in, the result would be
 * sloppy, although the caller has time for an exact one. So a short attempt is strict, and none is made while that would
 * probably fail.
 */
import type { Fields, Target } from './target.js'

export const SHORT_ATTEMPT_MS = 400
/**
 * Marks the write of an exact update among the fields of its request, and is not sent. It is false once the update has met
 * a rival: a retry that finds the key changed cannot tell whether its first attempt was stored, and must fail.
 */
export const MAY_BE_SHORT = Symbol()
/** A quick write takes less. */
const QUICK_MS = 40
/** With more kinds of write, all are forgotten. One quick write teaches each again. */
const MOST_KINDS = 256
const SMALL_BYTES = 16_384
/** Each write earns this part of a short attempt that times out, and at most this many are saved. */
const SHARE = 0.05
const MOST_SAVED = 10
/** A node that has let one time out is avoided this long, in which its probes can show that it is sick. */
const AVOIDED_MS = 2_000
/** No attempt is short this long after a call has needed fallbacks. */
const PAUSE_MS = 60_000

export class ShortAttempts {
  /** Whether a node's last write was quick. It lacks the nodes that have never had a quick one. */
  readonly #quick = new WeakMap<Target, boolean>()
  /** The kinds of write that have been quick. Others may always wait for another site. */
  readonly #quickKinds = new Set<string>()
  #wasLastQuick = false
  #saved = MOST_SAVED
  #open = 0
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  /** True if a key may lack a quorum of healthy owners. */
  isPaused(sickNodes: number, nowMs: number): boolean {
    return sickNodes > 1 || nowMs < this.#pausedUntilMs
  }

  pause(nowMs: number): void {
    this.#pausedUntilMs = nowMs + PAUSE_MS
  }

  /** True if the first attempt of this request is short; call `ended` for it. */
  begin(fields: Fields, target: Target): boolean {
    const isSmall = ((fields.value as Uint8Array | undefined)?.length ?? 0) <= SMALL_BYTES
    // A node that has turned slow alone needs them most.
    const isQuick = this.#quick.get(target) || (this.#quick.has(target) && this.#wasLastQuick)
    if (!isPlainWrite(fields) || !isSmall || !isQuick || this.#open + 1 > this.#saved) return false
    if (!this.#quickKinds.has(kindOf(fields))) return false
    this.#open++
    return true
  }

  ended(target: Target, hasTimedOut: boolean, nowMs: number): void {
    this.#open--
    if (!hasTimedOut) return
    this.#saved--
    target.standing?.doubt(nowMs, AVOIDED_MS)
  }

  /** Takes the end of any attempt. */
  took(fields: Fields, target: Target, ms: number, isWritten = true): void {
    if (!isPlainWrite(fields)) return
    this.#saved = Math.min(MOST_SAVED, this.#saved + SHARE)
    // A refusal writes nothing, nor does the delete of a missing key. So they are quick on slow disks too.
    if ((!isWritten || fields.op === 'delete') && ms < QUICK_MS) return
    this.#wasLastQuick = ms < QUICK_MS
    if (this.#wasLastQuick || this.#quick.has(target)) this.#quick.set(target, this.#wasLastQuick)
    if (this.#wasLastQuick && this.#quickKinds.add(kindOf(fields)).size > MOST_KINDS) this.#quickKinds.clear()
  }
}

/** A bucket may have a `w` of its own. */
function kindOf({ bucket, w }: Fields): string {
  return `${w} ${bucket}`
}

/**
 * An ordered write waits for the same owner through any node. A change of a document is not safe to repeat without need:
 * a recent delete or put makes the node refuse the repeat, and a busy document forgets it before the first attempt comes.
 * An exact update differs in both: any owner may decide it, and its condition stops a late attempt.
 */
function isPlainWrite(fields: Fields & { readonly [MAY_BE_SHORT]?: boolean }): boolean {
  return fields[MAY_BE_SHORT] ?? (!fields.ordered && (fields.op === 'put' || fields.op === 'delete'))
}
