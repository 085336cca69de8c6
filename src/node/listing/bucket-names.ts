/**
 * Asks all members which buckets they have rows of. The rows may all be tombstones, so each member also tells its first
 * key of every bucket. Where the owners agree that the very first is live, the bucket needs no listing to prove it.
 */

import { latin1 } from '../../common/encoding/bytes.js'
import { agreedState } from '../../protocol/coordinator/list.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { TOO_FEW_TO_READ } from '../../protocol/coordinator/read.js'
import type { Input } from '../../protocol/effects.js'
import { type LayoutSource, rowKeyIn } from '../../protocol/groups/layout.js'
import { shortfallOf } from '../../protocol/membership/majorities.js'
import type { Ring } from '../../protocol/membership/ring.js'
import type { KeyState } from '../../wire/messages.js'
import { WIRE_OF } from '../../wire/versions.js'
import { wireAmong } from '../features.js'
import { timed } from '../replica/page-time.js'
import type { BucketNamesRequest, BucketsFound, Failure } from '../requests.js'
import type { PeerUnavailable, Service } from '../service.js'
import type { ListingDeps } from './listing.js'

export type BucketNamesDeps = Pick<
  ListingDeps,
  'clock' | 'membership' | 'conversations' | 'perform' | 'wireInUse' | 'wireWith'
>

interface Question {
  readonly request: BucketNamesRequest
  readonly ring: Ring
  readonly done: (outcome: BucketsFound | Failure) => void
  readonly awaited: Set<string>
  /** Half of its time. From then on a majority is enough, as if the others were down. */
  readonly patientUntilMs: number
  /** The members that have given a complete answer. */
  readonly complete: Set<string>
  /** By `latin1` of a bucket's name, which sorts like the bytes: each member's first key in it. */
  readonly buckets: Map<string, Map<string, KeyState>>
}

export class BucketNames implements Service {
  readonly #deps: BucketNamesDeps
  readonly #questions = new Map<number, Question>()

  constructor(deps: BucketNamesDeps) {
    this.#deps = deps
  }

  ask(request: BucketNamesRequest, done: Question['done']): void {
    const { membership, conversations, perform, wireInUse, wireWith } = this.#deps
    const { ring, self } = membership
    const id = conversations.nextId()
    const awaited = new Set(ring.members)
    const patientUntilMs = (this.#deps.clock.monotonicMs() + request.deadlineMs) / 2
    this.#questions.set(id, {
      request,
      patientUntilMs,
      ring,
      done,
      awaited,
      complete: new Set(),
      buckets: new Map(),
    })
    const range = { id, from: request.from, to: request.to, limit: request.limit }
    for (const to of ring.members) {
      const wire = wireAmong([to], (member) => member !== self, wireWith, wireInUse())
      const message =
        wire < WIRE_OF.ranges
          ? ({ type: 'listBuckets', ...range } as const)
          : ({ type: 'listFirstKeys', ring: ring.digest, ...range } as const)
      if (wire < WIRE_OF.bucketNames) this.#heard(id, to)
      else
        perform({
          kind: 'send',
          conversation: id,
          to,
          message: timed(this.#deps, to, message, request.deadlineMs),
        })
    }
  }

  readonly idsInUse = () => this.#questions.keys()

  owns(id: number): boolean {
    return this.#questions.has(id)
  }

  step(id: number, input: Input): void {
    if (input.kind === 'unsent') return this.#heard(id, input.to)
    if (input.kind !== 'answer') return
    const { from, message } = input
    const question = this.#questions.get(id)
    if (question === undefined || (message.type !== 'bucketPage' && message.type !== 'firstKeys')) return
    const found: readonly { bucket: Uint8Array; first?: KeyState }[] =
      message.type === 'firstKeys' ? message.buckets : message.names.map((bucket) => ({ bucket }))
    for (const { bucket, first } of found) {
      const firsts = question.buckets.get(latin1(bucket)) ?? new Map()
      question.buckets.set(latin1(bucket), first === undefined ? firsts : firsts.set(from, first))
    }
    if (!message.incomplete) question.complete.add(from)
    this.#heard(id, from)
  }

  away({ to }: PeerUnavailable): void {
    for (const id of [...this.#questions.keys()]) this.#heard(id, to)
  }

  tick(nowMs: number): void {
    for (const [id, question] of this.#questions) {
      const { request, done } = question
      if (nowMs < question.patientUntilMs) continue
      const outcome = nowMs < request.deadlineMs ? outcomeOf(question, this.#deps.membership) : undefined
      if (outcome?.status === 'error') continue
      this.#questions.delete(id)
      done(outcome ?? { status: 'error', code: 'TIMEOUT' })
    }
  }

  #heard(id: number, member: string): void {
    const question = this.#questions.get(id)
    if (!question?.awaited.delete(member) || question.awaited.size > 0) return
    this.#questions.delete(id)
    question.done(outcomeOf(question, this.#deps.membership))
  }
}

function outcomeOf(question: Question, membership: LayoutSource): BucketsFound | Failure {
  const { ring, complete, buckets, request } = question
  const numbers = shortfallOf(ring.owners, 'quorum', (member) => complete.has(member))
  if (numbers !== undefined)
    return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
  const first = [...buckets.keys()].sort().slice(0, request.limit)
  const names = first.map((name) => Buffer.from(name, 'latin1'))
  return {
    status: 'ok',
    names,
    live: new Set(names.filter((name) => beginsLive(question, membership, name))),
  }
}

function beginsLive(
  { ring, complete, buckets }: Question,
  membership: LayoutSource,
  bucket: Uint8Array,
): boolean {
  const firsts = buckets.get(latin1(bucket))!
  const [key] = [...firsts.values()].map((first) => first.key).sort(Buffer.compare)
  if (key === undefined) return false
  const owners = ring.ownersOf(rowKeyIn(membership, bucket, key))
  const held = owners.filter((owner) => complete.has(owner)).map((owner) => firsts.get(owner))
  const ofKey = held.map((first) => (first && Buffer.compare(first.key, key) === 0 ? first : undefined))
  return agreedState(ofKey, quorum(owners.length))?.live === true
}
