/** Health checks for load balancers and orchestrators. */

import { word } from '../../parameter.js'
import type { Exchange } from '../exchange.js'
import { userAgentOf } from '../headers.js'
import { defineRoute, inJson, maySeeStatus, type Route, sendJson } from '../route.js'
import { FLAG, listOf, NamedSchema, object, TEXT } from '../schema.js'

const HEALTH = new NamedSchema(
  'Health',
  object({}, { live: FLAG, ready: FLAG, settled: FLAG, reasons: listOf(TEXT), warnings: listOf(TEXT) }),
)

const CHECK = {
  method: 'GET',
  operation: 'health',
  needs: 'nothing',
  description:
    'A node that requires a token or a client certificate gives its reasons and warnings only to callers who have it.',
  answers: { 200: { content: inJson(HEALTH) } },
  besideErrors: { 503: { schema: HEALTH } },
} as const

function health(summary: string, show: (exchange: Exchange) => void): Route {
  return defineRoute({ ...CHECK, summary, work: ({ exchange }) => show(exchange) })
}

const WITHHELD = [
  'the reasons are shown only with a valid API token or client certificate; see the log of the node',
]

/** Reasons and warnings name members, addresses and files. */
function healthFor(exchange: Exchange) {
  const state = exchange.server.database.health()
  return maySeeStatus(exchange) ? state : { ...state, reasons: WITHHELD, warnings: [] }
}

/** 200 while the event loop runs. An orchestrator restarts the process otherwise. */
export const showLive = health('Is the process alive?', (exchange) => {
  const { live, reasons } = healthFor(exchange)
  if (live) sendJson(exchange, { live })
  else exchange.fail('NOT_READY', { beside: { live, reasons } })
})

/** 200 while this node can coordinate a request; a balancer sends it none otherwise. */
export const showReady = health('Can this node coordinate a request now?', (exchange) => {
  if (exchange.server.draining) {
    exchange.fail('NOT_READY', { beside: { ready: false, reasons: ['it is stopping'] } })
    return
  }
  const { ready, reasons, warnings } = healthFor(exchange)
  const more = warnings.length > 0 ? { warnings } : {}
  if (ready) sendJson(exchange, { ready, ...more })
  else exchange.fail('NOT_READY', { beside: { ready, reasons, ...more } })
})

/** 200 while this member is ready and holds all its rows; an orchestrator lets no other one go otherwise. */
export const showSettled = defineRoute({
  ...CHECK,
  summary: 'Is this node ready, and does it hold all rows that it should?',
  query: {
    probe: word(
      'For a probe that also decides who gets clients: of the members that take over from a removed one, at most two fail it. So do up to two that are sick or lack a link, while another member passes. The default for requests of Kubernetes.',
      ['readiness'],
    ),
  },
  work({ exchange, query: { probe } }) {
    const { draining, database } = exchange.server
    const isForReadiness = probe !== undefined || isFromKubernetes(exchange)
    const reasons = draining ? ['it is stopping'] : database.unsettled(isForReadiness)
    if (reasons.length === 0) return sendJson(exchange, { settled: true })
    const beside = { settled: false, reasons: maySeeStatus(exchange) ? reasons : WITHHELD }
    exchange.fail('NOT_READY', { message: 'The node is not settled.', beside })
  },
})

/** A manifest may lack the parameter, and a removal must not take all their pods out of service. */
function isFromKubernetes({ request }: Exchange): boolean {
  return userAgentOf(request).startsWith('kube-probe/')
}

/** HAProxy checks with OPTIONS by default. */
export function forHaproxy(route: Route): Route {
  return {
    ...route,
    method: 'OPTIONS',
    summary: `${route.summary} The same check for HAProxy, which uses this method by default.`,
  }
}
