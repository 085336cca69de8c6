/** The conditions that a node logs. They come from the facts that it reports to the doctor (docs/operate/monitoring.md). */
import { ABSENCES, LINK_TROUBLES, sicknessText } from '../../common/status/cluster-json.js'
import { TOKEN_MISTAKES } from '../../common/status/tokens-json.js'
import { isAwaited, presentMembers } from '../../protocol/membership/state.js'
import type { Trouble } from '../health/condition-log.js'
import type { OpenMembers } from '../health/open-members.js'
import { partitionsWithoutMajority } from '../health/quorum-reach.js'
import type { Readiness } from '../health/readiness.js'
import type { Base } from './base.js'
import type { Settings } from './clients.js'
import type { Cluster } from './cluster.js'
import type { Health } from './health.js'

type Parts = Base &
  Cluster &
  Health &
  Settings & { readonly readiness: Readiness; readonly openMembers: OpenMembers }

/** By condition: its detail, or true if it has none. Anything falsy if it does not hold. */
type Conditions = Readonly<Record<string, string | boolean | undefined>>

/** Failures with shorter pauses between them are one condition. */
const QUIET_SECONDS = 10

const OPEN =
  'anyone can read and write through it, although other members require tokens: restart it with --require-auth'

export function troublesOf(parts: Parts): Trouble[] {
  const { membership, peers, poorLinks, replicaAnswers, membershipService, requests } = parts
  const [links, { unanswered }, { refusedNodes }] = [poorLinks.found, replicaAnswers, membershipService]
  const open = parts.openMembers.found
  const ofPeers = presentMembers(membership.state).flatMap((facts) => {
    const { id, name } = facts
    if (id === membership.self || isAwaited(facts)) return []
    const [absence, link] = [peers.absenceOf(id), links.find((one) => one.id === id)]
    const refusal = refusedNodes.find((one) => one.id === id)?.reason
    return holding(name, {
      'member-unreachable': !peers.isUp(id) && (refusal ?? (absence === undefined || ABSENCES[absence])),
      'member-unresponsive': unanswered.some((one) => one.id === id),
      'member-open': open.includes(id) && OPEN,
      'poor-link': link && `the link ${LINK_TROUBLES[link.trouble]}`,
      'hints-waiting': requests.replica.hints.count.hintsFor(id) > 0,
    })
  })
  return [...ofPeers, ...holding(membership.own.name, { ...ownConditions(parts), ...tokenConditions(parts) })]
}

function tokenConditions({ tokenMonitor, openMembers, membership }: Parts): Conditions {
  const { expiring, mistakes } = tokenMonitor.report()
  return {
    'member-open': openMembers.found.includes(membership.self) && OPEN,
    'token-expiring': expiring.map(({ name }) => name).join(', '),
    'token-expired': expiring.flatMap(({ name, isRefused }) => (isRefused ? name : [])).join(', '),
    'token-malformed': mistakes
      .map(({ mistake, from }) => `${from} sends ${TOKEN_MISTAKES[mistake]}`)
      .join('; '),
  }
}

function ownConditions(parts: Parts): Conditions {
  const { guard, membership, peers, hooks, clientOutcomes } = parts
  const { commitMs } = parts.slowDisk
  const { report: sickness } = parts.sickness
  const short = partitionsWithoutMajority(membership, peers)
  const atomic = parts.atomicAvailability.report
  const failing = clientOutcomes.failing.filter(({ lastFailedSeconds }) => lastFailedSeconds < QUIET_SECONDS)
  const shortages = clientOutcomes.shortages.filter(({ lastSeconds }) => lastSeconds < QUIET_SECONDS)
  const { isInDoubt, heard } = parts.ports.clock.time
  return {
    'disk-full': guard.refusal(false) === 'full',
    'disk-slow': commitMs > 0 && `a write takes ${commitMs} ms`,
    'disk-unmeasured': guard.unmeasured,
    sick: sickness && `it ${sicknessText(sickness)}`,
    'compaction-stuck': guard.isClogged,
    'table-damaged': guard.stats.tablesDamaged > 0,
    refilling: membership.own.incomplete,
    'clocks-disagree': isInDoubt && heard > 1,
    'too-few-members': parts.placementWarnings.membersLacking > 0,
    'no-majority':
      short && `${short.partitions} of ${short.of} partitions, without ${short.members.join(', ')}`,
    'atomic-keys-unavailable':
      atomic && atomic.unserved > 0 && `${atomic.unserved} of ${atomic.of} partitions`,
    'not-ready': hooks
      .unready()
      .filter((reason) => reason !== 'the node is stopping')
      .join('; '),
    'out-of-service': parts.readiness.lastRefusal,
    'no-room': shortages.map(({ of }) => of).join(', '),
    'calls-fail': failing
      .map(({ kind, causes }) => `${kind}s: ${causes.map(({ code }) => code).join(', ')}`)
      .join('; '),
  }
}

function holding(member: string, conditions: Conditions): Trouble[] {
  return Object.entries(conditions).flatMap(([condition, detail]) =>
    detail ? { condition, member, detail: detail === true ? undefined : detail } : [],
  )
}
