/** The steps that a node takes for its waiters, when steps fail, come late or are repeated. */
import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import type { AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import { lockIn, MAX_QUEUED } from '../../../../src/common/values/lock-value.js'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import type { AtomicRequest, WatchEvent } from '../../../../src/node/1-base/api/requests.js'
import { LockWaiters } from '../../../../src/node/6-features/atomic/lock-waiters.js'
import { decide } from '../../../../src/protocol/atomic/decide.js'
import { encodeAccepted, encodeRemoved, NO_REGISTER } from '../../../../src/protocol/atomic/register.js'
import { FakeNode } from '../../../support/scripted/fake-node.js'

const LOCK = { bucket: Buffer.from('b'), key: Buffer.from('job') }
const CLAIM = { label: '', ttlMs: 10_000 }

/** A lock that `other` holds through another node. */
class Scene {
  readonly node = new FakeNode()
  readonly answers: string[] = []
  /** The next steps and reads fail with these. */
  readonly failures: Partial<Failure>[] = []
  readonly events: WatchEvent[] = []
  readonly waiters: LockWaiters
  register = NO_REGISTER
  watches = 0
  canWatch = true
  asks = 0
  #wake = () => {}

  constructor() {
    const atomic = ({ operation, deadlineMs }: AtomicRequest, done: (outcome: unknown) => void) =>
      this.node.scheduler.after(1, () => {
        this.asks++
        const failure =
          deadlineMs < this.node.nowMs ? { code: 'TIMEOUT', begun: false } : this.failures.shift()
        const result = failure?.begun === false ? {} : this.#apply(operation)
        done(failure ? { status: 'error', ...failure } : { status: 'ok', ...result })
      })
    const watch = (_: unknown, wake: () => void) => {
      if (!this.canWatch) return OVERLOADED
      this.#wake = wake
      this.watches++
      return { status: 'ok', next: () => this.events.shift(), close: () => this.watches-- }
    }
    this.waiters = new LockWaiters(this.node.deps({ database: { atomic, watch } }))
    this.#apply({ kind: 'lock', step: 'acquire', ...CLAIM, lease: 'other', attempt: '1', queues: false })
  }

  #apply(operation: AtomicOperation): object {
    const ballot = this.register.accepted + 1
    const moment = { ballot, wallMs: this.node.nowMs, floor: 0 }
    const { state, verdicts } = decide(this.register, [{ operation, id: undefined, proposals: [] }], moment)
    this.register = { promised: ballot, accepted: ballot, state }
    return verdicts[0] as object
  }

  acquire(lease: string, waitMs = 60_000): () => void {
    return this.waiters.acquire({ ...LOCK, ...CLAIM, lease, waitMs, timeoutMs: 100 }, (seen) => {
      const text =
        seen.status === 'ok' ? seen.lock?.holder.lease : `${seen.code}${seen.begun === false ? '' : '?'}`
      this.answers.push(`${lease}:${text}`)
    })
  }

  release(lease: string): void {
    this.waiters.release({ ...LOCK, lease, deadlineMs: this.node.nowMs + 100 }, () => {})
  }

  /** Returns the event that a watch would get. */
  releaseElsewhere(lease: string): WatchEvent {
    this.#apply({ kind: 'lock', step: 'release', lease })
    const object = encodeAccepted(this.register.accepted, this.register.state!)
    return { type: 'change', key: LOCK.key, object, holders: 3, cursor: undefined }
  }

  notify(event: WatchEvent): void {
    this.events.push(event)
    this.#wake()
  }

  /** The holder and the queue after this time, and the answers meanwhile. A `?` marks an unknown outcome. */
  after(ms = 20): string {
    this.node.timeline.advance(ms)
    const lock = lockIn(this.register.state?.value)
    return [`[${lock ? [lock.holder.lease, ...lock.waiting] : ''}]`, ...this.answers.splice(0)].join(' ')
  }
}

function queued(...leases: string[]): Scene {
  const scene = new Scene()
  for (const lease of leases) scene.acquire(lease)
  scene.after()
  return scene
}

test('LockWaiters grants in order with one step each, and leaves no watch or timer', (t) => {
  const scene = queued('x', 'y')
  t.is(scene.after(1_000), '[other,x,y]')
  t.deepEqual([scene.waiters.size, scene.watches, scene.asks], [2, 1, 2])
  scene.notify(scene.releaseElsewhere('other'))
  t.is(scene.after(), '[x,y] x:x')
  scene.release('x')
  t.is(scene.after(100_000), '[y] y:y')
  t.deepEqual([scene.waiters.size, scene.watches, scene.asks], [0, 0, 4])
})

test('LockWaiters takes a lock when its lease ends', (t) => {
  const scene = queued('x')
  t.is(scene.after(9_900), '[other,x]')
  t.is(scene.after(100), '[x] x:x')
})

test('LockWaiters leaves the queue however a wait ends', (t) => {
  const scene = queued('x', 'y')
  scene.acquire('now', 0)
  scene.acquire('soon', 500)
  const cancel = scene.acquire('z')
  t.is(scene.after(), '[other,x,y,soon,z] now:other')
  t.is(scene.after(500), '[other,x,y,z] soon:other')
  cancel()
  scene.release('y')
  t.is(scene.after(), '[other,x] z:NOT_READY? y:LOCK_LOST?')
  scene.acquire('due', 0)
  scene.acquire('unsent')
  scene.waiters.interrupt()
  t.is(scene.after(), '[other] x:NOT_READY? unsent:NOT_READY due:other')
  scene.acquire('z')
  scene.after()
  cancel()
  t.is(scene.after(), '[other,z]')
})

test('LockWaiters gives back a lock that a cancelled step has taken', (t) => {
  const scene = new Scene()
  scene.releaseElsewhere('other')
  scene.acquire('x')()
  t.is(scene.after(), '[] x:NOT_READY?')
})

test('LockWaiters gives a repeat the place of its first attempt', (t) => {
  for (const afterMs of [0, 20]) {
    const scene = new Scene()
    scene.acquire('x')
    scene.after(afterMs)
    const cancel = scene.acquire('x')
    t.is(scene.after(), '[other,x] x:NOT_READY?')
    t.deepEqual([scene.waiters.size, scene.asks], [1, 2])
    cancel()
    t.is(scene.after(), '[other] x:NOT_READY?')
  }
  const scene = queued('x', 'y')
  scene.acquire('x')()
  t.is(scene.after(), '[other,y] x:NOT_READY? x:NOT_READY?')
})

test('LockWaiters repeats a step after a passing failure, but only while it waits', (t) => {
  const cases = [
    [{ code: 'TIMEOUT' }, 60_000, '[other,x]'],
    [{ code: 'OVERLOADED', begun: false }, 60_000, '[other,x]'],
    [{ code: 'OVERLOADED', begun: false }, 0, '[other] x:OVERLOADED'],
    [{ code: 'QUORUM_UNMET' }, 60_000, '[other] x:QUORUM_UNMET?'],
  ] as const
  for (const [failure, waitMs, expected] of cases) {
    const scene = new Scene()
    scene.failures.push(failure)
    scene.acquire('x', waitMs)
    t.is(scene.after(1_000), expected)
  }
})

test('LockWaiters tries five times to leave', (t) => {
  for (const [length, left, asks] of [
    [1, '[other]', 3],
    [9, '[other,x]', 6],
  ] as const) {
    const scene = queued('x')
    scene.failures.push(...Array.from({ length }, () => ({ ...OVERLOADED, begun: false as const })))
    scene.waiters.interrupt()
    t.deepEqual([scene.after(5_000), scene.asks], [`${left} x:NOT_READY?`, asks])
  }
})

test('LockWaiters reads the key while it has no watch', (t) => {
  const scene = queued('x')
  scene.canWatch = false
  scene.notify({ type: 'error', failure: OVERLOADED })
  scene.failures.push(OVERLOADED)
  t.deepEqual([scene.after(1_000), scene.watches], ['[other,x]', 0])
  scene.releaseElsewhere('other')
  t.is(scene.after(250), '[x] x:x')
})

test('LockWaiters sends its waiters away when the node is cut off', (t) => {
  const scene = queued('x')
  scene.failures.push({ code: 'QUORUM_UNMET' })
  scene.notify({ type: 'isolated' })
  t.is(scene.after(), '[other] x:QUORUM_UNMET?')
})

test('LockWaiters watches again after a run of local handovers', (t) => {
  const leases = [...'abcdefghij']
  const scene = queued(...leases)
  for (const lease of ['other', ...leases.slice(0, 7)]) {
    t.is(scene.watches, 1)
    scene.release(lease)
    scene.after()
  }
  t.is(scene.watches, 0)
  scene.releaseElsewhere('h')
  t.deepEqual([scene.after(200), scene.watches], ['[i,j] i:i', 1])
})

test('LockWaiters hands over to a waiter that is still joining, and keeps its run between waiters', (t) => {
  const scene = new Scene()
  const leases = ['other', ...'abcdefgh']
  for (const [at, lease] of leases.slice(1).entries()) {
    scene.acquire(lease)
    scene.release(leases[at]!)
    t.is(scene.after(), `[${lease}] ${lease}:${lease}`)
  }
  scene.acquire('i')
  t.deepEqual([scene.after(), scene.asks, scene.watches], ['[h,i]', 17, 0])
  scene.releaseElsewhere('h')
  t.is(scene.after(200), '[i] i:i')
})

test('LockWaiters bounds its waiters and their steps', (t) => {
  const scene = new Scene()
  for (let lease = 0; lease <= limits.lockWaiters; lease++) scene.acquire(String(lease), 0)
  t.deepEqual(scene.answers, [`${limits.lockWaiters}:OVERLOADED`])
  scene.after(1)
  t.is(scene.asks, MAX_QUEUED)
})

test('LockWaiters ignores an outdated event, but not that the key has been collected', (t) => {
  const scene = queued('x')
  const event = { type: 'change', key: LOCK.key, holders: 3, cursor: undefined } as const
  scene.notify({ ...event, object: encodeRemoved(1) })
  t.deepEqual([scene.after(), scene.asks], ['[other,x]', 1])
  scene.register = { ...scene.register, state: undefined }
  scene.notify({ ...event, object: undefined })
  t.is(scene.after(), '[x] x:x')
})

test('LockWaiters pauses between reads of a lease that is overdue only by its own clock', (t) => {
  const scene = new Scene()
  scene.node.clock.wallMs = () => 1e6
  scene.acquire('x')
  t.deepEqual([scene.after(1_000), scene.asks], ['[other,x]', 5])
})
