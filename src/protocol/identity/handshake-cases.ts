/**
 * Decides whether to link with a peer that has sent its hello. This table is the whole decision, and it changes nothing:
 * node/3-cluster/identity/handshake.ts gathers the facts before, and performs the actions after.
 *
 * The cases are tried from the top. Each one that fits adds its action, and the first with a verdict ends the search.
 * So a case may assume that no verdict above it has applied. The tests demand an example of each case.
 */

/** Which process the peer is, and which process it takes this node for. identity.ts explains the rules. */
export interface IdentityFacts {
  /** This node has dialled it. Otherwise it has called, as any copy can. */
  readonly isDialled: boolean
  /** It has no cluster yet. */
  readonly wantsToJoin: boolean
  readonly isMember: boolean
  /** This node's membership has it as removed. */
  readonly isRemoved: boolean
  /** A majority has admitted its present start, by its own account. */
  readonly isEstablished: boolean
  /** It claims a majority, and this node has one that has not heard of its start. Two majorities of one cluster share a member. */
  readonly hasOtherMajority: boolean
  /** Another process of its member is linked, or has answered since this one first called. */
  readonly isSecondProcess: boolean
  /** This node knows a later start of its member. */
  readonly isEarlierStart: boolean
  /** It is not at its member's known address. */
  readonly hasMoved: boolean
  readonly knownAddress: 'none' | 'untried' | 'linked' | 'failed'
  /** It first called so long ago that its member's known address must have been tried. */
  readonly hasWaited: boolean
  /** Its membership has this node as removed. */
  readonly saysRemoved: boolean
  /** No majority stands against that removal, and the other members have had time to answer. */
  readonly isRemovalFinal: boolean
  /** It has a majority, and does not give way to this node. */
  readonly saysApart: boolean
  /** It knows no start of this node. */
  readonly saysUnknown: boolean
  /** It knows another process of this member, or a start that did not happen in this directory. */
  readonly objects: boolean
  /** It knows a start of this member that this directory can neither confirm nor refute. */
  readonly knowsUnrecordedStart: boolean
  /** About this node. */
  readonly here: {
    readonly isEstablished: boolean
    /** It knows of another member, present or past. */
    readonly hadCompany: boolean
    /** It knows of no other present member. */
    readonly isSole: boolean
    /** It is one of the further processes of its member. */
    readonly isWorker: boolean
    /** It knows no address to dial, so it has to believe callers. */
    readonly heedsCallers: boolean
    /** It has refused a clone in the last seconds. */
    readonly copiesCall: boolean
  }
}

/** Whether a data directory has gone back in time. rollback.ts explains the rules. */
export interface RollbackFacts {
  /** It knows a GC mark of this node that this directory has not reached, or has outgrown this sole member (rule 5). */
  readonly knowsLaterMark: boolean
  /** It has heard of commits of this node that this directory lacks. */
  readonly knowsLostCommits: boolean
  /** Its GC mark is behind the one that this node knows of it. */
  readonly isBehindItsMark: boolean
  /** It is at its member's address in the saved membership. */
  readonly isAtSavedAddress: boolean
  /** An earlier handshake has shown that this node's directory is an old copy. */
  readonly isSelfOldCopy: boolean
}

export type Handshake = IdentityFacts & RollbackFacts

/** Performed by `IdentityGuard`. */
type IdentityAction =
  | 'report-split'
  | 'report-unverified'
  | 'challenge-first-process'
  | 'note-removal'
  | 'note-objection'
  | 'withdraw-objection'
  | 'note-displaced-session'
  | 'note-caller'

/** Performed by `RollbackCheck`. */
export type RollbackAction = 'note-self-is-old-copy' | 'note-peer-is-old-copy' | 'refill'

export type HandshakeAction = IdentityAction | RollbackAction

type Test = (peer: Handshake) => boolean
type Case = readonly [
  name: string,
  fits: Test,
  verdict: 'link' | 'refuse' | 'go on',
  action?: HandshakeAction,
]

const standsApart: Test = (p) => p.saysRemoved || p.saysApart
const hasOwnMajority: Test = (p) => p.isEstablished && p.saysApart
const isHeeded: Test = (p) => p.isDialled || p.here.heedsCallers
const neitherGivesWay: Test = (p) => p.isEstablished && (p.here.isEstablished || !p.here.hadCompany)
const cannotBeDialled: Test = (p) => p.hasMoved && p.knownAddress === 'failed'
const isUnverified: Test = (p) => !p.isDialled && p.knowsUnrecordedStart && p.here.hadCompany
/** A real new member knows this node, and is heard of by gossip. */
const mayBeOfCopies: Test = (p) => p.saysUnknown || p.here.copiesCall
/** A majority has agreed to each join. So this shows a second cluster even to a node that has no majority yet. */
const hasMajorityWithoutThis: Test = (p) => p.isEstablished && p.saysUnknown
const callsFromNewAddress: Test = (p) => p.isMember && !p.isDialled && p.hasMoved
const mayRunAtKnownAddress: Test = (p) => callsFromNewAddress(p) && p.knownAddress === 'untried'
const callsFromElsewhere: Test = (p) => !p.isDialled && !p.isAtSavedAddress
/** A sole member has no address to check a caller by. The peers of a copy would know a start of that copy. */
const mayCallForCopies: Test = (p) => p.knowsUnrecordedStart && !p.here.heedsCallers

// biome-ignore format: one case a line
export const HANDSHAKE_CASES = [
  // A node without a cluster claims nothing. An old copy must not sponsor it.
  ['a joining node while this node is an old copy', (p) => p.wantsToJoin && p.isSelfOldCopy && !p.isRemoved, 'refuse'],
  ['a joining node', (p) => p.wantsToJoin, 'link'],

  // A removed node has no say, whatever it claims. Only a link tells it of its removal.
  ['a removed node that goes on serving', (p) => p.isRemoved && standsApart(p), 'refuse', 'report-split'],
  ['a removed node that calls', (p) => p.isRemoved && !p.isDialled, 'link'],
  ['a removed node that was probed', (p) => p.isRemoved, 'refuse'],

  // A possible clone has no say either.
  ['a second process of a member', (p) => p.isSecondProcess, 'refuse', 'challenge-first-process'],

  // The first process decides for a sole member. Its gossip tells the workers of real new members.
  ['an unknown node while the first process may be an old copy', (p) => !p.isMember && p.here.isSole && p.here.isWorker, 'refuse'],

  // A removal counts whichever start reports it. The link ends this node.
  ['a caller that has removed this node', (p) => p.saysRemoved && !p.isDialled, 'refuse'],
  ['a member that has removed this node for good', (p) => p.saysRemoved && p.isRemovalFinal, 'link', 'note-removal'],
  ['a dialled member that has removed this node', (p) => p.saysRemoved, 'refuse', 'note-removal'],

  // What an earlier start knows of this node is out of date.
  ['an earlier start with a majority of its own', (p) => p.isEarlierStart && hasOwnMajority(p), 'refuse', 'report-split'],
  ['an earlier start', (p) => p.isEarlierStart, 'refuse'],

  // Any copy can call, so a caller's objection is not believed. This node's own dial will bring it.
  ['an objector that is believed', (p) => p.objects && isHeeded(p), 'refuse', 'note-objection'],
  ['a calling objector of another cluster', (p) => p.objects && neitherGivesWay(p), 'refuse', 'report-split'],
  ['a calling objector that cannot be dialled', (p) => p.objects && cannotBeDialled(p), 'refuse', 'report-unverified'],
  ['a calling objector', (p) => p.objects, 'refuse'],

  // It may be a copy of any node. If it is not, this node's own dial will link them.
  ['an unverified caller that cannot be dialled', (p) => isUnverified(p) && cannotBeDialled(p), 'refuse', 'report-unverified'],
  ['an unverified caller', isUnverified, 'refuse'],

  // From here on, the peer accepts this process as its member.
  ['a dialled peer without an objection', (p) => p.isDialled, 'go on', 'withdraw-objection'],
  ['a peer that admits this new start', (p) => !p.here.isEstablished, 'go on', 'note-displaced-session'],

  // It may belong to a cluster of copies. If it does not, gossip will say so.
  ['an unknown node that may belong to copies', (p) => !p.isMember && mayBeOfCopies(p), 'refuse'],
  ['a member of a cluster of copies', (p) => callsFromNewAddress(p) && p.hasOtherMajority, 'refuse'],
  ['a member of copies that are older than this node', (p) => callsFromNewAddress(p) && hasMajorityWithoutThis(p), 'refuse'],
  ['a member that calls from a new address', (p) => mayRunAtKnownAddress(p) && !p.hasWaited, 'refuse', 'note-caller'],
  ['a member at a new address that has waited', mayRunAtKnownAddress, 'go on', 'note-caller'],

  // From here on, the peer is no clone, so its marks count. A staging cluster has later marks of every member.
  ['a caller from elsewhere with a later mark', (p) => p.knowsLaterMark && callsFromElsewhere(p) && !p.here.isSole, 'refuse'],
  ['a doubtful caller of a sole member', (p) => p.knowsLaterMark && callsFromElsewhere(p) && mayCallForCopies(p), 'refuse', 'report-split'],
  ['a peer that shows this node to be an old copy', (p) => p.knowsLaterMark, 'go on', 'note-self-is-old-copy'],
  ['a peer that knows of lost commits', (p) => p.knowsLostCommits && !p.knowsLaterMark, 'go on', 'refill'],
  ['an old copy', (p) => p.isBehindItsMark, 'refuse', 'note-peer-is-old-copy'],
  ['a peer while this node is an old copy', (p) => p.knowsLaterMark || p.isSelfOldCopy, 'refuse'],

  ['a member, known or new', () => true, 'link'],
] as const satisfies readonly Case[]

export type HandshakeCaseName = (typeof HANDSHAKE_CASES)[number][0]

export interface HandshakeDecision {
  readonly links: boolean
  /** To be performed in this order. */
  readonly actions: readonly HandshakeAction[]
  /** The cases that fit. The last has given the verdict. */
  readonly cases: readonly HandshakeCaseName[]
}

export function decideHandshake(peer: Handshake): HandshakeDecision {
  const actions: HandshakeAction[] = []
  const cases: HandshakeCaseName[] = []
  for (const [name, fits, verdict, action] of HANDSHAKE_CASES) {
    if (!fits(peer)) continue
    cases.push(name)
    if (action !== undefined) actions.push(action)
    if (verdict !== 'go on') return { links: verdict === 'link', actions, cases }
  }
  throw new Error('the last case fits every handshake')
}
