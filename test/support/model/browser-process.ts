/** Runs a browser, and removes its processes and files when the test ends. */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export interface BrowserProcess {
  readonly child: ChildProcess
  /** Its exit code, once it has ended. */
  readonly ended: Promise<unknown>
  end(): Promise<void>
}

export function startBrowser(program: string, flags: readonly string[], stdio: StdioOptions): BrowserProcess {
  const profile = mkdtempSync(join(tmpdir(), 'rotunda-browser-'))
  // Uses a process group, because the browser's helpers keep writing to the profile after it exits.
  const child = spawn(program, [`--user-data-dir=${profile}`, ...flags], { stdio, detached: true })
  const ended = new Promise((resolve) => child.once('close', resolve))
  const end = async () => {
    child.kill()
    await ended
    killGroup(child.pid!)
    await rm(profile, { recursive: true, force: true, maxRetries: 20 })
  }
  return { child, ended, end }
}

function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // All its processes have already exited.
  }
}
