/**
 * The running state machines (conversations) by id, each with its callback. All effects go through one queue in order,
 * so no state machine is entered while another is in a step.
 */

import { backoffMs } from '../../../common/backoff.js'
import type { Failure } from '../../../common/errors.js'
import { empty } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import type { Effect, Input, IoEffect, KeyMachine, StateMachine } from '../../../protocol/effects.js'
import { type Ring, sameDigest } from '../../../protocol/membership/ring.js'
import { callBack } from '../../1-base/bugs.js'
import { HeldRows } from '../../1-base/held-rows.js'

export type Perform = (effect: IoEffect) => void

/** The outcome of a conversation whose state machine or effect has thrown. */
const THROWN: Failure = { status: 'error', code: 'INTERNAL' }

interface Entry {
  readonly machine: StateMachine
  readonly sinceMs: number
  readonly done: (outcome: unknown) => void
  /** The callback has run. The conversation stays open for stragglers. */
  answered: boolean
  /** Size of the value that it holds for the stragglers. */
  answeredBytes: number
  isPatient: boolean
  /** How often it has waited for a peer with another ring. */
  retries: number
}

export interface IdRules {
  /** The ids that services hold outside of the table. A subscription may keep one for months. */
  readonly taken?: () => readonly number[]
  /** The next id to try, instead of the following number. With it, ids wrap within a simulated history. */
  readonly candidate?: ((isInUse: (id: number) => boolean) => number) | undefined
}

/** More than the conversations of one request that can follow a timeout. A job that retries at once must not spin. */
const ABORT_PASSES = 4

const LATE: Input = { kind: 'late' }

/**
 * The pause before a request goes again to a peer that had another ring. It is usually saving ours, which takes a moment.
 * With a full disk it never does.
 */
export function staleRingPauseMs(retries: number): number {
  return backoffMs(retries, 20, 500)
}

export class Conversations {
  /** Large rows that conversations have read, until their callback runs. Hint replays must not hold up requests. */
  readonly #heldRows = {
    requests: new HeldRows<number>(limits.heldRowBytes.requests),
    hints: new HeldRows<number>(limits.heldRowBytes.hints),
  }
  readonly #entries: ConversationTable<Entry>
  readonly #perform: Perform
  readonly #effects: Effect[] = []
  readonly #bug: (error: unknown) => void
  readonly #begun: (machine: KeyMachine) => void
  #performing = false
  /** The ring from the last call of `place`. */
  #ring: Ring | undefined
  /** Counts `late` inputs, that is, hedged requests. */
  late = 0
  /** Open conversations whose callback has run. */
  #answered = 0
  #answeredBytes = 0
  #patient = 0
  /** Conversations without a key. They steer neither admission nor batching. */
  #ofServices = 0

  /**
   * `firstId` is random, so that replies meant for an earlier run of this node match nothing. `bug` gets what a state
   * machine, an effect or a callback throws; only that conversation ends, with INTERNAL (bugs.ts). `begun` gets each new
   * conversation about a key.
   */
  constructor(
    firstId: number,
    perform: Perform,
    bug: (error: unknown) => void,
    begun: (machine: KeyMachine) => void = () => {},
    ids: IdRules = {},
  ) {
    this.#entries = new ConversationTable(firstId, ids)
    this.#begun = begun
    this.#perform = perform
    this.#bug = bug
  }

  get size(): number {
    return this.#entries.size - this.#ofServices
  }

  /** Conversations whose caller still waits. */
  get unanswered(): number {
    return this.size - this.#answered
  }

  /** True if one of them may soon be late. */
  get isBusy(): boolean {
    return this.size > this.#patient
  }

  has(id: number): boolean {
    return this.#entries.get(id) !== undefined
  }

  /** The deadline of a conversation whose caller still waits. */
  awaitedUntilMs(id: number): number | undefined {
    const entry = this.#entries.get(id)
    return entry?.answered === false ? entry.machine.deadlineMs : undefined
  }

  /** The conversations whose caller still waits. */
  awaited(): Pick<Entry, 'machine' | 'sinceMs'>[] {
    const entries = this.#entries.ids().map((id) => this.#entries.get(id)!)
    return entries.filter(({ answered }) => !answered)
  }

  nextId(): number {
    return this.#entries.nextId()
  }

  /** True if the conversation may be given a row of this size now. Otherwise `readAgain` is called when it may. */
  mayHold(id: number, kind: 'requests' | 'hints', bytes: number, readAgain: () => void): boolean {
    return this.#entries.get(id)?.answered !== false || this.#heldRows[kind].take(id, bytes, readAgain)
  }

  begin<Outcome>(
    machine: StateMachine<Outcome>,
    nowMs: number,
    done: (outcome: Outcome | Failure) => void,
  ): void {
    if (hasKey(machine)) this.#begun(machine)
    else this.#ofServices++
    const entry: Entry = {
      machine,
      sinceMs: nowMs,
      done: done as Entry['done'],
      answered: false,
      answeredBytes: 0,
      isPatient: false,
      retries: 0,
    }
    this.#entries.set(machine.id, entry)
    try {
      entry.machine.start(nowMs, this.#effects)
    } catch (error) {
      this.#failed(machine.id, error)
    }
    this.#run()
  }

  /** Returns false if no conversation has this id. */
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

  /** Ends a conversation whose state machine cannot go on. */
  fail(id: number, outcome: Failure): void {
    this.#effects.push({ kind: 'done', conversation: id, outcome }, { kind: 'close', conversation: id })
    this.#run()
  }

  stepAll(input: Input, nowMs: number, of: 'keys' | 'services' = 'keys'): void {
    for (const id of this.#entries.ids())
      if ((this.rowKeyOf(id) === undefined) === (of === 'services')) this.step(id, input, nowMs)
  }

  /**
   * After a ring change, gives the new placement to conversations whose owners changed. The replies that they have
   * still count.
   */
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

  /**
   * Expires conversations past their deadline and sends `late` where it is due. This node's own pause does not count
   * as lateness.
   */
  expire(nowMs: number, pausedMs = 0): void {
    for (const id of this.#entries.ids()) {
      const machine = this.#entries.get(id)?.machine
      if (machine === undefined) continue
      try {
        if (nowMs >= machine.deadlineMs) this.#expire(machine, nowMs)
        else if (nowMs - pausedMs >= (machine.lateMs ?? Number.POSITIVE_INFINITY)) {
          if (hasKey(machine)) this.late++
          this.step(id, LATE, nowMs)
        }
      } catch (error) {
        this.#failed(id, error)
      }
    }
  }

  /** Ends each conversation as if its deadline had come, and those that their callbacks begin. */
  abort(): void {
    for (let pass = 0; pass < ABORT_PASSES; pass++)
      for (const id of this.#entries.ids()) {
        const machine = this.#entries.get(id)?.machine
        if (machine !== undefined) this.#expire(machine, machine.deadlineMs)
      }
  }

  /** Reports the members that conversations wait for too long. Call it before `expire`, which moves on to others. */
  findOverdue(nowMs: number, found: (member: string, conversation: number) => void): void {
    for (const machine of this.machines())
      try {
        for (const member of machine.overdue?.(nowMs) ?? []) found(member, machine.id)
      } catch (error) {
        this.#failed(machine.id, error)
      }
  }

  machines(): KeyMachine[] {
    return this.#entries
      .ids()
      .map((id) => this.#entries.get(id)!.machine)
      .filter(hasKey)
  }

  rowKeyOf(id: number): Uint8Array | undefined {
    return this.#entries.get(id)?.machine.rowKey
  }

  /** Counts a retry of this conversation, and returns how long it should wait first. */
  nextRetryMs(id: number): number {
    const entry = this.#entries.get(id)
    return staleRingPauseMs(entry === undefined ? 0 : entry.retries++)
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
    this.fail(id, THROWN)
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
    try {
      if (effect.kind === 'done') this.#done(effect.conversation, effect.outcome)
      else if (effect.kind === 'close') this.#close(effect.conversation)
      else this.#perform(effect)
    } catch (error) {
      this.#failed(effect.conversation, error)
    }
  }

  /** Runs the callback only once, even if the state machine throws after its answer. */
  #done(id: number, outcome: unknown): void {
    const entry = this.#entries.get(id)
    if (entry === undefined || entry.answered) return
    if (!hasKey(entry.machine)) {
      this.#close(id)
      return callBack(entry.done, outcome, this.#bug)
    }
    entry.answered = true
    this.#answered++
    entry.answeredBytes = entry.machine.heldBytes ?? 0
    this.#answeredBytes += entry.answeredBytes
    entry.isPatient = entry.machine.isPatient === true
    if (entry.isPatient) this.#patient++
    callBack(entry.done, outcome, this.#bug)
    this.#releaseRows(id)
    // Close early to bound memory. Later repair makes up for the read repairs and spare hints that are skipped.
    if (this.#answered > limits.requestsAnswered || this.#answeredBytes > limits.answeredBytes)
      this.#close(id)
  }

  #close(id: number): void {
    const entry = this.#entries.get(id)
    if (entry?.answered === true) {
      this.#answered--
      this.#answeredBytes -= entry.answeredBytes
      if (entry.isPatient) this.#patient--
    }
    if (entry !== undefined && !hasKey(entry.machine)) this.#ofServices--
    this.#entries.delete(id)
    this.#releaseRows(id)
  }

  #releaseRows(id: number): void {
    this.#heldRows.requests.release(id)
    this.#heldRows.hints.release(id)
  }
}

function hasKey(machine: StateMachine): machine is KeyMachine {
  return machine.rowKey !== undefined
}

/**
 * Maps ids to entries. It is an array indexed by the low bits of the id. Ids whose slot is taken are not issued, so a
 * lookup never probes.
 *
 * A Map would burden the garbage collector. Under constant inserts and deletes V8 keeps replacing a Map's table, and
 * each old table points to the next and to its entries. Once one reaches the old generation, every later request stays
 * in memory until the next full collection (measured: a third of what a put allocates).
 */
export class ConversationTable<Entry> {
  #slots: (Entry | undefined)[]
  #ids: Uint32Array
  #size = 0
  #lastId: number
  /** What services held at the last wrap. Ids that they got since are behind `#lastId`. */
  #taken: ReadonlySet<number> | undefined
  readonly #rules: IdRules

  /** The first id issued follows `firstId`. */
  constructor(firstId: number, rules: IdRules = {}) {
    this.#rules = rules
    this.#lastId = firstId
    this.#slots = new Array(MIN_SLOTS).fill(undefined)
    this.#ids = new Uint32Array(MIN_SLOTS)
  }

  get size(): number {
    return this.#size
  }

  /** An unused id from 1 to 2^31 − 2 whose slot is free. */
  nextId(): number {
    do {
      const last = this.#lastId
      this.#lastId = this.#rules.candidate?.(this.#isInUse) ?? (last >= LAST_ID ? 1 : last + 1)
      if (this.#lastId !== last + 1) this.#taken = new Set(this.#rules.taken?.())
    } while (this.#slots[this.#slotOf(this.#lastId)] !== undefined || this.#taken?.has(this.#lastId))
    return this.#lastId
  }

  readonly #isInUse = (id: number): boolean =>
    this.#slots[this.#slotOf(id)] !== undefined || this.#rules.taken?.().includes(id) === true

  get(id: number): Entry | undefined {
    const place = this.#slotOf(id)
    return this.#ids[place] === id ? this.#slots[place] : undefined
  }

  /** Throws RangeError if the id is in use. */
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

  /** Doubles the slots, which cannot create collisions. */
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
/** V8 stores integers up to here inline and allocates larger ones. */
const LAST_ID = 0x7fff_fffe
