/**
 * Sends and answers the probes of protocol/liveness/member-health.ts. A probe travels with the requests, and makes its
 * receiver read and write its disk. It also decides whether this node is sick.
 */
import { isSlowBeside } from '../../common/health-judge.js'
import type { Clock } from '../../ports/clock.js'
import type { MemberStanding } from '../../protocol/liveness/member-health.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { gone, presentMembers } from '../../protocol/membership/state.js'
import { hostOf } from '../../protocol/membership/table.js'
import type { HealthAnswer, HealthAsk, HealthMessage, Opinions } from '../../wire/health.js'
import { WIRE_OF_HEALTH_PROBES } from '../../wire/versions.js'
import type { Peers } from '../peers/peers.js'
import { RECORDS } from '../records.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../service.js'
import type { StorageGuard } from '../storage/index.js'
import { isInMinority } from './quorum-reach.js'

/** The probes of all peers share one read and one write in this time. */
const DISK_PROBE_MS = 250
/** Longer than the longest time between two probes. */
const LAG_EXAMINED_MS = 3_000
const NO_OPINIONS: Opinions = { isSick: false, findsYouSick: false }

interface HealthProbesDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  wireWith(peer: string): number
  /** Sends in order with requests. */
  reply(to: string, message: HealthMessage): void
}

export class HealthProbes implements Service {
  readonly handlers: MessageHandlers = {
    healthAsk: (from, message) => this.#asked(from, message),
    healthAnswer: (from, message) => this.#answered(from, message),
  }
  readonly #deps: HealthProbesDeps
  /** What each peer was last told. */
  readonly #told = new Map<string, Opinions>()
  #diskProbe = { sinceMs: Number.NEGATIVE_INFINITY, commits: 0 }
  /** How many answers in a row have shown that this node's disk is much slower than its only peer. */
  #lagCount = 0
  /** True if this node's disk is bad, or if it has no good links to a majority. */
  isSick = false

  constructor(deps: HealthProbesDeps) {
    this.#deps = deps
    this.adopted()
  }

  peerUp(peer: string): void {
    if (this.isSick || this.#deps.peers.health.of(peer).isDoubted)
      this.#review(this.#deps.clock.monotonicMs())
  }

  away({ kind, to }: PeerUnavailable): void {
    const { peers, clock } = this.#deps
    const standing = peers.health.of(to)
    const isPlanned = peers.absenceOf(to) === 'stopped' || peers.absenceOf(to) === undefined
    if (kind === 'lost' && !standing.isOnProbation) standing.avoidedUntilMs = undefined
    if (!isPlanned) standing.fellSilent(clock.monotonicMs())
    standing.overdue = undefined
    if (kind === 'suspected') return
    // A link that always breaks before a probe returns would count as one long silence.
    if (!isPlanned && standing.hasBrokenLink) standing.strike(clock.monotonicMs())
    standing.hasBrokenLink = !isPlanned
    standing.askedMs = undefined
    // Otherwise its opinions last until its next answer, since a bad link may break again and again.
    if (isPlanned) this.#heard(to, NO_OPINIONS)
    this.#told.delete(to)
  }

  adopted(): void {
    const { peers, membership } = this.#deps
    peers.health.keepOnly((id) => !gone(membership.state).has(id))
    const processes = new Map<string, string[]>()
    for (const { id } of presentMembers(membership.state)) {
      const host = hostOf(membership.state, id)
      processes.set(host, [...(processes.get(host) ?? []), id])
    }
    for (const ids of processes.values()) for (const id of ids) peers.health.of(id).weight = 1 / ids.length
  }

  forgetAll(): void {
    this.#deps.peers.health.keepOnly(() => false)
    this.adopted()
    this.#review(this.#deps.clock.monotonicMs())
  }

  tick(nowMs: number): void {
    const { peers, membership, guard, wireWith, reply } = this.#deps
    const { health } = peers
    const own = health.of(membership.self)
    const up = peers.ids.filter((id) => peers.isUp(id)).map((id) => health.of(id))
    const isProbed = ({ id }: MemberStanding) => wireWith(id) >= WIRE_OF_HEALTH_PROBES
    const probed = up.filter(isProbed)
    // Earlier releases answer no probe, so they come back when their time is over.
    for (const one of up) {
      if (isProbed(one)) continue
      this.#heard(one.id, NO_OPINIONS).answered(nowMs, true)
      one.hasBrokenLink = false
    }
    if (this.#refuses || health.judge.isSlow(guard.readMs + guard.batchMs, nowMs)) own.examine(nowMs)
    if (probed.length === 0) own.answered(nowMs, true)
    else for (const one of health.judge.due(nowMs, [own, ...probed])) this.#probe(one)
    this.#review(nowMs)
    for (const one of probed) {
      if (one.findsUsSick) one.examine(nowMs)
      const { isSick, findsYouSick } = this.#told.get(one.id) ?? NO_OPINIONS
      if (isSick !== this.isSick || findsYouSick !== one.isOnProbation)
        reply(one.id, { type: 'healthAsk', id: 0, ...this.#tell(one.id) })
    }
  }

  /** A node with slow links finds all others equally slow. Only their opinions tell it that it is the sick one. */
  #review(nowMs: number): void {
    const { peers, membership } = this.#deps
    const own = peers.health.of(membership.self)
    const isWithUs = (id: string) => id === own.id || (peers.isUp(id) && !peers.health.of(id).findsUsSick)
    own.saysSick = this.isSick = this.#refuses || own.isOnProbation || isInMinority(membership, isWithUs)
    peers.health.review(nowMs, [own, ...peers.ids.map((id) => peers.health.of(id))])
  }

  get #refuses(): boolean {
    return (this.#deps.guard.refusal(false) ?? 'overloaded') !== 'overloaded'
  }

  #tell(peer: string): Opinions {
    const opinions = { isSick: this.isSick, findsYouSick: this.#deps.peers.health.of(peer).isOnProbation }
    this.#told.set(peer, opinions)
    return opinions
  }

  #probe(member: MemberStanding): void {
    this.#deps.reply(member.id, { type: 'healthAsk', id: idOf(member), ...this.#tell(member.id) })
  }

  #heard(from: string, { isSick, findsYouSick }: Opinions): MemberStanding {
    return Object.assign(this.#deps.peers.health.of(from), { saysSick: isSick, findsUsSick: findsYouSick })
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
    member.disk = answer
    member.hasBrokenLink = false
    peers.health.judge.probed(member, clock.monotonicMs(), answer.readMs + answer.writeMs, answer.refuses)
    if (from !== membership.self) this.#compareWithOnlyPeer(member)
  }

  /**
   * The median of two members is the slower one. So a node that reaches one peer compares its disk with that peer. One
   * lag does not count: the two may have measured at different ends of a stall that they share.
   */
  #compareWithOnlyPeer({ delayMs }: MemberStanding): void {
    const { peers, guard, clock, membership } = this.#deps
    const [own, nowMs] = [peers.health.of(membership.self), clock.monotonicMs()]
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

/** A probe is named by its time. */
function idOf({ askedMs }: MemberStanding): number {
  return (Math.floor(askedMs!) % 2 ** 30) + 1
}
