import test from 'ava'
import * as fc from 'fast-check'
import { JsonSyntaxError, parseJsonObject } from '../../../src/cli/json-object.js'

/** The result of JSON.parse; undefined if it throws or gives no object. */
function byNode(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && !Array.isArray(value) ? (value ?? undefined) : undefined
  } catch {
    return undefined
  }
}

function byUs(text: string): unknown {
  try {
    return Object.fromEntries(parseJsonObject(text).map(({ name, value }) => [name, value]))
  } catch (error) {
    if (error instanceof JsonSyntaxError) return undefined
    throw error
  }
}

test('it takes what JSON.parse takes, and makes the same of it', async (t) => {
  const object = fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 5 }))
  await fc.assert(
    fc.property(object, fc.constantFrom('', ' ', '\t', '  \r\n'), (value, indent) => {
      const text = JSON.stringify(value, undefined, indent)
      t.deepEqual(byUs(text), byNode(text))
    }),
  )
})

test('it refuses what JSON.parse refuses', async (t) => {
  const pieces = ['{', '}', '[', ']', ',', ':', '"', '"a"', '"\\u00e4"', '"\\x"', "'", '1', '-', '01', '1.', '1e5', ' ', '\n', 'true', 'nul', '\u0001', '\u007f', '\ud800', '/'] // biome-ignore format: one row
  const wellFormed = fc.constantFrom('{"a":1', '{"a":[', '{', '')
  await fc.assert(
    fc.property(wellFormed, fc.array(fc.constantFrom(...pieces), { maxLength: 8 }), (start, rest) => {
      const text = start + rest.join('')
      t.deepEqual(byUs(text), byNode(text), text)
    }),
    { numRuns: 2_000 },
  )
})

test('a name that is there twice is there twice, each with its place', (t) => {
  t.deepEqual(parseJsonObject('{"a": 1,\n "a": 2}'), [
    { name: 'a', value: 1, at: 1 },
    { name: 'a', value: 2, at: 10 },
  ])
})

const mistaken = test.macro((t, text: string, at: number, about: RegExp) => {
  const error = t.throws(() => parseJsonObject(text), { instanceOf: JsonSyntaxError, message: about })
  t.is(error.at, at)
})

test(
  'a comma that is missing',
  mistaken,
  '{"a": 1 "b": 2}',
  8,
  /^a comma or a closing brace \} .*, not "\\""$/,
)
test('a comma too many', mistaken, '{"a": 1,}', 8, /^the comma before this \} must go$/)
test('a comma too many in a list', mistaken, '{"a": [1, ]}', 10, /^the comma before this \] must go$/)
test(
  'a file that ends too early',
  mistaken,
  '{"a": 1\n',
  8,
  /^a comma or a closing brace \} .* the file ends$/,
)
test('a comment', mistaken, '{ // the name\n "a": 1}', 2, /JSON has no comments/)
test('quotes of a word processor', mistaken, '{“a”: 1}', 1, /straight double quotes/)
test('a value in single quotes', mistaken, `{"a": 'b'}`, 6, /straight double quotes/)
test('a name without quotes', mistaken, '{a: 1}', 1, /^a name in double quotes is expected here, not "a"$/)
test('a path of Windows', mistaken, '{"a": "C:\\data"}', 9, /backslash is written twice/)
test('a text without its end', mistaken, '{"a": "b\n}', 6, /closing double quote is missing/)
test('a second object', mistaken, '{}{}', 2, /^nothing more is expected here/)
test('a list in a list, and so on', mistaken, `{"a": ${'['.repeat(100)}`, 37, /too deep/)
test('nesting beyond the stack', mistaken, `{"a": ${'['.repeat(1e6)}`, 37, /too deep/)
test('an equals sign for a colon', mistaken, '{"a" = 1}', 5, /^a colon is expected here, not "="$/)
test('a semicolon for a comma', mistaken, '{"a": true;}', 10, /^a comma or a closing brace \} .*, not ";"$/)
test('a literal where no value belongs', mistaken, '{"a": 1true;}', 7, /^a comma or a closing brace \} /)
test('a word without quotes in a list', mistaken, '{"a": [b]}', 7, /^a value is expected here, not "b"$/)
test('a list closed by a brace', mistaken, '{"a": [1}', 8, /^a comma or a closing bracket \] /)
test('a number that ends in a point', mistaken, '{"a": 1.}', 6, /lacks its last digits/)
test('a tab in a string', mistaken, '{"a": "\t"}', 7, /control character/)
test('a list instead of an object', mistaken, ' [1]', 1, /^\{ is expected here/)

test('a long text is read', (t) => {
  const long = 'x'.repeat(1024 * 1024)
  t.is(parseJsonObject(JSON.stringify({ long }))[0]!.value, long)
})
