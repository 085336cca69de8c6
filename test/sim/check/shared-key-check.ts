/**
 * Judges keys on which clients mix all operations. Each put, set and change adds a field named after its number, so a
 * read tells exactly which writes it shows, as plain values or in a document.
 *
 *   nothing is made up     no write that was refused or never sent, and no value after its expiry
 *   nothing is lost        an acknowledged write is shown, unless something may have removed it or it may have expired
 *   nothing comes back     a write that an acknowledged removal had to see is not shown, unless a change raced that removal
 */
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
  /** Only owners counted. */
  readonly isStrict: boolean
  /** For a put: the writes that its context had shown. */
  readonly seen: readonly number[]
  readonly begunMs: number
  /** The end that it asked for. */
  expiryMs: number
  /** Infinity unless it was acknowledged. */
  ackedMs: number
  isRefused: boolean
}

export interface SharedRead {
  readonly shown: readonly number[]
  readonly begunMs: number
  /** The latest time that any clock has shown. */
  readonly latestWallMs: number
  /** Which acknowledged writes it must reflect. `all`: replicas have converged. */
  readonly owes: 'none' | 'strict' | 'all'
}

export class SharedKeyCheck {
  readonly key: string
  readonly writes: SharedWrite[] = []
  readonly #violations: Violations

  constructor(key: string, violations: Violations) {
    this.key = key
    this.#violations = violations
  }

  read(read: SharedRead, where: string): void {
    const sent = this.writes.filter(({ isRefused }) => !isRefused)
    for (const id of read.shown)
      if (!sent.some((write) => write.id === id))
        this.#violations.add('A12', `${where} shows write ${id}, which was refused or is not of ${this.key}`)
    if (read.owes === 'none') return
    const isOwed = ({ isStrict, ackedMs }: SharedWrite) =>
      ackedMs < read.begunMs && (isStrict || read.owes === 'all')
    for (const write of sent) {
      const { id, kind } = write
      if (read.shown.includes(id)) {
        const removal = sent.find((other) => isOwed(other) && hasRemoved(other, write, sent))
        if (removal !== undefined)
          this.#violations.add(
            'A3',
            `${where} shows ${kind} ${id}, which ${removal.kind} ${removal.id} had removed`,
          )
      } else if (kind !== 'delete' && isOwed(write)) {
        const mayBeGone = (other: SharedWrite) =>
          mayRemove(other, write) || mayEnd(other, write, read.latestWallMs)
        if (!sent.some(mayBeGone)) this.#violations.add('A1', `${where} lacks acknowledged ${kind} ${id}`)
      }
    }
  }
}

function mayRemove(other: SharedWrite, write: SharedWrite): boolean {
  if (other.kind === 'put') return other.seen.includes(write.id)
  return other !== write && other.kind !== 'change' && other.ackedMs > write.begunMs
}

/** A change keeps the expiry of what it changes, and may give its own to all of the document. */
function mayEnd(other: SharedWrite, write: SharedWrite, wallMs: number): boolean {
  return other.expiryMs <= wallMs && (other === write || other.kind === 'change' || write.kind === 'change')
}

/** A change that has not seen a removal writes the whole document again, and so wins over it. */
function hasRemoved(removal: SharedWrite, write: SharedWrite, all: readonly SharedWrite[]): boolean {
  if (removal.kind === 'change' || !removal.isStrict || !write.isStrict || write.ackedMs >= removal.begunMs)
    return false
  if (removal.kind === 'put')
    return removal.seen.includes(write.id) && all.every(({ kind }) => kind !== 'change')
  const isApart = ({ isStrict, begunMs, ackedMs }: SharedWrite) =>
    isStrict && (ackedMs < removal.begunMs || begunMs > removal.ackedMs)
  return all.every((other) => other.kind !== 'change' || isApart(other))
}
