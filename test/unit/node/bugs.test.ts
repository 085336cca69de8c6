/** An exception at each place where a request's code runs. Real nodes and servers, in virtual time. */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { ByteWriter } from '../../../src/formats/bytes.js'
import { BUG, Bugs } from '../../../src/node/1-base/bugs.js'
import { BucketCounts } from '../../../src/node/2-local/replica/bucket-counts.js'
import { PrunableFingerprints } from '../../../src/node/2-local/replica/prunable-fingerprints.js'
import { Coordinator } from '../../../src/node/5-requests/coordinator.js'
import { ExactUpdates } from '../../../src/node/5-requests/exact-updates.js'
import { Tickets } from '../../../src/node/6-features/atomic/tickets.js'
import { Topic } from '../../../src/node/6-features/watch/topic.js'
import { Watches } from '../../../src/node/6-features/watch/watches.js'
import { AtomicRound } from '../../../src/protocol/atomic/round.js'
import { Streaks } from '../../../src/protocol/atomic/streak.js'
import { ListMachine } from '../../../src/protocol/coordinator/list.js'
import { ReadMachine } from '../../../src/protocol/coordinator/read.js'
import { WriteMachine } from '../../../src/protocol/coordinator/write.js'
import { DocumentWrite } from '../../../src/protocol/documents/document-write.js'
import { ReadGate } from '../../../src/protocol/replica/read-gate.js'
import { ReplacedWrites } from '../../../src/protocol/replica/replaced-writes.js'
import { GcWatchList } from '../../../src/protocol/tombstone-gc/watch-list.js'
import { ChangeLog } from '../../../src/protocol/watch/change-log.js'
import { encodeMessage } from '../../../src/wire/messages.js'
import { ClientNetwork } from '../../generated/liveness/client-network.js'
import { bytesOf, updateOf } from '../../generated/sequences/requests.js'
import { overHttp, overWebSocket } from '../../generated/sequences/ways.js'
import { Prng } from '../../generated/sim/prng.js'
import { type Said, SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

/** The next call of the method throws. */
function throwOnce<Target extends object>(t: ExecutionContext, target: Target, name: keyof Target): void {
  const sound = target[name]
  const cure = () => void Object.assign(target, { [name]: sound })
  t.teardown(cure)
  Object.assign(target, {
    [name]() {
      cure()
      throw new TypeError('planted')
    },
  })
}

function world(nodes = 1, n = nodes) {
  const cluster = ScriptedCluster.formed(nodes, { n, exchangeEveryMs: 0, gcEveryMs: 600_000 })
  cluster.expectsBugs = true
  const network = new ClientNetwork(cluster, new Prng('bugs'))
  const heard: Said[] = []
  const socket = overWebSocket(network.platform(), cluster.hosts[0]!, (message) => heard.push(message))
  const ask = (fields: Said, way = socket) => way({ bucket: 'b', ...fields })
  const bugs = () => cluster.hosts.reduce((sum, { node }) => sum + node!.measurements().get('bugs_total')!, 0)
  return { cluster, network, heard, ask, bugs }
}

const outcomeOf = ({ status, code, written }: Said) =>
  status === 'error' ? `${code} ${written ?? ''}`.trim() : 'ok'
const change = (operators: object) => ({
  op: 'change',
  value: bytesOf(operators),
  contentType: 'application/json',
})

const GET = { op: 'get' }
const PUT = { op: 'put', value: bytesOf(1), replace: true }
const LARGE = { op: 'put', value: Buffer.alloc(limits.largeValueBytes + 1) }
const CHANGE = change({ increment: { n: 1 } })
const UPDATE = change({ update: updateOf({}, { n: 1 }, true) })
const COUNT = { op: 'atomic.increment', increment: 1 }

// biome-ignore format: one row a place
const PLACES: Record<string, [object, string, request: Said, expected: string]> = {
  'the coordinator': [Coordinator.prototype, 'route', PUT, 'INTERNAL maybe'],
  "a read's state machine": [ReadMachine.prototype, 'step', GET, 'INTERNAL'],
  "a write's state machine": [WriteMachine.prototype, 'step', PUT, 'INTERNAL maybe'],
  'an effect': [ReadGate.prototype, 'ticket', GET, 'INTERNAL'],
  "a write in the replica's key queue": [ReplacedWrites.prototype, 'check', PUT, 'INTERNAL no'],
  'a deriver': [DocumentWrite.prototype, 'derive', CHANGE, 'INTERNAL no'],
  'the start of a queued update': [ExactUpdates.prototype, 'run', UPDATE, 'INTERNAL maybe'],
  'the start of a large write': [PrunableFingerprints.prototype, 'at', LARGE, 'INTERNAL maybe'],
  'the start of an atomic round': [Tickets.prototype, 'signature', COUNT, 'INTERNAL maybe'],
  'an atomic round, before it proposes': [AtomicRound.prototype, 'start', COUNT, 'INTERNAL no'],
  'the end of an atomic round': [Streaks.prototype, 'keep', COUNT, 'INTERNAL maybe'],
  'a listing': [ListMachine.prototype, 'step', { op: 'list', key: undefined }, 'INTERNAL'],
}

for (const [place, [target, name, request, expected]] of Object.entries(PLACES))
  test.serial(`a bug in ${place} fails only its request, at once`, async (t) => {
    const { cluster, network, ask, bugs } = world()
    const played = async () => {
      await ask({ ...COUNT, key: 'first use' })
      const beganMs = cluster.timeline.nowMs
      throwOnce(t, target, name as never)
      const keys = ['one', 'other']
      const answers = await Promise.all(keys.map((key) => ask({ key, ...request })))
      t.deepEqual(answers.map(outcomeOf).sort(), [expected, 'ok'])
      const key = keys[answers.findIndex(({ status }) => status === 'error')]
      t.is(outcomeOf(await ask({ key, ...request })), 'ok')
      t.true(cluster.timeline.nowMs - beganMs < 500)
    }
    await network.run(played())
    t.is(bugs(), 1)
  })

test.serial('a write is refused if what it has read could not be merged', async (t) => {
  const { network, ask } = world()
  const played = async () => {
    await ask({ key: 'k', ...CHANGE })
    throwOnce(t, GcWatchList.prototype, 'isCollected')
    t.is(outcomeOf(await ask({ key: 'k', ...CHANGE })), 'INTERNAL no')
    t.is(`${Buffer.from((await ask({ key: 'k', ...GET })).versions[0].value)}`, '{"n":1}')
  }
  await network.run(played())
})

test.serial('a bug at the owner of a forwarded write reaches the client', async (t) => {
  const { cluster, network, ask, bugs } = world(3, 2)
  const played = async () => {
    const outcomes = new Set<string>()
    for (const host of cluster.hosts) {
      throwOnce(t, ExactUpdates.prototype, 'run')
      outcomes.add(outcomeOf(await ask({ key: 'k', ...UPDATE }, overHttp(network.platform(), host))))
    }
    t.deepEqual([...outcomes], ['INTERNAL maybe'])
    t.is(outcomeOf(await ask({ key: 'k', ...UPDATE })), 'ok')
  }
  await network.run(played())
  t.is(bugs(), 3)
})

test.serial("a bug in one replica's merge fails no write", async (t) => {
  const { network, ask, bugs } = world(3)
  throwOnce(t, GcWatchList.prototype, 'isCollected')
  t.is(outcomeOf(await network.run(ask({ op: 'put', key: 'k', value: bytesOf(1) }))), 'ok')
  t.is(bugs(), 1)
})

test.serial('a bug in the wait for a lock ends that wait, and the next waiter gets the lock', async (t) => {
  const { network, ask } = world()
  const acquire = () => ask({ op: 'lock.acquire', key: 'k', ttl: 1, wait: 5_000 })
  const played = async () => {
    await acquire()
    throwOnce(t, Watches.prototype, 'begin')
    t.is(outcomeOf(await acquire()), 'INTERNAL maybe')
    t.is(outcomeOf(await acquire()), 'ok')
  }
  await network.run(played())
})

test.serial('a bug in a watch ends only the watches of its range', async (t) => {
  const { network, ask, heard } = world()
  const played = async () => {
    for (const key of ['one', 'other']) await ask({ op: 'watch', key })
    await network.sleep(100)
    heard.length = 0
    throwOnce(t, Topic.prototype, 'received')
    for (const key of ['one', 'other']) t.is(outcomeOf(await ask({ key, ...PUT })), 'ok')
    await network.sleep(100)
  }
  await network.run(played())
  const events = heard.filter(({ id }) => id < 2).map(({ id, code, status }) => `${id} ${code ?? status}`)
  t.deepEqual(events, ['0 INTERNAL', '1 change'])
})

test.serial('a watch misses no change after a bug in the notice of a commit', async (t) => {
  const { network, ask, heard } = world()
  const played = async () => {
    await ask({ op: 'watch' })
    await network.sleep(100)
    throwOnce(t, ChangeLog.prototype, 'append')
    t.is(outcomeOf(await ask({ key: 'k', ...PUT })), 'ok')
    await network.sleep(3_000)
  }
  await network.run(played())
  t.true(heard.some(({ status, key }) => status === 'change' && key === 'k'))
})

test.serial("a bug in a commit's bookkeeping still ends the node", (t) => {
  const { cluster } = world()
  throwOnce(t, BucketCounts.prototype, 'committed')
  t.throws(() => cluster.write(cluster.hosts[0]!, 'put', 'k'), { message: /planted/ })
})

test.serial('a scripted cluster fails at a contained bug', (t) => {
  const cluster = ScriptedCluster.formed(1, { n: 1 })
  throwOnce(t, ReadMachine.prototype, 'step')
  t.throws(() => cluster.has(cluster.hosts[0]!, 'k'), { message: /planted/ })
})

test.serial(
  'the servers answer and count a call of the database that throws, and free its slot',
  async (t) => {
    const server = await TestServer.during(t)
    const client = await SocketClient.open(server.port)
    throwOnce(t, server.database, 'get')
    t.is((await server.get('/v1/kv/b/k')).json.error.code, 'INTERNAL')
    throwOnce(t, server.database, 'get')
    t.is((await client.ask({ op: 'get', bucket: 'b', key: 'k' })).code, 'INTERNAL')
    client.socket.terminate()
    t.is(server.database.bugs, 2)
    t.regex((await server.get('/metrics')).text, /^rotunda_http_requests_in_flight 0$/m)
  },
)

test('Bugs.guard calls back once more after a throw, and answers a request whose callback was lost', (t) => {
  const timers: [number, () => void][] = []
  const told: unknown[] = []
  const bugs = new Bugs({
    clock: { monotonicMs: () => 0 },
    scheduler: { after: (ms: number, run: () => void) => timers.push([ms, run]) } as never,
    log: { error: (event) => told.push(event) },
  })
  const error = new TypeError('planted')
  const done = (outcome: unknown) => {
    told.push(outcome)
    if (outcome === 'throws') throw error
  }
  const answers: ((outcome: string) => void)[] = []
  for (const deadlineMs of [100, 200, 300])
    bugs.guard<string>(deadlineMs, done, (answer) => answers.push(answer))
  answers[0]!('first')
  answers[0]!('second')
  answers[2]!('throws')
  bugs.report(error)
  t.deepEqual(told.splice(0), ['first', 'throws', 'bug', BUG])
  t.deepEqual([bugs.count, ...timers.map(([ms]) => ms)], [2, 1_200])
  timers[0]![1]()
  answers[1]!('too late')
  t.deepEqual(told, [BUG])
})

test('a message that cannot be encoded leaves its frame as it was', (t) => {
  const writer = new ByteWriter()
  encodeMessage(writer, { type: 'ping', id: 1 })
  const { length } = writer
  t.throws(() => encodeMessage(writer, { type: 'replicaWritten', id: 2, status: 0 } as never))
  t.is(writer.length, length)
})
