/**
 * The conversations under way: each machine by its id, with whoever waits for its outcome. Effects are performed in order, one queue for all, so
 * that a machine is never entered while another is being stepped.
 */

import { empty } from '../../fifo.js'
import { limits } from '../../limits.js'
import type { Effect, Input, StateMachine } from '../../protocol/effects.js'
import { type Ring, sameDigest } from '../../protocol/membership/ring.js'

export type Perform = (effect: Exclude<Effect, { kind: 'done' } | { kind: 'close' }>) => void

interface Entry {
  readonly machine: StateMachine
  readonly done: (outcome: unknown) => void
  /** Its outcome has been told; it stays for stragglers. */
  answered: boolean
  /** Of the value that it holds for them. */
  answeredBytes: number
}

const LATE: Input = { kind: 'late' }

export class Conversations {
  readonly #entries: ConversationTable<Entry>
  readonly #perform: Perform
  readonly #effects: Effect[] = []
  readonly #bug: (error: unknown) => void
  readonly #begun: (rowKey: Uint8Array) => void
  #performing = false
  /** That conversations were placed by last. */
  #ring: Ring | undefined
  /** How many were told that they are late. */
  late = 0
  /** Conversations whose outcome has been told. */
  #answered = 0
  #answeredBytes = 0

  /**
   * `firstId`: random, so that answers meant for an earlier life of this node meet nobody. `bug` is told of what a machine threw: its
   * conversation ends with INTERNAL, and nobody else's suffers. `begun` is told of the key of each that begins.
   */
  constructor(
    firstId: number,
    perform: Perform,
    bug: (error: unknown) => void,
    begun: (rowKey: Uint8Array) => void = () => {},
  ) {
    this.#entries = new ConversationTable(firstId)
    this.#begun = begun
    this.#perform = perform
    this.#bug = bug
  }

  get size(): number {
    return this.#entries.size
  }

  /** Those for whose outcome somebody waits. */
  get unanswered(): number {
    return this.#entries.size - this.#answered
  }

  has(id: number): boolean {
    return this.#entries.get(id) !== undefined
  }

  /** A number that no conversation under way has. */
  nextId(): number {
    return this.#entries.nextId()
  }

  begin(machine: StateMachine, nowMs: number, done: (outcome: unknown) => void): void {
    this.#begun(machine.rowKey)
    this.#entries.set(machine.id, { machine, done, answered: false, answeredBytes: 0 })
    try {
      machine.start(nowMs, this.#effects)
    } catch (error) {
      this.#failed(machine.id, error)
    }
    this.#run()
  }

  /** Whether there is such a conversation. */
  step(id: number, input: Input, nowMs: number): boolean {
    const machine = this.#entries.get(id)?.machine
    if (machine === undefined) return false
    try {
      machine.step(input, nowMs, this.#effects)
    } catch (error) {
      this.#failed(id, error)
    }
    this.#run()
    return true
  }

  /** Gives `input` to every conversation. */
  stepAll(input: Input, nowMs: number): void {
    for (const id of this.#entries.ids()) this.step(id, input, nowMs)
  }

  /** Another ring is in force: those whose key has other lists now go on under these. What they have heard counts in the new ones, too. */
  place(ring: Ring, nowMs: number): void {
    const before = this.#ring
    this.#ring = ring
    if (before === undefined) return
    for (const id of this.#entries.ids()) {
      const rowKey = this.rowKeyOf(id)
      if (rowKey === undefined) continue
      const placement = ring.placementOf(rowKey)
      if (!sameDigest(placement.ring, before.placementOf(rowKey).ring))
        this.step(id, { kind: 'placement', placement }, nowMs)
    }
  }

  /** Ends those whose deadline has passed, and tells those that are late, but for as long as this node has stood still itself. */
  expire(nowMs: number, pausedMs = 0): void {
    for (const id of this.#entries.ids()) {
      const machine = this.#entries.get(id)?.machine
      if (machine === undefined) continue
      if (nowMs >= machine.deadlineMs) this.#expire(machine, nowMs)
      else if (nowMs - pausedMs >= (machine.lateMs ?? Number.POSITIVE_INFINITY)) {
        this.late++
        this.step(id, LATE, nowMs)
      }
    }
  }

  /** The keys of all that are under way. */
  rowKeys(): Uint8Array[] {
    return this.#entries.ids().map((id) => this.#entries.get(id)!.machine.rowKey)
  }

  /** The key that a conversation is about. */
  rowKeyOf(id: number): Uint8Array | undefined {
    return this.#entries.get(id)?.machine.rowKey
  }

  #expire(machine: StateMachine, nowMs: number): void {
    try {
      machine.expire(nowMs, this.#effects)
    } catch (error) {
      this.#failed(machine.id, error)
    }
    this.#run()
  }

  #failed(id: number, error: unknown): void {
    this.#bug(error)
    const outcome = { status: 'error', code: 'INTERNAL' }
    this.#effects.push({ kind: 'done', conversation: id, outcome }, { kind: 'close', conversation: id })
  }

  #run(): void {
    if (this.#performing) return
    this.#performing = true
    try {
      for (let i = 0; i < this.#effects.length; i++) this.#runEffect(this.#effects[i]!)
    } finally {
      empty(this.#effects)
      this.#performing = false
    }
  }

  #runEffect(effect: Effect): void {
    if (effect.kind === 'done') this.#done(effect.conversation, effect.outcome)
    else if (effect.kind === 'close') this.#close(effect.conversation)
    else this.#perform(effect)
  }

  /** Once for each conversation, also when its machine throws after its answer. */
  #done(id: number, outcome: unknown): void {
    const entry = this.#entries.get(id)
    if (entry === undefined || entry.answered) return
    entry.answered = true
    this.#answered++
    entry.answeredBytes = entry.machine.heldBytes ?? 0
    this.#answeredBytes += entry.answeredBytes
    entry.done(outcome)
    // What they would still do (repairs, hints that count for nothing) others make up for; their memory nobody does.
    if (this.#answered > limits.requestsAnswered || this.#answeredBytes > limits.answeredBytes)
      this.#close(id)
  }

  #close(id: number): void {
    const entry = this.#entries.get(id)
    if (entry?.answered === true) {
      this.#answered--
      this.#answeredBytes -= entry.answeredBytes
    }
    this.#entries.delete(id)
  }
}

/**
 * What is under way, by a number that it is given: an array, in which a number's place is its last bits. A number whose place is taken is not
 * given out, so there is nothing to search.
 *
 * Not a Map, for the garbage collector's sake: a V8 Map into which is put and from which is deleted makes itself a new table again and
 * again, and each old one goes on pointing to the next and to all that was in it. Once one of them is in the old generation, every request
 * that comes after stays in memory until the next full collection (measured: a third of all that a put allocates).
 */
export class ConversationTable<Entry> {
  #slots: (Entry | undefined)[]
  #ids: Uint32Array
  #size = 0
  #lastId: number

  /** Numbers begin after `firstId`. */
  constructor(firstId: number) {
    this.#lastId = firstId
    this.#slots = new Array(MIN_SLOTS).fill(undefined)
    this.#ids = new Uint32Array(MIN_SLOTS)
  }

  get size(): number {
    return this.#size
  }

  /** A number from 1 to 2^31 − 2 that nothing under way has, and for which there is a place now. */
  nextId(): number {
    do {
      this.#lastId = this.#lastId >= LAST_ID ? 1 : this.#lastId + 1
    } while (this.#slots[this.#slotOf(this.#lastId)] !== undefined)
    return this.#lastId
  }

  get(id: number): Entry | undefined {
    const place = this.#slotOf(id)
    return this.#ids[place] === id ? this.#slots[place] : undefined
  }

  /** Throws RangeError for a number that is in use. */
  set(id: number, entry: Entry): void {
    if (this.get(id) !== undefined) throw new RangeError(`${id} is in use`)
    while (this.#size * 2 >= this.#slots.length || this.#slots[this.#slotOf(id)] !== undefined) this.#grow()
    this.#put(id, entry)
    this.#size++
  }

  delete(id: number): void {
    const place = this.#slotOf(id)
    if (this.#ids[place] !== id || this.#slots[place] === undefined) return
    this.#slots[place] = undefined
    this.#size--
  }

  /** The numbers in use now. */
  ids(): number[] {
    const ids: number[] = []
    if (this.#size === 0) return ids
    for (let place = 0; place < this.#slots.length; place++) {
      if (this.#slots[place] !== undefined) ids.push(this.#ids[place]!)
    }
    return ids
  }

  #slotOf(id: number): number {
    return id & (this.#slots.length - 1)
  }

  #put(id: number, entry: Entry): void {
    const place = this.#slotOf(id)
    this.#slots[place] = entry
    this.#ids[place] = id
  }

  /** Twice the places. Numbers that had different ones before have different ones now. */
  #grow(): void {
    const slots = this.#slots
    const ids = this.#ids
    this.#slots = new Array(slots.length * 2).fill(undefined)
    this.#ids = new Uint32Array(slots.length * 2)
    slots.forEach((entry, place) => {
      if (entry !== undefined) this.#put(ids[place]!, entry)
    })
  }
}

/** A power of two. */
const MIN_SLOTS = 1024
/** V8 keeps whole numbers up to here as they are; larger ones are objects. */
const LAST_ID = 0x7fff_fffe
