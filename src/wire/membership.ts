/** Messages for gossip, joining, cluster bootstrap and API tokens, with their codecs. */
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  type Digest64,
  readChoice,
  readDigest64,
  readRest,
  WireError,
  writeDigest64,
  writeSentence,
} from './bytes.js'

export interface GossipDigest {
  readonly type: 'gossipDigest'
  readonly id: number
  /** 16 bytes. */
  readonly digest: Uint8Array
}
export interface GossipState {
  readonly type: 'gossipState'
  readonly id: number
  readonly state: Uint8Array
  /** The sender lacks nothing we know of: no answer is wanted. */
  readonly final: boolean
}
export interface JoinRequest {
  readonly type: 'joinRequest'
  readonly id: number
  readonly nodeId: string
  readonly name: string
  readonly address: string
  readonly peerAddress: string
  readonly zone: string
  readonly weight: number
  readonly boot: number
  readonly incarnation: string
  /** Set if the node joins to replace a member. */
  readonly place?: ReplacedMember | undefined
}
/** The member that a joining node replaces. */
export interface ReplacedMember {
  /** The member's name or id. */
  readonly of: string
  /** The new node takes the member's weight instead of its own. */
  readonly weight: boolean
  /** The new node takes the member's zone instead of its own. */
  readonly zone: boolean
}
export interface JoinAnswer {
  readonly type: 'joinAnswer'
  readonly id: number
  /** `warned`: the replacement would lose data. It is made if the node asks again. */
  readonly verdict: 'accepted' | 'later' | 'refused' | 'warned'
  /** A sentence, unless accepted. */
  readonly reason: string
  /**
   * The id to use from now on. It differs from the requested one if an empty directory comes back under a member's
   * name.
   */
  readonly nodeId: string
  /** Added to the boot counter of the new directory, so that it counts on from the old one. */
  readonly bootBase: number
  readonly state: Uint8Array
}
export interface JoinPrepare {
  readonly type: 'joinPrepare'
  readonly id: number
  readonly nodeId: string
  readonly ring: Digest64
}
export interface JoinPrepared {
  readonly type: 'joinPrepared'
  readonly id: number
  readonly verdict: 'ready' | 'busy' | 'data' | 'stale'
  readonly state: Uint8Array
}
export interface JoinAbort {
  readonly type: 'joinAbort'
  readonly id: number
  readonly nodeId: string
}

/** A summary of the sender's state, which asks for the parts that it lacks. Wire version 2. */
export interface GossipSummary {
  readonly type: 'gossipSummary'
  readonly id: number
  readonly summary: Uint8Array
}
/** Part of a membership state. Wire version 2. */
export interface GossipNews {
  readonly type: 'gossipNews'
  readonly id: number
  /** The sender's summary if it asks for the parts that it lacks, else empty. */
  readonly summary: Uint8Array
  readonly news: Uint8Array
}

/** Decides which of several new nodes creates the cluster. Sent only to nodes whose Hello has `births`. */
export interface BootstrapMessage {
  readonly type: 'birth'
  /** Chosen by the asker; an answer quotes it. */
  readonly id: number
  /**
   * `ask` requests permission. `yes` gives it to this node alone. `no` refuses for now. `withdrawn` cancels the
   * request, with no cluster created.
   */
  readonly word: 'ask' | 'yes' | 'no' | 'withdrawn'
  /** With `ask`: the sender's index in its seed list. */
  readonly place: number
  /** With `no`: a sentence for people. */
  readonly reason: string
}

/** A digest of the API tokens that the sender knows. Wire version 6. */
export interface TokensDigest {
  readonly type: 'tokensDigest'
  readonly id: number
  /** 16 bytes. */
  readonly digest: Uint8Array
}
/** New API tokens, for the arbiter to accept or not. It answers with `tokensKnown`. Wire version 9. */
export interface TokensProposed {
  readonly type: 'tokensProposed'
  readonly id: number
  readonly tokens: Uint8Array
}

/** Records of API tokens: all that are known, or some that are new. Wire version 6. */
export interface TokensKnown {
  readonly type: 'tokensKnown'
  readonly id: number
  /** The sender asks for the records that it lacks. */
  readonly asks: boolean
  readonly tokens: Uint8Array
}

/** All records of partitions that removals left without a copy. Wire version 11. */
export interface LossesKnown {
  readonly type: 'lossesKnown'
  readonly id: number
  readonly losses: Uint8Array
}

export type MembershipMessage =
  | GossipDigest
  | GossipState
  | JoinRequest
  | JoinAnswer
  | JoinPrepare
  | JoinPrepared
  | JoinAbort
  | GossipSummary
  | GossipNews
  | BootstrapMessage
  | TokensDigest
  | TokensProposed
  | TokensKnown
  | LossesKnown

const TEXT_BYTES = 1024
const ANSWERED = ['accepted', 'later', 'refused', 'warned'] as const
const PREPARED = ['ready', 'busy', 'data', 'stale'] as const

/** The order is the wire's: append only. */
const BOOTSTRAP_WORDS = ['ask', 'yes', 'no', 'withdrawn'] as const

export function encodeMembership(writer: ByteWriter, message: MembershipMessage): void {
  switch (message.type) {
    case 'gossipDigest':
    case 'tokensDigest':
      writer.raw(message.digest)
      return
    case 'tokensProposed':
      writer.raw(message.tokens)
      return
    case 'lossesKnown':
      writer.raw(message.losses)
      return
    case 'tokensKnown':
      writer.u8(message.asks ? 1 : 0)
      writer.raw(message.tokens)
      return
    case 'gossipState':
      writer.u8(message.final ? 1 : 0)
      writer.raw(message.state)
      return
    case 'joinRequest':
      return encodeJoinRequest(writer, message)
    case 'joinAnswer':
      return encodeJoinAnswer(writer, message)
    case 'birth':
      return encodeBootstrap(writer, message)
    case 'joinPrepare':
      writer.text(message.nodeId)
      writeDigest64(writer, message.ring)
      return
    case 'joinPrepared':
      writer.u8(PREPARED.indexOf(message.verdict))
      writer.raw(message.state)
      return
    case 'joinAbort':
      writer.text(message.nodeId)
      return
    case 'gossipSummary':
      writer.raw(message.summary)
      return
    case 'gossipNews':
      writer.bytes(message.summary)
      writer.raw(message.news)
      return
    default:
      message satisfies never
  }
}

export function decodeMembership(
  type: MembershipMessage['type'],
  id: number,
  body: ByteReader,
): MembershipMessage {
  switch (type) {
    case 'gossipDigest':
    case 'tokensDigest':
      return { type, id, digest: body.raw(16) }
    case 'tokensProposed':
      return { type, id, tokens: readRest(body) }
    case 'lossesKnown':
      return { type, id, losses: readRest(body) }
    case 'tokensKnown':
      return { type, id, asks: asFlag(body.u8()), tokens: readRest(body) }
    case 'gossipState':
      return { type, id, final: asFlag(body.u8()), state: readRest(body) }
    case 'joinRequest':
      return decodeJoinRequest(id, body)
    case 'joinAnswer':
      return decodeJoinAnswer(id, body)
    case 'joinPrepare':
      return { type, id, nodeId: body.text(64), ring: readDigest64(body) }
    case 'joinPrepared':
      return { type, id, verdict: readChoice(body, PREPARED), state: readRest(body) }
    case 'joinAbort':
      return { type, id, nodeId: body.text(64) }
    case 'gossipSummary':
      return { type, id, summary: readRest(body) }
    case 'gossipNews':
      return { type, id, summary: body.bytes(), news: readRest(body) }
    case 'birth':
      return {
        type,
        id,
        word: readChoice(body, BOOTSTRAP_WORDS),
        place: body.u16(),
        reason: body.text(TEXT_BYTES),
      }
  }
}

function encodeJoinRequest(writer: ByteWriter, message: JoinRequest): void {
  writer.text(message.nodeId)
  writer.text(message.name)
  writer.text(message.address)
  writer.text(message.peerAddress)
  writer.text(message.zone)
  writer.f64(message.weight)
  writer.u53(message.boot)
  writer.text(message.incarnation)
  const { place } = message
  if (place === undefined) return
  writer.text(place.of)
  writer.u8((place.weight ? 1 : 0) | (place.zone ? 2 : 0))
}

function decodeJoinRequest(id: number, body: ByteReader): JoinRequest {
  return {
    type: 'joinRequest',
    id,
    nodeId: body.text(64),
    name: body.text(TEXT_BYTES),
    address: body.text(TEXT_BYTES),
    peerAddress: body.text(TEXT_BYTES),
    zone: body.text(TEXT_BYTES),
    weight: body.f64(),
    boot: body.u53(),
    incarnation: body.text(64),
    ...(body.left > 0 ? { place: decodeReplacedMember(body) } : {}),
  }
}

function decodeReplacedMember(body: ByteReader): ReplacedMember {
  const of = body.text(TEXT_BYTES)
  const bits = body.u8()
  if (bits > 3) throw new WireError('a place has weight and zone, and nothing else')
  return { of, weight: (bits & 1) !== 0, zone: (bits & 2) !== 0 }
}

function encodeJoinAnswer(writer: ByteWriter, message: JoinAnswer): void {
  writer.u8(ANSWERED.indexOf(message.verdict))
  writeSentence(writer, message.reason)
  writer.text(message.nodeId)
  writer.u53(message.bootBase)
  writer.raw(message.state)
}

function decodeJoinAnswer(id: number, body: ByteReader): JoinAnswer {
  return {
    type: 'joinAnswer',
    id,
    verdict: readChoice(body, ANSWERED),
    reason: body.text(TEXT_BYTES),
    nodeId: body.text(64),
    bootBase: body.u53(),
    state: readRest(body),
  }
}

function encodeBootstrap(writer: ByteWriter, { word, place, reason }: BootstrapMessage): void {
  writer.u8(BOOTSTRAP_WORDS.indexOf(word))
  writer.u16(place)
  writeSentence(writer, reason)
}
