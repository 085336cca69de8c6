/** The limit of terms in an indexed field, for puts. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { mayHaveTooManyTerms, withinTermLimit } from '../../../../src/node/6-features/indexes/term-limit.js'
import { termsOfValue } from '../../../../src/protocol/indexes/extract.js'
import { DocumentReplica } from '../../../support/model/document-replica.js'

const LIMIT = limits.indexTerms
const numbers = (length: number) => Array.from({ length }, (_, at) => at)

/** `found` is the outcome of a read of the key. */
function verdict(json: object, found: object = { status: 'ok' }, paths = [['v']]): string {
  const value = Buffer.from(JSON.stringify(json))
  if (!mayHaveTooManyTerms(value)) return 'written'
  const outcomes: string[] = []
  const node = {
    replica: { indexBuilds: { pathsOf: () => paths } },
    coordinator: { get: (_: unknown, done: (outcome: object) => void) => done(found) },
  }
  withinTermLimit(
    node as never,
    { bucket: value, key: value, value, deadlineMs: 1 },
    ({ code, begun }) => outcomes.push(`${code}, begun: ${begun}`),
    () => outcomes.push('written'),
  )
  return outcomes.join()
}

const REFUSED = 'TOO_LARGE, begun: false'

test('a put is refused with any number of distinct terms beyond the limit, in any indexed field', (t) => {
  for (const length of [LIMIT + 1, LIMIT + 2, 3 * LIMIT]) t.is(verdict({ v: numbers(length) }), REFUSED)
  t.is(verdict({ v: 1, in: { w: numbers(LIMIT + 1) } }, undefined, [['v'], ['in', 'w']]), REFUSED)
  t.is(verdict({ v: numbers(LIMIT), other: numbers(2 * LIMIT) }), 'written')
  t.is(verdict({ v: Array(2 * LIMIT).fill(1) }), 'written')
})

test('a field that is beyond the limit already may stay so or shrink, and an unread one is not guessed', (t) => {
  const replica = new DocumentReplica('a')
  replica.put(JSON.stringify({ v: numbers(LIMIT + 5) }))
  const found = { status: 'ok', object: replica.object }
  t.deepEqual(
    [4, 5, 6].map((more) => verdict({ v: numbers(LIMIT + more) }, found)),
    ['written', 'written', REFUSED],
  )
  const failed = { status: 'error', code: 'TIMEOUT' }
  t.is(verdict({ v: numbers(LIMIT + 1) }, failed), 'TIMEOUT, begun: false')
  t.is(verdict({ v: numbers(LIMIT), other: 1 }, failed), 'written')
})

test('only the own fields of a JSON object have terms, also behind spaces or a byte-order mark', (t) => {
  const count = (text: string | Buffer, ...path: string[]) => termsOfValue(Buffer.from(text), path).length
  for (const start of ['', ' ', '\n', '\r', '\t', '\ufeff'])
    t.is(count(`${start}{"v":[1,"a",true,[2],{}]}`, 'v'), 3)
  for (const text of ['{"v":1', ' [1]', ' "text"', ' null', '{"w":1}', Buffer.from('{"v":"\xff"}', 'latin1')])
    t.is(count(text, 'v'), 0)
  t.deepEqual(
    [count('{"v":[1]}', 'v', '0'), count('{"v":"a"}', 'v', 'length'), count('{"v":null}', 'v', 'w')],
    [0, 0, 0],
  )
})
