/**
 * Lists one page of a bucket's live keys in byte order. The keys are spread over all members, so each is asked for its
 * next keys. The page ends where the shortest unfinished answer ends. If R owners hold the same versions of a key,
 * they decide whether it is live. If they differ, a quorum read does.
 *
 * The result is exact as long as R owners of every key answer. Otherwise it is QUORUM_UNMET.
 */

import { latin1 } from '../../common/bytes.js'
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { liveCount } from '../../kernel/index.js'
import { type KeyPage, ReplicaStatus } from '../../wire/messages.js'
import { showsConflict } from '../documents/versions.js'
import type { Effect, Input, Placement } from '../effects.js'
import { type Found, TOO_FEW_TO_READ } from './read.js'

export interface Listed {
  readonly status: 'ok'
  readonly keys: readonly Uint8Array[]
  readonly done: boolean
  readonly next: Uint8Array | undefined
}

/** Adds one effect: a quorum read of a key. Its outcome comes back through `keyRead`. */
export type ListEffect =
  | Effect<Listed | Failure>
  | {
      readonly kind: 'read-key'
      readonly conversation: number
      readonly bucket: Uint8Array
      readonly key: Uint8Array
    }

export interface ListTask {
  readonly id: number
  readonly self: string
  readonly members: readonly string[]
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  readonly after: Uint8Array | undefined
  readonly limit: number
  readonly r: number
  readonly n: number
  /** Members that may be missing without leaving a key fewer than R of its owners; absent: n − r. */
  readonly spare?: number
  /** List only keys with siblings. Unless all members mark them in their pages, every key is read. */
  readonly conflicts?: { readonly areMarked: boolean } | undefined
  readonly placement: Placement
  readonly deadlineMs: number
  /** Owners of a key of this bucket, in order. */
  ownersOf(key: Uint8Array): readonly string[]
}

interface Seen {
  readonly key: Uint8Array
  /** Owners that hold it: by node id, its version digest as text and whether it belongs in the list. */
  readonly by: Map<string, { digest: string; live: boolean }>
}

const NOTHING = new Uint8Array(0)

export class ListMachine {
  readonly id: number
  readonly deadlineMs: number
  readonly #task: ListTask
  readonly #pages = new Map<string, KeyPage>()
  readonly #failed = new Set<string>()
  /** Keys that need a quorum read, and whether to list each; undefined until it is read. */
  readonly #reading = new Map<string, boolean | undefined>()
  /** Those of them whose read has not started. */
  readonly #unread: Uint8Array[] = []
  #candidates: readonly Seen[] = []
  #gathered = false
  #closed = false
  #isStale = false

  constructor(task: ListTask) {
    this.id = task.id
    this.deadlineMs = task.deadlineMs
    this.#task = task
  }

  /** True if a member has a different ring. A failed page may succeed with that ring. */
  get isStale(): boolean {
    return this.#isStale
  }

  start(_nowMs: number, out: ListEffect[]): void {
    const { members, placement, bucket, prefix, after, limit } = this.#task
    const message = {
      type: 'listKeys',
      id: this.id,
      ring: placement.ring,
      bucket,
      prefix,
      after: after ?? NOTHING,
      limit,
    } as const
    for (const to of members) out.push({ kind: 'send', conversation: this.id, to, message })
  }

  step(input: Input, _nowMs: number, out: ListEffect[]): void {
    if (this.#closed || this.#gathered) return
    if (input.kind === 'answer' && input.message.type === 'keyPage')
      this.#page(input.from, input.message, out)
    else if (isGone(input)) this.#failed.add(input.to)
    else return
    if (this.#task.members.every((member) => this.#pages.has(member) || this.#failed.has(member)))
      this.#gather(out)
  }

  keyRead(key: Uint8Array, outcome: Found | Failure, out: ListEffect[]): void {
    if (this.#closed) return
    if (outcome.status === 'error') return this.#finish(out, outcome)
    const { object } = outcome
    const isListed =
      object !== undefined && (this.#task.conflicts ? showsConflict(object) : liveCount(object) > 0)
    this.#reading.set(latin1(key), isListed)
    this.#readNext(1, out)
    this.#conclude(out)
  }

  expire(_nowMs: number, out: ListEffect[]): void {
    this.#finish(out, { status: 'error', code: 'TIMEOUT' })
  }

  #page(from: string, page: KeyPage, out: ListEffect[]): void {
    if (page.status === ReplicaStatus.stale) {
      this.#isStale = true
      out.push({ kind: 'learn', conversation: 0, from, state: page.state })
    }
    // A page that goes on but shows no key (its records are damaged) does not tell how far it reaches.
    const isUsable = page.done || page.keys.length > 0
    if (page.status === ReplicaStatus.ok && isUsable) this.#pages.set(from, page)
    else this.#failed.add(from)
  }

  #gather(out: ListEffect[]): void {
    this.#gathered = true
    const unmet = this.#placeWithoutQuorum()
    if (unmet !== undefined) return this.#finish(out, unmet)
    this.#candidates = this.#merge().slice(0, this.#task.limit)
    for (const seen of this.#candidates) {
      if (this.#verdict(seen) !== undefined) continue
      this.#reading.set(latin1(seen.key), undefined)
      this.#unread.push(seen.key)
    }
    this.#readNext(limits.listPageReads, out)
    this.#conclude(out)
  }

  #readNext(count: number, out: ListEffect[]): void {
    for (const key of this.#unread.splice(0, count))
      out.push({ kind: 'read-key', conversation: this.id, bucket: this.#task.bucket, key })
  }

  /** With members away, every set of owners must still have R among those that answered. */
  #placeWithoutQuorum(): Failure | undefined {
    const { n, r, members } = this.#task
    const got = members.length - this.#failed.size
    const complete = [...this.#pages.values()].filter(({ incomplete }) => !incomplete).length
    const missing = members.length - complete
    if (missing <= (this.#task.spare ?? n - r)) return undefined
    const numbers = { needed: r, got: Math.min(got, r - 1), n }
    return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
  }

  /** Every key up to where the shortest unfinished page ends. */
  #merge(): Seen[] {
    const horizon = this.#horizon()
    const seen = new Map<string, Seen>()
    for (const [member, page] of this.#pages) {
      for (const { key, live, conflict = false, digest } of page.keys) {
        if (horizon !== undefined && Buffer.compare(key, horizon) > 0) continue
        const name = latin1(key)
        const entry = seen.get(name) ?? { key, by: new Map() }
        seen.set(name, entry)
        entry.by.set(member, { digest: latin1(digest), live: this.#task.conflicts ? conflict : live })
      }
    }
    return [...seen.values()].sort((a, b) => Buffer.compare(a.key, b.key))
  }

  #horizon(): Uint8Array | undefined {
    const ends = [...this.#pages.values()].filter(({ done }) => !done).map(({ keys }) => keys.at(-1)!.key)
    return ends.sort(Buffer.compare)[0]
  }

  /** Whether the key is live, if R complete owners agree; else undefined. */
  #verdict(seen: Seen): boolean | undefined {
    if (this.#task.conflicts?.areMarked === false) return undefined
    const agreeing = new Map<string, number>()
    let differs = 0
    const owners = this.#task.ownersOf(seen.key)
    for (const owner of owners) {
      const page = this.#pages.get(owner)
      if (page === undefined || page.incomplete) continue
      const held = seen.by.get(owner)
      const digest = held?.digest ?? ''
      if (digest === '') differs++
      agreeing.set(digest, (agreeing.get(digest) ?? 0) + 1)
    }
    if (agreeing.size !== 1 || differs > 0) return undefined
    const [[digest, count]] = agreeing as unknown as [[string, number]]
    if (count < Math.min(this.#task.r, owners.length)) return undefined
    // The digest omits expiry times: an owner that missed a touch sees the same versions as expired.
    const [first, ...others] = [...seen.by.values()].filter((held) => held.digest === digest)
    return others.every(({ live }) => live === first?.live) ? first?.live : undefined
  }

  #conclude(out: ListEffect[]): void {
    if ([...this.#reading.values()].includes(undefined)) return
    const live = this.#candidates.filter(
      (seen) => this.#reading.get(latin1(seen.key)) ?? this.#verdict(seen) === true,
    )
    const finished = this.#horizon() === undefined && this.#candidates.length === this.#merge().length
    const next = finished ? undefined : this.#candidates.at(-1)?.key
    this.#finish(out, { status: 'ok', keys: live.map(({ key }) => key), done: next === undefined, next })
  }

  #finish(out: ListEffect[], outcome: Listed | Failure): void {
    if (this.#closed) return
    this.#closed = true
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}

/** True if the member is not expected to answer. */
function isGone(input: Input): input is Input & { kind: 'unsent' | 'lost' | 'suspected' } {
  return input.kind === 'unsent' || input.kind === 'lost' || input.kind === 'suspected'
}
