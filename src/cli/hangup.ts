/** The rule for all commands: a hangup ends one only if its output goes to a terminal. */
import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'

/** Read at the start, because a closed terminal no longer counts as one. */
const TERMINAL_STREAMS = [0, 1, 2].filter(isatty)

/**
 * Node forgets that `nohup` has told it to ignore SIGHUP, but `nohup` also takes the output off the terminal. Windows
 * ends all processes of a closed console.
 */
export const ENDS_AT_HANGUP = process.platform === 'win32' || TERMINAL_STREAMS.some((stream) => stream > 0)

export function prepareForHangup(): void {
  if (!ENDS_AT_HANGUP) process.on('SIGHUP', () => {})
  // At its exit Node restores the terminal of each open stream. Node 20 aborts if that terminal is gone.
  process.on('exit', () => {
    for (const stream of TERMINAL_STREAMS) if (!isatty(stream)) closeSync(stream)
  })
}
