/**
 * The bytes of the handshake that every connection between two nodes begins with. Four messages, each one binary
 * WebSocket message of at most 1 KiB:
 *
 *     dialler                                   acceptor
 *       begin      channel, nonce        ────▶
 *                                        ◀────  challenge   nonce, node id
 *       proof      link, Hello, MAC      ────▶
 *                                        ◀────  answer      verdict, Hello, MAC
 *
 * Both MACs cover all earlier bytes, with one key for each direction, so a proof is valid for only one channel, pair
 * of nodes, pair of nonces and side. A caller without the secret learns only a node id. Only its fixed fields are
 * decoded: the Hello is read after its MAC is verified.
 *
 * Each message opens with 'R' 'H', the handshake's version and its own type. Integers little endian.
 */

import { limits } from '../common/limits.js'
import type { GcMark, Hello, HelloMarks, PeerView } from '../common/network/hello.js'
import { ByteReader, ByteWriter, readChoice, WireError } from '../formats/bytes.js'
import { choice, record, u53 } from '../formats/layout.js'
import { PROGRESS } from '../formats/record-fields.js'
import type { Channel } from '../ports/network.js'

const HANDSHAKE_VERSION = 1
export const NONCE_BYTES = 32
export const LINK_BYTES = 16
export const MAC_BYTES = 32
const NODE_ID_BYTES = 16
const INCARNATION_BYTES = 8
const SESSION_BYTES = 8
/** The longest name and address, so that a Hello easily fits a handshake message. */
export const HELLO_TEXT_BYTES = 255
/** The largest handshake message without its MAC. Extensions that do not fit are left out. */
const SIGNED_BYTES = limits.peerHandshakeMessageBytes - MAC_BYTES

const MESSAGE = { begin: 1, challenge: 2, proof: 3, answer: 4 } as const
type MessageType = (typeof MESSAGE)[keyof typeof MESSAGE]
const MAGIC = 0x4852

/** The acceptor's answers to a valid proof. The order is the wire's: append only. */
const VERDICTS = [
  'welcome',
  /** The secret is right, but this is another cluster. */
  'other-cluster',
  /** Both ends have the same node id: a node that dialled itself, or a copied data directory. */
  'same-node',
  /** The ranges of wire versions do not meet, or those of storage versions. */
  'no-common-version',
  /** Another connection of these two nodes wins over this one, or the node does not admit the dialler. */
  'duplicate',
  /** A data connection whose control connection is not there. */
  'no-such-link',
  /** More nodes are connected than a cluster may have. */
  'too-many-peers',
  'stopping',
  /** The dialler expects another node. Sent only to diallers that use the extension `seeks`. */
  'wrong-node',
  /** Both ends encrypt, but this connection is not encrypted. Sent only to diallers that use the extension `encrypts`. */
  'in-the-clear',
] as const
export type Verdict = (typeof VERDICTS)[number]

export interface Begin {
  readonly channel: Channel
  readonly nonce: Uint8Array
}

export interface Challenge {
  readonly nonce: Uint8Array
  /** The acceptor's id, unverified until the answer. */
  readonly nodeId: string
}

/** A message that ends in a MAC over `signed` (all of its other bytes); what lies between is decoded after the MAC was verified. */
export interface Sealed {
  readonly signed: Uint8Array
  readonly mac: Uint8Array
}

export interface Proof {
  /** Chosen by the dialler for each attempt, the same on both channels: which two connections belong together. */
  readonly link: string
  readonly hello: Hello
  /** The name of the member that the dialler expected at this address, if it found another node. */
  readonly seeks?: string
}

export interface Answer {
  readonly verdict: Verdict
  readonly hello: Hello
}

export function encodeBegin(begin: Begin): Uint8Array {
  const writer = open(MESSAGE.begin)
  writer.u8(begin.channel === 'control' ? 0 : 1)
  writer.raw(begin.nonce)
  return writer.take()
}

export function decodeBegin(bytes: Uint8Array): Begin {
  const reader = expect(MESSAGE.begin, bytes)
  const channel = reader.u8()
  if (channel > 1) throw new WireError('no such channel')
  const nonce = reader.raw(NONCE_BYTES)
  reader.end()
  return { channel: channel === 0 ? 'control' : 'data', nonce }
}

export function encodeChallenge(challenge: Challenge): Uint8Array {
  const writer = open(MESSAGE.challenge)
  writer.raw(challenge.nonce)
  writer.raw(fromHex(challenge.nodeId, NODE_ID_BYTES))
  return writer.take()
}

export function decodeChallenge(bytes: Uint8Array): Challenge {
  const reader = expect(MESSAGE.challenge, bytes)
  const nonce = reader.raw(NONCE_BYTES)
  const nodeId = reader.raw(NODE_ID_BYTES).toString('hex')
  reader.end()
  return { nonce, nodeId }
}

/** The proof without its MAC. */
export function encodeProof(proof: Proof): Uint8Array {
  const writer = open(MESSAGE.proof)
  writer.raw(fromHex(proof.link, LINK_BYTES))
  writeHello(writer, proof.hello)
  if (proof.seeks !== undefined) writeExtension(writer, EXTENSION.seeks, Buffer.from(proof.seeks))
  return writer.take()
}

/** `signed` is that of a proof whose MAC was right. */
export function decodeProof(signed: Uint8Array): Proof {
  const reader = expect(MESSAGE.proof, signed)
  const link = reader.raw(LINK_BYTES).toString('hex')
  const { hello, seeks } = readHello(reader)
  return { link, hello, ...(seeks !== undefined && { seeks }) }
}

/** The answer without its MAC. */
export function encodeAnswer(answer: Answer): Uint8Array {
  const writer = open(MESSAGE.answer)
  writer.u8(VERDICTS.indexOf(answer.verdict))
  writeHello(writer, answer.hello)
  return writer.take()
}

/** `signed` is that of an answer whose MAC was right. */
export function decodeAnswer(signed: Uint8Array): Answer {
  const reader = expect(MESSAGE.answer, signed)
  const verdict = VERDICTS[reader.u8()]
  if (verdict === undefined) throw new WireError('no such verdict')
  return { verdict, hello: readHello(reader).hello }
}

export function seal(signed: Uint8Array, mac: Uint8Array): Uint8Array {
  const message = new Uint8Array(signed.length + MAC_BYTES)
  message.set(signed)
  message.set(mac, signed.length)
  return message
}

export function unseal(message: Uint8Array): Sealed {
  const at = message.length - MAC_BYTES
  if (at < 0) throw new WireError('the bytes end too early')
  return { signed: message.subarray(0, at), mac: message.subarray(at) }
}

function open(type: MessageType): ByteWriter {
  const writer = new ByteWriter(256)
  writer.u16(MAGIC)
  writer.u8(HANDSHAKE_VERSION)
  writer.u8(type)
  return writer
}

function expect(type: MessageType, bytes: Uint8Array): ByteReader {
  const reader = new ByteReader(bytes)
  if (reader.u16() !== MAGIC) throw new WireError('not a handshake')
  if (reader.u8() !== HANDSHAKE_VERSION) throw new WireError('another version of the handshake')
  if (reader.u8() !== type) throw new WireError('a handshake message out of turn')
  return reader
}

function writeHello(writer: ByteWriter, hello: Hello): void {
  writer.raw(fromHex(hello.nodeId, NODE_ID_BYTES))
  writer.u8(hello.clusterId === '' ? 0 : 1)
  if (hello.clusterId !== '') writer.raw(fromHex(hello.clusterId, NODE_ID_BYTES))
  writer.raw(fromHex(hello.incarnation, INCARNATION_BYTES))
  writer.u53(hello.boot)
  writer.u16(hello.wireMin)
  writer.u16(hello.wireMax)
  writeText(writer, hello.name)
  writeText(writer, hello.peerAddress)
  writer.u16(hello.storageMin)
  writer.u16(hello.storageMax)
  writeText(writer, hello.build)
  // These two bytes always fit. Without them an attacker could downgrade the link to plain text.
  if (hello.encrypts === true) writeExtension(writer, EXTENSION.encrypts, NOTHING)
  if (hello.marks !== undefined) writeMarks(writer, hello.marks)
  writeIdentity(writer, hello)
}

const MARKS = record<HelloMarks>({
  mark: record<GcMark>({ since: u53, rounds: u53 }),
  heard: PROGRESS,
  advice: choice('wait', 'set-aside', 'keep'),
})

function writeMarks(writer: ByteWriter, marks: HelloMarks): void {
  const content = new ByteWriter(64)
  MARKS.write(content, marks)
  writeExtension(writer, EXTENSION.marks, content.take())
}

/** The order is the wire's: append only. */
const CLAIMS = ['none', 'linked', 'running', 'removed'] as const satisfies readonly PeerView['claim'][]
const ESTABLISHED = 1
const APART = 2

function writeIdentity(writer: ByteWriter, { session, view, isEstablished, summary }: Hello): void {
  if (session === undefined || view === undefined) return
  const content = new ByteWriter(64)
  content.raw(fromHex(session, SESSION_BYTES))
  content.u8((isEstablished ? ESTABLISHED : 0) | (view.isApart ? APART : 0))
  content.u8(CLAIMS.indexOf(view.claim))
  content.u53(view.boot)
  content.raw(fromHex(view.session, SESSION_BYTES))
  writeExtension(writer, EXTENSION.identity, content.take())
  if (summary === undefined) return
  const held = new ByteWriter(256)
  held.u53(summary.keys)
  held.text(summary.members)
  writeExtension(writer, EXTENSION.summary, held.take())
}

/** Later builds may append to both extensions. */
function readIdentity(extensions: ReadonlyMap<number, Buffer>): Partial<Hello> {
  const [identity, summary] = [extensions.get(EXTENSION.identity), extensions.get(EXTENSION.summary)]
  if (identity === undefined) return {}
  const content = new ByteReader(identity)
  const session = content.raw(SESSION_BYTES).toString('hex')
  const flags = content.u8()
  const view = {
    claim: readChoice(content, CLAIMS),
    boot: content.u53(),
    session: content.raw(SESSION_BYTES).toString('hex'),
    isApart: (flags & APART) !== 0,
  }
  const held = summary && new ByteReader(summary)
  return {
    session,
    view,
    ...((flags & ESTABLISHED) !== 0 && { isEstablished: true }),
    ...(held && { summary: { keys: held.u53(), members: held.text(HELLO_TEXT_BYTES) } }),
  }
}

/**
 * Optional fields after the Hello: u8 type, u8 length, bytes. Every build skips those that it does not know, so that
 * it can still tell a later build that it is too new. Releases up to 0.11.0 use the type 2.
 */
const EXTENSION = { seeks: 1, encrypts: 3, identity: 4, summary: 5, marks: 6 } as const
const NOTHING = new Uint8Array(0)

function writeExtension(writer: ByteWriter, extension: number, content: Uint8Array): void {
  if (content.length > 255 || writer.length + 2 + content.length > SIGNED_BYTES) return
  writer.u8(extension)
  writer.u8(content.length)
  writer.raw(content)
}

function readExtensions(reader: ByteReader): ReadonlyMap<number, Buffer> {
  const extensions = new Map<number, Buffer>()
  while (reader.left >= 2) {
    const [extension, length] = [reader.u8(), reader.u8()]
    if (length > reader.left) break
    extensions.set(extension, reader.raw(length))
  }
  return extensions
}

/** Reads the Hello and its extensions, which end the message. */
function readHello(reader: ByteReader): { readonly hello: Hello; readonly seeks: string | undefined } {
  const nodeId = reader.raw(NODE_ID_BYTES).toString('hex')
  const hasCluster = reader.u8()
  if (hasCluster > 1) throw new WireError('a flag is neither 0 nor 1')
  const clusterId = hasCluster === 1 ? reader.raw(NODE_ID_BYTES).toString('hex') : ''
  const incarnation = reader.raw(INCARNATION_BYTES).toString('hex')
  const boot = reader.u53()
  const wireMin = reader.u16()
  const wireMax = reader.u16()
  if (wireMin > wireMax) throw new WireError('an empty range of wire versions')
  const name = reader.text(HELLO_TEXT_BYTES)
  const peerAddress = reader.text(HELLO_TEXT_BYTES)
  const storageMin = reader.u16()
  const storageMax = reader.u16()
  if (storageMin > storageMax) throw new WireError('an empty range of storage versions')
  const build = reader.text(HELLO_TEXT_BYTES)
  const versions = { wireMin, wireMax, storageMin, storageMax, build }
  const extensions = readExtensions(reader)
  const said = {
    ...(extensions.has(EXTENSION.encrypts) && { encrypts: true as const }),
    ...(extensions.has(EXTENSION.marks) && {
      marks: MARKS.read(new ByteReader(extensions.get(EXTENSION.marks)!)),
    }),
    ...readIdentity(extensions),
  }
  const hello = { nodeId, clusterId, name, peerAddress, boot, incarnation, ...versions, ...said }
  return { hello, seeks: extensions.get(EXTENSION.seeks)?.toString('utf8') }
}

function writeText(writer: ByteWriter, text: string): void {
  const before = writer.length
  writer.text(text)
  if (writer.length - before - 2 > HELLO_TEXT_BYTES) throw new WireError('a text of the hello is too long')
}

/** Hex digits are the node's own, so a malformed one is a mistake in this process. */
function fromHex(hex: string, bytes: number): Uint8Array {
  if (hex.length !== bytes * 2 || !/^[0-9a-f]*$/.test(hex))
    throw new WireError(`not ${bytes} bytes in hex: ${hex}`)
  return Uint8Array.from({ length: bytes }, (_, at) => Number.parseInt(hex.slice(at * 2, at * 2 + 2), 16))
}
