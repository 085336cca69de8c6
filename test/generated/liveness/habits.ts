/** What delays calls in a cluster whose members are all well. None of it may move an ordered write, or a client. */
import type { Client } from '../../../src/client/client.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import type { Prng } from '../sim/prng.js'
import type { ClientNetwork } from './client-network.js'

export interface Setting {
  readonly cluster: ScriptedCluster
  readonly network: ClientNetwork
  readonly prng: Prng
  /** The first owner of the shared counters, and then the other members that count in them. */
  readonly counting: readonly SimHost[]
  /** Those that choose their nodes, and then one at each of `counting`. */
  readonly clients: readonly Client[]
  /** A document that nobody counts in, with the same first owner. */
  readonly neighbour: readonly [bucket: string, key: string]
  readonly untilMs: number
}

/** May return details for the report. */
type Habit = (setting: Setting) => unknown

const LOCAL_BUCKETS = ['get', 'put', 'set', 'delete', 'change', 'rewritten']
const ignore = () => {}

/** Begins each turn about `pauseMs` after the last has ended. Its calls may fail. */
async function repeat(setting: Setting, pauseMs: number, turn: () => Promise<unknown>): Promise<void> {
  const { cluster, network, prng, untilMs } = setting
  while (cluster.timeline.nowMs < untilMs) {
    await network.sleep(prng.between(0, 2 * pauseMs))
    await turn().catch(ignore)
  }
}

export const HABITS: Readonly<Record<string, Habit>> = {
  'slow-link': ({ cluster, prng, counting: [first, ...others] }) => {
    const [other, ms] = [prng.pick(others), prng.pick([150, 150, 100, 250, 400])]
    const [here, there] = [first!.identity.peerAddress, other.identity.peerAddress]
    cluster.fabric.setClog(here, there, ms)
    cluster.fabric.setClog(there, here, ms)
    return `of ${ms} ms from ${first!.name} to ${other.name}`
  },
  local: ({ cluster: { hosts } }) => {
    const { node, clock, process } = hosts[0]!
    const properties = { r: 'local', w: 'local' } as const
    if (!(node as RotundaNode).zone) return
    for (const name of LOCAL_BUCKETS) {
      const request = { bucket: Buffer.from(name), properties, deadlineMs: clock.monotonicMs() + 5_000 }
      process!.enter('request', () => (node as RotundaNode).setBucket(request, ignore))
    }
  },
  downloads: (setting) => {
    const { network, prng, clients } = setting
    const [bytesPerMs, ms] = [prng.pick([60, 125, 500]), prng.pick([300, 600, 1_200])]
    network.downBytesPerMs = bytesPerMs
    const stored = clients[0]!.bucket('large').set('value', 'x'.repeat(bytesPerMs * ms))
    for (const db of clients.slice(0, 2))
      void repeat(setting, 700, () => stored.then(() => db.bucket('large').get('value')))
    return `of ${ms} ms at ${bytesPerMs} kB/s`
  },
  'full-line': (setting) => {
    const { network, clients } = setting
    network.downBytesPerMs = 60
    const stored = clients[0]!.bucket('large').set('value', 'x'.repeat(4_000))
    // Each answer arrives in one piece, and the line is never idle.
    for (let calls = 0; calls < 8; calls++)
      void repeat(setting, 1, () => stored.then(() => clients[0]!.bucket('large').get('value')))
  },
  'short-timeouts': (setting) => {
    const { prng, clients, neighbour } = setting
    const [bucket, key] = neighbour
    void repeat(setting, 200, () => {
      const documents = prng.pick(clients).documents(bucket, { rerun: prng.chance(0.7) })
      const options = { timeoutMs: prng.pick([5, 20, 100, 500, 1_000, 2_500]) }
      return prng.chance(0.7)
        ? documents.change(key, { set: { seen: true } }, options)
        : documents.get(key, options)
    })
  },
  'hot-key': (setting) => {
    const { network, clients, neighbour } = setting
    const [bucket, key] = neighbour
    // A function that takes its time is overtaken again and again, until its call has hardly any time left.
    for (const [at, db] of clients.entries())
      void repeat(setting, 100, () =>
        db.documents(bucket, { rerun: true }).update(key, async (before) => {
          if (at !== 2) await network.sleep(300)
          return { count: (Object(before).count ?? 0) + 1 }
        }),
      )
  },
  stalls: (setting) => {
    const { cluster, network, prng } = setting
    const [ms, isShared] = [prng.pick([100, 200, 300, 500]), prng.chance(0.5)]
    for (const hosts of isShared ? [cluster.hosts] : cluster.hosts.map((host) => [host]))
      void repeat(setting, 4_000, async () => {
        for (const { disk } of hosts) disk.nextWriteStallMs = ms
        await network.sleep(ms)
      })
    return `of ${ms} ms, ${isShared ? 'together' : 'in turns'}`
  },
}
