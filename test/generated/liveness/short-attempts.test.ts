/**
 * Calls soon leave a node that has just fallen sick. But a write that slow nodes hold for under two seconds must not
 * fail, count twice, undo a later one or be sloppy.
 */
import test from 'ava'
import type { Client, ClientOptions } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { Topology } from '../../../src/client/transport/topology.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { topologyOf } from '../../../src/server/websocket/operations.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { FLOOR_BYTES } from '../verdicts/states.js'
import { watchUntilReady } from './calls.js'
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
  const ownersOf = (key: string, isAtomic = false) =>
    topology.ownersOf(BUCKET, key, isAtomic).map(({ name }) => hosts.find((host) => host.name === name)!)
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
  const cutLinks = (from: readonly SimHost[], to: readonly SimHost[]) => {
    for (const one of from)
      for (const other of to) fabric.setCut(one.identity.peerAddress, other.identity.peerAddress, true)
  }
  const msOf = async (work: () => Promise<unknown>) => {
    const sinceMs = cluster.timeline.nowMs
    await work()
    return Math.round(cluster.timeline.nowMs - sinceMs)
  }
  return { hosts, fabric, network, owners: ownersOf(KEY), ownersOf, open, slowLinks, cutLinks, msOf, play }
}

const EARLY_MS = 600
const KEYS = Array.from({ length: 20 }, (_, at) => `${at}`)
const count = (before: unknown) => ({ count: (Object(before).count ?? 0) + 1 })

const ATOMIC_WRITES: Record<string, (db: Client) => Promise<unknown>> = {
  'an increment': (db) => db.atomic(BUCKET).increment(KEY),
  'an atomic update': (db) => db.atomic<number>(BUCKET).update(KEY, (before = 0) => before + 1),
}

for (const [name, write] of Object.entries(ATOMIC_WRITES))
  test.serial(`${name} leaves a first owner that pauses within 0.6 s, and counts once`, async (t) => {
    const { network, ownersOf, open, msOf, play } = sceneOf(3)
    const [first, second] = ownersOf(KEY, true)
    await play(async () => {
      const db = open([second!], { direct: false })
      await write(db)
      await network.sleep(500)
      first!.pause()
      network.later(800, () => first!.resume())
      const ms = await msOf(() => write(db))
      t.true(ms <= EARLY_MS, `${ms} ms`)
      await network.sleep(2_000)
      t.is((await db.atomic(BUCKET).get(KEY)).value, 2)
    })
  })

for (const [name, isDirect] of [
  ['an exact update leaves a first owner whose disk hangs within 0.6 s', true],
  ['a forwarded exact update leaves a first owner whose disk hangs within 0.6 s', false],
] as const)
  test.serial(name, async (t) => {
    const { hosts, network, owners, ownersOf, open, msOf, play } = sceneOf(3)
    const warm = KEYS.find((key) => ownersOf(key)[0] === owners[0])!
    await play(async () => {
      const db = isDirect ? open(hosts) : open([owners[1]!], { direct: false })
      const bucket = db.bucket(BUCKET)
      await bucket.update(warm, count)
      await network.sleep(500)
      await bucket.update(warm, count)
      owners[0]!.disk.holdRead = () => {}
      const ms = await msOf(() => bucket.update(KEY, count))
      t.true(ms <= EARLY_MS, `${ms} ms`)
      t.deepEqual((await bucket.get(KEY)).value, { count: 1 })
    })
  })

test.serial('a change avoids a node whose read a hedge has overtaken', async (t) => {
  const { hosts, network, ownersOf, open, slowLinks, msOf, play } = sceneOf(3)
  const [first] = ownersOf(KEY, true)
  await play(async () => {
    const db = open(hosts)
    await db.atomic(BUCKET).increment(KEY)
    await network.sleep(500)
    slowLinks(first!, 300)
    await db.atomic(BUCKET).get(KEY)
    await network.sleep(500)
    const key = KEYS.find((one) => ownersOf(one)[0] === first)!
    const ms = await msOf(() => db.documents(BUCKET).change(key, ADD_ONE))
    t.true(ms <= EARLY_MS, `${ms} ms`)
  })
})

test.serial('a watch gets ready before a frozen member is suspected', async (t) => {
  const { hosts, network, open, msOf, play } = sceneOf(3)
  await play(async () => {
    const db = open([hosts[0]!], { direct: false })
    await db.bucket(BUCKET).set(KEY, 0)
    await network.sleep(500)
    hosts[1]!.pause()
    // Only a request shows that a member is silent.
    await db.bucket(BUCKET).set(KEY, 1, { w: 'one' })
    const ms = await msOf(() => watchUntilReady(db, {}))
    t.true(ms <= 800, `${ms} ms`)
  })
})

test.serial('a watch leaves a node that is cut off within 1.5 s', async (t) => {
  const { hosts, network, open, cutLinks, msOf, play } = sceneOf(3)
  await play(async () => {
    const watched: SimHost[] = []
    const db = open(hosts, {}, (to, text) => text.startsWith('WATCH') && watched.push(to))
    const bucket = db.bucket(BUCKET)
    await bucket.set(KEY, 0)
    await network.sleep(500)
    const watch = bucket.watch({})
    await watch.next()
    void (async () => {
      for await (const _ of watch);
    })()
    await network.sleep(600)
    const others = hosts.filter((host) => host !== watched[0])
    cutLinks([watched[0]!], others)
    cutLinks(others, [watched[0]!])
    const ms = await msOf(async () => {
      for (let turn = 0; watched.length === 1; turn++) {
        void bucket.set(`${turn}`, 1)
        await network.sleep(50)
      }
    })
    t.true(ms <= 1_500, `${ms} ms`)
    await network.sleep(3_000)
    await watch.return?.()
  })
})

test.serial('a change leaves a node that no peer hears within 1.5 s, although it gets notices', async (t) => {
  const { hosts, network, owners, open, cutLinks, msOf, play } = sceneOf(3)
  const [first, ...others] = owners
  await play(async () => {
    const [db, writer] = [open(hosts), open(others, { direct: false }).bucket('watched')]
    const watch = open([first!], { direct: false }).bucket('watched').watch({})
    await Promise.all([watch.next(), db.bucket(BUCKET).get(KEY)])
    await network.sleep(500)
    cutLinks([first!], others)
    const notices = Array.from({ length: 40 }, (_, at) =>
      network.sleep(50 * at).then(() => writer.set(KEY, at)),
    )
    const ms = await msOf(() => db.documents(BUCKET).change(KEY, ADD_ONE))
    t.true(ms <= 1_500, `${ms} ms`)
    await Promise.all([...notices, watch.return?.()])
  })
})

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
