/** Gets the report on disk space of any process of the cluster, and makes this node's own. */

import { limits } from '../../../common/limits.js'
import { RING_PLACES } from '../../../formats/record-fields.js'
import { unlessMalformed } from '../../../formats/records.js'
import type { Clock } from '../../../ports/clock.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { Ring } from '../../../protocol/membership/ring.js'
import { largestBuckets, type Weights } from '../../../protocol/replica/bucket-tally.js'
import {
  type CompactionReport,
  type Counter,
  decodeSpaceReport,
  type SpaceReport,
  type SpaceRequest,
} from '../../../wire/space.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { BucketCounts } from '../../2-local/replica/bucket-counts.js'

export interface SpaceReportsDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly engineName: string
  readonly membership: Membership
  readonly peers: Pick<Peers, 'isUp'>
  readonly trees: Trees
  readonly counts: BucketCounts
  readonly memberProxy: Pick<MemberProxy, 'pass'>
  readonly indexBuilder: { readonly reports: SpaceReport['indexes'] }
  comparedAgoMs(peer: string): number
  hasHintsFor(peer: string): boolean
  compaction(): { readonly report: CompactionReport; begin(): void; cancel(): void }
}

/** A report, or why there is none, as the end of a sentence about the process. */
export type Reported = SpaceReport | string

export const REPORT: SpaceRequest = { wants: 'report', asker: '', counters: [] }

/** How often the size is measured for the metrics. */
const MEASURE_MS = 30_000

export class SpaceReports implements Service {
  readonly #deps: SpaceReportsDeps
  #measureMs = 0

  constructor(deps: SpaceReportsDeps) {
    this.#deps = deps
  }

  tick(nowMs: number): void {
    if (nowMs < this.#measureMs) return
    this.#measureMs = nowMs + MEASURE_MS
    this.#deps.guard.size.measure(() => {})
  }

  /** Asks these processes at once, and gives their answers by id. */
  ask(
    ids: readonly string[],
    request: SpaceRequest,
    deadlineMs: number,
    done: (reports: ReadonlyMap<string, Reported>) => void,
  ): void {
    const reports = new Map<string, Reported>()
    if (ids.length === 0) done(reports)
    for (const id of ids)
      this.#askOne(id, request, deadlineMs, (report) => {
        if (reports.set(id, report).size === ids.length) done(reports)
      })
  }

  answer({ wants, asker, counters }: SpaceRequest, done: (report: SpaceReport) => void): void {
    const { clock, guard, membership, counts, engineName, comparedAgoMs, hasHintsFor } = this.#deps
    const compaction = this.#deps.compaction()
    if (wants === 'compaction') compaction.begin()
    else if (wants === 'cancellation') compaction.cancel()
    guard.size.measure((bytes) => {
      const { tally } = counts
      const all = counters.length === 0 ? [] : tally.buckets(clock.wallMs(), this.#weights(counters))
      done({
        bytes,
        freeBytes: engineName === 'mysql' ? -1 : guard.stats.freeBytes,
        sharesDisk: engineName !== 'memory',
        places: counts.countedPlaces,
        buckets: largestBuckets(all, limits.usageBuckets),
        hasMore: tally.hasOverflowed || all.length > limits.usageBuckets,
        compaction: compaction.report,
        comparedAgoMs: comparedAgoMs(asker),
        holders: membership.ring.holdersDigest,
        hasHints: hasHintsFor(asker),
        indexes: this.#deps.indexBuilder.reports,
      })
    })
  }

  #askOne(id: string, request: SpaceRequest, deadlineMs: number, done: (report: Reported) => void): void {
    const { membership, peers, memberProxy } = this.#deps
    if (id === membership.self) this.answer(request, done)
    else if (!peers.isUp(id)) done('is down')
    else
      memberProxy.pass(id, { kind: 'space', ...request }, deadlineMs, (outcome) => {
        const report =
          outcome.status === 'ok' ? unlessMalformed(() => decodeSpaceReport(outcome.body)) : undefined
        done(report ?? 'does not answer')
      })
  }

  /** The owners that count a partition share its rows evenly. Rows of other partitions, which are moving, count nothing. */
  #weights(counters: readonly Counter[]): Weights {
    const { membership, trees, counts } = this.#deps
    const { ring, self } = membership
    const weights = countersByPartition(ring, counters).map((ids) =>
      ids.includes(self) ? 1 / ids.length : 0,
    )
    const width = RING_PLACES / ring.partitions
    const knowsRows = trees.stale === 0 && trees.shape.partitions === ring.partitions
    let [rows, weighted] = [0, 0]
    for (const [partition, weight] of weights.entries()) {
      const held = knowsRows ? trees.rowsOf(partition) : Number(ring.holders[partition]!.includes(self))
      const counted = held * Math.max(0, Math.min(1, counts.countedPlaces / width - partition))
      rows += counted
      weighted += counted * weight
    }
    return { at: (place) => weights[Math.floor(place / width)]!, mean: rows === 0 ? 0 : weighted / rows }
  }
}

/** For each partition, the owners among `counters` that have counted all of it. */
export function countersByPartition(ring: Ring, counters: readonly Counter[]): string[][] {
  const placesOf = new Map(counters.map(({ id, places }) => [id, places]))
  const width = RING_PLACES / ring.partitions
  return ring.owners.map((owners, partition) =>
    owners.filter((id) => (placesOf.get(id) ?? 0) >= (partition + 1) * width),
  )
}
