/**
 * Lists the next live keys of a range, in byte order or its reverse. Each member that may have some is
 * asked for its next keys. They are merged up to the *horizon*, where the shortest unfinished answer ends:
 *
 *     n1   a  b     d  e │ (more)
 *     n2   a     c  d    │ f  g  (more)
 *     n3      b  c     e │ f     (no more)
 *
 * If R owners hold the same versions of a key, they decide whether it is live. If they differ, a quorum read does. A
 * value comes with the answer of one owner, and the digests of the others vouch for it.
 *
 * Members may leave out rows that have only tombstones and expired versions. A merge of such rows has no live version
 * either, and an owner that leaves out a key disagrees with one that has a stale value.
 *
 * The result is exact as long as R owners of every partition answer. Otherwise it is QUORUM_UNMET.
 *
 * An asker that owns all keys of the range reads its own page first. If that was in memory, its digest goes with the
 * question. A member reads its page as ever, and if that has the same digest, answers only so. The asker's page then
 * stands for the member's in the merge. A member whose page differs sends it, so a difference costs no further trip.
 *
 * In a query the members send positions in an index instead of keys. These only name candidates: each key is decided
 * once, and its value says whether it is listed, and where. An owner that does not send the position disagrees.
 */

import { compareShort, latin1 } from '../../common/encoding/bytes.js'
import type { Failure } from '../../common/errors.js'
import { splitFields } from '../../common/index-fields.js'
import { limits } from '../../common/limits.js'
import { checkObject, liveCount } from '../../kernel/index.js'
import { type KeyPage, type KeyState, type Message, ReplicaStatus } from '../../wire/messages.js'
import { atomicBucketName, isAtomicBucket } from '../atomic/key-space.js'
import { showsConflict } from '../documents/versions.js'
import type { Effect, Input } from '../effects.js'
import type { IndexQuery } from '../indexes/query.js'
import { keyAt } from '../indexes/terms.js'
import { type Shortfall, shortfallOf } from '../membership/majorities.js'
import { pageDigest } from './page-digest.js'
import { isHalf, type QuorumChoice, quorumOf } from './quorum.js'
import { TOO_FEW_TO_READ } from './read.js'

export interface ListedKey {
  /** In a query, its position. */
  readonly key: Uint8Array
  /** As readers see it. It is there if values were asked for. */
  readonly object: Uint8Array | undefined
}

export interface ListedPart {
  readonly status: 'ok'
  readonly entries: readonly ListedKey[]
  /** The last key that was examined; undefined if the range has no more. */
  readonly next: Uint8Array | undefined
}

/** Adds one effect: a quorum read of a key. Its outcome comes back through `keyRead`. */
export type ListEffect =
  | Effect<ListedPart | Failure>
  | { readonly kind: 'read-key'; readonly conversation: number; readonly key: Uint8Array }

export interface ListQuery {
  /** A `Placer`. `sent` is the state with which the value came, unless it was read by key. */
  place(key: Uint8Array, visible: Uint8Array, sent?: KeyState): Uint8Array | undefined
  /** Where the page before has ended. */
  readonly after: Uint8Array | undefined
  /** With one term, no key comes twice. */
  readonly isOneTerm?: boolean
}

export interface ListTask {
  readonly id: number
  /** The members to ask, and what. */
  readonly members: readonly string[]
  readonly question: Message
  /** The asker, if the others are to compare their pages with its own. Call `askOthers` once it has been asked. */
  readonly first?: string | undefined
  readonly reverse: boolean
  /** The most keys to list. */
  readonly limit: number
  readonly r: QuorumChoice
  /** By partition: the owners that count towards R. */
  readonly voters: readonly (readonly string[])[]
  /** By partition, if the listing borrows (quorum.ts): the zone's owners, of which half must answer too. */
  readonly halfOf?: ListTask['voters'] | undefined
  /** Gives other lists for these two if partitions move, from the `state` of each complete page (cutovers.ts). */
  readonly recount?: (
    reports: ReadonlyMap<string, Uint8Array>,
  ) => Pick<ListTask, 'voters' | 'halfOf'> | undefined
  /** Examine `limit` keys, and list those with siblings. */
  readonly conflicts?: boolean | undefined
  /** Given if values are wanted: what readers see of a stored object. */
  readonly visible?: ((stored: Uint8Array) => Uint8Array) | undefined
  /** Given for a query, which needs `visible` too. */
  readonly query?: ListQuery | undefined
  readonly deadlineMs: number
  partitionOf(key: Uint8Array): number
}

interface Candidate {
  readonly key: Uint8Array
  /** The key itself, or its position in an index: that of the entry, and once it is listed, that of its value. */
  position: Uint8Array
  /** Its position in the members' pages. */
  readonly foundAt: Uint8Array
  /** Undefined until a read has decided. */
  isListed: boolean | undefined
  object: Uint8Array | undefined
}

/** How far the merge has come in a member's page. */
interface Cursor {
  readonly member: string
  readonly page: KeyPage
  at: number
}

/** The owner that sends a key's value with its page: the asker if it can, which costs no traffic. */
export function senderOf(
  owners: readonly string[],
  asker: string,
  skipped: readonly string[],
): string | undefined {
  if (owners.includes(asker) && !skipped.includes(asker)) return asker
  return owners.find((owner) => !skipped.includes(owner))
}

/** A key's state at each owner that has answered, undefined where it lacks the key. */
type Held = readonly (KeyState | undefined)[]

/** What the owners hold of a key, if enough of them have answered and all of those agree. */
export function agreedState(held: Held, needed: number): KeyState | undefined {
  const [first] = held
  if (first === undefined || first.digest.length === 0 || held.length < needed) return undefined
  // A digest of versions omits expiry times: an owner that missed a touch sees the same versions as expired.
  const agrees = (other: KeyState | undefined) =>
    other?.live === first.live &&
    other.conflict === first.conflict &&
    compareShort(other.digest, first.digest) === 0
  return held.every(agrees) ? first : undefined
}

const NOTHING = new Uint8Array(0)
const NO_INDEX: Failure = { status: 'error', code: 'BAD_PARAM', reason: 'no-index' }

/** The failure of a query without its index, with the names that a round does not know. */
export function noIndex(bucket: Uint8Array, { field, group }: IndexQuery): Failure {
  const isAtomic = isAtomicBucket(bucket)
  const name = JSON.stringify(Buffer.from(isAtomic ? atomicBucketName(bucket) : bucket).toString())
  const fields = splitFields(field).map((one) => JSON.stringify(one))
  const on =
    fields.length > 1 ? `just the fields ${fields.join(', ')}, in this order` : `the field ${fields[0]}`
  const kind = group === undefined ? 'index' : 'grouped index'
  const message = `The ${isAtomic ? 'atomic ' : ''}bucket ${name} has no ${kind} on ${on}. Create it first. A grouped index and a plain one are not the same.`
  return { ...NO_INDEX, message }
}

const INDEX_BUILDING: Failure = {
  status: 'error',
  code: 'NOT_READY',
  reason: 'index-building',
  message: 'The index is still being built; "rotunda index list" shows how far it is.',
}

export class ListMachine {
  readonly id: number
  readonly deadlineMs: number
  #task: ListTask
  readonly #pages = new Map<string, KeyPage>()
  readonly #awaited: Set<string>
  readonly #candidates: Candidate[] = []
  /** The candidates that need a quorum read, by `latin1`, and those whose read has not started. */
  readonly #undecided = new Map<string, Candidate>()
  readonly #unread: Uint8Array[] = []
  /** The last position that was examined, unless the range has no more. */
  #next: Uint8Array | undefined
  /** The page whose digest went with the question. */
  #offered: KeyPage | undefined
  #closed = false
  #isStale = false

  constructor(task: ListTask) {
    this.id = task.id
    this.deadlineMs = task.deadlineMs
    this.#task = task
    this.#awaited = new Set(task.members)
  }

  /** True if a member has a different ring. A failed page may succeed with that ring. */
  get isStale(): boolean {
    return this.#isStale
  }

  /** The members whose pages are missing. */
  get awaited(): readonly string[] {
    return [...this.#awaited]
  }

  start(out: ListEffect[]): void {
    const { members, first } = this.#task
    if (first === undefined) this.#ask(members, undefined, out)
    else this.#ask([first], NOTHING, out)
  }

  /** It does not wait for the first page: one that needs the disk is read beside the others. */
  askOthers(out: ListEffect[]): void {
    const { members, first } = this.#task
    if (first === undefined) return
    this.#offered = this.#pages.get(first)
    const others = members.filter((member) => member !== first)
    this.#ask(others, this.#offered && pageDigest(this.#offered), out)
  }

  #ask(members: readonly string[], digest: Uint8Array | undefined, out: ListEffect[]): void {
    const { question } = this.#task
    const message = digest === undefined ? question : ({ digest, ...question } as Message)
    for (const to of members) out.push({ kind: 'send', conversation: this.id, to, message })
  }

  step(input: Input, out: ListEffect[]): void {
    if (this.#closed || this.#awaited.size === 0) return
    if (input.kind === 'answer' && input.message.type === 'keyPage')
      this.#page(input.from, input.message, out)
    else if (isGone(input)) this.#awaited.delete(input.to)
    if (this.#awaited.size === 0) this.#gather(out)
  }

  /** Goes on without the members that have not answered yet, if the others are enough. */
  leaveStragglers(out: ListEffect[]): void {
    if (this.#closed || this.#awaited.size === 0) return
    if (this.#shortfall(this.#counts, { ...this.#task, ...this.#recount() }) !== undefined) return
    this.#awaited.clear()
    this.#gather(out)
  }

  keyRead(
    key: Uint8Array,
    outcome: { readonly status: 'ok'; readonly object: Uint8Array | undefined } | Failure,
    out: ListEffect[],
  ): void {
    if (this.#closed) return
    if (outcome.status === 'error' && outcome.code === 'TIMEOUT') this.cutShort(out)
    if (outcome.status === 'error') return this.#finish(out, outcome)
    const name = latin1(key)
    this.#decideBy(this.#undecided.get(name)!, outcome.object)
    this.#undecided.delete(name)
    this.#readNext(1, out)
  }

  /** Time is running out. Ends the page before the first key that is still being read, unless that is its first. */
  cutShort(out: ListEffect[]): void {
    const decided = this.#candidates.findIndex(({ isListed }) => isListed === undefined)
    if (decided <= 0) return
    this.#candidates.length = decided
    this.#next = this.#candidates.at(-1)!.foundAt
    this.#answer(out)
  }

  expire(out: ListEffect[]): void {
    this.cutShort(out)
    this.#finish(out, { status: 'error', code: 'TIMEOUT' })
  }

  #page(from: string, answer: KeyPage, out: ListEffect[]): void {
    const page = answer.isSame ? filledIn(answer, this.#offered) : answer
    if (page.status === ReplicaStatus.stale) {
      this.#isStale = true
      out.push({ kind: 'learn', conversation: 0, from, state: page.state })
    }
    // A page that goes on but shows no key (its records are damaged) does not tell how far it reaches.
    const isUsable = (page.done || page.keys.length > 0) && (!page.incomplete || this.#isSorted(page))
    if (page.status === ReplicaStatus.ok && isUsable) this.#pages.set(from, page)
    this.#awaited.delete(from)
  }

  /** A damaged table may give keys out of order. */
  #isSorted({ keys }: KeyPage): boolean {
    return keys.every(({ key }, at) => at === 0 || this.#order(keys[at - 1]!.key, key) < 0)
  }

  readonly #counts = (member: string): boolean => this.#pages.get(member)?.incomplete === false

  #recount(): Pick<ListTask, 'voters' | 'halfOf'> | undefined {
    const reports = new Map<string, Uint8Array>()
    for (const [member, { state }] of this.#pages) if (this.#counts(member)) reports.set(member, state)
    return this.#task.recount?.(reports)
  }

  #gather(out: ListEffect[]): void {
    const { members, voters: asked, r, limit, conflicts, query, partitionOf } = this.#task
    const recounted = this.#recount()
    if (recounted !== undefined) this.#task = { ...this.#task, ...recounted }
    const failure = recounted === undefined && members.every(this.#counts) ? undefined : this.#failure()
    // Enough have answered, but not of one list. Gossip will end that.
    this.#isStale ||=
      failure !== undefined && shortfallOf(asked, r, this.#counts) === undefined && !!recounted
    if (failure !== undefined) return this.#finish(out, failure)
    const horizon = this.#horizon()
    const taken = query && !query.isOneTerm ? new Set<string>() : undefined
    const ownersOfAll = commonVoters(this.#task.voters)
    let [room, last] = [limit, horizon]
    this.#next = horizon
    const cursors = [...this.#pages].map(([member, page]) => ({ member, page, at: 0 }))
    for (let position = this.#firstOf(cursors); position !== undefined; position = this.#firstOf(cursors)) {
      if (horizon !== undefined && this.#order(position, horizon) > 0) break
      if (room === 0) {
        this.#next = last
        break
      }
      last = position
      const key = query ? keyAt(position) : position
      const owners = ownersOfAll ?? this.#task.voters[partitionOf(key)]!
      const held = advance(cursors, position, owners)
      if (taken !== undefined && taken.size === taken.add(latin1(key)).size) continue
      const candidate: Candidate = {
        key,
        position,
        foundAt: position,
        isListed: undefined,
        object: undefined,
      }
      this.#decide(candidate, owners, held)
      this.#take(candidate)
      // Deleted keys take no room.
      if (candidate.isListed !== false || conflicts) room--
    }
    this.#readNext(limits.listPageReads, out)
  }

  #failure(): Failure | undefined {
    const numbers = this.#shortfall(this.#counts)
    if (numbers === undefined) return undefined
    const pages = [...this.#pages.values()]
    if (!this.#isStale && pages.length > 0 && pages.every(({ index }) => index === 'unknown')) return NO_INDEX
    const willCount = (member: string) => this.#counts(member) || this.#pages.get(member)?.index !== undefined
    if (this.#shortfall(willCount) === undefined) return INDEX_BUILDING
    return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
  }

  #shortfall(counts: (member: string) => boolean, task = this.#task): Shortfall | undefined {
    const { voters, r, halfOf = [] } = task
    const short = halfOf.filter((owners) => !isHalf(owners.filter(counts).length, owners.length))
    return shortfallOf(short, r, counts) ?? shortfallOf(voters, r, counts)
  }

  #take(candidate: Candidate): void {
    this.#candidates.push(candidate)
    if (candidate.isListed !== undefined) return
    this.#undecided.set(latin1(candidate.key), candidate)
    this.#unread.push(candidate.key)
  }

  readonly #order = (one: Uint8Array, other: Uint8Array): number =>
    this.#task.reverse ? compareShort(other, one) : compareShort(one, other)

  #horizon(): Uint8Array | undefined {
    const ends = [...this.#pages.values()].filter(({ done }) => !done).map(({ keys }) => keys.at(-1)!.key)
    return ends.sort(this.#order)[0]
  }

  #firstOf(cursors: readonly Cursor[]): Uint8Array | undefined {
    let first: Uint8Array | undefined
    for (const { page, at } of cursors) {
      const key = page.keys[at]?.key
      if (key !== undefined && (first === undefined || this.#order(key, first) < 0)) first = key
    }
    return first
  }

  /** Decides by the pages, if they suffice. */
  #decide(candidate: Candidate, owners: readonly string[], held: Held): void {
    const { conflicts, visible, r } = this.#task
    const agreed = agreedState(held, quorumOf(r, owners.length))
    if (agreed === undefined) return
    const isListed = conflicts ? agreed.conflict === true : agreed.live
    const sent = held.find((state) => state?.object !== undefined)
    if (visible === undefined || !isListed) candidate.isListed = isListed
    else if (sent !== undefined && (sent.note !== undefined || checkObject(sent.object!) === 0))
      this.#decideBy(candidate, visible(sent.object!), sent)
  }

  #decideBy(candidate: Candidate, object: Uint8Array | undefined, sent?: KeyState): void {
    const { conflicts, visible, query } = this.#task
    candidate.isListed = object !== undefined && (conflicts ? showsConflict(object) : liveCount(object) > 0)
    if (visible !== undefined) candidate.object = object
    if (query === undefined || !candidate.isListed) return
    const place = query.place(candidate.key, object!, sent)
    candidate.isListed =
      place !== undefined && (query.after === undefined || this.#order(place, query.after) > 0)
    candidate.position = place ?? candidate.position
  }

  #readNext(count: number, out: ListEffect[]): void {
    for (const key of this.#unread.splice(0, count))
      out.push({ kind: 'read-key', conversation: this.id, key })
    if (this.#undecided.size === 0) this.#answer(out)
  }

  #answer(out: ListEffect[]): void {
    const next = this.#next
    let listed = this.#candidates.filter(({ isListed }) => isListed)
    if (this.#task.query !== undefined)
      listed = listed
        .filter(({ position }) => next === undefined || this.#order(position, next) <= 0)
        .sort((one, other) => this.#order(one.position, other.position))
    const entries = listed.map(({ position, object }) => ({ key: position, object }))
    this.#finish(out, { status: 'ok', entries, next })
  }

  #finish(out: ListEffect[], outcome: ListedPart | Failure): void {
    if (this.#closed) return
    this.#closed = true
    out.push({ kind: 'done', conversation: this.id, outcome })
  }
}

/** A page that is the same as one that was never offered does not count. */
function filledIn(
  { type, id, status, incomplete, state, done }: KeyPage,
  offered: KeyPage | undefined,
): KeyPage {
  return {
    type,
    id,
    status,
    incomplete: incomplete || offered === undefined,
    state,
    keys: offered?.keys ?? [],
    done,
  }
}

const COMMON_VOTERS = new WeakMap<ListTask['voters'], readonly string[] | undefined>()

/** The voters of every partition, if they are the same, as with no more nodes than copies. No key is hashed then. */
export function commonVoters(voters: ListTask['voters']): readonly string[] | undefined {
  return COMMON_VOTERS.getOrInsertComputed(voters, ([first = []]) => {
    const sorted = first.toSorted().join()
    return voters.every((other) => other.toSorted().join() === sorted) ? first : undefined
  })
}

/** Moves the cursors past a position. Only the complete pages of its owners count for the result. */
function advance(cursors: readonly Cursor[], position: Uint8Array, owners: readonly string[]): Held {
  const held: (KeyState | undefined)[] = []
  for (const cursor of cursors) {
    const state = cursor.page.keys[cursor.at]
    const hasIt = state !== undefined && compareShort(state.key, position) === 0
    if (hasIt) cursor.at++
    if (!cursor.page.incomplete && owners.includes(cursor.member)) held.push(hasIt ? state : undefined)
  }
  return held
}

/** True if the member is not expected to answer. */
function isGone(input: Input): input is Input & { kind: 'unsent' | 'lost' | 'suspected' } {
  return input.kind === 'unsent' || input.kind === 'lost' || input.kind === 'suspected'
}
