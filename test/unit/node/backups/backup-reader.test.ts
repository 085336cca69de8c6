/** The pages that a node reads for a backup, and when it marks them as incomplete. */
import test from 'ava'
import { type CopiedPage, decodePage } from '../../../../src/formats/backup-rows.js'
import { digestOf, makeRowKey, rowObject, sealRow, setIncomplete } from '../../../../src/kernel/index.js'
import type { CopiedRange, CopyRequest } from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import { Slices } from '../../../../src/node/1-base/slices.js'
import type { RecordPage, ScanPage } from '../../../../src/node/1-base/storage/index.js'
import { BackupReader, type BackupReaderDeps } from '../../../../src/node/6-features/backups/backup-reader.js'
import { encodeFallback } from '../../../../src/protocol/hints/record.js'
import { putRow } from '../../../support/model/objects.js'
import { openGate } from '../../../support/scripted/fake-node.js'

const KEY = makeRowKey(Buffer.from('b'), Buffer.from('k'))
const RING = { high: 1, low: 2 }
const OTHER_RING = { high: 3, low: 4 }
const ROW = Buffer.from(putRow(new Uint8Array(0), 'a', { value: 'v' }))
sealRow(KEY, ROW, 1)
const WHOLE = { next: undefined, damaged: false, failed: false }

function node() {
  const state = {
    page: { ...WHOLE, rows: [{ rowKey: KEY, row: ROW }] } as ScanPage,
    records: { ...WHOLE, records: [] } as RecordPage,
    isEmpty: false,
    gate: openGate(),
    isAllowed: true,
    spent: 0,
    nowMs: 0,
    scans: 0,
    stats: { tablesDamaged: 0 },
    /** Called within a scan. */
    meanwhile: () => {},
  }
  const timers: (() => void)[] = []
  const ring = { digest: RING, n: 3 }
  const clock = { monotonicMs: () => state.nowMs, wallMs: () => 0 }
  const deps = {
    clock,
    scheduler: { after: (_: number, work: () => void) => void timers.push(work) },
    guard: {
      stats: state.stats,
      slices: new Slices(clock, { afterTurn: setImmediate }),
      scan: (_: unknown, done: (page: ScanPage) => void) => {
        state.scans++
        state.meanwhile()
        done(state.page)
      },
      scanRecords: (_: string, __: unknown, done: (page: RecordPage) => void) => done(state.records),
    },
    membership: {
      ring,
      gate: state.gate,
    },
    replica: {
      hints: {
        get isEmpty() {
          return state.isEmpty
        },
      },
    },
    governor: {
      may: () => state.isAllowed,
      spend: (_: string, units: number) => {
        state.spent += units
      },
    },
  }
  const copies = new BackupReader(deps as unknown as BackupReaderDeps)
  const ask = (of: CopyRequest['of']) => {
    let outcome: CopiedRange | Failure | undefined
    copies.begin({ of, from: new Uint8Array(0), to: undefined, deadlineMs: 1_000 }, (found) => {
      outcome = found
    })
    return () => outcome
  }
  const pageOf = (of: CopyRequest['of']): CopiedPage => {
    const outcome = ask(of)()
    if (outcome?.status !== 'ok') throw new Error(`no page: ${JSON.stringify(outcome)}`)
    return decodePage(outcome.page)
  }
  return { state, ring, timers, ask, pageOf }
}

test('a page holds the objects of rows or their digests, without node-local metadata', (t) => {
  const { pageOf } = node()
  const { rows, incomplete, ring, next } = pageOf('rows')
  t.deepEqual([incomplete, ring, next.length], [false, '0000000100000002', 0])
  t.deepEqual(Buffer.from(rows[0]!.object), Buffer.from(rowObject(ROW)))
  t.deepEqual(Buffer.from(pageOf('digests').rows[0]!.object), Buffer.from(digestOf(rowObject(ROW))))
})

test('a page is marked incomplete if rows may be missing from it', (t) => {
  const marked = Buffer.from(ROW)
  setIncomplete(marked, true)
  const spoils: Record<string, (state: ReturnType<typeof node>['state']) => void> = {
    'rows that were lost': (state) => state.gate.setWhole(false),
    'a refill that ends during the scan': (state) => {
      state.gate.setWhole(false)
      Object.assign(state, { meanwhile: () => state.gate.setWhole(true) })
    },
    'a page with damage': (state) => Object.assign(state, { page: { ...state.page, damaged: true } }),
    'a row over one that could not be read': (state) =>
      Object.assign(state, { page: { ...WHOLE, rows: [{ rowKey: KEY, row: marked }] } }),
    'an unreadable row': (state) =>
      Object.assign(state, { page: { ...WHOLE, rows: [{ rowKey: KEY, row: 'unreadable' }] } }),
  }
  for (const [what, spoil] of Object.entries(spoils)) {
    for (const of of ['rows', 'digests'] as const) {
      const { state, pageOf } = node()
      spoil(state)
      t.true(pageOf(of).incomplete, what)
    }
  }
})

test('a page that cannot be read is answered with a failure', (t) => {
  const { state, ask } = node()
  state.page = { rows: [], next: undefined, damaged: true, failed: true }
  t.like(ask('rows')()!, { status: 'error', code: 'NOT_READY' })
  state.records = { records: [], next: undefined, damaged: true, failed: true }
  t.like(ask('kept')()!, { status: 'error', code: 'NOT_READY' })
})

test('a damaged table is a permanent failure only if no other node has a copy', (t) => {
  const { state, ring, ask } = node()
  state.page = { rows: [], next: undefined, damaged: true, failed: true }
  state.stats.tablesDamaged = 1
  t.like(ask('rows')()!, { code: 'NOT_READY' })
  ring.n = 1
  t.like(ask('rows')()!, { code: 'STORAGE_DAMAGED' })
})

test('rows that were read while the ring changed are read again', (t) => {
  const { state, ring, pageOf } = node()
  state.meanwhile = () => {
    if (state.scans === 1) ring.digest = OTHER_RING
  }
  t.is(pageOf('rows').ring, '0000000300000004')
  t.is(state.scans, 2)
})

test('a page of hints has the objects of fallback records, and skips hints that refer to a local row', (t) => {
  const { state, pageOf } = node()
  const record = (row: Uint8Array) => encodeFallback({ number: 1, targets: ['ab'.repeat(16)], row })
  const other = makeRowKey(Buffer.from('b'), Buffer.from('other'))
  state.records = {
    ...WHOLE,
    records: [
      { key: KEY, value: record(ROW) },
      { key: other, value: record(new Uint8Array(0)) },
    ],
  }
  const { rows, incomplete } = pageOf('kept')
  t.deepEqual([rows.length, incomplete], [1, false])
  t.deepEqual(Buffer.from(rows[0]!.object), Buffer.from(rowObject(ROW)))
  for (const value of ['unreadable' as const, Uint8Array.of(9)]) {
    state.records = { ...WHOLE, records: [{ key: KEY, value }] }
    t.true(pageOf('kept').incomplete)
  }
  state.isEmpty = true
  t.deepEqual(pageOf('kept').rows, [])
})

test('a page waits for the rate limit, and is refused when time is up; an empty page of hints does not wait', (t) => {
  const { state, timers, ask } = node()
  state.isAllowed = false
  const waiting = ask('rows')
  timers.shift()!()
  t.is(waiting(), undefined)
  state.isAllowed = true
  timers.shift()!()
  t.is(waiting()?.status, 'ok')
  t.true(state.spent > 1)
  state.isAllowed = false
  const late = ask('rows')
  state.nowMs = 2_000
  timers.shift()!()
  t.like(late()!, { status: 'error', code: 'OVERLOADED' })
  state.isEmpty = true
  t.is(ask('kept')()?.status, 'ok')
})

test('page requests beyond the limit are refused at once', (t) => {
  const { state, ask } = node()
  state.isAllowed = false
  for (let page = 0; page < 32; page++) t.is(ask('rows')(), undefined)
  t.like(ask('rows')()!, { status: 'error', code: 'OVERLOADED' })
})
