/** Import reads files as people save them, and export never writes outside its directory. */
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { gzipSync } from 'node:zlib'
import test, { type ExecutionContext } from 'ava'
import { entryIn, lineOf, type Version } from '../../../src/cli/commands/import-export/entry.js'
import { Writer } from '../../../src/cli/commands/import-export/import.js'
import { linesOf } from '../../../src/cli/commands/import-export/lines.js'
import { oldestFirst } from '../../../src/cli/commands/import-export/siblings.js'
import { partsOf, toDirectory } from '../../../src/cli/commands/import-export/sinks.js'
import type { Client } from '../../../src/client/client.js'
import { RotundaError } from '../../../src/client/errors.js'
import { scratchFolder } from '../../support/scratch.js'

const bytes = (text: string) => Buffer.from(text)
const textIn = (line: string) => Buffer.from(entryIn(line).versions[0]!.value).toString()

function comesBack(t: ExecutionContext, line: string, version: Version): void {
  const entry = { key: bytes('a'), versions: [version] }
  t.is(lineOf(entry), line)
  const [read] = entryIn(line).versions
  t.deepEqual(Buffer.from(read!.value), Buffer.from(version.value))
  t.is(read!.contentType, version.contentType)
  t.deepEqual(read!.meta, version.meta)
}

test('a text', comesBack, '{"key":"a","value":"käse\\n"}', { value: bytes('käse\n') })
test('a text with its type', comesBack, '{"key":"a","value":"1","contentType":"text/plain"}', {
  value: bytes('1'),
  contentType: 'text/plain',
})
test('bytes', comesBack, '{"key":"a","value64":"AP8="}', { value: Buffer.of(0, 255) })
test('JSON stays as it is written', comesBack, '{"key":"a","value":{"a" : [1.0, 12345678901234567890]}}', {
  value: bytes('{"a" : [1.0, 12345678901234567890]}'),
  contentType: 'application/json',
})
test(
  'a text of JSON keeps its quotes',
  comesBack,
  '{"key":"a","value":"\\"b\\"","contentType":"application/json"}',
  { value: bytes('"b"'), contentType: 'application/json' },
)
test(
  'JSON on several lines stays on one',
  comesBack,
  '{"key":"a","value":"{\\n}","contentType":"application/json"}',
  { value: bytes('{\n}'), contentType: 'application/json' },
)
test('meta', comesBack, '{"key":"a","value":"","meta":{"colour":"red"}}', {
  value: bytes(''),
  meta: { colour: 'red' },
})

test('concurrent versions are all there, in their order', (t) => {
  const versions = [{ value: bytes('2') }, { value: bytes('[1,{}]'), contentType: 'application/json' }]
  const line = lineOf({ key: Buffer.of(255), versions })
  t.is(line, '{"key64":"_w","versions":[{"value":"2"},{"value":[1,{}]}]}')
  t.deepEqual(oldestFirst(versions), oldestFirst(versions.toReversed()))
  const read = entryIn(line)
  t.deepEqual(read.key, Buffer.of(255))
  t.deepEqual(
    read.versions.map(({ value }) => Buffer.from(value).toString()),
    ['2', '[1,{}]'],
  )
})

test('the value is found wherever it stands', (t) => {
  t.is(textIn(' { "value" : [ "}", {"value": 1e400} ] , "key" : "a\\"," } '), '[ "}", {"value": 1e400} ]')
  t.is(textIn('{"key":"a","value":1,"value":2.50}'), '2.50')
  t.is(textIn('{"key":"a","value":null}'), 'null')
})

function isNone(t: ExecutionContext, line: string, why: RegExp): void {
  t.throws(() => entryIn(line), { name: 'InvalidEntry', message: why })
}

test('a number is no key', isNone, '{"key":17,"value":""}', /write it as a string, "17"$/)
test('a line that is cut off', isNone, '{"key":"a","val', /column 12.*closing double quote/)
test('single quotes', isNone, "{'key':'a'}", /column 2.*straight double quotes/)
test(
  'a field that nobody knows',
  isNone,
  '{"key":"a","value":"","ttl":5}',
  /"ttl" is unknown; the fields are key,/,
)
test('no value', isNone, '{"key":"a"}', /^it has no value$/)
test('no base64', isNone, '{"key":"a","value64":"ä"}', /^its value64 is not base64$/)
test('an empty list of versions', isNone, '{"key":"a","versions":[]}', /versions/)
test('lines that end in CR alone', isNone, '{"key":"a","value":""}\r{"key":"b","value":""}\r', /CR alone/)
test('CSV', isNone, 'key,value', /not a JSON object such as/)

async function read(content: Uint8Array, pieceBytes = 3): Promise<(string | undefined)[]> {
  async function* pieces() {
    for (let at = 0; at < content.length; at += pieceBytes)
      yield Buffer.from(content.subarray(at, at + pieceBytes))
  }
  const found: (string | undefined)[] = []
  for await (const { number, text } of linesOf(pieces(), 'f')) found[number - 1] = text
  return found
}

test('lines as people save them', async (t) => {
  const text = '{"key":"ä"}\r\n\r\n"€𝄞"'
  const lines = ['{"key":"ä"}', '', '"€𝄞"']
  const marked = `\ufeff${text}`
  t.deepEqual(await read(bytes(text)), lines)
  t.deepEqual(await read(bytes(marked)), lines)
  t.deepEqual(await read(Buffer.from(marked, 'utf16le')), lines)
  t.deepEqual(await read(Buffer.from(marked, 'utf16le').swap16()), lines)
  t.deepEqual(await read(gzipSync(marked)), lines)
  t.deepEqual(await read(bytes('')), [])
  t.deepEqual(await read(Buffer.from('a\nb\xe4\nc', 'latin1')), ['a', undefined, 'c'])
})

test('what cannot be read as lines is called by its name', async (t) => {
  await t.throwsAsync(read(gzipSync('abcdefgh').subarray(0, 20)), {
    message: /^f is compressed with gzip, and damaged/,
  })
  await t.throwsAsync(read(Buffer.from('28b52ffd00', 'hex')), {
    message: /^f is compressed with zstd: unpack it/,
  })
  await t.throwsAsync(read(Buffer.from('{"key"', 'utf16le')), { message: /UTF-16 without/ })
})

test('which keys are paths below a directory', (t) => {
  const isPath = (key: string, platform: NodeJS.Platform = 'linux') => {
    try {
      return partsOf(bytes(key), platform).join('/') === key
    } catch {
      return false
    }
  }
  for (const key of ['..', '.', '/a', 'a/', 'a//b', 'a/../b', '../a', 'a\0', 'a'.repeat(256)])
    t.false(isPath(key), key)
  for (const key of ['a', 'a/b.txt', '..a', '.hidden', 'C:']) t.true(isPath(key), key)
  for (const key of ['C:', 'C:/a', 'a\\..\\b', 'nul.txt', 'a.', 'a ', 'a?'])
    t.false(isPath(key, 'win32'), key)
  t.throws(() => partsOf(Buffer.of(255)), { name: 'InvalidEntry' })
})

const onPosix = process.platform === 'win32' ? test.skip : test

onPosix('no link leads an export out of its directory, and no key takes the place of another', async (t) => {
  const directory = scratchFolder(t)
  const [to, outside] = [join(directory, 'to'), join(directory, 'outside')]
  mkdirSync(to)
  mkdirSync(outside)
  symlinkSync(outside, join(to, 'link'))
  writeFileSync(join(outside, 'file'), 'old')
  symlinkSync(join(outside, 'file'), join(to, 'file'))
  const sink = await toDirectory(to)
  const make = (key: string, value = 'new') =>
    sink.make({ key: bytes(key), versions: [{ value: bytes(value) }] })
  await t.throwsAsync(make('link/new/er'), { name: 'InvalidEntry' })
  await t.throwsAsync(make('file'), { name: 'InvalidEntry' })
  t.deepEqual([readdirSync(outside), readFileSync(join(outside, 'file'), 'utf8')], [['file'], 'old'])
  await make('a')
  await t.throwsAsync(make('a/b'), { name: 'InvalidEntry', message: /^"a" is a file or a link/ })
  await make('c/d')
  await t.throwsAsync(make('c'), { name: 'InvalidEntry', message: /directory has its name/ })
  await make('a', 'newer')
  t.is(readFileSync(join(to, 'a'), 'utf8'), 'newer')
})

test('keys that differ only in case get a file each, or the later one is reported', async (t) => {
  const to = scratchFolder(t)
  // The second export finds the files of the first.
  for (const round of [1, 2]) {
    const sink = await toDirectory(to)
    const written: string[] = []
    for (const key of ['Ann', 'Dir/a', 'Maße', 'ann', 'dir/b', 'maße'])
      await sink.make({ key: bytes(key), versions: [{ value: bytes(key + round) }] }).then(
        () => written.push(key),
        ({ message }) =>
          t.regex(message, /^"(Ann|Dir|Maße)" is there, and the file system does not tell them apart/),
      )
    t.deepEqual(written.slice(0, 3), ['Ann', 'Dir/a', 'Maße'])
    t.is(written.length, readdirSync(to).length)
    for (const key of written) t.is(readFileSync(join(to, key), 'utf8'), key + round)
  }
})

test('an import writes siblings again while the clocks of the nodes mix up their order', async (t) => {
  async function imported(behindMs: number) {
    let stored: Version[] = []
    // The second version reaches a node whose clock is behind.
    const call = async ({ op, value, replace }: { op: string; value: Buffer; replace: boolean }) => {
      const writtenAt = new Date(Date.now() - (replace ? 0 : behindMs)).toISOString()
      if (op === 'put') stored = [...(replace ? [] : stored), { value, writtenAt }]
      return { versions: stored }
    }
    const writer = new Writer({ call, deadline: () => {}, operation: () => 'o' } as unknown as Client, 'b')
    const entry = entryIn('{"key":"a","versions":[{"value":"open"},{"value":"closed"}]}')
    await writer.store(Readable.from([{ place: 'line 1', key: entry.key, bytes: 1, entry: () => entry }]))
    return {
      newest: `${oldestFirst(stored).at(-1)!.value}`,
      reasons: writer.leftOut.told.map(({ reason }) => reason),
    }
  }
  t.deepEqual(await imported(30), { newest: 'closed', reasons: [] })
  t.regex(`${(await imported(3_600_000)).reasons}`, /did not keep their order.*rotunda doctor/)
})

test('an import ends when nobody answers any more, and waits for nothing', async (t) => {
  let calls = 0
  const call = (_: unknown, __: boolean, signal: AbortSignal) => {
    if (++calls > 64) return new Promise((_resolve, reject) => signal.addEventListener('abort', reject))
    return Promise.reject(new RotundaError({ code: 'UNREACHABLE', message: 'no node could be reached' }))
  }
  const deadline = ({ signal }: { readonly signal: AbortSignal }) => signal
  const writer = new Writer({ call, deadline, operation: () => 'o' } as unknown as Client, 'b')
  async function* items() {
    for (let line = 1; line <= 100_000; line++) {
      const entry = { key: bytes(`${line}`), versions: [{ value: bytes('x') }] }
      yield { place: `line ${line}`, key: entry.key, bytes: 1, entry: () => entry }
    }
  }
  await t.throwsAsync(writer.store(items()), {
    name: 'Fault',
    message: /^UNREACHABLE: no node could be reached/,
  })
  t.true(calls < 1_000, `${calls}`)
  t.is(writer.keys, 0)
})
