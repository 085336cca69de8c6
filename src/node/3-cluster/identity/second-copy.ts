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
  /** Those that have not answered yet. */
  readonly asked: Set<string>
  /** Those that are waited for even after another member has confirmed. */
  readonly awaited: readonly string[]
  readonly savedBy: string[]
  readonly deadlineMs: number
  end(): void
}

export class SecondCopy implements Service {
  readonly handlers: MessageHandlers = {
    saveAsk: (from, { id }) => this.#save(from, id),
    saveDone: (from, { id }) => {
      const waiting = this.waits.all.find((one) => one.id === id)
      if (!waiting?.asked.delete(from)) return
      waiting.savedBy.push(from)
      for (const { end } of this.waits.take((one) => one === waiting && this.#isOver(one))) end()
    },
  }
  readonly waits = new Waits<Waiting>(({ end }) => end())
  readonly #deps: SecondCopyDeps
  #id = 0

  constructor(deps: SecondCopyDeps) {
    this.#deps = deps
  }

  /**
   * Wraps the `done` of a change of this record, which is called once the change is on this node's disk. With
   * `isForAll` it waits for every healthy process, so that the next change can build on this one through any of them.
   */
  after<Outcome extends Recorded>(
    record: 'membership' | keyof SecondCopyDeps['registers'],
    { deadlineMs }: { readonly deadlineMs: number },
    done: (outcome: Outcome | Failure) => void,
    { isForAll = false } = {},
  ): (outcome: Outcome | Failure) => void {
    return (outcome) => {
      if (outcome.status !== 'ok') return done(outcome)
      const { clock, membership, peers, registers, send } = this.#deps
      const others = this.#otherMembers()
      const isAlone = others.length === 0
      if (isAlone && !isForAll) return done(outcome)
      const savedBy: string[] = []
      const end = () =>
        done(
          isAlone || savedBy.some((id) => this.#isElsewhere(id))
            ? outcome
            : { ...outcome, warning: `${outcome.warning ?? ''} ${UNCONFIRMED}`.trim() },
        )
      const able = others.filter((id) => peers.isUp(id))
      const best = [...new Set([...peers.health.best(able), ...able])].slice(0, ASKED)
      const isHealthy = (id: string) => peers.isUp(id) && !peers.health.isSick(id)
      const awaited = isForAll ? this.#otherProcesses().filter(isHealthy) : []
      const asked = new Set([...best, ...awaited])
      if (asked.size === 0 || this.waits.all.length >= limits.secondCopies) return end()
      const id = ++this.#id
      const untilMs = Math.min(deadlineMs - MARGIN_MS, clock.monotonicMs() + limits.secondCopyMs)
      this.waits.add({ id, asked: new Set(asked), awaited, savedBy, deadlineMs: untilMs, end })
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
    for (const { end } of this.waits.take((one) => one.asked.delete(to) && this.#isOver(one))) end()
  }

  #isOver({ asked, awaited, savedBy }: Waiting): boolean {
    if (asked.size === 0) return true
    return savedBy.some((id) => this.#isElsewhere(id)) && !awaited.some((id) => asked.has(id))
  }

  /** The first process of each: a member's processes share a machine. */
  #otherMembers(): string[] {
    const { state } = this.#deps.membership
    return this.#otherProcesses().filter((id) => hostOf(state, id) === id && this.#isElsewhere(id))
  }

  #otherProcesses(): string[] {
    const { state, self } = this.#deps.membership
    return presentMembers(state).flatMap((facts) =>
      facts.id !== self && !isAwaited(facts) ? [facts.id] : [],
    )
  }

  #isElsewhere(id: string): boolean {
    const { state, self } = this.#deps.membership
    return hostOf(state, id) !== hostOf(state, self)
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
