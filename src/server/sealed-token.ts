/**
 * Signed tokens that clients get and send back: contexts, the cursors of listings and watches, and narrow tokens.
 *
 * A context says which versions a write replaces, so a forged one could delete versions that were never read. Every
 * token therefore has a MAC over its content, bucket and key. The MAC key is derived from the cluster's secret and its
 * id, because clusters on one host often share a secret. Damaged, forged and foreign tokens are all just invalid.
 *
 *   version (1) │ key id (4) │ hint tag (1) │ hint │ payload (clock bytes, or a key) │ MAC (16)        as base64url
 *
 * The key id names the secret that signed it, so secrets can be rotated under load. The hint is the node that answered
 * the preceding read fastest, to which Dynamo routes the next write (SOSP 2007, section 5).
 *
 * The MAC input is unambiguous because the lengths come first:
 *
 *   purpose (1) │ bucket length (1) │ key length (2) │ bucket │ key │ token without MAC
 *
 * If a context covers writes with operation ids, their fingerprints (crates/kernel/src/object/context.rs) take the
 * place of a text hint, which nodes no longer use:
 *
 *   length (1) │ 0 │ 0 or 1 │ node id (16), if 1 │ fingerprint (8) …
 *
 * Applications hold contexts for as long as they like, so one with a text hint must still open.
 */
import { hkdfSync } from 'node:crypto'
import { limits } from '../common/limits.js'
import {
  FINGERPRINT_BYTES,
  fingerprintBytes,
  KEY_ID_BYTES,
  openToken,
  sealToken,
  TOKEN_KEY_BYTES,
  TOKEN_MAC_BYTES,
  WITH_FINGERPRINTS,
} from '../kernel/index.js'

const VERSION = 1
const FIXED_BYTES = 1 + KEY_ID_BYTES + 1
/** Before bucket and key: the purpose and the two lengths. */
const BOUND_LENGTHS_BYTES = 4
const INFO = 'rotunda context v1'

const NO_HINT = 0
/** The hint is a node id: 32 hexadecimal digits, packed into 16 bytes. */
const NODE_ID_HINT = 255
const NODE_ID_BYTES = 16
const LONGEST_TEXT_HINT = 254
/** The first byte of a text hint that holds fingerprints. */
const FINGERPRINTS = 0
const MAX_FINGERPRINT_BYTES = LONGEST_TEXT_HINT - NODE_ID_BYTES

/** The MAC covers the purpose, so a cursor never passes for a context. */
export type Purpose = 'context' | 'cursor' | 'watch' | 'narrow' | 'range' | 'query' | 'previous'

const PURPOSES: Record<Purpose, number> = {
  context: 1,
  cursor: 2,
  watch: 3,
  narrow: 4,
  range: 5,
  query: 6,
  previous: 7,
}

/** The payload is a copy. */
export interface TokenContent {
  readonly hint: string
  readonly payload: Uint8Array
}

/** Returns the key id followed by the key. */
function deriveKey(secret: Uint8Array, clusterId: string): Buffer {
  const derived = Buffer.from(
    hkdfSync('sha256', secret, Buffer.from(clusterId), INFO, TOKEN_KEY_BYTES) as ArrayBuffer,
  )
  const keyBytes = TOKEN_KEY_BYTES - KEY_ID_BYTES
  return Buffer.concat([derived.subarray(keyBytes), derived.subarray(0, keyBytes)])
}

const NODE_ID = /^[0-9a-f]{32}$/

/** Encodes a hint with its tag. One that is too long is dropped, since it is only an optimisation. */
function encodeHint(hint: string): Buffer {
  if (NODE_ID.test(hint)) return Buffer.concat([Buffer.of(NODE_ID_HINT), Buffer.from(hint, 'hex')])
  const text = Buffer.from(hint, 'utf8')
  if (text.length === 0 || text.length > LONGEST_TEXT_HINT) return Buffer.of(NO_HINT)
  return Buffer.concat([Buffer.of(text.length), text])
}

/** The offset of the clock in a context with fingerprints, or 0 if it has none. */
function clockAtOf(purpose: Purpose, payload: Uint8Array): number {
  const clockAt = purpose === 'context' ? fingerprintBytes(payload) : 0
  return clockAt <= MAX_FINGERPRINT_BYTES && clockAt < payload.length ? clockAt : 0
}

/** Up to this many bytes a loop is cheaper than a view and a call of `set`. */
const FEW_BYTES = 96

/** Puts `bytes`, or their part `from` … `to`, into `target`; returns where they end. */
function copyInto(target: Uint8Array, at: number, bytes: Uint8Array, from = 0, to = bytes.length): number {
  if (to - from > FEW_BYTES) target.set(bytes.subarray(from, to), at)
  else for (let index = from; index < to; index++) target[at + index - from] = bytes[index]!
  return at + to - from
}

/** Packs the hint and the fingerprints, which `context` has before `clockAt`, into one text hint. Returns where it ends. */
function writeNamed(
  target: Uint8Array,
  at: number,
  hint: Buffer,
  context: Uint8Array,
  clockAt: number,
): number {
  const isId = hint[0] === NODE_ID_HINT
  target[at + 1] = FINGERPRINTS
  target[at + 2] = isId ? 1 : 0
  const end = copyInto(target, isId ? copyInto(target, at + 3, hint, 1) : at + 3, context, 2, clockAt)
  target[at] = end - at - 1
  return end
}

/** Makes and opens tokens with the cluster's secrets: the first signs, all verify. */
export class TokenSealer {
  #secrets: readonly Uint8Array[]
  /** How many of them, at the end, open no narrow tokens. */
  #dropped = 0
  /** Counts the changes of the secrets. */
  version = 0
  readonly #clusterId: () => string
  /** The cluster id that the keys were derived from. */
  #keysOf: string | undefined = ''
  /** All keys, the signing one first. */
  #keys: Buffer
  /** The buffer for MAC inputs. The token is read and written in place, after bucket and key. It never shrinks. */
  #scratch: Buffer
  /** Caches encoded hints. There is only one for each member. */
  readonly #hints = new Map<string, Buffer>()

  /** `clusterId`: '' while the node has no cluster; it may change from that, once. */
  constructor(secrets: readonly Uint8Array[], clusterId: () => string) {
    if (secrets.length === 0) throw new Error('at least one secret is needed')
    this.#secrets = secrets
    this.#clusterId = clusterId
    this.#keys = Buffer.concat(secrets.map((secret) => deriveKey(secret, '')))
    this.#scratch = Buffer.allocUnsafeSlow(
      limits.contextTokenBytes * 2 + limits.bucketBytes + limits.keyBytes,
    )
  }

  setSecrets(secrets: readonly Uint8Array[], dropped: readonly Uint8Array[]): void {
    this.#secrets = [...secrets, ...dropped]
    this.#dropped = dropped.length
    this.#keysOf = undefined
    this.version++
  }

  /** A token for `payload`, bound to bucket and key. */
  seal(purpose: Purpose, bucket: Uint8Array, key: Uint8Array, hint: string, payload: Uint8Array): string {
    this.#useCluster()
    const most = FIXED_BYTES + LONGEST_TEXT_HINT + payload.length + TOKEN_MAC_BYTES
    this.#reserve(bucket.length + key.length + most + Math.ceil((most * 4) / 3))
    const start = this.#bind(purpose, bucket, key)
    const scratch = this.#scratch
    scratch[start] = VERSION
    const clockAt = clockAtOf(purpose, payload)
    const [hintAt, head] = [start + 1 + KEY_ID_BYTES, this.#hint(hint)]
    const payloadAt =
      clockAt === 0 ? copyInto(scratch, hintAt, head) : writeNamed(scratch, hintAt, head, payload, clockAt)
    const end = copyInto(scratch, payloadAt, payload, clockAt)
    const textAt = end + TOKEN_MAC_BYTES
    return scratch.toString('latin1', textAt, textAt + sealToken(this.#keys, scratch, start, end))
  }

  /** Undefined unless this cluster sealed the token for this purpose, bucket and key. */
  open(purpose: Purpose, bucket: Uint8Array, key: Uint8Array, token: string): TokenContent | undefined {
    if (token.length > limits.contextTokenBytes) return undefined
    this.#useCluster()
    this.#reserve(bucket.length + key.length + token.length)
    const start = this.#bind(purpose, bucket, key)
    const scratch = this.#scratch
    // Written as UTF-8, because Latin-1 would truncate a wide character into a valid one.
    if (scratch.write(token, start) !== token.length) return undefined
    const isStrict = purpose === 'narrow' && this.#dropped > 0
    const keys = isStrict ? this.#keys.subarray(0, -this.#dropped * TOKEN_KEY_BYTES) : this.#keys
    const end = openToken(keys, scratch, start, token.length)
    if (end < start + FIXED_BYTES || scratch[start] !== VERSION) return undefined
    const at = start + 1 + KEY_ID_BYTES
    const isNamed = purpose === 'context' && scratch[at] !== NO_HINT && scratch[at + 1] === FINGERPRINTS
    return isNamed && scratch[at] !== NODE_ID_HINT ? this.#readNamed(at, end) : this.#read(at, end)
  }

  /** Derives the keys again once the cluster id is known. */
  #useCluster(): void {
    const clusterId = this.#clusterId()
    if (clusterId === this.#keysOf) return
    this.#keysOf = clusterId
    this.#keys = Buffer.concat(this.#secrets.map((secret) => deriveKey(secret, clusterId)))
  }

  #reserve(variableBytes: number): void {
    const needed = variableBytes + BOUND_LENGTHS_BYTES
    if (this.#scratch.length < needed) this.#scratch = Buffer.allocUnsafeSlow(needed * 2)
  }

  /** Writes what the token is bound to at the beginning of the scratch; returns where the token begins. */
  #bind(purpose: Purpose, bucket: Uint8Array, key: Uint8Array): number {
    const scratch = this.#scratch
    scratch[0] = PURPOSES[purpose]
    scratch[1] = bucket.length
    scratch[2] = key.length >> 8
    scratch[3] = key.length & 255
    return copyInto(scratch, copyInto(scratch, BOUND_LENGTHS_BYTES, bucket), key)
  }

  #hint(hint: string): Buffer {
    const known = this.#hints.get(hint)
    if (known !== undefined) return known
    const encoded = encodeHint(hint)
    if (this.#hints.size >= limits.members) this.#hints.clear()
    this.#hints.set(hint, encoded)
    return encoded
  }

  /** Rebuilds a context with fingerprints in the kernel's format. */
  #readNamed(at: number, end: number): TokenContent | undefined {
    const scratch = this.#scratch
    const clockAt = at + 1 + scratch[at]!
    const idAt = at + 3
    const namedAt = scratch[at + 2] === 1 ? idAt + NODE_ID_BYTES : idAt
    if (clockAt > end || namedAt > clockAt) return undefined
    const count = (clockAt - namedAt) / FINGERPRINT_BYTES
    const payload = Buffer.allocUnsafe(2 + end - namedAt)
    payload[0] = WITH_FINGERPRINTS
    payload[1] = count
    copyInto(payload, 2, scratch, namedAt, end)
    return { hint: scratch.toString('hex', idAt, namedAt), payload }
  }

  #read(at: number, end: number): TokenContent | undefined {
    const scratch = this.#scratch
    const tag = scratch[at]!
    const hintAt = at + 1
    const payloadAt = hintAt + (tag === NODE_ID_HINT ? NODE_ID_BYTES : tag)
    if (payloadAt > end) return undefined
    const hint =
      tag === NO_HINT ? '' : scratch.toString(tag === NODE_ID_HINT ? 'hex' : 'utf8', hintAt, payloadAt)
    // Use Node's buffer pool. A small standalone array would have to be moved off V8's heap at the first native call.
    const payload = Buffer.allocUnsafe(end - payloadAt)
    copyInto(payload, 0, scratch, payloadAt, end)
    return { hint, payload }
  }
}
