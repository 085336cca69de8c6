/** Workers that take turns at one lock through any node. They hang up, lose answers, repeat requests and die. */
import { limits } from '../../../../src/common/limits.js'
import { isGrantedTo, lockIn } from '../../../../src/common/values/lock-value.js'
import type { Database } from '../../../../src/node/1-base/api/database.js'
import type { AtomicDone, Failure, LockSeen } from '../../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from '../caller.js'
import { type AtomicCheck, LOCK_BUCKET, LOCK_KEY } from '../check/atomic-check.js'
import { LockCheck } from '../check/lock-check.js'
import type { RunUntil } from '../final-phase.js'
import type { Prng } from '../prng.js'
import { ScenarioScheduler } from './scheduler.js'

const LOCK = { bucket: Buffer.from(LOCK_BUCKET), key: Buffer.from(LOCK_KEY) }
const TTLS_MS = [300, 1_000, 2_000]
const WAITS_MS = [0, 50, 1_000, 4_000]
const TIMEOUT_MS = 2_000
const AFTER_ERROR_MS = 150
const ATTEMPTS = 3
const SERVE_MS = 60_000

type Send<Outcome> = (
  node: Database,
  done: (outcome: Outcome | Failure) => void,
  deadlineMs: number,
) => unknown

export class LockScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #check: LockCheck
  readonly #scheduler: ScenarioScheduler
  #leases = 0
  #busy = 0

  constructor(deps: ClientWorld, prng: Prng, atomic: AtomicCheck) {
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#check = new LockCheck(deps.world, atomic, deps.violations)
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'lock workers')
  }

  start(): void {
    for (let worker = 0; worker < this.#deps.world.config.lockWorkers; worker++) this.#goOn()
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** After the faults no node keeps a waiter, and a new worker gets its turn. */
  finish(runUntil: RunUntil): boolean {
    const { world, violations } = this.#deps
    runUntil(world.timeline.nowMs + SERVE_MS, () => this.#busy === 0)
    const keeping = () => world.hosts.find(({ node }) => (node?.locks.size ?? 0) > 0)
    if (!runUntil(world.timeline.nowMs + SERVE_MS, () => keeping() === undefined) && !violations.any)
      violations.add('A11', `${keeping()!.name} keeps waiters whose clients have gone`)
    let isServed = false
    const ask = (): void => {
      const lease = `w${++this.#leases}`
      this.#acquire(lease, ATTEMPTS, (isGranted) => {
        if (isGranted) this.#release(lease, () => (isServed = true))
        else world.timeline.after(AFTER_ERROR_MS, 'final lock request', ask)
      })
    }
    ask()
    // After many steps of the time, a node cannot tell between which a lease began, and lets it last to the end of the grace.
    const patienceMs = SERVE_MS + (world.config.faults.has('clock-jump') ? limits.clockStepGraceMs : 0)
    if (!runUntil(world.timeline.nowMs + patienceMs, () => isServed) && !violations.any)
      violations.add('A5', `${patienceMs} ms after the cluster was whole, the lock is still not granted`)
    return isServed
  }

  judge(): void {
    this.#check.judge()
  }

  #goOn(): void {
    const { config } = this.#deps.world
    // About fifty turns in all.
    this.#scheduler.later(this.#prng.exponential((config.spanMs * config.lockWorkers) / 50), () => {
      const lease = `w${++this.#leases}`
      const ended = (): void => {
        this.#busy--
        this.#goOn()
      }
      this.#busy++
      this.#acquire(lease, ATTEMPTS, (isGranted) => (isGranted ? this.#hold(lease, ended) : ended()))
    })
  }

  #acquire(lease: string, attempts: number, done: (isGranted: boolean) => void): void {
    const prng = this.#prng
    const request = {
      ...LOCK,
      lease,
      label: lease,
      ttlMs: prng.pick(TTLS_MS),
      waitMs: prng.pick(WAITS_MS),
      timeoutMs: TIMEOUT_MS,
    }
    const sending = this.#check.acquiring(lease, request.ttlMs)
    const send: Send<LockSeen> = (node, answer) => node.locks.acquire(request, answer)
    this.#ask(`acquire by ${lease}`, request.waitMs + 2 * TIMEOUT_MS, send, (seen) => {
      if (seen === undefined) {
        this.#check.unanswered(lease)
        if (attempts === 1) return this.#release(lease, () => done(false))
        const repeat = () => this.#acquire(lease, attempts - 1, done)
        return void this.#deps.world.timeline.after(prng.pick([0, AFTER_ERROR_MS]), 'lock repeat', repeat)
      }
      const isGranted = isGrantedTo(seen.lock, lease)
      if (isGranted) this.#check.granted(lease, seen.lock!.holder.version, seen.current!.expiryMs, sending)
      this.#deps.counters.count(isGranted ? 'locks granted' : 'locks refused')
      done(isGranted)
    })
  }

  #hold(lease: string, done: () => void): void {
    const prng = this.#prng
    this.#deps.world.timeline.after(prng.exponential(prng.pick([2, 2, 100])), 'lock holder', () => {
      if (prng.chance(0.04)) return done()
      if (prng.chance(0.6)) return this.#release(lease, done)
      const operation = { kind: 'lock', step: 'renew', lease, ttlMs: 0 } as const
      const sending = this.#check.renewing()
      const send: Send<AtomicDone> = (node, answer, deadlineMs) =>
        node.atomic({ ...LOCK, operation, deadlineMs }, answer)
      this.#ask(`renewal by ${lease}`, TIMEOUT_MS, send, (outcome) => {
        const current = outcome?.result === 'stepped' ? outcome.current : undefined
        const lock = lockIn(current?.value)
        if (outcome === undefined) this.#check.unanswered(lease)
        else if (isGrantedTo(lock, lease))
          this.#check.granted(lease, lock.holder.version, current!.expiryMs, sending)
        else {
          this.#check.lost(lease)
          return done()
        }
        this.#hold(lease, done)
      })
    })
  }

  #release(lease: string, done: () => void): void {
    this.#check.released(lease)
    const send: Send<LockSeen> = (node, answer, deadlineMs) =>
      node.locks.release({ ...LOCK, lease, deadlineMs }, answer)
    this.#ask(`release by ${lease}`, TIMEOUT_MS, send, done)
  }

  /** `done` gets undefined for a failure, or if no answer reaches the worker. A node may notice a hang-up late. */
  #ask<Outcome extends { status: 'ok' }>(
    what: string,
    timeoutMs: number,
    send: Send<Outcome>,
    done: (outcome: Outcome | undefined) => void,
  ): void {
    const { world, counters } = this.#deps
    const { timeline } = world
    const prng = this.#prng
    const host = prng.pick(world.up().length > 0 && prng.chance(0.9) ? world.up() : world.hosts)
    let isOpen = true
    const end = (outcome?: Outcome | Failure): void => {
      if (!isOpen) return
      isOpen = false
      const said = outcome?.status === 'error' ? outcome.code : (outcome?.status ?? 'no answer')
      timeline.trace.detail(timeline.nowMs, () => `lock: ${what} at ${host.name}: ${said}`)
      done(outcome?.status === 'ok' ? outcome : undefined)
    }
    const isLost = prng.chance(0.05)
    const answered = (outcome: Outcome | Failure) => end(isLost ? undefined : outcome)
    this.#caller.ask<Outcome>({ host, what, timeoutMs, answered, silence: end }, (deadlineMs, answer) => {
      const { node, process } = host
      const hangUp = node && send(node, answer, deadlineMs)
      if (typeof hangUp !== 'function' || !prng.chance(0.15)) return
      timeline.after(prng.pick([0, 3, 30, 300]), 'lock waiter hangs up', () => {
        if (isOpen) counters.count('lock waiters that hung up')
        timeline.after(prng.pick([0, 3, 100]), 'hang-up arrives', () =>
          process?.enter('hang-up', () => hangUp()),
        )
        end()
      })
    })
  }
}
