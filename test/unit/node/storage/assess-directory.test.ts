import test from 'ava'
import { crc32c } from '../../../../src/kernel/index.js'
import {
  type CommitMark,
  decodeMark,
  decodeWatermark,
  encodeMark,
  encodeWatermark,
  sealRecord,
  type Watermark,
} from '../../../../src/node/1-base/storage/format.js'
import { assessDirectory } from '../../../../src/node/1-base/storage/opening.js'

const INCARNATION = '00112233445566ff'

function stopped(boot: number): { mark: CommitMark; watermark: Watermark } {
  const mark = { commit: 77, boot, incarnation: INCARNATION, hasRows: true }
  const { hasRows, ...position } = mark
  const watermark = {
    ...position,
    sequence: 9,
    clean: true,
    creating: false,
    shared: false,
    buffered: false,
    lost: 'nothing',
  } as const
  return { mark, watermark }
}

test('an incarnation is kept over clean stops, but for one round of boot numbers only', (t) => {
  // Actors carry the boot number modulo 4096.
  for (const boot of [1, 2, 4093, 4094, 4095, 4096, 8190, 8191]) {
    const { mark, watermark } = stopped(boot)
    const assessment = assessDirectory({
      slots: [undefined, watermark],
      mark,
      empty: false,
      hasLogGap: false,
    })
    t.like(assessment, { boot: boot + 1, clean: true, fresh: false, lost: 'nothing', lastCommit: 77 })
    t.is(assessment.incarnation, (boot + 1) % 4096 === 0 ? undefined : INCARNATION)
  }
})

test('a first start that tore its first slot leaves a new directory, and a used one does not become new', (t) => {
  const emptied = { mark: undefined, empty: true, hasLogGap: false }
  t.like(assessDirectory({ ...emptied, slots: ['damaged', undefined] }), { fresh: true, lost: 'nothing' })
  t.like(assessDirectory({ ...emptied, slots: ['damaged', 'damaged'] }), { fresh: false, lost: 'everything' })
})

test('any difference between mark and watermark costs the incarnation', (t) => {
  const { mark, watermark } = stopped(5)
  const differences: Partial<Watermark>[] = [
    { commit: 76 },
    { commit: 78 },
    { boot: 4 },
    { boot: 6 },
    { incarnation: 'ffffffffffffffff' },
    { clean: false },
  ]
  for (const difference of differences) {
    const slot = { ...watermark, ...difference }
    t.is(
      assessDirectory({ slots: [slot, undefined], mark, empty: false, hasLogGap: false }).incarnation,
      undefined,
    )
  }
})

test('the slot that was written last is used, and a damaged one is ignored', (t) => {
  const { mark, watermark } = stopped(5)
  const older = { ...watermark, sequence: 8, commit: 70, clean: false }
  for (const slots of [
    [watermark, older],
    [older, watermark],
    [watermark, 'damaged'],
    ['damaged', watermark],
  ] as const) {
    t.is(assessDirectory({ slots, mark, empty: false, hasLogGap: false }).incarnation, INCARNATION)
  }
  t.like(assessDirectory({ slots: [older, 'damaged'], mark, empty: false, hasLogGap: false }), {
    clean: false,
    lost: 'nothing',
  })
})

test('marks and watermarks survive encoding, and any flipped bit is detected', (t) => {
  const { mark, watermark } = stopped(4_000_000_000)
  const name = Buffer.from('scommit')
  t.deepEqual(decodeMark(name, encodeMark(crc32c(name), mark)), mark)
  t.is(decodeMark(Buffer.from('scommis'), encodeMark(crc32c(name), mark)), 'damaged')
  for (const bytes of [0, 100]) t.is(decodeMark(name, sealRecord(name, Buffer.alloc(bytes))), 'damaged')
  for (const lost of ['nothing', 'tail', 'everything'] as const) {
    for (const shared of [false, true]) {
      const written = { ...watermark, lost, shared, creating: shared }
      t.deepEqual(decodeWatermark(encodeWatermark(written)), written)
    }
  }
  const record = encodeWatermark(watermark)
  for (let bit = 0; bit < record.length * 8; bit++) {
    const spoiled = Buffer.from(record)
    spoiled[bit >> 3]! ^= 1 << (bit & 7)
    t.is(decodeWatermark(spoiled), 'damaged')
  }
  for (let length = 0; length < record.length; length++)
    t.is(decodeWatermark(record.subarray(0, length)), 'damaged')
})

test('a lost page cache counts as a lost tail, unless the node had stopped cleanly', (t) => {
  const { mark, watermark } = stopped(1)
  const lost = (clean: boolean, lostPageCache: boolean) =>
    assessDirectory({
      slots: [undefined, { ...watermark, clean }],
      mark,
      empty: false,
      hasLogGap: false,
      lostPageCache,
    }).lost
  t.deepEqual([lost(false, true), lost(true, true), lost(false, false)], ['tail', 'nothing', 'nothing'])
})
