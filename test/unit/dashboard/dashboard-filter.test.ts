/** What is typed into the dashboard's filter becomes a query. */
import test from 'ava'
import { joinFields } from '../../../src/common/index-fields.js'
import { parseTypedFields, typedFields } from '../../../src/common/typed-fields.js'
import {
  equalsOf,
  fieldsOf,
  GROUPED,
  headsOf,
  missHint,
  mistakeIn,
  type Range,
  termsOf,
} from '../../../src/dashboard/data/filter.js'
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
    index: ['f', `${GROUPED}f`, 'f,g', `${GROUPED}f,g`],
    prefix: ['a', 'a/', '/', 'a/b/'],
    start: ['a'],
    end: ['z'],
    equals: ['"x"'],
    equals2: ['"y"'],
    from: ['"a"'],
    below: ['"z"'],
    startsWith: ['"x"'],
  }
  let ranges: Record<string, string>[] = [{}]
  for (const [name, texts] of Object.entries(choices))
    ranges = ranges.flatMap((range) => [range, ...texts.map((text) => ({ ...range, [name]: text }))])
  // A gap has no form in a request.
  ranges = ranges.filter(({ equals, equals2 }) => equals || !equals2)
  const isTaken = (range: Record<string, string>) => {
    const [prefix, start, end] = [range.prefix, range.start, range.end].map((text) => Buffer.from(text ?? ''))
    const [fields, terms] = [fieldsOf(range), equalsOf(range)]
    const index = range.index && joinFields(fields)
    const equals = range.equals && (terms.length > 1 ? `[${terms}]` : terms[0])
    const texts: Record<string, string | undefined> = { ...range, index, equals }
    try {
      queryOf(
        (name) => texts[name],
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

test('the values of several fields give each combination of their terms, and may leave no gap', (t) => {
  t.deepEqual(headsOf({ index: 'a,b,c', equals: 'x', equals2: '7' }), [
    ['x', 7],
    ['x', '7'],
  ])
  t.regex(mistakeIn({ index: 'a,b,c', equals: 'x', equals3: '7' })!, /Type a value for b/)
})

test('fields with commas and backslashes are read as they are shown', (t) => {
  t.is(typedFields(joinFields(['a.b', 'c,d', 'e\\f'])), 'a.b,c\\,d,e\\f')
  const names = ['a', 'a,b', ',', '\\', 'a\\,b', '\\\\,\\']
  for (const one of names)
    for (const fields of [[one], ...names.map((other) => [one, other])])
      t.deepEqual(parseTypedFields(typedFields(joinFields(fields))), fields)
})
