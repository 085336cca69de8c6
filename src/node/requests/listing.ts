/**
 * Lists keys and buckets across all members. Each page of keys is a ListMachine. It runs here and not in
 * `Conversations` because it also starts quorum reads of single keys.
 */

import { latin1 } from '../../common/bytes.js'
import { limits } from '../../common/limits.js'
import { makeRowKey } from '../../kernel/index.js'
import type { Clock } from '../../ports/clock.js'
import { type ListEffect, ListMachine } from '../../protocol/coordinator/list.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { TOO_FEW_TO_READ } from '../../protocol/coordinator/read.js'
import type { Input, IoEffect } from '../../protocol/effects.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { ListBuckets, Message } from '../../wire/messages.js'
import { WIRE_OF_BUCKET_NAMES, WIRE_OF_CONFLICT_MARKS } from '../../wire/versions.js'
import type { BucketNamesRequest, BucketsFound, Failure, Listed, ListRequest } from '../requests.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../service.js'
import type { StorageGuard } from '../storage/index.js'
import type { Conversations } from './conversations.js'
import type { Coordinator } from './coordinator.js'

export interface ListingDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly coordinator: Coordinator
  readonly conversations: Pick<Conversations, 'nextId'>
  wireInUse(): number
  perform(effect: IoEffect): void
}

type Done = (outcome: Listed | Failure) => void

interface Page {
  readonly machine: ListMachine
  readonly request: ListRequest
  readonly done: Done
}

/** How many members may be missing while every key still has a quorum of its owners. */
function spareMembers({ owners, n }: Membership['ring']): number {
  return owners.reduce((least, { length }) => Math.min(least, length - quorum(length)), n - quorum(n))
}

export class Listing implements Service {
  readonly #deps: ListingDeps
  readonly #pages = new Map<number, Page>()
  /** Pages that failed because members had different rings. The next tick retries them. */
  #again: { readonly request: ListRequest; readonly done: Done }[] = []

  constructor(deps: ListingDeps) {
    this.#deps = deps
  }

  get size(): number {
    return this.#pages.size + this.#again.length
  }

  get isBusy(): boolean {
    return this.size > 0
  }

  owns(id: number): boolean {
    return this.#pages.has(id)
  }

  begin(request: ListRequest, nowMs: number, done: Done): void {
    const { membership } = this.#deps
    const { ring, self } = membership
    const { bucket, prefix, after, limit, deadlineMs } = request
    const id = this.#deps.conversations.nextId()
    const placement = { ring: ring.digest, owners: ring.members, beyond: [] }
    const ownersOf = (key: Uint8Array) => ring.ownersOf(makeRowKey(bucket, key))
    const r = quorum(ring.n)
    const task = {
      id,
      self,
      members: ring.members,
      bucket,
      prefix,
      after,
      limit,
      r,
      n: ring.n,
      spare: spareMembers(ring),
      conflicts: request.conflicts
        ? { areMarked: this.#deps.wireInUse() >= WIRE_OF_CONFLICT_MARKS }
        : undefined,
      placement,
      deadlineMs,
      ownersOf,
    }
    const machine = new ListMachine(task)
    this.#pages.set(id, { machine, request, done })
    this.#run(id, (out) => machine.start(nowMs, out))
  }

  step(id: number, input: Input): void {
    const nowMs = this.#deps.clock.monotonicMs()
    const machine = this.#pages.get(id)?.machine
    if (machine !== undefined) this.#run(id, (out) => machine.step(input, nowMs, out))
  }

  away(input: PeerUnavailable): void {
    for (const id of [...this.#pages.keys()]) this.step(id, input)
  }

  tick(nowMs: number): void {
    const again = this.#again
    this.#again = []
    for (const { request, done } of again) this.begin(request, nowMs, done)
    for (const [id, { machine }] of [...this.#pages]) {
      if (nowMs >= machine.deadlineMs) this.#run(id, (out) => machine.expire(nowMs, out))
    }
  }

  #run(id: number, step: (out: ListEffect[]) => void): void {
    const out: ListEffect[] = []
    step(out)
    for (const effect of out) this.#perform(id, effect)
  }

  #perform(id: number, effect: ListEffect): void {
    const page = this.#pages.get(id)
    if (page === undefined) return
    if (effect.kind === 'done') this.#ended(page, effect.outcome)
    else if (effect.kind === 'close') this.#pages.delete(id)
    else if (effect.kind === 'read-key') this.#readKey(page.machine, id, effect.key, effect.bucket)
    else this.#deps.perform(effect)
  }

  #ended({ machine, request, done }: Page, outcome: Listed | Failure): void {
    const isOver = outcome.status === 'ok' || outcome.code !== 'QUORUM_UNMET' || !machine.isStale
    if (isOver) done(outcome)
    else this.#again.push({ request, done })
  }

  #readKey(machine: ListMachine, id: number, key: Uint8Array, bucket: Uint8Array): void {
    this.#deps.coordinator.get({ bucket, key, r: 'quorum', deadlineMs: machine.deadlineMs }, (outcome) => {
      this.#run(id, (out) => machine.keyRead(key, outcome, out))
    })
  }
}

export interface BucketNamesDeps
  extends Pick<ListingDeps, 'membership' | 'conversations' | 'perform' | 'wireInUse'> {
  readonly guard: Pick<StorageGuard, 'scanBuckets'>
  wireWith(peer: string): number
  reply(to: string, message: Message): void
}

interface Question {
  readonly request: BucketNamesRequest
  readonly done: (outcome: BucketsFound | Failure) => void
  readonly awaited: Set<string>
  /** By `latin1`, which sorts like the bytes. */
  readonly names: Set<string>
  /** Members that may still fail to give a complete answer. */
  spare: number
}

const OLD_MEMBERS: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'Buckets can be listed once all members are upgraded to this version.',
}

/** Asks all members which buckets they have rows of, and answers that question. The rows may all be tombstones. */
export class BucketNames implements Service {
  readonly handlers: MessageHandlers = { listBuckets: (from, message) => this.#answer(from, message) }
  readonly #deps: BucketNamesDeps
  readonly #questions = new Map<number, Question>()

  constructor(deps: BucketNamesDeps) {
    this.#deps = deps
  }

  ask(request: BucketNamesRequest, done: Question['done']): void {
    const { membership, conversations, perform, wireInUse, wireWith } = this.#deps
    if (wireInUse() < WIRE_OF_BUCKET_NAMES) return done(OLD_MEMBERS)
    const { ring, self } = membership
    const id = conversations.nextId()
    this.#questions.set(id, {
      request,
      done,
      awaited: new Set(ring.members),
      names: new Set(),
      spare: spareMembers(ring),
    })
    const message = {
      type: 'listBuckets',
      id,
      from: request.from,
      to: request.to,
      limit: request.limit,
    } as const
    for (const to of ring.members) {
      // A member that has just gone back to an earlier build would hang up on this message.
      if (to !== self && wireWith(to) < WIRE_OF_BUCKET_NAMES) this.step(id, { kind: 'unsent', to })
      else perform({ kind: 'send', conversation: id, to, message })
    }
  }

  owns(id: number): boolean {
    return this.#questions.has(id)
  }

  step(id: number, input: Input): void {
    if (input.kind === 'answer' && input.message.type === 'bucketPage')
      this.#heard(id, input.from, input.message.names, input.message.incomplete)
    else if (input.kind === 'unsent') this.#heard(id, input.to, [], true)
  }

  away({ to }: PeerUnavailable): void {
    for (const id of [...this.#questions.keys()]) this.#heard(id, to, [], true)
  }

  tick(nowMs: number): void {
    for (const [id, { request, done }] of this.#questions) {
      if (nowMs < request.deadlineMs) continue
      this.#questions.delete(id)
      done({ status: 'error', code: 'TIMEOUT' })
    }
  }

  #heard(id: number, member: string, names: readonly Uint8Array[], incomplete: boolean): void {
    const question = this.#questions.get(id)
    if (!question?.awaited.delete(member)) return
    for (const name of names) question.names.add(latin1(name))
    if (incomplete) question.spare--
    if (question.awaited.size > 0) return
    this.#questions.delete(id)
    question.done(this.#outcome(question))
  }

  #outcome({ spare, names, request }: Question): BucketsFound | Failure {
    if (spare < 0) {
      const { n } = this.#deps.membership.ring
      const numbers = { needed: quorum(n), got: Math.max(0, quorum(n) + spare), n }
      return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
    }
    const first = [...names].sort().slice(0, request.limit)
    return { status: 'ok', names: first.map((name) => Buffer.from(name, 'latin1')) }
  }

  #answer(asker: string, { id, from, to, limit }: ListBuckets): void {
    const { guard, membership, reply } = this.#deps
    // Copies: the scan outlives the frame.
    const range = {
      from: Buffer.from(from),
      to: Buffer.from(to),
      limit: Math.min(limit, limits.listPageBuckets),
    }
    guard.scanBuckets(range, (names) => {
      const incomplete = names === undefined || membership.own.incomplete
      reply(asker, { type: 'bucketPage', id, incomplete, names: names ?? [] })
    })
  }
}
