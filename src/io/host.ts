import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { openFilesLimit } from '../kernel/index.js'
import type { Host } from '../ports/host.js'
import { processMemory, usableCores } from './resources.js'

/** The host on which this process runs. */
export const systemHost: Host = {
  resources() {
    const openFiles = openFilesLimit()
    return {
      openFilesLimit: Number.isFinite(openFiles) ? openFiles : undefined,
      memoryBytes: process.memoryUsage.rss(),
      memoryLimitBytes: processMemory().totalBytes,
      swappedBytes: swappedBytes(),
      cores: usableCores(),
    }
  },
  busyMs: () => performance.eventLoopUtilization().active,
}

/** Only Linux reports it. Reading /proc never waits for a disk. */
function swappedBytes(): number | undefined {
  if (process.platform !== 'linux') return undefined
  try {
    const kibibytes = /^VmSwap:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]
    return kibibytes === undefined ? undefined : Number(kibibytes) * 1024
  } catch {
    return undefined
  }
}
