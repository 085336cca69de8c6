/**
 * What the recipes promise, with their own code. A caller is stopped at each of its calls in turn while a
 * rival runs, so no race depends on timing. Each scenario must also find the fault of a naive version.
 * test/real/cluster/clients/recipes.test.ts kills nodes and processes.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import test from 'ava'
import { RotundaStore } from '../../../src/adapters/sessions/fastify-session.js'
import { type Database, open, type Page } from '../../../src/client/node.js'
import { rotunda } from '../../support/processes/run.js'
import { until } from '../../support/processes/until.js'
import { recipeCodeOf } from '../ecosystem/samples/recipe-code.js'
import { cluster, cut, db, HOUR_MS, heal, n1, n3, times } from './cluster.js'
import {
  type Around,
  accountFaults,
  all,
  blocks,
  CART_CODE,
  CODE,
  claimFaults,
  emailFaults,
  gate,
  type Item,
  load,
  naive,
  newStorage,
  orderFaults,
  type Recipes,
  scoped,
  stockFaults,
  textsOf,
  withoutTransactions,
} from './recipes.js'

const NIGHT = '2030-01-31'
const LOST = new Error('the answer was lost')

let scopes = 0

/** Three clients of the same empty buckets. `around` applies to the first. */
function fresh(around?: Around): [Database, Database, Database] {
  const prefix = `${++scopes}-`
  return [scoped(n1, prefix, around), scoped(n3, prefix), scoped(db, prefix)]
}

interface Race {
  prepare(other: Recipes, store: Database): Promise<unknown>
  slow(recipes: Recipes): Promise<unknown>
  rival(recipes: Recipes, store: Database): Promise<unknown>
  faults(store: Database, code: string): Promise<string[]>
}

/**
 * Holds `slow` before its first call, then before its second, and so on, and runs `rival` meanwhile. The first check sees
 * what a caller that died there leaves behind, and the second what a slow one does. Ends at the first faults.
 */
async function faultsOf(race: Race, code = CODE): Promise<string[]> {
  for (let step = 0; ; step++) {
    const [held, resumed] = [gate(), gate()]
    let calls = 0
    const [first, second, store] = fresh(async (call) => {
      if (calls++ === step) {
        held.open()
        await resumed.opened
      }
      return call()
    })
    await race.prepare(load(second, code), store)
    const slow = race.slow(load(first, code))
    await Promise.race([held.opened, slow])
    if (calls <= step) return step === 0 ? ['the caller made no call'] : []
    const faults = await race.faults(store, code)
    await race.rival(load(second, code), store)
    faults.push(...(await race.faults(store, code)))
    resumed.open()
    await slow
    faults.push(...(await race.faults(store, code)))
    if (faults.length > 0) return faults
  }
}

const newAddress = (rival: Race['rival']): Race => ({
  async prepare({ setEmail }, store) {
    for (const id of ['ada', 'bob']) await store.atomic('users').create(id, {})
    await setEmail('ada', 'old')
  },
  slow: ({ setEmail }) => setEmail('ada', 'new').catch((error) => assert.match(error.message, /no user/)),
  rival,
  async faults(store) {
    const owned = (await all(store.atomic<{ email?: string }>('users').entries())).filter(
      ([, { email }]) => email,
    )
    const isOrphaned = (await store.atomic('emails').count()) > owned.length
    return [...(await emailFaults(store, ['old', 'new'])), ...(isOrphaned ? ['an address has no user'] : [])]
  },
})

const sending = (rival: Race['rival']): Race => ({
  prepare: (_, store) => Promise.all(['a', 'b'].map((name) => store.atomic('accounts').set(name, 10))),
  slow: ({ transfer }) => transfer('t', 'a', 'b', 7),
  rival,
  faults: (store) => accountFaults(store),
})

/** Ada has two teas in her cart, and Bob the nine that are left beside one. */
const buying = (rival: Race['rival']): Race => ({
  async prepare({ putIn }, store) {
    await store.atomic('stock').set('tea', 10)
    await store.atomic('carts').set('bob', Array(9).fill('tea'))
    await times(2, () => putIn('ada', 'tea'))
  },
  slow: ({ checkOut }) => checkOut('ada', '1').catch((error) => assert.match(error.message, /sold out/)),
  rival,
  async faults(store) {
    const lists = await Promise.all(
      ['carts', 'orders'].map((name) => all(store.atomic<string[]>(name).entries())),
    )
    const pieces = lists.flat().flatMap(([, products]) => products).length
    const added = Number((await store.atomic('notes').get('added')).found)
    return [...(await stockFaults(store)), ...(pieces === 11 + added ? [] : [`${pieces} pieces`])]
  },
})

const PAYMENT = { id: 'e', userId: 'ada', cents: 500 }

const TRANSACTIONS: Record<string, readonly [Race, code?: string]> = {
  'e-mail: two users who ask for one address never both get it': [
    newAddress(({ setEmail }) => setEmail('bob', 'new')),
  ],
  'e-mail: a user who is deleted during a change leaves no address': [
    newAddress(({ deleteUser }) => deleteUser('ada')),
  ],
  'unique fields: a change gets all its values or none, and frees the old ones': [
    {
      prepare: ({ saveProfile }) => saveProfile('ada', { email: 'a', handle: 'old' }),
      slow: ({ saveProfile }) => saveProfile('ada', { email: 'a', handle: 'H' }),
      rival: ({ saveProfile }) => saveProfile('bob', { email: 'b', handle: 'h' }),
      faults: claimFaults,
    },
  ],
  'transfers: one that is repeated meanwhile counts once': [
    sending(({ transfer }) => transfer('t', 'a', 'b', 7)),
  ],
  'transfers: two never spend the same amount': [sending(({ transfer }) => transfer('rival', 'a', 'b', 6))],
  'checkout: two devices order a cart once': [buying(({ checkOut }) => checkOut('ada', '2')), CART_CODE],
  'checkout: two users never buy the same piece': [
    buying(({ checkOut }) => checkOut('bob', '1').catch((error) => assert.match(error.message, /sold out/))),
    CART_CODE,
  ],
  'checkout: a piece that is added meanwhile is ordered or stays': [
    buying(({ putIn }, store) => putIn('ada', 'tea').then(() => store.atomic('notes').set('added', true))),
    CART_CODE,
  ],
  'webhook: a payment is credited once': [
    {
      prepare: async () => {},
      slow: ({ credit }) => credit(PAYMENT),
      rival: ({ credit }) => Promise.all([credit(PAYMENT), credit({ ...PAYMENT, id: 'other' })]),
      async faults(store) {
        const { value = 0 } = await store.atomic('balances').get('ada')
        return value === 500 * (await store.atomic('events-credited').count()) ? [] : [`${value} cents`]
      },
    },
  ],
}

for (const [title, [race, code = CODE]] of Object.entries(TRANSACTIONS))
  test.serial(title, async (t) => {
    t.deepEqual(await faultsOf(race, code), [])
    t.notDeepEqual(await faultsOf(race, withoutTransactions(code)), [])
  })

test.serial('checkout: a repeat finds its order, and leaves the new cart alone', async (t) => {
  const [store] = fresh()
  const { putIn, checkOut } = load(store, CART_CODE)
  await store.atomic('stock').set('tea', 10)
  for (const _ of [1, 2]) t.deepEqual(await putIn('ada', 'tea').then(() => checkOut('ada', '1')), ['tea'])
  t.deepEqual(
    [await checkOut('ada', '2'), await checkOut('ada', '3'), await stockFaults(store)],
    [['tea'], undefined, []],
  )
})

const moveTo = (status: string) => (recipes: Recipes) =>
  recipes.saveOrder('7', (order) => ({ ...order, status }))
const HOLD: Race = {
  prepare: (recipes) => recipes.addOrder('7', { status: 'paid' }).then(recipes.createIndexes),
  slow: moveTo('held'),
  rival: moveTo('paid'),
  faults: (store, code) => orderFaults(store, ['paid', 'held'], code),
}

test.serial('orders: an order is listed under its present status only', async (t) => {
  t.deepEqual(await faultsOf(HOLD), [])
})

test.serial('orders: a listing has an order that is written meanwhile and keeps its status', async (t) => {
  const slow: Race['slow'] = async ({ ordersWithStatus }) =>
    t.is((await all(ordersWithStatus('paid'))).length, 1)
  t.deepEqual(await faultsOf({ ...HOLD, slow }), [])
})

/** The runs of a short job that three machines start at once, and then one after the other. */
async function nightlyRuns(code: string): Promise<number> {
  const machines = fresh().map((store) => load(store, code))
  let runs = 0
  await times(3, (n) => machines[n]!.runNightly('report', NIGHT, () => runs++))
  for (const { runNightly } of machines) await runNightly('report', NIGHT, () => runs++)
  return runs
}

test.serial('nightly job: it runs once, also if machines start late', async (t) => {
  t.is(await nightlyRuns(CODE), 1)
  t.is(await nightlyRuns(naive(/if \(\(await jobsDone.*/g, '')), 6)
})

test.serial(
  'nightly job: a waiting machine takes over a job that throws, and the next night runs it again',
  async (t) => {
    const [first, second, store] = fresh()
    const [started, fails] = [gate(), gate()]
    const failed = load(first).runNightly('report', NIGHT, async () => {
      started.open()
      await fails.opened
      throw LOST
    })
    await started.opened
    let runs = 0
    const waiting = load(second).runNightly('report', NIGHT, () => runs++)
    const locks = store.atomic<{ waiting: string[] }>('job-locks')
    await until(
      'the second machine waits',
      async () => (await locks.get('report')).value?.waiting.length === 1,
    )
    t.is(runs, 0)
    fails.open()
    await t.throwsAsync(failed, { is: LOST })
    t.true(await waiting)
    t.true(await load(first).runNightly('report', '2030-02-01', () => runs++))
    t.is(runs, 2)
  },
)

test.serial(
  'nightly job and webhook: work that stops because its lock is lost is not recorded',
  async (t) => {
    const lost = { signal: AbortSignal.abort(LOST), release: async () => {} }
    const calls = [
      (recipes: Recipes, work: () => void) => recipes.runNightly('report', NIGHT, work),
      (recipes: Recipes, work: () => void) => recipes.handleWebhook({ id: 'e' }, work),
    ]
    for (const run of calls) {
      let made = 0
      let runs = 0
      const [first, second] = fresh(async (call) => (made++ === 0 ? lost : call()))
      await t.throwsAsync(
        run(load(first), () => {}),
        { is: LOST },
      )
      await run(load(second), () => runs++)
      t.is(runs, 1)
    }
  },
)

test.serial('webhook: two deliveries handle an event once, and none gets 200 before that', async (t) => {
  const faultsWith = (code: string) => {
    let [runs, isAcknowledged] = [0, false]
    const deliver = async ({ handleWebhook }: Recipes) => {
      if ((await handleWebhook({ id: 'e' }, () => runs++)) === 200) isAcknowledged = true
    }
    const prepare = async () => {
      runs = 0
      isAcknowledged = false
    }
    const faults = async () => (runs > 1 || (isAcknowledged && runs === 0) ? [`${runs} runs`] : [])
    return faultsOf({ prepare, slow: deliver, rival: deliver, faults }, code)
  }
  t.deepEqual(await faultsWith(CODE), [])
  t.deepEqual(await faultsWith(naive('return 503', 'return 200')), ['0 runs'])
  t.regex(`${await faultsWith(naive(/if \(\(await eventsDone.*/g, ''))}`, /2 runs/)
})

/** The runs that finish, if the first one throws and the event is delivered twice more. */
async function runsAfterFailure(code: string): Promise<number> {
  const { handleWebhook } = load(fresh()[0], code)
  let runs = 0
  await handleWebhook({ id: 'e' }, () => Promise.reject(LOST)).catch(() => {})
  for (let n = 0; n < 2; n++) await handleWebhook({ id: 'e' }, () => runs++)
  return runs
}

test.serial('webhook: the next delivery handles an event whose handler has failed', async (t) => {
  t.is(await runsAfterFailure(CODE), 1)
  const recordsFirst = naive(
    '(await eventsDone.get(event.id)).found',
    '!(await eventsDone.create(event.id, true)).written',
  )
  t.is(await runsAfterFailure(recordsFirst), 0)
})

test.serial('offline page: changes without a network outlive a reload, and are sent later', async (t) => {
  const storage = newStorage()
  const deadEnd = createServer((socket) => socket.destroy())
    .listen(0, '127.0.0.1')
    .unref()
  await once(deadEnd, 'listening')
  const offline = open(`http://127.0.0.1:${(deadEnd.address() as AddressInfo).port}`, { timeoutMs: 50 })
  t.teardown(() => offline.close().then(() => void deadEnd.close()))
  const [tab, otherTab] = [0, 1].map(() => load(offline, CODE, storage).openList('ada'))
  tab!.add('milk')
  otherTab!.add('eggs')
  load(offline, CODE, storage).openList('ada/2').add('of another list')
  await t.throwsAsync(tab!.sync())

  let isOnline = false
  const [phone, laptop] = fresh((call) => (isOnline ? call() : Promise.reject(LOST)))
  const [shown, twice] = [[] as [number, unknown][], gate()]
  const timer = (goOn: () => void) => {
    if (isOnline) return twice.open()
    isOnline = true
    goOn()
  }
  const { openList, keepInSync } = load(phone, CODE, storage, timer)
  const show = (items: Item[], error: unknown) => shown.push([items.length, error])
  await Promise.race([keepInSync(openList('ada'), show), twice.opened])
  t.deepEqual(shown, [
    [2, LOST],
    [2, undefined],
  ])
  const list = load(laptop).openList('ada')
  await list.sync()
  t.deepEqual(textsOf(list), ['eggs', 'milk'])
})

/** The phone adds milk and gets no answer. The laptop removes the milk before the phone tries again. */
async function listsAfterLostAnswer(code: string): Promise<string[][]> {
  let calls = 0
  const [phone, laptop] = fresh((call) =>
    calls++ === 1 ? call().then(() => Promise.reject(LOST)) : call(),
  ).map((store) => load(store, code).openList('ada'))
  phone!.add('milk')
  phone!.add('tea')
  await phone!.sync().catch(() => {})
  await laptop!.sync()
  laptop!.remove(laptop!.items().find(({ text }) => text === 'milk')!)
  for (const list of [laptop, phone, laptop]) await list!.sync()
  return [textsOf(phone!), textsOf(laptop!)]
}

test.serial('offline page: a write whose answer was lost does not bring a removed item back', async (t) => {
  t.deepEqual(await listsAfterLostAnswer(CODE), [['tea'], ['tea']])
  const removesEntry = naive(
    /remove\(item\) \{\n.*\n *\},/g,
    'remove(item) { delete localStorage[prefix + item.id]; lists.change(key, { remove: { entries: [item] } }) },',
  )
  t.deepEqual(await listsAfterLostAnswer(removesEntry), [
    ['milk', 'tea'],
    ['milk', 'tea'],
  ])
})

test.serial('offline page: two devices that sync at once keep the changes of both', async (t) => {
  const listWith = async (code: string) => {
    const [held, resumed] = [gate(), gate()]
    let calls = 0
    const [phone, laptop, third] = fresh(async (call) => {
      if (calls++ === 1) {
        held.open()
        await resumed.opened
      }
      return call()
    }).map((store) => load(store, code).openList('ada'))
    phone!.add('milk')
    laptop!.add('eggs')
    const slow = phone!.sync()
    await held.opened
    await laptop!.sync()
    resumed.open()
    await slow
    await third!.sync()
    return textsOf(third!)
  }
  t.deepEqual(await listWith(CODE), ['eggs', 'milk'])
  t.deepEqual(await listWith(naive('{ add: { entries: unsent } }', '{ set: { entries: kept() } }')), ['milk'])
})

test.serial(
  'a backfill converts each customer, and loses to a move on the far side of a partition',
  async (t) => {
    const prefix = `${++scopes}-`
    const [app, stored] = [load(scoped(n1, prefix)), db.documents(`${prefix}customers`)]
    for (const id of ['moves', 'stays'])
      await stored.set(id, { addressLine: 'Elm 1, Bonn', orders: 1 }, { w: 'all' })
    await stored.set('broken', { addressLine: 7 }, { w: 'all' })
    const address = { street: 'Elm 1', city: 'Ulm' }
    cut('n3')
    await n3.documents(`${prefix}customers`).change('moves', { replace: { address } }, { w: 1 })
    t.deepEqual(await app.backfill(), { written: 2, unchanged: 0, differing: [], invalid: ['broken'] })
    await heal()
    t.deepEqual((await stored.page({ start: 'moves', r: 'all' })).entries, [
      ['moves', { address, orders: 1 }],
      ['stays', { address: { street: 'Elm 1', city: 'Bonn' }, orders: 1 }],
    ])
  },
)

test.serial('a search index catches up after its feeder dies in any call of the index', async (t) => {
  const [products, feeds] = [db.documents('products'), db.atomic('feeds')]
  const entries = new Map([['stale', { n: 0, generation: 'old' }]])
  let failing = ''
  const unlessFailing = (method: string, work: () => unknown) =>
    method === failing ? Promise.reject(LOST) : work()
  const index = {
    put: (key: string, { n }: { n: number }, generation: string) =>
      unlessFailing('put', () => entries.set(key, { n, generation })),
    remove: (key: string) => unlessFailing('remove', () => entries.delete(key)),
    removeOtherGenerations: (kept: string) =>
      unlessFailing('sweep', () => {
        for (const [key, { generation }] of entries) if (generation !== kept) entries.delete(key)
      }),
  }
  const diesIn = (method: string) => {
    failing = method
    return t.throwsAsync(load(n1).feedIndex(index, AbortSignal.timeout(60_000)), { is: LOST })
  }
  const reaches = async (wanted: string) => {
    failing = ''
    const stop = new AbortController()
    const feeding = load(n3).feedIndex(index, stop.signal)
    const shown = () =>
      [...entries]
        .map(([key, { n }]) => key + n)
        .sort()
        .join()
    await until(
      `the index has ${wanted}`,
      async () => shown() === wanted && (await feeds.get('search')).found,
    )
    stop.abort(LOST)
    await t.throwsAsync(feeding, { is: LOST })
    return entries.get('a')!.generation
  }
  for (const key of ['a', 'b', 'c']) await products.set(key, { n: 1 })
  await diesIn('sweep')
  await products.delete('c')
  const generation = await reaches('a1,b1')
  await products.set('a', { n: 2 })
  await diesIn('put')
  await products.delete('b')
  await diesIn('remove')
  t.is(await reaches('a2'), generation)
})

const TICKETS = `tenant,id,status,urgent,due
acme,990,open,t,2030-03-03 00:30:00+01
acme,1000,closed,f,2030-03-02 10:00:00+01
acme,1001,open,f,
acme,7,open,f,2030-03-03 10:00:00+01
acme2,8,open,f,2030-03-02 10:00:00+01
`

test.serial(
  'many tenants: a page lists the imported and saved tickets of its tenant, and no others',
  async (t) => {
    const script = blocks('sh')
      .find((code) => code.includes('tickets.csv'))!
      .replaceAll('\\\n', '')
    for (const [, command] of script.matchAll(/^rotunda (.*)/gm)) {
      const args = [...command!.replace('tickets.csv', '-').split(/ +/), '--url', cluster.urls[0]!]
      t.like(await rotunda(args, { input: TICKETS }), { code: 0, stderr: '' })
    }
    const [server, other] = [load(n1), load(n3)]
    const { token } = await server.tenantToken({ name: 'ann', tenant: 'acme' })
    const browser = open(cluster.urls, { token, timeoutMs: 60_000 })
    t.teardown(() => browser.close())
    const screens = load(browser).screensOf('acme')
    const ids = async (page: Promise<Page<{ id: string }>>) =>
      (await page).entries.map(([, { id }]) => id).join()
    const now = new Date('2030-04-01')
    t.is(await ids(screens.newest()), '1001,1000,990,7')
    t.is(await ids(screens.dueBetween(new Date('2030-03-02'), new Date('2030-03-03'))), '1000,990')
    t.is(await ids(screens.overdue(now)), '990,7')
    const dueNext = await screens.dueNext()
    t.is([...dueNext.values()].map(({ id }) => id).join(), '990,7')
    await dueNext.close()

    const due = '2030-01-01T00:00:00.000Z'
    await Promise.all([
      server.saveTicket('acme', 1001, { status: 'closed' }),
      other.saveTicket('acme', 1001, { due }),
    ])
    await server.addTicket('acme', 1002, { due })
    t.is(await ids(screens.overdue(now)), '1002,990,7')
    t.is(await screens.overdueBadge(now), 3)

    await t.throwsAsync(load(browser).screensOf('acme2').overdue(now), { code: 'FORBIDDEN' })
    await t.throwsAsync(load(browser).saveTicket('acme', 7, { due }), { code: 'FORBIDDEN' })
    await t.throwsAsync(server.saveTicket('acme/x', 1, {}), { message: /slash/ })
  },
)

const DELETION = recipeCodeOf('docs/recipes/delete-tenant.md').join('\n')

/** What is left of the tenants acme and acme2, if acme is closed and its first erasure dies at the call numbered `step`. */
async function leftAfterErasure(code: string, step: number): Promise<{ left: string[]; hasDied: boolean }> {
  let calls = 0
  const [dying, other, store] = fresh((call) => (calls++ === step ? Promise.reject(LOST) : call()))
  const sessions = new RotundaStore<{ cookie: { originalMaxAge: null }; user: string }>(db, {
    bucket: `${scopes}-sessions`,
    userOf: ({ user }) => user,
  })
  const logIn = (id: string, user: string) => sessions.set(id, { cookie: { originalMaxAge: null }, user })
  const buckets = [
    store.bucket('members'),
    store.documents('tickets@grouped'),
    store.bucket('attachments'),
    store.atomic('counters'),
  ]
  const write = (key: string) => Promise.all(buckets.map((bucket) => bucket.set(key, {})))
  await Promise.all(['acme/ada', 'acme2/bob'].flatMap((user) => [write(user), logIn(`of ${user}`, user)]))

  const { closeTenant, eraseClosedTenants, isClosed } = load(other, code)
  await closeTenant('acme', sessions)
  assert.deepEqual([await isClosed('acme'), await isClosed('acme2')], [true, false])
  assert.deepEqual([await eraseClosedTenants(sessions), await sessions.ids()], [[], ['of acme2/bob']])
  // These requests had passed the check before the tenant was closed. Then the wait ends.
  await Promise.all([write('acme/cy'), logIn('late', 'acme/ada')])
  await store.atomic('closed-tenants').set('acme', Date.now() - 2 * HOUR_MS)

  const erased = await load(dying, code)
    .eraseClosedTenants(sessions)
    .catch((error) => (error === LOST ? eraseClosedTenants(sessions) : Promise.reject(error)))
  assert.deepEqual(erased, ['acme'])
  const keys = await Promise.all(buckets.map((bucket) => all(bucket.keys())))
  return { left: [...keys.flat(), ...(await sessions.ids())], hasDied: calls > step }
}

test.serial('a deleted tenant leaves no key and no session, wherever the erasure dies', async (t) => {
  const ofOther = [...Array(4).fill('acme2/bob'), 'of acme2/bob']
  let step = 0
  for (let hasDied = true; hasDied; step++) {
    const outcome = await leftAfterErasure(DELETION, step)
    t.deepEqual(outcome.left, ofOther, `call ${step}`)
    hasDied = outcome.hasDied
  }
  t.true(step > 4)
  const oneLogout = DELETION.replace(/await logOutAll.*(?=\s+for \(const bucket)/, '')
  t.true((await leftAfterErasure(oneLogout, step)).left.includes('late'))
})
