/** How many processes a member is made of, and what each is started with. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { coreName } from '../../core-names.js'
import { usableCores } from '../../io/resources.js'
import { hasData } from '../directory-engine.js'
import type { NodeConfig } from '../node-config.js'
import { isLoopback } from '../values.js'

const DIRECTORY = /^core-(\d+)$/

/** As many as the member is to have, or has had here: they share what the machine has. */
export function processesOf({ cores, dataDirectory }: NodeConfig): number {
  return Math.max(cores ?? 1, ...coreNumbers(dataDirectory))
}

/** In the data directory: the number that a new node took by itself. It may be started again before it is a member, and only members remember theirs. */
const TAKEN = 'cores'

/**
 * A new member takes all cores that there are. One whose peers are on loopback shares them with those, and one that was here before keeps what it was given; so does a new machine
 * in the place of a dead one.
 */
export function withCores(config: NodeConfig): NodeConfig {
  const { cores, place, peerListen, dataDirectory } = config
  const record = join(dataDirectory, TAKEN)
  if (cores !== undefined) rmSync(record, { force: true })
  if (cores !== undefined || place !== undefined || isLoopback(peerListen.host)) return config
  if (!hasData(dataDirectory)) writeFileSync(record, `${usableCores()}\n`)
  const taken = takenIn(record)
  return taken > 0 ? { ...config, cores: taken } : config
}

/** 0: none, as in directories of earlier builds. */
function takenIn(record: string): number {
  try {
    return Number.parseInt(readFileSync(record, 'utf8'), 10)
  } catch {
    return 0
  }
}

function coreNumbers(dataDirectory: string): number[] {
  try {
    // One that has handed everything over leaves its directory without an engine's files.
    const inUse = readdirSync(dataDirectory).filter((name) => existsSync(join(dataDirectory, name, 'engine')))
    return inUse.flatMap((name) => Number(DIRECTORY.exec(name)?.[1] ?? []))
  } catch {
    return []
  }
}

/**
 * What process number 2, 3 … of a member is started with. It has a directory of its own within the member's, and is reached through the first process, by which it also joins. Nobody needs to
 * know where it listens itself.
 */
export function coreConfig(config: NodeConfig, number: number): NodeConfig {
  const { listen, peerAdvertise } = config
  const own = { host: isLoopback(listen.host) ? listen.host : '127.0.0.1', port: 0 }
  return {
    ...config,
    name: coreName(config.name, number),
    core: number,
    dataDirectory: join(config.dataDirectory, `core-${number}`),
    listen: own,
    peerListen: own,
    allowHosts: [...config.allowHosts, listen.host],
    join: [peerAdvertise, ...config.join],
    newCluster: false,
    place: undefined,
    cores: undefined,
    // The first process stops it when it has done so itself.
    drainMs: 0,
    stopWithParent: false,
  }
}
