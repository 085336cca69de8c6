/** What `db.atomic` does when answers get lost, nodes die or fall silent, and its own process is paused. */
import test, { type ExecutionContext } from 'ava'
import type { AtomicBucket } from '../../../src/client/atomic/atomic.js'
import { AtomicKey, MAX_ATOMIC_VALUE_BYTES } from '../../../src/client/atomic/atomic-key.js'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { SKIP } from '../../../src/client/skip.js'
import type { Fields, Target } from '../../../src/client/transport/target.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { TestServer } from '../../support/model/test-server.js'
import { connected, manualClock, opened, openedOn, rejection, until, urlOf } from './client-world.js'

type Reply = Fields & { status: string }

const LOST: Reply = { status: 'lost', reason: 'the connection broke', mayHaveBegun: true }

type Line = (fields: Fields, pass: () => Promise<Reply>) => Promise<Reply>

/** `db` sends each request through `line`; `direct` is another client of the same node. */
async function behind(t: ExecutionContext, line: Line, platform = {}) {
  const { server, db: direct } = await opened(t, { transport: 'in-process' })
  const sent: unknown[] = []
  const targets = new LocalTargets((fields, answer) => {
    sent.push(fields.op)
    void line(fields, () => new Promise((resolve) => server.api.perform(fields, resolve))).then(answer)
  })
  const db = new Client({ ...nodePlatform, ...platform }, targets, { timeoutMs: 60_000 })
  return { db, sent, direct: direct.atomic<number>('b'), keys: db.atomic<number>('b') }
}

/** Carries out the first request with this op, runs `meanwhile`, and loses the answer. */
function losing(op: string, meanwhile: () => Promise<unknown> = async () => {}): Line {
  let isLost = false
  return async (fields, pass) => {
    const reply = await pass()
    if (isLost || fields.op !== op) return reply
    isLost = true
    await meanwhile()
    return LOST
  }
}

test('a write whose answer was lost is repeated, and counts once', async (t) => {
  const created = await behind(t, losing('atomic.create'))
  t.like(await created.keys.create('k', 1), { written: true })
  const taken = await behind(t, losing('atomic.delete'))
  await taken.direct.set('k', 1)
  t.like(await taken.keys.take('k'), { found: true, value: 1 })
  const updated = await behind(
    t,
    losing('atomic.replace', () => updated.direct.increment('k', 10)),
  )
  await updated.direct.set('k', 1)
  t.like(await updated.keys.update('k', (count) => count! + 1), { value: 2 })
  t.like(await updated.direct.get('k'), { value: 12 })
})

for (const op of ['atomic.create', 'atomic.replace'])
  test(`update does not run again if many writes follow its unanswered ${op}`, async (t) => {
    const busy = async (): Promise<void> => {
      for (let write = 0; write < limits.atomicNames; write++) await direct.increment('k', 0)
    }
    const { keys, direct } = await behind(t, losing(op, busy))
    if (op === 'atomic.replace') await direct.set('k', 0)
    const updated = keys.update('k', (count = 0) => count + 1)
    // Only other creates make a key forget a create.
    if (op === 'atomic.create') t.like(await updated, { value: 1 })
    else
      t.like(await rejection(updated), {
        code: 'CONDITION_FAILED',
        isIndeterminate: true,
        isRetryable: false,
      })
    t.like(await direct.get('k'), { value: 1 })
    // Without an earlier attempt, a very old version is just refused.
    t.like(await keys.replace('k', 5, { version: 1 }), { written: false, value: 1 })
  })

/** Holds the first create back, runs `meanwhile`, and reports the attempt as lost. */
function holding(meanwhile: () => Promise<unknown>, refusesAge = false) {
  const held: (() => Promise<Reply>)[] = []
  const line: Line = async ({ op, age }, pass) => {
    if (refusesAge && age !== undefined)
      return { status: 'error', code: 'BAD_PARAM', message: 'unknown: age' }
    if (op !== 'atomic.create' || held.length > 0) return pass()
    held.push(pass)
    await meanwhile()
    return LOST
  }
  return { line, arrive: () => held[0]!() }
}

const CREATING = {
  create: [(keys) => keys.create('k', 1), { written: false, value: 10 }],
  update: [(keys) => keys.update('k', (count = 0) => count + 1), { value: 11 }],
  set: [(keys) => keys.set('k', 1), { written: true }],
} satisfies Record<string, [(keys: AtomicBucket<number>) => Promise<unknown>, object]>

for (const [name, [call, result]] of Object.entries(CREATING)) {
  test(`${name} goes on if a rival creates the key first, and its held attempt never counts`, async (t) => {
    const { line, arrive } = holding(() => direct.create('k', 10))
    const { keys, direct } = await behind(t, line)
    t.like(await call(keys), result)
    await direct.delete('k')
    t.like(await arrive(), { code: 'CONDITION_FAILED' })
    t.like(await direct.get('k'), { found: false })
  })

  test(`${name} retries a create without its age at a node of 0.11.0`, async (t) => {
    const alone = await behind(t, holding(async () => {}, true).line)
    await call(alone.keys)
    t.like(await alone.direct.get('k'), { value: 1 })
    const { keys, direct } = await behind(t, holding(() => direct.create('k', 10), true).line)
    if (name === 'create') t.like(await call(keys), result)
    else t.like(await rejection(call(keys)), { code: 'CONDITION_FAILED', isIndeterminate: true })
  })

  test(`${name} is indeterminate if the key has forgotten its unanswered create`, async (t) => {
    const busy = async (): Promise<void> => {
      await direct.delete('k')
      for (let create = 0; create < limits.atomicNames; create++) {
        await direct.create('k', 10)
        await direct.delete('k')
      }
    }
    const { keys, direct } = await behind(t, losing('atomic.create', busy))
    t.like(await rejection(call(keys)), { code: 'CONDITION_FAILED', isIndeterminate: true })
    t.like(await direct.get('k'), { found: false })
  })
}

test('AtomicKey.write with an age is a retry, and a later call with its name may still create the key', async (t) => {
  const { db, direct } = await behind(t, (_, pass) => pass())
  const key = new AtomicKey(db as never, 'b', 'k')
  const write = (version: number | undefined, age?: number) =>
    key.writeOnce(version, { value: Buffer.from('1'), operation: 'event-7', age }, db.deadline({}))
  const { version } = await direct.increment('k', 10)
  t.like(await write(undefined, 20_000), { code: 'CONDITION_FAILED', version })
  for (let count = 0; count <= limits.atomicNames; count++) await direct.increment('k')
  t.like(await rejection(write(version, 20_000)), { code: 'CONDITION_FAILED', isIndeterminate: true })
  await direct.delete('k')
  t.like(await write(undefined), { status: 'written' })
})

test('update runs again after a refusal, and ends at its timeout', async (t) => {
  const { keys, direct } = await behind(t, (_, pass) => pass())
  const seen: unknown[] = []
  const { value } = await keys.update('k', async (count) => {
    if (seen.push(count) < 4) await direct.increment('k')
    return 100 + (count ?? 0)
  })
  t.deepEqual([seen, value], [[undefined, 1, 2, 3], 103])
  const outrun = keys.update('k', async () => (await direct.increment('k')).value, { timeoutMs: 200 })
  t.like(await rejection(outrun), { code: 'TIMEOUT' })
})

test('a shared write of updates gives each its own result or error', async (t) => {
  const { keys } = await behind(t, (_, pass) => pass())
  const { version } = await keys.set('k', 0)
  const plusOne = (count = 0) => count + 1
  const results = await Promise.allSettled([
    keys.update('k', plusOne),
    keys.update('k', plusOne),
    keys.update('k', () => SKIP),
    keys.update('k', () => Promise.reject(new Error('own'))),
    keys.update('k', () => 'x'.repeat(MAX_ATOMIC_VALUE_BYTES) as never),
    keys.update('k', plusOne, { ttlMs: 1e15 }),
    keys.update('k', plusOne),
    keys.update('k', plusOne, { ttlMs: 60_000 }),
  ])
  t.deepEqual(
    results.map((one) => ('value' in one ? one.value.value : (one.reason.code ?? one.reason.message))),
    [1, 2, 2, 'own', 'TOO_LARGE', 'BAD_PARAM', 3, 4],
  )
  const last = await keys.get('k')
  t.true(last.value === 4 && last.version! > version && last.expiresAt !== undefined)
})

test('the version of an update that a shared write has replaced overwrites nothing', async (t) => {
  const { keys } = await behind(t, (_, pass) => pass())
  const [, second, third] = await Promise.all([1, 2, 3].map((n) => keys.update('k', () => n)))
  t.like(await keys.replace('k', 9, { version: second!.version }), { written: false, value: 3 })
  t.like(await keys.replace('k', 9, { version: third!.version }), { written: true })
})

test("one client's waiting updates of a key share a write, and each builds on the last", async (t) => {
  // No time passes, so no write ends its gathering early.
  const { keys, sent } = await behind(t, (_, pass) => pass(), { monotonicMs: () => 0 })
  const all = await Promise.all(Array.from({ length: 50 }, () => keys.update('k', (count = 0) => count + 1)))
  t.deepEqual(
    all.map(({ value }) => value),
    Array.from({ length: 50 }, (_, at) => at + 1),
  )
  t.is(sent.length, 4)
  t.like(await keys.get('k'), { value: 50 })
})

test('set and delete work with a token that may only write', async (t) => {
  const forbidden = { status: 'error', code: 'FORBIDDEN', message: 'no scope read' }
  const { keys, direct } = await behind(t, async ({ op }, pass) => (op === 'atomic.get' ? forbidden : pass()))
  for (const value of [1, 2]) await keys.set('k', value)
  t.like(await direct.get('k'), { value: 2 })
  t.like(await keys.delete('k'), { written: true })
  t.like(await keys.delete('k'), { written: false })
})

test('set, take and delete succeed although every conditional write is refused', async (t) => {
  const busy: Line = async ({ version }, pass) => {
    if (version !== undefined) await direct.increment('k')
    return pass()
  }
  const { keys, direct, sent } = await behind(t, busy)
  await direct.increment('k')
  t.like(await keys.set('k', 10), { written: true })
  t.like(await keys.take('k'), { found: true, value: 11 })
  await direct.increment('k')
  t.like(await keys.delete('k'), { written: true })
  t.like(await direct.get('k'), { found: false })
  t.is(sent.length, 9)
})

test('an update whose read is out of turn reads again before its function runs', async (t) => {
  const waits: unknown[] = []
  const { keys, sent } = await behind(t, async ({ op, waited }, pass) =>
    op === 'atomic.get' && waits.push(waited) < 3 ? { ...(await pass()), outOfTurn: true } : pass(),
  )
  let runs = 0
  t.like(await keys.update('k', () => ++runs), { value: 1 })
  t.deepEqual(sent, ['atomic.get', 'atomic.get', 'atomic.get', 'atomic.create'])
  t.true(waits.every(Number.isInteger))
})

test('an unconditional write is never repeated', async (t) => {
  const { keys, direct, sent } = await behind(t, async ({ version, unconditional }, pass) => {
    if (version !== undefined) await direct.increment('k')
    return unconditional ? LOST : pass()
  })
  await direct.increment('k')
  t.like(await rejection(keys.set('k', 10)), { isIndeterminate: true, isRetryable: false })
  t.deepEqual(sent, ['atomic.get', 'atomic.replace', 'atomic.replace'])
})

test('an increment is repeated only while it cannot have begun', async (t) => {
  const timeout = { status: 'error', code: 'TIMEOUT', message: 'late' }
  for (const last of [LOST, { ...timeout, written: 'maybe' }]) {
    const replies = [{ ...timeout, written: 'no' }, { ...LOST, mayHaveBegun: false }, last]
    const { keys, sent } = await behind(t, async (_, pass) => replies.shift() ?? pass())
    t.like(await rejection(keys.increment('k')), { isIndeterminate: true, isRetryable: false })
    t.is(sent.length, 3)
  }
})

for (const transport of ['websocket', 'http'] as const)
  test(`${transport}: increments pass a node that is dead`, async (t) => {
    const [alive, dead] = [await TestServer.during(t), await TestServer.start()]
    await dead.close(0)
    const hits = (await connected(t, [urlOf(dead), urlOf(alive)], { transport })).atomic('hits')
    for (const value of [1, 2, 3]) t.like(await hits.increment('k'), { value })
    const lonely = openedOn(t, {}, urlOf(dead), { transport, timeoutMs: 200 }).atomic('hits')
    t.like(await rejection(lonely.increment('k')), { code: 'UNREACHABLE', isIndeterminate: false })
  })

test('an increment is not sent into a socket that is known to be closing', async (t) => {
  const server = await TestServer.during(t)
  let breakSocket = (): void => {}
  const openSocket: typeof nodePlatform.openSocket = (url, protocol) => {
    const socket = nodePlatform.openSocket(url, protocol)
    breakSocket = () => socket.terminate()
    return socket
  }
  const hits = openedOn(t, { openSocket }, urlOf(server), { direct: false }).atomic('hits')
  await hits.increment('k')
  const second = hits.increment('k')
  breakSocket()
  t.like(await second, { value: 2 })
})

test('an increment goes to a silent node only after a ping', async (t) => {
  const asked: unknown[] = []
  const answers: Reply[] = [LOST, { status: 'pong' }, { status: 'written', count: 1, version: 5 }]
  const silent = {
    address: 'silent',
    lastHeardMs: Number.NEGATIVE_INFINITY,
    probe() {},
    ask({ op }, done) {
      asked.push(op)
      const answer = answers.shift()
      if (answer !== undefined) setImmediate(done, answer as never)
      return () => {}
    },
  } as Target
  const targets = { choose: () => silent, wait: () => () => {}, connectErrors: [] }
  const hits = new Client(nodePlatform, targets, { timeoutMs: 60_000 }).atomic('hits')
  t.like(await hits.increment('k'), { value: 1 })
  t.like(await rejection(hits.increment('k', 1, { timeoutMs: 100 })), {
    code: 'TIMEOUT',
    isIndeterminate: false,
  })
  t.deepEqual(asked, ['ping', 'ping', 'atomic.increment', 'ping'])
})

const LEASE_MS = 60_000

/** A lock whose client has clocks that the test moves. */
async function locked(t: ExecutionContext) {
  const clock = manualClock()
  const world = { isCut: false, frozenMs: 0, sleptMs: 0 }
  const platform = {
    later: clock.later,
    monotonicMs: () => clock.monotonicMs() + world.frozenMs,
    wallMs: () => clock.monotonicMs() + world.frozenMs + world.sleptMs,
  }
  const { keys, sent, direct } = await behind(
    t,
    (_, pass) => (world.isCut ? new Promise(() => {}) : pass()),
    platform,
  )
  return { clock, world, sent, direct, lock: await keys.lock('job', { ttlMs: LEASE_MS }) }
}

test('a lock renews itself three times a lease, and keeps its version', async (t) => {
  const { clock, sent, lock, direct } = await locked(t)
  await clock.passUntil(() => clock.monotonicMs() > 2.1 * LEASE_MS)
  t.false(lock.signal.aborted)
  t.deepEqual(sent, ['lock.acquire', ...Array(6).fill('lock.renew')])
  t.true((await direct.get('job')).version! > lock.version)
  t.like(await direct.holder('job'), { version: lock.version })
  await lock.release()
  t.like(await direct.get('job'), { found: false })
})

test('a lock that cannot be renewed aborts before its lease ends', async (t) => {
  const { clock, world, lock } = await locked(t)
  world.isCut = true
  let isAborted = false
  lock.signal.addEventListener('abort', () => (isAborted = true))
  t.is(await clock.passUntil(() => isAborted), 0.9 * LEASE_MS)
  t.like(lock.signal.reason, { code: 'LOCK_LOST' })
})

for (const pause of ['frozenMs', 'sleptMs'] as const)
  test(`a lock is seen to be lost after a pause, before any timer runs: ${pause}`, async (t) => {
    const { world, lock } = await locked(t)
    const { signal } = lock
    t.notThrows(() => signal.throwIfAborted())
    world[pause] = LEASE_MS
    if (pause === 'frozenMs') t.true(signal.aborted)
    t.throws(() => signal.throwIfAborted(), { code: 'LOCK_LOST' })
  })

test('a lock whose answer came after its lease is renewed before it is granted', async (t) => {
  let lateMs = 0
  const monotonicMs = () => nodePlatform.monotonicMs() + lateMs
  const late: Line = (_, pass) => {
    lateMs = 30_000
    return pass()
  }
  const { keys, sent } = await behind(t, late, { monotonicMs })
  const lock = await keys.lock('job', { ttlMs: 30_000 })
  t.deepEqual(sent, ['lock.acquire', 'lock.renew'])
  t.false(lock.signal.aborted)
  await lock.release()
})

test('the waiters of one client ask for a lock as one', async (t) => {
  const { db, keys, sent, direct } = await behind(t, (_, pass) => pass())
  const held = await direct.lock('job')
  const turns = Array.from({ length: 100 }, () => keys.lock('job'))
  await until(() => sent.length > 0)
  await direct.holder('job')
  t.deepEqual(sent, ['lock.acquire'])
  await held.release()
  t.true((await turns[0]!).version > held.version)
  await Promise.allSettled([db.close(), ...turns])
})

test('a grant whose answer was lost is found by its repeat', async (t) => {
  const { keys, direct, sent } = await behind(t, losing('lock.acquire'))
  const lock = await keys.lock('job')
  t.deepEqual(sent, ['lock.acquire', 'lock.acquire'])
  t.like(await direct.holder('job'), { version: lock.version })
})

test('a held lock and a missing majority are different errors', async (t) => {
  const timeout = { status: 'error', code: 'TIMEOUT', message: 'late', written: 'no' }
  const { keys, direct } = await behind(t, async () => timeout)
  // Long enough for an answer on a busy machine: without one, the client cannot tell the two apart.
  const options = { timeoutMs: 1500 }
  for (const call of [keys.lock('job', options), keys.tryLock('job', options)].map(rejection))
    t.like(await call, { code: 'QUORUM_UNMET' })
  await direct.lock('job', { label: 'cron' })
  const error = await rejection(direct.lock('job', options))
  t.like(error, { code: 'TIMEOUT', cause: { code: 'LOCK_HELD', message: 'it is held by cron' } })
})
