/**
 * Decides what the requests that wait for an atomic key get, given its state. They are concurrent, so any order is
 * linearizable. One decision has at most one write: a put, a delete, all increments, all steps of a lock, or a
 * transaction's hold. The release of the hold before comes first, and does not count.
 */

import {
  ABSENT,
  ANY,
  type AtomicOperation,
  type AtomicResult,
  type Retry,
} from '../../common/values/atomic-operation.js'
import { afterStep, type LockStep, lockIn, lockText } from '../../common/values/lock-value.js'
import { ByteWriter } from '../../formats/bytes.js'
import { decodeAttributes, digestOf, encodeAttributes } from '../../kernel/index.js'
import { isChosen } from '../coordinator/chosen-names.js'
import { mayHaveForgotten, voidAgeOf, withCreate, withVoid } from './creates.js'
import { isReleaseOf, isSameHolder } from './holds.js'
import {
  CHOSEN_BYTES,
  hasOtherWrite,
  hasVersion,
  NAME_BYTES,
  NO_NAMES,
  versionNamed,
  withName,
} from './names.js'
import { type Register, type RegisterState, valueIn } from './register.js'

/** A write that was sent for acceptance at this ballot. If the key names the ballot, this is its result. */
export interface Proposal {
  readonly ballot: number
  readonly result: AtomicResult
}

export interface Candidate {
  readonly operation: AtomicOperation
  /** From `idOf`. */
  readonly id: Uint8Array | undefined
  /** This coordinator's earlier attempts, oldest first. */
  readonly proposals: readonly Proposal[]
}

/**
 * `later`: it has to wait for the next decision. `unknown`: the key has forgotten whether a proposal was applied.
 * `reused`: another write has had its name.
 */
export type Verdict = AtomicResult | 'later' | 'unknown' | 'reused'

/** Judges a value's expiry. `writtenMs` is when that was set. */
export interface LeaseClock {
  /** False in doubt. */
  hasEnded(expiryMs: number, writtenMs: number): boolean
  /** True if that time is surely far in the future, so the clock that gave it was wrong. */
  isFuture(writtenMs: number): boolean
}

export interface Moment {
  /** The version that a write gets. */
  readonly ballot: number
  /** Where a time to live begins. */
  readonly wallMs: number
  /** Default: `wallMs` is not in doubt. */
  readonly leases?: LeaseClock | undefined
  /** See floor.ts. */
  readonly floor: number
}

export interface Decision {
  readonly state: RegisterState
  /** One for each candidate. They hold only once a majority has accepted `state`, or has it already. */
  readonly verdicts: readonly Verdict[]
  /** The indexes of the candidates that write. */
  readonly writers: readonly number[]
  /** False if `state` says the same as the register. */
  readonly isChanged: boolean
}

type Conditional = Extract<AtomicOperation, { kind: 'put' | 'delete' }>
type Holding = Extract<AtomicOperation, { kind: 'hold' }>
type Increment = Extract<AtomicOperation, { kind: 'increment' }>

const RELEASED: AtomicResult = { result: 'released' }
/** A transaction is told no value for a failed check. */
const CHECK_FAILED: AtomicResult = { result: 'refused', current: undefined, forgotten: false }
const NOTHING = new Uint8Array(0)
const DELETED = { value: undefined, attributes: NOTHING, expiryMs: 0 }
const UNNAMED = new Uint8Array(NAME_BYTES)
const JSON_TYPE = encodeAttributes({ contentType: 'application/json', contentEncoding: '', meta: [] })
const JSON_NUMBER = /^[ \t\r\n]*-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?[ \t\r\n]*$/
const LONGEST_NUMBER = 64

/** Identifies a named write. A name that is used again for another write is no repeat. */
export function idOf(operation: AtomicOperation): Uint8Array | undefined {
  if (!('name' in operation) || operation.name === undefined) return undefined
  const value = operation.kind === 'put' ? operation.value : undefined
  const writer = new ByteWriter(16 + operation.name.length + (value?.length ?? 0))
  writer.bytes(operation.name)
  writer.u53(operation.expects === ANY ? Number.MAX_SAFE_INTEGER : operation.expects)
  if (value !== undefined) writer.bytes(value)
  return digestOf(writer.take()).subarray(0, NAME_BYTES)
}

/** The id of a write among the chosen names. */
function chosenIdOf(operation: AtomicOperation, id: Uint8Array | undefined): Uint8Array | undefined {
  const name = 'name' in operation ? operation.name : undefined
  if (id === undefined || name === undefined || !isChosen(name)) return undefined
  return Buffer.concat([digestOf(name).subarray(0, CHOSEN_BYTES), id], NAME_BYTES)
}

export function decide(register: Register, candidates: readonly Candidate[], moment: Moment): Decision {
  const stored = stateOf(register, moment)
  const found = stored.hold === undefined ? stored : released(stored, candidates, moment)
  const unexpired = withoutExpired(found, moment)
  let state = found.hold === undefined ? unexpired : found
  // The holder may have committed, or may rely on a value that has expired since.
  const getsWait = found.hold !== undefined && (found.hold.writes || unexpired !== found)
  const writers: number[] = []
  const counters: number[] = []
  const steppers: number[] = []
  const verdicts = candidates.map((candidate, index): Verdict => {
    const { operation } = candidate
    const known = earlierOutcome(candidate, state)
    // A refusal shows the value, as a get does.
    if (known !== undefined && !(getsWait && typeof known === 'object' && known.result === 'refused'))
      return known
    if (operation.kind === 'release') return RELEASED
    const { hold } = state
    if (operation.kind === 'hold' && hold && isSameHolder(hold, operation)) return held(operation, state)
    if (hold && (getsWait || operation.kind !== 'get')) return { result: 'blocked', hold }
    if (operation.kind === 'get') return { result: 'read', current: valueIn(state), asOf: state.version }
    if (operation.kind === 'hold') {
      if (operation.expects !== ANY && !holds(operation, state)) return CHECK_FAILED
      if (writers.length + counters.length + steppers.length > 0) return 'later'
      const { transaction, attempt, writes } = operation
      state = { ...state, hold: { transaction, attempt, stamp: moment.ballot, writes } }
      return held(operation, state)
    }
    if (operation.kind === 'increment') {
      if (writers.length + steppers.length === 0) counters.push(index)
      return 'later'
    }
    if (operation.kind === 'lock') {
      if (writers.length + counters.length === 0) steppers.push(index)
      return 'later'
    }
    if (!holds(operation, state)) {
      if (operation.kind === 'put' && operation.retry !== undefined)
        state = withVoid(state, candidate.id!, operation.retry, moment.wallMs)
      return refusal(operation, state)
    }
    if (writers.length + counters.length + steppers.length > 0) return 'later'
    writers.push(index)
    const removed = operation.kind === 'delete' && operation.takes ? valueIn(state) : undefined
    state = withLastingName(written(state, operation, candidate.id, moment), operation, candidate.id, moment)
    if (removed !== undefined) return { result: 'taken', version: state.version, removed }
    return { result: 'written', version: state.version, expiryMs: state.expiryMs }
  })
  if (counters.length > 0) {
    const increments = counters.map((index) => candidates[index]!.operation as Increment)
    const counted = count(state, increments, moment)
    state = counted.state
    counted.results.forEach((result, at) => {
      verdicts[counters[at]!] = result
      if (result.result === 'counted') writers.push(counters[at]!)
    })
  }
  if (steppers.length > 0) {
    const steps = steppers.map((index) => [index, candidates[index]!.operation as LockStep] as const)
    state = stepped(state, steps, moment, writers)
    const result = { result: 'stepped', current: valueIn(state), asOf: state.version } as const
    for (const index of steppers) verdicts[index] = result
  }
  return { state, verdicts, writers, isChanged: state !== stored }
}

/** The state after the release of its hold, if that is among the candidates. */
function released(state: RegisterState, candidates: readonly Candidate[], moment: Moment): RegisterState {
  const hold = state.hold!
  const releases = candidates.flatMap(({ operation }) => (isReleaseOf(hold, operation) ? operation : []))
  if (releases.length === 0) return state
  const [free, { write }] = [{ ...state, hold: undefined }, releases[0]!]
  return write === undefined ? free : successor(free, write, undefined, { ...moment, ballot: hold.stamp })
}

function held({ reads }: Holding, state: RegisterState): AtomicResult {
  return { result: 'held', stamp: state.hold!.stamp, current: reads ? valueIn(state) : undefined }
}

/**
 * A key without a state may have had any write up to the floor, or up to the ballot of a removed value. So may one
 * with a tombstone from below the floor: a restore can have brought it back after later ones were collected.
 */
function stateOf({ state, accepted }: Register, { floor, wallMs }: Moment): RegisterState {
  if (state !== undefined)
    return state.value === undefined && accepted <= floor ? { ...state, horizon: floor } : state
  const horizon = Math.max(accepted, floor)
  return {
    version: accepted,
    value: undefined,
    attributes: NOTHING,
    expiryMs: 0,
    wallMs,
    names: NO_NAMES,
    horizon,
  }
}

/**
 * An expired value is deleted, not hidden. Otherwise a node with a slower clock could renew it. A value that a clock
 * far ahead has stamped begins its time to live again.
 */
function withoutExpired(state: RegisterState, { wallMs, leases }: Moment): RegisterState {
  const { expiryMs, wallMs: writtenMs } = state
  if (expiryMs === 0) return state
  if (expiryMs > writtenMs && leases?.isFuture(writtenMs))
    return { ...state, expiryMs: wallMs + expiryMs - writtenMs, wallMs }
  if (!(leases?.hasEnded(expiryMs, writtenMs) ?? expiryMs <= wallMs)) return state
  return { ...state, value: undefined, attributes: NOTHING, expiryMs: 0, wallMs }
}

/** The result of an earlier attempt, by this coordinator or another. Undefined if the write is still to be tried. */
function earlierOutcome({ operation, id, proposals }: Candidate, state: RegisterState): Verdict | undefined {
  const { names, chosen = NO_NAMES, creates = NO_NAMES } = state
  const applied = proposals.find(({ ballot }) => hasVersion(names, ballot))
  if (applied !== undefined) return applied.result
  const chosenId = chosen.length > 0 ? chosenIdOf(operation, id) : undefined
  const named =
    (id && (versionNamed(names, id) ?? versionNamed(creates, id))) ??
    (chosenId && versionNamed(chosen, chosenId))
  if (named !== undefined)
    return { result: 'written', version: named, expiryMs: named === state.version ? state.expiryMs : 0 }
  if (proposals.length > 0 && state.horizon >= proposals[0]!.ballot) return 'unknown'
  if (chosenId && hasOtherWrite(chosen, chosenId)) return 'reused'
  const isCreate = operation.kind === 'put' && operation.expects === ABSENT
  return id && isCreate ? barredCreate(operation.retry, id, state) : undefined
}

/** The refusal of a create that may not be tried, even if the key is missing. A void shows that no attempt has counted. */
function barredCreate(retry: Retry | undefined, id: Uint8Array, state: RegisterState): Verdict | undefined {
  const voidAgeMs = voidAgeOf(state, id)
  const forgotten = voidAgeMs === undefined && retry !== undefined && mayHaveForgotten(state, retry)
  const isVoid = voidAgeMs !== undefined && (retry?.ageMs ?? 0) <= voidAgeMs
  return forgotten || isVoid ? { result: 'refused', current: valueIn(state), forgotten } : undefined
}

function holds({ kind, expects }: Conditional | Holding, { value, version }: RegisterState): boolean {
  if (expects === ANY) return kind === 'put' || value !== undefined
  return expects === (value === undefined ? ABSENT : version)
}

function refusal({ expects }: Conditional, state: RegisterState): AtomicResult {
  const forgotten = expects > ABSENT && state.horizon > expects
  return { result: 'refused', current: valueIn(state), forgotten }
}

function written(
  state: RegisterState,
  operation: Conditional,
  id: Uint8Array | undefined,
  moment: Moment,
): RegisterState {
  if (operation.kind === 'delete') return successor(state, DELETED, id, moment)
  const { value, attributes, ttlMs, expiryMs = expiryAfter(ttlMs, moment) } = operation
  return successor(state, { value, attributes, expiryMs }, id, moment)
}

function withLastingName(
  state: RegisterState,
  operation: Conditional,
  id: Uint8Array | undefined,
  { wallMs }: Moment,
): RegisterState {
  const { chosen = NO_NAMES, version } = state
  const chosenId = chosenIdOf(operation, id)
  const next = chosenId ? { ...state, chosen: withName(chosen, chosenId, version).names } : state
  return id && operation.expects === ABSENT ? withCreate(next, id, version, wallMs) : next
}

function successor(
  before: RegisterState,
  { value, attributes, expiryMs }: Pick<RegisterState, 'value' | 'attributes' | 'expiryMs'>,
  id: Uint8Array | undefined,
  { ballot: version, wallMs: nowMs }: Moment,
): RegisterState {
  const wallMs = expiryMs !== 0 && expiryMs === before.expiryMs ? before.wallMs : nowMs
  const { names, dropped } = withName(before.names, id ?? UNNAMED, version)
  const horizon = Math.max(before.horizon, dropped)
  return { ...before, version, value, attributes, expiryMs, wallMs, names, horizon }
}

function expiryAfter(ttlMs: number, { wallMs }: Moment): number {
  return ttlMs > 0 ? Math.ceil(wallMs + ttlMs) : 0
}

/**
 * Applies increments as one write. Each gets its partial sum under a version of its own, and the last one the ballot.
 * Those for which no version is left below the ballot get no result.
 */
function count(
  state: RegisterState,
  increments: readonly Increment[],
  moment: Moment,
): { readonly state: RegisterState; readonly results: readonly AtomicResult[] } {
  const isMissing = state.value === undefined
  const start = isMissing ? 0 : integerIn(state)
  if (start === undefined)
    return { state, results: increments.map(() => ({ result: 'uncountable', why: 'no-integer' })) }
  let sum = start
  // A voter outside the majority may have told of a floor above the ballot.
  const room = Math.max(0, moment.ballot - Math.max(state.version, moment.floor))
  const sums = increments.slice(0, room).map(({ by }) => {
    if (!Number.isSafeInteger(sum + by)) return undefined
    sum += by
    return sum
  })
  const counted = increments.filter((_, at) => sums[at] !== undefined)
  const [first] = counted
  const expiryMs = isMissing && first !== undefined ? expiryAfter(first.ttlMs, moment) : state.expiryMs
  let version = moment.ballot - counted.length
  const results = sums.map((partial): AtomicResult => {
    if (partial === undefined) return { result: 'uncountable', why: 'overflow' }
    return { result: 'counted', count: partial, version: ++version, expiryMs }
  })
  if (first === undefined) return { state, results }
  const attributes = isMissing ? JSON_TYPE : state.attributes
  const content = { value: Buffer.from(String(sum), 'latin1'), attributes, expiryMs }
  return { state: successor(state, content, undefined, moment), results }
}

/**
 * Applies the steps of a lock as one write, and adds the indexes of those that change it to `writers`. All are told
 * only the last state. Acquisitions come last, so that this state has a holder for them.
 */
function stepped(
  state: RegisterState,
  steps: readonly (readonly [index: number, step: LockStep])[],
  moment: Moment,
  writers: number[],
): RegisterState {
  let lock = lockIn(state.value)
  let { expiryMs } = state
  for (const acquires of [false, true])
    for (const [index, step] of steps) {
      const change = (step.step === 'acquire') === acquires && afterStep(lock, step, moment.ballot)
      if (!change) continue
      writers.push(index)
      lock = change.lock
      if (change.ttlMs !== undefined) expiryMs = expiryAfter(change.ttlMs, moment)
    }
  if (writers.length === 0) return state
  const content = lock && { value: Buffer.from(lockText(lock)), attributes: JSON_TYPE, expiryMs }
  return successor(state, content ?? DELETED, undefined, moment)
}

/** MessagePack writes the numbers 48 to 57 as the bytes of digits, so the content type has a say. */
function integerIn({ value, attributes }: RegisterState): number | undefined {
  if (value === undefined || value.length > LONGEST_NUMBER) return undefined
  const { contentType, contentEncoding } = decodeAttributes(attributes)
  if (contentEncoding !== '' || /msgpack/i.test(contentType)) return undefined
  const text = Buffer.from(value).toString('latin1')
  return JSON_NUMBER.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined
}
