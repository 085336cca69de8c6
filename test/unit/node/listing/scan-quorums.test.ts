/** The quorums of listings and of the first state of watches: while partitions move, and by a bucket's R. */
import test from 'ava'
import type { ListRequest } from '../../../../src/node/1-base/api/requests.js'
import { countedOwners, cutoverReport } from '../../../../src/protocol/membership/cutovers.js'
import type { Ring } from '../../../../src/protocol/membership/ring.js'
import { clearStep } from '../../../../src/server/clear.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { keysOf, ScriptedBucket } from '../groups/grouped-cluster.js'

const KEYS = keysOf('k', 24)

test('pages and watches go on while members have heard of different cutovers', (t) => {
  const cluster = ScriptedCluster.formed(5, { partitions: 16 }, 4)
  const [members, joiner] = [cluster.hosts.slice(0, 4), cluster.hosts[4]!]
  const plain = new ScriptedBucket(cluster, 'b')
  plain.write(members[0]!, KEYS)
  const isMoving = ({ node }: SimHost) => (node?.cluster().transfers ?? 0) > 0
  let [refusals, differing] = [0, 0]
  cluster.filter((message, _, to, send) => {
    if ((message.type === 'keyPage' || message.type === 'watchRows') && message.incomplete) refusals++
    if (!message.type.startsWith('gossip') || !isMoving(to)) return false
    cluster.timeline.after(150 * cluster.hosts.indexOf(to), 'late gossip', send)
    return true
  })
  cluster.start([joiner])
  cluster.until('moving', () => cluster.hosts.every(isMoving))
  for (let turn = 0; members.some(isMoving); turn++) {
    const host = members[turn % members.length]!
    if (new Set(members.map(({ node }) => node!.ring().ringDigest)).size > 1) differing++
    t.deepEqual(plain.list(host), KEYS)
    const watch = plain.watch(host, '')
    t.true(watch.take(100).includes('ready'))
    watch.close()
  }
  t.true(differing >= 3, `${differing}`)
  t.is(refusals, 0)
})

test('during a move a node answers its own listings, so one other owner is enough', (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [n1, n2, , joiner] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const plain = new ScriptedBucket(cluster, 'b')
  plain.write(n1, KEYS)
  cluster.filter(
    ({ type }, from) => (from === joiner && type === 'treeRootsFound') || (from === n2 && type === 'keyPage'),
  )
  cluster.start([joiner])
  cluster.until('moving', () => n1.node!.cluster().transfers > 0)
  cluster.wait(1_000)
  t.deepEqual(plain.list(n1), KEYS)
})

test('a page does not wait for a joining node that is slow to answer', (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [n1, , , joiner] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const plain = new ScriptedBucket(cluster, 'b')
  plain.write(n1, KEYS)
  cluster.filter(({ type }, from) => from === joiner && (type === 'keyPage' || type === 'treeRootsFound'))
  cluster.start([joiner])
  cluster.until('moving', () => n1.node!.cluster().transfers > 0)
  cluster.wait(1_000)
  const beganMs = cluster.timeline.nowMs
  t.deepEqual(plain.list(n1, '', { values: true }), KEYS)
  t.true(cluster.timeline.nowMs - beganMs < 600)
})

test("a watch's first state waits briefly for a slow member, and not at all for a suspected one", (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const plain = new ScriptedBucket(cluster, 'b')
  plain.write(n1, KEYS)
  const whole = ['restart', ...KEYS, 'ready']
  const firstState = (withinMs: number) => {
    const watch = plain.watch(n1, '')
    const events = watch.take(withinMs)
    watch.close()
    return events
  }
  cluster.wait(2_000)
  cluster.filter(({ type }, from) => from === n3 && type === 'watchRows')
  t.deepEqual(firstState(500), whole)
  cluster.filter(({ type }, from) => from !== n1 && type === 'watchRows')
  t.deepEqual(firstState(2_000), ['restart'], 'one owner is no quorum')
  cluster.filter((_, from) => from === n2)
  cluster.wait(3_000)
  t.deepEqual(firstState(100), whole)
})

/** One partition that moves from a b c to d e f, in a view at one of the steps. */
function view(step: 'copying' | 'cut over' | 'done'): Ring {
  const owners = [...(step === 'copying' ? 'abc' : 'def')]
  return {
    table: { digest: { high: 1, low: 1 }, lists: [[...'def']] },
    moving: new Map(step === 'done' ? [] : [[0, {}]]),
    owners: [owners],
    holders: [step === 'done' ? owners : [...'abcdef']],
    levelOfOwners: () => (step === 'copying' ? 3 : 4),
  } as unknown as Ring
}

test('an owner counts for a moving partition only in a list that has all acknowledged writes', (t) => {
  const [copying, cutOver, done] = [view('copying'), view('cut over'), view('done')]
  /** By member: its ring at the start of its scan, and at the end if that differs. */
  const counted = (ring: Ring, scans: Record<string, [Ring, Ring?]>) => {
    const reports = new Map(
      Object.entries(scans).map(([member, [began, ended = began]]) => [
        member,
        cutoverReport(member, began, ended),
      ]),
    )
    const scope = { ring, partition: 0, members: ring.holders[0]!, owners: ring.owners }
    const [owners] = countedOwners(scope, ring.table.digest, { r: 'quorum', reports })!
    return owners!.filter((owner) => reports.has(owner)).join('')
  }
  t.is(counted(copying, { a: [copying], b: [cutOver] }), 'ab')
  t.is(counted(copying, { a: [cutOver], b: [cutOver] }), '', 'writes may go to the new list alone')
  t.is(counted(copying, { a: [copying], b: [cutOver, done] }), '', 'b may have dropped rows')
  t.is(counted(copying, { d: [done], e: [cutOver], f: [copying, done] }), 'de', 'f may have lacked rows')
  t.is(counted(done, { d: [copying], e: [copying] }), 'de')
})

test("listings, clear and the first state of a watch wait for a bucket's r above a majority", async (t) => {
  const cluster = ScriptedCluster.formed(3, { steadyMs: 0, exchangeEveryMs: 0 })
  const [n1, , n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const plain = new ScriptedBucket(cluster, 'b')
  cluster.ask(n1, (node, deadlineMs, done) =>
    node.setBucket({ bucket: plain.bucket, properties: { r: 'all', w: 'one' }, deadlineMs }, done),
  )
  cluster.filter(({ type }) => type === 'replicaWrite')
  cluster.write(n3, 'put', 'k', 'one')
  // A majority would leave out each of the others in turn.
  t.deepEqual([plain.list(n1), plain.list(n1)], [['k'], ['k']])
  cluster.write(n3, 'put', 'l', 'one')
  cluster.kill([n3])
  cluster.wait(1_000)
  t.deepEqual([plain.list(n1, 'l'), plain.list(n1, 'l', { r: 'quorum' })], ['QUORUM_UNMET', []])
  for (const exact of [false, true]) t.deepEqual(plain.watch(n1, 'l', { exact }).take(), ['restart'])
  const database = {
    bucket: (name: Uint8Array) => n1.node!.bucket(name),
    list: (request: ListRequest, done: (outcome: unknown) => void) =>
      done(cluster.ask(n1, (node, deadlineMs, ended) => node.list({ ...request, deadlineMs }, ended))),
  }
  const step = {
    bucket: plain.bucket,
    prefix: Buffer.from('l'),
    after: undefined,
    w: undefined,
    deadlineMs: 0,
  }
  t.like(await clearStep({ database } as never, step), { code: 'QUORUM_UNMET' })
})
