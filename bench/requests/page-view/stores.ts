/** Starts the servers that keep the application's sessions. */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import { freshDirectory, launch } from '../../support/harness/run.js'
import { programOf, untilOpen } from '../peers/programs.js'

export interface Store {
  readonly name: string
  readonly kind: 'memory' | 'redis' | 'rotunda'
  /** Where its servers take clients. */
  readonly ports: readonly number[]
  readonly pids: readonly number[]
  /** The folder of Rotunda's client. */
  readonly build?: string
}

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))

export const MEMORY: Store = { name: 'memory', kind: 'memory', ports: [], pids: [] }

/** A primary and its replicas. All sync each write. */
export async function startRedis(servers: number): Promise<Store> {
  let program: string
  try {
    program = programOf('valkey-server', '')
  } catch {
    program = programOf('redis-server', 'install it or valkey-server from Debian or conda-forge')
  }
  const ports = await freePorts(servers)
  const pids = ports.map((port, number) => {
    const directory = freshDirectory()
    const args = [
      ...['--bind', '127.0.0.1', '--port', `${port}`, '--dir', directory],
      ...['--appendonly', 'yes', '--appendfsync', 'always', '--repl-diskless-sync-delay', '0'],
      ...(number > 0 ? ['--replicaof', '127.0.0.1', `${ports[0]}`] : []),
    ]
    return launch(program, args, join(directory, 'log')).pid!
  })
  await Promise.all(ports.map(untilOpen))
  return { name: `${servers} ${program.includes('valkey') ? 'Valkey' : 'Redis'}`, kind: 'redis', ports, pids }
}

export async function startRotunda(options: ClusterOptions): Promise<Store> {
  const { pids, clientPorts: ports } = await Cluster.start(options)
  return { name: options.build ?? 'Rotunda', kind: 'rotunda', ports, pids, build: options.build ?? ROOT }
}
