/**
 * Lets only one of several concurrent regenerates of a session write, as after a double click on "sign in". Two that wrote
 * would end the session (session-generations.ts). Each first claims the old generation in an atomic key.
 *
 * Sessions need no majority, so a regenerate goes on without a claim if the cluster cannot decide.
 */
import type { AtomicBucket } from '../../client/atomic/atomic.js'
import type { Client } from '../../client/client.js'
import { anyKey } from '../keys.js'

/** Longer than a regenerate takes. If its process dies first, the session cannot be regenerated for this long. */
const CLAIM_MS = 10_000
/** A login waits this long for its claim. */
const WAIT_MS = 3_000
/** After two claims in a row have failed, logins do not wait for another for this long. One may just have been slow. */
const ASK_AGAIN_MS = 5_000

export class SessionClaims {
  readonly #claims: AtomicBucket<true> | undefined
  #failures = 0
  #failedMs = Number.NEGATIVE_INFINITY

  constructor(db: Partial<Pick<Client, 'atomic'>>, bucket: string) {
    this.#claims = db.atomic?.<true>(bucket)
  }

  /** Runs `regenerate`, unless another has claimed this generation. Undefined stands for one that did not happen. */
  async run<Written>(
    id: string,
    generation: string,
    regenerate: () => Promise<Written | undefined>,
  ): Promise<Written | undefined> {
    const claims = Math.abs(Date.now() - this.#failedMs) < ASK_AGAIN_MS ? undefined : this.#claims
    const key = anyKey(`${id}/${generation}`)
    const claim = await claims?.create(key, true, { ttlMs: CLAIM_MS, timeoutMs: WAIT_MS }).catch(() => {
      if (++this.#failures >= 2) this.#failedMs = Date.now()
      return undefined
    })
    if (claim) this.#failures = 0
    if (claim?.written === false) return undefined
    try {
      return await regenerate()
    } catch (error) {
      // The claim is released, so that the user can try again.
      if (claim) await claims!.delete(key, { version: claim.version, timeoutMs: WAIT_MS }).catch(() => {})
      throw error
    }
  }
}
