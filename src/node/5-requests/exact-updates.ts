/** Runs the rounds of an exact update (protocol/updates/round.ts) until one counts, it is refused, or its time is up. */

import { backoffMs } from '../../common/backoff.js'
import type { Dot } from '../../kernel/index.js'
import type { Clock } from '../../ports/clock.js'
import type { Random } from '../../ports/random.js'
import { quorum, quorumOf } from '../../protocol/coordinator/quorum.js'
import type { CoordinatedWrite, Written } from '../../protocol/coordinator/write-plan.js'
import type { Placement } from '../../protocol/effects.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { Promises } from '../../protocol/updates/promises.js'
import { Pause, type Update, UpdateRound } from '../../protocol/updates/round.js'
import { isBegun, NO_VOTE } from '../1-base/api/refusals.js'
import type { Failure } from '../1-base/api/requests.js'
import type { Conversations } from '../2-local/peers/conversations.js'
import { type Durably, hasMerge, type MergeWriter } from './merge-writer.js'

export interface ExactUpdatesDeps {
  readonly clock: Clock
  readonly random: Random
  readonly membership: Membership
  readonly conversations: Conversations
  readonly promises: Promises
}

type Done = (outcome: Written | Failure) => void

/** What the writes that read first share with the coordinator's other requests. */
export interface Coordination extends Durably {
  readonly replicaSelector: {
    readonly lateAfterMs: number
    of(placement: Placement, needed: number, nowMs: number): readonly string[]
  }
  canRelay(owner: string): boolean
  readonly merges: MergeWriter
  onAnswer(done: Done): Done
}

/** A round that has applied the update. It may be stored, whatever came of that round. */
export interface Applied<Made> {
  readonly dot: Dot
  readonly update: Made
}

/** How the rounds have ended. */
export interface Ending<Made extends Update> {
  /** The update of the last round, if that has seen the row. */
  readonly judged: Made | undefined
  readonly outcome: Written | Failure
  /** What an order's client is told, unless that is a success. `shared` is for an order that was not refused. */
  failureOf(
    order: Made['written'][number],
    isRepeat: boolean,
    shared?: Written | Failure,
  ): Failure | undefined
}

interface Run<Made extends Update> {
  readonly write: CoordinatedWrite
  /** Those that share it. */
  readonly writes: readonly CoordinatedWrite[]
  make(dot: Dot, applied: readonly Applied<Made>[]): Made
  ended(ending: Ending<Made>): void
  readonly applied: Applied<Made>[]
  settled: Uint8Array | undefined
  outbids: number
  stales: number
}

/** One refusal tells the ballot to beat, so the next round follows at once. Further ones mean a rival, or a disk to wait for. */
const FIRST_PAUSE_MS = 10
const LONGEST_PAUSE_MS = 200

/** An update's own attempts change its row only a few times. Other writes may never stop, and its key's queue waits. */
const MOST_STALES = 4

const NO_NAME = new Uint8Array(0)
const OUT_OF_TIME: Failure = { status: 'error', code: 'TIMEOUT' }
const IN_DOUBT: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The update was stored, but no majority of the owners has confirmed it. It may or may not count.',
}
const UNSETTLED: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message:
    'The key kept changing while the node looked for the earlier attempt of this update; nothing was written.',
  begun: false,
}
const FORGOTTEN: Failure = {
  status: 'error',
  code: 'STALE_READ',
  message:
    'The key has changed, and cannot tell whether an earlier attempt of this update has counted. By this attempt, nothing was written.',
}
const NO_MAJORITY =
  'An update needs a majority of the owners of its key, and too few answered; nothing was written.'

export class ExactUpdates {
  readonly #deps: ExactUpdatesDeps
  readonly #coordination: Coordination

  constructor(deps: ExactUpdatesDeps, coordination: Coordination) {
    this.#deps = deps
    this.#coordination = coordination
  }

  /** The writes share the rounds. `make` gives the update for each round, which alone looks at their names. */
  run<Made extends Update>(
    writes: readonly CoordinatedWrite[],
    make: Run<Made>['make'],
    ended: Run<Made>['ended'],
  ): void {
    const write = {
      ...writes[0]!,
      operation: NO_NAME,
      content: undefined,
      deadlineMs: Math.max(...writes.map(({ deadlineMs }) => deadlineMs)),
      isRepeat: writes.some(({ isRepeat }) => isRepeat),
      returnObject: true,
    }
    this.#round({ write, writes, make, ended, applied: [], settled: undefined, outbids: 0, stales: 0 })
  }

  #round<Made extends Update>(run: Run<Made>): void {
    const { conversations, membership, clock, promises } = this.#deps
    const { replicaSelector, durableBy, disks, onAnswer, merges } = this.#coordination
    const { write } = run
    const { self } = membership
    const placement = membership.ring.placementOf(write.rowKey)
    const { owners } = placement
    if (!owners.includes(self) || !promises.mayVote) return end(run, NO_VOTE)
    let isOutbid = false
    const ballot = promises.begin(write.rowKey, owners.indexOf(self), () => {
      isOutbid = true
    })
    if (!ballot.isHeld()) return this.#again(run)
    const [id, nowMs, r] = [conversations.nextId(), clock.monotonicMs(), quorum(owners.length)]
    const needed = quorumOf(write.w, owners.length)
    const plan = { id, self, placement, needed, durableBy: durableBy(), disks, ballot }
    const { lateAfterMs } = replicaSelector
    const skipped = replicaSelector.of(placement, r, nowMs)
    const update = run.make(ballot.dot, run.applied)
    const firstRead = { r, readChoice: 'quorum', skipped, lateAfterMs } as const
    const round = new UpdateRound(write, plan, firstRead, update, run.settled)
    const answer = onAnswer((outcome) => {
      round.isOver = true
      if (round.isApplied) run.applied.push({ dot: ballot.dot, update })
      if (outcome.status === 'ok' && round.settles !== undefined) {
        run.settled = round.settles
        return this.#round(run)
      }
      const result = round.refusal ?? outcome
      const lacksVotes = result.status === 'error' && /^(TIMEOUT|QUORUM_UNMET)$/.test(result.code)
      if (isOutbid && lacksVotes) return this.#again(run)
      // What has changed under the round may be this very update, so its client could not run it again.
      const mayBeStored = run.applied.length > 0 || write.isRepeat === true
      const hasChanged = !round.isJudged && result.status === 'error' && result.code === 'STALE_READ'
      if (mayBeStored && hasChanged && run.stales++ < MOST_STALES) {
        run.settled = undefined
        return this.#again(run)
      }
      const judged = round.isJudged ? update : undefined
      if (hasMerge(result)) merges.beforeAnswer(run.writes, result.merge, () => end(run, result, judged))
      else end(run, result, judged)
    })
    conversations.begin(round, nowMs, answer)
  }

  #again<Made extends Update>(run: Run<Made>): void {
    const { conversations, clock, random } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs >= run.write.deadlineMs) return end(run, OUT_OF_TIME)
    if (run.outbids++ === 0) return this.#round(run)
    const untilMs = nowMs + random.below(backoffMs(run.outbids - 2, FIRST_PAUSE_MS, LONGEST_PAUSE_MS))
    conversations.begin(new Pause(conversations.nextId(), run.write, untilMs), nowMs, (outcome) =>
      outcome === 'over' ? this.#round(run) : end(run, OUT_OF_TIME),
    )
  }
}

function end<Made extends Update>(run: Run<Made>, outcome: Written | Failure, judged?: Made): void {
  const failureOf: Ending<Made>['failureOf'] = (order, isRepeat, shared = outcome) => {
    const certain = shared.status === 'ok' ? judged!.refusalsAfterWrite.get(order) : undefined
    const own = judged?.refusals.get(order) ?? shared
    if (certain !== undefined || own.status === 'ok') return certain
    const wasApplied = run.applied.some(({ update }) => update.written.includes(order))
    // Unless the row was judged, STALE_READ would be too final for a repeat, whose client may have time to ask again.
    if (isRepeat && !wasApplied && own.code === 'STALE_READ') return judged ? FORGOTTEN : UNSETTLED
    return failureOfUpdate(own, wasApplied)
  }
  run.ended({ judged, outcome, failureOf })
}

/** The failure as its client must see it. A refusal says nothing of an earlier round, in which the update `wasApplied`. */
function failureOfUpdate(failure: Failure, wasApplied: boolean): Failure {
  const mayBeWritten = /^(TIMEOUT|QUORUM_UNMET|STORAGE_FULL)$/.test(failure.code)
  if (wasApplied) return mayBeWritten && isBegun(failure) ? failure : IN_DOUBT
  return mayBeWritten && failure.code !== 'STORAGE_FULL'
    ? { ...failure, message: NO_MAJORITY, begun: false }
    : failure
}
