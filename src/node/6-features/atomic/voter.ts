/**
 * An owner's side of the rounds of atomic keys. It merges what it is sent, waits for the disk, and tells how its row
 * was before. It votes only if it has forgotten nothing.
 */

import { WireError } from '../../../formats/bytes.js'
import { liveCount, splitRowKey } from '../../../kernel/index.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { ballotsIn, decodeRegister, encodePromise, showAlike } from '../../../protocol/atomic/register.js'
import { endOfBlock } from '../../../protocol/atomic/streak.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import type { PendingVote } from '../../../protocol/replica/key-operation.js'
import type { Ticket } from '../../../protocol/replica/read-gate.js'
import { usesTransactions } from '../../../protocol/transactions/first-use.js'
import { isRecordRowKey } from '../../../protocol/transactions/record.js'
import type { AtomicAsk } from '../../../wire/atomic.js'
import { type Message, ReplicaStatus } from '../../../wire/messages.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import type { Bugs } from '../../1-base/bugs.js'
import type { InFlightTracker } from '../../1-base/in-flight-tracker.js'
import type { Durability, StorageGuard } from '../../1-base/storage/index.js'
import type { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import type { LocalRow, Replica } from '../../2-local/replica/replica.js'
import type { Admission } from '../../5-requests/admission.js'
import { statusOf } from '../../5-requests/replica-handler.js'
import type { Electorates } from './electorates.js'

export interface VoterDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly membership: Membership
  readonly electorates: Electorates
  readonly guard: StorageGuard
  readonly replica: Replica
  readonly admission: Admission
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  readonly durability: Durability
  /** True while a member joins a cluster that has promised to stay empty meanwhile. */
  holdsWrites(): boolean
  readonly versions: Pick<VersionNegotiation, 'wireWith'>
  /** Takes each state of a transaction's record that this node is asked to accept. */
  sawRecord(id: Uint8Array, object: Uint8Array): void
  /** Queues a damaged row for recovery. */
  suspect(rowKey: Uint8Array): void
  reply(to: string, message: Message): void
}

const NOTHING = new Uint8Array(0)

export class Voter {
  readonly #deps: VoterDeps

  constructor(deps: VoterDeps) {
    this.#deps = deps
  }

  ask(from: string, ask: AtomicAsk): void {
    const { replica, admission, holdsWrites, membership } = this.#deps
    const { phase, rowKey, ballot } = ask
    const isWrong =
      phase === 'accept' && from !== membership.self && decodeRegister(ask.object).accepted !== ballot
    if (isWrong || !isAtomicRowKey(rowKey) || (phase !== 'read' && ballot === 0))
      throw new WireError('a request for a vote is malformed')
    if (this.#isStale(ask) || holdsWrites()) return this.#decline(from, ask, ReplicaStatus.stale)
    if (this.#passesHolds(from)) return this.#decline(from, ask, ReplicaStatus.unavailable)
    if (admission.isFlooded()) return this.#decline(from, ask, ReplicaStatus.overloaded)
    const ticket = membership.gate.ticket()
    if (phase === 'read') return this.#read(from, ask, ticket)
    const object = phase === 'accept' ? ask.object : encodePromise(ballot)
    // A full disk still takes what adds no value. Otherwise the key could not be read or deleted.
    const fault = replica.refusal(() => !ask.addsValue || liveCount(object) === 0)
    if (fault !== undefined) return this.#decline(from, ask, statusOf(fault))
    if (phase === 'accept' && isRecordRowKey(rowKey)) this.#deps.sawRecord(splitRowKey(rowKey).key, object)
    const vote: PendingVote = {
      keepsState: () => phase === 'prepare' || (!ask.addsValue && showAlike(vote.before?.object, object)),
      before: undefined,
      done: (failed) => {
        if (failed === undefined) this.#vote(from, ask, vote.before!, ticket)
        else this.#decline(from, ask, failed === 'refused' ? ReplicaStatus.unavailable : statusOf(failed))
      },
    }
    replica.submit(rowKey, {
      kind: 'merge',
      conversation: 0,
      peer: '',
      messageId: 0,
      object,
      durable: true,
      vote,
    })
  }

  /** True for a member that went back to 0.11.0 before it had heard of the first transaction. */
  #passesHolds(peer: string): boolean {
    const { membership, versions } = this.#deps
    const isOld = peer !== membership.self && versions.wireWith(peer) < WIRE_NEEDED.transactions
    return isOld && usesTransactions(membership.latest)
  }

  /** In the buffered modes a read sees rows that a crash would take back. */
  #read(from: string, ask: AtomicAsk, ticket: Ticket): void {
    const { replica, guard, reads } = this.#deps
    const begun = reads.enter()
    replica.readOwn(ask.rowKey, (row) => {
      const answer = (isDurable: boolean) => {
        if (isDurable) this.#vote(from, ask, row, ticket)
        else this.#decline(from, ask, ReplicaStatus.unavailable)
        reads.leave(begun)
      }
      if (replica.isDurable(ask.rowKey)) answer(true)
      else guard.whenDurable(answer)
    })
  }

  /**
   * The voters are compared again after the commit. So a vote that counts was on the disk before this node let a
   * refill or a transfer read its rows.
   */
  #vote(to: string, ask: AtomicAsk, before: LocalRow, ticket: Ticket): void {
    try {
      this.#answer(to, ask, before, ticket)
    } catch (error) {
      this.#deps.bugs.report(error)
      this.#decline(to, ask, ReplicaStatus.unavailable)
    }
  }

  #answer(to: string, ask: AtomicAsk, before: LocalRow, ticket: Ticket): void {
    const { electorates, reply } = this.#deps
    if (this.#isStale(ask)) return this.#decline(to, ask, ReplicaStatus.stale)
    const abstention = this.#abstention(ask.rowKey, before, ticket)
    if (abstention !== undefined) return this.#decline(to, ask, abstention)
    const ballots = ballotsIn(before.object)
    if (ballots === undefined) return this.#decline(to, ask, ReplicaStatus.unknown)
    const { accepted, hasState } = ballots
    // One prepare for each block, also if the stored promise lies in the middle of a streak.
    const promised = ask.phase === 'prepare' ? endOfBlock(ballots.promised) : ballots.promised
    const isNews = hasState && ask.phase !== 'accept' && accepted !== ask.known
    const [{ id, step }, { floor }, status] = [ask, electorates, ReplicaStatus.ok]
    const object = isNews ? before.object! : NOTHING
    reply(to, { type: 'atomicVote', id, step, status, promised, accepted, floor, hasState, object })
  }

  #isStale({ rowKey, electorate }: AtomicAsk): boolean {
    const { electorates, membership } = this.#deps
    const { digest, holders } = electorates.of(rowKey)
    return !sameDigest(digest, electorate) || !holders.includes(membership.self)
  }

  /** Why this node's row does not count, if it does not. */
  #abstention(
    rowKey: Uint8Array,
    { known, incomplete }: LocalRow,
    ticket: Ticket,
  ): ReplicaStatus | undefined {
    const { membership, electorates, guard, durability, suspect } = this.#deps
    if (durability === 'os') return ReplicaStatus.refused
    if (!membership.gate.wasWhole(ticket) || membership.isOut || guard.state !== 'open')
      return ReplicaStatus.unavailable
    if (!electorates.namesThisStart) return ReplicaStatus.stale
    if (incomplete) suspect(rowKey)
    return known && !incomplete ? undefined : ReplicaStatus.unknown
  }

  #decline(to: string, { id, step }: AtomicAsk, status: ReplicaStatus): void {
    const { membership, reply } = this.#deps
    const object = status === ReplicaStatus.stale ? membership.encoded : NOTHING
    reply(to, {
      type: 'atomicVote',
      id,
      step,
      status,
      promised: 0,
      accepted: 0,
      floor: 0,
      hasState: false,
      object,
    })
  }
}
