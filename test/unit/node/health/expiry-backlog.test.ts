/** The count of overdue values follows the background rate limit. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ExpiryBacklog, type ExpiryBacklogDeps } from '../../../../src/node/4-upkeep/health/expiry-backlog.js'

/** The pages of an endless backlog that are counted in ten seconds, and the units that they cost. */
function countedAt(rateLimit: number): { pages: number; units: number } {
  const counted = { pages: 0, units: 0 }
  let nowMs = 0
  const deps = {
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    governor: {
      rateLimit,
      spend(_: string, units: number) {
        counted.units += units
      },
    },
    guard: {
      state: 'open',
      rowsAtOnce: 64,
      slices: { run: (_: string, slice: () => unknown) => slice() },
      scanRecords(_space: string, _range: unknown, done: (page: unknown) => void) {
        counted.pages++
        done({ records: [], next: Uint8Array.of(1), failed: false })
      },
    },
    replica: {
      expiryIndex: { isUsed: true },
      readMany: (_: unknown, done: (rows: unknown[]) => void) => done([]),
    },
    everyMs: limits.gcEveryMs,
    expiryGraceMs: limits.expiryGraceMs,
  }
  const backlog = new ExpiryBacklog(deps as unknown as ExpiryBacklogDeps)
  for (; nowMs < 10_000; nowMs += 5) backlog.tick(nowMs)
  return counted
}

test('a backlog is counted faster at a higher rate limit, and leaves most of the limit to its removal', (t) => {
  const { least } = limits.background
  const [slow, fast] = [countedAt(least), countedAt(8 * least)]
  t.true(fast.pages > 6 * slow.pages, `${slow.pages} and ${fast.pages} pages`)
  t.true(slow.units < (10 * least) / 4 && fast.units < (10 * 8 * least) / 4)
})

test('counting goes on while a probe pauses background work', (t) => {
  t.deepEqual(countedAt(0), countedAt(limits.background.least))
})
