/** Finds the API tokens that fail clients or soon will, for the doctor, the metrics and the log. */
import { limits } from '../../../common/limits.js'
import type { TokenMistake, TokensJson } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import { idOf, type TokenRecord } from '../../../protocol/tokens/tokens.js'
import type { TokenObserver } from '../../1-base/api/administration.js'
import type { LastUses } from './last-uses.js'
import type { TokenService } from './tokens.js'

/** A use this long before the expiry counts, so that a monthly job does. */
const IN_USE_MS = 45 * 24 * 3_600_000
/** A refusal or a mistake is reported for this long. */
const RECENT_MS = 60_000
/** A report names at most this many tokens. */
const MAX_NAMED = 10

export class TokenMonitor implements TokenObserver {
  readonly lastUses: LastUses
  /** Requests since the start. */
  readonly counts = { expired: 0, missing: 0, malformed: 0 }
  readonly #clock: Clock
  readonly #tokens: Pick<TokenService, 'book' | 'stored' | 'expired'>
  /** The latest refusal of each expired token, in monotonic time. */
  readonly #refusals = new Map<TokenRecord, number>()
  readonly #mistakes = new Map<TokenMistake, { readonly from: string; readonly atMs: number }>()

  constructor(clock: Clock, tokens: Pick<TokenService, 'book' | 'stored' | 'expired'>, lastUses: LastUses) {
    this.#clock = clock
    this.#tokens = tokens
    this.lastUses = lastUses
  }

  /** Counts only if the token has expired: anybody can send an unknown one, and a revoked one is meant to fail. */
  refused(hash: string): void {
    const token = this.#tokens.expired(hash)
    if (token === undefined) return
    this.counts.expired++
    if (this.#refusals.size < MAX_NAMED || this.#refusals.has(token))
      this.#refusals.set(token, this.#clock.monotonicMs())
  }

  expiredWithId(id: string): TokenRecord | undefined {
    return this.#tokens.stored.find((token) => idOf(token) === id && this.#tokens.expired(token.hash))
  }

  /** For a request that --require-auth would refuse. */
  servedWithoutToken(mistake: TokenMistake | undefined, from: string): void {
    this.counts[mistake === undefined ? 'missing' : 'malformed']++
    if (mistake !== undefined) this.#mistakes.set(mistake, { from, atMs: this.#clock.monotonicMs() })
  }

  /** The tokens in use that are about to expire, or just have: their next call is still to fail. */
  get expiring(): TokenRecord[] {
    const wallMs = this.#clock.wallMs()
    return this.#tokens.book.live.filter((token) => {
      const { madeMs, endsMs } = token
      const lifeMs = endsMs - madeMs
      if (endsMs === 0 || Math.abs(endsMs - wallMs) >= Math.min(lifeMs / 4, limits.certificateWarningMs))
        return false
      return (this.lastUses.timeOf(token) ?? 0) >= endsMs - Math.min(lifeMs / 2, IN_USE_MS)
    })
  }

  /** Also forgets what is no longer recent. */
  report(): TokensJson {
    const [sinceMs, wallMs] = [this.#clock.monotonicMs() - RECENT_MS, this.#clock.wallMs()]
    for (const [token, atMs] of this.#refusals)
      if (atMs < sinceMs || this.#tokens.expired(token.hash) === undefined) this.#refusals.delete(token)
    const tokens = new Set([
      ...this.#refusals.keys(),
      ...this.expiring.sort((one, other) => one.endsMs - other.endsMs),
    ])
    return {
      expiring: [...tokens].slice(0, MAX_NAMED).map((token) => ({
        id: idOf(token),
        name: token.name,
        leftSeconds: Math.ceil((token.endsMs - wallMs) / 1_000),
        isRefused: this.#refusals.has(token),
      })),
      mistakes: [...this.#mistakes].flatMap(([mistake, { from, atMs }]) =>
        atMs < sinceMs ? [] : { mistake, from },
      ),
    }
  }
}
