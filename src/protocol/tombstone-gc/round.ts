/**
 * One round of reaping: tombstones go for good, once it is certain that nothing can bring back what they cover.
 *
 *     this node, first owner          every member, this one too            owners
 *     "nothing of these but this?" ─▶ watches these keys from now on;
 *                                     looks; flushes all its connections
 *                                 ◀── clean of …
 *     ── the cut: now nobody holds anything older, and nothing older is on its way ──
 *     "heard nothing since?"      ─▶ clean of …, still
 *                                 ◀──
 *     "let go of these"           ─────────────────────────────────────▶ drops each row that is as agreed
 *                                                                    ◀──
 *     lets go itself
 *
 * Why the first answers alone are not enough: they were given one after the other, and what one member had sent before its answer may have reached
 * another after that one's. The flush says that what a member sent before its look has arrived, and so it lies in what the second answers
 * vouch for: whoever has touched a key since its own look takes its word back. docs/correctness.md has the whole argument.
 *
 * Any member that does not answer stops the round; nothing is lost by that, and the next one begins anew. Riak reaps when its owners are up
 * (riak_kv#1094): a tombstone that was left on a fallback came back and killed a key that had been made anew.
 */
import { type GcKey, type Message, ReplicaStatus } from '../../wire/messages.js'
import type { Effect, Input } from '../effects.js'

export interface GcCandidate extends GcKey {
  /** It holds a value: only what its clock has to spare, or what has expired, is to go. */
  readonly isLive: boolean
  /** Node ids; this node is one of them. */
  readonly owners: readonly string[]
}

export interface GcTask {
  readonly id: number
  readonly self: string
  /** Ids of all members, this node's too. */
  readonly members: readonly string[]
  /** Digest of the membership state that names them. */
  readonly state: Uint8Array
  readonly keys: readonly GcCandidate[]
  readonly deadlineMs: number
}

export interface GcOutcome {
  /** Numbers of the keys that have no row here any more. */
  readonly collected: readonly number[]
  /** Members that did not answer, or could not say, and why. */
  readonly stoppedBy: readonly { readonly member: string; readonly reason: GcRefusal }[]
}

/** `silent`: no answer in time. `away`: it could not be reached. Else what it said. */
export type GcRefusal = 'silent' | 'away' | keyof typeof ReplicaStatus

export type GcEffect =
  | Extract<Effect, { kind: 'send' }>
  | { readonly kind: 'ended'; readonly outcome: GcOutcome }

type Phase = 'asking' | 'agreeing' | 'dropping' | 'dropping-own' | 'ended'

export class GcRound {
  readonly task: GcTask
  #phase: Phase = 'asking'
  /** Keys of which nobody has said otherwise. */
  #clean: KeySet
  /** Those whose answer is awaited. */
  #waiting = new Set<string>()

  constructor(task: GcTask) {
    this.task = task
    this.#clean = allKeys(task.keys.length)
  }

  start(out: GcEffect[]): void {
    const { id, members, state, keys } = this.task
    const type = keys.some((key) => key.expiry !== undefined || key.skipsHistory) ? 'expiryAsk' : 'gcAsk'
    this.#askAll(members, () => ({ type, id, state, keys }), out)
  }

  step(input: Input, out: GcEffect[]): void {
    switch (input.kind) {
      case 'answer':
        this.#answer(input.from, input.message, out)
        return
      case 'unsent':
      case 'lost':
      case 'suspected':
        if (this.#waiting.has(input.to)) this.#stop([input.to], 'away', out)
        return
      default:
    }
  }

  /** Call often. */
  tick(nowMs: number, out: GcEffect[]): void {
    if (this.#phase !== 'ended' && nowMs >= this.task.deadlineMs)
      this.#stop([...this.#waiting], 'silent', out)
  }

  /** Another membership is in force. */
  abandon(out: GcEffect[]): void {
    if (this.#phase !== 'ended') this.#end([], [], out)
  }

  #answer(from: string, message: Message, out: GcEffect[]): void {
    const isDropping = this.#phase === 'dropping' || this.#phase === 'dropping-own'
    if (message.type !== (isDropping ? 'gcDropped' : 'gcAnswer') || !this.#waiting.has(from)) return
    if (message.status !== ReplicaStatus.ok) {
      this.#stop([from], nameOf(message.status), out)
      return
    }
    this.#waiting.delete(from)
    this.#clean = bothKeys(this.#clean, isDropping ? this.#orNotTheirs(from, message.clean) : message.clean)
    if (this.#waiting.size === 0) this.#next(out)
  }

  /** An owner speaks of its own keys only. */
  #orNotTheirs(owner: string, dropped: KeySet): KeySet {
    const { keys } = this.task
    const said = noKeys(keys.length)
    keys.forEach(({ owners }, index) => {
      if (hasKey(dropped, index) || !owners.includes(owner)) addKey(said, index)
    })
    return said
  }

  #next(out: GcEffect[]): void {
    const left = keysIn(this.#clean, this.task.keys.length)
    if (left.length === 0) return this.#end([], [], out)
    const { id, members, self } = this.task
    switch (this.#phase) {
      case 'asking':
        this.#phase = 'agreeing'
        this.#askAll(members, () => ({ type: 'gcAgree', id, clean: this.#clean }), out)
        return
      case 'agreeing':
        this.#phase = 'dropping'
        this.#dropAt(
          members.filter((member) => member !== self),
          out,
        )
        if (this.#waiting.size === 0) this.#next(out)
        return
      case 'dropping':
        // Last of all: as long as the row is here, what another owner has kept will be asked for again.
        this.#phase = 'dropping-own'
        this.#dropAt([self], out)
        return
      case 'dropping-own':
        this.#end(left, [], out)
        return
      case 'ended':
        return
      default:
        this.#phase satisfies never
    }
  }

  #dropAt(nodes: readonly string[], out: GcEffect[]): void {
    const { id, keys } = this.task
    const owners = nodes.filter((node) =>
      keys.some((key, index) => hasKey(this.#clean, index) && key.owners.includes(node)),
    )
    this.#askAll(owners, (owner) => ({ type: 'gcDrop', id, clean: this.#ownedBy(owner) }), out)
  }

  #ownedBy(owner: string): KeySet {
    const { keys } = this.task
    const owned = noKeys(keys.length)
    keys.forEach(({ owners }, index) => {
      if (hasKey(this.#clean, index) && owners.includes(owner)) addKey(owned, index)
    })
    return owned
  }

  #askAll(nodes: readonly string[], question: (node: string) => Message, out: GcEffect[]): void {
    this.#waiting = new Set(nodes)
    const { id: conversation } = this.task
    for (const to of nodes) out.push({ kind: 'send', conversation, to, message: question(to) })
  }

  #stop(members: readonly string[], reason: GcRefusal, out: GcEffect[]): void {
    this.#end(
      [],
      members.map((member) => ({ member, reason })),
      out,
    )
  }

  #end(collected: readonly number[], stoppedBy: GcOutcome['stoppedBy'], out: GcEffect[]): void {
    if (this.#phase === 'ended') return
    this.#phase = 'ended'
    out.push({ kind: 'ended', outcome: { collected, stoppedBy } })
  }
}

function nameOf(status: ReplicaStatus): GcRefusal {
  const names = Object.keys(ReplicaStatus) as (keyof typeof ReplicaStatus)[]
  return names.find((name) => ReplicaStatus[name] === status)!
}

/**
 * A flush: one message to every other member that overtakes nothing, and is answered at once. When all have answered, everything that this
 * node had sent to anybody before has arrived and was taken in, but for requests that will be refused (replica-handler.ts). A connection that broke meanwhile has lost what it has lost: what was sent on it
 * arrives no more, because nobody reads it any more once the new one stands.
 */

export type FlushEffect =
  | Extract<Effect, { kind: 'send' }>
  | { readonly kind: 'flushed'; readonly complete: boolean }

export class FlushBarrier {
  readonly id: number
  readonly #deadlineMs: number
  readonly #waiting: Set<string>
  #ended = false

  /** `others`: every member but this node. */
  constructor(id: number, others: readonly string[], deadlineMs: number) {
    this.id = id
    this.#waiting = new Set(others)
    this.#deadlineMs = deadlineMs
  }

  start(out: FlushEffect[]): void {
    if (this.#waiting.size === 0) this.#end(true, out)
    for (const to of this.#waiting)
      out.push({ kind: 'send', conversation: this.id, to, message: { type: 'gcFlush', id: this.id } })
  }

  step(input: Input, out: FlushEffect[]): void {
    switch (input.kind) {
      case 'answer':
        if (input.message.type !== 'gcFlushed' || !this.#waiting.delete(input.from)) return
        if (this.#waiting.size === 0) this.#end(true, out)
        return
      case 'unsent':
      case 'lost':
      case 'suspected':
        if (this.#waiting.has(input.to)) this.#end(false, out)
        return
      default:
    }
  }

  tick(nowMs: number, out: FlushEffect[]): void {
    if (nowMs >= this.#deadlineMs) this.#end(false, out)
  }

  #end(complete: boolean, out: FlushEffect[]): void {
    if (this.#ended) return
    this.#ended = true
    out.push({ kind: 'flushed', complete })
  }
}

/** Which keys of a round: one bit for each, the lowest of the first byte first. Sets of peers may be shorter or longer than they should be. */

export type KeySet = Uint8Array

export function noKeys(count: number): KeySet {
  return new Uint8Array(Math.ceil(count / 8))
}

export function allKeys(count: number): KeySet {
  const keys = noKeys(count)
  for (let index = 0; index < count; index++) addKey(keys, index)
  return keys
}

export function hasKey(keys: KeySet, index: number): boolean {
  return ((keys[index >> 3] ?? 0) & (1 << (index & 7))) !== 0
}

export function addKey(keys: KeySet, index: number): void {
  keys[index >> 3]! |= 1 << (index & 7)
}

export function removeKey(keys: KeySet, index: number): void {
  keys[index >> 3]! &= ~(1 << (index & 7))
}

/** Keys of both. */
export function bothKeys(one: KeySet, other: KeySet): KeySet {
  return one.map((bits, index) => bits & (other[index] ?? 0))
}

/** The numbers of the keys in it, rising. */
export function keysIn(keys: KeySet, count: number): number[] {
  return Array.from({ length: count }, (_, index) => index).filter((index) => hasKey(keys, index))
}
