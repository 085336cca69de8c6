/** Gives processes a fixed share of a core, through a control group of Linux, version 1 or 2. */
import { existsSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { atEnd, Missing } from '../../support/harness/run.js'

/** A process that has used its share stands still for the rest of a period, so periods are short. */
const PERIOD_US = 20_000

/** With version 2, only a group without processes, or the root, can hand the CPU controller down. */
export function defaultParentGroup(): string {
  const groups = existsSync('/proc/self/cgroup') ? readFileSync('/proc/self/cgroup', 'utf8') : ''
  const own = /^\d+:cpu(?:,cpuacct)?:(.*)$/m.exec(groups)?.[1]
  return own === undefined ? '/sys/fs/cgroup' : join('/sys/fs/cgroup/cpu', own)
}

export class CpuQuota {
  readonly #group: string

  /** Make it before its processes: it can only be removed after them. Throws Missing without the right to. */
  constructor(parent: string) {
    try {
      this.#group = mkdtempSync(join(parent, 'rotunda-bench-'))
      atEnd(() => rmdirSync(this.#group))
      this.limit(undefined)
    } catch (error) {
      throw new Missing(`no CPU quota can be set below ${parent}: run as root, or give --cgroup (${error})`)
    }
  }

  add(pids: readonly number[]): void {
    for (const pid of pids) this.#set('cgroup.procs', pid)
  }

  /** Undefined lifts the limit. */
  limit(cores: number | undefined): void {
    const quotaUs = cores && Math.round(cores * PERIOD_US)
    if (existsSync(join(this.#group, 'cpu.max'))) this.#set('cpu.max', `${quotaUs ?? 'max'} ${PERIOD_US}`)
    else {
      this.#set('cpu.cfs_period_us', PERIOD_US)
      this.#set('cpu.cfs_quota_us', quotaUs ?? -1)
    }
  }

  #set(file: string, value: string | number): void {
    writeFileSync(join(this.#group, file), `${value}`, { flag: 'r+' })
  }
}
