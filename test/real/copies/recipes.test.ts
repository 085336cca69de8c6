/**
 * The recipes with several keys, across a live backup and its restore into a new cluster. The applications write when
 * the backup has read half of the keys. Transactions need no repair. Each other test first finds the damage, and then takes the step that its recipe names.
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
  CART_CODE,
  CODE,
  claimFaults,
  emailFaults,
  type List,
  load,
  newStorage,
  orderFaults,
  type Recipes,
  scoped,
  stockFaults,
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
const shopOf = (client: Client) => load(scoped(client, 'shop-'), CART_CODE)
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
    await client.atomic('users').create(name, {})
    await client.atomic('accounts').create(name, 10)
  }
  await recipes.setEmail(`a${id}`, id)
  await recipes.saveProfile(`a${id}`, { email: id, handle: id })
  await recipes.addOrder(id, { status: 'new' })
  await client.documents('customers').set(id, { addressLine: 'Elm 1, Bonn' })
  await client.atomic('shop-stock').set(id, 10)
  await shopOf(client).putIn(id, id)
}

/** What `a` has goes to `b`. */
async function duringBackup(client: Client, id: string): Promise<void> {
  const recipes = load(client)
  for (const [name, text] of [
    [`a${id}`, `new${id}`],
    [`b${id}`, id],
  ] as const) {
    await recipes.setEmail(name, text)
    await recipes.saveProfile(name, { email: text, handle: text })
  }
  await recipes.transfer(`there${id}`, `b${id}`, `a${id}`, 10)
  await recipes.transfer(`back${id}`, `a${id}`, `b${id}`, 14)
  await recipes.saveOrder(id, () => ({ status: 'paid' }))
  await pointersOf(client).saveWithPointer({ id, user: id, placedAt: '2030' })
  await shopOf(client).checkOut(id, '1')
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

test.serial('addresses, claims, transfers and checkouts need no step', async (t) => {
  const shop = scoped(db, 'shop-')
  const addresses = IDS.flatMap((id) => [id, `new${id}`])
  const faults = [emailFaults(db, addresses), claimFaults(db), accountFaults(db), stockFaults(shop)]
  t.deepEqual((await Promise.all(faults)).flat(), [])
  t.true((await db.atomic('transfers').count()) > 0)
  t.is((await shop.atomic('carts').count()) + (await shop.atomic('orders').count()), IDS.length)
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
  t.true((await app.backfill()).written > 0)
  t.is((await app.backfill()).written, 0)
})

test.serial('the search engine drops the products that the cluster lacks', async (t) => {
  const products = await all(db.documents('products').keys())
  t.true(engine.size > products.length)
  await db.atomic('feeds').delete('search')
  await feedEngine(db)
  t.deepEqual([...engine.keys()].sort(), products)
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
