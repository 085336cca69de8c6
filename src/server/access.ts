/**
 * Access control: API tokens, client certificates, and the Host and Origin checks. Every route and every WebSocket
 * operation declares the permission it needs.
 *
 * Where tokens are required, only health checks work without credentials. A node on loopback requires them by default
 * once its cluster has had one, and shows only why it waits until it has heard. Before that it serves
 * only its own host, and so refuses what a proxy has forwarded. With --require-auth=false, requests that have
 * no token are served too, but a token that is sent is still held to its scopes. So operators can hand out tokens and test them before
 * they require them. What is no token at all may belong to a proxy: it is served, and reported.
 *
 * A valid client certificate only opens the connection, unless its name was given scopes. If the client also sends a
 * token, the token counts. An invalid certificate is always refused.
 *
 * A narrow token (narrow-token.ts) passes only a check that names a bucket, keys and their kind. So a route that says
 * nothing about its keys is closed to it.
 */

import { createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net'
import type { PeerCertificate, TLSSocket } from 'node:tls'
import { type ErrorReason, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { TokenMistake } from '../common/status/cluster-json.js'
import { WireError } from '../formats/bytes.js'
import type { Administration } from '../node/1-base/api/administration.js'
import type { DataRequests } from '../node/1-base/api/requests.js'
import type { Principal } from '../ports/audit.js'
import type { Clock } from '../ports/clock.js'
import {
  allows,
  type Grant,
  idOf,
  type Scope,
  scopeText,
  type TokenRecord,
  UNKNOWN_TOKENS,
} from '../protocol/tokens/tokens.js'
import {
  covers,
  decodeTerms,
  encodeTerms,
  type KeyKind,
  type Keys,
  NARROW_PREFIX,
  type NarrowRequest,
  type NarrowTerms,
} from './narrow-token.js'
import { quoted } from './parameter.js'
import type { TokenSealer } from './sealed-token.js'

/**
 * - `nothing`: public.
 * - A scope: the token must have it for the request's bucket, or for all buckets if the request names none. Every
 *   token has `status`.
 * - `operator`: admin for all buckets, even on an open node. Otherwise any client could create tokens now and
 *   use them once they are required.
 */
export type Permission = 'nothing' | Scope | 'operator'

/** Lets people and secret scanners recognise a token. */
export const TOKEN_PREFIX = 'rotunda_'
const TOKEN = /^rotunda_[A-Za-z0-9_-]{43}$/
const BEARER = /^bearer +(\S+) *$/i
const PROOF = /^rotunda-secret +([A-Za-z0-9_-]{43}) *$/i
/** Replaces the hash of a malformed token. It matches no record. */
const MALFORMED = 'malformed'
const PROOF_INFO = 'rotunda operator v1'

const NARROW_DOT_AT = `Bearer ${NARROW_PREFIX}`.length - 1
const DOT = 46
const MAC_CHARS = 22
const NO_BYTES = new Uint8Array(0)

/** A narrow token whose seal was checked. */
interface Narrow extends NarrowTerms {
  /** The hash of its parent. */
  readonly parent: string
  /** Its signed part, and the version of the secrets by which that was last checked. */
  readonly sealed: string
  checked: number
}

/** The sender of a request. `hash` is that of its token, once it has sent one, or of the parent of its narrow token. */
export class Caller {
  hash: string | undefined = undefined
  narrow: Narrow | undefined = undefined
  /** What it has sent in place of a token, where tokens are optional. */
  mistake: TokenMistake | undefined = undefined
  readonly certificate: ClientCertificate | undefined
  /** True for the program that embeds this node. */
  readonly isOwner: boolean

  constructor(certificate?: ClientCertificate, isOwner = false) {
    this.certificate = certificate
    this.isOwner = isOwner
  }

  /** True if the caller has a token or a named certificate. */
  get isNamed(): boolean {
    return this.hash !== undefined || this.certificate?.name !== undefined
  }
}

export const OWNER = new Caller(undefined, true)

export function hashOf(token: string): string {
  return createHash('sha256').update(token).digest('hex')
}

/**
 * Proves that an operator knows the cluster secret. The HMAC covers method, path and body, so an eavesdropper can only
 * replay the same request, and adding a token's hash twice changes nothing.
 */
export function proofOf(secret: Uint8Array, method: string, path: string, body: Uint8Array): Buffer {
  const key = Buffer.from(hkdfSync('sha256', secret, '', PROOF_INFO, 32))
  return createHmac('sha256', key).update(`${method} ${path}\n`).update(body).digest()
}

export interface AccessDeps {
  readonly database: Pick<
    Administration & DataRequests,
    'tokenBook' | 'tokenHistory' | 'tokenMonitor' | 'firstToken' | 'notReady'
  >
  readonly clock: Pick<Clock, 'wallMs'>
  readonly secrets: readonly Uint8Array[]
  readonly sealer: TokenSealer
  /** Clients need a valid token. */
  readonly required: boolean | 'once-tokens-exist'
  /** Clients need a valid certificate. */
  readonly certificateRequired: boolean
  /** For development and tests: callers without a token may make narrow ones. It has no effect if tokens are required. */
  readonly anonymousNarrowTokens: boolean
}

/** The parent of narrow tokens that were made without a token. Such a caller may use all buckets anyway. */
const ANONYMOUS: TokenRecord = {
  hash: '0'.repeat(64),
  name: '(anonymous)',
  madeMs: 0,
  endsMs: 0,
  revoked: false,
  grants: [{ scope: 'admin', prefix: '' }],
}

export class Access {
  readonly #parts: AccessDeps
  /**
   * Caches the hashes of valid tokens by Authorization header, because hashing is a large part of a request's cost.
   * Clients cannot steer the Map's own hash, so lookup time leaks nothing.
   */
  readonly #verified = new Map<string, string>()
  /** Kept apart, so that many users do not push the stored tokens out. By the MAC at their end, which is quicker to hash. */
  readonly #verifiedNarrow = new Map<string, { readonly authorization: string; readonly narrow: Narrow }>()

  constructor(parts: AccessDeps) {
    this.#parts = parts
  }

  /** True if clients need a valid token now. */
  get required(): boolean {
    const { required, database } = this.#parts
    return required === 'once-tokens-exist' ? database.tokenHistory === 'some' : required
  }

  /** True until a starting node knows whether it requires tokens. */
  get #isUndecided(): boolean {
    const { required, database } = this.#parts
    return required === 'once-tokens-exist' && database.tokenHistory === 'unknown'
  }

  get #anonymous(): TokenRecord | undefined {
    return this.#parts.anonymousNarrowTokens && !this.required ? ANONYMOUS : undefined
  }

  /** True if tokens are not required and none exist, not even narrow ones. */
  get isOpen(): boolean {
    return this.#hasNoTokens && !this.#parts.anonymousNarrowTokens
  }

  get #hasNoTokens(): boolean {
    const { required, database } = this.#parts
    if (required === 'once-tokens-exist') return database.tokenHistory === 'none'
    return !required && database.tokenBook.live.length === 0
  }

  /** Like `isOpen`, and this certificate, or its absence, is acceptable too. */
  isOpenTo(certificate: ClientCertificate | undefined): boolean {
    return this.isOpen && this.#certificateError(certificate) === undefined
  }

  /** Throws FORBIDDEN or NOT_READY for a proxy's request if only listening on loopback protects the node. */
  refuseForwarded(request: { readonly isForwarded: boolean }): void {
    const { required, certificateRequired } = this.#parts
    if (required !== 'once-tokens-exist' || certificateRequired || this.required || !request.isForwarded)
      return
    throw this.#isUndecided ? this.#notReady() : new RotundaError('FORBIDDEN', FORWARDED, {}, 'forwarded')
  }

  /** Identifies a caller by certificate and Authorization header. Throws UNAUTHENTICATED. */
  callerBy(certificate: ClientCertificate | undefined, authorization: string | undefined): Caller {
    const caller = new Caller(certificate)
    if (authorization === undefined) return caller
    // Only a narrow token has a dot there.
    if (authorization.charCodeAt(NARROW_DOT_AT) === DOT) {
      const known = this.#verifiedNarrow.get(authorization.slice(-MAC_CHARS))
      if (known?.authorization === authorization) caller.narrow = known.narrow
    }
    caller.hash = caller.narrow?.parent ?? this.#verified.get(authorization)
    if (caller.hash !== undefined) return caller
    const [, token] = BEARER.exec(authorization) ?? []
    if (token !== undefined) this.authenticate(caller, token)
    else if (this.required) throw unauthenticated(NO_BEARER)
    else caller.mistake = mistakeInHeader(authorization)
    const { narrow } = caller
    if (narrow !== undefined)
      remember(this.#verifiedNarrow, authorization.slice(-MAC_CHARS), { authorization, narrow })
    else if (caller.hash !== undefined) remember(this.#verified, authorization, caller.hash)
    return caller
  }

  /** Makes this the caller's token. Throws UNAUTHENTICATED if it is not valid; later requests of the caller then fail for the same reason. */
  authenticate(caller: Caller, shown: string): void {
    caller.hash = undefined
    caller.narrow = undefined
    // A token that was read from a file has a line end.
    const token = shown.trim()
    caller.mistake = token.startsWith(TOKEN_PREFIX) ? undefined : mistakeInToken(token)
    // If tokens are optional, a foreign one may belong to a proxy in front of the node.
    if (this.isOpen || (!this.required && !token.startsWith(TOKEN_PREFIX))) return
    if (this.#isUndecided) throw this.#notReady()
    if (token.startsWith(NARROW_PREFIX)) return this.#authenticateNarrow(caller, token)
    if (this.#hasNoTokens) return
    const hash = TOKEN.test(token) ? hashOf(token) : undefined
    if (token !== '') caller.hash = hash ?? MALFORMED
    const record = hash && this.#find(hash)
    // After the lookup, compare the full hash in constant time.
    if (!record || !timingSafeEqual(Buffer.from(record.hash), Buffer.from(hash)))
      throw this.#refusalOf(hash, INVALID_TOKEN)
  }

  #authenticateNarrow(caller: Caller, token: string): void {
    caller.hash = MALFORMED
    const { database, sealer } = this.#parts
    const [, id = '', sealed = '', surplus] = token.split('.', 4)
    const known = id === idOf(ANONYMOUS) ? this.#anonymous : database.tokenBook.withId(id)
    const parent = surplus === undefined ? known : undefined
    const opened = parent && sealer.open('narrow', Buffer.from(parent.hash), NO_BYTES, sealed)
    if (parent === undefined || opened === undefined) throw this.#unrecognised(INVALID_NARROW)
    try {
      const { subject, endsMs, entries } = decodeTerms(opened.payload)
      caller.narrow = { parent: parent.hash, subject, endsMs, entries, sealed, checked: sealer.version }
    } catch (error) {
      throw error instanceof WireError ? this.#unrecognised(INVALID_NARROW) : error
    }
    caller.hash = parent.hash
    if (!this.#validParent(caller.narrow)) throw this.#refusalOf(parent.hash, INVALID_NARROW)
  }

  /** Makes a narrow token for a caller that was authorized. Throws UNAUTHENTICATED or FORBIDDEN. */
  narrow(
    caller: Caller | undefined,
    { subject, ttlMs, entries }: NarrowRequest,
  ): { token: string; endsMs: number } {
    const own = caller === undefined ? [] : this.#credentialsOf(caller)
    const records =
      own.length === 0 && this.#anonymous && caller?.hash === undefined ? [this.#anonymous] : own
    if (records.length === 0) throw unauthenticated(NO_PARENT)
    const lacks = (record: TokenRecord) =>
      entries.find(({ bucket, write }) => {
        const name = Buffer.from(bucket, 'latin1')
        return !allows(record, 'read', name) || (write && !allows(record, 'write', name))
      })
    const parent = records.find((record) => lacks(record) === undefined)
    if (parent === undefined) {
      const { bucket, write } = lacks(records[0]!)!
      const scopes = write ? 'the scopes read and write' : 'the scope read'
      throw new RotundaError(
        'FORBIDDEN',
        `The entry for ${quoted(Buffer.from(bucket, 'latin1').toString())} needs ${scopes} for that bucket; no token was made.`,
      )
    }
    const { clock, sealer } = this.#parts
    const endsMs = Math.min(Math.floor(clock.wallMs() + ttlMs), parent.endsMs || Number.POSITIVE_INFINITY)
    const sealed = sealer.seal(
      'narrow',
      Buffer.from(parent.hash),
      NO_BYTES,
      '',
      encodeTerms({ subject, endsMs, entries }),
    )
    return { token: `${NARROW_PREFIX}${idOf(parent)}.${sealed}`, endsMs }
  }

  /** The caller as the audit log names it. */
  principalOf(caller: Caller): Principal {
    if (caller.hash === undefined) {
      const name = caller.certificate?.name
      return name === undefined ? null : { certificate: name }
    }
    const { hash, narrow } = caller
    const record = narrow === undefined ? this.#find(hash) : this.#parent(hash)
    if (record === undefined) return null
    return { token: record.name, id: idOf(record), ...(narrow && { subject: narrow.subject }) }
  }

  /** Throws UNAUTHENTICATED if the certificate is invalid, or required and missing. */
  requireCertificate(certificate: ClientCertificate | undefined): void {
    const objection = this.#certificateError(certificate)
    if (objection !== undefined)
      throw unauthenticated(objection, certificate === undefined ? 'no-certificate' : 'certificate-refused')
  }

  /** Throws UNAUTHENTICATED or FORBIDDEN. It runs for every request, so a revocation applies at once. Only narrow tokens need `keys` and `kind`. */
  authorize(caller: Caller, needs: Permission, bucket?: Uint8Array, keys?: Keys, kind?: KeyKind): void {
    if (needs === 'nothing' || caller.isOwner) return
    this.requireCertificate(caller.certificate)
    // The node would refuse the request too, but may serve by the time that its body has arrived.
    if (needs !== 'status' && this.#isUndecided) throw this.#notReady()
    if (caller.narrow !== undefined) return this.#authorizeNarrow(caller.narrow, needs, bucket, keys, kind)
    const scope = needs === 'operator' ? 'admin' : needs
    if (caller.hash !== undefined) {
      const record = this.#find(caller.hash)
      if (record === undefined) throw this.#refusalOf(caller.hash, INVALID_TOKEN)
      this.#markUsed(record)
      if (allows(record, scope, bucket)) return
    } else {
      const records = this.#recordsOf(caller.certificate)
      for (const record of records) this.#markUsed(record)
      if (records.some((record) => allows(record, scope, bucket))) return
      if (records.length === 0) {
        if (!this.required && needs !== 'operator') return
        if (caller.certificate !== undefined) {
          // At time 0 no record has expired, so this finds those that have.
          const [expired] = this.#parts.database.tokenBook.ofCertificate(caller.certificate.name ?? '', 0)
          throw this.#refusalOf(expired?.hash, NO_SCOPES, 'certificate-refused')
        }
        // Where tokens are optional, a node that knows none has ignored the caller's.
        throw this.required ? unauthenticated(NO_TOKEN) : this.#unrecognised(NO_TOKEN)
      }
    }
    const shown = caller.hash === undefined ? 'certificate' : 'token'
    const where = bucket === undefined ? 'all buckets' : bucketText(bucket)
    throw new RotundaError('FORBIDDEN', `The ${shown} has no scope ${scope} for ${where}; nothing was done.`)
  }

  /** The first check of a request whose keys are not known yet: any valid credentials will do. Throws UNAUTHENTICATED. */
  requireCredentials(caller: Caller): void {
    if (caller.narrow === undefined) return this.authorize(caller, 'status')
    this.requireCertificate(caller.certificate)
    if (!this.#validParent(caller.narrow)) throw this.#refusalOf(caller.narrow.parent, INVALID_NARROW)
  }

  #authorizeNarrow(
    narrow: Narrow,
    needs: Permission,
    bucket?: Uint8Array,
    keys?: Keys,
    kind?: KeyKind,
  ): void {
    const parent = this.#validParent(narrow)
    if (parent === undefined) throw this.#refusalOf(narrow.parent, INVALID_NARROW)
    this.#markUsed(parent)
    if (
      bucket === undefined ||
      keys === undefined ||
      kind === undefined ||
      (needs !== 'read' && needs !== 'write')
    )
      throw new RotundaError(
        'FORBIDDEN',
        'A narrow token allows only requests for its keys; nothing was done.',
      )
    const writes = needs === 'write'
    if (covers(narrow, writes, bucket, keys, kind)) return
    const what = ArrayBuffer.isView(keys) ? 'this key' : 'all keys of this range'
    const isOtherKind = covers(narrow, writes, bucket, keys, kind === 'atomic' ? 'plain' : 'atomic')
    const advice = isOtherKind ? ` ${ENTRY_NEEDED[kind]}` : ''
    throw new RotundaError(
      'FORBIDDEN',
      `The narrow token may not ${needs} ${what} in ${bucketText(bucket)}; nothing was done.${advice}`,
    )
  }

  /** The scopes of the caller's API token. Undefined without one, and for a narrow token. */
  scopesOf({ hash, narrow }: Caller): string[] | undefined {
    return hash === undefined || narrow !== undefined ? undefined : this.#find(hash)?.grants.map(scopeText)
  }

  /** The grants by which the caller may read; undefined if it may read all buckets without any. */
  readGrantsOf(caller: Caller): readonly Grant[] | undefined {
    if (caller.isOwner || this.isOpenTo(caller.certificate)) return undefined
    const records = this.#credentialsOf(caller)
    if (records.length === 0 && caller.hash === undefined && !this.required) return undefined
    return records
      .flatMap((record) => record.grants)
      .filter(({ scope }) => scope === 'read' || scope === 'admin')
  }

  /** True if the caller lacks the credentials that this node requires. */
  isUnauthenticated(caller: Caller): boolean {
    if (caller.isOwner) return false
    if (this.#certificateError(caller.certificate) !== undefined) return true
    if (!this.required) return false
    return caller.narrow === undefined
      ? this.#credentialsOf(caller).length === 0
      : !this.#validParent(caller.narrow)
  }

  /** True if the caller may be told about members. */
  showsStatus(caller: Caller): boolean {
    return caller.narrow === undefined && !this.isUnauthenticated(caller)
  }

  /** True if a request with these credentials may see the cluster's status. For public routes. */
  showsStatusTo(certificate: ClientCertificate | undefined, authorization: string | undefined): boolean {
    const caller = new Caller(certificate)
    const [, token] = BEARER.exec(authorization ?? '') ?? []
    if (token !== undefined) caller.hash = hashOf(token)
    return !this.isUnauthenticated(caller)
  }

  /** True if no token can make up for this certificate, or for its absence. */
  rejectsCertificate(certificate: ClientCertificate | undefined): boolean {
    return this.#certificateError(certificate) !== undefined
  }

  /** Throws UNAUTHENTICATED unless the header holds a valid `proofOf` for this request. */
  checkProof(authorization: string | undefined, method: string, path: string, body: Uint8Array): void {
    const [, text = ''] = (authorization && PROOF.exec(authorization)) || []
    const proof = Buffer.from(text, 'base64url')
    const isGood = this.#parts.secrets.some((secret) => {
      const wanted = proofOf(secret, method, path, body)
      return proof.length === wanted.length && timingSafeEqual(proof, wanted)
    })
    if (!isGood)
      throw unauthenticated('The proof was not made with the secret of this cluster; nothing was done.')
  }

  /** Reports a request that --require-auth would refuse. Call it once for each request. */
  reportIfAnonymous(caller: Caller, needs: Permission, from: string | null | undefined): void {
    if (this.required || caller.hash !== undefined || caller.isOwner || needs === 'nothing') return
    if (this.#hasNoTokens || this.#recordsOf(caller.certificate).length > 0) return
    this.#parts.database.tokenMonitor?.servedWithoutToken(caller.mistake, from ?? 'an unknown address')
  }

  /** Notes a caller that the cluster's first token would lock out. One that only asks for the status does not count. */
  noteOpenCall(needs: Permission, certificate: ClientCertificate | undefined): void {
    const { required, database } = this.#parts
    if (required !== 'once-tokens-exist' || needs === 'nothing' || needs === 'status' || needs === 'operator')
      return
    if (this.#hasNoTokens && !this.rejectsCertificate(certificate)) database.firstToken?.served()
  }

  #notReady(): RotundaError {
    return new RotundaError('NOT_READY', this.#parts.database.notReady.message)
  }

  #markUsed(record: TokenRecord): void {
    if (record !== ANONYMOUS) this.#parts.database.tokenMonitor?.lastUses.mark(record)
  }

  /** Reports the refusal of the token with this hash, and returns its error. */
  #refusalOf(hash: string | undefined, message: string, reason?: ErrorReason): RotundaError {
    if (hash !== undefined) this.#parts.database.tokenMonitor?.refused(hash)
    return this.#unrecognised(message, reason)
  }

  /** A starting node cannot tell whether credentials are good. */
  #unrecognised(message: string, reason?: ErrorReason): RotundaError {
    const isKnown = this.#parts.database.tokenBook !== UNKNOWN_TOKENS
    return isKnown ? unauthenticated(message, reason) : this.#notReady()
  }

  #certificateError(certificate: ClientCertificate | undefined): string | undefined {
    if (certificate === undefined) return this.#parts.certificateRequired ? NO_CERTIFICATE : undefined
    const { fault } = certificate
    return fault && `The client's certificate ${fault}; nothing was done.`
  }

  /** The token records that give this certificate its scopes. */
  #recordsOf(certificate: ClientCertificate | undefined): readonly TokenRecord[] {
    const { database, clock } = this.#parts
    const name = certificate?.name
    return name === undefined ? [] : database.tokenBook.ofCertificate(name, clock.wallMs())
  }

  #find(hash: string): TokenRecord | undefined {
    const { database, clock } = this.#parts
    return database.tokenBook.find(hash, clock.wallMs())
  }

  /** The valid records whose scopes the caller has. A narrow token has none. */
  #credentialsOf({ hash, narrow, certificate }: Caller): readonly TokenRecord[] {
    if (hash === undefined) return this.#recordsOf(certificate)
    const record = narrow === undefined ? this.#find(hash) : undefined
    return record === undefined ? [] : [record]
  }

  /** Undefined unless both the narrow token and its parent are valid. */
  #validParent(narrow: Narrow): TokenRecord | undefined {
    const { parent, endsMs } = narrow
    const { clock, sealer } = this.#parts
    // Its secret may have been dropped, also while its connection stays open.
    if (narrow.checked !== sealer.version) {
      if (!sealer.open('narrow', Buffer.from(parent), NO_BYTES, narrow.sealed)) return undefined
      narrow.checked = sealer.version
    }
    const leftMs = endsMs - clock.wallMs()
    // A node that could not tell the time may have made it by a clock far ahead.
    const isInTime = leftMs > 0 && leftMs <= limits.narrowSeconds * 1_000 + limits.clockSkewMs
    return isInTime ? this.#parent(parent) : undefined
  }

  #parent(hash: string): TokenRecord | undefined {
    const { database, clock } = this.#parts
    return hash === ANONYMOUS.hash ? this.#anonymous : database.tokenBook.parent(hash, clock.wallMs())
  }
}

/** The bearer token of a proxy (RFC 6750), if it is long enough to be a secret. */
const FOREIGN_TOKEN = /^[\w.~+/=-]{16,}$/
const OTHER_SCHEME = /^[\w-]+ +\S/

/** Undefined if the text may be meant for a proxy. */
function mistakeInToken(text: string): TokenMistake | undefined {
  if (text.includes(TOKEN_PREFIX)) return 'wrapped'
  return FOREIGN_TOKEN.test(text) ? undefined : 'placeholder'
}

/** The same for a header that is not `Bearer` and one word. */
function mistakeInHeader(header: string): TokenMistake | undefined {
  if (/^bearer /i.test(header)) return mistakeInToken(header)
  if (header.includes(TOKEN_PREFIX)) return 'no-bearer'
  return OTHER_SCHEME.test(header) ? undefined : mistakeInToken(header)
}

function remember<Value>(cache: Map<string, Value>, key: string, value: Value): void {
  if (cache.size >= limits.tokenCacheEntries) cache.clear()
  cache.set(key, value)
}

/** True if the header holds a proof of the cluster secret, which can only be checked once the body has arrived. */
export function claimsProof(authorization: string | undefined): boolean {
  return authorization !== undefined && PROOF.test(authorization)
}

const NO_TOKEN =
  'This needs an API token, in the header Authorization: Bearer TOKEN; nothing was done. An operator makes one with "rotunda token create", and the first with its flag --secret-file.'
const FORWARDED =
  'This request came through a proxy, and the node needs no token only because it listens on loopback; nothing was done. Make a token with "rotunda token create", or start the node with --require-auth=false to serve everyone who reaches the proxy.'
const NO_SCOPES =
  'The certificate has no scopes here, and there is no API token; nothing was done. An operator can grant scopes to its name: rotunda token create NAME --by-certificate.'
const NO_CERTIFICATE = 'This node requires a client certificate, and none was shown; nothing was done.'
const NO_BEARER = 'An API token must be sent in the header Authorization: Bearer TOKEN; nothing was done.'
const INVALID_TOKEN = 'The API token is unknown, was revoked, or has expired; nothing was done.'
const INVALID_NARROW =
  'The narrow token has expired, is damaged, or the token that made it is no longer valid; nothing was done.'
const ENTRY_NEEDED: Readonly<Record<KeyKind, string>> = {
  plain: 'Plain keys and documents need an entry without atomic: true.',
  atomic: 'Atomic keys and locks need an entry with atomic: true.',
}
const NO_PARENT =
  'A narrow token is made from an API token, and this request has no valid one: see rotunda token create. No token was made.'

function unauthenticated(message: string, reason?: ErrorReason): RotundaError {
  return new RotundaError('UNAUTHENTICATED', message, {}, reason)
}

// Client certificates

export interface ClientCertificate {
  /** The name that token records refer to. Undefined if it has no usable one. */
  readonly name: string | undefined
  /** Why it is invalid. Continues the sentence "The client's certificate …". */
  readonly fault: string | undefined
}

/** Messages by OpenSSL error code. Other codes are shown as they are. */
const FAULTS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired',
  CERT_NOT_YET_VALID: 'is not valid yet',
  INVALID_PURPOSE: 'is not made for clients (extended key usage clientAuth)',
  UNABLE_TO_GET_ISSUER_CERT: 'is signed by a CA that this node does not trust',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'is signed by a CA that this node does not trust',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'is signed by a CA that this node does not trust',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'is self-signed',
  SELF_SIGNED_CERT_IN_CHAIN: 'is signed by a CA that this node does not trust',
}

/** Call it after the handshake. Undefined if the client sent no certificate. */
export function clientCertificateOf(
  socket: TLSSocket,
  peer: PeerCertificate,
  nowMs: number,
): ClientCertificate | undefined {
  const { subject, subjectaltname } = peer
  if (subject === undefined) return undefined
  // A resumed session has the verdict of its first handshake.
  if (socket.authorized && Date.parse(peer.valid_to) <= nowMs)
    return { name: undefined, fault: FAULTS.CERT_HAS_EXPIRED }
  if (socket.authorized) return { name: nameOf(subject.CN, subjectaltname), fault: undefined }
  const code = String(socket.authorizationError)
  return { name: undefined, fault: FAULTS[code] ?? `is invalid (${code})` }
}

/**
 * The common name, or else the first alternative name, such as spiffe://shop/carts. Several common names count as
 * none, because we cannot tell which one the CA checked. So do names that Node quotes for their odd characters.
 */
function nameOf(common: string | readonly string[] | undefined, others = ''): string | undefined {
  if (common !== undefined) return typeof common === 'string' && common !== '' ? common : undefined
  return /^(?:DNS|URI|email):([^",]+)(?:, |$)/.exec(others)?.[1]
}

// The Host check stops DNS rebinding, by which a web page makes a browser call any address under the page's own name.
// Only known names pass. IP literals and `localhost` always do, because they involve no DNS.

/** The longest name of RFC 1035, a dot, a colon and a port. Longer values are neither parsed nor cached. */
const LONGEST_AUTHORITY = 253 + 1 + 1 + 5

function isPort(text: string): boolean {
  return /^\d{0,5}$/.test(text) && Number(text) <= 65_535
}

/** Lowercases a name and strips its trailing dot. Undefined if it is not a host name. */
function canonicalName(text: string): string | undefined {
  const lower = text.toLowerCase()
  const name = lower.endsWith('.') && !isIPv4(lower.slice(0, -1)) ? lower.slice(0, -1) : lower
  return /^[a-z0-9_.-]{1,253}$/.test(name) && !name.startsWith('.') && !name.endsWith('.') ? name : undefined
}

/** Normalises a host without a port. Undefined if it is malformed. Brackets around IPv6 are optional. */
function canonicalHost(text: string): string | undefined {
  const bare = text.startsWith('[') && text.endsWith(']') ? text.slice(1, -1) : text
  if (bare.includes(':')) return isIPv6(bare) && !bare.includes('%') ? bare : undefined
  return bare === text ? canonicalName(text) : undefined
}

/** The canonical host of `host[:port]`, any port; undefined where it is malformed. */
export function hostOfAuthority(authority: string): string | undefined {
  const colon = authority.lastIndexOf(':')
  const bracket = authority.lastIndexOf(']')
  const hasPort = colon > bracket
  const host = hasPort ? authority.slice(0, colon) : authority
  if (hasPort && !isPort(authority.slice(colon + 1))) return undefined
  // IPv6 needs brackets here, or its last group would read as a port.
  if (host.includes(':') && !host.startsWith('[')) return undefined
  return canonicalHost(host)
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

/** Loopback, and the unspecified addresses, which systems route there. Also matches IPv4 within IPv6. */
const LOCAL_ADDRESSES = new BlockList()
LOCAL_ADDRESSES.addSubnet('127.0.0.0', 8)
LOCAL_ADDRESSES.addAddress('0.0.0.0')
LOCAL_ADDRESSES.addSubnet('::', 127, 'ipv6')

function isLocalHost(host: string): boolean {
  if (isIP(host) === 0) return host === 'localhost' || host.endsWith('.localhost')
  return LOCAL_ADDRESSES.check(host, isIPv4(host) ? 'ipv4' : 'ipv6')
}

/** `loopback`: the name leads every client to its own host. */
type HostKind = 'refused' | 'loopback' | 'public'

/** The error message for a refused Host. */
export function hostRefusal(authority: string): string {
  if (authority === '') return 'The request names no host.'
  const host = hostOfAuthority(authority)
  if (host === undefined) return `${quoted(authority)} is not a valid host or host:port.`
  return `This node does not answer to the host ${host}. If it should, start it with --allow-host ${host}.`
}

/** The allowed hosts. A bounded cache makes the check one map lookup per request. */
export class Hosts {
  readonly #names = new Set(['localhost'])
  readonly #cache = new Map<string, HostKind>()

  /** `names` have no port: the listen address, the advertised one, and those of --allow-host. */
  constructor(names: readonly string[]) {
    for (const text of names) {
      const host = canonicalHost(text)
      if (host !== undefined) this.#names.add(host)
    }
  }

  /** May this Host header (or authority of an absolute target) be answered? */
  allows(authority: string): boolean {
    return this.kindOf(authority) !== 'refused'
  }

  kindOf(authority: string): HostKind {
    if (authority.length > LONGEST_AUTHORITY) return 'refused'
    return this.#cache.get(authority) ?? this.#learn(authority)
  }

  #learn(authority: string): HostKind {
    const host = hostOfAuthority(authority)
    const allowed = host !== undefined && (isIP(host) !== 0 || this.#names.has(host))
    const kind = !allowed ? 'refused' : isLocalHost(host) ? 'loopback' : 'public'
    if (this.#cache.size >= limits.hostCacheEntries) this.#cache.clear()
    this.#cache.set(authority, kind)
    return kind
  }
}

// The Origin check decides which web pages may open a WebSocket or change the cluster. Browsers let any page try and
// only report its origin, so a page could otherwise use any database that its visitor can reach. Other clients send no
// Origin.

interface Ends {
  readonly remoteAddress?: string | undefined
}

/** `allowed`: origins as browsers write them (`https://shop.example`), or `*` for every page. */
export function allowsOrigin(
  allowed: readonly string[],
  origin: string,
  host: string | undefined,
  { remoteAddress = '' }: Ends,
): boolean {
  if (allowed.includes('*') || allowed.includes(origin)) return true
  const found = /^https?:\/\/([^/]+)$/.exec(origin)
  if (found === null) return false
  const authority = found[1]!
  if (authority === host) return true
  // A page served from loopback to a browser on this host is the developer's own.
  return isLoopback(hostOfAuthority(authority) ?? '') && isLoopback(remoteAddress.replace(/^::ffff:/, ''))
}

/** The error message for a refused Origin. */
export function originRefusal(origin: string): string {
  if (origin === 'null')
    return 'A page without an origin (opened from a file, or in a sandbox) may not connect. Serve it by HTTP.'
  return `Pages of ${quoted(origin)} may not connect to this node. If they should, start it with --allow-origin and their origin.`
}

function bucketText(bucket: Uint8Array): string {
  return `the bucket ${quoted(Buffer.from(bucket).toString())}`
}
