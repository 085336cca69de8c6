/** Failures of requests that were refused before they began. */

import { resolveQuorum } from '../../../protocol/coordinator/quorum.js'
import type { Failure, QuorumChoice } from './requests.js'

export const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }

/** These errors occur before a dot is minted, so nothing was written. */
const NOT_BEGUN: readonly string[] = [
  'OVERLOADED',
  'NOT_READY',
  'NOT_PASSED_ON',
  'BAD_CONTEXT',
  'BAD_PARAM',
  'TOO_MANY_SIBLINGS',
]

export function isBegun(failure: Failure): boolean {
  if (failure.written === 'maybe') return true
  return failure.begun !== false && !NOT_BEGUN.includes(failure.code)
}

/** A forwarded request was checked against the sender's N. If the list here is shorter, it asks for all owners. */
export function isOutOfRange(
  choice: QuorumChoice | undefined,
  { forwarded }: { readonly forwarded: boolean },
  n: number,
): boolean {
  return !forwarded && resolveQuorum(choice, n) === undefined
}

export function outOfRange(name: string, n: number): Failure {
  return {
    status: 'error',
    code: 'BAD_PARAM',
    message: `${name} must be 1 to ${n}, or one, quorum, all${name === 'w' ? ', local or zones; nothing was written' : ' or local'}.`,
    numbers: { n },
  }
}

export function unreachable(needed: number, got: number, n: number): Failure {
  const message = `A write needs ${needed} of ${n} nodes, and ${got} can be reached; nothing was written.`
  return { status: 'error', code: 'QUORUM_UNMET', message, numbers: { needed, got, n }, begun: false }
}

export function noSecondZone(needed: number, got: number, n: number): Failure {
  const message =
    'A write with w=zones needs nodes in two zones, and only one zone can be reached; nothing was written.'
  return { ...unreachable(needed, got, n), message }
}

export const NO_VOTE: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'This node cannot coordinate an update of the key now; nothing was written.',
}

export const ONE_COPY: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'w=zones needs two copies of a key, and N is 1; nothing was written.',
}
