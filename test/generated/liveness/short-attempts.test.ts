/** A write that slow nodes hold for under two seconds must not fail, count twice, undo a later one or be sloppy. */
import test from 'ava'
import type { ClientOptions } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { Topology } from '../../../src/client/transport/topology.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { topologyOf } from '../../../src/server/websocket/operations.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { FLOOR_BYTES } from '../verdicts/states.js'
import { CLIENTS, ClientNetwork } from './client-network.js'

const [BUCKET, KEY] = ['bucket', 'key']
const ADD_ONE = { increment: { count: 1 } }

function sceneOf(members: number, zones = '') {
  const options = { partitions: 16, minFreeBytes: FLOOR_BYTES, cacheBytes: 2 ** 20, documentOperations: 8 }
  const cluster = new ScriptedCluster(members, options, '1')
  for (const [at, zone] of [...zones].entries()) cluster.zones.set(cluster.hosts[at]!.name, zone)
  cluster.start(cluster.hosts)
  cluster.settle()
  const { hosts, fabric } = cluster
  const network = new ClientNetwork(cluster, new Prng('clients'))
  const topology = new Topology(topologyOf(hosts[0]!.node as RotundaNode))
  const ownersOf = (key: string) =>
    topology.ownersOf(BUCKET, key, false).map(({ name }) => hosts.find((host) => host.name === name)!)
  const open = (
    some: readonly SimHost[],
    how: ClientOptions = {},
    sent?: (to: SimHost, text: string) => void,
  ) =>
    openOn(
      network.platform(sent),
      true,
      some.map(({ identity }) => identity.address),
      how,
    )
  const slowLinks = ({ identity: { peerAddress: here } }: SimHost, ms: number) => {
    for (const there of hosts.map(({ identity }) => identity.peerAddress).filter((one) => one !== here)) {
      fabric.setClog(here, there, ms)
      fabric.setClog(there, here, ms)
    }
  }
  const play = (work: () => Promise<void>) => network.run(work())
  return { hosts, fabric, network, owners: ownersOf(KEY), ownersOf, open, slowLinks, play }
}

test.serial('a change after a delete succeeds at an owner whose links turn slow', async (t) => {
  const { hosts, network, owners, open, slowLinks, play } = sceneOf(3)
  await play(async () => {
    const documents = open(hosts).documents(BUCKET)
    await documents.change(KEY, ADD_ONE)
    await network.sleep(500)
    await documents.change(KEY, ADD_ONE)
    await documents.delete(KEY)
    slowLinks(owners[0]!, 150)
    await documents.change(KEY, ADD_ONE)
    t.deepEqual((await documents.get(KEY)).value, { count: 1 })
  })
})

test.serial('a change of a busy document counts once if its forward is late', async (t) => {
  const { hosts, network, owners, open, slowLinks, play } = sceneOf(5)
  const forwarders = hosts.filter((host) => !owners.includes(host))
  await play(async () => {
    const near = open([owners[0]!], { direct: false }).documents(BUCKET)
    let changes = 0
    const far = open(forwarders, { direct: false }, (to, text) => {
      if (text.startsWith('CHANGE') && ++changes === 7) slowLinks(to, 1_200)
    }).documents(BUCKET)
    await near.change(KEY, ADD_ONE)
    for (let made = 0; made < 6; made++) await far.change(KEY, ADD_ONE)
    const late = far.change(KEY, ADD_ONE)
    await network.sleep(500)
    for (let made = 0; made < 30; made++) await near.change(KEY, ADD_ONE)
    await late
    await network.sleep(2_000)
    t.deepEqual((await near.get(KEY)).value, { count: 38 })
  })
})

for (const first of ['set', 'delete'])
  test.serial(`a ${first} that a full owner forwards late does not undo the next write`, async (t) => {
    const { hosts, fabric, network, owners, open, slowLinks, play } = sceneOf(3)
    await play(async () => {
      const bucket = open(hosts).bucket(BUCKET)
      await bucket.set(KEY, 0)
      await network.sleep(500)
      await bucket.set(KEY, 0)
      await bucket.delete(KEY)
      owners[0]!.disk.sizeBytes = 1
      // Other clients make the owner notice its disk, and keep its links in use.
      const other = open([owners[0]!], { direct: false }).bucket(BUCKET)
      for (let turn = 0; turn < 6; turn++) await network.sleep(500).then(() => other.set('other', turn))
      await other.get(KEY, { r: 'all' })
      slowLinks(owners[0]!, 900)
      await (first === 'set' ? bucket.set(KEY, 1) : bucket.delete(KEY))
      for (let made = 0; made < 20; made++) await bucket.set(KEY, 2)
      await network.sleep(3_000)
      fabric.healAll()
      const { versions } = await bucket.versions(KEY)
      t.deepEqual(
        versions.map(({ value }) => value),
        [2],
      )
    })
  })

test.serial('a write waits for two owners with slow disks, and is not sloppy', async (t) => {
  const { hosts, network, ownersOf, open, play } = sceneOf(5)
  const slow = hosts.slice(0, 2)
  const keys = Array.from({ length: 100 }, (_, at) => `${at}`)
  const needsSlow = (key: string) => slow.every((host) => ownersOf(key).includes(host))
  const [held, quick] = [keys.filter(needsSlow), keys.filter((key) => !needsSlow(key))]
  await play(async () => {
    const bucket = open(hosts).bucket(BUCKET)
    for (const { disk } of slow) disk.slowMs = 250
    const sloppy: string[] = []
    for (const key of held.slice(0, 8)) {
      for (const other of quick.splice(0, 5)) await bucket.set(other, 1)
      if ((await bucket.set(key, 1)).sloppy) sloppy.push(key)
      await network.sleep(300)
    }
    t.true(held.length >= 8)
    t.deepEqual(sloppy, [])
  })
})

test.serial('a client with steady traffic leaves the node of its zone if its link turns slow', async (t) => {
  const { hosts, fabric, network, open, play } = sceneOf(3, 'abc')
  const home = hosts[0]!
  await play(async () => {
    const asked: SimHost[] = []
    const db = open(hosts, { zone: 'a' }, (to, text) => text.startsWith('PUT') && asked.push(to))
    const write = (key: number) => db.bucket(BUCKET).set(`${key}`, 'x'.repeat(12_000))
    await write(0)
    await network.sleep(1_000)
    fabric.setClog(CLIENTS, home.identity.peerAddress, 300)
    fabric.setClog(home.identity.peerAddress, CLIENTS, 300)
    await Promise.all(Array.from({ length: 30 }, (_, at) => network.sleep(200 * at).then(() => write(at))))
    t.deepEqual([asked[1] === home, asked.slice(-5).includes(home)], [true, false])
  })
})
