/** Runs the `rotunda` command, and measures it. */
import { LAUNCHER, rotunda } from '../../../test/support/processes/run.js'

/** The command reports its own peak, which includes the last moment. */
const REPORT = `process.on('exit', () => console.error('\\nusage', JSON.stringify(process.resourceUsage())))`
const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(REPORT)}`

export const measured = (...args: string[]) => measuredWith(LAUNCHER, args)

export async function measuredWith(launcher: string, args: readonly string[]) {
  const beganMs = performance.now()
  const { code, stdout, stderr } = await rotunda(args, {
    launcher,
    env: { NODE_OPTIONS },
    timeoutMs: 3_600_000,
  })
  if (code !== 0) throw new Error(`rotunda ${args.join(' ')}: exit code ${code}: ${stderr}`)
  const usage: NodeJS.ResourceUsage = JSON.parse(/usage (.+)\n$/.exec(stderr)![1]!)
  const [peakMiB, cpuMicros] = [usage.maxRSS / 1024, usage.userCPUTime + usage.systemCPUTime]
  return {
    seconds: (performance.now() - beganMs) / 1_000,
    peakMiB,
    cpuMicros,
    said: stdout.toString().split('\n')[0]!,
  }
}
