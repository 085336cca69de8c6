/** Bulk writes, large values, sessions and atomic keys, beside small sets. */
import { equal } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type * as ExpressSession from '../../../src/adapters/sessions/express-session.js'
import { keyOf, recordsOf, smallSets, type Use } from './use.js'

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
}
