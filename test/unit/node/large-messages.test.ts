import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { fitLimits } from '../../../src/io/resources.js'
import { PartJoiner } from '../../../src/node/2-local/peers/large-messages.js'

const MiB = 1024 * 1024

test('PartJoiner of a small process takes only as many messages at once as fit its memory', (t) => {
  const real = { ...limits }
  t.teardown(() => void Object.assign(limits, real))
  fitLimits({ totalBytes: 256 * MiB, heapBytes: 128 * MiB })
  const joiner = new PartJoiner()
  const part = { type: 'messagePart', id: 1, total: 20 * MiB, bytes: Buffer.alloc(MiB) } as const
  const completed = (...peers: string[]) =>
    Array.from({ length: 20 }, (_, at) =>
      peers.filter((peer) => joiner.take(peer, { ...part, offset: at * MiB })),
    ).flat()
  t.deepEqual(completed('a', 'b', 'c'), ['a', 'b'])
  t.deepEqual(completed('c'), ['c'])
})
