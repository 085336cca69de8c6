/** Messages for gossip, joining, cluster bootstrap and API tokens, with their codecs. */

import type { Progress } from '../common/network/hello.js'
import { type Digest64, WireError } from '../formats/bytes.js'
import {
  bytes,
  choice,
  digest64,
  type Field,
  f64,
  fixed,
  flag,
  rest,
  text,
  u16,
  u32,
  u53,
} from '../formats/layout.js'
import { PROGRESS, TOKEN_USES, type TokenUse } from '../formats/record-fields.js'
import { familyCodec, trailing, writeSentence } from './fields.js'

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
  /** Set if the node joins to replace a member, which may have its own name. */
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
  readonly verdict: 'accepted' | 'later' | 'refused'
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

/** A summary of the sender's state, which asks for the parts that it lacks. */
export interface GossipSummary {
  readonly type: 'gossipSummary'
  readonly id: number
  readonly summary: Uint8Array
}
/** Part of a membership state. */
export interface GossipNews {
  readonly type: 'gossipNews'
  readonly id: number
  /** The sender's summary if it asks for the parts that it lacks, else empty. */
  readonly summary: Uint8Array
  readonly news: Uint8Array
}

/** Decides which of several new nodes creates the cluster. */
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

/** A digest of the API tokens that the sender knows. */
export interface TokensDigest {
  readonly type: 'tokensDigest'
  readonly id: number
  /** 16 bytes. */
  readonly digest: Uint8Array
}
/** New API tokens, for the arbiter to accept or not. It answers with `tokensKnown`. */
export interface TokensProposed {
  readonly type: 'tokensProposed'
  readonly id: number
  readonly tokens: Uint8Array
}

/** The last uses of some or all API tokens. */
export interface TokensUsed {
  readonly type: 'tokensUsed'
  readonly id: number
  readonly uses: readonly TokenUse[]
}

/** Records of API tokens: all that are known, or some that are new. */
export interface TokensKnown {
  readonly type: 'tokensKnown'
  readonly id: number
  /** The sender asks for the records that it lacks. */
  readonly asks: boolean
  readonly tokens: Uint8Array
}

/** All records of lost partitions: by removals, or by disks. */
export interface LossesKnown<Type extends string = 'lossesKnown'> {
  readonly type: Type
  readonly id: number
  readonly losses: Uint8Array
}

/** A whole register, as the sender knows it: the cluster's, or that of indexes. */
export interface RegisterKnown<Type = 'registerKnown'> {
  readonly type: Type
  readonly id: number
  readonly register: Uint8Array
}

/** How far the sender's directory has come. */
export interface ProgressMade {
  readonly type: 'progressMade'
  readonly id: number
  readonly progress: Progress
}
/** What a sponsor remembers of the members' progress, sent before its `joinAnswer`. */
export interface ProgressKnown {
  readonly type: 'progressKnown'
  readonly id: number
  readonly record: Uint8Array
}

/** Asks a peer to save the membership, tokens, losses and register that it has been sent. */
export interface SaveAsk {
  readonly type: 'saveAsk'
  readonly id: number
}
/** They are on its disk. A peer that cannot save them does not answer. */
export interface SaveDone {
  readonly type: 'saveDone'
  readonly id: number
}

/** Asks a peer to finish the stage of groups that this membership has (protocol/groups/layout.ts). */
export interface GroupsAsk {
  readonly type: 'groupsAsk'
  readonly id: number
  readonly state: Uint8Array
}
/** The sender has finished this stage, and has this membership on its disk. */
export interface GroupsAnswer {
  readonly type: 'groupsAnswer'
  readonly id: number
  readonly stage: number
  readonly state: Uint8Array
}

export type MembershipMessage =
  | GroupsAsk
  | GroupsAnswer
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
  | TokensUsed
  | LossesKnown
  | ProgressMade
  | ProgressKnown
  | SaveAsk
  | SaveDone
  | RegisterKnown
  | RegisterKnown<'indexesKnown'>
  | LossesKnown<'diskLossesKnown'>

const idText = text(64)
const longText = text(1024)
const sentence: Field<string> = { write: writeSentence, read: longText.read }

const replacedMember = trailing<ReplacedMember>({
  write(writer, place) {
    writer.text(place.of)
    writer.u8((place.weight ? 1 : 0) | (place.zone ? 2 : 0))
  },
  read(body) {
    const of = longText.read(body)
    const bits = body.u8()
    if (bits > 3) throw new WireError('a place has weight and zone, and nothing else')
    return { of, weight: (bits & 1) !== 0, zone: (bits & 2) !== 0 }
  },
})

export const MEMBERSHIP_CODEC = familyCodec<MembershipMessage>({
  gossipDigest: { digest: fixed(16) },
  gossipState: { final: flag, state: rest },
  gossipSummary: { summary: rest },
  gossipNews: { summary: bytes(), news: rest },
  joinRequest: {
    nodeId: idText,
    name: longText,
    address: longText,
    peerAddress: longText,
    zone: longText,
    weight: f64,
    boot: u53,
    incarnation: idText,
    place: replacedMember,
  },
  joinAnswer: {
    verdict: choice('accepted', 'later', 'refused'),
    reason: sentence,
    nodeId: idText,
    bootBase: u53,
    state: rest,
  },
  joinPrepare: { nodeId: idText, ring: digest64 },
  joinPrepared: { verdict: choice('ready', 'busy', 'data', 'stale'), state: rest },
  joinAbort: { nodeId: idText },
  birth: { word: choice('ask', 'yes', 'no', 'withdrawn'), place: u16, reason: sentence },
  tokensDigest: { digest: fixed(16) },
  tokensProposed: { tokens: rest },
  tokensUsed: { uses: TOKEN_USES },
  tokensKnown: { asks: flag, tokens: rest },
  lossesKnown: { losses: rest },
  progressMade: { progress: PROGRESS },
  progressKnown: { record: rest },
  saveAsk: {},
  saveDone: {},
  groupsAsk: { state: rest },
  groupsAnswer: { stage: u32, state: rest },
  diskLossesKnown: { losses: rest },
  registerKnown: { register: rest },
  indexesKnown: { register: rest },
})
