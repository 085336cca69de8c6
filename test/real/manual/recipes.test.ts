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
import { cluster, db, HOUR_MS, n1, n3, times } from './cluster.js'
import {
  type Around,
  accountFaults,
  all,
  blocks,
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
  textsOf,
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
  slow: ({ setEmail }) => setEmail('ada', 'new'),
  rival,
  faults: (store) => emailFaults(store, ['old', 'new']),
})

test.serial('e-mail: two users who ask for one address never both get it', async (t) => {
  const race = newAddress(({ setEmail }) => setEmail('bob', 'new'))
  t.deepEqual(await faultsOf(race), [])
  t.regex(`${await faultsOf(race, naive(/if \(user\.found && .*/g, ''))}`, /new belongs to \[ada,bob\]/)
})

test.serial('e-mail: a user who changes back to the old address is found by it', async (t) => {
  const race = newAddress(({ setEmail }) => setEmail('ada', 'old'))
  t.deepEqual(await faultsOf(race), [])
  const code = naive(
    'await freeIfUnused(plainEmail(user.value.email))',
    'await emails.delete(user.value.email)',
  )
  t.regex(`${await faultsOf(race, code)}`, /old belongs to \[ada\], and finds \[\]/)
})

test.serial('e-mail: an interrupted change blocks no address that its user does not have', async (t) => {
  const race = newAddress(async ({ setEmail }, store) => {
    const { value } = await store.atomic<{ email: string }>('users').get('ada')
    for (const address of ['old', 'new']) t.is(await setEmail('bob', address), value?.email !== address)
  })
  t.deepEqual(await faultsOf(race), [])
})

test.serial(
  'e-mail: a user who is deleted during a change stays deleted, and leaves no pointer',
  async (t) => {
    const race = newAddress(async ({ freeIfUnused }, store) => {
      await store.atomic('users').delete('ada')
      for await (const address of store.atomic('emails').keys()) await freeIfUnused(address)
      t.is(await store.atomic('emails').count(), 0)
    })
    const slow: Race['slow'] = (recipes) =>
      race.slow(recipes).catch((error) => t.regex(error.message, /no user/))
    t.deepEqual(await faultsOf({ ...race, slow }), [])
  },
)

const WANTED = { email: 'e', handle: 'h' }
const newFields = (rival: Race['rival']): Race => ({
  async prepare({ setUnique }, store) {
    for (const id of ['ada', 'bob', 'cy']) await store.atomic('profiles').create(id, {})
    // This leaves a claim that is no longer used.
    for (const handle of ['h', 'other']) await setUnique('cy', { handle })
  },
  slow: ({ setUnique }) => setUnique('ada', WANTED),
  rival,
  async faults(store) {
    const { value } = await store.atomic<object>('profiles').get('ada')
    return Object.keys(value!).length === 1 ? ['ada has half of her change'] : claimFaults(store)
  },
})

test.serial(
  'unique fields: an interrupted change blocks no value, and gets all of them or none',
  async (t) => {
    const race = newFields(async ({ setUnique }) =>
      t.is(await setUnique('bob', { email: 'b', handle: 'h' }), undefined),
    )
    t.deepEqual(await faultsOf(race), [])
    t.regex(`${await faultsOf(race, naive(/if \(other\?\.found && .*/g, ''))}`, /ada has handle\/h without/)
  },
)

test.serial('unique fields: a profile that takes its old value back keeps it', async (t) => {
  const race = newFields(({ setUnique }) => setUnique('cy', { handle: 'h' }))
  t.deepEqual(await faultsOf(race), [])
  const code = naive('if (claim.written) continue', 'if (claim.written || claim.value === id) continue')
  t.regex(`${await faultsOf(race, code)}`, /cy has handle\/h without/)
})

const moving = (amounts: Record<string, number>, rival: Race['rival']): Race => ({
  async prepare({ openAccount, move }) {
    await Promise.all(['a', 'b'].map(openAccount))
    await move('delivery', Object.entries({ a: 10 }))
  },
  slow: ({ move }) => move('m', Object.entries(amounts)),
  rival,
  faults: (store) => accountFaults(store, true),
})

test.serial('moves: a transfer that is repeated meanwhile counts once', async (t) => {
  const race = moving({ a: -4, b: 4 }, async ({ move }) =>
    t.true(await move('m', Object.entries({ a: -4, b: 4 }))),
  )
  t.deepEqual(await faultsOf(race), [])
  t.regex(
    `${await faultsOf(race, naive(" || (await moves.get(id)).value.state !== 'open'", ''))}`,
    /a has 2 of 6/,
  )
})

test.serial('moves: two of them never spend the same amount', async (t) => {
  const race = moving({ a: -7, b: 7 }, ({ move }) => move('rival', [['a', -7]]))
  const code = `${naive('const { value } = await accounts.update(', 'const { value } = await getAndSet(')}
    async function getAndSet(name, change) {
      const value = await change((await accounts.get(name)).value)
      return value === SKIP ? {} : accounts.set(name, value).then(() => ({ value }))
    }`
  t.deepEqual(await faultsOf(race), [])
  t.regex(`${await faultsOf(race, code)}`, /a has 3 of -4/)
})

test.serial('moves: another process gives back the stock that a refused order holds', async (t) => {
  const race = moving({ a: -2, b: -1 }, async ({ finishHeldMoves }, store) => {
    await finishHeldMoves()
    t.deepEqual((await store.atomic('accounts').get('a')).value, { free: 10, holds: [] })
  })
  t.deepEqual(await faultsOf({ ...race, slow: async (recipes) => t.false(await race.slow(recipes)) }), [])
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

/** The balance after a delivery whose answer is lost, and six more at once. */
async function balanceAfterRepeats(code: string): Promise<number> {
  const [first, ...others] = fresh((call) => call().then(() => Promise.reject(LOST)))
  const event = { id: 'e1', userId: 'ada', cents: 500 }
  await load(first, code)
    .credit(event)
    .catch(() => {})
  await times(6, (n) => load(others[n % 2]!, code).credit(event))
  const { credit, balance } = load(others[0], code)
  await credit({ id: 'e2', userId: 'ada', cents: 1 })
  await credit({ id: 'e3', userId: 'adam', cents: 20 })
  return balance('ada')
}

test.serial('webhook: a payment is credited once', async (t) => {
  t.is(await balanceAfterRepeats(CODE), 501)
  t.is(await balanceAfterRepeats(naive('credits.create', 'credits.increment')), 3501)
})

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

/** The addresses after a backfill, between whose reads and writes customers have moved, ordered or were erased. */
async function afterBackfill(code: string) {
  const name = `${++scopes}-customers`
  const [own, other] = [n1.documents(name), n3.documents(name)]
  const app = load(scoped(n3, `${scopes}-`), code)
  const rivals: Record<string, () => Promise<unknown>> = {
    erased: () => other.deleteMany(['erased', 'gone']),
    gone: async () => {},
    moves: () => app.setAddress('moves', { city: 'Ulm' }),
    orders: () => other.change('orders', { increment: { orders: 1 } }),
  }
  for (const id of Object.keys(rivals)) await other.set(id, { addressLine: 'Elm 1, Bonn', orders: 0 })
  const raced = {
    entries: () => own.entries(),
    // It merges, as with a change on the far side of a partition.
    update: (id: string, change: (old: unknown) => never) =>
      own.update(id, (old) => rivals[id]!().then(() => change(old)), { rerun: false }),
  }
  const { backfill } = load({ atomic: () => ({ index() {} }), documents: () => raced } as never, code)
  const found = [await backfill(), await backfill()]
  return {
    found,
    left: (await all(other.entries())).map(([id, one]) => [id, app.addressOf(one), one.orders]),
  }
}

test.serial('a backfill keeps concurrent changes, and brings no erased customer back', async (t) => {
  const wanted = {
    found: [4, 0],
    left: [
      ['moves', { city: 'Ulm' }, 0],
      ['orders', { street: 'Elm 1', city: 'Bonn' }, 1],
    ],
  }
  t.deepEqual(await afterBackfill(CODE), wanted)
  t.notDeepEqual(await afterBackfill(naive('convertedAddress: parse', 'address: parse')), wanted)
})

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

const TICKETS = `tenant,id,status,urgent,due,open_due
acme,990,open,t,2030-03-03 00:30:00+01,2030-03-03 00:30:00+01
acme,1000,closed,f,2030-03-02 10:00:00+01,
acme,1001,open,f,,
acme,7,open,f,2030-03-03 10:00:00+01,2030-03-03 10:00:00+01
acme2,8,open,f,2030-03-02 10:00:00+01,2030-03-02 10:00:00+01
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
