/** GET /v1/cluster and /v1/cluster/ring. */

import {
  type BucketNameJson,
  CLUSTER,
  type ClusterJson,
  CONDITION,
  type GroupsJson,
  type KeyRequestsJson,
  MOVE,
  RING,
  type RingJson,
} from '../../../common/status/cluster-json.js'
import type { Viewed } from '../../../node/1-base/api/administration.js'
import type { ClusterView, RingView } from '../../../node/1-base/api/cluster-view.js'
import { FEATURES } from '../../features.js'
import { checkedCluster, knownRing } from '../../known-cluster.js'
import { MEMBER, TIMEOUT } from '../../parameter.js'
import {
  BUCKETS_SECONDS,
  FAILED,
  keyAccessOf,
  type Labels,
  type MetricFamily,
  READ_VERSIONS,
  showsLatency,
} from '../../request-metrics.js'
import type { ServerState } from '../../state.js'
import { defineRoute, inJson, MEMBER_HEADER, memberHeader, sendJson } from '../route.js'
import { project } from '../schema.js'
import { mayListBucket } from './space.js'

// A summary of requests for keys since the start. Two samples give rates and percentiles, far more cheaply than
// /metrics.

const IN_TIME = /_requests_in_time_total$/
const TOTALS = /_(http|websocket)_requests_total$/
const VERSIONS = /_read_versions_total$/
const DURATIONS = /_(http|websocket)_request_duration_seconds$/

export function keyRequests({ measurements, socketMetrics, readVersions }: ServerState): KeyRequestsJson {
  let [reads, writes, failures] = [0, 0, 0]
  const counts = new Array<number>(BUCKETS_SECONDS.length + 1).fill(0)
  for (const transport of [measurements, socketMetrics]) {
    for (const { operation, status, requests } of transport.statuses()) {
      const access = keyAccessOf(operation)
      if (access === undefined) continue
      if (access === 'read') reads += requests
      else writes += requests
      if (status >= FAILED) failures += requests
    }
    for (const { operation, counts: ofOperation } of transport.histograms())
      if (showsLatency(operation)) for (const [index, count] of ofOperation.entries()) counts[index]! += count
  }
  const inTime = measurements.inTime + socketMetrics.inTime
  return {
    reads,
    writes,
    failures,
    inTime,
    versions: [...readVersions],
    limitsSeconds: BUCKETS_SECONDS,
    counts,
  }
}

/** The same for another process of this member, of which only the metrics are known. */
export function keyRequestsIn(families: readonly MetricFamily[]): KeyRequestsJson {
  const sum = (name: RegExp, counts: (labels: Labels) => boolean) =>
    families
      .filter((family) => name.test(family.name))
      .flatMap(({ values }) => values)
      .reduce((total, { labels, value }) => total + (counts(labels) ? value : 0), 0)
  const isRead = ({ operation }: Labels) => keyAccessOf(operation) === 'read'
  const isWrite = ({ operation }: Labels) => keyAccessOf(operation) === 'write'
  const isOfKey = (labels: Labels) => isRead(labels) || isWrite(labels)
  const upTo = [...BUCKETS_SECONDS, '+Inf'].map((le) =>
    sum(DURATIONS, (labels) => showsLatency(labels.operation) && labels.le === le),
  )
  return {
    reads: sum(TOTALS, isRead),
    writes: sum(TOTALS, isWrite),
    failures: sum(TOTALS, (labels) => isOfKey(labels) && Number(labels.status) >= FAILED),
    inTime: sum(IN_TIME, () => true),
    versions: READ_VERSIONS.map((label) => sum(VERSIONS, ({ versions }) => versions === label)),
    limitsSeconds: BUCKETS_SECONDS,
    counts: upTo.map((count, index) => count - (upTo[index - 1] ?? 0)),
  }
}

// GET /v1/cluster

type MayName = (name: BucketNameJson) => boolean

/** The scope `status` alone shows no names of buckets or keys. */
function groupsJson({ large, ungrouped }: GroupsJson, mayName: MayName): GroupsJson {
  const shown = <Item extends GroupsJson['ungrouped'][number]>({ name, ...rest }: Item) =>
    ({ ...rest, ...(name && (name.bucket === '' || mayName(name)) && { name }) }) as Item
  return { large: large.map(shown), ungrouped: ungrouped.map(shown) }
}

export function clusterJson(
  view: ClusterView,
  requests: KeyRequestsJson | null,
  mayName: MayName = () => false,
): ClusterJson {
  const { partitions: q, move, condition } = view
  const members = view.members.map(({ speaks: { wire, storage }, ...member }) => {
    return { ...member, speaks: { wire: [wire.min, wire.max], storage: [storage.min, storage.max] } }
  })
  return project(CLUSTER, {
    ...view,
    q,
    features: FEATURES,
    move: move && project(MOVE, move),
    members,
    condition:
      condition && project(CONDITION, { ...condition, groups: groupsJson(condition.groups, mayName) }),
    requests,
  })
}

export const showCluster = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'The cluster as this node sees it, or the member that is named',
  query: { member: MEMBER, timeout: TIMEOUT },
  answers: { 200: { headers: MEMBER_HEADER, content: inJson(CLUSTER) } },
  errors: ['NOT_PASSED_ON'],
  work({ exchange, query: { member, timeout }, sinceMs }) {
    const { database } = exchange.server
    const show = (view: ClusterView, requests: KeyRequestsJson | null) =>
      sendJson(exchange, clusterJson(view, requests, mayListBucket(exchange)), memberHeader(exchange, member))
    if (member === undefined || member === database.nodeId)
      checkedCluster(exchange.server)
        .then((view) => show(view, keyRequests(exchange.server)))
        .catch((error: unknown) => exchange.failWith(error))
    else
      exchange.ask<Viewed>(
        (done) => database.view({ member, deadlineMs: sinceMs + timeout }, done),
        ({ cluster }) => show(cluster, null),
      )
  },
})

// GET /v1/cluster/ring: what a client needs to place a key by itself.

const HASH_RULE = {
  algorithm: 'md5',
  input: 'one byte with the length of the bucket, the bucket, the key',
  groups: 'if the bucket ends in @grouped and the key has a slash, the input ends with its first slash',
  hash: 'the first 8 bytes of the digest as a big-endian number of 64 bits',
  partition: 'hash >> (64 - log2(partitions))',
} as const

export function ringJson({ partitions: q, owners: partitions, ...ring }: RingView): RingJson {
  return project(RING, { ...ring, q, partitions, hashRule: HASH_RULE })
}

export const showRing = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'Which nodes own which partition, and how a key finds its partition',
  answers: { 200: { content: inJson(RING) } },
  work({ exchange }) {
    sendJson(exchange, ringJson(knownRing(exchange.server.database)))
  },
})
