/** What this node's clients get: their requests for keys, counted by kind and by cause of failure. */

import type { ErrorCode } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import type {
  ClientsJson,
  FloodJson,
  RequestKind,
  ShortageJson,
} from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Service } from '../../1-base/service.js'

const KINDS = ['read', 'write'] as const satisfies readonly RequestKind[]

/** The errors that are the cluster's fault. Any other answer counts as `ok`. */
const CAUSES: readonly ErrorCode[] = [
  'QUORUM_UNMET',
  'TIMEOUT',
  'STORAGE_FULL',
  'OVERLOADED',
  'NOT_READY',
  'INTERNAL',
]
const OUTCOMES = ['ok', ...CAUSES] as const

const SAMPLE_MS = 5_000

export class ClientOutcomes implements Service {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #counts = { read: OUTCOMES.map(() => 0), write: OUTCOMES.map(() => 0) }
  /** For each kind: when a request last failed, and the count of `ok` at that time. */
  readonly #lastFailure: Partial<Record<RequestKind, { readonly atMs: number; readonly ok: number }>> = {}
  /** Earlier counts, oldest first. The first one is where the window begins. */
  readonly #samples: { readonly atMs: number; readonly read: number[]; readonly write: number[] }[] = []
  /** By caller. An entry ends `limits.clientOutcomesMs` after its last refusal. */
  readonly #floods = new Map<
    string,
    { refused: number; underWay: number; isAlone: boolean; lastMs: number }
  >()
  /** An entry ends in the same way. */
  readonly #shortages = new Map<ShortageJson['of'], Omit<ShortageJson, 'lastSeconds'> & { lastMs: number }>()
  /** Since the start. */
  readonly refusedForRoom = { connections: 0, watches: 0, subscriptions: 0 }
  failed = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.tick(clock.monotonicMs())
  }

  count(kind: RequestKind, error: ErrorCode | undefined): void {
    const counts = this.#counts[kind]
    const outcome = error === undefined ? 0 : CAUSES.indexOf(error) + 1
    counts[outcome]!++
    if (outcome === 0) return
    this.failed++
    this.#lastFailure[kind] = { atMs: this.#clock.monotonicMs(), ok: counts[0]! }
  }

  flooded(caller: string, underWay: number, isAlone = false): void {
    const floods = this.#floods
    const flood = floods.get(caller) ?? { refused: 0, underWay, isAlone, lastMs: 0 }
    if (flood.refused++ === 0) {
      // The caller that was refused longest ago makes room. One that floods now is refused all the time.
      if (floods.size >= limits.floodsNamed)
        floods.delete([...floods].reduce((one, other) => (other[1].lastMs < one[1].lastMs ? other : one))[0])
      floods.set(caller, flood)
    }
    flood.underWay = Math.max(flood.underWay, underWay)
    flood.isAlone &&= isAlone
    flood.lastMs = this.#clock.monotonicMs()
  }

  crowded(of: ShortageJson['of'], isRefused: boolean, heaviest?: ShortageJson['heaviest']): void {
    const before = this.#shortages.get(of)
    this.refusedForRoom[of] += Number(isRefused)
    this.#shortages.set(of, {
      of,
      refused: (before?.refused ?? 0) + Number(isRefused),
      closed: (before?.closed ?? 0) + Number(!isRefused),
      heaviest: heaviest ?? before?.heaviest ?? null,
      lastMs: this.#clock.monotonicMs(),
    })
  }

  tick(nowMs: number): void {
    const samples = this.#samples
    if (nowMs - (samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) < SAMPLE_MS) return
    for (const [caller, { lastMs }] of this.#floods)
      if (nowMs - lastMs >= limits.clientOutcomesMs) this.#floods.delete(caller)
    for (const { of, lastMs } of this.#shortages.values())
      if (nowMs - lastMs >= limits.clientOutcomesMs) this.#shortages.delete(of)
    samples.push({ atMs: nowMs, read: [...this.#counts.read], write: [...this.#counts.write] })
    while (samples.length > 1 && nowMs - samples[1]!.atMs >= limits.clientOutcomesMs) samples.shift()
  }

  /** Counts since the start. Zeros are included, or Prometheus would miss the first failures. */
  get totals(): readonly (readonly [kind: RequestKind, outcome: string, requests: number])[] {
    return KINDS.flatMap((kind) =>
      OUTCOMES.map((outcome, index) => [kind, outcome, this.#counts[kind][index]!] as const),
    )
  }

  get floods(): readonly Required<FloodJson>[] {
    const nowMs = this.#clock.monotonicMs()
    return [...this.#floods].map(([caller, { lastMs, ...flood }]) => ({
      caller,
      ...flood,
      lastRefusedSeconds: Math.round((nowMs - lastMs) / 1_000),
    }))
  }

  get shortages(): readonly ShortageJson[] {
    const nowMs = this.#clock.monotonicMs()
    return [...this.#shortages.values()].map(({ lastMs, ...shortage }) => ({
      ...shortage,
      lastSeconds: Math.round((nowMs - lastMs) / 1_000),
    }))
  }

  /** The kinds of request that have failed within about `limits.clientOutcomesMs`. */
  get failing(): readonly ClientsJson[] {
    return KINDS.flatMap((kind) => {
      const before = this.#samples[0]![kind]
      const recent = this.#counts[kind].map((count, index) => count - before[index]!)
      const causes = CAUSES.map((code, index) => ({ code, requests: recent[index + 1]! }))
        .filter(({ requests }) => requests > 0)
        .sort((one, other) => other.requests - one.requests)
      const last = this.#lastFailure[kind]
      if (causes.length === 0 || last === undefined) return []
      return {
        kind,
        requests: recent.reduce((sum, count) => sum + count, 0),
        causes,
        lastFailedSeconds: Math.round((this.#clock.monotonicMs() - last.atMs) / 1_000),
        servedSince: this.#counts[kind][0]! - last.ok,
      }
    })
  }
}
