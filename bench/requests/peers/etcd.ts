/** etcd: three members, through a client that speaks gRPC as etcdctl does. Reads are linearizable, its default, or of one member. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { hostsFrom, Programs, packageOf, programOf, untilOpen } from './programs.js'
import type { Peer, PeerPlan } from './system.js'

const INSTALL = 'apt-get install etcd-server'

interface Query {
  serializable(isOne: boolean): Query
  buffer(): Promise<Buffer | null>
}
interface Client {
  put(key: string): { value(value: Buffer): Promise<unknown> }
  get(key: string): Query
  close(): void
  readonly maintenance: {
    status(): Promise<{ readonly header: { readonly member_id: string }; leader: string }>
  }
}
interface Package {
  isRecoverableError(error: Error): boolean
  readonly Etcd3: new (options: {
    hosts: string | string[]
    defaultCallOptions?: () => { deadline: number }
    faultHandling?: { host: () => object }
  }) => Client
}

export async function etcdClient(): Promise<Package> {
  return (await packageOf('etcd3', '1.1.2')) as Package
}

export async function startEtcd({ directory, ports, told = ports }: PeerPlan): Promise<Peer> {
  const server = programOf('etcd', INSTALL)
  const { Etcd3 } = await etcdClient()
  const url = (port: number | undefined) => `http://127.0.0.1:${port}`
  const cluster = [0, 1, 2].map((number) => `n${number}=${url(told[3 + number])}`).join(',')
  const programs = new Programs()
  for (const number of [0, 1, 2]) {
    const clients = url(ports[number])
    const peers = url(ports[3 + number])
    programs.run(
      server,
      [
        ...['--name', `n${number}`, '--data-dir', join(directory, `n${number}`), '--log-level', 'error'],
        ...['--listen-client-urls', clients, '--advertise-client-urls', url(told[number])],
        ...['--listen-peer-urls', peers, '--initial-advertise-peer-urls', url(told[3 + number])],
        ...['--initial-cluster', cluster],
      ],
      join(directory, `n${number}.log`),
    )
  }
  for (const port of ports.slice(0, 3)) await untilOpen(port)
  await sleep(2_000)
  return {
    name: 'etcd',
    pids: programs.pids,
    stop: () => programs.stop(),
    pidsOf: (number) => programs.pids.slice(number, number + 1),
    async leader() {
      for (const [number, port] of ports.slice(0, 3).entries()) {
        const client = new Etcd3({ hosts: `127.0.0.1:${port}` })
        const { header, leader } = await client.maintenance.status()
        client.close()
        if (header.member_id === leader) return number
      }
      return undefined
    },
    async connect(number) {
      const client = new Etcd3({ hosts: hostsFrom(told, number).slice(0, 1) })
      return {
        put: (key, value) => client.put(key).value(Buffer.from(value)),
        get: async (key, ofOne) => (await client.get(key).serializable(ofOne).buffer()) ?? undefined,
        close: async () => client.close(),
      }
    },
  }
}
