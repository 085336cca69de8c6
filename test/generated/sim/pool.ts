/** Seeds over several processes. */
import { type ChildProcess, fork, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { ConfigOverrides } from './swarm.js'
import type { Job, Report } from './worker.js'

/** Each seed takes new paths, so code is optimised again and again. With the default inlining, that takes a third of the processor time. */
export const LESS_INLINING = '--max-inlined-bytecode-size-cumulative=100'

/**
 * V8's flags for a process that plays seeds. Most objects die young, and with a large young generation few are copied.
 * Other workers use the other cores, so parallel GC only costs.
 */
export const YOUNG = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--heap-growing-percent=400',
  '--single-threaded-gc',
  '--no-flush-bytecode',
  LESS_INLINING,
]

/** Runs this program again with those flags and exits, unless it has them. */
export function restartWithYoungFlags(): void {
  if (process.execArgv.includes(YOUNG[0]!)) return
  process.exit(
    spawnSync(process.execPath, [...YOUNG, ...process.argv.slice(1)], { stdio: 'inherit' }).status ?? 2,
  )
}

export interface PoolOptions {
  readonly processes: number
  readonly canary?: string
  readonly overrides: ConfigOverrides
  /** Return false to stop: seeds under way are finished, no more are begun. */
  onReport(report: Report, job: Job): boolean
}

/** Runs the seeds in their order, as processes become free. A job has its own overrides. Rejects when a process dies. */
export function runPool(seeds: Iterable<number | Job>, options: PoolOptions): Promise<void> {
  const queue = seeds[Symbol.iterator]()
  let isStopped = false
  const worker = fileURLToPath(new URL('./worker.js', import.meta.url))
  const run = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const { overrides } = options
      const planted = options.canary === undefined ? [] : [options.canary]
      const child = fork(worker, planted, { stdio: 'inherit', execArgv: [...process.execArgv, ...YOUNG] })
      let current: Job | undefined
      child.on('message', (message: Report | 'ready') => {
        if (message !== 'ready' && !options.onReport(message, current!)) isStopped = true
        const next: number | Job | undefined = isStopped ? undefined : queue.next().value
        current = typeof next === 'number' ? { seed: next, overrides } : next
        if (current === undefined) finish(child, resolve)
        else child.send(current)
      })
      child.on('error', reject)
      child.on('exit', (code) => {
        if (current !== undefined)
          reject(new Error(`the process that ran seed ${current.seed} ended with code ${code}`))
        else if (code !== 0) reject(new Error(`a simulation process ended with code ${code}`))
      })
    })
  return Promise.all(Array.from({ length: options.processes }, run)).then(() => undefined)
}

function finish(child: ChildProcess, resolve: () => void): void {
  child.removeAllListeners('exit')
  child.on('exit', () => resolve())
  child.disconnect()
}
