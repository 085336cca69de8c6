/** Plays seeds of the client's model against a node in this process. */
import * as present from '../../../src/client/node.js'
import { startNode } from '../../../src/index.js'
import { BucketPlay } from './bucket-play.js'
import { type Any, Dice } from './dice.js'
import { print } from './model.js'
import { OrdinaryPlay } from './ordinary-play.js'
import { RulePlay } from './rule-play.js'
import type { Case } from './table.js'

/** Their requests share frames and commits, which makes a call cheap. */
const SEEDS_AT_ONCE = 8
const PATIENT = { timeoutMs: 100_000 }

/** Odd and negative seeds have a generated schema, and those that end in .5 have an ordinary schema. */
function playOf(seed: number) {
  if (!Number.isInteger(seed)) return OrdinaryPlay
  return seed < 0 || seed % 2 === 1 ? RulePlay : BucketPlay
}

/** True if the seed records cases. The others allow only exact results, and the table of costs has their requests. */
export function hasCases(seed: number): boolean {
  return !Number.isInteger(seed)
}

/** Each difference has its seed and the calls that led to it. `library` may be the client of an earlier release. */
export async function playSeeds(seeds: readonly number[], library: Any = present) {
  const { connect, SKIP } = library as typeof present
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
  const cases = new Map<string, Case>()
  const table = {
    clients: [http, ...new Array(15).fill(socket)],
    rival,
    skip: SKIP,
    calls: new Map<string, number>(),
    requests: new Map<string, number>(),
    isJudged: library === present,
    record: cases.set.bind(cases),
  }
  for (const client of [socket, rival, http]) {
    const call = client.call.bind(client)
    client.call = (fields, ...rest) => {
      table.requests.set(`${fields.bucket}`, (table.requests.get(`${fields.bucket}`) ?? 0) + 1)
      return call(fields, ...rest)
    }
  }
  const differences: string[] = []
  const left = seeds.values()
  const playOn = async () => {
    for (const seed of left) {
      const story: unknown[] = []
      const Play = playOf(seed)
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
    return { differences, calls: table.calls, cases }
  } finally {
    await Promise.all([socket, rival, http].map((client) => client.close()))
    await node.stop()
  }
}
