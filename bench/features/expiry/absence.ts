/**
 * What a key whose value has expired leaves on the disks while one member is away, after compaction, and how long its removal
 * takes once the member is back. Keys have 20 random bytes. The nodes run in this process, with a grace period of a second.
 */
import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { connect } from '../../../src/client/node.js'
import { type StartedNode, startNode } from '../../../src/embedded/start-node.js'
import { systemClock } from '../../../src/io/clock.js'
import { loadRocksdb } from '../../../src/io/engines/rocksdb/engine.js'
import { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { metricsOf, sum } from '../../limits/overload/metrics.js'
import * as option from '../../support/harness/options.js'
import { freshDirectory, options } from '../../support/harness/run.js'

const TTL_MS = 600_000
const given = options({
  nodes: option.whole(3, 'members, of which one is away'),
  keys: option.whole(20_000, 'values that expire'),
  writes: option.whole(1, 'how often each key is written'),
  tombstoneBytes: option.whole(
    500_000,
    'a small table of tombstones overflows, as the real one does after 131,072 keys',
  ),
})
const KEYS = given.keys
const directory = freshDirectory()
const secretFile = join(directory, 'secret')
const names = Array.from({ length: given.nodes }, (_, index) => `n${index + 1}`)
const nodes: StartedNode[] = []
const quick = {
  expiryGraceMs: 1_000,
  gcEveryMs: 500,
  gcAfterMs: 500,
  tombstoneBytes: given.tombstoneBytes,
}

async function startAll(): Promise<void> {
  for (const name of names) {
    const addresses = {
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
      join: nodes.map((node) => node.peerAddress),
    }
    const settings = {
      name,
      data: join(directory, name),
      secretFile,
      durability: 'os',
      ...addresses,
    } as const
    nodes.push(
      await startNode(settings, {
        makeNode: (ports, options) => new RotundaNode(ports, { ...options, ...quick }),
      }),
    )
  }
  await until('partitions_moving', (moving) => moving === 0)
}

async function stopAll(): Promise<void> {
  for (const node of nodes.splice(0)) await node.stop()
}

/** Waits for a metric, added up over the nodes. Returns the seconds that it took. */
async function until(metric: string, holds: (total: number) => boolean): Promise<string> {
  const beganMs = performance.now()
  do await sleep(1_000)
  while (
    !holds(
      sum(
        await Promise.all(nodes.map(({ url }) => metricsOf(Number(new URL(url).port)))),
        `rotunda_${metric}`,
      ),
    )
  )
  return ((performance.now() - beganMs) / 1_000).toFixed(0)
}

function* entries(): Generator<[string, Uint8Array]> {
  for (let index = 0; index < KEYS; index++)
    yield [createHash('sha256').update(`${index}`).digest('base64url').slice(0, 20), randomBytes(1_000)]
}

async function compactedBytes(name: string): Promise<number> {
  const rows = join(directory, name, 'rows')
  const database = loadRocksdb()(rows)
  await promisify(database.open).call(database, {
    createIfMissing: false,
    cacheSize: 0,
    writeBufferSize: 2 ** 22,
    maxOpenFiles: 100,
  })
  await promisify(database.compactRange).call(database, Buffer.of(0), Buffer.of(255))
  await promisify(database.close).call(database)
  const tables = readdirSync(rows).filter((file) => file.endsWith('.sst'))
  return tables.reduce((bytes, file) => bytes + statSync(join(rows, file)).size, 0)
}

try {
  writeFileSync(secretFile, randomBytes(32).toString('hex'), { mode: 0o600 })
  await startAll()
  await nodes.pop()!.stop()
  const db = await connect(nodes[0]!.url, { timeoutMs: 60_000 })
  for (let write = 0; write < given.writes; write++)
    await db.bucket('sessions', { codec: 'bytes' }).setMany(entries(), { ttlMs: TTL_MS })
  await db.close()
  systemClock.wallMs = () => Date.now() + TTL_MS
  console.log(`the values were removed in ${await until('expired_keys_total', (keys) => keys >= KEYS)} s`)
  await stopAll()
  for (const name of names.slice(0, -1))
    console.log(
      `${name} holds ${Math.round((await compactedBytes(name)) / KEYS)} bytes for each key of the cluster`,
    )
  await startAll()
  console.log(
    `with all members the keys were removed in ${await until('tombstones_reaped_total', (keys) => keys >= KEYS)} s`,
  )
} finally {
  await stopAll()
}
