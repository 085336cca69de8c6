/** What is typed into the dashboard's filter becomes a query. */
import test from 'ava'
import { GROUPED, missHint, mistakeIn, type Range, termsOf } from '../../../src/dashboard/data/filter.js'
import { queryOf } from '../../../src/server/indexes.js'

test('termsOf has every value that the table shows as the text', (t) => {
  t.deepEqual(termsOf('paid'), ['paid'])
  t.deepEqual(termsOf('1.10'), [1.1, '1.10'])
  t.deepEqual(termsOf('null'), [null, 'null'])
  t.deepEqual(termsOf('"a "'), ['a ', '"a "'])
  t.deepEqual(termsOf('a\\u0085\\u0041'), ['a\u0085\\u0041', 'a\\u0085\\u0041'])
  t.deepEqual(termsOf('10000000000000000001'), ['10000000000000000001'])
  t.regex(missHint({ equals: '10000000000000000001' })!, /Only texts were searched/)
})

test('mistakeIn refuses exactly the combinations that a node refuses', (t) => {
  const choices = {
    index: ['f', `${GROUPED}f`],
    prefix: ['a', 'a/', '/', 'a/b/'],
    start: ['a'],
    end: ['z'],
    equals: ['"x"'],
    from: ['"a"'],
    below: ['"z"'],
    startsWith: ['"x"'],
  }
  let ranges: Record<string, string>[] = [{}]
  for (const [name, texts] of Object.entries(choices))
    ranges = ranges.flatMap((range) => [range, ...texts.map((text) => ({ ...range, [name]: text }))])
  const isTaken = (range: Record<string, string>) => {
    const [prefix, start, end] = [range.prefix, range.start, range.end].map((text) => Buffer.from(text ?? ''))
    try {
      queryOf(
        (name) => range[name]?.replace(GROUPED, ''),
        { prefix: prefix!, start: start!, end: end! },
        range.index?.startsWith(GROUPED),
      )
      return true
    } catch {
      return false
    }
  }
  t.deepEqual(
    ranges.filter((range) => isTaken(range) !== (mistakeIn(range as Range) === undefined)),
    [],
  )
})
