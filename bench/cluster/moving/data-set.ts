/** Three stopped nodes that hold the same rows. Each case runs on a copy of them. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isPortFree } from '../../../src/assembly/listen.js'
import { FILLED_BUCKET, fillBelow } from '../../storage/full-node/fill.js'
import { Cluster } from '../../support/harness/cluster.js'
import { type Census, censusOf, shareRows } from './databases.js'
import { untilWhole } from './nodes.js'

export const NODES = [0, 1, 2]

export interface DataSet extends Census {
  readonly directory: string
  readonly keys: number
  readonly valueBytes: number
  /** Client ports, then peer ports. The members know each other by them. */
  readonly ports: readonly number[]
}

interface Wish extends Pick<DataSet, 'keys' | 'valueBytes' | 'ports'> {
  readonly limitSeconds: number
}

export function databaseOf(directory: string, node: number): string {
  return join(directory, `n${node + 1}`, 'rows')
}

/** Finds the data set in `parent`, or fills it there. */
export async function dataSetIn(parent: string, wish: Wish) {
  const { keys, valueBytes } = wish
  const directory = join(parent, `moving-${keys}x${valueBytes}`)
  const manifest = join(directory, 'filled.json')
  if (!existsSync(manifest)) {
    const beganMs = performance.now()
    rmSync(directory, { recursive: true, force: true })
    writeFileSync(manifest, JSON.stringify(await fill(directory, wish)))
    const seconds = ((performance.now() - beganMs) / 1_000).toFixed(1)
    console.error(`filled ${keys} keys of ${valueBytes} bytes in ${seconds} s`)
  }
  return { ...JSON.parse(readFileSync(manifest, 'utf8')), directory, keys, valueBytes } as DataSet
}

/** Rows are written once, straight into the first node's database. The other nodes get links to its tables. */
async function fill(directory: string, { keys, valueBytes, ports, limitSeconds }: Wish) {
  await checkFree(ports)
  const cluster = await Cluster.start({ directory, ports })
  const stopAll = () => Promise.all(NODES.map((node) => cluster.stopNode(node)))
  await untilWhole(cluster, limitSeconds)
  // A node that has never stored a row would take its empty hash trees for right.
  const first = await fetch(`${cluster.urls[0]}/v1/kv/first/row?w=all`, { method: 'PUT', body: '' })
  if (!first.ok) throw new Error(`the first put failed: ${await first.text()}`)
  await stopAll()
  const filled = databaseOf(directory, 0)
  await fillBelow(filled, { name: 'rocksdb', keys, valueBytes })
  const census = await censusOf(filled, FILLED_BUCKET)
  for (const node of NODES.slice(1)) await shareRows(filled, databaseOf(directory, node))
  for (const node of NODES) cluster.launchNode(node)
  await untilWhole(cluster, limitSeconds)
  // A clean stop saves the trees.
  await stopAll()
  return { ports, ...census }
}

/** Throws if another program listens on one of these ports, since the benchmark would then talk to it. */
export async function checkFree(ports: readonly number[]): Promise<void> {
  for (const port of ports)
    if (!(await isPortFree('127.0.0.1', port)))
      throw new Error(`port ${port} is in use: is another run under way?`)
}
