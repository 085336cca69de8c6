import { join } from 'node:path'
import type { RingJson } from '../../../src/common/status/cluster-json.js'
import type { Cluster } from '../../support/harness/cluster.js'
import { type Filling, fillBelow } from './fill.js'

/** Stops the nodes, and writes the rows of its partitions straight into each one's database. */
export async function fillCluster(
  cluster: Cluster,
  keys: number,
  valueBytes: number,
  rowKeyOf?: Filling['rowKeyOf'],
): Promise<void> {
  // A node that has never stored a row would take its empty hash trees for right.
  for (let key = 0; key < 10 * cluster.size; key++)
    await fetch(`${cluster.urls[0]}/v1/kv/first/${key}?w=all`, { method: 'PUT', body: '' })
  const ring = (await (await fetch(`${cluster.urls[0]}/v1/cluster/ring`)).json()) as RingJson
  const all = [...cluster.urls.keys()]
  await Promise.all(all.map((node) => cluster.stopNode(node)))
  for (const node of all) {
    const name = `n${node + 1}`
    const own = ring.members.findIndex((member) => member.name === name)
    const holds = (hash: number) => ring.partitions[Math.floor((hash * ring.q) / 2 ** 16)]!.includes(own)
    await fillBelow(join(cluster.directory, name, 'rows'), {
      name: 'rocksdb',
      keys,
      valueBytes,
      holds,
      rowKeyOf,
    })
  }
}
