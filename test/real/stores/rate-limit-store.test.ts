/** The counters of the rate limits, called as express-rate-limit calls them. test/real/ecosystem/adapters runs them in the real packages. */
import test from 'ava'
import * as fc from 'fast-check'
import { RotundaStore } from '../../../src/adapters/rate-limits/express-rate-limit.js'
import { Client } from '../../../src/client/client.js'
import type { RotundaError } from '../../../src/client/errors.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { db, HOUR_MS, newBucket } from '../client/expiry-world.js'

/** A store whose requests are listed. While `toLose` is above 0 they take effect, and are answered as if a node had died. */
async function watchedStore() {
  const state = { ops: [] as unknown[], toLose: 0, errors: [] as unknown[] }
  const targets = new LocalTargets((fields, answer) => {
    if (fields.op !== 'ping') state.ops.push(fields.op)
    const isLost = fields.op === 'atomic.increment' && state.toLose-- > 0
    db.call(fields, true, db.deadline({})).then(
      (reply) =>
        answer(isLost ? { status: 'error', code: 'TIMEOUT', message: 'died', written: 'maybe' } : reply),
      ({ code, message }: RotundaError) => answer({ status: 'error', code, message }),
    )
  })
  const client = new Client(nodePlatform, targets, { timeoutMs: 60_000 })
  const onError = (error: unknown) => state.errors.push((error as RotundaError).code)
  const store = new RotundaStore(client, { bucket: await newBucket(), onError })
  store.init({ windowMs: HOUR_MS, limit: 5 })
  const hit = async (key = 'k') => (await store.increment(key)).totalHits
  return { state, client, store, hit }
}

test('calls that are not awaited have the results that they would have one after another', async (t) => {
  const { store, hit } = await watchedStore()
  const calls = fc.array(fc.constantFrom('hit', 'hit', 'refund', 'refund', 'get', 'reset'), { maxLength: 20 })
  let keys = 0
  const keepsOrder = fc.property(calls, fc.constantFrom('', 'x'.repeat(2_000)), async (names, long) => {
    const key = long + keys++
    const get = async () => (await store.get(key))?.totalHits ?? 0
    let count = 0
    const real = {
      hit: () => hit(key),
      get,
      refund: () => store.decrement(key),
      reset: () => store.resetKey(key),
    }
    const expected = names.map((name) => {
      count = { hit: count + 1, get: count, refund: Math.max(count - 1, 0), reset: 0 }[name]
      return name === 'hit' || name === 'get' ? count : undefined
    })
    t.deepEqual(await Promise.all([...names.map((name) => real[name]()), get()]), [...expected, count])
  })
  await fc.assert(keepsOrder, { numRuns: 60 })
})

test('a hit is one request, and so is its refund; calls of a busy key share one', async (t) => {
  const { store, hit, state } = await watchedStore()
  await hit()
  await store.decrement('k')
  t.deepEqual(state.ops.splice(0), ['atomic.increment', 'atomic.increment'])
  await Promise.all(Array.from({ length: 1_000 }, () => Promise.all([hit(), store.decrement('k')])))
  t.deepEqual([state.ops.length, await hit()], [2, 1])
})

test('a hit whose node has died is sent again, at most twice', async (t) => {
  const { hit, state } = await watchedStore()
  state.toLose = 2
  t.is(await hit(), 3)
  state.toLose = 3
  await t.throwsAsync(hit(), { code: 'TIMEOUT' })
})

test('a refund whose node has died is reported, and neither repeated nor rejected', async (t) => {
  const { store, hit, state } = await watchedStore()
  await Promise.all([hit(), hit(), hit()])
  state.toLose = 1
  await store.decrement('k')
  t.deepEqual([(await store.get('k'))?.totalHits, state.errors], [2, ['TIMEOUT']])
})

test('hits that shared a lost increment with a refund are sent again without it', async (t) => {
  const { store, hit, state } = await watchedStore()
  await hit()
  state.toLose = 1
  const [, , again] = await Promise.all([store.get('k'), store.decrement('k'), hit()])
  t.deepEqual([again, state.errors], [2, ['TIMEOUT']])
})

test('a reset that fails is reported, and rejects only for a caller that awaits it', async (t) => {
  const { store, client, state } = await watchedStore()
  await client.close()
  void store.resetKey('k')
  void store.resetAll()
  await t.throwsAsync(store.resetKey('k'), { code: 'CLOSED' })
  await t.throwsAsync(store.resetAll(), { code: 'CLOSED' })
  t.deepEqual(state.errors, ['CLOSED', 'CLOSED', 'CLOSED', 'CLOSED'])
})
