/** Five ordinary bugs of applications, and the honest loads that look most like them. Each repeats a step in several loops. */
import { connect } from '../../../src/client/node.js'

type Client = Awaited<ReturnType<typeof connect>>

export interface Load {
  readonly loops: number
  /** The pause after each step. Without one, a loop goes as fast as the cluster answers. */
  readonly thinkMs?: number
  readonly transport?: 'http'
  /** What `rotunda top` should put first, besides the token. */
  readonly key?: string
  readonly subject?: string
  /** Runs in the same client, and is not measured. */
  readonly beside?: Load
  step(db: Client, turn: number, access: { urls: string[]; token: string }): Promise<unknown>
}

export const VALUE = { text: 'x'.repeat(500) }
export const ORDERS = 5_000
export const USERS = ORDERS / 5
export const CARTS = 100
const CROWD = 300

async function drain(entries: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of entries);
}

const report: Load = { loops: 1, step: (db) => drain(db.bucket('orders').entries()) }

/** The five orders of a user. */
const lists = (limit?: number): Load => ({
  loops: 16,
  step: (db, turn) => drain(db.bucket('orders').entries({ prefix: `user${turn % USERS}/`, limit })),
})

export const FAULTS: Readonly<Record<string, Load>> = {
  'hot-key': {
    loops: 100,
    key: 'flags',
    step: (db, turn) =>
      turn % 100 === 0 ? db.bucket('config').set('flags', VALUE) : db.bucket('config').get('flags'),
  },
  counts: { loops: 20, step: (db) => db.bucket('orders').count() },
  exports: { ...report, loops: 4 },
  document: {
    loops: 8,
    key: 'events',
    step: (db, turn) =>
      db
        .documents<Record<string, string>>('logs')
        .change('events', { set: { [`event${turn % 5_000}`]: `${turn}`.padEnd(60) } }),
  },
  browser: {
    loops: 100,
    subject: 'mallory',
    step: (db, turn) => db.bucket('notes').set(`mallory/${turn}`, VALUE),
  },
}

export const HONEST: Readonly<Record<string, Load>> = {
  'one-token': { ...lists(), loops: 2, thinkMs: 20, beside: report },
  'one-proxy': {
    loops: 64,
    transport: 'http',
    step: (db, turn) =>
      turn % 10 === 0
        ? db.bucket('visits').set(`k${turn}`, VALUE)
        : db.bucket('carts').get(`k${turn % CARTS}`),
  },
  report,
  backfill: {
    loops: 1,
    step: (db, turn) =>
      db.bucket('archive').setMany(Array.from({ length: 500 }, (_, at) => [`${turn}/${at}`, VALUE] as const)),
  },
  'backfill-at-once': {
    loops: 1,
    step: (db, turn) =>
      Promise.all(Array.from({ length: 2_000 }, (_, at) => db.bucket('archive').set(`${turn}-${at}`, VALUE))),
  },
  'popular-key': { loops: 100, step: (db) => db.bucket('carts').get('k0') },
  reconnects: {
    loops: 1,
    async step(_, __, { urls, token }) {
      const visit = async (_: unknown, at: number) => {
        const db = await connect(urls[at % urls.length]!, { token, direct: false })
        await db.bucket('carts').get(`k${at % CARTS}`)
        return db
      }
      const clients = await Promise.all(Array.from({ length: CROWD }, visit))
      await Promise.all(clients.map((db) => db.close()))
    },
  },
}

export const LOADS: Readonly<Record<string, Load>> = {
  ...FAULTS,
  ...HONEST,
  'report-alone': report,
  lists: lists(),
  'lists-of-100': lists(100),
}
