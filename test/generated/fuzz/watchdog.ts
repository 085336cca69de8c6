/**
 * Ends the process when one input takes too long, and names that input. Runs in its own thread, since the main one
 * hangs.
 */
import { writeSync } from 'node:fs'
import { isMainThread, Worker, workerData } from 'node:worker_threads'
import { keep } from './keep.js'

/** Processor time: on a busy host much more goes by. */
const HANG_MS = 10_000
const LOOK_MS = 1_000

interface Shared {
  readonly name: string
  readonly folder: string
  /** How many inputs were begun, and the length of the latest. */
  readonly counts: Int32Array
  readonly input: Uint8Array
}

export class Watchdog {
  readonly #counts = new Int32Array(new SharedArrayBuffer(8))
  readonly #input: Uint8Array

  constructor(name: string, folder: string, mostBytes: number) {
    this.#input = new Uint8Array(new SharedArrayBuffer(mostBytes))
    const workerData: Shared = { name, folder, counts: this.#counts, input: this.#input }
    new Worker(new URL(import.meta.url), { workerData }).unref()
  }

  begins(input: Uint8Array): void {
    this.#input.set(input)
    this.#counts[1] = input.length
    this.#counts[0]!++
  }
}

function watch({ name, folder, counts, input }: Shared): void {
  let seen = -1
  let sinceMs = 0
  setInterval(() => {
    const { user, system } = process.cpuUsage()
    const busyMs = (user + system) / 1000
    const begun = Atomics.load(counts, 0)
    if (begun !== seen) {
      seen = begun
      sinceMs = busyMs
    } else if (busyMs - sinceMs >= HANG_MS) {
      const path = keep(folder, name, input.slice(0, counts[1]))
      writeSync(2, `${name} hangs with the ${counts[1]} bytes in ${path}\n`)
      process.kill(process.pid, 'SIGKILL')
    }
  }, LOOK_MS)
}

if (!isMainThread) watch(workerData)
