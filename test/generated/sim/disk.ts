/**
 * The disk under a simulated node: what a crash leaves of what was written.
 *
 *   durable   rows that survive everything but a disaster
 *   unsynced  batches written after the last good sync, in order; a kill keeps them all, a power cut keeps some prefix
 *   visible   what the process that has the database open reads: durable + unsynced
 *
 * The hostile parts copy what npm rocksdb 5.2.1 was measured to do (see docs/internals/engines.md): after a failed write every later
 * batch sits behind a hole in the log, is acknowledged, and is gone at the next open; after a failed sync the pages count as
 * clean, so the next sync succeeds and a power cut still takes them; a damaged log opens without complaint and without its
 * tail; a damaged table returns wrong bytes from a scan.
 */
import type { EngineError } from '../../../src/ports/engine.js'
import type { Prng } from './prng.js'

/** Keys and rows as the map holds them: a key is its bytes as a latin-1 string, so that string order is byte order. */
export interface Change {
  readonly key: string
  readonly value: Uint8Array | undefined
}

export type Fate =
  | 'good'
  /** Behind a hole in the log: gone at the next open, whatever was acknowledged. */
  | 'behind-hole'
  /** In pages that a failed sync marked clean: survives a reopen, not a power cut. */
  | 'unsyncable'

interface Batch {
  readonly changes: readonly Change[]
  readonly fate: Fate
}

interface Undo {
  readonly key: string
  readonly value: Uint8Array | undefined
}

/** A batch that was synced, and how to take it back. */
interface Hardened {
  readonly undo: Undo[]
  readonly timeMs: number
}

/** How a row's block went bad. A new write of the key heals it: the newer row lies elsewhere. */
export type Damage =
  /** Reads fail, scans return wrong bytes. */
  | 'checksum'
  /** Reads and scans return wrong bytes. */
  | 'flip'
  /** Reads and scans return another row's bytes. */
  | 'misdirected'

export interface DiskImage {
  readonly rows: ReadonlyMap<string, Uint8Array>
  readonly slots: readonly [Uint8Array | undefined, Uint8Array | undefined]
}

/** How far back a damaged log reaches: what was written before has long been in a table. */
const LOG_BATCHES = 48

export class SimDisk {
  slots: [Uint8Array | undefined, Uint8Array | undefined] = [undefined, undefined]
  /** A real node sees this by the time of the file and the host's uptime. */
  slotsPredatePowerCut = false
  /** Writes fail with `full`. */
  full = false
  /** What it can hold. A node refuses rows long before its writes fail, so this only sets the free space. */
  sizeBytes = Number.POSITIVE_INFINITY
  /** The number of coming writes and syncs that fail with `io`. */
  ioErrors = 0
  /** Reads of these keys fail with an I/O error, although their rows are intact. */
  readonly failingReads = new Set<string>()
  /** What measurements of the free space fail with. */
  spaceError: EngineError | undefined
  /** Added to every operation. */
  slowMs = 0
  /** Added to the next write. Later ones wait behind it, and reads do not. */
  nextWriteStallMs = 0
  /** Added to every sync. */
  slowSyncMs = 0
  /** A read returns the state at the time of the call, but completes up to this much later while writes go on. */
  lateReadMs = 0
  /** Takes the completion of each lookup and scan that has its result, and calls it later. */
  holdRead: ((tell: () => void) => void) | undefined
  /** The number of batches that have reached the log. */
  batches = 0
  /** The manifest is damaged: opening fails until the directory is replaced. */
  unopenable = false
  /** See `Engine.mayGoBack`. */
  mayGoBack = false
  /** A disk that lies: synced means written. Only the canary uses it. */
  liesAboutSync = false
  readonly damaged = new Map<string, Damage>()
  /** The rows in the bad blocks of a table. It stays damaged when they are written anew, until it is repaired. */
  #badBlocks: Set<string> | undefined
  readonly #now: () => number
  #durable = new Map<string, Uint8Array>()
  #visible = new Map<string, Uint8Array>()
  #unsynced: Batch[] = []
  #recent: Hardened[] = []
  #holed = false
  #usedBytes = 0
  #sortedKeys: string[] | undefined = []

  constructor(now: () => number = () => 0) {
    this.#now = now
  }

  get(key: string): Uint8Array | undefined {
    return this.#visible.get(key)
  }

  /** The row that a power cut now would leave. */
  durable(key: string): Uint8Array | undefined {
    return this.#durable.get(key)
  }

  keys(): readonly string[] {
    this.#sortedKeys ??= [...this.#visible.keys()].sort(byteOrder)
    return this.#sortedKeys
  }

  get isEmpty(): boolean {
    return this.#durable.size === 0 && this.slots[0] === undefined && this.slots[1] === undefined
  }

  /** The keys and values that a process sees. Deleted ones are freed at once. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  get hasDamagedTable(): boolean {
    return this.#badBlocks !== undefined
  }

  damageTable(keys: readonly string[]): void {
    this.#badBlocks = new Set([...(this.#badBlocks ?? []), ...keys])
    for (const key of keys) this.damaged.set(key, 'checksum')
  }

  /** Removes the damaged table, and the rows that were only there. No process may have the disk open. */
  repairTable(): void {
    this.reopen()
    for (const key of this.#badBlocks ?? []) if (this.damaged.delete(key)) this.#durable.delete(key)
    this.#badBlocks = undefined
    this.#recent = []
    this.#settle()
  }

  /** The batch reaches the log: visible from now on. */
  write(changes: readonly Change[]): void {
    this.batches++
    for (const change of changes) this.#see(change)
    this.#unsynced.push({ changes, fate: this.#holed ? 'behind-hole' : 'good' })
  }

  /** Everything written so far is on the disk, as far as this disk can be believed. */
  sync(): void {
    if (this.liesAboutSync) return
    const left: Batch[] = []
    for (const batch of this.#unsynced) {
      if (batch.fate === 'good') this.#harden(batch)
      else left.push(batch)
    }
    this.#unsynced = left
  }

  /** A write failed half way: the log has a hole, and what follows is lost at the next open. */
  tearLog(): void {
    this.#holed = true
  }

  /** A sync failed: the operating system forgets that these pages were dirty. */
  failSync(): void {
    this.#unsynced = this.#unsynced.map((batch) =>
      batch.fate === 'good' ? { changes: batch.changes, fate: 'unsyncable' } : batch,
    )
  }

  /** A new process opens the database: the log is replayed up to its first hole and written out. */
  reopen(): void {
    for (const batch of this.#unsynced) if (batch.fate !== 'behind-hole') this.#harden(batch)
    this.#settle()
  }

  /** The process dies; the operating system goes on. */
  kill(): void {
    this.#unsynced = this.#unsynced.filter((batch) => batch.fate !== 'behind-hole')
    this.#rebuildVisible()
  }

  /** The host loses power: a prefix of the unsynced batches survives. Returns the number of lost batches. */
  cutPower(prng: Prng): number {
    this.slotsPredatePowerCut = true
    const good = this.#unsynced.filter((batch) => batch.fate === 'good')
    const kept = prng.chance(0.5) ? 0 : prng.whole(0, good.length)
    for (const batch of good.slice(0, kept)) this.#harden(batch)
    const lost = this.#unsynced.length - kept
    this.#settle()
    return lost
  }

  /**
   * Silently loses the newest synced batches. No process may have the disk open. At least one lost batch is older than
   * `sinceMs`: losing only the last moments would look like an ordinary crash.
   */
  loseTail(prng: Prng, sinceMs: number): number {
    const young = this.#recent.filter((batch) => batch.timeMs >= sinceMs).length
    const old = this.#recent.length - young
    if (old === 0) return 0
    const lost = young + (prng.chance(0.2) ? old : prng.whole(1, old))
    for (let count = 0; count < lost; count += 1) {
      for (const undo of (this.#recent.pop()?.undo ?? []).reverse()) put(this.#durable, undo.key, undo.value)
    }
    this.#settle()
    return lost
  }

  wipe(): void {
    this.#durable.clear()
    this.slots = [undefined, undefined]
    this.loseDatabase()
  }

  /** Its files are gone, and the side file is not: the next start finds an empty database. */
  loseDatabase(): void {
    this.#durable.clear()
    this.unopenable = false
    this.damaged.clear()
    this.#badBlocks = undefined
    this.#recent = []
    this.#settle()
  }

  /** A bit of one of its slots flips; false where nothing was ever written there. */
  damageSlot(prng: Prng): boolean {
    const index = prng.pick([0, 1] as const)
    const slot = this.slots[index]
    if (slot === undefined || slot.length === 0) return false
    const spoiled = Uint8Array.from(slot)
    const bit = prng.below(spoiled.length * 8)
    spoiled[bit >> 3] = (spoiled[bit >> 3] as number) ^ (1 << (bit & 7))
    this.slots[index] = spoiled
    return true
  }

  /** A copy of what is on the disk now, as a backup tool would take it. */
  image(): DiskImage {
    return { rows: new Map(this.#durable), slots: [...this.slots] }
  }

  /** As `image`, with the writes that are not synced yet: a snapshot of the file system. */
  snapshot(): DiskImage {
    return { rows: new Map(this.#visible), slots: [...this.slots] }
  }

  restore(image: DiskImage): void {
    this.wipe()
    this.#durable = new Map(image.rows)
    this.slots = [...image.slots]
    this.#settle()
  }

  /** The rows and their indexes go back to the image. The node's own records and its saved trees stay as they are. */
  revertRows(image: DiskImage): void {
    const isOwn = ([key]: [string, Uint8Array]) => /^[st]/.test(key)
    const rows = [...[...image.rows].filter((row) => !isOwn(row)), ...[...this.#visible].filter(isOwn)]
    this.restore({ rows: new Map(rows), slots: this.slots })
  }

  #see(change: Change): void {
    if ((change.value === undefined) === this.#visible.has(change.key)) this.#sortedKeys = undefined
    this.#usedBytes += bytesOf(change.key, change.value) - bytesOf(change.key, this.#visible.get(change.key))
    put(this.#visible, change.key, change.value)
    this.damaged.delete(change.key)
  }

  #harden(batch: Batch): void {
    const undo: Undo[] = []
    for (const change of batch.changes) {
      undo.push({ key: change.key, value: this.#durable.get(change.key) })
      put(this.#durable, change.key, change.value)
    }
    this.#recent.push({ undo, timeMs: this.#now() })
    if (this.#recent.length > LOG_BATCHES) this.#recent.shift()
  }

  #settle(): void {
    this.#unsynced = []
    this.#holed = false
    this.#rebuildVisible()
  }

  #rebuildVisible(): void {
    this.#visible = new Map(this.#durable)
    for (const batch of this.#unsynced)
      for (const change of batch.changes) put(this.#visible, change.key, change.value)
    this.#sortedKeys = undefined
    this.#usedBytes = 0
    for (const [key, value] of this.#visible) this.#usedBytes += bytesOf(key, value)
  }
}

function put(rows: Map<string, Uint8Array>, key: string, value: Uint8Array | undefined): void {
  if (value === undefined) rows.delete(key)
  else rows.set(key, value)
}

function bytesOf(key: string, value: Uint8Array | undefined): number {
  return value === undefined ? 0 : key.length + value.length
}

function byteOrder(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0
}
