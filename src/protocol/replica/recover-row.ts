/**
 * Recovers one row from the other owners. A row that is unreadable, or was written over an unreadable one, may have
 * lost versions. It is unknown or marked incomplete, and does not count towards R, until it has been merged with a
 * majority of the other owners.
 *
 * Owners that have lost the row too are no part of that majority. If it cannot be had without them, the row is what
 * all owners together have, or they would wait for each other for ever. Half of the owners or more have lost it then,
 * so its latest write may be gone. An owner that only cannot read right now is always waited for.
 */
import { checkObject, joinObjects } from '../../kernel/index.js'
import { type ReplicaRow, ReplicaStatus } from '../../wire/messages.js'
import { isAtomicRowKey } from '../atomic/key-space.js'
import { quorum } from '../coordinator/quorum.js'
import { type Effect, holdersOf, type Input, type Placement, type StateMachine } from '../effects.js'

const NOTHING = new Uint8Array(0)

/**
 * The nodes that must answer: a majority of the other owners, or all other current and pending holders. With a list,
 * the majority must be among these. Only that makes the row of an atomic key complete again (atomic/electorate.ts).
 * `everybody` only makes a row readable.
 */
export type Asked = 'majority' | 'everybody' | readonly string[]

/** `recovered`: the row is complete again. `nowhere`: no node that answered has it. `later`: too few answered. */
export type Recovered = 'recovered' | 'nowhere' | 'later'

type Effects = Effect<Recovered>[]

export class RecoverRowMachine implements StateMachine<Recovered> {
  readonly id: number
  readonly deadlineMs: number
  /** True if an owner lacks the key while it is being refilled, so that its answer may still change. */
  awaitsRefill = false
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #placement: Placement
  readonly #asked: Asked
  #merged: Uint8Array | undefined
  /** The nodes that have answered with a row that lacks nothing, or with none. */
  readonly #sound = new Set<string>()
  /** The nodes that have yet to say what they have. */
  readonly #unheard: Set<string>
  #open: number
  #isOwnSound = false

  constructor(
    id: number,
    self: string,
    rowKey: Uint8Array,
    placement: Placement,
    deadlineMs: number,
    asked: Asked = 'majority',
  ) {
    this.#asked = asked
    this.id = id
    this.deadlineMs = deadlineMs
    this.#self = self
    this.rowKey = rowKey
    this.#placement = placement
    this.#open = this.#others.length
    this.#unheard = new Set(this.#others)
  }

  /** These members will never answer, so all others are enough. */
  withoutMembers(removed: readonly string[]): this {
    for (const member of removed) this.#unheard.delete(member)
    return this
  }

  /** The number of owners, this node included, that turned out to have lost nothing of the row. */
  get soundOwners(): number {
    return this.#placement.owners.filter((owner) => this.#sound.has(owner)).length + Number(this.#isOwnSound)
  }

  get #others(): readonly string[] {
    const asked = this.#asked === 'everybody' ? holdersOf(this.#placement) : this.#placement.owners
    return asked.filter((owner) => owner !== this.#self)
  }

  start(_nowMs: number, out: Effects): void {
    out.push({ kind: 'read', conversation: this.id, rowKey: this.rowKey })
  }

  step(input: Input, nowMs: number, out: Effects): void {
    switch (input.kind) {
      case 'row':
        this.#merged = input.object
        this.#isOwnSound = input.known && input.counts
        this.#ask(nowMs, out)
        break
      case 'answer':
        if (input.message.type !== 'replicaRow') return
        this.#open--
        if (this.#counts(input.from)) this.#take(input.from, input.message)
        break
      case 'unsent':
      case 'lost':
      case 'suspected':
        this.#open--
        break
      default:
        return
    }
    if (this.#open <= 0) this.#finish(out)
  }

  expire(_nowMs: number, out: Effects): void {
    this.#finish(out)
  }

  #ask(nowMs: number, out: Effects): void {
    const leftMs = Math.max(0, Math.ceil(this.deadlineMs - nowMs))
    const message = {
      type: 'replicaRead',
      id: this.id,
      leftMs,
      ring: this.#placement.ring,
      rowKey: this.rowKey,
      digest: NOTHING,
    } as const
    for (const to of this.#others) out.push({ kind: 'send', conversation: this.id, to, message })
  }

  #counts(node: string): boolean {
    return typeof this.#asked === 'string' || this.#asked.includes(node)
  }

  #take(from: string, { status, object, incomplete, damaged }: ReplicaRow): void {
    const hasRow = status === ReplicaStatus.ok && checkObject(object) === 0
    if (!hasRow && status !== ReplicaStatus.missing && !damaged) return
    this.#unheard.delete(from)
    if (!incomplete && !damaged) this.#sound.add(from)
    this.awaitsRefill ||= incomplete && status === ReplicaStatus.missing
    if (!hasRow) return
    this.#merged = this.#merged === undefined ? object : (joinObjects(this.#merged, object) ?? this.#merged)
  }

  #finish(out: Effects): void {
    const hasMajority = this.#asked !== 'everybody' && this.#sound.size >= quorum(this.#others.length)
    const complete = hasMajority || this.#unheard.size === 0
    if (complete && this.#merged !== undefined) {
      out.push({
        kind: 'merge',
        conversation: 0,
        rowKey: this.rowKey,
        object: this.#merged,
        completes: this.#asked === 'majority' ? !isAtomicRowKey(this.rowKey) : this.#asked !== 'everybody',
      })
    }
    const found = this.#merged === undefined ? 'nowhere' : 'recovered'
    const outcome: Recovered = complete ? found : 'later'
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}
