/**
 * The application, in a process on the machines' network. Two clients write plain keys, and share a document and an
 * atomic counter, while a mirror follows the document. It records what was acknowledged, and checks all answers.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Mirror, type RotundaError } from '../../../src/client/node.js'
import { until } from '../../support/processes/until.js'

export interface Settings {
  /** Or one connection string. */
  readonly urls: readonly string[]
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
  readonly token?: string
}

export interface Report {
  readonly calls: number
  /** Calls that were rejected. */
  readonly failed: readonly string[]
  /** Answers that contradict what was acknowledged. */
  readonly wrong: readonly string[]
}

type Totals = { orders?: number }

const TIMEOUT_MS = 60_000
const THINK_MS = 200

/** A count that some increments with an unknown outcome may have raised. */
class Count {
  begun = 0
  acknowledged = 0

  async add<Result>(increment: () => Promise<Result>): Promise<Result> {
    this.begun++
    const result = await increment()
    this.acknowledged++
    return result
  }

  async check(
    what: string,
    read: () => Promise<{ value?: number | undefined; sloppy?: boolean | undefined }>,
  ) {
    const least = this.acknowledged
    const { value = 0, sloppy } = await read()
    if ((value < least && !sloppy) || value > this.begun)
      report.wrong.push(`${what} is ${value}, and not between ${least} and ${this.begun}`)
  }
}

let report = { calls: 0, failed: [] as string[], wrong: [] as string[] }
const orders: string[] = []
const [totals, tickets] = [new Count(), new Count()]
const ticketsSeen = new Set<number>()
/** For each client, the length of the list that only it updates. */
const baskets = [new Count(), new Count()]
let nextOrder = 0
let running:
  | { clients: Client[]; mirror: Mirror<Totals>; loops: Promise<void>[]; isStopping: boolean }
  | undefined

async function readOrder(db: Client, key: string): Promise<void> {
  const { value, sloppy } = await db.bucket('shop-orders').get(key)
  if (value !== `the order ${key}` && !sloppy) report.wrong.push(`${key} reads as ${value}`)
}

async function readCounts(db: Client): Promise<void> {
  await totals.check('the document', async () => {
    const { value, sloppy } = await db.documents<Totals>('shop-totals').get('all')
    return { value: value?.orders, sloppy }
  })
  await tickets.check('the atomic counter', () => db.atomic<number>('shop-tickets').get('next'))
}

const basketsOf = (db: Client) =>
  db.bucket<number>('shop-baskets', { merge: (all) => Math.max(...all), rerun: false })

const CALLS: Record<string, (db: Client, client: number) => Promise<unknown>> = {
  async set(db) {
    const key = `order-${nextOrder++}`
    await db.bucket('shop-orders').set(key, `the order ${key}`)
    orders.push(key)
  },
  get: async (db) => orders.length > 0 && readOrder(db, orders[Math.floor(Math.random() * orders.length)]!),
  update: (db, client) => baskets[client]!.add(() => basketsOf(db).update(`${client}`, (old = 0) => old + 1)),
  change: (db) =>
    totals.add(() => db.documents<Totals>('shop-totals').change('all', { increment: { orders: 1 } })),
  async increment(db) {
    const { value } = await tickets.add(() => db.atomic<number>('shop-tickets').increment('next'))
    if (ticketsSeen.has(value)) report.wrong.push(`the ticket ${value} was given out twice`)
    ticketsSeen.add(value)
  },
  readCounts,
}

async function work(db: Client, client: number): Promise<void> {
  do
    for (const [name, call] of Object.entries(CALLS)) {
      await sleep(2 * THINK_MS * Math.random())
      report.calls++
      await call(db, client).catch((error: RotundaError) =>
        report.failed.push(`${name}: ${error.code}: ${error.message}`),
      )
    }
  while (!running!.isStopping)
}

const clientOf = ({ urls, token, ...tls }: Settings) =>
  connect(urls, { timeoutMs: TIMEOUT_MS, tls, ...(token && { token }) })

/** What the test can ask of this process. */
const SHOP = {
  /** Starts the application, or restarts it with other settings. */
  async start(settings: Settings): Promise<void> {
    await SHOP.stop()
    const clients = await Promise.all(baskets.map(() => clientOf(settings)))
    const mirror = await clients[0]!.documents<Totals>('shop-totals').mirror()
    running = { clients, mirror, loops: clients.map(work), isStopping: false }
  },

  async stop(): Promise<void> {
    if (running === undefined) return
    running.isStopping = true
    await Promise.all(running.loops)
    await running.mirror.close()
    await Promise.all(running.clients.map((db) => db.close()))
    running = undefined
  },

  /** Reads all that was ever acknowledged. Returns what has happened since the last audit. */
  async audit(): Promise<Report> {
    const { clients, mirror } = running!
    const db = clients[1]!
    const before = totals.acknowledged
    await until(
      'the mirror shows a new write',
      () => mirror.error != null || (mirror.get('all')?.orders ?? 0) > before,
      2 * TIMEOUT_MS,
    )
    if (mirror.error != null) report.wrong.push(`the mirror has ended: ${mirror.error}`)
    const missing = new Set(orders)
    for await (const [key, value] of db.bucket('shop-orders').entries())
      if (value === `the order ${key}`) missing.delete(key)
    if (missing.size > 0) report.wrong.push(`the listing lacks ${[...missing].join(', ')}`)
    await readCounts(db)
    for (const [client, basket] of baskets.entries())
      await basket.check(`the basket ${client}`, () => basketsOf(db).get(`${client}`))
    const ended = report
    report = { calls: 0, failed: [], wrong: [] }
    return ended
  },

  /** The code with which a new client is refused, or `served`. */
  async tryToRead(settings: Settings): Promise<string> {
    let db: Client | undefined
    try {
      db = await clientOf(settings)
      await db.bucket('shop-orders').get('order-0')
      return 'served'
    } catch (error) {
      return (error as RotundaError).code
    } finally {
      await db?.close()
    }
  },
}

export type Shop = typeof SHOP

process.on('message', async ([name, settings]: [keyof Shop, Settings]) => {
  process.send!({ result: await SHOP[name](settings) })
})
process.on('disconnect', () => process.exit())
