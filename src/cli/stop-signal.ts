import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { endsAtHangup } from './hangup.js'

/** Under npm one Ctrl-C arrives twice, from the terminal and from npm. A real second press comes later than this. */
const SAME_PRESS_MS = 300

/** Calls `stop` at the first signal, and `atOnce` at every later SIGTERM or Ctrl-C. */
export function onStopSignals(stop: (signal: NodeJS.Signals) => void, atOnce: () => void): void {
  let first: NodeJS.Signals | undefined
  let firstAtMs = 0
  const heard = (signal: NodeJS.Signals) => {
    if (first === undefined) {
      first = signal
      firstAtMs = performance.now()
      stop(signal)
    } else if (signal !== first || performance.now() - firstAtMs > SAME_PRESS_MS) atOnce()
  }
  process.on('SIGTERM', heard).on('SIGINT', heard)
  // One closed terminal may send it twice, from the shell and from the kernel.
  process.on('SIGHUP', (signal) => endsAtHangup() && first === undefined && heard(signal))
}

/** Calls `stop` when the process that started this one is gone: its end of our standard input is then closed. */
export function onParentGone(stop: () => void): void {
  process.stdin.on('end', stop)
  process.stdin.on('error', stop)
  process.stdin.resume()
}

const LOOK_EVERY_MS = 500
/** A shell that ends within this many looks after a hangup has died of it. */
const HANGUP_LOOKS = 6

/**
 * In an npm script, calls `stop` when npm exits. npm signals only the intermediate shell, which dies without passing
 * it on. If the shell ends while npm runs, this process was backgrounded on purpose: `"pretest": "rotunda dev & …"`.
 * A hangup kills both, even under `nohup`, and is no request to stop.
 */
export function onNpmGone(stop: () => void): void {
  if (process.env.npm_lifecycle_event === undefined || process.platform === 'win32') return
  const shell = process.ppid
  const npm = parentOf(shell)
  // The first process of a container ends together with all others.
  if (npm === undefined || npm <= 1) return
  let looksSinceHangup = HANGUP_LOOKS
  process.on('SIGHUP', () => {
    looksSinceHangup = 0
  })
  const followsHangup = () => looksSinceHangup < HANGUP_LOOKS
  const timer = setInterval(() => {
    looksSinceHangup += 1
    if (process.ppid === shell || (isAlive(npm) && !followsHangup())) return
    clearInterval(timer)
    // Timers run before the listeners of signals, so a hangup may still be waiting.
    setImmediate(() => followsHangup() || stop())
  }, LOOK_EVERY_MS)
  timer.unref()
}

function parentOf(pid: number): number | undefined {
  try {
    return process.platform === 'linux'
      ? // "pid (name) state parent …", and a name may hold anything.
        Number(readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)!.split(' ')[1])
      : Number(execFileSync('ps', ['-o', 'ppid=', '-p', `${pid}`], { encoding: 'latin1' }))
  } catch {
    return undefined
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}
