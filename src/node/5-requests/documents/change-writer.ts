/** Coordinates the changes of documents: one state machine for the changes that the queue has gathered. */

import { decodeObject, readContext, splitRowKey } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { markedIf, quorum, quorumOf, withinZone } from '../../../protocol/coordinator/quorum.js'
import { nothingWritten } from '../../../protocol/coordinator/read-then-write.js'
import type { Written } from '../../../protocol/coordinator/write-plan.js'
import { ChangeMachine } from '../../../protocol/documents/change-machine.js'
import { hashOf } from '../../../protocol/documents/document.js'
import { type DocumentRules, DocumentWrite } from '../../../protocol/documents/document-write.js'
import { isDocument } from '../../../protocol/documents/origins.js'
import { MAYBE_ELSEWHERE } from '../../../protocol/documents/verdict.js'
import { showsConflict } from '../../../protocol/documents/versions.js'
import { type Failure, holdersOf, type Placement } from '../../../protocol/effects.js'
import { excessOfChange } from '../../../protocol/indexes/extract.js'
import { type Membership, propertiesOf } from '../../../protocol/membership/membership.js'
import type { Bugs } from '../../1-base/bugs.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { PrunableFingerprints } from '../../2-local/replica/prunable-fingerprints.js'
import type { Replica } from '../../2-local/replica/replica.js'
import type { Coordination, ExactUpdates } from '../exact-updates.js'
import { hasMerge } from '../merge-writer.js'
import { ChangeQueue, type Ended, type QueuedChange, type Turn } from './change-queue.js'

const NOTHING = new Uint8Array(0)

export interface ChangeWriterDeps {
  readonly bugs: Bugs
  readonly clock: Clock
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Pick<Replica, 'indexBuilds'>
  /** How many named changes a document remembers. */
  readonly documentOperations: number
  /** Services that are created later. */
  readonly node: { readonly prunable: PrunableFingerprints }
}

export class ChangeWriter extends ChangeQueue {
  readonly #deps: ChangeWriterDeps
  readonly #coordination: Coordination
  readonly #exact: ExactUpdates

  constructor(deps: ChangeWriterDeps, coordination: Coordination, exact: ExactUpdates) {
    super(deps.clock, deps.bugs)
    this.#deps = deps
    this.#coordination = coordination
    this.#exact = exact
  }

  /**
   * It reads a majority if it can: with `local` or a W of one, that of a zone. With a lower W it goes on without one, so
   * that a node that is cut off can write. If a zone lacks a document that must exist, it asks a majority of all owners.
   */
  protected override begin(turn: Turn, ended: Ended, reads: 'near' | 'all zones' | 'fewer' = 'near'): void {
    const { changes } = turn
    if (changes[0]!.write.isExact) return this.#beginExact(turn, ended)
    const { conversations, membership, clock } = this.#deps
    const { replicaSelector, durableBy, disks, onAnswer, merges } = this.#coordination
    const deadlineMs = Math.max(...changes.map(({ write }) => write.deadlineMs))
    const write = { ...changes[0]!.write, deadlineMs, returnObject: true }
    const placement = membership.ring.placementOf(write.rowKey)
    const needed = quorumOf(write.w, placement.owners.length)
    const near = write.zone ?? (needed === 1 ? zoneAmongSeveral(membership.self, placement) : undefined)
    const zone = reads === 'all zones' ? undefined : near
    const read = withinZone(placement, zone)
    const majority = quorum(read.owners.length)
    const [id, nowMs] = [conversations.nextId(), clock.monotonicMs()]
    const firstRead =
      reads !== 'fewer'
        ? ({
            r: majority,
            readChoice: 'quorum',
            zone,
            skipped: replicaSelector.of(read, majority, nowMs),
            lateAfterMs: replicaSelector.lateAfterMs,
          } as const)
        : { r: needed }
    const document = this.#documentWrite(write.rowKey, placement, turn)
    const canRelay = write.zone === undefined ? undefined : this.#coordination.canRelay
    const plan = { id, self: membership.self, placement, needed, durableBy: durableBy(), disks, canRelay }
    const machine = new ChangeMachine(write, plan, firstRead, document)
    const answer = onAnswer((outcome) => {
      if (outcome.status === 'ok') return ended(writtenFor(outcome, document))
      const isUnsure = changes.every(({ order }) => document.refusals.get(order) === MAYBE_ELSEWHERE)
      if (isUnsure && reads === 'near' && zone !== undefined) return this.begin(turn, ended, 'all zones')
      if (document.staysUnknown) {
        const nothing = nothingWritten(plan.self)
        return ended(
          ({ order }) =>
            document.refusals.get(order) ?? document.unread ?? markedIf(machine.hasReadSloppily, nothing),
        )
      }
      if (machine.hasRead) return ended(({ order }) => document.refusals.get(order) ?? outcome)
      const mayReadLess = write.zone === undefined && (needed < majority || zone !== undefined)
      if (reads === 'near' && mayReadLess && outcome.code === 'QUORUM_UNMET')
        return this.begin(turn, ended, 'fewer')
      ended(() => ({ ...outcome, message: NOT_READ, begun: false }))
    })
    conversations.begin(machine, nowMs, (outcome) => {
      if (!hasMerge(outcome)) return answer(outcome)
      const writes = changes.map(({ write }) => write)
      merges.beforeAnswer(writes, outcome.merge, () => answer(outcome))
    })
  }

  #beginExact(turn: Turn, ended: Ended): void {
    const { changes } = turn
    const { rowKey } = changes[0]!.write
    const { membership } = this.#deps
    this.#exact.run<DocumentWrite>(
      changes.map(({ write }) => write),
      ({ counter: ballot }, applied) => {
        const before = applied.at(-1)
        const earlier = before && { dot: before.dot, orders: before.update.written }
        const document = this.#documentWrite(rowKey, membership.ring.placementOf(rowKey), turn, {
          ballot,
          earlier,
        })
        document.isInformed = true
        return document
      },
      ({ outcome, judged, failureOf }) => {
        const unwritten = judged?.staysUnknown ? nothingWritten(membership.self) : undefined
        const writtenOf = outcome.status === 'ok' ? writtenFor(outcome, judged!) : () => unwritten!
        ended(
          (change) =>
            failureOf(change.order, change.order.ageMs !== undefined, unwritten) ?? writtenOf(change),
        )
      },
    )
  }

  #documentWrite(
    rowKey: Uint8Array,
    placement: Placement,
    turn: Turn,
    { ballot, earlier }: Pick<DocumentRules, 'ballot' | 'earlier'> = {},
  ): DocumentWrite {
    const { membership, clock, node, documentOperations } = this.#deps
    const { bucket: name, key } = splitRowKey(rowKey)
    const [bucket, paths] = [
      propertiesOf(membership, name),
      this.#deps.replica.indexBuilds.pathsOf(name, key),
    ]
    const nowMs = clock.wallMs()
    const wanted = () => turn.wanted().map(({ order }) => order)
    return new DocumentWrite(wanted, {
      node: authorOf(membership.self, placement),
      nowMs,
      newest: bucket?.newest === true,
      ttlMs: bucket?.ttlMs,
      keptNames: documentOperations,
      ballot,
      earlier,
      prunable: node.prunable.at(nowMs),
      refusalOf: (changed, before) => excessOfChange(paths, changed, before),
    })
  }
}

/**
 * A node's changes as a fallback are in its hints, which no read of the owners sees. If it became an owner and took over
 * their totals, two series of changes would have the same numbers, and a join would drop one.
 */
function authorOf(self: string, placement: Placement): number {
  return hashOf(Buffer.from(holdersOf(placement).includes(self) ? self : `${self} as a fallback`))
}

function zoneAmongSeveral(self: string, { owners, zones }: Placement): string | undefined {
  return zones?.span(owners) ? zones.of(self) : undefined
}

const NOT_READ = 'A change reads the document first, and too few nodes answered; nothing was written.'

function writtenFor(
  shared: Written,
  { refusals, expiryMs, fullyKnownTo }: DocumentWrite,
): (change: QueuedChange) => Written | Failure {
  const object = shared.object!
  // A repeat has no dot, so the state machine's context would leave the document out. A put may have replaced it since.
  const isDocumentAlone = !showsConflict(object) && decodeObject(object).siblings.some(isDocument)
  const context = isDocumentAlone ? readContext(object) : shared.context
  const written = expiryMs === 0 ? { ...shared, context } : { expiryMs, ...shared, context }
  return ({ order, write }) => {
    const refusal = refusals.get(order)
    if (refusal !== undefined || write.returnObject) return refusal ?? written
    // The answer does not show the document, so its context must not cover fields that its client has not seen.
    return {
      documentBytes: object.length,
      ...written,
      context: order === fullyKnownTo ? context : NOTHING,
      object: undefined,
    }
  }
}
