/** Runs tests and seeds in the instrumented copy of the build, one at a time. */
import { type ChildProcess, fork } from 'node:child_process'
import { YOUNG } from '../sim/pool.js'

export type Trial =
  { readonly seed: number; readonly isSmall: boolean } | { readonly file: string; readonly title: string }

export type Job =
  | { readonly prepare: Trial | { readonly file: string } }
  | { readonly trial: Trial; readonly mutants: readonly string[]; readonly patienceMs: number }

export type Ready = { readonly titles: readonly string[] } | { readonly error: string }

export interface Outcome {
  readonly failure: string | undefined
  /** The mutants that have run. */
  readonly reached: readonly string[]
}

export interface Played extends Outcome {
  readonly end: 'finished' | 'hung' | 'crashed'
  readonly tookMs: number
}

const FIRST_PATIENCE_MS = { test: 10_000, seed: 30_000 }
/** For a trial without mutants, and for loading a file. */
const HUNG_MS = 90_000
/** After its own timeout, a worker has this long to answer. */
const ANSWER_MS = 3_000

export class Player {
  readonly #copy: string
  readonly #patienceMs = new Map<Trial, number>()
  #worker: ChildProcess | undefined

  constructor(copy: string) {
    this.#copy = copy
  }

  /** The tests of a file, or why it cannot be loaded. */
  async testsIn(file: string): Promise<Trial[] | string> {
    const ready = await this.#prepare({ file })
    return 'error' in ready ? ready.error : ready.titles.map((title) => ({ file, title }))
  }

  /** A trial that hangs is timed without mutants. From then on it gets a few times as long, however busy the machine is. */
  async play(trial: Trial, mutants: readonly string[]): Promise<Outcome> {
    const firstMs = FIRST_PATIENCE_MS['file' in trial ? 'test' : 'seed']
    const played = await this.#playOnce(trial, mutants, this.#patienceMs.get(trial) ?? firstMs)
    if (played.end !== 'hung' || this.#patienceMs.has(trial)) return played
    const plain = await this.#playOnce(trial, [], HUNG_MS)
    if (plain.failure !== undefined) return plain
    const patienceMs = Math.ceil(1_000 + 4 * plain.tookMs)
    this.#patienceMs.set(trial, patienceMs)
    return patienceMs > firstMs ? this.play(trial, mutants) : played
  }

  close(): void {
    // Tests may have left handlers of gentler signals.
    this.#worker?.kill('SIGKILL')
    this.#worker = undefined
  }

  async #playOnce(trial: Trial, mutants: readonly string[], patienceMs: number): Promise<Played> {
    const ready = await this.#prepare(trial)
    if ('error' in ready) return { failure: ready.error, reached: [], end: 'crashed', tookMs: 0 }
    const played = await this.#ask<Played>({ trial, mutants, patienceMs }, patienceMs + ANSWER_MS)
    // What such a trial has left running could fail the next.
    if (played?.end !== 'finished') this.close()
    return (
      played ?? { failure: 'it hung or ran out of memory', reached: mutants, end: 'hung', tookMs: patienceMs }
    )
  }

  /** A used worker may fail for what a mutant did to it, so a fresh one gets a second try. */
  async #prepare(prepare: Trial | { readonly file: string }): Promise<Ready> {
    const isFresh = this.#worker === undefined
    const ready = await this.#ask<Ready>({ prepare }, isFresh ? HUNG_MS : FIRST_PATIENCE_MS.test)
    if (ready !== undefined && 'titles' in ready) return ready
    this.close()
    return isFresh ? (ready ?? { error: 'it hung or ended its process' }) : this.#prepare(prepare)
  }

  /** Undefined if the worker ends first. */
  #ask<Answer>(job: Job, hungMs: number): Promise<Answer | undefined> {
    this.#worker ??= fork('dist/test/generated/mutants/worker.js', { cwd: this.#copy, execArgv: YOUNG })
    const worker = this.#worker
    const timer = setTimeout(() => worker.kill('SIGKILL'), hungMs)
    return new Promise<Answer | undefined>((done) => {
      worker.on('message', (answer) => done(answer as Answer)).send(job)
      worker.on('exit', () => {
        this.#worker = undefined
        done(undefined)
      })
    }).finally(() => {
      clearTimeout(timer)
      worker.removeAllListeners('message').removeAllListeners('exit')
    })
  }
}
