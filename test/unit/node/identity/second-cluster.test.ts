/** How a second cluster is prevented, given up or reported, on whole simulated clusters. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { SimHost } from '../../../generated/sim/host.js'
import type { Prng } from '../../../generated/sim/prng.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

type Five = readonly [SimHost, SimHost, SimHost, SimHost, SimHost]

const KEYS = Array.from({ length: 20 }, (_, at) => `k${at}`)

const clusterIds = (hosts: readonly SimHost[]) => new Set(hosts.map(({ node }) => node?.clusterId))

/** The hosts that tell of a second cluster in their health, their view of the cluster and their metrics. */
function reporting(hosts: readonly SimHost[]): string[] {
  const reports = ({ node }: SimHost) =>
    node!.health().warnings.some((warning) => warning.startsWith('Two clusters')) &&
    node!.cluster().refused.some(({ why }) => why === 'split') &&
    node!.measurements().get('cluster_split') === 1
  return hosts.filter(reports).map(({ name }) => name)
}

/** Five members with keys have all ended, and three have lost their disks. Each key has a copy on the other two. */
function afterLoss() {
  const cluster = ScriptedCluster.formed(5, { n: 4 })
  const [founders, later] = [cluster.hosts.slice(0, 3), cluster.hosts.slice(3)]
  const before = clusterIds(later)
  for (const key of KEYS) cluster.write(founders[0]!, 'put', key)
  cluster.kill(cluster.hosts)
  for (const { disk } of founders) disk.wipe()
  return { cluster, founders, later, before }
}

test('founders that have lost their disks wait for the other listed members', (t) => {
  const { cluster, founders, later, before } = afterLoss()
  cluster.start(founders)
  cluster.wait(20_000)
  t.false(founders.some(({ node }) => node!.health().ready))
  cluster.start(later)
  cluster.settle()
  t.deepEqual(clusterIds(cluster.hosts), before)
  t.true(KEYS.every((key) => cluster.has(founders[0]!, key) === true))
})

test('founders that list only each other give their new cluster up when a later member calls', (t) => {
  const { cluster, founders, later, before } = afterLoss()
  cluster.start(founders, founders)
  cluster.settle(founders)
  cluster.write(founders[0]!, 'put', 'new')
  cluster.start(later, founders)
  cluster.until('one cluster', () => clusterIds(cluster.hosts).size === 1)
  cluster.settle()
  t.deepEqual(clusterIds(cluster.hosts), before)
  t.deepEqual([cluster.setAside.sort(), cluster.ended], [['n1', 'n2', 'n3'], []])
  t.true(KEYS.every((key) => cluster.has(founders[0]!, key) === true))
})

test('a second cluster that has run for long goes on, and both report it', (t) => {
  const { cluster, founders, later } = afterLoss()
  cluster.start(founders, founders)
  cluster.settle(founders)
  for (const { clock } of founders) clock.jump(2 * limits.youngClusterMs)
  cluster.start(later, founders)
  cluster.wait(25_000)
  const names = cluster.hosts.map(({ name }) => name)
  t.deepEqual([reporting(cluster.hosts), cluster.logged('cluster-split'), cluster.ended], [names, names, []])
})

test('two whole clusters report each other while the list of one names the other', (t) => {
  const cluster = ScriptedCluster.formed(2, {}, 1)
  const [n1, n2] = cluster.hosts as Five
  cluster.start([n2], [])
  cluster.settle([n2])
  cluster.kill([n2])
  cluster.start([n2])
  cluster.wait(30_000)
  t.deepEqual(reporting(cluster.hosts), ['n1', 'n2'])
  cluster.kill([n1])
  cluster.wait(40_000)
  t.deepEqual(reporting([n2]), [])
})

test('a member that has lost its membership admits no new node before it has heard of the others', (t) => {
  const cluster = ScriptedCluster.formed(3, {}, 1)
  const [founder, other, n3] = cluster.hosts as Five
  cluster.start([other], [founder])
  cluster.settle([founder, other])
  cluster.wait(1_000)
  cluster.kill([founder, other])
  const knowsOther = () => Buffer.from(founder.disk.get('smembership')!).includes(other.identity.peerAddress)
  const oneBatch = { chance: () => false, whole: () => 1 } as unknown as Prng
  while (knowsOther()) founder.disk.loseTail(oneBatch, Number.POSITIVE_INFINITY)
  cluster.start([founder, n3], [founder])
  cluster.wait(10_000)
  t.regex(n3.node!.health().reasons.join(), /has lost data, and has not heard another member since/)
  cluster.start([other])
  cluster.settle()
})

test('a member that has lost its membership, and then its side file, does not serve alone', (t) => {
  const cluster = ScriptedCluster.formed(2, {}, 1)
  const [founder, other] = cluster.hosts as Five
  cluster.start([other], [founder])
  cluster.settle()
  cluster.wait(1_000)
  cluster.kill(cluster.hosts)
  const knowsOther = () => Buffer.from(founder.disk.get('smembership')!).includes(other.identity.peerAddress)
  const oneBatch = { chance: () => false, whole: () => 1 } as unknown as Prng
  while (knowsOther()) founder.disk.loseTail(oneBatch, Number.POSITIVE_INFINITY)
  for (const start of [1, 2, 3]) {
    cluster.kill(start > 1 ? [founder] : [])
    if (start === 2) founder.disk.slots = [undefined, undefined]
    cluster.start([founder], [founder])
    cluster.wait(5_000)
    t.is(cluster.has(founder, 'k', 'quorum'), 'NOT_READY', `start ${start}`)
  }
  cluster.start([other])
  cluster.settle()
})

test('clusters with one id whose members do not know each other both report it', (t) => {
  const cluster = ScriptedCluster.formed(3, {}, 1)
  const [n1, n2, n3] = cluster.hosts as Five
  const alone = n1.disk.snapshot()
  cluster.start([n2], [n1])
  cluster.settle([n1, n2])
  cluster.kill([n1, n2])
  n1.restore(alone)
  cluster.start([n1, n3], [n1])
  cluster.settle([n1, n3])
  cluster.kill([n1])
  cluster.start([n2])
  cluster.wait(30_000)
  t.is(clusterIds([n2, n3]).size, 1)
  t.deepEqual(reporting([n2, n3]), ['n2', 'n3'])
})

test('a new member without a majority links with no staging cluster, also while the real members are down', (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [originals, newcomer] = [cluster.hosts.slice(0, 3), cluster.hosts[3]!]
  const copies = originals.map((original) => cluster.makeCopy(original))
  cluster.cut(copies, cluster.hosts)
  cluster.start(copies, [...copies, newcomer])
  cluster.start([newcomer], originals)
  cluster.settle()
  cluster.settle(copies)
  cluster.kill([...cluster.hosts, copies[2]!])
  cluster.start([newcomer], originals)
  cluster.cut(copies, cluster.hosts, false)
  cluster.wait(30_000)
  const addresses = newcomer.node!.cluster().members.map(({ peerAddress }) => peerAddress)
  t.deepEqual(addresses.sort(), ['n1:7500', 'n2:7500', 'n3:7500', 'n4:7500'])
  cluster.start(originals)
  cluster.settle()
  t.deepEqual([cluster.setAside, cluster.ended], [[], []])
})

test('a founder in mode os remembers its first member after a power cut', (t) => {
  const cluster = ScriptedCluster.formed(2, { durability: 'os' })
  const founder = cluster.hosts[0]!
  const synced = founder.disk.image()
  cluster.kill(cluster.hosts)
  founder.disk.restore(synced)
  cluster.start([founder])
  cluster.wait(1_000)
  t.is(founder.node!.cluster().members.length, 2)
})
