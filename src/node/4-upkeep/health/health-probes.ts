/**
 * Sends and answers the probes of protocol/liveness/member-health.ts. A probe travels with the requests, and makes its
 * receiver read and write its disk. It also decides whether this node is sick.
 */

import { isSlowBeside, PROBATION_MS } from '../../../common/health-judge.js'
import type { Clock } from '../../../ports/clock.js'
import { type MemberStanding, NO_OPINIONS } from '../../../protocol/liveness/member-standing.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { gone, presentMembers } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { HealthAnswer, HealthAsk, HealthMessage, Opinions } from '../../../wire/health.js'
import { PeerReports } from '../../1-base/peer-reports.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { isInMinority } from './quorum-reach.js'

/** The probes of all peers share one read and one write in this time. */
const DISK_PROBE_MS = 250
/** Longer than the longest time between two probes. */
const LAG_EXAMINED_MS = 3_000

interface HealthProbesDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  /** Sends in order with requests. */
  reply(to: string, message: HealthMessage): void
}

export class HealthProbes implements Service {
  readonly handlers: MessageHandlers = {
    healthAsk: (from, message) => this.#asked(from, message),
    healthAnswer: (from, message) => this.#answered(from, message),
  }
  /** Every probe and answer carries the opinions too, so a peer that has dropped them soon hears them again. */
  readonly peerReports = new PeerReports<Opinions>(
    (to, opinions) => this.#deps.reply(to, { type: 'healthAsk', id: 0, ...opinions }),
    areSame,
  )
  readonly #deps: HealthProbesDeps
  #diskProbe = { sinceMs: Number.NEGATIVE_INFINITY, commits: 0 }
  /** How many answers in a row have shown that this node's disk is much slower than its only peer. */
  #lagCount = 0
  /** Until then this node orders no writes, because a peer has found it failing. */
  #failingUntilMs = Number.NEGATIVE_INFINITY

  constructor(deps: HealthProbesDeps) {
    this.#deps = deps
    this.adopted()
  }

  /** What this node says of itself: its disk is bad, or it has no good links to a majority. */
  get isSick(): boolean {
    return this.#own.saysSick
  }

  get #own(): MemberStanding {
    return this.#deps.peers.health.of(this.#deps.membership.self)
  }

  peerUp(peer: string): void {
    if (this.isSick || this.#deps.peers.health.of(peer).isDoubted)
      this.#review(this.#deps.clock.monotonicMs())
  }

  away({ kind, to }: PeerUnavailable): void {
    const { peers, clock } = this.#deps
    const standing = peers.health.of(to)
    const isPlanned = peers.absenceOf(to) === 'stopped' || peers.absenceOf(to) === undefined
    if (kind === 'suspected') standing.suspected(clock.monotonicMs(), isPlanned)
    else standing.disconnected(clock.monotonicMs(), isPlanned)
  }

  adopted(): void {
    const { peers, membership } = this.#deps
    peers.health.keepOnly((id) => !gone(membership.state).has(id))
    const processes = new Map<string, string[]>()
    for (const { id } of presentMembers(membership.state)) {
      const host = hostOf(membership.state, id)
      processes.getOrInsert(host, []).push(id)
    }
    for (const ids of processes.values()) for (const id of ids) peers.health.of(id).sharesMachine(ids.length)
  }

  forgetAll(): void {
    this.#deps.peers.health.keepOnly(() => false)
    this.adopted()
    this.#review(this.#deps.clock.monotonicMs())
  }

  tick(nowMs: number): void {
    const { peers, guard } = this.#deps
    const { health } = peers
    const own = this.#own
    const probed = peers.ids.filter((id) => peers.isUp(id)).map((id) => health.of(id))
    if (this.#refuses || health.judge.isSlow(guard.readMs + guard.batchMs, nowMs)) own.examine(nowMs)
    if (probed.length === 0) own.answered(nowMs, true)
    else for (const one of health.judge.due(nowMs, [own, ...probed])) this.#probe(one)
    this.#review(nowMs)
    for (const one of probed) {
      // Its answers also show when it has dropped an opinion, as after a restart.
      if (one.findsUsSick || one.findsUsFailing || one.saysFailing) one.examine(nowMs)
      this.peerReports.tell(one.id, this.#opinionsFor(one.id), NO_OPINIONS)
    }
  }

  /** A node with slow links finds all others equally slow. Only their opinions tell it that it is the sick one. */
  #review(nowMs: number): void {
    const { peers, membership } = this.#deps
    const own = this.#own
    const members = [own, ...peers.ids.map((id) => peers.health.of(id))]
    const isWithUs = (id: string) => id === own.id || (peers.isUp(id) && !peers.health.of(id).findsUsSick)
    const isSick = this.#refuses || own.isOnProbation || isInMinority(membership, isWithUs)
    // The verdict outlasts a link that breaks again and again, but not the member that gave it.
    for (const { id, findsUsFailing } of members)
      if (findsUsFailing && peers.isUp(id)) this.#failingUntilMs = nowMs + PROBATION_MS
    const isFailing = own.state === 'failing' || nowMs < this.#failingUntilMs
    own.heard({ isSick, findsYouSick: false, failing: isFailing ? { self: true, you: false } : undefined })
    peers.health.review(nowMs, members)
  }

  get #refuses(): boolean {
    return (this.#deps.guard.refusal(false) ?? 'overloaded') !== 'overloaded'
  }

  #opinionsFor(peer: string): Opinions {
    const { isOnProbation, state } = this.#deps.peers.health.of(peer)
    const [self, you] = [this.#own.saysFailing, state === 'failing']
    return {
      isSick: this.isSick,
      findsYouSick: isOnProbation,
      failing: self || you ? { self, you } : undefined,
    }
  }

  #tell(peer: string): Opinions {
    const opinions = this.#opinionsFor(peer)
    this.peerReports.told.set(peer, opinions)
    return opinions
  }

  #probe(member: MemberStanding): void {
    this.#deps.reply(member.id, { type: 'healthAsk', id: idOf(member), ...this.#tell(member.id) })
  }

  /** This node's own probes bring back only what it knows. */
  #heard(from: string, opinions: Opinions): MemberStanding {
    const member = this.#deps.peers.health.of(from)
    if (member !== this.#own) member.heard(opinions)
    return member
  }

  #asked(from: string, ask: HealthAsk): void {
    this.#heard(from, ask)
    if (ask.id !== 0)
      this.#deps.reply(from, { type: 'healthAnswer', id: ask.id, ...this.#tell(from), ...this.#probeDisk() })
  }

  #answered(from: string, answer: HealthAnswer): void {
    const { peers, clock, membership } = this.#deps
    const member = this.#heard(from, answer)
    if (member.askedMs === undefined || answer.id !== idOf(member)) return
    const { judge } = peers.health
    const [nowMs, diskMs] = [clock.monotonicMs(), answer.readMs + answer.writeMs]
    member.measured(nowMs, answer, judge.isSlow(diskMs, nowMs))
    judge.probed(member, nowMs, diskMs, answer.refuses)
    if (from !== membership.self) this.#compareWithOnlyPeer(member)
  }

  /**
   * The median of two members is the slower one. So a node that reaches one peer compares its disk with that peer. One
   * lag does not count: the two may have measured at different ends of a stall that they share.
   */
  #compareWithOnlyPeer({ delayMs }: MemberStanding): void {
    const { peers, guard, clock } = this.#deps
    const [own, nowMs] = [this.#own, clock.monotonicMs()]
    const hasOnePeer = peers.ids.filter((one) => peers.isUp(one)).length === 1
    const lags = hasOnePeer && isSlowBeside(guard.readMs + guard.batchMs, delayMs)
    this.#lagCount = lags ? this.#lagCount + 1 : 0
    if (lags) own.examine(nowMs, LAG_EXAMINED_MS)
    if (this.#lagCount > 1) own.strike(nowMs)
  }

  /**
   * Tells the latest times, in which work under way counts with its age. So no answer waits for a hung disk. A disk that
   * has other writes gets no further one.
   */
  #probeDisk(): Pick<HealthAnswer, 'readMs' | 'writeMs' | 'refuses'> {
    const { guard, clock } = this.#deps
    const [nowMs, last, refuses] = [clock.monotonicMs(), this.#diskProbe, this.#refuses]
    const [readMs, writeMs] = [Math.round(guard.readMs), Math.round(guard.batchMs)]
    if (nowMs - last.sinceMs >= DISK_PROBE_MS) {
      const probe = { sinceMs: nowMs, commits: guard.stats.commits }
      this.#diskProbe = probe
      guard.probeRead()
      if (!refuses && !guard.isWriting && probe.commits === last.commits)
        guard.write([{ type: 'system', name: RECORDS.barrier, value: undefined }], () => probe.commits++)
    }
    return { readMs, writeMs, refuses }
  }
}

function areSame(one: Opinions, { isSick, findsYouSick, failing }: Opinions): boolean {
  const isFailingSame = one.failing?.self === failing?.self && one.failing?.you === failing?.you
  return one.isSick === isSick && one.findsYouSick === findsYouSick && isFailingSame
}

/** A probe is named by its time. */
function idOf({ askedMs }: MemberStanding): number {
  return (Math.floor(askedMs!) % 2 ** 30) + 1
}
