/**
 * Frees the buffers of large values by minor collections.
 *
 * They lie outside V8's heap, so they do not fill its young generation. After 64 MiB of them Node collects fully,
 * which takes almost half of a node's CPU time for values of 100 kB and more. Most are dead within a request, and a
 * minor collection frees those for much less.
 */
import { getHeapStatistics } from 'node:v8'

/** With less, the buffers of requests in flight outlive two collections, and then only a full one frees them. */
const DUE_BYTES = 24 * 1024 * 1024
const LEAST_POLL_MS = 10
const MOST_POLL_MS = 1_000

interface DeadBuffersPorts {
  /** The memory of all buffers, dead or alive. */
  bufferBytes(): number
  collectYoung(): void
}

export class DeadBuffers {
  readonly #ports: DeadBuffersPorts
  /** The least memory since the last collection. V8 frees it in another thread, some time later. */
  #keptBytes: number
  #lastBytes: number
  #pollMs = MOST_POLL_MS

  constructor(ports: DeadBuffersPorts) {
    this.#ports = ports
    this.#lastBytes = ports.bufferBytes()
    this.#keptBytes = this.#lastBytes
  }

  /** Returns the milliseconds until the next call: an eighth of what `DUE_BYTES` take at the present rate. */
  look(): number {
    const bytes = this.#ports.bufferBytes()
    const changedBytes = Math.max(1, Math.abs(bytes - this.#lastBytes))
    this.#lastBytes = bytes
    this.#keptBytes = Math.min(this.#keptBytes, bytes)
    if (bytes - this.#keptBytes >= DUE_BYTES) {
      this.#ports.collectYoung()
      this.#keptBytes = bytes
    }
    const slowdown = Math.min(2, DUE_BYTES / 8 / changedBytes)
    this.#pollMs = Math.min(MOST_POLL_MS, Math.max(LEAST_POLL_MS, Math.round(this.#pollMs * slowdown)))
    return this.#pollMs
  }
}

/** Only for a process that runs nothing but the node. */
export function freeDeadBuffers(gc: (options: object) => void): void {
  const buffers = new DeadBuffers({
    bufferBytes: () => getHeapStatistics().external_memory,
    collectYoung: () => gc({ type: 'minor' }),
  })
  const look = () => void setTimeout(look, buffers.look()).unref()
  look()
}
