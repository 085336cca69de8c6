/**
 * What clients were told about one atomic key, and what the contract (docs/develop/atomic-keys.md) lets them conclude from it. A
 * write may have several attempts under one name. It is one call for the checker of linearizability, and none if it
 * certainly did not happen.
 */
import {
  type Action,
  ANY,
  type Answer,
  type Call,
  MISSING,
  type Shown,
  versionOf,
  whyNotLinearizable,
} from './linearizability.js'
import type { Violations } from './violation.js'

/** A key remembers so many named writes. */
const NAMES_KEPT = 32
const NEVER = Number.POSITIVE_INFINITY

export type Change = Extract<Action, { kind: 'write' | 'increment' }>

/** How an attempt ended. */
export type Heard =
  | ({ readonly is: 'done' } & Answer)
  | ({ readonly is: 'refused'; readonly found: Shown | undefined; readonly forgotten: boolean } & Answer)
  | ({ readonly is: 'uncountable' } & Answer)
  /** An error that says `written: no`. */
  | { readonly is: 'not-written' }
  | { readonly is: 'unknown' }

export interface Attempt {
  readonly start: number
  /** Of a create with an age. Its refusal voids the earlier attempts, and takes the place of a name. */
  readonly isRetry?: boolean
  heard: Heard
  words: string
}

/** Its attempts follow each other, and only the last can have an answer. */
export interface Operation {
  readonly change: Change
  readonly attempts: Attempt[]
}

export class AtomicHistory {
  readonly #reads: Call[] = []
  readonly #operations: Operation[] = []
  /** When a disk dropped the names, with a tombstone or an expired value. */
  readonly #collectedAt: number[] = []

  read(call: Call): void {
    this.#reads.push(call)
  }

  begin(change: Change): Operation {
    const operation = { change, attempts: [] }
    this.#operations.push(operation)
    return operation
  }

  collected(at: number): void {
    this.#collectedAt.push(at)
  }

  /** What is wrong with the history so far, in words. Open attempts count as unknown. */
  fault(reads = this.#reads, operations = this.#operations): string | undefined {
    const wrong = operations.find((one) => isRefusedWrongly(one) && !this.#isBarredRetry(one))
    if (wrong !== undefined) return `a condition that held was refused: ${wordsOf(wrong)}`
    return whyNotLinearizable([...reads, ...operations.flatMap((one) => this.#callsOf(one))])
  }

  /** Judges the history again with one stale read, and with one refused write that succeeds beside the winner. */
  falsify(violations: Violations): void {
    const [reads, operations] = [this.#reads, this.#operations]
    const report = (fault: string | undefined) => fault !== undefined && violations.add('atomic', fault)
    const calls = [...reads, ...operations.flatMap((one) => this.#callsOf(one))].filter(
      (call) => versionOf(call) < NEVER,
    )
    const shown = calls
      .filter(({ action }) => action.kind === 'read')
      .sort((a, b) => versionOf(a) - versionOf(b))
    const before = (read: Call) => shown.findLast((other) => versionOf(other) < versionOf(read))
    violations.falsify(
      'atomic reads',
      // The events of watches start at 0, and may be old.
      reads.filter((read) => read.start > 0 && versionOf(read) < NEVER && before(read)),
      (read) =>
        report(this.fault(reads.with(reads.indexOf(read), { ...read, action: before(read)!.action }))),
      (read) => {
        const stale = versionOf(before(read)!)
        const wasKnown = calls.some((call) => versionOf(call) > stale && call.answer!.end < read.start)
        return wasKnown ? undefined : 'not acknowledged'
      },
    )
    const expected = ({ change, attempts }: Operation, is: Heard['is']) =>
      change.kind === 'write' && attempts.at(-1)?.heard.is === is ? change.expects : ANY
    const taken = new Set(
      operations.map((one) => expected(one, 'done')).filter((version) => version > MISSING),
    )
    violations.falsify(
      'atomic writes',
      operations.filter((one) => taken.has(expected(one, 'refused'))),
      (loser) => {
        const last = loser.attempts.at(-1)!
        // Below the version of the winner, so that no later answer gives it away.
        const heard = {
          ...(last.heard as Answer),
          is: 'done',
          version: expected(loser, 'refused') + 0.5,
        } as const
        const winner = { ...loser, attempts: loser.attempts.with(-1, { ...last, heard }) }
        report(this.fault(reads, operations.with(operations.indexOf(loser), winner)))
      },
      () => undefined,
    )
  }

  #callsOf(operation: Operation): Call[] {
    const { change: action, attempts } = operation
    const words = wordsOf(operation)
    const unknown = attempts.filter(({ heard }) => heard.is === 'unknown')
    const last = attempts.at(-1)
    if (last === undefined) return []
    const { heard } = last
    const first = (unknown[0] ?? last).start
    const maybe = (start: number): Call[] =>
      start < NEVER ? [{ words, action, start, answer: undefined }] : []
    const namesNoVersion = action.kind === 'write' && (action.expects === MISSING || action.expects === ANY)
    // Once its name is forgotten, each further attempt of such a write may succeed again.
    const forgottenAt = namesNoVersion ? this.#forgottenAt(first) : NEVER
    const isForgotten = 'end' in heard && forgottenAt < heard.end
    const again = (times: number) =>
      Array.from({ length: times }, () => maybe(isForgotten ? first : forgottenAt)).flat()
    if (heard.is === 'not-written' || heard.is === 'unknown')
      return unknown.length === 0 ? [] : [...maybe(first), ...again(unknown.length - 1)]
    if (heard.is === 'done') return [{ words, action, start: first, answer: heard }, ...again(unknown.length)]
    const seen: Action =
      heard.is === 'refused' ? { kind: 'read', found: heard.found } : { kind: 'uncountable' }
    const read = { words, action: seen, start: last.start, answer: heard }
    if (unknown.length === 0) return [read]
    const mayHaveCounted = (heard.is === 'refused' && heard.forgotten) || isForgotten
    // An earlier attempt may still be under way, and the key may come to fit it. A void lasts as long as a name.
    const fitsFrom = last.isRetry ? this.#forgottenAt(last.start) : namesNoVersion ? last.start : NEVER
    return [read, ...maybe(mayHaveCounted ? first : fitsFrom), ...again(unknown.length - 1)]
  }

  /**
   * A missing key refuses a retry that it may have forgotten. Clocks may differ, so all earlier writes count for that. It
   * also refuses one that was decided twice, if a rival's value has voided it the first time.
   */
  #isBarredRetry(operation: Operation): boolean {
    const { isRetry, heard } = operation.attempts.at(-1)!
    if (!isRetry || heard.is !== 'refused') return false
    if (heard.forgotten) return this.#crowdedAt(0) < heard.end
    const mayHaveWritten = ({ start, heard: { is } }: Attempt) =>
      start < heard.end && (is === 'done' || is === 'unknown')
    return this.#operations.some((rival) => rival !== operation && rival.attempts.some(mayHaveWritten))
  }

  /** The earliest time at which the key may have forgotten a write that began at `start`. */
  #forgottenAt(start: number): number {
    const collectedAt = this.#collectedAt.find((at) => at > start) ?? NEVER
    return Math.max(start, Math.min(this.#crowdedAt(start), collectedAt))
  }

  /** When writes after `start` may have displaced a name. */
  #crowdedAt(start: number): number {
    const later = this.#operations.filter(({ attempts }) =>
      attempts.some(({ heard }) => heard.is === 'unknown' || (heard.is === 'done' && heard.end > start)),
    )
    const names = later.flatMap(({ attempts }) => [
      attempts[0]!,
      ...attempts.filter(({ isRetry }) => isRetry).slice(1),
    ])
    return names.map((one) => one.start).sort((a, b) => a - b)[NAMES_KEPT] ?? NEVER
  }
}

function isRefusedWrongly({ change, attempts }: Operation): boolean {
  const heard = attempts.at(-1)?.heard
  if (change.kind !== 'write' || heard?.is !== 'refused') return false
  if (change.expects === ANY) return (change.value ?? heard.found) !== undefined
  return (heard.found?.version ?? MISSING) === change.expects
}

function wordsOf({ attempts }: Operation): string {
  return attempts.map(({ words }) => words).join('; ')
}
