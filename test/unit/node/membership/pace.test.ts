/** The operator's pace and the register that carries it, on simulated clusters. */
import test from 'ava'
import type { Pace } from '../../../../src/common/status/cluster-json.js'
import { PACES } from '../../../../src/common/status/terms.js'
import type { PaceSet } from '../../../../src/node/1-base/api/administration.js'
import { decodePace, encodePace, paceAt, withPace } from '../../../../src/protocol/background/pace-setting.js'
import { CLUSTER_REGISTER } from '../../../../src/protocol/membership/register.js'
import type { SimHost } from '../../../generated/sim/host.js'
import type { Prng } from '../../../generated/sim/prng.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const { decode: decodeRegister, encode: encodeRegister, withEntry } = CLUSTER_REGISTER

type Three = readonly [SimHost, SimHost, SimHost]

function set(cluster: ScriptedCluster, host: SimHost, pace: Pace, forMs = 0) {
  return cluster.ask<PaceSet>(host, (node, deadlineMs, done) =>
    node.setPace({ pace, forMs, deadlineMs }, done),
  )
}

/** The paces of the hosts' governors. */
function paces(hosts: readonly SimHost[]): string {
  const of = ({ node }: SimHost) => PACES.find((pace) => node?.measurements().get(`pace{pace="${pace}"}`))
  return hosts.map(of).join(' ')
}

test('a pace reaches all members: those that are up, that were down, that lost their disk and that join', (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [n1, n2, n3, n4] = cluster.hosts as [...Three, SimHost]
  t.is(paces([n1, n2, n3]), 'normal normal normal')
  cluster.kill([n3])
  t.like(set(cluster, n1, 'urgent'), { status: 'ok', pace: 'urgent', warning: undefined })
  cluster.wait(300)
  t.is(paces([n1, n2]), 'urgent urgent')
  cluster.start([n3])
  cluster.settle([n1, n2, n3])
  cluster.kill([n1])
  n1.disk.wipe()
  cluster.start([n1, n4])
  cluster.settle()
  cluster.wait(2_500)
  t.is(paces(cluster.hosts), 'urgent urgent urgent urgent')
})

test("a pace outlives its node's disk and a power cut right after the answer", (t) => {
  const cluster = ScriptedCluster.formed(3, { durability: 'os' })
  const [n1, ...others] = cluster.hosts as Three
  for (const { disk } of others) disk.slowMs = 100
  t.like(set(cluster, n1, 'gentle'), { status: 'ok', warning: undefined })
  cluster.kill(cluster.hosts)
  for (const { disk } of others) disk.cutPower({ chance: () => true } as unknown as Prng)
  cluster.start(others)
  cluster.wait(5_000)
  t.is(paces(others), 'gentle gentle')
})

test('a timed pace gives way to the lasting one on time, also after a restart and on a host whose clock is wrong', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  n2.clock.jump(3_600_000)
  cluster.wait(3_000)
  set(cluster, n1, 'gentle')
  t.like(set(cluster, n2, 'urgent', 20_000), { pace: 'urgent', afterwards: 'gentle' })
  cluster.kill([n3])
  cluster.start([n3])
  cluster.wait(18_000)
  t.is(paces(cluster.hosts), 'urgent urgent urgent')
  cluster.wait(3_000)
  t.is(paces(cluster.hosts), 'gentle gentle gentle')
})

test('a timed pace that was set by clocks far ahead ends when they are corrected', (t) => {
  const setting = withPace(decodePace(undefined), 'urgent', 9_000_000, 60_000)
  t.is(paceAt(setting, 8_999_000).pace, 'urgent')
  t.is(paceAt(setting, 1_000).pace, 'normal')
})

test("a later build's pace counts as normal, and its further fields are skipped", (t) => {
  const later = encodePace({ lasting: 'gentle', timed: 'frantic' as Pace, setMs: 1, forMs: 2 })
  const setting = decodePace(Buffer.concat([later, Uint8Array.of(7)]))
  t.deepEqual(setting, { lasting: 'gentle', timed: 'normal', setMs: 1, forMs: 2 })
})

test('of two paces that are set on both sides of a network partition, all members keep the later', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  cluster.cut([n1, n2], [n3])
  set(cluster, n1, 'urgent')
  cluster.wait(100)
  t.regex((set(cluster, n3, 'gentle') as PaceSet).warning!, /^No other member has confirmed/)
  t.is(paces(cluster.hosts), 'urgent urgent gentle')
  // n1 hears it only through n2.
  cluster.cut([n2], [n3], false)
  cluster.wait(20_000)
  t.is(paces(cluster.hosts), 'gentle gentle gentle')
})

test('the answer to a request that has lost to another names the pace that won', (t) => {
  const cluster = ScriptedCluster.formed(2)
  const [n1, n2] = cluster.hosts as Three
  const held: (() => void)[] = []
  cluster.filter((_, from, __, send) => from === n1 && held.push(send) > 0)
  let first: unknown
  n1.process!.enter('request', () =>
    n1.node!.setPace({ pace: 'urgent', forMs: 0, deadlineMs: n1.clock.monotonicMs() + 5_000 }, (outcome) => {
      first = outcome
    }),
  )
  cluster.wait(100)
  cluster.timeline.after(100, 'release', () => {
    cluster.filter()
    for (const send of held) send()
  })
  t.like(set(cluster, n2, 'gentle'), { pace: 'gentle' })
  cluster.wait(500)
  t.like(first, { status: 'ok', pace: 'gentle' })
})

test("a later build's entry is saved, kept beside a new pace, and passed on", (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  const unknown = withEntry([], 'of-a-later-build', Uint8Array.of(1, 2, 3), 1)
  cluster.kill([n3])
  cluster.filter((message, _, __, send) => {
    if (message.type !== 'registerKnown') return false
    Object.assign(message, { register: encodeRegister(unknown) })
    send()
    return true
  })
  set(cluster, n1, 'gentle')
  cluster.wait(100)
  cluster.kill([n1, n2])
  const told: unknown[] = []
  cluster.filter((message, _, to) => {
    if (message.type === 'registerKnown' && to === n3) told.push(decodeRegister(message.register)[0])
    return false
  })
  cluster.start([n2, n3])
  cluster.wait(5_000)
  told.length = 0
  set(cluster, n2, 'urgent')
  t.deepEqual(told[0], unknown[0])
})

test('a node whose disk hangs follows the pace, and says that it has not saved it', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1] = cluster.hosts as Three
  n1.disk.slowMs = 600_000
  t.like(set(cluster, n1, 'urgent'), { status: 'error', code: 'TIMEOUT' })
  t.is(paces(cluster.hosts), 'urgent urgent urgent')
})
