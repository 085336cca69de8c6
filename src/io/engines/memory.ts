import type { SideFile, Space } from '../../ports/disk.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { setImmediate } from '../../real-timers.js'
import { Gate } from './gate.js'
import { HEAD_BYTES, RowArena } from './row-arena.js'
import { PLACE_BYTES, SortedPlaces } from './sorted-places.js'

/**
 * Rows in this process's memory: gone with the process, and durable only in so far as other nodes hold them too. It keeps its rows
 * over a close and a reopen within the process. `maxBytes` bounds what it takes; beyond that it is `full`, like a disk.
 */
export class MemoryEngine implements Engine, Space {
  readonly name = 'memory'
  readonly #maxBytes: number
  readonly #gate = new Gate()
  readonly #rows: RowArena
  readonly #places: SortedPlaces
  #count = 0
  #due: (() => void)[] = []

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
    this.#rows = new RowArena(maxBytes, (key, place) => this.#places.set(key, place))
    this.#places = new SortedPlaces((place, key) => this.#rows.compare(place, key))
  }

  open(done: Completion<void>): void {
    this.#later(() => {
      this.#gate.open()
      done(undefined)
    })
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => this.#later(() => done(undefined)))
    else this.#refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    this.#run(done, () => keys.map((key) => this.#get(key)))
  }

  batch(operations: readonly BatchOperation[], _sync: boolean, done: Completion<void>): void {
    this.#run(done, () => {
      if (growth(operations) > this.#roomBytes) {
        throw new EngineError('full', `the memory engine is full (${this.#maxBytes} bytes)`)
      }
      for (const operation of operations) {
        if (operation.type === 'put') this.#put(operation.key, operation.value)
        else this.#delete(operation.key)
      }
    })
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    this.#run(done, () => this.#collect(range))
  }

  measure(done: Completion<number>): void {
    this.#later(() => done(undefined, this.#roomBytes))
  }

  holdReserve(done: Completion<void>): void {
    this.#later(() => done(undefined))
  }

  releaseReserve(done: Completion<void>): void {
    this.#later(() => done(undefined))
  }

  get #roomBytes(): number {
    return Math.max(0, this.#rows.roomBytes - this.#count * PLACE_BYTES)
  }

  #get(key: Uint8Array): Uint8Array | undefined {
    const place = this.#places.get(key)
    return place < 0 ? undefined : new Uint8Array(this.#rows.value(place))
  }

  /** The new row first: it may move the one that it replaces. */
  #put(key: Uint8Array, value: Uint8Array): void {
    const before = this.#places.set(key, this.#rows.add(key, value))
    if (before < 0) this.#count++
    else this.#rows.remove(before)
  }

  #delete(key: Uint8Array): void {
    const before = this.#places.delete(key)
    if (before < 0) return
    this.#count--
    this.#rows.remove(before)
  }

  #collect(range: ScanRange): ScanResult {
    const rows: ScanRow[] = []
    let bytes = 0
    for (const place of this.#places.from(range.from)) {
      if (range.to !== undefined && this.#rows.compare(place, range.to) >= 0) break
      if (rows.length === range.maxRows || bytes >= range.maxBytes) return { rows, done: false }
      const key = new Uint8Array(this.#rows.key(place))
      const value = new Uint8Array(this.#rows.value(place))
      rows.push({ key, value })
      bytes += key.length + value.length
    }
    return { rows, done: true }
  }

  #run<T>(done: Completion<T>, call: () => T): void {
    if (!this.#gate.enter()) {
      this.#refuse(done)
      return
    }
    this.#later(() => {
      let result: T | undefined
      let failure: EngineError | undefined
      try {
        result = call()
      } catch (error) {
        if (!(error instanceof EngineError)) throw error
        failure = error
      }
      this.#gate.leave()
      done(failure, result as T)
    })
  }

  #refuse<T>(done: Completion<T>): void {
    this.#later(() => done(new EngineError('closed', 'the memory engine is not open'), undefined as T))
  }

  /** All calls of one turn run together, in order, after it. */
  #later(run: () => void): void {
    if (this.#due.push(run) > 1) return
    setImmediate(() => {
      const due = this.#due
      this.#due = []
      for (const next of due) next()
    })
  }
}

/** The side file of a memory engine: it lives and dies with it. */
export class MemorySideFile implements SideFile {
  readonly #slots: [Uint8Array | undefined, Uint8Array | undefined] = [undefined, undefined]

  read(done: Completion<readonly [Uint8Array | undefined, Uint8Array | undefined]>): void {
    setImmediate(() => done(undefined, [copyOf(this.#slots[0]), copyOf(this.#slots[1])]))
  }

  write(slot: 0 | 1, bytes: Uint8Array, done: Completion<void>): void {
    this.#slots[slot] = new Uint8Array(bytes)
    setImmediate(() => done(undefined))
  }
}

/** The most that a batch can add. */
function growth(operations: readonly BatchOperation[]): number {
  let bytes = 0
  for (const operation of operations) {
    if (operation.type === 'put')
      bytes += HEAD_BYTES + operation.key.length + operation.value.length + PLACE_BYTES
  }
  return bytes
}

function copyOf(bytes: Uint8Array | undefined): Uint8Array | undefined {
  return bytes === undefined ? undefined : new Uint8Array(bytes)
}
