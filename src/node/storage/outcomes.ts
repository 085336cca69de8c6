import { limits } from '../../limits.js'
import type { Engine, EngineError } from '../../ports/engine.js'
import type { Log } from '../../ports/log.js'
import { type GuardListener, type GuardStats, StorageFault, type StorageFaultKind } from './face.js'

const SENTENCES: Readonly<Record<StorageFaultKind, string>> = {
  overloaded: 'too many writes wait for the disk',
  full: 'the disk has less room left than the floor',
  stalled: 'the disk does not move',
  fenced: 'the storage is fenced after a failed write',
  closed: 'the storage is closed',
  failed: 'the write failed on the disk',
}

export function fault(kind: StorageFaultKind, cause?: EngineError): StorageFault {
  const sentence = cause === undefined ? SENTENCES[kind] : `${SENTENCES[kind]}: ${cause.message}`
  return new StorageFault(kind, sentence, { cause })
}

/** A write was refused before anything had begun. */
export function countRefusal(stats: GuardStats, kind: StorageFaultKind | undefined): void {
  if (kind === 'overloaded') stats.refusedOverloaded++
  else if (kind === 'full') stats.refusedFull++
}

/** The database was opened again without so many damaged tables. Where one is left, the next scan says so. */
export function countMended(stats: GuardStats, tables: number): void {
  stats.tablesMended += tables
  if (tables > 0) stats.tablesDamaged = 0
}

export function newStats(): GuardStats {
  return {
    commits: 0,
    rowsWritten: 0,
    bytesWritten: 0,
    largestBatch: 0,
    rowsRead: 0,
    cacheHits: 0,
    rowsDamaged: 0,
    tablesDamaged: 0,
    tablesMended: 0,
    fences: 0,
    refusedFull: 0,
    refusedOverloaded: 0,
    queuedWrites: 0,
    queuedBytes: 0,
    leftWrites: 0,
    rowsBuffered: 0,
    bufferedRows: 0,
    bufferedBytes: 0,
    bufferLost: 0,
    queuedReads: 0,
    cacheBytes: 0,
    freeBytes: -1,
  }
}

/** An engine does not come to the end of its close. All goes on as it is: fenced, or never closed. */
export function tellStuck({ name }: Engine, log: Log, listener: GuardListener): void {
  const seconds = limits.storageCloseMs / 1_000
  const reason = `The storage engine ${name} does not come to the end of its close, which it began ${seconds} seconds ago, and holds the data directory until this process ends. Everything that was acknowledged as durable is on the disk: start the node again.`
  log.error('storage-not-closed', { reason })
  listener.stuck?.(reason)
}
