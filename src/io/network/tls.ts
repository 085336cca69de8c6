/**
 * TLS 1.3 between nodes, without configuration. Each process generates a self-signed certificate, which is not
 * verified and serves only to encrypt. The peer handshake then authenticates, with keys derived from the connection's
 * channel binding (`bindingOf`). A man in the middle has two different bindings, so it cannot relay a proof (RFC 5056,
 * RFC 9266; docs/internals/protocol.md).
 */
import type { LookupFunction, Socket } from 'node:net'
import { createSecureContext, connect as dial, type SecureContext, TLSSocket } from 'node:tls'
import { coreProtocol } from '../../common/network/core-address.js'
import { keyPem, newAuthority, newKey } from '../x509.js'

const VERSION = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' } as const
/** The cheapest one first: both ends are ours. */
const CIPHERS = 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384'

/** No certificate is verified. Without this, Node parses all its root certificates at the start of each process. */
const NO_CA: string[] = []

/** The first byte of a TLS handshake record. No HTTP request begins with it. */
export const TLS_HANDSHAKE = 0x16

/** Generates this process's certificate. The key stays in memory. */
export function ownIdentity(): SecureContext {
  const key = newKey()
  return createSecureContext({
    ...VERSION,
    ciphers: CIPHERS,
    ca: NO_CA,
    key: keyPem(key),
    cert: String(newAuthority(key, { fromMs: 0, untilMs: Date.UTC(9999, 0) }, 'rotunda')),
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
