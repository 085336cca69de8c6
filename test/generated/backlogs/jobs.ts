/** For each background job: how it gets a backlog, what the disks say is left, and when its node calls it done. */
import { makeRowKey } from '../../../src/kernel/index.js'
import type { Condition } from '../../../src/node/1-base/api/cluster-view.js'
import type { WriteRequest } from '../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../src/node/1-base/options.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { BUCKET, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { giveTables } from './metered-engine.js'

export interface Backlog {
  readonly cluster: ScriptedCluster
  /** The node that is restarted. */
  readonly host: SimHost
  left(): number
  saysDone(node: RotundaNode): boolean
}

export const VALUE = Buffer.from(JSON.stringify({ status: 'open', note: 'x'.repeat(1_000) }))
/** Neither anti-entropy nor tombstone GC works beside the job. */
const QUIET = { exchangeEveryMs: 0, gcEveryMs: 0 }

function stage(size: number, hosts: number, options: Partial<NodeOptions> = {}, members = hosts) {
  const cluster = ScriptedCluster.formed(hosts, { ...QUIET, ...options }, members)
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const keys = Array.from({ length: size }, (_, at) => `k${at}`)
  const rowKeys = keys.map((key) => Buffer.from(makeRowKey(BUCKET, Buffer.from(key))).toString('latin1'))
  const names = { row: rowKeys.map((key) => `d${key}`), hint: rowKeys.map((key) => `f${key}`) }
  const fill = (more: Partial<WriteRequest> = {}) => {
    for (const key of keys) cluster.write(n1, 'put', key, 'quorum', { value: VALUE, ...more })
    cluster.wait(1_000)
  }
  const stored = ({ disk }: SimHost, kind: keyof typeof names = 'row', leastBytes = 1) =>
    names[kind].filter((name) => (disk.get(name)?.length ?? 0) >= leastBytes).length
  return { cluster, n1, n2, n3, fill, stored }
}

export function stop(cluster: ScriptedCluster, ...hosts: SimHost[]): void {
  for (const host of hosts) host.stop(() => {})
  cluster.until('stopped', () => hosts.every(({ state }) => state === 'off'))
}

function knows(node: RotundaNode, job: Condition['unknownBacklogs'][number]): boolean {
  return !node.cluster().condition!.unknownBacklogs.includes(job)
}

/** A third node joins two, and gets all rows. */
function move(size: number, restarted: 'n1' | 'n3'): Backlog {
  const { cluster, fill, stored, ...hosts } = stage(size, 3, {}, 2)
  fill()
  cluster.start([hosts.n3], [hosts.n1])
  cluster.timeline.runUntil(
    cluster.timeline.nowMs + 60_000,
    () => hosts[restarted].state === 'up' && hosts[restarted].node!.cluster().transfers > 0,
  )
  const left = () => size - stored(hosts.n3)
  return { cluster, host: hosts[restarted], left, saysDone: (node) => node.cluster().transfers === 0 }
}

export const JOBS: Readonly<Record<string, (size: number) => Backlog>> = {
  'hinted handoff'(size) {
    const { cluster, n1, n2, n3, fill, stored } = stage(size, 3, { n: 2 })
    stop(cluster, n3)
    fill()
    cluster.start([n3])
    const host = stored(n1, 'hint') > stored(n2, 'hint') ? n1 : n2
    const saysDone = (node: RotundaNode) => node.cluster().pendingHints === 0 && knows(node, 'hints')
    return { cluster, host, left: () => stored(host, 'hint'), saysDone }
  },
  'a refill'(size) {
    const { cluster, n3, fill, stored } = stage(size, 3)
    fill()
    cluster.kill([n3])
    n3.disk.wipe()
    cluster.start([n3])
    const saysDone = (node: RotundaNode) => node.measurements().get('refill_done_ratio') === 1
    return { cluster, host: n3, left: () => size - stored(n3), saysDone }
  },
  'a move, at its source': (size) => move(size, 'n1'),
  'a move, at its target': (size) => move(size, 'n3'),
  'anti-entropy'(size) {
    const { cluster, n3, fill, stored } = stage(size, 3, { exchangeEveryMs: 5_000, hintBytes: 0 })
    stop(cluster, n3)
    fill()
    cluster.start([n3])
    return {
      cluster,
      host: n3,
      left: () => size - stored(n3),
      saysDone: (node) => knows(node, 'anti-entropy'),
    }
  },
  'tombstone GC'(size) {
    const { cluster, n3, fill, stored } = stage(size, 3)
    fill()
    fill({ kind: 'delete', value: Buffer.alloc(0), w: 'all' })
    restartWith(cluster, { gcEveryMs: 200 })
    const saysDone = (node: RotundaNode) => node.cluster().tombstones === 0 && knows(node, 'tombstones')
    return { cluster, host: n3, left: () => stored(n3), saysDone }
  },
  expiry(size) {
    const { cluster, n1, n3, fill, stored } = stage(size, 3)
    fill({ expiryMs: Math.floor(n1.timeMs()) + 1 })
    cluster.wait(2_000)
    // What the others remove while n3 is down reaches it by anti-entropy.
    restartWith(cluster, { gcEveryMs: 200, expiryGraceMs: 100, exchangeEveryMs: 60_000 })
    const saysDone = (node: RotundaNode) => !node.cluster().condition!.expiry?.keys && knows(node, 'expiry')
    return { cluster, host: n3, left: () => stored(n3, 'row', VALUE.length), saysDone }
  },
  'an index build'(size) {
    const { cluster, n1, fill } = stage(size, 1)
    fill()
    cluster.ask(n1, (node, deadlineMs, done) =>
      node.changeIndex({ bucket: BUCKET, field: 'status', kind: 'create', deadlineMs }, done),
    )
    const left = () => size - n1.disk.keys().filter((name) => /^e.*k\d+$/s.test(name)).length
    return { cluster, host: n1, left, saysDone: (node) => node.measurements().get('indexes_building') === 0 }
  },
  'the scrub'(size) {
    const { cluster, n1, fill } = stage(size, 1)
    fill()
    stop(cluster, n1)
    const unread = giveTables(n1)
    cluster.start([n1])
    const saysDone = (node: RotundaNode) => node.cluster().condition!.storage.tables!.scrubbedMs > 0
    return { cluster, host: n1, left: unread, saysDone }
  },
}

function restartWith(cluster: ScriptedCluster, options: Partial<NodeOptions>): void {
  stop(cluster, ...cluster.hosts)
  cluster.options = { ...cluster.options, ...options }
  cluster.start(cluster.hosts)
}
