/** Files: RocksDB's own, backups, and what people write. */

import * as range from '../../../../src/backup/files/range-file.js'
import { entryIn, InvalidEntry, lineOf } from '../../../../src/cli/commands/import-export/entry.js'
import { JsonSyntaxError, parseJsonObject } from '../../../../src/cli/json-object.js'
import { configurationFile } from '../../../../src/cli/resolve.js'
import { CODECS } from '../../../../src/client/codecs.js'
import { UsageError } from '../../../../src/config/errors.js'
import { WireError } from '../../../../src/formats/bytes.js'
import { endOfRecord, recordsOf } from '../../../../src/io/engines/rocksdb/repair/log.js'
import {
  applyEdit,
  editWithout,
  ManifestFormatError,
} from '../../../../src/io/engines/rocksdb/repair/manifest.js'
import { snappyDecompress } from '../../../../src/io/engines/rocksdb/repair/snappy.js'
import { entries, indexEntries, rowsOf } from '../../../../src/io/engines/rocksdb/repair/table.js'
import { Damage } from '../../../../src/io/engines/rocksdb/repair/table-file.js'
import { decodeText, TextFileError } from '../../../../src/io/text-file.js'
import { crc32c } from '../../../../src/kernel/index.js'
import { decoded, roundTrip, type Target } from '../target.js'

const snappy: Target = {
  name: 'snappy',
  // A literal of eight bytes, and a copy of them.
  seeds: () => [
    Buffer.concat([Buffer.of(28, 0x1c), Buffer.from('abcdefgh'), Buffer.of((20 - 1) * 4 + 2, 8, 0)]),
  ],
  run(bytes) {
    snappyDecompress(bytes, 256 * 1024 * 1024)
  },
}

/** Entries with restart points behind them: a data block, and an index. */
const BLOCKS = [
  Buffer.from([
    0, 9, 1, 97, 1, 0, 0, 0, 0, 0, 0, 0, 118, 1, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0,
  ]),
  Buffer.from([0, 3, 97, 98, 99, 5, 6, 0, 1, 100, 11, 7, 0, 0, 0, 0, 1, 0, 0, 0]),
]

const blocks: Target = {
  name: 'rocksdb-blocks',
  seeds: () => BLOCKS,
  run(bytes) {
    decoded(() => rowsOf(bytes), Damage)
    decoded(() => indexEntries(bytes), Damage)
    decoded(() => [...entries(bytes, true)], Damage)
  },
}

const manifest: Target = {
  name: 'rocksdb-manifest',
  seeds: () => [
    editWithout([{ level: 1, number: 300 }]),
    Buffer.from([1, 1, 97, 2, 5, 3, 6, 4, 7, 103, 0, 9, 50, 1, 97, 1, 98, 1, 2, 1, 200, 1, 0]),
  ],
  run(bytes) {
    decoded(() => applyEdit(bytes, new Map()), ManifestFormatError)
    endOfRecord(bytes, 0)
    const log = recordsOf(bytes, bytes.length * 7)
    if (endOfRecord(log, 0) !== log.length) throw new Error('a record is not found where it was written')
  },
}

const HEAD = range.encodeHead({ backup: '1'.repeat(32), cluster: '2'.repeat(32), range: 7 })

/** Heads of files and blocks, with the checksums that they need. */
const backups: Target = {
  name: 'backup-files',
  seeds: () => [
    HEAD.bytes,
    HEAD.bytes.subarray(range.PREFIX_BYTES),
    range.encodeBlockHead({ number: 1, rows: 2, length: 3, checksum: 4 }, HEAD.seed),
    Buffer.concat([range.encodeEnd({ rows: 1, bytes: 2, content: '3'.repeat(64) }), Buffer.alloc(32, 4)]),
  ],
  run(bytes) {
    decoded(() => range.decodePrefix(bytes), WireError)
    decoded(() => range.decodeHead(bytes, crc32c(bytes)), WireError)
    decoded(() => range.decodeEnd(bytes), WireError)
    const head = Buffer.from(bytes)
    const sumAt = range.BLOCK_HEAD_BYTES - 4
    if (head.length >= range.BLOCK_HEAD_BYTES)
      head.writeUInt32LE(crc32c(head.subarray(0, sumAt), 9) >>> 0, sumAt)
    const block = decoded(() => range.decodeBlockHead(head, 9), WireError)
    if (block !== undefined && block !== 'end') range.encodeBlockHead(block, 9)
  },
}

const CONFIGURATION = '{"listen": "127.0.0.1:7400", "n": 3, "join": ["a:1"], "durability": "fsync"}'
const JSON_WORDS = [
  '"',
  '\\u0000',
  '\\"',
  '{',
  '}',
  '[',
  ']',
  ':',
  ',',
  '1e5',
  '-0',
  'null',
  'true',
  '//',
  '\ufeff',
  '__proto__',
  'peerListen',
]

const configurations: Target = {
  name: 'configurations',
  seeds: () => [Buffer.from(CONFIGURATION), Buffer.from(`\ufeff${CONFIGURATION}`, 'utf16le')],
  words: JSON_WORDS,
  // A name that is not known is held against all that are.
  memoryBytes: 4 * 1024 * 1024,
  run(bytes) {
    decoded(() => configurationFile('f.json', '--config', () => bytes), UsageError)
    const text = decoded(() => decodeText(bytes), TextFileError)
    if (text === undefined) return
    const members = decoded(() => parseJsonObject(text), JsonSyntaxError)
    if (members !== undefined) sameAsJson(text, members)
  },
}

/** What is taken for JSON is JSON, and means the same. */
function sameAsJson(text: string, members: ReturnType<typeof parseJsonObject>): void {
  const own = Object.fromEntries(members.map(({ name, value }) => [name, value]))
  if (JSON.stringify(own) !== JSON.stringify(JSON.parse(text)))
    throw new Error('JSON.parse reads another object')
}

const LINES = [
  '{"key":"alice","value":"milk","contentType":"text/plain","meta":{"a":"b"}}',
  '{"key":"bob","value":{"items":["milk",1e5,-0]}}',
  '{"key64":"_w","value64":"AAE="}',
  '{"key":"carol","versions":[{"value":"1"},{"value":2,"contentEncoding":"gzip"}]}',
]

/** Lines of `rotunda import`, and what `export` writes for the same. */
const lines: Target = {
  name: 'import-lines',
  seeds: () => LINES.map((line) => Buffer.from(line)),
  words: [...JSON_WORDS, 'key64', 'value64', 'versions', '"value":', ',"meta":{}', '{"value":""}'],
  run(bytes) {
    const entry = decoded(() => entryIn(bytes.toString()), InvalidEntry)
    if (entry === undefined) return
    const line = lineOf(entry)
    if (line.includes('\n')) throw new Error('an entry takes more than a line')
    const again = lineOf(entryIn(line))
    if (again !== line) throw new Error(`what is exported is imported as another entry: ${line} and ${again}`)
  },
}

/** Values that other clients wrote: whatever is thrown becomes a CodecError. */
const values: Target = {
  name: 'client-values',
  seeds: () =>
    [new Map([[1, new Set(['a'])]]), [new Date(5), 2n ** 70n], { a: 1.5 }].map((value) =>
      CODECS.msgpack.encode(value),
    ),
  words: [Uint8Array.of(0xd6, 0xff), Uint8Array.of(0xc7, 2, 1, 0x92), Uint8Array.of(0xc7, 3, 3), '-12'],
  run: (bytes) => roundTrip(new Uint8Array(bytes), CODECS.msgpack.decode, CODECS.msgpack.encode, Error),
}

export const FILES: readonly Target[] = [snappy, blocks, manifest, backups, configurations, lines, values]
