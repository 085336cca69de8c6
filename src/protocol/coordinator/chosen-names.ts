/**
 * Remembers the operations whose names a caller has chosen, such as the id of a webhook's event. Their repeats may come much
 * later than a client's retries, and by mistake with other content.
 *
 * Each has an *entry* `[time][hash of the name][digest of the content]` among the extensions of the object, like a retry mark
 * (retry-marks.ts). So it outlasts puts and deletes, and no name that a client has made up displaces it.
 */
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { isBytes } from '../../common/values/realms.js'
import { digestOf, extensionsOf, withExtension } from '../../kernel/index.js'
import type { WriteKind } from '../../wire/messages.js'
import type { Change } from '../documents/change.js'
import { stringifyExact } from '../documents/encoding/exact-numbers.js'

export interface Named {
  readonly operation: Uint8Array
  readonly wallMs: number
  /** From `contentOf`. Only with it does the operation get an entry. */
  readonly content?: number | undefined
}

export const OPERATION_REUSED: Failure = { status: 'error', code: 'OPERATION_REUSED' }

const [NAME_AT, CONTENT_AT, ENTRY_BYTES] = [6, 12, 16]
/** A new entry takes one of the `spare` oldest slots, so that concurrent writes seldom take the same. */
export const OF_VALUES = { firstType: 80, kept: 16, spare: 8, bytes: ENTRY_BYTES }
export const OF_CHANGES = { ...OF_VALUES, firstType: 128, kept: limits.documentOperations, spare: 32 }
export const OF_UPDATES = { ...OF_CHANGES, firstType: 416 }
/** The further byte hides these entries from 0.11.0, whose process ends if it finds one for an update of a document. */
export const OF_DOCUMENT_UPDATES = { ...OF_UPDATES, bytes: ENTRY_BYTES + 1 }
/** Added to the remembered digest of an exact update, which no other kind of write repeats. */
const BY_UPDATE = 2 ** 32
/** The lowest bit of a digest. One that a client has given cannot be compared with one of the node's. */
const BY_CLIENT = 1

const MADE_UP = /^[0-9a-z]{21}-[0-9a-z]{1,11}(~combined)?$/
const [DASH, TILDE] = [0x2d, 0x7e]

/** False without a name, and for made-up ones: a forwarder's, the JavaScript client's, and all that end in `~`. */
export function isChosen(name: Uint8Array): boolean {
  if (!name[0] || name.at(-1) === TILDE) return false
  return name[21] !== DASH || !MADE_UP.test(Buffer.from(name.buffer, name.byteOffset, name.length).toString())
}

/** What the runs of one update have in common: the part of a name that the JavaScript client gives all its writes, or the whole. */
export function senderOf(name: Uint8Array): string {
  const text = Buffer.from(name.buffer, name.byteOffset, name.length).toString('latin1')
  return MADE_UP.test(text) ? text.slice(0, 21) : text
}

interface Given {
  readonly operation?: Uint8Array | undefined
  /** The client's digest of what its caller gave. */
  readonly operationDigest?: Uint8Array | undefined
}

/**
 * A digest of 32 bits, for a write that may be a caller's repeat. It leaves out contexts, conditions and expiry, which a true
 * repeat may compute anew. A `replaceAll` has that of a put of its JSON, since a client falls back on that.
 */
export function contentOf(given: Given, kind: WriteKind, what: Uint8Array | Change): number | undefined {
  const { operation, operationDigest } = given
  if (operation === undefined || (operationDigest === undefined && !isChosen(operation))) return undefined
  const digest = Buffer.from(digestOf(operationDigest ?? bytesOf(kind, what))).readUInt32BE()
  return digest - (digest % 2) + (operationDigest === undefined ? 0 : BY_CLIENT)
}

function bytesOf(kind: WriteKind, what: Uint8Array | Change): Uint8Array {
  if (isBytes(what)) return kind === 'put' || kind === 'replace' ? what : Buffer.from(`\0${kind}`)
  const { update, ...operators } = what
  if (update === undefined && Object.keys(operators).join() === 'replaceAll')
    return Buffer.from(stringifyExact(what.replaceAll))
  return Buffer.from(`\0${stringifyExact(sorted({ ...operators, to: update?.to ?? null }))}`)
}

function sorted(json: unknown): unknown {
  if (Array.isArray(json)) return json.map(sorted)
  if (json?.constructor !== Object) return json
  const fields = Object.entries(json as object).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(fields.map(([name, value]) => [name, sorted(value)]))
}

export function isByClient(content: number | undefined): boolean {
  return content !== undefined && content % 2 === BY_CLIENT
}

/** True if the remembered digest is that of this run of an update. */
export function isSameRun(remembered: number, content: number | undefined): boolean {
  return remembered % BY_UPDATE === content
}

/** True if two digests prove that their writes differ. `one` is the remembered one. */
export function differ(one: number | undefined, other: number | undefined): boolean {
  return (
    one !== undefined &&
    other !== undefined &&
    one !== other &&
    (one >= BY_UPDATE || isByClient(one) === isByClient(other))
  )
}

function nameOf(operation: Uint8Array): Uint8Array {
  return digestOf(operation).subarray(0, CONTENT_AT - NAME_AT)
}

function entriesOf(object: Uint8Array): Map<number, Buffer> {
  const entries = new Map<number, Buffer>()
  for (const [type, bytes] of extensionsOf(object))
    if (
      type >= OF_VALUES.firstType &&
      (bytes.length === ENTRY_BYTES || bytes.length === OF_DOCUMENT_UPDATES.bytes)
    )
      entries.set(type, Buffer.from(bytes.buffer, bytes.byteOffset, ENTRY_BYTES))
  return entries
}

/** The digest with which the object remembers this operation. */
export function rememberedContent(object: Uint8Array, { operation, content }: Named): number | undefined {
  if (content === undefined || object.length === 0) return undefined
  const name = nameOf(operation)
  for (const [type, entry] of entriesOf(object))
    if (entry[NAME_AT] === name[0] && entry.compare(name, 0, name.length, NAME_AT, CONTENT_AT) === 0)
      return entry.readUInt32BE(CONTENT_AT) + (type >= OF_UPDATES.firstType ? BY_UPDATE : 0)
  return undefined
}

/** Call it only for an object to which the operation was applied. */
export function withChosenName(object: Uint8Array, named: Named, table: typeof OF_VALUES): Uint8Array {
  const { operation, wallMs, content } = named
  if (content === undefined || !isChosen(operation) || rememberedContent(object, named) !== undefined)
    return object
  const { firstType, kept, spare, bytes } = table
  const [entries, name] = [entriesOf(object), nameOf(operation)]
  const slots = Array.from({ length: kept + spare }, (_, at) => {
    const type = firstType + ((name[0]! + at) % (kept + spare))
    return { type, timeMs: entries.get(type)?.readUIntBE(0, NAME_AT) ?? 0 }
  }).sort((a, b) => a.timeMs - b.timeMs)
  const { type } = slots[slots[0]!.timeMs === 0 ? 0 : name[1]! % spare]!
  const entry = Buffer.alloc(bytes)
  entry.writeUIntBE(Math.max(Math.floor(wallMs), slots.at(-1)!.timeMs + 1), 0, NAME_AT)
  entry.set(name, NAME_AT)
  entry.writeUInt32BE(content, CONTENT_AT)
  return withExtension(object, type, entry)
}
