/** The table of the view Data: its columns, and the names of its keys. */

import test from 'ava'
import * as fc from 'fast-check'
import { columnsOf } from '../../../src/dashboard/data/columns.js'
import { nameOf, visible } from '../../../src/dashboard/data/names.js'

const page = (...values: unknown[]) => values.map((value) => [{ value: Buffer.from(JSON.stringify(value)) }])

test('columnsOf prefers the fields that differ between rows, and offers the others', (t) => {
  const row = (at: number) => ({ same: 1, a: at, b: at, c: at, d: at, e: { at }, [`own${at}`]: 1 })
  const { usual, offered } = columnsOf(page(...[0, 1, 2, 3, 4].map(row)))
  t.deepEqual(usual, [...'abcde'])
  t.true(offered.includes('same') && offered.includes('own4'))
})

test('columnsOf shows the members in which nested objects differ', (t) => {
  const { rows } = columnsOf(page(...[1, 2].map((at) => ({ cookie: { age: 9, at }, same: { a: 1 } }))))
  t.deepEqual([...rows[1]!.values()], ['{"at":2,…}', '{"a":1}'])
})

test('columnsOf gives no fields to siblings and to values that are no objects', (t) => {
  const values = [...page([1], 'a'), page({ a: 1 }, { a: 2 }).flat(), [{ value: Buffer.from('{no') }]]
  t.deepEqual(columnsOf(values), { rows: values.map(() => undefined), offered: [], usual: [] })
})

test('different names look different in a browser', async (t) => {
  const units = ['e', 'é', '\u0301', ' ', '\n', '\u00a0', '\u200b', '\u200e', '\ufe0f', '\u{e0041}']
  const name = fc.string({ unit: fc.constantFrom(...units), minLength: 1, maxLength: 3 })
  const look = (text: string) =>
    text
      .replace(/\p{DI}/gu, '')
      .replace(/\s+/g, ' ')
      .trim()
      .normalize()
  const names = new Set(await fc.sample(name, { numRuns: 2_000 }))
  t.is(new Set([...names].map((one) => look(nameOf(one)))).size, names.size)
  t.deepEqual(['a b', 'é', 'a ', 'a\u00a0b', 'e\u0301'].map(visible), [
    'a b',
    'é',
    '"a "',
    '"a\\u00a0b"',
    '"e\\u0301"',
  ])
})

test('nameOf spells odd keys as rotunda list does', (t) => {
  t.deepEqual(['alice ', '--key64 a', Uint8Array.of(0xf8)].map(nameOf), [
    '--key64 YWxpY2Ug',
    '--key64 LS1rZXk2NCBh',
    '--key64 -- -A',
  ])
})
