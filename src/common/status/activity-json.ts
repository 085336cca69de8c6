/** The answer of `GET /v1/cluster/activity`: who uses the cluster, and on which keys. */
import type { CallerNameJson, HotSpotJson, KeyNameJson } from './cluster-json.js'
import type { CALLER_FIGURES, KEY_FIGURES } from './terms.js'

export type CallerFigure = (typeof CALLER_FIGURES)[number]
export type CallerJson = CallerNameJson & Record<CallerFigure, number>

export type HotKeyJson = KeyNameJson & Record<(typeof KEY_FIGURES)[number], number>

export interface SlowRequestJson extends CallerNameJson, Partial<KeyNameJson> {
  /** When it began. */
  readonly at: string
  readonly ms: number
  readonly operation: string
  readonly member: string
  readonly error?: string | undefined
}

export interface ActivityJson {
  /** The row of a token leaves out those of its subjects that have a row of their own. */
  readonly callers: readonly CallerJson[]
  readonly keys: readonly HotKeyJson[]
  readonly slow: readonly SlowRequestJson[]
  readonly hotSpots: readonly HotSpotJson[]
  /** A sentence for each process whose clients are left out. */
  readonly problems: readonly string[]
}

/** What members send each other. Each list has the heaviest first. */
export interface ActivitySummary {
  /** A token with all its subjects, so that it shows even if none of them does. */
  readonly callers: readonly CallerJson[]
  readonly subjects: readonly CallerJson[]
  readonly keys: readonly HotKeyJson[]
  readonly slow: readonly SlowRequestJson[]
  /** Of all callers, listed or not. */
  readonly load: number
}
