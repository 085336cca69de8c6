/**
 * Holds writes to buckets with a grouped name until their placement is final, and takes the cluster through the stages
 * that make it so (protocol/groups/layout.ts). Any member may do that, and several at once. Nothing moves on unless a
 * write waits.
 */

import { hostName } from '../../../common/core-names.js'
import type { Failure } from '../../../common/errors.js'
import { isGroupedBucket } from '../../../common/groups.js'
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import {
  isMarked,
  knowsGroups,
  layoutOf,
  Stage,
  withMark,
  withNextStage,
} from '../../../protocol/groups/layout.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type ClusterState, factsOf, isAwaited, presentMembers } from '../../../protocol/membership/state.js'
import type { Message } from '../../../wire/messages.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { Waits } from '../../1-base/waits.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { findGroupedNames } from './find-buckets.js'

export interface GroupsFirstUseDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Pick<Peers, 'isUp'>
  readonly membershipService: {
    offer(state: ClusterState): void
    learn(from: string, state: Uint8Array): unknown
  }
  send(to: string, message: Message): void
}

export interface HeldWrite {
  readonly bucket: Uint8Array
  readonly deadlineMs: number
  retry(): void
  refuse(failure: Failure): void
}

const RETRY_MS = 500
const NO_STAGE = -1
const TIMEOUT: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The members did not record the first use of a grouped bucket in time; nothing was written.',
  begun: false,
}

export class GroupsFirstUse implements Service {
  readonly handlers: MessageHandlers = {
    groupsAsk: (from, { state }) => {
      this.#deps.membershipService.learn(from, state)
      this.#askers.add(from)
      this.#advance()
    },
    groupsAnswer: (from, { stage, state }) => {
      this.#deps.membershipService.learn(from, state)
      this.#finished.set(from, Math.max(stage, this.#finished.get(from) ?? stage))
      this.#advance()
    },
  }
  readonly waits = new Waits<HeldWrite>(({ refuse }) => refuse(TIMEOUT))
  readonly delaysStop = true
  readonly #deps: GroupsFirstUseDeps
  /** The peers that wait for this node to finish its stage. */
  readonly #askers = new Set<string>()
  /** By connected peer: the last stage that it has finished. */
  readonly #finished = new Map<string, number>()
  #asked = { stage: NO_STAGE, againMs: 0 }
  /** The stage in which this node's last search began. */
  #searchedIn = NO_STAGE
  /** Never while a search runs. */
  #maySearchMs = 0
  /** The end of an upgrade starts a search, so that no write to an old bucket has to wait for one. */
  #isSearchDue: boolean

  constructor(deps: GroupsFirstUseDeps) {
    const { state, self, own } = deps.membership
    const before = factsOf(state, self) ?? own
    this.#deps = deps
    this.#isSearchDue = !isAwaited(before) && !knowsGroups(before)
  }

  get isBusy(): boolean {
    return this.waits.all.length > 0
  }

  /** True if a write to this stored bucket must be given to `hold`. */
  mustHold(bucket: Uint8Array): boolean {
    if (!isGroupedBucket(bucket)) return false
    const layout = layoutOf(this.#deps.membership.state)
    return layout.stage < Stage.IN_USE && !isMarked(layout, bucket)
  }

  hold(write: HeldWrite): void {
    if (this.waits.all.length >= limits.requestsInFlight)
      return write.refuse({ status: 'error', code: 'OVERLOADED', begun: false })
    if (this.waits.add(write) === 1) this.#advance()
  }

  adopted(): void {
    for (const { retry } of this.waits.take(({ bucket }) => !this.mustHold(bucket))) retry()
    this.#advance()
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#finished.delete(to)
    this.#askers.delete(to)
  }

  tick(): void {
    this.#advance()
  }

  #advance(): void {
    const { membership, send } = this.#deps
    const { state, latest, encoded } = membership
    const [saved, next] = [layoutOf(state), layoutOf(latest)]
    const { stage, hadEarlierRelease } = saved
    const isWanted = this.waits.all.length + this.#askers.size > 0
    const needsSearch = hadEarlierRelease && stage < Stage.SEALED
    const isSaving =
      next.stage !== stage ||
      next.hadEarlierRelease !== hadEarlierRelease ||
      next.ungrouped.size !== saved.ungrouped.size
    if (isSaving || !(isWanted || needsSearch)) return
    const hasFinished = !needsSearch || this.#searchedIn === stage
    if (hasFinished) {
      for (const peer of this.#askers) send(peer, { type: 'groupsAnswer', id: 0, stage, state: encoded })
      this.#askers.clear()
    } else if (isWanted || this.#isSearchDue) this.#search(stage)
    if (this.waits.all.length > 0) this.#lead(hasFinished)
  }

  #mark(buckets: readonly Uint8Array[]): void {
    const { membership, membershipService } = this.#deps
    const marked = buckets.reduce(withMark, membership.latest)
    if (marked !== membership.latest) membershipService.offer(marked)
  }

  #search(stage: number): void {
    const { clock, guard, membership } = this.#deps
    // An old copy of a directory would take the grouped rows of its refill for old ones.
    const mayBeOutdated = !membership.confirmed && this.waits.all.length === 0
    if (clock.monotonicMs() < this.#maySearchMs || mayBeOutdated) return
    this.#maySearchMs = Number.POSITIVE_INFINITY
    findGroupedNames(guard, (buckets) => {
      this.#maySearchMs = buckets === undefined ? clock.monotonicMs() + RETRY_MS : 0
      if (buckets === undefined) return
      this.#mark(buckets)
      this.#searchedIn = stage
      this.#isSearchDue = false
      this.#advance()
    })
  }

  /** Begins the next stage once enough members have finished this one. */
  #lead(hasFinished: boolean): void {
    const { membership, membershipService, peers } = this.#deps
    const { self, latest, ring } = membership
    const { stage, hadEarlierRelease } = layoutOf(latest)
    const members = hadEarlierRelease
      ? presentMembers(latest).flatMap((facts) => (isAwaited(facts) ? [] : facts.id))
      : ring.table.hosts
    const needed = hadEarlierRelease ? members.length : quorum(members.length)
    const isDone = (id: string) => (id === self ? hasFinished : (this.#finished.get(id) ?? NO_STAGE) >= stage)
    const reachable = members.filter((id) => id === self || peers.isUp(id))
    const awaited = reachable.filter((id) => !isDone(id))
    if (reachable.length - awaited.length >= needed) return membershipService.offer(withNextStage(latest))
    // Even too few members may know that the bucket is an old one.
    if (awaited.length > 0) return this.#ask(awaited, stage)
    const missing = members.filter((id) => !reachable.includes(id))
    const names = new Set(missing.map((id) => hostName(factsOf(latest, id)?.name ?? id)))
    const who = hadEarlierRelease ? 'every member, as it has run an earlier release' : 'most of its members'
    const message = `A cluster's first write to a grouped bucket needs ${who}. ${[...names].join(', ')} cannot be reached; nothing was written.`
    const numbers = { needed, got: reachable.length, n: members.length }
    for (const { refuse } of this.waits.take())
      refuse({ status: 'error', code: 'QUORUM_UNMET', message, numbers, begun: false })
  }

  #ask(members: readonly string[], stage: number): void {
    const { clock, membership, send } = this.#deps
    const nowMs = clock.monotonicMs()
    if (stage === this.#asked.stage && nowMs < this.#asked.againMs) return
    this.#asked = { stage, againMs: nowMs + RETRY_MS }
    for (const member of members)
      if (member !== membership.self) send(member, { type: 'groupsAsk', id: 0, state: membership.encoded })
  }
}
