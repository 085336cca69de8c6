/** Bulk writes, large values, sessions and atomic keys, beside small sets. */
import { equal, ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import type * as ExpressSession from '../../../src/adapters/sessions/express-session.js'
import type { AtomicBucket } from '../../../src/client/node.js'
import {
  type Job,
  KEYS,
  keyOf,
  recordOf,
  recordsOf,
  type Stage,
  smallGets,
  smallSets,
  times,
  type Use,
} from './use.js'

const HOUR_MS = 3_600_000
const userOf = (session: unknown) => (session as { user: string }).user

function sessions(text: string, options: { userOf?: typeof userOf }, logsOut: boolean): Use {
  return {
    text: [text, logsOut ? 'two small `set`s' : 'a small `set`'],
    async prepare(stage) {
      const url = stage.moduleOf('express-session')
      const { RotundaStore }: typeof ExpressSession = await import(url)
      const store = new RotundaStore(stage.db, { bucket: stage.name, ...options })
      const run = async (turn: number) => {
        const cookie = { originalMaxAge: HOUR_MS, maxAge: HOUR_MS, expires: new Date(Date.now() + HOUR_MS) }
        const session = { cookie, user: `user ${turn % 500}` }
        await store.set(keyOf(turn), session)
        if (logsOut) await store.destroy(keyOf(turn))
      }
      return { use: { run, lanes: 32 }, baseline: await smallSets(stage, logsOut ? 2 : 1) }
    },
  }
}

/** Each lane has its own key, so no two calls share a write. */
function onAtomicKeys(
  call: string,
  run: (atomic: AtomicBucket<number>, key: string, turn: number) => Promise<unknown>,
  baselineOf: (stage: Stage) => Promise<Job> = smallSets,
): Use {
  return {
    text: [`${call} of an atomic key`, baselineOf === smallSets ? 'a small `set`' : 'a small `get`'],
    async prepare(stage) {
      const atomic = stage.db.atomic<number>(stage.name)
      await Promise.all(times(32, (lane) => atomic.set(keyOf(lane), 0)))
      const use = { run: (turn: number, lane: number) => run(atomic, keyOf(lane), turn), lanes: 32 }
      return { use, baseline: await baselineOf(stage) }
    },
  }
}

export const WRITES: Record<string, Use> = {
  'set-many': {
    text: ['`setMany` of # new keys, for each', 'a small `set`'],
    size: 2_000,
    async prepare(stage, size) {
      const bucket = stage.db.bucket(stage.name)
      const run = (turn: number) => bucket.setMany(recordsOf(stage, size, turn * size))
      return { use: { run, lanes: 1, operations: size }, baseline: await smallSets(stage) }
    },
  },
  migrate: {
    text: ['`migrate` of # keys, for each', '`setMany` of these keys'],
    size: 2_000,
    async prepare({ db, name }, size) {
      const fill = (bucket: string) => db.bucket(bucket).setMany(times(size, (i) => [keyOf(i), recordOf(i)]))
      await fill(name)
      // Each turn has a release of its own, which renames the field that the last one has stored.
      let release = 0
      const run = async () => {
        const [old, now] = [release === 0 ? 'visits' : `visits${release}`, `visits${++release}`]
        const renamed = ({ [old]: visits, ...rest }: Record<string, unknown>) => ({ [now]: visits, ...rest })
        const text = z.string()
        const record = z.object({ id: text, name: text, plan: text, city: text, [now]: z.number() })
        equal((await db.bucket(name, { schema: z.preprocess(renamed, record) }).migrate()).written, size)
      }
      return {
        use: { run, lanes: 1, operations: size },
        baseline: { run: () => fill(`${name}-sets`), lanes: 1, operations: size },
      }
    },
  },
  'expiring-set': {
    text: ['a small `set` with a TTL', 'a small `set`'],
    async prepare(stage) {
      const bucket = stage.db.bucket(stage.name)
      const run = (turn: number) => bucket.set(keyOf(turn % KEYS), stage.item(turn), { ttlMs: HOUR_MS })
      return { use: { run, lanes: 32 }, baseline: await smallSets(stage) }
    },
  },
  'large-set': {
    text: ['`set` of # bytes', 'a small `set`'],
    size: 100_000,
    async prepare(stage, size) {
      const [bucket, value] = [stage.db.bucket(stage.name, { codec: 'bytes' }), randomBytes(size)]
      const run = (turn: number) => bucket.set(keyOf(turn % 32), value)
      return { use: { run, lanes: 8 }, baseline: await smallSets(stage) }
    },
  },
  login: sessions('a new session', {}, false),
  'login-by-user': sessions('a new session, with `userOf`', { userOf }, false),
  logout: sessions('a new session and its end', {}, true),
  'logout-by-user': sessions('a new session and its end, with `userOf`', { userOf }, true),
  'atomic-get': onAtomicKeys('`get`', (atomic, key) => atomic.get(key), smallGets),
  'atomic-create': onAtomicKeys('`create`', async (atomic, _, turn) =>
    ok((await atomic.create(`new-${turn}`, 0)).written),
  ),
  'atomic-set': onAtomicKeys('`set`', (atomic, key, turn) => atomic.set(key, turn)),
  'atomic-increment': onAtomicKeys('`increment`', (atomic, key) => atomic.increment(key, 1)),
  'hot-update': {
    text: ['`update` of one atomic key, # at once', 'a small `set`'],
    size: 32,
    async prepare(stage, size) {
      const atomic = stage.db.atomic<number>(stage.name)
      let made = 0
      const run = () => atomic.update('count', (count = 0) => count + 1).then(() => made++)
      const check = async () => equal((await atomic.get('count')).value, made)
      return { use: { run, lanes: size }, baseline: await smallSets(stage), check }
    },
  },
  'busy-lock': {
    text: ['a lock with # waiters', 'a free lock'],
    size: 100,
    async prepare({ db, name }, size) {
      const take = async (key: string) => (await db.atomic(name).lock(key)).release()
      return {
        use: { run: () => take('busy'), lanes: size },
        baseline: { run: (turn) => take(keyOf(turn % 500)), lanes: 32 },
      }
    },
  },
  // Last, since the nodes go on collecting its tombstones.
  clear: {
    text: ['`setMany` of # new keys and `clear`, for each', 'two small `set`s'],
    size: 2_000,
    async prepare(stage, size) {
      const run = async (turn: number) => {
        const bucket = stage.db.bucket(`${stage.name}-${turn}`)
        await bucket.setMany(recordsOf(stage, size))
        equal(await bucket.clear(), size)
      }
      return { use: { run, lanes: 1, operations: size }, baseline: await smallSets(stage, 2) }
    },
  },
}
