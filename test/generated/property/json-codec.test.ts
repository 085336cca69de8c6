import test from 'ava'
import * as fc from 'fast-check'
import { jsonText, parseJson } from '../../../src/client/codecs.js'

test('the JSON codec gives every integer back with its digits', async (t) => {
  const integer = fc.oneof(
    fc.bigInt({ min: -(2n ** 70n), max: 2n ** 70n }),
    fc.bigInt({ min: 2n ** 53n - 2n, max: 2n ** 54n }),
  )
  await fc.assert(
    fc.property(integer, (id) => {
      const text = `{"1":"${id}","__proto__":{"ids":[0.5,${id}]}}`
      t.is(jsonText(parseJson(text)), text)
      t.is(`${parseJson(`${id}`)}`, `${id}`)
    }),
  )
})

test('the JSON codec reads each number that it has written as a number', async (t) => {
  const large = fc.double({ min: 2 ** 52, max: 1e22, noNaN: true })
  await fc.assert(
    fc.property(fc.oneof(large, fc.double({ noNaN: true, noDefaultInfinity: true })), (number) => {
      t.deepEqual(parseJson(jsonText([number, -number])), [number, -number])
    }),
  )
})

test('the JSON codec keeps an integer that is beyond every number, or nested deeply', (t) => {
  t.is(parseJson('9'.repeat(400)), 10n ** 400n - 1n)
  const deep = parseJson(`${'['.repeat(1_200)}9007199254740993${']'.repeat(1_200)}`) as unknown[]
  t.deepEqual(deep.flat(Number.POSITIVE_INFINITY), [9007199254740993n])
})

test('the JSON codec refuses a bigint by its size, and not by its digits', (t) => {
  for (const id of [0n, -1n, 2n ** 53n - 1n]) t.throws(() => jsonText({ id }), { message: /a bigint at id/ })
  for (const id of [2n ** 53n, 1234567890123456800n, -1234567890123456789n])
    t.is(String(Object(parseJson(jsonText({ id }))).id), `${id}`)
})

test.serial('a runtime that shows a reviver no source refuses only long integers', (t) => {
  const { parse } = JSON
  JSON.parse = (text, reviver) =>
    parse(text, reviver && ((name, value) => Reflect.apply(reviver, undefined, [name, value])))
  try {
    const numbers = [Number.MAX_VALUE, 1e21, 2 ** 60]
    t.deepEqual(parseJson(jsonText(numbers)), numbers)
    t.throws(() => parseJson('[1234567890123456789]'), { message: /may have rounded/ })
  } finally {
    JSON.parse = parse
  }
})
