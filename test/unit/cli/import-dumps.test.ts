/**
 * The files in dumps/ hold one table, as PostgreSQL 15 and MariaDB 10.11 wrote it in the time zone Europe/Berlin. Each
 * gives the same records with its flags, and names a flag without them.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import { fieldTypes } from '../../../src/config/parsers.js'
import { ROOT } from '../../house/repository.js'
import { type Flags, read, told } from './read-records.js'

const TABLE = [
  String.raw`0001 {"id":1,"body":"Hello,\nC:\\temp\tis \"full\"\r","done":true,"price":1.234,"at":"2030-03-01T23:30:00.123Z","meta":{"a":["x\ny"]}}`,
  '0990 {"id":990,"body":null,"done":null,"price":null,"at":null,"meta":null}',
  String.raw`1000 {"id":1000,"body":"\"Käse\\N","done":false,"price":9007199254740993,"at":"2030-07-02T10:00:00.000Z","meta":[]}`,
  '1001 {"id":1001,"body":"","done":false,"price":-0.5,"at":"1890-01-01T00:00:00.000Z","meta":1}',
]
const types = fieldTypes('id:number,done:boolean,price:number,at:time,meta:json')
const columns = ['id', 'body', 'done', 'price', 'at', 'meta']
const COMMENTED = `${'# id: what it means\n'.repeat(70)}id,a\nz,y\n`
const timeZone = 'Europe/Berlin'

const DUMPS: [file: string, writtenBy: string, flags: Flags, advice: RegExp][] = [
  [
    'postgres.csv',
    'COPY … CSV HEADER',
    { dialect: 'postgres-csv' },
    /--dialect postgres-csv.*--types \S*at:time/,
  ],
  [
    'postgres.tsv',
    'COPY … (HEADER)',
    { dialect: 'postgres-text' },
    /^line \d of f has [^|]*--dialect postgres-text[^|]*$/,
  ],
  ['postgres-bare.tsv', 'COPY', { columns, dialect: 'postgres-text' }, /--columns/],
  ['postgres.ndjson', 'row_to_json', {}, /--types at:time/],
  ['postgres-array.txt', 'json_agg', {}, /--types at:time/],
  ['postgres-copy-json.txt', 'COPY of row_to_json', { dialect: 'postgres-text' }, /--dialect postgres-text/],
  ['mariadb-batch.tsv', 'mariadb --batch', { dialect: 'mysql', timeZone }, /--dialect mysql/],
  ['mariadb-outfile.tsv', 'INTO OUTFILE', { dialect: 'mysql', columns, timeZone }, /--columns/],
  ['mariadb-outfile.csv', 'INTO OUTFILE … ENCLOSED BY', { dialect: 'mysql', columns, timeZone }, /--columns/],
]

for (const [file, writtenBy, flags, advice] of DUMPS)
  test(`the output of ${writtenBy} gives the table, or names the flag for it`, async (t) => {
    const bytes = readFileSync(join(ROOT, 'test/unit/cli/dumps', file))
    const records = await read(bytes, { types, pad: [['id', 4]], ...flags })
    // A DECIMAL of MariaDB has all its places.
    t.deepEqual(
      records.map((line) => line.replace('993.000', '993').replace('0.500', '0.5')),
      TABLE,
    )
    t.regex(await told(bytes), advice)
  })

test('escapes, long rows and the count of lines survive the ends of blocks', async (t) => {
  const texts = Array.from({ length: 40 }, (_, id) => 'ä\\\n\t'.repeat(id * id * 4))
  const rows = texts.map((text, id) => `${id}\t${text.replace(/[\\\n\t]/g, '\\$&')}\n`).join('')
  t.deepEqual(await read(`${rows}\\N\tx`, { dialect: 'mysql', columns: ['id', 'text'] }), [
    ...texts.map((text, id) => `${id} ${JSON.stringify({ id: `${id}`, text })}`),
    `line ${rows.split('\n').length}: it has no key: "id" is empty`,
  ])
})

const typed = (text: string): Flags => ({ types: fieldTypes(text) })
const BY_KEY = { keyField: ['key'] }
const MONGO =
  '{"_id":{"$oid":"6f"},"at":[{"$date":{"$numberLong":"-1"}},{"$date":"2030-01-02T03:04:05Z"}],"n":{"$numberLong":"9007199254740993"}}'
const DYNAMO =
  '{"Item":{"id":{"S":"a"},"m":{"M":{"S":{"L":[{"N":"1.50"},{"NULL":true},{"BOOL":false}]}}},"s":{"NS":["1"]}}}'
const STRAY = 'id\ta\n1\t"x\n2\tC:\\U 27"\n'
const SORTED = 'b,x\nid,a\nz,y\n'
const SAVED_EXPORT = "key,ok,n,zip\r\na,TRUE,5,53111\r\n'+49,,,"

const CASES: [title: string, file: string, wanted: string | RegExp, flags?: Flags][] = [
  ['a plain table gets no note', 'id\ta\tNo.\n1\tC:\\Users\t2030-01-02T03:04:05.000Z', /^1 [^|]*$/],
  ['backslashes alone do not make a dump', 'id\ta\n1\tC:\\temp', /--dialect mysql\|1 .*C:\\\\temp/],
  [
    '\\N in TSV is refused before any record',
    'id\ta\n1\tx\n2\t\\N',
    /^line 3 of f has \\N.*postgres-text.*--null.*--dialect plain$/,
  ],
  ['\\N among numbers is refused too', 'id\tn\n1\t2\n2\t\\N', /^line 3 of f has \\N/, { numbers: ['n'] }],
  ['--dialect plain keeps \\N', 'id\ta\n1\t\\N', '1 {"id":"1","a":"\\\\N"}', { dialect: 'plain' }],
  [
    'a \\N beyond the sample ends the import',
    `id\ta\n1\t${'x'.repeat(300_000)}\n2\t\\N`,
    /\|line 3 .*--dialect plain$/,
  ],
  [
    'quotes that a dump would keep get a note',
    'id\ta\n1\t"Hi"',
    /^cells of "a" lose their double quotes, as in line 2/,
  ],
  [
    'a dump may have CRLF and an end marker',
    'id\ta\r\n1\t\\N\r\n\\.\r\n',
    /\|1 {"id":"1","a":null}$/,
    { dialect: 'postgres-text' },
  ],
  [
    'an unknown escape is reported',
    'id\ta\n1\tC:\\Users',
    /^line 2: no database writes \\U/,
    { dialect: 'mysql' },
  ],
  ['--null spares quoted cells', 'id,a,b\n1,"NA",NA', '1 {"id":"1","a":"NA","b":null}', { null: 'NA' }],
  [
    '--numbers leaves a NULL out',
    'id\tn\n1\t\\N',
    /\|1 {"id":"1"}$/,
    { numbers: ['n'], dialect: 'postgres-text' },
  ],
  ['an SQL script is refused', '--\n-- PostgreSQL database dump\n', /^f is an SQL script/],
  ['the aligned output of psql is refused', ' id | a\n----+---\n  1 | x', /^f is a table drawn.*\\copy/],
  ['the header ID is found, before a cell id', 'ID,lang\n1,id', /column "ID".*\|1 {"ID":"1","lang":"id"}$/],
  ['a cell ID is no header', '1,WA\n2,ID\n3,OR', /^f has no header.*--columns/],
  ['the field ID of JSON is suggested', '{"ID":1}', /--key-field ID$/],
  ['--columns skips a header with its names', 'ID;A\n1;x', '1 {"id":"1","a":"x"}', { columns: ['id', 'a'] }],
  ['--columns must fit the rows', '1;2;3', /2 names, but line 1 of f has 3/, { columns: ['id', 'a'] }],
  [
    '--pad reports what does not fit',
    'id\n7\n100\n-1',
    /^07 {"id":"7"}\|line 3: .*\|line 4: /,
    { pad: [['id', 2]] },
  ],
  ['a slash in a tenant gets a note', 't,id\na/b,1', /a token for "a\/"/, { keyField: ['t', 'id'] }],
  ['a dot in a column gets a note', 'id,a.b\n1,x', /--nest.*"a.b":"x"/],
  [
    '--nest makes objects',
    'a.b,id,a.c,No.\nx,1,2,y',
    '1 {"a":{"b":"x","c":2},"id":"1","No.":"y"}',
    { nest: true, ...typed('a.c:number') },
  ],
  ['--nest drops no value', '{"id":1,"a.b":1,"a":2}', /^line 1: --nest gives "a" both/, { nest: true }],
  [
    'a time without a zone is not guessed',
    'id,t\n1,2030-01-02 03:04',
    /^"2030.*--time-zone/,
    typed('t:time'),
  ],
  [
    'times that are none are reported',
    'id,t\n1,01/02/2030\n2,2030-02-30\n3,1900000000',
    /^(line \d: [^|]*not a time[^|]*--types t:text\|){2}line 4: .*--types t:unix-seconds$/,
    typed('t:time'),
  ],
  [
    'numbers and times that JSON lacks stay text, with a note',
    'id,n,t\n1,NaN,infinity\n2,-Infinity,0000-00-00 00:00:00',
    /^"n" has.*"NaN"[^|]*\|"t" has.*"infinity"[^|]*\|1 .*"n":"NaN","t":"infinity"}\|2 .*"t":"0000-00-00 00:00:00"}$/,
    typed('n:number,t:time'),
  ],
  [
    'counts since 1970 become times',
    'id,s,ms\n1,1900000000.123,-1',
    '1 {"id":"1","s":"2030-03-17T17:46:40.123Z","ms":"1969-12-31T23:59:59.999Z"}',
    typed('s:unix-seconds,ms:unix-ms'),
  ],
  [
    'one note advises a type for each column that needs one',
    'id,ok,tags,ns,doc,big,zip,name\n1,f,"{a,b}",{},{},9007199254740993,007,5\n2,t,{},{1},[],1,123,x',
    /^[^|]*give --types 'id:number,ok:boolean,tags:text\[\],ns:number\[\],doc:json'\|1 /,
    { dialect: 'postgres-csv' },
  ],
  [
    'the type text gets no note',
    'id,n\n1,5',
    '1 {"id":"1","n":"5"}',
    { dialect: 'postgres-csv', ...typed('id:text,n:text') },
  ],
  [
    'a broken array is reported',
    'id,a\n1,"{a,}"\n2,{a}b\n3,{{a}',
    /^(line \d: [^|]*not an array[^|]*\|?){3}$/,
    typed('a:text[]'),
  ],
  ['NULL of mysql --batch gets no note', 'id\ta\nx\tNULL\n', 'x {"id":"x","a":null}', { dialect: 'mysql' }],
  [
    'a header with LF swallows no row with CRLF',
    'id\ta\nx\ty\nz\r\n',
    /line 3: the header has 2/,
    { dialect: 'mysql' },
  ],
  [
    'a header that keeps its quotes is named',
    'id,"a b"\nx,y\n',
    /a b.* keep their double quotes/,
    { dialect: 'mysql' },
  ],
  [
    'stray quotes around NULLs of a dump are named',
    'id,a,b,c\n1,"x,\\N,\\N\n2,y",1,1\n',
    /further rows/,
    { dialect: 'mysql' },
  ],
  ['an empty cell gets no note', 'id,a\n1,', '1 {"id":"1","a":""}'],
  ['NULL in CSV is advised no dialect', 'id,a\n1,NULL', /^cells of "a"[^-]*--null 'NULL'\|1 /],
  ['a float of sqlite3 is not called rounded', '[{"id":1,"a":0.98999999999999999111}]', /^1 /],
  ['a long decimal is called rounded', '[{"id":1,"a":0.990000000000000001}]', /^"a" has numbers/],
  [
    'a day number is advised no Unix time',
    'id,t\n1,45000\n2,20300131',
    /^(line [^|]*t:text\|?){2}$/,
    typed('t:time'),
  ],
  [
    'a flag that would refuse a record is not advised',
    'id,t,t.u\n9,2030-01-02 03:04,x\n10,soon,x\nA,,x',
    /^9 /,
  ],
  [
    'a stray quote beside a short row is named',
    'id\ta\tb\n1\t"x\ty\n2\tx\n3\t27"\ty\n',
    /^cells of "a" hold .* rows, as in line 2/,
  ],
  [
    'a header with another line end is named',
    'id\ta\nx\ty\r\n',
    /^cells of "a" end in CR/,
    { dialect: 'mysql' },
  ],
  [
    'CSV that is read as a dump is named',
    'id,a\nx,"A B"\ny,C\n',
    /^cells of "a" keep their double quotes/,
    { dialect: 'mysql' },
  ],
  ['quotes, CR and lines in well-formed CSV get no note', 'id,a,b\n1,"a,b\nc","x\r"\n2,"""x""",y\n', /^1 /],
  ['stray quotes are named however the rows begin', 'id,a\n1,"x\nb, y"\n', /^cells of "a" .*further rows/],
  [
    'stray quotes that make a row short are named',
    'id,a,b\n1,"x,y\n2,z,w"\n',
    /further rows/,
    { shortRows: true },
  ],
  ['a short row is advised --short-rows', 'id,a,b\nx,y', /^line 2.*--short-rows/],
  ['--short-rows takes no long row', 'id,a\nx,y,z', /^line 2[^-]*$/, { shortRows: true }],
  ['versions are advised no type', 'id,v\na,3.10\nb,3.9', /^a /],
  ['codes with an E are advised no type', 'id,v\na,12E3\nb,1204', /^a /],
  ['a point that may mark thousands is advised no type', 'id,v\na,1.234\nb,15', /^a /],
  [
    'a proven decimal point is advised a type',
    'id,v\na,1.234\nb,1.5',
    /^to convert text, give --types v:number/,
  ],
  [
    'prices or versions stay out of the advised flags',
    'id,v,n\na,3.10,1\nb,3.11,2',
    /^to convert text, give --types n:number\|"v" stays text, since 3.10 would read as 3.1; only if/,
  ],
  ['a decimal comma is advised a type', 'id;v\na;3,5\nb;4', /^to convert text, give --types v:number/],
  ['prices with a comma get a note of their own', 'id;v\na;3,50\nb;4,25', /since 3,50 would read as 3.5;/],
  [
    'thousands before a decimal comma are advised a type',
    'id;v\na;1.234,5\nb;4',
    /^to convert text, give --types v:number/,
  ],
  [
    'thousands before a decimal point are advised a type',
    'id;v\na;1,234.5\nb;4.25',
    /^to convert text, give --types v:number/,
  ],
  [
    'prices with thousands get a note of their own',
    'id;v\na;1.234,50\nb;4,25',
    /since 1.234,50 would read as 1234.5;/,
  ],
  ['addresses are advised no type', 'id;v\na;192.168.100.200\nb;192.168.100.201', /^a /],
  ['codes with a comma are advised no type', 'id;v\na;01,5\nb;02,5', /^a /],
  ['a comma that may mark thousands is advised no type', 'id;v\na;1,234\nb;15', /^a /],
  ['a column with both decimal marks is advised no type', 'id;v\na;1,5\nb;2.5', /^a /],
  ['a comma in a dump is no decimal mark', 'id,v\na,"1,5"', /^a /, { dialect: 'postgres-csv' }],
  [
    'versions in a dump get a note of their own',
    'id,v\na,3.10\nb,3.9',
    /^"v" stays text[^|]*\|a /,
    { dialect: 'postgres-csv' },
  ],
  [
    'quotes, CR and lines in a well-formed dump get no note',
    'id\ta\nx\t"A"\ny\tb\\nz\\tc\\r\n',
    /^x /,
    { dialect: 'postgres-text' },
  ],
  ['a column without a name is offered as the key', ',a\n0,x', /line 1 has "column 1", "a"/],
  [
    'a column without a name can be the key',
    ',a\n0,x',
    '0 {"column 1":"0","a":"x"}',
    { keyField: ['column 1'] },
  ],
  [
    'JSON that is keyed by id gets a command',
    '{"u:1":"x","u:2":{"a":1}}',
    /jq -c 'to_entries\[\]' FILE \| rotunda import BUCKET -$/,
  ],
  ['a key without its spaces gets a note', 'id\na ', /^"id" has.*--types id:text\|a {"id":"a "}$/],
  ['the type text keeps the spaces of a key', 'id\na ', 'a  {"id":"a "}', typed('id:text')],
  [
    'a quote in TSV that is never closed is text',
    'id\ta\n1\t"x\n2\ty\n',
    '1 {"id":"1","a":"\\"x"}|2 {"id":"2","a":"y"}',
  ],
  [
    'quotes in TSV that would break a row are text',
    'id\ta\tb\n1\t"x\ty"\n',
    '1 {"id":"1","a":"\\"x","b":"y\\""}',
  ],
  ['quotes that may join rows are refused', STRAY, /^line 2 [^|]*--dialect unquoted[^|]*--dialect plain$/],
  [
    '--dialect unquoted keeps them',
    STRAY,
    '1 {"id":"1","a":"\\"x"}|2 {"id":"2","a":"C:\\\\U 27\\""}',
    { dialect: 'unquoted' },
  ],
  [
    '--dialect unquoted takes spaces after commas',
    'a, id\nx, 1\n',
    '1 {"a":"x","id":"1"}',
    { dialect: 'unquoted' },
  ],
  ['--dialect plain joins the rows', STRAY, /\|1 {"id":"1","a":"x\\n2\\tC:\\\\U 27"}$/, { dialect: 'plain' }],
  [
    'a quoted cell makes a stray quote a fault',
    'id\ta\n1\t"a ""b"""\n2\t"x\n3\ty\n',
    /line 3 of f: .*never closed.*--dialect unquoted/,
  ],
  [
    'records above the header are refused',
    SORTED,
    /^line 2 of f .* line 1 may be a record.*--header-line 2.*--columns id,a$/,
  ],
  ['--header-line leaves them out', SORTED, 'z {"id":"z","a":"y"}', { headerLine: 2 }],
  ['--columns stores them', SORTED, 'b {"id":"b","a":"x"}|z {"id":"z","a":"y"}', { columns: ['id', 'a'] }],
  [
    'a sparse record above the header is refused',
    'b,x,,,\nid,a,b,c,d\nz,,y,,\n',
    /^line 2 .*--header-line 2/,
  ],
  [
    'a title of two cells above full rows is left out',
    'Saved,May,,,\nid,a,b,c,d\nz,v,w,x,y\n',
    /^line 2 of f is the header[^|]*\|z /,
  ],
  [
    'a header below long comments is named',
    COMMENTED,
    /^f has no header.*line 71 is the header, give --header-line 71\./,
  ],
  [
    'the column of the expiry is no field, in any case',
    'id,ROTUNDA:EXPIRESAT\na,never\nb,3/4/31',
    /^a {"id":"a"}\|line 3: its expiresAt wants/,
  ],
  [
    'the expiry is read in --time-zone',
    'id,rotunda:expiresAt\na,2130-07-01\nb,2130-07-01 12:00\nc,2130-07-01T12:00Z\nd,never\ne,\nf,infinity',
    /^a \S+ until 2130-06-30T22:00:00.000Z.b \S+ until \S+T10:00:00.000Z.c \S+ until \S+T12:00:00.000Z.d {"id":"d"}.e {"id":"e"}.line 7: its expiresAt wants/,
    { timeZone },
  ],
  ['--time-zone needs a time in a table', 'id,a\nz,y', /^--time-zone needs --types/, { timeZone }],
  ['--time-zone needs a time in JSON', '{"id":"z"}', /^--time-zone needs --types/, { timeZone }],
  ['--header-line reads it', COMMENTED, 'z {"id":"z","a":"y"}', { headerLine: 71 }],
  ['--header-line must name a header', SORTED, /^f has no header.*line 1 has "b", "x"/, { headerLine: 1 }],
  [
    'a stray quote beyond the sample ends the import',
    `id\ta\n1\t${'x'.repeat(300_000)}\n2\t"x\n3\t27"\n`,
    /\|line 3 of f has a double quote that joins several whole rows.*--dialect plain$/,
  ],
  ['a quoted line break in TSV stays one cell', 'id\ta\n1\t"x\ny"\n', '1 {"id":"1","a":"x\\ny"}'],
  [
    'a line feed is text in a dump with CRLF, also beyond the sample',
    `id\ta\r\n1\tx\r\n2\t${'x'.repeat(300_000)}\r\n3\tx\ny\r\n`,
    /\|3 {"id":"3","a":"x\\ny"}$/,
    { dialect: 'mysql' },
  ],
  [
    '--time-zone knows skipped and repeated hours',
    'id,t\n1,2030-03-31 02:30\n2,2030-03-31 03:00\n3,2030-10-27 02:30',
    /^line 2: .*skipped.*T01:00:00.000Z.*line 4: .*shown twice/,
    { timeZone, ...typed('t:time') },
  ],
  [
    'a day is its midnight in --time-zone',
    'id,t\n1,2030-07-01\n2,2030-07-01 00:00\n3,2030-07-01T00:00Z',
    /^1 .*06-30T22:00:00.000Z.*2 .*06-30T22:00:00.000Z.*3 .*07-01T00:00:00.000Z/,
    { timeZone, ...typed('t:time') },
  ],
  [
    'a day whose midnight is skipped or repeated begins with its first moment',
    'id,t\n1,2024-03-10\n2,2024-11-03',
    /^1 .*03-10T05:00:00.000Z.*2 .*11-03T04:00:00.000Z/,
    { timeZone: 'America/Havana', ...typed('t:time') },
  ],
  [
    'a repeated hour can be the earlier one',
    'id,t\n1,2030-10-27 02:30',
    /^1 .*T00:30:00.000Z/,
    { timeZone, repeatedHour: 'earlier', ...typed('t:time') },
  ],
  [
    'a repeated hour can be the later one',
    'id,t\n1,2030-10-27 02:30\n2,2030-10-27 03:30',
    /^1 .*T01:30:00.000Z.*T02:30:00.000Z/,
    { timeZone, repeatedHour: 'later', ...typed('t:time') },
  ],
  [
    'a cell of another type is reported',
    'id,b,j\n1,2,1\n2,t,{a}',
    /^line 2: .*not a boolean.*line 3: .*--types 'j:text\[\]'/,
    typed('b:boolean,j:json'),
  ],
  ['two types for a column are refused', 'id\n1', /cannot be both/, { numbers: ['id'], ...typed('id:time') }],
  [
    '--types follows paths in JSON',
    '{"id":1,"a":[{"t":"2030-01-02"}],"b":0}',
    '1 {"id":1,"a":[{"t":"2030-01-02T00:00:00.000Z"}],"b":false}',
    typed('a.t:time,b:boolean'),
  ],
  ['--types tells of a field that no record has', '{"id":1}', /converted nothing in "t"/, typed('t:time')],
  ['wrappers of MongoDB get a note', MONGO, /--dialect mongodb[^|]*\|6f /, { keyField: ['_id.$oid'] }],
  [
    '--dialect mongodb removes them',
    MONGO,
    /^"n" has numbers.*--types n:text\|6f {"_id":"6f","at":\["1969-12-31T23:59:59.999Z","2030-01-02T03:04:05.000Z"\],"n":9007199254740993}$/,
    { keyField: ['_id'], dialect: 'mongodb' },
  ],
  ['wrappers of DynamoDB get a note', DYNAMO, /--dialect dynamodb/],
  [
    '--dialect dynamodb removes them',
    DYNAMO,
    'a {"id":"a","m":{"S":[1.50,null,false]},"s":[1]}',
    { dialect: 'dynamodb' },
  ],
  [
    'the lines of an export are refused',
    '{"key":"a","value":{"n":1}}\n',
    /^f looks like.*without --key-field[^|]*$/,
    BY_KEY,
  ],
  [
    'an export that a spreadsheet has saved is refused whole',
    SAVED_EXPORT,
    /^[^{]*apostrophe.*--dialect rotunda[^{]*$/,
    BY_KEY,
  ],
  [
    '--dialect rotunda reads it',
    SAVED_EXPORT,
    'a {"ok":true,"n":5,"zip":"53111"}|+49 {}',
    { ...BY_KEY, dialect: 'rotunda', ...typed('zip:text') },
  ],
  ['another table with a column key stays text', '\ufeffkey,n\r\na,5\r\n', /a {"key":"a","n":"5"}$/, BY_KEY],
  ['a table that quotes all cells is no export', '"key"\r\n"a"', 'a {"key":"a"}', BY_KEY],
  [
    'an export under other keys gets a note',
    '\ufeffkey,"id"\r\n7,1',
    /--key-field key\|1 {"key":"7","id":1}$/,
  ],
  ['an exported \\N stays text', '\ufeffkey\t"a"\r\nk\t\\N\r\n', 'k {"a":"\\\\N"}', BY_KEY],
]

for (const [title, file, wanted, flags] of CASES)
  test(title, async (t) => {
    const result = await told(file, flags)
    if (typeof wanted === 'string') t.is(result, wanted)
    else t.regex(result, wanted)
  })

test('--short-rows reads a trimmed table like the whole one', async (t) => {
  const row = fc.array(fc.constantFrom('', '', '5', '"6"'), { minLength: 3, maxLength: 3 })
  const flags = fc.constantFrom<Flags>({}, typed('c:number'), { dialect: 'postgres-csv' })
  await fc.assert(
    fc.property(fc.array(row, { maxLength: 3 }), flags, async (rows, given) => {
      const whole = `id,a,b,c\n${rows.map((cells, id) => `${id},${cells}\n`).join('')}`
      t.is(await told(whole.replace(/,+$/gm, ''), { ...given, shortRows: true }), await told(whole, given))
    }),
    { numRuns: 30 },
  )
})

test('cells that differ only in trailing zeros or an exponent are advised no type', async (t) => {
  const cells = ['3', '3.0', '3.00', '3.1', '3.10', '3.100', '3e0', '31E2', '3100']
  for (const [at, one] of cells.entries())
    for (const other of cells.slice(at + 1))
      if (Number(one) === Number(other)) t.notRegex(await told(`id,v\na,${one}\nb,${other}`), /--types/)
})
