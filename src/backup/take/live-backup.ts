/** The steps that every backup of a running cluster takes, whether it is plain or a point of a series. */

import { forEachConcurrently } from '../../common/concurrency.js'
import { openLosses } from '../../diagnostics/storage/losses.js'
import { propertiesIn } from '../bucket-properties.js'
import * as manifests from '../files/manifest.js'
import { RANGES } from '../files/range-file.js'
import { indexesIn } from '../indexes.js'
import type { Members } from '../members.js'
import type { Output } from '../output.js'
import { RangeSource } from '../range-source.js'
import { usesTransactions } from '../transactions.js'
import type { RangeCopy } from './copy-range.js'
import { RecordScans } from './record-scans.js'
import { RedoLog } from './redo-log.js'
import { type RolledRange, type RollTarget, rollForward } from './roll-forward.js'

/** Ranges in flight: enough to keep the nodes busy. */
const CONCURRENCY = 6

export class LiveBackup {
  /** Unfinished. */
  readonly manifest: manifests.Manifest
  readonly #members: Members
  readonly #output: Output
  readonly #log = new RedoLog()

  private constructor(members: Members, output: Output, manifest: manifests.Manifest) {
    this.#members = members
    this.#output = output
    this.manifest = manifest
  }

  /** `overdueAfter`: the new limit in seconds, if any. `backup`: the id of an interrupted backup that goes on. */
  static async begin(
    members: Members,
    output: Output,
    overdueAfter?: number,
    backup?: string,
  ): Promise<LiveBackup> {
    const ring = await members.ring()
    // Record the GC histories before reading: the backup may resurrect keys that are collected after this point.
    const known = await Promise.all(
      members.all.map(async (member) => {
        const history = (await members.view(member))?.reapHistory
        const reapHistory = history == null ? null : { history: history.history, rounds: history.rounds }
        return { id: member.id, name: member.name, reapHistory }
      }),
    )
    const buckets = await propertiesIn(members)
    const indexes = await indexesIn(members)
    const { clusterId: cluster, settings } = members
    const found = { cluster, n: settings.n, q: ring.q, ring: ring.digest, members: known }
    const overdueSeconds = overdueAfter ?? members.lastBackup?.overdueSeconds
    const manifest = manifests.begin({
      ...found,
      buckets,
      ...(indexes.length > 0 && { indexes }),
      ...(overdueSeconds !== undefined && { overdueSeconds }),
    })
    const partial = (await usesTransactions(members)) && { transactions: 'partial' as const }
    return new LiveBackup(members, output, { ...manifest, ...partial, backup: backup ?? manifest.backup })
  }

  /** Calls `each` for every range. Returns the manifest with what is known after that, which holds after `rollForward`. */
  async copy(directory: string, each: (copy: RangeCopy) => Promise<void>): Promise<manifests.Manifest> {
    const members = this.#members
    const { backup, cluster } = this.manifest
    const source = new RangeSource(members, await members.ring())
    await using scans = new RecordScans(members, this.#log)
    await scans.begin()
    const bar = this.#output.progress('Backup', RANGES)
    try {
      await forEachConcurrently(Array(RANGES).keys(), CONCURRENCY, async (range) => {
        scans.check()
        await each({ source, bar, warn: this.#output.warn, directory, head: { backup, cluster, range } })
        bar.step()
      })
    } finally {
      bar.stop()
    }
    // Read the floor last: it must cover the keys that were collected during the backup.
    await members.ring()
    const { atomicFloor } = members
    const hasTransactions = (await scans.end()) || this.manifest.transactions !== undefined
    // Losses too: one may have been found during the backup.
    const views = await Promise.all(members.all.map((member) => members.view(member)))
    const losses = openLosses(views.flatMap((view) => view?.condition?.losses ?? []))
    return {
      ...this.manifest,
      ...(atomicFloor > 0 && { atomicFloor }),
      ...(hasTransactions && { transactions: 'whole' }),
      ...(losses.length > 0 && { losses }),
      absent: [...source.absent].sort(),
    }
  }

  /** Completes the transactions of which the copy has only a part. */
  rollForward(target: RollTarget): Promise<RolledRange[]> {
    return rollForward(target, this.#log.writes())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#log[Symbol.asyncDispose]()
  }
}
