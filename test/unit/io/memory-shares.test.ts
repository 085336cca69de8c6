import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { cpuQuota, memoryLimit } from '../../../src/io/cgroups.js'
import { fitLimits, memoryShares, memoryShortage } from '../../../src/io/resources.js'

const MiB = 1024 ** 2
const GiB = 1024 ** 3

test('the row cache takes an eighth of the memory, and less in a small process or with the memory engine', (t) => {
  const large = memoryShares({ totalBytes: 64 * GiB, heapBytes: 4 * GiB })
  t.is(large.cacheBytes('rocksdb'), 8 * GiB)
  t.is(large.cacheBytes('memory'), 128 * MiB)
  const small = memoryShares({ totalBytes: 512 * MiB, heapBytes: 256 * MiB })
  t.is(small.cacheBytes('rocksdb'), 54 * MiB)
  t.is(small.cacheBytes('memory'), 54 * MiB)
})

const having = (totalBytes: number) => ({ totalBytes, heapBytes: GiB })

test('buffers, queues and budgets shrink with little memory', (t) => {
  const full = { ...limits }
  fitLimits(having(256 * MiB))
  const small = { ...limits }
  fitLimits(having(6 * GiB))
  t.deepEqual({ ...limits }, full)
  t.like(small, { answeredBytes: 9 * MiB, storageQueueBytes: 24 * MiB, heldRowBytes: { requests: 4 * MiB } })
  t.deepEqual(
    [64, 256, 1024, 8192].map((mib) => memoryShares(having(mib * MiB)).engineBufferBytes / MiB),
    [4, 9, 64, 64],
  )
})

test('a small process takes fewer connections, and half as many with TLS', (t) => {
  const connections = (hasTls: boolean) =>
    [64, 256, 1024, 8192].map((mib) => memoryShares(having(mib * MiB)).connections(hasTls))
  t.deepEqual(connections(false), [512, 1_024, 7_168, 10_000])
  t.deepEqual(connections(true), [512, 512, 3_584, 10_000])
})

test('memoryShortage names too little memory, and a row cache that leaves too little', (t) => {
  t.regex(memoryShortage(having(128 * MiB), 0)!, /has 128 MiB .* needs 256 MiB/)
  t.regex(memoryShortage(having(256 * MiB), 128 * MiB)!, /--cache-bytes takes 128 MiB of the 256 MiB/)
  t.is(memoryShortage(having(256e6), memoryShares(having(256e6)).cacheBytes('rocksdb')), undefined)
  t.is(memoryShortage(having(8 * GiB), 6 * GiB), undefined)
})

const groups = (own: string, files: Record<string, string>) => (path: string) =>
  path === '/proc/self/cgroup' ? own : (files[path.replace('/sys/fs/cgroup/', '')] ?? '')

test('cgroup v2: the lowest limit of a systemd unit and its slice counts', (t) => {
  const read = groups('0::/db.slice/rotunda.service\n', {
    'db.slice/rotunda.service/cpu.max': '250000 100000\n',
    'db.slice/cpu.max': 'max 100000\n',
    'db.slice/rotunda.service/memory.max': 'max\n',
    'db.slice/memory.max': `${GiB}\n`,
  })
  t.deepEqual([cpuQuota(read), memoryLimit(read)], [2.5, GiB])
})

test('cgroup v1: a container finds its quota at the root, and -1 is none', (t) => {
  const quota = (us: string) =>
    cpuQuota(
      groups('3:cpuset:/\n2:cpu,cpuacct:/docker/ab12\n0::/\n', {
        'cpu/cpu.cfs_quota_us': us,
        'cpu/cpu.cfs_period_us': '100000\n',
      }),
    )
  t.deepEqual([quota('300000\n'), quota('-1\n')], [3, Number.POSITIVE_INFINITY])
  t.is(
    cpuQuota(() => ''),
    Number.POSITIVE_INFINITY,
  )
})
