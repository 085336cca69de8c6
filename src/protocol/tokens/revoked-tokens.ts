/**
 * Frees the places of revoked tokens. A revocation is gossiped until EVERY member has shown, by its digest, that it has
 * it. Then it is given an end in the past, which retires it (tokens.ts): it leaves the gossip, and stays on the disks
 * among the latest retired records, where it still beats an old copy of the token.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import { RETIRED_AFTER_MS, type TokenRecord } from './tokens.js'

/** Fewer revocations than this stay in the gossip, so that members that join later get them too. */
const MIN_REVOKED = 256
/** A peer's digest may be some changes behind. */
const DIGESTS_REMEMBERED = 256

export class RevokedTokens {
  /** The number of the first set of records that had each revocation. Later sets have it too. */
  #since = new Map<string, number>()
  /** The numbers of recent sets, by their digests. */
  readonly #numbers = new Map<string, number>()
  /** By member: the number of the latest set that it has shown. */
  readonly #shown = new Map<string, number>()
  #number = 0
  /** True while there are many revocations, or the limit of tokens is near. */
  isDue = false

  /** Call it with each new set of gossiped records. */
  changed(records: readonly TokenRecord[], bytes: number, digest: Uint8Array): void {
    const [number, before] = [++this.#number, this.#since]
    this.#since = new Map()
    for (const { hash, revoked } of records) if (revoked) this.#since.set(hash, before.get(hash) ?? number)
    this.isDue = this.#since.size >= (bytes > limits.tokensBytes ? 1 : MIN_REVOKED)
    this.#numbers.set(latin1(digest), number)
    if (this.#numbers.size > DIGESTS_REMEMBERED) this.#numbers.delete(this.#numbers.keys().next().value!)
  }

  shown(member: string, digest: Uint8Array): void {
    const number = this.#numbers.get(latin1(digest))
    if (number !== undefined) this.#shown.set(member, number)
  }

  /** The retired forms of the revocations among `records` that all `others` have. */
  retire(records: readonly TokenRecord[], others: readonly string[], wallMs: number): TokenRecord[] {
    for (const member of this.#shown.keys()) if (!others.includes(member)) this.#shown.delete(member)
    const everywhere = Math.min(this.#number, ...others.map((member) => this.#shown.get(member) ?? 0))
    const nowMs = Math.floor(wallMs)
    // A second day covers clocks that are behind. A later `madeMs` wins the merge.
    const endsMs = Math.max(1, nowMs - 2 * RETIRED_AFTER_MS)
    return records
      .filter(({ hash, revoked }) => revoked && this.#since.get(hash)! <= everywhere)
      .map((record) => ({ ...record, madeMs: Math.max(nowMs, record.madeMs + 1), endsMs }))
  }
}
