/** All that `rotunda doctor` and the page look at. Of findings that are equally urgent the first one's check goes first. */
import { addresses, builds, clocks, clusters, links, namesakes, secrets, strangers } from './agreement.js'
import { type Check, type Finding, URGENCIES } from './finding.js'
import type { Look } from './look.js'
import { named } from './members.js'
import { away, cutOff, missingMembers, network, notCome, unableToServe, unknown } from './presence.js'
import {
  certificates,
  clientAuthorities,
  disk,
  exposure,
  memory,
  openFiles,
  processor,
  room,
} from './resources.js'
import { comparisons, deletes, hints } from './upkeep.js'

/** By what they look at, in the words of the line that says that all is well. */
const CHECKS: Readonly<Record<string, readonly Check[]>> = {
  members: [network, secrets, unableToServe, clusters, away, cutOff, notCome, unknown],
  disks: [room, disk],
  memory: [memory],
  'processor cores': [processor],
  'open files': [openFiles],
  certificates: [certificates, clientAuthorities],
  access: [exposure],
  'links between nodes': [links],
  clocks: [clocks],
  addresses: [addresses, namesakes, strangers],
  builds: [builds],
  'hinted handoff': [hints],
  'anti-entropy': [comparisons],
  'tombstone GC': [deletes],
}

export const LOOKED_AT = Object.keys(CHECKS)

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
  namesakes,
  builds,
])

/** The most urgent first. */
export function findingsOf(look: Look): readonly Finding[] {
  const missing = missingMembers(look).map(({ name }) => name)
  const caution = `but stop no member while ${named(missing)} ${missing.length === 1 ? 'is' : 'are'} away`
  const all = Object.values(CHECKS)
    .flat()
    .flatMap((check) => {
      const found = check(look)
      if (missing.length === 0 || !STOPPING.has(check)) return found
      return found.map((finding) => ({ ...finding, remedy: `${finding.remedy} (${caution})` }))
    })
  return URGENCIES.flatMap((urgency) => all.filter((finding) => finding.urgency === urgency))
}

/** Of a node that is no member yet: `waitsFor` is its own sentence. */
export function notBegun(waitsFor: string): Finding {
  return {
    urgency: 'now',
    members: [],
    problem: `This node is no member of a cluster yet: ${waitsFor}`,
    remedy: 'Start the nodes that it waits for: docs/operations.md#how-a-cluster-begins',
  }
}
