/** The answer of `GET /v1/cluster/activity`: who uses the cluster, and on which keys. */
import { COUNT, described, listOf, NamedSchema, object, TEXT, TIME, type ValueOf } from '../json-schema.js'
import { limits } from '../limits.js'
import { CALLER, EXACT_KEY, HOT_SPOT, KEY } from './cluster-json.js'
import type { CALLER_FIGURES } from './terms.js'

export type CallerFigure = (typeof CALLER_FIGURES)[number]

const CALLER_LOAD = object(
  {
    requests: COUNT,
    rows: described(COUNT, 'Keys that were read, written, listed or sent to its watches.'),
    bytes: COUNT,
    refused: described(COUNT, 'Those of its requests that were refused for overload or lack of access.'),
    connections: described(COUNT, 'Open now.'),
    watches: described(COUNT, 'Open now.'),
  },
  CALLER,
)
export type CallerJson = ValueOf<typeof CALLER_LOAD>

const HOT_KEY = object({ ...KEY, requests: COUNT, bytes: COUNT }, EXACT_KEY)
export type HotKeyJson = ValueOf<typeof HOT_KEY>

const SLOW_REQUEST = object(
  { at: described(TIME, 'When it began.'), ms: COUNT, operation: TEXT, member: TEXT },
  { ...KEY, ...EXACT_KEY, ...CALLER, error: TEXT },
)
export type SlowRequestJson = ValueOf<typeof SLOW_REQUEST>

const TOTAL = object({ requests: COUNT, bytes: COUNT })
export type TotalJson = ValueOf<typeof TOTAL>

const ACTIVITY_FIELDS = object({
  callers: listOf(
    CALLER_LOAD,
    'The row of a token leaves out those of its subjects that have a row of their own.',
  ),
  keys: listOf(HOT_KEY),
  slow: listOf(SLOW_REQUEST, `The slowest requests of ${limits.slowRequestMs} ms or more.`),
  hotSpots: listOf(
    HOT_SPOT,
    'The busy processes at which one caller or one key makes most of the load. With neither, it is slow for lack of CPU.',
  ),
  problems: listOf(TEXT, 'A sentence for each process whose clients are left out.'),
  total: described(TOTAL, 'Of all callers, listed or not.'),
})
export const ACTIVITY = new NamedSchema('Activity', ACTIVITY_FIELDS)
export type ActivityJson = ValueOf<typeof ACTIVITY>

/** What members send each other. Each list has the heaviest first. */
export interface ActivitySummary {
  /** A token with all its subjects, so that it shows even if none of them does. */
  readonly callers: readonly CallerJson[]
  readonly subjects: readonly CallerJson[]
  readonly keys: readonly HotKeyJson[]
  readonly slow: readonly SlowRequestJson[]
  /** Of all callers, listed or not. */
  readonly load: number
  /** Likewise. */
  readonly total: TotalJson
}
