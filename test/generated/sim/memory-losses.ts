/**
 * A write that is on no sound disk may be lost once as many hosts have lost what they held as acknowledged it. From
 * then on its outcome counts as unknown. That takes durability `memory`, or the lossy host with `buffered` or `w=one`.
 */
import type { Ledger, WriteEntry } from './ledger.js'

export interface MemoryPorts {
  readonly ledger: Ledger
  /** True if a sound disk holds the write or a successor, or the write was collected. */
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

  /** This host has lost its memory, or its disk. */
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
