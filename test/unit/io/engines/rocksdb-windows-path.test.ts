import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { toPromise } from '../../../../src/io/engines/gate.js'
import { RocksdbEngine } from '../../../../src/io/engines/rocksdb/engine.js'
import { pathForRocksdb, type WindowsPaths } from '../../../../src/io/engines/rocksdb/windows-path.js'
import { EngineError } from '../../../../src/ports/engine.js'
import { scratchFolder } from '../../../support/scratch.js'

const HOME = 'C:\\Home\\José'
const ROWS = `${HOME}\\data\\rows`
const LONG = `C:\\${'a'.repeat(150)}\\${'b'.repeat(151)}\\rows`

const NO_SHORT_NAMES: WindowsPaths = { isUtf8: false, shortPath: (path) => path, workingDirectory: undefined }
const SHORT_NAMES: WindowsPaths = {
  ...NO_SHORT_NAMES,
  // As on Windows, a long path needs the prefix, and the result keeps it.
  shortPath: (path) =>
    path.startsWith('\\\\?\\') ? path.replace('José', 'JOS~1').replace(/a{150}/, 'AAAAAA~1') : undefined,
}

const refusal = (message: RegExp) => ({ instanceOf: EngineError, message })

test('a short path in ASCII stays as it is, without the prefix for long paths', (t) => {
  for (const path of ['C:\\my data\\rows', '\\\\?\\C:\\my data\\rows', 'C:/my data/rows'])
    t.is(pathForRocksdb(path, SHORT_NAMES), 'C:\\my data\\rows')
})

test('other letters and long paths get short names', (t) => {
  t.is(pathForRocksdb(ROWS, { ...SHORT_NAMES, workingDirectory: HOME }), 'C:\\Home\\JOS~1\\data\\rows')
  t.is(pathForRocksdb('\\\\host\\share\\José\\rows', SHORT_NAMES), '\\\\host\\share\\JOS~1\\rows')
  t.is(pathForRocksdb(LONG, SHORT_NAMES), `C:\\AAAAAA~1\\${'b'.repeat(151)}\\rows`)
})

test('all letters stay if the code page is UTF-8', (t) => {
  t.is(pathForRocksdb(ROWS, { ...NO_SHORT_NAMES, isUtf8: true }), ROWS)
})

test('without short names, a relative path avoids the letters', (t) => {
  t.is(pathForRocksdb(ROWS, { ...NO_SHORT_NAMES, workingDirectory: `${HOME}\\app` }), '..\\data\\rows')
  t.is(
    pathForRocksdb(ROWS, { ...NO_SHORT_NAMES, shortPath: () => undefined, workingDirectory: HOME }),
    'data\\rows',
  )
})

test('the error names the letters if no path avoids them', (t) => {
  for (const workingDirectory of [undefined, 'C:\\Home', 'D:\\Home\\José']) {
    const open = () => pathForRocksdb(ROWS, { ...NO_SHORT_NAMES, workingDirectory })
    t.throws(open, refusal(/José\\data\\rows has letters outside ASCII/))
  }
})

test('the error names the length, which a relative path does not lessen', (t) => {
  const windows = { ...NO_SHORT_NAMES, workingDirectory: LONG.slice(0, 153) }
  t.throws(() => pathForRocksdb(LONG, windows), refusal(/has 310 characters, and RocksDB opens at most 235/))
  t.notThrows(() => pathForRocksdb(LONG.slice(0, 235), NO_SHORT_NAMES))
  t.throws(() => pathForRocksdb(LONG.slice(0, 236), NO_SHORT_NAMES), refusal(/has 236 characters/))
})

for (const [title, ...names] of [
  ['an accent', 'José'],
  ['Japanese letters', '山田'],
  ['over 300 characters', 'a'.repeat(150), 'b'.repeat(150)],
] as const) {
  // The temporary directory is on the system's drive, which has short names by default.
  test(`RocksDB keeps its rows under a path with ${title}`, async (t) => {
    const scratch = scratchFolder(t)
    const directory = join(scratch, ...names, 'rows')
    mkdirSync(directory, { recursive: true })
    const [key, value] = [Buffer.from('key'), Buffer.from('value')]
    const engine = new RocksdbEngine(directory)
    await toPromise<void>((done) => engine.open(done))
    await toPromise<void>((done) => engine.batch([{ type: 'put', key, value }], true, done))
    await toPromise<void>((done) => engine.close(done))
    await toPromise<void>((done) => engine.open(done))
    const found = await toPromise((done) => engine.getMany([key], done))
    await toPromise<void>((done) => engine.close(done))
    t.deepEqual(found, [value])
    t.deepEqual(readdirSync(scratch), [names[0]])
    t.true(readdirSync(directory).some((name) => name.endsWith('.sst')))
  })
}
