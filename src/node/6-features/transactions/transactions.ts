/** Coordinates the transactions of this node's clients, and ends the holds that other requests wait for. */
import type { Failure } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import type { Hold } from '../../../common/values/atomic-operation.js'
import { splitRowKey } from '../../../kernel/index.js'
import type { Random } from '../../../ports/random.js'
import { atomicBucketName } from '../../../protocol/atomic/key-space.js'
import type { PauseMark } from '../../../protocol/liveness/pause-mark.js'
import { WAS_PAUSED } from '../../../protocol/liveness/pause-mark.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type ClusterState, presentMembers } from '../../../protocol/membership/state.js'
import { usesTransactions, withTransactions } from '../../../protocol/transactions/first-use.js'
import { transactionId } from '../../../protocol/transactions/record.js'
import { endHold, type Recovery, recover } from '../../../protocol/transactions/recovery.js'
import { transact, writesAny } from '../../../protocol/transactions/request.js'
import type { StepContext, Steps, TransactionOutcome } from '../../../protocol/transactions/steps.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import { OVERLOADED } from '../../1-base/api/refusals.js'
import type { TransactionRequest } from '../../1-base/api/requests.js'
import type { Service } from '../../1-base/service.js'
import { Waits } from '../../1-base/waits.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import type { ClusterClock } from '../../3-cluster/time/cluster-clock.js'
import type { HoldEnder } from '../atomic/held-keys.js'
import { StepRunner, type StepRunnerDeps } from './step-runner.js'

export interface TransactionsDeps extends StepRunnerDeps {
  readonly clock: Pick<ClusterClock, 'monotonicMs' | 'latestMs'>
  readonly random: Random
  readonly guard: { readonly batchMs: number }
  readonly membership: Membership
  readonly electorates: { readonly floor: number }
  readonly peers: Pick<Peers, 'isUp' | 'lateAfterMs'>
  readonly peerMonitor: { readonly freshMark: PauseMark }
  readonly versions: Pick<VersionNegotiation, 'inUse'>
  offer(state: ClusterState): void
}

type Done = (outcome: TransactionOutcome) => void

interface FirstUse extends TransactionRequest {
  readonly pauseMark: PauseMark
  readonly done: Done
}

/** A hold lasts for three rounds of two phases. This leaves room for a wait or a failover of its own. */
const PATIENT_PHASES = 8
const LEAST_PATIENCE_MS = 500
const MOST_PATIENCE_MS = 10_000

const OLD_MEMBER: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'Transactions work only once all members run 0.12.0 or later; nothing was written.',
}
const TOO_LATE: Failure = {
  status: 'error',
  code: 'REPEAT_TOO_LATE',
  message: 'A transaction can be repeated for ten minutes. The first attempt may have committed.',
}

export class Transactions implements Service, HoldEnder {
  /** `conflicts`: failed checks, and aborts by others. `recoveries`: transactions that this node ended for another. */
  readonly counts = { commits: 0, conflicts: 0, recoveries: 0 }
  /** The cluster's first transactions, until this node has saved the mark. */
  readonly waits = new Waits<FirstUse>(({ done }) => done({ status: 'error', code: 'TIMEOUT', begun: false }))
  readonly delaysStop = true
  readonly #deps: TransactionsDeps
  readonly #runner: StepRunner
  readonly #context: StepContext
  /** Of the transactions that run or wait here. */
  #keys = 0

  constructor(deps: TransactionsDeps) {
    this.#deps = deps
    this.#runner = new StepRunner(deps)
    this.#context = {
      wallMs: () => deps.clock.latestMs(),
      floor: () => deps.electorates.floor,
      patienceMs: () => this.patienceMs(),
    }
  }

  get isBusy(): boolean {
    return this.#keys > 0 || this.waits.all.length > 0
  }

  request(request: TransactionRequest, done: Done): void {
    const { membership, versions, peerMonitor, offer } = this.#deps
    if ((request.ageMs ?? 0) > limits.transactionRepeatMs) return done(TOO_LATE)
    if (usesTransactions(membership.state)) return this.#begin(request, done)
    if (versions.inUse.wire < WIRE_NEEDED.transactions) return done(OLD_MEMBER)
    if (this.waits.all.length >= limits.transactionKeysInFlight) return done({ ...OVERLOADED, begun: false })
    this.waits.add({ ...request, pauseMark: peerMonitor.freshMark, done })
    offer(withTransactions(membership.latest))
  }

  adopted(): void {
    if (this.waits.all.length === 0 || !usesTransactions(this.#deps.membership.state)) return
    for (const request of this.waits.take()) {
      if (request.pauseMark.hasWaited) request.done(WAS_PAUSED)
      else this.#begin(request, request.done)
    }
  }

  /** It grows with slow disks and far members, where a healthy transaction takes longer. */
  patienceMs(): number {
    const { guard, membership, peers } = this.#deps
    const up = presentMembers(membership.state).filter(({ id }) => peers.isUp(id))
    const phaseMs = guard.batchMs + Math.max(0, ...up.map(({ id }) => peers.lateAfterMs(id)))
    return Math.min(MOST_PATIENCE_MS, Math.max(LEAST_PATIENCE_MS, PATIENT_PHASES * phaseMs))
  }

  endHold(
    rowKey: Uint8Array,
    hold: Hold,
    mayAbort: boolean,
    done: (outcome: Recovery | Failure) => void,
  ): void {
    const { bucket, key } = splitRowKey(rowKey)
    this.#recover(endHold({ bucket: atomicBucketName(bucket), key }, hold, mayAbort), done)
  }

  /** Finishes the transaction if it is committed. */
  recover(id: Uint8Array, mayAbort: boolean, done: (outcome: Recovery | Failure) => void): void {
    this.#recover(recover(id, mayAbort), done)
  }

  /** For a backup, which also meets transactions whose coordinator is well. So it counts as no recovery. */
  finish(id: Uint8Array, done: (outcome: Recovery | Failure) => void): void {
    this.#runner.run({ steps: recover(id, false), ended: done })
  }

  onBug(error: unknown): void {
    this.#deps.bugs.report(error)
  }

  abort(): void {
    this.#runner.abort()
  }

  #recover(steps: Steps<Recovery | Failure>, done: (outcome: Recovery | Failure) => void): void {
    const ended = (outcome: Recovery | Failure): void => {
      if (outcome.status === 'ok' && outcome.result === 'recovered') this.counts.recoveries++
      done(outcome)
    }
    this.#runner.run({ steps, ended })
  }

  #begin(request: TransactionRequest, done: Done): void {
    const { parts, operation, caller, deadlineMs } = request
    if (this.#keys + parts.length > limits.transactionKeysInFlight)
      return done({ ...OVERLOADED, begun: false })
    const id =
      operation !== undefined && writesAny(request)
        ? transactionId(operation, caller)
        : this.#deps.random.bytes(limits.transactionIdBytes)
    let isAnswered = false
    const answer = (outcome: TransactionOutcome): void => {
      if (isAnswered) return
      isAnswered = true
      const kind = outcome.status === 'ok' ? outcome.result : outcome.code
      if (kind === 'committed') this.counts.commits++
      if (kind === 'refused' || kind === 'TRANSACTION_CONFLICT') this.counts.conflicts++
      done(outcome)
    }
    let counted = parts.length
    const ended = (failure: Failure | undefined): void => {
      this.#keys -= counted
      counted = 0
      if (failure !== undefined) answer(failure)
    }
    this.#keys += counted
    this.#runner.run({ steps: transact(id, parts, this.#context), deadlineMs, answer, ended })
  }
}
