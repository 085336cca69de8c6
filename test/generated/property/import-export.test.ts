/** import(export(bucket)) = bucket for tables, and a JSON array gives what `JSON.parse` gives. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import { entryIn, lineOf } from '../../../src/cli/commands/import-export/entry.js'
import { type Column, toColumns, toTable } from '../../../src/cli/commands/import-export/table-sink.js'
import { isJson } from '../../../src/common/encoding/json-scan.js'
import { scratchFolder } from '../../support/scratch.js'
import { read } from '../../unit/cli/read-records.js'

const RUNS = { numRuns: 200, seed: 1 }
const directory = scratchFolder()

const PIECES = [
  ...`'"=+-@,;|. \t\r\n\\\0\ufeff[]{}a10ä😀`,
  ...'key _key value null NULL true TRUE \\N [1] {} 1.2E+15 a\u0308'.split(' '),
]
const text = fc.array(fc.constantFrom(...PIECES), { maxLength: 3 }).map((pieces) => pieces.join(''))
const value = fc.oneof(text, text, fc.jsonValue({ maxDepth: 1 }), fc.array(text, { maxLength: 2 }))
const record = fc.dictionary(fc.oneof(text, fc.constantFrom('a', 'b')), value, { maxKeys: 4 })

async function exported(bucket: readonly [string, unknown][], delimiter: string): Promise<Buffer> {
  const [file, columns] = [join(directory, 'table'), new Set<Column>()]
  for (const open of [() => toColumns(columns), () => toTable(file, delimiter, columns)]) {
    const sink = await open()
    for (const [key, value] of bucket)
      await sink.take(
        await sink.make({ key: Buffer.from(key), versions: [{ value: Buffer.from(JSON.stringify(value)) }] }),
      )
    await sink.end()
  }
  return readFileSync(file)
}

test('an exported table gives its keys and objects back, and reports other values', async (t) => {
  const entry = fc.tuple(
    text.filter(Boolean),
    fc.oneof({ arbitrary: record, weight: 9 }, { arbitrary: text, weight: 1 }),
  )
  const buckets = fc.uniqueArray(entry, { selector: ([key]) => key, maxLength: 5 })
  const property = fc.property(buckets, fc.constantFrom(',', '\t'), async (bucket, delimiter) => {
    const file = await exported(bucket, delimiter)
    const lines = await read(file, { keyField: [/_*key/.exec(`${file}`)![0]] })
    assert.equal(lines.length, bucket.length, `${lines}`)
    for (const [at, [key, value]] of bucket.entries()) {
      const line = lines[at]!
      if (typeof value === 'string') assert.match(line, /^line \d+: its value was no JSON object/)
      else
        assert.deepEqual(
          [line.slice(0, key.length), JSON.parse(line.slice(key.length))],
          JSON.parse(JSON.stringify([key, value])),
        )
    }
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

test('JSON with invisible characters is exported as JSON with escapes, and imported byte for byte', async (t) => {
  const pieces = fc.array(fc.constantFrom('a', '\u0085', '\u200e', '\\u200e', '\\u2028', '\\\\', 'u0085'))
  const property = fc.property(pieces, (all) => {
    const json = `{"title":"${all.join('')}"}`
    const version = { value: Buffer.from(json), contentType: 'application/json' }
    const line = lineOf({ key: Buffer.from('a'), versions: [version] })
    assert.doesNotMatch(line, /[\u0085\u200e]/)
    assert.equal(`${entryIn(line).versions[0]!.value}`, json)
    // Only a string can tell a character from its own escape.
    const hasBothForms = all.includes('\u200e') && all.includes('\\u200e')
    assert.deepEqual(JSON.parse(line).value, hasBothForms ? json : JSON.parse(json))
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

test('a JSON array gives its records unchanged, and with a character less is reported if it is no JSON', async (t) => {
  const property = fc.property(
    fc.array(record, { maxLength: 4 }),
    fc.nat(2),
    fc.nat(),
    async (all, indent, place) => {
      const records = all.map((fields, id) => ({ ...fields, id, odd: '\ud800\ufeff' }))
      const json = JSON.stringify(records, null, indent)
      assert.deepEqual(
        await read(json),
        records.map((one) => `${one.id} ${JSON.stringify(one)}`),
      )
      const damaged = [...json].toSpliced(place % json.length, 1).join('')
      if (!isJson(damaged)) assert.match((await read(damaged, { name: 'f.json' })).join('\n'), /^line \d/m)
    },
  )
  await t.notThrowsAsync(fc.assert(property, RUNS))
})
