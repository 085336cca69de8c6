/** Writes that wait at a paused node, or are inside it, while their client goes on at other nodes. */
import test from 'ava'
import { decodeObject, makeRowKey } from '../../../../src/kernel/index.js'
import type { AtomicDone, Failure, Found } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = Buffer.from('key')
const PLAIN = { attributes: NO_ATTRIBUTES, preferred: '', value: Buffer.alloc(0) }

type Call = readonly [method: 'write' | 'changeDocument' | 'atomic', fields: object]

/** None has an idempotency key. */
const WRITES = {
  put: ['write', { ...PLAIN, kind: 'put', value: Buffer.from('paid') }],
  replace: ['write', { ...PLAIN, kind: 'replace', value: Buffer.from('paid') }],
  delete: ['write', { ...PLAIN, kind: 'delete' }],
  touch: ['write', { ...PLAIN, kind: 'touch', expiryMs: 2 ** 42 }],
  change: ['changeDocument', { change: checkChange({ set: { is: 'paid' } }), maxValueBytes: 1_000 }],
  increment: ['atomic', { operation: { kind: 'increment', by: 1, ttlMs: 0 } }],
} satisfies Record<string, Call>

/** The array gets `ok`, or the code of the failure with a `?` if the write may have happened. */
function send(host: SimHost, [method, fields]: Call, answers: string[] = []): string[] {
  const done = (outcome: { status: 'ok' } | Failure) =>
    answers.push(outcome.status === 'ok' ? 'ok' : `${outcome.code}${outcome.begun === false ? '' : '?'}`)
  host.process!.enter('request', () => {
    const times = { wallMs: host.timeMs(), deadlineMs: host.clock.monotonicMs() + 30_000 }
    ;(host.node as RotundaNode)[method]({ bucket: BUCKET, key: KEY, ...times, ...fields } as never, done)
  })
  return answers
}

function ship(cluster: ScriptedCluster, host: SimHost): void {
  const value = Buffer.from('{"is":"shipped"}')
  cluster.write(host, 'put', 'key', 'quorum', { kind: 'replace', value, wallMs: host.timeMs() })
}

function valuesAt(cluster: ScriptedCluster, host: SimHost): string[] {
  const found = cluster.ask<Found>(host, (node, deadlineMs, done) =>
    node.get({ bucket: BUCKET, key: KEY, r: 'all', deadlineMs }, done),
  )
  return decodeObject((found as Found).object!).siblings.map(({ value }) => Buffer.from(value).toString())
}

/** `meanwhile` runs while the host is paused. */
function pause(cluster: ScriptedCluster, host: SimHost, meanwhile: () => void): void {
  host.pause()
  cluster.wait(2_000)
  meanwhile()
  host.resume()
  cluster.wait(3_000)
}

/** Four members, of which `outsider` does not own the key. */
function withOutsider() {
  const cluster = ScriptedCluster.formed(4)
  const { owners, members } = cluster.hosts[0]!.node!.ring()
  const partition = (makeRowKey(BUCKET, KEY)[0]! * owners.length) >> 8
  const ids = owners[partition]!.map((owner) => members[owner]!.id)
  const idOf = ({ node }: SimHost) => (node as RotundaNode).nodeId
  const [first, second] = ids.map((id) => cluster.hosts.find((host) => idOf(host) === id)!)
  const outsider = cluster.hosts.find((host) => !ids.includes(idOf(host)))!
  ship(cluster, outsider)
  return { cluster, outsider, first: first!, second: second!, preferred: ids[0]! }
}

test('writes that come during a pause are refused, and later ones are taken', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2] = cluster.hosts as [SimHost, SimHost]
  const answers: string[] = []
  pause(cluster, n1, () => {
    for (const write of Object.values(WRITES)) send(n1, write, answers)
    ship(cluster, n2)
  })
  t.deepEqual(answers, Array(Object.keys(WRITES).length).fill('NOT_READY'))
  t.deepEqual(valuesAt(cluster, n2), ['{"is":"shipped"}'])
  t.notThrows(() => ship(cluster, n1))
})

for (const kind of ['replace', 'delete', 'touch', 'change'] as const)
  test(`a ${kind} that is still reading when its node pauses is refused`, (t) => {
    const cluster = ScriptedCluster.formed(3)
    const [n1, n2] = cluster.hosts as [SimHost, SimHost]
    ship(cluster, n1)
    const held: (() => void)[] = []
    cluster.filter(
      ({ type }, from, _to, send) => from === n1 && type === 'replicaRead' && held.push(send) > 0,
    )
    const answers = send(n1, WRITES[kind])
    cluster.wait(5)
    cluster.filter()
    pause(cluster, n1, () => {
      ship(cluster, n2)
      for (const send of held) send()
    })
    t.deepEqual([answers, valuesAt(cluster, n2)], [['NOT_READY'], ['{"is":"shipped"}']])
  })

test('an atomic write that is not proposed when its node pauses is refused, and one that is gets its result', (t) => {
  const cluster = ScriptedCluster.formed(3, { atomicAllLead: true })
  const [n1, n2] = cluster.hosts as [SimHost, SimHost]
  send(n1, WRITES.increment)
  cluster.wait(1_000)
  let isProposed = false
  cluster.filter((message) => {
    isProposed ||= message.type === 'atomicAsk' && message.phase === 'accept'
    return false
  })
  const [proposed, queued] = [send(n1, WRITES.increment), send(n1, WRITES.increment)]
  cluster.timeline.runUntil(cluster.timeline.nowMs + 1_000, () => isProposed)
  pause(cluster, n1, () => {})
  t.deepEqual([proposed, queued], [['ok'], ['NOT_READY']])
  const read = cluster.ask<AtomicDone>(n2, (node, deadlineMs, done) =>
    node.atomic({ bucket: BUCKET, key: KEY, operation: { kind: 'get' }, deadlineMs }, done),
  )
  t.is('current' in read && Buffer.from(read.current!.value).toString(), '2')
})

test('a forwarded write that has waited at a paused owner goes to no other', (t) => {
  const { cluster, outsider, first, second, preferred } = withOutsider()
  const answers = send(outsider, ['write', { ...WRITES.replace[1], preferred }])
  pause(cluster, first, () => ship(cluster, second))
  t.deepEqual([answers, valuesAt(cluster, second)], [['NOT_READY'], ['{"is":"shipped"}']])
})

test('a busy node that stalls for less than a second at a time refuses nothing', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const n1 = cluster.hosts[0]!
  const answers: string[] = []
  for (let stall = 0; stall < 10; stall++) {
    send(n1, WRITES.replace, answers)
    n1.pause()
    send(n1, WRITES.increment, answers)
    cluster.wait(900)
    n1.resume()
    cluster.wait(10)
  }
  cluster.wait(3_000)
  t.deepEqual(answers, Array(20).fill('ok'))
})

test('the backlog of a pause lasts until a slow node has had turns to read it', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const n1 = cluster.hosts[0]!
  const answers: string[] = []
  for (const ms of [2_000, 900]) {
    n1.pause()
    cluster.wait(ms)
    send(n1, WRITES.replace, answers)
    n1.resume()
    cluster.wait(1)
  }
  t.deepEqual(answers, ['NOT_READY', 'NOT_READY'])
})
