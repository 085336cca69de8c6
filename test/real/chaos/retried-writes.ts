/**
 * Tells when a retried put may show again after it was replaced: in the cases of docs/reference/guarantees.md, as far as a client
 * can rule them out. It sees neither when an attempt arrived nor when a tombstone was collected.
 */
import type { Excuse } from '../../generated/sim/check/excuses.js'
import { type Ledger, OPERATIONS_REMEMBERED, type WriteEntry } from '../../generated/sim/ledger.js'
import type { Completion } from './history.js'

const NAMES_IN_CONTEXT = 24
const NAMES_IN_VERSION = 256

interface Retries {
  /** These may still arrive, at any node. */
  unanswered: number
  /** In ledger steps. */
  answeredAt: number
  wasSloppy: boolean
}

export class RetriedWrites {
  readonly #ledger: Ledger
  readonly #hasFallbacks: boolean
  readonly #retries = new Map<WriteEntry, Retries>()

  constructor(ledger: Ledger, hasFallbacks: boolean) {
    this.#ledger = ledger
    this.#hasFallbacks = hasFallbacks
  }

  /** Call this and `ended` for each attempt but the first. */
  begun(entry: WriteEntry): void {
    if (!this.#retries.has(entry))
      this.#retries.set(entry, { unanswered: 0, answeredAt: 0, wasSloppy: false })
    this.#retries.get(entry)!.unanswered++
  }

  ended(entry: WriteEntry, { type, sloppy }: Completion): void {
    if (type === 'info') return
    const retries = this.#retries.get(entry)!
    retries.unanswered--
    retries.answeredAt = this.#ledger.step()
    retries.wasSloppy ||= sloppy === true
  }

  whyMayComeBack(entry: WriteEntry): Excuse | undefined {
    const retries = this.#retries.get(entry)
    if (retries === undefined) return undefined
    const { unanswered, answeredAt, wasSloppy } = retries
    const replaces = ({ covers, replacesAll }: WriteEntry) => replacesAll || covers.has(entry.id)
    const later = this.#ledger
      .key(entry.key)
      .writes.filter(({ id, outcome }) => id > entry.id && outcome !== 'refused')
    const between = later.filter(({ begunAt }) => unanswered > 0 || begunAt < answeredAt)
    const mayMissOwners = this.#hasFallbacks && (wasSloppy || unanswered > 0)
    if (between.some(replaces) && (mayMissOwners || between.length > OPERATIONS_REMEMBERED))
      return 'repeat after its replacement'
    if (between.some((other) => other.kind === 'delete' && replaces(other)))
      return 'repeat after tombstone GC'
    if (this.#hasFallbacks && later.some((other) => replaces(other) && other.covers.size > NAMES_IN_CONTEXT))
      return 'repeat beyond the names in a context'
    return later.length > NAMES_IN_VERSION ? 'repeat on a node that was down' : undefined
  }
}
