/**
 * Sums up what takes the cluster's space. No row is read for it, and nothing is gossiped. A first round asks every
 * process for its size, and finds those that can count. In a second, each gives its part of one copy of each bucket.
 */

import { hostName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import type { CompactionJson, IndexUsageJson, MemberUsageJson } from '../../../common/status/cluster-json.js'
import { RING_PLACES } from '../../../formats/record-fields.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { definitionJson, definitionOf } from '../../../protocol/indexes/definitions.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, presentMembers } from '../../../protocol/membership/state.js'
import { largestBuckets } from '../../../protocol/replica/bucket-tally.js'
import type { BucketAmount, Counter, SpaceReport } from '../../../wire/space.js'
import type { Compacting, CompactRequest, Usage, UsageRequest } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import { countersByPartition, REPORT, type Reported, type SpaceReports } from './space-reports.js'

export interface ClusterUsageDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
  readonly reports: Pick<SpaceReports, 'ask'>
}

type Reports = ReadonlyMap<string, Reported>
type Done = (usage: Usage) => void

const RETRY_MS = 250

export class ClusterUsage {
  readonly #deps: ClusterUsageDeps
  /** The callers that share the survey under way. Admission control bounds them. */
  #waiting: Done[] = []

  constructor(deps: ClusterUsageDeps) {
    this.#deps = deps
  }

  /** The first round alone. Members that have not answered by the deadline have no figures. */
  members(deadlineMs: number, done: (members: MemberUsageJson[]) => void): void {
    this.#askAll(deadlineMs, (reports) => done(this.#byMember(reports)))
  }

  /** Begins, cancels or shows the compaction of members, with all their processes. */
  compact(
    { wants, members, deadlineMs }: CompactRequest,
    done: (outcome: Compacting | Failure) => void,
  ): void {
    const { membership, reports } = this.#deps
    const all = presentMembers(membership.state)
    const hosts = members.map((given) =>
      hostName(all.find(({ id, name }) => given === id || given === name)?.name ?? ''),
    )
    if (hosts.includes('')) {
      const message = `No member is named ${members[hosts.indexOf('')]}; nothing was done.`
      return done({ status: 'error', code: 'NOT_FOUND', message })
    }
    const ids = all
      .filter(({ name }) => hosts.length === 0 || hosts.includes(hostName(name)))
      .map(({ id }) => id)
    reports.ask(ids, { ...REPORT, wants }, this.#halfwayTo(deadlineMs), (answers) =>
      done({ status: 'ok', members: this.#byMember(answers) }),
    )
  }

  survey({ deadlineMs }: UsageRequest, done: Done): void {
    if (this.#waiting.push(done) > 1) return
    const untilMs = Math.min(deadlineMs, this.#deps.clock.monotonicMs() + limits.defaultTimeoutMs)
    this.#survey(this.#halfwayTo(untilMs), untilMs, (usage) => {
      for (const waiting of this.#waiting.splice(0)) waiting(usage)
    })
  }

  /** A small database is counted within a moment after a crash, so the survey waits for that until `patientMs`. */
  #survey(patientMs: number, deadlineMs: number, done: Done): void {
    const { clock, scheduler, membership } = this.#deps
    this.#askAll(this.#halfwayTo(deadlineMs), (reports) => {
      const counters = [...reports].flatMap(([id, report]) =>
        isReport(report) && !factsOf(membership.state, id)?.incomplete ? [{ id, places: report.places }] : [],
      )
      const isCounting = counters.some(({ places }) => places < RING_PLACES)
      if (isCounting && this.#coverage(counters) < 1 && clock.monotonicMs() < patientMs)
        scheduler.after(RETRY_MS, () => this.#survey(patientMs, deadlineMs, done))
      else this.#count(counters, reports, deadlineMs, done)
    })
  }

  #count(counters: readonly Counter[], first: Reports, deadlineMs: number, done: Done): void {
    const ids = counters.map(({ id }) => id)
    this.#deps.reports.ask(ids, { ...REPORT, counters }, this.#halfwayTo(deadlineMs), (reports) => {
      const answered = counters.filter(({ id }) => isReport(reports.get(id)!))
      // The others have left a part of each partition to the one that failed.
      if (answered.length < counters.length) return this.#count(answered, first, deadlineMs, done)
      const parts = [...reports.values()].filter(isReport)
      const coverage = this.#coverage(counters)
      const all = coverage === 0 ? [] : sumOf(parts, coverage)
      const buckets = largestBuckets(all, limits.usageBuckets)
      const hasMore = buckets.length < all.length || parts.some((part) => part.hasMore)
      done({
        status: 'ok',
        buckets,
        hasMore,
        coverage,
        members: this.#byMember(first),
        indexes: indexUsage(first),
      })
    })
  }

  #askAll(deadlineMs: number, done: (reports: Reports) => void): void {
    const ids = presentMembers(this.#deps.membership.state).map(({ id }) => id)
    this.#deps.reports.ask(ids, REPORT, deadlineMs, done)
  }

  #halfwayTo(deadlineMs: number): number {
    return (this.#deps.clock.monotonicMs() + deadlineMs) / 2
  }

  #coverage(counters: readonly Counter[]): number {
    const { ring } = this.#deps.membership
    return countersByPartition(ring, counters).filter((ids) => ids.length > 0).length / ring.partitions
  }

  #byMember(reports: Reports): MemberUsageJson[] {
    const byName = new Map<string, Reported[]>()
    for (const [id, report] of reports) {
      const name = factsOf(this.#deps.membership.state, id)?.name ?? id
      byName.getOrInsert(hostName(name), []).push(isReport(report) ? report : `${name} ${report}`)
    }
    return [...byName.keys()].sort().map((name) => memberUsage(name, byName.get(name)!))
  }
}

function isReport(report: Reported): report is SpaceReport {
  return typeof report !== 'string'
}

function indexUsage(answers: Reports): IndexUsageJson[] {
  const reports = [...answers.values()].filter(isReport)
  const sums = new Map<string, { bytes: number; built: number }>()
  for (const { name, bytes, isBuilt } of reports.flatMap(({ indexes }) => indexes)) {
    const sum = sums.get(name) ?? { bytes: 0, built: 0 }
    sums.set(name, { bytes: sum.bytes + bytes, built: sum.built + Number(isBuilt) })
  }
  return Array.from(sums, ([name, { bytes, built }]) => ({
    ...definitionJson(definitionOf(name)),
    bytes,
    ready: built === reports.length,
  })).sort((one, other) => other.bytes - one.bytes)
}

function memberUsage(name: string, processes: readonly Reported[]): MemberUsageJson {
  const [problem] = processes.filter((report) => typeof report === 'string').sort()
  if (problem !== undefined) return { name, bytes: null, freeBytes: null, problem }
  const reports = processes.filter(isReport)
  const total = (all: number[]) => (all.includes(-1) ? null : Math.round(all.reduce((sum, one) => sum + one)))
  const free = reports.map(({ freeBytes }) => freeBytes)
  return {
    name,
    bytes: total(reports.map(({ bytes }) => bytes)),
    freeBytes: total(reports[0]!.sharesDisk ? [Math.min(...free)] : free),
    ...(reports.some(({ compaction }) => compaction.state !== 'none') && {
      compaction: compactionOf(name, reports),
    }),
  }
}

function compactionOf(name: string, reports: readonly SpaceReport[]): CompactionJson {
  const all = reports.map(({ compaction }) => compaction)
  const problems = all.flatMap(({ state, problems }) =>
    state === 'none' ? ['has a process that has started since, whose outcome is unknown'] : problems,
  )
  return {
    state: all.some(({ state }) => state === 'running') ? 'running' : 'ended',
    done: all.reduce((sum, { done }) => sum + done, 0) / all.length,
    waitsFor: all.find(({ waitsFor }) => waitsFor !== '')?.waitsFor ?? null,
    problems: [...new Set(problems)].map((problem) => `${name} ${problem}`),
  }
}

/** Keys are spread by their hashes, so the counted partitions are a fair sample of the others. */
function sumOf(parts: readonly SpaceReport[], coverage: number): BucketAmount[] {
  const sums = new Map<string, BucketAmount>()
  for (const { name, keys, bytes } of parts.flatMap(({ buckets }) => buckets)) {
    const sum = sums.get(name)
    sums.set(name, { name, keys: keys + (sum?.keys ?? 0), bytes: bytes + (sum?.bytes ?? 0) })
  }
  return Array.from(sums.values(), ({ name, keys, bytes }) => ({
    name,
    keys: Math.max(1, Math.round(keys / coverage)),
    bytes: Math.round(bytes / coverage),
  }))
}
