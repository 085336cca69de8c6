/**
 * Asks every route, operation and push of the real server while its node does not serve. The node is a scripted one, so
 * it stands still in each phase. Every answer must be true, the last known one, or NOT_READY.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { look } from '../../../src/cli/remote/rebalance-progress.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { hashOf } from '../../../src/server/access.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { OPS } from '../../../src/server/websocket/operations.js'
import type { SimHost } from '../../generated/sim/host.js'
import { type Said, SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

const TOKEN = `rotunda_${'a'.repeat(43)}`
const AUTHORIZED = { authorization: `Bearer ${TOKEN}` }
/** Longer than the server takes to push a change. */
const PUSH_MS = 1_200

/** These refuse the test's input, whatever the state of the node. */
const OF_INPUT = /^(BAD_|UPGRADE_REQUIRED|CONDITION_REQUIRED)/

const hasMembers = ({ members }: Said) => members.length === 3
/** A node without members must say what it waits for. That it is starting would not explain an empty list. */
const isTrueView = (view: Said) =>
  view.waitsFor === null
    ? hasMembers(view) && view.condition.reasons.length > 0
    : !/starting/.test(view.waitsFor)

/** All that may succeed, by path or operation. Text comes in the field `text`. */
const TRUTHS: Readonly<Record<string, (answer: Said) => boolean>> = {
  '/v1/cluster': isTrueView,
  '/v1/cluster/ring': hasMembers,
  '/v1/cluster/backup/buckets': ({ buckets, indexes }) => buckets.length === 1 && indexes.length === 0,
  '/v1/buckets/{bucket}': ({ r }) => r === 1,
  '/v1/tokens': ({ tokens }) => tokens.length === 1,
  // They are in a file of their own, which is read before the node listens.
  '/v1/invitations': ({ invitations }) => invitations.length === 0,
  '/metrics': ({ text }) => !/^rotunda_members 0/m.test(text),
  topology: hasMembers,
}
/** These tell nothing about the cluster. */
const STATELESS = /^(\/health\/live|\/openapi.json|\/(?!v1|health|metrics).*|ping|auth|unwatch)$/

function isTrue(name: string, code: string | undefined, answer: Said): boolean {
  if (code !== undefined) return /^NOT_(READY|OK_TO_STOP)$/.test(code) || OF_INPUT.test(code)
  return STATELESS.test(name) || TRUTHS[name]?.(answer) === true
}

async function firstEvent(port: number): Promise<Said> {
  const headers = { ...AUTHORIZED, accept: 'text/event-stream' }
  const response = await fetch(`http://127.0.0.1:${port}/v1/cluster`, { headers })
  if (!response.ok) return (await response.json()) as Said
  let text = ''
  for await (const chunk of response.body!) {
    text += Buffer.from(chunk).toString()
    if (/^data: .*\n/m.test(text)) break
  }
  return JSON.parse(/^data: (.*)/m.exec(text)![1]!)
}

async function falseAnswers(server: TestServer, socket: SocketClient): Promise<string[]> {
  const wrong: string[] = []
  const judge = (name: string, code: string | undefined, answer: Said) =>
    isTrue(name, code, answer) || wrong.push(`${name}: ${JSON.stringify(answer).slice(0, 200)}`)
  for (const { method, path } of ROUTES.filter(({ method }) => method !== 'HEAD')) {
    const url = path
      .replaceAll(/{\w+}/g, path.includes('64') ? 'Yg' : 'b')
      .replace(/ok-to-stop$/, '$&?member=n1')
    const body = /^P/.test(method) && { body: path.startsWith('/v1/cluster') ? '{"member":"n1"}' : '{}' }
    const headers = { ...AUTHORIZED, ...(body && { 'content-type': 'application/json' }) }
    const answer = await server.send(method, url, { headers, ...body })
    const said = answer.headers['content-type'] === 'application/json' ? answer.json : { text: answer.text }
    judge(path, said.error?.code, said)
  }
  for (const [op, { fields }] of OPS) {
    // It has no answer.
    if (op === 'credit') continue
    const given = Object.entries({ bucket: 'b', key: 'k', value: '', token: TOKEN })
    const answer = await socket.ask({ op, ...Object.fromEntries(given.filter(([name]) => fields.has(name))) })
    judge(op, answer.code, answer)
  }
  const event = await firstEvent(server.port)
  judge('/v1/cluster', event.error?.code ?? event.code, event.cluster ?? event)
  return wrong
}

/** Three members with a token and a bucket's properties. The snapshot is from when the first was alone. */
function grown() {
  const cluster = ScriptedCluster.formed(3, {}, 1)
  const host = cluster.hosts[0]!
  const grants = [{ scope: 'admin', prefix: '' }] as const
  const record = { hash: hashOf(TOKEN), name: 'app', madeMs: 1, endsMs: 0, revoked: false, grants }
  const bucket = { bucket: Buffer.from('b'), properties: { r: 1 } }
  cluster.ask(host, (node, deadlineMs, done) => node.changeToken({ kind: 'add', record, deadlineMs }, done))
  cluster.ask(host, (node, deadlineMs, done) => node.setBucket({ ...bucket, deadlineMs }, done))
  const alone = host.disk.snapshot()
  cluster.start(cluster.hosts.slice(1))
  cluster.settle()
  cluster.write(host, 'put', 'key')
  cluster.wait(3_000)
  return { cluster, host, alone }
}

function serverOf(t: ExecutionContext, host: SimHost, requireAuth = false): Promise<TestServer> {
  // For the node all deadlines have passed, so it holds no request.
  const clock = { monotonicMs: () => host.clock.monotonicMs() - 600_000, wallMs: () => host.clock.wallMs() }
  return TestServer.during(t, { database: host.node as RotundaNode, clock, requireAuth })
}

/** Asks at each reason for not serving, until the node serves or has stopped. Returns those reasons. */
async function askThroughout(
  t: ExecutionContext,
  { timeline }: ScriptedCluster,
  host: SimHost,
  requireAuth = false,
) {
  const node = host.node as RotundaNode
  const server = await serverOf(t, host, requireAuth)
  const socket = await SocketClient.open(server.port)
  await socket.ask({ op: 'auth', token: TOKEN })
  const reason = () => node.health().reasons.join()
  const serves = () => (node.plan({ kind: 'leave', member: 'n2' } as never) as Said).code !== 'NOT_READY'
  const reasons: string[] = []
  while (!serves() && host.state !== 'off' && reason() !== reasons.at(-1)) {
    reasons.push(reason())
    t.deepEqual(await falseAnswers(server, socket), [], reason())
    await sleep(PUSH_MS)
    timeline.runUntil(timeline.nowMs + 20_000, () => reason() !== reasons.at(-1))
  }
  const pushes = () => socket.received.filter(({ op }) => op === 'topology')
  if (serves()) await socket.until(() => pushes().length > 0)
  t.true(pushes().every(hasMembers))
  if (serves()) t.not(pushes().length, 0)
  return reasons.join('; ')
}

test('a node tells no falsehood while it restarts after a repair', async (t) => {
  const { cluster, host } = grown()
  host.disk.damageTable(host.disk.keys().filter((key) => key[0] === 'd'))
  cluster.has(host, 'key')
  const hasBegun = () => host.node!.health().reasons.includes('the node is stopping')
  cluster.timeline.runUntil(cluster.timeline.nowMs + 10_000, hasBegun)
  t.regex(await askThroughout(t, cluster, host, true), /stopping.*starting.*not been reached/)
})

for (const requireAuth of [false, true])
  test(`a node tells no falsehood while it starts, with tokens ${requireAuth ? 'required' : 'optional'}`, async (t) => {
    const { cluster, host } = grown()
    cluster.kill([host])
    cluster.start([host])
    t.regex(await askThroughout(t, cluster, host, requireAuth), /starting.*not been reached/)
  })

test('a node tells no falsehood while it joins', async (t) => {
  const { cluster, host } = grown()
  cluster.kill([host])
  host.disk.wipe()
  cluster.start([host])
  t.regex(await askThroughout(t, cluster, host), /no cluster has been found/)
})

test('a node tells no falsehood while it has lost its members', async (t) => {
  const { cluster, host, alone } = grown()
  cluster.kill([host])
  host.disk.restore({ rows: alone.rows, slots: host.disk.slots })
  cluster.cut([host], cluster.hosts.slice(1))
  cluster.start([host])
  t.regex(await askThroughout(t, cluster, host), /the membership was lost/)
})

test('a node tells no falsehood while it stops', async (t) => {
  const { cluster, host } = grown()
  host.stop(() => {})
  t.regex(await askThroughout(t, cluster, host), /stopping/)
})

test('a wait for a move takes no view from a node that is starting or joining', async (t) => {
  const cluster = new ScriptedCluster(3)
  const host = cluster.hosts[0]!
  cluster.start([host])
  const url = new URL(`http://127.0.0.1:${(await serverOf(t, host)).port}`)
  await t.throwsAsync(look(url, undefined, undefined, 0), { message: /not ready/ })
  cluster.wait(500)
  await t.throwsAsync(look(url, undefined, undefined, 0), { message: /no cluster has been found/ })
  const patient = look(url, undefined, undefined)
  await sleep(100)
  cluster.start(cluster.hosts.slice(1))
  cluster.settle()
  t.true(hasMembers(await patient))
})
