import { performance } from 'node:perf_hooks'
import { openFilesLimit } from '../kernel/index.js'
import type { Host } from '../ports/host.js'
import { processMemory, swappedBytes, usableCores, usedMemoryBytes } from './resources.js'

/** The host on which this process runs. */
export const systemHost: Host = {
  resources() {
    const openFiles = openFilesLimit()
    return {
      openFilesLimit: Number.isFinite(openFiles) ? openFiles : undefined,
      memoryBytes: usedMemoryBytes(),
      memoryLimitBytes: processMemory().totalBytes,
      swappedBytes: swappedBytes(),
      cores: usableCores(),
    }
  },
  busyMs: () => performance.eventLoopUtilization().active,
}
