/** Checks that members agree on clocks, builds, encryption and secrets, and have unique names and addresses. */

import { hostName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import { joinNames } from '../../common/status/wording.js'
import { duration } from '../amounts.js'
import { type Check, perHost, perMember } from '../finding.js'
import { isUp, processesByHost, sharedAddresses } from '../members.js'

/** Beyond a default lease, a second wrong clock would give locks a second holder. */
const FAR_MS = 30_000

const RUN_NTP = 'Run NTP on both machines: timedatectl set-ntp true'

/** Compares with the median clock, so that only the outliers are reported. */
const wrongClocks: Check = ({ members }) => {
  const known = processesByHost(members).flatMap((host) => {
    const reports = host.flatMap(({ report }) => report ?? [])
    const [surest] = reports.toSorted((one, other) => one.clock.uncertainMs - other.clock.uncertainMs)
    return surest === undefined
      ? []
      : [{ name: host[0].name, time: reports[0]!.condition.time, ...surest.clock }]
  })
  const sorted = known.toSorted((one, other) => one.aheadMs - other.aheadMs)
  // Of two medians, take the one closer to the local clock.
  const [middle] = sorted
    .slice((known.length - 1) >> 1, (known.length >> 1) + 1)
    .sort((one, other) => Math.abs(one.aheadMs) - Math.abs(other.aheadMs))
  if (middle === undefined) return []
  return known.flatMap(({ name, time, aheadMs, uncertainMs }) => {
    const apartMs = aheadMs - middle.aheadMs
    const unsureMs = uncertainMs + middle.uncertainMs
    if (Math.abs(apartMs) - unsureMs <= limits.clockSkewMs) return []
    const way = apartMs > 0 ? 'ahead of' : 'behind'
    const follows = time.basis === 'unknown'
    const isOutvoted = time.basis === 'agreed'
    const effect = follows
      ? `values with a TTL expire ${apartMs > 0 ? 'early' : 'late'} there`
      : isOutvoted
        ? 'it uses the other clocks, as long as most of them agree'
        : 'no majority of the clocks agrees, so the nodes keep the time that they had'
    return {
      urgency: follows || Math.abs(apartMs) > FAR_MS ? 'now' : 'soon',
      members: [name, middle.name],
      problem: `${name}'s clock is ${timeText(Math.abs(apartMs))} ${way} ${middle.name}'s, give or take ${timeText(unsureMs)}: ${effect}`,
      remedy: RUN_NTP,
    }
  })
}

/** A member that cannot serve has its own finding, and its clock is not the cause. */
const unknownTime = perHost(
  ({ name }, { time, reasons }) =>
    reasons.length === 0 &&
    time.basis === 'unknown' &&
    time.isInDoubt && {
      urgency: 'now',
      problem: `${name} cannot tell the time, since no other clock confirms its own: locks and atomic values expire late there, or not at all`,
      remedy: 'Bring the other members back, and run NTP on all machines',
    },
)

export const clocks: Check = (survey) => [...wrongClocks(survey), ...unknownTime(survey)]

function timeText(ms: number): string {
  return ms < 3_600_000 ? `${(Math.ceil(ms / 10) / 100).toFixed(2)} s` : duration(ms / 1_000)
}

export const builds: Check = ({ members }) => {
  const byBuild = new Map<string, string[]>()
  for (const { name, report } of members) {
    const build = report?.condition.build
    if (build !== undefined) byBuild.set(build, [...(byBuild.get(build) ?? []), name])
  }
  if (byBuild.size < 2) return []
  const shown = [...byBuild].map(
    ([build, names]) => `${joinNames(names)} with ${build || 'an unnamed build'}`,
  )
  return [
    {
      urgency: 'later',
      members: [...byBuild.values()].flat(),
      problem: `Members run different builds: ${shown.join('; ')}`,
      remedy: 'Finish the upgrade, one member after the other: docs/operate/upgrading.md',
    },
  ]
}

/** Encryption is negotiated per link, so a member that is configured differently keeps unencrypted links. */
export const links: Check = ({ members }) => {
  const clear = new Set(members.flatMap(({ report }) => report?.condition.inTheClear ?? []))
  const names = members.filter(({ id }) => clear.has(id)).map(({ name }) => name)
  if (names.length === 0) return []
  return [
    {
      urgency: 'later',
      members: names,
      problem: `Other members talk to ${joinNames(names)} without encryption, so anyone on the network path can read the traffic`,
      remedy: 'Start all without --peer-links clear, or all with it: docs/operate/nodes.md#the-network',
    },
  ]
}

export const addresses: Check = ({ members }) =>
  sharedAddresses(members).map(({ names, address }) => ({
    urgency: 'soon',
    members: names,
    problem: `${joinNames(names)} tell clients the same address, ${address}`,
    remedy: 'Start each with an address of its own: --advertise HOST:PORT',
  }))

export const placement: Check = ({ members }) =>
  members.flatMap(({ name, report }) =>
    (report?.condition.placement ?? []).map(({ urgency, ...warning }) => ({
      urgency: urgency ?? 'later',
      members: [name],
      ...warning,
    })),
  )

/** Two sides of a network partition can admit two hosts under one name. If one of them is down, `away` reports it. */
export const duplicateNames: Check = ({ members }) => {
  const there = members.filter(isUp)
  const twice = there.filter(({ name }, at) => there.findIndex((one) => one.name === name) < at)
  return twice.map(({ name, id, address }) => ({
    urgency: 'soon',
    members: [name],
    problem: `Two members are named ${name}, one of them at ${address}`,
    remedy: `Let that one leave, and when it has stopped by itself, start it with another --name and an empty directory: rotunda leave ${id}`,
  }))
}

/** The node's own message contains the remedy. */
export const clusters = perMember(({ name }, { knownElsewhere }) => {
  if (knownElsewhere === null) return false
  const [what, ...todo] = knownElsewhere.split('. ')
  return {
    urgency: 'now',
    problem: `another cluster has ${name} as a member: ${what}`,
    remedy: todo.join('. '),
  }
})

/** Reports each refused member once. */
export const secrets: Check = ({ members }) => {
  const refusals = members.flatMap(({ name, report }) =>
    (report?.refused ?? [])
      .filter(({ why }) => why === 'other-secret' || why === 'stranger')
      .map((one) => ({ ...one, by: hostName(name) })),
  )
  return members.flatMap(({ id, name }) => {
    const refusal = refusals.find((one) => one.id === id)
    if (refusal === undefined) return []
    return {
      urgency: 'now',
      members: [name, refusal.by],
      problem: refusal.reason,
      remedy:
        refusal.why === 'stranger'
          ? `Stop that node. If its host is meant to be ${name}, move its settings and data aside, and invite it: docs/operate/recovery.md#replacing-a-dead-machine`
          : 'Both are running. Restart the one whose secret was changed with the secret file of the other members: docs/operate/nodes.md#the-secret',
    }
  })
}

/** Several members may have refused the same node. */
export const refusedNodes: Check = ({ members }) => {
  const refused = new Map<string, { member: string; why: string; reason: string }>()
  for (const { name, report } of members)
    for (const { id, why, reason } of report?.refused ?? []) {
      const isOfSplit = report?.refused.some((one) => one.id === id && one.why === 'split')
      if ((why === 'other-cluster' || why === 'no-common-version') && !isOfSplit && !refused.has(id))
        refused.set(id, { member: name, why, reason })
    }
  return [...refused.values()].map(({ member, why, reason }) => ({
    urgency: 'soon',
    members: [member],
    problem: `${member} refuses a node: ${reason}`,
    remedy:
      why === 'other-cluster'
        ? 'Give that node the --join of its own cluster: docs/operate/nodes.md#how-a-cluster-begins'
        : `Start that node with the release of ${member}. The other members can keep running: docs/operate/upgrading.md`,
  }))
}
