/**
 * The machines of transactions on registers that `decide` runs one request at a time. Coordinators die at any step, and
 * requests fail, come late or come twice. Values and records expire, and GC forgets rows.
 */
import assert from 'node:assert/strict'
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import {
  ABSENT,
  ANY,
  type AtomicOperation,
  type AtomicResult,
} from '../../../src/common/values/atomic-operation.js'
import type { TransactionPart } from '../../../src/common/values/transaction.js'
import { decide } from '../../../src/protocol/atomic/decide.js'
import { decodeRegister, encodeAccepted, encodeRemoved } from '../../../src/protocol/atomic/register.js'
import { decodeRecord, isOpen, RECORDS } from '../../../src/protocol/transactions/record.js'
import { endHold, recover } from '../../../src/protocol/transactions/recovery.js'
import { transact } from '../../../src/protocol/transactions/request.js'
import type { Ask, Reply, Steps, TransactionOutcome } from '../../../src/protocol/transactions/steps.js'
import { cases } from '../../support/full-run.js'
import { Prng } from '../sim/prng.js'

const BUCKET = Buffer.from('b')
const KEYS = ['a', 'b', 'c', 'd']
const NOTHING = new Uint8Array(0)

type Task<Result = void> = Generator<undefined, Result>
/** The versions of the keys that have a value. */
type Truth = Readonly<Record<string, number | undefined>>

const nameOf = ({ key }: { key: Uint8Array }) => Buffer.from(key).toString('latin1')
const named = (key: string) => ({ bucket: BUCKET, key: Buffer.from(key) })

class World {
  readonly seen: Record<string, number>
  readonly #random: Prng
  readonly #rows = new Map<string, Uint8Array>()
  readonly #tasks: Task<unknown>[] = []
  readonly #truths: Truth[] = [{}]
  readonly #requests = new Map<string, readonly TransactionPart[]>()
  readonly #committed = new Set<string>()
  readonly #refused = new Set<string>()
  /** By version. */
  readonly #expiries = new Map<number, number>()
  #underWay = 0
  #ballot = 0
  #floor = 0
  #wallMs = 1_000
  #isHealthy = false

  constructor(seed: number, seen: Record<string, number>) {
    this.#random = new Prng(`transactions ${seed}`)
    this.seen = seen
  }

  play(): void {
    this.#tasks.push(...[0, 1, 2].map((client) => this.#client(client)), this.#single(), this.#upkeep())
    this.#runAll()
    this.#isHealthy = true
    for (const id of this.#requests.keys()) this.#tasks.push(this.#run(recover(Buffer.from(id), true)))
    this.#runAll()
    for (const key of KEYS) this.#tasks.push(this.#ask({ ...named(key), operation: { kind: 'get' } }))
    this.#runAll()
    for (const id of this.#requests.keys()) assert(!this.#record(id) || !isOpen(this.#record(id)!))
  }

  #runAll(): void {
    for (let steps = 0; this.#tasks.length > 0; steps++) {
      assert(steps < 200_000, 'it does not end')
      const at = this.#random.below(this.#tasks.length)
      for (let left = this.#random.pick([1, 1, 1, 12]); left > 0; left--) {
        this.#wallMs++
        if (!this.#tasks[at]!.next().done) continue
        this.#tasks.splice(at, 1)
        break
      }
    }
  }

  get #truth(): Truth {
    return this.#truths.at(-1)!
  }

  #count(what: string): void {
    this.seen[what] = (this.seen[what] ?? 0) + 1
  }

  #isUnlucky(chance: number): boolean {
    return !this.#isHealthy && this.#random.chance(chance)
  }

  #record(id: string) {
    const value = decodeRegister(this.#rows.get(id)).state?.value
    return value && decodeRecord(value)
  }

  #late(task: Task<unknown>): void {
    const steps = this.#random.below(100)
    this.#tasks.push(
      (function* () {
        for (let step = 0; step < steps; step++) yield
        yield* task
      })(),
    )
  }

  /** One round. What it answers of a key must be the truth of this moment. */
  #round(ask: Ask): AtomicResult {
    const [name, { operation }] = [nameOf(ask), ask]
    const before = decodeRegister(this.#rows.get(name))
    const moment = { ballot: ++this.#ballot, wallMs: this.#wallMs, floor: this.#floor }
    const { state, verdicts, isChanged } = decide(
      before,
      [{ operation, id: undefined, proposals: [] }],
      moment,
    )
    const result = verdicts[0] as AtomicResult
    if (isChanged) this.#rows.set(name, encodeAccepted(moment.ballot, state))
    if (ask.bucket === RECORDS) {
      if (result.result === 'written') this.#swapped(name)
      return result
    }
    if (result.result === 'blocked') return result
    const version = state.value && state.version
    const isWritten = result.result === 'written'
    const hasExpired = version === undefined && this.#expiries.get(this.#truth[name]!)! <= this.#wallMs
    if (isWritten || hasExpired) this.#truths.push({ ...this.#truth, [name]: version })
    if (hasExpired && !isWritten) this.#count('expired')
    if (operation.kind !== 'release' && (result.result !== 'held' || isChanged))
      assert.equal(version, this.#truth[name], `${operation.kind} of ${name}`)
    return result
  }

  #swapped(id: string): void {
    const record = this.#record(id)!
    if (record.state !== 'committed') return
    assert(!this.#committed.has(id) && !this.#refused.has(id), 'it commits twice, or after a refusal')
    for (const part of this.#requests.get(id)!)
      assert(part.expects === ANY || part.expects === (this.#truth[nameOf(part)] ?? ABSENT), 'a stale check')
    this.#committed.add(id)
    const written = record.parts.filter(({ write }) => write)
    for (const { stamp, write } of written)
      if (write!.expiryMs > 0) this.#expiries.set(stamp, write!.expiryMs)
    const versions = written.map((part) => [nameOf(part), part.write!.value && part.stamp])
    this.#truths.push({ ...this.#truth, ...Object.fromEntries(versions) })
  }

  /** What the leader of a key does. */
  *#ask(ask: Ask): Task<Reply> {
    for (let patience = this.#random.below(12); ; patience--) {
      yield
      const result = this.#round(ask)
      const { operation } = ask
      if (result.result !== 'blocked' || (operation.kind === 'hold' && !operation.waits))
        return { status: 'ok', ...result }
      this.#count('blocked')
      yield* this.#run(endHold(ask, result.hold, patience <= 0))
    }
  }

  *#unreliably(ask: Ask): Task<Reply> {
    if (this.#isUnlucky(0.01)) return { status: 'error', code: 'QUORUM_UNMET', begun: false }
    const isRecord = ask.bucket === RECORDS
    if (!isRecord && this.#isUnlucky(0.05)) this.#late(this.#ask(ask))
    if (!this.#isUnlucky(0.02)) return yield* this.#ask(ask)
    if (this.#random.chance(0.5)) this.#late(this.#ask(ask))
    else yield* this.#ask(ask)
    return { status: 'error', code: 'TIMEOUT' }
  }

  *#run(steps: Steps<unknown>, answered: (outcome: TransactionOutcome) => void = () => {}): Task {
    for (let next = steps.next(); !next.done;) {
      const step = next.value
      const replies: Reply[] = []
      if (step.kind === 'answer') answered(step.outcome)
      const asks = step.kind === 'ask' ? step.asks : []
      let left = asks.length
      const one = function* (this: World, at: number) {
        replies[at] = yield* this.#unreliably(asks[at]!)
        left--
      }
      for (const at of asks.keys()) this.#tasks.push(one.call(this, at))
      do yield
      while (left > 0)
      if (this.#isUnlucky(0.02)) return this.#count('died')
      next = steps.next(replies)
    }
  }

  /** One attempt of a request. Undefined if its coordinator has died. */
  *#attempt(id: string, parts: readonly TransactionPart[]): Task<TransactionOutcome | undefined> {
    const context = { wallMs: () => this.#wallMs, floor: () => this.#floor, patienceMs: () => 30 }
    const begun = this.#truths.length - 1
    let told: TransactionOutcome | undefined
    this.#requests.set(id, parts)
    yield* this.#run(transact(Buffer.from(id), parts, context), (outcome) => {
      assert.equal(told, undefined, 'two answers')
      told = outcome
      this.#count(outcome.status === 'ok' ? outcome.result : outcome.code)
      this.#judge(id, outcome, this.#truths.slice(begun))
    })
    return told
  }

  #judge(id: string, outcome: TransactionOutcome, meanwhile: readonly Truth[]): void {
    const parts = this.#requests.get(id)!
    const kind = outcome.status === 'ok' ? outcome.result : outcome.code
    if (kind === 'refused' || kind === 'TRANSACTION_CONFLICT') {
      assert(!this.#committed.has(id), 'a committed transaction is refused')
      this.#refused.add(id)
    }
    if (outcome.status === 'error' || outcome.result === 'refused') return
    if (outcome.result === 'committed') {
      assert(this.#committed.has(id))
      for (const [at, part] of parts.entries()) {
        const { state } = decodeRegister(this.#rows.get(nameOf(part)))
        assert.equal(outcome.written[at] === undefined, part.write === undefined)
        assert(
          (state ? Math.max(state.version, state.horizon) : Infinity) >= (outcome.written[at]?.version ?? 0),
          'a listing lacks a write',
        )
      }
      return
    }
    if (this.#rows.has(id)) this.#count('snapshot with holds')
    const shown = (at: number) =>
      parts[at]!.reads ? outcome.values[at]?.version : parts[at]!.expects || undefined
    const wasTrue = (truth: Truth) => parts.every((part, at) => truth[nameOf(part)] === shown(at))
    assert(meanwhile.some(wasTrue), 'a snapshot shows a state that never was')
  }

  *#client(client: number): Task {
    for (let number = 0; number < 12; number++) {
      const [id, writes] = [
        `${client}/${number}`.padEnd(limits.transactionIdBytes),
        this.#random.chance(0.65),
      ]
      const parts: TransactionPart[] = []
      for (const key of this.#random.shuffled(KEYS).slice(this.#random.below(4))) {
        const reply =
          this.#random.chance(0.6) && (yield* this.#ask({ ...named(key), operation: { kind: 'get' } }))
        const expects = reply && 'current' in reply ? (reply.current?.version ?? ABSENT) : ANY
        const value = this.#random.chance(0.4) ? undefined : Buffer.from(id)
        const write = { value, attributes: NOTHING, ttlMs: this.#random.pick([0, 0, 150]) }
        const isWritten = writes && (expects === ANY || parts.length === 0 || this.#random.chance(0.5))
        parts.push({
          ...named(key),
          expects,
          reads: !writes && expects === ANY,
          write: isWritten ? write : undefined,
        })
      }
      yield* this.#untilTold(id, parts, writes)
    }
  }

  /** Repeats a request, as long as it may. */
  *#untilTold(id: string, parts: readonly TransactionPart[], writes: boolean): Task {
    const untilMs = this.#wallMs + limits.transactionRepeatMs
    const repeat = function* (this: World) {
      if (this.#wallMs >= untilMs) return undefined
      this.#underWay++
      const outcome = yield* this.#attempt(id, parts)
      this.#underWay--
      return outcome
    }
    if (writes && this.#isUnlucky(0.2)) this.#late(repeat.call(this))
    for (let attempts = writes ? 4 : 1; attempts > 0; attempts--) {
      const outcome = yield* repeat.call(this)
      if (outcome?.status === 'ok' || outcome?.code === 'TRANSACTION_CONFLICT') return
    }
  }

  *#single(): Task {
    for (let number = 0; number < 25; number++) {
      const put = { kind: 'put', value: NOTHING, attributes: NOTHING, ttlMs: 0 } as const
      const operation = this.#random.pick<AtomicOperation>([
        { kind: 'get' },
        { ...put, expects: ANY, name: undefined },
        { kind: 'delete', expects: ANY, name: undefined },
      ])
      yield* this.#ask({ ...named(this.#random.pick(KEYS)), operation })
      for (let pause = this.#random.below(40); pause > 0; pause--) yield
    }
  }

  /** GC, the sweeper, and the end of the records' retention, which no request outlasts. */
  *#upkeep(): Task {
    for (let turn = 0; turn < 600; turn++) {
      yield
      if (this.#underWay === 0 && this.#random.chance(0.1)) this.#wallMs += limits.transactionRecordMs
      const name = this.#random.pick([...this.#rows.keys(), ...KEYS, ...KEYS])
      const { state, accepted } = decodeRegister(this.#rows.get(name))
      if (accepted === 0 || state?.hold !== undefined || !this.#random.chance(0.2)) continue
      if (state?.value === undefined) {
        this.#floor = Math.max(this.#floor, accepted)
        this.#rows.delete(name)
        this.#count('forgotten')
      } else if (!KEYS.includes(name) && state.expiryMs === 0)
        this.#late(this.#run(recover(Buffer.from(name), true)))
      else if (state.expiryMs > 0 && state.expiryMs <= this.#wallMs) {
        this.#rows.set(name, encodeRemoved(accepted))
        if (KEYS.includes(name)) this.#truths.push({ ...this.#truth, [name]: undefined })
        else this.#count('record expired')
      }
    }
  }
}

test('transactions and single calls are strictly serializable, through deaths, late requests, expiry and GC', (t) => {
  const seen: Record<string, number> = {}
  const runs = Number(process.env.TRANSACTION_RUNS ?? cases(600))
  for (let seed = 0; seed < runs; seed++) t.notThrows(() => new World(seed, seen).play(), `seed ${seed}`)
  const kinds = ['committed', 'refused', 'TRANSACTION_CONFLICT', 'snapshot', 'snapshot with holds']
  for (const what of [...kinds, 'blocked', 'died', 'expired', 'record expired', 'forgotten'])
    t.true(seen[what]! >= 10, `${what}: ${seen[what]}`)
  t.log(seen)
})
