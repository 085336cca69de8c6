/**
 * Recovers one row from the other owners. A row that is unreadable, or was written over an unreadable one, may have
 * lost versions. It is unknown or marked incomplete, and does not count towards R, until it has been merged with a
 * majority of the other owners.
 */
import { checkObject, joinObjects } from '../../kernel/index.js'
import { ReplicaStatus } from '../../wire/messages.js'
import { isAtomicRowKey } from '../atomic/key-space.js'
import { quorum } from '../coordinator/quorum.js'
import { type Effect, holdersOf, type Input, type Placement, type StateMachine } from '../effects.js'

const NOTHING = new Uint8Array(0)

/**
 * The nodes that must answer: a majority of the other owners, or all other current and pending holders. With a list,
 * the majority must be among these. Only that makes the row of an atomic key complete again (atomic/electorate.ts).
 */
export type Asked = 'majority' | 'everybody' | readonly string[]

/** `recovered`: the row is complete again. `nowhere`: no node that answered has it. `later`: too few answered. */
export type Recovered = 'recovered' | 'nowhere' | 'later'

type Effects = Effect<Recovered>[]

export class RecoverRowMachine implements StateMachine<Recovered> {
  readonly id: number
  readonly deadlineMs: number
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #placement: Placement
  readonly #asked: Asked
  #merged: Uint8Array | undefined
  #heard = 0
  #open: number
  #remaining: number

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
    this.#remaining = this.#open
  }

  /** These members will never answer, so all others are enough. */
  withoutMembers(removed: readonly string[]): this {
    this.#remaining = this.#others.filter((other) => !removed.includes(other)).length
    return this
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
        this.#ask(nowMs, out)
        break
      case 'answer':
        if (input.message.type !== 'replicaRow') return
        this.#open--
        if (!input.message.incomplete && this.#counts(input.from))
          this.#take(input.message.status, input.message.object)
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

  #take(status: ReplicaStatus, object: Uint8Array): void {
    if (status !== ReplicaStatus.ok && status !== ReplicaStatus.missing) return
    if (status === ReplicaStatus.ok && checkObject(object) !== 0) return
    this.#heard++
    if (status === ReplicaStatus.missing) return
    this.#merged = this.#merged === undefined ? object : (joinObjects(this.#merged, object) ?? this.#merged)
  }

  #finish(out: Effects): void {
    const others = this.#others.length
    const enough = this.#asked === 'everybody' ? others : quorum(others)
    const complete = this.#heard >= Math.min(enough, this.#remaining)
    if (complete && this.#merged !== undefined) {
      out.push({
        kind: 'merge',
        conversation: 0,
        rowKey: this.rowKey,
        object: this.#merged,
        completes: typeof this.#asked !== 'string' || !isAtomicRowKey(this.rowKey),
      })
    }
    const found = this.#merged === undefined ? 'nowhere' : 'recovered'
    const outcome: Recovered = complete ? found : 'later'
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}
