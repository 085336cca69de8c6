/**
 * Checks what documents show. Every change adds its number to the set `log`, so a document tells exactly which changes
 * it holds, also among those whose clients got no answer. Each counter must be the sum of the changes listed beside it.
 */
import { LAST_TIME_MS } from '../../../../src/common/encoding/iso-time.js'
import type { Excuse } from './excuses.js'
import { type Spread, whyMayMiss } from './spread.js'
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
  /** From `positionOf`. */
  readonly position?: readonly number[]
  /** The negated numbers of appends, so that their order is not the sorted one. */
  readonly list?: readonly number[]
  /** From `wholeOf`. A `set` also writes such fields into the document itself. */
  readonly desired?: object
  /** No field of the document. Infinity: never; undefined if it is missing. */
  readonly expiryMs?: number
  /** No field either: for the operator `update`. */
  readonly seen?: string
  readonly context?: Uint8Array
}

/** Two positions often share their first half. */
export function positionOf(id: number): number[] {
  return [id % 2, id + 2]
}

export function wholeOf(id: number): Record<string, number> {
  return { [`part ${id}`]: id, 'part of all': id }
}

export interface SentChange {
  readonly id: number
  readonly kind: 'count' | 'drop' | 'add' | 'remove' | 'note' | 'set' | 'replace' | 'move' | 'append'
  /** It has `create: false`, or is an update that has read a document. */
  readonly isConditional: boolean
  /** What an update (`move`, `append`) has read. */
  readonly read: Shown | undefined
  /** An item for `count` and `drop`, a tag for `add` and `remove`. */
  readonly target: string
  readonly amount: number
  readonly begunMs: number
  /** Why its first acknowledgement does not mean that it read a majority of the owners, and is on one. */
  mayBeMissed: Excuse | undefined
  /** Of its first attempt, if that was acknowledged. */
  spread?: Spread | undefined
  attempts: number
  /** Attempts that were refused with "nothing was written". */
  refusals: number
  ackedMs: number
  /** The clock of the node that took its last attempt. */
  wallMs: number
  /** The earliest expiry that an attempt has asked for. */
  askedExpiryMs: number
  /** Attempts that have named an expiry. */
  namings: number
  /** The earliest expiry among the versions in its answer; 0 without an answer. */
  answerExpiryMs: number
  /** The log in the answer. Its coordinator had seen no more than this. */
  answerLog: ReadonlySet<number> | undefined
}

/** A delete or a `set`. */
export interface Removal {
  readonly begunMs: number
  /** Of a `set`. It has removed nothing from a document that lacks it. */
  readonly change: SentChange | undefined
  mayBeMissed: Excuse | undefined
  /** Once it is acknowledged. */
  spread?: Spread | undefined
  ackedMs: number
  /** It removes no change that begins later. */
  endedMs: number
  isRefused: boolean
}

/** A touch that a strict quorum has acknowledged. */
interface Touch {
  readonly begunMs: number
  readonly ackedMs: number
  readonly expiryMs: number
  /** The log in its answer. */
  readonly log: readonly number[]
}

export interface DocumentRead {
  readonly log: readonly number[]
  readonly begunMs: number
  /** Why it may lack what quorums have acknowledged. */
  readonly mayBeOld: Excuse | undefined
  /** The furthest that any node's clock has come. */
  readonly latestClockMs: number
  /** The replicas have converged and no write was lost, so it owes every acknowledged change. */
  readonly isFinal?: boolean
  /** The change that it is the answer to. */
  readonly own?: SentChange
}

export interface DocumentKind {
  /** Its expiries come within the run, so changes go with them. */
  readonly isShortLived: boolean
}

const REMOVED_BY = { count: 'drop', add: 'remove', note: 'note' } as const

/** Why a read of a majority that began then may miss the change. A repeat may take the first attempt back. */
function whyMissed(change: SentChange, begunMs: number, mayBeOld?: Excuse): Excuse | undefined {
  return whyMayMiss(
    change.attempts === 1 ? change.spread : undefined,
    { begunMs, mayBeOld },
    change.mayBeMissed,
  )
}

export class DocumentCheck {
  readonly key: string
  readonly changes: SentChange[] = []
  readonly kind: DocumentKind
  /** The last answer had no expiry, so the next change names one. */
  needsExpiry = true
  readonly #sentRemovals: Removal[] = []
  /** When each change that names an expiry was acknowledged; Infinity if it was not. */
  readonly #shortenedMs: number[] = []
  readonly #touches: Touch[] = []
  readonly #violations: Violations

  constructor(key: string, violations: Violations, kind: DocumentKind) {
    this.key = key
    this.kind = kind
    this.#violations = violations
  }

  /** Call before any request that reads the document. */
  readBegins(): void {
    for (const { spread } of [...this.changes, ...this.#sentRemovals]) spread?.look()
  }

  /** A delete or a `set` begins. The caller fills in its outcome. */
  removing(begunMs: number, change?: SentChange): Removal {
    const never = Number.POSITIVE_INFINITY
    const removal = {
      begunMs,
      change,
      mayBeMissed: undefined,
      ackedMs: never,
      endedMs: never,
      isRefused: false,
    }
    this.#sentRemovals.push(removal)
    return removal
  }

  get #removals(): Removal[] {
    return this.#sentRemovals.filter(({ isRefused }) => !isRefused)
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

  /** A read of a majority of the owners that began then. `latestClockMs` is the furthest that any node's clock has come. */
  keepsTouches(shown: Shown, begunMs: number, latestClockMs: number, where: string): void {
    const sinceMs = Math.max(...this.#shortenedMs, ...this.#removals.map(({ endedMs }) => endedMs))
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
  shown(shown: Shown, nowMs: number, where: string): void {
    const log = new Set(shown.log)
    for (const removal of this.#removals)
      if (log.has(removal.change?.id ?? -1)) removal.endedMs = Math.min(removal.endedMs, nowMs)
    for (const id of log) {
      const change = this.changes[id]
      if (change === undefined || change.refusals === change.attempts)
        this.#wrong(where, `holds change ${id}, which was refused or never sent`)
    }
    this.#isSum(shown.total, shown.log, where, 'the total')
    for (const [item, { count, by = [] }] of Object.entries(shown.items ?? {}))
      this.#isSum(count, by, where, item)
    this.#checkWholes(shown, where)
    if (this.#removals.length > 0 || this.kind.isShortLived) return
    const held = this.changes.filter(({ id }) => log.has(id))
    if (held.length === 0 && shown.expiryMs !== undefined)
      this.#wrong(where, 'exists, though no change has created it')
    // Only a set, a delete or an expiry could have taken it away again.
    const named = held.find(({ namings, attempts }) => namings === attempts)
    if (named !== undefined && shown.expiryMs! >= LAST_TIME_MS)
      this.#wrong(where, `never expires, though it holds change ${named.id}, which has named an expiry`)
    this.#checkHeld(held, shown, where)
    for (const change of held) this.#checkItem(change, shown, log, where)
    for (const tag of new Set(held.flatMap(({ kind, target }) => (kind === 'add' ? [target] : []))))
      this.#checkTag(tag, shown, log, where)
    this.#checkNote(shown, log, where)
  }

  /** A read or a write shows all that was acknowledged before it began, and nothing that was deleted by then. */
  isFresh(read: DocumentRead, where: string): void {
    const log = new Set(read.log)
    const lost = this.changes.filter((change) => !log.has(change.id) && !this.#whyMayLack(change, read))
    if (lost.length > 0) this.#wrong(where, `lacks the acknowledged changes ${lost.map(({ id }) => id)}`)
    const back = this.changes.filter(
      (change) =>
        log.has(change.id) &&
        this.#deletesOf(change, read).some((one) => !this.#whyMayShow(change, one, read)),
    )
    if (back.length > 0) this.#wrong(where, `has the changes ${back.map(({ id }) => id)}, which were deleted`)
    const left = this.changes.filter((change) => log.has(change.id) && this.#mustLose(change, read))
    if (left.length > 0)
      this.#wrong(where, `has the changes ${left.map(({ id }) => id)}, though a delete wins over them`)
  }

  /** A majority of the owners has refused an update as too late, although it has all that the update had read. */
  refusedUpdate({ read, begunMs }: SentChange, where: string): void {
    if (this.kind.isShortLived || this.#removals.length > 0) return
    const isStored = (id: number) =>
      this.changes[id]!.mayBeMissed === undefined && this.changes[id]!.ackedMs < begunMs
    if (read!.log.every(isStored)) this.#wrong(where, 'counts as deleted, and nobody has deleted it')
  }

  /** Judges the read again without one of its changes, and with one that was deleted. */
  falsify(read: DocumentRead): void {
    const without = ({ id }: SentChange) => ({ ...read, log: read.log.filter((other) => other !== id) })
    this.#violations.falsify(
      'documents',
      this.changes.filter(({ id }) => read.log.includes(id)),
      (change) => this.isFresh(without(change), ''),
      (change) => this.#whyMayLack(change, without(change)),
    )
    this.#violations.falsify(
      'deleted documents',
      this.changes.filter(
        (change) => !read.log.includes(change.id) && this.#deletesOf(change, read).length > 0,
      ),
      ({ id }) => this.isFresh({ ...read, log: [...read.log, id] }, ''),
      (change) => this.#whyMayShow(change, this.#deletesOf(change, read)[0]!, read),
    )
  }

  #whyMayLack(change: SentChange, read: DocumentRead): Excuse | undefined {
    const { log, begunMs, mayBeOld, isFinal, own } = read
    if (change.ackedMs >= begunMs && change !== own) return 'not acknowledged'
    if (this.#mayHaveExpired(change, read)) return 'expired'
    const mayRemove = (removal: Removal) =>
      removal.change !== change &&
      removal.endedMs >= change.begunMs &&
      (removal.change === undefined || log.includes(removal.change.id))
    const excuse = isFinal || change === own ? undefined : whyMissed(change, begunMs, mayBeOld)
    if (excuse !== undefined || this.#removals.some(mayRemove)) return excuse ?? 'replaced without a context'
    const mayBeUnknown = (removal: Removal) =>
      removal.change === undefined &&
      (removal.ackedMs >= change.begunMs || (removal.mayBeMissed ?? change.mayBeMissed) !== undefined)
    return change.isConditional && this.#removals.some(mayBeUnknown) ? 'delete wins' : undefined
  }

  /**
   * A change lives until the expiry in its answer, or an earlier one that a later change sets. A conditional change also
   * goes with what it was made on, and a repeat with its other attempt.
   */
  #mayHaveExpired(change: SentChange, { latestClockMs }: DocumentRead): boolean {
    if (!this.kind.isShortLived) return false
    if (change.answerExpiryMs <= latestClockMs) return true
    const goesWith = ({ ackedMs, attempts }: SentChange) =>
      change.isConditional || change.attempts > 1 || ackedMs >= change.begunMs || attempts > 1
    return this.changes.some((other) => other.askedExpiryMs <= latestClockMs && goesWith(other))
  }

  /** True if a conditional change has built on an ordinary one that a delete has certainly seen. */
  #mustLose(change: SentChange, read: DocumentRead): boolean {
    if (this.kind.isShortLived) return false
    if (!change.isConditional || this.#sentRemovals.length === 0 || this.#whyMayOutlast(change) !== undefined)
      return false
    return [change.read?.log ?? [], [...(change.answerLog ?? [])]].some((log) => {
      const held = log.map((id) => this.changes[id]!)
      // An update that has read after the delete tells its node of it, though that node still shows the old fields.
      const isKnown = (removal: Removal, base: SentChange) =>
        held.some(
          (other) =>
            other.isConditional &&
            other.begunMs > removal.begunMs &&
            other.read?.log.includes(base.id) === false,
        )
      const isDeleted = (base: SentChange) =>
        this.#deletesOf(base, read).some(
          (one) => one.change === undefined && !this.#whyMayShow(base, one, read) && !isKnown(one, base),
        )
      return held.some((base) => !base.isConditional && isDeleted(base))
    })
  }

  #whyMayOutlast({ attempts }: SentChange): Excuse | undefined {
    return attempts > 1 ? 'repeated change' : undefined
  }

  /** No position and no replaced object is a mixture. */
  #checkWholes(shown: Shown, where: string): void {
    const { position, desired = {} } = shown
    if (position !== undefined && `${position}` !== `${positionOf(position[1]! - 2)}`)
      this.#wrong(where, `has the position [${position}], which nobody wrote`)
    for (const object of [shown, desired]) {
      const parts = Object.entries(object).filter(([name]) => name.startsWith('part '))
      if (parts.length > 0 && `${parts}` !== `${Object.entries(wholeOf(parts[0]![1]))}`)
        this.#wrong(where, `has a mixture of replaces: ${parts.join('; ')}`)
    }
  }

  /** Every append shows once, and of moves and replaces one stays. */
  #checkHeld(held: readonly SentChange[], { list = [], position, desired }: Shown, where: string): void {
    const idsOf = (wanted: SentChange['kind']) => held.flatMap(({ id, kind }) => (kind === wanted ? id : []))
    if (`${list.map((element) => -element).sort((a, b) => a - b)}` !== `${idsOf('append')}`)
      this.#wrong(where, `has the list [${list}] after the appends ${idsOf('append')}`)
    if (position === undefined && idsOf('move').length > 0) this.#wrong(where, 'has lost its position')
    if (Object.keys(desired ?? {}).length === 0 && idsOf('replace').length > 0)
      this.#wrong(where, 'has lost all replaces')
  }

  /** The deletes and sets that began after the change was acknowledged, and were acknowledged before the read. */
  #deletesOf(change: SentChange, read: DocumentRead): Removal[] {
    return this.#sentRemovals.filter(
      ({ begunMs, ackedMs }) => change.ackedMs < begunMs && ackedMs < read.begunMs,
    )
  }

  /** What a delete or a `set` had certainly seen stays gone, whatever was changed at the same moment. */
  #whyMayShow(change: SentChange, removal: Removal, read: DocumentRead): Excuse | undefined {
    if (this.#mayHaveExpired(change, read)) return 'expired'
    if (change.attempts > 1) return 'repeated change'
    const { begunMs, mayBeMissed, spread } = removal
    return whyMayMiss(spread, read, mayBeMissed) ?? whyMissed(change, begunMs, mayBeMissed)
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
    if (change.mayBeMissed !== undefined || change.attempts > 1) return false
    return this.#removalsOf(change).some(
      ({ id, mayBeMissed, begunMs }) => log.has(id) && mayBeMissed === undefined && begunMs > change.ackedMs,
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
