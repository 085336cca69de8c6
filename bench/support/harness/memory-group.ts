/** A memory limit that Linux enforces, as for a container. The kernel kills a process that exceeds it. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { atEnd, Missing } from './run.js'

/** The command prefix that starts a program under the limit, without swap. Needs root. */
export function underMemoryLimit(bytes: number): string[] {
  if (process.getuid?.() !== 0) throw new Missing('only root can enforce a memory limit; try --unenforced')
  const own = /:memory:(.*)/.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
  // With cgroup v2, a group that has processes cannot limit groups below it.
  if (own === undefined)
    return ['systemd-run', '--scope', '--quiet', '-p', `MemoryMax=${bytes}`, '-p', 'MemorySwapMax=0']
  // Below our own group, so that its limits still hold.
  const group = join('/sys/fs/cgroup/memory', own, `rotunda-bench-${process.pid}`)
  mkdirSync(group)
  atEnd(() => rmdirSync(group))
  writeFileSync(join(group, 'memory.limit_in_bytes'), String(bytes))
  const withSwap = join(group, 'memory.memsw.limit_in_bytes')
  if (existsSync(withSwap)) writeFileSync(withSwap, String(bytes))
  return ['sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', group]
}
