import test from 'ava'
import { memoryShares } from '../../../src/io/resources.js'

const MiB = 1024 ** 2
const GiB = 1024 ** 3

test('rows in memory take an eighth of what the process may have; with an engine in memory little', (t) => {
  const large = memoryShares({ totalBytes: 64 * GiB, heapBytes: 4 * GiB })
  t.is(large.cacheBytes('rocksdb'), 8 * GiB)
  t.is(large.cacheBytes('memory'), 128 * MiB)
  const small = memoryShares({ totalBytes: 512 * MiB, heapBytes: 256 * MiB })
  t.is(small.cacheBytes('rocksdb'), 64 * MiB)
  t.is(small.cacheBytes('memory'), 64 * MiB)
})
