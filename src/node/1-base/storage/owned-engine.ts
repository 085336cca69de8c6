import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type RepairReport,
  type ScanRange,
  type ScanResult,
  type ScrubStep,
  type ScrubTarget,
  type TableHealth,
} from '../../../ports/engine.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { Turn } from './types.js'

const GRACE_MS = 1_000
/** Each key of a lookup may need a seek of a busy disk. */
const SEEK_MS = 20
const SLOWEST_KEPT_MS = 400

interface OwnedEngineDeps {
  readonly engine: Engine
  readonly clock: Clock
  readonly turn: Turn
  readonly scheduler: Scheduler
  /** Called when a close has taken `limits.storageCloseMs`. */
  stuck(): void
}

/**
 * The guard's handle on its engine. It passes calls on only while the engine is open, and writes only while it is
 * writable. A close waits until the callbacks of all calls have run, which recovery relies on. Exceptions become
 * completions.
 */
export class OwnedEngine {
  readonly #deps: OwnedEngineDeps
  readonly #engine: Engine
  readonly #turn: Turn
  #mode: 'closed' | 'reading' | 'writing' = 'closed'
  #inFlight = 0
  /** The lookups in flight, oldest first. */
  readonly #lookups: { readonly sinceMs: number; readonly keys: number; stoodStillMs: number }[] = []
  #slowest = { ms: 0, untilMs: 0 }
  #whenIdle: (() => void) | undefined

  constructor(deps: OwnedEngineDeps) {
    this.#deps = deps
    this.#engine = deps.engine
    this.#turn = deps.turn
  }

  get readable(): boolean {
    return this.#mode !== 'closed'
  }

  get readThreads(): number {
    return this.#engine.readThreads ?? 1
  }

  get filtersKeys(): boolean {
    return this.#engine.filtersKeys === true
  }

  get writable(): boolean {
    return this.#mode === 'writing'
  }

  /** Tells whether opening would skip writes in the middle of the log. False if the engine cannot tell. */
  examine(done: (error: EngineError | undefined, hasLogGap: boolean) => void): void {
    this.#call<boolean>(done, (completion) => {
      if (this.#engine.examine !== undefined) this.#engine.examine(completion)
      else this.#turn.after(() => completion(undefined, false))
    })
  }

  open(done: (error: EngineError | undefined) => void): void {
    this.#call<void>(
      (error) => {
        if (error === undefined) this.#mode = 'writing'
        done(error)
      },
      (completion) => this.#engine.open(completion),
    )
  }

  /** Opens without writing to the disk, if the engine supports it. */
  openReadOnly(done: (error: EngineError | undefined) => void): void {
    this.#call<void>(
      (error) => {
        if (error === undefined) this.#mode = 'reading'
        done(error)
      },
      (completion) => {
        if (this.#engine.openReadOnly !== undefined) this.#engine.openReadOnly(completion)
        else throw new EngineError('unavailable', 'this engine does not open for reading only')
      },
    )
  }

  get canRepair(): boolean {
    return this.#engine.repair !== undefined
  }

  /** The engine must be closed. */
  repair(done: Completion<RepairReport>): void {
    this.#call<RepairReport>(done, (completion) => {
      if (this.#engine.repair !== undefined) this.#engine.repair(completion)
      else throw new EngineError('unavailable', 'this engine has no table repair')
    })
  }

  /** Refuses further calls and closes the engine. If it is closed already, `done` runs after this turn. */
  close(done: (error: EngineError | undefined) => void): void {
    if (!this.readable) {
      this.#turn.after(() => done(undefined))
      return
    }
    this.#mode = 'closed'
    const close = () => {
      const cancel = this.#watchClose()
      const closed = (error: EngineError | undefined) => {
        cancel()
        done(error)
      }
      this.#call<void>(closed, (completion) => this.#engine.close(completion))
    }
    if (this.#inFlight === 0) close()
    else this.#whenIdle = close
  }

  /** Uses two timers, because after a long pause of the process the first one fires before pending completions. */
  #watchClose(): () => void {
    const { scheduler, stuck } = this.#deps
    let cancel = scheduler.after(limits.storageCloseMs - GRACE_MS, () => {
      cancel = scheduler.after(GRACE_MS, stuck)
    })
    return () => cancel()
  }

  getMany(
    keys: readonly Uint8Array[],
    done: Completion<readonly (Uint8Array | undefined)[]>,
    once = false,
  ): void {
    const { clock } = this.#deps
    const lookup = { sinceMs: clock.monotonicMs(), keys: keys.length, stoodStillMs: 0 }
    this.#lookups.push(lookup)
    const ended: typeof done = (error, values) => {
      this.#lookups.splice(this.#lookups.indexOf(lookup), 1)
      const nowMs = clock.monotonicMs()
      const ms = (nowMs - lookup.sinceMs) / (keys.length || 1)
      if (ms > this.#slowest.ms || nowMs > this.#slowest.untilMs)
        this.#slowest = { ms, untilMs: nowMs + SLOWEST_KEPT_MS }
      done(error, values)
    }
    this.#use(this.readable, ended, (completion) => this.#engine.getMany(keys, completion, once))
  }

  get isReading(): boolean {
    return this.#lookups.length > 0
  }

  /** What a key has taken in the slowest of the last lookups, or in the oldest one in flight. Most end in a cache. */
  get readMs(): number {
    const [nowMs, oldest] = [this.#deps.clock.monotonicMs(), this.#lookups[0]]
    const lastMs = nowMs - this.#slowest.untilMs < limits.defaultTimeoutMs ? this.#slowest.ms : 0
    return Math.max(lastMs, oldest === undefined ? 0 : (nowMs - oldest.sinceMs) / (oldest.keys || 1))
  }

  /** The age of the oldest lookup once it exceeds `limits.storageStallMs`, else 0. Scans may take long on a good disk. */
  get readsStalledMs(): number {
    const oldest = this.#lookups[0]
    if (oldest === undefined) return 0
    const forMs = this.#deps.clock.monotonicMs() - oldest.sinceMs - oldest.stoodStillMs
    return forMs > limits.storageStallMs + SEEK_MS * oldest.keys ? forMs : 0
  }

  stoodStill(forMs: number): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const lookup of this.#lookups) lookup.stoodStillMs += Math.min(forMs, nowMs - lookup.sinceMs)
  }

  batch(operations: readonly BatchOperation[], sync: boolean, done: Completion<void>): void {
    this.#use(this.writable, done, (completion) => this.#engine.batch(operations, sync, completion))
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    this.#use(this.readable, done, (completion) => this.#engine.scan(range, completion))
  }

  health(): TableHealth | undefined {
    return this.writable ? this.#engine.health?.() : undefined
  }

  /** Only for an engine that reports its health. */
  scrub(target: ScrubTarget, done: Completion<ScrubStep>): void {
    this.#use(this.writable, done, (completion) => this.#engine.scrub!(target, completion))
  }

  doubt(keys: readonly Uint8Array[]): void {
    if (this.readable) this.#engine.doubt?.(keys)
  }

  #use<T>(allowed: boolean, done: Completion<T>, call: (completion: Completion<T>) => void): void {
    if (!allowed) {
      this.#turn.after(() => done(new EngineError('closed', 'the storage is closed'), undefined as T))
      return
    }
    this.#inFlight++
    this.#call<T>((error, result) => {
      this.#inFlight--
      done(error, result)
      if (this.#inFlight === 0) this.#idle()
    }, call)
  }

  #idle(): void {
    const whenIdle = this.#whenIdle
    this.#whenIdle = undefined
    whenIdle?.()
  }

  #call<T>(done: Completion<T>, call: (completion: Completion<T>) => void): void {
    try {
      call(done)
    } catch (cause) {
      const error =
        cause instanceof EngineError ? cause : new EngineError('unknown', String(cause), { cause })
      this.#turn.after(() => done(error, undefined as T))
    }
  }
}
