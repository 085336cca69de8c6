/**
 * Decides whether the calls on one atomic key are linearizable, with growing versions. It searches for an order as
 * Wing and Gong do ("Testing and verifying concurrent objects", 1993), and remembers the positions that lead nowhere.
 *
 * Two kinds of steps are optional: a write with an unknown outcome, and the expiry of a value. Versions keep the search
 * short, since no call can follow one that has a higher version.
 */

export interface Shown {
  readonly value: string
  readonly version: number
  /** In wall milliseconds; 0: never. */
  readonly expiryMs: number
}

/** The version that a condition names for a missing key. */
export const MISSING = 0
/** Stands for the version in a write without a condition. */
export const ANY = -1

export type Action =
  | { readonly kind: 'read'; readonly found: Shown | undefined }
  /** An increment that was refused, since the value is no integer. */
  | { readonly kind: 'uncountable' }
  /** Without a value it is a delete. */
  | { readonly kind: 'write'; readonly expects: number; readonly value?: string; readonly hasTtl: boolean }
  | { readonly kind: 'increment'; readonly by: number; readonly hasTtl: boolean }

export interface Call {
  /** For the report. */
  readonly words: string
  readonly action: Action
  readonly start: number
  /** Undefined: the call may have taken effect at any time after its start, or never. */
  readonly answer: Answer | undefined
  /** A call that must come before it, whatever their times: the previous event of a watch. */
  readonly follows?: Call | undefined
}

export interface Answer {
  readonly end: number
  /** No right clock has shown a later time by then. */
  readonly latestWallMs: number
  /** A later expiry came from a clock far ahead, and may have been set anew. */
  readonly futureMs?: number
  /** Of writes and increments. */
  readonly version?: number
  readonly count?: number
  /** What a take has removed. */
  readonly removed?: Shown
  /** Undefined if the answer does not tell it. */
  readonly expiryMs?: number | undefined
}

interface State {
  readonly value: string | undefined
  /** Undefined if no answer has told it yet. */
  readonly version: number | undefined
  /** Undefined if there is one that no answer has told yet. */
  readonly expiryMs: number | undefined
  /** The highest version that was told. */
  readonly top: number
}

/** A state, and the set of unanswered calls that have taken effect on the way to it. */
interface Position {
  readonly state: State
  readonly used: bigint
}

const MAX_POSITIONS = 200_000

/** Undefined if the calls are linearizable; otherwise where the longest order ends, in words. */
export function whyNotLinearizable(calls: readonly Call[]): string | undefined {
  return new Search(calls).run()
}

class Search {
  readonly #answered: readonly Call[]
  readonly #unanswered: readonly Call[]
  readonly #numbers: ReadonlyMap<Call, number>
  readonly #visited = new Map<string, bigint[]>()
  #positions = 0
  #furthest: { readonly left: readonly Call[]; readonly state: State }

  constructor(calls: readonly Call[]) {
    this.#answered = calls.filter(({ answer }) => answer !== undefined).sort((a, b) => endOf(a) - endOf(b))
    this.#unanswered = calls.filter(({ answer }) => answer === undefined).sort((a, b) => a.start - b.start)
    this.#numbers = new Map(this.#answered.map((call, number) => [call, number]))
    this.#furthest = { left: this.#answered, state: missing(0) }
  }

  run(): string | undefined {
    if (this.#completes(this.#answered, 0n, { state: missing(0), used: 0n })) return undefined
    const { left, state } = this.#furthest
    const lowest = lowestVersionIn(left)
    const next = new Set([left[0]!, left.find((call) => versionOf(call) === lowest) ?? left[0]!])
    const held = state.value === undefined ? 'nothing' : `'${state.value}'`
    const verdict = this.#positions > MAX_POSITIONS ? 'the search for an order gave up' : 'no order goes on'
    const due = [...next].map(({ words }) => `[${words}]`).join(' and ')
    return `${verdict} where the key holds ${held} after version ${state.top}, and due are ${due}`
  }

  /** `left`: the answered calls that are still to be placed, by their ends. `placed`: the set of the others. */
  #completes(left: readonly Call[], placed: bigint, from: Position): boolean {
    const due = left[0]?.answer
    if (due === undefined) return true
    if (from.state.top > lowestVersionIn(left)) return false
    if (left.length < this.#furthest.left.length) this.#furthest = { left, state: from.state }
    const ready = left.filter(
      ({ start, follows }) => start < due.end && (follows === undefined || placed & this.#bitOf(follows)),
    )
    // Breadth first, so that a position is reached with the fewest unanswered calls.
    const queue = [from]
    for (const position of queue) {
      if (!this.#isNew(placed, position)) continue
      const { state, used } = position
      // A read that fits a known state may as well come now.
      const read = ready.find((call) => isReadOfKnown(state, call))
      for (const call of read === undefined ? ready : [read]) {
        const next = stateAfter(state, call)
        if (next === undefined) continue
        const others = left.filter((other) => other !== call)
        if (this.#completes(others, placed | this.#bitOf(call), { state: next, used })) return true
      }
      if (read === undefined) queue.push(...this.#optionalSteps(position, due))
    }
    return false
  }

  *#optionalSteps({ state, used }: Position, due: Answer): Generator<Position> {
    const mayEnd = state.expiryMs !== 0 && (state.expiryMs ?? 0) <= due.latestWallMs
    if (mayEnd) yield { state: missing(state.top), used }
    if ((state.expiryMs ?? 0) > (due.futureMs ?? Number.POSITIVE_INFINITY))
      yield { state: { ...state, expiryMs: undefined }, used }
    // Of equal calls, the earliest stands for all.
    const tried = new Set<string>()
    for (const [number, call] of this.#unanswered.entries()) {
      const bit = 1n << BigInt(number)
      if (call.start >= due.end) return
      const next = used & bit ? undefined : stateAfter(state, call)
      if (next === undefined || tried.has(JSON.stringify(call.action))) continue
      tried.add(JSON.stringify(call.action))
      yield { state: next, used: used | bit }
    }
  }

  /** False if the state was reached before with some of these unanswered calls, which leaves more choices. */
  #isNew(placed: bigint, { state, used }: Position): boolean {
    const { value, version, expiryMs, top } = state
    const name = `${placed.toString(32)} ${value} ${version} ${expiryMs} ${top}`
    const before = this.#visited.get(name) ?? []
    if (before.some((earlier) => (earlier & used) === earlier)) return false
    this.#visited.set(name, [...before, used])
    return ++this.#positions <= MAX_POSITIONS
  }

  #bitOf(call: Call): bigint {
    return 1n << BigInt(this.#numbers.get(call)!)
  }
}

function missing(top: number): State {
  return { value: undefined, version: MISSING, expiryMs: 0, top }
}

const endOf = ({ answer }: Call) => answer?.end ?? Number.POSITIVE_INFINITY

/** The version that its answer tells, or Infinity. */
export function versionOf({ action, answer }: Call): number {
  return (action.kind === 'read' ? action.found?.version : answer?.version) ?? Number.POSITIVE_INFINITY
}

const lowestVersionIn = (calls: readonly Call[]) => Math.min(...calls.map(versionOf))

function isReadOfKnown(state: State, call: Call): boolean {
  return call.action.kind === 'read' && state.version !== undefined && stateAfter(state, call) !== undefined
}

/** Undefined if the call cannot take effect in this state, or not with its answer. */
function stateAfter(state: State, { action, answer }: Call): State | undefined {
  switch (action.kind) {
    case 'read':
      return afterRead(state, action.found)
    case 'uncountable':
      return countIn(state) === undefined ? state : undefined
    case 'write': {
      const top = Math.max(state.top, action.expects)
      const holds =
        action.expects === ANY ? (action.value ?? state.value) !== undefined : mayHave(state, action.expects)
      if (!holds || (answer?.version ?? Number.POSITIVE_INFINITY) <= top) return
      if (answer?.removed !== undefined && afterRead(state, answer.removed) === undefined) return
      if (action.value === undefined) return missing(answer?.version ?? top)
      const expiryMs = action.hasTtl ? undefined : 0
      return told({ value: action.value, version: undefined, expiryMs, top }, answer)
    }
    case 'increment': {
      const before = countIn(state)
      if (before === undefined || (answer !== undefined && answer.count !== before + action.by)) return
      const expiryMs = state.value === undefined && action.hasTtl ? undefined : state.expiryMs
      return told({ ...state, value: String(before + action.by), version: undefined, expiryMs }, answer)
    }
  }
}

function afterRead(state: State, found: Shown | undefined): State | undefined {
  if (found?.value !== state.value) return undefined
  return found === undefined ? state : told(state, found)
}

/** The state with the version and expiry that an answer tells; undefined if it cannot have them. */
function told(state: State, answer: Pick<Answer, 'version' | 'expiryMs'> | undefined): State | undefined {
  if (answer?.version === undefined) return state
  const { version, expiryMs = state.expiryMs } = answer
  const fits = state.expiryMs === undefined ? expiryMs !== 0 : expiryMs === state.expiryMs
  return fits && mayHave(state, version) ? { ...state, version, expiryMs, top: version } : undefined
}

function mayHave(state: State, version: number): boolean {
  return state.version === undefined ? version > state.top : version === state.version
}

function countIn({ value = '0' }: State): number | undefined {
  return /^-?\d+$/.test(value) ? Number(value) : undefined
}
