import { existsSync, realpathSync } from 'node:fs'
import { LAUNCHER } from '../../common/package-files.js'
import { systemFile } from '../../io/cgroups.js'
import { execArgvWithV8Flags, V8_FLAGS } from '../../io/v8-flags.js'
import { statOf } from '../closed-pipe.js'
import { inheritedDescriptors } from '../inherited-descriptors.js'

const O_CLOEXEC = 0o2000000
/** Any other option of Node may run code, read a pipe or open a port. */
const HEAP_OPTION = /^--(max[-_](old|semi)[-_]space[-_]size|heap-growing-percent)=\d+$/
/** They name files that Node reads at its start. */
const FILE_VARIABLES = ['NODE_EXTRA_CA_CERTS', 'OPENSSL_CONF']

/**
 * Starts this process anew with a node's V8 flags, under the same process ID. Returns if it has them, or if something
 * could be lost or done twice. Call it before any file or standard stream is opened.
 */
export function relaunchWithV8Flags(): void {
  const options = execArgvWithV8Flags()
  if (options.length === process.execArgv.length) return
  // Only Linux tells which descriptors would be closed.
  if (process.platform !== 'linux' || !isPlainStart()) return
  const [, script = '', ...args] = process.argv
  // A program that has loaded the launcher must not run twice.
  if (!existsSync(script) || realpathSync(script) !== LAUNCHER) return
  // Such as `--secret-file /dev/fd/3`, a file lock, or the channel to a process manager.
  if (inheritedDescriptors()().slice(3).some(closesAtExec)) return
  process.execve!(process.execPath, [process.argv0, ...options, script, ...args], process.env)
}

/** True if Node's own start can be repeated without effect. */
function isPlainStart(): boolean {
  const { argv, execArgv, env } = process
  const options = [...execArgv, ...(env.NODE_OPTIONS?.match(/\S+/g) ?? [])]
  if (!options.every((option) => V8_FLAGS.includes(option) || HEAP_OPTION.test(option))) return false
  const files = FILE_VARIABLES.flatMap((name) => env[name] ?? [])
  if (files.some((file) => existsSync(file) && statOf(file).isFIFO())) return false
  // A loader such as ld.so hides its own words from Node, and `execPath` is then the loader.
  return systemFile('/proc/self/cmdline').split('\0').length - 1 === execArgv.length + argv.length
}

function closesAtExec(descriptor: number | 'ignore'): boolean {
  if (descriptor === 'ignore') return false
  const flags = /^flags:\s+(\d+)$/m.exec(systemFile(`/proc/self/fdinfo/${descriptor}`))?.[1]
  return flags === undefined || (Number.parseInt(flags, 8) & O_CLOEXEC) !== 0
}
