/** Decides whether a change is applied to a document. It changes nothing: document-write.ts acts on the result. */

import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { isRemoval } from '../../common/values/removals.js'
import { objectClock, type Sibling } from '../../kernel/index.js'
import {
  differ,
  isByClient,
  isSameRun,
  OPERATION_REUSED,
  rememberedContent,
} from '../coordinator/chosen-names.js'
import { hasRetryMark, REPEAT_TOO_LATE } from '../coordinator/retry-marks.js'
import { NONE_COUNTED, type Rewrite } from '../updates/fate.js'
import { removesAnything } from './change.js'
import { versionsToPurge } from './deletes/hidden-values.js'
import { isTouch } from './deletes/tombstone.js'
import type { Document } from './document.js'
import { hasEndedSince } from './lives.js'
import { hasNameBefore, knowsName, mayHaveForgotten, nameOf } from './names.js'
import type { ChangeOrder } from './order.js'
import { hasRemains, isDocument } from './origins.js'
import { GONE_SINCE_READ, refusalForLife, STALE_READ, type Stored } from './updates/stale-reads.js'
import { isGoneSinceRead, losesNothing } from './updates/without-context.js'

/** A `Failure` refuses the change. */
export type Verdict =
  | Failure
  /** It is part of the document already. */
  | 'repeat'
  /** Of an exact update that is not applied now: what it is told once the document is written under this ballot. */
  | Rewrite
  /** It succeeds unwritten. */
  | 'no-effect'
  | 'apply'

/** What the changes of one write are judged by. */
export interface Grounds extends Stored {
  /** All siblings of the object, and those that its document was made of. */
  readonly siblings: readonly Sibling[]
  readonly versions: readonly Sibling[]
  /** A majority of the owners was read, or one of this zone. */
  readonly hasReadMajority: boolean
  /** If no owner was read: the refusal of changes that remove something, or need a document and find none. */
  readonly unread: Failure | undefined
  /** How many names the document remembers. */
  readonly keptNames: number
  readonly isExact: boolean
  /** The orders that one of the siblings is known to have applied, with a name or without. */
  readonly applied: readonly ChangeOrder[]
}

/** The write, as far as its earlier changes have made it. */
export interface Draft {
  readonly document: Document
  readonly isChanged: boolean
  /** True if a read would return what the update has read. */
  isAsRead(update: { readonly digest: string; readonly seen?: string | undefined }): boolean
}

export function verdictOf(order: ChangeOrder, grounds: Grounds, draft: Draft): Verdict {
  const { change, operation, readContext } = order
  if (grounds.applied.includes(order)) return ofRepeat(order, grounds, draft)
  const remembered = rememberedContent(grounds.object, order)
  if (remembered !== undefined) return isOtherWrite(order, remembered, grounds) ? OPERATION_REUSED : 'repeat'
  if (operation.length > 0 && knowsName(draft.document, nameOf(operation)))
    return ofRepeat(order, grounds, draft)
  if (mayHaveLostName(order, grounds)) return REPEAT_TOO_LATE
  // A retry has been answered, so this attempt is late, or that one was dropped. Either way its client may have gone on.
  if (grounds.object.length > 0 && hasRetryMark(grounds.object, attemptName(order, grounds.isExact)))
    return (grounds.isExact && asUncounted(order, grounds, draft)) || REPEAT_TOO_LATE
  if (order.mustExist && !grounds.exists && !draft.isChanged)
    return grounds.unread ?? (grounds.isInformed ? NO_DOCUMENT : MAYBE_ELSEWHERE)
  if (order.purges && versionsToPurge([...grounds.versions, ...grounds.tombstones]).length === 0)
    return 'no-effect'
  const unmet = unmetCondition(order, grounds, draft)
  if (unmet === STALE_READ && grounds.isExact) return asUncounted(order, grounds, draft) ?? unmet
  if (unmet !== undefined) return unmet
  if (readContext === undefined && isGoneSinceRead(change, grounds))
    return losesNothing(order, grounds.nowMs) ? 'no-effect' : GONE_SINCE_READ
  // A node that is cut off may lack a document whose expiry the removal extends.
  const mayExtend = order.expiryMs !== undefined && !grounds.hasReadMajority
  const isMissing = grounds.isNew && !draft.isChanged
  return isMissing && isRemoval(change) && !mayExtend ? 'no-effect' : 'apply'
}

/** An update may have run again, so only its client's digest tells its runs apart. */
function isOtherWrite({ change, content }: ChangeOrder, remembered: number, { isExact }: Grounds): boolean {
  if (change.update !== undefined && isByClient(content)) return !isSameRun(remembered, content)
  return !isExact && differ(remembered, content)
}

/** For an order whose name the document has. */
function ofRepeat(order: ChangeOrder, grounds: Grounds, draft: Draft): Verdict {
  if (!grounds.isExact) return 'repeat'
  const run = runName(order)
  const isOwn = run === undefined || knowsName(draft.document, nameOf(run))
  return mayRewrite(grounds, draft) ? { refusal: isOwn ? undefined : OPERATION_REUSED } : STALE_READ
}

/** For an exact update whose name the document would have, and has not. Only a repeat needs to know that for sure. */
function asUncounted({ ageMs, operation }: ChangeOrder, grounds: Grounds, draft: Draft): Rewrite | undefined {
  return ageMs !== undefined && operation.length > 0 && mayRewrite(grounds, draft)
    ? { refusal: NONE_COUNTED }
    : undefined
}

/** A rewrite must hold all values of the key. A failed update that it drops may have replaced any of them. */
function mayRewrite({ exists, isNew, siblings, versions }: Grounds, { isChanged }: Draft): boolean {
  const holdsAll = isNew
    ? siblings.length === 1
    : siblings.every((one) => one.tombstone || versions.includes(one))
  return isChanged || (exists && holdsAll && versions.every(isDocument))
}

/** The second name of an exact update that comes with its client's digest: that of this run. */
export function runName({ operation, content }: ChangeOrder): Uint8Array | undefined {
  return isByClient(content) ? Buffer.concat([operation, Buffer.from(` ${content}`)]) : undefined
}

/** What the mark of a retry names. The next run of an exact update may have the same operation, and must not meet it. */
export function attemptName({ operation, content, change }: ChangeOrder, isExact: boolean): Uint8Array {
  return isExact ? Buffer.concat([operation, Buffer.from(` ${content} ${change.update?.digest}`)]) : operation
}

function unmetCondition(
  { change, readContext }: ChangeOrder,
  grounds: Grounds,
  draft: Draft,
): Failure | undefined {
  if (grounds.unread !== undefined && removesAnything(change)) return grounds.unread
  const refusal = readContext && refusalForLife(readContext, change, grounds)
  const { digest, seen } = change.update ?? {}
  return refusal ?? (digest === undefined || draft.isAsRead({ digest, seen }) ? undefined : STALE_READ)
}

/** True for the retry of a change that may be part of the document, or deleted, although its name is not there. */
function mayHaveLostName({ ageMs, wallMs, change, readContext }: ChangeOrder, grounds: Grounds): boolean {
  if (ageMs === undefined) return false
  const { object, document, versions, siblings, keptNames } = grounds
  const sinceMs = wallMs - ageMs - limits.repeatClockMarginMs
  // It has read no document, and the one that it created may have been deleted and collected by now.
  if (grounds.isExact && ageMs >= limits.gcAfterMs && (readContext ?? change.update?.seen) === undefined)
    return true
  // An update must not take an expired document, or its successor, for proof that it has not counted.
  if (
    grounds.isExact &&
    object.length > 0 &&
    hasEndedSince(sinceMs, objectClock(object), siblings, grounds.nowMs)
  )
    return true
  if (mayHaveForgotten(document, sinceMs, keptNames)) return true
  // A delete may drop names too. The repeat would bring back what it removed.
  const isDelete = (sibling: Sibling) => sibling.tombstone && (!isTouch(sibling) || hasRemains(sibling))
  if (siblings.some((sibling) => isDelete(sibling) && sibling.wallMs >= sinceMs)) return true
  // A put drops all names, and may keep the counts that its writer had read.
  const isOlder = versions.some((version) => version.wallMs < sinceMs) || hasNameBefore(document, sinceMs)
  const wasPut = document.origin !== 0 || document.puts.length > 0 || !versions.every(isDocument)
  return wasPut && !isOlder
}

const NO_DOCUMENT: Failure = {
  status: 'error',
  code: 'NOT_FOUND',
  message: 'The document does not exist, and this change may not create it; nothing was written.',
}

export const MAYBE_ELSEWHERE: Failure = {
  status: 'error',
  code: 'QUORUM_UNMET',
  message:
    'Too few owners of the key answered to tell whether the document exists, and this change may not create it; nothing was written.',
  begun: false,
}
