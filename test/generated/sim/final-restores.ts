/** Restores every backup at the end of a seed, row by row through random members, and checks each answer. */
import type { Backup, BackupRow } from './backup.js'
import type { ClientWorld } from './caller.js'
import type { GcHistoryCheck } from './check/gc-history-check.js'
import { hasSeen, readObject } from './object-reader.js'
import type { Prng } from './prng.js'
import { countRows, isMember, restore } from './scenarios/backups.js'

const AGAIN_MS = 300
/** A drop is on the disk before its commit ends. Until then the node reads the tombstone, and knows the row by it. */
const COMMIT_MS = 100

export class FinalRestores {
  readonly #deps: ClientWorld
  readonly #histories: GcHistoryCheck
  readonly #prng: Prng
  /** Rows that were sent, and are not known to be on a disk. */
  readonly #unsettled = new Set<BackupRow>()
  #left = 0

  constructor(deps: ClientWorld, prng: Prng, histories: GcHistoryCheck) {
    this.#deps = deps
    this.#prng = prng
    this.#histories = histories
  }

  /** The number of backups with unanswered rows. */
  get left(): number {
    return this.#left
  }

  begin(backups: readonly Backup[]): void {
    for (const host of this.#deps.world.hosts) if (isMember(host)) this.#histories.judge(host)
    for (const backup of backups) {
      this.#left += 1
      // Each row through another member, one after the other.
      this.#next(backup, this.#prng.shuffled(backup.rows))
    }
  }

  #next(backup: Backup, rows: readonly BackupRow[]): void {
    const [row, ...others] = rows
    if (row === undefined) {
      this.#left -= 1
      return
    }
    const { world, counters, violations } = this.#deps
    const host = this.#prng.pick(world.hosts)
    const again = (): void => {
      world.timeline.after(AGAIN_MS, 'final restore', () => this.#next(backup, rows))
    }
    if (host.state !== 'up') return again()
    const histories = this.#histories
    const askedMs = world.timeline.nowMs
    const isCounted =
      histories.holdsGone(backup, row.rowKey) && !histories.isAccountedFor(row.key, row, askedMs)
    this.#unsettled.add(row)
    restore(world, host, backup, [row], (outcome) => {
      if (outcome?.status !== 'ok' || outcome.failed > 0) return again()
      this.#unsettled.delete(row)
      countRows(counters, outcome)
      const sinceMs = outcome.known > 0 ? askedMs - COMMIT_MS : askedMs
      const isCovered = histories.isAccountedFor(row.key, row, sinceMs) || this.#isCoveredInMemory(row)
      // A value of it has gone, and nothing covers it any more.
      if (isCounted && outcome.held === 0 && !isCovered)
        violations.add(
          'histories',
          `${host.name} did not count ${row.key} of backup ${backup.number} among what may have been deleted since`,
        )
      this.#next(backup, others)
    })
  }

  /** A write buffer shows the row of another backup before a disk has it. That row may cover these values. */
  #isCoveredInMemory({ key, live }: BackupRow): boolean {
    const { durability } = this.#deps.world.config
    if (durability !== 'memory' && durability !== 'buffered') return false
    const objects = [...this.#unsettled].filter((row) => row.key === key).map((row) => readObject(row.object))
    return objects.some((object) => live.every((value) => hasSeen(object, value)))
  }
}
