/**
 * A3: when a node collects a tombstone, no disk may still hold a value that it covers, in a row or a hint. Disks of
 * stopped nodes count too. A value in flight is caught when it reappears. Pruned version-vector entries are checked
 * the same way.
 */
import type { RingView } from '../../../src/node/cluster-view.js'
import { isDeleted } from '../../../src/protocol/documents/versions.js'
import { fallbackKey, readFallback } from '../fallback-reader.js'
import type { ReadClock, ReadObject, ReadSibling } from '../object-reader.js'
import { partitionOfRow, type RowBook } from './row-book.js'
import type { Violations } from './violation.js'

export interface GcDisk {
  readonly name: string
  /** The number of owners of this key in the node's ring: below N if there are fewer members. */
  copies(engineKey: string): number
  /** The disk has lost durable data and is not refilled yet, so it may hold anything. */
  mayBeBehind(): boolean
  /** The owners of this key that have refused a row of this node for lack of space. A move does not wait for them. */
  fullOwners(engineKey: string): readonly string[]
  /** By its own ring. A machine that was taken for dead may be among them. */
  runningOwners?(engineKey: string): readonly string[]
  /** When its host died permanently. The contents no longer count. */
  readonly goneSinceMs: number | undefined
  /** The rows of this key that it may have acknowledged before its disk lost them. */
  lostRows(engineKey: string): readonly Uint8Array[]
  /** The present value, durable or not. Undefined if it is damaged. */
  get(engineKey: string): Uint8Array | undefined
}

/**
 * The number of owners in the list that serves reads, at most N. A larger N does not count until its list is complete:
 * rows dropped now were released under the smaller one.
 */
export function ownersRead({ n, owners, partitions }: RingView, engineKey: string): number {
  return Math.min(n, owners[partitionOfRow(engineKey, partitions)]?.length ?? n)
}

/** A replica must not accept a state that it collected for this long, unless it has restarted. */
const NOT_BACK_MS = 20_000
/** A host may have acknowledged a row this long before it died. */
const SAID_MS = 10_000

interface CollectedRow {
  readonly bytes: Uint8Array
  readonly life: number
  readonly timeMs: number
}

export class TombstoneGcCheck {
  readonly #book: RowBook
  readonly #violations: Violations
  readonly #disks: () => readonly GcDisk[]
  readonly #nowMs: () => number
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

  constructor(book: RowBook, violations: Violations, disks: () => readonly GcDisk[], nowMs: () => number) {
    this.#book = book
    this.#violations = violations
    this.#disks = disks
    this.#nowMs = nowMs
  }

  /** A row became visible on the disk of `holder` where there was none. `life`: of its process. */
  appeared(holder: string, life: number, engineKey: string, key: string, row: Uint8Array): void {
    const collectedRow = this.#collectedRows.get(`${holder} ${engineKey}`)
    if (
      collectedRow === undefined ||
      collectedRow.life !== life ||
      this.#nowMs() - collectedRow.timeMs > NOT_BACK_MS
    )
      return
    const { objectBytes } = this.#book.parse(row)
    if (Buffer.compare(objectBytes, collectedRow.bytes) === 0 && !this.isBackedUp(key, objectBytes))
      this.#violations.add('reaping', `${holder} took back the tombstone of ${key} that it had let go of`)
  }

  /** A batch without a row for this key became visible on the disk of `holder`, where there was one. */
  dropped(holder: string, life: number, engineKey: string, key: string, before: Uint8Array): void {
    const { object, objectBytes } = this.#book.parse(before)
    if (this.#isElsewhere(holder, engineKey, object)) {
      this.passedOn += 1
      return
    }
    this.#collectedRows.set(`${holder} ${engineKey}`, { bytes: objectBytes, life, timeMs: this.#nowMs() })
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
  droppedUnlisted(
    holder: string,
    engineKey: string,
    key: string,
    before: Uint8Array,
    isCollected: (dot: string) => boolean,
  ): void {
    const { object, objectBytes } = this.#book.parse(before)
    const broken = (why: string) =>
      this.#violations.add('claims', `${holder} dropped its row of ${key}, ${why}`)
    if (!isDeleted(objectBytes)) {
      const siblings = object.siblings.filter(({ dot }) => !isCollected(dot))
      if (siblings.length > 0 && !this.#isElsewhere(holder, engineKey, { ...object, siblings }))
        broken('whose values some owner lacks')
      return
    }
    if (this.#isElsewhere(holder, engineKey, object)) return
    const isCovered = ({ dot, tombstone, expiryMs }: ReadSibling) =>
      !tombstone &&
      expiryMs === undefined &&
      object.clock.has(dot) &&
      object.siblings.every((own) => own.dot !== dot)
    for (const [where, { siblings }] of this.#copiesOf(engineKey))
      if (siblings.some(isCovered)) broken(`and ${where} still holds a value that it covered`)
  }

  /** True if as many other disks as there are owners cover the row, or one does and the rest were full: it was dropped after a transfer. */
  #isElsewhere(holder: string, engineKey: string, { siblings }: ReadObject): boolean {
    const own = this.#disks().find(({ name }) => name === holder)!
    const copies = own.copies(engineKey)
    const hasAll = (row: Uint8Array | undefined) =>
      row !== undefined && siblings.every(({ dot }) => this.#book.parse(row).object.clock.has(dot))
    const holders = this.#disks().filter((disk) => {
      if (disk.name === holder) return false
      const isLongGone = this.#nowMs() - (disk.goneSinceMs ?? this.#nowMs()) > SAID_MS
      if (isLongGone && !own.runningOwners?.(engineKey).includes(disk.name)) return false
      return hasAll(disk.get(engineKey)) || disk.lostRows(engineKey).some(hasAll)
    })
    return (
      holders.length >= Math.min(1, copies) &&
      new Set([...holders.map(({ name }) => name), ...own.fullOwners(engineKey)]).size >= copies
    )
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
    for (const disk of this.#disks()) {
      if (disk.goneSinceMs !== undefined || disk.mayBeBehind()) continue
      const row = disk.get(engineKey)
      if (row !== undefined) yield [disk.name, this.#book.parse(row).object]
      const record = disk.get(fallbackKey(engineKey.slice(1)))
      const kept = record === undefined ? undefined : readFallback(record).row
      if (kept !== undefined && kept.length > 0)
        yield [`what ${disk.name} keeps`, this.#book.parse(kept).object]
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
