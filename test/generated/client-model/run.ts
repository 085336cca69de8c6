/** Plays seeds of the client's model against a node in this process. */
import { connect, SKIP } from '../../../src/client/node.js'
import { startNode } from '../../../src/index.js'
import { BucketPlay } from './bucket-play.js'
import { Dice } from './dice.js'
import { LoudPlay } from './loud-play.js'
import { print } from './model.js'
import { SchemaPlay } from './schema-play.js'

/** Their requests share frames and commits, which makes a call cheap. */
const SEEDS_AT_ONCE = 8
const PATIENT = { timeoutMs: 100_000 }

/** Each difference has its seed and the calls that led to it. Odd seeds have a generated schema, and negative ones check its warnings. */
export async function playSeeds(seeds: readonly number[]) {
  const node = await startNode({
    name: 'a',
    engine: 'memory',
    partitions: 8,
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  const [socket, rival, http] = await Promise.all([
    connect(node.url, PATIENT),
    connect(node.url, PATIENT),
    connect(node.url, { ...PATIENT, transport: 'http' }),
  ])
  const table = {
    clients: [http, ...new Array(15).fill(socket)],
    rival,
    skip: SKIP,
    calls: new Map<string, number>(),
    warnings: new Map<string, string[]>(),
  }
  for (const client of [socket, rival, http])
    client.warnings.warn = (text) => {
      const bucket = `${/seed-?\d+-/.exec(text)}`
      table.warnings.set(bucket, [...(table.warnings.get(bucket) ?? []), text])
    }
  const differences: string[] = []
  const left = seeds.values()
  const playOn = async () => {
    for (const seed of left) {
      const story: unknown[] = []
      const Play = seed < 0 ? LoudPlay : seed % 2 === 1 ? SchemaPlay : BucketPlay
      await new Play(table, new Dice(seed), `seed${seed}-`, story)
        .play()
        .catch((error) =>
          differences.push(
            [
              `seed ${seed}: ${error.message ?? error.code}`,
              ...story.slice(0, 32).map((line) => print(line)),
            ].join('\n    '),
          ),
        )
    }
  }
  try {
    await Promise.all(Array.from({ length: SEEDS_AT_ONCE }, playOn))
    return { differences, calls: table.calls }
  } finally {
    await Promise.all([socket, rival, http].map((client) => client.close()))
    await node.stop()
  }
}
