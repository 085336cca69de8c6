/** Requests that reach a node while it restarts within its process, after a table repair. */
import test from 'ava'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const NOTHING = Buffer.alloc(0)
const PUT = { kind: 'put', value: NOTHING, attributes: NO_ATTRIBUTES, preferred: '', wallMs: 1 }
const CHANGE = { change: checkChange({ set: { a: 1 } }), maxValueBytes: 1_000, wallMs: 1 }
const LIST = { prefix: NOTHING, limit: 1 }

type Call = readonly [
  method: 'get' | 'write' | 'changeDocument' | 'atomic' | 'list' | 'bucketNames',
  fields?: object,
]
const HELD: readonly Call[] = [
  ['get'],
  ['atomic', { operation: { kind: 'get' } }],
  ['list', LIST],
  ['bucketNames', { from: NOTHING, to: Buffer.of(255), limit: 1 }],
]

function restarting() {
  const cluster = ScriptedCluster.formed(3)
  const [first, , frail] = cluster.hosts as [SimHost, SimHost, SimHost]
  const node = frail.node as RotundaNode
  cluster.write(first, 'put', 'key')
  frail.disk.damageTable(frail.disk.keys().filter((key) => key[0] === 'd'))
  cluster.has(frail, 'key')
  const hasBegun = () => node.health().reasons.includes('the node is stopping')
  cluster.timeline.runUntil(cluster.timeline.nowMs + 10_000, hasBegun)
  if (!hasBegun()) throw new Error('the node does not restart')

  /** The list grows by each call's "ok" or error code. */
  const send = (calls: readonly Call[], timeoutMs = 5_000): string[] => {
    const answers: string[] = []
    const done = (outcome: { status: 'ok' } | Failure) =>
      answers.push(outcome.status === 'ok' ? 'ok' : outcome.code)
    const deadlineMs = frail.clock.monotonicMs() + timeoutMs
    for (const [method, fields] of calls) {
      const request = { bucket: BUCKET, key: Buffer.from(method), deadlineMs, ...fields }
      frail.process!.enter('request', () => node[method](request as never, done))
    }
    return answers
  }
  return { cluster, first, frail, send }
}

const all = (answer: string, calls = HELD) => calls.map(() => answer)

test('requests wait for the restart after a table repair, and are served', (t) => {
  const { cluster, send } = restarting()
  const answers = send(HELD)
  cluster.wait(3_000)
  t.deepEqual(answers, all('ok'))
})

test('requests that must not outlast a pause do not wait for a restart', (t) => {
  const calls: Call[] = [
    ['write', PUT],
    ['changeDocument', CHANGE],
    ['atomic', { operation: { kind: 'increment', by: 1, ttlMs: 0 } }],
    ['list', { ...LIST, precedesWrites: true }],
  ]
  t.deepEqual(restarting().send(calls), all('NOT_READY', calls))
})

test('a slow restart refuses requests before their deadlines, and later ones at once', (t) => {
  const { cluster, frail, send } = restarting()
  frail.disk.slowMs = 2_000
  const [hurried, patient] = [send(HELD, 2_000), send(HELD, 60_000)]
  cluster.wait(1_100)
  t.deepEqual([hurried, patient], [all('NOT_READY'), []])
  cluster.wait(2_000)
  t.deepEqual([patient, send(HELD)], [all('NOT_READY'), all('NOT_READY')])
})

test('a request that waits for a restart is refused after a long pause', (t) => {
  const { cluster, frail, send } = restarting()
  const answers = send(HELD)
  const { timeline } = cluster
  timeline.runUntil(timeline.nowMs + 3_000, () => frail.node!.health().ready)
  frail.pause()
  cluster.wait(10_000)
  frail.resume()
  cluster.settle()
  t.deepEqual(answers, all('NOT_READY'))
})

test('a restarting node shows its last known members at every moment', (t) => {
  const { cluster, first, frail } = restarting()
  const [node, { timeline }] = [frail.node!, cluster]
  timeline.runUntil(timeline.nowMs + 3_000, () => {
    const { members, condition } = node.cluster()
    t.deepEqual(node.ring(), first.node!.ring())
    t.deepEqual(members.map(({ liveness }) => liveness).sort(), ['self', 'up', 'up'])
    t.is(condition!.reasons.length === 0, node.health().ready)
    return node.health().ready
  })
  t.true(node.health().ready)
})

test('a stop answers the requests that wait for a restart', (t) => {
  const { cluster, frail, send } = restarting()
  frail.disk.slowMs = 100
  const answers = send(HELD)
  frail.stop(() => {})
  cluster.wait(20)
  t.deepEqual(answers, all('NOT_READY'))
})

test('a stop long after a restart does not show the cluster from before it', (t) => {
  const { cluster, frail } = restarting()
  const node = frail.node!
  cluster.wait(20_000)
  frail.stop(() => {})
  t.deepEqual(node.cluster().condition!.reasons, ['the node is stopping'])
})
