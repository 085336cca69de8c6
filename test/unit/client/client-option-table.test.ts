/** The tables of options have the names that the types have, or this file does not compile. And what a refusal says. */
import test from 'ava'
import { KeyvRotunda, type KeyvRotundaOptions } from '../../../src/adapters/caches/keyv.js'
import {
  type RotundaDriverConfig,
  type RotundaDriverOptions,
  rotundaDriver,
} from '../../../src/adapters/caches/unstorage.js'
import { type CacheHandlerOptions, createCacheHandler } from '../../../src/adapters/next/next.js'
import * as express from '../../../src/adapters/rate-limits/express-rate-limit.js'
import * as fastify from '../../../src/adapters/rate-limits/fastify-rate-limit.js'
import { type RotundaStorageOptions, rotundaStorage } from '../../../src/adapters/sessions/better-auth.js'
import { RotundaStore as SessionStore } from '../../../src/adapters/sessions/fastify-session.js'
import type { DestroyAllOptions, SessionOptions } from '../../../src/adapters/sessions/sessions.js'
import type { STORE_OPTION_TABLE } from '../../../src/adapters/store-options.js'
import { Client } from '../../../src/client/client.js'
import type { AtomicBucket, Bucket, Documents, Index, NodeClientOptions } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { OPTION_TABLE } from '../../../src/client/options/option-table.js'
import type { Transaction } from '../../../src/client/transactions/types.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'

type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text
type Unshared<One, Other> = Exclude<One, Other> | Exclude<Other, One>

/** Each method, with the type of its last parameter. */
type OptionsOf<Owner> = {
  [Name in keyof Owner]: Owner[Name] extends (...given: infer All) => unknown
    ? Required<All> extends [...unknown[], infer Last]
      ? NonNullable<Last>
      : never
    : never
}

/** The methods and options that only the rows or only the types have. */
type Drift<Rows, Types> =
  | Unshared<keyof Rows, keyof Types>
  | {
      [Name in keyof Rows &
        keyof Types &
        string]: `${Name} ${Unshared<Words<Rows[Name]>, keyof Types[Name]> & string}`
    }[keyof Rows & keyof Types & string]

type Table = typeof OPTION_TABLE

type _NoDrift<
  Found extends never =
    | Drift<Table['client'], { connect: NodeClientOptions }>
    | Drift<Table['db'], OptionsOf<Pick<Client, keyof Table['db']>>>
    | Drift<Table['bucket'], OptionsOf<Omit<Bucket<unknown>, 'closing' | symbol>>>
    | Drift<Table['bucket'] & Table['documents'], OptionsOf<Omit<Documents<object>, 'closing' | symbol>>>
    | Drift<Table['atomic'], OptionsOf<Omit<AtomicBucket<unknown>, 'closing' | symbol>>>
    | Drift<Table['tx'], OptionsOf<Pick<Transaction, 'set'>>>
    | Drift<Table['index'], OptionsOf<Index<unknown>>>
    | Drift<
        typeof STORE_OPTION_TABLE,
        {
          'a session store': SessionOptions<unknown>
          destroyAllOf: DestroyAllOptions
          'a store for rate limits': express.RotundaStoreOptions | fastify.RotundaStoreOptions
          rotundaStorage: RotundaStorageOptions
          KeyvRotunda: KeyvRotundaOptions
          createCacheHandler: CacheHandlerOptions
          'rotundaDriver with a client': RotundaDriverOptions
          rotundaDriver: RotundaDriverConfig & { driver: string }
        }
      >,
> = Found

test('a refused option is named with its way out, and nothing is sent', async (t) => {
  const db = new Client(nodePlatform, new LocalTargets(() => t.fail('it was sent')), {})
  const [plain, documents, atomic] = [db.bucket('b'), db.documents('b'), db.atomic('b')]
  const cases: [(options: never) => unknown, unknown, RegExp][] = [
    [(how) => plain.set('k', 1, how), { tll: 5 }, /no option tll; did you mean ttlMs\?/],
    [(how) => atomic.set('k', 1, how), { lifetime: 5 }, /did you mean ttlMs\?/],
    [(how) => plain.put('k', 1, how), { context: null, expiresAt: new Date() }, /did you mean ttlMs\?/],
    [(how) => db.documents('b', how), { validator() {} }, /did you mean schema\?/],
    [
      (how) => plain.page(how),
      { key: 'a' },
      /^key .* bucket\.page: give it to bucket\.watch, bucket\.mirror$/,
    ],
    [(how) => plain.page(how), { equals: 1 }, /give it to index\.page$/],
    [(how) => plain.delete('k', how), { version: 1 }, /give it to atomic\.delete$/],
    [(how) => db.bucket('b', how), { ttlMs: 1 }, /give ttlMs to each write$/],
    [(how) => plain.get('k', how), { fields: ['a'] }, /^fields .*: it takes r, timeoutMs, signal$/],
    [(how) => plain.set('k', 1, how), { NX: true }, /use create/],
    [(how) => plain.set('k', 1, how), { XX: true }, /SKIP/],
    [(how) => plain.set('k', 1, how), { merge: true }, /use update$/],
    [(how) => plain.set('k', 1, how), { KEEPTTL: true }, /use update$/],
    [(how) => plain.get('k', how), { ConsistentRead: true }, /db\.atomic/],
    [(how) => db.atomic('b', how), { keyPrefix: 'a/' }, /name of the bucket/],
    [(how) => atomic.increment('k', 1, how), { max: 10 }, /use update/],
    [(how) => documents.change('k', {}, how), { when: {} }, /use update/],
    [(how) => plain.update('k', () => 1, how), { normalize: true }, /use migrate/],
    [(how) => atomic.update('k', () => 1, how), { normalize: true }, /use migrate/],
    [(how) => plain.migrate(how), {}, /needs a bucket with a schema/],
    [(how) => db.atomic('b', how), { takes: 'input' }, /beside a schema/],
    [(how) => plain.mirror(how), ['a'], /mirror takes { key, /],
    [(how) => atomic.watch(how), new Set(['a']), /watch takes { key, /],
    [(how) => plain.get('k', how), new AbortController().signal, /get takes { r, /],
    [(how) => new SessionStore(db, how), { ttl: 5 }, /did you mean ttlMs\?/],
    [(how) => new SessionStore(db).destroyAllOf('ann', how), { exept: 'a' }, /did you mean except\?/],
    [(how) => new KeyvRotunda(db, how), { timeoutMs: 5 }, /give it to connect$/],
    [(how) => new express.RotundaStore(db, how), { prefx: 'a' }, /did you mean prefix\?/],
    [(how) => fastify.rotundaStore(db, how), { nameSpace: 'a' }, /it takes bucket, prefix/],
    [(how) => rotundaStorage(db, how), { prefix: 'a' }, /it takes bucket$/],
    [(how) => createCacheHandler(db, how), { ttl: 5 }, /did you mean ttlMs\?/],
    [(how) => rotundaDriver(db, how), { r: 1 }, /give it to connect$/],
    [(how) => rotundaDriver(how), { driver: 'rotunda/unstorage', ttlMs: 5 }, /did you mean ttl\?/],
    [(how) => rotundaDriver({}, how), { ttl: 5 }, /in one object/],
  ]
  for (const bucket of [plain, documents, atomic])
    for (const prefix of [undefined, null, '', 1])
      cases.push([(how) => bucket.clear(how), { prefix }, /leave it out to delete all keys/])
  for (const [call, options, message] of cases)
    await t.throwsAsync(async () => call(options as never), { instanceOf: TypeError, message }, `${call}`)
})
