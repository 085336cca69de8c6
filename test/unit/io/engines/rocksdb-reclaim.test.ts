import test, { type ExecutionContext } from 'ava'
import { type ReclaimBounds, RocksdbReclaim } from '../../../../src/io/engines/rocksdb/reclaim.js'
import { nextSlice, rewrittenBytes } from '../../../../src/io/engines/rocksdb/slices.js'
import { until } from '../../../support/processes/until.js'

const MiB = 1024 * 1024
const NEVER_MS = 3_600_000

/** A database of 640 MiB in ten tables, with a floor of 128 MiB. It is full with 704 MiB free. */
function database(
  t: ExecutionContext,
  freeMiB: number,
  bounds: Partial<ReclaimBounds> = {},
  file = { bytes: 0 },
) {
  const state = { freeMiB, liveMiB: 640, checks: 0 }
  const compacted: [number, number][] = []
  const troubles: (string | null)[] = []
  const reclaim = new RocksdbReclaim(
    {
      minFreeBytes: 128 * MiB,
      room: async () => {
        state.checks++
        return { freeBytes: state.freeMiB * MiB, storedBytes: 640 * MiB, compactionBytes: 640 * MiB }
      },
      tables: () =>
        Array.from({ length: 10 }, (_, at) => ({
          number: at,
          bytes: 64 * MiB,
          level: 1,
          firstSequence: 0,
          lastSequence: 0,
          firstKey: Buffer.of(100 - at),
          lastKey: Buffer.of(100 - at),
        })),
      liveBytes: async () => state.liveMiB * MiB,
      compact: async (from, to) => void compacted.push([from[0]!, to[0]!]),
      loadDeadBytes: async () => file.bytes,
      saveDeadBytes: async (bytes) => void Object.assign(file, { bytes }),
      trouble: (reason) => troubles.push(reason),
    },
    { checkMs: 1, pauseMs: NEVER_MS, retryMs: NEVER_MS, sliceBytes: 1024 * MiB, rest: 0, ...bounds },
  )
  t.teardown(() => reclaim.stop())
  /** The number of calls so far, after a few more checks. */
  const calls = async () => {
    const checks = state.checks + 6
    await until('it has checked', () => state.checks >= checks)
    return compacted.length
  }
  const replace = (oldMiB: number, newMiB = 0) => reclaim.wrote(newMiB * MiB, oldMiB * MiB)
  return { state, compacted, troubles, calls, replace, reclaim }
}

test('with plenty of room it compacts once a quarter is deleted, in slices without gaps', async (t) => {
  const { replace, calls, compacted } = database(t, 10_000, { sliceBytes: 256 * MiB })
  replace(159)
  t.is(await calls(), 0)
  replace(1)
  await calls()
  t.deepEqual(compacted, [
    [0, 94],
    [94, 98],
    [98, 255],
  ])
})

test('overwrites are left to RocksDB until writes pause or room gets tight', async (t) => {
  const busy = database(t, 10_000)
  busy.replace(5_000, 5_000)
  t.is(await busy.calls(), 0)
  busy.state.freeMiB = 1_500
  t.is(await busy.calls(), 1)
  const paused = database(t, 10_000, { pauseMs: 0 })
  paused.replace(320, 320)
  t.is(await paused.calls(), 1)
})

test('a full disk is compacted once after a start, and then for each thirty-second', async (t) => {
  const { replace, calls } = database(t, 700)
  t.is(await calls(), 1)
  replace(19)
  t.is(await calls(), 1)
  replace(1)
  t.is(await calls(), 2)
})

test('without room it says so once, and compacts when the live rows fit', async (t) => {
  const { state, replace, calls, troubles } = database(t, 100)
  t.is(await calls(), 0)
  state.liveMiB = 100
  replace(540)
  t.is(await calls(), 0)
  state.liveMiB = 50
  replace(50)
  t.is(await calls(), 1)
  t.is(troubles.length, 2)
  t.regex(troubles[0]!, /needs up to 644 MiB of free space, and 100 MiB are free/)
  t.is(troubles[1], null)
})

test('dead bytes outlast a stop, a crash, and a run that was cut short', async (t) => {
  const file = { bytes: 0 }
  const stopped = database(t, 10_000, { checkMs: NEVER_MS }, file)
  stopped.replace(100)
  await stopped.reclaim.stop()
  const crashed = database(t, 10_000, { pauseMs: 0, sliceBytes: MiB, rest: 1e12 }, file)
  t.is(await crashed.calls(), 0)
  crashed.replace(60)
  t.is(await crashed.calls(), 1)
  t.is(await database(t, 10_000, { pauseMs: 0 }, file).calls(), 1)
  t.is(file.bytes, 0)
})

test('a range costs the tables below its upper tables, and a slice takes one upper table', (t) => {
  const span = (first: number, last: number) => ({ firstKey: Buffer.of(first), lastKey: Buffer.of(last) })
  const table = (level: number, first: number, last: number) => {
    return { number: 0, bytes: 10, level, firstSequence: 0, lastSequence: 0, ...span(first, last) }
  }
  const lower = [1, 2, 3, 4, 5, 6, 7, 8].map((at) => table(2, 10 * at + 1, 10 * at + 8))
  const tables = [table(1, 10, 49), table(1, 50, 89), ...lower]
  t.is(rewrittenBytes(tables, 0, span(22, 23)), 50)
  t.is(rewrittenBytes(tables, 0, span(48, 52)), 100)
  t.is(rewrittenBytes(lower, 1, span(22, 23)), 81)
  t.deepEqual(nextSlice(tables, undefined, 1_000), span(0, 49))
})
