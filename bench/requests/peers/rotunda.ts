/** Each build of Rotunda through its own client. */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as ownClient from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import { hostsFrom } from './programs.js'
import type { Peer, PeerClient, PeerPlan } from './system.js'

const BUCKET = 'bench'

export async function startRotunda(
  name: string,
  transport: 'websocket' | 'http',
  { directory, ports, told, nodes = 3, build }: PeerPlan,
  moreArguments: readonly string[] = [],
): Promise<Peer> {
  const cluster = await Cluster.start({ build, directory, nodes, ports, told, moreArguments })
  const { connect }: typeof ownClient =
    build === undefined
      ? ownClient
      : await import(pathToFileURL(resolve(build, 'dist/src/client/node.js')).href)
  // Shared by all clients, so each write replaces the one before.
  const contexts = new Map<string, string>()
  return {
    name,
    pids: cluster.pids,
    stop: () => cluster.stop(),
    pidsOf: (number) => cluster.pidsOf(number),
    leader: async () => undefined,
    async connect(number): Promise<PeerClient> {
      const [host] = hostsFrom(told ?? cluster.clientPorts, number, nodes)
      const db = await connect(`http://${host}`, { transport, direct: false, timeoutMs: 30_000 })
      const bucket = db.bucket<Uint8Array>(BUCKET, { codec: 'bytes' })
      return {
        async put(key, value) {
          const { context } = await bucket.put(key, value, { context: contexts.get(key) ?? null })
          contexts.set(key, context)
        },
        get: async (key, ofOne) => (await bucket.get(key, ofOne ? { r: 'one' } : {})).value,
        close: () => db.close(),
      }
    },
  }
}
