/**
 * Tells whether members may stop: every kind of call that works now must go on working through each other member,
 * and they must be able to start again.
 * Each member is asked now, since gossip still calls one complete that has just come back empty.
 *
 * A node runs this for `GET /v1/cluster/ok-to-stop`. During an upgrade the command runs it too, since its release may
 * know more faults than that of the node.
 */

import { hostName } from '../../common/core-names.js'
import { RotundaError } from '../../common/errors.js'
import type { ClusterJson, MemberJson, StopVerdictJson } from '../../common/status/cluster-json.js'
import { CANNOT_START, sicknessText } from '../../common/status/terms.js'
import { joinNames } from '../../common/status/wording.js'
import { isUp } from '../members.js'
import { buildsByIndex, unbuiltAt, unbuiltText } from '../storage/indexes.js'
import { type Ask, type SurveyedMember, surveyMembers, type View } from '../survey.js'
import { type BucketQuorums, type OwnerLists, Remaining } from './bucket-quorums.js'
import { type Impairment, impairmentsOf, isMajority, SLOWING } from './impairments.js'

export interface StopRequest {
  /** Names or ids. */
  readonly members: readonly string[]
  readonly zones: readonly string[]
  /** Listings, queries and atomic keys may fail, slow members count, and those that stop need not answer. */
  readonly majorityOnly?: boolean
}

interface Stop {
  readonly cluster: ClusterJson
  readonly partitions: OwnerLists
  readonly buckets: readonly BucketQuorums[]
  /** "without n1 and n2" */
  readonly without: string
  readonly going: readonly SurveyedMember[]
  readonly staying: readonly SurveyedMember[]
}

type Refusal = Pick<StopVerdictJson, 'reasons' | 'waitingHelps'> | undefined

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
  const isGoing = ({ name }: MemberJson) => members.includes(hostName(name))
  const survey = await surveyMembers(own, ask)
  const all = typeof survey === 'string' ? [] : survey.members
  const stop = {
    cluster,
    partitions,
    buckets,
    without: `without ${joinNames(members)}`,
    going: all.filter(isGoing),
    staying: all.filter((member) => !isGoing(member)),
  }
  const servesAtomicKeys = all
    .flatMap(({ report }) => report?.condition.atomic ?? [])
    .some(({ unserved, of }) => unserved < of)
  const accepted: Impairment['kind'][] = request.majorityOnly ? [...SLOWING] : []
  if (request.majorityOnly || !servesAtomicKeys) accepted.push('no-vote')
  const refusal =
    shortQuorums(stop, []) ??
    impairedQuorums(stop, accepted) ??
    unseenClients(stop) ??
    (request.majorityOnly ? undefined : (hungListings(stop) ?? failingIndexes(stop) ?? uncheckedFiles(stop)))
  const faults = startFaults(stop)
  if (refusal !== undefined || faults.length > 0) {
    const reasons = [...(refusal?.reasons ?? []), ...faults]
    // A supervisor stops the node whatever the answer, so --wait still waits until the cluster can spare it.
    return { okToStop: false, members, reasons, waitingHelps: refusal?.waitingHelps ?? false }
  }
  const warnings = warningsOf(stop)
  return {
    okToStop: true,
    members,
    reasons: [],
    waitingHelps: true,
    ...(warnings.length > 0 && { warnings }),
  }
}

/** A member that is down loses nothing by a stop. */
function uncheckedFiles({ going }: Stop): Refusal {
  const reasons = going
    .filter(({ liveness, report }) => (report ? report.condition.isCheckingFiles : liveness !== 'down'))
    .map(({ name }) => `${name} has not said yet whether it could start again`)
  const advice = 'to stop without that check, add --majority-only'
  return reasons.length === 0 ? undefined : { reasons: [...reasons, advice], waitingHelps: true }
}

function startFaults({ going }: Stop): string[] {
  return going.flatMap(({ name, report }) =>
    (report?.condition.placement ?? [])
      .map(({ problem }) => problem)
      .filter((problem) => problem.startsWith(`${name} ${CANNOT_START}`)),
  )
}

function warningsOf({ staying }: Stop): string[] {
  return staying.flatMap(({ name, report }) =>
    report?.condition.sickness ? `${name} ${sicknessText(report.condition.sickness)}` : [],
  )
}

/** Counts the owners that are up, complete, and not among the `impaired`. */
function shortQuorums(stop: Stop, impaired: readonly Impairment[]): Refusal {
  const { cluster, partitions, buckets, without, going, staying } = stop
  const stays = (id: string) => going.every((member) => member.id !== id)
  const able = staying.filter(({ id }) => impaired.every((one) => one.id !== id))
  const idsWithout = (problem: typeof whyNotUp) =>
    new Set(able.filter((member) => problem(member) === undefined).map(({ id }) => id))
  const [up, complete] = [idsWithout(whyNotUp), idsWithout(whyNotComplete)]
  const short = partitions.filter((lists) =>
    lists.some((owners, index) => !isMajority(owners, (id) => (index === 0 ? complete : up).has(id))),
  )
  const causesAmong = (needed: ReadonlySet<string>) =>
    cluster.members
      .filter(({ id }) => needed.has(id) && stays(id) && !complete.has(id))
      .map(({ id, name }) => {
        const member = staying.find((one) => one.id === id)
        if (member === undefined) return `${name} is removed, and its partitions are still being copied`
        return impaired.find((one) => one.id === id)?.text ?? `${name} ${whyNotComplete(member)}`
      })
      .sort()
  if (short.length === 0) {
    const unserved = new Remaining(cluster.members, up, complete).unserved(buckets, partitions)
    if (unserved.length === 0) return undefined
    const all = new Set(staying.map(({ id }) => id))
    const waitingHelps =
      partitions.some((lists) => lists.length > 1) ||
      new Remaining(cluster.members, all, all).unserved(buckets, partitions).length === 0
    const causes = waitingHelps ? causesAmong(new Set(partitions.flat(2))) : [ACCEPT_IT]
    return { reasons: [...unserved.map((text) => `${without}, ${text}`), ...causes], waitingHelps }
  }

  const lack = `${without}, ${short.length} of ${partitions.length} partitions have no majority of owners that ${impaired.length > 0 ? 'can serve every call' : 'are up and complete'}`
  const reasons = [lack, ...causesAmong(new Set(short.flat(2)))]
  // The owners of a moving partition will change.
  const canHaveMajority = (counts: (id: string) => boolean) =>
    short.every((lists) => lists.length > 1 || isMajority(lists[0]!, counts))
  const votes = (id: string) => !impaired.some((one) => one.id === id && one.kind === 'no-vote')
  if (!canHaveMajority(stays))
    reasons.push(
      cluster.n < 3
        ? `with N = ${cluster.n} a majority needs every owner`
        : 'they own too many copies of the same partitions: stop fewer at a time',
    )
  return { reasons, waitingHelps: canHaveMajority((id) => stays(id) && votes(id)) }
}

/** Counts again as each remaining member sees the others. */
function impairedQuorums(stop: Stop, accepted: readonly Impairment['kind'][]): Refusal {
  const up = stop.staying.filter((member) => whyNotUp(member) === undefined)
  for (const coordinator of stop.staying.filter(({ report }) => report !== undefined)) {
    const impaired = up.flatMap((member) =>
      impairmentsOf(member, coordinator).filter(
        ({ kind }) =>
          !accepted.includes(kind) && stop.going.some((one) => makesUpFor(one, kind, coordinator)),
      ),
    )
    const refusal = impaired.length === 0 ? undefined : shortQuorums(stop, impaired)
    if (refusal === undefined) continue
    if (!impaired.every(({ kind }) => SLOWING.includes(kind))) return refusal
    const cause = impaired[0]!.kind === 'pauses' ? 'during a pause' : 'on a slow disk'
    const advice = `calls may time out ${cause}: to accept that, add --majority-only`
    return { ...refusal, reasons: [...refusal.reasons, advice] }
  }
  return undefined
}

/**
 * True if calls may work thanks to `going` that such an impairment of another member would fail. None does if both have
 * it, so nodes whose disks are all full can be restarted.
 */
function makesUpFor(going: SurveyedMember, kind: Impairment['kind'], coordinator: SurveyedMember): boolean {
  const kinds = impairmentsOf(going, coordinator).map((one) => one.kind)
  // A poor link carries some calls, and may be down only at this moment.
  if (kinds.includes('poor-link')) return true
  if (kinds.includes('no-link')) return false
  // Of two slow members, either may be the one that is just fast enough for a call.
  return SLOWING.includes(kind) || !kinds.includes(kind)
}

/** A member beyond a network partition or a poor link cannot be asked, and its clients may depend on those that stop. */
function unseenClients({ going, staying }: Stop): Refusal {
  const mayReach = (one: SurveyedMember, other: SurveyedMember) =>
    one.report === undefined
      ? one.absence !== 'stopped' && other.absence !== 'stopped'
      : one.report.misses.every(({ id }) => id !== other.id)
  const reasons = staying
    .filter(({ report, address }) => report === undefined && address !== '')
    .flatMap((member) => {
      const needed = going.find((one) => mayReach(one, member))
      return needed
        ? `${member.name} cannot be asked, and may serve clients with the help of ${needed.name}`
        : []
    })
  return reasons.length === 0 ? undefined : { reasons, waitingHelps: true }
}

/** While a member is down, a listing waits for all others. */
function hungListings({ without, going, staying }: Stop): Refusal {
  const isHung = ({ report }: SurveyedMember) => Boolean(report?.condition.storage.stalledSeconds)
  if (going.every((member) => isHung(member) || !isUp(member))) return undefined
  const reasons = staying
    .filter(isHung)
    .map(({ name }) => `${without}, listings wait for the hung disk of ${name}`)
  return reasons.length === 0 ? undefined : { reasons, waitingHelps: true }
}

/** Names each index whose queries work now, and would not after the stop. */
function failingIndexes({ partitions, without, going, staying }: Stop): Refusal {
  const worksWith = (members: readonly SurveyedMember[], index: string) => {
    const able = members.filter(
      (member) => whyNotComplete(member) === undefined && !unbuiltAt(member).some(({ id }) => id === index),
    )
    const ids = new Set(able.map(({ id }) => id))
    return partitions.every(([owners]) => isMajority(owners!, (id) => ids.has(id)))
  }
  const reasons = buildsByIndex(staying)
    .filter(([build]) => !worksWith(staying, build!.id) && worksWith([...staying, ...going], build!.id))
    .map((builds) => `${without}, queries fail while ${unbuiltText(builds)}`)
  return reasons.length === 0 ? undefined : { reasons, waitingHelps: true }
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

function whyNotUp({ liveness, report }: SurveyedMember): string | undefined {
  if (liveness === 'down') return 'is down'
  if (report === undefined) return 'does not answer'
  const { reasons } = report.condition
  return reasons.length === 0 ? undefined : `is not ready: ${reasons.join(', and ')}`
}

function whyNotComplete(member: SurveyedMember): string | undefined {
  const reasons = member.report?.condition.unsettled ?? []
  return whyNotUp(member) ?? (reasons.length === 0 ? undefined : `is not settled: ${reasons.join(', and ')}`)
}
