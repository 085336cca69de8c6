/**
 * An in-memory replica with real hash trees, just enough for an exchange. Rows are kept in arrays, so that a million
 * fit.
 */

import {
  applyWrite,
  applyWriteBound,
  makeRowKey,
  mergeBound,
  mergeRow,
  objectClock,
  rowObject,
  sealRow,
} from '../../../src/kernel/index.js'
import { InFlightTracker } from '../../../src/node/1-base/in-flight-tracker.js'
import type { RowRange, ScanPage, StorageGuard } from '../../../src/node/1-base/storage/index.js'
import type { LocalRow, Replica } from '../../../src/node/2-local/replica/replica.js'
import { StreamThrottle } from '../../../src/node/4-upkeep/streaming/stream-throttle.js'
import { ExchangeResponder } from '../../../src/node/6-features/anti-entropy/exchange-responder.js'
import { SegmentLister } from '../../../src/node/6-features/anti-entropy/segment-lister.js'
import { Trees } from '../../../src/protocol/anti-entropy/trees.js'
import type { Membership } from '../../../src/protocol/membership/membership.js'
import { ReadGate } from '../../../src/protocol/replica/read-gate.js'
import type { EntropyMessage } from '../../../src/wire/anti-entropy.js'
import type { Digest64 } from '../../../src/wire/messages.js'

export const RING: Digest64 = { high: 1, low: 2 }
const NOTHING = new Uint8Array(0)
const BUCKET = Buffer.from('bench')
/** Runs sliced work all at once. */
const UNCUT = { run: (_kind: string, slice: () => unknown) => slice() }
const LIMITS = { maxSiblings: 128, maxBytes: 1 << 24 }

export interface StoredRow {
  readonly rowKey: Uint8Array
  readonly row: Uint8Array | 'unreadable'
}

export class MemoryReplica {
  readonly id: string
  readonly trees: Trees
  readonly lister: SegmentLister
  readonly answers: ExchangeResponder
  /** Sorted by row key. */
  #rows: StoredRow[] = []
  /** Answers to questions, in order. */
  readonly said: EntropyMessage[] = []
  readonly compared: { peer: string; chunk: number; same: boolean }[] = []
  ring = RING
  state: 'open' | 'fenced' = 'open'
  /** Scans of its rows, and the units that it spent on them. */
  scans = 0
  spent = 0
  granted = true
  /** If true, it is replaying hints to the peer that asks. */
  waits = false
  /** It may lack rows. */
  incomplete = false

  /** `members`: all own every partition. */
  constructor(id: string, members: readonly string[], partitions: number) {
    this.id = id
    this.trees = new Trees(partitions, true)
    this.lister = new SegmentLister(this.#guard(), this.trees, {
      may: () => this.granted,
      spend: (_task, units) => {
        this.spent += units
      },
    })
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    const replica = this
    const membership = {
      self: id,
      get ring() {
        return { holdersDigest: replica.ring }
      },
      get gate() {
        return new ReadGate(
          id,
          { partitions: 0, owners: [], holders: [], partitionOf: () => 0 },
          !replica.incomplete,
        )
      },
    }
    this.answers = new ExchangeResponder({
      clock: { monotonicMs: () => 0, wallMs: () => 0 },
      throttle: new StreamThrottle({ ring: { moving: new Map() } } as unknown as Membership, 0, undefined),
      guard: this.#guard(),
      membership: membership as unknown as Membership,
      replica: { readMany: (keys, done) => done(keys.map((key) => this.#local(key))) } as Replica,
      trees: this.trees,
      reads: new InFlightTracker(),
      lister: this.lister,
      waits: () => this.waits,
      shared: (peer) => (members.includes(peer) ? all : []),
      reply: (_to, message) => this.said.push(message),
      scanFailed: () => {},
      isCopying: (partition) => this.copying.has(partition),
      isDropping: () => false,
      compared: (peer, chunk, same) => this.compared.push({ peer, chunk, same }),
    })
  }

  /** The partitions that it says it is copying. */
  readonly copying = new Set<number>()

  get rows(): readonly StoredRow[] {
    return this.#rows
  }

  /** Loads rows that are sorted by row key. */
  fill(rows: readonly StoredRow[]): void {
    this.#rows = [...rows]
    for (const { rowKey, row } of this.#rows)
      if (row !== 'unreadable') this.trees.committed(rowKey, undefined, row)
    this.trees.flush()
  }

  /** Merges an object into its row, as a key queue does. */
  merge(rowKey: Uint8Array, object: Uint8Array): void {
    const at = this.#place(rowKey)
    const found = this.#rows[at]
    const here = found !== undefined && Buffer.compare(found.rowKey, rowKey) === 0 ? found.row : undefined
    const before = here === undefined || here === 'unreadable' ? NOTHING : here
    const buffer = Buffer.allocUnsafe(mergeBound(before, object))
    const length = mergeRow(before, object, here === 'unreadable', buffer)
    if (length <= 0) return
    const row = Buffer.from(buffer.subarray(0, length))
    sealRow(rowKey, row, 1)
    this.#rows.splice(at, here === undefined ? 0 : 1, { rowKey, row })
    this.trees.committed(rowKey, here === 'unreadable' ? undefined : here, row)
  }

  object(rowKey: Uint8Array): Uint8Array | undefined {
    return this.#local(rowKey).object
  }

  #local(rowKey: Uint8Array): LocalRow {
    const found = this.#rows[this.#place(rowKey)]
    if (found === undefined || Buffer.compare(found.rowKey, rowKey) !== 0)
      return { object: undefined, known: true, incomplete: false }
    return found.row === 'unreadable'
      ? { object: undefined, known: false, incomplete: false }
      : { object: rowObject(found.row), known: true, incomplete: false }
  }

  /** Where the row is, or would be. */
  #place(rowKey: Uint8Array): number {
    let low = 0
    let high = this.#rows.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (Buffer.compare(this.#rows[middle]!.rowKey, rowKey) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /** The two members of StorageGuard that an exchange uses. */
  #guard(): StorageGuard {
    const replica = this
    const guard = {
      slices: UNCUT,
      get state() {
        return replica.state
      },
      whenDurable: (done: (durable: boolean) => void) => done(true),
      scan: (range: RowRange, done: (page: ScanPage) => void) => {
        this.scans++
        setImmediate(() => done(this.#scan(range)))
      },
    }
    return guard as unknown as StorageGuard
  }

  #scan({ from, to, maxRows, maxBytes }: RowRange): ScanPage {
    const rows: StoredRow[] = []
    let bytes = 0
    for (let at = this.#place(from); at < this.#rows.length; at++) {
      const row = this.#rows[at]!
      if (to !== undefined && Buffer.compare(row.rowKey, to) >= 0) break
      if (rows.length >= maxRows || bytes >= maxBytes)
        return { rows, next: row.rowKey, damaged: false, failed: this.state !== 'open' }
      rows.push(row)
      bytes += row.rowKey.length + row.row.length
    }
    return { rows, next: undefined, damaged: false, failed: this.state !== 'open' }
  }
}

export function byRowKey(one: StoredRow, other: StoredRow): number {
  return Buffer.compare(one.rowKey, other.rowKey)
}

/** The row of a key that was written `versions` times, each over the one before, under one actor. */
export function makeRow(key: string, actor: number, versions: number, valueBytes: number): StoredRow {
  const rowKey = makeRowKey(BUCKET, Buffer.from(key))
  let row: Uint8Array = NOTHING
  for (let version = 1; version <= versions; version++) {
    const write = {
      tombstone: false,
      incomplete: false,
      wallMs: version,
      operation: NOTHING,
      operationIsClients: false,
      attributes: NOTHING,
      value: Buffer.alloc(valueBytes, `${key} ${version} `),
    }
    const context = row.length === 0 ? NOTHING : objectClock(rowObject(row))
    const out = Buffer.allocUnsafe(applyWriteBound(row, context, write))
    const length = applyWrite(row, Buffer.alloc(14, actor), context, write, LIMITS, out)
    row = Buffer.from(out.subarray(0, length))
    sealRow(rowKey, row, 1)
  }
  return { rowKey, row }
}
