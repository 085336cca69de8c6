import { existsSync, realpathSync } from 'node:fs'
import { LAUNCHER } from '../../common/package-files.js'
import { systemFile } from '../../io/cgroups.js'
import { execArgvWithV8Flags } from '../../io/v8-flags.js'
import { inheritedDescriptors } from '../inherited-descriptors.js'

const O_CLOEXEC = 0o2000000

/** From Node 22.15 on. */
type Execve = (program: string, args: string[], env: NodeJS.ProcessEnv) => never

/**
 * Starts this process anew with a node's V8 flags, under the same process ID. Returns if it has them, or if something
 * could be lost. Call it before any file or standard stream is opened.
 */
export function relaunchWithV8Flags(): void {
  const { execve } = process as { execve?: Execve }
  const options = execArgvWithV8Flags()
  if (execve === undefined || options.length === process.execArgv.length) return
  // Only Linux tells which descriptors would be closed. Node's permission model may forbid the call.
  if (process.platform !== 'linux' || process.permission !== undefined) return
  const [, script = '', ...args] = process.argv
  // A program that has loaded the launcher must not run twice.
  if (!existsSync(script) || realpathSync(script) !== LAUNCHER) return
  // Such as `--secret-file /dev/fd/3`, a file lock, or the channel to a process manager.
  if (inheritedDescriptors()().slice(3).some(closesAtExec)) return
  execve(process.execPath, [process.argv0, ...options, script, ...args], process.env)
}

function closesAtExec(descriptor: number | 'ignore'): boolean {
  if (descriptor === 'ignore') return false
  const flags = /^flags:\s+(\d+)$/m.exec(systemFile(`/proc/self/fdinfo/${descriptor}`))?.[1]
  return flags === undefined || (Number.parseInt(flags, 8) & O_CLOEXEC) !== 0
}
