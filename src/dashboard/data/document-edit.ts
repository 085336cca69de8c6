/**
 * Writes to a key that holds a document. A put would become a sibling of every change that it has not seen, and the
 * application could then not read the key. So an edit is the operator `update`, and siblings are resolved by `replaceAll`.
 * What no change can hold is put, on the condition that the key is as it was just read.
 */

import { concatBytes, jsonText, parseJson } from '../../client/codecs.js'
import { updateText } from '../../client/documents/document-update.js'
import { MAX_CHANGE_BYTES } from '../../client/documents/document-writer.js'
import { checkSize, RotundaError } from '../../client/errors.js'
import { isJson } from '../../common/encoding/json-scan.js'
import { md5Hex } from '../../common/encoding/md5.js'
import { changedFields, rebased } from './draft.js'
import { type Found, isSameVersion, read, replace, type Ttl, type Version, write } from './keys.js'
import { textIn } from './value-text.js'

/** An exact attempt fails if a change arrives between its read and its write. */
const ATTEMPTS = 10
const JSON_TYPE = 'application/json'
const encoder = new TextEncoder()

/** What the user has made of one version of a read. */
export interface DocumentEdit {
  readonly seen: Found
  readonly version: Version
  /** A JSON object. */
  readonly text: string
  readonly ttl: Ttl | undefined
  /** Overwrites what others have changed since. */
  readonly isForced: boolean
  /** Puts a value that no change can hold without the condition. */
  readonly mayMakeSibling: boolean
}

/** The write would undo a change that the user has not seen. */
export class OverlapError extends Error {}

/** The write is too large for a change, and can only be put at the risk of a sibling. */
export class InexactPutError extends OverlapError {}

export function hasDocument({ versions }: Found): boolean {
  return versions.some(({ document }) => document)
}

/** Undefined unless the value is a JSON object, and can thus be a document. */
export function objectText(value: Uint8Array): string | undefined {
  const text = textIn(value)
  return text?.trimStart().startsWith('{') && isJson(text) ? text : undefined
}

/** The sibling that expires last, or one that never does. */
export function lastToExpire({ versions }: Found): Version {
  const endMs = ({ expiresAt }: Version) => (expiresAt ? Date.parse(expiresAt) : Number.POSITIVE_INFINITY)
  return versions.reduce((last, one) => (endMs(one) > endMs(last) ? one : last))
}

/** False if the key is no longer the document that was read. Throws OverlapError. */
export async function writeDocument(edit: DocumentEdit): Promise<boolean> {
  let isPut = false
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    const now = await read(edit.seen.bucket, edit.seen.key)
    if (!isStillDocument(edit.seen, now)) return false
    const merged = mergedText(edit, now)
    try {
      if (isPut) await put(edit, now, merged)
      else await (now.versions.length === 1 ? update(edit, now) : resolve(edit, now, merged))
      return true
    } catch (error) {
      if (!(error instanceof RotundaError) || error.isIndeterminate) throw error
      if (error.code === 'DOCUMENT_CHANGED') throw new OverlapError(error.message)
      // Only an exact merge needs a majority of the owners. The user may still overwrite.
      if (error.code === 'QUORUM_UNMET' && isPut && !edit.mayMakeSibling)
        throw new InexactPutError(`${WHOLE}, and too few of its owners answer to do that exactly.`)
      if (error.code === 'QUORUM_UNMET' && now.versions.length > 1 && !edit.isForced)
        throw new OverlapError('Too few owners of the key answer to merge its siblings exactly.')
      if (error.code === 'TOO_LARGE' && !isPut) isPut = true
      else if (error.code !== 'STALE_READ') throw error
    }
  }
  if (isPut) throw new InexactPutError(`${WHOLE}, and it changes too fast to do that exactly.`)
  throw new OverlapError('The document changes too fast to merge its siblings exactly.')
}

const WHOLE = 'This edit is so large that the whole document must be written'

/** True if both have a document, and the same values beside it. */
export function isStillDocument(seen: Found, now: Found): boolean {
  const isKnown = (version: Version) =>
    seen.versions.some((one) => (one.document && version.document) || isSameVersion(one, version))
  const isAsMany = seen.versions.length === now.versions.length
  return isAsMany && hasDocument(seen) && hasDocument(now) && now.versions.every(isKnown)
}

/** The user's text with what others have changed since. Throws OverlapError if it would undo some of that unasked. */
function mergedText({ seen, version, text, isForced }: DocumentEdit, now: Found): string {
  const onto = ({ value }: Version) => rebased(textIn(version.value)!, text, textIn(value)!, isForced)
  if (now.versions.length === 1) {
    const merged = onto(now.versions[0]!)
    if (merged === undefined && !isForced)
      throw new OverlapError('Another client has changed a field that you have edited.')
    return merged ?? text
  }
  const changed = now.versions.filter((one) => !seen.versions.some((old) => isSameVersion(old, one)))
  // Only the chosen version's own changes can be carried along.
  const isOwn =
    changed.length === 1 && version.document && !now.versions.some((one) => isSameVersion(one, version))
  const merged = changed.length === 0 ? text : isOwn ? onto(changed[0]!) : undefined
  if (merged === undefined && !isForced)
    throw new OverlapError('The document has changes that your value lacks.')
  return merged ?? text
}

async function update({ seen, version, text, ttl, isForced }: DocumentEdit, now: Found): Promise<void> {
  const [from, to] = changedFields(textIn(version.value)!, text)
  // The older context makes the write fail if the document was deleted and created again.
  const ofRead = { context: (isForced ? now : seen).context, seen: now.seen }
  try {
    await change(now, `{"update":{"from":${from},"to":${to},${JSON.stringify(ofRead).slice(1)}}`, { ttl })
  } catch (error) {
    // The brief form leaves out old texts and untouched elements. It is made of parsed JSON, which may round numbers.
    const isTooLarge = error instanceof RotundaError && error.code === 'TOO_LARGE' && !error.isIndeterminate
    if (!isTooLarge || [from, to].some((json) => jsonText(parseJson(json)) !== json)) throw error
    await change(now, updateText(encoder.encode(from), encoder.encode(to), ofRead, true)!, { ttl })
  }
}

function put({ version, ttl, mayMakeSibling }: DocumentEdit, now: Found, merged: string): Promise<void> {
  const { expiresAt } = lastToExpire(now)
  const whole = { value: encoder.encode(merged), contentType: JSON_TYPE, meta: version.meta, expiresAt }
  return replace(now, whole, ttl, { seen: now.seen || 'none', ifUnchanged: !mayMakeSibling })
}

function resolve({ seen, ttl, isForced }: DocumentEdit, now: Found, merged: string): Promise<void> {
  if (isForced) return change(now, `{"replaceAll":${merged}}`, { ttl: ttl ?? ttlLeft(now), create: false })
  const digest = md5Hex(concatBytes(now.versions.map(({ value }) => value)))
  const condition = JSON.stringify({ from: {}, to: {}, context: seen.context, digest })
  return change(now, `{"replaceAll":${merged},"update":${condition}}`, { ttl })
}

/** Without a digest, `replaceAll` would drop the expiry. */
function ttlLeft(found: Found): Ttl {
  const { expiresAt } = lastToExpire(found)
  return expiresAt === undefined ? 'none' : (Date.parse(expiresAt) - Date.now()) / 1_000
}

/** As text, so that long numbers keep their digits. Ordered, so that it takes its turn among exact updates. */
function change(found: Found, json: string, options: object): Promise<void> {
  const value = encoder.encode(json)
  checkSize('a change', value.length, MAX_CHANGE_BYTES)
  return write(found, { op: 'change', value, contentType: JSON_TYPE, ordered: true, ...options })
}
