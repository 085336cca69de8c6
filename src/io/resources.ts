/** The memory and cores that this process may use, and how its memory is divided. */
import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { limits } from '../common/limits.js'
import type { EngineName } from '../ports/engine.js'

/**
 * The memory that a node's caches and buffers must fit into together: that of the host or container, whichever is
 * less, and V8's heap limit.
 */
export interface ProcessMemory {
  readonly totalBytes: number
  /** V8 ends the process at this heap size. */
  readonly heapBytes: number
}

export interface MemoryShares {
  /** The default size of the row cache, which fills with use. */
  cacheBytes(engine: EngineName): number
  /** Values of requests in flight, and of answers that their clients have not taken. */
  readonly requestBytes: number
  readonly responseBytes: number
  /** Keys of tombstones, in V8's heap. */
  readonly tombstoneBytes: number
}

const MiB = 1024 * 1024

/** The footprint of an empty node: Node itself, the native core, hash trees and some garbage. */
const NODE_BYTES = 192 * MiB
const LEAST_ENGINE_BYTES = 8 * MiB
/** A row costs V8's heap little, but not nothing: much less than a quarter of what it takes outside of it. */
const ENGINE_OF_HEAP = 4

/** The share of one of `processes` processes on this host. */
export function processMemory(processes = 1): ProcessMemory {
  const hostBytes = totalmem()
  // 0 if unknown, and huge if there is no limit.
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

/** The budget of the memory engine: a quarter, or in a small process half of the remainder. */
export function memoryEngineBytes({ totalBytes, heapBytes }: ProcessMemory, cacheBytes: number): number {
  const left = (totalBytes - NODE_BYTES - cacheBytes) / 2
  const most = Math.min(totalBytes / 4, left, ENGINE_OF_HEAP * heapBytes)
  return Math.max(LEAST_ENGINE_BYTES, Math.floor(most))
}

/** What each process of a member should have (docs/planning.md#memory-and-disk). */
const MEMORY_BYTES = 1024 ** 3

/** The cores that a member can use, limited by CPU affinity, the container's quota, and memory for one process each. */
export function usableCores(): number {
  const { totalBytes } = processMemory()
  return Math.max(
    1,
    Math.min(availableParallelism(), Math.floor(quota()), Math.floor(totalBytes / MEMORY_BYTES)),
  )
}

/** The cgroup CPU quota in cores, on Linux. */
function quota(): number {
  try {
    const [most, period] = readFileSync('/sys/fs/cgroup/cpu.max', 'latin1').trim().split(' ').map(Number)
    return most! / period! || Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}
