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
  type Sibling,
  siblingCount,
  siblingVisibilities,
  VISIBILITY,
  visibleObject,
  withSiblings,
} from '../../kernel/index.js'
import type { Document } from './document.js'
import { decodeDocument, originOf } from './format.js'
import { joinDocuments } from './join.js'
import { withoutRepeats } from './names.js'
import { showDocument } from './show.js'

/** The content type under which versions are stored. */
export const DOCUMENT_TYPE = 'application/vnd.rotunda.document'

const STORED = typed(DOCUMENT_TYPE, [])
const SHOWN = typed('application/json', [])

function typed(contentType: string, meta: Attributes['meta']): Uint8Array {
  return encodeAttributes({ contentType, contentEncoding: '', meta })
}

/** The attributes of a document's version, with the meta of the value that it replaces. */
export function documentAttributes(replaced: Sibling | undefined): Uint8Array {
  if (replaced === undefined) return STORED
  return isDocument(replaced)
    ? replaced.attributes
    : typed(DOCUMENT_TYPE, decodeAttributes(replaced.attributes).meta)
}

export function isDocument({ attributes, value }: Sibling): boolean {
  for (let at = 0; at < STORED.length; at++) if (attributes[at] !== STORED[at]) return false
  return originOf(value) !== undefined
}

/** The versions among `siblings` that are joined with `version`, itself included. */
export function versionsWith<Version extends Sibling>(
  version: Sibling,
  siblings: readonly Version[],
): Version[] {
  const origin = originOf(version.value)
  return siblings.filter((other) => isDocument(other) && originOf(other.value) === origin)
}

/** Throws KernelError for malformed bytes. */
export function joinVersions(versions: readonly Sibling[]): Document {
  const joined = versions.map(({ value }) => decodeDocument(value)).reduce(joinDocuments)
  return versions.length > 1 ? withoutRepeats(joined) : joined
}

/** The one written last, as `resolve: newest` chooses it. Siblings come sorted by dot. */
export function newestOf<Version extends Sibling>(siblings: readonly Version[]): Version | undefined {
  if (siblings.length === 0) return undefined
  return siblings.reduce((newest, sibling) => (sibling.wallMs >= newest.wallMs ? sibling : newest))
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
): readonly (Version | Sibling)[] {
  if (!live.some(isDocument)) return live
  return live.flatMap((sibling) => {
    if (!isDocument(sibling)) return [sibling]
    const versions = versionsWith(sibling, live)
    return sibling === versions[0] ? shown(versions) : []
  })
}

/** A client may put any bytes under the type of documents. They are shown as they are. */
function shown(versions: readonly Sibling[]): readonly Sibling[] {
  const newest = newestOf(versions)!
  try {
    const value = showDocument(joinVersions(versions))
    const hasMeta = newest.attributes.length > STORED.length
    const attributes = hasMeta ? typed('application/json', decodeAttributes(newest.attributes).meta) : SHOWN
    return [{ ...newest, expiryMs: lastExpiryMs(versions), attributes, value }]
  } catch (error) {
    if (error instanceof KernelError || error instanceof RotundaError) return versions
    throw error
  }
}

/** True if a reader is shown several values. Versions of one document are no conflict. */
export function showsConflict(object: Uint8Array): boolean {
  if (!hasConflict(object)) return false
  const { siblings } = decodeObject(object)
  const visibilities = new Uint8Array(siblings.length)
  siblingVisibilities(object, visibilities)
  const live = siblings.filter(({ tombstone }, at) => !tombstone && visibilities[at] === VISIBILITY.SHOWN)
  return versionsWith(live[0]!, live).length < live.length
}

/** The kernel's `visibleObject`, except that with `newest` a document keeps all its versions. */
export function visibleVersions(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  const visible = visibleObject(object, nowMs, newest)
  if (!newest || siblingCount(object) < 2) return visible
  const chosen = decodeObject(visible).siblings.find(isDocument)
  if (chosen === undefined) return visible
  const isKept = (sibling: Sibling) => sibling.tombstone || versionsWith(chosen, [sibling]).length > 0
  return withSiblings(visibleObject(object, nowMs, false), isKept)
}
