/**
 * A8: a hint is removed only when its target holds the data durably. This is checked from the disks alone, at the
 * batch that removes the hint. No hint may be left in the end.
 */

import { fallbackKey, hintOf, readFallback } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import type { ReadObject, ReadSibling } from '../object-reader.js'
import { isQuiet } from '../quiet-keys.js'
import type { World } from '../world.js'
import { hasEverLost } from './copies.js'
import { isExpiring } from './expiry-check.js'
import { isIndexed } from './index-check.js'
import { type RowBook, rowNameOf } from './row-book.js'
import { isShared } from './shared-key-check.js'
import { isOfSites } from './site-check.js'
import type { Violations } from './violation.js'

/** A disk that lost data within this time may have acknowledged the write before. */
const FORGIVEN_MS = 30_000

export interface HintChange {
  readonly key: string
  readonly value: Uint8Array | undefined
}

function isUnlisted(rowKey: string): boolean {
  return [isExpiring, isQuiet, isShared, isIndexed, isOfSites].some((is) => is(rowKey))
}

export class HintCheck {
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #world: World

  constructor(world: World, book: RowBook, violations: Violations) {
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
    changes.forEach(({ key, value }, index) => {
      const hint = value === undefined && before[index] !== undefined ? hintOf(key) : undefined
      if (hint === undefined) return
      const record = changes.findIndex((change) => change.key === fallbackKey(hint.rowKey))
      const kept = this.#kept(holder, hint.target, before[record])
      if (kept !== undefined) this.#mustBeThere(holder, hint, kept)
    })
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

  #mustBeThere(
    holder: SimHost,
    { target, rowKey }: { readonly target: string; readonly rowKey: string },
    kept: ReadObject,
  ): void {
    const { copies, timeline, replicationFactors } = this.#world
    const home = copies.homeOf(target)
    const sinceMs = timeline.nowMs - FORGIVEN_MS
    const covers = (row?: Uint8Array) => this.#covers(row, rowKey, kept)
    if (home === undefined || copies.credited(home, `d${rowKey}`, sinceMs).some(covers)) return
    // A hint whose versions are all over needs no row.
    if (covers(undefined)) return
    // If the target no longer owns the key, all present owners must have it instead.
    if (copies.holders(holder, `d${rowKey}`, sinceMs, covers).length >= replicationFactors.least) return
    // The key may have been collected everywhere since.
    const key = rowNameOf(`d${rowKey}`)?.key
    if (key !== undefined && this.#book.allWasCollected(key, kept.clock)) return
    this.#violations.add(
      isUnlisted(rowKey) ? 'claims' : 'A8',
      `${holder.name} gave up its hint of ${key} for ${home.name}, which does not hold durably what was kept for it`,
    )
  }
}
