/**
 * Returns memory to the system after a long rest. Otherwise V8 keeps its peak young generation (32 MiB), and
 * libc keeps what each thread has freed (tens of MiB after scans).
 *
 * A collection between two requests discards their optimized code (io/v8-flags.ts). So a node that works or only pauses
 * gives back just libc's memory: at each poll under load, and once after a heavy one. Memtables and the row cache's
 * segments are freed in many arenas, which would each keep their peak. Near a memory limit, memory-pressure.ts collects
 * without waiting.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { releaseMemory } from '../../kernel/index.js'

const POLL_MS = 10_000
/** Shares of a core since the last poll. An idle node uses about half a per cent. */
const IDLE_SHARE = 0.015
const LIGHT_SHARE = 0.05
const HEAVY_SHARE = 0.25
/** The CPU time since the last collection after which another is worthwhile. */
const WORKED_MS = 2_000
/** How long after a load, or after the last collection, the next one is due. */
const REST_MS = 600_000

/** With these options, `gc` also shrinks the heap. */
const REDUCING_GC = { type: 'major', execution: 'sync', flavor: 'last-resort' }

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
  #lookedMs: number
  /** The CPU time at the last collection. */
  #restedMs: number
  /** Startup always leaves memory to release, and no code worth keeping. */
  #isFresh = true
  /** The time since the last load or collection. */
  #restMs = 0
  #isCollected = false
  #wasHeavy = false

  constructor(ports: IdleMemoryPorts) {
    this.#ports = ports
    this.#lookedMs = ports.usedMs()
    this.#restedMs = this.#lookedMs
  }

  /** Call every `POLL_MS`. Collects at an idle poll after a rest, and releases at the next, when V8 has freed its pages. */
  look(): void {
    const usedMs = this.#ports.usedMs()
    const share = (usedMs - this.#lookedMs) / POLL_MS
    this.#lookedMs = usedMs
    this.#wasHeavy ||= share >= HEAVY_SHARE
    this.#restMs = share < LIGHT_SHARE ? this.#restMs + POLL_MS : 0
    const hasWorked = usedMs - this.#restedMs >= WORKED_MS
    if (hasWorked && share >= IDLE_SHARE) this.#isFresh = false
    if (share >= IDLE_SHARE) this.#isCollected = false
    if (share >= LIGHT_SHARE) this.#ports.release()
    else if (this.#wasHeavy) this.#release()
    if (share >= IDLE_SHARE) return
    if (this.#isCollected) {
      this.#isCollected = false
      this.#release()
    } else if (this.#isFresh || (hasWorked && this.#restMs >= REST_MS)) {
      this.#ports.collect()
      this.#isFresh = false
      this.#restMs = 0
      this.#isCollected = true
      // The collection itself does not count as work.
      this.#lookedMs = this.#ports.usedMs()
      this.#restedMs = this.#lookedMs
    }
  }

  #release(): void {
    this.#wasHeavy = false
    this.#ports.release()
  }
}

/** Only for a process that runs nothing but the node. */
export function releaseMemoryWhenIdle(gc: Collector): void {
  const memory = new IdleMemory({ usedMs, collect: () => gc(REDUCING_GC), release: releaseMemory })
  setInterval(() => memory.look(), POLL_MS).unref()
}

function usedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** V8's `gc`. Without options it makes one full collection. */
type Collector = (...options: readonly object[]) => void

/** A process without V8_FLAGS needs it too. This flag is safe to change: it only adds `gc` to new contexts. */
export function collector(): Collector {
  if (globalThis.gc !== undefined) return globalThis.gc as Collector
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as Collector
  setFlagsFromString('--no-expose-gc')
  return (...options) => collect(...options)
}
