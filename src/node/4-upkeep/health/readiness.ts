/**
 * Answers the readiness probe of Kubernetes, which decides two things at once: whether this pod gets clients, and
 * whether another pod may be evicted. A member that quorums cannot rely on must therefore fail it, although it serves.
 *
 * A fault that hits many members must not empty the service. So members tell each other their fitness, and all sort
 * themselves alike: the worst first, then by id. An impaired member fails the probe only if it is among the first two,
 * and knows of one that comes after it. The last one always stays.
 *
 *     n1 sick   n2 fit    n3 fit        n1 fails, so only n1 may be evicted
 *     n1 sick   n2 sick   n3 unlinked   n1 and n2 fail, so none may be evicted
 */

import { hostName } from '../../../common/core-names.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type MemberFacts, presentMembers } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import { FITNESS, type FitnessReport, SYMPTOMS, type Symptom } from '../../../wire/health.js'
import { PeerReports } from '../../1-base/peer-reports.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { MOST_NOT_READY } from './settling.js'

const REVIEW_MS = 250
/** A new pod waits this long for a member of which no peer can tell whether it runs. DNS caches usually last half as long. */
const NEW_ADDRESS_MS = 60_000
/**
 * A node stays sick for a while after a hiccup, but then delays no call. So the time in which it is slow adds up, to a
 * limit, and other time takes a part of that away. Only a fault that fills over a quarter of the time reaches `countsMs`.
 */
const SLOWNESS = { countsMs: 3_000, mostMs: 5_000, recovery: 1 / 3 }

const TEXTS: Readonly<Record<Symptom, string>> = {
  'full-disk': 'its disk takes no rows',
  'slow-disk': 'its disk is slow',
  'unmeasured-disk': 'its disk cannot be measured',
  sick: 'it serves much worse than the other members',
}

interface ReadinessDeps {
  readonly membership: Pick<Membership, 'self' | 'state'>
  readonly peers: Pick<Peers, 'ids' | 'isUp' | 'absenceOf'>
  /** Why this member fails the probe, however the others are. */
  unsettled(): readonly string[]
  symptoms(): readonly string[]
  /** True if it is sick, and the latest probes of its disk or of most of its links were slow. */
  isSlow(): boolean
  /** Peers that may count as up, but whose links fail calls. */
  poorlyLinked(): readonly { readonly id: string }[]
  send(to: string, message: FitnessReport): void
}

export class Readiness implements Service {
  readonly handlers: MessageHandlers = {
    fitnessReport: (from, report) => this.peerReports.hear(from, report),
  }
  readonly peerReports = new PeerReports<FitnessReport>((to, report) => this.#deps.send(to, report))
  readonly #deps: ReadinessDeps
  readonly #startedMs: number
  #reviewedMs: number
  #slowMs = 0
  /** True until this process has first been settled and linked. So it is the new pod that waits for a link, not both. */
  #isNew = true
  /** Why the last probe failed, unless the member was unsettled. For the log, since a kubelet is told no reasons. */
  lastRefusal = ''

  constructor(nowMs: number, deps: ReadinessDeps) {
    this.#deps = deps
    this.#startedMs = this.#reviewedMs = nowMs
  }

  /** Why the probe fails; empty if it passes. */
  probe(): readonly string[] {
    const { report, reasons } = this.#review()
    const isOut = report.fitness === 'out'
    const refusals = isOut || this.#stepsOut(report) ? reasons : []
    this.lastRefusal = isOut ? '' : refusals.join('; ')
    return refusals
  }

  tick(nowMs: number): void {
    if (nowMs - this.#reviewedMs < REVIEW_MS) return
    const stepMs = Math.min(nowMs - this.#reviewedMs, 2 * REVIEW_MS)
    const slowMs = this.#slowMs + (this.#deps.isSlow() ? stepMs : -SLOWNESS.recovery * stepMs)
    this.#slowMs = Math.max(0, Math.min(slowMs, SLOWNESS.mostMs))
    this.#reviewedMs = nowMs
    if (this.lastRefusal !== '') this.probe()
    const { report } = this.#review()
    for (const peer of this.#deps.peers.ids) this.peerReports.tell(peer, report)
  }

  #hostOf(id: string): string {
    return hostOf(this.#deps.membership.state, id)
  }

  /** This process's report, and what to say if its member fails the probe. */
  #review(): { report: FitnessReport; reasons: readonly string[] } {
    const { membership, peers } = this.#deps
    const others = presentMembers(membership.state).filter(({ id }) => id !== membership.self)
    const up = others.filter(({ id }) => peers.isUp(id))
    const has = this.#deps.symptoms()
    const poor = this.#deps.poorlyLinked().map(({ id }) => id)
    // As a symptom, poor links to all members can be compared with theirs.
    const remote = others.filter(({ id }) => this.#hostOf(id) !== this.#hostOf(membership.self))
    const areAllPoor = remote.length > 0 && remote.every(({ id }) => peers.isUp(id) && poor.includes(id))
    const isSick = areAllPoor || this.#slowMs >= SLOWNESS.countsMs
    const symptoms = SYMPTOMS.filter((one) => has.includes(one) || (one === 'sick' && isSick))
    const unfit = others.flatMap(({ id }) => (peers.isUp(id) && !this.#saysUnfit(id) ? [] : id))
    const as = (fitness: FitnessReport['fitness'], reasons: readonly string[]) => ({
      report: { type: 'fitnessReport', id: 0, fitness, symptoms, unfit } as const,
      reasons,
    })
    const unsettled = this.#deps.unsettled()
    if (unsettled.length > 0) return as('out', unsettled)

    const lacking = this.#lacksLinks(others, up, areAllPoor ? [] : poor)
    this.#isNew &&= lacking.length > 0
    // What all members have is no reason to prefer one, and would stop every rollout.
    const own = symptoms.find((one) =>
      up.some(({ id }) => !this.peerReports.heard.get(id)?.symptoms.includes(one)),
    )
    if (own !== undefined) return as('sick', [TEXTS[own]])
    if (lacking.length > 0) return as(this.#isNew ? 'sick' : 'unlinked', lacking)
    if (this.#speaksForMinority(others, up)) return as('unlinked', ['it reaches no majority of the members'])
    return as('fit', ['another of its processes is sick, or lacks a link'])
  }

  #saysUnfit(peer: string): boolean {
    const fitness = this.peerReports.heard.get(peer)?.fitness
    return fitness === undefined || fitness === 'out' || fitness === 'sick'
  }

  /** A member that is down or sick holds up evictions itself, so a link to it is not missed. */
  #lacksLinks(others: readonly MemberFacts[], up: readonly MemberFacts[], poor: readonly string[]): string[] {
    const { peers } = this.#deps
    const isFitFor = (peer: string, id: string) => {
      const report = this.peerReports.heard.get(peer)
      return report === undefined ? this.#isStarting : !report.unfit.includes(id)
    }
    const lacking = others.filter(
      ({ id }) =>
        (!peers.isUp(id) || poor.includes(id)) && up.some((peer) => peer.id !== id && isFitFor(peer.id, id)),
    )
    const names = [...new Set(lacking.map(({ name }) => hostName(name)))].sort()
    return names.length === 0 ? [] : [`it has no good link to ${names.join(', ')}`]
  }

  get #isStarting(): boolean {
    return this.#isNew && this.#reviewedMs - this.#startedMs < NEW_ADDRESS_MS
  }

  /** The missing members may be ready beyond a network partition. They may also be down, so only one of the rest fails. */
  #speaksForMinority(others: readonly MemberFacts[], up: readonly MemberFacts[]): boolean {
    const { membership, peers } = this.#deps
    if (up.length === others.length) return false
    const host = this.#hostOf(membership.self)
    const hostsOf = (some: readonly MemberFacts[]) =>
      new Set([host, ...some.map(({ id }) => this.#hostOf(id))])
    const mayRun = hostsOf(others.filter(({ id }) => peers.absenceOf(id) !== 'stopped'))
    const reached = [...hostsOf(up)].sort()
    return 2 * reached.length <= mayRun.size && reached[0] === host
  }

  /** A peer that has not reported yet is relied on only just after the start. */
  #fitnessOf(id: string): FitnessReport['fitness'] {
    const { peers } = this.#deps
    const said = peers.isUp(id)
      ? (this.peerReports.heard.get(id)?.fitness ?? (this.#isStarting && 'fit'))
      : false
    if (said) return said
    // Its report may never come over a link that keeps breaking.
    const servesOthers = [...this.peerReports.heard].some(
      ([peer, { unfit }]) => peers.isUp(peer) && !unfit.includes(id),
    )
    return servesOthers ? 'unlinked' : 'out'
  }

  #stepsOut(own: FitnessReport): boolean {
    const { membership } = this.#deps
    const host = this.#hostOf(membership.self)
    // A member is as fit as its worst process.
    const ranks = new Map([[host, FITNESS.indexOf(own.fitness)]])
    for (const { id } of presentMembers(membership.state)) {
      const [member, fitness] = [this.#hostOf(id), this.#fitnessOf(id)]
      // This member is settled, so such a report of its own processes is outdated.
      if (id === membership.self || (member === host && fitness === 'out')) continue
      ranks.set(member, Math.min(FITNESS.indexOf(fitness), ranks.get(member) ?? FITNESS.length))
    }
    const order = [...ranks.keys()]
      .filter((member) => FITNESS[ranks.get(member)!] !== 'out')
      .sort((one, other) => ranks.get(one)! - ranks.get(other)! || (one < other ? -1 : 1))
    const failing = order.slice(0, -1).slice(0, MOST_NOT_READY)
    return FITNESS[ranks.get(host)!] !== 'fit' && failing.includes(host)
  }
}
