import type { ProcessLog } from '../../io/log.js'
import { endProcess, endProcessWithin } from '../../kernel/index.js'
import type { LogEvent } from '../../ports/log-events.js'
import { printError } from '../terminal.js'

/** The final messages may block on a suspended terminal or a disk. The process exits anyway after this. */
const EXIT_TIMEOUT_MS = 3_000

/** Exits with code 1. Avoids `process.exit`, which waits for storage calls. */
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
