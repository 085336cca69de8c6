/**
 * Checks each answer when it is given: which versions a read must and must not return, and which copies an
 * acknowledgement needs.
 */

import type { Knowledge, Ledger, WriteEntry } from '../ledger.js'
import { type ReadObject, readClock } from '../object-reader.js'
import type { Credit } from './copies.js'
import { HistoryCheck, isAccountedFor, type ShownRead } from './history-check.js'
import type { RowBook } from './row-book.js'
import type { HasWrite, Spread } from './spread.js'
import type { Violations } from './violation.js'

/** The checker's view of the nodes' disks. */
export interface Replicas {
  /** What each node counts for, in an answer to a request that began then. */
  credits(key: string, sinceMs: number): readonly Credit[]
  /** Where rows are acknowledged from memory: how many of the W copies must be on disks all the same. */
  readonly durableCopies?: number
  /** The number of nodes behind an acknowledgement at this `w`. Default: `w`. */
  promised?(w: number): number
  /** Without it, no excuse for a missed write ends. */
  follow?(key: string, hasWrite: HasWrite): Spread
}

export interface AskedRead extends ShownRead {
  /** In virtual time. */
  readonly begunAtMs: number
}

export class AnswerCheck {
  readonly #ledger: Ledger
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #replicas: Replicas
  readonly #n: number
  readonly #history: HistoryCheck
  readonly #spreads = new Map<WriteEntry, Spread | undefined>()
  /** For each key the writes that a read at a quorum has shown, and when it was answered. */
  readonly #shown = new Map<string, Map<number, number>>()
  /** Reads at a quorum that did not show what an earlier one had shown. */
  wentBack = 0

  constructor(ledger: Ledger, book: RowBook, violations: Violations, replicas: Replicas, n: number) {
    this.#ledger = ledger
    this.#book = book
    this.#violations = violations
    this.#replicas = replicas
    this.#n = n
    this.#history = new HistoryCheck(ledger, violations, n, {
      spreadOf: (entry) => this.#spreads.get(entry),
      coversAllCopies: ({ context }, { id }) => {
        const clock = context?.length ? readClock(context) : undefined
        return clock !== undefined && [...book.dotsOf(id)].every((dot) => clock.has(dot))
      },
    })
    book.onMintedApart = (entry) => this.#mintedApart(entry)
  }

  /**
   * A write may be forgotten once all owners have had it and replaced it. A node that reaches no owner then treats a
   * retry as a new write (docs/reference/guarantees.md).
   */
  #mintedApart(entry: WriteEntry): void {
    if (entry.attempts > 1 && this.#ledger.key(entry.key).isSuperseded(entry) && this.#rows(entry) >= this.#n)
      entry.mayComeBack ??= 'repeat after its replacement'
  }

  /** Notes how far the key's writes have come. Reads that begin from now on owe them accordingly. */
  readBegins(key: string): void {
    for (const entry of this.#ledger.keys.get(key)?.writes ?? [])
      if (this.#book.dotsOf(entry.id).size > 0) this.#spreadOf(entry)?.look()
  }

  #spreadOf(entry: WriteEntry): Spread | undefined {
    if (this.#spreads.has(entry)) return this.#spreads.get(entry)
    const { key, id } = entry
    const deleted = entry.kind === 'delete' && entry.context?.length ? readClock(entry.context) : undefined
    // The dot of a delete can arrive first, in the context of a put that has replaced only the tombstone.
    const awaitsDelete = ({ siblings }: ReadObject) => siblings.some(({ dot }) => deleted?.has(dot))
    const hasWrite: HasWrite = (object) =>
      [...this.#book.dotsOf(id)].every((dot) => object?.clock.has(dot) && !awaitsDelete(object)) ||
      this.#book.wasCollected(key, id)
    this.#spreads.set(entry, this.#replicas.follow?.(key, hasWrite))
    return this.#spreads.get(entry)
  }

  /** Maps a read's siblings to writes, and reports those that should not be there. */
  read(key: string, object: ReadObject | undefined, asked: AskedRead, where: string): WriteEntry[] {
    if (object !== undefined) this.#book.saw(key, object, where)
    const seen = this.#identified(key, object, where)
    const closure = this.#history.shown(key, seen, asked, where)
    if (asked.r * 2 > this.#n) this.#lookBack(key, seen, closure, asked.begunAt)
    this.#mustBeDurable(key, seen, asked.begunAtMs, where)
    return seen
  }

  /** Measures the check of this read. */
  falsify(key: string, seen: readonly WriteEntry[], asked: AskedRead): void {
    this.#history.falsify(key, seen, asked)
  }

  /**
   * A write was acknowledged: W distinct nodes must hold it, or something that has seen it, durably. Hints count only
   * if the answer `isSloppy`.
   */
  acknowledged(entry: WriteEntry, begunAtMs: number, isSloppy = false): void {
    const dots = [...this.#book.dotsOf(entry.id)]
    const promised = this.#replicas.promised?.(entry.w) ?? entry.w
    if (isSloppy && promised > 1) this.#spreadOf(entry)?.acknowledged(begunAtMs)
    const needed = Math.min(promised, this.#replicas.durableCopies ?? promised)
    if (dots.length === 0) {
      // From memory it may have been read, and replaced, before any disk had it.
      const isOver =
        this.#replicas.durableCopies !== undefined && this.#ledger.key(entry.key).isSuperseded(entry)
      if (entry.kind === 'put' && needed > 0 && !isOver)
        this.#violations.add('A6', `put ${entry.id} of ${entry.key} was acknowledged and is nowhere`)
      return
    }
    const copies = this.#replicas.credits(entry.key, begunAtMs)
    // The one durable copy of a buffered write may be a hint, while its W owners hold it in memory.
    const hintsCount = isSloppy || (entry.sloppy && this.#replicas.durableCopies !== undefined)
    const holders = this.#holders(entry, copies, hintsCount)
    if (holders.length >= needed || this.#book.wasCollected(entry.key, entry.id)) return
    const held = holders.length === 0 ? 'nobody' : holders.join(', ')
    this.#violations.add(
      'A6',
      `${entry.kind} ${entry.id} of ${entry.key} was acknowledged at w=${entry.w}, but only ${held} held it durably`,
    )
  }

  /** True if a disk other than that of `frail` holds the write or a successor, or the write was collected. */
  isKept(entry: WriteEntry, frail: string | undefined): boolean {
    if (this.#book.wasCollected(entry.key, entry.id)) return true
    const copies = this.#replicas.credits(entry.key, Number.POSITIVE_INFINITY)
    return this.#holders(entry, copies, true).some((node) => node !== frail)
  }

  /**
   * The context of a write's answer covers no value that its client has not seen, unless a delete or a replacing put that
   * it knows of may have removed that value. Otherwise its next write removes it where the successor is missing.
   */
  writtenContext(entry: WriteEntry, covered: readonly WriteEntry[]): void {
    const known = this.#history.closure(entry.key, [entry])
    const wrong = covered.find(
      // The latest copy of a repeated put wins, and it may be on no disk yet.
      (other) => other.kind === 'put' && !other.mayComeBack && !isAccountedFor(this.#ledger, other, known),
    )
    if (wrong === undefined) return
    const answer = `the answer to ${entry.kind} ${entry.id} of ${entry.key}`
    this.#violations.add('A2', `${answer} covers ${wrong.id}, which its client never saw`)
  }

  /** Checks that the coordinator holds a blind put without an operation id only once, however often it was sent. */
  tookItsPlace(entry: WriteEntry, { siblings }: ReadObject): void {
    const copies = siblings.filter((sibling) => this.#book.writeOf(sibling.dot) === entry).length
    if (copies > 1)
      this.#violations.add('A2', `the answer to put ${entry.id} of ${entry.key} holds it ${copies} times`)
  }

  /** The database said that nothing was written. */
  refused(entry: WriteEntry): void {
    if (this.#book.dotsOf(entry.id).size > 0)
      this.#violations.add(
        'A12',
        `${entry.kind} ${entry.id} of ${entry.key} was refused, and yet it was written`,
      )
  }

  /** Nodes that count for the write, or for something that has seen it. */
  #holders(entry: WriteEntry, copies: readonly Credit[], hintsCount: boolean): string[] {
    const has = (row: Uint8Array) => this.#has(entry, row)
    return copies
      .filter(({ rows, hinted }) => rows.some(has) || (hintsCount && hinted.some(has)))
      .map(({ node }) => node)
  }

  /** Nodes that certainly hold the write in rows of their own, as owners do. */
  #rows(entry: WriteEntry): number {
    return this.#holders(entry, this.#replicas.credits(entry.key, Number.POSITIVE_INFINITY), false).length
  }

  #has(entry: WriteEntry, row: Uint8Array): boolean {
    const object = this.#book.parse(row).object
    if ([...this.#book.dotsOf(entry.id)].some((dot) => object.clock.has(dot))) return true
    return entry.kind === 'delete' && this.#isGone(entry, object)
  }

  /**
   * True if the row has seen everything that a delete covers and keeps only tombstones of it. The delete then mints no
   * dot.
   */
  #isGone(entry: WriteEntry, { clock, siblings }: ReadObject): boolean {
    const live = new Set(siblings.filter(({ tombstone }) => !tombstone).map(({ dot }) => dot))
    return [...entry.covers].every((id) => {
      const dots = [...this.#book.dotsOf(id)]
      const forgotten = this.#book.wasCollected(entry.key, id)
      // A delete that found nothing to remove has none. Neither has a put that was acknowledged from memory, and is live there.
      if (dots.length === 0) return this.#ledger.find(id)?.kind === 'delete'
      return dots.some((dot) => !live.has(dot) && (forgotten || clock.has(dot)))
    })
  }

  /** Checks that the result of a read would survive a crash, unless rows are served from memory. */
  #mustBeDurable(key: string, seen: readonly WriteEntry[], sinceMs: number, where: string): void {
    if (this.#replicas.durableCopies !== undefined || seen.length === 0) return
    const copies = this.#replicas.credits(key, sinceMs)
    for (const entry of seen) {
      const isCollected = entry.kind === 'delete' && this.#book.wasCollected(key, entry.id)
      if (!isCollected && this.#holders(entry, copies, true).length === 0)
        this.#violations.add(
          'A6',
          `${where} of ${key} shows ${entry.kind} ${entry.id}, which nobody held durably`,
        )
    }
  }

  /**
   * Counts quorum reads that miss a write which an earlier one returned. That is allowed until the write is
   * acknowledged, since it may be on one replica only.
   */
  #lookBack(key: string, seen: readonly WriteEntry[], closure: Knowledge, begunAt: number): void {
    const before = this.#shown.get(key) ?? new Map<number, number>()
    this.#shown.set(key, before)
    for (const [id, answeredAt] of before) {
      if (answeredAt > begunAt) continue
      const entry = this.#ledger.find(id)
      if (entry === undefined || entry.kind === 'delete') continue
      if (!isAccountedFor(this.#ledger, entry, closure)) this.wentBack += 1
    }
    const now = this.#ledger.step()
    for (const entry of seen) if (!before.has(entry.id)) before.set(entry.id, now)
  }

  #identified(key: string, object: ReadObject | undefined, where: string): WriteEntry[] {
    const seen = new Map<number, WriteEntry>()
    for (const sibling of object?.siblings ?? []) {
      const entry = this.#book.identify(key, sibling, where)
      if (entry !== undefined) seen.set(entry.id, entry)
    }
    return [...seen.values()]
  }
}
