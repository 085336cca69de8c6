/**
 * Lets a put keep a key's expiry without undoing a concurrent touch or put.
 *
 * A write that names an expiry begins a *lineage*. Puts that keep the expiry pass it on, so what happens to the lineage
 * reaches them too, whenever they meet it:
 *
 *     set, 20 s     lineage A
 *     update        keeps A         touch     the object says: A lives for an hour           shown: an hour
 *     update        keeps A         set, 5 s  its version says: it has shortened A           shown: 5 s, for both siblings
 *
 * A put that is only ever replaced by one that lives as long or longer stores none of this: its dot names its lineage.
 */
import { encodeVarint } from '../../common/encoding/varint.js'
import { limits } from '../../common/limits.js'
import {
  clockIn,
  clockOf,
  coveredBy,
  coversContext,
  decodeObject,
  earliestExpiryMs,
  entryContains,
  extensionsOf,
  fingerprintBytes,
  objectClock,
  Reader,
  type Sibling,
  siblingCount,
  siblingExtensions,
  withExtension,
} from '../../kernel/index.js'
import { hashOf, type MarkedDot, markOf, NEVER_MS } from '../documents/document.js'
import { storedLife } from '../documents/lives.js'
import { documentIn, isDocument } from '../documents/origins.js'
import type { DerivedWrite } from '../effects.js'
import { decodeNumbers, encodeNumbers } from './numbers.js'

/** Of a sibling, and of the object (docs/internals/storage-format.md#lineages). */
const [LINEAGE_EXTENSION, TOUCH_EXTENSION] = [8, 8]
const NO_LINEAGE = Uint8Array.of(0)

interface Lineage {
  /** The wall time of the write that has named the expiry, and the hash of its dot. */
  readonly namedMs: number
  readonly mark: number
}

/** With the counter of that dot; 0 for the lineage of a document. */
interface Kept extends Lineage, MarkedDot {}

/** With the expiry that the shortening put has seen. A later one shows a touch that it has missed. */
interface Shortened extends Lineage {
  readonly fromMs: number
}

/** A value with what it stores of lineages. Its `endMs` is NEVER_MS if it has no expiry. */
interface Value {
  readonly version: Sibling
  readonly endMs: number
  readonly kept: Kept | undefined
  readonly shortened: readonly Shortened[]
}

/** The lineages that the latest touch has found. `rank` rises whenever they are others, so that a merge keeps that touch. */
interface Touch {
  readonly rank: number
  readonly expiryMs: number
  readonly lineages: readonly Lineage[]
}

/** The put with the expiry that it keeps in this object, and with the extension that it needs. */
export function withLineage(given: DerivedWrite, object: Uint8Array): DerivedWrite {
  if (object.length === 0 || given.context.length === 0) return given
  const put = siblingCount(object) > 1 ? replacingEnded(given, object) : given
  const { write, context } = put
  if (write.tombstone) return put
  if (write.keepsExpiry) return keeping(put, object)
  const { expiryMs } = write
  if (!expiryMs || isDocument(write) || !mayShorten(object, expiryMs)) return put
  const values = valuesOf(object)
  const covered = coveredIn(context, values)
  const replaced = values.filter(
    (value) => covered.includes(value) || hasKeptWhatWasRead(value, object, context),
  )
  const shortened = replaced.flatMap((value) => [
    { ...lineageOf(value), fromMs: value.endMs },
    ...value.shortened,
  ])
  return extended(put, undefined, shortened, expiryMs)
}

/** A value that has expired by its sibling's shorter expiry goes with that sibling. Otherwise it would live again. */
function replacingEnded(put: DerivedWrite, object: Uint8Array): DerivedWrite {
  const { write, context } = put
  if ((earliestExpiryMs(object) || NEVER_MS) > write.wallMs) return put
  const [values, ends] = [valuesOf(object), shortenedEnds(object)]
  const replaced = coveredIn(context, values)
  const ended = values.filter(
    (value) =>
      (ends.get(markOf(value.version.dot)) ?? NEVER_MS) <= write.wallMs &&
      !replaced.includes(value) &&
      shortenersOf(value, replaced).length > 0,
  )
  if (ended.length === 0) return put
  const clock = clockOf(
    ended.map(({ version }) => version.dot),
    clockIn(context),
  )
  return { ...put, context: Buffer.concat([context.subarray(0, fingerprintBytes(context)), clock]) }
}

/** True if the value has overtaken the put with this context, and still has an expiry that the put's read has seen. */
function hasKeptWhatWasRead({ version, kept }: Value, object: Uint8Array, context: Uint8Array): boolean {
  if (coversContext(object, context) !== 1) return false
  const clock = objectClock(object)
  const isIn = (vector: Uint8Array, { mark, counter }: MarkedDot) =>
    clockIn(vector).some(
      (entry) => entryContains(entry, counter) && markOf({ actor: entry.actor, counter }) === mark,
    )
  // Pruning takes only old dots out of the version vector.
  const wasRead = (dot: MarkedDot) => isIn(context, dot) || !isIn(clock, dot)
  if (kept !== undefined) return kept.counter > 0 && wasRead(kept)
  const document = documentIn(version)
  if (document === undefined || storedLife(clock, context) !== 'same') return false
  const named = document.expiry?.named ?? []
  return named.length > 0 ? named.every(({ write }) => wasRead(write)) : document.origin === 0
}

/** It decodes nothing, since every put with an expiry asks. */
function mayShorten(object: Uint8Array, expiryMs: number): boolean {
  const stored = siblingExtensions(object, LINEAGE_EXTENSION)
  return stored.length > 1 || stored[0] !== undefined || (earliestExpiryMs(object) || NEVER_MS) > expiryMs
}

/** The put comes with the expiry that its client has read. */
function keeping(put: DerivedWrite, object: Uint8Array): DerivedWrite {
  const { write, context } = put
  const readMs = write.expiryMs || NEVER_MS
  const [only, ...others] = siblingExtensions(object, LINEAGE_EXTENSION)
  // The usual case: it follows another update, and nothing has happened to the expiry.
  if (only?.[0] && others.length === 0 && (earliestExpiryMs(object) || NEVER_MS) === readMs)
    return withBytes(put, only)
  const values = valuesOf(object)
  // A replica that lacks some of the read may have an expiry that has been replaced since.
  const current =
    coversContext(object, context) === 1 ? values : values.filter(({ endMs }) => endMs === readMs)
  const replaced = coveredIn(context, current)
  const source = lastToEnd(replaced.length > 0 ? replaced : current, values)
  if (source === undefined) return put
  const endMs = replaced.length > 0 ? Math.max(readMs, source.endMs) : source.endMs
  const kept = endMs === readMs ? put : { ...put, write: { ...write, expiryMs: endMs % NEVER_MS } }
  return extended(kept, lineageOf(source), source.shortened, endMs)
}

function lastToEnd(choices: readonly Value[], all: readonly Value[]): Value | undefined {
  if (choices.length < 2) return choices[0]
  const standing = choices.filter((value) => shortenersOf(value, all).length === 0)
  return (standing.length > 0 ? standing : choices).reduce((last, value) =>
    (value.endMs - last.endMs || lineageOf(value).namedMs - lineageOf(last).namedMs) > 0 ? value : last,
  )
}

function extended(
  put: DerivedWrite,
  kept: Kept | undefined,
  given: readonly Shortened[],
  endMs: number,
): DerivedWrite {
  const shortened = given
    .filter(({ fromMs }) => fromMs > endMs)
    .sort((a, b) => b.fromMs - a.fromMs)
    .slice(0, limits.expiryLineages)
  if (kept === undefined && shortened.length === 0) return put
  const numbers = [
    ...(kept === undefined ? [] : [kept.namedMs, kept.mark]),
    ...shortened.flatMap(({ namedMs, mark, fromMs }) => [namedMs, mark, fromMs]),
  ]
  const head = encodeVarint(kept === undefined ? 0 : kept.counter + 1)
  return withBytes(put, Buffer.concat([head, encodeNumbers(numbers)]))
}

function withBytes(put: DerivedWrite, bytes: Uint8Array): DerivedWrite {
  return { ...put, extensions: [...(put.extensions ?? []), [LINEAGE_EXTENSION, bytes]] }
}

/** Records that a touch has extended these versions, for the puts that are about to replace them. */
export function withTouch(object: Uint8Array, touched: readonly Sibling[], expiryMs: number): Uint8Array {
  const isTouched = ({ version, endMs }: Value) =>
    endMs < expiryMs && touched.some(({ dot }) => markOf(dot) === markOf(version.dot))
  const lineages = valuesOf(object)
    .filter(isTouched)
    .map(lineageOf)
    .sort((a, b) => b.namedMs - a.namedMs)
    .slice(0, limits.expiryLineages)
  if (lineages.length === 0) return object
  const last = touchIn(object)
  const isAsBefore =
    last?.lineages.length === lineages.length && lineages.every((one) => has(last.lineages, one))
  const rank = isAsBefore ? last.rank : Math.max((last?.rank ?? 0) + 1, lineages[0]!.namedMs)
  const numbers = [rank, expiryMs, ...lineages.flatMap(({ namedMs, mark }) => [namedMs, mark])]
  return withExtension(object, TOUCH_EXTENSION, encodeNumbers(numbers))
}

/** True if the object records a touch that the other one lacks. */
export function hasLaterTouch(object: Uint8Array, other: Uint8Array): boolean {
  const own = touchBytesIn(object)
  return own !== undefined && Buffer.compare(own, touchBytesIn(other) ?? new Uint8Array(0)) > 0
}

/** False if no version of the object can be extended by its record of a touch. */
export function mayLackTouch(object: Uint8Array): boolean {
  const touch = touchIn(object)
  return touch !== undefined && touch.expiryMs > (earliestExpiryMs(object) || NEVER_MS)
}

/** For the values that have only kept their expiry, by `markOf` their dots: the later one that they now have. */
export function extendedEnds(object: Uint8Array): Map<number, number> {
  const [values, touch] = [valuesOf(object), touchIn(object)]
  const ends = new Map<number, number>()
  for (const value of values) {
    const { kept, endMs, version } = value
    if (kept === undefined || shortenersOf(value, values).length > 0) continue
    const isLater = (other: Value) => {
      const namedMs = isDocument(other.version) ? other.version.wallMs : lineageOf(other).namedMs
      // A value that had expired by then stays expired.
      return namedMs >= kept.namedMs && namedMs < endMs && shortenersOf(other, values).length === 0
    }
    const touchedMs = touch !== undefined && has(touch.lineages, kept) ? touch.expiryMs : 0
    const lastMs = Math.max(touchedMs, ...values.filter(isLater).map((other) => other.endMs))
    if (lastMs > endMs) ends.set(markOf(version.dot), lastMs)
  }
  return ends
}

/** As `extendedEnds`, for those whose lineage a put has shortened. */
export function shortenedEnds(object: Uint8Array): Map<number, number> {
  const values = valuesOf(object)
  const touch = touchIn(object)
  const ends = new Map<number, number>()
  for (const value of values) {
    const shorteners = shortenersOf(value, values)
    const standing = shorteners.filter((other) => shortenersOf(other, values).length === 0)
    if (standing.length === 0) continue
    const touchedMs = touch !== undefined && has(touch.lineages, lineageOf(value)) ? touch.expiryMs : 0
    const hasMissedTouch = ({ shortened }: Value) => shortened.every(({ fromMs }) => fromMs < touchedMs)
    const lastMs = Math.max(...standing.map(({ endMs }) => endMs))
    if (lastMs < value.endMs && !standing.every(hasMissedTouch)) ends.set(markOf(value.version.dot), lastMs)
  }
  return ends
}

function shortenersOf(value: Value, all: readonly Value[]): Value[] {
  const shorteners = all.filter((other) => other !== value && other.shortened.length > 0)
  if (shorteners.length === 0) return shorteners
  const own = lineageOf(value)
  return shorteners.filter(({ shortened }) =>
    shortened.some((one) => isSame(one, own) && one.fromMs >= value.endMs),
  )
}

/** The changes of a document pass on that of the put which it began from, until one of them names an expiry. */
function lineageOf({ version, kept }: Value): Kept {
  if (kept !== undefined) return kept
  const document = documentIn(version)
  if (document === undefined)
    return { namedMs: version.wallMs, mark: markOf(version.dot), counter: version.dot.counter }
  const { origin, puts, begunMs, expiry } = document
  const named = expiry?.named.map(({ write }) => write.mark) ?? []
  if (origin !== 0 && named.length === 0) return { namedMs: puts[0]!.wallMs, mark: puts[0]!.id, counter: 0 }
  return { namedMs: begunMs, mark: hashOf(Buffer.from(named.sort().join())), counter: 0 }
}

function isSame(a: Lineage, b: Lineage): boolean {
  return a.namedMs === b.namedMs && a.mark === b.mark
}

function has(lineages: readonly Lineage[], lineage: Lineage): boolean {
  return lineages.some((other) => isSame(other, lineage))
}

function coveredIn(context: Uint8Array, values: readonly Value[]): Value[] {
  const covered = coveredBy(
    context,
    values.map(({ version }) => version),
  )
  return values.filter(({ version }) => covered.includes(version))
}

function valuesOf(object: Uint8Array): Value[] {
  const stored = siblingExtensions(object, LINEAGE_EXTENSION)
  return decodeObject(object).siblings.flatMap((version, at) => {
    if (version.tombstone) return []
    const reader = new Reader(stored[at] ?? NO_LINEAGE, 'bad-object')
    const [counter, numbers] = [reader.varint() - 1, decodeNumbers(reader)]
    const kept = counter < 0 ? undefined : { ...lineageIn(numbers.splice(0, 2)), counter }
    const shortened: Shortened[] = []
    while (numbers.length >= 3)
      shortened.push({ ...lineageIn(numbers.splice(0, 2)), fromMs: numbers.shift()! })
    return { version, endMs: version.expiryMs ?? NEVER_MS, kept, shortened }
  })
}

function touchBytesIn(object: Uint8Array): Uint8Array | undefined {
  return extensionsOf(object, TOUCH_EXTENSION + 1).get(TOUCH_EXTENSION)
}

function touchIn(object: Uint8Array): Touch | undefined {
  const bytes = touchBytesIn(object)
  if (bytes === undefined) return undefined
  const [rank = 0, expiryMs = 0, ...numbers] = decodeNumbers(new Reader(bytes, 'bad-object'))
  const lineages: Lineage[] = []
  while (numbers.length >= 2) lineages.push(lineageIn(numbers.splice(0, 2)))
  return { rank, expiryMs, lineages }
}

function lineageIn([namedMs = 0, mark = 0]: readonly number[]): Lineage {
  return { namedMs, mark }
}
