/** Words the dashboard's headline: the cluster's health, and its effect on clients. */

import { hostName } from '../common/core-names.js'
import type { ClusterJson, RingJson } from '../common/status/cluster-json.js'
import { joinNames } from '../common/status/wording.js'
import { count } from '../diagnostics/amounts.js'
import { withoutNewcomers } from '../diagnostics/cluster/reachability.js'
import type { Finding } from '../diagnostics/finding.js'
import { blockingDisks } from '../diagnostics/jobs/rebalance.js'
import { failedRequests } from '../diagnostics/load/requests.js'
import { impairmentsOf, isMajority, SLOWING } from '../diagnostics/quorums/impairments.js'
import type { Survey, SurveyedMember } from '../diagnostics/survey.js'

export type Severity = 'well' | 'soon' | 'now'

export interface Verdict {
  readonly mood: Severity
  readonly sentence: string
  /** The remedy, if the headline is about a single finding. */
  readonly remedy: string | undefined
  /** The effect on clients. */
  readonly meaning: string
  /** The findings that the headline does not cover. */
  readonly others: readonly Finding[]
}

export function verdictOf(
  cluster: ClusterJson,
  ring: RingJson,
  findings: readonly Finding[],
  survey?: Survey,
): Verdict {
  const meaning = meaningOf(cluster, ring, survey && withoutNewcomers(survey).settled)
  for (const mood of ['now', 'soon'] as const) {
    const [first, ...more] = findings.filter(({ urgency }) => urgency === mood)
    if (first === undefined) continue
    if (more.length > 0) {
      const sentence = `${inWords(more.length + 1)} things need you ${mood}.`
      return { mood, sentence, remedy: undefined, meaning, others: findings }
    }
    const others = findings.filter((finding) => finding !== first)
    const [sentence, details] = halves(first.problem)
    const remedy = `${details}${first.remedy}.`
    return { mood, sentence: `${sentence}.`, remedy, meaning, others }
  }
  return { mood: 'well', sentence: 'All is well.', remedy: undefined, meaning, others: findings }
}

/** A longer headline is split at its colon, and continues in small type. */
const LARGE_LETTERS = 60

function halves(problem: string): readonly [string, string] {
  const colon = problem.indexOf(': ')
  if (problem.length <= LARGE_LETTERS || colon === -1) return [problem, '']
  const details = problem.slice(colon + 2)
  return [problem.slice(0, colon), `${details[0]!.toUpperCase()}${details.slice(1)}. `]
}

const WORDS = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine']

function inWords(number: number): string {
  return WORDS[number] ?? `${number}`
}

/** The effect on clients. What they get, or would get, comes before the copies that this node can reach. */
function meaningOf(
  { n, r, w, members, transfers }: ClusterJson,
  ring: RingJson,
  survey: Survey | undefined,
): string {
  const { members: owners, partitions } = ring
  if (n === 0) return 'It serves no clients until then.'
  const isUp = new Map(members.map(({ id, liveness }) => [id, liveness === 'self' || liveness === 'up']))
  const there = owners.map(({ id }) => isUp.get(id) === true)
  const hosts = (some: typeof owners) => new Set(some.map(({ name }) => hostName(name))).size
  const reached = hosts(owners.filter((_, index) => there[index]))
  if (reached < r)
    return `Reads and writes are refused: ${reached} of ${count(hosts(owners), 'member')} can be reached, and ${r} are needed.`
  const blocked = survey === undefined ? [] : blockingDisks(survey).map(({ name }) => name)
  const storing = hosts(owners.filter(({ name }, index) => there[index] && !blocked.includes(hostName(name))))
  if (storing < w)
    return `Writes are refused: ${storing} of ${count(hosts(owners), 'member')} can store them, and a write needs ${w}.`
  const trouble = survey && troubleOf(survey)
  if (trouble !== undefined) return trouble
  // Gossip still calls a member complete that has just come back empty.
  const refilling = new Set([
    ...members.filter(({ incomplete }) => incomplete).map(({ id }) => id),
    ...(survey?.members ?? []).filter(({ report }) => report?.isIncomplete).map(({ id }) => id),
  ])
  const upOwners = partitions.map((indices) => indices.filter((index) => there[index]))
  const copies = upOwners.map(
    (indices) => indices.filter((index) => !refilling.has(owners[index]!.id)).length,
  )
  const least = Math.min(...copies)
  const risks = survey && least >= r ? risksOf(survey, ring, refilling, transfers > 0) : []
  if (risks.length > 0) return `Some calls may fail: ${risks.slice(0, NAMED_RISKS).join('; ')}.`
  if (least >= n)
    return n === 1 ? 'There is one copy of each key.' : `Each key has its ${n} copies within reach.`
  if (least >= r) return `Clients are served: each key has at least ${least} of its ${n} copies within reach.`
  const waiting = copies.filter((number, at) => number < r && number < upOwners[at]!.length).length
  if (waiting > 0)
    return `Keys in ${waiting} of ${count(copies.length, 'partition')} have fewer than ${r} complete copies within reach: a read may fail or miss a write until their owners are refilled.`
  const few = copies.filter((number) => number < r).length
  return `Listings fail, and fallbacks serve single keys (sloppy quorum); for keys in ${few} of ${count(copies.length, 'partition')} a read may miss a write, and atomic keys fail, until their owners are back.`
}

const NAMED_RISKS = 3

/** What leaves some member without a majority of useful owners. The ring does not show those that a move adds. */
function risksOf(
  { members }: Survey,
  ring: RingJson,
  refilling: ReadonlySet<string>,
  isMoving: boolean,
): string[] {
  for (const coordinator of members.filter(({ report }) => report !== undefined)) {
    const impaired = members.flatMap((member) => impairmentsOf(member, coordinator))
    if (impaired.length === 0) continue
    const counts = ring.members.map(({ id }) => !refilling.has(id) && impaired.every((one) => one.id !== id))
    const isShort = ring.partitions.some((owners) => !isMajority(owners, (index) => counts[index]!))
    // Calls go around a member that refuses them, but some wait for one that is only slow. An unknown one may be.
    const delays = impaired.some(({ kind }) => [...SLOWING, 'poor-link', 'unknown'].includes(kind))
    const isUnready = Boolean(coordinator.report?.condition.reasons.length)
    if (isShort || isMoving || delays || isUnready) return impaired.map(({ text }) => text)
  }
  return []
}

/** What the members report that rules out good news for clients. */
function troubleOf(survey: Survey): string | undefined {
  const failing = failedRequests(survey).filter(({ isOver, isBackpressure }) => !isOver && !isBackpressure)
  const kinds = (['read', 'write'] as const).flatMap((kind) => {
    const names = failing.filter((one) => one.kind === kind).map(({ name }) => name)
    return names.length === 0 ? [] : `${kind}s fail at ${joinNames(names)}`
  })
  if (kinds.length > 0) return `Clients get errors: ${kinds.join('; ')}.`
  // A member whose only trouble is its disk passes writes on to the others.
  const unready = hostsOf(survey, ({ report }) => {
    const { reasons = [], storage } = report?.condition ?? {}
    return reasons.length > 0 && storage?.state === 'open' && storage.stalledSeconds === 0
  })
  if (unready.length > 0) return `Clients of ${joinNames(unready)} are refused or kept waiting.`
  const silent = hostsOf(survey, ({ liveness, report }) => liveness === 'up' && report === undefined)
  if (silent.length > 0) return `It is not known whether the clients of ${joinNames(silent)} are served.`
  const losses = survey.members.flatMap(({ report }) => report?.condition.losses ?? [])
  if (losses.length === 0) return undefined
  const miss = losses.every(({ cause }) => cause === 'damage') ? 'may miss some' : 'miss the lost'
  return `Clients are served, but ${miss} keys until a backup is restored.`
}

function hostsOf({ members }: Survey, isMeant: (member: SurveyedMember) => boolean): readonly string[] {
  return [...new Set(members.filter(isMeant).map(({ name }) => hostName(name)))]
}
