/** Single rules for sick members. test/generated/liveness/ has all calls beside all faults. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const QUIET = { exchangeEveryMs: 3_600_000, gcEveryMs: 0 }
const sickOf = ({ hosts }: ScriptedCluster) =>
  hosts.filter(({ node }) => (node as RotundaNode).isSick).map(({ name }) => name)

test('a healthy cluster sends no health probe, also with a distant site', (t) => {
  const cluster = ScriptedCluster.inSites('aab', 80, QUIET)
  cluster.wait(15_000)
  let probes = 0
  cluster.filter(({ type }) => type === 'healthAsk' && ++probes < 0)
  for (let key = 0; key < 30; key++) cluster.write(cluster.hosts[key % 3]!, 'put', `${key}`, 'quorum')
  cluster.wait(10_000)
  t.deepEqual([probes, sickOf(cluster)], [0, []])
})

test('a disk whose reads hang is stalled, and its node refuses at once', (t) => {
  const cluster = ScriptedCluster.formed(3, QUIET)
  const [first, hung] = cluster.hosts as [SimHost, SimHost]
  const held: (() => void)[] = []
  hung.disk.holdRead = (tell) => held.push(tell)
  t.is(cluster.has(first, 'a'), 'TIMEOUT')
  t.regex(hung.node!.health().reasons.join(), /the disk has not finished a read for \d s/)
  t.is(cluster.has(first, 'b'), 'QUORUM_UNMET')
  t.deepEqual([sickOf(cluster), cluster.logged('storage-stalled')], [['n2'], ['n2']])
  hung.disk.holdRead = undefined
  for (const tell of held) tell()
  cluster.wait(10)
  t.is(cluster.has(first, 'c'), false)
  cluster.until('well without any call', () => sickOf(cluster).length === 0, 40_000)
})

test('reads that alternate with writes ask each owner', (t) => {
  const cluster = ScriptedCluster.formed(3, QUIET)
  cluster.wait(limits.steadyMs)
  const asked: string[] = []
  cluster.filter(({ type }, _, { name }) => type === 'replicaRead' && asked.push(name) < 0)
  for (let turn = 0; turn < 64; turn++) {
    cluster.write(cluster.hosts[0]!, 'put', `${turn}`)
    cluster.has(cluster.hosts[0]!, '0', 'quorum')
  }
  for (const name of ['n2', 'n3']) t.true(asked.filter((one) => one === name).length > 20, name)
})

test('of two members, one is sick for its own slow disk, and none for stalls that they share', (t) => {
  const cluster = ScriptedCluster.formed(2, QUIET)
  const seen = new Set<string>()
  const writeWith = (slow: readonly SimHost[], turns: number) => {
    for (const host of cluster.hosts) host.disk.slowMs = slow.includes(host) ? 150 : 0
    for (let turn = 0; turn < turns; turn++) {
      cluster.write(cluster.hosts[turn % 2]!, 'put', 'k')
      cluster.wait(100)
      for (const name of sickOf(cluster)) seen.add(name)
    }
  }
  for (let stall = 0; stall < 4; stall++) {
    writeWith(cluster.hosts, 3)
    writeWith([], 120)
  }
  t.deepEqual([...seen], [])
  writeWith(cluster.hosts.slice(1), 30)
  t.deepEqual([...seen], ['n2'])
})
