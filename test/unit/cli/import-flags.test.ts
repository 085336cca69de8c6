/** What people type for the flags of `rotunda import`. A value with several meanings is refused, or gets a note. */
import test from 'ava'
import { COMMANDS } from '../../../src/cli/command-table.js'
import { resolve } from '../../../src/cli/resolve.js'
import { noFile } from '../../real/copies/command.js'
import { told } from './read-records.js'

const IMPORT = COMMANDS.find(({ name }) => name === 'import')!
const SUMMER = 'id,t\n1,2030-07-01 12:00'
const zone = (name: string) => `--types t:time --time-zone=${name}`

const CASES: [flags: string, file: string | Buffer, wanted: RegExp][] = [
  [zone('BST'), SUMMER, /several meanings: give Europe\/London or Asia\/Dhaka$/],
  [zone('SST'), SUMMER, /several meanings.*Asia\/Singapore/],
  [zone('ist'), SUMMER, /several meanings: give Asia\/Kolkata, Europe\/Dublin/],
  [zone('CST'), SUMMER, /several meanings: give America\/Chicago, Asia\/Shanghai/],
  [zone('EST'), SUMMER, /several meanings: give America\/New_York or -05:00$/],
  [zone('JST'), SUMMER, /^1 .*T03:00:00.000Z"}$/],
  [zone('CET'), SUMMER, /^1 .*T10:00:00.000Z"}$/],
  [zone('HST'), SUMMER, /^1 .*T22:00:00.000Z"}$/],
  [zone('CEST'), SUMMER, /wants a time zone.*offset/],
  ...['UTC+1', 'GMT-01:00', 'Etc/GMT+1'].map((name): (typeof CASES)[0] => [
    zone(name),
    SUMMER,
    /several meanings: give \+01:00 for east.*-01:00 for west$/,
  ]),
  ...['UTC', 'utc', 'GMT', 'Etc/UTC', 'Etc/GMT+0', 'Zulu'].map((name): (typeof CASES)[0] => [
    zone(name),
    SUMMER,
    /T12:00:00.000Z"}$/,
  ]),
  [zone('+05:30'), SUMMER, /T06:30:00.000Z"}$/],
  [zone('-05'), SUMMER, /T17:00:00.000Z"}$/],
  [zone('Europe/London'), SUMMER, /T11:00:00.000Z"}$/],
  [zone('local'), SUMMER, /wants a time zone such as UTC/],
  ['--encoding ANSI', 'id\n1', /several meanings.*windows-1252.*windows-1250/],
  ['--encoding cyrillic', 'id\n1', /several meanings.*windows-1251/],
  ['--encoding unicode', 'id\n1', /no byte-order mark: give --encoding utf-16le, utf-16be or utf-8$/],
  ['--encoding utf-16', Buffer.from('\ufeffid\nä', 'utf16le').swap16(), /^ä /],
  ['--encoding utf-16', Buffer.from('id\nä', 'utf16le'), /^ä /],
  ['--encoding utf-16', Buffer.from('id\nä', 'utf16le').swap16(), /^ä /],
  ['--encoding utf-16le', Buffer.from('id\nä', 'utf16le'), /^ä /],
  ['--encoding ascii', Buffer.from('id\n\xe4', 'latin1'), /is not valid.*another --encoding$/],
  ['--encoding latin1', Buffer.from('id\n\xe4', 'latin1'), /^ä /],
  ['--null N', 'id,a,b\n1,N,\\N', /give --null '\\N' with its quotes/],
  ['--null \\\\N', 'id,a\n1,\\N', /give --null '\\N' with its quotes/],
  ['--null N', 'id,a\n1,N', /^1 {"id":"1","a":null}$/],
  ['--null NULL,NA', 'id,a\n1,NA', /takes one text.*give --null=NA$/],
  ['--null ""', 'id,a\n1,', /takes one text.*give --null=''$/],
  ['--null "NA"', 'id,a\n1,"NA"', /^1 {"id":"1","a":null}$/],
  ['--null=-9,9', 'id;a\n1;-9,9', /^1 {"id":"1","a":null}$/],
  ['--dialect postgres', 'id\n1', /one of postgres-csv, postgres-text/],
  ['--dialect csv', 'id\n1', /one of postgres-csv.*plain/],
  ['--types t:date', 'id\n1', /one of number, boolean, time/],
  ['--types t:epoch', 'id\n1', /unix-seconds, unix-ms/],
  ['--types t:array', 'id\n1', /number\[\].*text\[\]/],
  ['--types t:unix-seconds', 'id,t\n1,1900000000123', /beyond the year 9999.*--types t:unix-ms$/],
  ['--types t:unix-ms', 'id,t\n1,1900000000', /a time in 1970; for seconds, give --types t:unix-seconds/],
  ['--numbers n --decimal ,', 'id\n1', /one of point, comma/],
  ['--pad id:4,id:6', 'id\n1', /two widths/],
  ['--pad 10', 'id\n1', /pairs such as id:10/],
  ['--columns name,id', 'id,name\n1,a', /^line 1 of f is a header.*--columns neither chooses/],
  ['--columns id,title', 'id,name\n1,a', /^line 1 of f is stored as a record; if it is a header/],
  ['--columns id', 'id,name\n1,a', /^line 1 of f is a header.*--columns neither chooses/],
  ['--columns id', '1,a', /^each line of f is read as one cell/],
  ['--columns id,b', '1,a,b', /2 names, but line 1 of f has 3; name all columns/],
]

for (const [at, [flags, file, wanted]] of CASES.entries())
  test(`import ${flags} is taken in one way, or refused (${at + 1})`, async (t) => {
    const args = ['b', 'f', '--key-field', 'id', ...flags.split(' ')]
    const result = await (async () =>
      told(file, { ...resolve(IMPORT, args, { env: {}, readBytes: noFile }).settings, name: 'f' }))().catch(
      (error) => error.message,
    )
    t.regex(result, wanted)
  })
