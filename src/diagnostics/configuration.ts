/** Checks that members agree on clocks, builds, encryption and secrets, and have unique names and addresses. */

import { hostName } from '../common/core-names.js'
import { type Check, perMember } from './finding.js'
import { isUp, joinNames, processesByHost, sharedAddresses } from './members.js'

/** Requests and repairs do not depend on wall clocks. Expiry, logs, `writtenAt` and certificates do. */
const MAX_SKEW_MS = 1_000

/** Compares with the median clock, so that only the outliers are reported. */
export const clocks: Check = ({ members }) => {
  const known = processesByHost(members).flatMap((host) => {
    const clocks = host.flatMap(({ report }) => report?.clock ?? [])
    const [surest] = clocks.toSorted((one, other) => one.uncertainMs - other.uncertainMs)
    return surest === undefined ? [] : [{ name: host[0].name, ...surest }]
  })
  const sorted = known.toSorted((one, other) => one.aheadMs - other.aheadMs)
  // Of two medians, take the one closer to the local clock.
  const [middle] = sorted
    .slice((known.length - 1) >> 1, (known.length >> 1) + 1)
    .sort((one, other) => Math.abs(one.aheadMs) - Math.abs(other.aheadMs))
  if (middle === undefined) return []
  return known.flatMap(({ name, aheadMs, uncertainMs }) => {
    const apartMs = aheadMs - middle.aheadMs
    const unsureMs = uncertainMs + middle.uncertainMs
    if (Math.abs(apartMs) - unsureMs <= MAX_SKEW_MS) return []
    const way = apartMs > 0 ? 'ahead of' : 'behind'
    return {
      urgency: 'soon',
      members: [name, middle.name],
      problem: `${name}'s clock is ${inSeconds(Math.abs(apartMs))} s ${way} ${middle.name}'s, give or take ${inSeconds(unsureMs)} s: values with a TTL expire ${apartMs > 0 ? 'early' : 'late'} there`,
      remedy: 'Run NTP on both machines: timedatectl set-ntp true',
    }
  })
}

function inSeconds(ms: number): string {
  return (Math.ceil(ms / 10) / 100).toFixed(2)
}

export const builds: Check = ({ members }) => {
  const byBuild = new Map<string, string[]>()
  for (const { name, report } of members) {
    const build = report?.condition?.build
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
      remedy: 'Finish the upgrade, one member after the other: docs/upgrading.md',
    },
  ]
}

/**
 * Encryption is negotiated per link, so a member that was not upgraded or is configured differently keeps unencrypted
 * links.
 */
export const links: Check = ({ members }) => {
  const clear = new Set(members.flatMap(({ report }) => report?.condition?.inTheClear ?? []))
  const names = members.filter(({ id }) => clear.has(id)).map(({ name }) => name)
  if (names.length === 0) return []
  return [
    {
      urgency: 'later',
      members: names,
      problem: `Other members talk to ${joinNames(names)} in the clear, so anyone on the network path can read the traffic`,
      remedy:
        'Finish the upgrade, and start all without --peer-links clear, or all with it: docs/operations.md#the-network',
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
    (report?.condition?.placement ?? []).map((warning) => ({
      urgency: 'later',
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
      .filter(({ why }) => why === 'other-secret')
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
        'Both are running. Restart the one whose secret was changed with the secret file of the other members: docs/operations.md#the-secret',
    }
  })
}

/** Several members may have refused the same node. */
export const refusedNodes: Check = ({ members }) => {
  const refused = new Map<string, { member: string; reason: string }>()
  for (const { name, report } of members)
    for (const { id, why, reason } of report?.refused ?? []) {
      const isOfSplit = report?.refused.some((one) => one.id === id && one.why === 'split')
      if ((why === 'other-cluster' || why === 'no-common-version') && !isOfSplit && !refused.has(id))
        refused.set(id, { member: name, reason })
    }
  return [...refused.values()].map(({ member, reason }) => ({
    urgency: 'soon',
    members: [member],
    problem: `${member} refuses a node: ${reason}`,
    remedy: 'Give that node the build or the --join of its own cluster: docs/upgrading.md',
  }))
}
