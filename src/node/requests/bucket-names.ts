/** Asks all members which buckets they have rows of, and answers that question. The rows may all be tombstones. */
import { limits } from '../../limits.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { TOO_FEW_TO_READ } from '../../protocol/coordinator/read.js'
import type { Input } from '../../protocol/effects.js'
import type { ListBuckets, Message } from '../../wire/messages.js'
import { WIRE_OF_BUCKET_NAMES } from '../../wire/versions.js'
import type { BucketNamesRequest, BucketsFound, Failure } from '../requests.js'
import type { Away, Service, Takes } from '../service.js'
import type { StorageGuard } from '../storage/index.js'
import { keyText } from '../storage/key-space.js'
import { type ListingParts, spareMembers } from './listing.js'

export interface BucketNamesParts
  extends Pick<ListingParts, 'membership' | 'conversations' | 'perform' | 'wireInUse'> {
  readonly guard: Pick<StorageGuard, 'scanBuckets'>
  wireWith(peer: string): number
  reply(to: string, message: Message): void
}

interface Question {
  readonly request: BucketNamesRequest
  readonly done: (outcome: BucketsFound | Failure) => void
  readonly awaited: Set<string>
  /** By `keyText`, which sorts like the bytes. */
  readonly names: Set<string>
  /** Members that may still fail to give a complete answer. */
  spare: number
}

const OLD_MEMBERS: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'Buckets can be listed once all members are upgraded to this version.',
}

export class BucketNames implements Service {
  readonly takes: Takes = { listBuckets: (from, message) => this.#answer(from, message) }
  readonly #parts: BucketNamesParts
  readonly #questions = new Map<number, Question>()

  constructor(parts: BucketNamesParts) {
    this.#parts = parts
  }

  ask(request: BucketNamesRequest, done: Question['done']): void {
    const { membership, conversations, perform, wireInUse, wireWith } = this.#parts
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

  away({ to }: Away): void {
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
    for (const name of names) question.names.add(keyText(name))
    if (incomplete) question.spare--
    if (question.awaited.size > 0) return
    this.#questions.delete(id)
    question.done(this.#outcome(question))
  }

  #outcome({ spare, names, request }: Question): BucketsFound | Failure {
    if (spare < 0) {
      const { n } = this.#parts.membership.ring
      const numbers = { needed: quorum(n), got: Math.max(0, quorum(n) + spare), n }
      return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
    }
    const first = [...names].sort().slice(0, request.limit)
    return { status: 'ok', names: first.map((name) => Buffer.from(name, 'latin1')) }
  }

  #answer(asker: string, { id, from, to, limit }: ListBuckets): void {
    const { guard, membership, reply } = this.#parts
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
