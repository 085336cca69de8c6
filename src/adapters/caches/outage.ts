/**
 * Lets a cache fail fast. While the cluster is away, callers wait only briefly, until any call succeeds. A failed call
 * may concern only its partition. So the cluster counts as away only if no node can be reached, or if reads of several
 * other keys all fail too, and no call succeeds meanwhile.
 *
 * The calls still run for the whole timeout. So a delete arrives if the cluster is back by then.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: Keyv also runs in browsers and workers, which have no node:timers

import { RotundaError } from '../../client/errors.js'
import type { CallOptions } from '../../client/options/call-options.js'

const WAIT_MS = 50
const PROBED_KEYS = 8
const PROBE_PAUSE_MS = 250
const PROBE_TIMEOUT_MS = 1_000
const CODES = ['UNREACHABLE', 'TIMEOUT', 'QUORUM_UNMET', 'NOT_READY', 'NOT_PASSED_ON']

type Await = <Result>(call: Promise<Result>) => Promise<Result>
type Probe = (key: string, options: CallOptions) => Promise<unknown>

export class Outage {
  readonly #probe: Probe
  readonly #awaited: Await
  /** The failure that began the outage, while that lasts. */
  #cause: RotundaError | undefined
  /** The latest round of probes, until the pause after it has ended. */
  #round: Promise<void> | undefined
  #probes = 0
  #successes = 0

  /** `probe` reads a key. Probes also end an outage during which the store is idle. `awaited` gets every call. */
  constructor(probe: Probe, awaited: Await) {
    this.#awaited = awaited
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
    this.#awaited(call).catch(() => {})
    if (this.#cause === undefined && this.#round === undefined) return call
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        const cause = this.#cause
        if (cause === undefined) return
        const message = `the cluster is unreachable, so the store stopped waiting after an earlier ${cause.code}`
        reject(new RotundaError({ code: cause.code, message, isRetryable: true, isIndeterminate }, { cause }))
      }
      const timer = setTimeout(() => (this.#cause ? giveUp() : void this.#round?.then(giveUp)), WAIT_MS)
      void call.then(resolve, reject).then(() => clearTimeout(timer))
    })
  }

  async #learnFrom(call: Promise<unknown>): Promise<void> {
    try {
      await call
      this.#successes++
      this.#cause = undefined
    } catch (error) {
      if (!isOutage(error)) return
      if (error.code === 'UNREACHABLE') this.#cause = error
      this.#round ??= this.#probeKeys(error)
    }
  }

  async #probeKeys(failure: RotundaError): Promise<void> {
    const successes = this.#successes
    // New keys each time, so that they do not stay in the partitions that fail.
    const probes = Array.from({ length: PROBED_KEYS }, () =>
      this.#probe(`probe-${this.#probes++}`, { timeoutMs: PROBE_TIMEOUT_MS }).catch((error) => {
        // Any other error is an answer of the cluster, or the client was closed.
        if (isOutage(error)) throw error
      }),
    )
    const isAway = await Promise.any(probes).then(
      () => false,
      () => successes === this.#successes,
    )
    this.#cause = isAway ? failure : undefined
    setTimeout(() => {
      this.#round = this.#cause && this.#probeKeys(this.#cause)
    }, PROBE_PAUSE_MS).unref?.()
  }
}

function isOutage(error: unknown): error is RotundaError {
  return CODES.includes((error as RotundaError)?.code)
}
