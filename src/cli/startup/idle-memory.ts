/**
 * Gives memory back to the system while the process has little to do. Neither V8 nor the C library looks for any then: V8 keeps the room that young objects took at the
 * busiest moment (32 MiB), the C library what each thread has freed (tens of MiB after rows were scanned). One full collection, which takes some 20 ms, is enough: V8 goes
 * on by itself after it.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { releaseMemory } from '../../kernel/index.js'

const POLL_MS = 10_000
/** Of a core, since the last look: below it nobody is kept waiting. */
const IDLE_SHARE = 0.05
/** It has worked for so long since the last time, and may have left something to give back. */
const WORKED_MS = 2_000

interface IdleMemoryPorts {
  /** Processor time of this process so far. */
  usedMs(): number
  collect(): void
  release(): void
}

export class IdleMemory {
  readonly #ports: IdleMemoryPorts
  #lookedMs = 0
  /** As of the last time that memory was given back. A start always leaves some. */
  #restedMs = Number.NEGATIVE_INFINITY
  #isCollected = false

  constructor(ports: IdleMemoryPorts) {
    this.#ports = ports
  }

  /** Every `POLL_MS`. Collects at the first look that finds nothing to do, and gives back at the next: V8 has let go by then. */
  look(): void {
    const usedMs = this.#ports.usedMs()
    const isIdle = usedMs - this.#lookedMs < POLL_MS * IDLE_SHARE
    this.#lookedMs = usedMs
    if (!isIdle) this.#isCollected = false
    else if (this.#isCollected) {
      this.#isCollected = false
      this.#ports.release()
      this.#restedMs = this.#ports.usedMs()
    } else if (usedMs - this.#restedMs >= WORKED_MS) {
      this.#ports.collect()
      this.#isCollected = true
      // What this took is no work.
      this.#lookedMs = this.#ports.usedMs()
    }
  }
}

/** For a process that belongs to the node alone. */
export function releaseMemoryWhenIdle(): void {
  const memory = new IdleMemory({ usedMs, collect: collector(), release: releaseMemory })
  setInterval(() => memory.look(), POLL_MS).unref()
}

function usedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** V8 shows its collector to contexts that are made while this flag is set, and to no others. */
export function collector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  setFlagsFromString('--no-expose-gc')
  return () => collect()
}
