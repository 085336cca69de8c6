/**
 * What a node does with the hello of a process that has its cluster id. identity.ts explains the rules.
 *
 * A hello takes two steps. The first of `KINDS` that fits says what the peer is; only there does order matter. Within a
 * kind, the cases exclude each other and cover everything, so they can be read and changed one at a time. The tests
 * check that for all handshakes, and demand an example of each case.
 */

/** What is known about the peer at a handshake. */
export interface Handshake {
  /** This node has dialled it. Otherwise it has called, as any copy can. */
  readonly isDialled: boolean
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
  /** Its membership has this node as removed. */
  readonly saysRemoved: boolean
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
    /** It knows no address to dial, so it has to believe callers. */
    readonly heedsCallers: boolean
    /** It has refused a clone in the last seconds. */
    readonly copiesCall: boolean
  }
}

/** Only those that begin with `link` can end in a link. */
type Reaction =
  | 'link'
  | 'link-after-wait'
  | 'link-unless-outvoted'
  | 'refuse'
  | 'challenge-first-process'
  | 'note-objection'
  | 'report-split'
  | 'report-unverified'

type Test = (peer: Handshake) => boolean

/** The first that fits applies. Each comment says why the kind comes before those below. */
const KINDS = [
  // A removed node has no say, whatever it claims.
  ['removed', (p) => p.isRemoved],
  // Nor has a possible clone.
  ['second process', (p) => p.isSecondProcess],
  // A removal is final, whichever start reports it.
  ['remover', (p) => p.saysRemoved],
  // What an old copy knows of this node is out of date.
  ['old copy', (p) => p.isEarlierStart],
  // A start that is known to be foreign is also missing from the record.
  ['objector', (p) => p.objects],
  // It may be a copy of any node, known or not.
  ['unverified caller', (p) => !p.isDialled && p.knowsUnrecordedStart && p.here.hadCompany],
  ['unknown node', (p) => !p.isMember],
  ['member', () => true],
] as const satisfies readonly (readonly [string, Test])[]

type Kind = (typeof KINDS)[number][0]

const standsApart: Test = (p) => p.saysRemoved || p.saysApart
const hasOwnMajority: Test = (p) => p.isEstablished && p.saysApart
const isHeeded: Test = (p) => p.isDialled || p.here.heedsCallers
const neitherGivesWay: Test = (p) => p.isEstablished && (p.here.isEstablished || !p.here.hadCompany)
const isIgnored: Test = (p) => !isHeeded(p) && !neitherGivesWay(p)
const onlyCallsFromElsewhere: Test = (p) => p.hasMoved && p.knownAddress === 'failed'
/** It may have joined a cluster of copies. A real new member knows this node, and is heard of by gossip. */
const mayBeOfCopies: Test = (p) => p.saysUnknown || p.here.copiesCall
const isOfCopies: Test = (p) => !p.isDialled && p.hasMoved && p.hasOtherMajority
const mayRunAtKnownAddress: Test = (p) => !p.isDialled && p.hasMoved && p.knownAddress === 'untried'

export const HANDSHAKE_CASES = {
  removed: {
    'a removed node that goes on serving': [standsApart, 'report-split'],
    // The link tells it of its removal.
    'a removed node that calls': [(p) => !standsApart(p) && !p.isDialled, 'link'],
    'a removed node that was probed': [(p) => !standsApart(p) && p.isDialled, 'refuse'],
  },
  'second process': {
    'a second process of a member': [() => true, 'challenge-first-process'],
  },
  remover: {
    'a dialled member that has removed this node': [(p) => p.isDialled, 'link-unless-outvoted'],
    'a caller that has removed this node': [(p) => !p.isDialled, 'refuse'],
  },
  'old copy': {
    'an old copy with a majority of its own': [hasOwnMajority, 'report-split'],
    'an old copy': [(p) => !hasOwnMajority(p), 'refuse'],
  },
  objector: {
    'an objector that is believed': [isHeeded, 'note-objection'],
    'a calling objector of another cluster': [(p) => !isHeeded(p) && neitherGivesWay(p), 'report-split'],
    'a calling objector that cannot be dialled': [
      (p) => isIgnored(p) && onlyCallsFromElsewhere(p),
      'report-unverified',
    ],
    // This node's own dial will bring the objection.
    'a calling objector': [(p) => isIgnored(p) && !onlyCallsFromElsewhere(p), 'refuse'],
  },
  'unverified caller': {
    'an unverified caller that cannot be dialled': [onlyCallsFromElsewhere, 'report-unverified'],
    // This node's own dial will link them.
    'an unverified caller': [(p) => !onlyCallsFromElsewhere(p), 'refuse'],
  },
  'unknown node': {
    'an unknown node that may belong to copies': [mayBeOfCopies, 'refuse'],
    'a new member': [(p) => !mayBeOfCopies(p), 'link'],
  },
  member: {
    // If it is the member after all, gossip will say so.
    'a member of a cluster of copies': [isOfCopies, 'refuse'],
    'a member that calls from a new address': [
      (p) => !isOfCopies(p) && mayRunAtKnownAddress(p),
      'link-after-wait',
    ],
    'a member': [(p) => !isOfCopies(p) && !mayRunAtKnownAddress(p), 'link'],
  },
} as const satisfies Record<Kind, Record<string, readonly [Test, Reaction]>>

export type HandshakeCaseName = { [K in Kind]: keyof (typeof HANDSHAKE_CASES)[K] }[Kind]

export interface HandshakeCase {
  readonly name: string
  readonly reaction: Reaction
  /** The peer accepts this process as its member. */
  readonly hasNoObjection: boolean
}

export function handshakeCase(peer: Handshake): HandshakeCase {
  const [kind] = KINDS.find(([, fits]) => fits(peer))!
  const cases = Object.entries<readonly [Test, Reaction]>(HANDSHAKE_CASES[kind])
  const fitting = cases.filter(([, [fits]]) => fits(peer))
  if (fitting.length !== 1)
    throw new Error(`${fitting.length} cases of "${kind}" fit ${JSON.stringify(peer)}`)
  const [name, [, reaction]] = fitting[0]!
  return { name, reaction, hasNoObjection: kind === 'unknown node' || kind === 'member' }
}
