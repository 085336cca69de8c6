/** What docs/develop/client.md, docs/develop/expiry.md and docs/reference/guarantees.md promise of values. */
import test from 'ava'
import { type SiblingsError, union } from '../../../src/client/node.js'
import { all, rejection, until } from '../client/client-world.js'
import { cluster, cut, db, HOUR_MS, heal, hoursLeft, n1, n3, pause, sides, times } from './cluster.js'

test.serial('a value that was written through one node is read through another', async (t) => {
  t.deepEqual(await n3.bucket('written').get('k'), { found: false, context: null })
  await n1.bucket('written').set('k', { milk: 1 })
  t.like(await n3.bucket('written').get('k'), { found: true, value: { milk: 1 } })
})

test.serial('set after set leaves one version, whichever nodes take them', async (t) => {
  for (const [value, client] of [n1, n3, db].entries()) await client.bucket('sets').set('k', value)
  t.like(await db.bucket('sets').versions('k'), { versions: { length: 1, 0: { value: 2 } } })
})

test.serial("one client's calls of a key take effect in their order, awaited or not", async (t) => {
  const numbers = db.bucket<number>('ordered')
  const [, first, , , second] = await Promise.all([
    numbers.set('k', 1),
    numbers.get('k'),
    numbers.delete('k'),
    numbers.update('k', (n = 10) => n + 1),
    numbers.get('k'),
  ])
  t.deepEqual([first.value, second.value], [1, 11])
})

test.serial("one client's parallel updates all count, and each function runs once", async (t) => {
  const numbers = db.bucket<number>('updated')
  let runs = 0
  const addOne = (n = 0): number => {
    runs++
    return n + 1
  }
  await times(200, () => numbers.update('k', addOne))
  t.deepEqual([(await numbers.get('k')).value, runs], [200, 200])
})

test.serial('a put replaces what its context has seen, and nothing else', async (t) => {
  const texts = db.bucket<string>('puts')
  const { context } = await texts.set('k', 'first')
  for (const text of ['a', 'b']) await texts.put('k', text, { context })
  t.deepEqual((await texts.versions('k')).versions.map(({ value }) => value).sort(), ['a', 'b'])
})

test.serial("a write's context does not cover what another client has replaced", async (t) => {
  const [here, apart] = sides((client) => client.bucket<string>('unseen'))
  const first = await here.put('k', 'milk', { context: null, w: 'all' })
  cut('n3')
  await here.put('k', 'milk, eggs', { context: first.context })
  const { context } = await here.put('k', 'beer', { context: null })
  await apart.put('k', 'beer, chips', { context, w: 'one' })
  const { versions } = await apart.versions('k', { r: 'one' })
  t.deepEqual(versions.map(({ value }) => value).sort(), ['beer, chips', 'milk'])
})

test.serial('deletes that share a request get no context that covers a value beside them', async (t) => {
  const texts = db.bucket<string>('shared deletes')
  const { context } = await texts.set('k', 'old')
  const [, deleted] = await Promise.all([
    texts.put('k', 'beside', { context: null }),
    texts.delete('k', { context }),
    texts.delete('k', { context }),
  ])
  await texts.put('k', 'new', { context: deleted.context })
  t.deepEqual((await texts.versions('k')).versions.map(({ value }) => value).sort(), ['beside', 'new'])
})

test.serial(
  'without a merge, get rejects siblings, and a put with the context of the error ends them',
  async (t) => {
    const texts = db.bucket<string>('siblings')
    await cluster.conflict(texts, 'k', ['a', 'b'])
    const error = (await rejection(texts.get('k'))) as SiblingsError<string>
    t.like(error, { code: 'SIBLINGS', versions: { length: 2 } })
    await texts.put('k', 'both', { context: error.context })
    t.is((await texts.get('k')).value, 'both')
  },
)

test.serial('writes on both sides of a partition are kept, and the merge gets both', async (t) => {
  const [most, lone] = sides((client) => client.bucket<string[]>('partition', { merge: union }))
  const { context } = await most.set('k', ['milk'], { w: 'all' })
  cut('n3')
  await most.put('k', ['milk', 'bread'], { context })
  await lone.put('k', ['milk', 'eggs'], { context, w: 1 })
  await heal()
  t.deepEqual((await lone.get('k')).value, ['bread', 'eggs', 'milk'])
})

test.serial('a delete that a node has missed stays a delete', async (t) => {
  await n1.bucket('deleted').set('k', 1, { w: 'all' })
  cut('n3')
  await n1.bucket('deleted').delete('k')
  await heal()
  t.false((await n3.bucket('deleted').get('k', { r: 'all' })).found)
})

test.serial('no call fails while one node of three is frozen', async (t) => {
  const numbers = db.bucket<number>('frozen')
  pause('n2')
  await times(12, (n) => numbers.set(`${n}`, n))
  t.true((await times(12, (n) => numbers.get(`${n}`))).every(({ value }, n) => value === n))
})

test.serial('keys are listed in byte order, and clear deletes those with a prefix', async (t) => {
  const numbers = db.bucket<number>('listed')
  await numbers.setMany(Object.entries({ b: 3, 'a/2': 2, 'a/1': 1 }))
  t.deepEqual(await all(numbers.keys()), ['a/1', 'a/2', 'b'])
  t.is(await numbers.clear({ prefix: 'a/' }), 2)
  t.deepEqual(await all(numbers.entries()), [['b', 3]])
})

test.serial('an expired value is gone for reads, listings and touches', async (t) => {
  const numbers = db.bucket<number>('expired')
  await numbers.set('k', 1, { ttlMs: 1 })
  const writtenMs = Date.now()
  await until(() => Date.now() > writtenMs + 2)
  t.false(await numbers.touch('k', { ttlMs: HOUR_MS }))
  t.false((await numbers.get('k')).found)
  t.deepEqual(await all(numbers.keys()), [])
})

test.serial('a touch extends a life and never shortens it, and an update keeps it', async (t) => {
  const numbers = db.bucket<number>('touched')
  await numbers.set('k', 1, { ttlMs: HOUR_MS })
  for (const hours of [3, 2]) t.true(await numbers.touch('k', { ttlMs: hours * HOUR_MS }))
  await numbers.update('k', () => 2)
  t.is(hoursLeft(await numbers.get('k')), 3)
})
