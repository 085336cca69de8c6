/**
 * Both sides of the peer handshake and their keys, without sockets (the format is in src/wire/handshake.ts). Untrusted
 * input is handled in this order: read the fixed fields, verify the MAC, decode what it covers, decide whether to
 * accept the node.
 */

import { createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'
import { limits } from '../../common/limits.js'
import { WireError } from '../../formats/bytes.js'
import type { Channel, Hello } from '../../ports/network.js'
import {
  type Answer,
  decodeAnswer,
  decodeBegin,
  decodeChallenge,
  decodeProof,
  encodeAnswer,
  encodeBegin,
  encodeChallenge,
  encodeProof,
  MAC_BYTES,
  type Proof,
  seal,
  unseal,
  type Verdict,
} from '../../wire/handshake.js'
import { type Announced, mismatch } from '../../wire/versions.js'

/** Why a handshake ended before both sides were proven. Counted, logged here, never told to the other side. */
export type HandshakeFault = 'malformed' | 'bad-proof'

export class HandshakeError extends Error {
  readonly fault: HandshakeFault
  constructor(fault: HandshakeFault, message: string) {
    super(message)
    this.name = 'HandshakeError'
    this.fault = fault
  }
}

/** The side that connected. Every method throws HandshakeError for bytes that do not fit. */
export class DiallerHandshake {
  readonly #keyring: Keyring
  readonly #begin: Uint8Array
  #challenge: Uint8Array = new Uint8Array(0)
  #proof: Uint8Array = new Uint8Array(0)
  #acceptorId = ''

  constructor(keyring: Keyring, channel: Channel, nonce: Uint8Array) {
    this.#keyring = keyring
    this.#begin = encodeBegin({ channel, nonce })
  }

  begin(): Uint8Array {
    return this.#begin
  }

  /** The node id that the other side claims. */
  challenged(bytes: Uint8Array): string {
    const challenge = reading(() => decodeChallenge(bytes))
    this.#challenge = bytes
    this.#acceptorId = challenge.nodeId
    return challenge.nodeId
  }

  prove(proof: Proof): Uint8Array {
    const signed = encodeProof(proof)
    this.#proof = seal(signed, this.#keyring.sign('dialler', [this.#begin, this.#challenge, signed]))
    return this.#proof
  }

  answered(bytes: Uint8Array): Answer {
    const { signed, mac } = reading(() => unseal(bytes))
    const said = [this.#begin, this.#challenge, this.#proof, signed]
    if (!this.#keyring.verifies('acceptor', said, mac)) throw badProof()
    const answer = reading(() => decodeAnswer(signed))
    if (answer.hello.nodeId !== this.#acceptorId)
      throw new HandshakeError('malformed', 'the answer comes from another node than the challenge')
    return answer
  }
}

/** The side that was connected to. Every method throws HandshakeError for bytes that do not fit. */
export class AcceptorHandshake {
  readonly #keyring: Keyring
  #begin: Uint8Array = new Uint8Array(0)
  #challenge: Uint8Array = new Uint8Array(0)
  #proof: Uint8Array = new Uint8Array(0)
  #channel: Channel = 'control'

  constructor(keyring: Keyring) {
    this.#keyring = keyring
  }

  get channel(): Channel {
    return this.#channel
  }

  challenge(begin: Uint8Array, nonce: Uint8Array, nodeId: string): Uint8Array {
    this.#channel = reading(() => decodeBegin(begin)).channel
    this.#begin = begin
    this.#challenge = encodeChallenge({ nonce, nodeId })
    return this.#challenge
  }

  proven(bytes: Uint8Array): Proof {
    const { signed, mac } = reading(() => unseal(bytes))
    if (!this.#keyring.verifies('dialler', [this.#begin, this.#challenge, signed], mac)) throw badProof()
    this.#proof = bytes
    return reading(() => decodeProof(signed))
  }

  answer(verdict: Verdict, hello: Hello): Uint8Array {
    const signed = encodeAnswer({ verdict, hello })
    return seal(signed, this.#keyring.sign('acceptor', [this.#begin, this.#challenge, this.#proof, signed]))
  }
}

/** Whether two nodes that know the same secret may talk: the same question on both sides, with the same answer. */
export function checkCompatibility(mine: Hello, theirs: Hello): Verdict {
  if (mine.nodeId === theirs.nodeId) return 'same-node'
  if (mine.clusterId !== '' && theirs.clusterId !== '' && mine.clusterId !== theirs.clusterId)
    return 'other-cluster'
  if (mismatch(announced(mine), announced(theirs)) !== undefined) return 'no-common-version'
  return 'welcome'
}

/** True if both nodes encrypt. The flags are authenticated, so a man in the middle cannot strip them. */
export function mustEncrypt(mine: Hello, theirs: Hello): boolean {
  return mine.encrypts === true && theirs.encrypts === true
}

/** Explains a verdict other than `welcome`, from this node's side. */
export function refusalText(verdict: Verdict, mine: Hello, theirs: Hello): string {
  if (verdict === 'no-common-version') return mismatch(announced(mine), announced(theirs)) ?? verdict
  if (verdict === 'other-cluster')
    return `${theirs.name} belongs to cluster ${theirs.clusterId} and ${mine.name} to ${mine.clusterId}: two clusters cannot be merged`
  if (verdict === 'in-the-clear')
    return `${theirs.name} and ${mine.name} both encrypt their links, and this connection was in the clear: if this continues, something between them blocks TLS`
  return verdict
}

function announced({ name, build, wireMin, wireMax, storageMin, storageMax }: Hello): Announced {
  const speaks = { wire: { min: wireMin, max: wireMax }, storage: { min: storageMin, max: storageMax } }
  return { name, build, speaks }
}

function badProof(): HandshakeError {
  return new HandshakeError('bad-proof', 'the proof of the secret is wrong: the two secrets differ')
}

function reading<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof WireError) throw new HandshakeError('malformed', error.message)
    throw error
  }
}

/** Who made a proof. Each side has keys of its own, so that a proof sent back to its maker proves nothing. */
export type Side = 'dialler' | 'acceptor'

/**
 * The keys of the peer handshake, derived from the cluster's secrets (HKDF-SHA256, RFC 5869): the first secret signs,
 * all verify. That is how a secret is rotated while everything runs: add the new one second everywhere, then first
 * everywhere, then take the old one away.
 *
 * Each TLS connection has its own keys (`boundTo`), so a proof made on any other connection is invalid there.
 */
export class Keyring {
  readonly #secrets: readonly Uint8Array[]
  readonly #keys: Record<Side, readonly Buffer[]>

  /** Throws RangeError for no secret, too many, or an empty one. */
  constructor(secrets: readonly Uint8Array[], binding?: Uint8Array) {
    if (secrets.length === 0 || secrets.length > limits.secrets)
      throw new RangeError(`a keyring holds 1 to ${limits.secrets} secrets`)
    if (secrets.some((secret) => secret.length === 0)) throw new RangeError('a secret is empty')
    this.#secrets = secrets
    this.#keys = {
      dialler: secrets.map((secret) => derive(secret, 'dialler', binding)),
      acceptor: secrets.map((secret) => derive(secret, 'acceptor', binding)),
    }
  }

  /** The keyring for one connection's channel binding (tls.ts); this one if the connection is not encrypted. */
  boundTo(binding: Uint8Array | undefined): Keyring {
    return binding === undefined ? this : new Keyring(this.#secrets, binding)
  }

  /** True if it has all secrets of the other. */
  covers(other: Keyring): boolean {
    return other.#secrets.every((one) => this.#secrets.some((own) => Buffer.compare(one, own) === 0))
  }

  /** HMAC-SHA256 over the parts in order, 32 bytes, with the first secret. */
  sign(side: Side, parts: readonly Uint8Array[]): Buffer {
    return mac(this.#keys[side][0]!, parts)
  }

  verifies(side: Side, parts: readonly Uint8Array[], claimed: Uint8Array): boolean {
    return (
      claimed.length === MAC_BYTES &&
      this.#keys[side].some((key) => timingSafeEqual(mac(key, parts), claimed))
    )
  }
}

function derive(secret: Uint8Array, side: Side, binding: Uint8Array | undefined): Buffer {
  const purpose = Buffer.from(`rotunda peer v1 ${side}`)
  const info = binding === undefined ? purpose : Buffer.concat([purpose, Buffer.from(' on '), binding])
  return Buffer.from(hkdfSync('sha256', secret, new Uint8Array(0), info, 32))
}

function mac(key: Buffer, parts: readonly Uint8Array[]): Buffer {
  const hmac = createHmac('sha256', key)
  for (const part of parts) hmac.update(part)
  return hmac.digest()
}
