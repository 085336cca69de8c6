/**
 * Judges keys on which clients mix all operations. Each put, set and change adds a field named after its number, so a
 * read tells exactly which writes it shows, as plain values or in a document.
 *
 *   nothing is made up     no write that was refused or never sent, and no value after its expiry
 *   nothing is lost        an acknowledged write is shown, unless something may have removed it or it may have expired
 *   nothing comes back     a write that an acknowledged removal had to see is not shown, unless a change raced that removal
 */
import type { Copies } from './copies.js'
import type { Excuse } from './excuses.js'
import { type Spread, whyMayMiss } from './spread.js'
import type { Violations } from './violation.js'

export const SHARED = 'shared~'

export function isShared(engineKey: string): boolean {
  return engineKey.includes(SHARED)
}

export function fieldOf(id: number): string {
  return `#${id}#`
}

/** The writes in a value, also in the stored form of a document. */
export function writesIn(value: Uint8Array): number[] {
  const text = Buffer.from(value).toString('latin1')
  return Array.from(text.matchAll(/#(\d{1,4})#/g), ([, id]) => Number(id))
}

/** Times are virtual. */
export interface SharedWrite {
  readonly id: number
  readonly kind: 'put' | 'set' | 'delete' | 'change'
  /** Why it may have missed other writes, and quorum reads may miss it. */
  mayBeMissed: Excuse | undefined
  /** Once it is acknowledged. */
  spread?: Spread | undefined
  /** For a put: the writes that its context had shown. */
  readonly seen: readonly number[]
  readonly begunMs: number
  /** The end that it asked for. */
  expiryMs: number
  /** Infinity unless it was acknowledged. */
  ackedMs: number
  /** For a set or a delete: it removes no write that begins later. */
  endedMs: number
  isRefused: boolean
}

export interface SharedRead {
  readonly shown: readonly number[]
  readonly begunMs: number
  /** The latest time that any clock has shown. */
  readonly latestWallMs: number
  /** Why it may lack any write. */
  readonly mayBeOld: Excuse | undefined
  /** The replicas have converged, so it owes sloppy writes too. */
  readonly isFinal: boolean
}

export class SharedKeyCheck {
  readonly key: string
  readonly writes: SharedWrite[] = []
  readonly #violations: Violations
  readonly #copies: Copies

  constructor(key: string, violations: Violations, copies: Copies) {
    this.#copies = copies
    this.key = key
    this.#violations = violations
  }

  /** Call before any request that reads the key. */
  readBegins(): void {
    for (const { spread } of this.writes) spread?.look()
  }

  read(read: SharedRead, where: string): void {
    const sent = this.#sent
    for (const id of read.shown)
      if (!sent.some((write) => write.id === id))
        this.#violations.add('A12', `${where} shows write ${id}, which was refused or is not of ${this.key}`)
    for (const write of sent) {
      const { id, kind } = write
      if (read.shown.includes(id)) {
        const removal = this.#removalsOf(write, read).find((one) => !this.#whyMayShow(write, one, read))
        if (removal !== undefined)
          this.#violations.add(
            'A3',
            `${where} shows ${kind} ${id}, which ${removal.kind} ${removal.id} had removed`,
          )
      } else if (kind !== 'delete' && !this.#hasSuccessor(write, read) && !this.#whyMayLack(write, read))
        this.#violations.add('A1', `${where} lacks acknowledged ${kind} ${id}`)
    }
  }

  /** Judges the read again without one of its writes, and with one that was removed. */
  falsify(read: SharedRead): void {
    const { shown } = read
    this.#violations.falsify(
      'shared keys',
      this.#sent.filter((write) => shown.includes(write.id) && !this.#hasSuccessor(write, read)),
      (write) => this.read({ ...read, shown: shown.filter((id) => id !== write.id) }, ''),
      (write) => this.#whyMayLack(write, read),
    )
    const isRemoved = (write: SharedWrite) =>
      write.kind !== 'delete' && !shown.includes(write.id) && this.#removalsOf(write, read).length > 0
    this.#violations.falsify(
      'deleted shared keys',
      this.#sent.filter(isRemoved),
      ({ id }) => this.read({ ...read, shown: [...shown, id] }, ''),
      (write) => this.#whyMayShow(write, this.#removalsOf(write, read)[0]!, read),
    )
  }

  get #sent(): SharedWrite[] {
    return this.writes.filter(({ isRefused }) => !isRefused)
  }

  #putsOver({ id }: SharedWrite): SharedWrite[] {
    return this.#sent.filter(({ seen }) => seen.includes(id))
  }

  #hasSuccessor(write: SharedWrite, read: SharedRead): boolean {
    return this.#putsOver(write).some((put) => read.shown.includes(put.id) || this.#hasSuccessor(put, read))
  }

  #whyMayLack(write: SharedWrite, read: SharedRead): Excuse | undefined {
    if (write.ackedMs >= read.begunMs) return 'not acknowledged'
    // A change builds on earlier writes, and may be lost with them.
    const sinceMs = write.kind === 'change' ? 0 : write.begunMs
    const mayBeOld = this.#copies.excuseFor(sinceMs, read.mayBeOld)
    const ofWrite = this.#copies.excuseFor(sinceMs, read.isFinal ? undefined : write.mayBeMissed)
    return (
      whyMayMiss(write.spread, { begunMs: read.begunMs, mayBeOld }, ofWrite) ?? this.#whyGone(write, read)
    )
  }

  /** Why the write, or a put that had seen it, may have been removed. */
  #whyGone(write: SharedWrite, read: SharedRead): Excuse | undefined {
    const mayRemove = (other: SharedWrite) =>
      other !== write && (other.kind === 'set' || other.kind === 'delete') && other.endedMs > write.begunMs
    if (this.#sent.some(mayRemove)) return 'replaced without a context'
    if (this.#sent.some((other) => mayEnd(other, write, read.latestWallMs))) return 'expired'
    return this.#putsOver(write)
      .map((put) => this.#whyGone(put, read))
      .find((excuse) => excuse !== undefined)
  }

  /** The writes that were acknowledged before the read, began after `write` was, and were meant to remove it. */
  #removalsOf(write: SharedWrite, read: SharedRead): SharedWrite[] {
    return this.writes.filter(
      ({ kind, seen, begunMs, ackedMs }) =>
        ackedMs < read.begunMs &&
        write.ackedMs < begunMs &&
        (kind === 'put' ? seen.includes(write.id) : kind !== 'change'),
    )
  }

  /** A change that has not seen a removal writes the whole document again, and so wins over it. */
  #whyMayShow(write: SharedWrite, removal: SharedWrite, read: SharedRead): Excuse | undefined {
    // A put removes what its context has seen. The others remove what they have read, and no hint makes up for that.
    const isPut = removal.kind === 'put'
    const whyUnseen = (other: SharedWrite) =>
      whyMissed(other, removal.begunMs, isPut ? undefined : removal.mayBeMissed)
    const excuse = whyMissed(removal, read.begunMs, read.mayBeOld) ?? whyUnseen(write)
    if (excuse !== undefined) return excuse
    const isApart = (change: SharedWrite) =>
      change.begunMs > removal.ackedMs
        ? !change.mayBeMissed && !whyMissed(removal, change.begunMs)
        : !isPut && change.ackedMs < removal.begunMs && !whyUnseen(change)
    return this.#sent.every((other) => other.kind !== 'change' || isApart(other))
      ? undefined
      : 'change beside a delete'
  }
}

/** Why a read of a majority that began then may miss the write. */
function whyMissed(
  { spread, mayBeMissed }: SharedWrite,
  begunMs: number,
  mayBeOld?: Excuse,
): Excuse | undefined {
  return whyMayMiss(spread, { begunMs, mayBeOld }, mayBeMissed)
}

/** A change keeps the expiry of what it changes, and may give its own to all of the document. */
function mayEnd(other: SharedWrite, write: SharedWrite, wallMs: number): boolean {
  return other.expiryMs <= wallMs && (other === write || other.kind === 'change' || write.kind === 'change')
}
