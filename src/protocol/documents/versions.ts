/**
 * The versions of a document among the siblings of an object. The kernel merges them like any values. Readers are shown
 * their join, and the next change replaces them with one version.
 */
import { RotundaError } from '../../common/errors.js'
import {
  type Attributes,
  decodeAttributes,
  decodeObject,
  encodeAttributes,
  hasConflict,
  KernelError,
  liveCount,
  type Sibling,
  siblingCount,
  siblingVisibilities,
  VISIBILITY,
  visibleObject,
  withSiblings,
} from '../../kernel/index.js'
import { withoutDeletedUpdates } from '../updates/blind-deletes.js'
import { withExpiredAsRemains } from './deletes/missed-deletes.js'
import { markOf } from './document.js'
import {
  type Content,
  DOCUMENT_ATTRIBUTES,
  DOCUMENT_TYPE,
  documentsAmong,
  hasRemains,
  isDocument,
  newestOf,
  type Versions,
} from './origins.js'
import { withTrueExpiry } from './shared-expiry.js'
import { showDocument } from './show.js'
import { seenText } from './updates/update.js'

export interface Shown extends Sibling {
  /** Of a document: for the operator `update`. */
  readonly seen?: string | undefined
}

/** The attributes with which a document without meta is shown. */
export const SHOWN_ATTRIBUTES = typed('application/json', [])

function typed(contentType: string, meta: Attributes['meta']): Uint8Array {
  return encodeAttributes({ contentType, contentEncoding: '', meta })
}

/** The attributes of a document's version, with the meta of the value that it replaces. */
export function documentAttributes(replaced: Content | undefined): Uint8Array {
  if (replaced === undefined) return DOCUMENT_ATTRIBUTES
  return isDocument(replaced)
    ? replaced.attributes
    : typed(DOCUMENT_TYPE, decodeAttributes(replaced.attributes).meta)
}

/** A document lives as long as any of its versions. Undefined: for ever. */
export function lastExpiryMs(versions: readonly Sibling[]): number | undefined {
  const lastMs = Math.max(...versions.map(({ expiryMs }) => expiryMs ?? Number.POSITIVE_INFINITY))
  return Number.isFinite(lastMs) ? lastMs : undefined
}

/**
 * The live siblings as readers see them: all versions of a document become one, with its JSON as the value and the
 * type `application/json`. Other values stay beside it. `versionsOf` in src/server/values.ts calls this.
 */
export function showDocuments<Version extends Sibling>(
  live: readonly Version[],
  tombstones: readonly Sibling[] = [],
): readonly (Version | Shown)[] {
  if (!live.some(isDocument)) return live
  const documents = documentsAmong([...live, ...tombstones])
  if (live.length === 1 && documents[0]?.isDeleted === false) return shown(documents[0])
  return live.flatMap((sibling) => {
    const versions = documents.find(({ siblings }) => siblings.includes(sibling))
    if (versions === undefined) return [sibling]
    return sibling === versions.siblings[0] && !versions.isDeleted ? shown(versions) : []
  })
}

/** A client may put any bytes under the type of documents. They are shown as they are. */
function shown(versions: Versions): readonly Shown[] {
  const newest = newestOf(versions.siblings)!
  try {
    const value = showDocument(versions.joined)
    const hasMeta = newest.attributes.length > DOCUMENT_ATTRIBUTES.length
    const attributes = hasMeta
      ? typed('application/json', decodeAttributes(newest.attributes).meta)
      : SHOWN_ATTRIBUTES
    const seen = seenText(versions.joined)
    return [{ seen, ...newest, expiryMs: lastExpiryMs(versions.siblings), attributes, value }]
  } catch (error) {
    if (error instanceof KernelError || error instanceof RotundaError) return versions.siblings
    throw error
  }
}

/** The values without their copies, and the tombstones that have remains. */
function shownSiblings(object: Uint8Array): { live: Sibling[]; remains: Sibling[] } {
  const { siblings } = decodeObject(object)
  const visibilities = new Uint8Array(siblings.length)
  siblingVisibilities(object, visibilities)
  const live = siblings.filter(({ tombstone }, at) => !tombstone && visibilities[at] === VISIBILITY.SHOWN)
  return { live, remains: siblings.filter(hasRemains) }
}

/** The values that a read of a stored object returns, one after the other. */
export function shownBytes(stored: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  if (stored.length === 0) return stored
  const { live, remains } = shownSiblings(visibleVersions(stored, nowMs, newest))
  return Buffer.concat(showDocuments(live, remains).map(({ value }) => value))
}

/** True if a reader is shown several values. Versions of one document are no conflict. */
export function showsConflict(object: Uint8Array): boolean {
  if (!hasConflict(object)) return false
  const { live, remains } = shownSiblings(object)
  const documents = documentsAmong([...live, ...remains])
  return documents.reduce((count, versions) => count - versions.siblings.length + 1, live.length) > 1
}

/**
 * The kernel's `visibleObject`, except for documents: their versions expire together, `newest` keeps them all, and a
 * document of which a delete has left nothing is hidden. So is an update that a blind delete has ended.
 */
export function visibleVersions(stored: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  if (siblingCount(stored) < 2) return visibleObject(withTrueExpiry(stored), nowMs, false)
  const object = withExpiredAsRemains(withTrueExpiry(withoutDeletedUpdates(stored)), nowMs)
  const visible = visibleObject(object, nowMs, newest)
  const chosen = decodeObject(visible).siblings.find(isDocument)
  if (chosen === undefined) return visible
  const unexpired = newest ? visibleObject(object, nowMs, false) : visible
  const documents = documentsAmong(decodeObject(unexpired).siblings)
  if (!newest) {
    const hidden = marksOf(documents.filter(({ isDeleted }) => isDeleted))
    return hidden.size === 0 ? visible : withSiblings(visible, ({ dot }) => !hidden.has(markOf(dot)))
  }
  const own = documents.find((versions) => marksOf([versions]).has(markOf(chosen.dot)))
  if (own === undefined) return visible
  const kept = marksOf(own.isDeleted ? [] : [own])
  return withSiblings(unexpired, ({ tombstone, dot }) => tombstone || kept.has(markOf(dot)))
}

function marksOf(documents: readonly Versions[]): Set<number> {
  return new Set(documents.flatMap(({ siblings }) => siblings.map(({ dot }) => markOf(dot))))
}

/** True if the object has no value, or only versions of a document of which a delete has left nothing. GC takes both. */
export function isDeleted(object: Uint8Array): boolean {
  const live = liveCount(object)
  if (live === 0 || live === siblingCount(object)) return live === 0
  const { siblings } = decodeObject(object)
  const [versions] = siblings.some(hasRemains) ? documentsAmong(siblings) : []
  return versions?.siblings.length === live && versions.isDeleted
}
