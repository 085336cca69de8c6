/** Which requests wait behind other callers, and for how long. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import type { Caller } from '../../../src/server/access.js'
import type { Operation } from '../../../src/server/request-metrics.js'
import { Throttle } from '../../../src/server/throttle.js'

function request(operation: Operation, target: string | number, subject = '', hash = 'shop') {
  const asked = typeof target === 'string' ? { key: Buffer.from(target) } : { limit: target }
  const given = { bucket: Buffer.from('b'), deadlineMs: 100_000, ...asked }
  return { caller: { hash, narrow: { subject } } as Caller, from: '10.0.0.1', operation, given }
}

const HOT = request('put', 'hot')
const OTHER = request('get', 'hot', '', 'other')

function played(step: (at: number) => typeof HOT, busy = 1, other = OTHER) {
  const time = { nowMs: 0 }
  const throttle = new Throttle({
    clock: { monotonicMs: () => time.nowMs },
    busyMs: () => time.nowMs * busy,
    failureOf: () => ({ status: 'error', code: 'INTERNAL' }),
  })
  for (let at = 0; at < 3_000; at++) throttle.answered(at % 20 === 0 ? other : step(at), 1, time.nowMs++)
  return { throttle, time }
}

test('a hot key, long pages and one subject are slowed, and other traffic is not', (t) => {
  const pauseMs = (...how: Parameters<typeof played>) => played(...how).throttle.pauseMs
  t.is(
    pauseMs(() => HOT),
    limits.hotKeyPauseMs,
  )
  t.is(
    pauseMs(() => request('list', 500)),
    limits.loopPauseMs,
  )
  t.is(
    pauseMs((at) => request('put', `k${at}`, 'mallory'), 1, HOT),
    limits.loopPauseMs,
  )
  const spared = {
    'many keys': pauseMs((at) => request('put', `k${at}`)),
    'many subjects': pauseMs((at) => request('get', 'hot', `user${at}`)),
    'short pages': pauseMs(() => request('list', 100)),
    'a counter': pauseMs(() => request('atomic_increment', 'hot')),
    'a node with time': pauseMs(() => HOT, 0.4),
    'no other caller': pauseMs(() => HOT, 1, request('get', 'cold')),
  }
  for (const [what, ms] of Object.entries(spared)) t.is(ms, 0, what)
})

test('only the loop waits, in order, and a short timeout or the end of the pause lets it go on', (t) => {
  const { throttle, time } = played(() => HOT)
  let begun = ''
  const begin = (name: string, one = HOT) =>
    throttle.begin<string>(
      one,
      (done) => done(name),
      (told) => {
        begun += told
      },
    )
  begin('1')
  begin('2')
  begin('a', OTHER)
  begin('b', request('put', 'cold'))
  t.is(begun, 'ab')
  begin('3', { ...HOT, given: { ...HOT.given, deadlineMs: time.nowMs + 50 } })
  begin('4')
  t.is(begun, 'ab123')
  for (let at = 0; at < 8_000; at++) throttle.answered(HOT, 1, time.nowMs++)
  begin('5')
  t.is(begun, 'ab12345')
})

test('a delayed request does not begin after its deadline, and one that throws is answered', async (t) => {
  const { throttle, time } = played(() => HOT)
  const outcome = () => new Promise((done) => throttle.begin(HOT, () => JSON.parse(''), done))
  t.like(await outcome(), { code: 'INTERNAL' })
  const late = outcome()
  time.nowMs = HOT.given.deadlineMs
  t.like(await late, { code: 'TIMEOUT', begun: false })
})

test('long pages begin one for each pause, until they have waited for a quarter of their time', async (t) => {
  const page = request('list', 500)
  const { throttle, time } = played(() => page)
  let begun = 0
  const pages = [1, 2, 3].map(() => new Promise((end) => throttle.begin(page, (done) => done(++begun), end)))
  await pages[0]
  t.is(begun, 1)
  time.nowMs += page.given.deadlineMs / 4
  await pages[1]
  t.is(begun, 3)
})
