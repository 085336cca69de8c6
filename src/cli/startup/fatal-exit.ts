import type { ProcessLog } from '../../io/log.js'
import { endProcess, endProcessWithin } from '../../kernel/index.js'
import type { LogEvent } from '../../ports/log-events.js'
import { printError } from '../terminal.js'

/** Last words may wait for a terminal that was stopped, or for a disk. The process does not. */
const EXIT_TIMEOUT_MS = 3_000

/** Ends the process, which cannot go on, with exit code 1. Not by `process.exit`: that waits for what the storage is doing. */
export function fatalExit(
  log: ProcessLog,
  event: LogEvent,
  reason: string,
  fields: Record<string, unknown> = { reason },
): never {
  endProcessWithin(1, EXIT_TIMEOUT_MS)
  log.last(event, fields)
  printError(reason)
  return endProcess(1)
}
