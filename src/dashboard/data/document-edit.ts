/**
 * Writes to a key that holds a document. A put would become a sibling of every change that it has not seen, and the
 * application could then not read the key. So an edit is the operator `update`, and siblings are resolved by `replaceAll`.
 */

import { concatBytes } from '../../client/codecs.js'
import { MAX_CHANGE_BYTES } from '../../client/documents/document-writer.js'
import { checkSize, RotundaError } from '../../client/errors.js'
import { isJson } from '../../common/encoding/json-scan.js'
import { md5Hex } from '../../common/encoding/md5.js'
import { changedFields, rebased } from './draft.js'
import { type Found, isSameVersion, read, type Ttl, type Version, write } from './keys.js'
import { textIn } from './value-text.js'

/** An attempt to resolve siblings fails if a change arrives between its read and its write. */
const ATTEMPTS = 10

/** What the user has made of one version of a read. */
export interface DocumentEdit {
  readonly seen: Found
  readonly version: Version
  /** A JSON object. */
  readonly text: string
  readonly ttl: Ttl | undefined
  /** Overwrites what others have changed since. */
  readonly isForced: boolean
}

/** The write would undo a change that the user has not seen. */
export class OverlapError extends Error {}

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

/** False if the key is no longer the document that was read, or the edit is too large for a change. Throws OverlapError. */
export async function writeDocument(edit: DocumentEdit): Promise<boolean> {
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    const now = await read(edit.seen.bucket, edit.seen.key)
    if (!isStillDocument(edit.seen, now)) return false
    try {
      await (now.versions.length === 1 ? update(edit, now) : resolve(edit, now))
      return true
    } catch (error) {
      if (!(error instanceof RotundaError) || error.isIndeterminate) throw error
      if (error.code === 'TOO_LARGE') return false
      if (error.code === 'DOCUMENT_CHANGED') throw new OverlapError(error.message)
      // Only an exact merge needs a majority of the owners. The user may still overwrite.
      if (error.code === 'QUORUM_UNMET' && now.versions.length > 1 && !edit.isForced)
        throw new OverlapError('Too few owners of the key answer to merge its siblings exactly.')
      if (error.code !== 'STALE_READ') throw error
    }
  }
  throw new OverlapError('The document changes too fast to merge its siblings exactly.')
}

/** True if both have a document, and the same values beside it. */
export function isStillDocument(seen: Found, now: Found): boolean {
  const isKnown = (version: Version) =>
    seen.versions.some((one) => (one.document && version.document) || isSameVersion(one, version))
  const isAsMany = seen.versions.length === now.versions.length
  return isAsMany && hasDocument(seen) && hasDocument(now) && now.versions.every(isKnown)
}

function update({ seen, version, text, ttl, isForced }: DocumentEdit, now: Found): Promise<void> {
  const base = textIn(version.value)!
  if (!isForced && rebased(base, text, textIn(now.versions[0]!.value)!) === undefined)
    throw new OverlapError('Another client has changed a field that you have edited.')
  const [from, to] = changedFields(base, text)
  // The older context makes the write fail if the document was deleted and created again.
  const ofRead = JSON.stringify({ context: (isForced ? now : seen).context, seen: now.seen })
  return change(now, `{"update":{"from":${from},"to":${to},${ofRead.slice(1)}}`, { ttl })
}

function resolve({ seen, version, text, ttl, isForced }: DocumentEdit, now: Found): Promise<void> {
  const changed = now.versions.filter((one) => !seen.versions.some((old) => isSameVersion(old, one)))
  // Only the chosen version's own changes can be carried along.
  const isOwn =
    changed.length === 1 && version.document && !now.versions.some((one) => isSameVersion(one, version))
  const own = isOwn ? rebased(textIn(version.value)!, text, textIn(changed[0]!.value)!) : undefined
  const merged = changed.length === 0 ? text : own
  if (isForced)
    return change(now, `{"replaceAll":${merged ?? text}}`, { ttl: ttl ?? ttlLeft(now), create: false })
  if (merged === undefined) throw new OverlapError('The document has changes that your value lacks.')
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
  const value = new TextEncoder().encode(json)
  checkSize('a change', value.length, MAX_CHANGE_BYTES)
  return write(found, { op: 'change', value, contentType: 'application/json', ordered: true, ...options })
}
