/**
 * Lets a cache fail fast. Once a call has found the cluster away, callers wait only briefly, until any call succeeds.
 *
 * Their calls still run for the whole timeout. So a delete arrives if the cluster is back by then, and neither a slow
 * cluster nor one bad key makes the outage last.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: Keyv also runs in browsers and workers, which have no node:timers
import type { CallOptions } from '../client/client.js'
import { RotundaError } from '../client/errors.js'

const WAIT_MS = 50
const PROBE_AFTER_MS = 250
const PROBE_TIMEOUT_MS = 1_000
const CODES = ['UNREACHABLE', 'TIMEOUT', 'QUORUM_UNMET', 'NOT_READY', 'NOT_PASSED_ON']

export class Outage {
  readonly #probe: (options: CallOptions) => Promise<unknown>
  /** The last failure, while the outage lasts. */
  #cause: RotundaError | undefined
  #isProbing = false

  /** `probe` reads any key. It ends an outage during which the store is idle. */
  constructor(probe: (options: CallOptions) => Promise<unknown>) {
    this.#probe = probe
  }

  read<Result>(call: Promise<Result>): Promise<Result> {
    return this.#guard(call, false)
  }

  write<Result>(call: Promise<Result>): Promise<Result> {
    return this.#guard(call, true)
  }

  #guard<Result>(call: Promise<Result>, isIndeterminate: boolean): Promise<Result> {
    void this.#learnFrom(call)
    if (this.#cause === undefined) return call
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        const cause = this.#cause
        if (cause === undefined) return
        const message = `the cluster is away, so the store waited only ${WAIT_MS} ms after an earlier ${cause.code}`
        reject(new RotundaError({ code: cause.code, message, isRetryable: true, isIndeterminate }, { cause }))
      }
      const timer = setTimeout(giveUp, WAIT_MS)
      void call.then(resolve, reject).then(() => clearTimeout(timer))
    })
  }

  async #learnFrom(call: Promise<unknown>): Promise<void> {
    try {
      await call
      this.#cause = undefined
    } catch (error) {
      if (!isOutage(error)) return
      this.#cause = error
      this.#probeLater()
    }
  }

  #probeLater(): void {
    if (this.#isProbing) return
    this.#isProbing = true
    const probe = async (): Promise<void> => {
      // Any other error is an answer of the cluster, or the client was closed.
      const isAway = await this.#probe({ timeoutMs: PROBE_TIMEOUT_MS }).then(() => false, isOutage)
      this.#isProbing = false
      if (!isAway) this.#cause = undefined
      else if (this.#cause !== undefined) this.#probeLater()
    }
    setTimeout(probe, PROBE_AFTER_MS).unref?.()
  }
}

function isOutage(error: unknown): error is RotundaError {
  return CODES.includes((error as RotundaError)?.code)
}
