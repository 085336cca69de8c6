/**
 * A chained hash table of key queues, for rows and for hints. It is not a Map, because queues come and go with every
 * write (conversations.ts explains the cost).
 */

export interface KeyQueueEntry<Self> {
  readonly rowKey: Uint8Array
  /** True while the queue is in the table. */
  held: boolean
  /** The next one in its bucket. */
  next: Self | undefined
}

const BUCKETS = 4096

export class KeyQueueTable<L extends KeyQueueEntry<L>> {
  readonly #buckets: (L | undefined)[] = new Array(BUCKETS).fill(undefined)
  #size = 0

  get size(): number {
    return this.#size
  }

  get(rowKey: Uint8Array): L | undefined {
    let queue = this.#buckets[bucketOf(rowKey)]
    while (queue !== undefined && !isSame(queue.rowKey, rowKey)) queue = queue.next
    return queue
  }

  all(): L[] {
    const queues: L[] = []
    for (const first of this.#buckets)
      for (let queue = first; queue !== undefined; queue = queue.next) queues.push(queue)
    return queues
  }

  /** The key must not have a queue yet. */
  add(queue: L): void {
    const bucket = bucketOf(queue.rowKey)
    queue.next = this.#buckets[bucket]
    queue.held = true
    this.#buckets[bucket] = queue
    this.#size++
  }

  /** Does nothing if the queue is not in the table. */
  delete(queue: L): void {
    if (!queue.held) return
    const bucket = bucketOf(queue.rowKey)
    let before = this.#buckets[bucket]
    if (before === queue) this.#buckets[bucket] = queue.next
    else {
      while (before!.next !== queue) before = before!.next
      before!.next = queue.next
    }
    queue.next = undefined
    queue.held = false
    this.#size--
  }
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  if (one === other) return true
  const { length } = one
  if (length !== other.length) return false
  // Compare from the end, because row keys share their prefixes.
  for (let i = length - 1; i >= 0; i--) if (one[i] !== other[i]) return false
  return true
}

/** The hash at the start of a row key will not do: all keys of a group have the same. */
export function bucketOf(rowKey: Uint8Array): number {
  let hash = 0
  for (let i = 0; i < rowKey.length; i++) hash = Math.imul(hash ^ rowKey[i]!, 0x01000193)
  return (hash ^ (hash >>> 15)) & (BUCKETS - 1)
}
