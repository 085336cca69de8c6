/** Starts the other systems' servers, and installs their client packages on demand. */

import { type ChildProcess, execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { launch, Missing, stop } from '../../support/harness/run.js'

const OPEN_MS = 20_000
const SERVE_MS = 120_000

/** Throws Missing where no such program is on the PATH. */
export function programOf(name: string, advice: string): string {
  try {
    return execFileSync('which', [name], { encoding: 'utf8' }).trim()
  } catch {
    throw new Missing(`${name} is not on the PATH: ${advice}`)
  }
}

/** Installs a package into target/, since only this benchmark needs it. */
export async function packageOf(name: string, version: string): Promise<unknown> {
  const folder = resolve('target', 'bench-clients')
  if (!existsSync(join(folder, 'node_modules', name))) {
    mkdirSync(folder, { recursive: true })
    // It lists the packages that are there already. Without it npm would remove them.
    const manifest = join(folder, 'package.json')
    if (!existsSync(manifest)) writeFileSync(manifest, '{"private":true}')
    const wanted = `${name}@${version}`
    execFileSync(
      'npm',
      ['install', '--no-save=false', '--ignore-scripts', '--no-audit', '--loglevel=error', wanted],
      {
        cwd: folder,
      },
    )
  }
  return createRequire(join(folder, 'package.json'))(name)
}

/** Where clients reach the nodes, beginning with the one of this number. */
export function hostsFrom(ports: readonly number[], number: number, nodes = 3): string[] {
  return Array.from({ length: nodes }, (_, next) => `127.0.0.1:${ports[(number + next) % nodes]}`)
}

export class Programs {
  readonly #running: ChildProcess[] = []

  get pids(): number[] {
    return this.#running.map(({ pid }) => pid!)
  }

  run(program: string, args: readonly string[], logFile: string): void {
    this.#running.push(launch(program, args, logFile))
  }

  async kill(number: number): Promise<void> {
    await stop(this.#running[number]!, 'SIGKILL')
  }

  async stop(): Promise<void> {
    await Promise.all(this.#running.map((child) => stop(child)))
  }
}

/** Repeats a call to a server that is starting. Rejects with the last error if it never succeeds. */
export async function eventually(call: () => Promise<unknown>): Promise<unknown> {
  for (const untilMs = performance.now() + SERVE_MS; ; await sleep(200)) {
    try {
      return await call()
    } catch (error) {
      if (performance.now() > untilMs) throw error
    }
  }
}

export async function untilOpen(port: number): Promise<void> {
  for (const untilMs = performance.now() + OPEN_MS; performance.now() < untilMs; await sleep(50)) {
    const socket = connect(port, '127.0.0.1')
    const isOpen = await new Promise<boolean>((done) => {
      socket.once('connect', () => done(true))
      socket.once('error', () => done(false))
    })
    socket.destroy()
    if (isOpen) return
  }
  throw new Error(`nothing listens at port ${port} after ${OPEN_MS / 1000} s`)
}
