/** The order of one client's calls of a key: all pairs and triples of calls, for each kind of key. */
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import type { Client } from '../../../src/client/client.js'
import { newest } from '../../../src/client/merges.js'
import { IS_FULL } from '../../support/full-run.js'
import { TestServer } from '../../support/model/test-server.js'
import { slowedClient, turns } from './slowed-client.js'

// biome-ignore lint/suspicious/noExplicitAny: one table serves three kinds of bucket
type Keys = any
/** `n` differs for each call of a sequence. `first` is what the key held before it. */
type Call = (keys: Keys, key: string, n: number, first: Keys) => Promise<unknown>

const value = async (read: Promise<Keys>) => (await read).value
const written = async (write: Promise<Keys>) => (await write).written
const reads: Record<string, Call> = {
  get: (keys, key) => value(keys.get(key)),
  getMany: async (keys, key) => (await keys.getMany([key]))[0].value,
}
const plain: Record<string, Call> = {
  ...reads,
  set: async (keys, key, n) => void (await keys.set(key, { n })),
  delete: async (keys, key) => void (await keys.delete(key)),
  update: (keys, key, n) => value(keys.update(key, (old = { n: 0 }) => ({ n: old.n + n }))),
  slowUpdate: (keys, key, n) =>
    value(keys.update(key, (old = { n: 0 }) => turns(2).then(() => ({ n: old.n + n })))),
}
const atomic: Record<string, Call> = {
  ...reads,
  set: async (keys, key, n) => void (await keys.set(key, n)),
  delete: (keys, key) => written(keys.delete(key)),
  take: (keys, key) => value(keys.take(key)),
  update: (keys, key, n) => value(keys.update(key, (old = 0) => turns(2).then(() => old + n))),
  increment: (keys, key, n) => value(keys.increment(key, n)),
  create: (keys, key, n) => written(keys.create(key, n)),
  replace: (keys, key, n, { version }) => written(keys.replace(key, n, { version })),
  deleteIf: (keys, key, _, { version }) => written(keys.delete(key, { version })),
}
const OVERWRITES = ['set', 'delete', 'take']
const takesTurn = (name: string) => name === 'update' || OVERWRITES.includes(name)
const slowly = <Schema extends z.ZodType>(schema: Schema) => schema.refine(() => turns(1).then(() => true))

const KINDS = {
  'plain keys': { open: (db: Client) => db.bucket('p', { merge: newest }), calls: plain },
  documents: {
    open: (db: Client) => db.documents('d'),
    calls: { ...plain, change: (keys, key, n) => keys.change(key, { increment: { n } }) } as typeof plain,
  },
  'atomic keys': { open: (db: Client) => db.atomic('a'), calls: atomic },
  'atomic keys with an asynchronous schema': {
    open: (db: Client) => db.atomic('s', { schema: slowly(z.number()) }),
    calls: atomic,
  },
}

/** Where the calls are made. */
const PLACES: Record<string, (db: Client, key: string, work: () => Promise<void>) => Promise<unknown>> = {
  'by the program': (_, __, work) => work(),
  'in an update of a plain key': (db, key, work) =>
    db.bucket('outer').update(key, () => work().then(() => 1)),
  'in an update of an atomic key': (db, key, work) =>
    db.atomic('outer').update(key, () => work().then(() => 1)),
  'in a lock': async (db, key, work) => {
    const lock = await db.atomic('outer').lock(key, { ttlMs: 1_000_000 })
    await work().finally(lock.release)
  },
}

function sequences(names: string[], length: number): string[][] {
  return length === 0
    ? [[]]
    : sequences(names, length - 1).flatMap((head) => names.map((name) => [...head, name]))
}

/** Single requests of an atomic key wait neither for each other nor for an update, unless both only read. */
function isOrdered(names: string[]): boolean {
  return names.every((name, at) => {
    const before = names.slice(0, at)
    if (takesTurn(name)) return true
    const beside = before.slice(before.findLastIndex(takesTurn) + 1)
    return (
      !before.includes('update') && (beside.length === 0 || [...beside, name].every((one) => one in reads))
    )
  })
}

async function world(t: ExecutionContext) {
  // Later requests often overtake earlier ones.
  const { db } = slowedClient(await TestServer.during(t), (_, sent) => 3 - ((sent * 7) % 4))
  return db
}

/** Resolves with the cases that have not ended once the client has long been quiet. */
async function unfinished(cases: [name: string, call: Promise<unknown>][]): Promise<string[]> {
  const left = new Set(cases.map(([name]) => name))
  const failed: string[] = []
  for (const [name, call] of cases)
    void call.catch((error) => failed.push(`${name}: ${error}`)).then(() => left.delete(name))
  const endMs = performance.now() + 60_000
  while (left.size > 0 && performance.now() < endMs) await new Promise((resolve) => setTimeout(resolve, 10))
  return [...left, ...failed]
}

for (const [kind, { open, calls }] of Object.entries(KINDS))
  for (const [place, within] of Object.entries(PLACES))
    test.serial(`${kind}: calls made ${place} end as if each had been awaited`, async (t) => {
      const db = await world(t)
      const keys: Keys = open(db)
      const isAtomic = calls === atomic
      const play = async (names: string[], isAwaited: boolean) => {
        const key = `${names} ${isAwaited}`
        const first = await keys.set(key, isAtomic ? 1_000 : { n: 1_000 })
        const made: Promise<unknown>[] = []
        const work = async () => {
          for (const [at, name] of names.entries()) {
            made.push(calls[name]!(keys, key, 10 ** at, first))
            if (isAwaited) await made[at]
          }
          await Promise.all(made)
        }
        await (isAwaited ? work() : within(db, key, work))
        return [...(await Promise.all(made)), await value(keys.get(key))]
      }
      const check = async (names: string[]) => {
        const got = await play(names, false)
        // Inside the function of an update, a read passes the functions of other updates.
        const passes = place === 'in an update of a plain key' && /slowUpdate.*get/.test(`${names}`)
        if (isAtomic ? isOrdered(names) : !passes) t.deepEqual(got, await play(names, true), `${names}`)
        else if (OVERWRITES.includes(names[0]!))
          t.notRegex(JSON.stringify(got.slice(1)), /1\d\d\d/, `${names}`)
      }
      const hasTriples = IS_FULL || (place === 'by the program' && kind.endsWith('keys'))
      const lengths = hasTriples ? [2, 3] : [2]
      const all = lengths.flatMap((length) => sequences(Object.keys(calls), length))
      for (let at = 0; at < all.length; at += 50)
        t.deepEqual(await unfinished(all.slice(at, at + 50).map((names) => [`${names}`, check(names)])), [])
    })

for (const [kind, { open, calls }] of Object.entries(KINDS))
  test.serial(
    `${kind}: an update's function can await a call of its own key, whatever is queued`,
    async (t) => {
      const db = await world(t)
      const keys: Keys = open(db)
      const isAtomic = calls === atomic
      const start = isAtomic ? 1_000 : { n: 1_000 }
      const names = Object.keys(calls)
      const cases: [string, Promise<unknown>][] = []
      // On a busy machine, the update before it is written alone, and fails first.
      const metDelete = ({ code, message }: Keys) =>
        t.true(code === 'DOCUMENT_CHANGED' || /built on an earlier one that failed/.test(message), message)
      const play = async (key: string, [before, behind]: string[], awaited: string, when: string) => {
        const first = await keys.set(key, start)
        const call = (name: string) => calls[name]!(keys, key, 1, first).catch(metDelete)
        let inner: Promise<unknown> | undefined
        const made = [
          call(before!),
          keys
            .update(key, async () => {
              if (when === 'after an await') await turns(1)
              inner ??= call(awaited)
              await inner
              return start
            })
            .catch(metDelete),
          call(behind!),
        ]
        if (when === 'outside') inner = call(awaited)
        await Promise.all(made)
      }
      // All other combinations wait until half of the timeout, or all of it.
      // Through a schema, an increment is an update.
      const single = names.filter(
        (name) => !takesTurn(name) && !(name === 'increment' && /schema/.test(kind)),
      )
      const awaitable = isAtomic
        ? { 'at once': single, outside: single }
        : { 'at once': names, 'after an await': Object.keys(reads) }
      const queued = IS_FULL ? names : ['get', 'set', 'delete', 'update']
      for (const [when, awaited] of Object.entries(awaitable))
        for (const name of awaited)
          for (const around of sequences(queued, 2)) {
            const key = `${around}, ${name} ${when}`
            cases.push([key, play(key, around, name, when)])
          }
      t.deepEqual(await unfinished(cases), [])
    },
  )

for (const kind of ['bucket', 'documents'] as const)
  test.serial(`${kind}: a read follows a set that an update's function has not awaited`, async (t) => {
    const { db } = slowedClient(await TestServer.during(t), ({ value }) =>
      `${value && Buffer.from(value as never)}`.includes('inner') ? 50 : 0,
    )
    const keys: Keys = (db as Keys)[kind]('b')
    await keys.update('k', () => {
      void keys.set('k', { by: 'inner' })
      return { by: 'update' }
    })
    t.deepEqual(await value(keys.get('k')), { by: 'inner' })
  })

test.serial('lock, tryLock and holder follow the delete of a lock', async (t) => {
  const server = await TestServer.during(t)
  const [dead, locks] = [0, 1].map(() => slowedClient(server).db.atomic('locks'))
  for (const call of ['lock', 'tryLock', 'holder'] as const) {
    await dead!.lock(call, { label: 'dead', ttlMs: 1_000_000 })
    await Promise.all([locks!.delete(call), locks![call](call).then((got) => t.is(!got, call === 'holder'))])
    t.is((await locks!.holder(call))?.label, call === 'holder' ? undefined : '')
  }
})

test.serial('a call that waits for a lock holds up no write of its key', async (t) => {
  const locks = (await world(t)).atomic('locks')
  await locks.lock('k', { ttlMs: 1_000_000 })
  const aborter = new AbortController()
  const waiting = locks.lock('k', { signal: aborter.signal }).catch(() => {})
  t.deepEqual(await unfinished([['delete', locks.delete('k')]]), [])
  aborter.abort()
  await waiting
})

test.serial('the schema of an atomic set or take can read the keys that are being written', async (t) => {
  const db = await world(t)
  const readsBoth = () => turns(1).then(() => db.atomic('b').getMany(['x', 'y']))
  const keys = db.atomic('b', { schema: z.number().refine(readsBoth) })
  const calls = [keys.set('x', 1), keys.set('y', 2), keys.take('x'), keys.take('y')]
  t.deepEqual(await unfinished(calls.map((call, at) => [`${at}`, call])), [])
})

test.serial('a read follows a set that waits for an increment through a schema', async (t) => {
  const db = await world(t)
  const keys = db.atomic('b', { schema: z.number().refine(() => db.atomic('b').get('k')) })
  const [, , read] = await Promise.all([keys.increment('k'), keys.set('k', 7), value(keys.get('k'))])
  t.is(read, 7)
})

test.serial(
  'in a browser, the schema of an increment can read its key after half of the timeout',
  async (t) => {
    const { db } = slowedClient(await TestServer.during(t))
    const { later } = db.platform
    Object.assign(db.platform, { asyncContext: undefined })
    db.platform.later = (ms, ...rest) => later(ms > 400_000 && ms <= 500_000 ? 1 : ms, ...rest)
    const keys = db.atomic('b', { schema: z.number().refine(() => db.atomic('b').get('k')) })
    t.deepEqual(await unfinished([['increment', keys.increment('k')]]), [])
  },
)

test.serial('a read passes an atomic set whose schema takes half of the timeout', async (t) => {
  const timers: (() => void)[] = []
  const { db } = slowedClient(await TestServer.during(t))
  const { later } = db.platform
  db.platform.later = (ms, ...rest) => {
    if (ms > 400_000 && ms <= 500_000) timers.push(rest[0])
    return later(ms, ...rest)
  }
  const keys = db.atomic('b', { schema: z.number().refine(() => turns(1).then(() => outside)) })
  const set = keys.set('k', 1)
  const outside: Promise<unknown> = db.atomic('b').get('k')
  await turns(5)
  for (const fire of timers) fire()
  t.deepEqual(await unfinished([['set', set]]), [])
})
