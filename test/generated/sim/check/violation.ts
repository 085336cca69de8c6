/** The checkers' findings: which invariant was broken, and how. */
import { Counters } from '../counters.js'
import type { Excuse } from './excuses.js'

export const INVARIANTS = {
  A1: 'an acknowledged write was lost',
  A2: 'siblings are not exactly the concurrent writes',
  A3: 'a deleted value came back',
  A4: 'replicas did not converge after everything was healed',
  A5: 'the cluster did not serve although enough nodes could be reached',
  A6: 'an acknowledgement was given without enough durable copies',
  A7: 'one dot stands for two values',
  A8: 'a hint was given up before its target had what was kept for it, or never delivered',
  A9: 'two copies of a key are on one machine',
  A11: 'a bound was exceeded',
  A12: 'bytes were served or stored that nobody wrote, or a replica went back',
  A14: 'replicas that were alike were repaired',
  claims: 'a node has acknowledged, completed or dropped something, and the disks do not bear that out',
  reaping: 'tombstones were not let go of, though the cluster was whole',
  histories: 'a member does not remember that a value of a backup may have been deleted since',
  expiry: 'a value ended too early or too late, or stayed on a disk',
  watch: 'a watcher does not know the newest state of a key, or got events out of order',
  identity: 'a member gave way to its clone, a clone went on, or a second cluster went unreported',
  atomic: 'the answers about an atomic key are not linearizable, or its versions do not grow',
  transactions:
    'transactions and calls of their keys are not strictly serializable, or a key stays blocked or a record open',
  time: "the cluster's time has followed one wrong clock, or a lease began too early",
  updates:
    'an update that has resolved is lost, counts twice, or has not seen another; or one does not learn its fate',
  late: 'something that came late has undone a write, counted again, or was written after its refusal',
  documents: 'a document does not show exactly the changes that it holds, or has lost one',
  repairs: 'with all members up, a repair did not end or a row that exists did not become readable',
  losses: 'lost keys were not reported, or a loss was reported that was none',
  properties: 'a member lacks the properties of a bucket, or has dropped ones again',
  listing: 'a listing does not show exactly the live keys',
  queries: 'a query lacks a key that a quorum read shows as matching, or lists another',
  windows: 'a live window exceeds its limit, outlives its index or token, or differs from its query at rest',
  indexes: 'an index did not get ready, or the entries on a disk are not those of its rows',
  sites: 'a site does not read its own local writes, or a write with w=zones would be lost with a site',
  crash: 'a node crashed or gave up',
} as const

export type Invariant = keyof typeof INVARIANTS

export interface Violation {
  readonly invariant: Invariant
  readonly timeMs: number
  readonly sentence: string
}

/** Per invariant: later violations mostly follow from the first. */
const MOST = 5

/** Invariants that hold even if every disk loses data. */
export const WITHOUT_BUDGET: readonly Invariant[] = ['A6', 'A7', 'A11', 'A12', 'repairs', 'losses', 'crash']

/** The lies that checkers are tried with. */
export const LIES = {
  A1: 'a read lacks a value',
  A2: 'a read also shows a replaced value',
  A3: 'a read also shows a deleted value',
  expiry: 'a read lacks a value that expires',
  documents: 'a document lacks a change',
  'deleted documents': 'a document also has a deleted change',
  'shared keys': 'a read of a shared key lacks a write',
  'deleted shared keys': 'a read of a shared key also shows a removed write',
  'atomic reads': 'a read of an atomic key shows the version before',
  'atomic writes': 'a second write succeeds on the same version',
  queries: 'a page of a query lacks a key',
  'stale queries': 'a page of a query also shows a key by its value before',
  sites: 'a local read lacks the last write of its site',
} as const

export type Lie = keyof typeof LIES

export class Violations {
  /** By `falsified LIE: caught`, or the excuse in place of that word. */
  readonly falsified = new Counters()
  /** Set while a checker judges a falsified answer: whether it has objected. */
  #hasObjected: boolean | undefined
  #lies = 0
  readonly #now: () => number
  readonly #asked: readonly Invariant[] | undefined
  readonly #found: Violation[] = []
  readonly #outlastsClaims: boolean
  #endsRun = false

  /** `asked`: the invariants that count; all of them without it. */
  constructor(now: () => number, asked?: readonly Invariant[], outlastsClaims = false) {
    this.#outlastsClaims = outlastsClaims
    this.#now = now
    this.#asked = asked
  }

  add(invariant: Invariant, sentence: string): void {
    if (this.#hasObjected !== undefined) {
      this.#hasObjected = true
      return
    }
    if (this.#asked !== undefined && !this.#asked.includes(invariant)) return
    this.#endsRun ||= invariant !== 'claims' || !this.#outlastsClaims
    const known = this.#found.filter((violation) => violation.invariant === invariant)
    if (known.length < MOST) this.#found.push({ invariant, timeMs: this.#now(), sentence })
  }

  /**
   * Measures a checker. `judge` gives it an answer in which one of the `writes` is falsified, and must change no state. If
   * it does not object, `why` must name the excuse.
   */
  falsify<Write>(
    lie: Lie,
    writes: readonly Write[],
    judge: (write: Write) => void,
    why: (write: Write) => Excuse | undefined,
  ): void {
    if (writes.length === 0 || this.#asked !== undefined) return
    const write = writes[this.#lies++ % writes.length]!
    this.#hasObjected = false
    judge(write)
    const verdict = this.#hasObjected ? 'caught' : (why(write) ?? 'unexplained')
    this.#hasObjected = undefined
    this.falsified.count(`falsified ${lie}: ${verdict}`)
  }

  get found(): readonly Violation[] {
    return this.#found
  }

  /** Something was found that ends the run. */
  get any(): boolean {
    return this.#endsRun
  }
}
