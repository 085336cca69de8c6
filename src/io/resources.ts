import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { limits } from '../limits.js'
import type { EngineName } from '../ports/engine.js'

/**
 * How a node's memory is divided, so that all that it may hold at a time fits into what its process can have: that is what the machine has or what its container is
 * given, whichever is less; and V8 ends the process when its own heap reaches a limit.
 */
export interface ProcessMemory {
  readonly totalBytes: number
  /** At which V8 gives up. */
  readonly heapBytes: number
}

export interface MemoryShares {
  /** Rows that were read or written lately, where the operator has not said how much. Filled by use. */
  cacheBytes(engine: EngineName): number
  /** Values of requests in flight, and of answers that their clients have not taken. */
  readonly requestBytes: number
  readonly responseBytes: number
  /** Keys of tombstones, in V8's heap. */
  readonly tombstoneBytes: number
}

const MiB = 1024 * 1024

/** What a node takes that holds nothing: Node itself, the native core, hash trees, and some garbage. */
const NODE_BYTES = 192 * MiB
const LEAST_ENGINE_BYTES = 8 * MiB
/** A row costs V8's heap little, but not nothing: much less than a quarter of what it takes outside of it. */
const ENGINE_OF_HEAP = 4

/** `processes`: that share the machine. */
export function processMemory(processes = 1): ProcessMemory {
  const hostBytes = totalmem()
  // 0 where it is not known, and more than any machine has where there is no constraint.
  const constrainedBytes = process.constrainedMemory()
  const isConstrained = constrainedBytes > 0 && constrainedBytes < hostBytes
  return {
    totalBytes: Math.floor((isConstrained ? constrainedBytes : hostBytes) / processes),
    heapBytes: getHeapStatistics().heap_size_limit,
  }
}

export function memoryShares({ totalBytes, heapBytes }: ProcessMemory): MemoryShares {
  const eighth = Math.floor(totalBytes / 8)
  // A value of the largest size must still pass.
  const inFlight = Math.max(2 * limits.valueBytesCeiling, eighth)
  return {
    cacheBytes: (engine) =>
      engine === 'memory' ? Math.min(limits.storageCacheOfMemoryBytes, eighth) : eighth,
    requestBytes: Math.min(limits.requestBytesInFlight, inFlight),
    responseBytes: Math.min(limits.responseBytesInFlight, inFlight),
    tombstoneBytes: Math.min(limits.tombstoneBytes, Math.floor(heapBytes / 8)),
  }
}

/** What an engine may take that keeps all rows in memory: a quarter, and in a small process half of what the rest leaves. */
export function memoryEngineBytes({ totalBytes, heapBytes }: ProcessMemory, cacheBytes: number): number {
  const left = (totalBytes - NODE_BYTES - cacheBytes) / 2
  const most = Math.min(totalBytes / 4, left, ENGINE_OF_HEAP * heapBytes)
  return Math.max(LEAST_ENGINE_BYTES, Math.floor(most))
}

/** What each process of a member should have (docs/operations.md#sizes). */
const MEMORY_BYTES = 1024 ** 3

/**
 * Processor cores that a member can keep busy: fewer than the machine has where this process is bound to some, where its container has a quota, or where there is no memory for a
 * process for each.
 */
export function usableCores(): number {
  const { totalBytes } = processMemory()
  return Math.max(
    1,
    Math.min(availableParallelism(), Math.floor(quota()), Math.floor(totalBytes / MEMORY_BYTES)),
  )
}

/** In cores; Linux alone has one. */
function quota(): number {
  try {
    const [most, period] = readFileSync('/sys/fs/cgroup/cpu.max', 'latin1').trim().split(' ').map(Number)
    return most! / period! || Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}
