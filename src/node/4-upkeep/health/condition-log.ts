/** Logs each condition that fails or endangers calls: once when it begins, and once when it ends, with what it cost. */
import type { Log } from '../../../ports/log.js'
import type { Service } from '../../1-base/service.js'

const LOOK_MS = 1_000
/** Starts and joins pass through most conditions. A shorter one is logged only if calls fail meanwhile. */
const GRACE_MS = 3_000

/** A condition that holds now. It stays the same one while only its `detail` changes. */
export interface Trouble {
  readonly condition: string
  /** The name of the member that it is about. */
  readonly member: string
  readonly detail?: string | undefined
}

interface ConditionLogDeps {
  readonly ports: { readonly log: Pick<Log, 'warn'> }
  /** The conditions that have not ended, by condition and member. */
  readonly episodes: Map<string, Episode>
  /** The clients' calls that have failed at this process since its start. */
  readonly clientOutcomes: { readonly failed: number }
}

export interface Episode extends Trouble {
  readonly sinceMs: number
  readonly failedBefore: number
  isLogged: boolean
}

export class ConditionLog implements Service {
  readonly #deps: ConditionLogDeps
  readonly #troubles: () => readonly Trouble[]
  #lookedMs = Number.NEGATIVE_INFINITY
  /** At the last look. A condition may have failed calls before it is seen. */
  #failed: number

  constructor(deps: ConditionLogDeps, troubles: () => readonly Trouble[]) {
    this.#troubles = troubles
    this.#deps = deps
    this.#failed = deps.clientOutcomes.failed
  }

  tick(nowMs: number): void {
    if (nowMs - this.#lookedMs < LOOK_MS) return
    const { ports, episodes, clientOutcomes } = this.#deps
    const [before, failed] = [new Map(episodes), clientOutcomes.failed]
    episodes.clear()
    for (const trouble of this.#troubles()) {
      const key = `${trouble.condition} ${trouble.member}`
      const episode = before.get(key) ?? {
        ...trouble,
        sinceMs: nowMs,
        failedBefore: this.#failed,
        isLogged: false,
      }
      episodes.set(key, episode)
      if (episode.isLogged || (nowMs - episode.sinceMs < GRACE_MS && failed === episode.failedBefore))
        continue
      episode.isLogged = true
      ports.log.warn('condition-began', { ...trouble })
    }
    for (const [key, { condition, member, sinceMs, failedBefore, isLogged }] of before) {
      if (!isLogged || episodes.has(key)) continue
      const seconds = Math.round((nowMs - sinceMs) / 1_000)
      ports.log.warn('condition-ended', { condition, member, seconds, failedCalls: failed - failedBefore })
    }
    this.#lookedMs = nowMs
    this.#failed = failed
  }
}
