/** `rotunda dev` as a real process, which is stopped after the test. */
import { type ChildProcess, spawn } from 'node:child_process'
import type { ExecutionContext } from 'ava'
import { cleanEnvironment, LAUNCHER, quickLauncher } from './run.js'
import { until } from './until.js'

export interface Dev {
  readonly urls: readonly string[]
  readonly output: () => string
  /** Sends Ctrl-C, or ends the process on Windows, where that cannot be sent. Resolves with the exit code. */
  readonly stop: () => Promise<number | null>
  /** The pids of the nodes, as printed last. */
  readonly pids: () => number[]
  readonly child: ChildProcess
  readonly ended: Promise<number | null>
}

export function launch(
  t: ExecutionContext,
  port: number,
  args: readonly string[],
  env: Record<string, string> = {},
): Dev {
  const child = spawn(
    process.execPath,
    [quickLauncher(LAUNCHER, env), 'dev', '--port', String(port), '--stop-with-parent', ...args],
    {
      env: cleanEnvironment(env),
    },
  )
  let output = ''
  child.stdout.on('data', (part: Buffer) => {
    output += part.toString()
  })
  child.stderr.on('data', (part: Buffer) => {
    output += part.toString()
  })
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve))
  const pids = () => {
    const latest = new Map(
      [...output.matchAll(/^ *(n\d+) .*\bpid (\d+)/gm)].map(([, name, pid]) => [name, Number(pid)]),
    )
    return [...latest.values()]
  }
  child.stdin.on('error', () => {})
  const stop = () => {
    if (process.platform === 'win32') child.stdin.end()
    else child.kill('SIGINT')
    return ended
  }
  t.teardown(async () => {
    await stop()
    if (!t.passed) t.log(output)
  })
  const urls = [0, 1, 2].map((index) => `http://127.0.0.1:${port + index}`)
  return { urls, output: () => output, pids, child, ended, stop }
}

export async function untilReady({ output, child }: Dev): Promise<void> {
  await until('dev is ready to serve', () => {
    if (child.exitCode !== null) throw new Error(`dev ended: ${output()}`)
    return /^Ready to serve/m.test(output())
  })
}
