/** The steps of a lock, alone and as a round decides them. */
import test from 'ava'
import {
  afterStep,
  type LockStep,
  type LockValue,
  lockIn,
  lockText,
  placesIn,
} from '../../../src/common/values/lock-value.js'
import { decide } from '../../../src/protocol/atomic/decide.js'
import { NO_REGISTER, type Register } from '../../../src/protocol/atomic/register.js'

const claim = (lease: string, attempt = '1') => ({ lease, attempt, label: `I am ${lease}`, ttlMs: 5_000 })
const acquire = (lease: string, attempt?: string, queues = true): LockStep => ({
  step: 'acquire',
  ...claim(lease, attempt),
  queues,
})
const release = (lease: string, more = {}): LockStep => ({ step: 'release', lease, ...more })

/** The first step gets the version 1. The value goes through its text each time. */
function after(...steps: LockStep[]): LockValue | undefined {
  return steps.reduce<LockValue | undefined>((lock, step, at) => {
    const next = (afterStep(lock, step, at + 1) ?? { lock }).lock
    return next && lockIn(Buffer.from(lockText(next)))
  }, undefined)
}

test('a release offers the lock to the next waiter, and grants it only to one that is known to be alive', (t) => {
  const queue = [acquire('a'), acquire('b'), acquire('c'), acquire('b')]
  t.deepEqual(after(...queue), { holder: { ...claim('a'), version: 1 }, waiting: ['b', 'c'] })
  t.like(after(...queue, release('a', { heir: claim('c') })), { holder: { lease: 'b', ttlMs: 0 } })
  t.like(after(...queue, release('a'), { step: 'renew', lease: 'b', ttlMs: 9 }), { holder: { ttlMs: 0 } })
  t.like(after(...queue, release('a'), acquire('c'), acquire('b')), { holder: { lease: 'b', version: 7 } })
  t.deepEqual(after(...queue, release('a', { heir: claim('b') })), {
    holder: { ...claim('b'), version: 5 },
    waiting: ['c'],
  })
  t.deepEqual(after(...queue, release('b'), acquire('c', '1', false))?.waiting, [])
})

test('an abandoned attempt frees its own grant, and none that a repeat was told of', (t) => {
  const abandon = release('a', { attempt: '1' })
  t.is(after(acquire('a', '1'), abandon), undefined)
  for (const [first, second] of ['12', '21']) {
    const both = [acquire('a', first), acquire('a', second), abandon]
    t.like(after(...both), { holder: { lease: 'a', version: 1 } })
    t.is(after(...both, release('a')), undefined)
  }
})

test('the value of a client of 0.2.0 is a lock, and any other value is waited for', (t) => {
  const old = lockIn(Buffer.from('{"holder":"x-1","waiting":["y-1"]}'))
  t.is(lockText(afterStep(old, acquire('a'), 9)!.lock!), '{"holder":"x-1","waiting":["y-1","a"]}')
  for (const text of [
    '',
    '7',
    'null',
    '{"holder":5,"waiting":[]}',
    '{"holder":"a","waiting":[1]}',
    '{"holder":"a","waiting":"b"}',
  ]) {
    const foreign = lockIn(Buffer.from(text))
    t.deepEqual([placesIn(foreign), afterStep(foreign, acquire('a'), 9)], [0, undefined], text)
  }
})

test('all steps that wait are one write, with releases first, and a refused try writes nothing', (t) => {
  let register: Register = NO_REGISTER
  const at = (ballot: number, wallMs: number, ...steps: LockStep[]) => {
    const candidates = steps.map((step) => ({
      operation: { kind: 'lock', ...step } as const,
      id: undefined,
      proposals: [],
    }))
    const decision = decide(register, candidates, { ballot, wallMs, floor: 0 })
    register = { promised: ballot, accepted: ballot, state: decision.state }
    return { ...decision, lock: lockIn(decision.state.value) }
  }
  t.like(at(5, 0, acquire('a')), { state: { expiryMs: 5_000 } })
  t.false(at(6, 10, acquire('b', '1', false)).isChanged)
  t.like(at(7, 20, acquire('b', '1', false), acquire('c'), release('a')), {
    writers: [2, 0, 1],
    lock: { holder: { lease: 'b', version: 7 }, waiting: ['c'] },
  })
  t.like(at(8, 30, acquire('d')), { state: { expiryMs: 5_020 } })
  t.like(at(9, 5_020, { step: 'renew', lease: 'b', ttlMs: 0 }), { lock: undefined, writers: [] })
})
