/**
 * A3: when a node collects a tombstone, no disk may still hold a value that it covers, in a row or a hint. Disks of
 * stopped nodes count too. A value in flight is caught when it reappears. Pruned version-vector entries are checked
 * the same way.
 */

import { isDeleted } from '../../../../src/protocol/documents/versions.js'
import { fallbackKey } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import type { ReadClock, ReadObject, ReadSibling } from '../object-reader.js'
import type { World } from '../world.js'
import type { AckCheck } from './ack-check.js'
import { hintedRow, isOwner, ownersIn, readable } from './copies.js'
import type { RowBook } from './row-book.js'
import type { Violations } from './violation.js'

/** A replica must not accept a state that it collected for this long by its own clock, unless it has restarted. */
const NOT_BACK_MS = 20_000

/** A node that has lost rows restarts within its process, and then too forgets what it has collected. */
const lifeOf = ({ node }: SimHost) => node?.supervisor.running

interface CollectedRow {
  readonly bytes: Uint8Array
  readonly life: ReturnType<typeof lifeOf>
  readonly timeMs: number
}

export class TombstoneGcCheck {
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #world: World
  readonly #acks: AckCheck
  /** The row that each node collected last, by node and database key. */
  readonly #collectedRows = new Map<string, CollectedRow>()
  collected = 0
  prunedClocks = 0
  /** Rows that went to other owners. */
  passedOn = 0
  /** Called for everything that a disk collects or prunes. */
  onGone: (holder: string, key: string, gone: ReadClock) => void = () => {}
  /** A restore may bring a tombstone back, which is then collected again. */
  isBackedUp: (key: string, object: Uint8Array) => boolean = () => false

  constructor(world: World, book: RowBook, violations: Violations, acks: AckCheck) {
    this.#book = book
    this.#violations = violations
    this.#world = world
    this.#acks = acks
  }

  /** A row became visible on the host's disk where there was none. */
  appeared(host: SimHost, engineKey: string, key: string, row: Uint8Array): void {
    const { name: holder, clock } = host
    const collectedRow = this.#collectedRows.get(`${holder} ${engineKey}`)
    if (
      collectedRow === undefined ||
      collectedRow.life !== lifeOf(host) ||
      clock.monotonicMs() - collectedRow.timeMs > NOT_BACK_MS
    )
      return
    const { objectBytes } = this.#book.parse(row)
    if (Buffer.compare(objectBytes, collectedRow.bytes) === 0 && !this.isBackedUp(key, objectBytes))
      this.#violations.add('reaping', `${holder} took back the tombstone of ${key} that it had let go of`)
  }

  /** A batch without a row for this key became visible on the host's disk, where there was one. */
  dropped(host: SimHost, engineKey: string, key: string, before: Uint8Array): void {
    const holder = host.name
    const { object, objectBytes } = this.#book.parse(before)
    if (this.#isElsewhere(host, engineKey, object)) {
      this.passedOn += 1
      return
    }
    this.#collectedRows.set(`${holder} ${engineKey}`, {
      bytes: objectBytes,
      life: lifeOf(host),
      timeMs: host.clock.monotonicMs(),
    })
    this.collected += 1
    const live = object.siblings.find((sibling) => !sibling.tombstone)
    if (live !== undefined)
      this.#violations.add('A1', `${holder} let go of its row of ${key}, which held ${this.#named(live.dot)}`)
    this.#book.collected(key, object.clock)
    this.#lookEverywhere(engineKey, object.clock, `${holder} let go of its tombstone of ${key}`)
    this.onGone(holder, key, object.clock)
  }

  /**
   * As `dropped`, in a bucket whose writes the ledger does not know. A value that expires may stay on a member that is
   * down, since no read shows it.
   */
  droppedUnlisted(host: SimHost, engineKey: string, key: string, before: Uint8Array): void {
    const { object, objectBytes } = this.#book.parse(before)
    const broken = (why: string) =>
      this.#violations.add('claims', `${host.name} dropped its row of ${key}, ${why}`)
    if (!isDeleted(objectBytes)) {
      const siblings = object.siblings.filter(({ dot }) => !this.#world.rows.wasCollected(engineKey, dot))
      const hasExpired = siblings.every(
        ({ tombstone, expiryMs }) =>
          tombstone ||
          (expiryMs !== undefined &&
            expiryMs <= Math.min(host.clock.latestWallMs, this.#world.time.latestMs)),
      )
      if (siblings.length > 0 && !this.#isElsewhere(host, engineKey, { ...object, siblings }, hasExpired))
        broken('whose values some owner lacks')
      return
    }
    if (this.#isElsewhere(host, engineKey, object)) return
    const isCovered = ({ dot, tombstone, expiryMs }: ReadSibling) =>
      !tombstone &&
      expiryMs === undefined &&
      object.clock.has(dot) &&
      object.siblings.every((own) => own.dot !== dot)
    for (const [where, { siblings }] of this.#copiesOf(engineKey))
      if (siblings.some(isCovered)) broken(`and ${where} still holds a value that it covered`)
  }

  /**
   * True if as many other disks as there are owners cover the row, or one does and the rest were full: it was dropped after
   * a transfer. A row of expired values waits for no owner that is down, so half as many will do. Every majority
   * of the owners then has its clock, so no quorum read shows an older value again.
   */
  #isElsewhere(host: SimHost, engineKey: string, { siblings }: ReadObject, hasExpired = false): boolean {
    const { copies, allHosts, hasChanged, n, replicationFactors } = this.#world
    const ring = host.node?.ring()
    // A larger N does not count until its list is complete: rows dropped now were released under the smaller one.
    const owners = ring ? Math.min(n, ring.n, ownersIn(ring, engineKey).length) : replicationFactors.least
    const needed = hasExpired ? Math.ceil(owners / 2) : owners
    const hasAll = (row: Uint8Array) =>
      siblings.every(({ dot }) => this.#book.parse(row).object.clock.has(dot))
    // An owner may have acknowledged the row at any time of a move. Without a move, none was asked to.
    const sinceMs = hasChanged ? 0 : Number.POSITIVE_INFINITY
    const holders = copies.holders(host, engineKey, sinceMs, hasAll).filter((other) => other !== host)
    const full = allHosts.filter(
      (other) => this.#acks.wasFullFor(host, other) && isOwner(other, ring, engineKey),
    )
    return holders.length >= Math.min(1, needed) && new Set([...holders, ...full]).size >= needed
  }

  /** These dots were pruned from the version vector of `holder`'s row. */
  pruned(holder: string, engineKey: string, key: string, gone: ReadClock): void {
    this.prunedClocks += 1
    this.#book.pruned(key, gone)
    this.#lookEverywhere(engineKey, gone, `${holder} shed entries of its clock of ${key}`)
    this.onGone(holder, key, gone)
  }

  #lookEverywhere(engineKey: string, gone: ReadClock, what: string): void {
    for (const [where, left] of this.#copiesOf(engineKey)) this.#nothingCovered(gone, left, what, where)
  }

  /** The rows and hints of a key on the disks that count, each with its place in words. */
  *#copiesOf(engineKey: string): Generator<[string, ReadObject]> {
    const hintKey = fallbackKey(engineKey.slice(1))
    for (const host of this.#world.allHosts) {
      const [row, kept] = [readable(host, engineKey), hintedRow(readable(host, hintKey))]
      if ((row ?? kept) === undefined || !this.#world.copies.isTrusted(host)) continue
      if (row !== undefined) yield [host.name, this.#book.parse(row).object]
      if (kept !== undefined) yield [`what ${host.name} keeps`, this.#book.parse(kept).object]
    }
  }

  #nothingCovered(gone: ReadClock, left: ReadObject, what: string, where: string): void {
    const old = left.siblings.find((sibling) => !sibling.tombstone && gone.has(sibling.dot))
    if (old !== undefined)
      this.#violations.add(
        'A3',
        `${what}, and ${where} still holds ${this.#named(old.dot)}, which it covered`,
      )
  }

  #named(dot: string): string {
    return `put ${this.#book.writeOf(dot)?.id ?? '?'}`
  }
}
