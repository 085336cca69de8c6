/** All checks of `rotunda doctor` and the dashboard. Findings of equal urgency appear in the order of this table, effects last. */

import { hostName } from '../common/core-names.js'
import { BACKLOGS } from '../common/status/terms.js'
import { joinNames } from '../common/status/wording.js'
import {
  addresses,
  builds,
  clocks,
  clusters,
  duplicateNames,
  links,
  placement,
  refusedNodes,
  secrets,
} from './cluster/configuration.js'
import { clones, splitCluster, unmergedWrites } from './cluster/identity.js'
import { keys } from './cluster/keys.js'
import {
  away,
  cutOff,
  failingListings,
  missingMembers,
  network,
  pendingJoins,
  poorLinks,
  unableToServe,
  unknown,
  withoutNewcomers,
} from './cluster/reachability.js'
import { restartLoops } from './cluster/restarts.js'
import { expiringTokens, tokenMistakes } from './cluster/tokens.js'
import { type Check, type Finding, foldAlike, URGENCIES } from './finding.js'
import { antiEntropy, hints, tombstoneGc } from './jobs/background.js'
import { deadJoiners, stalledJobs } from './jobs/stalls.js'
import { hotSpots } from './load/activity.js'
import { failingClients, floodingCallers, shortages, unansweredRequests } from './load/requests.js'
import {
  certificates,
  clientAuthorities,
  disk,
  exposure,
  freeSpace,
  memory,
  openFiles,
  processor,
  sickMembers,
  slowDisk,
  unmeasuredDisk,
} from './load/resources.js'
import { atomicKeys } from './quorums/atomic-keys.js'
import { stuckTransactions } from './quorums/transactions.js'
import { overdueBackup } from './storage/backups.js'
import { expiry } from './storage/expiry.js'
import { largeGroups, ungroupedBuckets } from './storage/groups.js'
import { unbuiltIndexes } from './storage/indexes.js'
import { lostData, lostMajority, unsyncedWrites } from './storage/losses.js'
import { compaction, lateScrub } from './storage/tables.js'
import type { Survey } from './survey.js'

/** Keyed by topic, as the "All is well" line prints it. */
const CHECKS: Readonly<Record<string, readonly Check[]>> = {
  members: [
    splitCluster,
    clones,
    deadJoiners,
    network,
    secrets,
    unableToServe,
    clusters,
    away,
    sickMembers,
    cutOff,
    poorLinks,
    pendingJoins,
    unknown,
  ],
  restarts: [restartLoops],
  disks: [freeSpace, disk, slowDisk, unmeasuredDisk, compaction, lateScrub],
  requests: [failingListings, unansweredRequests, floodingCallers, shortages, hotSpots, failingClients],
  'atomic keys': [atomicKeys, stuckTransactions],
  'lost data': [lostData, lostMajority, unmergedWrites, unsyncedWrites],
  memory: [memory],
  'processor cores': [processor],
  'open files': [openFiles],
  certificates: [certificates, clientAuthorities],
  access: [exposure, keys, expiringTokens, tokenMistakes],
  'links between nodes': [links],
  clocks: [clocks],
  addresses: [addresses, duplicateNames, refusedNodes],
  zones: [placement],
  builds: [builds],
  'moves and refills': [stalledJobs],
  indexes: [unbuiltIndexes],
  groups: [largeGroups, ungroupedBuckets],
  'hinted handoff': [hints],
  'anti-entropy': [antiEntropy],
  'tombstone GC': [tombstoneGc],
  expiry: [expiry],
  backups: [overdueBackup],
}

export const CHECK_TOPICS = Object.keys(CHECKS)

const BACKLOG_TOPICS: Readonly<Record<string, string>> = {
  hints: 'hinted handoff',
  tombstones: 'tombstone GC',
}

/** The jobs whose backlogs some members have not measured. That is no finding, since every start begins so. */
export function unknownTopics({ members }: Survey): { topic: string; members: string[] }[] {
  return BACKLOGS.flatMap((job) => {
    const unaware = members.filter(({ report }) => report?.condition.unknownBacklogs.includes(job))
    const names = [...new Set(unaware.map(({ name }) => hostName(name)))]
    return names.length === 0 ? [] : { topic: BACKLOG_TOPICS[job] ?? job, members: names }
  })
}

/** Checks whose remedies may stop a member. While others are missing, that can cost the quorum or the last copy within reach. */
const STOPPING = new Set([
  clusters,
  unknown,
  disk,
  memory,
  processor,
  openFiles,
  exposure,
  links,
  addresses,
  duplicateNames,
  builds,
])

/** Checks that report what other trouble has led to. The remedy for the cause is the one to read first. */
const EFFECTS = new Set([
  unableToServe,
  failingListings,
  failingClients,
  atomicKeys,
  stuckTransactions,
  stalledJobs,
  hints,
  tombstoneGc,
])

/** The most urgent first, and causes before their effects. */
export function findingsOf(whole: Survey): readonly Finding[] {
  const { settled: survey, findings: ofNewcomers } = withoutNewcomers(whole)
  const missing = missingMembers(survey).map(({ name }) => name)
  const caution = `but stop no member while ${joinNames(missing)} ${missing.length === 1 ? 'is' : 'are'} unreachable`
  const all = Object.values(CHECKS)
    .flat()
    .sort((one, other) => Number(EFFECTS.has(one)) - Number(EFFECTS.has(other)))
    .flatMap((check) => {
      const found = foldAlike(check(survey))
      if (missing.length === 0 || !STOPPING.has(check)) return found
      return found.map((finding) => ({ ...finding, remedy: `${finding.remedy} (${caution})` }))
    })
  return URGENCIES.flatMap((urgency) =>
    [...all, ...ofNewcomers].filter((finding) => finding.urgency === urgency),
  )
}

/** `waitsFor` is the node's own explanation. */
export function notJoinedFinding(waitsFor: string): Finding {
  return {
    urgency: 'now',
    members: [],
    problem: `This node is not a member of a cluster yet: ${waitsFor}`,
    remedy:
      'Start the nodes that it waits for, or correct its --join: docs/operate/nodes.md#how-a-cluster-begins',
  }
}
