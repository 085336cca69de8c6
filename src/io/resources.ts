/** The memory and cores that this process may use, and how its memory is divided. */
import { availableParallelism, totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { limits } from '../common/limits.js'
import type { EngineName } from '../ports/engine.js'
import { cpuQuota, memoryLimit, systemFile } from './cgroups.js'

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
  connections(hasTls: boolean): number
  /** Keys of tombstones, in V8's heap. */
  readonly tombstoneBytes: number
  /** Each of RocksDB's two write buffers, and its block cache. */
  readonly engineBufferBytes: number
}

const MiB = 1024 * 1024

/** With this much, a process has buffers and queues of their full size (docs/operate/sizing.md#memory). */
const FULL_BYTES = 1024 * MiB
/** What a busy process takes beside them: Node, compiled code, and garbage. */
const FIXED_BYTES = 128 * MiB

/** The limits that shrink with less memory, each with the size in MiB below which it would refuse ordinary work. */
const SHRINKING = {
  answerBytesWaiting: 16,
  answeredBytes: 8,
  bufferBytes: 4,
  changeLogBytes: 2,
  clearBytesAtOnce: 4,
  deferredBytes: 4,
  largeWriteBytes: 4,
  largeWriteBytesWaiting: 32,
  peerPartsBytes: 48,
  storageBatchBytes: 2,
  storageLookupBytes: 2,
  storageLookupMostBytes: 4,
  storageQueueBytes: 24,
  streakBytes: 4,
} satisfies Partial<Record<keyof typeof limits, number>>

/**
 * The same for what clients can fill and keep full, all at once (bench/limits/budgets.ts). Together these are far larger than
 * the queues, and have their full size only from `ROOMY_BYTES`.
 */
const HELD_BY_CLIENTS = {
  listBytesHeld: 16,
  // A value of the largest size must still pass.
  requestBytesInFlight: 10,
  responseBytesInFlight: 10,
  watchBytes: 10,
  watchBytesWaiting: 4,
  watchKeptPageBytes: 2,
  watchSubscriptionBytes: 5,
  windowBytes: 4,
} satisfies Partial<Record<keyof typeof limits, number>>
const ROOMY_BYTES = 6 * FULL_BYTES

/** A process takes one connection for this much of its memory. TLS doubles what one costs. */
const BYTES_PER_CONNECTION = 128 * 1024
const LEAST_CONNECTIONS = 512

const FULL_LIMITS = { ...limits }

/** The footprint of an empty node: Node itself, the native core, hash trees and some garbage. */
const NODE_BYTES = 192 * MiB
const LEAST_ENGINE_BYTES = 8 * MiB
/** A row costs V8's heap little, but not nothing: much less than a quarter of what it takes outside of it. */
const ENGINE_OF_HEAP = 4

/** The share of one of `processes` processes on this host. */
export function processMemory(processes = 1): ProcessMemory {
  const hostBytes = Math.min(totalmem(), memoryLimit())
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
  const cacheBytes = totalBytes < FULL_BYTES ? shrunk(FULL_BYTES / 8, 4 * MiB, totalBytes) : eighth
  const connections = (totalBytes - FIXED_BYTES) / BYTES_PER_CONNECTION
  return {
    cacheBytes: (engine) =>
      engine === 'memory' ? Math.min(limits.storageCacheOfMemoryBytes, cacheBytes) : cacheBytes,
    engineBufferBytes: shrunk(limits.writeBufferBytes.most, limits.writeBufferBytes.least, totalBytes),
    connections: (hasTls) =>
      Math.min(
        limits.clientConnections,
        Math.max(LEAST_CONNECTIONS, Math.floor(connections / (hasTls ? 2 : 1))),
      ),
    tombstoneBytes: Math.min(shrunk(limits.tombstoneBytes, 4 * MiB, totalBytes), Math.floor(heapBytes / 8)),
  }
}

/** By default a seventh of the full size with 256 MiB, three sevenths with 512 MiB. */
function shrunk(
  fullBytes: number,
  leastBytes: number,
  totalBytes: number,
  fullFromBytes = FULL_BYTES,
): number {
  const share = (totalBytes - FIXED_BYTES) / (fullFromBytes - FIXED_BYTES)
  return Math.min(fullBytes, Math.max(leastBytes, Math.floor((fullBytes * share) / MiB) * MiB))
}

/** Fits `limits` to the memory. They belong to the process, as its memory does. Call it before a node is made. */
export function fitLimits(memory: ProcessMemory, hasTls = false): void {
  const { totalBytes } = memory
  const sizes = (least: Record<string, number>, fullFromBytes: number) =>
    Object.entries(least).map(([name, leastMiB]) => [
      name,
      shrunk(FULL_LIMITS[name as keyof typeof SHRINKING], leastMiB * MiB, totalBytes, fullFromBytes),
    ])
  const fitted = [...sizes(SHRINKING, FULL_BYTES), ...sizes(HELD_BY_CLIENTS, ROOMY_BYTES)]
  const held = Object.entries(FULL_LIMITS.heldRowBytes).map(([name, bytes]) => [
    name,
    shrunk(bytes, 4 * MiB, totalBytes),
  ])
  Object.assign(limits, Object.fromEntries(fitted), {
    heldRowBytes: Object.fromEntries(held),
    lockWaiters: Math.min(FULL_LIMITS.lockWaiters, Math.floor(memoryShares(memory).connections(hasTls) / 2)),
  })
}

/** Says why a process with this row cache may run out of memory, if it may. */
export function memoryShortage(memory: ProcessMemory, cacheBytes: number): string | undefined {
  const { totalBytes } = memory
  const [total, cache] = [totalBytes, cacheBytes].map((bytes) => `${Math.floor(bytes / MiB)} MiB`)
  if (totalBytes < limits.leastMemoryBytes) return `each process has ${total} of memory and needs 256 MiB`
  const mostBytes = Math.max(2 * memoryShares(memory).cacheBytes('rocksdb'), totalBytes - 0.75 * FULL_BYTES)
  return cacheBytes > mostBytes
    ? `--cache-bytes takes ${cache} of the ${total} of memory that each process has`
    : undefined
}

/** The memory that this process takes. On Linux that is without mapped files, which the kernel drops before it kills. */
export function usedMemoryBytes(): number {
  return statusBytes(/^RssAnon:\s+(\d+) kB$/m) ?? process.memoryUsage.rss()
}

/** Only Linux reports it. */
export function swappedBytes(): number | undefined {
  return statusBytes(/^VmSwap:\s+(\d+) kB$/m)
}

function statusBytes(line: RegExp): number | undefined {
  const kibibytes = line.exec(systemFile('/proc/self/status'))?.[1]
  return kibibytes === undefined ? undefined : Number(kibibytes) * 1024
}

/** The budget of the memory engine: a quarter, or in a small process half of the remainder. */
export function memoryEngineBytes({ totalBytes, heapBytes }: ProcessMemory, cacheBytes: number): number {
  const left = (totalBytes - NODE_BYTES - cacheBytes) / 2
  const most = Math.min(totalBytes / 4, left, ENGINE_OF_HEAP * heapBytes)
  return Math.max(LEAST_ENGINE_BYTES, Math.floor(most))
}

/** The threads of libuv's pool that lookups and scans share. Six stay free for syncs, files and idle lanes, or two of Node's four. */
export function readThreads(): number {
  // The command (native/rotunda.cjs) notes the real size if it has set the variable itself.
  const size = Reflect.get(process, Symbol.for('rotunda.poolThreads')) ?? poolSizeAtStart()
  return Math.max(2, (Number.parseInt(size, 10) || 0) - 6)
}

/** A program that sets the variable in its code usually comes too late. Only Linux tells what the process began with. */
function poolSizeAtStart(): string | undefined {
  const environment = systemFile('/proc/self/environ')
  if (environment === '') return process.env.UV_THREADPOOL_SIZE
  return /(?:^|\0)UV_THREADPOOL_SIZE=([^\0]*)/.exec(environment)?.[1]
}

/** The cores that a member can use, limited by CPU affinity, a CPU quota, and memory for one process each. */
export function usableCores(): number {
  const { totalBytes } = processMemory()
  return Math.max(
    1,
    Math.min(availableParallelism(), Math.floor(cpuQuota()), Math.floor(totalBytes / FULL_BYTES)),
  )
}
