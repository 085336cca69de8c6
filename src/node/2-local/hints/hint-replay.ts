/** The hint replay service. It performs the effects of `ReplayScheduler`, with one `HintReplayMachine` per hint. */
import type { Clock } from '../../../ports/clock.js'
import type { Random } from '../../../ports/random.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Placement } from '../../../protocol/effects.js'
import {
  type HintRef,
  HintReplayMachine,
  type ReplayEffect,
  type ReplayOutcome,
  ReplayScheduler,
} from '../../../protocol/hints/replay.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { gone } from '../../../protocol/membership/state.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Conversations } from '../peers/conversations.js'
import type { Peers } from '../peers/peers.js'
import type { Hints } from './hints.js'

const REPLAY_TIMEOUT_MS = 10_000
/** The cost of one replay: a read, a write on the target, and the hint's removal. */
const UNITS = 2
const BYTES_PER_UNIT = 64 * 1024

export interface HintReplayDeps {
  readonly clock: Clock
  readonly random: Random
  readonly peers: Peers
  readonly membership: Membership
  readonly replica: { readonly hints: Hints }
  readonly conversations: Conversations
  readonly coordinator: { placement(rowKey: Uint8Array): Placement }
  readonly governor: Governor
  readonly guard: Pick<StorageGuard, 'slices'>
}

export class HintReplay implements Service {
  readonly task = 'handoff'
  readonly #deps: HintReplayDeps
  readonly #scheduler: ReplayScheduler
  #stopped = false

  constructor(deps: HintReplayDeps) {
    this.#deps = deps
    this.#scheduler = new ReplayScheduler(
      (hints, bytes) =>
        deps.replica.hints.mayReplay && deps.governor.take('handoff', hints * UNITS + bytes / BYTES_PER_UNIT),
    )
  }

  get isBusy(): boolean {
    return this.#scheduler.active
  }

  /** True if this node may hold hints for the target and their replay is not stuck. */
  isReplayingTo(target: string): boolean {
    return this.#deps.replica.hints.mayHoldFor(target) && this.#scheduler.isReplayingTo(target)
  }

  /** True if the target can expect hints from this node. Stuck ones may never come, or have come already. */
  hasHintsFor(target: string): boolean {
    return this.#deps.replica.hints.mayHoldFor(target) && !this.#scheduler.isStuck(target)
  }

  /** Starts no more replays. Those in flight finish. */
  stop(): void {
    this.#stopped = true
  }

  tick(nowMs: number): void {
    const { replica, peers } = this.#deps
    const { count } = replica.hints
    if (this.#stopped || count.hints === 0) return
    const out: ReplayEffect[] = []
    // Hints for a former member go to the key's present owners.
    const away = gone(this.#deps.membership.state)
    const isReady = (target: string) => peers.isUp(target) || away.has(target)
    this.#scheduler.tick(nowMs, count.targets, isReady, this.#chance(), out)
    this.#perform(out)
  }

  #perform(effects: readonly ReplayEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'scan') this.#scan(effect.target, effect.from)
      else this.#replay(effect.target, effect.hint)
    }
  }

  #scan(target: string, from: Uint8Array | undefined): void {
    this.#deps.replica.hints.scan(target, from, (found, next) => {
      const out: ReplayEffect[] = []
      this.#deps.guard.slices.run('handoff', () => {
        this.#scheduler.page(target, found, next, this.#deps.clock.monotonicMs(), out)
        this.#perform(out)
      })
    })
  }

  #replay(target: string, hint: HintRef): void {
    const { conversations, clock, coordinator, replica } = this.#deps
    const nowMs = clock.monotonicMs()
    const placement = coordinator.placement(hint.rowKey)
    const id = conversations.nextId()
    const machine = new HintReplayMachine(id, hint.rowKey, target, placement, nowMs + REPLAY_TIMEOUT_MS)
    conversations.begin(machine, nowMs, (outcome) => {
      if (outcome === 'replayed') replica.hints.count.replayed++
      this.#ended(target, hint, typeof outcome === 'string' ? outcome : 'failed')
    })
  }

  #ended(target: string, hint: HintRef, outcome: ReplayOutcome): void {
    const out: ReplayEffect[] = []
    const nowMs = this.#deps.clock.monotonicMs()
    const how =
      outcome === 'failed' ? 'failed' : outcome === 'unreadable' || outcome === 'kept' ? 'stuck' : 'done'
    this.#scheduler.ended(target, hint, how, nowMs, this.#chance(), out)
    if (!this.#stopped) this.#perform(out)
  }

  #chance(): number {
    return this.#deps.random.below(1024) / 1024
  }
}
