import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { DeferredRequests } from '../../../../src/node/5-requests/deferred-requests.js'
import type { Membership } from '../../../../src/protocol/membership/membership.js'
import type { Digest64 } from '../../../../src/wire/messages.js'

const KEY = new Uint8Array(20)
const ring = (low: number) => ({ digest: digest(low), placementOf: () => ({ ring: digest(low) }) })
const digest = (low: number): Digest64 => ({ high: 0, low })

/** A node whose ring is identified by a number. */
function world() {
  let nowMs = 1_000
  const timers: { atMs: number; run: () => void }[] = []
  const membership = { ring: ring(1), isAdopting: true }
  const early = new DeferredRequests({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    scheduler: {
      after: (delayMs: number, run: () => void) => {
        const timer = { atMs: nowMs + delayMs, run }
        timers.push(timer)
        return () => {
          if (timers.includes(timer)) timers.splice(timers.indexOf(timer), 1)
        }
      },
      afterTurn: (run: () => void) => run(),
    },
    membership: membership as unknown as Membership,
  })
  const looked: number[] = []
  return {
    early,
    looked,
    membership,
    timers,
    adopt: (low: number) => {
      membership.ring = ring(low)
      early.adopted()
    },
    pass: (ms: number) => {
      nowMs += ms
      for (const timer of timers.splice(0)) {
        if (timer.atMs > nowMs) timers.push(timer)
        else timer.run()
      }
    },
    /** Defers the request repeatedly until it must be answered, as ReplicaHandler does. */
    hold: (low: number, objectBytes = 1) => {
      const object = new Uint8Array(objectBytes)
      const named = { id: 1, ring: digest(low), rowKey: KEY, leftMs: 1_000 }
      const request = { ...named, type: 'replicaWrite', object, durable: false } as const
      const look = (sinceMs?: number): boolean => {
        looked.push(nowMs)
        return early.holds(request, sinceMs, (since) => look(since))
      }
      return look()
    },
  }
}

test('a request for a ring that is being saved is retried once the ring is saved', (t) => {
  const { hold, looked, adopt, membership } = world()
  t.true(hold(2))
  t.is(looked.length, 1)
  membership.isAdopting = false
  adopt(2)
  t.is(looked.length, 2)
  adopt(3)
  t.is(looked.length, 2, 'it was answered')
})

test('a request is deferred again if a second ring is being saved', (t) => {
  const { hold, looked, adopt, membership } = world()
  t.true(hold(3))
  adopt(2)
  t.is(looked.length, 2)
  membership.isAdopting = false
  adopt(3)
  t.is(looked.length, 3)
})

test('a request is not deferred if no ring is being saved, or if its sender has the old ring', (t) => {
  const { hold, adopt, membership } = world()
  membership.isAdopting = false
  t.false(hold(2))
  adopt(2)
  membership.isAdopting = true
  t.false(hold(1), 'the lists from before')
  t.true(hold(3))
})

test('a sender with the old ring is still recognised after changes that move no partition', (t) => {
  const { hold, adopt } = world()
  adopt(2)
  adopt(2)
  t.false(hold(1), 'still the lists from before')
  t.true(hold(3))
})

test('a deferred request is answered after its time limit if no ring is saved', (t) => {
  const { hold, looked, pass, timers } = world()
  t.true(hold(2))
  pass(limits.deferredMs / 2)
  t.true(hold(2))
  pass(limits.deferredMs / 2)
  t.is(looked.length, 3, 'the first for good')
  pass(limits.deferredMs / 2)
  t.is(looked.length, 4, 'the second, after as long')
  t.is(timers.length, 0)
  pass(limits.deferredMs)
  t.is(looked.length, 4)
})

test('a timer that is a little early does not double the wait', (t) => {
  const { hold, looked, pass, timers } = world()
  t.true(hold(2))
  timers[0]!.atMs -= 0.4
  pass(limits.deferredMs - 0.4)
  t.is(looked.length, 2, 'not yet')
  pass(0.5)
  t.is(looked.length, 3)
  t.is(timers.length, 0)
})

test('a stopping node drops its deferred requests', (t) => {
  const { early, hold, looked, pass, adopt } = world()
  t.true(hold(2))
  early.stop()
  adopt(2)
  pass(limits.deferredMs)
  t.is(looked.length, 1)
})

test('deferred bytes are bounded, and freed when requests resume', (t) => {
  const { hold, adopt, membership } = world()
  const half = limits.deferredBytes / 2 - KEY.length
  t.true(hold(2, half) && hold(2, half))
  t.false(hold(2))
  membership.isAdopting = false
  adopt(2)
  membership.isAdopting = true
  t.true(hold(3, half) && hold(3, half))
})

test('the number of deferred requests is bounded', (t) => {
  const { hold } = world()
  for (let i = 0; i < limits.deferredRequests; i++) t.true(hold(2))
  t.false(hold(2))
})
