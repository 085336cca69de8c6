/** Draws a simulated cluster, and leaves up to three of the simulator's faults in effect. */

import { BUCKET, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { DISASTERS, FAULTS, type Fault } from '../sim/faults.js'
import type { SimHost } from '../sim/host.js'
import { sides } from '../sim/partitions.js'
import type { Prng } from '../sim/prng.js'
import { FIELD, failingCalls, OWN_QUORUMS, PARTITIONS, trickle } from './calls.js'

interface Target {
  readonly cluster: ScriptedCluster
  readonly host: SimHost
  /** The peer addresses of the host and of another one. */
  readonly link: readonly [string, string]
  readonly prng: Prng
}

/** May return details for the report. */
type Strike = (target: Target, fault: Fault) => unknown

export const FLOOR_BYTES = 1_000_000
/** How long the faults last before the question. Only repeated use shows that a disk is slow, or a link poor. */
const LASTED_MS = { plain: 3_000, gradual: 10_000 }
const GRADUAL = /flapping|reset|clog|frames|slow/
export const REFILL = /^(treeRoots|partitionRead|rangeRows)/

const rowsOn = ({ disk }: SimHost) => disk.keys().filter((key) => key.startsWith('d'))

const partition: Strike = ({ cluster, prng }, fault) => {
  const { ways, description } = sides(fault, cluster.hosts, prng)
  for (const [from, to] of ways)
    cluster.fabric.setCut(from.identity.peerAddress, to.identity.peerAddress, true)
  return description
}

/** A real refill takes hours, so this one is held. */
function loseData({ cluster, host }: Target, lose: () => void): void {
  host.crash(false)
  lose()
  cluster.filter(({ type }) => REFILL.test(type))
  cluster.start([host])
}

function flap(target: Target, isCut = true): void {
  const { cluster, link, prng } = target
  cluster.fabric.setCut(...link, isCut)
  if (!isCut && prng.chance(0.5)) cluster.fabric.reset(...link, 'connection reset')
  cluster.timeline.after(prng.between(20, isCut ? 400 : 600), 'flap', () => flap(target, !isCut))
}

/** Each fault as a state that lasts, or the fault that leaves the same state. */
const LASTING: Readonly<Record<Fault, Strike | Fault>> = {
  kill: ({ host }) => void host.crash(false),
  'power-cut': ({ host }) => void host.crash(true),
  blackout: ({ cluster, host }) => {
    for (const one of cluster.hosts) one.crash(true)
    cluster.start(cluster.hosts.filter((one) => one !== host))
  },
  pause: 'long-pause',
  'long-pause': ({ host }) => host.pause(),
  'clean-restart': ({ host }) => host.stop(() => {}),
  'partition-halves': partition,
  'partition-single': partition,
  'partition-ring': partition,
  'partition-bridge': partition,
  'partition-one-way': partition,
  flapping: (target) => flap(target),
  reset: 'flapping',
  clog: ({ cluster, link, prng }) => (cluster.fabric.link(...link).clogMs = prng.pick([20, 200, 1_500])),
  'damaged-frames': ({ cluster, link }) => cluster.fabric.setDamage(...link, 0.25),
  'harsh-network': ({ cluster, link }) => {
    const harsh = { dropChance: 0.03, repeatChance: 0.05, overtakeChance: 0.1 }
    cluster.fabric.link(...link).linkProfile = { ...cluster.fabric.sizes.linkProfile, ...harsh }
  },
  'clock-jump': 'wrong-clock',
  'wrong-clock': ({ host, prng }) => host.clock.jump(prng.pick([-3_600_000, -500, 5_000, 3_600_000])),
  'clock-drift': ({ host, prng }) => {
    const rate = prng.pick([0.5, 0.9, 1.1, 2, 5])
    host.clock.setRate(rate)
    return rate
  },
  crowd: ({ host }) => (host.clock.lateMs = 40),
  'slow-disk': ({ host, prng }) => (host.disk.slowMs = prng.pick([5, 50, 300])),
  'slow-sync': ({ host, prng }) => (host.disk.slowSyncMs = prng.pick([200, 900, 600_000])),
  'late-reads': ({ host, prng }) => (host.disk.lateReadMs = prng.pick([20, 200, 1_000])),
  'full-disk': ({ host: { disk }, prng }) => {
    disk.sizeBytes = FLOOR_BYTES
    disk.full = prng.chance(0.3)
  },
  'io-error': ({ host }) => (host.disk.ioErrors = Number.POSITIVE_INFINITY),
  'damaged-row': ({ host, prng }) => {
    for (const key of prng.shuffled(rowsOn(host)).slice(0, 1)) host.disk.damaged.set(key, 'checksum')
  },
  'lost-files': ({ host }) => host.disk.damageTable(rowsOn(host)),
  'lost-tail': (target) =>
    loseData(target, () => target.host.disk.loseTail(target.prng, target.cluster.timeline.nowMs - 500)),
  wipe: (target) => loseData(target, () => target.host.disk.wipe()),
  'old-copy': 'wipe',
  revert: 'lost-tail',
}

export function lasting(fault: Fault): Strike {
  const entry = LASTING[fault]
  return typeof entry === 'string' ? lasting(entry) : entry
}

/** Settings and changes that decide who counts. */
const OPERATIONS: Readonly<Record<string, (target: Target) => void>> = {
  'durability os': ({ cluster, host }) => {
    const { options } = cluster
    stop(cluster, host)
    cluster.options = { ...options, durability: 'os' }
    cluster.start([host])
    cluster.options = options
    cluster.settle()
  },
  'a leave that lasts': ({ cluster, host }) => {
    cluster.filter(({ type }) => REFILL.test(type))
    cluster.ask(host, (node, deadlineMs, done) =>
      node.change({ kind: 'leave', member: host.name, deadlineMs }, done),
    )
  },
  'a bucket with r and w of 3': ({ cluster, host, prng }) => {
    const request = { bucket: OWN_QUORUMS, properties: { r: 3, w: 3, sloppy: prng.chance(0.7) } }
    cluster.ask(host, (node, deadlineMs, done) => node.setBucket({ ...request, deadlineMs }, done))
  },
}

export function stop(cluster: ScriptedCluster, host: SimHost): void {
  host.stop(() => {})
  // As a supervisor does, since a node with a hung disk never ends.
  cluster.timeline.runUntil(cluster.timeline.nowMs + 6_000, () => host.state === 'off')
  host.crash(false)
}

export function drawHealthyCluster(prng: Prng): ScriptedCluster {
  const [size, n] = prng.pick([
    [3, 3],
    [3, 3],
    [3, 3],
    [4, 3],
    [3, 3],
    [4, 3],
    [5, 3],
    [5, 5],
  ] as const)
  const options = {
    n,
    partitions: PARTITIONS,
    minFreeBytes: FLOOR_BYTES,
    gcEveryMs: 5_000,
    exchangeEveryMs: 10_000,
  }
  const cluster = new ScriptedCluster(size, options, `${prng.below(2 ** 30)}`)
  cluster.start(cluster.hosts)
  cluster.settle()
  const first = cluster.hosts[0]!
  cluster.ask(first, (node, deadlineMs, done) =>
    node.changeIndex({ bucket: BUCKET, field: FIELD, kind: 'create', deadlineMs }, done),
  )
  cluster.until(
    'served',
    () => failingCalls(cluster, [first], ({ kind }) => /^(put|increment|query)$/.test(kind)).length === 0,
  )
  cluster.wait(600)
  return cluster
}

/** The story is empty if the cluster is healthy and settled. */
export function drawState(prng: Prng): { cluster: ScriptedCluster; story: string[] } {
  const cluster = drawHealthyCluster(prng)
  const story: string[] = []
  const act = (name: string, strike: (target: Target) => unknown) => {
    const [host, other] = prng.shuffled(cluster.hosts) as [SimHost, SimHost]
    const details = strike({
      cluster,
      host,
      link: [host.identity.peerAddress, other.identity.peerAddress],
      prng,
    })
    story.push(`${name} at ${host.name} (or its link to ${other.name}) ${details ?? ''}`.trim())
  }
  if (prng.chance(0.25)) act(...prng.pick(Object.entries(OPERATIONS)))
  // The guarantees allow one disk to lose data.
  const disaster = prng.pick(DISASTERS)
  const faults = prng.shuffled(FAULTS.filter((fault) => fault === disaster || !DISASTERS.includes(fault)))
  for (const fault of faults.slice(0, prng.pick([0, 1, 1, 1, 1, 2, 2, 3]))) {
    act(fault, (target) => lasting(fault)(target, fault))
  }
  for (let ms = LASTED_MS[GRADUAL.test(story.join()) ? 'gradual' : 'plain']; ms > 0; ms -= 1_000) {
    trickle(cluster, ms / 1_000)
    cluster.wait(1_000)
  }
  return { cluster, story }
}
