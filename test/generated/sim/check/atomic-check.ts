/** The histories of all atomic keys, and their rows: a ballot stands for one state, and no replica goes back. */
import { createHash } from 'node:crypto'
import { readRow } from '../object-reader.js'
import type { World } from '../world.js'
import { AtomicHistory } from './atomic-history.js'
import type { Answer } from './linearizability.js'
import { rowNameOf } from './row-book.js'
import type { Violations } from './violation.js'

export const ATOMIC_BUCKET = 'registers'
/** The rows of the lock are checked here, and its answers in lock-check.ts. */
export const LOCK_BUCKET = `${ATOMIC_BUCKET} of locks`
export const LOCK_KEY = 'lock'

/** Whether a row key or a database key is that of an atomic key. */
export function isAtomic(engineKey: string): boolean {
  return engineKey.includes(ATOMIC_BUCKET)
}

export interface AtomicRow {
  readonly promised: number
  readonly accepted: number
  /** The accepted state as text; undefined if there is none, or if it has expired and was removed. */
  readonly state: string | undefined
  readonly isLive: boolean
}

const ACCEPTED = Buffer.from('accepted').toString('hex')
const PROMISED = Buffer.from('promised').toString('hex')

/** The dot that a row's clock has once it has reached this ballot. */
export function dotOfBallot(kind: 'accepted' | 'promised', ballot: number): string {
  return `${kind === 'accepted' ? ACCEPTED : PROMISED}ffffffffffff.${ballot}`
}

export function readAtomicRow(row: Uint8Array): AtomicRow {
  const { clock, siblings } = readRow(row).object
  const ballotOf = (name: string) => clock.highest(clock.actors.find((actor) => actor.startsWith(name)) ?? '')
  const [sibling] = siblings
  const digest = (bytes: Uint8Array) => createHash('md5').update(bytes).digest('hex').slice(0, 12)
  return {
    promised: ballotOf(PROMISED),
    accepted: ballotOf(ACCEPTED),
    state:
      sibling && `'${Buffer.from(sibling.value)}' ${sibling.expiryMs ?? 0} ${digest(sibling.extensions)}`,
    isLive: sibling?.tombstone === false,
  }
}

export class AtomicCheck {
  readonly #world: World
  readonly #violations: Violations
  readonly #histories = new Map<string, AtomicHistory>()
  /** By key and ballot. */
  readonly #states = new Map<string, string>()
  #steps = 0

  constructor(world: World, violations: Violations) {
    this.#world = world
    this.#violations = violations
  }

  get keys(): string[] {
    return [...this.#histories.keys()]
  }

  /** The order in which things happen. */
  step(): number {
    return ++this.#steps
  }

  /** For an answer that arrives now. */
  answered(): Answer {
    const { latestMs, futureMs } = this.#world.time
    return { end: this.step(), latestWallMs: latestMs, futureMs }
  }

  history(key: string): AtomicHistory {
    if (!this.#histories.has(key)) this.#histories.set(key, new AtomicHistory())
    return this.#histories.get(key)!
  }

  /** A node wrote a row over another. Undefined: there is none, or it was damaged. */
  written(node: string, key: string, before: AtomicRow | undefined, after: AtomicRow | undefined): void {
    const { timeline } = this.#world
    timeline.trace.detail(timeline.nowMs, () => `${node} writes ${key}: ${inWords(after)}`)
    const losesNames = after === undefined ? !before?.isLive : after.state === undefined
    if (losesNames && key !== LOCK_KEY && before?.state !== undefined)
      this.history(key).collected(this.step())
    if (after === undefined) return
    if (before !== undefined && (after.promised < before.promised || after.accepted < before.accepted))
      this.#violations.add(
        'A12',
        `${node}'s row of ${key} went back: ${inWords(before)} became ${inWords(after)}`,
      )
    if (after.state === undefined) return
    const ballot = `ballot ${after.accepted} of ${key}`
    const known = this.#states.get(ballot) ?? after.state
    this.#states.set(ballot, known)
    if (known !== after.state)
      this.#violations.add('A7', `${ballot} is [${known}], and in ${node}'s row it is [${after.state}]`)
  }

  /** Checks all histories so far. */
  judge(): void {
    for (const [key, history] of this.#histories) {
      const fault = history.fault()
      if (fault !== undefined) this.#violations.add('atomic', `${key}: ${fault}`)
    }
  }

  /** Measures the check of histories. */
  falsify(): void {
    if (!this.#violations.any)
      for (const history of this.#histories.values()) history.falsify(this.#violations)
  }

  /** The rows of these keys that members hold, in words. */
  leftovers(keys: readonly string[]): string[] {
    return this.#world.hosts.flatMap(({ name, disk }) =>
      disk
        .keys()
        .filter((engineKey) => isAtomic(engineKey) && keys.includes(rowNameOf(engineKey)?.key ?? ''))
        .map((row) => `${name} ${rowNameOf(row)!.key} (${inWords(readAtomicRow(disk.get(row)!))})`),
    )
  }
}

function inWords(row: AtomicRow | undefined): string {
  if (row === undefined) return 'no row'
  const state = row.state === undefined ? 'no state' : row.isLive ? row.state.split(' ')[0] : 'deleted'
  return `promised ${row.promised}, accepted ${row.accepted}, ${state}`
}
