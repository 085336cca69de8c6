/** GET /v1/cluster/ok-to-stop. The verdict is that of src/diagnostics/quorums/ok-to-stop.ts. */

import type { Failure } from '../../../common/errors.js'
import { STOP_VERDICT } from '../../../common/status/cluster-json.js'
import { judgeStop } from '../../../diagnostics/quorums/ok-to-stop.js'
import type { Viewed } from '../../../node/1-base/api/administration.js'
import type { ClusterView } from '../../../node/1-base/api/cluster-view.js'
import { checkedCluster } from '../../known-cluster.js'
import { badParameter, flag, names, TIMEOUT, withHiddenDefault } from '../../parameter.js'
import { defineRoute, inJson, sendJson } from '../route.js'
import { clusterJson } from './cluster.js'

export const showOkToStop = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'May these members stop now?',
  description:
    'They may if every kind of call that works now would go on working through each other member, and every bucket could meet its own `r` and `w`. They must also be able to start again with their present files. It reserves nothing: two callers may both be told yes.',
  query: {
    member: names('The names or ids of the members.'),
    zone: names('All members of these zones, too.'),
    majorityOnly: withHiddenDefault(
      flag(
        'Ignore the quorums of buckets, indexes, slow disks, pauses and durability `os`, and do not wait for a member to check its files.',
        false,
      ),
    ),
    timeout: TIMEOUT,
  },
  answers: { 200: { content: inJson(STOP_VERDICT) } },
  errors: ['NOT_OK_TO_STOP', 'NOT_FOUND'],
  besideErrors: { 409: { schema: STOP_VERDICT } },
  work({ exchange, query: { member: members, zone: zones, majorityOnly, timeout } }) {
    if (members.length + zones.length === 0) throw badParameter('Name a member or a zone: ?member=n1')
    const { database, clock } = exchange.server
    const asView = (view: ClusterView) => {
      const nowMs = clock.wallMs()
      return { cluster: clusterJson(view, null), askedMs: nowMs, answeredMs: nowMs }
    }
    const ask = async (member: string | undefined) => {
      const request = { member: member!, deadlineMs: clock.monotonicMs() + timeout }
      const outcome = await new Promise<Viewed | Failure>((done) => database.view(request, done))
      return outcome.status === 'ok' ? asView(outcome.cluster) : undefined
    }
    const request = { members, zones, majorityOnly }
    const buckets = request.majorityOnly ? [] : database.savedBuckets()
    checkedCluster(exchange.server)
      .then(async (own) => {
        const owners = database.ownerLists()
        if (own.waitsFor === undefined && owners.length === 0) return exchange.fail('NOT_READY')
        const verdict = await judgeStop(request, asView(own), owners, ask, buckets)
        if (verdict.okToStop) return sendJson(exchange, verdict)
        const message = `Not ok to stop: ${verdict.reasons.join('; ')}.`
        exchange.fail('NOT_OK_TO_STOP', { message, beside: { ...verdict } })
      })
      .catch((error: unknown) => exchange.failWith(error))
  },
})
