/**
 * The put of an update that cannot be a change, because it merges siblings or is too large for one.
 *
 * It replaces what its context covers and is a sibling of other writes, like any put. But its JSON is stored as a document
 * that has just begun from that put, and has inherited the creators (deletes.ts) of the key's values. A delete of any of
 * them removes the put (origins.ts).
 *
 * `replaceAll` cannot serve: it would drop the writes since the read, and one of two concurrent updates.
 */
import { type Failure, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { coveredBy, coversContext, decodeObject, objectClock, type Sibling } from '../../kernel/index.js'
import { creatorsOf, hasMissedDelete, isConditionalPut, isLive, joinCreators } from './deletes/deletes.js'
import { isTouch } from './deletes/tombstone.js'
import { type Creator, EMPTY_DOCUMENT, hashOf, NEVER_MS } from './document.js'
import { encodeDocument } from './encoding/format.js'
import { fieldsOfPut, isJsonObject } from './encoding/json-text.js'
import { storedLife } from './lives.js'
import { type Content, documentIn, hasRemains, mayBeJsonObject, putOf } from './origins.js'
import { GONE_SINCE_READ } from './updates/stale-reads.js'
import { Seen } from './updates/update.js'
import { mayHaveMissedDelete } from './updates/without-context.js'
import { MAYBE_ELSEWHERE } from './verdict.js'
import { documentAttributes } from './versions.js'

export interface ConditionalPut extends Content {
  readonly context: Uint8Array
  /** Of the update's read. A read of siblings or of a plain value has none, and any text stands for that. */
  readonly seen: string
  readonly operation?: Uint8Array | undefined
  readonly wallMs: number
  readonly expiryMs?: number | undefined
  readonly maxValueBytes: number
}

/**
 * What to store, given the versions that a read shows now. A value that no document can hold stays as it is. Attempts that
 * find the same versions give the same bytes, by which the kernel recognises copies.
 */
export function conditionalContent(
  put: ConditionalPut,
  visible: Uint8Array | undefined,
  isSloppy: boolean,
): Content | Failure {
  const siblings = visible?.length ? decodeObject(visible).siblings : []
  const live = siblings.filter(({ tombstone }) => !tombstone)
  // A value that has expired brings nothing back.
  if (live.length === 0 && (put.expiryMs || NEVER_MS) <= put.wallMs) return put
  if (live.length === 0) {
    const hasAllRead = siblings.length > 0 && coversContext(visible!, put.context) === 1
    return isSloppy && !hasAllRead ? MAYBE_ELSEWHERE : GONE_SINCE_READ
  }
  // Equal updates of one read are one put. An empty context names no read.
  const past = put.context.length > 0 ? put.context : (put.operation ?? Buffer.from(`${put.wallMs}`))
  const id = hashOf(Buffer.concat([past, put.value]))
  const attempt = live.find((sibling) => documentIn(sibling)?.puts.some((other) => other.id === id))
  if (attempt !== undefined && documentIn(attempt)!.terms.length === 0) return attempt

  const covered = coveredBy(put.context, siblings)
  const isReadLeft = covered.some(({ tombstone }) => !tombstone)
  const read = new Seen(EMPTY_DOCUMENT, put.seen).creators
  const known = joinCreators(siblings.flatMap(creatorsIn))
  const hasNewDelete = siblings.some((one) => hasRemains(one) && !isTouch(one) && !covered.includes(one))
  const life = put.context.length > 0 ? storedLife(objectClock(visible!), put.context) : undefined
  const isOtherLife = life
    ? life === 'later' || (life === 'unrelated' && !isSloppy)
    : mayHaveMissedDelete(read, known)
  if (hasNewDelete || (isOtherLife && !isReadLeft && !attempt) || hasMissedDelete(read, known))
    return GONE_SINCE_READ

  const inherited = [...siblings.flatMap(inheritedFrom), ...(isReadLeft ? [] : read)]
  inherited.sort((a, b) => Number(isLive(b)) - Number(isLive(a)))
  const kept = [...new Set(inherited.map(({ id }) => id))].slice(0, limits.inheritedCreators)
  const creators = joinCreators([...known, ...read]).filter(({ id }) => kept.includes(id))
  return asDocument(put, id, creators, Math.max(...live.map(({ wallMs }) => wallMs))) ?? put
}

function creatorsIn(sibling: Sibling): readonly Creator[] {
  const document = documentIn(sibling)
  if (document !== undefined) return creatorsOf(document)
  return mayBeJsonObject(sibling) ? [{ id: putOf(sibling).id, written: 1, deleted: 0 }] : []
}

/** A series of such puts passes on the creators of the first, or their number would grow with each. See `withDelete`. */
function inheritedFrom(sibling: Sibling): readonly Creator[] {
  const document = documentIn(sibling)
  const isSeries = document?.puts.some(isConditionalPut) && document.creators.some(isLive)
  return isSeries ? document!.creators : creatorsIn(sibling)
}

/** `wallMs` is that of the latest value whose counts the put may hold. */
function asDocument(
  put: ConditionalPut,
  id: number,
  creators: Creator[],
  wallMs: number,
): Content | undefined {
  if (!mayBeJsonObject(put) || !isJsonObject(put.value)) return undefined
  const puts = [{ id, wallMs, expiryMs: NEVER_MS, isRemoved: false, isDeleted: false, isConditional: true }]
  try {
    const root = fieldsOfPut(put.value)
    const { value } = encodeDocument({ ...EMPTY_DOCUMENT, origin: id, puts, creators, begunMs: wallMs, root })
    return value.length > put.maxValueBytes ? undefined : { value, attributes: documentAttributes(put) }
  } catch (error) {
    if (error instanceof RotundaError && error.code === 'TOO_LARGE') return undefined
    throw error
  }
}
