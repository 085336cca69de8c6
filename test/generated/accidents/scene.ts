/**
 * The disks with which the histories of a role begin. A value was deleted and collected. Then a put and an increment
 * reached all owners but one, the lagging member. The victim is the first host.
 */
import { makeRowKey } from '../../../src/kernel/index.js'
import type { AtomicDone } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { BUCKET, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { DiskImage } from '../sim/disk.js'
import type { SimHost } from '../sim/host.js'
import type { Snapshots } from './accidents.js'
import type { Plan } from './plans.js'

export const OPTIONS = { n: 3, partitions: 4 }
export const INCREMENT = { kind: 'increment', by: 1, ttlMs: 0 } as const

export interface Scene {
  readonly disks: readonly DiskImage[]
  /** Of the victim. */
  readonly snapshots: Snapshots
  /** The index of its host. */
  readonly lagging: number
  /** Keys of a partition that the victim holds, and that the lagging member owns throughout. */
  readonly kept: string
  readonly gone: string
  readonly counter: string
  /** The last count that a client was told. */
  readonly count: number
  readonly nowMs: number
}

/** A key of each partition. */
function keysOf(bucket: Uint8Array, name: string): string[] {
  const { partitions } = OPTIONS
  const keys = Array.from({ length: 64 }, (_, at) => `${name}-${at}`)
  const partitionOf = (key: string) =>
    Math.floor((makeRowKey(bucket, Buffer.from(key))[0]! * partitions) / 256)
  return Array.from({ length: partitions }, (_, at) => keys.find((key) => partitionOf(key) === at)!)
}

const [GONE, KEPT] = [keysOf(BUCKET, 'gone'), keysOf(BUCKET, 'kept')]
const COUNTERS = keysOf(atomicBucket(BUCKET), 'counter')

/** Throws unless it is acknowledged. */
export function increment(cluster: ScriptedCluster, host: SimHost, key: string): number {
  const request = { bucket: BUCKET, key: Buffer.from(key), operation: INCREMENT }
  const outcome = cluster.ask<AtomicDone>(host, (node, deadlineMs, done) =>
    node.atomic({ ...request, deadlineMs }, done),
  )
  if (outcome.status === 'ok' && outcome.result === 'counted') return outcome.count
  throw new Error(`an increment fails: ${JSON.stringify(outcome)}`)
}

const SCENES = new Map<Plan['role'], Scene>()

export function sceneOf(role: Plan['role']): Scene {
  if (!SCENES.has(role)) SCENES.set(role, setUp(role))
  return SCENES.get(role)!
}

function setUp(role: Plan['role']): Scene {
  const cluster = new ScriptedCluster(role === 'joiner' || role === 'leaver' ? 4 : 3, OPTIONS)
  const [victim, ...members] = cluster.hosts as [SimHost, ...SimHost[]]
  const old = begin(cluster, role)
  const lists = victim.node!.ownerLists()
  const moving = lists.findIndex((one) => one.length > 1 && one.flat().includes(victim.node!.nodeId))
  const partition = Math.max(0, moving)
  const lagging = members.find(({ node }) => lists[partition]!.every((list) => list.includes(node!.nodeId)))!
  const [kept, gone, counter] = [KEPT[partition]!, GONE[partition]!, COUNTERS[partition]!]

  for (const key of GONE) cluster.write(victim, 'delete', key)
  const hasGone = ({ disk }: SimHost) => disk.keys().some((key) => /^d.*gone-/s.test(key))
  cluster.until('collected', () => !cluster.hosts.some(hasGone))
  increment(cluster, victim, counter)
  const recent = victim.disk.snapshot()
  const isMissed = /^(replicaWrite|atomicAsk|forward|atomicForward)/
  cluster.filter(({ type }, _, to) => type === 'treeRoots' || (to === lagging && isMissed.test(type)))
  cluster.cut([lagging], members)
  cluster.wait(4_000)
  const writer = members.find(
    (host) => host !== lagging && lists[partition]![0]!.includes(host.node!.nodeId),
  )!
  cluster.write(writer, 'put', kept, 2, { sloppy: false })
  const count = increment(cluster, writer, counter)
  // A revert is noticed only once the members have heard of later commits.
  cluster.wait(2_500)
  if (lagging.disk.keys().some((key) => key.startsWith('d') && key.endsWith(kept)))
    throw new Error('the lagging member has the write')
  const [disks, { nowMs }] = [cluster.hosts.map(({ disk }) => disk.snapshot()), cluster.timeline]
  const snapshots = { old, recent }
  return { disks, snapshots, lagging: cluster.hosts.indexOf(lagging), kept, gone, counter, count, nowMs }
}

/** Returns the victim's old snapshot. A move stands still, since no trees are compared. */
function begin(cluster: ScriptedCluster, role: Plan['role']): DiskImage {
  const [victim, ...members] = cluster.hosts as [SimHost, ...SimHost[]]
  const founders = role === 'joiner' ? members : role.startsWith('founder') ? [victim] : cluster.hosts
  cluster.start(founders, founders)
  cluster.settle(founders)
  for (const key of GONE) cluster.write(founders[0]!, 'put', key)
  for (const key of COUNTERS) increment(cluster, founders[0]!, key)
  if (role === 'joiner' || role === 'leaver') {
    cluster.filter(({ type }) => type === 'treeRoots')
    if (role === 'joiner') cluster.start([victim])
    else
      cluster.ask(members[0]!, (node, deadlineMs, done) =>
        node.change({ kind: 'leave', member: victim.name, deadlineMs }, done),
      )
    cluster.until('moving', () => cluster.hosts.every(({ node }) => node!.cluster().transfers > 0))
    cluster.wait(1_000)
  }
  const old = victim.disk.snapshot()
  if (founders.length === 1) {
    cluster.start(members)
    cluster.settle()
  }
  return old
}
