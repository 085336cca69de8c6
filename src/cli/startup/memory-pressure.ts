/**
 * Keeps garbage from filling a small container. Queues and caches have their bounds (io/resources.ts), but V8 lets
 * 64 MiB of dead buffers pile up, and libc keeps what each thread has freed. Neither knows the limit.
 *
 * So near the limit the process first returns libc's free memory, and collects garbage if that was not enough. Memory
 * that stays after both is in use, and the next attempt waits until more has been added.
 */
import { processMemory, usedMemoryBytes } from '../../io/resources.js'
import { releaseLargeBlocks, releaseMemory } from '../../kernel/index.js'
import type { MemoryPorts } from './idle-memory.js'

/** Shares of the limit: where it begins, and the growth that is worth another attempt. */
const TIGHT = 0.65
const GROWTH = 0.04
/** A process grows no faster than this, so it looks seldom while the limit is far. */
const BYTES_PER_MS = 500_000
const LEAST_POLL_MS = 10
const MOST_POLL_MS = 10_000
/** What libc's arenas keep once they have held large values, some 50 MiB, is too much for a process below this. */
const SMALL_BYTES = 500_000_000

interface MemoryPressurePorts extends MemoryPorts {
  usedBytes(): number
}

export class MemoryPressure {
  readonly #ports: MemoryPressurePorts
  readonly #limitBytes: number
  #last: 'nothing' | 'released' | 'collected' = 'nothing'
  /** The least memory in use since the last collection. */
  #keptBytes = 0

  constructor(ports: MemoryPressurePorts, limitBytes: number) {
    this.#ports = ports
    this.#limitBytes = limitBytes
  }

  /** Returns the milliseconds until the next call. V8 and libc free memory in other threads, so each call takes one step. */
  look(): number {
    const usedBytes = this.#ports.usedBytes()
    this.#keptBytes = Math.min(this.#keptBytes, usedBytes)
    const roomBytes =
      Math.max(TIGHT * this.#limitBytes, this.#keptBytes + GROWTH * this.#limitBytes) - usedBytes
    const last = this.#last
    this.#last = 'nothing'
    if (last === 'collected') this.#ports.release()
    else if (roomBytes > 0) return Math.min(MOST_POLL_MS, LEAST_POLL_MS + roomBytes / BYTES_PER_MS)
    else if (last === 'nothing') {
      this.#ports.release()
      this.#last = 'released'
    } else {
      this.#ports.collect()
      this.#keptBytes = usedBytes
      this.#last = 'collected'
    }
    return LEAST_POLL_MS
  }
}

/** Only for a process that runs nothing but the node, as one of `processes` on its host. */
export function releaseMemoryWhenTight(processes: number, collect: () => void): void {
  const { totalBytes } = processMemory(processes)
  if (totalBytes < SMALL_BYTES) releaseLargeBlocks()
  const release = (): void => {
    releaseLargeBlocks()
    releaseMemory()
  }
  const pressure = new MemoryPressure({ usedBytes: usedMemoryBytes, collect, release }, totalBytes)
  const look = () => void setTimeout(look, Math.ceil(pressure.look())).unref()
  look()
}
