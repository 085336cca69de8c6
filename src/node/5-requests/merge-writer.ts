/** Takes the merge of writes that have met to a quorum (protocol/indexes/meetings.ts). */

import type { Clock } from '../../ports/clock.js'
import { quorumOf } from '../../protocol/coordinator/quorum.js'
import { ReadThenWriteMachine } from '../../protocol/coordinator/read-then-write.js'
import { WriteMachine } from '../../protocol/coordinator/write.js'
import type {
  CoordinatedWrite,
  WritePlan,
  WriteTask,
  Written,
} from '../../protocol/coordinator/write-plan.js'
import type { DurableBy, StateMachine } from '../../protocol/effects.js'
import { MERGE_ROUNDS } from '../../protocol/indexes/meetings.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { Failure } from '../1-base/api/requests.js'
import type { Counts } from '../1-base/metrics.js'
import type { Conversations } from '../2-local/peers/conversations.js'

export interface MergeWriterDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly conversations: Conversations
  readonly counts: Pick<Counts, 'mergesWritten' | 'mergesUnfinished'>
}

export interface Durably {
  durableBy(): DurableBy
  readonly disks: WritePlan['disks']
}

type MergeTarget = Pick<CoordinatedWrite, 'rowKey' | 'w' | 'zone' | 'deadlineMs'>

const NOTHING = new Uint8Array(0)

/** A write without a name, a value or a client. */
const BLANK = {
  kind: 'change',
  tombstone: false,
  incomplete: false,
  wallMs: 0,
  operation: NOTHING,
  operationIsClients: false,
  attributes: NOTHING,
  value: NOTHING,
  prunable: undefined,
  context: undefined,
  sloppy: false,
  returnObject: false,
  preferred: '',
  forwarded: false,
} as const

/** A sloppy write has no majority to go back to. */
export function hasMerge(outcome: Written | Failure): outcome is Written & { readonly merge: Uint8Array } {
  return outcome.status === 'ok' && outcome.merge !== undefined && outcome.sloppy !== true
}

export class MergeWriter {
  readonly #deps: MergeWriterDeps
  readonly #durably: Durably

  constructor(deps: MergeWriterDeps, durably: Durably) {
    this.#deps = deps
    this.#durably = durably
  }

  /** Stores the merge, then answers the writes. They succeed even if this fails, so it gets half the time to their first deadline. */
  beforeAnswer(writes: readonly MergeTarget[], merge: Uint8Array, answer: () => void): void {
    const nowMs = this.#deps.clock.monotonicMs()
    const deadlines = writes.map(({ deadlineMs }) => deadlineMs).filter((deadlineMs) => deadlineMs > nowMs)
    const deadlineMs = deadlines.length === 0 ? nowMs : (nowMs + Math.min(...deadlines)) / 2
    const { rowKey, w, zone } = writes[0]!
    this.#write({ ...BLANK, rowKey, w, zone, deadlineMs }, merge, 1, answer)
  }

  /** For writes that have met before the index existed. They are over, so a read of a majority finds them all. */
  writeEarlier(rowKey: Uint8Array, deadlineMs: number, done: (isStored: boolean) => void): void {
    const write = { ...BLANK, rowKey, w: 'quorum', deadlineMs } as const
    const plan = this.#planFor(write)
    const machine = new ReadThenKeep(write, plan, { r: plan.needed, readChoice: 'quorum' })
    this.#begin(machine, ({ status }) => done(status === 'ok'))
  }

  #write(write: CoordinatedWrite, object: Uint8Array, round: number, answer: () => void): void {
    this.#begin(new WriteMachine(write, this.#planFor(write), { kind: 'keep', object }), (outcome) => {
      if (hasMerge(outcome) && round < MERGE_ROUNDS)
        return this.#write(write, outcome.merge, round + 1, answer)
      if (outcome.status !== 'ok') this.#deps.counts.mergesUnfinished++
      answer()
    })
  }

  #planFor({ rowKey, w }: MergeTarget): WritePlan {
    const { conversations, membership } = this.#deps
    const { durableBy, disks } = this.#durably
    const placement = membership.ring.placementOf(rowKey)
    const needed = quorumOf(w, placement.owners.length)
    return {
      id: conversations.nextId(),
      self: membership.self,
      placement,
      needed,
      durableBy: durableBy(),
      disks,
    }
  }

  #begin(machine: StateMachine<Written | Failure>, done: (outcome: Written | Failure) => void): void {
    const { conversations, clock, counts } = this.#deps
    counts.mergesWritten++
    conversations.begin(machine, clock.monotonicMs(), done)
  }
}

class ReadThenKeep extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask | undefined {
    return object && { kind: 'keep', object }
  }
}
