/**
 * NATS JetStream KV: three servers, three replicas, through its own client. The leader answers a get. One that may be
 * stale is a direct get, which is cheaper, and which any replica answers.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { hostsFrom, Programs, packageOf, programOf, untilOpen } from './programs.js'
import type { Peer, PeerPlan } from './system.js'

const CLIENT_VERSION = '3.4.0'
/** The client fails over at once, and only to the configured servers. */
export const STEADFAST = {
  noRandomize: true,
  ignoreClusterUpdates: true,
  maxReconnectAttempts: -1,
  reconnectTimeWait: 50,
}
const INSTALL = 'go install github.com/nats-io/nats-server/v2@v2.15.3'

interface Store {
  put(key: string, value: Uint8Array): Promise<number>
  get(key: string): Promise<{ readonly value: Uint8Array } | null>
  status(): Promise<{ readonly streamInfo: { readonly cluster?: { readonly leader?: string } } }>
}
interface Connection {
  close(): Promise<void>
}
interface Transport {
  connect(options: object): Promise<Connection>
}
interface Streams {
  jetstream(connection: Connection, options: { timeout: number }): object
}
interface Buckets {
  readonly Kvm: new (
    connectionOrStreams: object,
  ) => {
    create(name: string, options: object): Promise<Store>
    open(name: string, options?: { allow_direct: boolean }): Promise<Store>
  }
}

interface Nats extends Peer {
  killNode(number: number): Promise<void>
}

/** Throws Missing where it is not installed. */
export function programOfNats(): string {
  return programOf('nats-server', INSTALL)
}

export async function natsClient(): Promise<Transport & Streams & Buckets> {
  const { connect } = (await packageOf('@nats-io/transport-node', CLIENT_VERSION)) as Transport
  const { Kvm } = (await packageOf('@nats-io/kv', CLIENT_VERSION)) as Buckets
  const { jetstream } = (await packageOf('@nats-io/jetstream', CLIENT_VERSION)) as Streams
  return { connect, jetstream, Kvm }
}

/** `syncs`: every write is on the disk before it is acknowledged. By default NATS syncs every two minutes. */
export async function startNats(name: string, syncs: boolean, plan: PeerPlan): Promise<Nats> {
  const { directory, ports, told = ports } = plan
  const server = programOfNats()
  const { connect, Kvm } = await natsClient()
  const routes = told.slice(3).map((port) => `nats://127.0.0.1:${port}`)
  const programs = new Programs()
  for (const [number, port] of ports.slice(0, 3).entries()) {
    const file = join(directory, `n${number}.conf`)
    const sync = syncs ? 'sync_interval: always' : ''
    writeFileSync(
      file,
      `server_name: n${number}
listen: 127.0.0.1:${port}
jetstream {
  store_dir: "${join(directory, `n${number}`)}"
  ${sync}
}
cluster { name: bench, listen: 127.0.0.1:${ports[3 + number]}, advertise: 127.0.0.1:${told[3 + number]}, routes: [${routes}] }
`,
    )
    programs.run(server, ['-c', file], join(directory, `n${number}.log`))
  }
  for (const port of ports.slice(0, 3)) await untilOpen(port)
  const first = await connect({ servers: `127.0.0.1:${ports[0]}` })
  await created(() => new Kvm(first).create('bench', { replicas: 3, history: 1 }))
  await first.close()
  return {
    name,
    pids: programs.pids,
    stop: () => programs.stop(),
    pidsOf: (number) => programs.pids.slice(number, number + 1),
    killNode: (number) => programs.kill(number),
    async leader() {
      const connection = await connect({ servers: `127.0.0.1:${ports[0]}` })
      const { streamInfo } = await (await new Kvm(connection).open('bench')).status()
      await connection.close()
      const leader = streamInfo.cluster?.leader
      return leader === undefined ? undefined : Number(leader.slice(1))
    },
    async connect(number) {
      const servers = hostsFrom(told, number).slice(0, 1)
      const connection = await connect({ servers, ...STEADFAST })
      const store = await new Kvm(connection).open('bench')
      const direct = await new Kvm(connection).open('bench', { allow_direct: true })
      return {
        put: (key, value) => store.put(key, value),
        get: async (key, ofOne) => (await (ofOne ? direct : store).get(key))?.value,
        close: () => connection.close(),
      }
    },
  }
}

/** The servers need some seconds until one of them leads. */
async function created(create: () => Promise<unknown>): Promise<void> {
  for (let tries = 0; ; tries++) {
    try {
      await create()
      return
    } catch (error) {
      if (tries === 20) throw error
      await sleep(500)
    }
  }
}
