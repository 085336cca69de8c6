/**
 * Counts the requests under way by caller, so that under overload the busiest caller is refused first.
 *
 * A request that has begun cannot be taken back. So at the limit, a caller with at most half as many requests under way
 * as the busiest one is admitted *beyond* the limit. The busy ones are refused until the total has fallen below it
 * again, which gives their slots to the others. Among equally busy callers none is preferred.
 *
 * There are two levels. Tokens compete with each other (so do certificates, and addresses without either), and the
 * subjects of one token's narrow tokens compete within it. A tenant gains nothing by inventing subjects.
 */
import { limits } from '../common/limits.js'
import type { Caller } from './access.js'

/** How far beyond the limit a light caller may go. Subjects stop earlier, which leaves room for other tokens. */
const TOKEN_HEADROOM = 2
const SUBJECT_HEADROOM = 1.5

/** A caller with requests under way. It exists only while it has some, so the limit on requests bounds their number. */
export interface Share {
  readonly id: string
  underWay: number
  /** For a subject: the share of its token. */
  readonly parent: Share | undefined
  subjects: Level | undefined
  /** For the doctor. Set when it is first refused. */
  name: string | undefined
}

/** Who holds a connection or a watch. `from` is the client's address. */
export interface Holder {
  readonly caller: Caller | undefined
  readonly from: string | null | undefined
}

/** Its `id` and `subject`. A leak is the fault of one program, so the hosts that share a token compete like subjects. */
export function idsOf({ caller, from }: Holder): [id: string, subject: string] {
  const id = caller?.hash ?? caller?.certificate?.name
  return id === undefined ? [from ?? '', ''] : [id, caller?.narrow?.subject ?? from ?? '']
}

/** Callers that compete with each other. */
class Level {
  readonly shares = new Map<string, Share>()
  /** At index n: how many callers have more than n requests under way. So its length is the count of the busiest. */
  readonly #above: number[] = []
  total = 0

  get most(): number {
    return this.#above.length
  }

  take(id: string, parent: Share | undefined): Share {
    let share = this.shares.get(id)
    if (share === undefined) {
      share = { id, underWay: 0, parent, subjects: undefined, name: undefined }
      this.shares.set(id, share)
    }
    if (share.underWay === this.#above.length) this.#above.push(1)
    else this.#above[share.underWay]!++
    share.underWay++
    this.total++
    return share
  }

  release(share: Share): void {
    this.total--
    if (--this.#above[--share.underWay]! === 0) this.#above.pop()
    if (share.underWay === 0) this.shares.delete(share.id)
  }
}

function isLight(underWay: number, most: number): boolean {
  return 2 * (underWay + 1) <= most
}

/** `id` names a token, certificate or address. `subject` is '' if there is none. */
export class FairShares {
  readonly #callers = new Level()

  /** Counts a request until `release`. */
  take(id: string, subject: string): Share {
    const share = this.#callers.take(id, undefined)
    if (subject === '') return share
    share.subjects ??= new Level()
    return share.subjects.take(subject, share)
  }

  release(share: Share): void {
    share.parent?.subjects?.release(share)
    this.#callers.release(share.parent ?? share)
  }

  /** The factor by which this caller's next request may exceed the limit: 1 unless another is much busier. */
  headroom(id: string, subject: string): number {
    const { underWay = 0, subjects } = this.#callers.shares.get(id) ?? {}
    if (isLight(underWay, this.#callers.most)) return TOKEN_HEADROOM
    const ofToken = underWay - (subjects?.total ?? 0)
    const own = subject === '' ? ofToken : (subjects?.shares.get(subject)?.underWay ?? 0)
    return isLight(own, Math.max(ofToken, subjects?.most ?? 0)) ? SUBJECT_HEADROOM : 1
  }

  /** The share to name for a refused request. Undefined if its caller is not among the busiest, or has few requests. */
  flooder(id: string, subject: string): Share | undefined {
    const share = this.#callers.shares.get(id)
    if (share === undefined || isLight(share.underWay, this.#callers.most)) return undefined
    const own = share.subjects?.shares.get(subject)
    if (own !== undefined && own.underWay >= limits.floodRequests) return own
    // A token is not blamed for one of its subjects.
    const isSpread = 2 * (share.subjects?.most ?? 0) <= share.underWay
    return isSpread && share.underWay >= limits.floodRequests ? share : undefined
  }
}
