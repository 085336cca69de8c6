import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { LargeWriteQueue } from '../../../../src/node/5-requests/large-write-queue.js'

const MiB = 1024 * 1024

function scene() {
  const world = { nowMs: 0, log: [] as string[], ends: new Map<string, () => void>() }
  const writes = new LargeWriteQueue(() => world.nowMs)
  const take = (name: string, bytes: number, leftMs = 5_000) =>
    writes.take({
      bytes,
      deadlineMs: world.nowMs + leftMs,
      begin: (ended) => {
        world.log.push(name)
        world.ends.set(name, ended)
      },
      refuse: () => world.log.push(`${name} refused`),
    })
  const end = (name: string) => world.ends.get(name)!()
  return { world, writes, take, end }
}

test('large writes begin at once if they fit, and the others in order as memory is freed', (t) => {
  const { world, writes, take, end } = scene()
  const half = limits.largeWriteBytes / 2
  take('a', half)
  take('b', half)
  take('c', half)
  take('d', 1)
  t.deepEqual(world.log, ['a', 'b'])
  t.is(writes.waiting, 2)
  end('b')
  t.deepEqual(world.log, ['a', 'b', 'c'], 'd does not pass c')
  end('a')
  t.deepEqual(world.log, ['a', 'b', 'c', 'd'])
})

test('a write larger than the whole limit runs alone', (t) => {
  const { world, take, end } = scene()
  take('a', 1)
  take('huge', 2 * limits.largeWriteBytes)
  t.deepEqual(world.log, ['a'])
  end('a')
  t.deepEqual(world.log, ['a', 'huge'])
  take('b', 1)
  t.deepEqual(world.log, ['a', 'huge'])
  end('huge')
  t.deepEqual(world.log, ['a', 'huge', 'b'])
})

test('a write that cannot finish before its deadline is refused before it begins', (t) => {
  const { world, writes, take, end } = scene()
  take('a', limits.largeWriteBytes)
  take('b', MiB, 1_000)
  take('c', MiB, 9_000)
  world.nowMs = 990
  writes.tick()
  t.deepEqual(world.log, ['a'])
  world.nowMs = 1_000
  writes.tick()
  t.deepEqual(world.log, ['a', 'b refused'])
  world.nowMs = 8_000
  // One write of eight seconds raises the moving average to one second.
  end('a')
  t.deepEqual(world.log, ['a', 'b refused', 'c refused'])
  take('d', MiB, 10)
  t.deepEqual(world.log.at(-1), 'd', 'where nobody waits it is tried in any case')
})

test('writes beyond the limit of the queue are refused at once', (t) => {
  const { world, take } = scene()
  take('a', limits.largeWriteBytes)
  take('b', limits.largeWriteBytesWaiting)
  take('c', MiB)
  t.deepEqual(world.log, ['a', 'c refused'])
})
