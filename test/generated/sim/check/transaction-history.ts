/**
 * What clients were told of transactions and of single calls on the same keys. Together they must be strictly serializable.
 *
 * Each value is written once, so a read names its writer, and versions give the order of a key's writes. From that follow
 * the dependencies: a call comes after the write that it has read or replaced, and before the write that replaces what it has
 * read. A write without an answer counts once one of its call's values has shown.
 */
import { MISSING } from './linearizability.js'
import { type Demand, type Place, type Span, whyNoOrder } from './serial-order.js'

/** A check has no value. A missing key has the version MISSING. */
export interface Read {
  readonly key: string
  readonly version: number
  readonly value?: string | undefined
}

export interface Write {
  readonly key: string
  /** Undefined: a delete. */
  readonly value: string | undefined
  /** When it may expire is checked with single keys (linearizability.ts). */
  readonly expires?: boolean
}

export type Heard =
  /** `versions`: one for each write. `reads`: what it has shown. */
  | { readonly is: 'done'; readonly versions?: readonly number[]; readonly reads?: readonly Read[] }
  /** No attempt of it has written, or ever will. `failed`: its checks that did not hold. */
  | { readonly is: 'refused'; readonly failed?: readonly Read[]; readonly reads?: readonly Read[] }
  /** This attempt has not written, and never will. */
  | { readonly is: 'not-written' | 'unknown' }

export interface Attempt {
  readonly start: number
  /** Infinite while it is open. */
  end: number
  heard: Heard
  words: string
}

/** Its attempts have one name, and may overlap. */
export interface Operation {
  readonly isTransaction: boolean
  readonly checks: readonly Read[]
  readonly writes: readonly Write[]
  readonly attempts: Attempt[]
  /** The excuse 'repeat after a jump of time': clocks have jumped by more than its record's life. */
  mayRecur?: boolean
}

export interface Listing extends Span {
  /** For each key in its range. */
  readonly shown: readonly Read[]
}

interface Call extends Span {
  readonly reads: readonly Read[]
}

/** A write that has happened, or may have. */
interface Effect extends Write {
  readonly operation: Operation
  readonly call: Call
  readonly hasHappened: boolean
  readonly version: number | undefined
}

type Sighting = Read & { readonly value: string; readonly by: Span }

const NEVER = Number.POSITIVE_INFINITY

class Fault extends Error {}

export class TransactionHistory {
  readonly operations: Operation[] = []
  readonly listings: Listing[] = []

  /** What is wrong with the history so far, in words. */
  fault(): string | undefined {
    try {
      return this.#judge()
    } catch (error) {
      if (error instanceof Fault) return error.message
      throw error
    }
  }

  #judge(): string | undefined {
    const operations = this.operations.filter(({ attempts }) => attempts.length > 0)
    const sightings = this.#sightings(operations)
    const answered = new Map(operations.map((one) => [one, answeredCall(one)]))
    const effects = operations.flatMap((one) => effectsOf(one, answered.get(one), sightings))
    const byKey = Map.groupBy(effects, ({ key }) => key)
    const happened = effects.flatMap(({ call, hasHappened }) => (hasHappened ? call : []))
    const calls = [...new Set([...answered.values().filter((call) => call !== undefined), ...happened])]
    const keys = new Set([...byKey.keys(), ...calls.flatMap(({ reads }) => reads.map(({ key }) => key))])
    const refusals = operations.flatMap(failedChecks)
    for (const { read } of refusals) keys.add(read.key)
    const demands = [...keys].flatMap((key) => {
      const order = new KeyOrder(key, byKey.get(key) ?? [], calls)
      for (const listing of this.listings) order.judgeListing(listing, operations)
      const failed = refusals.filter(({ read }) => read.key === key)
      return [...order.demands(), ...failed.flatMap(({ call, read }) => order.ofFailedCheck(call, read))]
    })
    return whyNoOrder(demands)
  }

  /** By write. A listing may show a single write that a minority has accepted, but none of a transaction before its commit. */
  #sightings(operations: readonly Operation[]): Map<Write, Sighting[]> {
    const writers = new Map(
      operations.flatMap((one) => one.writes.map((write) => [`${write.key} ${write.value}`, { one, write }])),
    )
    const sightings = new Map<Write, Sighting[]>()
    const saw = (reads: readonly Read[], by: Span, isListing: boolean): void => {
      for (const { key, value, version } of reads) {
        if (value === undefined) continue
        const { one, write } = writers.get(`${key} ${value}`) ?? {}
        if (write === undefined) throw new Fault(`nobody wrote '${value}' to ${key}: ${by.words}`)
        if (isListing && !one!.isTransaction) continue
        if (by.end < one!.attempts[0]!.start) throw new Fault(`'${value}' shows before its call: ${by.words}`)
        sightings.set(write, [...(sightings.get(write) ?? []), { key, value, version, by }])
      }
    }
    for (const attempt of operations.flatMap(({ attempts }) => attempts))
      if ('reads' in attempt.heard) saw(attempt.heard.reads ?? [], attempt, false)
    for (const listing of this.listings) saw(listing.shown, listing, true)
    return sightings
  }
}

function wordsOf({ attempts }: Operation): string {
  return attempts.map(({ words }) => words).join('; ')
}

function firstAnswer({ attempts }: Operation, is: Heard['is']): Attempt | undefined {
  return attempts.filter(({ heard }) => heard.is === is).sort((one, other) => one.end - other.end)[0]
}

/** The one call that its attempts make, if an answer tells of it. A refusal is at most a read. */
function answeredCall(operation: Operation): Call | undefined {
  const { attempts, checks, mayRecur } = operation
  const [done, refused] = [firstAnswer(operation, 'done'), firstAnswer(operation, 'refused')]
  const words = wordsOf(operation)
  if (mayRecur) return undefined
  if (done && refused) throw new Fault(`one name is both committed and refused: ${words}`)
  const answer = done ?? refused
  if (answer === undefined) return undefined
  const shown = ('reads' in answer.heard && answer.heard.reads) || []
  return { start: attempts[0]!.start, end: answer.end, words, reads: done ? [...checks, ...shown] : shown }
}

/** Each may have failed at a moment of its own. */
function failedChecks(operation: Operation): { call: Span; read: Read }[] {
  const [{ start }, words] = [operation.attempts[0]!, wordsOf(operation)]
  return operation.attempts.flatMap(({ heard, end }) =>
    heard.is === 'refused' ? (heard.failed ?? []).map((read) => ({ call: { start, end, words }, read })) : [],
  )
}

function effectsOf(
  operation: Operation,
  answered: Call | undefined,
  sightings: ReadonlyMap<Write, readonly Sighting[]>,
): Effect[] {
  const { attempts, checks, writes, mayRecur } = operation
  const words = wordsOf(operation)
  const versionsOf = (write: Write, at: number) =>
    new Set([
      ...attempts.flatMap(({ heard }) => (heard.is === 'done' ? heard.versions![at]! : [])),
      ...(sightings.get(write) ?? []).map(({ version }) => version),
    ])
  const open = { start: attempts[0]!.start, end: NEVER, words, reads: checks }
  // Each write that has shown is then a call of its own.
  if (mayRecur)
    return writes.flatMap((write, at) =>
      [undefined, ...versionsOf(write, at)].map((version) => {
        return {
          ...write,
          operation,
          call: { ...open, reads: [] },
          hasHappened: version !== undefined,
          version,
        }
      }),
    )
  const [sighting] = writes.flatMap((write) => sightings.get(write) ?? [])
  const isDone = firstAnswer(operation, 'done') !== undefined
  if (!isDone && (answered !== undefined || attempts.every(({ heard }) => heard.is === 'not-written'))) {
    if (sighting === undefined) return []
    throw new Fault(`'${sighting.value}' was said not to be written: ${words}; but ${sighting.by.words}`)
  }
  return writes.map((write, at) => {
    const [version, other] = versionsOf(write, at)
    if (other !== undefined)
      throw new Fault(`${write.key} is written twice, as versions ${version} and ${other}: ${words}`)
    return {
      ...write,
      operation,
      call: answered ?? open,
      hasHappened: isDone || sighting !== undefined,
      version,
    }
  })
}

/** The writes of one key in their order. Slot 0 is the time before all of them, and slot n follows the nth. */
class KeyOrder {
  readonly #key: string
  readonly #placed: readonly Effect[]
  /** Those whose version nobody was told. */
  readonly #loose: readonly Effect[]
  /** By the version that they have read. */
  readonly #readers = new Map<number, Call[]>()

  constructor(key: string, effects: readonly Effect[], calls: readonly Call[]) {
    this.#key = key
    this.#loose = effects.filter(({ version }) => version === undefined)
    this.#placed = effects
      .filter(({ version }) => version !== undefined)
      .sort((a, b) => a.version! - b.version!)
    const twin = this.#placed.find(({ version }, at) => version === this.#placed[at + 1]?.version)
    if (twin !== undefined) throw new Fault(`two writes of ${key} have version ${twin.version}`)
    for (const call of calls)
      for (const { version } of call.reads.filter((read) => read.key === key))
        this.#readers.set(version, [...(this.#readers.get(version) ?? []), call])
  }

  demands(): Demand[] {
    const key = this.#key
    const ofWrites = this.#placed.map(({ call }, slot) => {
      return { call, why: `the order of the versions of ${key}`, places: [this.#in(slot, call)] }
    })
    const ofLoose = this.#loose.flatMap(({ call, hasHappened }) => {
      const places = hasHappened ? this.#slots().map((slot) => this.#atEndOf(slot, call)) : undefined
      return places ? { call, why: `its write of ${key}`, places } : []
    })
    const ofReads = [...this.#readers].flatMap(([version, calls]) =>
      calls.map((call) => ({
        call,
        why: version === MISSING ? `a read of ${key} as missing` : `a read of version ${version} of ${key}`,
        places:
          version === MISSING ? this.#gaps(call) : this.#slotsOf(version).map((at) => this.#in(at, call)),
      })),
    )
    return [...ofWrites, ...ofReads, ...ofLoose]
  }

  /** At some moment of the call the key was not as the check expects. */
  ofFailedCheck(call: Span, { version }: Read): Demand[] {
    const loose = this.#loose.filter((one) => one.call.start < call.end)
    const why = `a failed check of ${this.#key}`
    if (version === MISSING) {
      if (loose.some(({ value }) => value !== undefined)) return []
      const slots = this.#slots().filter((slot) => this.#placed[slot - 1]?.value !== undefined)
      return [{ call, why, places: slots.map((slot) => this.#in(slot, call)) }]
    }
    const [slot] = this.#slotsOf(version)
    if (loose.length > 0 || slot === undefined || this.#placed[slot - 1]!.expires) return []
    const next = this.#placed[slot]
    return [{ call, why, places: next === undefined ? [] : [{ after: [next.call], before: [] }] }]
  }

  /** It shows the write of each transaction that was acknowledged before it began, or a later one. */
  judgeListing(listing: Listing, operations: readonly Operation[]): void {
    const shown = listing.shown.find(({ key }) => key === this.#key)
    const due = this.#placed.findLast(
      ({ operation, call }) => operation.isTransaction && call.end < listing.start,
    )
    if (shown === undefined || due === undefined || shown.version >= due.version!) return
    // A minority may have accepted a delete that was refused in the end.
    const mayHide = (one: Operation) =>
      one.writes.some((write) => write.key === this.#key && erases(write)) &&
      one.attempts[0]!.start < listing.end &&
      (one.mayRecur || one.attempts.some(({ end, heard }) => end > due.call.start || heard.is === 'unknown'))
    if (shown.version === MISSING && operations.some(mayHide)) return
    throw new Fault(
      `a listing lacks version ${due.version} of ${this.#key}: ${due.call.words}; ${listing.words}`,
    )
  }

  #slots(): number[] {
    return Array.from({ length: this.#placed.length + 1 }, (_, slot) => slot)
  }

  /** One slot, or none if no put has that version. */
  #slotsOf(version: number): number[] {
    const at = this.#placed.findIndex((one) => one.version === version && one.value !== undefined)
    return at < 0 ? [] : [at + 1]
  }

  /** A call reads before it writes. */
  #in(slot: number, call: Span): Place {
    const [last, next] = [this.#placed[slot - 1]?.call, this.#placed[slot]?.call]
    return { after: last ? [last] : [], before: next && next !== call ? [next] : [] }
  }

  /** Also after all that have seen the slot's value. */
  #atEndOf(slot: number, call: Span): Place {
    const { after, before } = this.#in(slot, call)
    const last = this.#placed[slot - 1]
    const readers = (last && this.#readers.get(last.version!)) ?? []
    return { after: [...after, ...readers.filter((reader) => reader !== call)], before }
  }

  /** Where the key may have been missing. */
  #gaps(call: Call): Place[] {
    const erasers = this.#loose.filter((one) => erases(one) && one.call !== call && one.call.start < call.end)
    return this.#slots().flatMap((slot) => {
      const last = this.#placed[slot - 1]
      const fits = ({ operation }: Effect) =>
        operation.checks.every(({ key, version }) => key !== this.#key || version === last!.version)
      return last === undefined || erases(last) || erasers.some(fits) ? this.#atEndOf(slot, call) : []
    })
  }
}

function erases({ value, expires }: Write): boolean {
  return value === undefined || expires === true
}
