/**
 * Clients append to lists in a few atomic keys, by transactions and by single calls. They also only read keys, write them
 * blindly, delete them and let them expire. They move on to other keys and come back, so that GC runs in between.
 */
import { limits } from '../../../../src/common/limits.js'
import { ANY } from '../../../../src/common/values/atomic-operation.js'
import { type Habits, PATIENT } from '../atomic-client.js'
import type { ClientWorld } from '../caller.js'
import { MISSING } from '../check/linearizability.js'
import { TransactionCheck } from '../check/transaction-check.js'
import type { Heard } from '../check/transaction-history.js'
import { rowKeyOfFallback } from '../fallback-reader.js'
import type { RunUntil } from '../final-phase.js'
import type { Prng } from '../prng.js'
import { RoundFaults } from '../round-faults.js'
import { type Intent, type Named, TransactionClient } from '../transaction-client.js'
import { ScenarioScheduler } from './scheduler.js'

const TTLS_MS = [20, 100, 400, 2_000]
/** A list keeps its last items. */
const ITEMS = 4
/** Clients pause after about so many requests, and may go on with the other keys. */
const REQUESTS_OF_A_TURN = 15
/** Seeds in which few requests succeed end here, to keep them cheap. */
const LONGEST_MS = 12_000
const AFTER_ERROR_MS = 150
const SERVE_MS = 30_000
/** A record that no owner has noted waits for the sweeper's next listing, which comes every five minutes. */
const SWEEP_MS = 340_000
/** A value whose clock was set forward keeps its time to live for up to two minutes. */
const GC_MS = 200_000
const LOOK_MS = 500

type Done = (heard: Heard) => void

export class TransactionScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #check: TransactionCheck
  readonly #scheduler: ScenarioScheduler
  readonly #faults: RoundFaults
  /** Makes the requests after the faults. */
  readonly #last: TransactionClient
  readonly #sent: Named[] = []
  #hot: readonly string[]
  #left: number
  #busy = 0
  #items = 0
  #pausedUntilMs = 0
  #untilMs = 0

  constructor(deps: ClientWorld, prng: Prng) {
    const { world, violations } = deps
    this.#deps = deps
    this.#prng = prng
    this.#check = new TransactionCheck(world, violations)
    this.#scheduler = new ScenarioScheduler(world.timeline, 'clients of transactions')
    this.#faults = new RoundFaults(world, prng.split('faults'))
    this.#last = new TransactionClient('last', deps, prng.split('last'), this.#check, PATIENT)
    this.#hot = this.#check.turns[0]!
    this.#left = world.config.transactionRequests
    world.onTransactionRow = (host, engineKey, before, after) => {
      if (rowKeyOfFallback(engineKey) !== undefined)
        violations.add('atomic', `${host.name} keeps a hint of an atomic key`)
      if (engineKey[0] !== 'd') return
      this.#check.written(host.name, engineKey, before, after)
      this.#faults.written(host)
    }
  }

  get isDone(): boolean {
    return (this.#left <= 0 && this.#busy === 0) || this.#deps.world.timeline.nowMs > this.#untilMs
  }

  start(): void {
    const prng = this.#prng
    const { config, timeline } = this.#deps.world
    this.#untilMs = timeline.nowMs + Math.max(LONGEST_MS, config.spanMs)
    this.#faults.start()
    const habits: Habits = {
      givesUp: prng.pick([0, 0.05, 0.2]),
      losesAnswers: prng.pick([0, 0.05, 0.2]),
      attempts: prng.pick([1, 2, 4]),
    }
    for (let number = 1; number <= config.transactionClients; number++)
      this.#goOn(
        new TransactionClient(`t${number}`, this.#deps, prng.split(`t${number}`), this.#check, habits),
        0,
      )
  }

  stop(): void {
    this.#scheduler.stop()
    this.#faults.stop()
  }

  /** After the faults all records close by themselves, and each transaction in doubt learns its fate. No key is blocked. */
  settle(runUntil: RunUntil): boolean {
    const { world } = this.#deps
    runUntil(world.timeline.nowMs + SERVE_MS, () => this.#busy === 0)
    if (!this.#awaitNone(runUntil, SWEEP_MS, 'the sweeper leaves', () => this.#check.openRecords()))
      return false
    const isInDoubt = (named: Named) =>
      named.operation.attempts.every(({ heard }) => !isFinal(heard)) &&
      named.operation.attempts.some(({ heard }) => heard.is === 'unknown') &&
      !this.#last.mayBeForgotten(named) &&
      world.timeline.nowMs - named.begunMs < limits.transactionRepeatMs - SERVE_MS
    const learns = (named: Named) =>
      this.#serves(runUntil, `a repeat of ${named.name}`, (done) => this.#last.send(named, done), isFinal)
    return this.#sent.every((named) => !isInDoubt(named) || learns(named)) && this.readAgain(runUntil)
  }

  /** One transaction deletes all keys but one. Their rows must leave the disks, and in some seeds the records' too. */
  finish(runUntil: RunUntil): boolean {
    const { world } = this.#deps
    world.setClocks(0)
    const [lasting, ...others] = this.#prng.shuffled(this.#check.turns.flat())
    const deletes = others.map((key) => ({ key, expects: ANY, write: { value: undefined, ttlMs: 0 } }))
    const writeAll = (done: Done) => {
      this.#last.commit(
        [...deletes, { key: lasting!, expects: ANY, write: { value: this.#item(), ttlMs: 0 } }],
        done,
      )
    }
    if (!this.#serves(runUntil, 'a transaction of all keys', writeAll)) return false
    if (!world.collectsSoon) return true
    const rowsOfDeleted = () => this.#check.leftovers(false).filter((row) => !row.startsWith(lasting!))
    if (!this.#awaitNone(runUntil, GC_MS, 'GC leaves', rowsOfDeleted)) return false
    if (!this.#prng.chance(0.2)) return true
    if (!this.#awaitNone(runUntil, SWEEP_MS, 'the sweeper leaves', () => this.#check.openRecords()))
      return false
    world.setClocks(limits.transactionRecordMs)
    this.#deps.counters.count('ends of records awaited')
    return this.#awaitNone(runUntil, GC_MS, 'after their expiry GC leaves', () => this.#check.leftovers(true))
  }

  /** Also after the last restores, reads must fit the history. */
  readAgain(runUntil: RunUntil): boolean {
    const all = this.#check.turns.flat().map((key) => ({ key, expects: ANY }))
    return this.#serves(runUntil, 'a snapshot of all keys', (done) => this.#last.snapshot(all, done))
  }

  judge(): void {
    this.#check.judge()
  }

  #goOn(client: TransactionClient, afterMs: number): void {
    const { config, timeline } = this.#deps.world
    const pauseMs = Math.max(afterMs, this.#pausedUntilMs - timeline.nowMs)
    this.#scheduler.later(pauseMs + this.#prng.exponential(config.transactionThinkMs), () => {
      if (this.#left-- <= 0) return
      if (this.#prng.chance(1 / REQUESTS_OF_A_TURN)) this.#turn()
      this.#busy++
      this.#request(client, (heard) => {
        this.#busy--
        // Errors must not use up the requests while a fault lasts.
        if (!isFinal(heard)) this.#left += 0.8
        this.#goOn(client, isFinal(heard) ? 0 : AFTER_ERROR_MS)
      })
    })
  }

  /** All clients pause, and then come at once: bursts spread the requests over the time of the faults. */
  #turn(): void {
    const { config, timeline } = this.#deps.world
    const meanMs = (config.spanMs * REQUESTS_OF_A_TURN) / config.transactionRequests
    this.#pausedUntilMs = timeline.nowMs + this.#prng.exponential(meanMs)
    this.#hot = this.#prng.pick(this.#check.turns)
  }

  #request(client: TransactionClient, done: Done): void {
    const prng = this.#prng
    const { transactionMix: mix } = this.#deps.world.config
    const keys = prng.shuffled(this.#hot).slice(0, prng.pick([1, 2, 2, 2, 3, 4]))
    const key = keys[0]!
    if (mix === 'moves') {
      const pair = this.#hot.slice(0, 2)
      if (prng.chance(0.3)) return client.snapshot(pair.map(unchecked), done)
      return this.#commit(client, this.#move(client, pair), (heard) =>
        heard.is === 'done' ? done(heard) : client.snapshot(pair.map(unchecked), done),
      )
    }
    switch (prng.pick(['commit', 'commit', 'commit', 'commit', 'snapshot', 'get', 'write'] as const)) {
      case 'get':
        return client.get(key, done)
      case 'write': {
        const intent = this.#write(client, key)
        // Only a transaction may delete a key on the condition that it is missing.
        const isVoid = intent.expects === MISSING && intent.write.value === undefined
        return client.write(isVoid ? { ...intent, expects: ANY } : intent, done)
      }
      case 'snapshot': {
        const all = prng.chance(0.5) ? this.#hot : keys
        const intents = all.map((one) => (prng.chance(0.15) ? checked(client, one) : unchecked(one)))
        return client.snapshot(intents, done)
      }
      default:
        return this.#read(client, keys, () => {
          const others = keys
            .slice(1)
            .map((one) => (prng.chance(0.35) ? checked(client, one) : this.#write(client, one)))
          this.#commit(client, prng.shuffled([this.#write(client, key), ...others]), done)
        })
    }
  }

  /** By a snapshot or by single gets. At times it goes by what it knows. */
  #read(client: TransactionClient, keys: readonly string[], done: () => void): void {
    const way = this.#prng.pick(['snapshot', 'snapshot', 'gets', 'gets', 'memory'] as const)
    if (way === 'memory') return done()
    if (way === 'snapshot') return client.snapshot(keys.map(unchecked), done)
    let left = keys.length
    for (const key of keys) client.get(key, () => --left === 0 && done())
  }

  #commit(client: TransactionClient, intents: readonly Intent[], done: Done): void {
    const prng = this.#prng
    const named = client.commit(intents, (heard) => {
      // As a proxy does that has lost the answer.
      if (isFinal(heard) && prng.chance(0.15))
        this.#scheduler.later(prng.pick([0, 50, 1_000]), () => client.send(named, () => {}))
      if (heard.is === 'done' && prng.chance(0.3)) client.list(prng.pick(intents).key, () => done(heard))
      else done(heard)
    })
    this.#sent.push(named)
  }

  /** Most writes append to the list that the client knows. */
  #write(client: TransactionClient, key: string): Required<Intent> {
    const prng = this.#prng
    const { transactionMix: mix } = this.#deps.world.config
    const { version, value } = client.known(key)
    const expects = prng.chance(0.2) ? ANY : version
    if (prng.chance(mix === 'lasting' ? 0.05 : 0.3))
      return { key, expects, write: { value: undefined, ttlMs: 0 } }
    const before = expects === ANY ? [] : (value?.split(',') ?? [])
    const ttlMs = mix === 'expiring' && prng.chance(0.5) ? prng.pick(TTLS_MS) : 0
    return { key, expects, write: { value: [...before, this.#item()].slice(-ITEMS).join(), ttlMs } }
  }

  /** Deletes the one key of the pair that has a value, and creates the other. So the two are never missing together. */
  #move(client: TransactionClient, pair: readonly string[]): Intent[] {
    const target = pair.find((key) => client.known(key).version === MISSING) ?? pair[0]
    return pair.map((key) => {
      return {
        ...checked(client, key),
        write: { value: key === target ? this.#item() : undefined, ttlMs: 0 },
      }
    })
  }

  #item(): string {
    return `${++this.#items}`
  }

  /** Makes the request until it succeeds. */
  #serves(
    runUntil: RunUntil,
    what: string,
    request: (done: Done) => void,
    isEnough = ({ is }: Heard) => is === 'done',
  ): boolean {
    const { world, violations } = this.#deps
    const { timeline } = world
    let isServed = false
    const ask = (): void =>
      request((heard) => {
        isServed = isEnough(heard)
        if (!isServed) timeline.after(AFTER_ERROR_MS, 'final transaction', ask)
      })
    ask()
    if (runUntil(timeline.nowMs + SERVE_MS, () => isServed)) return true
    if (!violations.any)
      violations.add('transactions', `${SERVE_MS} ms after the cluster was whole, ${what} still fails`)
    return false
  }

  /** Waits until `find` finds nothing. */
  #awaitNone(runUntil: RunUntil, withinMs: number, what: string, find: () => string[]): boolean {
    const { world, violations } = this.#deps
    for (let waitedMs = 0; !violations.any && find().length > 0;) {
      const stepMs = LOOK_MS + waitedMs / 4
      if (waitedMs >= withinMs)
        violations.add('transactions', `in ${withinMs} ms ${what} these: ${find().slice(0, 5).join(', ')}`)
      else runUntil(world.timeline.nowMs + stepMs, () => false)
      waitedMs += stepMs
    }
    return !violations.any
  }
}

function isFinal({ is }: Heard): boolean {
  return is === 'done' || is === 'refused'
}

function unchecked(key: string): Intent {
  return { key, expects: ANY }
}

function checked(client: TransactionClient, key: string): Intent {
  return { key, expects: client.known(key).version }
}
