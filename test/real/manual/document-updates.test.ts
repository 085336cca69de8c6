/** The rules of `update` in docs/develop/documents.md. `STORIES=5000` plays more stories, and `PROPERTY_SEED=7` others. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import test from 'ava'
import { connect, type RotundaError, SKIP } from '../../../src/client/node.js'
import { limits } from '../../../src/common/limits.js'
import { Prng } from '../../generated/sim/prng.js'
import { cases } from '../../support/full-run.js'
import {
  brokenRule,
  type Call,
  filed,
  readForBackfill,
  type Story,
  storyOf,
  type Ticket,
} from '../../support/model/document-stories.js'
import { cluster, cut, db, HOUR_MS, heal, hoursLeft, n1, n3, sides, times } from './cluster.js'

const STORIES = Number(process.env.STORIES ?? cases(120))
const SEED = Number(process.env.PROPERTY_SEED ?? 1)
const CLIENTS = [db, n1, n3]
const schemaOf = (read: (ticket: Ticket) => Ticket) =>
  ({
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (ticket: unknown) => ({ value: read(ticket as Ticket) }),
    },
  }) as const
const schema = schemaOf(filed)

async function play({ isRace, hasSchema, begin, update, others }: Story, key: string, rerun: boolean) {
  const perform = async (at: number, calls: readonly Call[], between?: () => Promise<void>) => {
    const client = CLIENTS[at]!
    const tickets = client.documents<Ticket>('stories', { rerun, ...(hasSchema && { schema }) })
    let once: unknown
    const meanwhile = () => (once ??= between?.())
    const validate = async (ticket: unknown) => {
      await meanwhile()
      return { value: readForBackfill(ticket as Ticket) }
    }
    const tidying = client.documents<Ticket>('stories', {
      rerun,
      schema: { '~standard': { ...schema['~standard'], validate } },
    })
    const more = { plain: client.bucket<Ticket>('stories'), tidying, meanwhile }
    for (const call of calls)
      call.answer = await call
        .send(tickets, key, more)
        .catch((error: RotundaError) =>
          ['DOCUMENT_CHANGED', 'NOT_FOUND', 'SIBLINGS'].includes(error.code)
            ? error.code
            : Promise.reject(error),
        )
  }
  await perform(0, [begin])
  if (isRace) await Promise.all([...others, [update]].map((calls, at) => perform(at, calls)))
  else await perform(2, [update], () => perform(0, others[0]!).then(() => perform(1, others[1]!)))
  return (await db.bucket<Ticket>('stories').versions(key, { r: 'all' })).versions.map(({ value }) => value)
}

for (const rerun of [false, true])
  test.serial(`random stories keep the rules of update, with rerun: ${rerun}`, async (t) => {
    const prng = new Prng(`stories/${SEED}`)
    const stories = Array.from({ length: STORIES }, () => storyOf(prng)).entries()
    await times(16, async () => {
      for (const [number, story] of stories) {
        const left = await play(story, `${rerun}/${number}/`, rerun)
        t.is(brokenRule(story, left, rerun), undefined, JSON.stringify({ number, ...story, left }))
      }
    })
  })

const [one, other] = sides((client) => client.documents<Ticket>('tickets', { rerun: true }))
const plusOne = (ticket?: Ticket): Ticket => ({ ...ticket, n: (ticket?.n ?? 0) + 1 })

test.serial('with rerun each n + 1 gets its own number, in the async context of its call', async (t) => {
  const byHttp = await connect(cluster.node('n2').url, { transport: 'http', timeoutMs: 60_000 })
  t.teardown(() => byHttp.close())
  const buckets = [one, other, byHttp.documents<Ticket>('tickets')]
  const caller = new AsyncLocalStorage<number>()
  const results = await times(60, (at) =>
    caller.run(at, () =>
      buckets[at % 3]!.update(
        'counted',
        (ticket) => ({ ...plusOne(ticket), owner: `${caller.getStore()}` }),
        { rerun: true },
      ),
    ),
  )
  t.deepEqual(
    [new Set(results.map(({ value }) => value.n)).size, (await one.get('counted')).value?.n],
    [60, 60],
  )
  t.true(results.every(({ value }, at) => value.owner === `${at}`))
})

test.serial('a later run builds on the document that has replaced a deleted one', async (t) => {
  await one.set('reused', { name: 'Anna' })
  const between = [
    () => other.update('reused', plusOne),
    () =>
      Promise.all([other.set('reused', {}), other.delete('reused'), other.set('reused', { name: 'Ben' })]),
  ]
  await one.update('reused', async (ticket) => {
    await between.shift()?.()
    return plusOne(ticket)
  })
  t.deepEqual((await one.get('reused')).value, { name: 'Ben', n: 1 })
})

test.serial('neither SKIP nor an error counts if it rests on a result that was never written', async (t) => {
  for (const declines of [() => SKIP, () => Promise.reject(new Error('taken'))] as (() => never)[]) {
    await one.set('claimed', {})
    let closing: unknown
    const [, , last] = await Promise.all([
      one.change('claimed', {}),
      one.update('claimed', async (ticket) => {
        closing ??= other.change('claimed', { set: { status: 'closed' } })
        await closing
        return ticket?.status ? SKIP : { owner: 'first' }
      }),
      one.update('claimed', (ticket) => (ticket?.owner ? declines() : { ...ticket, owner: 'second' })),
    ])
    t.deepEqual(last.value, { status: 'closed', owner: 'second' })
  }
})

test.serial('with rerun a function that throws shares a write, like one that skips', async (t) => {
  let requests = 0
  const count = () => requests++
  subscribe('rotunda:call', count)
  t.teardown(() => void unsubscribe('rotunda:call', count))
  await one.set('show', { n: 0 })
  const outcomes = await times(300, (at) =>
    one
      .update('show', (show) => (at >> 1 < show!.n! ? Promise.reject(at) : plusOne(show)))
      .then(({ value }) => value.n, String),
  )
  t.deepEqual(
    outcomes,
    outcomes.map((_, at) => (at % 2 === 0 ? at / 2 + 1 : `${at}`)),
  )
  // A batch also ends after 50 ms, so a busy host needs more than the usual four. One for each refusal makes 450.
  t.true(requests < 150, `${requests} requests`)
})

test.serial('with rerun an update that has declined on a refused result runs again', async (t) => {
  for (const declines of [() => SKIP, () => Promise.reject(new Error('taken'))] as (() => never)[]) {
    const results = await Promise.allSettled([
      one.set('refused', {}),
      one.update('refused', () => ({ owner: 'x'.repeat(limits.valueBytes) })),
      one.update('refused', (ticket) => (ticket?.owner ? declines() : { owner: 'second' })),
    ])
    t.like(results, [
      { status: 'fulfilled' },
      { reason: { code: 'TOO_LARGE' } },
      { value: { value: { owner: 'second' } } },
    ])
  }
})

test.serial('with rerun an update of siblings keeps a change since its read, and the expiry', async (t) => {
  const merge = (all: readonly Ticket[]) => Object.assign({}, ...all)
  await one.set('siblings', { n: 1 }, { ttlMs: HOUR_MS })
  await one.put('siblings', { name: 'put' }, { context: null, ttlMs: HOUR_MS })
  let change: unknown
  await db.documents<Ticket>('tickets', { rerun: true, merge }).update('siblings', async (ticket) => {
    change ??= other.change('siblings', { increment: { n: 10 } })
    await change
    return plusOne(ticket)
  })
  const read = await one.get('siblings')
  t.deepEqual([read.value, hoursLeft(read)], [{ n: 12, name: 'put' }, 1])
})

test.serial('a set that is too large fails, even if a later one shares its write', async (t) => {
  const sets = ['a', 'x'.repeat(limits.valueBytes), 'c'].map((name) => one.set('large', { name }))
  t.like(await Promise.allSettled(sets), [
    { status: 'fulfilled' },
    { reason: { code: 'TOO_LARGE' } },
    { status: 'fulfilled' },
  ])
})

test.serial('across a partition updates with rerun are merged', async (t) => {
  await one.set('apart', { n: 0 }, { w: 'all' })
  cut('n3')
  await one.update('apart', plusOne)
  await other.update('apart', (ticket) => ({ ...ticket, owner: 'far' }), { r: 1, w: 1 })
  await heal()
  t.deepEqual((await one.get('apart', { r: 'all' })).value, { n: 1, owner: 'far' })
})

test.serial('migrate loses to an earlier write on the other side of a partition', async (t) => {
  const schema = schemaOf((ticket) => ({
    ...readForBackfill(ticket),
    list: ticket.list!.map((one) => one.trim()),
  }))
  const saved = { email: 'New@x', list: ['c', 'a'] }
  const cases = ['bucket', 'documents'].flatMap((kind) => [false, true].map((rerun) => ({ kind, rerun })))
  for (const [at, { kind }] of cases.entries())
    await db[kind as 'bucket']('backfilled').set(`${at}`, { email: 'Old@x', list: [' a', 'b'] }, { w: 'all' })
  cut('n3')
  for (const [at, { rerun }] of cases.entries()) {
    await n3.documents('backfilled').change(`${at}`, { set: saved }, { w: 1 })
    await n1.documents<Ticket>('backfilled', { schema, rerun }).migrate({ prefix: `${at}` })
    t.deepEqual((await n1.bucket('backfilled').get(`${at}`)).value, {
      email: 'old@x',
      list: ['a', 'b'],
    })
  }
  await heal()
  for (const at of cases.keys())
    t.deepEqual((await db.bucket('backfilled').get(`${at}`, { r: 'all' })).value, saved)
})
