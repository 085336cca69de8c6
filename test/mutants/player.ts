/** Runs seeds and test files in the instrumented copy of the build. */
import { type ChildProcess, fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { YOUNG } from '../sim/pool.js'
import type { Hits } from './switch.js'

export interface SeedJob {
  readonly seed: number
  readonly isSmall: boolean
  readonly mutant?: string | undefined
}

/** A seed, or the path of a compiled test file. */
export type Trial = SeedJob | string

export interface Outcome {
  readonly failure: string | undefined
  readonly hits: Hits
  /** In events of the simulator. */
  readonly cost: number
}

/** About what a test file costs, with the start of its processes. */
const TEST_COST = 40_000
const HUNG_MS = 300_000

export class Player {
  readonly #copy: string
  #worker: ChildProcess | undefined
  #lastSeed: Promise<Outcome> | undefined
  #tests = 0

  constructor(copy: string) {
    this.#copy = resolve(copy)
  }

  /** Seeds wait for each other, since a second process would have to warm up too. Tests run at once. */
  play(trial: Trial, mutant?: string): Promise<Outcome> {
    if (typeof trial === 'string') return this.#test(trial, mutant)
    this.#lastSeed = Promise.resolve(this.#lastSeed).then(() => this.#seed({ ...trial, mutant }))
    return this.#lastSeed
  }

  close(): void {
    this.#worker?.kill()
  }

  #seed(job: SeedJob): Promise<Outcome> {
    this.#worker ??= fork(`${this.#copy}/dist/test/mutants/seed-worker.js`, { execArgv: YOUNG })
    const worker = this.#worker
    const timer = setTimeout(() => worker.kill(), HUNG_MS)
    return new Promise<Outcome>((done) => {
      worker.on('message', done).send(job)
      worker.on('exit', () => {
        this.#worker = undefined
        done({ failure: 'it hung or ran out of memory', hits: {}, cost: 0 })
      })
    }).finally(() => {
      clearTimeout(timer)
      worker.removeAllListeners('message').removeAllListeners('exit')
    })
  }

  async #test(file: string, mutant: string | undefined): Promise<Outcome> {
    const hitsFile = `${this.#copy}/hits-${this.#tests++}.json`
    writeFileSync(hitsFile, '{}')
    const ava = [
      resolve('node_modules/ava/entrypoints/cli.mjs'),
      '--fail-fast',
      '--node-arguments=--import=./dist/test/mutants/switch.js',
    ]
    const env = { ...process.env, MUTANT: mutant, MUTANT_HITS_FILE: hitsFile }
    const child = spawn(process.execPath, [...ava, file], { cwd: this.#copy, env, stdio: 'ignore' })
    const [status] = await once(child, 'exit')
    const hits = JSON.parse(readFileSync(hitsFile, 'utf8'))
    rmSync(hitsFile)
    return { failure: status === 0 ? undefined : 'it fails', hits, cost: TEST_COST }
  }
}
