/**
 * Runs a cluster through four phases: idle, a membership change, packet loss, and a frozen member. With virtual time
 * and a fixed seed, all results except CPU time are reproducible.
 */
import { digestText } from '../../../src/protocol/membership/ring.js'
import type { ClusterState } from '../../../src/protocol/membership/state.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { Prng } from '../../../test/generated/sim/prng.js'
import { Timeline } from '../../../test/generated/sim/timeline.js'
import { Trace } from '../../../test/generated/sim/trace.js'
import { helloOf, Member } from './member.js'
import { Mesh } from './mesh.js'

export interface Measured {
  readonly members: number
  /** In a quiet second, for each node: bytes and frames that it sends, and probes among them. */
  readonly bytes: number
  readonly frames: number
  readonly probes: number
  /** For one change: the time until all nodes have adopted it, the most hops, and the bytes that each node sent. */
  readonly changeMs: number
  readonly hops: number
  readonly changeBytes: number
  /** For each node and hour, at 1% packet loss. */
  readonly falseSuspicions: number
  /** The time until half of the nodes, and all, suspect a frozen node that gets no requests. */
  readonly halfMs: number
  readonly allMs: number
  /** CPU ms for each node and idle second, including the simulation. It varies between runs. */
  readonly cpuMs: number
}

export interface Extent {
  readonly quietMs: number
  readonly lossMs: number
}

/** Larger clusters yield enough samples in less time. */
export function extentOf(members: number): Extent {
  const lossSeconds = Math.min(60, Math.max(10, 3_000 / members))
  return { quietMs: 10_000, lossMs: 1000 * lossSeconds }
}

export const LOSS = 0.01
const WARM_MS = 12_000
/** Time for all retransmissions to finish. */
const LULL_MS = 3_000
const LONGEST_MS = 120_000
/** How exactly suspicions are timed. */
const LOOK_MS = 50

function idOf(number: number): string {
  return new Prng(`member ${number}`)
    .bytes(16)
    .reduce((hex, byte) => hex + byte.toString(16).padStart(2, '0'), '')
}

/** All members have joined, and no partition moves. */
export function stableCluster(members: number): ClusterState {
  const ids = Array.from({ length: members }, (_, number) => idOf(number))
  const changes = ids.map((member, at) => ({
    ...{ stamp: at + 1, author: ids[0]!, kind: 'join' as const, member, weight: 1, zone: '', atMs: 1 },
    after: at === 0 ? [] : [{ stamp: at, author: ids[0]! }],
  }))
  const facts = ids.map((id, at) => ({
    ...{ id, name: `node-${at + 1}`, address: `10.0.0.${at}:7400`, peerAddress: `10.0.0.${at}:7500` },
    ...{ boot: 1, revision: 0, incarnation: id.slice(0, 16), session: id.slice(16) },
    ...{ incomplete: false, speaks: SPEAKS },
  }))
  facts.sort((a, b) => (a.id < b.id ? -1 : 1))
  return {
    birth: { clusterId: 'c'.repeat(32), n: 3, partitions: 1024, bornMs: 1 },
    changes,
    facts,
    buckets: [],
  }
}

export class Cluster {
  readonly timeline: Timeline
  readonly mesh: Mesh
  readonly members: readonly Member[]

  constructor(size: number) {
    const prng = new Prng(`scale ${size}`)
    this.timeline = new Timeline(prng.split('order'), new Trace(false))
    this.mesh = new Mesh(this.timeline, prng.split('network'))
    const state = stableCluster(size)
    const membersById = new Map<string, Member>()
    for (const { id } of state.facts)
      membersById.set(id, new Member(id, state, this.timeline, this.mesh, prng.split(id), membersById))
    this.members = [...membersById.values()]
    const hellos = state.facts.map(({ id }) => helloOf(state, id))
    for (const member of this.members) member.begin(hellos)
  }

  runFor(ms: number, done?: () => boolean): number {
    const fromMs = this.timeline.nowMs
    this.timeline.runUntil(fromMs + ms, done)
    return this.timeline.nowMs - fromMs
  }

  sum(of: (member: Member) => number): number {
    return this.members.reduce((sum, member) => sum + of(member), 0)
  }
}

export function measure(size: number, { quietMs, lossMs }: Extent = extentOf(size)): Measured {
  const cluster = new Cluster(size)
  cluster.runFor(WARM_MS)
  const quiet = quietPhase(cluster, quietMs)
  const change = changePhase(cluster, (quiet.bytes * size) / 1000)
  const falseSuspicions = lossPhase(cluster, lossMs)
  return { members: size, ...quiet, ...change, falseSuspicions, ...stillPhase(cluster) }
}

function quietPhase(cluster: Cluster, quietMs: number) {
  const { mesh, members } = cluster
  const before = {
    bytes: mesh.bytes,
    frames: mesh.frames,
    probes: cluster.sum(({ counts }) => counts.probes),
  }
  const cpu = process.cpuUsage()
  cluster.runFor(quietMs)
  const { user, system } = process.cpuUsage(cpu)
  const seconds = (quietMs / 1000) * members.length
  return {
    bytes: (mesh.bytes - before.bytes) / seconds,
    frames: (mesh.frames - before.frames) / seconds,
    probes: (cluster.sum(({ counts }) => counts.probes) - before.probes) / seconds,
    cpuMs: (user + system) / 1000 / seconds,
  }
}

/** An operator gives one member another weight, at another member. */
function changePhase(cluster: Cluster, quietBytesPerMs: number) {
  const { mesh, members } = cluster
  const [asked, about] = [members[0]!, members[1]!]
  const before = mesh.bytes
  for (const member of members) member.hops = 0
  let refused = ''
  asked.membershipService.changes.record(
    { kind: 'weight', member: about.id, weight: 2, deadlineMs: Infinity },
    (outcome) => {
      if (outcome.status === 'error') refused = outcome.message ?? outcome.code
    },
  )
  const digest = () => digestText(asked.membership.ring.digest)
  const old = digest()
  const waiting = new Set(members)
  const changeMs = cluster.runFor(LONGEST_MS, () => {
    if (digest() === old) return refused !== ''
    for (const member of waiting) {
      if (digestText(member.membership.ring.digest) !== digest()) return false
      waiting.delete(member)
    }
    return true
  })
  if (waiting.size > 0) throw new Error(`${waiting.size} never heard of the change. ${refused}`)
  const hops = Math.max(...members.map((member) => member.hops))
  cluster.runFor(2000)
  const changeBytes = (mesh.bytes - before - quietBytesPerMs * (changeMs + 2000)) / members.length
  return { changeMs, hops, changeBytes }
}

function lossPhase(cluster: Cluster, lossMs: number): number {
  const before = cluster.sum(({ counts }) => counts.suspicions)
  cluster.mesh.lossChance = LOSS
  cluster.runFor(lossMs)
  cluster.mesh.lossChance = 0
  const suspicions = cluster.sum(({ counts }) => counts.suspicions) - before
  cluster.runFor(LULL_MS)
  return (suspicions * 3_600_000) / lossMs / cluster.members.length
}

function stillPhase(cluster: Cluster) {
  const [still, ...others] = cluster.members as [Member, ...Member[]]
  still.frozen = true
  const left = () => others.filter(({ peers }) => peers.isUp(still.id)).length
  const fromMs = cluster.timeline.nowMs
  const until = (most: number): number => {
    while (left() > most && cluster.timeline.nowMs - fromMs < LONGEST_MS) cluster.runFor(LOOK_MS)
    return cluster.timeline.nowMs - fromMs
  }
  const [halfMs, allMs] = [until(others.length / 2), until(0)]
  if (left() > 0) throw new Error(`${left()} never suspected a node that stood still`)
  return { halfMs, allMs }
}
