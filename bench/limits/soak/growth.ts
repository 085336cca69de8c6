/** Detects leaks: compares a process's memory and open files after the warm-up and at the end. */

import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { figure, printTable } from '../../support/harness/report.js'
import { missGoal } from '../../support/harness/run.js'
import { residentBytes } from '../../support/measure/cpu.js'
import { median } from '../../support/measure/statistics.js'

interface Sample {
  readonly bytes: number
  readonly files: number
}

const SAMPLES = 240
const MiB = 1024 * 1024
/** Caches fill up to their bounds meanwhile. */
const MORE_BYTES = 64 * MiB
const MORE_FILES = 32

export class Growth {
  readonly #pid: number
  readonly #url: string
  readonly #samples: Sample[] = []
  #bugs = 0

  constructor(pid: number, url: string) {
    this.#pid = pid
    this.#url = url
  }

  async watch(durationMs: number, over: AbortSignal): Promise<void> {
    while (!over.aborted) {
      this.#samples.push({ bytes: residentBytes([this.#pid]), files: openFiles(this.#pid) })
      await sleep(durationMs / SAMPLES, undefined, { signal: over }).catch(() => {})
    }
    const metrics = await (await fetch(`${this.#url}/metrics`)).text()
    this.#bugs = Number(/^rotunda_bugs_total (\d+)/m.exec(metrics)?.[1] ?? Number.NaN)
  }

  /** What the node has counted, at the end. */
  get bugs(): number {
    return this.#bugs
  }

  /** Prints the quarters of the time, and fails the run if the last has much more than the second. */
  report(): void {
    const quarters = [0, 0.25, 0.5, 0.75].map((from) => this.#between(from, from + 0.25))
    printTable(
      'The first node',
      ['quarter', 'memory, MiB', 'open files'],
      quarters.map(({ bytes, files }, at) => [`${at + 1}`, figure([bytes / MiB]), figure([files])]),
    )
    const [before, after] = [quarters[1]!, quarters[3]!]
    if (after.bytes > before.bytes + MORE_BYTES) missGoal('The first node takes more and more memory.')
    if (after.files > before.files + MORE_FILES) missGoal('The first node opens more and more files.')
  }

  /** The median of a part of the time. */
  #between(from: number, to: number): Sample {
    const { length } = this.#samples
    const part = this.#samples.slice(Math.floor(from * length), Math.max(1, Math.floor(to * length)))
    return { bytes: median(part.map(({ bytes }) => bytes)), files: median(part.map(({ files }) => files)) }
  }
}

/** NaN where the system does not tell. */
function openFiles(pid: number): number {
  return process.platform === 'linux' ? readdirSync(`/proc/${pid}/fd`).length : Number.NaN
}
