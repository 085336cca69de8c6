/** POST /v1/cluster/pace: how fast data may move. `GET /v1/cluster` shows the pace in the member's condition. */

import { limits } from '../../../common/limits.js'
import { PACE, PACE_SET, type Pace } from '../../../common/status/cluster-json.js'
import { PACES } from '../../../common/status/terms.js'
import type { PaceSet } from '../../../node/1-base/api/administration.js'
import { TIMEOUT } from '../../parameter.js'
import {
  defineRoute,
  field,
  inJson,
  jsonBody,
  optional,
  sendJson,
  WARNING_HEADER,
  warningHeader,
} from '../route.js'
import { project } from '../schema.js'

export const setPace = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'admin',
  summary: 'Set how fast data may move',
  description:
    'It holds for all members without a restart, also for those that are down or join later. `--transfer-rate` stays the upper limit.',
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'PaceWanted',
    what: 'A pace',
    example: { pace: 'urgent', forSeconds: 7200 },
    fields: {
      pace: field<Pace>(PACE, `is one of ${PACES.join(', ')}`),
      forSeconds: optional(
        field<number>(
          {
            type: 'integer',
            minimum: 1,
            maximum: limits.paceSeconds,
            description: 'After this time, the last pace that was set without one returns.',
          },
          `is a whole number from 1 to ${limits.paceSeconds}`,
        ),
      ),
    },
    surplus: (name) => `This request takes only pace and forSeconds, not ${name}`,
  }),
  admits: true,
  answers: {
    200: {
      description:
        'The pace in effect, which is on the disks of this node and a second member. It is another one if a concurrent request has won.',
      headers: WARNING_HEADER,
      content: inJson(PACE_SET),
    },
  },
  work({ exchange, query, body: { pace, forSeconds = 0 }, sinceMs }) {
    const request = { pace, forMs: forSeconds * 1_000, deadlineMs: sinceMs + query.timeout }
    exchange.ask<PaceSet>(
      (done) => exchange.server.database.setPace(request, done),
      (outcome) => sendJson(exchange, project(PACE_SET, outcome), warningHeader(outcome)),
    )
  },
})
