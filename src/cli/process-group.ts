/** A command with the processes that it starts. None of them outlives this process, unless it leaves the group. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

const LOOK_MS = 10
/** Windows has no process groups, so only the command itself is stopped there. */
const HAS_GROUPS = process.platform !== 'win32'

/** Stops the group when its standard input closes, which also happens if this process is killed. */
const WATCHDOG = 'read -r line; kill -TERM -"$1" && sleep "$2" && kill -KILL -"$1"'

type Start = Pick<SpawnOptions, 'env' | 'stdio'>

export class ProcessGroup {
  /** The command's exit code, or the signal that ended it. Rejects if it cannot be started. */
  readonly ended: Promise<number | NodeJS.Signals>
  readonly #stopMs: number
  #child: ChildProcess | undefined
  #watchdog: ChildProcess | undefined
  #stopped: Promise<void> | undefined

  /** `stopMs`: the time from SIGTERM to SIGKILL. */
  constructor(command: readonly string[], start: Start, stopMs: number) {
    this.#stopMs = stopMs
    this.ended = this.#run(command, start)
  }

  async #run([program, ...args]: readonly string[], start: Start): Promise<number | NodeJS.Signals> {
    const child = spawn(program!, args, { ...start, detached: HAS_GROUPS })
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

  /** False if the command is known to have no handler for SIGHUP. Only Linux tells. */
  get mayHandleHangup(): boolean {
    try {
      const status = readFileSync(`/proc/${this.#child?.pid}/status`, 'latin1')
      // SIGHUP is the lowest bit.
      return !/^SigCgt:.*[02468ace]$/m.test(status)
    } catch {
      return process.platform !== 'linux'
    }
  }

  /** Waits until no process is left, for at most `ms` and until `signal` aborts. False if one still is. */
  async emptied(ms: number, signal?: AbortSignal): Promise<boolean> {
    for (const untilMs = performance.now() + ms; this.signal(0); await sleep(LOOK_MS))
      if (performance.now() >= untilMs || signal?.aborted) return false
    return true
  }

  /** Ends all processes that are left. May be repeated. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  async #stop(): Promise<void> {
    if (this.signal('SIGTERM') && !(await this.emptied(this.#stopMs))) this.signal('SIGKILL')
    this.#watchdog?.kill('SIGKILL')
  }
}
