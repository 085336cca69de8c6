/**
 * The one table of errors: code, HTTP status, sentence, whether the same request may succeed when sent again, and whether a write
 * that got this answer may have happened all the same. docs/reference/errors.md is made from it.
 */

import { notSaying, sayingWritten, type WrittenState } from './written.js'

export interface ErrorKind {
  readonly status: number
  /** May the same request, unchanged, succeed later? */
  readonly retry: boolean
  /** True if a write with this error may still take effect, unless its `Failure` knows better. */
  readonly mayBeWritten: boolean
  readonly sentence: string
}

export const ERRORS = {
  BAD_KEY: {
    status: 400,
    retry: false,
    mayBeWritten: false,
    sentence: 'The bucket or the key is malformed or out of range; nothing was written.',
  },
  BAD_PARAM: {
    status: 400,
    retry: false,
    mayBeWritten: false,
    sentence: 'A parameter or header is unknown, malformed or out of range; nothing was written.',
  },
  BAD_CONTEXT: {
    status: 400,
    retry: false,
    mayBeWritten: false,
    sentence: 'The context is damaged, forged or belongs to another key or cluster; nothing was written.',
  },
  BAD_REQUEST: {
    status: 400,
    retry: false,
    mayBeWritten: false,
    sentence: 'This is not an HTTP/1.1 request that the node understands; nothing was written.',
  },
  UNAUTHENTICATED: {
    status: 401,
    retry: false,
    mayBeWritten: false,
    sentence: 'An API token is missing, unknown, revoked or expired; nothing was done.',
  },
  FORBIDDEN: {
    status: 403,
    retry: false,
    mayBeWritten: false,
    sentence:
      'This is not allowed: the API token lacks the scope, or the web page has an origin that is not allowed.',
  },
  NOT_FOUND: { status: 404, retry: false, mayBeWritten: false, sentence: 'There is nothing here.' },
  METHOD_NOT_ALLOWED: {
    status: 405,
    retry: false,
    mayBeWritten: false,
    sentence: 'This path does not take this method.',
  },
  REQUEST_TIMEOUT: {
    status: 408,
    retry: true,
    mayBeWritten: false,
    sentence: 'The request did not arrive completely in time; nothing was written.',
  },
  TOO_MANY_SIBLINGS: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The key has too many siblings; read it, merge them, and write with the context of that read.',
  },
  WRONG_TYPE: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The change or the increment does not fit the type of what is there; nothing was written.',
  },
  DOCUMENT_CHANGED: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The document was changed or deleted since it was read; nothing was written.',
  },
  STALE_READ: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The key has changed since the read of this update: read it again; nothing was written.',
  },
  REPEAT_TOO_LATE: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence:
      'This repeat was not applied, but the first attempt may have been: the key has changed too much since then to tell.',
  },
  OPERATION_REUSED: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'This key has had a write with the same operation and other content; nothing was written.',
  },
  TRANSACTION_CONFLICT: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The transaction was aborted: send it again under a new operation; nothing was written.',
  },
  // Not 503: the node is healthy, so proxies must not avoid it, and no alert counts this.
  FALLBACK_NEEDED: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'Too few owners can be reached, and a strict write counts no fallbacks; nothing was written.',
  },
  LOCK_HELD: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'The lock has another holder.',
  },
  LOCK_LOST: {
    status: 409,
    retry: false,
    mayBeWritten: false,
    sentence: 'This lease does not hold the lock: it has expired or was released, or the key was changed.',
  },
  NOT_OK_TO_STOP: {
    status: 409,
    retry: true,
    mayBeWritten: false,
    sentence:
      'Without these members, a partition has no majority of owners that are up and complete, or a bucket or an index cannot meet its quorum.',
  },
  LENGTH_REQUIRED: {
    status: 411,
    retry: false,
    mayBeWritten: false,
    sentence: 'The body has neither a length nor chunked encoding.',
  },
  CONDITION_FAILED: {
    status: 412,
    retry: false,
    mayBeWritten: false,
    sentence: 'The atomic key is not as the condition expects; nothing was written.',
  },
  TOO_LARGE: {
    status: 413,
    retry: false,
    mayBeWritten: false,
    sentence: 'The value is larger than this node takes; nothing was written.',
  },
  URI_TOO_LONG: {
    status: 414,
    retry: false,
    mayBeWritten: false,
    sentence: 'The URL is longer than any key or listing needs.',
  },
  EXPECTATION_FAILED: {
    status: 417,
    retry: false,
    mayBeWritten: false,
    sentence: 'The only expectation that is supported is 100-continue.',
  },
  BAD_HOST: {
    status: 421,
    retry: false,
    mayBeWritten: false,
    sentence: 'This node does not answer to that Host.',
  },
  UPGRADE_REQUIRED: {
    status: 426,
    retry: false,
    mayBeWritten: false,
    sentence: 'This path speaks WebSocket; open it with a WebSocket client.',
  },
  CONDITION_REQUIRED: {
    status: 428,
    retry: false,
    mayBeWritten: false,
    sentence:
      'A write of an atomic key needs If-None-Match: *, If-Match: "VERSION" or ?unconditional=true; nothing was written.',
  },
  HEADERS_TOO_LARGE: {
    status: 431,
    retry: false,
    mayBeWritten: false,
    sentence: 'The request head is larger than 64 KiB.',
  },
  NOT_IMPLEMENTED: {
    status: 501,
    retry: false,
    mayBeWritten: false,
    sentence: 'The node knows no such method, or no such transfer coding; nothing was written.',
  },
  OVERLOADED: {
    status: 503,
    retry: true,
    mayBeWritten: false,
    sentence: 'The node has more work than it can do in time; it did nothing for this request.',
  },
  QUORUM_UNMET: {
    status: 503,
    retry: true,
    mayBeWritten: true,
    sentence:
      'Fewer nodes than required could be reached. A write may still survive on the nodes that were reached.',
  },
  NOT_READY: {
    status: 503,
    retry: true,
    mayBeWritten: false,
    sentence: 'The node cannot coordinate requests now.',
  },
  NOT_PASSED_ON: {
    status: 503,
    retry: true,
    mayBeWritten: false,
    sentence: 'The request is meant for another member, which cannot be asked from here; nothing was done.',
  },
  STORAGE_FULL: {
    status: 503,
    retry: true,
    mayBeWritten: true,
    sentence: 'Too many nodes have a full disk. A write may still survive on the others.',
  },
  TIMEOUT: {
    status: 504,
    retry: true,
    mayBeWritten: true,
    sentence: 'The deadline passed. A write may or may not have happened.',
  },
  STORAGE_DAMAGED: {
    status: 500,
    retry: false,
    mayBeWritten: false,
    sentence: 'The only copy of these rows is damaged; "rotunda doctor" says what to do.',
  },
  INTERNAL: {
    status: 500,
    retry: false,
    mayBeWritten: true,
    sentence: 'A bug in Rotunda; a node has logged it.',
  },
} as const satisfies Record<string, ErrorKind>

export type ErrorCode = keyof typeof ERRORS

/** The cases that programs must tell apart within one code, as the field `reason` names them. */
export const REASONS = {
  'no-route': 'The path is no route of Rotunda, as opposed to a missing key.',
  'no-such-token': 'No token has the name or id that was to be revoked.',
  'no-certificate': 'The node requires a client certificate, and got none.',
  'certificate-refused': "The client's certificate is invalid, or has no scopes.",
  forwarded: 'A proxy has forwarded the request to a node that is open only because it listens on loopback.',
  'connection-lost':
    'The node passed the write on and lost that connection. More time would not have helped.',
  'still-moving': 'A change of the cluster must wait for the partitions of an earlier one.',
  'plan-outdated': 'The cluster has changed since the plan whose `basis` was given. Ask for a new plan.',
  'needs-force':
    'A removal could lose data, or a change does not fit on the disks. It is only done with `force`.',
  'last-copy':
    'A removal would leave partitions without a copy within reach. It is only done with `loseData`.',
  'one-copy': 'A leave would keep each key on one disk only. It is only done with `oneCopy`.',
  'see-doctor': '`rotunda doctor` shows what to do next.',
  'no-index': 'No member that answered has an index on this field.',
  'index-building': 'Too few owners have built the index for a query.',
} as const

export type ErrorReason = keyof typeof REASONS

export const NO_SUCH_ROUTE = { reason: 'no-route', message: "Nothing of Rotunda's is at this path." } as const

/** Numbers that explain an error, such as `needed`, `got`, `n`, `limitBytes`. */
export type ErrorNumbers = Readonly<Record<string, number>>

export class RotundaError extends Error {
  readonly code: ErrorCode
  readonly numbers: ErrorNumbers
  readonly reason: ErrorReason | undefined
  constructor(code: ErrorCode, detail?: string, numbers: ErrorNumbers = {}, reason?: ErrorReason) {
    super(detail === undefined ? ERRORS[code].sentence : detail)
    this.name = 'RotundaError'
    this.code = code
    this.numbers = numbers
    this.reason = reason
  }
}

/** An error as a value, returned by state machines and nodes. */
export interface Failure {
  readonly status: 'error'
  readonly code: ErrorCode
  /** Replaces the table's sentence where something more precise can be said. */
  readonly message?: string
  readonly numbers?: ErrorNumbers
  /** Only the node that answers the client can give one: messages between nodes do not carry it. */
  readonly reason?: ErrorReason | undefined
  /** The write certainly never started, whatever the code implies, so another owner may be tried. */
  readonly begun?: false
  /** What the client is told of its write, where that is known better than by the code. */
  readonly written?: WrittenState
}

type Refusal = Pick<Failure, 'code' | 'begun' | 'written'> & { readonly message?: string | undefined }

export function writtenOf({ code, begun, written }: Refusal): WrittenState {
  // This attempt was refused because an earlier one may have been applied.
  if (code === 'REPEAT_TOO_LATE') return 'maybe'
  return written ?? (ERRORS[code].mayBeWritten && begun !== false ? 'maybe' : 'no')
}

/** The message for a failed request that writes nothing. The table's sentences speak of writes too. */
export function messageOfRead(code: ErrorCode, message: string = ERRORS[code].sentence): string {
  return ERRORS[code].mayBeWritten && message === ERRORS[code].sentence
    ? notSaying(message, 'maybe')
    : message
}

/** Puts the numbers of a missed quorum after the first clause of a message that has none. */
function withNumbers(message: string, { needed, got, n }: ErrorNumbers = {}): string {
  if (n === undefined || needed === undefined || got === undefined || /\d/.test(message)) return message
  return message.replace(/[;.]|$/, ` (${needed} of ${n} needed, ${got} available)$&`)
}

/** What a client is told of a failure, by any transport. That of a write says whether it may have happened. */
export function toldOf(
  failure: Refusal & { readonly numbers?: ErrorNumbers | undefined },
  isWrite: boolean,
): { readonly message: string; readonly written?: WrittenState } {
  const { code, message = ERRORS[code].sentence } = failure
  const numbers = code === 'QUORUM_UNMET' ? failure.numbers : undefined
  if (!isWrite) return { message: withNumbers(messageOfRead(code, message), numbers) }
  const written = writtenOf(failure)
  // Clients tell a missing key from a wrong path by the exact sentence.
  if (code === 'NOT_FOUND' && written === 'no') return { message, written }
  return { message: withNumbers(sayingWritten(message, written), numbers), written }
}
