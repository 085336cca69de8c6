/** A command with the processes that it starts. None of them outlives this process, unless it leaves the group. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

const LOOK_MS = 10
/** The exit code of processes that are stopped on Windows: what a shell reports for SIGTERM. */
const TERMINATED = 128 + constants.signals.SIGTERM

/** Windows has no process groups, so a job object holds the processes. And Node alone starts no `.cmd` file, such as npm. */
const windows =
  process.platform === 'win32'
    ? { job: await import('../kernel/index.js'), spawn: (await import('cross-spawn')).spawn }
    : undefined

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

  /** `stopMs`: the time from SIGTERM to SIGKILL. On Windows, the group has all processes that this one starts from now on. */
  constructor(command: readonly string[], start: Start, stopMs: number) {
    this.#stopMs = stopMs
    this.ended = this.#run(command, start)
  }

  async #run([program, ...args]: readonly string[], start: Start): Promise<number | NodeJS.Signals> {
    windows?.job.enterJob()
    const child = windows?.spawn(program!, args, start) ?? spawn(program!, args, { ...start, detached: true })
    this.#child = child
    if (windows === undefined && child.pid !== undefined) {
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
    if (windows !== undefined) {
      const isLeft = windows.job.jobHasOthers()
      // The console itself sends Ctrl-C and the hangup to all its processes. Windows has no other way to ask for a stop.
      if (signal === 'SIGTERM' || signal === 'SIGKILL') windows.job.endOthersInJob(TERMINATED)
      return isLeft
    }
    try {
      return process.kill(-child.pid, signal)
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
