import test from 'ava'
import type { Client } from '../faults/tails/contenders.js'
import { Load } from '../faults/tails/load.js'
import { cellOf } from '../faults/tails/report.js'

const FAILED = Number.POSITIVE_INFINITY
const callsWith = (count: number, slowest: readonly number[]) =>
  Array.from({ length: count }, (_, atMs) => ({ atMs, tookMs: slowest[atMs] ?? 1 }))

test('p99.9 counts failed calls as the slowest, and needs a thousand calls', (t) => {
  t.is(cellOf(callsWith(2_000, [900, 80, 1_200])), '0 · 80 ms')
  t.is(cellOf(callsWith(1_000, [FAILED, 1_200])), '**1** · 1,200 ms')
  t.is(cellOf(callsWith(1_000, [FAILED, FAILED])), '**2** · –')
  t.is(cellOf(callsWith(500, [])), '0 · too few calls')
})

test('the load reports refused writes as failed, and reads of lost writes as stale', async (t) => {
  const client: Client = { set: async () => {}, get: async () => undefined }
  const load = new Load([client], 200, 16)
  await load.fill()
  client.set = () => Promise.reject(new Error('refused'))
  const calls = []
  while (calls.length < 40) calls.push(...(await load.run(100)))
  const kinds = calls.map(({ tookMs, isStale }) =>
    tookMs === FAILED ? 'failed' : isStale ? 'stale' : 'good',
  )
  t.deepEqual([...new Set(kinds)].sort(), ['failed', 'stale'])
})
