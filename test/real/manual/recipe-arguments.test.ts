/**
 * The recipes with what a form may send, with and without an ordinary schema. Each argument in turn, and each part of one,
 * is missing, empty, text for a number, too long, or equal to another. The call may reject, but the recipe's promise holds.
 * Without `FULL=1`, a quarter of the cases run.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import test from 'ava'
import { z } from 'zod'
import { connect, type Database } from '../../../src/client/node.js'
import type { Any } from '../../generated/client-model/dice.js'
import { IS_FULL } from '../../support/full-run.js'
import { db, newBucket, node } from '../client/expiry-world.js'
import { recipeCodeOf } from '../ecosystem/samples/recipe-code.js'
import { pagesIn } from '../ecosystem/samples/samples.js'
import { accountFaults, all, CART_CODE, claimFaults, emailFaults, load, stockFaults } from './recipes.js'

const ODD = [undefined, null, '', '5', -5, 0.5, ' Ann ', 'a/b', '__proto__', 'x'.repeat(70_000)]
const [text, lower] = [z.string(), z.string().trim().toLowerCase().optional()]
const state = z.looseObject({}).optional()
const SCHEMAS: Record<string, z.ZodType> = {
  users: z.object({ email: lower }),
  profiles: z.object({ email: lower, handle: lower }),
  accounts: z.int(),
  orders: z.union([z.array(z.any()), z.object({ status: text.default('new') })]),
  balances: z.int(),
  lists: z.object({
    entries: z.array(z.looseObject({ id: text, text: text.max(1_000).optional() })).default([]),
  }),
  fleet: z.object({ name: text, desired: state, reported: state, seenAt: z.number().optional() }),
  'tickets@grouped': z.looseObject({ id: text, tenant: text, status: text }),
  carts: z.array(text),
  products: z.object({ title: z.unknown().optional(), price: z.number().default(0) }),
  feeds: z.object({ cursor: text, generation: text }),
  reports: z.object({ fence: z.number(), report: text }),
  names: text,
  links: text,
  payments: z.object({ status: text, receipt: z.number().optional() }),
}

interface Recipe {
  /** By function, its ordinary arguments. */
  readonly calls: Record<string, unknown[]>
  /** For a recipe that takes its input in another way: a text of its code, and that code with a function to call. */
  readonly framed?: [text: string, (code: string) => string]
  readonly isTyped?: true
  prepare?(app: Any, raw: Any): Promise<unknown>
  /** Asserts the promise. `done` has the arguments of a call that resolved. */
  check(app: Any, raw: Any, done?: Any[]): Promise<void>
}

const valuesOf = async (bucket: Any): Promise<Any[]> =>
  (await all<Any>(bucket.entries())).map(([, value]) => value)
const NO_SESSIONS = { destroyAllOf() {} }
const notAgain = () => assert.fail('it runs again')

/** The recipes in TypeScript get only what their types allow. */
const keepsTypes = (given: Any, ordinary: Any): boolean =>
  typeof given === typeof ordinary &&
  (typeof given !== 'object' ||
    (!!given && Object.keys(ordinary).every((name) => keepsTypes(given[name], ordinary[name]))))

/** Each value has got a field that the schema does not know. */
const addNewer = (bucket: Any, ids: string[]) =>
  Promise.all(ids.map((id) => bucket.update(id, (old: Any) => ({ ...old, newer: 1 }))))
const checkNewer = async (bucket: Any, id: string) => assert.equal((await bucket.get(id)).value.newer, 1)

const RECIPES: Recipe[] = [
  {
    calls: { setEmail: ['ada', 'free'], deleteUser: ['bob'] },
    isTyped: true,
    prepare: (app, raw) =>
      addNewer(raw.atomic('users'), ['ada', 'bob']).then(() => app.setEmail('bob', 'Ann')),
    async check(_, raw) {
      await checkNewer(raw.atomic('users'), 'ada')
      assert.deepEqual(await emailFaults(raw, await all(raw.atomic('emails').keys())), [])
      const held = (await valuesOf(raw.atomic('users'))).flatMap(({ email }) => email ?? [])
      assert.deepEqual(held.sort(), await all(raw.atomic('emails').keys()))
    },
  },
  {
    calls: { findByEmail: ['ann'] },
    isTyped: true,
    prepare: (app) => app.users.create('bob', {}).then(() => app.setEmail('bob', 'Ann')),
    async check(app, _, done) {
      assert.ok(done, 'a search rejects')
      assert.equal((await app.findByEmail(done[0]))?.id, /ann/i.test(done[0]) ? 'bob' : undefined)
    },
  },
  {
    calls: { saveProfile: ['ada', { email: 'free', handle: 'h' }] },
    isTyped: true,
    async prepare(app, raw) {
      for (const id of ['ada', 'ann']) await app.saveProfile(id, { email: id, handle: id })
      await addNewer(raw.atomic('profiles'), ['ada'])
    },
    async check(_, raw) {
      await checkNewer(raw.atomic('profiles'), 'ada')
      assert.deepEqual(await claimFaults(raw), [])
    },
  },
  {
    calls: { transfer: ['t', 'a', 'b', 5] },
    prepare: (app) => Promise.all(['a', 'b'].map((name) => app.accounts.create(name, 10))),
    check: async (_, raw) => assert.deepEqual(await accountFaults(raw), []),
  },
  {
    calls: { addOrder: ['7', { status: 'new' }], saveOrder: ['1', () => ({ status: 'paid' })] },
    prepare: (app) => app.addOrder('1', { status: 'new' }),
    check: async (_, raw) =>
      assert.ok((await valuesOf(raw.atomic('orders'))).every((one) => typeof one.status === 'string')),
  },
  {
    calls: { runNightly: ['report', '2030-01-31', () => {}] },
    async check(app, raw, done) {
      assert.doesNotMatch(`${await all(raw.atomic('jobs-done').keys())}`, /\/(undefined|null|)$/)
      assert.equal(
        await (done
          ? app.runNightly(done[0], done[1], notAgain)
          : app.runNightly('report', '2030-01-31', () => {})),
        !done,
      )
    },
  },
  {
    calls: { credit: [{ id: 'e', userId: 'a', cents: 5 }] },
    async check(app, _, [event] = []) {
      assert.equal((await app.balances.get('a')).value, event?.userId === 'a' ? event.cents : undefined)
      assert.ok(!event || (event.id && event.userId))
    },
  },
  {
    calls: { handleWebhook: [{ id: 'e' }, () => {}] },
    check: async (app, _, done) =>
      assert.equal(await app.handleWebhook(done?.[0] ?? { id: 'e' }, done ? notAgain : () => {}), 200),
  },
  {
    calls: { openList: ['ada'], add: ['milk'], remove: [{ id: 'gone' }] },
    prepare: async (app) => Object.assign(app, app.openList('ada')),
    async check(app) {
      await app.sync().then(app.sync)
      assert.ok(app.items().every((item: Any) => typeof item.text === 'string'))
    },
  },
  {
    calls: {
      addDevice: ['a/2', 'porch'],
      configureDevice: ['a/1', {}],
      reportState: ['a/1', {}],
      removeDevice: ['a/2'],
      removeDevicesOf: ['b'],
    },
    prepare: (app) => app.addDevice('a/1', 'hall'),
    check: async (app) => assert.deepEqual(await app.reportState('a/1', {}), {}),
  },
  {
    calls: { addTicket: ['a', 7, { due: 'may' }], saveTicket: ['a', 1, { due: 'may' }] },
    prepare: (app) => app.addTicket('a', 1, {}),
    async check(_, raw) {
      for await (const [key, { status }] of raw.documents('tickets@grouped').entries())
        assert.deepEqual([/^[^/]+\/\d{10}$/.test(key), status], [true, 'open'])
    },
  },
  {
    calls: { closeTenant: ['a', NO_SESSIONS] },
    prepare: (app) => app.members.setMany(['a/ann', 'ab/ann'].map((key) => [key, {}])),
    async check(app, _, done) {
      for await (const tenant of app.closedTenants.keys()) await app.closedTenants.set(tenant, 0)
      const erased = await app.eraseClosedTenants(NO_SESSIONS)
      if (done) assert.deepEqual(erased, [done[0]])
      assert.doesNotMatch(`${erased}`, /\//)
      assert.deepEqual(await all(app.members.keys()), erased[0] === 'a' ? ['ab/ann'] : ['a/ann', 'ab/ann'])
    },
  },
  {
    calls: { setAddress: ['ada', { street: 'Ash 3', city: 'Ulm' }] },
    prepare: (_, raw) => raw.documents('customers').set('ada', { addressLine: 'Elm 1, Bonn' }),
    check: async (app, _, done) =>
      assert.equal((await app.customers.get('ada')).value.address.city, done?.[1].city ?? 'Bonn'),
  },
  {
    calls: { addProduct: ['gum', { title: 'Gum', price: 5 }] },
    framed: [
      'function feedIndex',
      (code) => `${code}\nconst addProduct = (key, set) => products.change(key, { set }, { create: true })`,
    ],
    prepare: (app) => app.products.set('tea', { title: 'Tea' }),
    async check(app) {
      const [indexed, stop] = [new Map(), new AbortController()]
      const index = {
        put: (key: string, value: unknown) => indexed.set(key, value),
        remove: (key: string) => indexed.delete(key),
        removeOtherGenerations: () => stop.abort(),
      }
      await app.feedIndex(index, stop.signal).catch((error: Error) => assert.equal(error, stop.signal.reason))
      assert.deepEqual(indexed, new Map(await all<Any>(app.products.entries({ onError() {} }))))
      assert.ok(indexed.has('tea') && (await app.feeds.get('search')).found)
    },
  },
  {
    calls: { publish: ['new'] },
    framed: [
      'function publishReport',
      (code) => `${code}\nconst publish = (report) => publishReport(() => report)`,
    ],
    prepare: (app) => app.publish('old'),
    async check(app, raw, done) {
      const latest = async () => (await raw.atomic('reports').get('latest')).value
      const { fence, report } = await latest()
      assert.deepEqual(
        [report, await raw.atomic('locks').holder('report')],
        [done ? done[0] : 'old', undefined],
      )
      assert.ok((await app.publish('next').then(latest)).fence > fence)
    },
  },
  {
    calls: { campaign: ['host-1'] },
    framed: [
      ".lock('leader'",
      (code) =>
        `const terms = []\nconst lead = (_, version) => terms.push(version)\nasync function campaign(label) {${code.replace('while (true)', 'for (const _ of [1, 2])')}}`,
    ],
    async check({ terms }, raw, done) {
      assert.equal(await raw.atomic('locks').holder('leader'), undefined)
      assert.ok(done ? terms[1] > terms[0] : terms.length === 0)
    },
  },
  {
    calls: { claimName: ['ann', 'u1'] },
    check: async (app, _, done) => assert.equal(await app.claimName(done?.[0] ?? 'ann', 'u2'), !done),
  },
  {
    calls: { makeLink: ['u1'], signIn: ['guess'] },
    prepare: (app) => app.makeLink('u2'),
    check: async (app) => assert.ok((await valuesOf(app.links)).includes('u2')),
  },
  {
    calls: { isAllowed: ['ip'] },
    check: async (app, _, done) => assert.deepEqual(await valuesOf(app.hits), done ? [1] : []),
  },
  {
    calls: { payOnce: ['r', () => 1] },
    check: async (app, _, done) =>
      assert.equal((await app.payOnce(done?.[0] ?? 'r', () => 2)).receipt, done ? 1 : 2),
  },
  {
    calls: { checkOut: ['ada', '1'], putIn: ['ada', 'tea'] },
    isTyped: true,
    prepare: (app) => app.stock.set('tea', 10).then(() => app.putIn('ada', 'tea')),
    async check(app, raw) {
      await app.checkOut('ada', '2').catch((error: Error) => assert.match(error.message, /sold out/))
      assert.deepEqual(await stockFaults(raw), [])
    },
  },
]

/** Copies in which one part is odd, or equal to a neighbour. */
function variants(value: Any): Any[] {
  if (typeof value !== 'object') return []
  const names = Object.keys(value).filter((name) => typeof value[name] !== 'function')
  return names.flatMap((name) =>
    [
      ...ODD,
      ...names.filter((other) => other !== name).map((other) => value[other]),
      ...variants(value[name]),
    ].map((part) => Object.assign(Array.isArray(value) ? [] : {}, value, { [name]: part })),
  )
}

function bucketsOf(prefix: string, schemas: typeof SCHEMAS = {}): Database {
  const open = (kind: keyof Database) => (name: string, options?: object) =>
    (db as Any)[kind](`${prefix}-${name}`, { schema: schemas[name], ...options })
  const transaction = db.transaction.bind(db)
  return {
    atomic: open('atomic'),
    bucket: open('bucket'),
    documents: open('documents'),
    transaction,
  } as Database
}

for (const { calls, framed, isTyped, prepare, check } of RECIPES)
  test.serial(`${Object.keys(calls).join(', ')}: no argument breaks the recipe's promise`, async (t) => {
    const [mark, frame] = framed ?? [`function ${Object.keys(calls)[0]}(`]
    const sample = pagesIn('docs/recipes')
      .flatMap(recipeCodeOf)
      .find((one) => one.includes(mark))!
    const code = frame ? frame(sample) : sample
    const faults: string[] = []
    for (const [name, ordinary] of Object.entries(calls))
      for (const [at, given] of [
        ordinary,
        ...variants(ordinary).filter((one) => !isTyped || keepsTypes(one, ordinary)),
      ].entries())
        for (const schemas of IS_FULL || at === 0 ? [{}, SCHEMAS] : [[SCHEMAS], [], [{}], []][at % 4]!) {
          const prefix = await newBucket()
          const [app, raw]: Any[] = [load(bucketsOf(prefix, schemas), code), bucketsOf(prefix)]
          await prepare?.(app, raw)
          const call = (async () => app[name](...given))().then(() => given)
          await check(app, raw, await (at === 0 ? call : call.catch(() => undefined))).catch((error) =>
            faults.push(`${name} ${JSON.stringify(given).slice(0, 80)}: ${error.message.slice(0, 200)}`),
          )
        }
    t.deepEqual(faults, [])
  })

test.serial(
  'a rush of 100 buyers costs one commit for each piece, and sells exactly the stock',
  async (t) => {
    const client = await connect(node.url, { timeoutMs: 60_000 })
    t.teardown(() => client.close())
    const { putIn, checkOut } = load(client, CART_CODE)
    const buyers = Array.from({ length: 100 }, (_, at) => `buyer${at}`)
    await Promise.all([client.atomic('stock').set('seat', 90), ...buyers.map((name) => putIn(name, 'seat'))])
    const call = mock.method(client, 'call')
    const sold = await Promise.allSettled(buyers.map((name) => checkOut(name, '1')))
    t.is(call.mock.calls.filter(({ arguments: [fields] }) => fields.writes).length, 90)
    t.deepEqual(
      [sold.filter(({ status }) => status === 'fulfilled').length, await stockFaults(client, 90)],
      [90, []],
    )
  },
)

test.serial('saveProfile takes both Unicode forms of a letter as one value', async (t) => {
  const { saveProfile } = load(bucketsOf(await newBucket()))
  await saveProfile('a', { email: 'a', handle: 'zo\u00eb' })
  t.is(await saveProfile('b', { email: 'b', handle: 'zoe\u0308' }), 'handle')
})
