/**
 * Which versions among the siblings of an object are one document, and what its tombstones have removed from them.
 *
 * A put may hold the counts of the document that it replaces, as plain numbers. Joined, they would count twice. So a
 * document that began from a put has that put as its *origin*, and versions of different origins stay apart, unless
 *
 * - the put was removed, by a delete or by `replaceAll`. Its fields go, and the version has no origin any more. A
 *   conditional put (conditional-put.ts) is also removed by a delete that has not seen it;
 * - or a version without an origin began after the put, which therefore cannot hold its counts. That happens where a
 *   backup is restored beside a newer document, or a fallback takes a change without having the document.
 */
import { limits } from '../../common/limits.js'
import { decodeAttributes, encodeAttributes, KernelError, type Sibling } from '../../kernel/index.js'
import { afterDeletes, creatorsOf, hasMissedDelete, isConditionalPut } from './deletes/deletes.js'
import { type Document, EMPTY_DOCUMENT, markOf, NEVER_MS, type Put } from './document.js'
import { decodeCarried, decodeDocument, originOf } from './encoding/format.js'
import { joinDocuments } from './join.js'
import { withoutRepeats } from './names.js'
import { afterFailedUpdates, keeperOfPuts } from './updates/failed-updates.js'

/** The content type under which versions are stored. */
export const DOCUMENT_TYPE = 'application/vnd.rotunda.document'

export const DOCUMENT_ATTRIBUTES = encodeAttributes({
  contentType: DOCUMENT_TYPE,
  contentEncoding: '',
  meta: [],
})

export type Content = Pick<Sibling, 'value' | 'attributes'>

export function isDocument({ attributes, value }: Content): boolean {
  for (let at = 0; at < DOCUMENT_ATTRIBUTES.length; at++)
    if (attributes[at] !== DOCUMENT_ATTRIBUTES[at]) return false
  return originOf(value) !== undefined
}

export function hasRemains(sibling: Sibling): boolean {
  return sibling.tombstone && decodeCarried(sibling.attributes).remains.length > 0
}

/** True if the value begins like a JSON object. It does not parse the rest. */
export function mayBeJsonObject({ value, attributes }: Content): boolean {
  return beginsLikeJsonObject(value) && decodeAttributes(attributes).contentEncoding === ''
}

const BEFORE_JSON = [0x20, 0x0a, 0x0d, 0x09, 0xef, 0xbb, 0xbf]

/** Spaces and a byte-order mark may come first. */
export function beginsLikeJsonObject(value: Uint8Array): boolean {
  let at = 0
  while (BEFORE_JSON.includes(value[at]!)) at++
  return value[at] === 0x7b
}

export function putOf({ dot, wallMs, expiryMs = NEVER_MS }: Sibling): Put {
  return { id: markOf(dot), wallMs, expiryMs, isRemoved: false, isDeleted: false }
}

/** What a version holds, or the remains in a tombstone. Undefined for other siblings, and for malformed bytes. */
export function documentIn(sibling: Sibling): Document | undefined {
  const bytes = hasRemains(sibling)
    ? decodeCarried(sibling.attributes).remains
    : isDocument(sibling) && sibling.value
  if (bytes === false) return undefined
  try {
    const document = decodeDocument(bytes)
    const { origin, puts } = document
    if (origin === 0 || puts.length > 0) return document
    // 0.2.0 recorded no puts. The origin stands for the dot, and the put was not later than this version.
    return {
      ...document,
      puts: [{ id: origin, wallMs: sibling.wallMs, expiryMs: NEVER_MS, isRemoved: false, isDeleted: false }],
    }
  } catch (error) {
    if (error instanceof KernelError) return undefined
    throw error
  }
}

/** The versions of one document. */
export class Versions<Version extends Sibling = Sibling> {
  readonly siblings: readonly Version[]
  readonly #parts: readonly Document[]
  #joined: Document | undefined

  /** `parts` are their documents, and then the remains of all tombstones. */
  constructor(siblings: readonly Version[], parts: readonly Document[]) {
    this.siblings = siblings
    this.#parts = parts
  }

  /** Throws KernelError for malformed bytes. */
  get joined(): Document {
    this.#joined ??= joinAll(this.#parts)
    return this.#joined
  }

  /** True if a concurrent delete has left nothing. Readers then find the document missing. */
  get isDeleted(): boolean {
    try {
      return this.#parts.length > this.siblings.length && this.joined.root.fields.isEmpty
    } catch (error) {
      if (error instanceof KernelError) return false
      throw error
    }
  }
}

/** The documents among the siblings, which should include the tombstones. Without a conflict there is at most one. */
export function documentsAmong<Version extends Sibling>(siblings: readonly Version[]): Versions<Version>[] {
  const only = siblings.length === 1 && !siblings[0]!.tombstone ? documentIn(siblings[0]!) : undefined
  if (only !== undefined && (only.origin === 0 || !only.puts.some(({ isRemoved }) => isRemoved)))
    return [new Versions(siblings, [only])]
  const stored = siblings.flatMap((sibling) => {
    const document = documentIn(sibling)
    return document === undefined ? [] : [{ sibling, document }]
  })
  const documents = stored.map(({ document }) => document)
  const all = stored.map(({ sibling, document }) => {
    const keeper = keeperOfPuts(document, documents)
    // The document keeps the origin 0, so it has seen no field of the put, and removes none.
    if (keeper === undefined) return { sibling, document, origin: document.origin }
    return { sibling, document: { ...document, puts: keeper.puts }, origin: keeper.origin }
  })
  const removed = new Set(all.flatMap(({ document }) => document.puts.flatMap(idIfRemoved)))
  const remains = all.flatMap(({ sibling, document }) => (sibling.tombstone ? [document] : []))
  const versions = all.flatMap(({ sibling, document, origin }) => {
    if (sibling.tombstone) return []
    const isGone = origin !== 0 && document.puts.every(({ id }) => removed.has(id))
    const hasLost = all.some((other) => losesPutTo(document, other.document))
    return [{ sibling, document, origin: isGone || hasLost ? 0 : origin }]
  })
  const begunFromPut = versions.filter(({ origin }) => origin !== 0)
  const putMs = Math.max(...begunFromPut.flatMap(({ document }) => document.puts.map(({ wallMs }) => wallMs)))
  const [first] = begunFromPut
  const onlyOrigin = begunFromPut.every(({ origin }) => origin === first?.origin) ? (first?.origin ?? 0) : 0
  const ownGroupOf = ({ origin, document }: (typeof versions)[number]) =>
    origin === 0 && document.begunMs > putMs + limits.repeatClockMarginMs ? onlyOrigin : origin
  // On its own, a version that has lost its put would be shown as an empty sibling.
  const groupOf = (version: (typeof versions)[number]) => {
    const winners = versions.filter(({ document }) => losesPutTo(version.document, document))
    return ownGroupOf(winners.find(({ origin }) => origin !== 0) ?? winners[0] ?? version)
  }
  return [...new Set(versions.map(groupOf))].map((group) => {
    const own = versions.filter((version) => groupOf(version) === group)
    const parts = own.map(({ document, origin }) => (origin === 0 ? withoutOrigin(document) : document))
    return new Versions(
      own.map(({ sibling }) => sibling),
      [...parts, ...remains],
    )
  })
}

/** True if the document began from a conditional put, and `other` records a delete that it has missed. */
function losesPutTo(document: Document, other: Document): boolean {
  return document.puts.some(isConditionalPut) && hasMissedDelete(creatorsOf(document), creatorsOf(other))
}

function idIfRemoved({ id, isRemoved }: Put): number[] {
  return isRemoved ? [id] : []
}

/** Throws KernelError for malformed bytes. */
export function joinAll(documents: readonly Document[]): Document {
  if (documents.length <= 1) return documents[0] ?? EMPTY_DOCUMENT
  return withoutRepeats(afterFailedUpdates(afterDeletes(documents)).reduce(joinDocuments))
}

/** Without the fields that were put. Malformed bytes stay as they are, and fail where they are used. */
function withoutOrigin(document: Document): Document {
  if (document.origin === 0) return document
  const puts = document.puts.map(removedPut)
  try {
    return {
      ...joinDocuments(document, { ...EMPTY_DOCUMENT, origin: document.origin }),
      origin: 0,
      puts,
      expiry: document.expiry,
    }
  } catch (error) {
    if (error instanceof KernelError) return document
    throw error
  }
}

function removedPut(put: Put): Put {
  return { ...put, wallMs: 0, isRemoved: true }
}

/**
 * All that the siblings hold as one document without an origin, for a write that removes it all. Throws KernelError for
 * malformed bytes.
 */
export function documentToRemove(siblings: readonly Sibling[]): Document {
  const joined = joinAll(siblings.flatMap((sibling) => documentIn(sibling) ?? []).map(withoutOrigin))
  const puts = siblings.filter((sibling) => !isDocument(sibling) && mayBeJsonObject(sibling)).map(putOf)
  return { ...joined, puts: [...joined.puts, ...puts.map(removedPut)].slice(-limits.documentPuts) }
}

/** The one written last, as `resolve: newest` chooses it. Siblings come sorted by dot. */
export function newestOf<Version extends Sibling>(siblings: readonly Version[]): Version | undefined {
  if (siblings.length === 0) return undefined
  return siblings.reduce((newest, sibling) => (sibling.wallMs >= newest.wallMs ? sibling : newest))
}
