import test from 'ava'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { bucketOf, KeyQueueTable } from '../../../../src/protocol/replica/key-queue-table.js'
import { KeyQueue } from '../../../../src/protocol/replica/key-queues.js'
import { QueueOfKey } from '../../../../src/protocol/replica/queues-by-key.js'

/** Keys whose row keys fall into one bucket of 4096. */
function keysOfOneBucket(count: number): Uint8Array[] {
  const found: Uint8Array[] = []
  const first = makeRowKey(Buffer.from('b'), Buffer.from('0'))
  for (let i = 0; found.length < count; i++) {
    const key = makeRowKey(Buffer.from('b'), Buffer.from(String(i)))
    if (bucketOf(key) === bucketOf(first)) found.push(key)
  }
  return found
}

test('queues whose keys collide are found by key, and can be removed in any order', (t) => {
  const keys = keysOfOneBucket(5)
  for (const order of [
    [0, 1, 2, 3, 4],
    [4, 3, 2, 1, 0],
    [2, 0, 4, 1, 3],
  ]) {
    const table = new KeyQueueTable<KeyQueue>()
    const queues = keys.map((key) => new KeyQueue(key))
    for (const queue of queues) table.add(queue)
    const left = new Set(queues)
    for (const index of order) {
      table.delete(queues[index]!)
      table.delete(queues[index]!)
      left.delete(queues[index]!)
      t.is(table.size, left.size)
      for (const queue of queues)
        t.is(table.get(Buffer.from(queue.rowKey)), left.has(queue) ? queue : undefined)
    }
  }
})

test('a removed queue keeps no other queue in memory', (t) => {
  const [a, b] = keysOfOneBucket(2).map((key) => new KeyQueue(key))
  const table = new KeyQueueTable<KeyQueue>()
  table.add(a!)
  table.add(b!)
  table.delete(b!)
  t.is(b!.next, undefined)
  t.is(table.get(a!.rowKey), a)
})

test('a queue is not found by a longer key, or by one that differs in any byte', (t) => {
  const table = new KeyQueueTable<QueueOfKey<never>>()
  const queue = new QueueOfKey<never>(Uint8Array.of(0, 0, 0))
  table.add(queue)
  const pairs = Array.from({ length: 0xffff }, (_, at) => [(at + 1) >> 8, (at + 1) & 255])
  for (const zeros of [[0, 0, 0], [0], []]) {
    const keys = pairs.map((pair) => Uint8Array.from(zeros.length > 0 ? [...zeros, ...pair] : [...pair, 0]))
    t.is(table.get(keys.find((key) => bucketOf(key) === bucketOf(queue.rowKey))!), undefined)
  }
  t.deepEqual(table.all(), [queue])
})

test('the keys of one group spread over the table', (t) => {
  const rowKeyOf = (at: number) => makeRowKey(Buffer.from('b@grouped'), Buffer.from(`ann/${at}/order`))
  t.true(new Set(Array.from({ length: 1_000 }, (_, at) => bucketOf(rowKeyOf(at)))).size > 800)
})
