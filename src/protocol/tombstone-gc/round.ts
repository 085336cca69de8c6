/**
 * One round of tombstone GC, with its flush barrier and key sets. Tombstones are removed only once nothing can bring
 * back the versions that they cover.
 *
 *     coordinator (first owner)       every member, this one too            owners
 *     "only this state of these?" ─▶  starts watching the keys, checks
 *                                     them, flushes its connections
 *                                 ◀── the clean keys
 *     ── the cut: no node holds an older state, and none is in flight ──
 *     "still untouched?"          ─▶
 *                                 ◀── the keys that are still clean
 *     "drop these"                ───────────────────────────────────────▶  drop each row that is as agreed
 *                                                                      ◀──
 *     drops its own rows
 *
 * The first answers are not enough, because they come at different times: one member's message may reach another that
 * has already answered. The flush ensures that such messages arrive before the second question, and a member then
 * withdraws any key touched since its check. docs/internals/correctness.md has the whole argument.
 *
 * A round for expired values may leave members out (attendance.ts), and its last step also goes to members that
 * may hold hints (hints/expiry.ts).
 *
 * A member that does not answer stops the round. Nothing is lost, and the next round starts over. Riak asks only the
 * owners (riak_kv#1094): there a tombstone left on a fallback came back and deleted a recreated key.
 */

import { type GcKey, type Message, ReplicaStatus } from '../../wire/messages.js'
import { AskAll } from '../ask-all.js'
import type { Effect, Input } from '../effects.js'

export interface GcCandidate extends GcKey {
  /** The row holds a value, so only spare version-vector entries or expired versions are removed. */
  readonly isLive: boolean
  /** Node ids, also of pending owners; this node is one of them. */
  readonly owners: readonly string[]
}

export interface GcTask {
  readonly id: number
  readonly self: string
  /** Ids of the members that take part, this node's too. */
  readonly members: readonly string[]
  /** Given if the keys have a `removal`: the ids of the other members. */
  readonly without?: readonly string[] | undefined
  /** Digest of the membership state that names them. */
  readonly state: Uint8Array
  readonly keys: readonly GcCandidate[]
  readonly deadlineMs: number
}

export interface GcOutcome {
  /** Indexes of the keys that were collected. */
  readonly collected: readonly number[]
  /** Members that did not answer or refused, and why. */
  readonly stoppedBy: readonly { readonly member: string; readonly reason: GcRefusal }[]
}

/** `silent`: no answer in time. `away`: unreachable. Otherwise the member's status. */
export type GcRefusal = 'silent' | 'away' | keyof typeof ReplicaStatus

export type GcEffect =
  Extract<Effect, { kind: 'send' }> | { readonly kind: 'ended'; readonly outcome: GcOutcome }

type Phase = 'asking' | 'agreeing' | 'dropping' | 'dropping-own' | 'ended'

export class GcRound {
  readonly task: GcTask
  #phase: Phase = 'asking'
  /** Keys that no member has objected to. */
  #clean: KeySet
  /** Members that have not answered yet. */
  #waiting = new Set<string>()

  constructor(task: GcTask) {
    this.task = task
    this.#clean = allKeys(task.keys.length)
  }

  start(out: GcEffect[]): void {
    const { id, members, without, state, keys } = this.task
    if (without !== undefined)
      return this.#askAll(members, () => ({ type: 'removalAsk', id, state, without, keys }), out)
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

  /** Call when the membership changes. */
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

  /** Adds the keys that this owner does not own, since it reports only on its own. */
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
        // The coordinator drops last: while it has the row, it will propose the key again for owners that kept theirs.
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
    const { id, keys, without } = this.task
    if (without !== undefined)
      return this.#askAll(nodes, () => ({ type: 'gcDrop', id, clean: this.#clean }), out)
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
 * Sends every other member a message that overtakes nothing and is answered at once. When all have answered, this
 * node's earlier messages have been processed, except for requests that will be refused as too early. Messages on a
 * broken connection cannot arrive later: it is not read once its replacement is open. It ends with the first that is lost.
 */
export function flushBarrier(id: number, others: readonly string[], deadlineMs: number) {
  return new AskAll(id, {
    members: others,
    question: () => ({ type: 'gcFlush', id }),
    answerTypes: ['gcFlushed'],
    deadlineMs,
    isEnough: (answers, awaited) => answers.size + awaited.length < others.length,
  })
}

/** A subset of a round's keys, one bit each, starting at the lowest bit. A peer's set may have the wrong length. */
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

/** The intersection. */
export function bothKeys(one: KeySet, other: KeySet): KeySet {
  return one.map((bits, index) => bits & (other[index] ?? 0))
}

/** The indexes in the set, ascending. */
export function keysIn(keys: KeySet, count: number): number[] {
  const indexes: number[] = []
  for (let index = 0; index < count; index++) if (hasKey(keys, index)) indexes.push(index)
  return indexes
}
