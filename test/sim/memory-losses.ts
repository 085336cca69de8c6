/**
 * With durability `memory`, no acknowledgement waits for a disk. A write that is on no disk may be lost once as many
 * processes have ended as acknowledged it. From then on its outcome counts as unknown.
 */
import type { Ledger, WriteEntry } from './ledger.js'

export interface MemoryPorts {
  readonly ledger: Ledger
  /** True if a disk holds the write or a successor, or the write was collected. */
  isKept(entry: WriteEntry): boolean
  /** The number of nodes behind an acknowledgement at this `w`. */
  promised(w: number): number
}

export class MemoryLosses {
  readonly #ports: MemoryPorts
  readonly #kept = new Set<WriteEntry>()
  /** Of writes that no disk had: the hosts whose processes ended meanwhile. */
  readonly #ended = new Map<WriteEntry, Set<string>>()

  constructor(ports: MemoryPorts) {
    this.#ports = ports
  }

  /** The process on this host ends, and its disk gets nothing more of it. */
  ended(host: string): void {
    for (const { writes } of this.#ports.ledger.keys.values())
      for (const entry of writes) if (!entry.isForgotten && !this.#isKept(entry)) this.#forget(entry, host)
  }

  #forget(entry: WriteEntry, host: string): void {
    const hosts = this.#ended.get(entry) ?? new Set()
    this.#ended.set(entry, hosts.add(host))
    if (hosts.size >= this.#ports.promised(entry.w)) this.#ports.ledger.forgotten(entry)
  }

  #isKept(entry: WriteEntry): boolean {
    if (this.#kept.has(entry)) return true
    const isKept = this.#ports.isKept(entry)
    if (isKept) this.#kept.add(entry)
    return isKept
  }
}
