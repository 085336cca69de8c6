/** POST /v1/cluster/pace: how fast data may move. `GET /v1/cluster` shows the pace in the member's condition. */

import { limits } from '../../../common/limits.js'
import type { Pace, PaceJson, PaceSetJson } from '../../../common/status/cluster-json.js'
import { PACES } from '../../../common/status/terms.js'
import type { PaceSet } from '../../../node/administration.js'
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
import { AMOUNT, listOf, NamedSchema, object, project, TEXT } from '../schema.js'
import { TIMEOUT } from '../url.js'

const PACE = {
  enum: PACES,
  description:
    "How refills, moves of partitions and hinted handoff share a node with its clients. `gentle`: they slow down whenever clients do. `normal`: they keep a share of the node's time. `urgent`: they do not yield.",
}

const IN_EFFECT = {
  pace: PACE,
  untilMs: { ...AMOUNT, description: 'When this pace ends, in milliseconds since 1970; null: it lasts.' },
  afterwards: { enum: [...PACES, null], description: 'The pace that follows then.' },
}

/** For the condition of a member. */
export const PACE_SHOWN = {
  ...object<keyof PaceJson>({
    ...IN_EFFECT,
    share: {
      type: 'number',
      minimum: 0,
      maximum: 1,
      description: 'The share of its time that they may take now.',
    },
    limitedBy: { enum: ['nothing', 'clients', 'pace'], description: 'Why that share is below 1.' },
    transferRate: { ...AMOUNT, description: 'The most bytes that it sends per second; null: no limit.' },
  }),
  type: ['object', 'null'],
  description: 'How fast it may move data.',
}

const PACE_SET = new NamedSchema(
  'PaceSet',
  object<keyof PaceSetJson>({
    ...IN_EFFECT,
    notFollowing: listOf(TEXT, 'Always empty.'),
  }),
)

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
      // The command of 0.10.0 refuses an answer without `notFollowing`.
      (outcome) =>
        sendJson(exchange, project(PACE_SET, { ...outcome, notFollowing: [] }), warningHeader(outcome)),
    )
  },
})
