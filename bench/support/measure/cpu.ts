/**
 * CPU time of other processes, as the kernel accounts for it (proc(5): `stat` and `schedstat`), children included: a launcher
 * that starts the real server is counted with it. Linux only; elsewhere the figures are NaN and the tables show a dash.
 */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from 'node:fs'

/** Linux gives these times in hundredths of a second on every platform that Node runs on. */
const TICK_US = 10_000

export interface CpuTime {
  /** User and system time of all threads. */
  readonly totalUs: number
  /** The part used by the JavaScript thread. The rest is the thread pool, the storage engine and GC. */
  readonly mainUs: number
}

/** utime + stime in ticks of one stat line. The name in parentheses may itself hold spaces and parentheses. */
export function ticksOfStat(line: string, first = 11): number {
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ')
  return Number(fields[first]) + Number(fields[first + 1])
}

/** The processes and all of their descendants. Those that are gone are left out. */
export function processTree(pids: readonly number[]): number[] {
  return pids.flatMap((pid) => [pid, ...processTree(childrenOf(pid))])
}

/** Counts only processes that still run. */
export function cpuTime(pids: readonly number[]): CpuTime {
  if (process.platform !== 'linux') return { totalUs: Number.NaN, mainUs: Number.NaN }
  let totalUs = 0
  let mainUs = 0
  for (const pid of pids) {
    totalUs += usOf(`${pid}`, threadsOf(pid))
    mainUs += usOf(`${pid}/task/${pid}`, [`${pid}/task/${pid}`])
  }
  return { totalUs, mainUs }
}

/** The time of this process's children that have ended (cutime and cstime). */
export function endedChildrenUs(): number {
  return TICK_US * ticksOfStat(procFile('self/stat')!, 13)
}

/** Both are lower bounds: ticks are rounded down, and the nanoseconds of a thread go when it ends. */
function usOf(path: string, threads: readonly string[]): number {
  const line = procFile(`${path}/stat`)
  return line === undefined ? 0 : Math.max(TICK_US * ticksOfStat(line), runUs(threads))
}

/** For short windows in which no thread ends. Once one has ended, `cpuTime` counts in steps of 10 ms. */
export function liveThreadsUs(pids: readonly number[]): number {
  if (process.platform !== 'linux') return Number.NaN
  return runUs(pids.flatMap(threadsOf))
}

/** The part of `cpuTime` that a JVM's compiler threads have used. V8 compiles on the threads of its collector. */
export function compilerUs(pids: readonly number[]): number {
  const isCompiler = (thread: string) => /^C[12] CompilerThre/.test(procFile(`${thread}/comm`) ?? '')
  return runUs(pids.flatMap(threadsOf).filter(isCompiler))
}

function runUs(threads: readonly string[]): number {
  return threads.reduce((sum, thread) => sum + schedstatOf(thread).runNs, 0) / 1_000
}

/** A letter for each thread, such as T (stopped) or D (waits for a disk). None for a process that is gone. */
export function threadStates(pids: readonly number[]): string[] {
  const lines = pids.flatMap(threadsOf).flatMap((thread) => procFile(`${thread}/stat`) ?? [])
  return lines.map((line) => line.charAt(line.lastIndexOf(')') + 2))
}

/** What a process has read from disks, as opposed to the page cache. 0 if it is gone. */
export function diskReadBytes(pid: number): number {
  return Number(/^read_bytes: (\d+)/m.exec(procFile(`${pid}/io`) ?? '')?.[1] ?? 0)
}

/** How often the running threads of these processes were given a processor. */
export function contextSwitches(pids: readonly number[]): number {
  if (process.platform !== 'linux') return Number.NaN
  return pids.flatMap(threadsOf).reduce((sum, thread) => sum + schedstatOf(thread).switches, 0)
}

function schedstatOf(thread: string): { readonly runNs: number; readonly switches: number } {
  const [runNs = 0, , switches = 0] = procFile(`${thread}/schedstat`)?.split(' ').map(Number) ?? []
  return { runNs, switches }
}

function threadsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/task`).map((task) => `${pid}/task/${task}`)
  } catch {
    return []
  }
}

/**
 * `readFileSync` takes 128 KiB for each of these files. V8 would then collect the load's process fully every few
 * windows, and that pause would count as latency.
 */
const PROC_BYTES = Buffer.alloc(4_096)

function procFile(path: string): string | undefined {
  let file: number | undefined
  try {
    file = openSync(`/proc/${path}`, 'r')
    return PROC_BYTES.toString('latin1', 0, readSync(file, PROC_BYTES))
  } catch {
    return undefined
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

/** Resident memory of the processes in bytes (VmRSS; pages that they share are counted for each). */
export const residentBytes = (pids: readonly number[]) => memoryBytes(pids, 'VmRSS')
/** Private memory (RssAnon), without the shared file pages that the system can reclaim. */
export const ownBytes = (pids: readonly number[]) => memoryBytes(pids, 'RssAnon')
/** Resident memory, in which a page that several processes share counts once (Pss). */
export const proportionalBytes = (pids: readonly number[]) => memoryBytes(pids, 'Pss', 'smaps_rollup')

function memoryBytes(pids: readonly number[], field: string, file = 'status'): number {
  if (process.platform !== 'linux') return Number.NaN
  const lineOf = (pid: number) => readFileSync(`/proc/${pid}/${file}`, 'latin1').split(`\n${field}:`)[1]
  return pids.reduce((sum, pid) => sum + 1024 * Number.parseInt(lineOf(pid) ?? '0', 10), 0)
}

function childrenOf(pid: number): number[] {
  return threadsOf(pid).flatMap(
    (thread) => procFile(`${thread}/children`)?.split(' ').filter(Boolean).map(Number) ?? [],
  )
}
