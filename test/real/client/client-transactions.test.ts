/** `db.transaction` against a server that runs the real machines on keys in memory. */
import { tracingChannel } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { Client } from '../../../src/client/client.js'
import type { Transaction } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { SKIP } from '../../../src/client/skip.js'
import { MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS } from '../../../src/client/transactions/requests.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { TestServer } from '../../support/model/test-server.js'
import { connected, manualClock, opened, openedOn, rejection, urlOf } from './client-world.js'

type Answer = Fields & { readonly status: string }
/** Answers a request of the op `transaction`. `pass` hands it to the server. */
type Meddler = (fields: Fields, pass: () => Promise<Answer>) => Answer | Promise<Answer>

const LOST = { status: 'lost', reason: 'the line broke', mayHaveBegun: true }
const failure = (code: string, written = 'no') => ({ status: 'error', code, message: `${code}.`, written })

/** A client whose transaction requests are noted in `sent`, and a rival of it. */
async function watched(t: ExecutionContext, meddle: Meddler = (_, pass) => pass(), platform = nodePlatform) {
  const { api } = await TestServer.during(t)
  const sent: Fields[] = []
  const targets = new LocalTargets((fields, done) => {
    if (fields.op !== 'transaction') return api.perform(fields, done)
    sent.push(fields)
    void Promise.resolve(meddle(fields, () => new Promise((pass) => api.perform(fields, pass)))).then(done)
  })
  const [db, rival] = [targets, new LocalTargets(api.perform)].map(
    (transport) => new Client(platform, transport, { timeoutMs: 60_000 }),
  ) as [Client, Client]
  t.teardown(() => Promise.all([db.close(), rival.close()]).then(() => {}))
  return { db, rival, sent, numbers: db.atomic<number>('n'), theirs: rival.atomic<number>('n') }
}

const valuesOf = (reads: readonly { readonly value?: unknown }[]) => reads.map(({ value }) => value)

async function add(tx: Transaction, db: Client, key: string, by = 1): Promise<void> {
  const numbers = db.atomic<number>('n')
  tx.set(numbers, key, ((await tx.get(numbers, key)).value ?? 0) + by)
}

for (const transport of ['websocket', 'http', 'in-process'] as const)
  test(`${transport}: a transaction reads, writes and deletes keys of several buckets`, async (t) => {
    const { db } = await opened(t, { transport })
    const [numbers, blobs] = [db.atomic<number>('n'), db.atomic<Uint8Array>('b', { codec: 'bytes' })]
    const odd = Uint8Array.of(255, 0, 47)
    await Promise.all([numbers.set('a', 5), numbers.set('gone', 1)])
    let runs = 0
    const result = await db.transaction(async (tx) => {
      const [a, missing] = await tx.getMany(numbers, ['a', 'ü/?'])
      if (runs++ === 0) await numbers.set('a', 6)
      tx.set(numbers, 'ü/?', a!.value! + 1, { ttlMs: 60_000 })
      tx.set(blobs, odd, odd)
      tx.set(blobs, 'empty', new Uint8Array())
      tx.delete(numbers, 'gone')
      tx.delete(numbers, 'never there')
      return missing!.found
    })
    t.deepEqual([result, runs], [false, 2])
    const reads = await db.transaction((tx) => tx.getMany(numbers, ['ü/?', 'gone', 'a']))
    t.deepEqual(reads, await numbers.getMany(['ü/?', 'gone', 'a']))
    t.deepEqual(valuesOf(reads), [7, undefined, 6])
    t.truthy(reads[0]!.expiresAt)
    const stored = await db.transaction((tx) => tx.getMany(blobs, [odd, 'empty']))
    t.deepEqual(
      stored.map(({ value }) => [...value!]),
      [[...odd], []],
    )
  })

test('one get or one getMany needs no further request, and two gets are validated', async (t) => {
  const { db, sent, numbers } = await watched(t)
  t.is(await db.transaction(() => 1), 1)
  await db.transaction(async (tx) => [
    await tx.get(numbers, 'a'),
    await tx.get(numbers, 'a'),
    await tx.getMany(numbers, []),
  ])
  t.is(sent.length, 0)
  await db.transaction(async (tx) => [await tx.getMany(numbers, ['a', 'b', 'a']), await tx.get(numbers, 'b')])
  await db.transaction(async (tx) => [await tx.get(numbers, 'a'), await tx.get(numbers, 'b')])
  t.deepEqual(
    sent.map((fields) => Object.keys(fields).sort().join()),
    ['op,reads,timeout', 'checks,op,timeout'],
  )
})

for (const ends of ['returns', 'throws'])
  test(`what the function ${ends} after reads that never held together does not reach the caller`, async (t) => {
    const { db, rival, sent, numbers, theirs } = await watched(t)
    await numbers.set('a', 10)
    const sums: number[] = []
    const told = await db
      .transaction(async (tx) => {
        const a = (await tx.get(numbers, 'a')).value!
        // It goes on during the second run too, which a snapshot has served.
        await rival.transaction((other) => Promise.all([add(other, rival, 'a', -1), add(other, rival, 'b')]))
        sums.push(a + (await tx.get(numbers, 'b')).value!)
        if (ends === 'throws') throw sums.at(-1)
        return sums.at(-1)
      })
      .catch((thrown) => -thrown)
    t.deepEqual([told, sums, sent.length], [ends === 'throws' ? -10 : 10, [11, 10], 2])
    t.is((await theirs.get('b')).value, 2)
  })

test('a function that throws writes nothing, and its error arrives as it is', async (t) => {
  const { db, numbers } = await watched(t)
  const error = new RangeError('sold out')
  const thrown = db.transaction(async (tx) => {
    await add(tx, db, 'a')
    throw error
  })
  await t.throwsAsync(thrown, { is: error })
  t.false((await numbers.get('a')).found)
})

test('a key that was only read as missing is protected, and each run has its own operation', async (t) => {
  const { db, sent, numbers, theirs } = await watched(t)
  await db.transaction(async (tx) => {
    const { value = 0 } = await tx.get(numbers, 'read')
    await theirs.create('read', 7)
    tx.set(numbers, 'copy', value)
  })
  t.is((await numbers.get('copy')).value, 7)
  t.is(new Set(sent.map(({ operation }) => operation)).size, 2)
})

test('gets give one state, fresh copies, and own writes in the order of the calls', async (t) => {
  const { db, rival } = await watched(t)
  const lists = db.atomic<number[]>('l')
  const { version } = await lists.set('k', [1])
  const seen: unknown[][] = []
  await db.transaction(async ({ get, set, delete: remove }) => {
    ;(await get(lists, 'k')).value!.push(9)
    if (seen.length === 0) await rival.atomic('l').set('k', [2])
    const [before, given] = [get(lists, new TextEncoder().encode('k')), [3]]
    set(lists, 'k', given)
    given.push(9)
    const after = get(lists, 'k')
    remove(lists, 'k')
    seen.push(await Promise.all([before, after, get(lists, 'k')]))
    set(lists, 'k', [4])
  })
  t.deepEqual(seen[0], [{ found: true, value: [1], version }, { found: true, value: [3] }, { found: false }])
  t.deepEqual((await lists.get('k')).value, [4])
})

test('every series of four calls of a key does what the manual says', async (t) => {
  const { db } = await watched(t)
  const [bare, older] = [db.atomic<object>('d'), db.atomic('d', { schema: z.object({ n: z.number() }) })]
  const CALLS = ['get', 'set', 'set with a TTL', 'delete']
  type State = { n: number; newer: boolean; expires: boolean } | undefined
  for (let series = 0; series < 2 * 4 ** 4; series++) {
    const [key, calls] = [`${series}`, [0, 1, 2, 3].map((at) => CALLS[(series >> (2 * at + 1)) & 3])]
    let state: State = series % 2 ? { n: -1, newer: true, expires: true } : undefined
    if (state) await bare.set(key, { n: -1, newer: true }, { ttlMs: 600_000 })
    const [gets, wanted]: [Promise<{ value?: unknown }>[], unknown[]] = [[], []]
    await db.transaction((tx) => {
      for (const [n, call] of calls.entries()) {
        const kept: State = gets.length > 0 ? state : undefined
        if (call === 'get') {
          gets.push(tx.get(older, key))
          wanted.push(state && { n: state.n })
        } else if (call === 'delete') {
          tx.delete(older, key)
          state = undefined
        } else {
          tx.set(older, key, { n }, { ttlMs: call === 'set' ? undefined : 600_000 })
          state = { n, newer: !!kept?.newer, expires: call !== 'set' || !!kept?.expires }
        }
      }
      return Promise.all(gets)
    })
    const { value, expiresAt } = await bare.get(key)
    const stored = value && { newer: false, ...value, expires: !!expiresAt }
    t.deepEqual([valuesOf(await Promise.all(gets)), stored], [wanted, state], `${calls}`)
  }
})

test('an asynchronous schema checks the value as it was at the set, and a get gives its output', async (t) => {
  const { db } = await watched(t)
  const name = z
    .string()
    .trim()
    .refine((text) => sleep(1, text !== 'bad'))
  const users = db.atomic('u', { schema: z.object({ name, level: z.number().default(1) }) })
  const own = await db.transaction((tx) => {
    const user = { name: ' ann ' }
    tx.set(users, 'a', user)
    user.name = 'bad'
    return tx.get(users, 'a')
  })
  t.deepEqual(valuesOf([own, await users.get('a')]), Array(2).fill({ name: 'ann', level: 1 }))
  const refused = db.transaction((tx) => {
    tx.set(users, 'b', { name: 'bob' })
    tx.set(users, 'a', { name: 'bad' })
    tx.delete(users, 'a')
  })
  t.like(await rejection(refused), { code: 'CODEC', isIndeterminate: false })
  t.false((await users.get('b')).found)
})

test('a set after a get keeps unknown fields, long numbers and the expiry; another set replaces all', async (t) => {
  const { db } = await watched(t)
  const texts = db.atomic<string>('d', { codec: 'text' })
  const [older, other] = [0, 1].map(() => db.atomic('d', { schema: z.object({ stock: z.number() }) }))
  const bare = db.atomic<{ stock: number }>('d')
  const keys = ['read', 'other bucket', 'bare', 'blind', 'deleted', 'for ever']
  const stored = (stock: number) => `{"stock":${stock},"rate":0.12345678901234567890}`
  for (const key of keys) await texts.set(key, stored(5), { ttlMs: 60_000 })
  const before = await texts.getMany(keys)
  await db.transaction(async (tx) => {
    await tx.getMany(older!, ['read', 'other bucket', 'deleted', 'for ever'])
    tx.set(older!, 'read', { stock: 3 })
    tx.set(older!, 'read', { stock: 4 })
    tx.set(other!, 'other bucket', { stock: 4 })
    tx.set(bare, 'bare', { ...(await tx.get(bare, 'bare')).value, stock: 4 })
    tx.set(older!, 'blind', { stock: 4 })
    tx.delete(older!, 'deleted')
    tx.set(older!, 'deleted', { stock: 4 })
    tx.set(older!, 'for ever', { stock: 4 }, { ttlMs: Number.POSITIVE_INFINITY })
  })
  t.deepEqual(
    (await texts.getMany(keys)).map(({ value, expiresAt }) => [value, expiresAt]),
    [
      ...[0, 1, 2].map((at) => [stored(4), before[at]!.expiresAt]),
      ['{"stock":4}', undefined],
      ['{"stock":4}', undefined],
      [stored(4), undefined],
    ],
  )
})

test('a value that cannot be read may be replaced, and one with two meanings is refused', async (t) => {
  const { db } = await watched(t)
  const euros = z.codec(z.number(), z.number(), {
    decode: (cents) => cents / 100,
    encode: (sum) => sum * 100,
  })
  const [prices, ofInputs] = (['output', 'input'] as const).map((takes) =>
    db.atomic('p', { schema: euros, takes }),
  )
  await db.atomic('p').set('k', 'free')
  await db.transaction(async (tx) => {
    t.is((await rejection(tx.get(prices!, 'k'))).code, 'CODEC')
    tx.set(prices!, 'k', 2)
  })
  const refused = db.transaction(async (tx) =>
    tx.set(ofInputs!, 'k', (await tx.get(ofInputs!, 'k')).value! + 1),
  )
  t.regex((await rejection(refused)).message, /different meanings\. After tx.get, .* takes: 'output'/)
  t.is((await db.atomic('p').get('k')).value, 200)
})

test('wrong arguments are refused, and nothing is sent', async (t) => {
  const { db, sent, numbers, theirs } = await watched(t)
  const cases: [(tx: Transaction) => unknown, RegExp][] = [
    [(tx) => tx.get(theirs, 'k'), /another client/],
    [(tx) => tx.set(db.bucket('n') as never, 'k', 1), /db\.atomic/],
    [(tx) => tx.delete('n' as never, 'k'), /db\.atomic/],
    [(tx) => tx.getMany(numbers, 'k' as never), /array of keys/],
    [(tx) => tx.set(numbers, 'k', 1, { ttl: 5 } as never), /did you mean ttlMs/],
    [1 as never, /takes a function/],
    [(tx) => Reflect.apply(tx.delete, tx, [numbers, 'k', { version: 1 }]), /takes no options/],
    [(tx) => [tx.set(numbers, 'k', 1), SKIP][1], /throw to write nothing/],
    [() => sleep(1).then(() => db.transaction((inner) => inner.set(numbers, 'k', 1))), /do not nest/],
  ]
  for (const [work, message] of cases)
    await t.throwsAsync(db.transaction(work), { instanceOf: TypeError, message })
  await t.throwsAsync(
    db.transaction(() => {}, { operation: 'o' } as never),
    { message: /operation is not an option/ },
  )
  await t.throwsAsync(
    db.transaction((tx) => tx.set(numbers, 5 as never, 1)),
    { code: 'BAD_KEY' },
  )
  await t.throwsAsync(
    db.transaction((tx) => tx.set(numbers, 'k', undefined as never)),
    { code: 'CODEC' },
  )
  t.deepEqual(sent, [])
})

for (const transport of ['websocket', 'http'] as const)
  test(`${transport}: transactions at the limits commit, and larger ones are refused`, async (t) => {
    t.deepEqual(
      [MAX_TRANSACTION_KEYS, MAX_TRANSACTION_BYTES],
      [limits.transactionKeys, limits.transactionValueBytes],
    )
    const { db } = await opened(t, { transport })
    const blobs = db.atomic('b', { codec: 'bytes' })
    const write = (count: number, bytes: number, prefix = '') =>
      db.transaction((tx) => {
        for (let at = 0; at < count; at++) tx.set(blobs, prefix + at, new Uint8Array(bytes))
      })
    for (const [count, bytes] of [
      [101, 1],
      [17, 65_536],
      [1, 65_537],
    ] as const)
      t.like(await rejection(write(count, bytes)), { code: 'TOO_LARGE', isIndeterminate: false })
    t.is(await blobs.count(), 0)
    // Together they exceed a frame.
    const prefixes = transport === 'http' ? 'a' : 'abcdef'
    await Promise.all([write(100, 1), ...Array.from(prefixes, (prefix) => write(16, 65_536, prefix))])
    t.is(await blobs.count(), 100 + 16 * prefixes.length)
  })

test('a get that is not awaited fails a transaction that writes, before or after it', async (t) => {
  const { db, numbers } = await watched(t)
  const tooLate = { instanceOf: TypeError, message: /after its function had ended/ }
  let [straggler, kept]: [Promise<void>?, Transaction?] = []
  const torn = db.transaction((tx) => {
    tx.set(numbers, 'a', 1)
    straggler = add(tx, db, 'b')
    straggler.catch(() => {})
  })
  await t.throwsAsync(torn, tooLate)
  await t.throwsAsync(straggler!, tooLate)
  t.is(await numbers.count(), 0)
  await t.throwsAsync(
    db.transaction((tx) => void add(tx, db, 'b').catch(() => {})),
    tooLate,
  )
  const forgetful = db.transaction((tx) => {
    void tx.get(numbers, 'a')
    tx.set(numbers, 'a', 1)
  })
  await t.throwsAsync(forgetful, { instanceOf: TypeError, message: /await each one/ })
  await db.transaction((tx) => {
    kept = tx
    void tx.get(numbers, 'b')
  })
  t.throws(() => kept!.delete(numbers, 'a'), tooLate)
  await t.throwsAsync(kept!.get(numbers, 'a'), tooLate)
  t.is(await numbers.count(), 0)
})

test('a key too many fails the transaction, even if the function catches the error', async (t) => {
  const { db, numbers } = await watched(t)
  const call = db.transaction((tx) => {
    for (let at = 0; at < MAX_TRANSACTION_KEYS; at++) tx.set(numbers, `${at}`, 1)
    t.throws(() => tx.set(numbers, 'more', 1))
  })
  await t.throwsAsync(call, { code: 'TOO_LARGE' })
  t.is(await numbers.count(), 0)
})

test('work that a function has started may begin a transaction once that function has ended', async (t) => {
  const { db, numbers } = await watched(t)
  const { later } = await db.transaction(() => ({
    later: sleep(1).then(() => db.transaction((tx) => add(tx, db, 'a'))),
  }))
  await later
  t.is((await numbers.get('a')).value, 1)
})

test('a failed read fails the transaction, even if the function catches it', async (t) => {
  const { db, numbers } = await watched(t, (fields, pass) => (fields.reads ? failure('FORBIDDEN') : pass()))
  const call = db.transaction(async (tx) => {
    await tx.getMany(numbers, ['a', 'b']).catch(() => {})
    tx.set(numbers, 'c', 1)
  })
  t.is((await rejection(call)).code, 'FORBIDDEN')
  t.is(await numbers.count(), 0)
})

test('a commit whose answer is lost is repeated with its age, and counts once', async (t) => {
  const { db, sent, numbers } = await watched(t, async (_, pass) => {
    const answer = await pass()
    return [LOST, failure('TIMEOUT', 'maybe')][sent.length - 1] ?? answer
  })
  await db.transaction((tx) => add(tx, db, 'a'))
  t.is((await numbers.get('a')).value, 1)
  t.is(new Set(sent.map(({ operation }) => operation)).size, 1)
  t.deepEqual(
    sent.map(({ age }) => typeof age),
    ['undefined', 'number', 'number'],
  )
})

test('the age of a repeat includes a sleep of the machine, which its record may not outlast', async (t) => {
  let sleptMs = 0
  const meddle: Meddler = async (_, pass) => {
    const answer = await pass()
    sleptMs = limits.transactionRecordMs
    return sent.length === 1 ? LOST : answer
  }
  const { db, sent } = await watched(t, meddle, { ...nodePlatform, wallMs: () => Date.now() + sleptMs })
  await db.transaction((tx) => add(tx, db, 'a')).catch(() => {})
  t.true((sent[1]!.age as number) > limits.transactionRepeatMs)
})

for (const code of ['CONDITION_FAILED', 'TRANSACTION_CONFLICT'])
  test(`${code} ends the doubt about an earlier attempt, and the function runs again`, async (t) => {
    const { db, sent, numbers } = await watched(
      t,
      (_, pass) => [LOST, failure(code)][sent.length - 1] ?? pass(),
    )
    await db.transaction((tx) => add(tx, db, 'a'))
    t.is((await numbers.get('a')).value, 1)
    t.deepEqual(
      sent.map(({ operation }) => operation === sent[0]!.operation),
      [true, true, false],
    )
  })

test('an aborted snapshot is read again', async (t) => {
  const { db, sent, numbers } = await watched(t, (_, pass) =>
    sent.length > 1 ? pass() : failure('TRANSACTION_CONFLICT'),
  )
  t.deepEqual(await db.transaction((tx) => tx.getMany(numbers, ['a', 'b'])), [
    { found: false },
    { found: false },
  ])
})

test.serial(
  'a fate that stays unknown is indeterminate and not retryable, whatever later attempts say',
  async (t) => {
    const { db, sent, numbers } = await watched(t, () => (sent.length > 1 ? failure('QUORUM_UNMET') : LOST))
    const error = await rejection(db.transaction((tx) => tx.set(numbers, 'a', 1), { timeoutMs: 300 }))
    t.like(error, { isIndeterminate: true, isRetryable: false })
    t.is(new Set(sent.map(({ operation }) => operation)).size, 1)
  },
)

test.serial(
  'a key without a majority gives QUORUM_UNMET, although each repeat is told of a conflict',
  async (t) => {
    const clock = manualClock()
    const meddle = () => failure(sent.length % 2 ? 'QUORUM_UNMET' : 'TRANSACTION_CONFLICT')
    const { db, sent, numbers } = await watched(t, meddle, { ...nodePlatform, ...clock })
    const set = (tx: Transaction) => tx.set(numbers, 'a', 1)
    let runs = 0
    const hangingInSecondRun = (tx: Transaction) => (runs++ === 0 ? set(tx) : new Promise<void>(() => {}))
    for (const work of [hangingInSecondRun, set]) {
      const error = await rejection(clock.passDuring(db.transaction(work, { timeoutMs: 1_000 })))
      t.like(error, { code: 'QUORUM_UNMET', isIndeterminate: false, isRetryable: true })
    }
    t.is(runs, 2)
  },
)

test.serial('a transaction that always loses times out with nothing written, and says why', async (t) => {
  const clock = manualClock()
  const { db, numbers, theirs } = await watched(t, undefined, { ...nodePlatform, ...clock })
  const losing = async (tx: Transaction) => {
    await tx.get(numbers, 'a')
    await theirs.increment('a')
    clock.pass(5_000)
    tx.set(numbers, 'b', 1)
  }
  const error = await rejection(clock.passDuring(db.transaction(losing)))
  t.is(error.code, 'TIMEOUT')
  t.regex(error.message, /keys kept changing .*runs: \d+/)
  t.false((await numbers.get('b')).found)
})

test('timeoutMs and signal end a function that hangs, and its later writes go nowhere', async (t) => {
  const { db, sent, numbers } = await watched(t)
  let kept!: Transaction
  const hanging = (tx: Transaction) => {
    kept = tx
    return new Promise(() => {})
  }
  t.like(await rejection(db.transaction(hanging, { timeoutMs: 20 })), {
    code: 'TIMEOUT',
    isIndeterminate: false,
  })
  t.throws(() => kept.set(numbers, 'a', 1), { instanceOf: TypeError })
  const aborter = new AbortController()
  const aborted = rejection(db.transaction(hanging, aborter))
  aborter.abort(new Error('gone'))
  t.like(await aborted, { message: 'gone', isIndeterminate: undefined })
  t.deepEqual(sent, [])
})

test('an abort is indeterminate during the commit, but not during the wait for a turn', async (t) => {
  const [arrived, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const { db, sent, numbers } = await watched(t, (_, pass) => {
    arrived.resolve()
    return gate.promise.then(pass)
  })
  const aborters = [new AbortController(), new AbortController()]
  const calls = aborters.map((aborter) => rejection(db.transaction((tx) => tx.set(numbers, 'a', 1), aborter)))
  await arrived.promise
  for (const aborter of aborters.toReversed()) aborter.abort(new Error('gone'))
  t.deepEqual(
    (await Promise.all(calls)).map(({ isIndeterminate }) => isIndeterminate),
    [true, undefined],
  )
  gate.resolve()
  await numbers.set('a', 2)
  t.is(sent.length, 1)
})

test('a transaction follows the earlier calls of its keys that were not awaited', async (t) => {
  const { db } = await opened(t)
  const schema = z.number().refine(() => sleep(5, true))
  const [slow, numbers] = [db.atomic('n', { schema }), db.atomic<number>('n')]
  const earlier: Promise<unknown>[] = [
    slow.set('a', 1),
    slow.create('b', 2),
    slow.set('c', 3),
    slow.update('d', () => 4),
  ]
  const [one, many] = await Promise.all([
    db.transaction((tx) => tx.get(numbers, 'a')),
    db.transaction((tx) => tx.getMany(numbers, ['a', 'b'])),
    db.transaction((tx) => tx.set(numbers, 'c', 30)),
    db.transaction((tx) => tx.set(numbers, 'c', 31)),
    db.transaction((tx) => add(tx, db, 'd', 10)),
    ...earlier,
  ])
  t.deepEqual(valuesOf([one, ...many, ...(await numbers.getMany(['c', 'd']))]), [1, 1, 2, 31, 14])
})

test('transactions of one client take turns, in any order of keys, also with its updates', async (t) => {
  const { db, sent, numbers } = await watched(t)
  let runs = 0
  const order = async (tx: Transaction, at: number) => {
    runs++
    for (const key of at % 2 ? ['a', 'b'] : ['b', 'a']) await add(tx, db, key)
    // Each run writes another key, which the first runs of others want too.
    tx.set(db.atomic('orders'), `${(await tx.get(numbers, 'a')).value}`, at)
  }
  const calls = Array.from({ length: 50 }, (_, at) => [
    db.transaction((tx) => order(tx, at)),
    numbers.update('b', (count = 0) => count + 1),
  ])
  await Promise.all(calls.flat())
  t.deepEqual(
    [...valuesOf(await numbers.getMany(['a', 'b'])), await db.atomic('orders').count()],
    [50, 100, 50],
  )
  t.is(sent.length, 50)
  t.true(runs <= 100, `${runs} runs`)
})

test.serial('a key that is only read gets a turn too, if the client keeps writing it', async (t) => {
  const { db, numbers } = await watched(t)
  let [isOn, runs] = [true, 0]
  const writers = [0, 1].map(async () => {
    while (isOn) await numbers.update('busy', (count = 0) => sleep(1, count + 1))
  })
  await db.transaction(async (tx) => {
    runs++
    const { value } = await tx.get(numbers, 'busy')
    await numbers.get('busy')
    tx.set(numbers, 'copy', await sleep(50, value ?? 0))
  })
  isOn = false
  await Promise.all(writers)
  t.true(runs <= 3, `${runs} runs`)
})

test.serial('a run within its turn may await a write of its own key', async (t) => {
  const clock = manualClock()
  const meddle: Meddler = (_, pass) => {
    if (sent.length === 2) clock.pass(3_000)
    return pass()
  }
  const { db, sent, numbers, theirs } = await watched(t, meddle, { ...nodePlatform, ...clock })
  const rivals = [theirs, numbers]
  const work = async (tx: Transaction) => {
    await add(tx, db, 'a')
    await rivals.shift()?.set('a', 10 * rivals.length)
  }
  await clock.passDuring(db.transaction(work))
  t.is((await numbers.get('a')).value, 1)
})

test('several clients that take from one stock all get through', async (t) => {
  const { server, db } = await opened(t)
  const clients = await Promise.all(Array.from({ length: 6 }, () => connected(t, urlOf(server))))
  await Promise.all(
    clients.flatMap((one) => [0, 1, 2].map(() => one.transaction((tx) => add(tx, one, 'stock', -1)))),
  )
  t.is((await db.atomic('n').get('stock')).value, -18)
})

test('a transaction counts as one call, and is traced as one in the context of its caller', async (t) => {
  const { db } = await opened(t, { maxPending: 1 })
  const ops: unknown[] = []
  const onStart = (call: unknown) => ops.push(call)
  const { start } = tracingChannel('rotunda:call')
  start.subscribe(onStart)
  const call = db.transaction((tx) => Promise.all([add(tx, db, 'a'), add(tx, db, 'b')]))
  start.unsubscribe(onStart)
  await t.throwsAsync(db.atomic('n').get('a'), { code: 'OVERLOADED' })
  await call
  t.like(ops, [{ op: 'transaction' }])
  t.is(ops.length, 1)
})

test('a node without transactions gives a clear refusal', async (t) => {
  const refusal = { code: 'BAD_PARAM', message: /only once all members run 0\.12\.0/ }
  const { db, numbers } = await watched(t, () => ({
    ...failure('BAD_PARAM'),
    message: 'No op is called "transaction"',
  }))
  await t.throwsAsync(
    db.transaction((tx) => tx.set(numbers, 'a', 1)),
    refusal,
  )
  const server = await TestServer.during(t)
  const elsewhere = (url: string, request: RequestInit) =>
    fetch(url.replace('transactions', 'unknown'), request)
  const overHttp = openedOn(t, { fetch: elsewhere }, urlOf(server), { transport: 'http' })
  await t.throwsAsync(
    overHttp.transaction((tx) => tx.set(overHttp.atomic('n'), 'a', 1)),
    refusal,
  )
})
