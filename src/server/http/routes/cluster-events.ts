/** The cluster's state as server-sent events: `GET /v1/cluster` with `Accept: text/event-stream`. */

import { ERRORS, RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { Caller } from '../../access.js'
import { knownCluster } from '../../known-cluster.js'
import type { ServerState } from '../../state.js'
import { refuseBody } from '../body-reader.js'
import { ClusterFeed, type FeedSource, type Viewer } from '../cluster-feed.js'
import { EventStream } from '../event-stream.js'
import type { Exchange } from '../exchange.js'
import { Query } from '../query.js'
import type { Route } from '../route.js'
import type { ClientSocket } from '../types.js'
import { clusterJson, keyRequests, keyRequestsIn, ringJson, showCluster } from './cluster.js'

const NO_PARAMETERS = new Query({})

const EVENTS =
  'With Accept: text/event-stream and no parameters, it sends an event cluster every two seconds and at changes of members, with JSON as its data.'

const feeds = new WeakMap<ServerState, ClusterFeed>()

export const showOrFollowCluster: Route = {
  ...showCluster,
  description: `${showCluster.description ?? ''}\n\n${EVENTS}`.trim(),
  errors: [...(showCluster.errors ?? []), 'OVERLOADED'],
  answerWithEvents: follow,
}

function follow(exchange: Exchange): void {
  const { server, request, target } = exchange
  NO_PARAMETERS.read(target)
  refuseBody(exchange)
  if (server.closing) throw new RotundaError('NOT_READY', 'This node is stopping.')
  knownCluster(server.database)
  const feed = feeds.get(server) ?? new ClusterFeed(server, sourceOf(server))
  if (feed.viewers >= limits.clusterViewers)
    throw new RotundaError(
      'OVERLOADED',
      `This node sends its state to ${limits.clusterViewers} viewers already.`,
    )
  feeds.set(server, feed)
  const caller = exchange.caller ?? new Caller((request.socket as ClientSocket).certificate)
  const stream = new EventStream(exchange, {
    // The next round is soon enough.
    drained() {},
    closed() {
      feed.remove(viewer)
      if (feed.viewers === 0) feeds.delete(server)
    },
  })
  const viewer: Viewer = {
    get hasRoom() {
      return stream.hasRoom
    },
    write: (text) => stream.write(text),
    checkAccess() {
      try {
        if (!server.access.isOpenTo(caller.certificate)) server.access.authorize(caller, 'status')
      } catch (error) {
        if (!(error instanceof RotundaError)) throw error
        stream.fail(error)
      }
    },
    abort: () => stream.fail({ code: 'INTERNAL', message: ERRORS.INTERNAL.sentence }),
  }
  feed.add(viewer)
}

function sourceOf(server: ServerState): FeedSource {
  const { database, sharing } = server
  return {
    cluster: () => clusterJson(database.cluster(), keyRequests(server)),
    ring: () => ringJson(database.ring()),
    viewOf: (peer) => clusterJson(peer, null),
    async requests() {
      const others = (await sharing?.metricsOfOthers?.()) ?? []
      return Object.fromEntries([
        [sharing?.number ?? 1, keyRequests(server)],
        ...others.map(({ core, families }) => [core, keyRequestsIn(families)]),
      ])
    },
  }
}
