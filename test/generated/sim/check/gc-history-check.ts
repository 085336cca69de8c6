/**
 * Checks members' GC histories (docs/internals/correctness.md) against the rows that were really collected. As soon as the first
 * disk collects a value of a backup, every history must report that, whatever has happened to its member: a restore
 * may go through any of them. Collected values must not reappear on any disk.
 */

import type { Backup, BackupRow } from '../backup.js'
import { HISTORY_KEY, type ReadHistory, readHistory } from '../history-reader.js'
import type { SimHost } from '../host.js'
import { hasSeen, type ReadClock, type ReadObject, UnreadableBytes } from '../object-reader.js'
import type { World } from '../world.js'
import { readable } from './copies.js'
import type { RowBook } from './row-book.js'
import type { Violations } from './violation.js'

/** Versions of a key that a disk has collected or pruned. */
interface Gone {
  readonly clock: ReadClock
  readonly timeMs: number
}

/** A value of a backup that was collected after the backup started. */
interface Fact {
  readonly backup: Backup
  readonly rowKey: Uint8Array
  readonly key: string
  readonly dot: string
}

export class GcHistoryCheck {
  readonly #world: World
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #gone = new Map<string, Gone[]>()
  readonly #backups: Backup[] = []
  readonly #facts: Fact[] = []
  /** The number of history look-ups that were checked. */
  asked = 0

  constructor(world: World, book: RowBook, violations: Violations) {
    this.#world = world
    this.#book = book
    this.#violations = violations
  }

  /** Subscribes to all row changes. */
  watch(): void {
    this.#world.gcCheck.onGone = (holder, key, clock) => this.#wentAt(holder, key, clock)
    this.#world.gcCheck.isBackedUp = (key, object) => this.#isBackedUp(key, object)
    this.#book.onWritten = (node, key, object, before) => this.#written(node, key, object, before)
  }

  /** Registers a finished backup, including its values that were collected while it ran. */
  taken(backup: Backup): void {
    this.#backups.push(backup)
    for (const [key, all] of this.#gone) for (const gone of all) this.#find(backup, key, gone)
  }

  get values(): number {
    return this.#facts.length
  }

  /** Does this row of the backup hold a value that has gone since? */
  holdsGone(backup: Backup, rowKey: Uint8Array): boolean {
    return this.#facts.some((fact) => fact.backup === backup && fact.rowKey === rowKey)
  }

  /**
   * True if part of the key was collected since `sinceMs`, or a disk covers all these values. A restore then need not
   * count the row as held back.
   */
  isAccountedFor(key: string, { rowKey, live }: BackupRow, sinceMs: number): boolean {
    if ((this.#gone.get(key) ?? []).some(({ timeMs }) => timeMs >= sinceMs)) return true
    const engineKey = `d${Buffer.from(rowKey).toString('latin1')}`
    return this.#world.hosts.some((host) => {
      const row = readable(host, engineKey)
      if (row === undefined) return false
      const { object } = this.#book.parse(row)
      return live.every((value) => hasSeen(object, value))
    })
  }

  #isBackedUp(key: string, object: Uint8Array): boolean {
    const isSame = (row: BackupRow): boolean => row.key === key && Buffer.compare(row.object, object) === 0
    return this.#backups.some(({ rows }) => rows.some(isSame))
  }

  #wentAt(holder: string, key: string, clock: ReadClock): void {
    const all = this.#gone.get(key) ?? []
    const gone = { clock, timeMs: this.#world.timeline.nowMs }
    all.push(gone)
    this.#gone.set(key, all)
    for (const backup of this.#backups) this.#find(backup, key, gone)
    const of = this.#world.allHosts.find(({ name }) => name === holder)
    for (const host of this.#membersFor(of)) this.judge(host)
  }

  #find(backup: Backup, key: string, { clock, timeMs }: Gone): void {
    if (timeMs < backup.begunMs) return
    for (const row of backup.rows) {
      if (row.key !== key) continue
      for (const { dot } of row.live) {
        if (!clock.has(dot) || this.#wentBefore(backup, key, dot)) continue
        const { rowKey } = row
        if (!this.#facts.some((fact) => fact.backup === backup && fact.dot === dot && fact.rowKey === rowKey))
          this.#facts.push({ backup, rowKey, key, dot })
      }
    }
  }

  /** A disk that had lost data gave the backup a value that was already collected everywhere else. */
  #wentBefore(backup: Backup, key: string, dot: string): boolean {
    const all = this.#gone.get(key) ?? []
    return all.some(({ clock, timeMs }) => timeMs < backup.begunMs && clock.has(dot))
  }

  /** The running hosts that this node considers members. */
  #membersFor(of: SimHost | undefined): readonly SimHost[] {
    const members = of?.node?.cluster().members.filter(({ status }) => status !== 'removed') ?? []
    const ids = new Set(members.map(({ id }) => id))
    return this.#world.hosts.filter(({ node }) => node !== undefined && ids.has(node.cluster().self))
  }

  /** Checks this member's history for each collected value of a backup. */
  judge(host: SimHost): void {
    const history = this.#historyOf(host)
    if (history === undefined) return
    const self = host.node?.cluster().self ?? ''
    for (const { backup, rowKey, key, dot } of this.#facts) {
      const mark = backup.marks.get(self)
      const known = mark?.history === history.name ? mark.rounds : undefined
      const since = known ?? (history.fromFoundation ? 0 : undefined)
      // It says that it cannot tell.
      if (since === undefined) continue
      this.asked += 1
      if (history.lastRoundOf(rowKey) > since) continue
      this.#violations.add(
        'histories',
        `${host.name} has no round for ${key} after ${since}, and ${this.#named(dot)}, which is in backup ${backup.number}, has been let go of`,
      )
    }
  }

  /** The history on the host's disk, if that is the one the node uses. */
  #historyOf(host: SimHost): ReadHistory | undefined {
    const world = this.#world
    if (host.state !== 'up' || !world.copies.isCurrent(host)) return undefined
    const own = host.node?.cluster().reapHistory
    const record = readable(host, HISTORY_KEY) && world.copies.durable(host, HISTORY_KEY)
    if (own === undefined || record === undefined) return undefined
    try {
      const history = readHistory(record)
      return history.name === own.history ? history : undefined
    } catch (error) {
      if (!(error instanceof UnreadableBytes)) throw error
      this.#violations.add('histories', `${host.name} keeps a history that cannot be read`)
      return undefined
    }
  }

  #written(node: string, key: string, { siblings }: ReadObject, before: ReadObject | undefined): void {
    const had = new Set(before?.siblings.map(({ dot }) => dot))
    for (const { tombstone, dot } of siblings) {
      if (tombstone || had.has(dot) || this.#book.writeOf(dot)?.mayComeBack !== undefined) continue
      if (!(this.#gone.get(key) ?? []).some(({ clock }) => clock.has(dot))) continue
      this.#violations.add('A3', `${node} wrote ${this.#named(dot)} of ${key}, which had been let go of`)
    }
  }

  #named(dot: string): string {
    return `put ${this.#book.writeOf(dot)?.id ?? '?'}`
  }
}
