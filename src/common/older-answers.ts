/**
 * The only file that reads the words of a node's error. Nodes before 0.4.0 send no `reason`, and their sentences can no
 * longer change. Everything else decides by `code`, `reason` and `written`: give a new case a reason, not a pattern.
 */
import type { ErrorReason } from './errors.js'
import { NO_CREATE_OPTION, NO_DOCUMENTS, NO_REPLACE } from './needs-upgrade.js'

/** An error of any release, as JSON or as the client's `RotundaError`. */
export interface AnsweredError {
  readonly code?: unknown
  readonly message?: unknown
  readonly reason?: unknown
  readonly written?: unknown
}

/** The first match wins. */
const SENTENCES: readonly (readonly [ErrorReason, RegExp])[] = [
  ['no-route', /^Nothing of Rotunda's is at this path/],
  ['still-moving', /^Partitions are still moving because/],
  ['needs-force', / --force$/],
  ['no-certificate', /client certificate, and none was shown/],
  ['certificate-refused', /^The (client's )?certificate /],
  ['see-doctor', /"rotunda doctor"/],
  ['connection-lost', /connection to it was lost/],
]

/** The error's `reason`, or the one that an older node means. For upgrades, see `changeUpgradeError` and `lacksRanges`. */
export function reasonOf(error: AnsweredError | undefined): ErrorReason | undefined {
  return (error?.reason as ErrorReason | undefined) ?? SENTENCES.find(([, words]) => says(error, words))?.[0]
}

/** True if the failed request has certainly changed nothing. */
export function wroteNothing(error: AnsweredError): boolean {
  return error.written === undefined ? says(error, /nothing was/i) : error.written === 'no'
}

/**
 * True for NOT_FOUND with its plain sentence: a missing key or, from the first releases, an unknown route. Released
 * clients compare this sentence, so today's nodes must keep it.
 */
export function isPlainNotFound(error: AnsweredError | undefined): boolean {
  return error?.message === 'There is nothing here.'
}

/** True if the node does not know one of these parameters (HTTP) or fields (WebSocket). */
export function lacksParameter(error: AnsweredError | undefined, ...names: string[]): boolean {
  return says(error, new RegExp(`^Unknown \\w+ "(${names.join('|')})"`))
}

/** True if the operator `update` has a field that a node before 0.6.0 does not know. */
export function lacksUpdateField(error: AnsweredError): boolean {
  return says(error, /^update takes the objects from and to, and may take the texts seen and expiresAt;/)
}

/** True if the node does not know the op of a WebSocket request. */
export function lacksOp(error: AnsweredError): boolean {
  return says(error, /^No op is called/)
}

/** True if a listing was refused because the node, or another member, has no ranges. */
export function lacksRanges(error: AnsweredError | undefined): boolean {
  return (
    error?.reason === 'ranges-need-upgrade' ||
    says(error, /^Listings take start, end, /) ||
    lacksParameter(error, 'start', 'end', 'reverse', 'values', 'r')
  )
}

/** Nodes without documents take any PATCH for a touch, which has no body, no `return` and no `ttl=none`. */
const LACKS_DOCUMENTS =
  /^Documents work once|^No op is called "change"|^A touch needs|^PATCH takes no body|this request takes ttl, w, timeout\b|\(ten years\)(?!, or )/
const LACKS_REPLACE =
  /^The operators replace, |^A change takes set, increment, add or remove, not "?(replace|update)/

/** If a change of a document was refused because a member is too old: the error that today's nodes give for it. */
export function changeUpgradeError(
  error: AnsweredError | undefined,
): typeof NO_DOCUMENTS | typeof NO_REPLACE | typeof NO_CREATE_OPTION | undefined {
  if (error?.code === 'METHOD_NOT_ALLOWED') return NO_DOCUMENTS
  if (error?.code !== 'BAD_PARAM') return undefined
  if (error.reason === NO_DOCUMENTS.reason || says(error, LACKS_DOCUMENTS)) return NO_DOCUMENTS
  if (error.reason === NO_CREATE_OPTION.reason || lacksParameter(error, 'create')) return NO_CREATE_OPTION
  return error.reason === NO_REPLACE.reason || says(error, LACKS_REPLACE) ? NO_REPLACE : undefined
}

/** The code of the row that an overwrite failed for. Older nodes give it only as the start of `reason`: `CODE: message`. */
export function codeOfFailedRow(answer: {
  readonly code?: string
  readonly reason?: string
}): string | undefined {
  return answer.code ?? answer.reason?.split(':')[0]
}

function says(error: AnsweredError | undefined, words: RegExp): boolean {
  return words.test(`${error?.message}`)
}
