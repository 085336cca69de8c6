/** Counts of what other processes do. Unlike times, these hardly depend on what else runs on the machine. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { contextSwitches } from './cpu.js'

/** NaN where it cannot be counted: the last two need `perf` and the right to use it, and most VMs count no instructions. */
export interface Counts {
  readonly contextSwitches: number
  readonly systemCalls: number
  readonly instructions: number
}

const EVENTS = { systemCalls: 'raw_syscalls:sys_enter', instructions: 'instructions' } as const

/** Counts while `work` runs. Counting slows the processes down, so take no times meanwhile. */
export async function counted<Result>(
  pids: readonly number[],
  work: () => Promise<Result>,
): Promise<Counts & { readonly result: Result }> {
  const reports = await Promise.all(Object.values(EVENTS).map((event) => startPerf(event, pids)))
  const before = contextSwitches(pids)
  const result = await work()
  const switches = contextSwitches(pids) - before
  const [systemCalls, instructions] = await Promise.all(reports.map((report) => report()))
  return { result, contextSwitches: switches, systemCalls: systemCalls!, instructions: instructions! }
}

/** Resolves once it counts, with the function that stops it. One for each event, since an unknown event fails them all. */
async function startPerf(event: string, pids: readonly number[]): Promise<() => Promise<number>> {
  const untilInputEnds = ['sh', '-c', 'echo counting; cat']
  const perf = spawn('perf', ['stat', '-x', ';', '-e', event, '-p', pids.join(), '--', ...untilInputEnds])
  perf.stdin.on('error', () => {})
  const report = text(perf.stderr).catch(() => '')
  await Promise.race([once(perf.stdout, 'data'), once(perf, 'close')]).catch(() => {})
  return async () => {
    perf.stdin.end()
    return countInReport(await report, event)
  }
}

/** Reads the CSV of `perf stat -x ';'`: count, unit, event. */
export function countInReport(report: string, event: string): number {
  const rows = report.split('\n').map((line) => line.split(';'))
  return Number(rows.find(([, , name]) => name === event)?.[0])
}
