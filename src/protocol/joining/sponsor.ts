/**
 * Admits nodes to the cluster. A joining node may ask any member, which becomes its sponsor.
 *
 * In an empty cluster, a new node owns its share at once. The sponsor sends `joinPrepare` to every member. Each
 * confirms that it has no rows, and holds client writes back until it gets the new state or an abort, or times out. A
 * member that times out removes the new id for good, because the sponsor may have recorded the join and died before
 * gossiping it.
 *
 * In a cluster with data, no member is asked and no write is held back. The sponsor records the join, and the new node
 * receives its partitions before it serves reads (docs/internals/correctness.md). Further nodes join the same move,
 * because one after the other they would receive rows only to pass them on. They wait for any other move, unless it stands
 * still: a new node may be what it needs.
 *
 * A known name with an empty directory is a member that lost its disk, provided that no member still reaches the old
 * process. It gets its old identity, continues the boot count, and is marked incomplete until it is rebuilt from the
 * other owners. It must be on the member's host, or have asked for the place (`mayTakePlace`). A node that replaces
 * a dead member under another name gets a new identity (replacement.ts).
 */

import { isCoreName } from '../../common/core-names.js'
import { lastCopyText } from '../../common/status/loss-forecast.js'
import type { SupportedVersions } from '../../formats/version-ranges.js'
import { digestOf } from '../../kernel/index.js'
import type { JoinAnswer, JoinPrepared, JoinRequest, ReplacedMember } from '../../wire/messages.js'
import { AgreedRemovals, majorityLossText, otherRemovalText } from '../atomic/removals.js'
import { forecastLoss } from '../losses/losses.js'
import type { Membership, MembershipEffect } from '../membership/membership.js'
import { withJoin } from '../membership/redirect.js'
import { NO_RING, noMajorityText, turnoutOf } from '../membership/removal-vote.js'
import {
  alive,
  findReplaceable,
  isInPlace,
  MOVING,
  mayTakePlace,
  memberWithSameName,
  withReplacement,
} from '../membership/replacement.js'
import { type Ring, sameDigest } from '../membership/ring.js'
import {
  type ClusterState,
  departed,
  factsOf,
  isAwaited,
  isLater,
  type MemberFacts,
  nextChange,
  presentMembers,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../membership/state.js'
import { hostOf } from '../membership/table.js'
import { asFacts } from '../membership/versions.js'
import { isBeingAdded } from '../membership/zones.js'

const ROUND_MS = 3000
const PREPARED_MS = 10_000
const UNASKED = 'This member does not know yet whether its cluster has other members.'
const UNHEARD = 'The member that was asked has lost data, and has not heard another member since.'
const UNCHECKED =
  'The member that was asked has reached no other member since its start. Start one, or remove those that are gone for good.'

/** What the sponsor must know of its own node. */
export interface SponsorView {
  /** True if this node has no rows and no write in flight. */
  readonly empty: boolean
  readonly isMoveStalled?: boolean
  /** True if there are other members, and none has checked this node's directory since its start. */
  readonly mayBeOldCopy?: boolean
  /** See `LifeCycle.lacksMembership`. */
  readonly lacksMembership?: boolean
  readonly wallMs: number
  isUp(peer: string): boolean
  /** The versions from a connected node's handshake. */
  speaks(peer: string): SupportedVersions
}

/** A join request, and the circumstances in which it arrived. */
interface JoinAttempt {
  readonly from: string
  readonly request: JoinRequest
  readonly present: readonly MemberFacts[]
  readonly view: SponsorView
  readonly nowMs: number
}

interface Round {
  /** `new`: an empty cluster. `moving`: a cluster with data. `return`: `old` lost its disk. `place`: replaces `old`. */
  readonly kind: 'new' | 'moving' | 'return' | 'place'
  readonly joiner: string
  readonly request: JoinRequest
  /** The id that the members were asked about. */
  readonly nodeId: string
  readonly waiting: Set<string>
  readonly asked: readonly string[]
  readonly untilMs: number
  readonly old: MemberFacts | undefined
  /** Recorded with the join, or the node would count as an old build until it gossips its own facts. */
  readonly speaks: SupportedVersions
}

interface AcceptedJoin {
  readonly round: Round
  readonly answer: JoinAnswer
  readonly facts: MemberFacts
}

export class Sponsor {
  readonly removals = new AgreedRemovals()
  readonly #membership: Membership
  #round: Round | undefined
  /** Accepted, but not yet on this node's disk. */
  #accepted: AcceptedJoin | undefined
  #prepared: { nodeId: string; untilMs: number } | undefined

  constructor(membership: Membership) {
    this.#membership = membership
  }

  /** True while client writes must wait for a join. */
  get holdsWrites(): boolean {
    return this.#prepared !== undefined || this.#round?.kind === 'new' || this.#accepted?.round.kind === 'new'
  }

  request(
    from: string,
    request: JoinRequest,
    view: SponsorView,
    nowMs: number,
    out: MembershipEffect[],
  ): void {
    const state = this.#membership.state
    const present = presentMembers(state)
    if (present.some(({ id }) => id === request.nodeId)) {
      out.push({
        kind: 'tell',
        to: from,
        message: acceptance(request, request.nodeId, 0, this.#membership.encoded),
      })
    } else if (departed(state).has(secondId(request.nodeId))) {
      decline(
        out,
        from,
        request,
        'refused',
        'This node was removed from the cluster; start it with an empty data directory.',
      )
    } else if (this.#round !== undefined || this.#accepted !== undefined || this.#prepared !== undefined) {
      decline(out, from, request, 'later', 'Another node is joining right now.')
    } else {
      const attempt = { from, request, present, view, nowMs }
      const old = memberWithSameName(request, present, (id) => id === this.#membership.self || view.isUp(id))
      const other = request.place?.of === request.name ? undefined : request.place
      if (old?.incarnation === request.incarnation) {
        // A retry: the first answer was lost. A node that has started again since then is past the admitted boot.
        const bootBase = Math.max(0, old.boot - request.boot)
        out.push({
          kind: 'tell',
          to: from,
          message: acceptance(request, old.id, bootBase, this.#membership.encoded),
        })
      } else if (old === undefined && other !== undefined) this.#replace(attempt, other, out)
      else if (old === undefined && isCoreName(request.name)) this.#declineUnknownCore(from, request, out)
      else if (old === undefined) this.#admit(attempt, out)
      else if (other !== undefined && !isInPlace(state, old, other))
        decline(out, from, request, 'refused', sameNameText(request.name))
      else this.#readmit(attempt, old, out)
    }
  }

  /** Declines a process that its member has not registered yet, or no longer uses. */
  #declineUnknownCore(from: string, request: JoinRequest, out: MembershipEffect[]): void {
    const wasIn = this.#membership.state.facts.some(({ name }) => name === request.name)
    if (wasIn) decline(out, from, request, 'refused', 'Its member uses fewer cores now.')
    else decline(out, from, request, 'later', 'The member that it belongs to has not asked for it yet.')
  }

  prepared(from: string, answer: JoinPrepared, view: SponsorView, out: MembershipEffect[]): void {
    const round = this.#round
    if (round === undefined || !round.waiting.has(from)) return
    if (answer.verdict === 'stale') this.#membership.learn(from, answer.state, false, out)
    if (answer.verdict === 'data' && round.kind === 'place') {
      this.#refuse(round, 'later', otherRemovalText(round.old!.name), out)
      return
    }
    if (answer.verdict !== 'ready') {
      this.#giveUp(round, answer.verdict, view.wallMs, out)
      return
    }
    round.waiting.delete(from)
    if (round.waiting.size === 0) this.#finishRound(round, view, out)
  }

  /**
   * Answers another sponsor's `joinPrepare`. For a present member, `busy` means that this node reaches it, and `data`
   * that atomic keys cannot do without it.
   */
  prepare(
    nodeId: string,
    ring: { high: number; low: number },
    view: SponsorView,
    nowMs: number,
  ): JoinPrepared['verdict'] {
    if (presentMembers(this.#membership.state).some(({ id }) => id === nodeId)) {
      if (view.isUp(nodeId) || nodeId === this.#membership.self) return 'busy'
      const isRemoval = sameDigest(ring, NO_RING)
      return !isRemoval || this.removals.agree(this.#membership, nodeId, nowMs) ? 'ready' : 'data'
    }
    const isVoid = departed(this.#membership.state).has(nodeId)
    if (isVoid || !sameDigest(ring, this.#membership.ring.digest)) return 'stale'
    if (this.#round !== undefined || this.#accepted !== undefined) return 'busy'
    if (this.#prepared !== undefined && this.#prepared.nodeId !== nodeId) return 'busy'
    if (!view.empty) return 'data'
    this.#prepared = { nodeId, untilMs: nowMs + PREPARED_MS }
    return 'ready'
  }

  aborted(nodeId: string): void {
    if (this.#prepared?.nodeId === nodeId) this.#prepared = undefined
  }

  /** Ends the round at once, because the question to this peer may be lost. */
  peerDown(peer: string, out: MembershipEffect[]): void {
    if (this.#round?.waiting.has(peer) === true) this.#giveUp(this.#round, 'silent', 0, out)
  }

  /** Finishes the joins that the newly adopted state decides. */
  adopted(out: MembershipEffect[]): void {
    const state = this.#membership.state
    const decided = (id: string) => state.changes.some(({ member }) => member === id)
    if (this.#prepared !== undefined && decided(this.#prepared.nodeId)) this.#prepared = undefined
    if (this.#accepted !== undefined) this.#answerOncePersisted(this.#accepted, out)
  }

  /** Answers the node once its join is on this disk. If newer facts about it have arrived, it must ask again. */
  #answerOncePersisted({ round, answer, facts }: AcceptedJoin, out: MembershipEffect[]): void {
    const { state, encoded } = this.#membership
    const known = factsOf(state, facts.id)
    if (known?.incarnation === facts.incarnation) {
      this.#accepted = undefined
      out.push({ kind: 'tell', to: round.joiner, message: { ...answer, state: encoded } })
    } else if (known !== undefined && isLater(known, facts)) {
      this.#accepted = undefined
      decline(out, round.joiner, round.request, 'later', 'Something newer was heard of this member.')
    }
  }

  tick(nowMs: number, wallMs: number, out: MembershipEffect[]): void {
    if (this.#round !== undefined && nowMs >= this.#round.untilMs)
      this.#giveUp(this.#round, 'silent', wallMs, out)
    const prepared = this.#prepared
    if (prepared === undefined || nowMs < prepared.untilMs || this.#isDecided(prepared.nodeId)) return
    this.#prepared = undefined
    const { state, self } = this.#membership
    const removal = { kind: 'remove', member: prepared.nodeId, weight: 1, zone: '' } as const
    this.#membership.offer(withChange(state, nextChange(state, self, removal, wallMs)), out)
  }

  /** True if the outcome is known, even if a full disk delays saving it. The node need not be removed then. */
  #isDecided(nodeId: string): boolean {
    return this.#membership.latest.changes.some(({ member }) => member === nodeId)
  }

  #admit(attempt: JoinAttempt, out: MembershipEffect[]): void {
    const { from, request, present, view } = attempt
    const { state, ring, confirmed, own } = this.#membership
    // It may have lost part of the membership too. With new members it would become a second cluster.
    if (own.incomplete && !confirmed) return decline(out, from, request, 'later', UNHEARD)
    if (view.lacksMembership) return decline(out, from, request, 'later', UNASKED)
    const isMoving = ring.moving.size > 0
    if (isMoving && !view.isMoveStalled && !isGrowing(state, ring) && !isBeingAdded(state, request.zone))
      return decline(out, from, request, 'later', MOVING)
    const needsTransfer = isMoving || !view.empty
    // A new node knows only its sponsor's GC marks, so it would take deleted values from an old copy. A node that
    // returns or has a reserved place does not wait: this may be the last member with a disk.
    if (needsTransfer && view.mayBeOldCopy) return decline(out, from, request, 'later', UNCHECKED)
    if (needsTransfer) return this.#begin('moving', attempt, undefined, [], out)
    const others = present.filter(({ id }) => id !== this.#membership.self)
    const away = others.find(({ id }) => !view.isUp(id))
    if (away !== undefined)
      return decline(
        out,
        from,
        request,
        'later',
        `Every member must be there; ${away.name} cannot be reached.`,
      )
    this.#begin('new', attempt, undefined, others, out)
  }

  #readmit(attempt: JoinAttempt, old: MemberFacts, out: MembershipEffect[]): void {
    const { from, request, present, view } = attempt
    if (old.id === this.#membership.self || view.isUp(old.id))
      return decline(out, from, request, 'refused', nameTakenText(request.name))
    const others = present.filter(({ id }) => id !== this.#membership.self && id !== old.id && view.isUp(id))
    // Its latest facts may not be on this disk yet.
    const latest = factsOf(this.#membership.latest, old.id) ?? old
    // Another sponsor has admitted this very process. A second admission would raise its boot count again, and it
    // would be mistaken for an old copy.
    if (latest.incarnation === request.incarnation) return decline(out, from, request, 'later', IN_ALREADY)
    if (!mayTakePlace(this.#membership.latest, latest, request)) {
      // A worker's member may have moved, which gossip will tell.
      const verdict = isCoreName(request.name) ? 'later' : 'refused'
      return decline(out, from, request, verdict, elsewhereText(latest))
    }
    this.#begin('return', attempt, latest, others, out)
  }

  /** A majority must be up (removal-vote.ts), and none of them may hear the old one. */
  #replace(attempt: JoinAttempt, place: ReplacedMember, out: MembershipEffect[]): void {
    const { from, request, present, view } = attempt
    const old = findReplaceable(this.#membership, place.of, view.isUp)
    if ('verdict' in old) return decline(out, from, request, old.verdict, old.reason)
    const others = present.filter(({ id }) => id !== this.#membership.self && id !== old.id && view.isUp(id))
    const { state, self } = this.#membership
    const turnout = turnoutOf(state, [self, ...others.map(({ id }) => id)])
    const command = `replace ${place.of} ${request.name}`
    if (turnout.got < turnout.needed)
      return decline(out, from, request, 'later', noMajorityText(turnout, old.name, `${command} --force`))
    const { lost } = forecastLoss(state, [old.id], view.isUp)
    const loss = { partitions: lost, of: this.#membership.ring.partitions, atRisk: 0, atRiskOn: [] }
    if (lost > 0) return decline(out, from, request, 'later', lastCopyText(old.name, loss, command))
    if (!this.removals.agree(this.#membership, old.id, attempt.nowMs)) {
      const reason = majorityLossText(this.#membership, [old.id], old.name, `${command} --force`)
      return decline(out, from, request, 'later', reason ?? otherRemovalText(old.name))
    }
    this.#begin('place', attempt, old, others, out)
  }

  #begin(
    kind: Round['kind'],
    { from: joiner, request, view, nowMs }: JoinAttempt,
    old: MemberFacts | undefined,
    others: readonly MemberFacts[],
    out: MembershipEffect[],
  ): void {
    const asked = others.map(({ id }) => id)
    const [waiting, untilMs, speaks] = [new Set(asked), nowMs + ROUND_MS, view.speaks(joiner)]
    const nodeId = old?.id ?? (kind === 'new' ? this.#idToPrepare(request) : secondId(request.nodeId))
    this.#round = { kind, joiner, request, nodeId, old, asked, waiting, untilMs, speaks }
    const ring = kind === 'place' ? NO_RING : this.#membership.ring.digest
    const message = { type: 'joinPrepare', id: 0, nodeId, ring } as const
    for (const to of asked) out.push({ kind: 'tell', to, message })
    if (asked.length === 0) this.#finishRound(this.#round, view, out)
  }

  /** The node's own id or, once timeouts have removed that, the next in a chain of hashes. Never its second id. */
  #idToPrepare({ nodeId }: JoinRequest): string {
    const away = departed(this.#membership.state)
    if (!away.has(nodeId)) return nodeId
    let id = hashedId(secondId(nodeId))
    while (away.has(id)) id = hashedId(id)
    return id
  }

  #finishRound(round: Round, view: SponsorView, out: MembershipEffect[]): void {
    this.#round = undefined
    if (round.kind === 'new' && !view.empty) return this.#giveUp(round, 'data', view.wallMs, out)
    // A member has timed out, and holds no writes back any more.
    if (round.kind === 'new' && departed(this.#membership.latest).has(round.nodeId))
      return this.#giveUp(round, 'silent', view.wallMs, out)
    const isBack = round.kind === 'place' && view.isUp(round.old!.id)
    if (isBack) return this.#giveUp(round, 'busy', view.wallMs, out)
    this.#accept(round, view.wallMs, out)
  }

  #accept(round: Round, wallMs: number, out: MembershipEffect[]): void {
    this.#round = undefined
    const { request } = round
    const before = round.kind === 'return' ? round.old : undefined
    const nodeId = before?.id ?? (round.kind === 'new' ? round.nodeId : secondId(request.nodeId))
    const answer = acceptance(request, nodeId, before?.boot ?? 0, EMPTY)
    const facts = newcomer(nodeId, round, before)
    this.#accepted = { round, answer, facts }
    this.#membership.offer(this.#withNewcomer(round, facts, wallMs), out)
  }

  #withNewcomer({ kind, request, old }: Round, facts: MemberFacts, wallMs: number): ClusterState {
    const { state, self } = this.#membership
    if (kind === 'return') return withFacts(state, facts)
    const { weight, zone, place } = request
    if (old !== undefined) {
      const own = { ...(place?.weight ? {} : { weight }), ...(place?.zone ? {} : { zone }) }
      return withReplacement(state, self, { old: old.id, newcomer: facts, ...own }, wallMs)
    }
    const act = { kind: 'join', member: facts.id, weight, zone } as const
    const join = nextChange(state, self, act, wallMs)
    if (kind === 'new') return withFacts(withChangeWithoutTransfer(state, join), facts)
    return withFacts(withJoin(state, act, self, wallMs), facts)
  }

  #giveUp(
    round: Round,
    why: JoinPrepared['verdict'] | 'silent',
    wallMs: number,
    out: MembershipEffect[],
  ): void {
    if (why === 'data') this.#acceptWithTransfer(round, wallMs, out)
    else if (round.kind === 'return' && why === 'busy')
      this.#refuse(round, 'refused', nameTakenText(round.request.name), out)
    else if (round.kind === 'place' && why === 'busy')
      this.#refuse(round, 'refused', alive(round.request.place?.of ?? ''), out)
    else this.#refuse(round, 'later', 'The members could not all agree just now.', out)
  }

  /** A member has rows after all, so the others can stop holding writes back. */
  #acceptWithTransfer(round: Round, wallMs: number, out: MembershipEffect[]): void {
    this.#abort(round, out)
    this.#accept({ ...round, kind: 'moving' }, wallMs, out)
  }

  #refuse(round: Round, verdict: 'later' | 'refused', reason: string, out: MembershipEffect[]): void {
    this.#round = undefined
    decline(out, round.joiner, round.request, verdict, reason)
    if (round.kind === 'new') this.#abort(round, out)
  }

  #abort({ asked, nodeId }: Round, out: MembershipEffect[]): void {
    for (const to of asked) out.push({ kind: 'tell', to, message: { type: 'joinAbort', id: 0, nodeId } })
  }
}

/** True if partitions move to other members because of a join. New members may have added their cores since. */
function isGrowing(state: ClusterState, { moving }: Ring): boolean {
  if (state.changes.findLast(({ kind }) => kind !== 'cores')?.kind !== 'join') return false
  return [...moving.values()].some(({ current, pending }) => {
    const hosts = current.map((id) => hostOf(state, id))
    return pending.some(({ list }) => list.some((id) => !hosts.includes(hostOf(state, id))))
  })
}

const IN_ALREADY = 'Another member has let it in, which is on its way to the disk here.'
const EMPTY = new Uint8Array(0)

function nameTakenText(name: string): string {
  return `A member named ${name} is alive; names are unique in a cluster.`
}

function elsewhereText({ name, peerAddress }: MemberFacts): string {
  return `The member ${name} is at ${peerAddress}, and no other host takes its place unasked. If that one is gone for good, add --replace ${name} to "rotunda join" or, once, to "rotunda start". Otherwise choose another --name.`
}

function sameNameText(name: string): string {
  return `A member named ${name} is there already: a replacement has a name of its own, or that of the member that it replaces.`
}

/** `before`: its earlier facts, if it returns or takes a reserved place. */
function newcomer(id: string, { request, speaks }: Round, before: MemberFacts | undefined): MemberFacts {
  const { name, address, peerAddress, incarnation } = request
  const boot = (before?.boot ?? 0) + request.boot
  const incomplete = before !== undefined && !isAwaited(before)
  const life = { boot, revision: 0, incarnation, session: incarnation, incomplete }
  return { id, name, address, peerAddress, ...life, ...asFacts(speaks, 1) }
}

/**
 * A prepared id may still be removed by a cut-off member that times out. A join that brings data therefore uses a
 * second id, which is never prepared, so that such a removal never hits a member with rows.
 */
function secondId(nodeId: string): string {
  return hashedId(nodeId)
}

function hashedId(nodeId: string): string {
  return Buffer.from(digestOf(Buffer.from(nodeId, 'hex'))).toString('hex')
}

function acceptance({ id }: JoinRequest, nodeId: string, bootBase: number, state: Uint8Array): JoinAnswer {
  return { type: 'joinAnswer', id, verdict: 'accepted', reason: '', nodeId, bootBase, state }
}

function decline(
  out: MembershipEffect[],
  to: string,
  request: JoinRequest,
  verdict: Exclude<JoinAnswer['verdict'], 'accepted'>,
  reason: string,
): void {
  out.push({ kind: 'tell', to, message: refusal(request, verdict, reason) })
}

export function refusal(
  { id }: JoinRequest,
  verdict: Exclude<JoinAnswer['verdict'], 'accepted'>,
  reason: string,
): JoinAnswer {
  return { type: 'joinAnswer', id, verdict, reason, nodeId: '', bootBase: 0, state: EMPTY }
}
