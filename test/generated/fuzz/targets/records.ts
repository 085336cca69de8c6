/** Fuzzes the records that a node stores beside its rows, and the rows of atomic keys. */
import { isDeepStrictEqual } from 'node:util'
import { decodeResult, encodeResult } from '../../../../src/formats/atomic-result.js'
import { WireError } from '../../../../src/formats/bytes.js'
import { checkObject, KernelError } from '../../../../src/kernel/index.js'
import { decodeView } from '../../../../src/node/1-base/api/view-codec.js'
import {
  decodeIdentity,
  decodeStandalone,
  decodeStarts,
  encodeIdentity,
  encodeStandalone,
  encodeStarts,
} from '../../../../src/node/1-base/records.js'
import * as boot from '../../../../src/node/1-base/storage/format.js'
import { openPayload, openRecord, sealRecord } from '../../../../src/node/1-base/storage/format.js'
import { NO_NAMES, withName } from '../../../../src/protocol/atomic/names.js'
import { decodeReceipts, encodeReceipts } from '../../../../src/protocol/atomic/receipts.js'
import {
  decodeRegister,
  encodeAccepted,
  encodePromise,
  encodeRemoved,
} from '../../../../src/protocol/atomic/register.js'
import * as hints from '../../../../src/protocol/hints/record.js'
import { OwnCopies } from '../../../../src/protocol/replica/own-copies.js'
import { decodeCovered } from '../../../../src/protocol/replica/rebuild.js'
import { decodeRecord, encodeRecord } from '../../../../src/protocol/transactions/record.js'
import { decoded, roundTrip, type Target } from '../target.js'

const TARGETS = ['1'.repeat(32), '2'.repeat(32)]

const hintRecords: Target = {
  name: 'hints',
  seeds: () => [
    hints.encodeFallback({ number: 7, targets: TARGETS, row: Buffer.from('row') }),
    hints.encodeHint({ holdsRow: true, bytes: 99 }),
    hints.encodeTotals({ hints: 2, bytes: 300 }),
    hints.hintKey(TARGETS[0]!, Buffer.from('key')),
  ],
  run(bytes) {
    roundTrip(bytes, hints.decodeFallback, hints.encodeFallback, WireError)
    roundTrip(bytes, hints.decodeHint, hints.encodeHint, WireError)
    if (hints.decodeTotals(bytes))
      roundTrip(bytes, (one) => hints.decodeTotals(one)!, hints.encodeTotals, WireError)
    roundTrip(bytes, hints.splitHintKey, ({ target, rowKey }) => hints.hintKey(target, rowKey), WireError)
  },
}

/** What the node notes of itself: all of it is sealed with a checksum, and yet read as if it were not. */
const notes: Target = {
  name: 'notes',
  seeds: () => [
    encodeIdentity({ nodeId: TARGETS[0]!, name: 'n1', bootBase: 3, storage: 1 }),
    encodeIdentity({ nodeId: TARGETS[0]!, name: 'n1', bootBase: 3, storage: 2 }),
    encodeStandalone('why'),
    Uint8Array.of(1, 0, 2, 1, 2),
    encodeStarts([{ boot: 3, session: '4'.repeat(16) }]),
    Buffer.from('01010001006100000100620300000063656c', 'hex'),
    Buffer.from('{"members":[{"id":"a","address":"127.0.0.1:7400/"}]}'),
  ],
  words: ['"members":', '[{}]', '"tls":', 'null', '{', '}', '"address":"a/"', '__proto__'],
  run(bytes) {
    roundTrip(bytes, decodeIdentity, encodeIdentity, WireError)
    decodeStandalone(bytes)
    decodeStarts(bytes)
    OwnCopies.decode(bytes)?.resize(64)
    decodeCovered(bytes)
    decoded(() => decodeView(bytes), WireError)
  },
}

const NAME = Buffer.from('name')
const POSITION = { commit: 5, boot: 2, incarnation: '3'.repeat(16) }

/** As they come from the disk, and with the checksum put right. */
const sealed: Target = {
  name: 'sealed-records',
  seeds: () => {
    const mark = boot.encodeMark(0, { ...POSITION, hasRows: true })
    const flags = { clean: true, creating: false, shared: true, buffered: false, lost: 'tail' } as const
    const watermark = boot.encodeWatermark({ ...POSITION, sequence: 4, ...flags })
    return [mark, watermark, mark.subarray(5), watermark.subarray(5)]
  },
  run(bytes) {
    for (const record of [
      bytes,
      sealRecord(NAME, bytes),
      sealRecord(Buffer.from('rotunda side file'), bytes),
    ]) {
      openRecord(NAME, record)
      openPayload(NAME, record)
      boot.decodeMark(NAME, record)
      const watermark = boot.decodeWatermark(record)
      if (watermark !== 'damaged' && watermark.sequence <= Number.MAX_SAFE_INTEGER)
        boot.encodeWatermark(watermark)
    }
    if (Buffer.compare(openRecord(NAME, sealRecord(NAME, bytes)) as Buffer, bytes) !== 0)
      throw new Error('a record does not hold what was put into it')
  },
}

function someReceipts(): Uint8Array {
  const result = encodeResult({ result: 'counted', count: 3, version: 299, expiryMs: 0 })
  const list = [{ node: 2 ** 40, number: 7, sentMs: 1_000, result }]
  return encodeReceipts({ fenceMs: 900, forgottenMs: 800, lostBallot: 0, list })
}

const receipts: Target = {
  name: 'atomic-receipts',
  seeds: () => [someReceipts()],
  run(bytes) {
    const found = decodeReceipts(bytes)
    if (found === undefined) return
    for (const { result } of found.list) decodeResult(result)
    if (Buffer.compare(encodeReceipts(found), bytes) !== 0) throw new Error('receipts have two encodings')
  },
}

const registers: Target = {
  name: 'atomic-registers',
  seeds: () => {
    const { names } = withName(NO_NAMES, Buffer.alloc(8, 1), 299)
    const state = { version: 299, attributes: Buffer.of(1, 0, 0), wallMs: 5, names, horizon: 7 }
    const hold = { transaction: Buffer.alloc(16, 2), attempt: 200, stamp: 300, writes: true }
    return [
      encodePromise(300),
      encodeRemoved(300),
      encodeAccepted(300, { ...state, value: Buffer.from('12'), expiryMs: 1_000 }),
      encodeAccepted(300, { ...state, value: undefined, expiryMs: 0 }, someReceipts()),
      encodeAccepted(300, { ...state, value: undefined, expiryMs: 0, hold }),
    ]
  },
  run(bytes) {
    const { accepted = 0, state } = decoded(() => decodeRegister(bytes), KernelError) ?? {}
    if (state === undefined) return
    const object = encodeAccepted(accepted, state)
    if (checkObject(object) !== 0 || !isDeepStrictEqual(decodeRegister(object).state, state))
      throw new Error('a state that was decoded cannot be accepted again')
  },
}

const transactions: Target = {
  name: 'transaction-records',
  seeds: () => {
    const head = { digest: Buffer.alloc(16, 1), begunMs: 900 }
    const key = { bucket: Buffer.from('b'), key: Buffer.from('k') }
    const write = { value: Buffer.from('12'), attributes: Buffer.of(1, 0, 0), expiryMs: 1_000 }
    const parts = [write, { ...write, value: undefined }, undefined].map((one) => ({
      ...key,
      stamp: 7,
      write: one,
    }))
    return [
      encodeRecord({ state: 'pending', ...head, keys: [key, key] }),
      encodeRecord({ state: 'committed', ...head, attempt: 5, parts }),
      encodeRecord({ state: 'aborted', ...head, failed: [0, 2] }),
    ]
  },
  run(bytes) {
    const record = decoded(() => decodeRecord(bytes), WireError)
    if (record !== undefined && Buffer.compare(encodeRecord(record), bytes) !== 0)
      throw new Error('a record has two encodings')
  },
}

export const RECORDS: readonly Target[] = [hintRecords, notes, sealed, registers, receipts, transactions]
