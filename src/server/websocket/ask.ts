/** What every operation of rotunda.v1 is given, and how it calls its handler. */
import { RotundaError } from '../../common/errors.js'
import type { RequestName } from '../../common/operations.js'
import { type PauseMark, WAS_PAUSED } from '../../protocol/liveness/pause-mark.js'
import type { Caller } from '../access.js'
import type { AnsweredRequest, Given } from '../activity.js'
import {
  type Arguments,
  handle,
  isFirstWrite,
  isSloppy,
  isUnordered,
  isWrite,
  type Results,
} from '../handlers.js'
import { type ServerState, startOnce } from '../state.js'
import { type Answer, errorAnswer, thrown } from './answers.js'
import type { Fields } from './fields.js'
import type { SocketWatches } from './socket-watches.js'

/** What an operation knows of its connection. */
export interface Link {
  /** The client's address, for the audit log. */
  readonly from: string | null
  readonly watches?: SocketWatches
  /** Of the frame whose requests begin now, from the arrival of its first bytes. */
  pauseMark?: PauseMark | undefined
  /** By request id, the functions that end its waits for locks. */
  readonly waits?: Map<number, () => void>
}

export interface OpContext {
  readonly server: ServerState
  readonly caller: Caller
  readonly fields: Fields
  readonly startMs: number
  readonly link: Link
  readonly served: AnsweredRequest
  /** Called once, possibly before the request's function returns. */
  readonly answer: (answer: Answer) => void
}

/**
 * Runs the operation's handler in an in-flight slot, and answers with the result of `then` or with the failure. A request
 * that `waits` gives its slot back at once, or a crowd of waiters would keep the holder of their lock out.
 */
export function ask<Name extends RequestName>(
  { server, caller, fields, link, served, answer }: OpContext,
  name: Name,
  given: Arguments[Name],
  then: (result: Results[Name]) => Answer,
  waits = false,
): void {
  const start = handle(name, server, server.access.isOpenTo(caller.certificate) ? undefined : caller, given)
  served.given = given as Given
  if (isWrite(name, given) && link.pauseMark?.hasWaited)
    throw new RotundaError(WAS_PAUSED.code, WAS_PAUSED.message)
  const slot = server.admit(caller, link.from)
  if (slot === undefined) {
    const retryAfterSeconds = server.database.retryAfterSeconds()
    throw new RotundaError('OVERLOADED', undefined, { retryAfterSeconds })
  }
  if (waits) server.release(slot)
  else server.inProgress++
  const ended = (): void => {
    if (waits) return
    server.release(slot)
    server.inProgress--
  }
  startOnce(start, ended, (outcome) => {
    served.result = outcome
    let encoded: Answer
    try {
      encoded = outcome.status === 'error' ? errorAnswer(fields.op, outcome) : then(outcome)
    } catch (error) {
      // The request has been carried out, and only its answer has failed.
      encoded = thrown(server, fields.op, error, { written: 'maybe' })
    }
    if (isUnordered(outcome)) encoded = { ...encoded, unordered: true }
    if (isFirstWrite(outcome)) encoded = { ...encoded, first: true }
    answer(isSloppy(outcome) ? { ...encoded, sloppy: true } : encoded)
  })
}
