/** An idle process releases memory once after each busy period. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { DeadBuffers } from '../../../src/cli/startup/dead-buffers.js'
import { collector, IdleMemory } from '../../../src/cli/startup/idle-memory.js'
import { MemoryPressure } from '../../../src/cli/startup/memory-pressure.js'

/** Polls ten seconds apart. `workedMs` is the CPU time used before each poll. */
function looks(...workedMs: number[]): string[] {
  let usedMs = 0
  const acts: string[] = []
  const memory = new IdleMemory({
    usedMs: () => usedMs,
    collect: () => {
      usedMs += 30
      acts.push('collect')
    },
    release: () => void acts.push('release'),
  })
  return workedMs.map((ms) => {
    usedMs += ms
    acts.length = 0
    memory.look()
    return acts.join()
  })
}

const idle = (polls: number) => new Array<number>(polls).fill(50)

/** The acts with the number of their poll. */
const acts = (...workedMs: number[]) =>
  looks(...workedMs).flatMap((act, poll) => (act ? `${poll} ${act}` : []))

test('after a load, libc gives back at once, and V8 is collected only after ten minutes of rest', (t) => {
  t.deepEqual(acts(9_000, ...idle(90)), ['0 release', '1 release', '60 collect', '61 release'])
})

test('bursts with pauses of minutes between them are never collected', (t) => {
  const burst = [1_000, ...idle(50)]
  t.deepEqual(acts(2_000, ...burst, ...burst, ...burst), [
    '0 release',
    '1 release',
    '52 release',
    '103 release',
  ])
})

test('what the start has left is given back, however little it has worked', (t) => {
  t.deepEqual(looks(300, 0, 0, 0), ['', 'collect', 'release', ''])
})

test('a process that is busy is never collected, but libc gives back at each poll', (t) => {
  t.deepEqual(looks(9_000, 9_000, 600), ['release', 'release', 'release'])
  t.deepEqual(looks(300, 100, 2_000, 2_000), ['', 'collect', 'release', 'release'])
})

test('a node that serves a few requests is never collected, and gives back once after a heavy load', (t) => {
  const few = new Array<number>(90).fill(300)
  t.deepEqual(acts(...few), [])
  t.deepEqual(acts(9_000, ...few), ['0 release', '1 release'])
  t.deepEqual(looks(...few, 50, 50).slice(-2), ['collect', 'release'])
})

test('what little an idle node does adds up to one more collection in ten minutes', (t) => {
  t.deepEqual(acts(300, ...idle(90)), ['1 collect', '2 release', '61 collect', '62 release'])
})

test('the collector of this V8 can be had, and takes what nobody holds', async (t) => {
  const forgotten = new WeakRef({ bytes: new Uint8Array(1_000) })
  await nextTurn()
  collector()()
  t.is(forgotten.deref(), undefined)
})

test('MemoryPressure releases first, then collects, and leaves memory in use alone', (t) => {
  const share = { live: 0.4, garbage: 0.1, freed: 0 }
  const calls: string[] = []
  const pressure = new MemoryPressure(
    {
      usedBytes: () => 1e9 * (share.live + share.garbage + share.freed),
      collect: () => {
        calls.push('collect')
        Object.assign(share, { garbage: 0, freed: share.garbage })
      },
      release: () => {
        calls.push('release')
        share.freed = 0
      },
    },
    1e9,
  )
  const after = (change: Partial<typeof share>) => {
    Object.assign(share, change)
    for (let looks = 0; looks < 20; looks++) pressure.look()
    return calls.splice(0).join()
  }
  t.is(after({}), '')
  t.is(after({ freed: 0.3 }), 'release')
  t.is(after({ garbage: 0.3 }), 'release,collect,release')
  t.is(after({ live: 0.7 }), 'release,collect,release')
  t.is(after({ garbage: 0.02 }), '')
  t.is(after({ garbage: 0.06 }), 'release,collect,release')
})

/** Plays ten seconds in which buffers are made at this rate. A collection frees the dead ones by the next poll. */
function withBuffers(mibPerSecond: number, areKept = false) {
  const seen = { polls: 0, collections: 0, mostDeadMib: 0 }
  let [mib, freedMib] = [0, 0]
  const buffers = new DeadBuffers({
    bufferBytes: () => mib * 2 ** 20,
    collectYoung: () => {
      seen.collections++
      freedMib = areKept ? 0 : mib
    },
  })
  for (let nowMs = 0; nowMs < 10_000; seen.polls++) {
    const waitMs = buffers.look()
    mib += (mibPerSecond * waitMs) / 1_000 - freedMib
    freedMib = 0
    nowMs += waitMs
    // The first poll of a load comes late.
    if (nowMs > 2_000) seen.mostDeadMib = Math.max(seen.mostDeadMib, mib)
  }
  return seen
}

test('dead buffers are collected before V8 would collect fully, and an idle node polls seldom', (t) => {
  t.like(withBuffers(0), { polls: 10, collections: 0 })
  for (const rate of [20, 100, 500]) {
    const { collections, mostDeadMib } = withBuffers(rate)
    t.true(mostDeadMib < 48, `${mostDeadMib} MiB at ${rate} MiB/s`)
    t.true(collections <= (10 * rate) / 24, `${collections} collections at ${rate} MiB/s`)
  }
})

test('buffers that stay in use, as those of the cache, cause no series of collections', (t) => {
  t.is(withBuffers(6, true).collections, 2)
})
