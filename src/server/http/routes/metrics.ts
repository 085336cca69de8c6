/**
 * GET /metrics, in Prometheus' text format. Requests only add to plain arrays (request-metrics.ts, and the node's
 * own), which a scrape turns into metrics. The library keeps nothing between scrapes and is loaded at the first.
 */

import { GOAL_MS } from '../../../common/status/terms.js'
import type { Measurements } from '../../../node/1-base/api/administration.js'
import { METRICS, type MetricName, type Series } from '../../../node/1-base/metrics.js'
import {
  BUCKETS_SECONDS,
  type Labels,
  type MetricFamily,
  type OperationHistogram,
  READ_VERSIONS,
  type RequestMetrics,
  type Sample,
} from '../../request-metrics.js'
import type { ServerState } from '../../state.js'
import type { Exchange } from '../exchange.js'
import { uncachedHeaders } from '../headers.js'
import { defineRoute } from '../route.js'
import { TEXT } from '../schema.js'
import { bucketJson, mayListBucket } from './space.js'

const PREFIX = 'rotunda_'
const DAY_MS = 86_400_000

/** The labels of `name{a="b",c="d"}`. Values hold no quotes and commas: the node makes them. */
function splitSeries(text: Series): { name: MetricName; labels: Labels } {
  const brace = text.indexOf('{')
  if (brace === -1) return { name: text as MetricName, labels: {} }
  const labels: Labels = {}
  for (const pair of text.slice(brace + 1, -1).split(',')) {
    const equals = pair.indexOf('=')
    labels[pair.slice(0, equals).trim()] = pair.slice(equals + 2, -1)
  }
  return { name: text.slice(0, brace) as MetricName, labels }
}

function nodeFamilies(measurements: Measurements): MetricFamily[] {
  const families = new Map<string, MetricFamily>()
  for (const [text, value] of measurements) {
    const { name, labels } = splitSeries(text)
    const family = families.getOrInsert(name, {
      name: PREFIX + name,
      help: METRICS[name],
      type: name.endsWith('_total') ? 'counter' : 'gauge',
      values: [],
    })
    family.values.push({ labels, value })
  }
  return [...families.values()]
}

function histogramSamples(name: string, { operation, counts, sumSeconds }: OperationHistogram): Sample[] {
  let count = 0
  const samples: Sample[] = counts.map((inBucket, index) => {
    count += inBucket
    const le = BUCKETS_SECONDS[index] ?? '+Inf'
    return { labels: { le, operation }, value: count, metricName: `${name}_bucket` }
  })
  samples.push({ labels: { operation }, value: sumSeconds, metricName: `${name}_sum` })
  samples.push({ labels: { operation }, value: count, metricName: `${name}_count` })
  return samples
}

/** Requests by HTTP, or the same operations by WebSocket. */
function requestFamilies(transport: 'http' | 'websocket', measurements: RequestMetrics): MetricFamily[] {
  const durations = `${PREFIX}${transport}_request_duration_seconds`
  return [
    {
      name: durations,
      help: 'Time from the arrival of a request to its answer, by operation',
      type: 'histogram',
      values: measurements.histograms().flatMap((histogram) => histogramSamples(durations, histogram)),
    },
    {
      name: `${PREFIX}${transport}_requests_total`,
      help: 'Answered requests, by operation and status as in HTTP',
      type: 'counter',
      values: measurements.statuses().map(({ operation, status, requests }) => ({
        labels: { operation, status },
        value: requests,
      })),
    },
  ]
}

function malformedFamily({ malformed }: RequestMetrics): MetricFamily {
  const help = 'Requests that the HTTP parser refused, or that did not arrive in time'
  return counter(`${PREFIX}http_malformed_total`, help, malformed)
}

function inTimeFamily({ measurements, socketMetrics }: ServerState): MetricFamily {
  const help = `Requests for keys that were answered within ${GOAL_MS} ms and did not fail, without waits for locks`
  return counter(`${PREFIX}requests_in_time_total`, help, measurements.inTime + socketMetrics.inTime)
}

function versionsFamily({ readVersions }: ServerState): MetricFamily {
  return {
    name: `${PREFIX}read_versions_total`,
    help: 'Reads of plain keys that found a value, by the versions that they showed: 1, 2 or more',
    type: 'counter',
    values: READ_VERSIONS.map((versions, at) => ({ labels: { versions }, value: readVersions[at]! })),
  }
}

/** The text format has no escape for these, and a terminal would obey them. It has one for the line feed. */
const UNPRINTABLE = /(?!\n)[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

function bucketFamilies({ database }: ServerState): MetricFamily[] {
  const buckets = database.ownBuckets().map(bucketJson)
  const family = (of: 'keys' | 'bytes', help: string): MetricFamily => ({
    name: `${PREFIX}bucket_${of}`,
    help,
    type: 'gauge',
    values: buckets.map(({ bucket, bucket64, atomic, [of]: value }) => {
      if (bucket.search(UNPRINTABLE) >= 0) bucket64 ??= Buffer.from(bucket).toString('base64url')
      return { labels: { bucket, ...(bucket64 && { bucket64 }), atomic: `${atomic}` }, value }
    }),
  })
  return [
    family('keys', 'Keys with a live value on this replica, for its largest buckets'),
    family('bytes', 'Bytes of live values on this replica, for its largest buckets'),
  ]
}

function gauge(name: string, help: string, value: number, labels: Labels = {}): MetricFamily {
  return { name, help, type: 'gauge', values: [{ labels, value }] }
}

function counter(name: string, help: string, value: number): MetricFamily {
  return { name, help, type: 'counter', values: [{ labels: {}, value }] }
}

/** The process, under the names that Prometheus' client libraries have agreed on. */
function processFamilies(server: ServerState): MetricFamily[] {
  const { user, system } = process.cpuUsage()
  const memory = process.memoryUsage()
  const { connections } = server
  return [
    counter('process_cpu_seconds_total', 'CPU time of the process', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Resident memory', memory.rss),
    gauge('nodejs_heap_size_used_bytes', 'Used JavaScript heap', memory.heapUsed),
    gauge('nodejs_external_memory_bytes', 'Memory of buffers and native objects', memory.external),
    gauge(`${PREFIX}http_requests_in_flight`, 'Requests under way', server.inFlight),
    gauge(`${PREFIX}http_connections`, "Clients' connections, WebSockets included", connections.open),
    gauge(
      `${PREFIX}http_connections_limit`,
      'Connections that there is room for',
      server.bounds.clientConnections,
    ),
    counter(
      `${PREFIX}http_connections_refused_total`,
      'New connections closed at once, because there was no room',
      connections.refused,
    ),
    counter(
      `${PREFIX}http_connections_gave_way_total`,
      'Connections closed to make room for new ones',
      connections.evicted,
    ),
    gauge(
      `${PREFIX}http_connections_waiting`,
      'New connections left unread while requests are held back',
      server.waitingConnections,
    ),
    gauge(
      `${PREFIX}http_request_bytes_in_flight`,
      'Bytes of bodies held for requests under way',
      server.requestBytes,
    ),
    gauge(
      `${PREFIX}http_response_bytes_in_flight`,
      'Bytes of large answers not yet taken',
      server.responseBytes,
    ),
    counter(
      `${PREFIX}audit_lines_not_written_total`,
      'Lines that the file of the audit log did not take',
      server.audit.notWritten,
    ),
    gauge(`${PREFIX}node_info`, 'Name and version of this node', 1, {
      name: server.nodeName,
      version: server.version,
    }),
  ]
}

function tlsFamilies({ certificate, handshakes, clock }: ServerState): MetricFamily[] {
  if (certificate === undefined || handshakes === undefined) return []
  const daysLeft = (certificate.endsMs - clock.wallMs()) / DAY_MS
  const { warningMs, clientAuthoritiesEndMs, clientAuthoritiesWarningMs = 0 } = certificate
  return [
    gauge(`${PREFIX}tls_certificate_days_left`, 'Days until the certificate expires', daysLeft),
    gauge(
      `${PREFIX}tls_certificate_warning_days`,
      'With fewer days left, the certificate should have been renewed',
      warningMs / DAY_MS,
    ),
    gauge(
      `${PREFIX}tls_certificate_lacks_address`,
      '1 while the certificate does not name the address that this node advertises',
      certificate.lacksHost === undefined ? 0 : 1,
    ),
    ...(clientAuthoritiesEndMs === undefined
      ? []
      : [
          gauge(
            `${PREFIX}tls_client_ca_days_left`,
            'Days until the next CA of clients expires',
            (clientAuthoritiesEndMs - clock.wallMs()) / DAY_MS,
          ),
          gauge(
            `${PREFIX}tls_client_ca_warning_days`,
            'With fewer days left, that CA should have been replaced',
            clientAuthoritiesWarningMs / DAY_MS,
          ),
        ]),
    counter(
      `${PREFIX}tls_handshakes_failed_total`,
      'New connections that ended before TLS was agreed on',
      handshakes.failed,
    ),
  ]
}

/** The metrics of this process. */
export function familiesOf(server: ServerState): MetricFamily[] {
  return [
    ...processFamilies(server),
    ...tlsFamilies(server),
    ...requestFamilies('http', server.measurements),
    malformedFamily(server.measurements),
    ...requestFamilies('websocket', server.socketMetrics),
    inTimeFamily(server),
    versionsFamily(server),
    ...bucketFamilies(server),
    ...nodeFamilies(server.database.measurements()),
  ]
}

/** Adds the metrics of the member's other processes, with their number as the label `core`. */
async function allFamilies(server: ServerState): Promise<readonly MetricFamily[]> {
  const families = new Map(familiesOf(server).map((family) => [family.name, family]))
  for (const { core, families: others } of (await server.sharing?.metricsOfOthers?.()) ?? [])
    for (const family of others) {
      const values = family.values.map((sample) => ({ ...sample, labels: { ...sample.labels, core } }))
      families.getOrInsert(family.name, { ...family, values: [] }).values.push(...values)
    }
  return [...families.values()]
}

/** All metrics in Prometheus' text form, but for those of buckets that the caller may not list. */
async function metricsText(exchange: Exchange): Promise<{ text: string; contentType: string }> {
  const { Registry } = await import('@prometheus-io/client')
  const registry = new Registry()
  const mayList = mayListBucket(exchange)
  for (const family of await allFamilies(exchange.server)) {
    const values = family.values.filter(({ labels }) => labels.bucket === undefined || mayList(labels))
    // A registry asks its metrics for name, help, type and values, and nothing else.
    const metric = { name: family.name, get: () => ({ ...family, values }) }
    registry.registerMetric(metric as unknown as Parameters<typeof registry.registerMetric>[0])
  }
  return {
    text: (await registry.metrics()).replace(UNPRINTABLE, '\ufffd'),
    contentType: registry.contentType,
  }
}

export const showMetrics = defineRoute({
  method: 'GET',
  operation: 'metrics',
  needs: 'status',
  summary: "Measurements in Prometheus' text form",
  answers: { 200: { content: { 'text/plain': { schema: TEXT } } } },
  work({ exchange }) {
    metricsText(exchange).then(
      ({ text, contentType }) =>
        exchange.attempt(() => exchange.send(200, uncachedHeaders(contentType), text)),
      (error: unknown) => exchange.failWith(error),
    )
  },
})
