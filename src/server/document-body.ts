/** The change of a document as bytes, for HTTP and WebSocket alike. */
import { isUtf8 } from 'node:buffer'
import { RotundaError } from '../common/errors.js'
import { type Change, checkChange, isObject } from '../protocol/documents/change.js'
import { parseExact } from '../protocol/documents/encoding/exact-numbers.js'

/** An object with the operators. */
export const CHANGE_TYPE = 'application/json'
/** The argument of `set` alone (RFC 7396). */
export const MERGE_PATCH_TYPE = 'application/merge-patch+json'

function refuse(sentence: string): never {
  throw new RotundaError('BAD_PARAM', `${sentence}; nothing was written.`)
}

/** The parser for a content type. Both it and this function throw BAD_PARAM; the parser also throws TOO_LARGE. */
export function changeParser(contentType: string): (bytes: Uint8Array) => Change {
  const mediaType =
    contentType === CHANGE_TYPE ? contentType : contentType.split(';')[0]!.trim().toLowerCase()
  if (mediaType === CHANGE_TYPE) return (bytes) => checkChange(jsonIn(bytes))
  if (mediaType === MERGE_PATCH_TYPE) return mergePatchIn
  return refuse(`A change needs the Content-Type ${CHANGE_TYPE} (for operators) or ${MERGE_PATCH_TYPE}`)
}

function mergePatchIn(bytes: Uint8Array): Change {
  const set = jsonIn(bytes)
  if (!isObject(set)) refuse('A document is a JSON object, so its merge patch must be one too')
  return checkChange({ set })
}

/** It drops a byte-order mark, as RFC 8259 allows. */
const utf8 = new TextDecoder()

function jsonIn(bytes: Uint8Array): unknown {
  // JSON begins with ASCII, so these have a 0 in the first character, with or without a mark before it.
  if (bytes.subarray(0, 4).includes(0)) refuse('The change seems to be UTF-16 or UTF-32, and must be UTF-8')
  if (!isUtf8(bytes)) refuse('The change is not UTF-8')
  try {
    return parseExact(utf8.decode(bytes))
  } catch {
    return refuse('The change is not valid JSON')
  }
}
