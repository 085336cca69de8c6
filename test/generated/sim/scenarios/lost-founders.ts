/**
 * After all other checks, every node ends and the first ones lose their disks. They start with a list of only themselves,
 * found a cluster, and may take a write before the rest returns. No node may end. In the end there is one cluster again,
 * or all nodes report that there are two.
 */
import { limits } from '../../../../src/common/limits.js'
import type { Written } from '../../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from '../caller.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'

type RunUntil = (untilMs: number, done?: () => boolean) => boolean

const PATIENCE_MS = 60_000
const NOTHING = new Uint8Array(0)
/** The checkers of rows leave this bucket alone. */
const WRITE = {
  bucket: Buffer.from('quiet-stray'),
  key: Buffer.from('k'),
  value: NOTHING,
  attributes: NOTHING,
}

export function loseFounders(deps: ClientWorld, prng: Prng, runUntil: RunUntil): void {
  const { world, counters, violations } = deps
  const { hosts, timeline, config } = world
  if (hosts.length < 3 || config.cores > 0 || config.clones !== 'none') return
  const within = (done: () => boolean) => runUntil(timeline.nowMs + PATIENCE_MS, done)
  const founders = hosts.slice(0, prng.whole(2, hosts.length - 1))
  const list = founders.map(({ identity }) => identity.peerAddress)
  const before = hosts.at(-1)!.node!.clusterId
  const isLate = prng.chance(0.3)
  counters.count('founders lost')
  timeline.trace.act(timeline.nowMs, `all are killed, and the first ${founders.length} lose their disks`)
  world.leaveAlone()
  world.onEnded = (host, { kind, message, join = list }) => {
    if (kind !== 'superseded') return violations.add('identity', `${host.name} has ended: ${message}`)
    host.disk.wipe()
    timeline.after(100, 'start again', () => host.start(join))
  }
  for (const host of hosts) host.crash(false)
  for (const host of founders) {
    host.lostSomethingAtMs = timeline.nowMs
    host.disk.wipe()
    // Whether a cluster is young goes by the clocks.
    host.clock.jump(founders[0]!.clock.wallMs() - host.clock.wallMs())
    host.start(list)
  }
  within(() =>
    founders.every(({ node }) => node?.health().ready && node.cluster().members.length === founders.length),
  )
  if (prng.chance(0.7)) write(deps, prng, founders[0]!, within)
  if (isLate) {
    for (const { clock } of founders) clock.jump(2 * limits.youngClusterMs)
    // The cluster's time follows only when the members have compared their clocks.
    runUntil(timeline.nowMs + 10_000)
  }
  for (const host of hosts.slice(founders.length)) host.start(list)
  const isOne = () => hosts.every(({ node }) => node?.clusterId === before)
  const isReported = () =>
    hosts.every(({ node }) => node?.cluster().refused.some(({ why }) => why === 'split'))
  if (!within(isLate ? isReported : isOne) && !violations.any)
    violations.add(
      'identity',
      `the founders' second cluster was not ${isLate ? 'reported by all' : 'given up'}`,
    )
}

function write(deps: ClientWorld, prng: Prng, host: SimHost, within: (done: () => boolean) => boolean): void {
  let isOver = false
  const end = () => {
    isOver = true
  }
  const blind = { context: undefined, operation: undefined, preferred: '', returnObject: false, wallMs: 1 }
  new Caller(deps, prng).ask<Written>(
    { host, what: 'a put in the second cluster', timeoutMs: 3_000, answered: end, silence: end },
    (deadlineMs, done) => host.node?.write({ ...WRITE, ...blind, kind: 'put', deadlineMs }, done),
  )
  within(() => isOver)
}
