/** The route of `rotunda top`. */

import { ACTIVITY } from '../../../common/status/activity-json.js'
import type { Activity } from '../../../node/1-base/api/administration.js'
import { TIMEOUT } from '../../parameter.js'
import { defineRoute, inJson, sendJson } from '../route.js'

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
