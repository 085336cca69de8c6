/**
 * Returns memory to the system while the process is idle. Otherwise V8 keeps its peak young generation (32 MiB), and
 * libc keeps what each thread has freed (tens of MiB after scans). One full collection of about 20 ms is enough; V8
 * continues by itself.
 *
 * A node that serves a few requests is not idle. A collection between two of them discards much of their compiled code,
 * and they would cost half as much again for a minute. It only gives back libc's memory, once after a heavy load.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { releaseMemory } from '../../kernel/index.js'

const POLL_MS = 10_000
/** Shares of a core since the last poll. An idle node uses about half a per cent. */
const IDLE_SHARE = 0.015
const LIGHT_SHARE = 0.05
const HEAVY_SHARE = 0.25
/** The CPU time since the last release after which another is worthwhile. */
const WORKED_MS = 2_000

export interface MemoryPorts {
  /** Collects V8's garbage. */
  collect(): void
  /** Returns libc's free memory to the system. */
  release(): void
}

interface IdleMemoryPorts extends MemoryPorts {
  /** Processor time of this process so far. */
  usedMs(): number
}

export class IdleMemory {
  readonly #ports: IdleMemoryPorts
  #lookedMs = 0
  /** The CPU time at the last release. Startup always leaves memory to release. */
  #restedMs = Number.NEGATIVE_INFINITY
  #isCollected = false
  #wasHeavy = false

  constructor(ports: IdleMemoryPorts) {
    this.#ports = ports
  }

  /** Call every `POLL_MS`. Collects at the first idle poll, and releases at the next, when V8 has freed its pages. */
  look(): void {
    const usedMs = this.#ports.usedMs()
    const share = (usedMs - this.#lookedMs) / POLL_MS
    this.#lookedMs = usedMs
    this.#wasHeavy ||= share >= HEAVY_SHARE
    if (share >= IDLE_SHARE) {
      this.#isCollected = false
      if (this.#wasHeavy && share < LIGHT_SHARE) this.#release()
    } else if (this.#isCollected) {
      this.#isCollected = false
      this.#release()
      this.#restedMs = this.#ports.usedMs()
    } else if (usedMs - this.#restedMs >= WORKED_MS) {
      this.#ports.collect()
      this.#isCollected = true
      // The collection itself does not count as work.
      this.#lookedMs = this.#ports.usedMs()
    }
  }

  #release(): void {
    this.#wasHeavy = false
    this.#ports.release()
  }
}

/** Only for a process that runs nothing but the node. */
export function releaseMemoryWhenIdle(collect: () => void): void {
  const memory = new IdleMemory({ usedMs, collect, release: releaseMemory })
  setInterval(() => memory.look(), POLL_MS).unref()
}

function usedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** V8 exposes `gc` only to contexts created while this flag is set. */
export function collector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  setFlagsFromString('--no-expose-gc')
  return () => collect()
}
