import test from 'ava'
import * as fc from 'fast-check'
import { decodeText, placeText, readTextFile, TextFileError } from '../../../src/io/text-file.js'

const text = '{"zone": "Größe 😀"}\r\n'
const mark = '\uFEFF'

function bigEndian(content: string): Buffer {
  return Buffer.from(content, 'utf16le').swap16()
}

test('UTF-8 with and without a mark, and UTF-16 with one in either order, are the same text', async (t) => {
  for (const bytes of [
    Buffer.from(text),
    Buffer.from(mark + text),
    Buffer.from(mark + text, 'utf16le'),
    bigEndian(mark + text),
  ])
    t.is(decodeText(bytes), text)
  t.is(decodeText(Buffer.alloc(0)), '')
  const anyText = fc.string({ unit: 'grapheme' }).filter((content) => !/[\0\uFEFF]/.test(content))
  await fc.assert(
    fc.property(anyText, (content) => {
      t.is(decodeText(Buffer.from(content)), content)
      t.is(decodeText(Buffer.from(mark + content, 'utf16le')), content)
    }),
  )
})

const refused = test.macro((t, bytes: Buffer, about: RegExp) => {
  const error = t.throws(() => decodeText(bytes), { instanceOf: TextFileError, message: about })
  t.regex(error.message, /: save it as UTF-8$/)
})

test(
  'a code page is refused with the place of the first letter that is none',
  refused,
  Buffer.from('{\n  "data": "Größe"}', 'latin1'),
  /^is not in UTF-8 \(line 2, column 14\)/,
)
test('a character that is cut off', refused, Buffer.from('Größe').subarray(0, 3), /line 1, column 3/)
test('a cut-off replacement character', refused, Buffer.from(`${mark}a\uFFFD`).subarray(0, -1), /column 2/)
test('UTF-16 without a mark', refused, Buffer.from(text, 'utf16le'), /UTF-16 without a byte-order mark/)
test('the same in the other order', refused, bigEndian(text), /UTF-16 without a byte-order mark/)
test('UTF-16 that ends within a character', refused, Buffer.from([0xff, 0xfe, 0x41]), /is not valid UTF-16/)
test('UTF-16 with half a pair', refused, Buffer.from(`${mark}a\ud83d`, 'utf16le'), /is not valid UTF-16/)
test('UTF-32', refused, Buffer.from([0xff, 0xfe, 0, 0, 0x41, 0, 0, 0]), /UTF-32/)

test('the replacement character is one like any other', (t) => {
  t.is(decodeText(Buffer.from('a\uFFFDb')), 'a\uFFFDb')
  t.throws(() => decodeText(Buffer.concat([Buffer.from('\uFFFD'), Buffer.of(0xff)])), { message: /column 2/ })
})

test('places are those of editors: lines of every system, characters and not their halves', (t) => {
  t.is(placeText(''), 'line 1, column 1')
  t.is(placeText('a\nb\r\nc\rd😀'), 'line 4, column 3')
})

test('a file that cannot be read is said to be what it is, and one that is too large is none', (t) => {
  const failing = (code: string) => () => {
    throw Object.assign(new Error('no'), { code })
  }
  const message = (code: string) => t.throws(() => readTextFile('x', 9, failing(code)))!.message
  t.is(message('ENOENT'), 'does not exist')
  t.is(message('EISDIR'), 'is a directory, not a file')
  t.is(message('EACCES'), 'may not be read by this user')
  t.is(message('EIO'), 'cannot be read (EIO)')
  t.is(
    readTextFile('x', 9, () => Buffer.from('123456789')),
    '123456789',
  )
  t.throws(() => readTextFile('x', 9, () => Buffer.from('1234567890')), { message: /too large/ })
})
