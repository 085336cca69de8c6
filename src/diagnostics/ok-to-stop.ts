/**
 * Tells whether members may stop: without them, every partition must keep a majority of owners that are up and
 * complete, every bucket its own quorums, and every index that works a majority that has built it. Each member is asked
 * now, since gossip still calls one complete that has just come back empty.
 *
 * A node runs this for `GET /v1/cluster/ok-to-stop`. The command runs it if the node's release lacks that route.
 */
import type { ClusterJson, MemberJson, StopVerdictJson } from '../common/cluster-json.js'
import { hostName } from '../common/core-names.js'
import { RotundaError } from '../common/errors.js'
import { type BucketQuorums, type OwnerLists, Remaining } from './bucket-quorums.js'
import { buildsByIndex, unbuiltAt, unbuiltText } from './indexes.js'
import { joinNames } from './members.js'
import { type Ask, type SurveyedMember, supportsMemberProxy, surveyMembers, type View } from './survey.js'

export interface StopRequest {
  /** Names or ids. */
  readonly members: readonly string[]
  readonly zones: readonly string[]
  /** Queries may fail. */
  readonly majorityOnly?: boolean
}

const ACCEPT_IT =
  'every partition keeps a majority: change these properties first, or let such requests fail with --majority-only'

/** Throws NOT_FOUND for an unknown member or zone. */
export async function judgeStop(
  request: StopRequest,
  own: View,
  partitions: OwnerLists,
  ask: Ask,
  buckets: readonly BucketQuorums[] = [],
): Promise<StopVerdictJson> {
  const { cluster } = own
  if (cluster.waitsFor != null) {
    const reasons = [`the node that was asked is not a member yet: ${cluster.waitsFor}`]
    return { okToStop: false, members: [], reasons, waitingHelps: true }
  }
  const members = namesOf(request, cluster)
  const going = new Set(
    cluster.members.filter(({ name }) => members.includes(hostName(name))).map(({ id }) => id),
  )
  const survey = await surveyMembers(own, async (id) => (going.has(id!) ? undefined : ask(id)))
  const staying = typeof survey === 'string' ? [] : survey.members.filter(({ id }) => !going.has(id))
  const idsWithout = (problem: typeof whyNotUp) =>
    new Set(staying.filter((member) => problem(member) === undefined).map(({ id }) => id))
  const [up, complete] = [idsWithout(whyNotUp), idsWithout(whyNotComplete)]
  const short = partitions.filter((lists) =>
    lists.some((owners, index) => !isMajority(owners, (id) => (index === 0 ? complete : up).has(id))),
  )
  const causesAmong = (needed: ReadonlySet<string>) =>
    cluster.members
      .filter(({ id }) => needed.has(id) && !going.has(id) && !complete.has(id))
      .map(({ id, name }) => {
        const member = staying.find((one) => one.id === id)
        return `${name} ${member === undefined ? 'is removed, and its partitions are still being copied' : whyNotComplete(member)}`
      })
      .sort()
  if (short.length === 0) {
    const unserved = new Remaining(cluster.members, up, complete).unserved(buckets, partitions)
    if (unserved.length === 0) {
      const failing = request.majorityOnly ? [] : await failingIndexes(own, partitions, staying, going, ask)
      const reasons = failing.map((text) => `without ${joinNames(members)}, queries fail while ${text}`)
      return { okToStop: reasons.length === 0, members, reasons, waitingHelps: true }
    }
    const all = new Set(staying.map(({ id }) => id))
    const waitingHelps =
      partitions.some((lists) => lists.length > 1) ||
      new Remaining(cluster.members, all, all).unserved(buckets, partitions).length === 0
    const lacks = unserved.map((text) => `without ${joinNames(members)}, ${text}`)
    const causes = waitingHelps ? causesAmong(new Set(partitions.flat(2))) : [ACCEPT_IT]
    return { okToStop: false, members, reasons: [...lacks, ...causes], waitingHelps }
  }

  const lack = `without ${joinNames(members)}, ${short.length} of ${partitions.length} partitions have no majority of owners that are up and complete`
  const causes = causesAmong(new Set(short.flat(2)))
  // The owners of a moving partition will change.
  const waitingHelps = short.every(
    (lists) => lists.length > 1 || isMajority(lists[0]!, (id) => !going.has(id)),
  )
  if (!waitingHelps)
    causes.push(
      cluster.n < 3
        ? `with N = ${cluster.n} a majority needs every owner`
        : 'they own too many copies of the same partitions: stop fewer at a time',
    )
  return { okToStop: false, members, reasons: [lack, ...causes], waitingHelps }
}

/** A sentence for each index whose queries work now, and would not without the members that are `going`. */
async function failingIndexes(
  own: View,
  partitions: OwnerLists,
  staying: readonly SurveyedMember[],
  going: ReadonlySet<string>,
  ask: Ask,
): Promise<string[]> {
  const worksWith = (members: readonly SurveyedMember[], index: string) => {
    const able = members.filter(
      (member) => whyNotComplete(member) === undefined && !unbuiltAt(member).some(({ id }) => id === index),
    )
    const ids = new Set(able.map(({ id }) => id))
    return partitions.every(([owners]) => isMajority(owners!, (id) => ids.has(id)))
  }
  const failing = buildsByIndex(staying).filter(([build]) => !worksWith(staying, build!.id))
  if (failing.length === 0 || !own.cluster.features?.includes('indexes')) return []
  const survey = await surveyMembers(own, async (id) => (going.has(id!) ? ask(id) : undefined))
  const all = staying.concat(
    typeof survey === 'string' ? [] : survey.members.filter(({ id }) => going.has(id)),
  )
  return failing.filter(([build]) => worksWith(all, build!.id)).map(unbuiltText)
}

function isMajority(owners: readonly string[], counts: (id: string) => boolean): boolean {
  return owners.filter(counts).length > owners.length / 2
}

/** Sorted. The processes of a member stop together. */
function namesOf({ members: wanted, zones }: StopRequest, { members }: ClusterJson): string[] {
  const found = (what: string, matches: (member: MemberJson) => boolean): string[] => {
    const names = members.filter(matches).map(({ name }) => hostName(name))
    if (names.length === 0) throw new RotundaError('NOT_FOUND', `No member ${what}.`)
    return names
  }
  const named = wanted.flatMap((one) =>
    found(`is named ${one}`, ({ id, name }) => one === name || one === id),
  )
  const zoned = zones.flatMap((one) =>
    found(`is in the zone ${one}`, ({ zone, status }) => zone === one && status !== 'removed'),
  )
  return [...new Set([...named, ...zoned])].sort()
}

function whyNotUp(member: SurveyedMember): string | undefined {
  const { liveness, report } = member
  if (liveness === 'down') return 'is down'
  // The first release cannot be asked through another member.
  const isSilent = report === undefined && (liveness === 'suspected' || supportsMemberProxy(member))
  if (isSilent) return 'does not answer'
  const reasons = report?.condition?.reasons ?? []
  return reasons.length === 0 ? undefined : `is not ready: ${reasons.join(', and ')}`
}

function whyNotComplete(member: SurveyedMember): string | undefined {
  const reasons = member.report?.condition?.unsettled ?? unsettledInEarlierRelease(member)
  return whyNotUp(member) ?? (reasons.length === 0 ? undefined : `is not settled: ${reasons.join(', and ')}`)
}

function unsettledInEarlierRelease({ incomplete, status, report }: SurveyedMember): string[] {
  if (incomplete || report?.isIncomplete === true) return ['it is being refilled']
  if (status === 'joining') return ['it is joining']
  return (report?.condition?.storage.tablesDamaged ?? 0) > 0 ? ['a table of its database is damaged'] : []
}
