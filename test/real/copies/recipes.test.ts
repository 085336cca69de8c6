/**
 * The recipes with several keys, across a live backup and its restore into a new cluster. The applications write when
 * the backup has read half of the keys. Each test first finds the damage, and then takes the step of docs/recipes/after-a-restore.md.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { RANGES } from '../../../src/backup/files/range-file.js'
import { LiveBackup } from '../../../src/backup/take/live-backup.js'
import { type Client, connect } from '../../../src/client/node.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { until } from '../../support/processes/until.js'
import { recipeCodeOf } from '../ecosystem/samples/recipe-code.js'
import {
  accountFaults,
  all,
  CODE,
  claimFaults,
  emailFaults,
  type List,
  load,
  newStorage,
  orderFaults,
  type Recipes,
  scoped,
  textsOf,
} from '../manual/recipes.js'
import { run } from './command.js'
import type { Untyped } from './untyped.js'

const IDS = Array.from({ length: 16 }, (_, at) => `${at + 1}`)
const each = <Result>(call: (id: string) => Promise<Result>) => Promise.all(IDS.map(call))
const folder = mkdtempSync(join(tmpdir(), 'rotunda-recipes-'))
const stops: (() => Promise<void>)[] = []
const browser = newStorage()
let db: Client
let app: Recipes

/** The functions of those samples on a page that match. */
function samples(page: string, wanted: RegExp, client: Parameters<typeof load>[0]): Untyped {
  const blocks = recipeCodeOf(`docs/${page}`)
  return load(client, blocks.filter((code) => wanted.test(code)).join('\n'))
}
const pointersOf = (client: Client) => samples('develop/keys.md', /keyOf/, client)
const shopOf = (client: Client) => samples('recipes/cart.md', /checkOut/, scoped(client, 'shop-'))
const listOf = (client: Client, id: string): List => load(client, CODE, browser).openList(id)

const engine = new Map<string, string>()
async function feedEngine(client: Client): Promise<void> {
  const stop = new AbortController()
  const index = {
    put: (key: string, _: unknown, generation: string) => engine.set(key, generation),
    removeOtherGenerations(kept: string) {
      for (const [key, generation] of engine) if (generation !== kept) engine.delete(key)
    },
  }
  const feeding = load(client)
    .feedIndex(index, stop.signal)
    .catch((error) => {
      if (!stop.signal.aborted) throw error
    })
  await until('the engine is filled', async () => (await client.atomic('feeds').get('search')).found)
  stop.abort()
  await feeding
}

async function doWork(client: Client, id: string): Promise<void> {
  const write = (key: string) => () => client.atomic('results').set(key, true)
  await load(client).runNightly(id, 'night', write(`job/${id}`))
  await load(client).handleWebhook({ id }, write(`event/${id}`))
}

async function addTicket(client: Client, tenant: string): Promise<void> {
  await load(client).addTicket(tenant, (await client.atomic('ticket-ids').increment(tenant)).value, {})
}

async function beforeBackup(client: Client, id: string): Promise<void> {
  const recipes = load(client)
  for (const name of [`a${id}`, `b${id}`]) {
    for (const bucket of ['users', 'profiles']) await client.atomic(bucket).create(name, {})
    await recipes.openAccount(name)
  }
  await recipes.setEmail(`a${id}`, id)
  await recipes.setUnique(`a${id}`, { email: id, handle: id })
  await recipes.addOrder(id, { status: 'new' })
  await client.documents('customers').set(id, { addressLine: 'Elm 1, Bonn' })
  await client.documents('shop-carts').change(id, { add: { pieces: [{ id, product: 'tea' }] } })
}

/** What `a` has goes to `b`. */
async function duringBackup(client: Client, id: string): Promise<void> {
  const recipes = load(client)
  for (const [name, text] of [
    [`a${id}`, `new${id}`],
    [`b${id}`, id],
  ] as const) {
    await recipes.setEmail(name, text)
    await recipes.setUnique(name, { email: text, handle: text })
  }
  await recipes.move(`in${id}`, Object.entries({ [`a${id}`]: 10 }))
  await recipes.move(`on${id}`, Object.entries({ [`a${id}`]: -4, [`b${id}`]: 4 }), 'ticket')
  await recipes.saveOrder(id, () => ({ status: 'paid' }))
  await pointersOf(client).saveWithPointer({ id, user: id, placedAt: '2030' })
  await shopOf(client).checkOut(id)
  await doWork(client, id)
  await addTicket(client, id)
  await client.documents('products').set(id, {})
  listOf(client, id).add('milk')
  await listOf(client, id).sync()
}

async function start() {
  const cluster = await startTestCluster({ sites: { default: 1 }, n: 1 })
  const client = await connect(cluster.urls, { timeoutMs: 60_000 })
  stops.push(() => client.close().then(() => cluster.stop()))
  return { url: cluster.urls[0]!, client }
}

function inTheMiddleOfBackup(work: () => Promise<void>): void {
  const { copy } = LiveBackup.prototype
  const firstHalf: Promise<void>[] = []
  let worked: Promise<void> | undefined
  LiveBackup.prototype.copy = function (directory, read) {
    return copy.call(this, directory, (range) => {
      if (range.head.range < RANGES / 2) return firstHalf[firstHalf.push(read(range)) - 1]!
      worked ??= Promise.all(firstHalf).then(work)
      return worked.then(() => read(range))
    })
  }
}

test.before(async (t) => {
  t.timeout(600_000)
  const [{ url, client }, fresh] = [await start(), await start()]
  await load(client).createIndexes()
  await each((id) => beforeBackup(client, id))
  inTheMiddleOfBackup(async () => {
    await each((id) => duringBackup(client, id))
    await load(client).backfill()
    await feedEngine(client)
  })
  t.like(await run(url, 'backup', folder), { code: 0 })
  t.like(await run(fresh.url, 'restore', folder), { code: 0 })
  db = fresh.client
  app = load(db)
})

test.after.always(async () => {
  for (const stop of stops) await stop()
  rmSync(folder, { recursive: true })
})

test.serial('repairEmails gives each address to one user, who is found by it', async (t) => {
  const addresses = IDS.flatMap((id) => [id, `new${id}`])
  const faults = await emailFaults(db, addresses)
  const shared = faults.filter((fault) => /\[a\d+,b/.test(fault))
  t.true(shared.length > 0 && faults.length > shared.length)
  t.is((await app.repairEmails()).length, shared.length)
  t.deepEqual(await emailFaults(db, addresses), [])
})

test.serial('repairClaims gives each value to one profile', async (t) => {
  t.notDeepEqual(await claimFaults(db), [])
  const values = async (field: string) =>
    (await all(db.atomic<Untyped>('profiles').entries())).flatMap(([, one]) => one[field] ?? [])
  for (const field of ['email', 'handle']) {
    const before = await values(field)
    t.is((await app.repairClaims(field)).length, before.length - new Set(before).size)
    t.deepEqual((await values(field)).sort(), [...new Set(before)].sort())
  }
  t.deepEqual(await claimFaults(db), [])
})

test.serial('repairAccounts leaves each move whole or absent, so that it can be repeated', async (t) => {
  const before = await accountFaults(db)
  const overdrawn = await app.repairAccounts()
  t.true(before.length > overdrawn.length)
  t.deepEqual(
    await accountFaults(db),
    overdrawn.map((name) => `${name} has -4 of -4, and holds []`),
  )
  for (const id of IDS)
    t.is(
      (await app.orderOf(`on${id}`)) ? 4 : 0,
      (await db.atomic<Untyped>('accounts').get(`b${id}`)).value.free,
    )
  await each((id) => app.move(`in${id}`, Object.entries({ [`a${id}`]: 10 })))
  await each((id) => app.move(`on${id}`, Object.entries({ [`a${id}`]: -4, [`b${id}`]: 4 })))
  for await (const [name, account] of db.atomic('accounts').entries())
    t.deepEqual(account, { free: name[0] === 'a' ? 6 : 4, holds: [] })
})

test.serial('saveWithPointer makes each order found again', async (t) => {
  const { findById, saveWithPointer } = pointersOf(db)
  const orders = await all(db.bucket('orders@grouped').entries())
  t.true((await each(findById)).filter(Boolean).length < orders.length)
  for (const [, order] of orders) await saveWithPointer(order)
  t.is((await each(findById)).filter(Boolean).length, orders.length)
})

test.serial('jobs and events write their results again once their keys are deleted', async (t) => {
  await each((id) => doWork(db, id))
  t.true((await db.atomic('results').count()) < 2 * IDS.length)
  for (const bucket of ['jobs-done', 'events-done']) await db.atomic(bucket).clear()
  await each((id) => doWork(db, id))
  t.is(await db.atomic('results').count(), 2 * IDS.length)
})

test.serial('no new ticket is lost once the counter has the highest id', async (t) => {
  const [tickets, counters] = [db.documents('tickets@grouped'), db.atomic('ticket-ids')]
  const [restored, counted] = [await all(tickets.entries()), await all(counters.keys())]
  t.true(restored.some(([, { tenant }]) => !counted.includes(`${tenant}`)))
  for (const [, { tenant, id }] of restored) await counters.set(`${tenant}`, Number(id))
  await each((id) => addTicket(db, id))
  t.is(await tickets.count(), restored.length + IDS.length)
})

test.serial('backfill converts the customers that have the old form again', async (t) => {
  t.true((await app.backfill()) > 0)
  t.is(await app.backfill(), 0)
})

test.serial('the search engine drops the products that the cluster lacks', async (t) => {
  const products = await all(db.documents('products').keys())
  t.true(engine.size > products.length)
  await db.atomic('feeds').delete('search')
  await feedEngine(db)
  t.deepEqual([...engine.keys()].sort(), products)
})

test.serial('a checkout does not order again what a restored cart still has', async (t) => {
  const orders = db.atomic('shop-orders')
  const hasPieces = async (id: string) =>
    (await db.documents<Untyped>('shop-carts').get(id)).value.pieces.length > 0
  t.true(
    (await each(async (id) => (await hasPieces(id)) && (await orders.get(`${id}/1`)).found)).includes(true),
  )
  await each(shopOf(db).checkOut)
  t.false((await each(hasPieces)).includes(true))
  for await (const key of orders.keys()) t.regex(key, /\/1$/)
})

test.serial('indexes and offline pages need no step', async (t) => {
  await until('the index is built', () =>
    orderFaults(db, ['new', 'paid']).then(
      (faults) => faults.length === 0,
      () => false,
    ),
  )
  t.true((await db.documents('lists').count()) < IDS.length)
  for (const id of IDS) {
    const other = app.openList(id)
    for (const list of [listOf(db, id), other]) await list.sync()
    t.deepEqual(textsOf(other), ['milk'])
  }
})
