/**
 * Membership changes by an operator: leave, remove, replace, a new weight or zone, more partitions, a new N. A change
 * is done once it is on this node's disk; second-copy.ts then has it confirmed. The cluster view shows the rebalancing that follows.
 *
 * Changes go one at a time: while partitions move, this node refuses further ones. Removing or replacing a dead member
 * is an exception, because the move may be waiting for it. So are the cancel of a leave, and the changes that can help a
 * move that stands still. Concurrent changes on different members are safe (docs/internals/correctness.md).
 *
 * A removal or replacement is put to a vote first (removal-vote.ts), unless the operator forces it. The vote also
 * keeps a majority of the owners of atomic keys (protocol/atomic/removals.ts). Several members get a vote each, and are
 * removed together or not at all. Forced or not, it gives up the last copy of a partition only with `loseData`.
 */

import { limits } from '../../../common/limits.js'
import type { LossForecastJson, PlacementWarning } from '../../../common/status/cluster-json.js'
import { lastCopyText } from '../../../common/status/loss-forecast.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import { type AgreedRemovals, majorityLossText, otherRemovalText } from '../../../protocol/atomic/removals.js'
import { forecastLoss } from '../../../protocol/losses/losses.js'
import { isPartitionCount } from '../../../protocol/membership/change-codec.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { cancelOf, leftDespiteCancel, withActs } from '../../../protocol/membership/redirect.js'
import { noMajorityText, RemovalVote, turnoutOf } from '../../../protocol/membership/removal-vote.js'
import {
  ambiguousNameText,
  findMembers,
  findReplaceable,
  isJoinVoid,
  placeholderFacts,
  staleReservation,
  withReplacement,
} from '../../../protocol/membership/replacement.js'
import {
  type Act,
  type ClusterState,
  clusterAct,
  departed,
  factsOf,
  gone,
  type MemberFacts,
  nextChange,
  presentMembers,
  successorOf,
  weightAndZone,
  withChange,
} from '../../../protocol/membership/state.js'
import { hostOf, type Table, tableOf } from '../../../protocol/membership/table.js'
import type { JoinPrepared, Message } from '../../../wire/messages.js'
import type { Changed, ChangeRequest, ClusterChangeRequest } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import { Waits } from '../../1-base/waits.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** The most changes that wait for the disk at once. */
const MAX_WAITING = 64
/** A vote gets half of its request's time, and at most this much. */
const LONGEST_VOTE_MS = 10_000

export interface ChangesDeps {
  readonly membership: Membership
  readonly clock: Clock
  readonly log: Pick<Log, 'info'>
  readonly peers: { isConnected(id: string): boolean }
  readonly removals: AgreedRemovals
  /** The names of the members because of which the move stands still. */
  moveBlockers(): readonly string[]
  /** Which members lack the room for their partitions in this state, in words. Undefined if none does. */
  shortageOf(state: ClusterState): string | undefined
  newId(): string
  offer(state: ClusterState): void
  send(to: string, message: Message): void
  /** Confirms this node's identity when no member is left that could. */
  confirm(): void
}

interface Waiting {
  isIn(state: ClusterState): boolean
  readonly deadlineMs: number
  readonly done: (outcome: Changed | Failure) => void
}

interface Voting {
  readonly vote: RemovalVote
  readonly request: ChangeRequest
  /** The ids of the members to remove or replace, and which of them this vote is about. */
  readonly members: readonly string[]
  readonly at: number
  readonly done: Waiting['done']
}

const NOT_SAVED: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message:
    'This node did not save the change to its disk in time. It may still take effect: check "rotunda status".',
}

export class MembershipChanges {
  readonly waits = new Waits<Waiting>(({ done }) => done(NOT_SAVED))
  readonly #deps: ChangesDeps
  #voting: Voting | undefined
  #votes = 0

  constructor(deps: ChangesDeps) {
    this.#deps = deps
  }

  record(request: ChangeRequest | ClusterChangeRequest, done: Waiting['done']): void {
    if (this.#isOutdated(request)) return done(OUTDATED)
    if (request.kind === 'split' || request.kind === 'copies') return this.#recordOfCluster(request, done)
    if (request.kind === 'replace') return this.#replace(request, done)
    if (request.cancel === true) return this.#cancel(request, done)
    const { membership, peers } = this.#deps
    const acts = new Map<string, Act>()
    for (const name of namesIn(request)) {
      const one = { ...request, member: name }
      const member = resolveMember(one, membership, peers)
      if ('status' in member) return done(member)
      const { id } = member
      const refusal = this.#refusal(one, id)
      if (refusal !== undefined) return done(refusal)
      acts.set(id, {
        kind: request.kind,
        member: id,
        ...weightAndZone(membership.state, id),
        ...given(request),
      })
    }
    const { hosts, copies } = membership.ring.table
    const staying = request.kind === 'leave' ? hosts.length - acts.size : undefined
    if (staying === 0) return done(refused(LAST))
    if (staying === 1 && copies > 1 && !request.oneCopy) return done(oneCopyLeft(request.member))
    const members = [...acts.keys()]
    if (request.kind === 'remove' && request.force !== true)
      return this.#beginVote({ request, members, at: 0, done })
    const answer = request.kind === 'remove' ? this.#permitLoss(members, request, done) : done
    if (answer !== undefined) this.#write([...acts.values()], request, answer)
  }

  /** A change that this node has heard of counts, also before it is on the disk. */
  #isOutdated({ basis }: ChangeRequest | ClusterChangeRequest): boolean {
    const { birth, changes } = this.#deps.membership.latest
    return basis !== undefined && basis !== tableOf(birth, changes).name
  }

  #cancel(request: ChangeRequest, done: Waiting['done']): void {
    const { membership, peers } = this.#deps
    const { state } = membership
    const refusal = this.#isBusy() ?? this.#unconfirmed()
    if (refusal !== undefined) return done(refusal)
    const acts = new Map<string, readonly Act[]>()
    for (const name of namesIn(request)) {
      const member = resolveMember({ kind: 'leave', member: name }, membership, peers)
      if ('status' in member) {
        const hasGone = member.code === 'NOT_FOUND' && state.facts.some((one) => one.name === name)
        return done(hasGone ? { ...member, message: hasGoneText(name) } : member)
      }
      if (!departed(state).has(member.id))
        return done(refused(`${name} is not leaving; nothing was changed.`))
      const cancel = cancelOf(state, member.id)
      if (cancel === undefined) return done(refused(olderLeaveText(name)))
      acts.set(member.id, cancel)
    }
    this.#write([...acts.values()].flat(), request, done)
  }

  /** Refuses a removal that would lose data unasked. Otherwise returns a `done` that adds the loss to the answer. */
  #permitLoss(
    members: readonly string[],
    request: ChangeRequest,
    done: Waiting['done'],
  ): Waiting['done'] | undefined {
    const { membership, peers } = this.#deps
    const loss = lossOfRemoval(members, membership, peers)
    if (loss === undefined) return done
    if (request.loseData) return (outcome) => done(outcome.status === 'ok' ? { ...outcome, loss } : outcome)
    // After a vote, the request has ids.
    const member = members.map((id) => factsOf(membership.state, id)!.name).join()
    const message = lastCopyText(member, loss, commandOf({ ...request, member }))
    done({ status: 'error', code: 'QUORUM_UNMET', message, reason: 'last-copy', begun: false })
    return undefined
  }

  #recordOfCluster(request: ClusterChangeRequest, done: Waiting['done']): void {
    const { ring } = this.#deps.membership
    const amount = amountOf(request, ring.table)
    const mayHelp = request.kind === 'copies' && this.#deps.moveBlockers().length > 0
    const isBusy =
      this.#isBusy() ?? this.#unconfirmed() ?? (ring.moving.size > 0 && !mayHelp ? STILL_MOVING : undefined)
    const refusal = isBusy ?? amountRefusal(request.kind, amount, ring.table)
    if (refusal !== undefined) done(refusal)
    else this.#write([clusterAct(request.kind, amount)], request, done)
  }

  /** Reserves the member's place for a host named `by`, which has not joined yet. */
  #replace(request: ChangeRequest, done: Waiting['done']): void {
    const { member, by = '', deadlineMs, force } = request
    const { membership, peers, clock, newId } = this.#deps
    const { state, self } = membership
    const isBusy = this.#isBusy()
    if (isBusy !== undefined) return done(isBusy)
    const taken = presentMembers(state).find(({ name, id }) => name === by || id === by)
    if (taken !== undefined) return done(refused(nameTakenText(state, taken.id, request)))
    const old = findReplaceable(membership, member, (id) => peers.isConnected(id))
    if ('verdict' in old) return done(old.verdict === 'later' ? STILL_MOVING : refused(old.reason))
    if (force !== true) return this.#beginVote({ request, members: [old.id], at: 0, done })
    const answer = this.#permitLoss([old.id], request, done)
    if (answer === undefined) return
    const newcomer = placeholderFacts(newId(), by)
    const isIn = (now: ClusterState) => successorOf(now, old.id) === newcomer.id
    const replaced = withReplacement(state, self, { old: old.id, newcomer }, clock.wallMs())
    this.#offer(replaced, { isIn, deadlineMs, done: answer })
  }

  #beginVote({ request, members, at, done }: Omit<Voting, 'vote'>): void {
    const nowMs = this.#deps.clock.monotonicMs()
    const untilMs = nowMs + Math.min(LONGEST_VOTE_MS, (request.deadlineMs - nowMs) / 2)
    const vote = new RemovalVote(++this.#votes, members[at]!, this.#connected(), untilMs)
    this.#voting = { vote, request, members, at, done }
    this.advanceVote(nowMs)
  }

  /** A member has answered the question of a vote. */
  voted(from: string, answer: JoinPrepared): void {
    this.#voting?.vote.answer(from, answer)
    this.advanceVote(this.#deps.clock.monotonicMs())
  }

  /** Call often. */
  advanceVote(nowMs: number): void {
    if (this.#voting === undefined) return
    const voting = this.#voting
    const { vote, request, members, at, done } = voting
    if (!vote.isOver(nowMs)) {
      for (const voter of vote.due(nowMs)) this.#deps.send(voter, vote.question)
      return
    }
    this.#voting = undefined
    const refusal = this.#voteRefusal(voting) ?? this.#unconfirmed() ?? this.#atomicRefusal(voting, nowMs)
    if (refusal !== undefined) done(refusal)
    else if (at + 1 < members.length) this.#beginVote({ ...voting, at: at + 1 })
    // All other checks run again: the member may have come back during the vote.
    else this.record({ ...request, member: members.join(), force: true }, done)
  }

  #voteRefusal({ vote, request, members: ids, at }: Voting): Failure | undefined {
    const { member } = request
    const { state, self } = this.#deps.membership
    const [objector] = vote.objecting
    if (objector !== undefined) {
      const name = factsOf(state, objector)?.name ?? objector
      return refused(
        `${ids.length === 1 ? member : factsOf(state, ids[at]!)?.name} is alive: ${name} reaches it. Repair the network between the peer ports; nothing was changed.`,
      )
    }
    const turnout = turnoutOf(state, [self, ...vote.agreeing, ...vote.guarding])
    const { got, needed, members } = turnout
    if (got >= needed) return undefined
    const text = noMajorityText(turnout, member, forcedCommandOf(request))
    const message = got === 1 ? `No member can be reached from this node. ${text}` : text
    return {
      status: 'error',
      code: 'QUORUM_UNMET',
      message,
      reason: 'needs-force',
      numbers: { needed, got, n: members },
      begun: false,
    }
  }

  #atomicRefusal({ vote, request, members, at }: Voting, nowMs: number): Failure | undefined {
    const { membership, removals } = this.#deps
    const message = majorityLossText(membership, members, request.member, forcedCommandOf(request))
    if (message !== undefined)
      return { status: 'error', code: 'QUORUM_UNMET', message, reason: 'needs-force', begun: false }
    if (vote.guarding.size === 0 && removals.agree(membership, members[at]!, nowMs)) return undefined
    return notReady(otherRemovalText(request.member))
  }

  /** The connected processes of other members. */
  #connected(): string[] {
    const { membership, peers } = this.#deps
    const { state, self } = membership
    return presentMembers(state)
      .map(({ id }) => id)
      .filter((id) => hostOf(state, id) !== hostOf(state, self) && peers.isConnected(id))
  }

  /** The acts take effect together, so no partition moves to owners that it has only in between. */
  #write(acts: readonly Act[], request: ChangeRequest | ClusterChangeRequest, answer: Waiting['done']): void {
    const { membership, clock, shortageOf } = this.#deps
    const { deadlineMs } = request
    const state = withActs(membership.state, acts, membership.self, clock.wallMs())
    // A cancel gives a member back what it held. A removal is forced by now.
    const shortage = 'cancel' in request && request.cancel ? undefined : shortageOf(state)
    const mayStall = 'force' in request && request.force
    if (shortage !== undefined && !mayStall) return answer(doesNotFit(shortage))
    const isLeave = acts.every(({ kind }) => kind === 'leave')
    const few = isLeave ? tooFewMembers(tableOf(state.birth, state.changes)) : undefined
    const warning = [
      ...(shortage === undefined
        ? []
        : [`The move will stand still until there is more disk space: ${shortage}.`]),
      ...(few === undefined ? [] : [`${few.problem}. ${few.remedy}`]),
    ].join(' ')
    const done: Waiting['done'] = (outcome) =>
      answer(outcome.status === 'ok' && warning !== '' ? { ...outcome, warning } : outcome)
    const { stamp, author } = state.changes.at(-1)!
    const isIn = ({ changes }: ClusterState) =>
      changes.some((one) => one.stamp === stamp && one.author === author)
    this.#offer(state, { isIn, deadlineMs, done })
  }

  #offer(state: ClusterState, waiting: Waiting): void {
    if (this.waits.all.length >= MAX_WAITING) return waiting.done({ status: 'error', code: 'OVERLOADED' })
    this.waits.add(waiting)
    this.#deps.offer(state)
  }

  /** Undoes the harm of concurrent changes. Call it for each adopted state, and for the one that a node joins with. */
  correct(): void {
    this.#renewVoidJoin()
    this.#dropStaleReservation()
    this.#removeLeaver()
  }

  /** Answers the changes that the newly adopted state contains. */
  adopted(): void {
    this.correct()
    if (this.waits.all.length === 0) return
    const { state } = this.#deps.membership
    for (const { done } of this.waits.take(({ isIn }) => isIn(state))) done(this.#changed)
    if (presentMembers(state).length === 1) this.#deps.confirm()
  }

  /** The node would otherwise own nothing for ever, and keys could have fewer owners than N. */
  #renewVoidJoin(): void {
    const { membership, clock, log } = this.#deps
    const { latest, self, confirmed } = membership
    if (!confirmed || !isJoinVoid(latest, self)) return
    log.info('join-renewed', {})
    const act = { kind: 'join', member: self, ...weightAndZone(latest, self) } as const
    this.#deps.offer(withChange(latest, nextChange(latest, self, act, clock.wallMs())))
  }

  /** Partitions would otherwise wait for ever for a host that has joined under another id. */
  #dropStaleReservation(): void {
    const { membership, clock, log } = this.#deps
    const { latest, self, confirmed } = membership
    const place = confirmed ? staleReservation(latest, self) : undefined
    if (place === undefined) return
    log.info('place-given-up', { member: place.name, id: place.id })
    const act = { kind: 'remove', member: place.id, weight: 1, zone: '' } as const
    this.#deps.offer(withChange(latest, nextChange(latest, self, act, clock.wallMs())))
  }

  /** A cancel came too late. The process holds nothing, and partitions would wait for it for ever. */
  #removeLeaver(): void {
    const { membership, clock, log } = this.#deps
    const { latest, self, confirmed } = membership
    const member = confirmed && !gone(latest).has(self) ? leftDespiteCancel(latest) : undefined
    if (member === undefined) return
    log.info('cancel-too-late', { member: factsOf(latest, member)?.name ?? member })
    this.#deps.offer(
      withActs(latest, [{ kind: 'remove', member, weight: 1, zone: '' }], self, clock.wallMs()),
    )
  }

  get #changed(): Changed {
    const { moving, table } = this.#deps.membership.ring
    return { status: 'ok', moving: moving.size, partitions: table.partitions, copies: table.copies }
  }

  #isBusy(): Failure | undefined {
    const isBusy = this.#voting !== undefined || this.waits.all.length > 0
    return isBusy ? notReady('Another change is being written.') : undefined
  }

  /** Until it has heard a member, this node's view of the cluster may be outdated. */
  #unconfirmed(): Failure | undefined {
    if (this.#deps.membership.confirmed) return undefined
    return this.#connected().length === 0
      ? { ...notReady(ALONE), reason: 'see-doctor' }
      : notReady(JUST_STARTED)
  }

  abort(): void {
    this.#voting?.done(notReady('The node is restarting or changing its cluster; nothing was changed.'))
    this.#voting = undefined
  }

  #refusal({ kind, member }: ChangeRequest, id: string): Failure | undefined {
    const { membership, peers } = this.#deps
    const { ring, self, state } = membership
    const isBusy = this.#isBusy()
    if (isBusy !== undefined) return isBusy
    if (kind === 'remove') {
      const isHere = (core: string) => core === self || peers.isConnected(core)
      // After a vote, `member` is an id.
      const { name } = factsOf(state, id)!
      if (ring.table.cores.of(id).some(isHere))
        return refused(`${name} is alive: let it leave, which transfers its partitions to others.`)
      return ring.table.hosts.length === 1 ? refused(LAST) : undefined
    }
    const unconfirmed = this.#unconfirmed()
    if (unconfirmed !== undefined) return unconfirmed
    const blockers = this.#deps.moveBlockers()
    const mayHelp = kind === 'leave' ? blockers.includes(factsOf(state, id)!.name) : blockers.length > 0
    if (ring.moving.size > 0 && !mayHelp) return STILL_MOVING
    if (departed(state).has(id)) return refused(`${member} is leaving already.`)
    return undefined
  }
}

const STILL_MOVING: Failure = {
  ...notReady('Partitions are still moving because of an earlier change; nothing was recorded.'),
  reason: 'still-moving',
}
const OUTDATED: Failure = {
  ...refused(
    'The cluster has changed since this plan was made; nothing was changed. Look at a new plan ("rotunda ring plan"), and give its basis.',
  ),
  reason: 'plan-outdated',
}
const ALONE =
  'No member can be reached from this node; nothing was changed. "rotunda doctor" says what to check.'
const JUST_STARTED = 'This node is still comparing its view with the other members; nothing was changed.'
const LAST = 'The last member cannot leave or be removed.'

function doesNotFit(shortage: string): Failure {
  const message = `The data does not fit: ${shortage}. Nothing was changed. Add a node or free disk space first, or begin anyway with --force`
  return { status: 'error', code: 'STORAGE_FULL', message, reason: 'needs-force', begun: false }
}

function oneCopyLeft(member: string): Failure {
  const message = `One member would remain, so each write would be on one disk only. Nothing was changed. Add a node first, or accept that with: rotunda leave ${member} --one-copy`
  return { status: 'error', code: 'QUORUM_UNMET', message, reason: 'one-copy', begun: false }
}

function hasGoneText(name: string): string {
  return `${name} has left already, or was removed. To bring it back, start it with an empty data directory.`
}

function olderLeaveText(name: string): string {
  return `The leave of ${name} was begun by an older release, and cannot be cancelled. If it stands still, add a node.`
}

function given({ weight, zone }: ChangeRequest): { weight?: number; zone?: string } {
  return { ...(weight === undefined ? {} : { weight }), ...(zone === undefined ? {} : { zone }) }
}

function commandOf({ kind, member, by }: ChangeRequest): string {
  return kind === 'replace' ? `replace ${member} ${by}` : `remove ${member}`
}

function forcedCommandOf(request: ChangeRequest): string {
  return `${commandOf(request)} --force${request.loseData ? ' --lose-data' : ''}`
}

/** The command may be a repeat, after its first answer was lost. */
function nameTakenText(state: ClusterState, takenBy: string, { member, by }: ChangeRequest): string {
  if (state.facts.some(({ id, name }) => [id, name].includes(member) && successorOf(state, id) === takenBy))
    return `${by} has the place of ${member} already; nothing was changed. Start ${by} if it does not run yet.`
  return `A member named ${by} already exists and owns partitions: the replacement must be a machine that has not joined yet.`
}

function refused(message: string): Failure {
  return { status: 'error', code: 'BAD_PARAM', message }
}

function notReady(message: string): Failure {
  return { status: 'error', code: 'NOT_READY', message }
}

/** The members that a request names. Those of a site join, leave, are removed or change their zone together. */
export function namesIn({
  kind,
  member,
}: {
  readonly kind: string
  readonly member: string
}): readonly string[] {
  return ['join', 'leave', 'remove', 'zone'].includes(kind) ? [...new Set(member.split(','))] : [member]
}

/**
 * Finds the member that an operator names. If several have the name, `remove` and `replace` prefer those that are
 * down, and other changes those that are up.
 */
export function resolveMember(
  { kind, member: nameTakenText }: { readonly kind: string; readonly member: string },
  { state, self }: Membership,
  peers: Pick<Peers, 'isConnected'>,
): MemberFacts | Failure {
  const isOfGone = kind === 'remove' || kind === 'replace'
  const isLikely = (id: string) => (id === self || peers.isConnected(id)) !== isOfGone
  const [member, ...others] = findMembers(state, nameTakenText, isLikely)
  if (member === undefined)
    return { status: 'error', code: 'NOT_FOUND', message: `No present member is named ${nameTakenText}.` }
  const host = hostOf(state, member.id)
  if (host !== member.id) {
    const name = factsOf(state, host)?.name ?? host
    const message = `${nameTakenText} is a process of ${name}, which is a member as a whole: name ${name}.`
    return { status: 'error', code: 'BAD_PARAM', message }
  }
  if (others.length === 0) return member
  return {
    status: 'error',
    code: 'BAD_PARAM',
    message: ambiguousNameText(nameTakenText, [member, ...others]),
  }
}

/** What removing or replacing members costs. Undefined if all their partitions keep a copy within reach. */
export function lossOfRemoval(
  members: readonly string[],
  { state, ring, self }: Membership,
  peers: Pick<Peers, 'isConnected'>,
): LossForecastJson | undefined {
  const { lost, atRisk, atRiskOn } = forecastLoss(
    state,
    members,
    (id) => id === self || peers.isConnected(id),
  )
  if (lost + atRisk === 0) return undefined
  const names = atRiskOn.map((id) => factsOf(state, id)?.name ?? id).sort()
  return { partitions: lost, of: ring.partitions, atRisk, atRiskOn: names }
}

/** The requested number of copies or partitions. A split doubles the partitions by default. */
export function amountOf(
  wanted: { readonly partitions?: number | undefined; readonly copies?: number },
  { partitions }: Table,
): number {
  return wanted.copies ?? wanted.partitions ?? 2 * partitions
}

/** Validates a new number of partitions or copies. Undefined if it is valid. */
export function amountRefusal(kind: 'split' | 'copies', amount: number, table: Table): Failure | undefined {
  if (kind === 'split') return splitRefusal(amount, table.partitions)
  if (!Number.isInteger(amount) || amount < 1 || amount > limits.replicas)
    return refusedAmount(`N is a number from 1 to ${limits.replicas}, not ${amount}`)
  return amount === table.copies ? refusedAmount(`N is ${amount} already`) : undefined
}

function splitRefusal(partitions: number, now: number): Failure | undefined {
  if (now === limits.partitions) return refusedAmount(`There are ${now} partitions, which is the maximum`)
  if (!isPartitionCount(partitions))
    return refusedAmount(
      `The number of partitions is a power of two up to ${limits.partitions}, not ${partitions}`,
    )
  return partitions > now
    ? undefined
    : refusedAmount(`There are ${now} partitions already, and the number cannot be reduced`)
}

function refusedAmount(message: string): Failure {
  return refused(`${message}; nothing was changed.`)
}

/** For a cluster that shrinks or has shrunk. Undefined if it keeps N members. */
export function tooFewMembers({
  hosts,
  copies,
}: Pick<Table, 'hosts' | 'copies'>): PlacementWarning | undefined {
  const { length } = hosts
  if (length >= copies) return undefined
  const has =
    length === 1 ? '1 member, so each key has 1 copy' : `${length} members, so each key has ${length} copies`
  const spare = length > 2 ? '' : ', and writes stop if a member fails'
  return {
    problem: `The cluster has ${has}, fewer than N = ${copies}${spare}`,
    remedy: `Add a node. If it is to stay this small, end this warning with: rotunda ring copies ${length}`,
  }
}
