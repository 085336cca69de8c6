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
 * a rival. A busy key forgets the first attempt within 400 ms, and the retry would add a second coordinator to its queue.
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
  /**
   * What has been quick of each kind of write. The rest may always wait for another site. A quick delete may have found
   * nothing to write, so it speaks only for deletes, and only until one takes too long.
   */
  readonly #quickKinds = new Map<string, 'all' | 'delete' | 'none'>()
  #slowInARow = 0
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
    // A node that has turned slow alone needs them most. One slow write does not show that all have.
    const isQuick = this.#quick.get(target) || (this.#quick.has(target) && this.#slowInARow < 2)
    if (!isPlainWrite(fields) || !isSmall || !isQuick || this.#open + 1 > this.#saved) return false
    const quickOfKind = this.#quickKinds.get(kindOf(fields))
    if (quickOfKind !== 'all' && quickOfKind !== fields.op) return false
    this.#open++
    return true
  }

  ended(target: Target, hasTimedOut: boolean, nowMs: number): void {
    this.#open--
    if (!hasTimedOut) return
    this.#saved--
    target.standing?.doubt(nowMs, AVOIDED_MS)
  }

  /**
   * The hedge of a read at `target` has won. Writes that cannot leave a node early must now avoid that one. But
   * if all are slow, it is only the owner of a busy key, and its writes should keep meeting there.
   */
  overtaken(target: Target, nowMs: number): void {
    if (this.#slowInARow < 2) target.standing?.doubt(nowMs, AVOIDED_MS)
  }

  /** Takes the end of any attempt. */
  took(fields: Fields, target: Target, ms: number, isWritten = true): void {
    if (!isPlainWrite(fields)) return
    this.#saved = Math.min(MOST_SAVED, this.#saved + SHARE)
    // A refusal writes nothing, nor does the delete of a missing key. So they are quick on slow disks too.
    const [kinds, kind, isQuick] = [this.#quickKinds, kindOf(fields), ms < QUICK_MS]
    if (kinds.size > MOST_KINDS) kinds.clear()
    if (isQuick && !isWritten) return
    if (isQuick && fields.op === 'delete') return void kinds.set(kind, kinds.get(kind) ?? 'delete')
    this.#slowInARow = isQuick ? 0 : this.#slowInARow + 1
    if (isQuick || this.#quick.has(target)) this.#quick.set(target, isQuick)
    if (isQuick) kinds.set(kind, 'all')
    else if (ms >= SHORT_ATTEMPT_MS && kinds.get(kind) !== 'all') kinds.set(kind, 'none')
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
 *
 * An atomic write needs its time too. The node that forwards it finds out its fate and takes over by itself.
 */
function isPlainWrite(fields: Fields & { readonly [MAY_BE_SHORT]?: boolean }): boolean {
  return fields[MAY_BE_SHORT] ?? (!fields.ordered && (fields.op === 'put' || fields.op === 'delete'))
}
