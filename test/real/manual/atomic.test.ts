/** What docs/develop/atomic-keys.md promises. */
import test from 'ava'
import { rejection } from '../client/client-world.js'
import { cut, db, HOUR_MS, heal, hoursLeft, n1, n3, sides, times } from './cluster.js'

/** Rivals, which ask different nodes. */
const by = (index: number) => [db, n1, n3][index % 3]!

test.serial('of many clients that create a key, one wins, and the others are told its value', async (t) => {
  const claims = await times(9, (n) => by(n).atomic<number>('names').create('ada', n))
  const winner = claims.findIndex(({ written }) => written)
  t.deepEqual(
    claims.flatMap((claim) => (claim.written ? [] : claim.value)),
    new Array(8).fill(winner),
  )
})

test.serial('a read shows every write that has finished, through whichever node', async (t) => {
  for (let n = 0; n < 6; n++) {
    const { version } = await by(n).atomic('reads').set('k', n)
    t.deepEqual(
      await by(n + 1)
        .atomic('reads')
        .get('k'),
      { found: true, value: n, version },
    )
  }
})

test.serial('replace and delete with an outdated version write nothing', async (t) => {
  const texts = db.atomic<string>('versions')
  const { version } = await texts.set('k', 'first')
  t.like(await texts.replace('k', 'second', { version }), { written: true })
  t.like(await texts.replace('k', 'third', { version }), { written: false, value: 'second' })
  t.like(await texts.delete('k', { version }), { written: false, value: 'second' })
})

test.serial('versions grow, also across a delete', async (t) => {
  const texts = db.atomic<string>('growing')
  const { version } = await texts.set('k', 'first')
  await texts.delete('k')
  t.true((await texts.set('k', 'second')).version > version)
})

test.serial('of many clients that take a key, one gets its value', async (t) => {
  await db.atomic('links').create('code', 'ada')
  const taken = await times(9, (n) => by(n).atomic('links').take('code'))
  t.deepEqual(
    taken.flatMap(({ value }) => value ?? []),
    ['ada'],
  )
})

test.serial('each increment gets a number of its own, and only the first sets the expiry', async (t) => {
  await db.atomic('hits').increment('k', 1, { ttlMs: HOUR_MS })
  const counts = await times(18, (n) =>
    by(n)
      .atomic('hits')
      .increment('k', 1, { ttlMs: 5 * HOUR_MS }),
  )
  t.is(new Set(counts.map(({ value }) => value)).size, 18)
  const read = await db.atomic('hits').get('k')
  t.deepEqual([read.value, hoursLeft(read)], [19, 1])
})

test.serial('concurrent updates of several clients all count', async (t) => {
  await times(18, (n) =>
    by(n)
      .atomic<number>('updates')
      .update('k', (count = 0) => count + 1),
  )
  t.is((await db.atomic('updates').get('k')).value, 18)
})

test.serial('a lock has one holder at a time, and each has a higher fencing token', async (t) => {
  let holders = 0
  let token = 0
  await times(6, async (n) => {
    await using lock = await by(n).atomic('locks').lock('job')
    t.is(++holders, 1)
    t.true(lock.version > token)
    token = lock.version
    await db.atomic('locks').get('job')
    holders--
  })
})

test.serial('a plain write does not touch the atomic key of the same name', async (t) => {
  await db.atomic('separate').set('k', 'atomic')
  await db.bucket('separate').set('k', 'plain')
  t.is((await db.atomic('separate').get('k')).value, 'atomic')
})

test.serial('during a partition the majority goes on, and a node without one refuses', async (t) => {
  const [most, lone] = sides((client) => client.atomic<string>('partition'))
  await most.set('k', 'before')
  cut('n3')
  await most.set('k', 'during')
  t.regex((await rejection(lone.get('k', { timeoutMs: 300 }))).code, /^(QUORUM_UNMET|TIMEOUT)$/)
  await heal()
  t.is((await lone.get('k')).value, 'during')
})
