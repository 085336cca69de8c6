/** The secondary storage of better-auth, called as it calls it. test/real/ecosystem/frameworks/better-auth runs it in the real one. */
import test from 'ava'
import { rotundaStorage } from '../../../src/adapters/sessions/better-auth.js'
import { db, hoursLeft, newBucket, node } from '../client/expiry-world.js'

/** The client inside the node, with the long timeout of `db`. Its own five seconds are too few for a busy machine. */
const embedded = {
  atomic: node.atomic.bind(node),
  bucket: node.bucket.bind(node),
  deadline: db.deadline.bind(db),
}

/** Two processes. */
async function storages() {
  const bucket = await newBucket()
  return { bucket, a: rotundaStorage(db, { bucket }), b: rotundaStorage(embedded, { bucket }) }
}

for (const [size, value] of Object.entries({ small: 'true', large: '"'.repeat(100_000) })) {
  test(`a ${size} value is taken once, and leaves nothing behind`, async (t) => {
    const { a, b, bucket } = await storages()
    await a.set('token', value, 3_600)
    t.true((await b.get('token')) === value)
    t.is(hoursLeft((await db.atomic(bucket).get('token')).expiresAt), 1)
    const taken = await Promise.all([a, b, a, b].map(({ getAndDelete }) => getAndDelete('token')))
    t.deepEqual(taken.map((one) => one && one === value).sort(), [null, null, null, true])
    t.false((await db.bucket(bucket).get('token')).found)
  })

  test(`a ${size} value replaces one of another size, and is deleted`, async (t) => {
    const { a, b } = await storages()
    for (const before of ['x', 'x'.repeat(100_000)]) {
      await a.set('k', before)
      await b.set('k', value)
      t.true((await a.get('k')) === value)
    }
    await a.delete('k')
    t.is(await b.get('k'), null)
  })
}

test('increments get different numbers, and only the first sets the expiry', async (t) => {
  const { a, b, bucket } = await storages()
  await a.increment('hits', 3_600)
  const counts = await Promise.all([a, b, a, b].map(({ increment }) => increment('hits', 36_000)))
  t.deepEqual([counts.sort(), await a.get('hits')], [[2, 3, 4, 5], '5'])
  t.is(hoursLeft((await db.atomic(bucket).get('hits')).expiresAt), 1)
})

test('any token from a request is simply not found', async (t) => {
  const { a } = await storages()
  for (const key of ['', '\ud800', 'x'.repeat(5_000)])
    t.deepEqual([await a.get(key), await a.getAndDelete(key)], [null, null])
})

for (const [size, image] of Object.entries({ small: '', large: 'A'.repeat(100_000) }))
  test(`a ${size} session is changed until its sign-out, and not written again after it`, async (t) => {
    const { a, b, bucket } = await storages()
    for (const token of ['t'.repeat(32), 'made by a hook']) {
      const session = (name: string) => JSON.stringify({ session: { token }, user: { name, image } })
      await Promise.all([a, b].map(({ set }) => set(token, session('alice'), 36_000)))
      await b.set(token, session('Alice'), 36_000)
      t.true((await a.get(token)) === session('Alice'))
      await Promise.all([a.delete(token), b.set(token, session('beside'), 36_000)])
      await a.delete(token)
      await b.set(token, session('late'), 36_000)
      t.deepEqual([await a.get(token), (await db.bucket(bucket).get(token)).found], [null, false])
      t.is(hoursLeft((await db.atomic(bucket).get(token)).expiresAt), 1)
    }
  })

test('other deleted keys leave no mark, and can be written again', async (t) => {
  const { a, bucket } = await storages()
  await a.set('active-sessions-alice', '[]')
  await a.delete('active-sessions-alice')
  t.false((await db.atomic(bucket).get('active-sessions-alice')).found)
  await a.set('active-sessions-alice', '[1]')
  t.is(await a.get('active-sessions-alice'), '[1]')
})
