/** Logs when the disk stalls and when it recovers, because a node with a hung disk looks healthy from outside. */
import type { Log } from '../../../ports/log.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'

export class DiskStallMonitor implements Service {
  readonly #guard: StorageGuard
  readonly #log: Log
  #stalled = false

  constructor(guard: StorageGuard, log: Log) {
    this.#guard = guard
    this.#log = log
  }

  tick(): void {
    const forMs = this.#guard.stalledMs
    if (forMs > 0 === this.#stalled) return
    this.#stalled = forMs > 0
    if (this.#stalled) this.#log.error('storage-stalled', { forMs: Math.round(forMs) })
    else this.#log.warn('storage-moves-again', {})
  }
}
