/**
 * Closes connections whose client certificate would no longer get the verdict of their handshake: it has expired, its
 * CA was withdrawn, or it was refused and the CAs have changed.
 *
 * They are closed and not refused, because the client may have a new certificate by now, and shows it when it
 * reconnects. So OpenSSL stays the only judge of who is let in.
 */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { limits } from '../common/limits.js'
import { clearInterval, setInterval, setTimeout } from '../common/real-timers.js'
import { isBusy } from './connections.js'
import type { ClientSocket } from './http/types.js'
import type { ServerCertificate } from './state.js'

const CHECK_MS = 250
/** A chain takes about a millisecond to verify. */
const CHAINS_PER_CHECK = 50
const LONGEST_CHAIN = 8

type Authorities = readonly X509Certificate[]

interface Shown {
  /** In DER, the client's own first. Empty if it was refused. */
  readonly chain: readonly Buffer[]
  readonly endsMs: number
  /** The CAs by which it was last judged. */
  authorities: Authorities
}

export class CertifiedConnections {
  readonly #certificate: ServerCertificate
  readonly #open = new Map<ClientSocket, Shown>()
  #timer: NodeJS.Timeout | undefined

  constructor(certificate: ServerCertificate) {
    this.#certificate = certificate
  }

  /** `authorities`: those in force when its handshake began. */
  add(socket: TLSSocket & ClientSocket, peer: DetailedPeerCertificate, authorities: Authorities): void {
    const chain = socket.certificate?.fault === undefined ? chainOf(peer) : []
    // The handshake has found a way around a CA that had expired by then.
    const ends = chain
      .map(({ valid_to }) => Date.parse(valid_to))
      .filter((ms, at) => at === 0 || ms > this.#certificate.nowMs)
    this.#open.set(socket, { chain: chain.map(({ raw }) => raw), endsMs: Math.min(...ends), authorities })
    socket.once('close', () => this.#open.delete(socket))
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref()
  }

  #check(): void {
    const authorities = this.#certificate.clientAuthorities ?? []
    const verdicts = new Map<string, boolean>()
    const { nowMs } = this.#certificate
    for (const [socket, shown] of this.#open) {
      if (shown.endsMs <= nowMs) this.#close(socket, "the client's certificate has expired")
      else if (shown.authorities !== authorities && verdicts.size < CHAINS_PER_CHECK) {
        const key = Buffer.concat(shown.chain).toString('latin1')
        const isTrusted = verdicts.getOrInsertComputed(key, () => leadsTo(shown.chain, authorities))
        shown.authorities = authorities
        if (!isTrusted) this.#close(socket, 'the CAs of clients have changed')
      }
    }
    if (this.#open.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  /** Requests under way are answered first, if they end in time. */
  #close(socket: ClientSocket, reason: string): void {
    this.#open.delete(socket)
    setTimeout(() => socket.destroy(), limits.defaultTimeoutMs).unref()
    if (socket.endWebSocket !== undefined) socket.endWebSocket(reason)
    else if (isBusy(socket)) socket.latestExchange!.response.once('finish', () => socket.destroySoon())
    else socket.destroySoon()
  }
}

function chainOf(own: DetailedPeerCertificate): DetailedPeerCertificate[] {
  const chain = new Set([own])
  for (const { issuerCertificate } of chain)
    if (issuerCertificate !== undefined && chain.size < LONGEST_CHAIN) chain.add(issuerCertificate)
  return [...chain]
}

/** Node links a chain by names alone, so the signatures are checked here. */
function leadsTo(chain: readonly Buffer[], authorities: Authorities): boolean {
  try {
    const certificates = chain.map((raw) => new X509Certificate(raw))
    for (const [at, one] of certificates.entries()) {
      const hasSigned = (issuer?: X509Certificate) =>
        issuer?.ca === true && one.checkIssued(issuer) && one.verify(issuer.publicKey)
      if (authorities.some((authority) => authority.raw.equals(one.raw) || hasSigned(authority))) return true
      if (!hasSigned(certificates[at + 1])) break
    }
  } catch {
    // The client chose these certificates, and one has a key that cannot be read.
  }
  return false
}
