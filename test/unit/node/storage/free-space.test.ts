/** When free space is measured, what is refused in between, and when the reserve is held. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { FreeSpace } from '../../../../src/node/1-base/storage/free-space.js'
import type { GuardStats } from '../../../../src/node/1-base/storage/types.js'
import { EngineError } from '../../../../src/ports/engine.js'
import { Timeline } from './scripted-engine.js'

const FLOOR = 800

function started(freeBytes: number, sizes: { compactionBytes?: number; reserveBytes?: number } = {}) {
  const timeline = new Timeline()
  const disk = { freeBytes, measurements: 0, holds: 0, holdMs: 0, isBroken: false, nowMs: 0 }
  const error = () => (disk.isBroken ? new EngineError('io', 'broken') : undefined)
  const [stats, logged] = [{} as GuardStats, [] as string[]]
  const note = (event: string) => void logged.push(event)
  const space = new FreeSpace({
    clock: { monotonicMs: () => disk.nowMs },
    space: {
      ...sizes,
      measure(done) {
        disk.measurements++
        const { freeBytes } = disk
        timeline.soon(() => done(error(), freeBytes))
      },
      holdReserve(done) {
        disk.holds++
        if (disk.holdMs > 0) timeline.scheduler.after(disk.holdMs, () => done(error()))
        else done(error())
      },
      releaseReserve: (done) => done(error()),
    },
    ...{ scheduler: timeline.scheduler, stats, minFreeBytes: FLOOR },
    log: { debug: note, info: note, warn: note, error: note },
  })
  space.start(() => {})
  timeline.run()
  const pass = (intervals: number) => timeline.advance(intervals * limits.storageMeasureMs)
  return { space, disk, stats, logged, pass }
}

test('FreeSpace reports a measurement that hangs, until one ends', (t) => {
  const { space, disk, pass } = started(FLOOR)
  space.measureNow()
  t.is(space.failure, undefined)
  disk.nowMs += 31_000
  t.regex(space.failure!, /does not answer/)
  pass(1)
  t.is(space.failure, undefined)
})

test('FreeSpace refuses rows below the floor, deletes below a quarter, and recovers an eighth above it', (t) => {
  const { space, disk, logged, pass } = started(FLOOR)
  t.deepEqual([space.isLow(0), space.isLow(1)], [false, true])
  const states = [799, 200, 199, 899, 900].map((freeBytes) => {
    disk.freeBytes = freeBytes
    pass(1)
    return space.exhausted ? 'exhausted' : space.isLow(0) ? 'low' : 'free'
  })
  t.deepEqual(states, ['low', 'low', 'exhausted', 'low', 'free'])
  t.deepEqual(logged, ['storage-full', 'storage-has-room'])
  t.is(started(2_000, { compactionBytes: 1_000 }).stats.freeBytes, 1_400)
})

test('FreeSpace keeps room to compact the rows that are written while a measurement takes its time', (t) => {
  for (const [compactionBytes, fit] of [
    [1_000, 300],
    [limits.compactionBytes, 600],
  ] as const) {
    const { space, pass } = started(compactionBytes + FLOOR / 2 + 600, { compactionBytes })
    const fitsExactly = (bytes: number) => !space.isLow(bytes) && space.isLow(bytes + 1)
    t.true(fitsExactly(fit))
    space.wrote(100)
    space.wrote(100)
    t.true(fitsExactly(fit - 200))
    pass(2)
    t.true(fitsExactly(fit))
  }
})

test('FreeSpace counts the reserve once, from the start of its allocation', (t) => {
  const { space, disk, pass } = started(FLOOR + 5_000, { reserveBytes: 2_000 })
  disk.holdMs = 3.5 * limits.storageMeasureMs
  while (disk.holds === 0) pass(1)
  for (const allocated of [0, 500, 2_000, 2_000, 2_000]) {
    t.deepEqual([space.isLow(3_000), space.isLow(3_001)], [false, true])
    disk.freeBytes = FLOOR + 5_000 - allocated
    pass(1)
  }
  disk.freeBytes += 1
  pass(1)
  t.false(space.isLow(3_001))
})

test('FreeSpace measures early after an eighth of the room is written, and near the floor after every commit', (t) => {
  const far = started(FLOOR + 9_000)
  far.space.wrote(1_000)
  t.deepEqual([far.disk.measurements, far.stats.freeBytes], [1, FLOOR + 8_000])
  far.space.wrote(1)
  far.space.wrote(50)
  far.pass(0)
  t.deepEqual([far.disk.measurements, far.stats.freeBytes], [2, FLOOR + 8_950])
  far.pass(1)
  t.is(far.disk.measurements, 3)
  const near = started(2 * FLOOR)
  near.space.wrote(1)
  t.is(near.disk.measurements, 2)
})

test('a failed measurement keeps the last figure, also that of a disk which has run out', (t) => {
  const { space, disk, pass } = started(9_000)
  disk.isBroken = true
  space.ranOut()
  pass(2)
  t.true(space.exhausted)
  disk.isBroken = false
  pass(1)
  t.false(space.isLow(0))
})

test('the reserve is taken once, not in the first seconds or near the floor, and again after a release', (t) => {
  const { space, disk, pass } = started(9_000)
  pass(limits.storageReserveAfter - 2)
  t.is(disk.holds, 0)
  pass(3)
  t.is(disk.holds, 1)
  space.release(() => {})
  disk.isBroken = true
  pass(2)
  t.is(disk.holds, 3, 'a failed attempt is repeated')
  for (const [freeBytes, reserveBytes, holds] of [
    [1_599, 0, 0],
    [1_600, 400, 1],
    [1_600, 401, 0],
  ] as const) {
    const tight = started(freeBytes, { reserveBytes })
    tight.pass(10)
    t.is(tight.disk.holds, holds)
  }
})

test('a stopped FreeSpace leaves the disk alone, also if a measurement was under way', (t) => {
  for (const isMeasuring of [false, true]) {
    const { space, disk, pass } = started(9_000)
    pass(limits.storageReserveAfter - 2)
    if (isMeasuring) space.measureNow()
    space.stop()
    const before = { ...disk }
    pass(0)
    space.wrote(9_000)
    space.measureNow()
    pass(10)
    t.deepEqual(disk, before)
  }
})
