/**
 * The stored size of documents after a million named changes on three replicas that are killed a hundred times.
 *
 * It runs the real document writes and the real kernel, without network or disk. Writes are often concurrent, and each
 * kill loses a write that only one peer has got, which is then repeated. No version vector is ever pruned.
 */
import assert from 'node:assert/strict'
import type { Change } from '../../../src/protocol/documents/change.js'
import { Prng } from '../../../test/generated/sim/prng.js'
import { DocumentReplica, exchange } from '../../../test/support/model/document-replica.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'

/** `sum` finds the number that each change raises by one. */
interface Shape {
  change(number: number, prng: Prng): Change
  sum(json: never): number
}

const SHAPES = {
  counter: { change: () => ({ increment: { n: 1 } }), sum: ({ n }: { n: number }) => n },
  cart: {
    change(number, prng) {
      const item = `article-${prng.whole(1, 20)}`
      if (prng.chance(0.1))
        return { set: { items: { [item]: null }, note: `note ${number}` }, increment: { n: 1 } }
      const labels = { labels: [`label-${prng.whole(1, 5)}`] }
      if (prng.chance(0.2)) return { [prng.pick(['add', 'remove'])]: labels, increment: { n: 1 } }
      return { increment: { items: { [item]: 1 }, n: 1 } }
    },
    sum: ({ n }: { n: number }) => n,
  },
  /** Every field and member is new, and goes a hundred changes later. */
  board: {
    change: (number) => ({
      set: { cards: { [`card-${number}`]: { text: 'buy more milk' }, [`card-${number - 100}`]: null } },
      add: { open: [`card-${number}`] },
      remove: { open: [`card-${number - 100}`] },
      increment: { n: 1 },
    }),
    sum: ({ n }: { n: number }) => n,
  },
  /** The worst case: little JSON for each counter, and a total from every node. */
  counters: {
    change: (_, prng) => ({ increment: { [`page-${prng.whole(1, 500)}`]: 1 } }),
    sum: (json: Record<string, number>) => Object.values(json).reduce((sum, count) => sum + count),
  },
} satisfies Record<string, Shape>

const NAMES = Object.keys(SHAPES) as (keyof typeof SHAPES)[]
const SAMPLE_WRITES = 50

const given = options({
  changes: option.whole(1_000_000, 'changes of each document'),
  kills: option.whole(100, 'unclean stops', 0),
  shared: option.whole(16, 'the most changes in one write', 1, 64),
  only: option.someOf(NAMES, NAMES, 'documents'),
})

function measure(shape: Shape): string[] {
  const prng = new Prng('documents')
  const replicas = ['n1', 'n2', 'n3'].map((name) => new DocumentReplica(name))
  const [first] = replicas as [DocumentReplica]
  const sizes = () => ({
    json: first.texts[0]!.length,
    stored: Math.max(...first.versions.map(({ value }) => value.length)),
  })
  let [done, kills, mostShare] = [0, 0, 0]
  for (let writes = 0; done < given.changes; writes++) {
    const [replica, peer] = prng.shuffled(replicas) as [DocumentReplica, DocumentReplica]
    const length = Math.min(prng.whole(1, given.shared), given.changes - done)
    const asked = Array.from({ length }, () => ({
      change: shape.change(done, prng),
      operation: Buffer.from(`${done++}`),
    }))
    const onDisk = replica.row
    replica.nowMs = Math.max(...replicas.map(({ nowMs }) => nowMs))
    replica.write(asked)
    if (done * given.kills > (kills + 0.5) * given.changes) {
      kills++
      peer.merge(replica.object)
      replica.row = onDisk
      replica.restart()
      replica.write(asked)
    }
    if (prng.chance(0.1)) continue
    exchange(...replicas)
    if (writes % SAMPLE_WRITES > 0) continue
    const { json, stored } = sizes()
    mostShare = Math.max(mostShare, stored / boundOf(json))
  }
  exchange(...replicas)
  first.change({})
  assert.equal(shape.sum(first.json as never), given.changes)
  const { json, stored } = sizes()
  const bytes = [json, stored, boundOf(json), first.row.length].map((count) => count.toLocaleString('en-US'))
  return [...bytes.slice(0, 3), `${Math.round(100 * mostShare)} %`, bytes[3]!]
}

function boundOf(jsonBytes: number): number {
  return 2 * jsonBytes + 4_096
}

printTable(`Bytes after ${given.changes} changes and ${given.kills} kills`, [
  'document',
  'JSON',
  'stored',
  '2 × JSON + 4 KiB',
  'most of that on the way',
  'row with version vector',
])
for (const name of given.only) printRow([name, ...measure(SHAPES[name])])
