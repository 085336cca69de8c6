/** The limits that Linux control groups put on this process: those of a container, a systemd unit, or a slice above it. */
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

/** Returns the text of a file, or '' if there is none. */
type Read = (path: string) => string

const ROOT = '/sys/fs/cgroup'

/** The CPU quota in cores, or Infinity. */
export function cpuQuota(read: Read = systemFile): number {
  return lowest('cpu', read, (file, isV2) => {
    const [quota, period] = isV2
      ? file('cpu.max').split(' ')
      : ['cpu.cfs_quota_us', 'cpu.cfs_period_us'].map(file)
    return Number(quota) / Number(period)
  })
}

/** The memory limit in bytes, or Infinity. Node itself knows only that of the innermost group. */
export function memoryLimit(read: Read = systemFile): number {
  return lowest('memory', read, (file, isV2) => Number(file(isV2 ? 'memory.max' : 'memory.limit_in_bytes')))
}

/**
 * The lowest limit of the process's group and all above it. A container may see its own group as the root, whatever
 * its path says. "max", -1 and a missing file mean no limit.
 */
function lowest(controller: string, read: Read, limitOf: (file: Read, isV2: boolean) => number): number {
  let least = Number.POSITIVE_INFINITY
  for (const [, controllers, path] of read('/proc/self/cgroup').matchAll(/^\d+:([^:]*):(\/.*)$/gm)) {
    const isV2 = controllers === ''
    if (!isV2 && !controllers!.split(',').includes(controller)) continue
    const mount = isV2 ? ROOT : `${ROOT}/${controller}`
    for (let group = posix.normalize(path!); ; group = posix.dirname(group)) {
      const limit = limitOf((name) => read(posix.join(mount, group, name)), isV2)
      if (limit > 0) least = Math.min(least, limit)
      if (group === '/') break
    }
  }
  return least
}

/** A file of Linux's /proc or /sys, which never waits for a disk. '' if there is none. */
export function systemFile(path: string): string {
  try {
    return process.platform === 'linux' ? readFileSync(path, 'latin1') : ''
  } catch {
    return ''
  }
}
