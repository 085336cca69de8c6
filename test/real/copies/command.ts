/** Runs a command of `rotunda` in this process, since starting one costs more than a whole seed. One at a time. */
import { COMMANDS } from '../../../src/cli/command-table.js'
import { resolve } from '../../../src/cli/resolve.js'

export interface Ended {
  readonly code: number
  /** Standard error and standard output. */
  readonly said: string
  /** False if an error ended it before its summary. */
  readonly isComplete: boolean
}

// Each export from a backup adds a listener for the exit.
process.setMaxListeners(0)

export function invocationOf(args: readonly string[]) {
  const command = COMMANDS.find(({ name }) => name === args[0] || name === `${args[0]} ${args[1]}`)!
  const rest = args.slice(command.name.split(' ').length)
  return { command, invocation: resolve(command, rest, { env: {}, readBytes: noFile }) }
}

export async function run(url: string, ...args: string[]): Promise<Ended> {
  const [out, error] = [process.stdout.write, process.stderr.write]
  let said = ''
  const keep = (text: unknown, done?: unknown) => {
    said += text
    if (typeof done === 'function') done()
    return true
  }
  process.stdout.write = process.stderr.write = keep
  try {
    const { command, invocation } = invocationOf(args.includes('--url') ? args : [...args, '--url', url])
    const code = await (await command.load())(invocation)
    return { code, said, isComplete: true }
  } catch (thrown) {
    const { name, message } = thrown as Error
    if (name !== 'Fault' && name !== 'UsageError') throw thrown
    return { code: name === 'Fault' ? 1 : 2, said: `${said}rotunda: ${message}\n`, isComplete: false }
  } finally {
    process.stdout.write = out
    process.stderr.write = error
  }
}

/** There are no saved clusters. */
export function noFile(): never {
  throw Object.assign(new Error('no such file'), { code: 'ENOENT' })
}
