/**
 * A8: a hint is removed only when its target holds the data durably. This is checked from the disks alone, at the
 * batch that removes the hint. No hint may be left in the end.
 */

import { fallbackKey, hintOf, readFallback } from '../fallback-reader.js'
import type { ReadObject, ReadSibling } from '../object-reader.js'
import { isQuiet } from '../quiet-keys.js'
import { isExpiring } from './expiry-check.js'
import { isIndexed } from './index-check.js'
import { type RowBook, rowNameOf } from './row-book.js'
import { isShared } from './shared-key-check.js'
import { isOfSites } from './site-check.js'
import type { Violations } from './violation.js'

/** A disk that lost data within this time may have acknowledged the write before. */
const FORGIVEN_MS = 30_000

export interface HintDisk {
  readonly name: string
  /** Hex; undefined while no node runs there that knows its id. */
  readonly nodeId: string | undefined
  readonly lostSomethingAtMs: number
  /** What survives in the durability mode in force. */
  durable(engineKey: string): Uint8Array | undefined
  everStored(engineKey: string): readonly Uint8Array[]
}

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
  readonly #disks: () => readonly HintDisk[]
  readonly #nowMs: () => number
  /** Ids outlive the processes that told them. */
  readonly #names = new Map<string, string>()

  readonly #n: number
  /** True if no owner needs this version any more. Only for buckets whose writes the ledger does not know. */
  isOver: (engineKey: string, version: ReadSibling) => boolean = () => false

  /** `n`: copies of each key. */
  constructor(
    book: RowBook,
    violations: Violations,
    disks: () => readonly HintDisk[],
    n: number,
    nowMs: () => number,
  ) {
    this.#n = n
    this.#book = book
    this.#violations = violations
    this.#disks = disks
    this.#nowMs = nowMs
  }

  /** A batch became visible on the disk of `holder`. */
  written(holder: string, changes: readonly HintChange[], before: readonly (Uint8Array | undefined)[]): void {
    changes.forEach(({ key, value }, index) => {
      const hint = value === undefined && before[index] !== undefined ? hintOf(key) : undefined
      if (hint === undefined) return
      const record = changes.findIndex((change) => change.key === fallbackKey(hint.rowKey))
      const kept = this.#kept(holder, hint.target, before[record])
      if (kept !== undefined) this.#mustBeThere(holder, hint, kept)
    })
  }

  /** A damaged record that was rewritten for other targets holds nothing for this one. */
  #kept(holder: string, target: string, record: Uint8Array | undefined): ReadObject | undefined {
    if (record === undefined) return undefined
    const { row, targets } = readFallback(record)
    if (row.length === 0 || (this.#hasLost(holder) && !targets.includes(target))) return undefined
    return this.#book.parse(row).object
  }

  #hasLost(holder: string): boolean {
    const disk = this.#disks().find(({ name }) => name === holder)
    return disk !== undefined && disk.lostSomethingAtMs > Number.NEGATIVE_INFINITY
  }

  #holds(disk: HintDisk, rowKey: string, kept: ReadObject): boolean {
    const lost = this.#nowMs() - disk.lostSomethingAtMs < FORGIVEN_MS ? disk.everStored(`d${rowKey}`) : []
    return [disk.durable(`d${rowKey}`), ...lost].some((row) => this.#covers(row, rowKey, kept))
  }

  #covers(row: Uint8Array | undefined, rowKey: string, kept: ReadObject): boolean {
    const clock = row && this.#book.parse(row).object.clock
    if (!isUnlisted(rowKey)) return clock?.covers(kept.clock) === true
    return kept.siblings.every((version) => clock?.has(version.dot) || this.isOver(`d${rowKey}`, version))
  }

  #mustBeThere(
    holder: string,
    { target, rowKey }: { readonly target: string; readonly rowKey: string },
    kept: ReadObject,
  ): void {
    const disks = this.#disks()
    for (const { nodeId, name } of disks)
      if (nodeId !== undefined && nodeId !== '') this.#names.set(nodeId, name)
    const disk = disks.find(({ name }) => name === this.#names.get(target))
    if (disk === undefined) return
    const holders = disks.filter((one) => this.#holds(one, rowKey, kept))
    // If the target no longer owns the key, all present owners must have it instead.
    if (holders.includes(disk) || holders.length >= this.#n) return
    // The key may have been collected everywhere since.
    const key = rowNameOf(`d${rowKey}`)?.key
    if (key !== undefined && this.#book.allWasCollected(key, kept.clock)) return
    this.#violations.add(
      isUnlisted(rowKey) ? 'claims' : 'A8',
      `${holder} gave up its hint of ${key} for ${disk.name}, which does not hold durably what was kept for it`,
    )
  }
}
