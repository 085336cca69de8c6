/** Runs tests and seeds in the instrumented copy of the build, one at a time. */
import { type ChildProcess, fork } from 'node:child_process'
import { YOUNG } from '../sim/pool.js'

export type Trial =
  | { readonly seed: number; readonly isSmall: boolean }
  | { readonly file: string; readonly title: string }

export type Job = { readonly trial: Trial; readonly mutants: readonly string[] } | { readonly file: string }

export interface Outcome {
  readonly failure: string | undefined
  /** The mutants that have run. */
  readonly reached: readonly string[]
}

const FIRST_PATIENCE_MS = 30_000
const HUNG_MS = 300_000

export class Player {
  readonly #copy: string
  readonly #patienceMs = new Map<Trial, number>()
  #worker: ChildProcess | undefined

  constructor(copy: string) {
    this.#copy = copy
  }

  async testsIn(file: string): Promise<Trial[]> {
    const titles = await this.#ask<string[]>({ file }, HUNG_MS)
    if (titles === undefined) throw new Error(`${file} cannot be loaded in ${this.#copy}`)
    return titles.map((title) => ({ file, title }))
  }

  /** A trial that hangs is timed without mutants. From then on it gets a few times as long, however busy the machine is. */
  async play(trial: Trial, mutants: readonly string[]): Promise<Outcome> {
    const patienceMs = this.#patienceMs.get(trial)
    const outcome = await this.#ask<Outcome>({ trial, mutants }, patienceMs ?? FIRST_PATIENCE_MS)
    if (outcome !== undefined) return outcome
    if (patienceMs !== undefined) return { failure: 'it hung or ran out of memory', reached: mutants }
    const begunMs = Date.now()
    await this.#ask({ trial, mutants: [] }, HUNG_MS)
    this.#patienceMs.set(trial, 4 * (Date.now() - begunMs))
    return this.play(trial, mutants)
  }

  close(): void {
    this.#worker?.kill()
  }

  /** Undefined if the worker ends first. */
  #ask<Answer>(job: Job, hungMs: number): Promise<Answer | undefined> {
    this.#worker ??= fork('dist/test/mutants/worker.js', { cwd: this.#copy, execArgv: YOUNG })
    const worker = this.#worker
    const timer = setTimeout(() => worker.kill(), hungMs)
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
