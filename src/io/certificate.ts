/**
 * Loads, checks and reloads the PEM certificate and key that a node shows to clients. A wrong key or an expired
 * certificate is caught here, and not by the first client.
 *
 * With `tls: auto` the two files are those of the cluster's CA. Each process then issues a certificate of its own, which
 * stays in memory: no start finds an old one.
 */
import { constants, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import {
  checkServerIdentity,
  createSecureContext,
  DEFAULT_MIN_VERSION,
  type PeerCertificate,
  type SecureContextOptions,
} from 'node:tls'
import { limits } from '../common/limits.js'
import { clearInterval, setInterval } from '../common/real-timers.js'
import type { Log } from '../ports/log.js'
import { whyConstrained } from './name-constraints.js'
import { decodeText, TextFileError, whyUnreadable } from './text-file.js'
import { canSign, type KeyPair, keyPem, newServerPair, pemCertificates } from './x509.js'

export interface CertificateFiles {
  /** The node's certificate, followed by its intermediate certificates. */
  readonly certificate: string
  readonly key: string
  /** The authorities that sign client certificates. */
  readonly clientAuthorities?: string | undefined
  /** If given, the two files are a CA's, with which the node issues its certificate for these hosts. It advertises the first. */
  readonly issuesFor?: readonly string[] | undefined
  /** Reads the bridge of a rotation (assembly/rotation-file.ts). It is called after each read of the two files. */
  readonly readBridge?: (() => Promise<string | undefined>) | undefined
}

/** The bytes of the same files. */
export interface CertificateBytes {
  readonly certificate: Buffer
  readonly key: Buffer
  readonly clientAuthorities?: Buffer | undefined
  readonly bridge?: string | undefined
}

interface Expiry {
  /** In wall milliseconds. */
  readonly endsMs: number
  /** With less time left, it should have been renewed. */
  readonly warningMs: number
}

export interface Certificate {
  readonly options: SecureContextOptions
  /** The node's certificate, and the intermediate ones that clients need. */
  readonly chain: readonly X509Certificate[]
  /** With `issuesFor`: the CA that has signed it, and all CAs of that file. */
  readonly issuer?: { readonly signer: X509Certificate; readonly all: readonly X509Certificate[] }
  /** Undefined if clients are not asked for certificates. */
  readonly clientAuthorities: readonly X509Certificate[] | undefined
  /** Sentences for the log: what some clients may not like about it. */
  readonly warnings: readonly string[]
}

/** One sentence that names the file and says what to do. */
export class CertificateError extends Error {
  override name = 'CertificateError'
}

/** A chain has a few kilobytes. A system's whole CA bundle, given by mistake, has a quarter of a megabyte. */
const LONGEST_PEM_BYTES = 128 * 1024

const KEY = /-----BEGIN (?:[A-Z0-9]+ )?PRIVATE KEY-----/
const ENCRYPTED = /-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED/m

/** `kept`: the part that is in force already, and so may have expired. Throws CertificateError. */
export function certificateOf(
  files: CertificateFiles,
  bytes: CertificateBytes,
  nowMs: number,
  kept: { readonly pair?: boolean; readonly authorities?: Certificate['clientAuthorities'] } = {},
): Certificate {
  const about = `the certificate file ${files.certificate}`
  const { chain, key, issuer } = (files.issuesFor ? issuedPair : pairOf)(
    files,
    bytes,
    nowMs,
    kept.pair === true,
  )
  const own = chain[0]!
  const authorities = kept.authorities ?? authoritiesOf(files, bytes, nowMs)
  try {
    const options: SecureContextOptions = {
      cert: chain.map(String).join(''),
      key: keyPem(key),
      // HTTP needs no renegotiation, and it costs the server more than the client.
      secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
      // As Node's own servers do.
      honorCipherOrder: true,
      // Respect Node's --tls-min-v1.3.
      minVersion: DEFAULT_MIN_VERSION === 'TLSv1.3' ? 'TLSv1.3' : 'TLSv1.2',
      ...(authorities && { ca: authorities.map((one) => trustedPem(one, authorities)) }),
    }
    createSecureContext(options)
    const warnings = weakLinks(files.certificate, chain, nowMs)
    if (bytes.clientAuthorities?.includes('-----BEGIN X509 CRL'))
      warnings.push(
        `the revocation list in ${files.clientAuthorities} is ignored: use "rotunda token revoke"`,
      )
    // Clients use their own copy of a root.
    const intermediates = chain.filter(
      (one) => !one.checkIssued(one) && chain.some((other) => other.checkIssued(one)),
    )
    return {
      options,
      chain: [own, ...withoutReplaced(intermediates)],
      ...(issuer && { issuer }),
      clientAuthorities: authorities,
      warnings,
    }
  } catch (error) {
    throw new CertificateError(`${about} cannot be used for TLS (${reasonOf(error)}): make a new one`)
  }
}

type Pair = Pick<Certificate, 'chain' | 'issuer'> & { readonly key: KeyObject }

function pairOf(files: CertificateFiles, bytes: CertificateBytes, nowMs: number, isKept: boolean): Pair {
  const about = `the certificate file ${files.certificate}`
  const text = pemText(about, bytes.certificate)
  const chain = chainOf(about, text, '--tls-cert names the certificate, --tls-key its key')
  const key = keyOf(`the key file ${files.key}`, pemText(`the key file ${files.key}`, bytes.key))
  const own = chain[0]!
  if (!own.checkPrivateKey(key)) throw new CertificateError(misfit(files, chain, key))
  if (Date.parse(own.validFrom) > nowMs)
    throw new CertificateError(
      `the certificate in ${files.certificate} is not valid until ${day(own.validFrom)}: check this machine's clock`,
    )
  if (Date.parse(own.validTo) <= nowMs && !isKept)
    throw new CertificateError(
      `the certificate in ${files.certificate} expired on ${day(own.validTo)}: renew it`,
    )
  return { chain, key }
}

/** A CA that is not valid yet is used: this machine's clock may be behind, and clients go by their own. */
function issuedPair(files: CertificateFiles, bytes: CertificateBytes, nowMs: number, isKept: boolean): Pair {
  const { all, ...authority } = clusterAuthorityOf(files, bytes)
  const signer = authority.certificate
  if (Date.parse(signer.validTo) <= nowMs && !isKept)
    throw new CertificateError(
      `the CA in ${files.certificate} expired on ${day(signer.validTo)}: check this machine's clock, or ${REPLACE_CA}`,
    )
  const validity = { fromMs: nowMs - limits.issuedValidityMs, untilMs: nowMs + limits.issuedValidityMs }
  const path = pathToRoot(signer, all)
  const wanted = hostsToName(files)
  // Only the advertised host is a must.
  const unfit = whyConstrained(path, wanted.slice(0, 1))
  if (unfit !== undefined) throw new CertificateError(`the CA in ${files.certificate} ${unfit}`)
  const hosts = wanted.filter((host) => whyConstrained(path, [host]) === undefined)
  const { certificate, key } = newServerPair(authority, hosts, validity)
  const bridge = bytes.bridge === undefined ? [] : chainOf('the bridge of the rotation', bytes.bridge, '')
  const isBridged = bridge[0]?.publicKey.equals(signer.publicKey) === true
  return {
    chain: [certificate, ...path.filter((one) => !one.checkIssued(one)), ...(isBridged ? bridge : [])],
    key,
    issuer: { signer, all },
  }
}

/** A CA, and those above it that the file has. */
function pathToRoot(signer: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const others = withoutReplaced(all).filter((one) => one !== signer)
  const above = signer.checkIssued(signer) ? undefined : others.find((one) => signer.checkIssued(one))
  return [signer, ...(above === undefined ? [] : pathToRoot(above, others))]
}

/** Why no CA in this file may sign for the hosts, as a predicate. Undefined if one may. */
export function whyNoSigner(pem: string, hosts: readonly string[]): string | undefined {
  const all = pemCertificates(pem).map((one) => new X509Certificate(one))
  const signers = all.filter(
    (one) => !all.some((other) => other.subject !== one.subject && other.checkIssued(one)),
  )
  const faults = signers.map((signer) => whyConstrained(pathToRoot(signer, all), hosts))
  return faults.includes(undefined) ? undefined : faults[0]
}

const REPLACE_CA = 'replace the CA: docs/operate/keys.md'

/** Names a CA in a status: the start of its SHA-256 fingerprint. Of several in PEM, the first counts. */
export function authorityId(ca: X509Certificate | string): string {
  const { fingerprint256 } = typeof ca === 'string' ? new X509Certificate(ca) : ca
  return fingerprint256.replaceAll(':', '').slice(0, 8).toLowerCase()
}

/** The file has several CAs while one replaces another. The key says which of them signs. Throws CertificateError. */
function clusterAuthorityOf(
  files: CertificateFiles,
  bytes: CertificateBytes,
): KeyPair & { readonly all: readonly X509Certificate[] } {
  const about = `the CA file ${files.certificate}`
  const advice = "--tls-ca names the CA's certificate, --tls-ca-key its key"
  const all = chainOf(about, pemText(about, bytes.certificate), advice)
  const key = keyOf(`the key file ${files.key}`, pemText(`the key file ${files.key}`, bytes.key))
  const certificate = withoutReplaced(all).find((one) => one.checkPrivateKey(key))
  if (certificate === undefined)
    throw new CertificateError(
      `the key in ${files.key} belongs to no CA in ${files.certificate}: copy both files from a member`,
    )
  if (!certificate.ca)
    throw new CertificateError(
      `the certificate in ${files.certificate} may not sign others: --tls auto needs a CA; a node's own goes into --tls-cert`,
    )
  if (!canSign(key))
    throw new CertificateError(
      `the key in ${files.key} is of the type ${key.asymmetricKeyType}: use RSA or ECDSA`,
    )
  return { certificate, key, all }
}

/** A wildcard stands for the addresses that the machine has now. Loopback is for tunnels and forwarded ports. */
function hostsToName({ issuesFor = [] }: CertificateFiles): string[] {
  const ofMachine = () =>
    Object.values(networkInterfaces())
      .flatMap((each) => each ?? [])
      // No URL can hold a link-local address.
      .flatMap(({ address, scopeid }) => (scopeid ? [] : address))
  const hosts = issuesFor.flatMap((host) => (host === EVERY_ADDRESS ? ofMachine() : host.replace(/\.$/, '')))
  return [...new Set([...hosts, 'localhost', '127.0.0.1', '::1'])]
}

/** In `issuesFor`, for a node that listens on all addresses. */
export const EVERY_ADDRESS = '0.0.0.0'

/** Automatic renewal usually comes when a third of the lifetime is left, so with a quarter it has failed. */
function expiryOf({ validFrom, validTo }: X509Certificate, mostMs = limits.certificateWarningMs): Expiry {
  const endsMs = Date.parse(validTo)
  return { endsMs, warningMs: Math.min(mostMs, (endsMs - Date.parse(validFrom)) / 4) }
}

/** Of those that are due for renewal, the first to expire. If none is, the first to become due. */
function mostUrgent(certificates: readonly X509Certificate[], nowMs: number): Expiry {
  const dueMs = ({ endsMs, warningMs }: Expiry) => Math.max(nowMs, endsMs - warningMs)
  return certificates
    .map((one) => expiryOf(one))
    .sort((one, other) => dueMs(one) - dueMs(other) || one.endsMs - other.endsMs)[0]!
}

/** Leaves out a CA that was issued again with the same name and key, for longer. */
function withoutReplaced(all: readonly X509Certificate[]): X509Certificate[] {
  const replaces = (later: X509Certificate, one: X509Certificate) =>
    later.subject === one.subject &&
    expiryOf(later).endsMs > expiryOf(one).endsMs &&
    later.publicKey.equals(one.publicKey)
  return all.filter((one) => !all.some((later) => replaces(later, one)))
}

/** What `openssl x509 -addtrust clientAuth` appends to a certificate. */
const TRUSTED_FOR_CLIENTS = Buffer.from('300c300a06082b06010505070302', 'hex')

/** OpenSSL trusts an intermediate CA without its root only if it is marked. The root would admit all its other CAs too. */
function trustedPem(authority: X509Certificate, all: readonly X509Certificate[]): string {
  if (all.some((issuer) => authority.checkIssued(issuer))) return String(authority)
  const lines = Buffer.concat([authority.raw, TRUSTED_FOR_CLIENTS])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`
}

function authoritiesOf(
  { clientAuthorities: path }: CertificateFiles,
  { clientAuthorities: bytes }: CertificateBytes,
  nowMs: number,
): readonly X509Certificate[] | undefined {
  if (path === undefined || bytes === undefined) return undefined
  const about = `the file of clients' CAs ${path}`
  const found = chainOf(about, pemText(about, bytes), "--tls-client-ca names the CAs' certificates")
  // Operators may also trust self-signed certificates of single clients.
  const other = found.findIndex((one) => !one.ca && !one.checkIssued(one))
  if (other !== -1)
    throw new CertificateError(
      `certificate ${other + 1} in ${path} is not a CA certificate: --tls-client-ca takes the CAs that sign client certificates, not the clients' own`,
    )
  if (found.every(({ validTo }) => Date.parse(validTo) <= nowMs))
    throw new CertificateError(`all CAs in ${path} have expired: renew them`)
  return found
}

function pemText(about: string, bytes: Buffer): string {
  if (bytes.length > LONGEST_PEM_BYTES) throw new CertificateError(`${about} is too large`)
  // The first byte of DER, and of PKCS#12.
  if (bytes[0] === 0x30 && bytes[1]! >= 0x80)
    throw new CertificateError(`${about} is binary (DER or PKCS#12): convert it to PEM with openssl`)
  try {
    return decodeText(bytes)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new CertificateError(`${about} ${error.message}`)
  }
}

function chainOf(about: string, text: string, advice: string): X509Certificate[] {
  const found = pemCertificates(text)
  if (found.length === 0)
    throw new CertificateError(
      KEY.test(text) || ENCRYPTED.test(text)
        ? `${about} holds a key and no certificate: ${advice}`
        : `${about} holds no certificate in PEM (-----BEGIN CERTIFICATE-----)`,
    )
  return found.map((pem, index) => {
    try {
      return new X509Certificate(pem)
    } catch {
      throw new CertificateError(
        `${about} is damaged: ${found.length === 1 ? 'its certificate' : `certificate ${index + 1} in it`} cannot be read`,
      )
    }
  })
}

function keyOf(about: string, text: string): KeyObject {
  if (ENCRYPTED.test(text))
    throw new CertificateError(
      `${about} is protected by a password, which a node cannot ask for: write the key without one (openssl pkey)`,
    )
  if (!KEY.test(text))
    throw new CertificateError(`${about} holds no private key in PEM (-----BEGIN PRIVATE KEY-----)`)
  try {
    return createPrivateKey(text)
  } catch (error) {
    throw new CertificateError(`${about} is damaged: its key cannot be read (${reasonOf(error)})`)
  }
}

function misfit(files: CertificateFiles, chain: readonly X509Certificate[], key: KeyObject): string {
  const { certificate } = files
  const place = chain.findIndex((one) => one.checkPrivateKey(key))
  return place === -1
    ? `the key in ${files.key} does not belong to the certificate in ${certificate}: name the two files that were made together`
    : `the key in ${files.key} belongs to certificate ${place + 1} in ${certificate}: the node's own goes first, then those of its CAs`
}

/** Some clients find their way around such a chain, others do not. */
function weakLinks(path: string, chain: readonly X509Certificate[], nowMs: number): string[] {
  return chain.slice(1).flatMap((one, index) => {
    const name = `certificate ${index + 2} in ${path}`
    if (!chain[index]!.checkIssued(one))
      return `${name} does not belong to the CA that signed the one before it`
    return Date.parse(one.validTo) <= nowMs ? `${name} expired on ${day(one.validTo)}` : []
  })
}

/**
 * By the rules of Node's client, without two that Go, Python or browsers refuse: the Common Name, and a wildcard for a
 * part of a label. Clients ignore the final dot of a name, and the zone of an IPv6 address.
 */
function names(certificate: X509Certificate, host: string): boolean {
  const bare = host.replace(/\.$|%.*/, '')
  if (isIP(bare) !== 0) return certificate.checkIP(bare) !== undefined
  const accepted = certificate.subjectAltName?.split(', ').filter((name) => /^DNS:(\*\.)?[^*]+$/.test(name))
  const shown = { subject: {}, subjectaltname: accepted?.join(', ') } as PeerCertificate
  return checkServerIdentity(bare, shown) === undefined
}

function day(date: string): string {
  return new Date(date).toISOString().slice(0, 10)
}

/** Strips the codes from OpenSSL's `error:0A00018F:SSL routines::ee key too small`. */
function reasonOf(error: unknown): string {
  return (error as Error).message.replace(/^.*:/, '')
}

/** Certificate and key are written one after the other, so a mismatch is logged only if it persists. */
const POLLS_BEFORE_WARNING = 2
const DAY_MS = 24 * 3_600_000
const RENEW_FILE = 'renew the file; the node needs no restart'
const NONE = Buffer.alloc(0)

async function contentsOf(about: string, path: string): Promise<Buffer> {
  try {
    const found = await stat(path)
    if (!found.isFile()) throw new CertificateError(`${about} ${path} is not a file`)
    if (found.size > LONGEST_PEM_BYTES) throw new CertificateError(`${about} ${path} is too large`)
    return await readFile(path)
  } catch (error) {
    if (error instanceof CertificateError) throw error
    throw new CertificateError(`${about} ${path} ${whyUnreadable(error as NodeJS.ErrnoException)}`)
  }
}

async function readPair({
  certificate,
  key,
  issuesFor,
  readBridge,
}: CertificateFiles): Promise<CertificateBytes> {
  return {
    certificate: await contentsOf(issuesFor ? 'the CA file' : 'the certificate file', certificate),
    key: await contentsOf('the key file', key),
    bridge: await readBridge?.(),
  }
}

async function readAuthorities({ clientAuthorities: path }: CertificateFiles) {
  return path === undefined ? {} : { clientAuthorities: await contentsOf("the file of clients' CAs", path) }
}

async function read(files: CertificateFiles): Promise<CertificateBytes> {
  return { ...(await readPair(files)), ...(await readAuthorities(files)) }
}

/** Throws CertificateError where a node could not serve with these files. */
export async function checkCertificate(files: CertificateFiles): Promise<void> {
  certificateOf(files, await read(files), Date.now())
}

/**
 * Reloads the certificate when its files change. Certbot swaps one link after another, Kubernetes swaps a link to the
 * directory, and people copy by hand. Polling works for all of these; watching files would not.
 */
export class RenewedCertificate {
  readonly #files: CertificateFiles
  readonly #log: Log
  readonly #host: string | undefined
  readonly #timer: NodeJS.Timeout
  #contents: CertificateBytes
  #inForce: Certificate
  /** When the certificate was issued, and for which hosts. */
  #issued: { readonly atMs: number; readonly hosts: string }
  #isLooking = false
  #objection = ''
  #looksWithIt = 0
  /** By file: the end that was last logged, and the days that were left then. */
  readonly #logged = new Map<string, string>()

  private constructor(files: CertificateFiles, contents: CertificateBytes, log: Log, host?: string) {
    this.#host = host
    this.#files = files
    this.#log = log
    this.#contents = contents
    this.#inForce = certificateOf(files, contents, Date.now())
    this.#issued = { atMs: Date.now(), hosts: hostsToName(files).join() }
    this.#warn()
    this.#timer = setInterval(() => void this.#poll(), limits.certificateReloadMs).unref()
  }

  /** `host` is the one that the node advertises to clients. Throws CertificateError. */
  static async load(files: CertificateFiles, log: Log, host?: string): Promise<RenewedCertificate> {
    const renewed = new RenewedCertificate(files, await read(files), log, host)
    const { mode } = await stat(files.key)
    // Group access is fine: many systems have a group for the services that use the host's certificate.
    if (process.platform !== 'win32' && (mode & 0o004) !== 0)
      log.warn('unsafe', {
        warning: `others may read the key file ${files.key}; run: chmod 600 ${files.key}`,
      })
    return renewed
  }

  /** Changes when the files are renewed. */
  get options(): Certificate['options'] {
    return this.#inForce.options
  }

  /** The advertised host, if the certificate does not name it. It is used all the same, as it would be after a restart. */
  get lacksHost(): string | undefined {
    return this.#host === undefined || names(this.#inForce.chain[0]!, this.#host) ? undefined : this.#host
  }

  get nowMs(): number {
    return Date.now()
  }

  get endsMs(): number {
    return this.#expiry(Date.now()).endsMs
  }

  get warningMs(): number {
    return this.#expiry(Date.now()).warningMs
  }

  /** True with `tls: auto`. */
  get isIssued(): boolean {
    return this.#files.issuesFor !== undefined
  }

  /** With `tls: auto`: the CAs and the key that are in use, in PEM. */
  get authority(): { readonly ca: string; readonly caKey: string } {
    const { all, key } = clusterAuthorityOf(this.#files, this.#contents)
    return { ca: all.join(''), caKey: keyPem(key) }
  }

  /** With `tls: auto`: the CA that signs, and then the others of its file. */
  get authorityIds(): readonly string[] {
    const { issuer } = this.#inForce
    return issuer === undefined ? [] : [...new Set([issuer.signer, ...issuer.all].map(authorityId))]
  }

  /** An issued certificate is renewed long before its end, so the CA's end counts, unless renewals have failed. */
  #expiry(nowMs: number): Expiry {
    const { chain, issuer } = this.#inForce
    const own = mostUrgent(chain, nowMs)
    if (issuer === undefined) return own
    const ofCa = expiryOf(issuer.signer, limits.authorityWarningMs)
    return own.endsMs - own.warningMs <= nowMs && own.endsMs < ofCa.endsMs ? own : ofCa
  }

  /** Also after the clock was set back. */
  get #isDue(): boolean {
    if (!this.isIssued) return false
    const { atMs, hosts } = this.#issued
    return Math.abs(Date.now() - atMs) > limits.issuedRenewalMs || hosts !== hostsToName(this.#files).join()
  }

  /** Changes only when their file does. */
  get clientAuthorities(): Certificate['clientAuthorities'] {
    return this.#inForce.clientAuthorities
  }

  get clientAuthoritiesEndMs(): number | undefined {
    return this.#authoritiesExpiry(Date.now())?.endsMs
  }

  get clientAuthoritiesWarningMs(): number | undefined {
    return this.#authoritiesExpiry(Date.now())?.warningMs
  }

  /** Each CA may have clients of its own. Bundles often keep expired ones, which count only if no other is left. */
  #authoritiesExpiry(nowMs: number): Expiry | undefined {
    const all = this.clientAuthorities
    if (all === undefined) return undefined
    const valid = all.filter((one) => expiryOf(one).endsMs > nowMs)
    return mostUrgent(withoutReplaced(valid.length > 0 ? valid : all), nowMs)
  }

  /** Stops polling. */
  stop(): void {
    clearInterval(this.#timer)
  }

  /** Polls never overlap, since a disk or network drive may be slow. */
  async #poll(): Promise<void> {
    this.logEnds(Date.now())
    if (this.#isLooking) return
    this.#isLooking = true
    const objections: string[] = []
    // Each on its own: a faulty key must not keep a withdrawn CA trusted, nor a faulty CA file stop renewals.
    for (const readPart of [readPair, readAuthorities]) {
      try {
        this.#take({ ...this.#contents, ...(await readPart(this.#files)) })
      } catch (error) {
        objections.push(error instanceof CertificateError ? error.message : String(error))
      }
    }
    if (objections.length > 0) this.#object(objections.join('; '))
    else this.#looksWithIt = 0
    this.#isLooking = false
  }

  #take(found: CertificateBytes): void {
    const { certificate, key, bridge, clientAuthorities = NONE } = this.#contents
    const isSamePair =
      certificate.equals(found.certificate) && key.equals(found.key) && bridge === found.bridge
    const isSameAuthorities = clientAuthorities.equals(found.clientAuthorities ?? NONE)
    if (isSamePair && isSameAuthorities && !this.#isDue) return
    const kept = { pair: isSamePair, authorities: isSameAuthorities ? this.clientAuthorities : undefined }
    this.#inForce = certificateOf(this.#files, found, Date.now(), kept)
    this.#contents = found
    this.#issued = { atMs: Date.now(), hosts: hostsToName(this.#files).join() }
    this.#log.info('certificate-renewed', { ends: new Date(this.endsMs).toISOString() })
    this.#warn()
  }

  #object(reason: string): void {
    this.#looksWithIt = reason === this.#objection ? this.#looksWithIt + 1 : 1
    this.#objection = reason
    if (this.#looksWithIt !== POLLS_BEFORE_WARNING) return
    const ends = new Date(this.endsMs).toISOString()
    this.#log.warn('certificate-not-renewed', {
      reason,
      advice: `the previous one stays in use until ${ends}`,
    })
  }

  #warn(): void {
    for (const warning of this.#inForce.warnings) this.#log.warn('certificate', { warning })
    if (this.lacksHost !== undefined)
      this.#log.warn('certificate', {
        warning: `the certificate in ${this.#files.certificate} does not name ${this.lacksHost}, which this node advertises: clients refuse new connections there`,
        advice: "add that name to the certificate's subjectAltName, or correct --advertise",
      })
    this.logEnds(Date.now())
  }

  /** Logs daily once renewal is overdue, at expiry, and daily after it. */
  logEnds(nowMs: number): void {
    const { certificate, clientAuthorities } = this.#files
    if (this.isIssued) this.#logEnd(`the CA in ${certificate}`, this.#expiry(nowMs), nowMs, REPLACE_CA)
    else this.#logEnd(`the certificate in ${certificate}`, this.#expiry(nowMs), nowMs)
    const expiry = this.#authoritiesExpiry(nowMs)
    if (expiry !== undefined) this.#logEnd(`a CA in ${clientAuthorities}`, expiry, nowMs)
  }

  #logEnd(what: string, { endsMs, warningMs }: Expiry, nowMs: number, advice = RENEW_FILE): void {
    const days = Math.ceil((endsMs - nowMs) / DAY_MS)
    if (endsMs - nowMs > warningMs || this.#logged.get(what) === `${endsMs} ${days}`) return
    this.#logged.set(what, `${endsMs} ${days}`)
    const ends = new Date(endsMs).toISOString()
    if (days <= 0) this.#log.error('certificate-expired', { reason: `${what} has expired`, ends, advice })
    else this.#log.warn('certificate-expiring', { reason: `${what} expires soon`, ends, advice })
  }
}
