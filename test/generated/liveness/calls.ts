/** Every kind of call, as a program makes it. */
import type { Client } from '../../../src/client/client.js'
import type { WatchOptions } from '../../../src/client/watch/watch.js'

export interface Caller {
  readonly db: Client
  readonly bucket: string
  readonly key: string
  /** Where a watch of all listed keys ended before the fault. */
  readonly cursor: string
  /** Stores a document through a healthy owner. The call's time begins after that. */
  store(bucket: string, key: string): Promise<void>
  /** Resolves when the watch that the client began before the fault shows this key. */
  shown(key: string): Promise<void>
  /** Makes an operator's request at a healthy member. */
  administer(method: 'setBucket' | 'changeToken', request: object): Promise<unknown>
}

export interface Kind {
  /** The owners of which it needs a majority: those of its key, or of all keys. Other calls make do with fallbacks. */
  readonly needs?: 'key' | 'atomic key' | 'all keys'
  /** It waits for a slow member on purpose. */
  readonly mayWait?: true
  /** Its key has not been used before. */
  readonly isFresh?: true
  make(caller: Caller): Promise<unknown>
}

export const LISTED = 'listed'
export const WATCHED = 'watched'

const count = (before: unknown) => ({ count: (Object(before).count ?? 0) + 1 })
const ADD_ONE = { increment: { count: 1 } }

/** Watches the listed keys until it has caught up, and returns its cursor. */
export async function watchUntilReady(db: Client, options: WatchOptions): Promise<string> {
  for await (const event of db.bucket(LISTED).watch(options)) if (event.type === 'ready') return event.cursor
  throw new Error('the watch has ended')
}

function ofStored(use: Kind['make']): Kind {
  return {
    needs: 'key',
    isFresh: true,
    make: (caller) => caller.store(caller.bucket, caller.key).then(() => use(caller)),
  }
}

export const KINDS: Readonly<Record<string, Kind>> = {
  get: { make: ({ db, bucket, key }) => db.bucket(bucket).get(key) },
  put: { isFresh: true, make: ({ db, bucket, key }) => db.bucket(bucket).put(key, 1, { context: null }) },
  set: { make: ({ db, bucket, key }) => db.bucket(bucket).set(key, 1) },
  delete: { make: ({ db, bucket, key }) => db.bucket(bucket).delete(key) },
  change: { make: ({ db, bucket, key }) => db.documents(bucket).change(key, ADD_ONE) },
  'plain update': { needs: 'key', make: ({ db, bucket, key }) => db.bucket(bucket).update(key, count) },
  'get of a stored key': ofStored(async ({ db, bucket, key }) => {
    const { found, sloppy } = await db.documents(bucket).get(key)
    if (!found) throw new Error(sloppy ? 'a sloppy miss' : 'a miss')
  }),
  update: ofStored(({ db, bucket, key }) => db.documents(bucket).update(key, count)),
  'change without create': ofStored(({ db, bucket, key }) =>
    db.documents(bucket).change(key, ADD_ONE, { create: false }),
  ),
  'atomic get': { needs: 'atomic key', make: ({ db, bucket, key }) => db.atomic(bucket).get(key) },
  'atomic update': {
    needs: 'atomic key',
    make: ({ db, bucket, key }) => db.atomic(bucket).update(key, count),
  },
  increment: { needs: 'atomic key', make: ({ db, bucket, key }) => db.atomic(bucket).increment(key) },
  lock: {
    needs: 'atomic key',
    isFresh: true,
    async make({ db, bucket, key }) {
      await (await db.atomic(bucket).lock(key, { timeoutMs: 5_000 })).release()
    },
  },
  page: { needs: 'all keys', make: ({ db }) => db.bucket(LISTED).page({ limit: 3 }) },
  query: {
    needs: 'all keys',
    make: ({ db }) => db.bucket(LISTED).index('count').page({ equals: 1, limit: 3 }),
  },
  'start of a watch': {
    needs: 'all keys',
    isFresh: true,
    make: ({ db, key }) => watchUntilReady(db, { prefix: key }),
  },
  'watch from a cursor': { needs: 'all keys', make: ({ db, cursor }) => watchUntilReady(db, { cursor }) },
  'event of a watch': {
    needs: 'all keys',
    isFresh: true,
    make: ({ key, store, shown }) => Promise.all([shown(key), store(WATCHED, key)]),
  },
}

/** These do not go through the client. */
export const OPERATOR_KINDS: Readonly<Record<string, Kind>> = {
  properties: {
    isFresh: true,
    make: ({ administer, key }) =>
      administer('setBucket', { bucket: Buffer.from(key), properties: { ttlMs: 60_000 } }),
  },
  token: {
    isFresh: true,
    mayWait: true,
    make({ administer, key }) {
      const hash = Buffer.from(key.padEnd(32)).toString('hex')
      const grants = [{ scope: 'read', prefix: '' }]
      const record = { hash, name: key, madeMs: 1, endsMs: 0, revoked: false, grants }
      return administer('changeToken', { kind: 'add', record })
    },
  },
}
