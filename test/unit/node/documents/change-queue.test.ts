/** How a coordinator gathers the changes of a document. */

import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Written } from '../../../../src/node/1-base/api/requests.js'
import {
  ChangeQueue,
  type Ended,
  type QueuedChange,
  type Turn,
} from '../../../../src/node/5-requests/documents/change-queue.js'
import type { Clock } from '../../../../src/ports/clock.js'
import { FakeNode } from '../../../support/scripted/fake-node.js'

const WRITTEN: Written = { status: 'ok', context: new Uint8Array(0), object: undefined, fastest: '' }

class Queue extends ChangeQueue {
  /** The number of changes in each write that has begun. */
  readonly sizes: number[] = []
  readonly outcomes: (Written | Failure)[] = []
  readonly #open: Ended[] = []

  protected override begin({ changes }: Turn, ended: Ended): void {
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

  finishOne(): void {
    this.#open.shift()!(() => WRITTEN)
  }

  finish(): void {
    while (this.#open.length > 0) this.finishOne()
  }
}

function queueWithClock() {
  const time = { nowMs: 0 }
  return { time, queue: new Queue({ monotonicMs: () => time.nowMs } as Clock, new FakeNode().bugs) }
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

test('each change of a shared write is answered once, at its own deadline, and may then be written', (t) => {
  const { queue, time } = queueWithClock()
  queue.send(1)
  for (const deadlineMs of [100, 200, 300]) queue.send(1, { deadlineMs })
  queue.finishOne()
  const answers = [99, 100, 199, 200, 300].map((nowMs) => {
    time.nowMs = nowMs
    queue.tick()
    return queue.outcomes.length - 1
  })
  t.deepEqual(answers, [0, 1, 1, 2, 2], 'the last one gets the outcome of the write')
  queue.finish()
  const timedOut = { status: 'error', code: 'TIMEOUT' }
  t.deepEqual(queue.outcomes, [WRITTEN, timedOut, timedOut, WRITTEN])
})

test('a change whose deadline has passed when its turn comes is not written, and later ones are', (t) => {
  const { queue, time } = queueWithClock()
  queue.send(2)
  queue.send(2, { deadlineMs: 101 })
  time.nowMs = 100
  queue.finish()
  t.like(queue.outcomes, [WRITTEN, { code: 'TIMEOUT', begun: false }, WRITTEN, WRITTEN])
  t.deepEqual([queue.sizes, queue.waiting], [[1, 2], 0])
})

test('the bytes of waiting changes are bounded across documents, and an idle document always takes one', (t) => {
  const { queue } = queueWithClock()
  const value = { length: limits.largeWriteBytesWaiting / 2 }
  const other = Buffer.from('other')
  for (const round of [1, 2]) {
    queue.send(3, { value })
    queue.send(2, { rowKey: other })
    t.like(queue.outcomes, [{ code: 'OVERLOADED' }], `round ${round}`)
    queue.finish()
    t.is(queue.outcomes.splice(0).filter(({ status }) => status === 'ok').length, 4)
  }
})

test('changes for another zone, or with another rule for fallbacks, get a write of their own', (t) => {
  const { queue } = queueWithClock()
  for (const fields of [{}, { zone: 'east' }, { zone: 'east', sloppy: false }]) queue.send(2, fields)
  queue.finish()
  t.deepEqual(queue.sizes, [1, 1, 2, 2])
})
