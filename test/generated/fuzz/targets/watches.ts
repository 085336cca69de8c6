/** Fuzzes the cursors of watches, the change log that a clean stop saves, and the history of logs. */

import { ByteReader, ByteWriter, WireError } from '../../../../src/formats/bytes.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { BEGINNING, ChangeLog } from '../../../../src/protocol/watch/change-log.js'
import { decodeProgress, encodeProgress } from '../../../../src/protocol/watch/cursor.js'
import { decodeHistory, encodeHistory } from '../../../../src/protocol/watch/log-history.js'
import { decoded, roundTrip, type Target } from '../target.js'

const MEMBERS = ['1'.repeat(32), '2'.repeat(32)]
const BUCKET = Buffer.from('b')
const LOG_BYTES = 256

const cursors: Target = {
  name: 'watch-cursors',
  seeds: () =>
    [undefined, Buffer.from('key')].map((scannedTo) => {
      const marks = new Map(MEMBERS.map((member) => [member, { log: 5, seq: 77 }]))
      return encodeProgress({ rules: { copies: 3, newest: false, formerMembers: 1 }, marks, scannedTo })
    }),
  run(bytes) {
    const decode = (cursor: Uint8Array) => decodeProgress(cursor, MEMBERS)
    roundTrip(bytes, decode, (progress) => encodeProgress(progress!))
  },
}

const changeLogs: Target = {
  name: 'change-logs',
  seeds() {
    const log = new ChangeLog(5, LOG_BYTES, true)
    for (const key of ['a', 'ab', 'b']) log.append(makeRowKey(BUCKET, Buffer.from(key)))
    const writer = new ByteWriter()
    log.save(writer, LOG_BYTES)
    return [writer.take()]
  },
  run(bytes) {
    const log = decoded(() => ChangeLog.resume(6, LOG_BYTES, new ByteReader(bytes)), WireError)
    log?.replay({ bucket: BUCKET, prefix: Buffer.from('a'), exact: false }, BEGINNING, 8)
  },
  mostBytes: 12 * 1024,
}

const histories: Target = {
  name: 'log-histories',
  seeds: () => [
    encodeHistory({ boot: 4, ring: { high: 1, low: 2 }, logs: [BEGINNING, { log: 5, seq: 77 }] }),
  ],
  run(bytes) {
    roundTrip(bytes, decodeHistory, (history) => encodeHistory(history!))
  },
}

export const WATCHES: readonly Target[] = [cursors, changeLogs, histories]
