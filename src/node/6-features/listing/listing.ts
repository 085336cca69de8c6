/**
 * Lists keys across the members of a scope. A page usually takes one round, which is a ListMachine. Where deleted keys or stale entries leave it
 * short, further rounds look ever further ahead. It runs here and not in `Conversations` because it also starts quorum
 * reads of single keys.
 */

import { limits } from '../../../common/limits.js'
import { earliestExpiryMs } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { isAtomicBucket } from '../../../protocol/atomic/key-space.js'
import { objectOfRead } from '../../../protocol/atomic/register.js'
import {
  commonVoters,
  type ListEffect,
  type ListedPart,
  ListMachine,
  type ListTask,
  noIndex,
} from '../../../protocol/coordinator/list.js'
import { resolveQuorum } from '../../../protocol/coordinator/quorum.js'
import { visibleVersions } from '../../../protocol/documents/versions.js'
import type { Input, IoEffect } from '../../../protocol/effects.js'
import { placesByGroup, rowKeyIn } from '../../../protocol/groups/layout.js'
import { positionBounds } from '../../../protocol/indexes/query.js'
import { isOneTerm, keyAt } from '../../../protocol/indexes/terms.js'
import { type Count, countedOwners, digestToAsk } from '../../../protocol/membership/cutovers.js'
import { type Membership, propertiesOf } from '../../../protocol/membership/membership.js'
import { isMoving, type Scope, scanQuorumOf, scopeOf } from '../../../protocol/membership/scope.js'
import type { ListIndex, ListKeys, ListRange } from '../../../wire/messages.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import { OVERLOADED, outOfRange } from '../../1-base/api/refusals.js'
import type { Failure, Listed, ListRequest, QuorumChoice } from '../../1-base/api/requests.js'
import { BUG, type Bugs } from '../../1-base/bugs.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'
import { Waits } from '../../1-base/waits.js'
import { type Conversations, staleRingPauseMs } from '../../2-local/peers/conversations.js'
import { valueBytesOf } from '../../2-local/peers/outbox.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import { timed } from '../../2-local/replica/page-time.js'
import type { Coordinator } from '../../5-requests/coordinator.js'
import type { AtomicKeys } from '../atomic/atomic-keys.js'
import { notedPlacer } from './noted-placer.js'
import { PartQuery } from './part-query.js'
import type { SpareMembers } from './spare-members.js'

export interface ListingDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Clock
  readonly membership: Membership
  readonly peers: Pick<Peers, 'isUp' | 'isConnected' | 'health' | 'lateAfterMs'>
  readonly versions: Pick<VersionNegotiation, 'wireWith'>
  readonly coordinator: Coordinator
  readonly atomicKeys: Pick<AtomicKeys, 'read'>
  readonly conversations: Pick<Conversations, 'nextId'>
  readonly spareMembers: Pick<SpareMembers, 'leaveOut'>
  perform(effect: IoEffect): void
}

/** A page that is being filled. */
interface Page {
  readonly deadlineMs: number
  readonly request: ListRequest
  readonly r: QuorumChoice
  readonly done: (outcome: Listed | Failure) => void
  /** Halfway to the deadline. No further round begins after it. */
  readonly halfTimeMs: number
  /** In a query, their positions. */
  readonly keys: Uint8Array[]
  readonly objects: Uint8Array[]
  partial?: WeakSet<Uint8Array>
  bytes: number
  /** At `local`: the zone has too few owners, so all members are asked. */
  borrows: boolean
  /** Only a majority is asked, until a round fails. */
  spares: boolean
  /** A round may need all owners, until one has failed. */
  mayNeedAll: boolean
  /** A round may begin again without its late members, once for the page. */
  mayHedge: boolean
  /** The number of rounds that have succeeded, and the last key that they examined. */
  rounds: number
  after: Uint8Array | undefined
  /** The rounds that met a member with another ring, and when the next one is due. */
  retries: number
  retryAtMs?: number | undefined
}

interface Round {
  readonly machine: ListMachine
  readonly page: Page
  /** The values that have arrived for its page. */
  heldBytes: number
  /** From then on it waits only for a quorum. */
  readonly patientUntilMs: number
  readonly asked: Asked
  readonly needsAll: boolean
  readonly begunMs: number
  /** How long the slowest answer so far has taken. */
  tookMs: number | undefined
}

/** The members that a listing asks. At `local` these are the zone's, and all owners of the partitions that it lacks. */
interface Asked extends Pick<ListTask, 'members' | 'voters'> {
  readonly scope: Scope
  /** The part of all keys that each of them holds. */
  readonly share: number
}

function askedOf(scope: Scope, members: Asked['members'], voters: Asked['voters'], copies: number): Asked {
  return { scope, members, voters, share: Math.min(1, copies / members.length) }
}

const NOTHING = new Uint8Array(0)
/** Each further round asks for this many times as many keys. */
const ROUND_GROWTH = 4
/** A member is late once it has taken this many times as long as the others, and at least this long. */
const LATE_TIMES = 4
const LEAST_LATE_MS = 100

const NO_ATOMIC_R: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'A listing of atomic keys takes no r: it needs a majority of all owners.',
}

/** False if the shorter question `listKeys` serves it. */
function needsRanges({ start, end, reverse, goesBack, values }: ListRequest): boolean {
  return Boolean(start?.length || end?.length || reverse || goesBack || values)
}

function descends({ reverse = false, goesBack = false }: ListRequest): boolean {
  return reverse !== goesBack
}

export class Listing implements Service {
  /** Pages whose round failed because members had different rings. They are retried after a pause. */
  readonly waits = new Waits<Page>(({ done }) => done({ status: 'error', code: 'TIMEOUT' }))
  readonly delaysStop = true
  readonly #deps: ListingDeps
  #rounds = new Map<number, Round>()
  /** The sum of their `heldBytes`. */
  #heldBytes = 0
  readonly #local = new WeakMap<Scope, Asked>()

  constructor(deps: ListingDeps) {
    this.#deps = deps
  }

  get isBusy(): boolean {
    return this.#rounds.size + this.waits.all.length > 0
  }

  readonly idsInUse = () => this.#rounds.keys()

  owns(id: number): boolean {
    return this.#rounds.has(id)
  }

  begin(request: ListRequest, nowMs: number, done: Page['done']): void {
    const { membership, clock } = this.#deps
    if (request.query?.isInPart)
      return new PartQuery(request, (one, then) => this.begin(one, clock.monotonicMs(), then), done).begin()
    const { n } = membership.ring
    if (request.r !== undefined && isAtomicBucket(request.bucket)) return done(NO_ATOMIC_R)
    const isLocal = !isAtomicBucket(request.bucket) && propertiesOf(membership, request.bucket)?.r === 'local'
    const r = request.r ?? (isLocal ? 'local' : scanQuorumOf(membership, request.bucket))
    if (resolveQuorum(r, n) === undefined) return done(outOfRange('r', n))
    const { after, deadlineMs } = request
    const halfTimeMs = (nowMs + deadlineMs) / 2
    const spares = (r === 'quorum' || r === 'local') && !request.conflicts && !request.precedesWrites
    this.#beginRound({
      deadlineMs,
      request,
      r,
      done,
      halfTimeMs,
      keys: [],
      objects: [],
      bytes: 0,
      borrows: false,
      spares,
      mayHedge: spares,
      mayNeedAll: true,
      rounds: 0,
      after,
      retries: 0,
    })
  }

  step(id: number, input: Input): void {
    const round = this.#rounds.get(id)
    if (round !== undefined && input.kind === 'answer') {
      round.tookMs = this.#deps.clock.monotonicMs() - round.begunMs
      this.#hold(id, valueBytesOf(input.message))
    }
    this.#run(id, (machine, out) => machine.step(input, out))
  }

  away(input: PeerUnavailable): void {
    for (const id of [...this.#rounds.keys()]) this.step(id, input)
  }

  tick(nowMs: number, pausedMs = 0): void {
    // An old Map keeps deleted rounds alive, with all their values (see `ConversationTable`). That took a tenth of a page.
    if (this.#rounds.size > 0) this.#rounds = new Map(this.#rounds)
    for (const page of this.waits.all) page.retryAtMs ??= nowMs + staleRingPauseMs(page.retries++)
    for (const page of this.waits.take(({ retryAtMs }) => nowMs >= retryAtMs!)) {
      page.retryAtMs = undefined
      this.#beginRound(page)
    }
    for (const round of [...this.#rounds.values()]) this.#hedge(round, nowMs, pausedMs)
    for (const [id, { patientUntilMs }] of [...this.#rounds])
      if (nowMs >= patientUntilMs) this.#run(id, (machine, out) => machine.leaveStragglers(out))
    for (const [id, { machine, page }] of [...this.#rounds])
      if (nowMs >= machine.deadlineMs) this.#run(id, (_, out) => machine.expire(out))
      else if (nowMs >= (page.halfTimeMs + machine.deadlineMs) / 2)
        this.#run(id, (_, out) => machine.cutShort(out))
  }

  onBug(error: unknown): void {
    this.#deps.bugs.report(error)
  }

  abort(): void {
    for (const round of [...this.#rounds.values()]) this.#ended(round, { status: 'error', code: 'TIMEOUT' })
  }

  /** Begins the round again if it waits only for late members, and can do without them. */
  #hedge(round: Round, nowMs: number, pausedMs: number): void {
    const { peers, spareMembers } = this.#deps
    const { machine, page, asked, begunMs, tookMs } = round
    const { awaited } = machine
    if (!page.mayHedge || tookMs === undefined || awaited.length === 0 || nowMs >= page.halfTimeMs) return
    const usualMs = Math.max(
      LEAST_LATE_MS,
      LATE_TIMES * tookMs,
      ...awaited.map((id) => peers.lateAfterMs(id)),
    )
    if (nowMs - pausedMs < begunMs + usualMs) return
    for (const member of awaited) peers.health.overdue(member, machine.id, nowMs)
    if (!awaited.every(peers.health.isAvoided)) return
    if (spareMembers.leaveOut(asked, nowMs).some((member) => awaited.includes(member))) return
    page.mayHedge = false
    this.#forget(round)
    page.spares = true
    this.#beginRound(page)
  }

  #forget({ machine, heldBytes }: Round): void {
    this.#rounds.delete(machine.id)
    this.#heldBytes -= heldBytes
  }

  #beginRound(page: Page): void {
    const { membership, conversations, clock } = this.#deps
    const { ring } = membership
    const { bucket, reverse = false, query, conflicts, deadlineMs } = page.request
    const id = conversations.nextId()
    const newest = propertiesOf(membership, bucket)?.newest === true
    const scope = scopeOf(membership, page.request)
    const asked = this.#asked(scope, page.borrows ? 'quorum' : page.r)
    const { voters } = asked
    const begunMs = clock.monotonicMs()
    // The delete of an atomic key may never be chosen, and then the owner that was not asked has the value.
    const isExact = isAtomicBucket(bucket) && needsValues(page.request)
    const needsAll = isExact && !conflicts && page.rounds > 0 && page.mayNeedAll && this.#areAllWell(asked)
    const r = needsAll ? 'all' : page.r
    const members =
      page.spares && !needsAll ? this.#deps.spareMembers.leaveOut(asked, begunMs) : asked.members
    if (!needsAll) page.spares = members.length < asked.members.length
    const question = this.#question(id, page, members, asked, isExact ? needsAll : !conflicts)
    // Export and other callers that name no R must go on while every partition has a majority.
    const needsHalf = page.borrows && page.request.r === 'local'
    const machine = new ListMachine({
      id,
      members,
      question,
      first: this.#mayCompare(asked, members) ? membership.self : undefined,
      reverse: descends(page.request),
      limit: wantedBy(page) * (startsOver(page.request) ? ROUND_GROWTH ** page.rounds : 1),
      r,
      voters,
      halfOf: needsHalf ? this.#asked(scope, 'local').voters : undefined,
      recount: (reports) => {
        const counted = (r: QuorumChoice) =>
          countedOwners(scope, question.ring, { r, reports, votersOf: this.#votersOf(scope, r) })
        const voters = counted(page.borrows ? 'quorum' : page.r)
        return voters && { voters, halfOf: needsHalf ? counted('local') : undefined }
      },
      conflicts,
      query: query && {
        place: notedPlacer(query, reverse),
        after: startOf(page),
        isOneTerm: isOneTerm(query),
      },
      visible: needsValues(page.request)
        ? (stored) => {
            const visible = visibleVersions(stored, clock.wallMs(), newest)
            if (visible !== stored) notePartial(page, visible)
            return visible
          }
        : undefined,
      deadlineMs,
      partitionOf: (key) =>
        scope.partition === undefined ? ring.partitionOf(rowKeyIn(membership, bucket, key)) : 0,
    })
    // The values of a straggler are read by key, which only a short page can afford.
    const isShort = !needsValues(page.request) || page.request.limit <= limits.listPageKeysDefault
    const mayLeave = isMoving(scope) && isShort && !conflicts && !page.request.precedesWrites
    const patientUntilMs = mayLeave ? begunMs + limits.stragglerMs : Number.POSITIVE_INFINITY
    this.#rounds.set(id, {
      machine,
      page,
      heldBytes: page.bytes,
      patientUntilMs,
      asked,
      needsAll,
      begunMs,
      tookMs: undefined,
    })
    this.#heldBytes += page.bytes
    this.#run(id, (_, out) => machine.start(out))
    this.#run(id, (_, out) => machine.askOthers(out))
  }

  /** True if these members should have the same page as this node. They are up, so the round outlasts its start. */
  #mayCompare({ scope, voters }: Asked, members: readonly string[]): boolean {
    const { membership, peers, versions } = this.#deps
    const { self } = membership
    const owners = commonVoters(voters)
    const compares = (id: string) =>
      owners?.includes(id) &&
      (id === self || (peers.isUp(id) && versions.wireWith(id) >= WIRE_NEEDED.pageDigests))
    return !isMoving(scope) && members.length > 1 && members.includes(self) && members.every(compares)
  }

  #areAllWell({ scope, members }: Asked): boolean {
    const { peers, membership } = this.#deps
    const isWell = (id: string) => (id === membership.self || peers.isUp(id)) && !peers.health.isAvoided(id)
    return !isMoving(scope) && members.every(isWell)
  }

  #asked(scope: Scope, r: QuorumChoice): Asked {
    const { ring, partition, members, owners } = scope
    const votersOf = this.#votersOf(scope, r)
    if (votersOf === undefined) return askedOf(scope, members, owners, ring.n)
    if (!this.#local.has(scope)) {
      const voters = owners.map(votersOf)
      const all = voters.flat()
      // The others may have cut over already.
      const next = owners.flatMap((_, index) => votersOf(ring.table.lists[partition ?? index] ?? []))
      this.#local.set(
        scope,
        askedOf(scope, [...new Set([...all, ...next])], voters, all.length / voters.length),
      )
    }
    return this.#local.get(scope)!
  }

  /** Undefined if all owners count. */
  #votersOf({ ring }: Scope, r: QuorumChoice): Count['votersOf'] {
    const zone = this.#deps.coordinator.zoneFor(r)
    return zone === undefined ? undefined : (owners) => ring.zones.voters(owners, zone)
  }

  #question(
    id: number,
    page: Page,
    members: Asked['members'],
    { scope, share }: Asked,
    omitsEnded: boolean,
  ): ListKeys | ListRange | ListIndex {
    const { membership, peers } = this.#deps
    const { ring, self } = membership
    const { request, rounds } = page
    const [after, values] = [startOf(page) ?? NOTHING, needsValues(request)]
    const { bucket, prefix, start = NOTHING, end = NOTHING, query, conflicts } = request
    const reverse = descends(request)
    // Asking for three standard deviations more than a member's share rarely leaves a page short.
    const wanted = wantedBy(page)
    // The keys of a page may all be of one group.
    const expected = placesByGroup(membership, bucket) ? wanted : wanted * share
    const first = conflicts ? wanted : Math.min(wanted, expected + 3 * Math.sqrt(expected) + 1)
    const limit = Math.min(limits.listPageKeys + 1, Math.ceil(first * ROUND_GROWTH ** rounds))
    const digest = digestToAsk(ring)
    const common = { id, ring: digest, bucket, prefix, after, limit, omitsEnded }
    if (!needsRanges(request) && !query) return { type: 'listKeys', ...common }
    const isThere = (member: string) => members.includes(member) && (member === self || peers.isUp(member))
    const valueBytes = values ? Math.ceil(limits.listValueBytes * share) : 0
    const skipped = values ? scope.members.filter((member) => !isThere(member)) : []
    if (!query) return { type: 'listRange', ...common, start, end, reverse, valueBytes, skipped }
    const bounds = positionBounds(query, { prefix, start, end })
    return { type: 'listIndex', ...common, ...bounds, reverse, valueBytes, skipped, field: query.field }
  }

  /** Bounds the memory of pages that wait for a slow member, by giving up large ones. */
  #hold(id: number, bytes: number): void {
    const round = this.#rounds.get(id)
    if (round === undefined) return
    round.heldBytes += bytes
    this.#heldBytes += bytes
    if (this.#heldBytes > limits.listBytesHeld && round.heldBytes > limits.largeValueBytes)
      this.#ended(round, OVERLOADED)
  }

  #run(id: number, step: (machine: ListMachine, out: ListEffect[]) => void): void {
    const round = this.#rounds.get(id)
    if (round === undefined) return
    const { machine, page } = round
    const out: ListEffect[] = []
    try {
      step(machine, out)
      for (const effect of out) {
        if (!this.#rounds.has(id)) return
        if (effect.kind === 'done') this.#ended(round, effect.outcome)
        else if (effect.kind === 'read-key') this.#readKey(id, page, effect.key)
        else if (effect.kind === 'send')
          this.#deps.perform({
            ...effect,
            message: timed(this.#deps.clock, effect.message, machine.deadlineMs),
          })
        else if (effect.kind !== 'close') this.#deps.perform(effect)
      }
    } catch (error) {
      this.onBug(error)
      if (this.#rounds.has(id)) this.#forget(round)
      page.done(BUG)
    }
  }

  #ended(round: Round, outcome: ListedPart | Failure): void {
    const { machine, page } = round
    this.#forget(round)
    const hasSpared = page.spares
    page.spares &&= outcome.status === 'ok'
    page.mayNeedAll &&= outcome.status === 'ok'
    if (outcome.status === 'ok') this.#add(page, outcome)
    else if ((round.needsAll || hasSpared) && lacksOwners(outcome)) this.#beginRound(page)
    // Return the keys found so far. If the failure lasts, the next page reports it.
    else if (page.rounds > 0) answer(page, page.after)
    else if (lacksOwners(outcome) && machine.isStale) this.waits.add(page)
    else if (lacksOwners(outcome) && page.r === 'local' && !page.borrows) {
      page.borrows = true
      this.#beginRound(page)
    } else if (outcome.reason === 'no-index') page.done(noIndex(page.request.bucket, page.request.query!))
    else page.done(outcome)
  }

  #add(page: Page, { entries, next }: ListedPart): void {
    const { request, keys, objects } = page
    if (startsOver(request)) [keys.length, objects.length, page.bytes] = [0, 0, 0]
    for (const { key, object } of entries) {
      page.bytes += object?.length ?? 0
      const isOver = keys.length === request.limit || (page.bytes > limits.listValueBytes && keys.length > 0)
      if (isOver) return answer(page, keys.at(-1))
      keys.push(key)
      if (object !== undefined) objects.push(object)
    }
    // The members' pages are as long as they can be.
    const isStuck = next && page.after && Buffer.compare(next, page.after) === 0
    page.after = next
    page.rounds++
    const isFull = page.bytes > limits.listValueBytes / 2
    const isLate = page.rounds === limits.listPageRounds || this.#deps.clock.monotonicMs() >= page.halfTimeMs
    if (next === undefined || isFull || isLate || isStuck || request.conflicts) answer(page, next)
    else this.#beginRound(page)
  }

  /** A fallback's "missing" would leave a key out, so the read is strict. */
  #readKey(id: number, page: Page, key: Uint8Array, r = page.r): void {
    const { bucket, deadlineMs } = page.request
    const values = needsValues(page.request)
    const { coordinator, atomicKeys } = this.#deps
    const done = (outcome: Parameters<ListMachine['keyRead']>[1]) => {
      const isUnmet = outcome.status === 'error' && outcome.code === 'QUORUM_UNMET'
      if (isUnmet && r === 'local' && page.request.r === undefined)
        return this.#readKey(id, page, key, 'quorum')
      if (values && outcome.status === 'ok' && outcome.object !== undefined) {
        this.#hold(id, outcome.object.length)
        notePartial(page, outcome.object)
      }
      this.#run(id, (machine, out) => machine.keyRead(key, outcome, out))
    }
    if (!values || !isAtomicBucket(bucket))
      return coordinator.get({ bucket, key, r, sloppy: false, deadlineMs }, done)
    // The newest state among differing owners may never be chosen.
    atomicKeys.read(rowKeyIn(this.#deps.membership, bucket, key), deadlineMs, (outcome) => {
      if (outcome.status === 'error') return done(outcome)
      done({ status: 'ok', object: outcome.result === 'read' ? objectOfRead(outcome.current, 0) : undefined })
    })
  }
}

/** True if the answers of other members could have avoided it. */
function lacksOwners({ code, reason }: Failure): boolean {
  return code === 'QUORUM_UNMET' || reason === 'no-index' || reason === 'index-building'
}

function needsValues({ values, query }: ListRequest): boolean {
  return values === true || query !== undefined
}

/**
 * True if each round begins at the start of the page. A key whose term changes could otherwise cross from one round's
 * part into another's, and be missing or repeated within one page.
 */
function startsOver({ query }: ListRequest): boolean {
  return query !== undefined && !isOneTerm(query)
}

function startOf({ request, after }: Page): Uint8Array | undefined {
  return startsOver(request) ? request.after : after
}

/** Asks for one key more than fits, to learn whether this is the last page. */
function wantedBy({ request, keys }: Page): number {
  return request.conflicts ? request.limit : request.limit + 1 - (startsOver(request) ? 0 : keys.length)
}

/** Only the expiry timers of live windows ask. */
function notePartial(page: Page, object: Uint8Array): void {
  if (earliestExpiryMs(object) > 0) page.partial = (page.partial ?? new WeakSet()).add(object)
}

function answer({ request, keys, objects, partial, done }: Page, next: Uint8Array | undefined): void {
  const listed = request.query ? { keys: keys.map(keyAt), positions: keys } : { keys }
  const values = request.values && { objects, ...(partial && { partial }) }
  done({ status: 'ok', ...listed, ...values, done: next === undefined, next })
}
