/** Draws a simulated cluster with a fault for which no pod may leave the service: one that all share, or hiccups. */
import { EngineError } from '../../../src/ports/engine.js'
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { Fault } from '../sim/faults.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { trickle } from './calls.js'
import { drawHealthyCluster, FLOOR_BYTES, lasting, REFILL, stop } from './states.js'

/** May return details for the report. */
type Strike = (cluster: ScriptedCluster, prng: Prng) => unknown

/** Until each node has noticed its fault. An idle disk is measured every 20 s. */
const ONSET_MS = 26_000

function serve(cluster: ScriptedCluster, ms: number): void {
  for (let turn = 0; turn < ms / 500; turn++) {
    trickle(cluster, turn)
    cluster.wait(500)
  }
}

function restartAll(cluster: ScriptedCluster): void {
  for (const host of cluster.hosts) stop(cluster, host)
  cluster.start(cluster.hosts)
}

/** Each pod gets the same degree of the fault. */
const everywhere =
  (fault: Fault): Strike =>
  (cluster, prng) => {
    const degree = `${prng.below(2 ** 30)}`
    const target = (host: SimHost) => ({ cluster, host, link: ['', ''] as const, prng: new Prng(degree) })
    return cluster.hosts.map((host) => lasting(fault)(target(host), fault))[0]
  }

/** On one pod or on all, at random times that are 10 to 30 s apart. */
const hiccups =
  (stall: (host: SimHost, ms: number, cluster: ScriptedCluster) => void, lengthsMs: number[]): Strike =>
  (cluster, prng) => {
    const [ms, hosts] = [prng.pick(lengthsMs), cluster.hosts.slice(0, prng.pick([1, 5]))]
    const repeat = (host: SimHost, afterMs: number) =>
      cluster.timeline.after(afterMs, 'hiccup', () => {
        stall(host, ms, cluster)
        repeat(host, prng.between(10_000, 30_000))
      })
    for (const host of hosts) repeat(host, prng.between(0, 20_000))
    return `of ${ms} ms at ${hosts.length}`
  }

function clogLinks(host: SimHost, ms: number, { hosts, fabric, timeline }: ScriptedCluster): void {
  for (const other of hosts.filter((one) => one !== host)) {
    const link = fabric.link(host.identity.peerAddress, other.identity.peerAddress)
    link.clogMs = ms
    timeline.after(ms, 'hiccup ends', () => (link.clogMs = 0))
  }
}

/** Leaves hints for each pod on the others. A real backlog takes long to replay, so one hint for each is held. */
function missWrites(cluster: ScriptedCluster): void {
  const held = new Map<SimHost, string>()
  cluster.filter((message, _from, to) => {
    const key = message.type === 'replicaWrite' ? Buffer.from(message.rowKey).toString('latin1') : ''
    if (key.includes(`missed by ${to.name}`) && !held.has(to)) held.set(to, key)
    return held.get(to) === key
  })
  for (const [at, host] of cluster.hosts.entries()) {
    stop(cluster, host)
    for (let key = 0; key < 8; key++)
      cluster.write(cluster.hosts.at(at - 1)!, 'put', `missed by ${host.name} ${key}`, 'quorum')
    cluster.start([host])
    cluster.wait(3_000)
  }
  restartAll(cluster)
}

const FAULTS: Readonly<Record<string, Strike>> = {
  'disk hiccups': hiccups(({ disk }, ms) => (disk.nextWriteStallMs = ms), [150, 300, 300, 600, 1_000]),
  'network hiccups': hiccups(clogLinks, [150, 300, 600]),
  'disks that fill up in turn': (cluster) => {
    for (const { disk } of cluster.hosts) {
      disk.sizeBytes = FLOOR_BYTES
      serve(cluster, 4_000)
    }
  },
  'slow disks': everywhere('slow-disk'),
  'slow syncs': (cluster, prng) => {
    const ms = prng.pick([100, 400, 900])
    for (const { disk } of cluster.hosts) disk.slowSyncMs = ms
    return ms
  },
  'late reads': everywhere('late-reads'),
  'crowded machines': everywhere('crowd'),
  'disks that cannot be measured': ({ hosts }) => {
    for (const { disk } of hosts) disk.spaceError = new EngineError('io', 'stale handle')
  },
  'slow links': ({ hosts, fabric }, prng) => {
    const ms = prng.pick([20, 200, 700])
    for (const { identity: one } of hosts)
      for (const { identity: other } of hosts)
        if (one !== other) fabric.link(one.peerAddress, other.peerAddress).clogMs = ms
    return ms
  },
  'backlogs of hints': missWrites,
  'damaged tables': everywhere('lost-files'),
  'power cuts with durability os': (cluster) => {
    cluster.options = { ...cluster.options, durability: 'os' }
    restartAll(cluster)
    serve(cluster, 4_000)
    for (const host of cluster.hosts) host.crash(true)
    cluster.filter(({ type }) => REFILL.test(type))
    cluster.start(cluster.hosts)
  },
}

const RESTARTS: Readonly<Record<string, (cluster: ScriptedCluster) => void>> = {
  'no restart': () => {},
  'all restart at once': restartAll,
  'all restart in turn': (cluster) => {
    for (const host of cluster.hosts) {
      stop(cluster, host)
      serve(cluster, 1_000)
      cluster.start([host])
      serve(cluster, 4_000)
    }
  },
}

/**
 * These end with a restart of their own. Another would leave no shared fault: a pod does not wait for the hints of one
 * that is down, and forgets that only a crash caused its refill.
 */
const HAS_RESTART = /hints|power cuts/

export function drawHarmlessState(prng: Prng) {
  const [fault, strike] = prng.pick(Object.entries(FAULTS))
  const [restarts, restart] = prng.pick(Object.entries(RESTARTS).slice(0, HAS_RESTART.test(fault) ? 1 : 3))
  const cluster = drawHealthyCluster(prng)
  const story = [`${cluster.hosts.length} pods`, `${fault} ${strike(cluster, prng) ?? ''}`.trim(), restarts]
  serve(cluster, 2_000)
  restart(cluster)
  serve(cluster, ONSET_MS)
  return { cluster, story }
}
