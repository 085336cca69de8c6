/**
 * Consistency rules that need only the ledger and the answers that clients got. The simulator uses them beside its
 * checks of the disks. The chaos suite sees real nodes from outside, and has only these.
 */
import type { Knowledge, Ledger, WriteEntry } from '../ledger.js'
import type { Excuse } from './excuses.js'
import { type Spread, whyMayMiss } from './spread.js'
import type { Violations } from './violation.js'

export interface ShownRead {
  /** In ledger steps. */
  readonly begunAt: number
  /** In virtual time. Only the simulator has it. */
  readonly begunAtMs?: number
  readonly r: number
  /** Why it may miss writes, whatever R and W are. */
  readonly mayBeOld: Excuse | undefined
}

/** What a view of the disks adds to the ledger. It ends excuses that would otherwise last. */
export interface DiskView {
  spreadOf(entry: WriteEntry): Spread | undefined
  /** True if the remover's context covers the dot of every attempt of the entry. */
  coversAllCopies(remover: WriteEntry, entry: WriteEntry): boolean
}

export class HistoryCheck {
  readonly #ledger: Ledger
  readonly #violations: Violations
  readonly #n: number
  readonly #disks: DiskView | undefined

  constructor(ledger: Ledger, violations: Violations, n: number, disks?: DiskView) {
    this.#disks = disks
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
  shown(key: string, seen: readonly WriteEntry[], read: ShownRead, where: string): Knowledge {
    const closure = this.closure(key, seen)
    for (const entry of this.#ledger.key(key).writes) {
      if (this.#whyMayMiss(read, entry) !== undefined) continue
      this.#mustShow(entry, closure, where)
      this.#mustHide(entry, seen, where)
    }
    this.#antichain(seen, where)
    return closure
  }

  /** Judges the read again without one of its values, with a replaced one, and with a deleted one. */
  falsify(key: string, seen: readonly WriteEntry[], read: ShownRead): void {
    const ledger = this.#ledger.key(key)
    const without = (entry: WriteEntry) => seen.filter((other) => other !== entry)
    const judge = (lie: readonly WriteEntry[]) => this.shown(key, lie, read, '')
    const isOwed = (entry: WriteEntry) =>
      entry.kind === 'put' && !seen.some(({ covers }) => covers.has(entry.id))
    this.#violations.falsify(
      'A1',
      seen.filter(isOwed),
      (entry) => judge(without(entry)),
      (entry) => this.#whyMayMiss(read, entry) ?? ledger.whyRemoved(entry, this.closure(key, without(entry))),
    )
    const hidden = ledger.writes.filter((entry) => entry.kind === 'put' && !seen.includes(entry))
    for (const [lie, kind] of [
      ['A2', 'put'],
      ['A3', 'delete'],
    ] as const) {
      const removerOf = ({ id }: WriteEntry) =>
        ledger.writes.find(
          (other) => other.kind === kind && other.ackedAt < read.begunAt && other.covers.has(id),
        )
      this.#violations.falsify(
        lie,
        hidden.filter(removerOf),
        (entry) => judge([...seen, entry]),
        (entry) => this.#whyMayOutlast(entry, removerOf(entry)!) ?? this.#whyMayMiss(read, removerOf(entry)!),
      )
    }
  }

  #whyMayMiss({ begunAt, begunAtMs = 0, r, mayBeOld }: ShownRead, entry: WriteEntry): Excuse | undefined {
    const read = { begunMs: begunAtMs, mayBeOld, isBelowMajority: 2 * r <= this.#n }
    const ofQuorums = entry.w + r <= this.#n ? 'small quorums' : entry.mayBeMissed
    return whyMayMiss(
      this.#disks?.spreadOf(entry),
      read,
      entry.ackedAt > begunAt ? 'not acknowledged' : ofQuorums,
    )
  }

  /** A copy that was not recognised stays only until a write has seen it. */
  #whyMayOutlast(entry: WriteEntry, remover: WriteEntry): Excuse | undefined {
    return entry.mayComeBack && this.#disks?.coversAllCopies(remover, entry) ? undefined : entry.mayComeBack
  }

  /** Checks the final versions, once all replicas agree. */
  left(key: string, finals: readonly WriteEntry[]): void {
    const ledger = this.#ledger.key(key)
    const closure = this.closure(key, finals)
    for (const entry of ledger.writes) {
      if (entry.outcome !== 'acked') continue
      if (entry.kind === 'put' && !isAccountedFor(this.#ledger, entry, closure))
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

  #mustShow(entry: WriteEntry, closure: Knowledge, where: string): void {
    if (entry.kind === 'delete' || isAccountedFor(this.#ledger, entry, closure)) return
    this.#violations.add(
      'A1',
      `${where} of ${entry.key} shows neither ${named(entry)} nor anything that had seen it`,
    )
  }

  #mustHide(entry: WriteEntry, seen: readonly WriteEntry[], where: string): void {
    for (const shown of seen) {
      if (!entry.covers.has(shown.id) || shown.kind === 'delete' || this.#whyMayOutlast(shown, entry))
        continue
      const invariant = entry.kind === 'delete' ? 'A3' : 'A2'
      const how = entry.kind === 'delete' ? 'deleted' : 'superseded'
      this.#violations.add(
        invariant,
        `${where} of ${entry.key} shows put ${shown.id}, which ${named(entry)} had ${how}`,
      )
    }
  }

  /** No version shown may be covered by another one shown. */
  #antichain(seen: readonly WriteEntry[], where: string): void {
    for (const shown of seen) {
      const above = seen.find((other) => other.covers.has(shown.id))
      if (above !== undefined && shown.kind !== 'delete' && !this.#whyMayOutlast(shown, above))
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

/** A write that is owed without an acknowledgement was on the disks of all owners. */
function named({ kind, id, outcome }: WriteEntry): string {
  return `${outcome === 'acked' ? 'acknowledged' : 'fully replicated'} ${kind} ${id}`
}

/** True if a client with this knowledge has seen the put or a successor, or if something may have removed it. */
export function isAccountedFor(ledger: Ledger, entry: WriteEntry, known: Knowledge): boolean {
  return known.covers.has(entry.id) || ledger.key(entry.key).whyRemoved(entry, known) !== undefined
}

/** An acknowledged write without a context has removed all that a quorum of owners had acknowledged when it began, in ledger steps. Call it only if no fallback counted for any attempt. */
export function coverReplaced(ledger: Ledger, entry: WriteEntry, begunAt: number, n: number): void {
  const quorum = Math.floor(n / 2) + 1
  for (const other of ledger.key(entry.key).writes) {
    if (other.mayBeMissed !== undefined || other.ackedAt > begunAt || other.w + quorum <= n) continue
    entry.covers.add(other.id)
    for (const covered of other.covers) entry.covers.add(covered)
  }
}
