/**
 * Writes X.509 certificates (RFC 5280), which Node can only read. Node makes the keys and the signatures; this file
 * lays out the DER. The libraries for it patch the global `Reflect`, which an embedded node must not do to its program.
 *
 * Keys are P-256, since browsers refuse Ed25519. The extensions are those that `openssl verify -x509_strict` demands.
 */
import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { isIP } from 'node:net'

export interface KeyPair {
  readonly certificate: X509Certificate
  readonly key: KeyObject
}

/** In wall milliseconds. */
export interface Validity {
  readonly fromMs: number
  readonly untilMs: number
}

const OID = {
  commonName: '550403',
  subjectKeyIdentifier: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  nameConstraints: '551d1e',
  authorityKeyIdentifier: '551d23',
  extendedKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
} as const

const TRUE = der(0x01, Buffer.from([0xff]))
const EXTENSIONS = 0xa3
/** The kinds of a GeneralName. */
export const NAME_TAGS = { dns: 0x82, subject: 0xa4, ip: 0x87 } as const

const CERTIFICATES =
  /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]+-----END (?:X509 |TRUSTED )?CERTIFICATE-----/g

/** The certificates in a PEM file, each with its line end. OpenSSL reads none of two that share a line. */
export function pemCertificates(text: string): string[] {
  return (text.match(CERTIFICATES) ?? []).map((pem) => `${pem}\n`)
}

/** By the type of the signer's key (RFC 5758, 4055 and 8410). */
const ALGORITHMS: Readonly<Record<string, { readonly id: Buffer; readonly hash: string | null }>> = {
  ec: { id: sequence(oid('2a8648ce3d040302')), hash: 'sha256' },
  rsa: { id: sequence(oid('2a864886f70d01010b'), der(0x05)), hash: 'sha256' },
  ed25519: { id: sequence(oid('2b6570')), hash: null },
}

export function canSign(key: KeyObject): boolean {
  return Object.hasOwn(ALGORITHMS, key.asymmetricKeyType ?? '')
}

export function newKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
}

export function keyPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string
}

/**
 * A self-signed CA. Its default name comes from its key, so that two CAs in one file have different names.
 * With `signer` it is the same CA, but signed by that one.
 */
export function newAuthority(
  key: KeyObject,
  validity: Validity,
  commonName?: string,
  signer?: KeyPair,
): X509Certificate {
  const id = createHash('sha256').update(publicKeyOf(key)).digest().subarray(0, 20)
  const name = nameOf(commonName ?? `Rotunda CA ${id.toString('hex', 0, 4)}`)
  const { subject = name, keyId } = signer ? identityOf(signer.certificate) : {}
  return signed({ name: subject, key: signer?.key ?? key }, { name, key }, validity, [
    extension(OID.basicConstraints, sequence(TRUE), TRUE),
    // keyCertSign and cRLSign. Peer links show such a certificate itself, for which BoringSSL demands digitalSignature.
    extension(OID.keyUsage, der(0x03, Buffer.from([1, 0x86])), TRUE),
    extension(OID.subjectKeyIdentifier, der(0x04, id)),
    ...authorityKeyId(keyId),
  ])
}

/** A server's certificate with a new key. `hosts` are IP addresses, and names in ASCII. */
export function newServerPair(authority: KeyPair, hosts: readonly string[], validity: Validity): KeyPair {
  const key = newKey()
  const { subject, keyId } = identityOf(authority.certificate)
  const names = hosts.map((host) =>
    isIP(host) === 0 ? der(NAME_TAGS.dns, Buffer.from(host)) : der(NAME_TAGS.ip, ipBytes(host)),
  )
  const certificate = signed(
    { name: subject, key: authority.key },
    { name: nameOf('Rotunda node'), key },
    validity,
    [
      extension(OID.basicConstraints, sequence(), TRUE),
      // digitalSignature.
      extension(OID.keyUsage, der(0x03, Buffer.from([7, 0x80])), TRUE),
      extension(OID.extendedKeyUsage, sequence(oid(OID.serverAuth))),
      extension(OID.subjectAltName, sequence(...names)),
      ...authorityKeyId(keyId),
    ],
  )
  return { certificate, key }
}

function authorityKeyId(keyId: Buffer | undefined): Buffer[] {
  return keyId === undefined ? [] : [extension(OID.authorityKeyIdentifier, sequence(der(0x80, keyId)))]
}

interface Party {
  /** In DER. */
  readonly name: Buffer
  readonly key: KeyObject
}

function signed(issuer: Party, subject: Party, validity: Validity, extensions: Buffer[]): X509Certificate {
  const { id, hash } = ALGORITHMS[issuer.key.asymmetricKeyType!]!
  const content = sequence(
    // Version 3.
    der(0xa0, der(0x02, Buffer.from([2]))),
    // A serial number is positive, without a leading zero.
    der(0x02, Buffer.from([1]), randomBytes(12)),
    id,
    issuer.name,
    sequence(time(validity.fromMs), time(validity.untilMs)),
    subject.name,
    publicKeyOf(subject.key),
    der(EXTENSIONS, sequence(...extensions)),
  )
  return new X509Certificate(
    sequence(content, id, der(0x03, Buffer.alloc(1), sign(hash, content, issuer.key))),
  )
}

/** What a CA's certificates repeat of it, byte for byte. OpenSSL has parsed the certificate, so it is well-formed. */
function identityOf({ raw }: X509Certificate): { subject: Buffer; keyId: Buffer | undefined } {
  const fields = partsOf(partsOf(raw)[0]!)
  // Version 1 has no version field.
  const subject = fields[fields[0]![0] === 0xa0 ? 5 : 4]!
  const keyId = extensionOf(raw, OID.subjectKeyIdentifier)
  return { subject, keyId: keyId && contentOf(keyId) }
}

/** The names of one kind to which a CA is limited, and those that it must not sign. */
export function nameConstraintsOf({ raw }: X509Certificate, tag: number) {
  const lists = partsOf(extensionOf(raw, OID.nameConstraints) ?? sequence())
  const namesIn = (list: number) =>
    lists
      .filter((one) => one[0] === list)
      .flatMap(partsOf)
      .map((subtree) => partsOf(subtree)[0]!)
      .filter((name) => name[0] === tag)
      .map(contentOf)
  return { permitted: namesIn(0xa0), excluded: namesIn(0xa1) }
}

function extensionOf(certificate: Buffer, wanted: string): Buffer | undefined {
  const extensions = partsOf(partsOf(certificate)[0]!)
    .filter((field) => field[0] === EXTENSIONS)
    .flatMap(partsOf)
    .flatMap(partsOf)
  const found = extensions.map(partsOf).find(([id]) => id!.equals(oid(wanted)))
  return found && contentOf(found.at(-1)!)
}

function publicKeyOf(key: KeyObject): Buffer {
  return createPublicKey(key).export({ type: 'spki', format: 'der' })
}

function nameOf(commonName: string): Buffer {
  return sequence(der(0x31, sequence(oid(OID.commonName), der(0x0c, Buffer.from(commonName)))))
}

function extension(id: string, value: Buffer, critical: Buffer = Buffer.alloc(0)): Buffer {
  return sequence(oid(id), critical, der(0x04, value))
}

/** Years before 2050 have two digits (RFC 5280, 4.1.2.5). */
function time(ms: number): Buffer {
  const text = new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '')
  return text < '2050' ? der(0x17, Buffer.from(text.slice(2))) : der(0x18, Buffer.from(text))
}

export function ipBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number))
  // A URL writes an embedded IPv4 address in hexadecimal too.
  const [head, tail = []] = new URL(`http://[${address}]`).hostname
    .slice(1, -1)
    .split('::')
    .map((half) => half.split(':').filter((group) => group !== ''))
  const groups = [...head!, ...Array<string>(8 - head!.length - tail.length).fill(''), ...tail]
  return Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex')
}

/** Tag, length and content (X.690, 8.1). */
function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const long = length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255]
  return Buffer.concat([Buffer.from([tag, ...(length < 128 ? [length] : long)]), content])
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(0x30, ...parts)
}

function oid(hex: string): Buffer {
  return der(0x06, Buffer.from(hex, 'hex'))
}

/** The content of the element with which `bytes` begin. */
function contentOf(bytes: Buffer): Buffer {
  const lengthBytes = bytes[1]! < 128 ? 0 : bytes[1]! - 128
  const length = lengthBytes === 0 ? bytes[1]! : bytes.readUIntBE(2, lengthBytes)
  return bytes.subarray(2 + lengthBytes, 2 + lengthBytes + length)
}

/** The elements within an element, each with its tag and length. */
function partsOf(element: Buffer): Buffer[] {
  const parts: Buffer[] = []
  for (let rest = contentOf(element); rest.length > 0; rest = rest.subarray(parts.at(-1)!.length)) {
    const content = contentOf(rest)
    parts.push(rest.subarray(0, content.byteOffset - rest.byteOffset + content.length))
  }
  return parts
}
