import test from 'ava'
import type { AtomicDone, Failure, Written } from '../../../../src/node/1-base/api/requests.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** Starts the hosts with two cores each. Their second processes are returned, and do not run yet. */
function startWithCores(cluster: ScriptedCluster, hosts: readonly SimHost[]): SimHost[] {
  for (const host of hosts) host.useCores(2)
  cluster.start(hosts)
  return hosts.map((host) => cluster.makeCore(host, 2))
}

/** Three members. n1 is ready, and knows that n2 and n3 have each added a process. Neither of these runs. */
function awaitingCores(): { cluster: ScriptedCluster; n1: SimHost; cores: SimHost[] } {
  const cluster = ScriptedCluster.formed(3)
  const [n1, ...others] = cluster.hosts as [SimHost, ...SimHost[]]
  increment(cluster, n1, 'first')
  cluster.kill(others)
  const cores = startWithCores(cluster, others)
  cluster.until('reserved', () => n1.node!.cluster().members.length === 5)
  cluster.wait(2_000)
  return { cluster, n1, cores }
}

function increment(cluster: ScriptedCluster, host: SimHost, key: string): AtomicDone | Failure {
  const request = { bucket: BUCKET, key: Buffer.from(key), operation: INCREMENT }
  return cluster.ask<AtomicDone>(host, (node, deadlineMs, done) =>
    node.atomic({ ...request, deadlineMs }, done),
  )
}

const INCREMENT = { kind: 'increment', by: 1, ttlMs: 0 } as const
const KEYS = 16

/** Sends a put for each key at once. The array fills with `ok` or the code of each failure. */
function beginPuts(host: SimHost, sloppy = true): string[] {
  const outcomes: string[] = []
  const done = (outcome: Written | Failure) => outcomes.push(outcome.status === 'ok' ? 'ok' : outcome.code)
  const put = { kind: 'put', bucket: BUCKET, value: BUCKET, attributes: NO_ATTRIBUTES, wallMs: 1 } as const
  const plain = { context: undefined, operation: undefined, preferred: '', returnObject: false, w: undefined }
  host.process!.enter('puts', () => {
    const deadlineMs = host.clock.monotonicMs() + 5_000
    for (let at = 0; at < KEYS; at++)
      host.node!.write({ ...put, ...plain, key: Buffer.from(`k${at}`), sloppy, deadlineMs }, done)
  })
  return outcomes
}

test('puts wait for the new processes that their quorum needs, and the others do not wait', (t) => {
  const { cluster, n1, cores } = awaitingCores()
  const outcomes = beginPuts(n1)
  cluster.wait(1_000)
  t.true(outcomes.length > 0 && outcomes.length < KEYS, outcomes.join())
  cluster.start(cores)
  cluster.until('answered', () => outcomes.length === KEYS)
  t.deepEqual(outcomes, Array(KEYS).fill('ok'))
})

test('atomic writes wait for the new processes too', (t) => {
  const { cluster, n1, cores } = awaitingCores()
  cluster.timeline.after(1_000, 'start the cores', () => cluster.start(cores))
  for (let at = 0; at < KEYS; at++) t.like(increment(cluster, n1, `k${at}`), { status: 'ok' })
})

test('strict writes fail before their deadline if the processes do not start, and at once after a minute', (t) => {
  const { cluster, n1 } = awaitingCores()
  const codes = ['k0', 'k1', 'k2']
    .map((key) => increment(cluster, n1, key))
    .map((one) => 'code' in one && one.code)
  t.deepEqual(codes, [false, false, 'QUORUM_UNMET'])
  const answersWithin = (ms: number, sloppy = false) => {
    const outcomes = beginPuts(n1, sloppy)
    cluster.wait(ms)
    t.is(outcomes.length, KEYS)
    return [...new Set(outcomes)].sort()
  }
  t.deepEqual(answersWithin(4_500), ['QUORUM_UNMET', 'ok'])
  t.deepEqual(answersWithin(4_500, true), ['ok'])
  cluster.wait(60_000)
  t.deepEqual(answersWithin(200, true), ['ok'])
  t.deepEqual(answersWithin(200), ['QUORUM_UNMET', 'ok'])
})

test('puts do not wait for new processes that have run and died', (t) => {
  const { cluster, n1, cores } = awaitingCores()
  cluster.start(cores)
  cluster.settle([...cluster.hosts, ...cores])
  cluster.kill(cores)
  cluster.wait(100)
  const outcomes = beginPuts(n1)
  cluster.wait(200)
  t.is(outcomes.length, KEYS)
  t.true(outcomes.includes('QUORUM_UNMET'))
})

test('founders add their cores only when all of them are members', (t) => {
  const cluster = new ScriptedCluster(3)
  startWithCores(cluster, cluster.hosts)
  // No second process runs, and a join would wait for it.
  cluster.until(
    'reserved',
    () => cluster.hosts.every(({ node }) => node?.cluster().members.length === 6),
    9_000,
  )
  t.deepEqual(cluster.logged('cores-changed'), ['n1', 'n2', 'n3'])
})
