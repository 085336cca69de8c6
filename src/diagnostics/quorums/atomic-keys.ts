/** Checks that atomic keys have a majority of owners that vote. */

import { hostName } from '../../common/core-names.js'
import type { AtomicBlocker, AtomicKeysJson } from '../../common/status/cluster-json.js'
import { share } from '../../common/status/loss-forecast.js'
import { joinNames } from '../../common/status/wording.js'
import type { Check, Finding } from '../finding.js'

interface Words {
  /** What is so with one member, and with several. */
  readonly is: readonly [string, string]
  remedy(names: string): string
}

const WORDS: Readonly<Record<AtomicBlocker['reason'], Words>> = {
  away: { is: ['is unreachable', 'are unreachable'], remedy: (names) => `bring ${names} back` },
  os: {
    is: ['runs with durability os and never votes', 'run with durability os and never vote'],
    remedy: (names) => `restart ${names} with --durability fsync`,
  },
  refilling: {
    is: ['is being refilled', 'are being refilled'],
    remedy: (names) => `wait for the refill of ${names}, which needs the other owners`,
  },
  removed: {
    is: [
      'was removed and its partitions are still moving',
      'were removed and their partitions are still moving',
    ],
    remedy: () => 'wait for the rebalancing ("rotunda status" shows its progress)',
  },
}

/** Members may differ in whom they reach. The one that serves the fewest keys is quoted. */
export const atomicKeys: Check = ({ members }) => {
  const reports = members.flatMap(({ name, report }) => {
    const atomic = report?.condition.atomic
    return atomic == null ? [] : [{ name: hostName(name), ...atomic }]
  })
  const [worst] = reports.toSorted(
    (a, b) => b.unserved / b.of - a.unserved / a.of || b.blockers.length - a.blockers.length,
  )
  if (worst === undefined || worst.blockers.length === 0) return []
  const { why, ...found } = explained(worst)
  if (worst.unserved === 0)
    return [{ urgency: 'soon', ...found, problem: `Atomic keys have fewer owners to spare: ${why}` }]
  const failing = reports.filter(({ unserved }) => unserved > 0)
  const where = failing.length === reports.length ? '' : ` at ${joinNames(unique(failing))}`
  const problem = `The atomic keys of ${share(worst.unserved, worst.of)} cannot be served${where}: ${why}`
  return [{ urgency: 'now', ...found, problem }]
}

function explained({ blockers }: AtomicKeysJson): Pick<Finding, 'members' | 'remedy'> & { why: string } {
  const parts = Object.entries(WORDS).flatMap(([reason, { is, remedy }]) => {
    const names = unique(blockers.filter((blocker) => blocker.reason === reason))
    if (names.length === 0) return []
    const list = joinNames(names)
    return { why: `${list} ${is[names.length === 1 ? 0 : 1]}`, remedy: remedy(list) }
  })
  const remedy = parts.map((part) => part.remedy).join(', or ')
  return {
    members: unique(blockers),
    why: parts.map(({ why }) => why).join('; '),
    remedy: `${remedy.charAt(0).toUpperCase()}${remedy.slice(1)}`,
  }
}

/** A process is left out if its whole member is named. */
function unique(named: readonly { readonly name: string }[]): string[] {
  const names = new Set(named.map(({ name }) => name))
  return [...names].filter((name) => hostName(name) === name || !names.has(hostName(name))).sort()
}
