/**
 * Consistency rules that need only the ledger and the answers that clients got. The simulator uses them beside its
 * checks of the disks. The chaos suite sees real nodes from outside, and has only these.
 */
import type { KeyLedger, Knowledge, Ledger, WriteEntry } from '../ledger.js'
import type { Violations } from './violation.js'

export interface ShownRead {
  /** In ledger steps. */
  readonly begunAt: number
  readonly r: number
  /** Only owners count. */
  readonly strict: boolean
}

export class HistoryCheck {
  readonly #ledger: Ledger
  readonly #violations: Violations
  readonly #n: number

  constructor(ledger: Ledger, violations: Violations, n: number) {
    this.#ledger = ledger
    this.#violations = violations
    this.#n = n
  }

  /** All writes of the key that a reader of these writes has seen, directly or not. */
  closure(key: string, seen: readonly WriteEntry[]): Knowledge {
    return this.#ledger.key(key).closure(
      seen.map((entry) => entry.id),
      (id) => this.#ledger.find(id),
    )
  }

  /**
   * Checks a read: it returns all required writes (A1), no replaced or deleted ones (A2, A3), and none beside its
   * successor (A2). Returns the reader's knowledge.
   */
  shown(
    key: string,
    seen: readonly WriteEntry[],
    { begunAt, r, strict }: ShownRead,
    where: string,
  ): Knowledge {
    const ledger = this.#ledger.key(key)
    const closure = this.closure(key, seen)
    for (const entry of ledger.writes) {
      if (strict && entry.strict && entry.ackedAt < begunAt && entry.w + r > this.#n) {
        this.#mustShow(ledger, entry, closure, where)
        this.#mustHide(entry, seen, where)
      }
    }
    this.#antichain(seen, where)
    return closure
  }

  /** Checks the final versions, once all replicas agree. */
  left(key: string, finals: readonly WriteEntry[]): void {
    const ledger = this.#ledger.key(key)
    const { covers } = this.closure(key, finals)
    for (const entry of ledger.writes) {
      if (entry.outcome !== 'acked') continue
      if (entry.kind === 'put' && !covers.has(entry.id) && !forgivenByDelete(ledger, entry))
        this.#violations.add(
          'A1',
          `acknowledged put ${entry.id} of ${key} is gone, and no write left had seen it`,
        )
      for (const shown of finals) this.#notBack(key, entry, shown)
    }
    for (const shown of finals) {
      const above = finals.find((other) => other.covers.has(shown.id))
      if (above !== undefined && shown.kind === 'put' && !shown.mayComeBack)
        this.#violations.add(
          'A2',
          `in the end ${key} holds ${shown.id} beside ${above.id}, whose client had seen it`,
        )
    }
  }

  #mustShow(ledger: KeyLedger, entry: WriteEntry, closure: Knowledge, where: string): void {
    if (entry.kind === 'delete' || closure.covers.has(entry.id) || closure.besides.has(entry.id)) return
    if (forgivenByDelete(ledger, entry)) return
    this.#violations.add(
      'A1',
      `${where} of ${entry.key} shows neither acknowledged put ${entry.id} nor anything that had seen it`,
    )
  }

  #mustHide(entry: WriteEntry, seen: readonly WriteEntry[], where: string): void {
    for (const shown of seen) {
      if (!entry.covers.has(shown.id) || shown.mayComeBack || shown.kind === 'delete') continue
      const invariant = entry.kind === 'delete' ? 'A3' : 'A2'
      const how = entry.kind === 'delete' ? 'deleted' : 'superseded'
      this.#violations.add(
        invariant,
        `${where} of ${entry.key} shows put ${shown.id}, which acknowledged ${entry.kind} ${entry.id} had ${how}`,
      )
    }
  }

  /** No version shown may be covered by another one shown. */
  #antichain(seen: readonly WriteEntry[], where: string): void {
    for (const shown of seen) {
      const above = seen.find((other) => other.covers.has(shown.id))
      if (above !== undefined && !shown.mayComeBack && shown.kind !== 'delete')
        this.#violations.add(
          'A2',
          `${where} of ${shown.key} shows ${shown.id} beside ${above.id}, whose client had seen it`,
        )
    }
  }

  #notBack(key: string, entry: WriteEntry, shown: WriteEntry): void {
    if (!entry.covers.has(shown.id) || shown.kind === 'delete' || shown.mayComeBack) return
    if (entry.kind === 'delete')
      this.#violations.add(
        'A3',
        `put ${shown.id} of ${key} is back after delete ${entry.id} of it was acknowledged`,
      )
    else
      this.#violations.add(
        'A2',
        `in the end ${key} still holds ${shown.id}, superseded by acknowledged put ${entry.id}`,
      )
  }
}

/**
 * A tombstone can be replaced without any context naming it: another tombstone takes its place, or a put's answer
 * covers it. The writes that it deleted are then rightly gone, though not in the closure of the result. The same holds
 * for versions removed by a write without a context.
 */
export function forgivenByDelete(ledger: KeyLedger, entry: WriteEntry): boolean {
  return ledger.writes.some((gone) => {
    if (gone === entry || gone.outcome === 'refused') return false
    if (gone.replacesAll && entry.begunAt < gone.endedAt) return true
    return gone.kind === 'delete' && gone.covers.has(entry.id)
  })
}

/** An acknowledged write without a context has removed all that a quorum of owners had acknowledged when it began, in ledger steps. */
export function coverReplaced(ledger: Ledger, entry: WriteEntry, begunAt: number, n: number): void {
  const quorum = Math.floor(n / 2) + 1
  // A sloppy read may have reached only nodes that held none of them.
  if (entry.sloppy) return
  for (const other of ledger.key(entry.key).writes) {
    if (!other.strict || other.ackedAt > begunAt || other.w + quorum <= n) continue
    entry.covers.add(other.id)
    for (const covered of other.covers) entry.covers.add(covered)
  }
}
