/** A command with the processes that it starts. None of them outlives this process, unless it leaves the group. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

const LOOK_MS = 10
/** Windows has no process groups, so only the command itself is stopped there. */
const HAS_GROUPS = process.platform !== 'win32'

/** Stops the group when its standard input closes, which also happens if this process is killed. */
const WATCHDOG = 'read -r line; kill -TERM -"$1" && sleep "$2" && kill -KILL -"$1"'

export class ProcessGroup {
  /** The command's exit code, or the signal that ended it. Rejects if it cannot be started. */
  readonly ended: Promise<number | NodeJS.Signals>
  readonly #stopMs: number
  #child: ChildProcess | undefined
  #watchdog: ChildProcess | undefined
  #stopped: Promise<void> | undefined

  /** `stopMs`: the time from SIGTERM to SIGKILL. */
  constructor(command: readonly string[], env: NodeJS.ProcessEnv, stopMs: number) {
    this.#stopMs = stopMs
    this.ended = this.#run(command, env)
  }

  async #run(
    [program, ...args]: readonly string[],
    env: NodeJS.ProcessEnv,
  ): Promise<number | NodeJS.Signals> {
    const child = spawn(program!, args, { env, stdio: 'inherit', detached: HAS_GROUPS })
    this.#child = child
    if (HAS_GROUPS && child.pid !== undefined) {
      const script = ['-c', WATCHDOG, 'rotunda-lock-watchdog', `${child.pid}`, `${this.#stopMs / 1_000}`]
      this.#watchdog = spawn('/bin/sh', script, { stdio: ['pipe', 'ignore', 'ignore'], detached: true })
      // An image without a shell does without it.
      this.#watchdog.on('error', () => {})
    }
    const [code, signal] = await once(child, 'exit')
    return code ?? signal
  }

  /** False if no process is left. */
  signal(signal: NodeJS.Signals | 0): boolean {
    const child = this.#child
    if (child?.pid === undefined) return false
    try {
      return HAS_GROUPS ? process.kill(-child.pid, signal) : child.kill(signal)
    } catch {
      return false
    }
  }

  /** Ends all processes that are left. May be repeated. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  async #stop(): Promise<void> {
    const untilMs = performance.now() + this.#stopMs
    let isAlive = this.signal('SIGTERM')
    while (isAlive && performance.now() < untilMs) {
      await sleep(LOOK_MS)
      isAlive = this.signal(0)
    }
    if (isAlive) this.signal('SIGKILL')
    this.#watchdog?.kill('SIGKILL')
  }
}
