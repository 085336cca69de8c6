/** The change log, the index of ranges and cursors, each against a plain model. */
import test from 'ava'
import * as fc from 'fast-check'
import { ByteReader, ByteWriter } from '../../../src/formats/bytes.js'
import type { LogPosition } from '../../../src/formats/record-fields.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import { BEGINNING, ChangeLog } from '../../../src/protocol/watch/change-log.js'
import { decodeProgress, encodeProgress } from '../../../src/protocol/watch/cursor.js'
import { nameOfRange, nameOfRow, RangeIndex } from '../../../src/protocol/watch/ranges.js'
import type { KeyRange } from '../../../src/wire/messages.js'

const RUNS = { numRuns: 300 }
const text = (maxLength: number, minLength = 1) =>
  fc
    .string({ unit: fc.constantFrom('a', 'b', '\u00ff'), minLength, maxLength })
    .map((one) => Buffer.from(one))
const rowKeys = fc.tuple(text(2), text(4)).map(([bucket, key]) => makeRowKey(bucket, key))
const prefixes = fc.record({ bucket: text(2), prefix: text(2, 0), exact: fc.constant(false) })
const row = (bucket: string, key: string) => makeRowKey(Buffer.from(bucket), Buffer.from(key))
const whole = (bucket: string) => ({ bucket: Buffer.from(bucket), prefix: Buffer.alloc(0), exact: false })

function contains(range: KeyRange, rowKey: Uint8Array): boolean {
  return range.exact
    ? nameOfRow(rowKey) === nameOfRange(range)
    : nameOfRow(rowKey).startsWith(nameOfRange(range))
}

/** The names of all keys that a replay gives, page by page; undefined if it is refused. */
function replayed(log: ChangeLog, range: KeyRange, from: LogPosition, maxKeys = 3): Set<string> | undefined {
  const names = new Set<string>()
  for (let at = from; ;) {
    const page = log.replay(range, at, maxKeys)
    if (page === undefined) return undefined
    for (const { rowKey } of page.keys) names.add(nameOfRow(rowKey))
    if (page.upTo.seq === log.head.seq) return names
    at = page.upTo
  }
}

function restarted(log: ChangeLog, maxBytes: number, savedBytes = maxBytes): ChangeLog {
  const writer = new ByteWriter()
  log.save(writer, savedBytes)
  return ChangeLog.resume(log.id + 1, maxBytes, new ByteReader(writer.take()))
}

test('a replay gives exactly the keys changed since, or is refused; also across clean restarts', async (t) => {
  const steps = fc.array(fc.oneof({ weight: 30, arbitrary: rowKeys }, fc.constant('restart' as const)), {
    maxLength: 150,
    size: 'max',
  })
  const outcomes = { given: 0, refused: 0 }
  await fc.assert(
    fc.property(
      steps,
      prefixes,
      fc.integer({ min: 40, max: 2_000 }),
      fc.nat(),
      (all, range, maxBytes, pick) => {
        let log = new ChangeLog(1, maxBytes, true)
        const positions = [BEGINNING]
        const changes: Uint8Array[] = []
        for (const step of all) {
          if (step === 'restart') log = restarted(log, maxBytes, maxBytes / 2)
          else log.append(changes[changes.push(step) - 1]!)
          positions.push(log.head)
        }
        const from = positions[pick % positions.length]!
        const wanted = new Set(
          changes
            .slice(from.seq)
            .filter((one) => contains(range, one))
            .map(nameOfRow),
        )
        const names = replayed(log, range, from)
        outcomes[names === undefined ? 'refused' : 'given']++
        if (names !== undefined) t.deepEqual([...names].sort(), [...wanted].sort())
      },
    ),
    RUNS,
  )
  t.true(outcomes.given > 50 && outcomes.refused > 50, JSON.stringify(outcomes))
})

test('a busy bucket does not age the cursor of a quiet one', (t) => {
  const log = new ChangeLog(1, 1_000, false)
  log.append(row('quiet', 'old'))
  const from = log.head
  for (let count = 0; count < 10_000; count++) log.append(row('busy', `k${count}`))
  log.append(row('quiet', 'new'))
  t.deepEqual(replayed(log, whole('quiet'), from), new Set([nameOfRow(row('quiet', 'new'))]))
  t.is(replayed(log, whole('busy'), from), undefined)
})

test('positions of another log, of the future, and of a run that an old copy never had are refused', (t) => {
  const first = new ChangeLog(1, 1_000, false)
  first.append(row('b', 'k'))
  const lost = restarted(first, 1_000)
  lost.append(row('b', 'only in the lost run'))
  const writer = new ByteWriter()
  first.save(writer, 1_000)
  const copy = ChangeLog.resume(7, 1_000, new ByteReader(writer.take()))
  for (const key of ['x', 'y']) copy.append(row('b', key))
  t.is(replayed(copy, whole('b'), first.head)?.size, 2)
  for (const from of [lost.head, BEGINNING, { log: 1, seq: 2 }, { log: 7, seq: 4 }])
    t.is(replayed(copy, whole('b'), from), undefined)
})

test('the index finds exactly the ranges that contain a key', async (t) => {
  const ranges = fc.oneof(prefixes, fc.record({ bucket: text(2), prefix: text(2), exact: fc.constant(true) }))
  const items = fc.array(fc.record({ range: ranges, isDeleted: fc.boolean() }), {
    maxLength: 200,
    size: 'max',
  })
  await fc.assert(
    fc.property(items, rowKeys, (all, rowKey) => {
      const index = new RangeIndex<(typeof all)[number]>()
      for (const item of all) index.add(item)
      for (const item of all) if (item.isDeleted) index.delete(item)
      const found: typeof all = []
      index.find(rowKey, found)
      const wanted = all.flatMap(({ range, isDeleted }, at) =>
        !isDeleted && contains(range, rowKey) ? [at] : [],
      )
      t.deepEqual(found.map((item) => all.indexOf(item)).sort(), wanted.sort())
    }),
    RUNS,
  )
})

test('a cursor keeps its positions, and is refused if it is cut short or names a stranger', async (t) => {
  const number = fc.integer({ min: 0, max: 2 ** 48 - 1 })
  const marks = fc.array(
    fc.tuple(fc.uuid(), fc.record({ log: number, seq: number }, { noNullPrototype: true })),
    {
      minLength: 1,
    },
  )
  await fc.assert(
    fc.property(marks, fc.option(text(5, 0), { nil: undefined }), (entries, scannedTo) => {
      const progress = {
        rules: { copies: 3, newest: true, formerMembers: 300 },
        marks: new Map(entries),
        scannedTo,
      }
      const members = [...progress.marks.keys()]
      const bytes = encodeProgress(progress)
      t.deepEqual(decodeProgress(bytes, [...members, 'a new member']), progress)
      t.is(decodeProgress(bytes, members.slice(1)), undefined)
      t.is(decodeProgress(bytes.subarray(0, bytes.length - 1 - (scannedTo?.length ?? 0)), members), undefined)
    }),
    RUNS,
  )
})
