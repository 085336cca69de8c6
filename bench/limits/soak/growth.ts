/** Detects leaks: compares a process's memory and open files after the warm-up and at the end. */
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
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

  faults(): string[] {
    const [before, after] = [this.#between(0.25, 0.5), this.#between(0.75, 1)]
    const faults: string[] = []
    if (after.bytes > before.bytes + MORE_BYTES) faults.push('the first node takes more and more memory')
    if (after.files > before.files + MORE_FILES) faults.push('the first node opens more and more files')
    if (this.#bugs !== 0) faults.push(`the first node met ${this.#bugs} bugs`)
    return faults
  }

  lines(): string[] {
    const quarters = [0, 0.25, 0.5, 0.75].map((from) => this.#between(from, from + 0.25))
    return [
      `the first node’s memory, by quarters: ${quarters.map(({ bytes }) => (bytes / MiB).toFixed(0)).join(', ')} MiB`,
      `its open files: ${quarters.map(({ files }) => files).join(', ')}`,
    ]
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
