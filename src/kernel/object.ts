/**
 * Objects: a clock (an exact version vector) and the surviving siblings. Their bytes are the same on every replica.
 * This file decodes clocks, objects and attributes, and wraps the core's merging, expiry and digests
 * (crates/kernel/src: clock, object, digest.rs).
 */
import { encodeVarint, writeVarint } from '../common/encoding/varint.js'
import { binding, KernelError, outcome, Reader, wholeNumber } from './binding.js'

/** Bytes of an actor: 8 of an incarnation, 6 that count up within it. */
export const ACTOR_BYTES = 14

const CLOCK_VERSION = 1
/** An entry is at least an actor and two varints. */
const MIN_ENTRY_BYTES = ACTOR_BYTES + 2

/** The clock of no dots. */
export const EMPTY_CLOCK: Uint8Array = Uint8Array.of(CLOCK_VERSION, 0)

/** The counters from `first` to `last`, both included. */
export interface Span {
  readonly first: number
  readonly last: number
}

export interface ClockEntry {
  readonly actor: Uint8Array
  /** All counters from 1 to here are in the clock; 0 = not even the first. */
  readonly contiguous: number
  /** The counters after the first gap: sorted spans, none touching the next. */
  readonly beyond: readonly Span[]
}

/** The id of one write: its actor, and that actor's counter (1, 2, 3 …). */
export interface Dot {
  readonly actor: Uint8Array
  readonly counter: number
}

/** Reads clock bytes, or none for the empty clock. Throws KernelError `bad-context` for anything else. */
export function decodeClock(bytes: Uint8Array): ClockEntry[] {
  if (bytes.length === 0) return []
  const reader = new Reader(bytes, 'bad-context')
  const count = readClockHead(reader)
  const entries: ClockEntry[] = []
  for (let i = 0; i < count; i++) entries.push(readEntry(reader))
  if (reader.left > 0) reader.fail('Something follows the version vector')
  return entries
}

function readClockHead(reader: Reader): number {
  if (reader.byte() !== CLOCK_VERSION) reader.fail('Unknown format of a version vector')
  const count = reader.varint()
  if (count > reader.left / MIN_ENTRY_BYTES) reader.fail('The version vector is shorter than it says')
  return count
}

function readEntry(reader: Reader): ClockEntry {
  const actor = reader.take(ACTOR_BYTES)
  const contiguous = reader.varint()
  const beyond: Span[] = []
  let end = contiguous
  for (let left = reader.varint(); left > 0; left--) {
    const first = end + 2 + reader.varint()
    end = first + reader.varint()
    if (!Number.isSafeInteger(end)) reader.fail('A counter is too high')
    beyond.push({ first, last: end })
  }
  if (end === 0) reader.fail('An actor without a dot')
  return { actor, contiguous, beyond }
}

/** Moves the cursor over a clock. */
function skipClock(reader: Reader): void {
  for (let entries = readClockHead(reader); entries > 0; entries--) {
    reader.skip(ACTOR_BYTES)
    reader.varint()
    for (let numbers = 2 * reader.varint(); numbers > 0; numbers--) reader.varint()
  }
}

/** Whether an entry (or none) contains a counter. */
export function entryContains(entry: ClockEntry | undefined, counter: number): boolean {
  if (entry === undefined || counter < 1) return false
  return (
    counter <= entry.contiguous || entry.beyond.some((span) => span.first <= counter && counter <= span.last)
  )
}

/** The highest counter of an actor in a clock; 0 if it has none. */
export function highestCounter(clock: Uint8Array, actor: Uint8Array): number {
  const entry = decodeClock(clock).find((other) => actor.every((byte, at) => byte === other.actor[at]))
  return entry?.beyond.at(-1)?.last ?? entry?.contiguous ?? 0
}

/** The clock of these dots and of those in `given`. Of each actor it keeps only the last `mostSpans` spans after a gap. */
export function clockOf(
  dots: readonly Dot[],
  given: readonly ClockEntry[] = [],
  mostSpans = Number.POSITIVE_INFINITY,
): Uint8Array {
  const runs = [
    ...dots.map(({ actor, counter }) => ({ actor, first: counter, last: counter })),
    ...given.flatMap(({ actor, contiguous, beyond }) =>
      [{ first: 1, last: contiguous }, ...beyond].map((span) => ({ actor, ...span })),
    ),
  ].sort((a, b) => Buffer.compare(a.actor, b.actor) || a.first - b.first)
  const entries: { actor: Uint8Array; spans: { first: number; last: number }[] }[] = []
  for (const { actor, first, last } of runs) {
    // The first span is the contiguous part, which may be empty.
    if (Buffer.compare(entries.at(-1)?.actor ?? NOTHING, actor) !== 0)
      entries.push({ actor, spans: [{ first: 1, last: 0 }] })
    const { spans } = entries.at(-1)!
    const open = spans.at(-1)!
    if (first <= open.last + 1) open.last = Math.max(open.last, last)
    else spans.push({ first, last })
  }
  const out = [CLOCK_VERSION]
  writeVarint(out, out.length, entries.length)
  for (const { actor, spans } of entries) {
    spans.splice(1, Math.max(0, spans.length - 1 - mostSpans))
    out.push(...actor)
    writeVarint(out, out.length, spans[0]!.last)
    writeVarint(out, out.length, spans.length - 1)
    for (const [at, { first, last }] of spans.slice(1).entries()) {
      writeVarint(out, out.length, first - spans[at]!.last - 2)
      writeVarint(out, out.length, last - first)
    }
  }
  return Uint8Array.from(out)
}

/** 0 for a canonical clock or empty bytes, else CODES.BAD_CONTEXT. */
export function checkContext(bytes: Uint8Array): number {
  return outcome(binding.checkContext(bytes))
}

const OBJECT_VERSION = 1
const OBJECT_EXTENSIONS = 1
const TOMBSTONE = 1
const CLIENT_OPERATION = 2
const EXPIRY = 4
const EXTENSIONS = 8
const KNOWN_REQUIRED = TOMBSTONE | CLIENT_OPERATION | EXPIRY | EXTENSIONS
const REQUIRED = 0x3f
const CLOCK_AT = 2
const NOTHING = new Uint8Array(0)

export interface Sibling {
  readonly dot: Dot
  readonly tombstone: boolean
  /** The coordinator's wall time of the write, in milliseconds; it orders versions only in buckets with `resolve: newest`. */
  readonly wallMs: number
  /** 0 to 64 bytes. */
  readonly operation: Uint8Array
  /** Whether a client gave the operation id. */
  readonly operationIsClients: boolean
  readonly expiryMs: number | undefined
  /** See decodeAttributes. */
  readonly attributes: Uint8Array
  /** Not copied; empty in a tombstone. */
  readonly value: Uint8Array
}

export interface DecodedObject {
  readonly clock: Uint8Array
  /** Sorted by dot. */
  readonly siblings: Sibling[]
}

/** How compareObjects answers. */
export const RELATION = { EQUAL: 0, FIRST_NEWER: 1, SECOND_NEWER: 2, CONCURRENT: 3 } as const

/** The join of two objects into `out` (see mergeObjectsBound); its length, or CODES.BAD_OBJECT. */
export function mergeObjects(a: Uint8Array, b: Uint8Array, out: Uint8Array): number {
  return outcome(binding.mergeObjects(a, b, out))
}

/** The join of two objects, in new bytes. Undefined if one of them is malformed. */
export function joinObjects(a: Uint8Array, b: Uint8Array): Uint8Array | undefined {
  const out = Buffer.allocUnsafe(mergeObjectsBound(a, b))
  const length = mergeObjects(a, b, out)
  return length > 0 ? out.subarray(0, length) : undefined
}

/** Bytes that mergeObjects may need. */
export function mergeObjectsBound(a: Uint8Array, b: Uint8Array): number {
  return a.length + b.length
}

/** Compares clocks, surviving dots and expiry times. Returns one of RELATION, or CODES.BAD_OBJECT. */
export function compareObjects(a: Uint8Array, b: Uint8Array): number {
  return outcome(binding.compareObjects(a, b))
}

/**
 * Writes an object's clock, surviving dots and expiry times, but no values, into `out`, which must fit the object.
 * Only compareMetadata accepts the result. Returns its length, or CODES.BAD_OBJECT.
 */
export function objectMetadata(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.objectMetadata(object, out))
}

/** The metadata in a new buffer; empty for a missing or unreadable object. */
export function metadataOf(object: Uint8Array | undefined): Uint8Array {
  if (object === undefined) return NOTHING
  const metadata = Buffer.allocUnsafe(object.length)
  const length = objectMetadata(object, metadata)
  return length > 0 ? metadata.subarray(0, length) : NOTHING
}

/** Like compareObjects, but takes only the metadata of the second object. */
export function compareMetadata(object: Uint8Array, metadata: Uint8Array): number {
  return outcome(binding.compareMetadata(object, metadata))
}

/** The first byte of a context that has fingerprints before its clock. */
export const WITH_FINGERPRINTS = 2
export const FINGERPRINT_BYTES = 8
/** The most fingerprints in a context. The core has the same constant. */
const MAX_NAMED = 24

/**
 * The context that covers a whole object: its clock, and the fingerprints of named versions
 * (crates/kernel/src/object/context.rs). Without fingerprints it is a view of the clock, not a copy.
 */
export function readContext(object: Uint8Array): Uint8Array {
  if (!isExtended(object)) return objectClock(object)
  const out = Buffer.allocUnsafe(2 + MAX_NAMED * FINGERPRINT_BYTES + pastClock(object, 0).at)
  return out.subarray(0, Math.max(0, outcome(binding.readContext(object, out))))
}

/** Bytes of a context before its clock. */
export function fingerprintBytes(context: Uint8Array): number {
  return context[0] === WITH_FINGERPRINTS ? 2 + context[1]! * FINGERPRINT_BYTES : 0
}

/** Records in the table which fingerprints versions can drop. Call it when all owners have the object. */
export function notePrunable(object: Uint8Array, table: Uint8Array): void {
  outcome(binding.notePrunable(object, table))
}

/** Whether a sibling has extensions; looks at nothing else of them. */
export function isExtended(object: Uint8Array): boolean {
  const reader = pastClock(object, 0)
  for (let left = countOf(reader); left > 0; left--) {
    const length = reader.varint()
    if (length === 0) reader.fail('A sibling without bytes')
    if ((reader.byte() & EXTENSIONS) !== 0) return true
    reader.skip(length - 1)
  }
  return false
}

/**
 * Writes into `out` (see writtenContextBound) the object's clock without the dots of live siblings, except the write
 * and its duplicates. Returns its length, or CODES.BAD_OBJECT. Clients get `contextAfterWrite`, which covers less.
 */
export function writtenContext(
  object: Uint8Array,
  actor: Uint8Array,
  counter: number,
  out: Uint8Array,
): number {
  wholeNumber('counter', counter, 0, Number.MAX_SAFE_INTEGER)
  return outcome(binding.writtenContext(object, actor, counter, out))
}

/** Bytes that writtenContext may need: each dot taken out costs less than its sibling did. */
export function writtenContextBound(object: Uint8Array): number {
  return object.length
}

/** A client that only writes, beside another one, adds a gap with each write. Its later writes have replaced the oldest. */
const MOST_OWN_SPANS = 32

/**
 * The context for the answer to the write with this dot. While no other value is live, it covers the whole object.
 * Otherwise it covers only `given`, the write's own context, the write's copies and the tombstones.
 *
 * It must leave out what the other values have replaced. At a replica that lacks those values, it would remove their
 * predecessors and leave no successor.
 */
export function contextAfterWrite(object: Uint8Array, dot: Dot, given: Uint8Array): Uint8Array {
  const out = Buffer.allocUnsafe(writtenContextBound(object))
  const written = out.subarray(0, Math.max(0, writtenContext(object, dot.actor, dot.counter, out)))
  const { siblings } = decodeObject(object)
  const covered = coveredBy(written, siblings)
  if (covered.length === siblings.length) return written
  const dots = covered.map(({ dot }) => dot)
  let at = 0
  const own = readContext(withSiblings(object, () => covered.includes(siblings[at++]!)))
  // The write itself lacks the fingerprints of given versions that others had replaced here.
  return Buffer.concat([...fingerprintsOf(own, given), clockOf(dots, clockIn(given), MOST_OWN_SPANS)])
}

/** The part before the clock of a context that has the fingerprints of these contexts, as far as they fit. */
function fingerprintsOf(...contexts: readonly Uint8Array[]): Uint8Array[] {
  const all: Uint8Array[] = []
  for (const context of contexts)
    for (let at = 2; at < fingerprintBytes(context) && all.length < MAX_NAMED; at += FINGERPRINT_BYTES) {
      const one = context.subarray(at, at + FINGERPRINT_BYTES)
      if (all.every((other) => Buffer.compare(one, other) !== 0)) all.push(one)
    }
  return all.length === 0 ? [] : [Uint8Array.of(WITH_FINGERPRINTS, all.length), ...all]
}

/** The siblings whose dots are in the context. */
export function coveredBy(context: Uint8Array, siblings: readonly Sibling[]): Sibling[] {
  const clock = clockIn(context)
  const entryOf = (actor: Uint8Array) => clock.find((entry) => Buffer.compare(entry.actor, actor) === 0)
  return siblings.filter(({ dot }) => entryContains(entryOf(dot.actor), dot.counter))
}

/** The clock of a context, which may have fingerprints before it. */
export function clockIn(context: Uint8Array): ClockEntry[] {
  return decodeClock(context.subarray(fingerprintBytes(context)))
}

/** 1 if the object's clock contains every dot of the context, 0 if not; or CODES.BAD_OBJECT, CODES.BAD_CONTEXT. */
export function coversContext(object: Uint8Array, context: Uint8Array): number {
  return outcome(binding.coversContext(object, context))
}

/** How many live siblings of the object the context covers; or CODES.BAD_OBJECT, CODES.BAD_CONTEXT. */
export function liveCovered(object: Uint8Array, context: Uint8Array): number {
  return outcome(binding.liveCovered(object, context))
}

/** Whether readers see a sibling. Values and tombstones are judged separately. */
export const VISIBILITY = {
  /** Never shown: another attempt of its operation is. */
  RETRY: 0,
  /** Equal to another sibling, and shown only to readers that ask for all versions. */
  REPEAT: 1,
  SHOWN: 2,
} as const

/**
 * Writes each sibling's VISIBILITY into `out`. Returns their count, or CODES.BAD_OBJECT. The rule is only in
 * crates/kernel/src/object/version.rs.
 */
export function siblingVisibilities(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.siblingVisibilities(object, out))
}

/**
 * Counts the clock entries whose actor has no sibling left, or returns CODES.BAD_OBJECT. Such entries only serve to
 * recognise an old sibling that comes back. The entry of a document's life does not count.
 */
export function unusedEntries(object: Uint8Array): number {
  return outcome(binding.unusedEntries(object))
}

/**
 * Writes the object without its unused entries into `out`, which must fit the object. Returns the length, or
 * CODES.BAD_OBJECT.
 */
export function pruneObject(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.pruneObject(object, out))
}

/** 0 for a canonical object, else CODES.BAD_OBJECT. */
export function checkObject(bytes: Uint8Array): number {
  return outcome(binding.checkObject(bytes))
}

/** Throws KernelError `bad-object` for malformed bytes. Only checkObject checks order and duplicates. */
export function decodeObject(bytes: Uint8Array): DecodedObject {
  const reader = skipHead(new Reader(bytes, 'bad-object'))
  const clock = bytes.subarray(CLOCK_AT, reader.at)
  const siblings: Sibling[] = []
  for (let left = countOf(reader); left > 0; left--)
    siblings.push(readSibling(reader.within(reader.varint())))
  if (bytes[1]! & OBJECT_EXTENSIONS) reader.sized()
  if (reader.left > 0) reader.fail('Something follows the object')
  return { clock, siblings }
}

/** The content of an object that has one sibling, a value. It decodes nothing else, as most rows of a page need. */
export function onlyValue(bytes: Uint8Array): Pick<Sibling, 'attributes' | 'value'> | undefined {
  const reader = pastClock(bytes, 0)
  if (countOf(reader) !== 1) return undefined
  const length = reader.varint()
  const end = reader.at + length
  const flags = reader.byte()
  if ((flags & REQUIRED & ~(CLIENT_OPERATION | EXPIRY | EXTENSIONS)) !== 0) return undefined
  skipToExpiry(reader)
  if (flags & EXPIRY) reader.u48()
  const attributes = reader.sized()
  if (flags & EXTENSIONS) reader.skip(reader.varint())
  return reader.at > end ? undefined : { attributes, value: reader.take(end - reader.at) }
}

/** Moves the cursor over a sibling's dot, time and operation. */
function skipToExpiry(reader: Reader): void {
  reader.skip(ACTOR_BYTES)
  reader.varint()
  reader.u48()
  reader.skip(reader.byte())
}

/** The object with only some of its siblings. Their dots stay in its clock, so merging it removes the others for good. */
export function withSiblings(object: Uint8Array, isKept: (sibling: Sibling) => boolean): Uint8Array {
  return mapSiblings(object, (sibling, bytes) => (isKept(sibling) ? bytes : undefined))
}

/** The object with a tombstone in place of each sibling for which there are attributes. It must never be merged. */
export function withTombstones(
  object: Uint8Array,
  attributesFor: (sibling: Sibling) => Uint8Array | undefined,
): Uint8Array {
  return mapSiblings(object, (sibling, bytes) => {
    const attributes = attributesFor(sibling)
    if (attributes === undefined) return bytes
    const { actor, counter } = sibling.dot
    // The last byte is the length of an empty operation.
    const time = Buffer.alloc(7)
    time.writeUIntBE(sibling.wallMs, 0, 6)
    const head = [Uint8Array.of(TOMBSTONE), actor, encodeVarint(counter), time]
    const tombstone = Buffer.concat([...head, encodeVarint(attributes.length), attributes])
    return Buffer.concat([encodeVarint(tombstone.length), tombstone])
  })
}

/**
 * What to merge into the object, so that the latest sibling of `actor` has `dot` in place of its own. The merge also drops
 * the siblings with lower dots of that actor. The types of `extensions` must be above those that the sibling has.
 */
export function withDotOf(
  object: Uint8Array,
  actor: Uint8Array,
  dot: Dot,
  extensions: readonly Extension[] = [],
): Uint8Array {
  const latest = latestOf(object, actor)
  const clock = clockOf([latest.dot], [{ actor: dot.actor, contiguous: dot.counter, beyond: [] }])
  return Buffer.concat([OBJECT_HEAD, clock, encodeVarint(1), ...rewrittenSibling(latest, dot, extensions)])
}

/** The parts of the object in which the latest sibling of `actor` has these extensions too, as in `withDotOf`. */
export function withExtensionsOf(
  object: Uint8Array,
  actor: Uint8Array,
  extensions: readonly Extension[],
): Uint8Array[] {
  const latest = latestOf(object, actor)
  const sibling = rewrittenSibling(latest, latest.dot, extensions)
  return [object.subarray(0, latest.from), ...sibling, object.subarray(latest.to)]
}

/** A sibling within an object. `rest` stands behind its dot. */
interface Located {
  readonly flags: number
  readonly dot: Dot
  readonly rest: Reader
  readonly from: number
  readonly to: number
}

function latestOf(object: Uint8Array, actor: Uint8Array): Located {
  const reader = skipHead(new Reader(object, 'bad-object'))
  let latest: Located | undefined
  for (let left = countOf(reader); left > 0; left--) {
    const from = reader.at
    const rest = reader.within(reader.varint())
    const [flags, own, counter] = [rest.byte(), rest.take(ACTOR_BYTES), rest.varint()]
    if (Buffer.compare(own, actor) === 0)
      latest = { flags, dot: { actor, counter }, rest, from, to: reader.at }
  }
  return latest ?? reader.fail('The actor has no sibling')
}

function rewrittenSibling(
  { flags, rest }: Located,
  dot: Dot,
  extensions: readonly Extension[],
): Uint8Array[] {
  const adds = extensions.length > 0
  const parts = [Uint8Array.of(adds ? flags | EXTENSIONS : flags), dot.actor, encodeVarint(dot.counter)]
  if (adds) {
    const from = rest.at
    skipToExtensions(rest, flags)
    const length = rest.at - from
    rest.at = from
    parts.push(rest.take(length))
    const added = extensions
      .toSorted(([a], [b]) => a - b)
      .flatMap(([type, bytes]) => [encodeVarint(type), ...sized([bytes])])
    parts.push(...sized([flags & EXTENSIONS ? rest.sized() : NOTHING, ...added]))
  }
  return sized([...parts, rest.take(rest.left)])
}

/** The object with other expiries, where `expiryOf` gives one. It may be merged only if they were there and have risen. */
export function withExpiries(
  object: Uint8Array,
  expiryOf: (sibling: Sibling) => number | undefined,
): Uint8Array {
  return mapSiblings(object, (sibling, bytes) => {
    const expiryMs = expiryOf(sibling)
    if (expiryMs === undefined) return bytes
    const reader = new Reader(bytes, 'bad-object')
    reader.varint()
    const flags = reader.byte()
    const from = reader.at
    skipToExpiry(reader)
    const expiry = Buffer.allocUnsafe(6)
    expiry.writeUIntBE(expiryMs, 0, 6)
    const rest = bytes.subarray(reader.at + (flags & EXPIRY ? expiry.length : 0))
    return Buffer.concat(
      sized([Uint8Array.of(flags | EXPIRY), bytes.subarray(from, reader.at), expiry, rest]),
    )
  })
}

export type Extension = readonly [type: number, bytes: Uint8Array]

function sized(parts: readonly Uint8Array[]): Uint8Array[] {
  return [encodeVarint(parts.reduce((sum, { length }) => sum + length, 0)), ...parts]
}

/** Moves the cursor from behind a sibling's dot over its time, operation, expiry and attributes. */
function skipToExtensions(reader: Reader, flags: number): void {
  reader.u48()
  reader.skip(reader.byte())
  if (flags & EXPIRY) reader.u48()
  reader.skip(reader.varint())
}

/** For each sibling, its extension of this type. */
export function siblingExtensions(object: Uint8Array, type: number): (Uint8Array | undefined)[] {
  const reader = skipHead(new Reader(object, 'bad-object'))
  const found: (Uint8Array | undefined)[] = []
  for (let left = countOf(reader); left > 0; left--) {
    const sibling = reader.within(reader.varint())
    const flags = sibling.byte()
    let bytes: Uint8Array | undefined
    if (flags & EXTENSIONS) {
      sibling.skip(ACTOR_BYTES)
      sibling.varint()
      skipToExtensions(sibling, flags)
      for (const extensions = sibling.within(sibling.varint()); extensions.left > 0;)
        if (extensions.varint() === type) bytes = extensions.sized()
        else extensions.skip(extensions.varint())
    }
    found.push(bytes)
  }
  return found
}

export type SiblingEdit = Partial<Pick<Sibling, 'dot' | 'attributes' | 'value'>>

/** The object with edited siblings. Undefined drops one. Its clock is the given one, and the dots of its siblings. */
export function withEdits(
  object: Uint8Array,
  clock: Uint8Array,
  editOf: (sibling: Sibling) => SiblingEdit | undefined,
): Uint8Array {
  const parts: Uint8Array[] = []
  const bare = mapSiblings(object, (sibling, bytes) => {
    const edit = editOf(sibling)
    if (edit === undefined) return undefined
    const { dot, attributes, value } = { ...sibling, ...edit }
    const offsetOf = ({ byteOffset }: Uint8Array) => byteOffset - bytes.byteOffset
    const [actorAt, attributesAt] = [offsetOf(sibling.dot.actor), offsetOf(sibling.attributes)]
    const timeAt = actorAt + ACTOR_BYTES + encodeVarint(sibling.dot.counter).length
    const edited = Buffer.concat([
      bytes.subarray(actorAt - 1, actorAt),
      dot.actor,
      encodeVarint(dot.counter),
      bytes.subarray(timeAt, attributesAt - encodeVarint(sibling.attributes.length).length),
      encodeVarint(attributes.length),
      attributes,
      bytes.subarray(attributesAt + sibling.attributes.length, bytes.length - sibling.value.length),
      value,
    ])
    parts.push(
      Buffer.concat([OBJECT_HEAD, clockOf([dot]), encodeVarint(1), encodeVarint(edited.length), edited]),
    )
    return undefined
  })
  const rest = bare.subarray(CLOCK_AT + objectClock(bare).length)
  const siblings = parts.reduce((all, part) => joinObjects(all, part)!, emptyObject(EMPTY_CLOCK))
  const whole = clockOf([], [...clockIn(clock), ...clockIn(objectClock(siblings))])
  const listed = siblings.subarray(CLOCK_AT + objectClock(siblings).length)
  // After the count of no siblings come the object's extensions.
  return Buffer.concat([object.subarray(0, CLOCK_AT), whole, listed, rest.subarray(1)])
}

const OBJECT_HEAD = Uint8Array.of(OBJECT_VERSION, 0)

/** The object with this clock and no siblings. */
export function emptyObject(clock: Uint8Array): Uint8Array {
  return Buffer.concat([OBJECT_HEAD, clock, encodeVarint(0)])
}

const NO_EXTENSIONS: ReadonlyMap<number, Uint8Array> = new Map()

/** The object's own extensions, by type, as far as they are below `endType`. */
export function extensionsOf(
  object: Uint8Array,
  endType = Number.POSITIVE_INFINITY,
): ReadonlyMap<number, Uint8Array> {
  if ((object[1]! & OBJECT_EXTENSIONS) === 0) return NO_EXTENSIONS
  const reader = pastClock(object, 0)
  for (let left = countOf(reader); left > 0; left--) reader.skip(reader.varint())
  const extensions = new Map<number, Uint8Array>()
  for (reader.varint(); reader.left > 0;) {
    const type = reader.varint()
    if (type >= endType) break
    extensions.set(type, reader.sized())
  }
  return extensions
}

/** The object merged with this extension: of two of one type, the greater stays. */
export function withExtension(object: Uint8Array, type: number, bytes: Uint8Array): Uint8Array {
  const extension = Buffer.concat([encodeVarint(type), encodeVarint(bytes.length), bytes])
  const bare = Buffer.concat([emptyObject(EMPTY_CLOCK), encodeVarint(extension.length), extension])
  bare[1] = OBJECT_EXTENSIONS
  return joinObjects(object, bare)!
}

/** `bytes` begin with the sibling's length. Undefined drops it. */
function mapSiblings(
  object: Uint8Array,
  map: (sibling: Sibling, bytes: Uint8Array) => Uint8Array | undefined,
): Uint8Array {
  const reader = skipHead(new Reader(object, 'bad-object'))
  const head = object.subarray(0, reader.at)
  const kept: Uint8Array[] = []
  for (let left = countOf(reader); left > 0; left--) {
    const from = reader.at
    const bytes = map(readSibling(reader.within(reader.varint())), object.subarray(from, reader.at))
    if (bytes !== undefined) kept.push(bytes)
  }
  return Buffer.concat([head, encodeVarint(kept.length), ...kept, object.subarray(reader.at)])
}

/** The clock within an object, not copied: a context that covers all of it. */
export function objectClock(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(CLOCK_AT, pastClock(bytes, 0).at)
}

/** How many siblings there are, tombstones included; looks at none of them. */
export function siblingCount(bytes: Uint8Array): number {
  return countOf(pastClock(bytes, 0))
}

/** How many siblings are values; looks at nothing else of them. */
export function liveCount(bytes: Uint8Array): number {
  return liveFrom(bytes, 0)
}

/** As liveCount, of an object that begins at `at`. */
export function liveFrom(bytes: Uint8Array, at: number): number {
  const reader = pastClock(bytes, at)
  let live = 0
  for (let left = countOf(reader); left > 0; left--) {
    const length = reader.varint()
    if (length === 0) reader.fail('A sibling without bytes')
    if ((reader.byte() & TOMBSTONE) === 0) live++
    reader.skip(length - 1)
  }
  return live
}

/** The earliest expiry time in the object at offset `at`, in wall milliseconds; 0 if no version expires. */
export function earliestExpiryMs(bytes: Uint8Array, at = 0): number {
  const reader = pastClock(bytes, at)
  let earliest = 0
  for (let left = countOf(reader); left > 0; left--) {
    const length = reader.varint()
    const next = reader.at + length
    if ((reader.byte() & (EXPIRY | TOMBSTONE)) === EXPIRY) {
      skipToExpiry(reader)
      const expiryMs = Math.max(1, reader.u48())
      if (earliest === 0 || expiryMs < earliest) earliest = expiryMs
    }
    if (reader.at > next) reader.fail('A sibling is longer than it says')
    reader.skip(next - reader.at)
  }
  return earliest
}

/** The wall time from which the object has only tombstones and expired versions: 0 or Infinity if time does not matter. */
export function objectEndMs(bytes: Uint8Array): number {
  const reader = pastClock(bytes, 0)
  let latest = 0
  for (let left = countOf(reader); left > 0; left--) {
    const next = reader.varint() + reader.at
    const flags = reader.byte()
    if ((flags & (EXPIRY | TOMBSTONE)) === 0) return Number.POSITIVE_INFINITY
    // A tombstone with an expiry is a touch. It may extend a version that another replica has.
    if ((flags & EXPIRY) !== 0) {
      skipToExpiry(reader)
      latest = Math.max(latest, reader.u48())
    }
    if (reader.at > next) reader.fail('A sibling is longer than it says')
    reader.skip(next - reader.at)
  }
  return latest
}

/** How many writes the object at `at` has seen. The fixed actors, which end in `ff`, number no writes. */
export function dotCount(bytes: Uint8Array, at: number): number {
  const reader = sharedReader.over(bytes, at + CLOCK_AT)
  let count = 0
  for (let entries = readClockHead(reader); entries > 0; entries--) {
    const isFixed = bytes[reader.at + ACTOR_BYTES - 6] === 0xff
    reader.skip(ACTOR_BYTES)
    let dots = reader.varint()
    for (let spans = reader.varint(); spans > 0; spans--) {
      reader.varint()
      dots += reader.varint() + 1
    }
    if (!isFixed) count += dots
  }
  return count
}

/** Gives the time of each sibling of the object at `at`, and where its operation is. `visit` must not read objects. */
export function forEachSibling(
  bytes: Uint8Array,
  at: number,
  visit: (bytes: Uint8Array, wallMs: number, operationFrom: number, operationTo: number) => void,
): void {
  const reader = pastClock(bytes, at)
  for (let left = countOf(reader); left > 0; left--) {
    const next = reader.varint() + reader.at
    reader.skip(1 + ACTOR_BYTES)
    reader.varint()
    const wallMs = reader.u48()
    const length = reader.byte()
    visit(bytes, wallMs, reader.at, reader.at + length)
    reader.skip(next - reader.at)
  }
}

export interface ValueSummary {
  values: number
  tombstones: number
  /** Of all values, without their attributes. */
  bytes: number
  /** When the last value expires; 0 if one never does. */
  expiryMs: number
}

/** Sums up the object at offset `at` in `out`, without allocating. */
export function summarizeValues(bytes: Uint8Array, at: number, out: ValueSummary): ValueSummary {
  const reader = pastClock(bytes, at)
  const siblings = countOf(reader)
  let lasts = false
  out.values = 0
  out.bytes = 0
  out.expiryMs = 0
  for (let left = siblings; left > 0; left--) {
    const length = reader.varint()
    const next = reader.at + length
    const flags = reader.byte()
    if ((flags & TOMBSTONE) === 0) {
      skipToExpiry(reader)
      if (flags & EXPIRY) out.expiryMs = Math.max(out.expiryMs, 1, reader.u48())
      else lasts = true
      reader.skip(reader.varint())
      if (flags & EXTENSIONS) reader.skip(reader.varint())
      out.values++
      out.bytes += next - reader.at
    }
    if (reader.at > next) reader.fail('A sibling is longer than it says')
    reader.skip(next - reader.at)
  }
  out.tombstones = siblings - out.values
  if (lasts) out.expiryMs = 0
  return out
}

/** Reused to save allocations: every put inspects objects on every node. */
const sharedReader = new Reader(new Uint8Array(0), 'bad-object')

/** A cursor behind the clock of the object that begins at `at`, good until the next call. */
function pastClock(bytes: Uint8Array, at: number): Reader {
  return skipHead(sharedReader.over(bytes, at))
}

function skipHead(reader: Reader): Reader {
  if (reader.byte() !== OBJECT_VERSION) reader.fail('Unknown version of an object')
  if ((reader.byte() & REQUIRED & ~OBJECT_EXTENSIONS) !== 0) reader.fail('Unknown flags of an object')
  skipClock(reader)
  return reader
}

function countOf(reader: Reader): number {
  const count = reader.varint()
  if (count > reader.left) reader.fail('The object is shorter than it says')
  return count
}

function readSibling(reader: Reader): Sibling {
  const flags = reader.byte()
  if ((flags & REQUIRED & ~KNOWN_REQUIRED) !== 0) reader.fail('Unknown flags of a sibling')
  const dot = { actor: reader.take(ACTOR_BYTES), counter: reader.varint() }
  const wallMs = reader.u48()
  const operation = reader.take(reader.byte())
  const expiryMs = flags & EXPIRY ? reader.u48() : undefined
  const attributes = reader.sized()
  if (flags & EXTENSIONS) reader.sized()
  const value = reader.take(reader.left)
  return {
    dot,
    tombstone: (flags & TOMBSTONE) !== 0,
    wallMs,
    operation,
    operationIsClients: (flags & CLIENT_OPERATION) !== 0,
    expiryMs,
    attributes,
    value,
  }
}

/** True if a reader is shown several values. Repeats of one write are no conflict. */
export function hasConflict(object: Uint8Array): boolean {
  if (liveCount(object) < 2) return false
  const { siblings } = decodeObject(object)
  const visibilities = new Uint8Array(siblings.length)
  siblingVisibilities(object, visibilities)
  return (
    siblings.filter(({ tombstone }, at) => !tombstone && visibilities[at] === VISIBILITY.SHOWN).length > 1
  )
}

/** Expiry (crates/kernel/src/object/expiry.rs). Times are wall milliseconds. Malformed objects throw KernelError. */

/**
 * The object as readers see it: without ended values, and with `newest` without all but the value written last.
 * Its clock still covers what is hidden, so it is for answers only and must never be merged into a replica.
 */
export function visibleObject(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  const expiryMs = earliestExpiryMs(object)
  const hidesSome = (expiryMs > 0 && expiryMs <= nowMs) || (newest && siblingCount(object) > 1)
  return hidesSome ? rewritten(object, (out) => binding.visibleObject(object, nowMs, newest, out)) : object
}

/** The object without the values that had ended by `nowMs`. With `newest`, also without those hidden behind such a value. */
export function withoutExpired(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  return rewritten(object, (out) => binding.withoutExpired(object, nowMs, newest, out))
}

/** The object with every expiry between `nowMs` and `expiryMs` raised to `expiryMs`. */
export function touchObject(object: Uint8Array, nowMs: number, expiryMs: number): Uint8Array {
  return rewritten(object, (out) => binding.touchObject(object, nowMs, expiryMs, out))
}

function rewritten(object: Uint8Array, write: (out: Buffer) => number): Uint8Array {
  const out = Buffer.allocUnsafe(object.length)
  const length = outcome(write(out))
  if (length <= 0) throw new KernelError('bad-object', 'These bytes are not an object.')
  return out.subarray(0, length)
}

/** Bytes of an object digest and a version digest. */
export const DIGEST_BYTES = 16

/** CRC-32C of the bytes, continuing from the checksum of what came before. */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  return binding.crc32c(bytes, seed)
}

/** The 16-byte digest (XXH3-128) of an object's bytes, into `out`: equal on replicas that hold the same. */
export function objectDigest(object: Uint8Array, out: Uint8Array): void {
  outcome(binding.objectDigest(object, out))
}

/** V8 moves a small array off its heap when an addon sees it, which costs more than a digest. */
const LAST_DIGEST = new Uint8Array(DIGEST_BYTES)

/** The object's digest in a new buffer. */
export function digestOf(object: Uint8Array): Uint8Array {
  objectDigest(object, LAST_DIGEST)
  return LAST_DIGEST.slice()
}

/** The 16-byte digest of clock and surviving dots, into `out`; its length or CODES.BAD_OBJECT. */
export function versionDigest(object: Uint8Array, out: Uint8Array): number {
  const code = outcome(binding.versionDigest(object, out))
  return code === 0 ? DIGEST_BYTES : code
}

const ATTRIBUTES_VERSION = 1

export const DEFAULT_CONTENT_TYPE = 'application/octet-stream'

/**
 * A value's attributes: content type, content encoding and meta, opaque to the core. The bytes are `[version][content
 * type][content encoding]([name][value]) …`, each text a varint length and UTF-8. Empty bytes mean no attributes.
 */
export interface Attributes {
  /** '' = the default. */
  readonly contentType: string
  /** '' = identity. */
  readonly contentEncoding: string
  /** Names and values, by name. */
  readonly meta: readonly (readonly [name: string, value: string])[]
}

const NONE: Attributes = { contentType: '', contentEncoding: '', meta: [] }

/** Equal attributes get equal bytes, because the core compares bytes to find duplicate versions. */
export function encodeAttributes(attributes: Attributes): Uint8Array {
  const { contentEncoding } = attributes
  const contentType = attributes.contentType === DEFAULT_CONTENT_TYPE ? '' : attributes.contentType
  const meta = attributes.meta.length < 2 ? attributes.meta : [...attributes.meta].sort(byName)
  if (contentType === '' && contentEncoding === '' && meta.length === 0) return new Uint8Array(0)
  const parts: Uint8Array[] = [Uint8Array.of(ATTRIBUTES_VERSION)]
  for (const text of [contentType, contentEncoding, ...meta.flat()]) {
    const bytes = Buffer.from(text, 'utf8')
    parts.push(encodeVarint(bytes.length), bytes)
  }
  return Buffer.concat(parts)
}

function byName([one]: readonly [string, string], [other]: readonly [string, string]): number {
  return one < other ? -1 : Number(one > other)
}

/** Throws KernelError `bad-attributes` for malformed bytes. Accepts meta in any order, as earlier builds wrote it. */
export function decodeAttributes(bytes: Uint8Array): Attributes {
  if (bytes.length === 0) return NONE
  const reader = new Reader(bytes, 'bad-attributes')
  if (reader.byte() !== ATTRIBUTES_VERSION) reader.fail('Unknown version of attributes')
  const contentType = text(reader)
  const contentEncoding = text(reader)
  const meta: [string, string][] = []
  while (reader.left > 0) meta.push([text(reader), text(reader)])
  return { contentType, contentEncoding, meta }
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function text(reader: Reader): string {
  const bytes = reader.sized()
  try {
    return utf8.decode(bytes)
  } catch {
    throw new KernelError('bad-attributes', 'An attribute is not UTF-8.')
  }
}
