/** Objects: a clock and the siblings that survive (crates/kernel/src/object). Object bytes are the same on every replica. */
import { binding } from './binding.js'
import { ACTOR_BYTES, type Dot, skipClock } from './clock.js'
import { outcome, wholeNumber } from './codes.js'
import { Reader } from './reader.js'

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

/** Bytes that mergeObjects may need. */
export function mergeObjectsBound(a: Uint8Array, b: Uint8Array): number {
  return a.length + b.length
}

/** One of RELATION, by clock, surviving dots and their ends, or CODES.BAD_OBJECT. */
export function compareObjects(a: Uint8Array, b: Uint8Array): number {
  return outcome(binding.compareObjects(a, b))
}

/**
 * Clock, surviving dots and their ends of an object without its values, into `out`, which has room for the object: enough for compareSkeleton, and no
 * object to anybody else. Its length, or CODES.BAD_OBJECT.
 */
export function objectSkeleton(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.objectSkeleton(object, out))
}

/** The same in bytes of its own; no bytes where there is no object, or none that can be read. */
export function skeletonOf(object: Uint8Array | undefined): Uint8Array {
  if (object === undefined) return NOTHING
  const skeleton = Buffer.allocUnsafe(object.length)
  const length = objectSkeleton(object, skeleton)
  return length > 0 ? skeleton.subarray(0, length) : NOTHING
}

/** As compareObjects, with the skeleton of the second object in its place. */
export function compareSkeleton(object: Uint8Array, skeleton: Uint8Array): number {
  return outcome(binding.compareSkeleton(object, skeleton))
}

/** What a context begins with where fingerprints stand before its clock. */
export const WITH_FINGERPRINTS = 2
export const FINGERPRINT_BYTES = 8

/**
 * The context of somebody who has seen all of an object: its clock, and the fingerprints of the versions that clients named (crates/kernel/src/object/context.rs). Where there are
 * none it is the clock as it lies there, not copied.
 */
export function readContext(object: Uint8Array): Uint8Array {
  if (!isExtended(object)) return objectClock(object)
  const out = Buffer.allocUnsafe(object.length)
  return out.subarray(0, Math.max(0, outcome(binding.readContext(object, out))))
}

/** Bytes of a context before its clock. */
export function fingerprintBytes(context: Uint8Array): number {
  return context[0] === WITH_FINGERPRINTS ? 2 + context[1]! * FINGERPRINT_BYTES : 0
}

/** All owners have this object: notes in the table what versions need not carry any more. */
export function noteSettled(object: Uint8Array, table: Uint8Array): void {
  outcome(binding.noteSettled(object, table))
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
 * The context that a write is answered with, into `out` (see writtenContextBound): the object's clock without the dots of live
 * siblings other than the write's own and those that are one with it. Its length, or CODES.BAD_OBJECT.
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

/** 1 if the object's clock contains every dot of the context, 0 if not; or CODES.BAD_OBJECT, CODES.BAD_CONTEXT. */
export function coversContext(object: Uint8Array, context: Uint8Array): number {
  return outcome(binding.coversContext(object, context))
}

/** How many live siblings of the object the context covers; or CODES.BAD_OBJECT, CODES.BAD_CONTEXT. */
export function liveCovered(object: Uint8Array, context: Uint8Array): number {
  return outcome(binding.liveCovered(object, context))
}

/** How a sibling stands beside the others of its kind (live, tombstone). */
export const STANDING = {
  /** It is another attempt of an operation that is shown: nobody is shown it. */
  AGAIN: 0,
  /** Equal to another one that stands for it: shown only to who asks for all versions. */
  REPEAT: 1,
  SHOWN: 2,
} as const

/**
 * One of STANDING for each sibling, in their order, into `out`: which versions are one to readers (crates/kernel/src/object/version.rs has the rule, and
 * nobody else). How many there are, or CODES.BAD_OBJECT.
 */
export function siblingStandings(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.siblingStandings(object, out))
}

/**
 * How many entries of an object's clock are spare: of actors of whom no sibling is left. They are what recognises an old sibling that comes
 * back; or CODES.BAD_OBJECT.
 */
export function spareEntries(object: Uint8Array): number {
  return outcome(binding.spareEntries(object))
}

/** The object without its spare entries, into `out`, which has room for the object. Its length, or CODES.BAD_OBJECT. */
export function shedObject(object: Uint8Array, out: Uint8Array): number {
  return outcome(binding.shedObject(object, out))
}

/** 0 for the one encoding of an object, else CODES.BAD_OBJECT. */
export function checkObject(bytes: Uint8Array): number {
  return outcome(binding.checkObject(bytes))
}

/** Reads an object. Throws KernelError `bad-object` where the bytes are none (order and doubles are checkObject's to see). */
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

/** When the first version ends, in wall milliseconds; 0 if none has an end. The object begins at `at`. */
export function earliestEndMs(bytes: Uint8Array, at = 0): number {
  const reader = pastClock(bytes, at)
  let earliest = 0
  for (let left = countOf(reader); left > 0; left--) {
    const length = reader.varint()
    const next = reader.at + length
    if ((reader.byte() & (EXPIRY | TOMBSTONE)) === EXPIRY) {
      reader.skip(ACTOR_BYTES)
      reader.varint()
      reader.u48()
      reader.skip(reader.byte())
      const endMs = Math.max(1, reader.u48())
      if (earliest === 0 || endMs < earliest) earliest = endMs
    }
    if (reader.at > next) reader.fail('A sibling is longer than it says')
    reader.skip(next - reader.at)
  }
  return earliest
}

/** One for all that look at an object without keeping anything of it: every put does so on every node. */
const glance = new Reader(new Uint8Array(0), 'bad-object')

/** A cursor behind the clock of the object that begins at `at`, good until the next call. */
function pastClock(bytes: Uint8Array, at: number): Reader {
  return skipHead(glance.over(bytes, at))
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
  const standings = new Uint8Array(siblings.length)
  siblingStandings(object, standings)
  return siblings.filter(({ tombstone }, at) => !tombstone && standings[at] === STANDING.SHOWN).length > 1
}
