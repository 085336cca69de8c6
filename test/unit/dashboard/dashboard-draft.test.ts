/** An edit in the dashboard changes only what was typed, also when it is moved to a newer value. */

import test from 'ava'
import * as fc from 'fast-check'
import { changedFields, editable, rebased } from '../../../src/dashboard/data/draft.js'

const text = fc.string({
  unit: fc.constantFrom('a', ' ', '\t', '\n', '\r', '\r\n', '␍', '␎', '\ufeff', '$&', '😀'),
})
const space = fc.constantFrom('', '', '', ' ', '\t', '\n', '\r\n')

test('editable keeps every byte that was not typed', async (t) => {
  const plain = fc.tuple(text, text).map((parts) => parts.join('twise'))
  const json = fc
    .tuple(fc.json(), space, space)
    .map(([value, gap, end]) => `{"a":${gap}"twise","\\u00e9":1.10,"b":${value}}${end}`)
  const property = fc.property(fc.oneof(plain, json), (stored) => {
    const { shown, toStored } = editable(stored)
    const inTextArea = shown.replace(/\r\n?/g, '\n')
    return toStored(inTextArea.replace('twise', 'twice')) === stored.replace('twise', 'twice')
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})

test('editable shows the invisible characters of JSON as escapes, and stores them as they were', async (t) => {
  const pieces = fc.array(fc.constantFrom('a', '\u0085', '\u200e', '\\u200e', '\\u200E', '\\\\', 'u0085'))
  await fc.assert(
    fc.property(pieces, (all) => {
      const stored = `{"a":"${all.join('')}"}`
      const { shown, toStored } = editable(stored)
      return toStored(shown) === stored && !shown.includes('\u0085')
    }),
  )
  t.is(editable('["\u200e"]').shown, '[\n  "\\u200e"\n]')
})

test('changedFields leaves out what is equal, and keeps the digits of numbers', (t) => {
  const base = '{"a":{"b":1,"c":[1]},"d":{"e":1},"id":10000000000000000001,"gone":{}}'
  const mine = '{"id": 10000000000000000002, "a": {"c": [ 1 ], "b": 2}, "d": { "e": 1 }, "new": {}}'
  t.deepEqual(changedFields(base, mine), [
    '{"a":{"b":1},"id":10000000000000000001,"gone":{}}',
    '{"id":10000000000000000002,"a":{"b":2},"new":{}}',
  ])
})

test('editable ends a new line as the others end', (t) => {
  t.is(editable('a\r\nb').toStored('a\nb\nc'), 'a\r\nb\r\nc')
  t.is(editable('a\r\nb\n').shown, 'a␍\nb\n')
})

test('rebased keeps the fields that either side changed, and refuses those that both did', async (t) => {
  const field = fc.constantFrom(undefined, 1, '', [1])
  const fields = fc.array(fc.tuple(field, field, field), { maxLength: 4 })
  const json = (values: unknown[]) => JSON.stringify({ nested: { ...values } })
  const property = fc.property(fields, (all) => {
    const side = (at: number) => json(all.map((values) => values[at]))
    const merged = rebased(side(0), side(1), side(2))
    if (all.some((values) => new Set(values).size === 3)) return merged === undefined
    return (
      JSON.stringify(JSON.parse(merged!)) ===
      json(all.map(([base, mine, theirs]) => (mine === base ? theirs : mine)))
    )
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})

test('rebased keeps the spelling of JSON, and drops no repeated name', (t) => {
  t.is(rebased('{"a": 1}', '{"a": 1.10}', '{"\\u00e9":1e400,"a":1}\n'), '{"\\u00e9":1e400,"a":1.10}\n')
  t.is(rebased('{"a":1}', '{"a":2}', '{"a":1,"b":1,"b":2}'), undefined)
})

test('rebased keeps the lines that either side added or removed, or refuses', async (t) => {
  const base = [...'abcdefgh']
  const change = fc.tuple(fc.nat(8), fc.nat(2), fc.boolean())
  const changed = ([at, removed, adds]: [number, number, boolean], line: string) =>
    base.toSpliced(at, removed, ...(adds ? [line] : []))
  const property = fc.property(change, change, (one, other) => {
    const [mine, theirs] = [changed(one, 'mine'), changed(other, 'theirs')]
    const merged = rebased(base.join('\n'), mine.join('\n'), theirs.join('\n'))?.split('\n')
    if (merged === undefined) return Math.abs(one[0] - other[0]) < 2
    const shows = (side: string[], rival: string[], foreign: string) =>
      `${merged.filter((line) => line !== foreign)}` ===
      `${side.filter((line) => rival.includes(line) || !base.includes(line))}`
    return shows(mine, theirs, 'theirs') && shows(theirs, mine, 'mine')
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})
