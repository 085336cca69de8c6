/** The dashboard's formatting must not change a value that is written back. */

import test from 'ava'
import * as fc from 'fast-check'
import { withoutSpaces } from '../../../src/common/encoding/json-scan.js'
import { readable, reindented } from '../../../src/dashboard/data/value-text.js'

const bytes = (text: string) => new TextEncoder().encode(text)

test('JSON gets a line for each member, and keeps numbers and names as they are', (t) => {
  const json = '{"a":[1e400,-0.10,{}],"a":12345678901234567890,"b":"x, {y}: \\"z\\"","c":[ ]}'
  const shown = `{
  "a": [
    1e400,
    -0.10,
    {}
  ],
  "a": 12345678901234567890,
  "b": "x, {y}: \\"z\\"",
  "c": []
}`
  t.is(reindented(json), shown)
  t.is(withoutSpaces(shown), json.replace('[ ]', '[]'))
  t.is(reindented('{"a":'), undefined)
})

test('any JSON comes back from it as it was', async (t) => {
  await fc.assert(
    fc.property(fc.json(), (json) => withoutSpaces(reindented(json)!) === JSON.stringify(JSON.parse(json))),
  )
  t.is(reindented('"{,"'), '"{,"')
})

test('text is text, and whatever else there is is shown in hex', (t) => {
  t.deepEqual(readable(bytes('two\nlines'), 'text/plain'), { kind: 'text', text: 'two\nlines', isCut: false })
  t.is(readable(bytes('{"a":1}'), 'application/octet-stream').kind, 'json')
  t.is(readable(bytes('{not json}'), 'application/json').kind, 'text')
  t.deepEqual(readable(new Uint8Array([0, 255]), 'text/plain'), {
    kind: 'bytes',
    text: '00 ff',
    isCut: false,
  })
  t.is(readable(bytes('packed'), 'text/plain', 'gzip').kind, 'bytes')
})

test('JSON with invisible characters stays JSON, and shows them as escapes', (t) => {
  t.like(readable(bytes('["\u0085\u200e"]'), 'application/json'), {
    kind: 'json',
    text: '[\n  "\\u0085\\u200e"\n]',
  })
  t.is(readable(bytes('a\u0085'), 'text/plain').kind, 'bytes')
})

test('of large values the beginning is shown', (t) => {
  const text = readable(bytes('x'.repeat(100_000)), 'text/plain')
  t.like(text, { text: 'x'.repeat(4_000), isCut: true })
  const hex = readable(new Uint8Array(100_000), 'image/png')
  t.true(hex.isCut)
  t.is(hex.text.split('\n').length, 32)
})
