/** A client of transactions, and of single calls on their keys. It asks any node, and repeats a transaction under its name. */
import { writtenOf } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import { ANY, type AtomicOperation, type AtomicValue } from '../../../src/common/values/atomic-operation.js'
import type { TransactionPart } from '../../../src/common/values/transaction.js'
import type { AtomicDone, Failure, Listed, TransactionDone } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../src/protocol/atomic/register.js'
import type { Habits } from './atomic-client.js'
import { Caller, type ClientWorld } from './caller.js'
import { MISSING } from './check/linearizability.js'
import type { TransactionCheck } from './check/transaction-check.js'
import type { Attempt, Heard, Operation, Read } from './check/transaction-history.js'
import type { SimulatedNode } from './host.js'
import type { Prng } from './prng.js'

const NOTHING = new Uint8Array(0)
const TIMEOUTS_MS = [300, 2_000, 5_000, 5_000]
const REPEAT_AFTER_MS = [0, 0, 20, 300, 1_500]
/** An attempt without an answer has ended by then, also on a slow clock. */
const LONGEST_ATTEMPT_MS = 15_000

/** What a call asks of one key. */
export interface Intent {
  readonly key: string
  /** A version, MISSING or ANY. */
  readonly expects: number
  /** Without a value, a delete. */
  readonly write?: { readonly value: string | undefined; readonly ttlMs: number }
}

/** A transaction that writes, with all that a repeat needs. */
export interface Named {
  readonly name: string
  readonly intents: readonly Intent[]
  readonly operation: Operation
  readonly begunMs: number
}

type Send<Done> = (node: SimulatedNode, deadlineMs: number, answer: (outcome: Done | Failure) => void) => void
/** Gets what has reached the client, which may be less than the node has said. */
type Told = (heard: Heard) => void

const UNKNOWN: Heard = { is: 'unknown' }

export class TransactionClient {
  readonly name: string
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #check: TransactionCheck
  readonly #caller: Caller
  readonly #habits: Habits
  /** What it last knew of each key. */
  readonly #known = new Map<string, Read>()
  #names = 0

  constructor(name: string, deps: ClientWorld, prng: Prng, check: TransactionCheck, habits: Habits) {
    this.name = name
    this.#deps = deps
    this.#prng = prng
    this.#check = check
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#habits = habits
  }

  known(key: string): Read {
    return this.#known.get(key) ?? { key, version: MISSING }
  }

  get(key: string, done: Told): void {
    this.#single({ key, expects: ANY }, { kind: 'get' }, done)
  }

  /** It has one attempt. */
  write(intent: Required<Intent>, done: Told): void {
    const { expects, write } = intent
    const operation: AtomicOperation =
      write.value === undefined
        ? { kind: 'delete', expects, name: undefined }
        : { kind: 'put', expects, ...contentOf(write), value: Buffer.from(write.value), name: undefined }
    this.#single(intent, operation, done)
  }

  /** It reads the keys that it does not check. */
  snapshot(intents: readonly Intent[], done: Told): void {
    const parts = intents.map((intent) => ({ ...this.#partOf(intent), reads: intent.expects === ANY }))
    this.#attempt<TransactionDone>(
      this.#begin(intents, true),
      `snapshot of ${intents.map(intentInWords).join(', ')}`,
      (node, deadlineMs, answer) =>
        node.transaction({ parts, operation: undefined, caller: '', deadlineMs }, answer),
      (outcome) => heardOf(intents, outcome),
      done,
    )
  }

  /** It is repeated until its fate is known, or the attempts are used up. */
  commit(intents: readonly Intent[], done: Told): Named {
    const { timeline } = this.#deps.world
    const name = `${this.name}.${++this.#names}`
    const named = { name, intents, operation: this.#begin(intents, true), begunMs: timeline.nowMs }
    const told: Told = (heard) => {
      const isFinal = heard.is === 'done' || heard.is === 'refused'
      if (isFinal || named.operation.attempts.length >= this.#habits.attempts) return done(heard)
      timeline.after(this.#prng.pick(REPEAT_AFTER_MS), 'transaction repeat', () => this.send(named, told))
    }
    this.send(named, told)
    return named
  }

  /** One attempt. */
  send(named: Named, done: Told): void {
    const { name, intents, operation, begunMs } = named
    const { world, counters } = this.#deps
    const isRepeat = operation.attempts.length > 0
    const request = {
      parts: intents.map((intent) => this.#partOf(intent)),
      operation: Buffer.from(name),
      caller: '',
      ageMs: isRepeat ? Math.ceil(world.timeline.nowMs - begunMs) : undefined,
    }
    let isAnswered = false
    const lookAtClocks = (): void => {
      if (!isAnswered && operation.attempts.length > 1) operation.mayRecur ||= this.mayBeForgotten(named)
    }
    world.timeline.after(LONGEST_ATTEMPT_MS, 'transaction attempt ends', lookAtClocks)
    this.#attempt<TransactionDone>(
      operation,
      `transaction ${name}: ${intents.map(intentInWords).join(', ')}`,
      (node, deadlineMs, answer) => node.transaction({ ...request, deadlineMs }, answer),
      (outcome) => {
        const heard = heardOf(intents, outcome)
        lookAtClocks()
        isAnswered = heard.is !== 'unknown'
        if (isRepeat) counters.count(`transaction repeats ${heard.is}`)
        return heard
      },
      done,
    )
  }

  /** Its record may have expired, by the cluster's time. */
  mayBeForgotten({ begunMs }: Named): boolean {
    const { time } = this.#deps.world
    return time.latestMs - time.earliestAt(begunMs) >= limits.transactionRecordMs
  }

  /** Lists the first page of the key's bucket. */
  list(key: string, done: () => void): void {
    const { bucket } = this.#check.nameOf(key)
    const request = {
      bucket: atomicBucket(bucket),
      prefix: NOTHING,
      after: undefined,
      values: true,
      limit: 100,
    }
    const start = this.#check.step()
    const what = `listing of the bucket of ${key}`
    this.#ask<Listed>(
      what,
      (node, deadlineMs, answer) => node.list({ ...request, deadlineMs }, answer),
      (outcome, say) => {
        if (outcome?.status !== 'ok') return done()
        const objects = new Map(outcome.keys.map((one, at) => [textOf(one), outcome.objects![at]]))
        const shown = this.#check
          .keysIn(bucket)
          .filter((one) => outcome.next === undefined || one <= textOf(outcome.next))
          .map((one) => readOf(one, atomicValueOf(objects.get(one))))
        const words = say(shown.map(readInWords).join(', '))
        this.#check.history.listings.push({ start, end: this.#check.step(), words, shown })
        this.#deps.counters.count('listings after a commit')
        done()
      },
    )
  }

  #single(intent: Intent, operation: AtomicOperation, done: Told): void {
    const request = { ...this.#check.nameOf(intent.key), operation }
    this.#attempt<AtomicDone>(
      this.#begin([intent], false),
      `single call: ${intentInWords(intent)}`,
      (node, deadlineMs, answer) => node.atomic({ ...request, deadlineMs }, answer),
      (outcome) => {
        if (outcome.status === 'error') return failureOf(outcome)
        if (outcome.result === 'written') return { is: 'done', versions: [outcome.version] }
        if (outcome.result !== 'read' && outcome.result !== 'refused') throw new Error(outcome.result)
        return {
          is: outcome.result === 'read' ? 'done' : 'refused',
          reads: [readOf(intent.key, outcome.current)],
        }
      },
      done,
    )
  }

  #begin(intents: readonly Intent[], isTransaction: boolean): Operation {
    const operation = {
      isTransaction,
      checks: intents.filter(({ expects }) => expects !== ANY).map(checkOf),
      writes: intents.flatMap(({ key, write }) =>
        write ? { key, value: write.value, expires: write.ttlMs > 0 } : [],
      ),
      attempts: [],
    }
    this.#check.history.operations.push(operation)
    return operation
  }

  #partOf({ key, expects, write }: Intent): TransactionPart {
    return { ...this.#check.nameOf(key), expects, write: write && contentOf(write) }
  }

  /** The checker gets every answer, also one that the client no longer waits for. */
  #attempt<Done extends { readonly status: 'ok'; readonly result: string }>(
    operation: Operation,
    what: string,
    send: Send<Done>,
    hear: (outcome: Done | Failure) => Heard,
    done: Told,
  ): void {
    const { world, counters } = this.#deps
    const words = `${this.name}: ${what}, still open`
    const attempt: Attempt = {
      start: this.#check.step(),
      end: Number.POSITIVE_INFINITY,
      heard: UNKNOWN,
      words,
    }
    operation.attempts.push(attempt)
    let isOpen = true
    const tell: Told = (heard) => {
      if (!isOpen) return
      isOpen = false
      this.#learn(operation, heard)
      done(heard)
    }
    if (this.#prng.chance(this.#habits.givesUp))
      world.timeline.after(this.#prng.pick([3, 30, 300]), 'transaction client gives up', () => tell(UNKNOWN))
    const isLost = operation.writes.length > 0 && this.#prng.chance(this.#habits.losesAnswers)
    this.#ask<Done>(what, send, (outcome, say) => {
      const result = outcome?.status === 'ok' ? outcome.result : (outcome?.code ?? 'silence')
      if (outcome !== undefined) Object.assign(attempt, { heard: hear(outcome), end: this.#check.step() })
      attempt.words = say(`${result}, ${heardInWords(attempt.heard)}`)
      counters.count(`${operation.isTransaction ? 'transaction' : 'call beside transactions'} ${result}`)
      tell(isLost ? UNKNOWN : attempt.heard)
    })
  }

  /** `say` puts the answer into the transcript, and returns that line. */
  #ask<Done>(
    what: string,
    send: Send<Done>,
    done: (outcome: Done | Failure | undefined, say: (answer: string) => string) => void,
  ): void {
    const { world } = this.#deps
    const { timeline } = world
    const up = world.up()
    const host = this.#prng.pick(up.length > 0 && this.#prng.chance(0.9) ? up : world.hosts)
    const sentMs = timeline.nowMs
    const say = (answer: string): string => {
      const words = `${this.name}: ${what} at ${host.name}, ${sentMs.toFixed(1)} to ${timeline.nowMs.toFixed(1)} ms: ${answer}`
      timeline.trace.detail(timeline.nowMs, () => words)
      return words
    }
    const answered = (outcome?: Done | Failure) => done(outcome, say)
    this.#caller.ask<Done>(
      { host, what, timeoutMs: this.#prng.pick(TIMEOUTS_MS), answered, silence: answered },
      (deadlineMs, answer) => host.node && send(host.node, deadlineMs, answer),
    )
  }

  #learn({ writes }: Operation, heard: Heard): void {
    if ('reads' in heard) for (const read of heard.reads ?? []) this.#known.set(read.key, read)
    if (heard.is !== 'done') return
    for (const [at, { key, value }] of writes.entries())
      this.#known.set(key, { key, value, version: value === undefined ? MISSING : heard.versions![at]! })
  }
}

function contentOf({ value, ttlMs }: Required<Intent>['write']) {
  return { value: value === undefined ? undefined : Buffer.from(value), attributes: NOTHING, ttlMs }
}

function checkOf({ key, expects }: Intent): Read {
  return { key, version: expects }
}

function heardOf(intents: readonly Intent[], outcome: TransactionDone | Failure): Heard {
  if (outcome.status === 'error')
    return outcome.code === 'TRANSACTION_CONFLICT' ? { is: 'refused' } : failureOf(outcome)
  if (outcome.result === 'refused')
    return { is: 'refused', failed: outcome.failed.map((at) => checkOf(intents[at]!)) }
  if (outcome.result === 'committed')
    return { is: 'done', versions: outcome.written.flatMap((written) => written?.version ?? []) }
  const { values } = outcome
  return {
    is: 'done',
    reads: intents.flatMap(({ key, expects }, at) => (expects === ANY ? readOf(key, values[at]) : [])),
  }
}

function failureOf(failure: Failure): Heard {
  return { is: writtenOf(failure) === 'no' ? 'not-written' : 'unknown' }
}

function readOf(key: string, found: AtomicValue | undefined): Read {
  return { key, version: found?.version ?? MISSING, value: found && textOf(found.value) }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1')
}

function readInWords({ key, version, value }: Read): string {
  return version === MISSING
    ? `${key} missing`
    : `${key}${value === undefined ? '' : ` '${value}'`} @${version}`
}

function intentInWords(intent: Intent): string {
  const { key, expects, write } = intent
  const read = expects === ANY ? key : `if ${readInWords(checkOf(intent))}`
  if (write === undefined) return read
  if (write.value === undefined) return `${read} deleted`
  return `${read} = '${write.value}'${write.ttlMs > 0 ? ` for ${write.ttlMs} ms` : ''}`
}

function heardInWords(heard: Heard): string {
  if (heard.is === 'done')
    return [...(heard.reads ?? []).map(readInWords), ...(heard.versions ?? [])].join(', ')
  if (heard.is !== 'refused') return heard.is
  return [
    ...(heard.reads ?? []).map(readInWords),
    ...(heard.failed ?? []).map(({ key }) => key),
    'final',
  ].join(', ')
}
