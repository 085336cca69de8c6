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
}

export interface SentChange {
  readonly id: number
  readonly kind: 'count' | 'drop' | 'add' | 'remove' | 'note'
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

const REMOVED_BY = { count: 'drop', add: 'remove', note: 'note' } as const

export class DocumentCheck {
  readonly key: string
  readonly changes: SentChange[] = []
  /** When each delete was acknowledged; Infinity if it was not. Changes that began before may be gone. */
  readonly #deletedMs: number[] = []
  readonly #violations: Violations
  /** Strict quorums meet: no disk loses anything. */
  readonly #isSound: boolean

  constructor(key: string, violations: Violations, isSound: boolean) {
    this.key = key
    this.#violations = violations
    this.#isSound = isSound
  }

  /** A delete begins. Call the result when it is acknowledged. */
  deleting(): (nowMs: number) => void {
    const index = this.#deletedMs.push(Number.POSITIVE_INFINITY) - 1
    return (nowMs) => {
      this.#deletedMs[index] = nowMs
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
    if (this.#deletedMs.length > 0) return
    const held = this.changes.filter(({ id }) => log.has(id))
    for (const change of held) this.#checkItem(change, shown, log, where)
    for (const tag of new Set(held.flatMap(({ kind, target }) => (kind === 'add' ? [target] : []))))
      this.#checkTag(tag, shown, log, where)
    this.#checkNote(shown, log, where)
  }

  /** A strict read or write that began then shows all that strict quorums had acknowledged. */
  isFresh({ log }: Shown, begunMs: number, where: string): void {
    if (this.#isSound) this.#holds(log, where, ({ isStrict, ackedMs }) => isStrict && ackedMs < begunMs)
  }

  /** After the faults, when all replicas are equal. */
  isComplete({ log }: Shown, where: string): void {
    this.#holds(log, where, ({ ackedMs }) => Number.isFinite(ackedMs))
  }

  #holds(log: readonly number[], where: string, isDue: (change: SentChange) => boolean): void {
    const held = new Set(log)
    const lost = this.changes.filter(
      (change) => isDue(change) && change.begunMs > Math.max(...this.#deletedMs) && !held.has(change.id),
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
    if (!this.#isSound || !change.isStrict || change.attempts > 1) return false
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
