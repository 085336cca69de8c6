/**
 * Two sites of three nodes with N = 4, and a client in one of them whose calls are `local`, one at a time. A proxy delays
 * the link between the sites (Linux only). Rounds with and without the delay alternate on the same cluster.
 */

import { randomBytes } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SessionData } from 'express-session'
import { RotundaStore } from '../../src/adapters/sessions/express-session.js'
import { recordUs } from '../../src/cli/commands/bench/histogram.js'
import { connect } from '../../src/client/node.js'
import { freePorts } from '../../test/support/processes/free-ports.js'
import { DelayProxy } from '../faults/tails/delay-proxy.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { options } from '../support/harness/run.js'

const given = options({
  roundTripMs: option.real(40, 'between the sites'),
  calls: option.whole(40, 'of each kind in a round'),
  rounds: option.whole(5, 'with the delay, and as many without'),
})
const ZONES = ['a', 'a', 'a', 'b', 'b', 'b']
const SITE_B = [3, 4, 5]
const VALUE = randomBytes(1_024)
const HOUR_MS = 3_600_000
/** For what is on its way over the link. */
const DRAIN_MS = 100 + 2 * given.roundTripMs

const ports = await freePorts(4 * ZONES.length)
const told = ports.splice(2 * ZONES.length)
const proxy = await DelayProxy.open(told, ports)
const cluster = await Cluster.start({
  nodes: ZONES.length,
  ports,
  told,
  zones: ZONES,
  moreArguments: ['--n', '4', '--cores', '1'],
})
const pids = SITE_B.flatMap((node) => cluster.pidsOf(node))
const delay = (roundTripMs: number) =>
  proxy.slow({ node: SITE_B[0]!, beside: SITE_B, pids, delayMs: roundTripMs / 2 })
for (const name of ['values', 'documents', 'sessions', 'sessions-logouts']) {
  const answer = await fetch(`${cluster.urls[0]}/v1/buckets/${name}`, {
    method: 'PUT',
    body: '{"r":"local","w":"local"}',
  })
  if (!answer.ok) throw new Error(await answer.text())
}

const [inA, inB] = await Promise.all([
  connect(cluster.urls.slice(0, 3), { zone: 'a', direct: false, timeoutMs: 30_000 }),
  connect(cluster.urls.slice(3), { zone: 'b', direct: false, timeoutMs: 30_000 }),
])
const values = inA.bucket<Uint8Array>('values', { codec: 'bytes' })
const valuesInB = inB.bucket<Uint8Array>('values', { codec: 'bytes' })
const store = new RotundaStore(inA)

const CALLS: Readonly<Record<string, (key: string) => Promise<unknown>>> = {
  put: (key) => values.put(key, VALUE, { context: null }),
  async get(key) {
    if (!(await values.get(key)).found) throw new Error(`${key} is missing in the site that wrote it`)
  },
  set: (key) => values.set(key, VALUE),
  change: (key) => inA.documents('documents').change(key.slice(-1), { increment: { count: 1 } }),
  async 'session: load and save'(key) {
    const id = key.slice(-1)
    const session = (await store.get(id)) ?? ({ cookie: { originalMaxAge: HOUR_MS } } as SessionData)
    await store.set(id, Object.assign(session, { lastSeen: key }))
  },
  async 'put, until read in the other site'(key) {
    const written = values.put(`far-${key}`, VALUE, { context: null })
    while (!(await valuesInB.get(`far-${key}`)).found) await sleep(1)
    await written
  },
}

const latencies = Object.keys(CALLS).map(() => [createHistogram(), createHistogram()] as const)
// The first round only warms up.
for (let round = -1; round < 2 * given.rounds; round++) {
  const isFar = round % 2 === 1
  await delay(isFar ? given.roundTripMs : 0)
  for (const [at, call] of Object.values(CALLS).entries()) {
    await sleep(DRAIN_MS)
    for (let index = 0; index < given.calls * (round < 0 ? 5 : 1); index++) {
      const startMs = performance.now()
      await call(`k${round}-${index}`)
      if (round >= 0) recordUs(latencies[at]![isFar ? 1 : 0], (performance.now() - startMs) * 1_000)
    }
  }
  await sleep(DRAIN_MS)
}
printTable('In ms, p50', ['', 'no delay', `${given.roundTripMs} ms apart`, 'ratio'])
for (const [at, name] of Object.keys(CALLS).entries()) {
  const [near, far] = latencies[at]!.map((histogram) => histogram.percentile(50) / 1_000) as [number, number]
  printRow([name, near.toFixed(2), far.toFixed(2), (far / near).toFixed(2)])
}

const before = await proxy.crossed()
const puts = 25 * given.calls
for (let index = 0; index < puts; index++) await CALLS.put!(`bytes-${index}`)
await sleep(DRAIN_MS)
const after = await proxy.crossed()
printTable('Over the link for a put of 1 KiB, background work included, without TCP/IP', [
  '',
  'bytes',
  '× the value',
])
for (const way of ['there', 'back'] as const) {
  const bytes = (after[way] - before[way]) / puts
  printRow([way, bytes.toFixed(0), (bytes / VALUE.length).toFixed(2)])
}
await Promise.all([inA.close(), inB.close()])
