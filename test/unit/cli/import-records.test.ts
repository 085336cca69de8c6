/** Files of records as spreadsheets and databases save them: each gives the clean result, or names the line and the cause. */
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { type Flags, read } from './read-records.js'

const RECORDS = [
  '{"id":"007","name":"Käse €","n":1234.5}',
  '{"id":"8","name":"5\\" disk","n":9007199254740993}',
]
const CLEAN = [`007 ${RECORDS[0]}`, `8 ${RECORDS[1]}`]
const CSV = 'id,name,n\n007,Käse €,1234.5\n8,"5"" disk",9007199254740993\n'
const GERMAN = CSV.replaceAll(',', ';').replace('1234.5', '1.234,5')
const N = { numbers: ['n'] }

for (const [form, file] of Object.entries({
  commas: CSV,
  'semicolons and decimal commas': GERMAN,
  'tabs without quotes': CSV.replaceAll(',', '\t').replace('"5"" disk"', '5" disk'),
  'spaces after the commas': CSV.replaceAll(',', ', '),
  'a BOM and CRLF': `\ufeff${CSV.replaceAll('\n', '\r\n')}`,
  'CR alone': CSV.replaceAll('\n', '\r'),
  'UTF-16': Buffer.from(`\ufeff${CSV}`, 'utf16le'),
  gzip: gzipSync(CSV),
  'a title, empty rows and an empty column': `sep=;\n[Stock], May, by id\n\n${GERMAN.replaceAll('\n', ';\n;;;\n')}`,
  'its header twice': `${CSV}id,name,n`,
}))
  test(`a table with ${form} gives the clean records`, async (t) => t.deepEqual(await read(file, N), CLEAN))

for (const [form, file] of Object.entries({
  'JSON Lines': `\ufeff${RECORDS.join('\r\n\r\n')}`,
  'an array on one line': `[${RECORDS}]`,
  'an indented array': `[\n${RECORDS}\n]\n`.replaceAll(',', ',\n  '),
  'a series of indented objects': RECORDS.join('\n').replaceAll(',', ',\n  '),
}))
  test(`${form} gives the clean records`, async (t) => t.deepEqual(await read(file), CLEAN))

const gives = test.macro(async (t, file: string | Buffer, wanted: RegExp, options?: Flags) => {
  t.regex((await read(file, options)).join('|'), wanted)
})
const latin = (text: string) => Buffer.from(text, 'latin1')

test(
  'keys join fields, follow paths and keep digits',
  gives,
  '{"a":{"b":"x"},"id":9007199254740993}',
  /^x\/9007199254740993 /,
  { keyField: ['a.b', 'id'] },
)
test(
  'lines count titles, empty rows and breaks in cells',
  gives,
  'T\r\nid,a\r\n1,"x\r\ny"\r\n\r\n,z\r\n1,w',
  /\|line 6: it has no key.*\|line 7: its key "1" is also that of line 3$/,
)
test(
  'records of one line are numbered',
  gives,
  '[{"id":1},\n{"id":2},null,{"id":2}]',
  /line 2, record 2: "null" is not.*line 2, record 3: .* of line 2$/,
)
test(
  'rows of another width are reported',
  gives,
  'id,a\n1\n2,x,y\n3,z',
  /^line 2: .* has 1\|line 3: .* has 3\|3 /,
)
test(
  'an open quote at the end names its line',
  gives,
  'id,a\n1,x\n2,"y\n3,z\n',
  /^1 .*\|line 3 of f: a double quote is never closed$/,
)
test(
  'an open quote swallows no row in silence',
  gives,
  'id,a\n1,"x\n2,"y"\n3,z',
  /^line 2: .*up to line 3 is stored\|3 /,
)
test('a missing key column lists the columns', gives, 'nr;a\n1;2', /"id"; line 1 has "nr", "a"\./)
test('a missing number column is refused', gives, 'id,a\n1,2', /^line 1 of f has no column "n"/, N)
test('two columns of one name are refused', gives, 'id,a,a\n1,2,3', /^line 1 of f has two columns "a"/)
test('a key that a spreadsheet has rounded is reported', gives, 'id\n1.23457E+15', /^line 2: a spreadsheet/)
test('an ambiguous number is not guessed', gives, 'id;n\n1;1.234', /^line 2: .* may be 1.234 or 1234/, N)
test(
  'a later number settles the decimal mark',
  gives,
  'id;n\n1;1.234\n2;0,5\n3;1.5',
  /"n":1234}.*"n":0.5}\|line 4: .*decimal comma$/,
  N,
)
test('--decimal settles the decimal mark', gives, 'id;n\n1;1.234', /"n":1.234}/, { ...N, decimal: 'point' })
test(
  'an empty number is left out, and text is reported',
  gives,
  'id,n\n1,\n2,5 kg',
  /^1 {"id":"1"}\|line 3: "5 kg" .* not a number$/,
  N,
)
test('mixed encodings name the line', gives, latin('id\n\xc3\xa4\n\xe4\n'), /line 3 of f is not in UTF-8/)
test('no encoding is guessed', gives, latin('id\nWa\xb3\xeasa'), /^line 2 of f is not in UTF-8.*--encoding/)
test('Windows-1250 is read by its name', gives, latin('id\nWa\xb3\xeasa'), /^Wałęsa /, {
  encoding: 'windows-1250',
})
test('Windows-1252 has its euro sign', gives, latin('id\n\x80\xe4'), /^€ä /, { encoding: 'windows-1252' })
test('--encoding reads it', gives, latin('id\n\xca\xe8\xe5\xe2'), /^Киев /, { encoding: 'windows-1251' })
test('a broken JSON line fails alone', gives, '{"id":1\n{"id":2}', /^line 1: it is not JSON.*\|2 /)
test('a broken array names the line', gives, '[{"id":1},\n{"id":2 3}]', /^1 .*\|line 2 of f is not JSON/)
test('a truncated array is reported', gives, '[{"id":1},\n{"id":2}', /line 2 of f: the file ends/)
test('records within an object get advice', gives, '{"data":[{"id":1}]}', /jq -c '.data\[\]'/)

test('a duplicate key and a line that is not UTF-8 are found beyond the sample', async (t) => {
  const rows = Array.from({ length: 5_000 }, (_, id) => `${id},${'x'.repeat(60)}\n`)
  const lines = await read(`id,a\n${rows.join('')}ä,\n3,`)
  t.deepEqual(lines.slice(5_000), ['ä {"id":"ä","a":""}', 'line 5003: its key "3" is also that of line 5'])
  t.is(lines.filter((line) => line.startsWith('line')).length, 1)
  t.regex((await read(latin(`id,a\n${rows.join('')}\xe4,`))).at(-1)!, /^line 5002 of f is not in UTF-8/)
})
