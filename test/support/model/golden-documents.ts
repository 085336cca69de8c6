/** Two concurrent versions of a document with every kind of cell and bookkeeping. test/vectors/documents.json has their bytes. */
import type { Change } from '../../../src/protocol/documents/change.js'
import { DocumentReplica, exchange } from './document-replica.js'

export const GOLDEN_CHANGES: readonly Change[] = [
  { increment: { items: { milk: 2, eggs: 1 }, weight: 0.25 }, add: { labels: ['gift', 7] } },
  { set: { note: 'ring twice ü', address: { floor: 3 } }, remove: { list: ['b'] } },
  { increment: { items: { milk: 1 }, stock: -3 } },
  { set: { items: { eggs: null } } },
]

export function goldenReplicas(): DocumentReplica[] {
  const [a, b] = ['a', 'b'].map((name) => new DocumentReplica(name, { keptNames: 2 })) as [
    DocumentReplica,
    DocumentReplica,
  ]
  a.put('{"id":12345678901234567890,"list":["c","b","a"],"stock":10}')
  for (const [at, change] of GOLDEN_CHANGES.slice(0, 3).entries()) a.change(change, `a${at}`)
  exchange(a, b)
  b.change(GOLDEN_CHANGES[3]!, 'b0')
  a.restart()
  for (let count = 0; count < 4; count++)
    a.change({ increment: { items: { eggs: 1 } } }, count < 3 ? `eggs${count}` : undefined)
  for (const replica of [a, b]) replica.change({ increment: { items: { milk: 10 } } }, 'repeated')
  return [a, b]
}
