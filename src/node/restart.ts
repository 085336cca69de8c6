/**
 * The one way back after a loss of rows: a stop and a start within the process. Trees, hints, counts and indexes are then
 * derived from the disk as at any start, and no service has to know what the loss has voided.
 *
 * Clients stay connected meanwhile, and a load balancer has no warning. So requests wait, and the node shows what it last
 * knew of its cluster. A client that was shown no members would forget them.
 */

import { limits } from '../common/limits.js'
import { UNKNOWN_TOKENS } from '../protocol/tokens/tokens.js'
import type { ClusterView, RingView } from './cluster-view.js'
import type { Database } from './database.js'
import type { RunningNode } from './running.js'
import type { InnerPorts } from './wiring/base.js'

const STEP_MS = 10

/** Plain data, which keeps no part of the closed run alive. */
interface LastKnown {
  readonly cluster: ClusterView
  readonly ring: RingView
  readonly zone: string | undefined
}

interface RestartDeps extends Pick<InnerPorts, 'clock' | 'scheduler'> {
  readonly node: Pick<Database, 'cluster' | 'ring' | 'zone' | 'tokenBook'>
  isOver(): boolean
  endRun(done: () => void): void
  startRun(): void
}

export class Restart {
  /** The run is being closed, and another will start. */
  isPending = false
  /** In force until the next run has read its own. */
  tokens = UNKNOWN_TOKENS
  readonly #deps: RestartDeps
  #holdsUntilMs = 0
  #lastKnown: LastKnown | undefined

  constructor(deps: RestartDeps) {
    this.#deps = deps
  }

  begin(): void {
    const { node, clock, endRun, startRun } = this.#deps
    this.#lastKnown = { cluster: whileRestarting(node.cluster()), ring: node.ring(), zone: node.zone }
    this.tokens = node.tokenBook
    this.isPending = true
    this.#holdsUntilMs = clock.monotonicMs() + limits.restartHoldMs
    endRun(() => {
      if (!this.isPending) return
      this.isPending = false
      startRun()
    })
  }

  /** Defined from the loss until the next run has tried its members. Before that it would show them all as down. */
  lastKnown(running: RunningNode | undefined): LastKnown | undefined {
    if (this.#lastKnown && running && !this.#deps.isOver() && running.phase !== 'greeting') this.forget()
    return this.#lastKnown
  }

  /** Before a stop or a failure. After it, a restart that is long over could not be told from one in progress. */
  callOff(running: RunningNode | undefined): void {
    this.isPending = false
    this.lastKnown(running)
  }

  forget(): void {
    this.#lastKnown = undefined
  }

  /** Has a request tried again soon, or refuses it. The server's limit of requests in flight bounds those that wait. */
  hold(deadlineMs: number, retry: () => void, refuse: () => void): void {
    this.retryUntil(Math.min(this.#holdsUntilMs, deadlineMs - limits.restartReserveMs), retry, refuse)
  }

  retryUntil(untilMs: number, retry: () => void, giveUp: () => void): void {
    const { clock, scheduler, isOver } = this.#deps
    if ((isOver() && !this.isPending) || clock.monotonicMs() >= untilMs) giveUp()
    else scheduler.after(STEP_MS, () => (clock.monotonicMs() < untilMs ? retry() : giveUp()))
  }
}

/** Two things are no longer as they were: the node is not ready, and it lacks rows. */
function whileRestarting({ members, condition, ...view }: ClusterView): ClusterView {
  const reasons = ['the node is restarting after a loss of rows']
  return {
    ...view,
    members: members.map((one) => (one.id === view.self ? { ...one, incomplete: true } : one)),
    condition: condition && { ...condition, reasons, unsettled: reasons },
  }
}
