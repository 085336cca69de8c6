/**
 * Checks what documents show. Every change adds its number to the set `log`, so a document tells exactly which changes
 * it holds, also among those whose clients got no answer. Each counter must be the sum of the changes listed beside it.
 */
import type { Violations } from './violation.js'

export const DOCUMENTS = 'documents~'

export function isDocumentRow(engineKey: string): boolean {
  return engineKey.includes(DOCUMENTS)
}

export interface Shown {
  readonly log: readonly number[]
  readonly total?: number
  readonly items?: Readonly<Record<string, { readonly count?: number; readonly by?: readonly number[] }>>
  readonly tags?: readonly string[]
  readonly note?: number
  /** No field of the document. Infinity: never; undefined if it is missing. */
  readonly expiryMs?: number
}

export interface SentChange {
  readonly id: number
  readonly kind: 'count' | 'drop' | 'add' | 'remove' | 'note' | 'set'
  /** An item for `count` and `drop`, a tag for `add` and `remove`. */
  readonly target: string
  readonly amount: number
  readonly begunMs: number
  /** All attempts asked for a strict quorum. */
  readonly isStrict: boolean
  attempts: number
  /** Attempts that were refused with "nothing was written". */
  refusals: number
  ackedMs: number
  /** The clock of the node that took its last attempt. */
  wallMs: number
  /** The log in the answer. Its coordinator had seen no more than this. */
  answerLog: ReadonlySet<number> | undefined
}

/** A delete or a `set`. */
interface Removal {
  readonly begunMs: number
  readonly isStrict: boolean
  ackedMs: number
}

/** A touch that a strict quorum has acknowledged. */
interface Touch {
  readonly begunMs: number
  readonly ackedMs: number
  readonly expiryMs: number
  /** The log in its answer. */
  readonly log: readonly number[]
}

export interface DocumentKind {
  /** Strict quorums meet: no disk loses anything. */
  readonly isSound: boolean
  /** No node runs a release whose deletes and touches lose against concurrent changes. */
  readonly isUpgraded: boolean
  /** Its expiries come within the run, so any change may be gone. */
  readonly isShortLived: boolean
}

const REMOVED_BY = { count: 'drop', add: 'remove', note: 'note' } as const

export class DocumentCheck {
  readonly key: string
  readonly changes: SentChange[] = []
  readonly kind: DocumentKind
  /** The last answer had no expiry, so the next change names one. */
  needsExpiry = true
  /** Changes that began before one of these was acknowledged may be gone. */
  readonly #removals: Removal[] = []
  /** When each write that may shorten the life was acknowledged; Infinity if it was not. */
  readonly #shortenedMs: number[] = []
  readonly #touches: Touch[] = []
  readonly #violations: Violations

  constructor(key: string, violations: Violations, kind: DocumentKind) {
    this.key = key
    this.kind = kind
    this.#violations = violations
  }

  /** A delete or a `set` begins. Call the result when it is acknowledged. */
  removing(begunMs: number, isStrict: boolean): (nowMs: number) => void {
    const removal = { begunMs, isStrict, ackedMs: Number.POSITIVE_INFINITY }
    const shortened = this.shortening()
    this.#removals.push(removal)
    return (nowMs) => {
      removal.ackedMs = nowMs
      shortened(nowMs)
    }
  }

  /** A change that names an expiry begins. Call the result when it is acknowledged. */
  shortening(): (nowMs: number) => void {
    const index = this.#shortenedMs.push(Number.POSITIVE_INFINITY) - 1
    return (nowMs) => {
      this.#shortenedMs[index] = nowMs
    }
  }

  touched(touch: Touch): void {
    this.#touches.push(touch)
  }

  /** A strict read that began then. `latestClockMs` is the furthest that any node's clock has come. */
  keepsTouches(shown: Shown, begunMs: number, latestClockMs: number, where: string): void {
    if (!this.kind.isSound || !this.kind.isUpgraded) return
    const sinceMs = Math.max(...this.#shortenedMs)
    for (const touch of this.#touches) {
      if (touch.begunMs <= sinceMs || touch.ackedMs >= begunMs || touch.expiryMs <= latestClockMs) continue
      if ((shown.expiryMs ?? 0) < touch.expiryMs)
        this.#wrong(where, `expires at ${shown.expiryMs}, though it was touched until ${touch.expiryMs}`)
      // What was repeated may have been taken back for another attempt, which has expired.
      const lost = touch.log.filter((id) => !shown.log.includes(id) && this.changes[id]!.attempts === 1)
      if (lost.length > 0 && this.#removals.length === 0)
        this.#wrong(where, `has lost the changes ${lost}, which a touch had extended`)
    }
  }

  /** Holds for any state, however old. */
  shown(shown: Shown, where: string): void {
    const log = new Set(shown.log)
    for (const id of log) {
      const change = this.changes[id]
      if (change === undefined || change.refusals === change.attempts)
        this.#wrong(where, `holds change ${id}, which was refused or never sent`)
    }
    this.#isSum(shown.total, shown.log, where, 'the total')
    for (const [item, { count, by = [] }] of Object.entries(shown.items ?? {}))
      this.#isSum(count, by, where, item)
    if (this.#removals.length > 0 || this.kind.isShortLived) return
    const held = this.changes.filter(({ id }) => log.has(id))
    for (const change of held) this.#checkItem(change, shown, log, where)
    for (const tag of new Set(held.flatMap(({ kind, target }) => (kind === 'add' ? [target] : []))))
      this.#checkTag(tag, shown, log, where)
    this.#checkNote(shown, log, where)
  }

  /** A strict read or write that began then shows all that strict quorums had acknowledged. */
  isFresh({ log }: Shown, begunMs: number, where: string): void {
    if (!this.kind.isSound) return
    this.#holds(log, where, ({ isStrict, ackedMs }) => isStrict && ackedMs < begunMs)
    this.#lacksRemoved(log, begunMs, where)
  }

  /** After the faults, when all replicas are equal. */
  isComplete({ log }: Shown, where: string): void {
    this.#holds(log, where, ({ ackedMs }) => Number.isFinite(ackedMs))
    if (this.kind.isSound) this.#lacksRemoved(log, Number.POSITIVE_INFINITY, where)
  }

  /** What a delete or a `set` had certainly seen stays gone, whatever was changed at the same moment. */
  #lacksRemoved(log: readonly number[], begunMs: number, where: string): void {
    if (!this.kind.isUpgraded || this.kind.isShortLived) return
    const done = this.#removals.filter(({ isStrict, ackedMs }) => isStrict && ackedMs < begunMs)
    const sinceMs = Math.max(...done.map((removal) => removal.begunMs))
    const back = this.changes.filter(
      ({ id, isStrict, attempts, ackedMs }) =>
        isStrict && attempts === 1 && ackedMs < sinceMs && log.includes(id),
    )
    if (back.length > 0) this.#wrong(where, `has the changes ${back.map(({ id }) => id)}, which were deleted`)
  }

  #holds(log: readonly number[], where: string, isDue: (change: SentChange) => boolean): void {
    if (this.kind.isShortLived) return
    const held = new Set(log)
    const removedMs = Math.max(...this.#removals.map(({ ackedMs }) => ackedMs))
    const lost = this.changes.filter(
      (change) => isDue(change) && change.begunMs > removedMs && !held.has(change.id),
    )
    if (lost.length > 0) this.#wrong(where, `lacks the acknowledged changes ${lost.map(({ id }) => id)}`)
  }

  #isSum(count: number | undefined, ids: readonly number[], where: string, what: string): void {
    const sum = ids.reduce((all, id) => all + (this.changes[id]?.amount ?? 0), 0)
    if ((count ?? 0) !== sum)
      this.#wrong(where, `has ${count} for ${what}, but its changes add up to ${sum}: ${ids}`)
  }

  #checkItem(change: SentChange, { items }: Shown, log: ReadonlySet<number>, where: string): void {
    if (change.kind !== 'count') return
    const isThere = items?.[change.target]?.by?.includes(change.id) === true
    if (isThere && this.#wasRemoved(change, log))
      this.#wrong(where, `still counts change ${change.id}, which was removed`)
    if (!isThere && !this.#mayBeRemoved(change))
      this.#wrong(where, `has lost change ${change.id}, which no removal had seen`)
  }

  #checkTag(tag: string, { tags = [] }: Shown, log: ReadonlySet<number>, where: string): void {
    const adds = this.changes.filter(
      ({ id, kind, target }) => kind === 'add' && target === tag && log.has(id),
    )
    if (tags.includes(tag) && adds.every((add) => this.#wasRemoved(add, log)))
      this.#wrong(where, `still has the tag ${tag}, which was removed`)
    // An attempt of a repeated add replaces the adds before it, and may then be taken back.
    const isPlain = adds.every(({ attempts }) => attempts === 1)
    if (!tags.includes(tag) && isPlain && adds.some((add) => !this.#mayBeRemoved(add)))
      this.#wrong(where, `has lost the tag ${tag}, though no removal had seen every add`)
  }

  /** A note loses to one that is later than all it had seen, even if that one was replaced by a slower clock since. */
  #checkNote({ note }: Shown, log: ReadonlySet<number>, where: string): void {
    const notes = this.changes.filter(({ id, kind }) => kind === 'note' && log.has(id))
    if (notes.length === 0) return
    if (note === undefined || !log.has(note)) return this.#wrong(where, `has the note ${note}`)
    const { answerLog } = this.changes[note]!
    const seen = this.changes.filter(({ id, kind }) => kind === 'note' && answerLog?.has(id) !== false)
    const mostStamp = Math.max(...seen.map(({ wallMs }) => wallMs)) + seen.length
    const later = notes.find(({ wallMs }) => wallMs > mostStamp)
    if (later !== undefined) this.#wrong(where, `shows note ${note}, though ${later.id} is later`)
    if (this.#wasRemoved(this.changes[note]!, log))
      this.#wrong(where, `shows note ${note}, which was replaced`)
  }

  #removalsOf({ id, kind, target }: SentChange): SentChange[] {
    const removing = REMOVED_BY[kind as keyof typeof REMOVED_BY]
    return this.changes.filter(
      (other) => other.kind === removing && other.target === target && other.id !== id,
    )
  }

  /** A removal in the log has certainly seen the change. It may have missed a further attempt. */
  #wasRemoved(change: SentChange, log: ReadonlySet<number>): boolean {
    if (!this.kind.isSound || !change.isStrict || change.attempts > 1) return false
    return this.#removalsOf(change).some(
      ({ id, isStrict, begunMs }) => log.has(id) && isStrict && begunMs > change.ackedMs,
    )
  }

  #mayBeRemoved(change: SentChange): boolean {
    return this.#removalsOf(change).some(
      ({ attempts, refusals, answerLog }) =>
        refusals < attempts && (attempts > 1 || answerLog?.has(change.id) !== false),
    )
  }

  #wrong(where: string, what: string): void {
    this.#violations.add('documents', `${this.key} in ${where} ${what}`)
  }
}
