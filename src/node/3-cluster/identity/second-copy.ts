/**
 * Holds back the answer to an operator's change until a second member has it on its disk. Until then the change would be
 * lost with this node. That goes for all gossiped state: the membership, bucket properties, tokens, losses, indexes
 * and the cluster register.
 *
 * If no member confirms, the change is in effect all the same, and its answer carries a warning. An operator must be
 * able to repair a cluster from its last node.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isAwaited, presentMembers } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { Message } from '../../../wire/messages.js'
import type { Recorded } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { Waits } from '../../1-base/waits.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** Two are asked, so that one slow disk delays nothing. */
const ASKED = 2
/** Leaves time for the tick that gives up. */
const MARGIN_MS = 300
/** Each record is written again at most once after a write in flight. More tries cover a change that came meanwhile. */
const BARRIERS = 4

const UNCONFIRMED =
  'No other member has confirmed this change. It is in effect here, and is lost if this node loses its disk or is removed before another member hears of it.'

interface SecondCopyDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly guard: Pick<StorageGuard, 'write'>
  readonly membership: Membership
  readonly peers: Pick<Peers, 'isUp' | 'health'>
  /** The gossiped records outside the membership. */
  readonly registers: Readonly<
    Record<
      'tokens' | 'losses' | 'register' | 'indexes',
      { readonly isSaved: boolean; tellAll(peer: string): void }
    >
  >
  send(to: string, message: Message): void
}

interface Waiting {
  readonly id: number
  readonly asked: Set<string>
  readonly deadlineMs: number
  end(isConfirmed: boolean): void
}

export class SecondCopy implements Service {
  readonly handlers: MessageHandlers = {
    saveAsk: (from, { id }) => this.#save(from, id),
    saveDone: (from, { id }) => {
      for (const { end } of this.waits.take((one) => one.id === id && one.asked.has(from))) end(true)
    },
  }
  readonly waits = new Waits<Waiting>(({ end }) => end(false))
  readonly #deps: SecondCopyDeps
  #id = 0

  constructor(deps: SecondCopyDeps) {
    this.#deps = deps
  }

  /** Wraps the `done` of a change of this record, which is called once the change is on this node's disk. */
  after<Outcome extends Recorded>(
    record: 'membership' | keyof SecondCopyDeps['registers'],
    { deadlineMs }: { readonly deadlineMs: number },
    done: (outcome: Outcome | Failure) => void,
  ): (outcome: Outcome | Failure) => void {
    return (outcome) => {
      if (outcome.status !== 'ok') return done(outcome)
      const { clock, membership, peers, registers, send } = this.#deps
      const others = this.#otherMembers()
      if (others.length === 0) return done(outcome)
      const end = (isConfirmed: boolean) =>
        done(
          isConfirmed ? outcome : { ...outcome, warning: `${outcome.warning ?? ''} ${UNCONFIRMED}`.trim() },
        )
      const able = others.filter((id) => peers.isUp(id))
      const asked = [...new Set([...peers.health.best(able), ...able])].slice(0, ASKED)
      if (asked.length === 0 || this.waits.all.length >= limits.secondCopies) return end(false)
      const id = ++this.#id
      const untilMs = Math.min(deadlineMs - MARGIN_MS, clock.monotonicMs() + limits.secondCopyMs)
      this.waits.add({ id, asked: new Set(asked), deadlineMs: untilMs, end })
      for (const peer of asked) {
        if (record === 'membership')
          send(peer, { type: 'gossipState', id: 0, final: true, state: membership.encoded })
        else registers[record].tellAll(peer)
        send(peer, { type: 'saveAsk', id })
      }
    }
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    for (const { end } of this.waits.take(({ asked }) => asked.delete(to) && asked.size === 0)) end(false)
  }

  /** The first process of each: a member's processes share a machine. */
  #otherMembers(): string[] {
    const { state, self } = this.#deps.membership
    const isOther = (id: string) => hostOf(state, id) === id && id !== hostOf(state, self)
    return presentMembers(state).flatMap((facts) =>
      isOther(facts.id) && !isAwaited(facts) ? [facts.id] : [],
    )
  }

  /** Confirms once the records sent before `saveAsk` are on the disk. The barrier is synced, also with durability `os`. */
  #save(asker: string, id: number): void {
    const { guard, membership, registers, send } = this.#deps
    const heard = membership.latest
    const isSaved = () => membership.hasAdopted(heard) && Object.values(registers).every((one) => one.isSaved)
    const barrier = (left: number): void =>
      guard.write([{ type: 'system', name: RECORDS.barrier, value: undefined, syncs: true }], (fault) => {
        if (fault !== undefined) return
        if (isSaved()) send(asker, { type: 'saveDone', id })
        else if (left > 1) barrier(left - 1)
      })
    barrier(BARRIERS)
  }
}
