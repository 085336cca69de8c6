/** The rule for all commands: a hangup ends one only if its output goes to the terminal, or into a pipe that ends with it. */
import { closeSync, openSync } from 'node:fs'
import { isatty } from 'node:tty'
import { isPipe, untilPipeCloses } from './closed-pipe.js'

const OUTPUTS = [1, 2]
/** A reader that exits this soon after a hangup has died of it. */
const READER_EXIT_MS = 5_000

/**
 * Node forgets that `nohup` has told it to ignore SIGHUP, but `nohup` also takes the output off the terminal. Windows
 * ends all processes of a closed console. Read at the start, because a closed terminal no longer counts as one.
 */
let isTiedToTerminal = process.platform === 'win32' || OUTPUTS.some(isatty)

/** Ask when the signal arrives: it is raised a second time once a pipe has closed. */
export function endsAtHangup(): boolean {
  return isTiedToTerminal
}

/** False in a service, where SIGHUP is no hangup, and once the terminal is closed. */
export function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

async function followPipes(): Promise<void> {
  await untilPipeCloses(OUTPUTS, READER_EXIT_MS)
  if (isTiedToTerminal) return
  isTiedToTerminal = true
  process.off('SIGHUP', followPipes).kill(process.pid, 'SIGHUP')
}

export function prepareForHangup(): void {
  if (!isTiedToTerminal)
    process.on('SIGHUP', OUTPUTS.some(isPipe) && hasControllingTerminal() ? followPipes : () => {})
}
