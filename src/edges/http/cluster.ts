/** GET /v1/cluster: what a node knows of its cluster and of itself. */
import type { Viewed } from '../../node/administration.js'
import type { ClusterView } from '../../node/cluster-view.js'
import { featuresOf } from '../expiry.js'
import { CONDITION } from './condition.js'
import { GIVEN_BY, givenBy, inJson, sendJson } from './json.js'
import { KEY_REQUESTS, keyRequests } from './key-requests.js'
import { MEMBER, TIMEOUT } from './query.js'
import { control } from './route.js'
import { AMOUNT, COUNT, FLAG, type Json, listOf, Named, object, shown, TEXT } from './schema.js'

const RANGE = { ...listOf(COUNT), minItems: 2, maxItems: 2 }

const MEMBER_SHOWN = new Named(
  'Member',
  object(
    {
      id: TEXT,
      name: TEXT,
      address: { ...TEXT, description: 'host:port for clients.' },
      tls: { ...FLAG, description: 'They speak TLS there.' },
      peerAddress: { ...TEXT, description: 'host:port for nodes.' },
      zone: TEXT,
      weight: { type: 'number' },
      status: { enum: ['joining', 'member', 'leaving', 'removed'] },
      liveness: { enum: ['self', 'up', 'suspected', 'down'], description: 'As this node sees it.' },
      silentSeconds: {
        ...AMOUNT,
        description: 'Since this node heard it last; null: not since its own start.',
      },
      incomplete: { ...FLAG, description: 'Its rows are being fetched from the other owners.' },
      speaks: {
        ...object({ wire: RANGE, storage: RANGE }),
        description: 'The lowest and the highest version that its build speaks, as it said last.',
      },
    },
    { replacedBy: { ...TEXT, description: 'Who has its place now, if it was replaced.' } },
  ),
)

const WAITED_FOR = object({
  id: TEXT,
  name: TEXT,
  task: {
    enum: ['hand-over', 'let-go', 'receive'],
    description: 'Transfer rows to pending owners; acknowledge the cutover to them; be there.',
  },
  partitions: COUNT,
  isThere: { ...FLAG, description: 'It answers this node.' },
})

const MOVE = new Named(
  'Move',
  object({
    partitions: { ...COUNT, description: 'That the present change gives other owners.' },
    left: { ...COUNT, description: 'Those of them that have not come there yet.' },
    perSecond: { ...AMOUNT, description: 'As this node has seen it lately; null: it cannot tell.' },
    leftSeconds: { ...AMOUNT, description: 'How long it will take at that pace.' },
    rowsSent: {
      ...COUNT,
      description:
        'Rows of partitions that move which this node has sent to other owners since it started; one that went to two counts twice.',
    },
    bytesSent: { ...COUNT, description: 'The bytes of these rows.' },
    bytesMoving: {
      type: ['integer', 'null'],
      minimum: 0,
      description:
        'About so many bytes of objects have the partitions that new owners do not have whole, once for each of these owners; those that this node does not hold are taken for the mean of the others. null: it cannot tell.',
    },
    bytesArrived: { ...COUNT, description: 'Of them, those that this node has as a new owner.' },
    waitsFor: listOf(
      WAITED_FOR,
      'Members that have something to do before partitions go on; those who hold up most first.',
    ),
  }),
)

/** How the history of tombstone GC is called, in a backup too. */
export const HISTORY: Json = { type: 'string', pattern: '^[0-9a-f]{16}$' }

const REAP_HISTORY: Json = {
  ...object(
    {
      history: HISTORY,
      rounds: COUNT,
      fromFoundation: { ...FLAG, description: 'It goes back to the foundation of the cluster.' },
    },
    {
      run: {
        ...TEXT,
        description:
          'Changes when the member starts or reopens its storage. The history covers the whole run.',
      },
    },
  ),
  type: ['object', 'null'],
  description:
    'How far this member’s history of tombstone GC has come. A backup notes it; a restore tells by it which of its keys may have been deleted since.',
}

const REAPING_STOPPED_BY = object({
  id: TEXT,
  name: TEXT,
  reason: { enum: ['away', 'silent', 'rebuilding', 'restarted', 'unavailable'] },
})

const REFUSED = object({
  id: TEXT,
  name: TEXT,
  peerAddress: TEXT,
  build: { ...TEXT, description: 'The version of its package; empty if its secret differs.' },
  why: { enum: ['other-cluster', 'no-common-version', 'other-secret'] },
  reason: { ...TEXT, description: 'A sentence.' },
})

const CLUSTER = new Named(
  'Cluster',
  object({
    clusterId: TEXT,
    self: { ...TEXT, description: 'The id of the node that answers.' },
    n: COUNT,
    r: COUNT,
    w: COUNT,
    q: { ...COUNT, description: 'Number of partitions.' },
    ringDigest: TEXT,
    pendingHints: COUNT,
    tombstones: { ...COUNT, description: 'Keys of which this node holds nothing but tombstones.' },
    reapingStoppedBy: listOf(REAPING_STOPPED_BY, 'Members that tombstone GC on this node waits for.'),
    transfers: { ...COUNT, description: 'Partitions on their way to other owners.' },
    toHandOver: { ...COUNT, description: 'Those of them that this node has still to transfer.' },
    move: { description: 'How far they are; null where none moves.', oneOf: [{ type: 'null' }, MOVE] },
    reapHistory: REAP_HISTORY,
    waitsFor: {
      type: ['string', 'null'],
      description: 'What the node waits for while it is no member of a cluster yet, in a sentence.',
    },
    versions: {
      ...object({ wire: COUNT, storage: COUNT }),
      description: 'The versions that all members use together.',
    },
    features: listOf(TEXT, 'What clients may use because every member can honour it: expiry.'),
    refused: listOf(REFUSED, 'Nodes that this one did not talk to in the last ten minutes, and why.'),
    members: listOf(MEMBER_SHOWN),
    condition: {
      description: 'How the node is that answers; null: it is no member yet, or its build does not say.',
      oneOf: [{ type: 'null' }, CONDITION],
    },
    requests: {
      description: 'For keys, at the node that was asked; null: the answer is that of another member.',
      oneOf: [{ type: 'null' }, KEY_REQUESTS],
    },
  }),
)

function clusterJson(view: ClusterView, requests: Json | null): unknown {
  const { partitions: q, move, condition } = view
  const members = view.members.map(({ speaks: { wire, storage }, ...member }) => {
    return { ...member, speaks: { wire: [wire.min, wire.max], storage: [storage.min, storage.max] } }
  })
  return shown(CLUSTER, {
    ...view,
    q,
    features: featuresOf(view),
    move: move && shown(MOVE, move),
    members,
    condition: condition && shown(CONDITION, condition),
    requests,
  })
}

export const showCluster = control({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'The cluster as this node sees it, or the member that is named',
  query: { member: MEMBER, timeout: TIMEOUT },
  answers: { 200: { headers: GIVEN_BY, content: inJson(CLUSTER) } },
  errors: ['NOT_PASSED_ON'],
  work({ exchange, query: { member, timeout }, sinceMs }) {
    const { database } = exchange.edge
    const show = (view: ClusterView, requests: Json | null) =>
      sendJson(exchange, clusterJson(view, requests), givenBy(exchange, member))
    if (member === undefined || member === database.nodeId)
      show(database.cluster(), keyRequests(exchange.edge))
    else
      exchange.ask<Viewed>(
        (done) => database.view({ member, deadlineMs: sinceMs + timeout }, done),
        ({ cluster }) => show(cluster, null),
      )
  },
})
