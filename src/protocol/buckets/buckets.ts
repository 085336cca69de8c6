/**
 * Bucket properties: one last-writer-wins register per bucket, gossiped with the membership state. A stamp is higher
 * than all that its author had seen, so a setting beats every one that its author knew of. Of concurrent settings, the
 * same one wins on every node.
 */
import { limits } from '../../common/limits.js'
import { type ByteReader, type ByteWriter, WireError } from '../../formats/bytes.js'
import type { QuorumChoice } from '../coordinator/quorum.js'
import type { BucketProperties, BucketRegister } from './register.js'
import { HORIZON_AUTHOR, horizonOf, isSetting, settingsIn } from './reserved-entries.js'

/** Quorums in a byte: 0 = not set, then the number, or a name from here on. */
const NAMED_FROM = 253
const NAMES: readonly QuorumChoice[] = ['one', 'quorum', 'all']
const SLOPPY: readonly (boolean | undefined)[] = [undefined, false, true]
/** Flags in the byte of `SLOPPY`. With `HAS_TTL` the time to live follows the quorums. */
const NEWEST = 16
const HAS_TTL = 32
const DROPPED = 255
const ID = /^[0-9a-f]{32}$/

/** The inputs and the result are sorted by bucket. */
export function mergeBuckets(
  a: readonly BucketRegister[],
  b: readonly BucketRegister[],
): readonly BucketRegister[] {
  if (b.length === 0) return a
  if (a.length === 0) return b
  const latest = new Map<string, BucketRegister>()
  for (const register of [...a, ...b]) {
    const known = latest.get(register.bucket)
    if (known === undefined || isLater(register, known)) latest.set(register.bucket, register)
  }
  const merged = [...latest.values()]
  const horizon = horizonOf(merged)
  const counts = (one: BucketRegister) =>
    one.stamp > horizon || (one.stamp === horizon && one.author === HORIZON_AUTHOR) || !isSetting(one)
  return merged.filter(counts).sort((x, y) => (x.bucket < y.bucket ? -1 : 1))
}

/** An author repeats a stamp only if its directory is an old copy. Any fixed tie-break will do then. */
function isLater(a: BucketRegister, b: BucketRegister): boolean {
  if (a.stamp !== b.stamp) return a.stamp > b.stamp
  if (a.author !== b.author) return a.author > b.author
  const [one, other] = [code(a.properties), code(b.properties)]
  return one === other ? (a.properties?.ttlMs ?? 0) > (b.properties?.ttlMs ?? 0) : one > other
}

function code(properties: BucketProperties | undefined): number {
  if (properties === undefined) return -1
  const { r, w, sloppy, newest } = properties
  return (newest ? 2 ** 18 : 0) + quorumCode(r) * 1024 + quorumCode(w) * 4 + SLOPPY.indexOf(sloppy)
}

/** A new register that beats all `known` ones. */
export function nextRegister(
  known: readonly BucketRegister[],
  author: string,
  bucket: string,
  properties: BucketProperties | undefined,
): BucketRegister {
  const stamp = known.reduce((highest, register) => Math.max(highest, register.stamp), 0) + 1
  return { bucket, stamp, author, properties }
}

/** The buckets that have properties now. */
export function bucketProperties(
  registers: readonly BucketRegister[],
): ReadonlyMap<string, BucketProperties> {
  const set = new Map<string, BucketProperties>()
  for (const { bucket, properties } of settingsIn(registers))
    if (properties !== undefined) set.set(bucket, properties)
  return set
}

export function encodeBuckets(writer: ByteWriter, registers: readonly BucketRegister[]): void {
  writer.u32(registers.length)
  for (const { bucket, stamp, author, properties } of registers) {
    writer.bytes(Buffer.from(bucket, 'latin1'))
    writer.u53(stamp)
    writer.text(author)
    writer.u8(properties === undefined ? DROPPED : flagsOf(properties))
    writer.u8(quorumCode(properties?.r))
    writer.u8(quorumCode(properties?.w))
    if (properties?.ttlMs !== undefined) writer.u53(properties.ttlMs)
  }
}

function flagsOf({ sloppy, newest, ttlMs }: BucketProperties): number {
  return SLOPPY.indexOf(sloppy) | (newest ? NEWEST : 0) | (ttlMs === undefined ? 0 : HAS_TTL)
}

/** Throws WireError for anything that encodeBuckets does not write. */
export function decodeBuckets(reader: ByteReader): readonly BucketRegister[] {
  const registers: BucketRegister[] = []
  for (let left = reader.count(12); left > 0; left--) registers.push(decodeRegister(reader))
  // `limits.buckets` is not checked here: each of several members may have admitted the last bucket.
  if (registers.some((one, i) => i > 0 && registers[i - 1]!.bucket >= one.bucket))
    throw new WireError('buckets are out of order')
  return registers
}

function decodeRegister(reader: ByteReader): BucketRegister {
  const bytes = reader.bytes()
  if (bytes.length === 0 || bytes.length > limits.bucketBytes)
    throw new WireError(`a bucket has 1 to ${limits.bucketBytes} bytes`)
  const bucket = bytes.toString('latin1')
  const stamp = reader.u53()
  const author = reader.text(64)
  if (!ID.test(author)) throw new WireError('an id has 32 hex digits')
  const state = reader.u8()
  const [r, w] = [quorumOf(reader.u8()), quorumOf(reader.u8())]
  if (state === DROPPED && r === undefined && w === undefined)
    return { bucket, stamp, author, properties: undefined }
  const sloppy = state & ~(NEWEST | HAS_TTL)
  if (sloppy >= SLOPPY.length) throw new WireError('a bucket is strict, sloppy or neither')
  const properties = {
    r,
    w,
    sloppy: SLOPPY[sloppy],
    ...(state & NEWEST ? { newest: true } : {}),
    ...(state & HAS_TTL ? { ttlMs: readTtl(reader) } : {}),
  }
  return { bucket, stamp, author, properties }
}

function readTtl(reader: ByteReader): number {
  const ttlMs = reader.u53()
  if (ttlMs === 0 || ttlMs > limits.ttlSeconds * 1_000) throw new WireError('a time to live is out of range')
  return ttlMs
}

function quorumCode(choice: QuorumChoice | undefined): number {
  if (choice === undefined) return 0
  return typeof choice === 'number' ? choice : NAMED_FROM + NAMES.indexOf(choice)
}

function quorumOf(byte: number): QuorumChoice | undefined {
  if (byte === 0) return undefined
  if (byte <= limits.replicas) return byte
  const name = NAMES[byte - NAMED_FROM]
  if (name === undefined) throw new WireError('a quorum is a number of nodes or a name')
  return name
}
