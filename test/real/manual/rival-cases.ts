/** The samples of the manual that write, and what each must leave beside a rival. rivals.test.ts plays them. */

import { pagesIn } from '../ecosystem/samples/samples.js'

/** The pages of each topic. */
export const PAGES = {
  tutorial: ['docs/start/tutorial.md'],
  schemas: ['docs/develop/schemas.md'],
  documents: ['docs/develop/documents.md', 'docs/reference/document-merging.md'],
  recipes: pagesIn('docs/recipes'),
}
export type Topic = keyof typeof PAGES

export interface RivalCase {
  readonly topic: Topic
  /** A text of each sample that declares what the case uses. */
  readonly uses?: readonly string[]
  /** A text of the sample that is the program under test. */
  readonly sample?: string
  /** The fields from here to `update` are code in the scope of those samples. */
  readonly prepare?: string
  readonly run?: string
  /** Asserts what is left. It has `result`, `error`, and `rival` with its `kind` and `bucket` if it has met a value. */
  readonly check?: string
  /** What a second process does as the rival's update. Default: it adds a field to the key. */
  readonly update?: string
  /** The key for the rival, if the requests name none. */
  readonly key?: string
  /** What the page says that the call may reject with after a delete or an expiry. */
  readonly errors?: RegExp
  /** The buckets in which it is meant to create a key that is missing. */
  readonly creates?: readonly string[]
  /** The buckets in which it is meant to replace whole values. */
  readonly replaces?: readonly string[]
  /** An edit of the samples, and the fault that must then be found. */
  readonly naive?: readonly [careful: string | RegExp, careless: string, fault: RegExp]
}

const SENSORS = `const sensors = db.documents('sensors', { schema: z.object({
  name: z.string().trim(), unit: z.enum(['C', 'F']).catch('C'), seenAt: z.coerce.date(), site: z.string().default('Bonn') }) })`
const ADA = `await users.create('ada', { name: 'Ada' }); await setEmail('ada', 'old')`
const DEVICE = `await addDevice('acme/7', 'hall')`
const TICKET = `await addTicket('acme', 7, { subject: 'printer', due: 'may' })`
const CUSTOMER = `await db.documents('customers').set('ada', { name: 'Ada', addressLine: 'Elm 1, Bonn' })`
const CART = `await stock.set('tea', 5); await putIn('ada', 'tea')`

const ofTopic = (topic: Topic, cases: Omit<RivalCase, 'topic'>[]): RivalCase[] =>
  cases.map((one) => ({ topic, ...one }))

export const CASES: readonly RivalCase[] = [
  ...ofTopic('tutorial', [
    { sample: '// menu.mjs', creates: ['menus'], naive: ['value = []', 'value', /TypeError/] },
    {
      uses: ['// poll.mjs'],
      prepare: `await vote('friday', 'bob', 'soup')`,
      run: `await vote('friday', 'alice', 'pizza')`,
      check: `assert.equal((await results('friday')).pizza, 1)`,
      creates: ['polls'],
    },
    {
      uses: ['// poll.mjs'],
      sample: '// no-soup.mjs',
      prepare: `await vote('friday', 'bob', 'soup')`,
      update: `await vote('friday', 'eve', 'soup')`,
      check: `const { soup = 0, salad = 0 } = await results('friday')
        assert.equal(soup + salad, !rival ? 1 : rival.kind === 'update' ? 2 : 0)`,
      naive: [/if \(poll === undefined\).*/, 'poll ??= {}', /brings .* back/],
    },
    {
      uses: ['// orders.mjs'],
      prepare: `await deliver('pizza', 1)`,
      run: `await deliver('pizza', 1)`,
      update: `await order('bob', 'pizza')`,
      check: `assert.equal((await stock.get('pizza')).value, rival ? 1 : 2)`,
      creates: ['stock'],
    },
    {
      uses: ['// orders.mjs'],
      prepare: `await deliver('pizza', 1)`,
      run: `await order('alice', 'pizza')`,
      update: `await order('bob', 'pizza')`,
      check: `assert.equal(await orders.count(), rival && rival.kind !== 'update' ? 0 : 1)`,
    },
  ]),
  ...ofTopic('schemas', [
    {
      sample: "sensors.set('s1'",
      naive: ["sensor ? { ...sensor, name: 'porch' } : SKIP", "{ ...sensor, name: 'porch' }", /CODEC/],
    },
    {
      prepare: `${SENSORS}
        for (const key of ['a', 'b']) await db.bucket('sensors').set(key, { name: ' hall ', unit: 'K', seenAt: null })`,
      sample: 'sensors.migrate(',
      update: `await sensors.change('a', { set: { name: 'porch' } })`,
      check: `for await (const [key, stored] of db.bucket('sensors').entries()) {
          const name = rival?.kind === 'update' && key === 'a' ? 'porch' : 'hall'
          assert.deepEqual(stored, { name, unit: 'K', seenAt: null, site: 'Bonn' })
        }`,
    },
    {
      prepare: `${SENSORS}; await sensors.set('a', { name: 'hall', seenAt: new Date() })`,
      run: `await sensors.change('a', { set: { unit: 'F' } })`,
      check: 'await sensors.page()',
      errors: /CODEC/,
    },
    {
      prepare: `${SENSORS}; await db.documents('sensors').set('a', { name: 7, seenAt: 0 })`,
      sample: 'const repaired',
      check: `assert.equal((await sensors.get('a')).value?.name ?? '7', '7')`,
    },
  ]),
  ...ofTopic('documents', [
    { sample: 'type Cart', creates: ['shop'] },
    {
      prepare: `await db.documents('orders').set('1001', {})`,
      sample: 'order.cancelled',
      update: `await db.documents('orders').change('1001', { set: { cancelled: true } })`,
      check: `assert.notDeepEqual((await db.documents('orders').get('1001')).value, { cancelled: true, shipped: true })`,
      naive: ["documents('orders')", "documents('orders', { rerun: false })", /shipped/],
    },
  ]),
  ...ofTopic('recipes', [
    {
      uses: ['function setEmail'],
      prepare: ADA,
      run: `await setEmail('ada', 'new')`,
      check: `if (!rival) assert.equal((await findByEmail('new')).name, 'Ada')`,
      creates: ['emails'],
      errors: /no user/,
    },
    {
      uses: ['function setEmail'],
      prepare: `${ADA}; const [id, name] = ['ada', 'Ada L.']`,
      sample: 'users.update(id, (user)',
      naive: ['user ? { ...user, name } : SKIP', '{ ...user, name }', /brings .* back/],
    },
    {
      uses: ['function setEmail'],
      prepare: ADA,
      run: `await deleteUser('ada')`,
      check: 'assert.equal(await users.count(), 0)',
    },
    {
      uses: ['function saveProfile'],
      prepare: `await saveProfile('ada', { email: 'a', handle: 'h' })`,
      run: `await saveProfile('ada', { email: 'a', handle: 'new' })`,
      check: `assert.equal((await claims.get('handle/new')).value, 'ada')`,
      creates: ['profiles', 'claims'],
    },
    {
      uses: ['function transfer'],
      prepare: `await Promise.all(['a', 'b'].map((name) => accounts.set(name, 5)))`,
      run: `await transfer('t', 'a', 'b', 5)`,
      check: `assert.equal(result, (await accounts.count()) === 2)`,
    },
    {
      uses: ['function saveOrder'],
      prepare: `await addOrder('7', { status: 'new' })`,
      run: `await addOrder('7', { status: 'new' })`,
      creates: ['orders'],
    },
    {
      uses: ['function saveOrder'],
      prepare: `await addOrder('7', { status: 'new', cents: 5 })`,
      run: `await saveOrder('7', (order) => ({ ...order, status: 'paid' }))`,
      check: `assert.equal(result, (await orders.get('7')).found)`,
      naive: ['order ? change(order) : SKIP', 'change(order)', /brings .* back/],
    },
    {
      uses: ['function runNightly'],
      prepare: 'let runs = 0',
      run: `await runNightly('report', 'night', () => runs++)`,
      check: 'assert.deepEqual([result, runs], [true, 1])',
    },
    {
      uses: ['function credit'],
      prepare: `const event = { id: 'e', userId: 'ada', cents: 5 }; await credit(event)`,
      run: `await credit({ ...event, id: 'next' })`,
      check: `assert.equal((await balances.get('ada')).value, rival && rival.kind !== 'update' ? 5 : 10)`,
      creates: ['balances'],
    },
    {
      uses: ['function handleWebhook'],
      prepare: 'let runs = 0',
      run: `await handleWebhook({ id: 'e' }, () => runs++)`,
      check: 'assert.deepEqual([result, runs], [200, 1])',
    },
    {
      uses: ['function openList'],
      prepare: `const list = openList('ada'); list.add('milk'); await list.sync(); list.add('tea')`,
      run: 'await list.sync()',
      check: `await list.sync(); assert.equal((await db.documents('lists').get('ada')).value.entries.length, 2)`,
      creates: ['lists'],
    },
    { uses: ['function addDevice'], prepare: DEVICE, run: DEVICE, creates: ['fleet'] },
    {
      uses: ['function addDevice'],
      prepare: DEVICE,
      run: `await configureDevice('acme/7', { on: true })`,
      errors: /NOT_FOUND/,
    },
    {
      uses: ['function addDevice'],
      prepare: DEVICE,
      run: `await reportState('acme/7', { on: true })`,
      check: `assert.equal(result !== undefined, (await fleet.get('acme/7')).found)`,
      naive: ['create: false, return', 'return', /brings .* back/],
    },
    ...["removeDevice('acme/7')", "removeDevicesOf('acme')"].map((call) => ({
      uses: ['function addDevice'],
      prepare: DEVICE,
      run: `await ${call}`,
      key: 'acme/7',
      check: 'assert.equal(await fleet.count(), 0)',
      replaces: ['fleet'],
    })),
    {
      uses: ['function saveTicket'],
      prepare: TICKET,
      run: TICKET,
      check: `for await (const [, ticket] of tickets.entries()) assert.equal(ticket.subject, 'printer')`,
      creates: ['tickets@grouped'],
    },
    {
      uses: ['function saveTicket'],
      prepare: TICKET,
      run: `await saveTicket('acme', 7, { due: 'june' })`,
      update: `await saveTicket('acme', 7, { status: 'closed' })`,
      check: `const { found, value } = await tickets.get('acme/0000000007')
        assert.equal(result, found)
        if (found) assert.deepEqual([value.due, value.status], ['june', rival ? 'closed' : 'open'])`,
      naive: [/\(old \? ({ \.\.\.old, \.\.\.changes, tenant.*) : SKIP\)/, '($1)', /brings .* back/],
    },
    {
      uses: ['function closeTenant'],
      prepare: `await closeTenant('acme', {})`,
      run: `await closeTenant('acme', {})`,
      check: `if (!rival || rival.kind === 'update') assert.ok(await isClosed('acme'))`,
      creates: ['closed-tenants'],
    },
    {
      uses: ['function backfill'],
      prepare: CUSTOMER,
      run: `await setAddress('ada', { street: 'Ash 3', city: 'Ulm' })`,
      errors: /NOT_FOUND/,
    },
    {
      uses: ['function backfill'],
      prepare: CUSTOMER,
      run: 'await backfill()',
      update: `await setAddress('ada', { street: 'Ash 3', city: 'Ulm' })`,
      check: `for await (const [, customer] of db.documents('customers').entries())
        assert.deepEqual([customer.address.city, customer.addressLine], [rival ? 'Ulm' : 'Bonn', undefined])`,
    },
    {
      uses: ['function feedIndex'],
      prepare: `await products.set('tea', {})
        const [words, stop] = [new Set(), new AbortController()]
        const index = { put: (key) => words.add(key), remove() {}, removeOtherGenerations: () => stop.abort() }
        await feeds.set('search', {})`,
      run: 'await feedIndex(index, stop.signal).catch((error) => assert.equal(error, stop.signal.reason))',
      check: `assert.deepEqual([...words], ['tea'])`,
      creates: ['feeds'],
      replaces: ['feeds'],
    },
    {
      uses: ['function claimName'],
      prepare: `await claimName('ada', 1)`,
      run: `await claimName('ada', 2)`,
      check: `assert.equal(result, (await names.get('ada')).value === 2)`,
      creates: ['names'],
    },
    {
      uses: ['function makeLink'],
      prepare: `const crypto = { randomUUID: () => 'code' }`,
      run: `await signIn(await makeLink('ada'))`,
      check: `assert.deepEqual([result, await links.count()], [rival && rival.kind !== 'update' ? undefined : 'ada', 0])`,
    },
    {
      uses: ['function isAllowed'],
      prepare: `await isAllowed('ip')`,
      run: `await isAllowed('ip')`,
      check: `assert.ok(result && (await hits.get('ip')).expiresAt)`,
      creates: ['hits'],
    },
    {
      uses: ['function payOnce'],
      prepare: 'let paid = 0',
      run: `await payOnce('r', () => ++paid)`,
      check: `assert.deepEqual(await payOnce('r', () => ++paid), { status: 'done', receipt: 1 })`,
      creates: ['payments'],
      replaces: ['payments'],
      naive: [
        'set(requestId, outcome, {',
        'replace(requestId, outcome, { version: claim.version,',
        /receipt/,
      ],
    },
    {
      uses: ['function publishReport'],
      prepare: 'await publishReport(() => 1)',
      run: 'await publishReport(() => 2)',
      check: `assert.equal((await db.atomic('reports').get('latest')).value?.report ?? 2, 2)`,
      creates: ['reports'],
      replaces: ['reports'],
    },
    { uses: ['function checkOut'], prepare: CART, run: `await putIn('ada', 'gum')`, creates: ['carts'] },
    {
      uses: ['function checkOut'],
      prepare: CART,
      run: `await checkOut('ada', '1')`,
      check: `assert.equal(await orders.count(), result ? 1 : 0)`,
      errors: /sold out/,
    },
  ]),
]
