/** Each build of Rotunda through its own client, and the baseline of the bench through fetch. */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as ownClient from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import { hostsFrom } from './programs.js'
import type { Peer, PeerClient, PeerPlan, Registers } from './system.js'

const BUCKET = 'bench'

export async function startRotunda(
  name: string,
  transport: 'websocket' | 'http',
  { directory, ports, told, nodes = 3, build }: PeerPlan,
  moreArguments: readonly string[] = [],
): Promise<Peer & { readonly cluster: Cluster }> {
  const cluster = await Cluster.start({ build, directory, nodes, ports, told, moreArguments })
  const { connect }: typeof ownClient =
    build === undefined
      ? ownClient
      : await import(pathToFileURL(resolve(build, 'dist/src/client/node.js')).href)
  // Shared by all clients, so each write replaces the one before.
  const contexts = new Map<string, string>()
  return {
    name,
    cluster,
    // A restart changes them.
    get pids() {
      return cluster.pids
    },
    stop: () => cluster.stop(),
    pidsOf: (number) => cluster.pidsOf(number),
    leader: async () => undefined,
    async connect(number, toAll = false): Promise<PeerClient> {
      const urls = hostsFrom(told ?? cluster.clientPorts, number, nodes).map((host) => `http://${host}`)
      const given = toAll ? urls : urls.slice(0, 1)
      const db = await connect(given, { transport, direct: toAll, timeoutMs: 30_000 })
      const bucket = db.bucket<Uint8Array>(BUCKET, { codec: 'bytes' })
      return {
        async put(key, value) {
          const { context } = await bucket.put(key, value, { context: contexts.get(key) ?? null })
          contexts.set(key, context)
        },
        get: async (key, ofOne) => (await bucket.get(key, ofOne ? { r: 'one' } : {})).value,
        registers: build === undefined ? registersOf(db) : undefined,
        close: () => db.close(),
      }
    },
  }
}

function registersOf(db: Awaited<ReturnType<typeof ownClient.connect>>): Registers {
  const keys = db.atomic<Uint8Array>(BUCKET, { codec: 'bytes' })
  const counters = db.atomic<number>(BUCKET)
  const versionOf = (result: { readonly written: boolean; readonly version?: number | undefined }) =>
    result.written ? result.version : undefined
  return {
    async read(key) {
      const { value, version } = await keys.get(key)
      return value === undefined ? undefined : { value, version: version! }
    },
    create: async (key, value) => versionOf(await keys.create(key, value)),
    replace: async (key, value, version) => versionOf(await keys.replace(key, value, { version })),
    increment: async (key) => (await counters.increment(key, 1)).value,
  }
}

/** Three bare processes that do the same replication, and nothing else. */
export async function startBaseline({ directory, ports }: PeerPlan): Promise<Peer> {
  const cluster = await Cluster.start({ system: 'baseline', directory, ports })
  return {
    name: 'baseline',
    pids: cluster.pids,
    stop: () => cluster.stop(),
    pidsOf: (number) => cluster.pidsOf(number),
    leader: async () => undefined,
    async connect(number): Promise<PeerClient> {
      const url = `http://127.0.0.1:${cluster.clientPorts[number % cluster.size]}/v1/kv/${BUCKET}`
      return {
        async put(key, value) {
          const answer = await fetch(`${url}/${key}`, {
            method: 'PUT',
            body: value as Uint8Array<ArrayBuffer>,
          })
          await answer.arrayBuffer()
          if (!answer.ok) throw new Error(`the baseline answered ${answer.status}`)
        },
        get: async (key) => new Uint8Array(await (await fetch(`${url}/${key}`)).arrayBuffer()),
        close: async () => {},
      }
    },
  }
}
