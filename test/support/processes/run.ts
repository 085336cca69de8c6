/** The `rotunda` command as a real process, run to its end. */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'

export const LAUNCHER = fileURLToPath(new URL('../../../../native/rotunda.cjs', import.meta.url))

/** Set by test/support/runner/run.mjs: for a launcher, its linked form (test/support/runner/linked/link.mjs). */
const LINKED: Readonly<Record<string, string>> = JSON.parse(process.env.TEST_LINKED ?? '{}')

/** The linked form of a launcher, if there is one. Tests that set NODE_OPTIONS patch modules or judge memory, and never get it. */
export function quickLauncher(launcher: string, env: RunWish['env']): string {
  return env?.NODE_OPTIONS === undefined ? (LINKED[launcher] ?? launcher) : launcher
}

export interface Ended {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: Buffer
  readonly stderr: string
}

export interface RunWish {
  /** That of another release. */
  readonly launcher?: string
  readonly env?: Readonly<Record<string, string>>
  readonly input?: string | Uint8Array
  /** Called with all standard output so far. Returns a signal to send, once. */
  readonly signalWhen?: (stdout: string) => NodeJS.Signals | false
  /** Stops it with SIGTERM. */
  readonly signal?: AbortSignal
  /** Killed after this. Default 3 minutes. */
  readonly timeoutMs?: number
}

/**
 * The developer's own settings must not reach the processes under test. That includes extra CAs, which also make Node
 * parse all root certificates at each start.
 */
export function cleanEnvironment(extra: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  const own = Object.entries(process.env).filter(([name]) => !/^(ROTUNDA_|NODE_EXTRA_CA_CERTS$)/.test(name))
  return { ...Object.fromEntries(own), ...extra }
}

export function rotunda(args: readonly string[], wish: RunWish = {}): Promise<Ended> {
  const child = spawn(process.execPath, [quickLauncher(wish.launcher ?? LAUNCHER, wish.env), ...args], {
    env: cleanEnvironment(wish.env),
    timeout: wish.timeoutMs ?? 180_000,
    killSignal: 'SIGKILL',
  })
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  let signalled = false
  child.stdout.on('data', (part: Buffer) => {
    stdout.push(part)
    const signal = !signalled && (wish.signalWhen?.(Buffer.concat(stdout).toString()) ?? false)
    if (signal === false) return
    signalled = true
    child.kill(signal)
  })
  child.stderr.on('data', (part: Buffer) => stderr.push(part))
  wish.signal?.addEventListener('abort', () => child.kill())
  child.stdin.on('error', () => {})
  child.stdin.end(wish.input)
  return new Promise((resolve) => {
    child.once('close', (code, signal) =>
      resolve({ code, signal, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr).toString() }),
    )
  })
}
