/** What the requests that wait for one atomic key get. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ABSENT, ANY, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import { lockIn } from '../../../../src/common/values/lock-value.js'
import { encodeAttributes } from '../../../../src/kernel/index.js'
import { type Decision, decide, idOf, type Proposal } from '../../../../src/protocol/atomic/decide.js'
import { versionNamed } from '../../../../src/protocol/atomic/names.js'
import {
  decodeRegister,
  encodeAccepted,
  NO_REGISTER,
  type Register,
} from '../../../../src/protocol/atomic/register.js'
import { NOTHING } from '../state-machines.js'

const GET: AtomicOperation = { kind: 'get' }
const put = (expects: number, value: string, more = {}): AtomicOperation => {
  return {
    kind: 'put',
    expects,
    value: Buffer.from(value),
    attributes: NOTHING,
    ttlMs: 0,
    name: undefined,
    ...more,
  }
}
const add = (by: number, ttlMs = 0): AtomicOperation => ({ kind: 'increment', by, ttlMs })

class Key {
  register: Register = NO_REGISTER
  wallMs = 1_000
  floor = 0

  /** Decides at this ballot, and accepts the result. */
  at(ballot: number, operations: AtomicOperation[], proposals: Proposal[] = []): Decision {
    const candidates = operations.map((operation) => ({ operation, id: idOf(operation), proposals }))
    const decision = decide(this.register, candidates, { ballot, wallMs: this.wallMs, floor: this.floor })
    this.register = { promised: ballot, accepted: ballot, state: decision.state }
    return decision
  }

  /** Writes until the key has forgotten all earlier names. */
  churn(from: number): void {
    for (let at = from; at < from + limits.atomicNames; at++)
      this.at(at, [put(this.register.state!.version, 'x')])
  }
}

const results = ({ verdicts }: Decision) =>
  verdicts.map((one) => (typeof one === 'string' ? one : one.result))

test('one decision has one write, and those that would follow it wait', (t) => {
  const key = new Key()
  t.deepEqual(results(key.at(5, [put(ABSENT, 'a'), put(ABSENT, 'b'), GET])), ['written', 'refused', 'read'])
  const deleting = key.at(6, [{ kind: 'delete', expects: 5, name: undefined }, put(ABSENT, 'c'), add(1)])
  t.deepEqual(results(deleting), ['written', 'later', 'later'])
})

test('an unconditional write takes any version, and waits at most one decision for increments', (t) => {
  const key = new Key()
  const take: AtomicOperation = { kind: 'delete', expects: ANY, name: undefined, takes: true }
  t.like(key.at(3, [take]), { verdicts: [{ result: 'refused', forgotten: false }], isChanged: false })
  t.deepEqual(results(key.at(5, [add(1), put(ANY, '7')])), ['counted', 'later'])
  t.deepEqual(results(key.at(7, [put(ANY, '7'), add(1)])), ['written', 'later'])
  const { verdicts, state } = key.at(9, [take, take])
  t.like(verdicts, [{ version: 9, removed: { version: 7, value: Buffer.from('7') } }, { result: 'refused' }])
  t.is(state.value, undefined)
})

test('gets and refusals change nothing, so a read can answer them', (t) => {
  const key = new Key()
  key.at(5, [put(ABSENT, 'a')])
  t.false(key.at(6, [GET, put(ABSENT, 'b'), put(4, 'b'), add(1)]).isChanged)
})

test('increments get their partial sums under versions of their own', (t) => {
  const { verdicts, state } = new Key().at(50, [add(2, 500), GET, add(3, 9_000)])
  t.like(verdicts, [
    { count: 2, version: 49, expiryMs: 1_500 },
    { current: undefined },
    { count: 5, version: 50, expiryMs: 1_500 },
  ])
  t.is(Buffer.from(state.value!).toString(), '5')
})

test('increments wait if no version is left for them', (t) => {
  const key = new Key()
  key.at(5, [add(1)])
  t.deepEqual(results(key.at(7, [add(1), add(1), add(1)])), ['counted', 'counted', 'later'])
})

test('an increment beyond a safe integer fails alone', (t) => {
  const { verdicts } = new Key().at(9, [add(Number.MAX_SAFE_INTEGER), add(1), add(-1)])
  t.like(verdicts, [{ version: 8 }, { why: 'overflow' }, { count: Number.MAX_SAFE_INTEGER - 1, version: 9 }])
})

test('only a JSON integer can be incremented', (t) => {
  const msgpack = encodeAttributes({ contentType: 'application/msgpack', contentEncoding: '', meta: [] })
  const after = (value: string, attributes: Uint8Array = NOTHING) => {
    const key = new Key()
    key.at(5, [put(ABSENT, value, { attributes })])
    const [verdict] = key.at(6, [add(1)]).verdicts
    return typeof verdict === 'object' && verdict.result === 'counted' ? verdict.count : undefined
  }
  t.deepEqual(
    ['41\n', '-3', '1e2', '2.0'].map((value) => after(value)),
    [42, -2, 101, 3],
  )
  for (const value of ['', '"1"', '1.5', '0x10', '01', '9007199254740992', 'null'])
    t.is(after(value), undefined, value)
  t.is(after('1', msgpack), undefined)
})

test('an expired value is deleted, and a count begins again with a new expiry', (t) => {
  const key = new Key()
  key.at(5, [add(7, 100)])
  key.wallMs = 1_100
  t.like(key.at(6, [GET]), { isChanged: true, verdicts: [{ current: undefined }] })
  t.like(key.at(7, [add(1, 50)]).verdicts, [{ count: 1, expiryMs: 1_150 }])
})

test('a name counts once for one write, and is refused for another', (t) => {
  const key = new Key()
  const name = Buffer.from('once')
  key.at(5, [put(ABSENT, 'a', { name })])
  t.like(key.at(6, [put(ABSENT, 'a', { name }), put(ABSENT, 'b', { name })]), {
    isChanged: false,
    verdicts: [{ result: 'written', version: 5 }, 'reused'],
  })
  key.churn(10)
  t.like(key.at(99, [put(ABSENT, 'a', { name }), put(ANY, 'a', { name })]), {
    isChanged: false,
    verdicts: [{ result: 'written', version: 5 }, 'reused'],
  })
})

test('a refusal says when the key has forgotten whether the write happened', (t) => {
  const key = new Key()
  const replace = put(5, 'b', { name: Buffer.from('once~') })
  key.at(5, [put(ABSENT, 'a')])
  key.at(6, [replace])
  t.like(key.at(7, [put(5, 'c')]).verdicts, [{ forgotten: false }])
  key.churn(10)
  t.like(key.at(99, [replace]).verdicts, [{ result: 'refused', forgotten: true }])
  const collected = Object.assign(new Key(), { floor: 6 })
  t.like(collected.at(7, [replace]).verdicts, [{ result: 'refused', forgotten: true }])
})

test('a tombstone from below the floor does not prove that no later write happened', (t) => {
  const key = new Key()
  key.at(5, [put(ABSENT, 'a')])
  key.at(6, [{ kind: 'delete', expects: 5, name: undefined }])
  key.floor = 20
  key.at(21, [put(ABSENT, 'b')])
  t.like(key.at(22, [put(10, 'c')]).verdicts, [{ result: 'refused', forgotten: true }])
})

test("a coordinator's own proposal counts once, or is said to be unknown", (t) => {
  const key = new Key()
  const proposal = { ballot: 5, result: key.at(5, [add(1)]).verdicts[0] } as Proposal
  t.like(key.at(6, [add(1)], [proposal]), { isChanged: false, verdicts: [{ count: 1 }] })
  t.like(key.at(8, [add(1)], [{ ...proposal, ballot: 7 }]).verdicts, [{ count: 2 }])
  key.churn(10)
  t.deepEqual(key.at(99, [add(1)], [proposal]).verdicts, ['unknown'])
})

test('increments wait if the floor has passed the ballot', (t) => {
  const key = Object.assign(new Key(), { floor: 7 })
  key.at(5, [add(1)])
  t.deepEqual(results(key.at(6, [add(1), add(1), add(1)])), ['later', 'later', 'later'])
})

test('a put, increments and the steps of a lock never share a decision', (t) => {
  const acquire = {
    kind: 'lock',
    step: 'acquire',
    lease: 'x',
    attempt: '1',
    label: '',
    ttlMs: 50,
    queues: false,
  } as const
  const kinds = [put(ANY, '1'), add(1), acquire]
  for (const first of kinds)
    for (const second of kinds.filter((other) => other !== first)) {
      const { writers, verdicts } = new Key().at(10, [first, second])
      t.deepEqual([writers, verdicts[1]], [[0], 'later'])
    }
  const key = new Key()
  key.at(10, [acquire])
  t.false(key.at(11, [{ ...acquire, lease: 'y' }]).isChanged)
  const { state } = key.at(12, [
    { ...acquire, lease: 'y', ttlMs: 70 },
    { kind: 'lock', step: 'release', lease: 'x' },
  ])
  t.deepEqual([lockIn(state.value)?.holder.lease, state.expiryMs], ['y', 1_070])
})

test('a time to live that a clock far ahead has set begins again', (t) => {
  const key = new Key()
  key.at(10, [add(1, 50)])
  key.wallMs += 20
  key.at(11, [add(1)])
  const stateIf = (isFuture: boolean, hasEnded: boolean) =>
    decide(key.register, [], {
      ballot: 12,
      wallMs: 5,
      floor: 0,
      leases: { isFuture: () => isFuture, hasEnded: () => hasEnded },
    }).state
  t.like(stateIf(true, false), { expiryMs: 55, wallMs: 5 })
  t.like(stateIf(false, false), { expiryMs: 1_050, wallMs: 1_000 })
  t.like(stateIf(false, true), { value: undefined })
  t.is(key.at(12, [put(ANY, 'renewed', { ttlMs: 50 })]).state.wallMs, 1_020)
})

test('a repeat is told the expiry of its write only while that is the last one', (t) => {
  const key = new Key()
  const named = put(ANY, 'v', { name: Buffer.from('n'), ttlMs: 50 })
  key.at(10, [named])
  t.like(key.at(11, [named]).verdicts, [{ version: 10, expiryMs: 1_050 }])
  key.at(12, [put(ANY, 'w', { ttlMs: 70 })])
  t.like(key.at(13, [named]).verdicts, [{ version: 10, expiryMs: 0 }])
})

const REMOVE: AtomicOperation = { kind: 'delete', expects: ANY, name: undefined }

/** An attempt of a create that was first sent at the wall time 10,000. */
const attempt = (name: string, ageMs?: number) =>
  put(ABSENT, 'mine', { name: Buffer.from(name), ...(ageMs && { retry: { ageMs, firstSentMs: 10_000 } }) })

/** Rivals create and delete the key. Its state goes through the bytes of a row. */
function cycle(key: Key, times: number): void {
  for (let done = 0; done < times; done++) {
    const ballot = key.register.accepted + 1
    key.at(ballot, [attempt(`rival ${ballot}~`)])
    key.register = decodeRegister(encodeAccepted(ballot + 1, key.at(ballot + 1, [REMOVE]).state))
  }
}

for (const name of ['made-up~', 'chosen']) {
  test(`the refusal of a retry voids the attempts of its create so far: ${name}`, (t) => {
    const key = new Key()
    key.at(1, [put(ABSENT, 'rival')])
    t.like(key.at(2, [attempt(name)]), { verdicts: [{ result: 'refused' }], isChanged: false })
    key.at(3, [attempt(name, 400)])
    const refused = key.at(4, [attempt(name, 900)])
    t.like(refused, { verdicts: [{ result: 'refused', forgotten: false }], isChanged: true })
    t.deepEqual([refused.writers, refused.state.version], [[], 1])
    // This is where 0.11.0 looks for a create that has counted.
    t.is(versionNamed(refused.state.creates!, idOf(attempt(name))!), undefined)
    key.at(5, [REMOVE])
    cycle(key, limits.atomicNames - 1)
    const late = key.at(100, [attempt(name), attempt(name, 400), attempt(name, 900)])
    t.deepEqual(late.verdicts, Array(3).fill({ result: 'refused', current: undefined, forgotten: false }))
    t.false(late.isChanged)
    // Its client has not heard the refusal.
    t.like(key.at(101, [attempt(name, 901), attempt(name)]).verdicts, [{ version: 101 }, { version: 101 }])
  })

  test(`the retry of a create is certain until the key has had 32 creates since its first attempt: ${name}`, (t) => {
    const retried = (isApplied: boolean, rivals: number) => {
      const key = new Key()
      cycle(key, 2 * limits.atomicNames)
      key.wallMs = 10_000
      if (isApplied) key.at(200, [attempt(name)])
      key.at(201, [REMOVE])
      cycle(key, rivals)
      for (let at = 300; at < 300 + limits.atomicNames; at++)
        key.at(at, [put(ANY, 'x', { name: Buffer.from(`set ${at}`) })])
      key.at(400, [REMOVE])
      return key.at(500, [attempt(name, 400)]).verdicts[0]
    }
    t.like(retried(true, limits.atomicNames - 1), { result: 'written', version: 200 })
    t.like(retried(false, limits.atomicNames - 1), { result: 'written', version: 500 })
    for (const isApplied of [true, false])
      t.like(retried(isApplied, limits.atomicNames), { result: 'refused', forgotten: true })
  })
}

test('the retry of a create is forgotten once the row of its key may have been removed', (t) => {
  t.like(new Key().at(1, [attempt('a~', limits.maxTimeoutMs)]).verdicts[0], { result: 'written' })
  t.like(new Key().at(1, [attempt('a~', limits.atomicRestMs)]), {
    verdicts: [{ result: 'refused', forgotten: true }],
    isChanged: false,
  })
})

test('the creates in a row of 0.11.0 count as no older than its last write', (t) => {
  for (const [wallMs, result] of [
    [9_000, 'written'],
    [10_000, 'refused'],
  ] as const) {
    const key = Object.assign(new Key(), { wallMs })
    cycle(key, limits.atomicNames)
    key.register = { ...key.register, state: { ...key.register.state!, createTimes: undefined } }
    t.deepEqual(results(key.at(100, [attempt('a~', 400)])), [result])
  }
})

const HOLDER = { transaction: Buffer.alloc(16), attempt: 1 }
const HOLD = { kind: 'hold', ...HOLDER, expects: ANY, writes: true, reads: false, waits: true } as const

test('the release of a hold comes first in its decision, and the next hold takes the place of a write', (t) => {
  const key = new Key()
  t.deepEqual(results(key.at(2, [put(ANY, '1'), HOLD])), ['written', 'later'])
  t.deepEqual(results(key.at(4, [HOLD, GET, add(1), HOLD])), ['held', 'read', 'blocked', 'held'])
  const write = { value: Buffer.from('7'), attributes: NOTHING, expiryMs: 0 }
  const { verdicts, state } = key.at(9, [GET, add(1), { kind: 'release', ...HOLDER, stamp: 4, write }])
  t.like(verdicts, [{ current: { version: 4 } }, { count: 8, version: 9 }, { result: 'released' }])
  t.is(state.hold, undefined)
})

test('the refusal of a void create waits for a hold, since it shows the value', (t) => {
  const key = new Key()
  key.at(1, [put(ABSENT, 'rival')])
  key.at(2, [attempt('late~', 400)])
  key.at(3, [HOLD])
  t.deepEqual(results(key.at(4, [attempt('late~')])), ['blocked'])
})
