/**
 * The conditions of a node, and what each of them affects. The log, the probes and the reports all read this table, and
 * list what holds in its order. docs/reference/alerts.md describes those that are logged.
 *
 * `ok-to-stop` also waits for what health/settling.ts learns from peers and the membership: a refill, a join, a takeover,
 * hints, and the confirmation of the data directory.
 */
import { ABSENCES, LINK_TROUBLES, sicknessText, TOKEN_MISTAKES } from '../../../common/status/terms.js'
import { isAwaited, presentMembers } from '../../../protocol/membership/state.js'
import type { Symptom } from '../../../wire/health.js'
import type { Trouble } from '../../4-upkeep/health/condition-log.js'
import type { OpenMembers } from '../../4-upkeep/health/open-members.js'
import { partitionsWithoutMajority, reasonsForNoQuorum } from '../../4-upkeep/health/quorum-reach.js'
import type { Readiness } from '../../4-upkeep/health/readiness.js'
import type { Base } from './base.js'
import type { Settings } from './clients.js'
import type { Cluster, Identity } from './cluster.js'
import type { Health } from './health.js'
import type { Repair } from './repair.js'

type Parts = Base &
  Cluster &
  Identity &
  Health &
  Repair &
  Settings & { readonly readiness: Readiness; readonly openMembers: OpenMembers }

/** What a condition says: lines, or true if it has no words. Anything falsy or empty if it has nothing to say. */
type Said = string | readonly string[] | boolean | undefined
type Text = Said | ((parts: Parts) => Said)

interface Condition {
  /** Without it, the condition holds while its column says something. */
  holds?(parts: Parts): boolean
  /** Its beginning and end are logged under its name, with this detail. */
  readonly log?: Text
  /** The node cannot coordinate requests. `/health/ready` fails, and with it `/health/settled` and `ok-to-stop`. */
  readonly unready?: Text
  /** The node serves, but lacks data that other owners have. `/health/settled` and `ok-to-stop` wait for it. */
  readonly damage?: Text
  /** The readiness probe of Kubernetes fails, unless all members have this symptom (health/readiness.ts). */
  readonly symptom?: Symptom
  /** `/health` warns of it. */
  readonly warning?: Text
}

/** Failures with shorter pauses between them are one condition. */
const QUIET_SECONDS = 10

const OPEN =
  'anyone can read and write through it, although other members require tokens: restart it with --require-auth'

/** With one replica there is nothing to wait for, and clients have no other node for its readable keys. */
const hasCopies = ({ membership }: Parts) => membership.ring.n > 1

const CONDITIONS: Readonly<Record<string, Condition>> = {
  'storage-closed': { unready: ({ guard }) => guard.state !== 'open' && `the storage is ${guard.state}` },
  'disk-stalled': {
    unready: ({ guard: { stalledMs, stalledIn } }) =>
      stalledMs >= 500 && `the disk has not finished a ${stalledIn} for ${Math.round(stalledMs / 1_000)} s`,
  },
  admitting: { unready: ({ membershipService }) => membershipService.holdsWrites && 'a node is joining' },
  'awaiting-members': {
    unready: ({ startupMembers }) =>
      startupMembers.isTooSmall && `writes wait until ${startupMembers.awaitedMembers} members are there`,
  },
  'adding-cores': {
    unready: (parts) => parts.membershipService.addsCores && 'its other processes have not started yet',
  },
  'no-quorum': { unready: ({ membership, peers }) => reasonsForNoQuorum(membership, peers) },
  'table-damaged': {
    holds: ({ guard }) => guard.stats.tablesDamaged > 0,
    log: true,
    damage: (parts) => hasCopies(parts) && 'a table of its database is damaged, and not repaired yet',
    warning: (parts) =>
      hasCopies(parts)
        ? 'a table of the database is damaged: this node refuses listings and anti-entropy until table repair has removed it, which needs all other owners of its keys to be up; if they are, and this stays, refill the node'
        : 'a table of the database is damaged, and no other node has its keys: some reads, all listings and backups fail until "rotunda repair"; restore a backup after that',
  },
  'disk-full': {
    holds: ({ guard }) => guard.refusal(false) === 'full',
    log: true,
    symptom: 'full-disk',
    warning: 'free disk space is below --free-space-floor: this node takes no rows until there is more',
  },
  'disk-slow': {
    holds: ({ slowDisk }) => slowDisk.commitMs > 0,
    log: ({ slowDisk }) => `a write takes ${slowDisk.commitMs} ms`,
    symptom: 'slow-disk',
  },
  'disk-unmeasured': {
    holds: ({ guard }) => guard.unmeasured !== undefined,
    log: ({ guard }) => guard.unmeasured,
    symptom: 'unmeasured-disk',
  },
  sick: { log: ({ sickness: { report } }) => report && `it ${sicknessText(report)}` },
  pausing: { holds: ({ sickness: { report } }) => (report?.pauses ?? 0) > 0, symptom: 'sick' },
  'compaction-stuck': {
    holds: ({ guard }) => guard.isClogged,
    log: true,
    symptom: 'full-disk',
    warning: 'the database cannot compact: this node takes no rows until it can',
  },
  refilling: {
    holds: ({ membership }) => membership.own.incomplete,
    log: true,
    warning: 'this replica lost rows and is being refilled; it does not count for reads until then',
  },
  'rows-damaged': {
    holds: ({ rebuilder }) => rebuilder.suspectRows > 0,
    damage: (parts) =>
      hasCopies(parts) && `damaged rows are being fetched from other owners (${parts.rebuilder.suspectRows})`,
    warning: ({ rebuilder }) => `${rebuilder.suspectRows} rows are being fetched from other replicas`,
  },
  'known-elsewhere': { warning: ({ foreignCluster }) => foreignCluster.warning },
  'rolled-back': { warning: ({ rollback }) => rollback.warning },
  split: {
    warning: (parts) => parts.identity.conflicts.flatMap((one) => (one.why === 'split' ? one.reason : [])),
  },
  'clocks-disagree': { log: ({ ports: { clock } }) => clock.time.isInDoubt && clock.time.heard > 1 },
  'too-few-members': { log: ({ placementWarnings }) => placementWarnings.membersLacking > 0 },
  'no-majority': {
    log: ({ membership, peers }) => {
      const short = partitionsWithoutMajority(membership, peers)
      return short && `${short.partitions} of ${short.of} partitions, without ${short.members.join(', ')}`
    },
  },
  'atomic-keys-unavailable': {
    log: ({ atomicAvailability: { report } }) =>
      report && report.unserved > 0 && `${report.unserved} of ${report.of} partitions`,
  },
  'not-ready': { log: ({ hooks }) => !hooks.isStopping() && hooks.unready() },
  'out-of-service': { log: ({ readiness }) => readiness.lastRefusal },
  'no-room': {
    log: ({ clientOutcomes: { shortages } }) =>
      shortages.flatMap(({ of, lastSeconds }) => (lastSeconds < QUIET_SECONDS ? of : [])).join(', '),
  },
  'calls-fail': {
    log: ({ clientOutcomes: { failing } }) =>
      failing
        .filter(({ lastFailedSeconds }) => lastFailedSeconds < QUIET_SECONDS)
        .map(({ kind, causes }) => `${kind}s: ${causes.map(({ code }) => code).join(', ')}`),
  },
  'member-open': {
    log: ({ openMembers, membership }) => openMembers.found.includes(membership.self) && OPEN,
  },
  'token-expiring': { log: (parts) => expiringTokens(parts, () => true) },
  'token-expired': { log: (parts) => expiringTokens(parts, ({ isRefused }) => isRefused) },
  'token-malformed': {
    log: ({ tokenMonitor }) =>
      tokenMonitor.report().mistakes.map(({ mistake, from }) => `${from} sends ${TOKEN_MISTAKES[mistake]}`),
  },
}

/** What the conditions that hold say in one column. Only the rows that have this column are looked at. */
export function textsOf(column: Exclude<keyof Condition, 'holds' | 'log'>, parts: Parts): string[] {
  return Object.values(CONDITIONS).flatMap((row) => linesOf(row[column], parts, row))
}

/** The conditions of the peers and of this node that are logged. */
export function troublesOf(parts: Parts): Trouble[] {
  const { membership, peers, poorLinks, replicaAnswers, membershipService, requests } = parts
  const [links, { unanswered }, { refusedNodes }] = [poorLinks.found, replicaAnswers, membershipService]
  const open = parts.openMembers.found
  const ofPeers = presentMembers(membership.state).flatMap((facts) => {
    const { id, name } = facts
    if (id === membership.self || isAwaited(facts)) return []
    const [absence, link] = [peers.absenceOf(id), links.find((one) => one.id === id)]
    const refusal = refusedNodes.find((one) => one.id === id)?.reason
    return Object.entries({
      'member-unreachable': !peers.isUp(id) && (refusal ?? (absence === undefined || ABSENCES[absence])),
      'member-unresponsive': unanswered.some((one) => one.id === id),
      'member-open': open.includes(id) && OPEN,
      'poor-link': link && `the link ${LINK_TROUBLES[link.trouble]}`,
      'hints-waiting': requests.replica.hints.count.hintsFor(id) > 0,
    }).flatMap(([condition, said]) => troubleOf(condition, name, linesOf(said, parts)))
  })
  const own = Object.entries(CONDITIONS).flatMap(([condition, row]) =>
    troubleOf(condition, membership.own.name, linesOf(row.log, parts, row)),
  )
  return [...ofPeers, ...own]
}

function troubleOf(condition: string, member: string, lines: readonly string[]): Trouble | [] {
  return lines.length === 0 ? [] : { condition, member, detail: lines.join('; ') || undefined }
}

function linesOf(text: Text, parts: Parts, { holds }: Condition = {}): readonly string[] {
  if (!text || holds?.(parts) === false) return []
  if (typeof text === 'function') return linesOf(text(parts), parts)
  return text === true ? [''] : [text].flat()
}

function expiringTokens({ tokenMonitor }: Parts, counts: (token: { isRefused: boolean }) => boolean): string {
  const { expiring } = tokenMonitor.report()
  return expiring.flatMap((token) => (counts(token) ? token.name : [])).join(', ')
}
