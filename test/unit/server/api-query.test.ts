import test from 'ava'
import { RotundaError } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import { Query } from '../../../src/server/http/query.js'
import { classify } from '../../../src/server/http/url.js'
import { number, quorum, TIMEOUT, word } from '../../../src/server/parameter.js'

const KNOWN = new Query({
  r: quorum('r', 'Reads.'),
  w: quorum('w', 'Writes.'),
  timeout: TIMEOUT,
  limit: number('Keys.', 1, 1000, 100),
  versions: word('All of them.', ['true', 'false'], 'false'),
})

const NOTHING = {
  r: undefined,
  w: undefined,
  timeout: limits.defaultTimeoutMs,
  limit: 100,
  versions: 'false',
}

function query(text: string) {
  return KNOWN.read(classify(`/v1/kv/b/k${text}`))
}

/** The message of the BAD_PARAM that `work` throws. */
function refusal(work: () => unknown): string {
  try {
    work()
  } catch (error) {
    if (error instanceof RotundaError && error.code === 'BAD_PARAM') return error.message
    throw error
  }
  throw new Error('nothing was refused')
}

test('no query, an empty one and empty pairs are no parameters', (t) => {
  for (const text of ['', '?', '?&', '?&&']) t.deepEqual(query(text), NOTHING, text)
})

test('an unknown parameter is refused by name, and so is one that is there twice', (t) => {
  t.regex(
    refusal(() => query('?R=1')),
    /"R"/,
  )
  t.regex(
    refusal(() => query('?r=1&q=2')),
    /"q"/,
  )
  t.regex(
    refusal(() => query('?=1')),
    /""/,
  )
  t.regex(
    refusal(() => query('?__proto__=1')),
    /__proto__/,
  )
  t.regex(
    refusal(() => query('?constructor')),
    /constructor/,
  )
  t.regex(
    refusal(() => query('?r=1&r=1')),
    /twice/,
  )
  t.regex(
    refusal(() => query(`?${'x'.repeat(5000)}`)),
    /^.{1,200}$/,
  )
})

test('r and w are a name or a number from 1 up', (t) => {
  for (const name of ['one', 'quorum', 'all'] as const) t.is(query(`?r=${name}`).r, name)
  t.is(query('?w=1').w, 1)
  t.is(query(`?w=${limits.replicas}`).w, limits.replicas)
  t.is(query('').r, undefined)
  t.is(query('?r=%31').r, 1)
  t.is(query('?r=%71uorum').r, 'quorum')
  t.is(query('?timeout=1%3000').timeout, 1000)
  t.is(query('?versions=tru%65').versions, 'true')
  for (const bad of [
    '0',
    `${limits.replicas + 1}`,
    '-1',
    '1.0',
    '01',
    '',
    'ONE',
    '1e0',
    '%2531',
    '%3',
    '%zz',
    '%31%30%30',
    ' 1',
    '9999999999',
  ])
    t.regex(
      refusal(() => query(`?r=${bad}`).r),
      /from 1 to N/,
      bad,
    )
})

test('the timeout has both its bounds', (t) => {
  t.is(query('').timeout, limits.defaultTimeoutMs)
  t.is(query('?timeout=1').timeout, 1)
  t.is(query(`?timeout=${limits.maxTimeoutMs}`).timeout, limits.maxTimeoutMs)
  t.truthy(refusal(() => query('?timeout=0').timeout))
  t.truthy(refusal(() => query(`?timeout=${limits.maxTimeoutMs + 1}`).timeout))
  t.truthy(refusal(() => query('?timeout').timeout))
})

test('numbers stay within what is asked for', (t) => {
  t.is(query('?limit=1000').limit, 1000)
  t.is(query('').limit, 100)
  t.truthy(refusal(() => query('?limit=1001').limit))
})

test('words are taken exactly', (t) => {
  t.is(query('?versions=true').versions, 'true')
  t.is(query('').versions, 'false')
  t.regex(
    refusal(() => query('?versions=1').versions),
    /true or false/,
  )
})
