/**
 * API tokens as members store them: a set of records that merges in any order, any number of times.
 *
 * - A record is keyed by the SHA-256 of its token. The token has 256 random bits and is not stored, so a slow hash
 *   would add nothing.
 * - The only change to a record is its revocation, which wins every merge. An old copy cannot bring a token back.
 * - Revoked records stay, so that they can win. Those that all members have can be retired (revoked-tokens.ts).
 * - A day after its end a record is *retired*: it is not listed or gossiped, and its name is free. It stays on the
 *   disk, because the clock may be wrong.
 */
import { keptCopy } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'

/** Every token has `status`, for the cluster's status pages. The order is on the wire: append, never renumber. */
export const SCOPES = ['status', 'read', 'write', 'admin'] as const
export type Scope = (typeof SCOPES)[number]

export interface Grant {
  readonly scope: Scope
  /** Applies to buckets with this prefix. Empty means all. */
  readonly prefix: string
  /** `prefix` is the whole name of one bucket. */
  readonly exact?: true
}

export interface TokenRecord {
  /** The token's SHA-256, as 64 hex digits. */
  readonly hash: string
  /** A label for operators; '' once the token is revoked. */
  readonly name: string
  /** Wall time, in ms since the Unix epoch. */
  readonly madeMs: number
  /** When the token expires. 0 means never. */
  readonly endsMs: number
  readonly revoked: boolean
  /** The record has no token. It applies to clients with a certificate of this name. */
  readonly byCertificate?: true
  readonly grants: readonly Grant[]
}

/** The order is the wire's. */
const STATES = ['live', 'revoked', 'byCertificate'] as const

const HASH_BYTES = 32
const ID_DIGITS = 16
/** The version and the count of an encoded set. */
const HEAD_BYTES = 5
/** The smallest record: a hash, two times, a flag, an empty name and no scopes. */
const LEAST_BYTES = HASH_BYTES + 8 + 8 + 1 + 2 + 1
/** Far more than the clock skew between members. */
export const RETIRED_AFTER_MS = 24 * 3_600_000
/** An exact grant is stored as a `status` grant whose prefix is the scope's first letter and the bucket. */
const EXACT_SCOPES: Readonly<Record<string, Scope>> = { r: 'read', w: 'write', a: 'admin' }
/** Earlier builds stored prefixes that are one byte too long. */
const STORED_PREFIX_BYTES = limits.bucketBytes + 1

/** A scope as users write it: `read`, `read:PREFIX` or `read=BUCKET`. */
export const SCOPE_PATTERN = '^(status|(read|write|admin)([:=][^]+)?)$'
const SCOPE_TEXT = new RegExp(SCOPE_PATTERN)

/** Undefined if the text is no scope, or if no bucket can have its prefix or name. */
export function parseScope(text: string): Grant | undefined {
  if (!SCOPE_TEXT.test(text) || /\p{Surrogate}/u.test(text)) return undefined
  const [scope] = text.split(/[:=]/, 1) as [Scope]
  const prefix = text.slice(scope.length + 1)
  const bytes = Buffer.byteLength(prefix)
  if (bytes > limits.bucketBytes) return undefined
  // A prefix of the greatest length matches one bucket anyway, and leaves no room for the letter of EXACT_SCOPES.
  return text[scope.length] === '=' && bytes < limits.bucketBytes
    ? { scope, prefix, exact: true }
    : { scope, prefix }
}

export function scopeText({ scope, prefix, exact }: Grant): string {
  return prefix === '' ? scope : `${scope}${exact ? '=' : ':'}${prefix}`
}

/** A token's public id: the start of its hash. */
export function idOf({ hash }: Pick<TokenRecord, 'hash'>): string {
  return hash.slice(0, ID_DIGITS)
}

/** The revoked form of a record, which keeps just enough to recognise it. */
export function revoked({ hash, endsMs }: TokenRecord): TokenRecord {
  return { hash, name: '', madeMs: 0, endsMs, revoked: true, grants: [] }
}

/** Sorted by hash. Returns `a` itself if `b` adds nothing. */
export function mergeTokens(a: readonly TokenRecord[], b: readonly TokenRecord[]): readonly TokenRecord[] {
  const known = new Map(a.map((record) => [record.hash, record]))
  let isNew = false
  for (const record of b.map(withoutOverlongGrants)) {
    const before = known.get(record.hash)
    if (before !== undefined && !wins(record, before)) continue
    known.set(record.hash, record)
    isNew = true
  }
  return isNew ? [...known.values()].sort((x, y) => (x.hash < y.hash ? -1 : 1)) : a
}

/** Such a grant matches no bucket. */
function withoutOverlongGrants(record: TokenRecord): TokenRecord {
  const grants = record.grants.filter(({ prefix }) => Buffer.byteLength(prefix) <= limits.bucketBytes)
  return grants.length === record.grants.length ? record : { ...record, grants }
}

export function isRetired({ endsMs }: TokenRecord, wallMs: number): boolean {
  return endsMs > 0 && endsMs + RETIRED_AFTER_MS < wallMs
}

/** Drops the retired records that exceed `limits.retiredTokensBytes`, earliest end first. All valid tokens fit, so a wrong clock drops none of them. */
export function pruneRetired(records: readonly TokenRecord[], wallMs: number): readonly TokenRecord[] {
  const retired = records.filter((record) => isRetired(record, wallMs)).sort((x, y) => y.endsMs - x.endsMs)
  const dropped = new Set<TokenRecord>()
  let bytes = HEAD_BYTES
  for (const record of retired) {
    bytes += recordBytes(record)
    if (bytes > limits.retiredTokensBytes) dropped.add(record)
  }
  return dropped.size === 0 ? records : records.filter((record) => !dropped.has(record))
}

/** True if two live records of one hash say the same, whenever they were made. */
export function isSameToken(a: TokenRecord, b: TokenRecord): boolean {
  const terms = ({ name, endsMs, byCertificate, grants }: TokenRecord) =>
    JSON.stringify([name, endsMs, byCertificate, [...new Set(grants.map(scopeText))].sort()])
  return terms(a) === terms(b)
}

/** Live records of one hash differ if both sides of a network partition were given it. The later one wins. */
export function wins(a: TokenRecord, b: TokenRecord): boolean {
  if (a.revoked !== b.revoked) return a.revoked
  if (a.madeMs !== b.madeMs) return a.madeMs > b.madeMs
  return Buffer.compare(encodeTokens([a]), encodeTokens([b])) > 0
}

/** Canonical: equal sets have equal bytes. */
export function encodeTokens(records: readonly TokenRecord[]): Buffer {
  const writer = new ByteWriter(64 + records.length * 128)
  writer.u8(1)
  writer.u32(records.length)
  for (const { hash, name, madeMs, endsMs, revoked, byCertificate = false, grants } of records) {
    writer.raw(Buffer.from(hash, 'hex'))
    writer.u53(madeMs)
    writer.u53(endsMs)
    writer.u8(STATES.indexOf(revoked ? 'revoked' : byCertificate ? 'byCertificate' : 'live'))
    writer.text(name)
    writer.u8(grants.length)
    for (const { scope, prefix, exact } of grants) {
      writer.u8(SCOPES.indexOf(exact ? 'status' : scope))
      writer.text(exact ? `${scope[0]}${prefix}` : prefix)
    }
  }
  return writer.take()
}

/** The size of a record within `encodeTokens`. */
export function recordBytes({ name, grants }: TokenRecord): number {
  let bytes = LEAST_BYTES + Buffer.byteLength(name)
  for (const { prefix, exact } of grants) bytes += 3 + Buffer.byteLength(prefix) + (exact ? 1 : 0)
  return bytes
}

/** Why the gossiped `records` leave no room for another token; undefined if they do. */
export function whyNoRoom(
  records: readonly TokenRecord[],
  wallMs: number,
): { reason: string; passes: boolean } | undefined {
  const bytesOf = (some: readonly TokenRecord[]) => some.reduce((bytes, one) => bytes + recordBytes(one), 0)
  const valid = records.filter((record) => !record.revoked && !hasEnded(record, wallMs))
  const advice = 'Revoke some, and give users narrow tokens, which are not stored'
  if (valid.length >= limits.tokens)
    return { reason: `A cluster holds at most ${limits.tokens} valid tokens. ${advice}`, passes: false }
  if (bytesOf(valid) >= limits.tokensBytes) {
    const size = `${limits.tokensBytes / 1_024} KiB`
    return {
      reason: `The names and scopes of ${valid.length} valid tokens fill the ${size} that a cluster has for them. ${advice}`,
      passes: false,
    }
  }
  if (bytesOf(records) < limits.gossipedTokensBytes) return undefined
  const revocations = records.filter((record) => record.revoked).length
  const expired = records.length - valid.length - revocations
  const reason = `The room for tokens is taken by ${valid.length} valid ones, ${revocations} revoked ones, which are freed once every member is up, and ${expired} expired ones, which are freed a day after they expire`
  return { reason, passes: true }
}

/** Throws WireError for anything that encodeTokens does not write. */
export function decodeTokens(bytes: Uint8Array): readonly TokenRecord[] {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== 1) throw new WireError('the version of the tokens is unknown')
  const records: TokenRecord[] = []
  for (let left = reader.count(LEAST_BYTES); left > 0; left--) records.push(decodeRecord(reader))
  reader.end()
  if (records.some((one, i) => i > 0 && records[i - 1]!.hash >= one.hash))
    throw new WireError('tokens are out of order')
  return records
}

function decodeRecord(reader: ByteReader): TokenRecord {
  const hash = reader.raw(HASH_BYTES).toString('hex')
  const [madeMs, endsMs] = [reader.u53(), reader.u53()]
  const state = STATES[reader.u8()]
  if (state === undefined) throw new WireError('the state of a token is unknown')
  const name = reader.text(limits.tokenNameBytes)
  const grants: Grant[] = []
  for (let left = reader.u8(); left > 0; left--) {
    const scope = SCOPES[reader.u8()]
    if (scope === undefined) throw new WireError('a scope is unknown')
    const prefix = reader.text(STORED_PREFIX_BYTES)
    const exactScope = scope === 'status' && prefix.length > 1 ? EXACT_SCOPES[prefix[0]!] : undefined
    grants.push(exactScope ? { scope: exactScope, prefix: prefix.slice(1), exact: true } : { scope, prefix })
  }
  if (grants.length > limits.tokenScopes) throw new WireError('a token has more scopes than it may')
  const record = { hash, name, madeMs, endsMs, revoked: state === 'revoked', grants }
  return state === 'byCertificate' ? { ...record, byCertificate: true } : record
}

/** True if the token has this scope for the bucket. Without a bucket, a scope limited to a prefix is not enough. */
export function allows(record: TokenRecord, scope: Scope, bucket: Uint8Array | undefined): boolean {
  if (scope === 'status') return true
  return record.grants.some(
    // `admin` implies read and write, since backups, restores and new tokens give that access anyway.
    (grant) => (grant.scope === scope || grant.scope === 'admin') && covers(grant, bucket),
  )
}

const prefixes = new Map<string, Uint8Array>()

/** True if the grant is for this bucket. Undefined stands for all buckets. */
export function covers({ prefix, exact }: Grant, bucket: Uint8Array | undefined): boolean {
  if (prefix === '') return true
  if (bucket === undefined) return false
  let bytes = prefixes.get(prefix)
  if (bytes === undefined) {
    bytes = keptCopy(Buffer.from(prefix))
    if (prefixes.size >= limits.tokens) prefixes.clear()
    prefixes.set(prefix, bytes)
  }
  if (exact ? bytes.length !== bucket.length : bytes.length > bucket.length) return false
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== bucket[at]) return false
  return true
}

/** An immutable index of the tokens, for authorising requests. */
export class TokenSet {
  readonly records: readonly TokenRecord[]
  /** The records that are not revoked. */
  readonly live: readonly TokenRecord[]
  readonly #byHash: ReadonlyMap<string, TokenRecord>
  #byId: ReadonlyMap<string, TokenRecord> | undefined
  readonly #byCertificate = new Map<string, readonly TokenRecord[]>()

  constructor(records: readonly TokenRecord[] = []) {
    this.records = records
    this.live = records.filter((record) => !record.revoked)
    this.#byHash = new Map(this.live.map((record) => [record.hash, record]))
    for (const record of this.live) {
      if (!record.byCertificate) continue
      this.#byCertificate.set(record.name, [...(this.#byCertificate.get(record.name) ?? []), record])
    }
  }

  /** Undefined if the token is unknown, revoked or expired. */
  find(hash: string, wallMs: number): TokenRecord | undefined {
    const record = this.#byHash.get(hash)
    return record === undefined || record.byCertificate || hasEnded(record, wallMs) ? undefined : record
  }

  /** Like `find`, for the parent of a narrow token, which may also be the record of a certificate. */
  parent(hash: string, wallMs: number): TokenRecord | undefined {
    const record = this.#byHash.get(hash)
    return record === undefined || hasEnded(record, wallMs) ? undefined : record
  }

  /** The record with this id that is not revoked. */
  withId(id: string): TokenRecord | undefined {
    this.#byId ??= new Map(this.live.map((record) => [idOf(record), record]))
    return this.#byId.get(id)
  }

  /** The valid records for a certificate name. Concurrent requests to two nodes may have made several. */
  ofCertificate(name: string, wallMs: number): readonly TokenRecord[] {
    return (this.#byCertificate.get(name) ?? []).filter((record) => !hasEnded(record, wallMs))
  }
}

export function hasEnded({ endsMs }: TokenRecord, wallMs: number): boolean {
  return endsMs > 0 && endsMs <= wallMs
}

/** Stands for the tokens of a node that has not read them yet. */
export const UNKNOWN_TOKENS = new TokenSet()
