import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { fileBudget } from '../../../src/diagnostics/load/file-budget.js'

test('clients have what tables, peers and the node itself leave', (t) => {
  t.deepEqual(fileBudget(256), { tables: 64, clients: 96 })
  t.deepEqual(fileBudget(1024), { tables: 256, clients: 576 })
  t.deepEqual(fileBudget(4096), { tables: 1024, clients: 2496 })
  t.deepEqual(fileBudget(65_536), { tables: 4096, clients: 10_000 })
  t.deepEqual(fileBudget(Number.POSITIVE_INFINITY), { tables: 4096, clients: 10_000 })
})

test('all of it together is never more than there is, where there is enough to work with', (t) => {
  for (let limit = 256; limit < 40_000; limit += 17) {
    const { tables, clients } = fileBudget(limit)
    t.true(
      tables + clients + limits.ownFiles + limit / 8 - 1 <= limit || clients === limits.clientConnections,
      `${limit}`,
    )
  }
})

test('with next to nothing everybody still gets a little', (t) => {
  t.deepEqual(fileBudget(64), { tables: 32, clients: 16 })
})
