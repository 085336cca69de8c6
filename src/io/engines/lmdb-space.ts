import type { Space } from '../../ports/disk.js'
import type { Completion } from '../../ports/engine.js'
import type { LmdbEngine } from './lmdb.js'

/** The room on the disk, and in LMDB's file, which never gets smaller: what was deleted there makes room for rows alone. */
export class LmdbSpace implements Space {
  readonly #engine: LmdbEngine
  readonly #disk: Space

  constructor(engine: LmdbEngine, disk: Space) {
    this.#engine = engine
    this.#disk = disk
  }

  measure(done: Completion<number>): void {
    this.#disk.measure((error, freeBytes) => done(error, freeBytes + this.#engine.freeBytesInside))
  }

  holdReserve(done: Completion<void>): void {
    this.#disk.holdReserve(done)
  }

  releaseReserve(done: Completion<void>): void {
    this.#disk.releaseReserve(done)
  }
}
