/** The route of `rotunda top`. */

import { limits } from '../../../common/limits.js'
import type { ActivityJson } from '../../../common/status/activity-json.js'
import type { Activity } from '../../../node/administration.js'
import { defineRoute, inJson, sendJson } from '../route.js'
import { BASE64URL, COUNT, FLAG, listOf, NamedSchema, object, TEXT, TIME } from '../schema.js'
import { TIMEOUT } from '../url.js'

const CALLER = {
  token: TEXT,
  tokenId: TEXT,
  subject: TEXT,
  certificate: TEXT,
  address: { ...TEXT, description: 'The address with most of its load. If none has over half, any of them.' },
}
const KEY = { bucket: TEXT, atomic: FLAG, key: TEXT }
const EXACT = { ...BASE64URL, description: 'The exact name, if it is not UTF-8.' }
const EXACT_KEY = { bucket64: EXACT, key64: EXACT }

export const HOT_SPOT = object(
  { member: TEXT },
  {
    caller: object({}, CALLER),
    callerPercent: COUNT,
    key: object(KEY, EXACT_KEY),
    keyPercent: COUNT,
  },
)

const ACTIVITY = new NamedSchema(
  'Activity',
  object<keyof ActivityJson>({
    callers: listOf(
      object(
        {
          requests: COUNT,
          rows: { ...COUNT, description: 'Keys that were read, written, listed or sent to its watches.' },
          bytes: COUNT,
          refused: {
            ...COUNT,
            description: 'Those of its requests that were refused for overload or lack of access.',
          },
          connections: { ...COUNT, description: 'Open now.' },
          watches: { ...COUNT, description: 'Open now.' },
        },
        CALLER,
      ),
      'The row of a token leaves out those of its subjects that have a row of their own.',
    ),
    keys: listOf(object({ ...KEY, requests: COUNT, bytes: COUNT }, EXACT_KEY)),
    slow: listOf(
      object(
        { at: TIME, ms: COUNT, operation: TEXT, member: TEXT },
        { ...KEY, ...EXACT_KEY, ...CALLER, error: TEXT },
      ),
      `The slowest requests of ${limits.slowRequestMs} ms or more.`,
    ),
    hotSpots: listOf(
      HOT_SPOT,
      'The busy processes at which one caller or one key makes most of the load. With neither, it is slow for lack of CPU.',
    ),
    problems: listOf(TEXT, 'A sentence for each process whose clients are left out.'),
  }),
)

/** It takes no in-flight slot, because it is needed most when none is free. */
export const showActivity = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'admin',
  isPart: true,
  summary: 'The heaviest callers and keys, and the slowest requests',
  description:
    'About the last minute of the whole cluster, the heaviest first. Figures are estimates. A caller or key with a tenth of the requests, rows or bytes is listed.',
  query: { timeout: TIMEOUT },
  answers: { 200: { content: inJson(ACTIVITY) } },
  errors: ['NOT_READY'],
  work({ exchange, query, sinceMs }) {
    exchange.ask<Activity>(
      (done) => exchange.server.database.activity(sinceMs + query.timeout / 2, done),
      ({ status, ...activity }) => sendJson(exchange, activity),
    )
  },
})
