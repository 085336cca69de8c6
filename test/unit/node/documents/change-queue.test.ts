/** How a coordinator gathers the changes of a document. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ChangeQueue, type Ended, type QueuedChange } from '../../../../src/node/documents/change-queue.js'
import type { Failure, Written } from '../../../../src/node/requests.js'
import type { Clock } from '../../../../src/ports/clock.js'

const WRITTEN: Written = { status: 'ok', context: new Uint8Array(0), object: undefined, fastest: '' }

class Queue extends ChangeQueue {
  /** The number of changes in each write that has begun. */
  readonly sizes: number[] = []
  readonly outcomes: (Written | Failure)[] = []
  readonly #open: Ended[] = []

  protected override begin(changes: readonly QueuedChange[], ended: Ended): void {
    this.sizes.push(changes.length)
    this.#open.push(ended)
  }

  send(count: number, fields = {}, change = {}): void {
    const write = { rowKey: Buffer.from('k'), value: Buffer.alloc(1), w: 2, deadlineMs: 100, ...fields }
    for (let sent = 0; sent < count; sent++)
      this.take({
        write,
        order: { change },
        done: (outcome: Written) => this.outcomes.push(outcome),
      } as unknown as QueuedChange)
  }

  finish(): void {
    while (this.#open.length > 0) this.#open.shift()!(() => WRITTEN)
  }
}

function queueWithClock() {
  const time = { nowMs: 0 }
  return { time, queue: new Queue({ monotonicMs: () => time.nowMs } as Clock) }
}

test('queued changes share a write if they ask for the same quorum and fit within its limit', (t) => {
  const { queue } = queueWithClock()
  queue.send(1 + limits.changesInWrite + 3)
  queue.send(2, { w: 3 })
  queue.send(2, { w: 3, value: Buffer.alloc(limits.changeBytes) })
  queue.send(1, { rowKey: Buffer.from('other') })
  t.deepEqual(queue.sizes, [1, 1])
  queue.finish()
  t.deepEqual(queue.sizes, [1, 1, limits.changesInWrite, 3, 2, 1, 1])
  t.is(queue.outcomes.length, limits.changesInWrite + 9)
  t.is(queue.waiting, 0)
})

test('a change that waits too long, or finds the queue full, is refused and never written', (t) => {
  const { queue, time } = queueWithClock()
  queue.send(1, { deadlineMs: 500 })
  queue.send(limits.keyQueueOperations + 1)
  t.like(queue.outcomes.pop(), { code: 'OVERLOADED' })
  time.nowMs = 100
  queue.tick()
  t.is(queue.outcomes.length, limits.keyQueueOperations)
  t.like(queue.outcomes[0], { code: 'TIMEOUT', begun: false })
  queue.finish()
  t.deepEqual(queue.sizes, [1])
})

test('changes that replace the whole document share a write only with each other', (t) => {
  const { queue } = queueWithClock()
  queue.send(3)
  queue.send(2, {}, { replaceAll: {} })
  queue.send(1)
  queue.finish()
  t.deepEqual(queue.sizes, [1, 2, 2, 1])
})
