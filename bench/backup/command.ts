/** Runs the `rotunda` command, and measures it. */
import { rotunda } from '../../test/cluster/run.js'

/** The command reports its own peak, which includes the last moment. */
const REPORT = `process.on('exit', () => console.error('\\npeak', process.resourceUsage().maxRSS))`
const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(REPORT)}`

export async function measured(...args: string[]) {
  const beganMs = performance.now()
  const { code, stdout, stderr } = await rotunda(args, { env: { NODE_OPTIONS }, timeoutMs: 3_600_000 })
  if (code !== 0) throw new Error(`rotunda ${args.join(' ')}: exit code ${code}: ${stderr}`)
  const peakMiB = Number(/peak (\d+)\n$/.exec(stderr)![1]) / 1024
  return { seconds: (performance.now() - beganMs) / 1_000, peakMiB, said: stdout.toString().split('\n')[0]! }
}
