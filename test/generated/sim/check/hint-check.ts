/**
 * Checks hints from the disks alone, at each batch that changes one.
 *
 *   A8    a hint is removed only when its target holds the data durably, and so does an owner that takes the target's place
 *   A11   the objects that a node keeps for others fit into its capacity for hints
 */

import { sameDigest } from '../../../../src/protocol/membership/ring.js'
import type { Digest64, ReplicaWrite } from '../../../../src/wire/messages.js'
import type { Counters } from '../counters.js'
import { fallbackKey, hintOf, readFallback, rowKeyOfFallback } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import type { ReadObject, ReadSibling } from '../object-reader.js'
import { isQuiet } from '../quiet-keys.js'
import type { World } from '../world.js'
import { hasEverLost, hintedRow, isRefilled, readable, ringOn } from './copies.js'
import { isExpiring } from './expiry-check.js'
import { isIndexed } from './index-check.js'
import { partitionOfRow, type RowBook, rowNameOf } from './row-book.js'
import { isShared } from './shared-key-check.js'
import { isOfSites } from './site-check.js'
import type { Violations } from './violation.js'

/** A disk that lost data within this time may have acknowledged the write before. */
const FORGIVEN_MS = 30_000

export interface HintChange {
  readonly key: string
  readonly value: Uint8Array | undefined
}

interface Hint {
  readonly target: string
  readonly rowKey: string
}

/** What has happened to a hint since it was last written. */
interface Progress {
  readonly writtenMs: number
  /** Its holder's own row at that time. The hint of an owner has no row, and stands for this one. */
  readonly ownRow: Uint8Array | undefined
  /** The holder's owners of the key, when the target first acknowledged the key to it. */
  replayedUnder?: Digest64
}

function isUnlisted(rowKey: string): boolean {
  return [isExpiring, isQuiet, isShared, isIndexed, isOfSites].some((is) => is(rowKey))
}

export class HintCheck {
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #world: World
  readonly #counters: Counters
  /** By the names of holder and target, and the row key. */
  readonly #progress = new Map<string, Progress>()

  constructor(world: World, book: RowBook, violations: Violations, counters: Counters) {
    this.#counters = counters
    this.#world = world
    this.#book = book
    this.#violations = violations
  }

  /** A batch became visible on the disk of `holder`. */
  written(
    holder: SimHost,
    changes: readonly HintChange[],
    before: readonly (Uint8Array | undefined)[],
  ): void {
    const isRemoved = (rowKey: string) =>
      changes.some(({ key, value }) => value === undefined && hintOf(key)?.rowKey === rowKey)
    changes.forEach(({ key, value }, index) => {
      if (rowKeyOfFallback(key) !== undefined) this.#mustFit(holder, before[index], value)
      const hint = hintOf(key)
      if (hint === undefined) return
      const name = `${holder.name} ${this.#world.copies.homeOf(hint.target)?.name} ${hint.rowKey}`
      if (value === undefined) {
        const record = before[changes.findIndex((change) => change.key === fallbackKey(hint.rowKey))]
        if (before[index] !== undefined) this.#removed(holder, hint, record, this.#progress.get(name))
        this.#progress.delete(name)
      }
      // The removal of one hint writes the key's others again.
      else if (!isRemoved(hint.rowKey)) {
        const ownRow = this.#world.copies.durable(holder, `d${hint.rowKey}`)
        this.#progress.set(name, { writtenMs: this.#world.timeline.nowMs, ownRow })
      }
    })
  }

  /** The replica has acknowledged that this write of the asker is on its disk. */
  acknowledged(asker: SimHost, replica: SimHost, { rowKey, ring }: ReplicaWrite): void {
    const progress = this.#progress.get(
      `${asker.name} ${replica.name} ${Buffer.from(rowKey).toString('latin1')}`,
    )
    if (progress !== undefined) progress.replayedUnder ??= ring
  }

  #removed(
    holder: SimHost,
    hint: Hint,
    record: Uint8Array | undefined,
    progress: Progress | undefined,
  ): void {
    const kept = this.#kept(holder, hint.target, record) ?? this.#keptAsOwner(holder, hint, record, progress)
    if (kept === undefined) return
    this.#mustBeThere(holder, hint, kept)
    for (const successor of this.#successors(holder, hint, progress?.replayedUnder)) {
      this.#counters.count('claims checked: hints for successors')
      this.#mustBeThere(holder, hint, kept, successor)
    }
  }

  /** An owner replays its own row, unless it has lost or dropped that. */
  #keptAsOwner(
    holder: SimHost,
    { rowKey }: Hint,
    record: Uint8Array | undefined,
    progress: Progress | undefined,
  ): ReadObject | undefined {
    const row = readable(holder, `d${rowKey}`)
    if (!record || hintedRow(record) || !row || !progress?.ownRow) return undefined
    if (this.#world.copies.hasLostSince(holder, progress.writtenMs) || !isRefilled(holder)) return undefined
    const [then, now] = [this.#book.parse(progress.ownRow).object, this.#book.parse(row).object]
    return now.clock.covers(then.clock) ? then : undefined
  }

  /** The future owners that share no list with the target, if the holder knew of them during the replay. */
  #successors(holder: SimHost, { target, rowKey }: Hint, replayedUnder: Digest64 | undefined): string[] {
    const ring = replayedUnder && ringOn(holder)
    if (!ring || !sameDigest(ring.placementOf(Buffer.from(rowKey, 'latin1')).ring, replayedUnder)) return []
    const lists = ring.listsOf(partitionOfRow(`d${rowKey}`, ring.partitions))
    const beside = lists.filter((list) => list.includes(target)).flat()
    return [...new Set(lists.flat())].filter((id) => beside.length > 0 && !beside.includes(id))
  }

  /** Only a record that grows is judged: a start may find more than fits, once damage is mended. */
  #mustFit({ name, disk }: SimHost, before?: Uint8Array, after?: Uint8Array): void {
    const { hintBytes } = this.#world.config
    if (disk.usedBytes <= hintBytes || this.#bytesOf(after) <= this.#bytesOf(before)) return
    // A node finds its hints by their entries. It cannot count what it cannot read.
    const entries = disk.keys().filter((key) => key[0] === 'h' && !disk.damaged.has(key))
    const records = new Set(entries.map((key) => fallbackKey(hintOf(key)!.rowKey)))
    let bytes = 0
    for (const key of records) if (!disk.damaged.has(key)) bytes += this.#bytesOf(disk.get(key))
    if (2 * bytes > hintBytes) this.#counters.count('hints beyond half of their capacity')
    if (bytes > hintBytes)
      this.#violations.add('A11', `${name} keeps ${bytes} bytes in hints, and may keep ${hintBytes}`)
  }

  #bytesOf(record: Uint8Array | undefined): number {
    const row = hintedRow(record)
    return row === undefined ? 0 : this.#book.parse(row).objectBytes.length
  }

  /** A damaged record that was rewritten for other targets holds nothing for this one. */
  #kept(holder: SimHost, target: string, record: Uint8Array | undefined): ReadObject | undefined {
    if (record === undefined) return undefined
    const { row, targets } = readFallback(record)
    if (row.length === 0 || (hasEverLost(holder) && !targets.includes(target))) return undefined
    return this.#book.parse(row).object
  }

  /** True if no owner needs this version any more. Only for buckets whose writes the ledger does not know. */
  #isOver(engineKey: string, version: ReadSibling): boolean {
    return this.#hasExpired(version) || this.#world.rows.wasCollected(engineKey, version.dot)
  }

  #hasExpired({ expiryMs }: ReadSibling): boolean {
    return expiryMs !== undefined && this.#world.allHosts.some(({ clock }) => expiryMs <= clock.latestWallMs)
  }

  #covers(row: Uint8Array | undefined, rowKey: string, kept: ReadObject): boolean {
    const clock = row && this.#book.parse(row).object.clock
    // Expiry takes the hint of a key's only version along, also that of a document.
    const { actors } = kept.clock
    const isWrittenOnce = actors.length === 1 && kept.clock.highest(actors[0]!) === 1
    if (isWrittenOnce && kept.siblings.some((version) => this.#hasExpired(version))) return true
    if (!isUnlisted(rowKey)) return clock?.covers(kept.clock) === true
    return kept.siblings.every((version) => clock?.has(version.dot) || this.#isOver(`d${rowKey}`, version))
  }

  #mustBeThere(holder: SimHost, { target, rowKey }: Hint, kept: ReadObject, successor?: string): void {
    const { copies, timeline, replicationFactors } = this.#world
    const home = copies.homeOf(successor ?? target)
    const sinceMs = timeline.nowMs - FORGIVEN_MS
    const covers = (row?: Uint8Array) => this.#covers(row, rowKey, kept)
    if (home === undefined || copies.credited(home, `d${rowKey}`, sinceMs).some(covers)) return
    // A hint whose versions are all over needs no row.
    if (covers(undefined)) return
    // If the target no longer owns the key, all present owners must have it instead.
    const holders = successor === undefined ? copies.holders(holder, `d${rowKey}`, sinceMs, covers) : []
    if (holders.length >= replicationFactors.least) return
    // Leaves on both sides of a network partition can leave fewer owners than N.
    const ring = ringOn(holder)
    const owners = ring?.listsOf(partitionOfRow(`d${rowKey}`, ring.partitions)).flat()
    if (owners?.length && owners.every((id) => holders.includes(copies.homeOf(id)!))) return
    // The key may have been collected everywhere since.
    const key = rowNameOf(`d${rowKey}`)?.key
    if (key !== undefined && this.#book.allWasCollected(key, kept.clock)) return
    const whom = successor === undefined ? 'which' : `whose successor ${home.name}`
    this.#violations.add(
      isUnlisted(rowKey) ? 'claims' : 'A8',
      `${holder.name} gave up its hint of ${key} for ${copies.homeOf(target)?.name}, ${whom} does not hold durably what was kept for it`,
    )
  }
}
