/**
 * TLS 1.3 between nodes, without configuration. Each process generates a self-signed certificate, which is not
 * verified and serves only to encrypt. The peer handshake then authenticates, with keys derived from the connection's
 * channel binding (`bindingOf`). A man in the middle has two different bindings, so it cannot relay a proof (RFC 5056,
 * RFC 9266; docs/internals/protocol.md).
 */
import { generateKeyPairSync, sign } from 'node:crypto'
import type { LookupFunction, Socket } from 'node:net'
import { createSecureContext, connect as dial, type SecureContext, TLSSocket } from 'node:tls'
import { coreProtocol } from '../../common/network/core-address.js'

const VERSION = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' } as const
/** The cheapest one first: both ends are ours. */
const CIPHERS = 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384'

/** No certificate is verified. Without this, Node parses all its root certificates at the start of each process. */
const NO_CA: string[] = []

/** The first byte of a TLS handshake record. No HTTP request begins with it. */
export const TLS_HANDSHAKE = 0x16

/** Generates this process's certificate. The key stays in memory. */
export function ownIdentity(): SecureContext {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const signed = toBeSigned(publicKey.export({ type: 'spki', format: 'der' }))
  const certificate = sequence(signed, ECDSA_WITH_SHA256, bits(sign('sha256', signed, privateKey)))
  return createSecureContext({
    ...VERSION,
    ciphers: CIPHERS,
    ca: NO_CA,
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    cert: `-----BEGIN CERTIFICATE-----\n${certificate.toString('base64')}\n-----END CERTIFICATE-----\n`,
  })
}

/** The acceptor's end, on a connection that begins with a handshake. */
export function acceptEncrypted(raw: Socket, secureContext: SecureContext): TLSSocket {
  return new TLSSocket(raw, { isServer: true, secureContext })
}

/** The dialler's end; `core`: the process that it wants there. */
export function dialEncrypted(host: string, port: number, core?: number, lookup?: LookupFunction): TLSSocket {
  // Nothing is checked here: the proof that follows is what counts, and it cannot be passed on.
  const trust = { rejectUnauthorized: false, checkServerIdentity: () => undefined, servername: '' }
  const wanted = core === undefined ? {} : { ALPNProtocols: [coreProtocol(core)] }
  return dial({ ...VERSION, ...trust, ...wanted, ciphers: CIPHERS, ca: NO_CA, host, port, lookup })
}

/** The channel binding, unique to one TLS connection (tls-exporter, RFC 9266); undefined without TLS. */
export function bindingOf(socket: Socket): Buffer | undefined {
  if (!(socket instanceof TLSSocket)) return undefined
  return socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
}

/** A minimal certificate (RFC 5280, 4.1; version 1, no extensions): a name, a dummy validity and the public key. */
function toBeSigned(publicKey: Buffer): Buffer {
  const serial = der(0x02, Buffer.from([1]))
  const commonName = sequence(der(0x06, Buffer.from('550403', 'hex')), der(0x0c, Buffer.from('rotunda')))
  const name = sequence(der(0x31, commonName))
  const always = sequence(der(0x17, Buffer.from('000101000000Z')), der(0x18, Buffer.from('99991231235959Z')))
  return sequence(serial, ECDSA_WITH_SHA256, name, always, name, publicKey)
}

/** Tag, length and content (X.690, 8.1). */
function der(tag: number, content: Buffer): Buffer {
  const { length } = content
  const long = length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255]
  return Buffer.concat([Buffer.from([tag, ...(length < 128 ? [length] : long)]), content])
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(0x30, Buffer.concat(parts))
}

function bits(content: Buffer): Buffer {
  return der(0x03, Buffer.concat([Buffer.alloc(1), content]))
}

/** 1.2.840.10045.4.3.2 (RFC 5758) */
const ECDSA_WITH_SHA256 = sequence(der(0x06, Buffer.from('2a8648ce3d040302', 'hex')))
