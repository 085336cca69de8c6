import { setTimeout as sleep } from 'node:timers/promises'
import { isCoreName } from '../../common/core-names.js'
import type { ClusterJson, MemberJson, RingJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { ignoreFault } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { count } from '../../diagnostics/amounts.js'
import { clocks, placement } from '../../diagnostics/cluster/configuration.js'
import { keysLines } from '../../diagnostics/cluster/keys.js'
import { away } from '../../diagnostics/cluster/reachability.js'
import { paceText } from '../../diagnostics/jobs/pace.js'
import {
  diskLines,
  moveLines,
  TransferMeter,
  type TransferProgress,
} from '../../diagnostics/jobs/rebalance.js'
import { refillOf, refillText } from '../../diagnostics/jobs/refill.js'
import { stalledJobs } from '../../diagnostics/jobs/stalls.js'
import { disk, freeSpace, sickMembers, slowDisk, unmeasuredDisk } from '../../diagnostics/load/resources.js'
import {
  copiesByZone,
  partitionsOwned,
  processesByHost,
  sharedAddresses,
  withReason,
} from '../../diagnostics/members.js'
import { expiry } from '../../diagnostics/storage/expiry.js'
import { lostData, lostMajority } from '../../diagnostics/storage/losses.js'
import { chooseUrl } from '../remote/choose-url.js'
import { ask, json } from '../remote/http.js'
import { MemberRoutes, surveyCluster } from '../remote/member-routes.js'
import { bytesAwaited } from '../remote/rebalance-progress.js'
import { whyUnsupported } from '../remote/supported-cluster.js'
import { CLEAR, isInteractive, jsonText, oneLine, print, printLine, printOrExit, table } from '../terminal.js'

const WATCH_MS = 2_000
/** Other members get this long to tell their time. */
const CLOCK_MS = 500
/** The pace of a move is measured over two such pauses. */
const PACE_MS = 750

/** `rotunda status`: the members as one node sees them. */
export async function status({ settings }: Invocation): Promise<number> {
  if (settings.watch) return await watch(settings)
  await printLine(await statusNow(settings))
  return 0
}

/** Keeps polling while the node is unreachable. */
async function watch(settings: Settings): Promise<never> {
  for (;;) {
    const url = (await chooseUrl(settings.urls)) ?? settings.url
    const text = await statusNow({ ...settings, url }).catch(
      (error: Error) => `rotunda: ${oneLine(error.message)}`,
    )
    const time = new Date().toISOString().slice(11, 19)
    if (settings.json) await printOrExit(`${text}\n`)
    else if (isInteractive()) await print(`${CLEAR}${time} UTC  ${text}\n`)
    else await printOrExit(`${time} UTC  ${text}\n\n`)
    await sleep(WATCH_MS)
  }
}

async function statusNow({
  url,
  cluster: name,
  timeout: timeoutMs,
  json: asJson,
}: Settings): Promise<string> {
  const answers = await Promise.all([
    ask(url, { method: 'GET', path: '/v1/cluster', timeoutMs }),
    ask(url, { method: 'GET', path: '/v1/cluster/ring', timeoutMs }),
  ])
  const cluster = json<ClusterJson>(answers[0], url, ['members', 'q'])
  if (asJson) return jsonText(cluster)
  // Users with several saved clusters need to see which one this is.
  const which = name === undefined ? '' : `${name} at ${url.origin}\n`
  if (cluster.waitsFor != null) return `${which}Not a member of a cluster yet: ${cluster.waitsFor}`
  const ring = json<RingJson>(answers[1], url, ['members', 'partitions'])
  // Every release sends what the table needs.
  const unsupported = whyUnsupported(cluster)
  if (unsupported !== undefined)
    return `${which}${oneLine(unsupported)}\n\n${memberTable(cluster.members, ring)}`
  const [arrived, warnings] = await Promise.all([
    measureMove(url, cluster, timeoutMs).catch(ignoreFault),
    warningLines(url, cluster).catch(ignoreFault),
  ])
  return which + statusText(cluster, ring, arrived, warnings ?? [unknownLine(['the members'])])
}

/** Large partitions all arrive at the very end, so the pace is measured in bytes. */
async function measureMove(
  url: URL,
  first: ClusterJson,
  timeoutMs: number | undefined,
): Promise<TransferProgress | undefined> {
  const [arrivals, routes] = [new TransferMeter(), new MemberRoutes(url)]
  const look = async (cluster: ClusterJson) =>
    arrivals.look(performance.now(), await bytesAwaited(routes, cluster))
  await look(first)
  for (let pauses = 0; pauses < 2 && arrivals.arrived !== undefined; pauses++) {
    await sleep(PACE_MS)
    await look(
      json<ClusterJson>(await ask(url, { method: 'GET', path: '/v1/cluster', timeoutMs }), url, ['members']),
    )
  }
  return arrivals.arrived
}

/** What only the members themselves know: how others went, bad disks, lost data, wrong clocks and expired values that wait. */
async function warningLines(url: URL, { condition, move, members }: ClusterJson): Promise<string[]> {
  if (condition == null) return []
  const look = await surveyCluster(url, CLOCK_MS)
  if (typeof look === 'string') return []
  const isChanging = move != null || members.some(({ status }) => status === 'leaving')
  // The line on the move says it already.
  const stalls = stalledJobs({ ...look, stalls: look.stalls.filter(({ job }) => job !== 'move') })
  const problems = [
    ...[away, freeSpace, disk, slowDisk, unmeasuredDisk]
      .flatMap((check) => check(look))
      .filter(({ urgency }) => urgency === 'now'),
    ...sickMembers(look),
    ...stalls,
    ...lostData(look),
    ...lostMajority(look),
    ...clocks(look),
    ...expiry(look),
    ...placement(look),
  ].map(({ problem }) => problem)
  const silent = look.members.filter(({ liveness, report }) => liveness === 'up' && report === undefined)
  if (silent.length > 0) problems.push(unknownLine(silent.map(({ name }) => name)))
  return [...(isChanging ? diskLines(look) : []), ...problems, ...keysLines(look)]
}

function unknownLine(names: readonly string[]): string {
  return `No report came from ${joinNames(names)} in time; "rotunda doctor" waits longer`
}

function statusText(
  cluster: ClusterJson,
  ring: RingJson,
  arrived: TransferProgress | undefined,
  warnings: readonly string[],
): string {
  const { members, n, r, w, q, self, pendingHints, transfers, tombstones, reapingStoppedBy } = cluster
  const asked = members.find(({ id }) => id === self)
  const { wire, storage } = cluster.versions
  const settings = `N ${n}, R ${r}, W ${w}, ${q} partitions, wire ${wire}, storage ${storage}`
  const pace = cluster.condition?.pace
  const work = [
    copiesByZone(members, ring),
    pendingHints > 0 && `${count(pendingHints, 'hint')} waiting on ${asked?.name ?? 'this node'}`,
    cluster.condition?.unknownBacklogs.includes('hints') === true &&
      `${asked?.name ?? 'this node'} is still counting its hints`,
    ...processesByHost(members).flatMap(refillLines),
    ...(cluster.move == null ? [] : moveLines(cluster.move, arrived)),
    pace != null && pace.pace !== 'normal' && `Data moves at the pace ${paceText(pace)}`,
    transfers > 0 && `${asked?.name ?? 'this node'} has ${cluster.toHandOver} to transfer`,
    reapingStoppedBy.length > 0 &&
      `${count(tombstones, 'tombstone')}; tombstone GC waits for ${reapingStoppedBy.map(withReason).join(', ')}`,
  ]
  const refused = cluster.refused.map(({ reason }) => `refused: ${reason}`)
  const lines = [
    `${memberCount(members)} as ${asked?.name ?? 'this node'} sees them; ${settings}`,
    ...work.filter((each) => each !== false),
    ...upgradeBlockers(cluster),
    ...sharedAddresses(members).map(
      ({ names, address }) =>
        `${joinNames(names)} tell clients the same address, ${address}: give each its own with --advertise`,
    ),
    ...refused,
    ...warnings,
    ...(cluster.condition?.exposure ?? []).map((sentence) => `unsafe: ${sentence}`),
    '',
    memberTable(members, ring),
  ]
  return lines.join('\n')
}

function memberTable(members: readonly MemberJson[], ring: RingJson): string {
  const owned = partitionsOwned(ring)
  const hosts = processesByHost(members)
  const hasCores = hosts.some((cores) => cores.length > 1)
  const rows = hosts.map((cores) => {
    const [member] = cores
    return [
      member.name,
      member.address,
      member.zone,
      member.weight,
      ...(hasCores ? [cores.length] : []),
      member.replacedBy === undefined ? statusOf(cores) : `replaced by ${member.replacedBy}`,
      conditionOf(cores),
      cores.reduce((sum, { id }) => sum + (owned.get(id) ?? 0), 0),
    ]
  })
  const head = ['NAME', 'ADDRESS', 'ZONE', 'WEIGHT', ...(hasCores ? ['CORES'] : [])]
  return table([...head, 'STATUS', 'LIVENESS', 'PARTITIONS'], rows)
}

function refillLines(cores: readonly [MemberJson, ...MemberJson[]]): string[] {
  const refill = refillOf(cores)
  return refill === undefined ? [] : [`${cores[0].name} is being refilled: ${refillText(refill)}`]
}

/** Removed members stay in the table, so that users see what became of them, but are not counted. */
function memberCount(members: readonly MemberJson[]): string {
  const isMember = ({ name, status }: MemberJson) => status !== 'removed' && !isCoreName(name)
  return count(members.filter(isMember).length, 'member')
}

/** Names the members that keep the cluster from using a newer wire or storage version. */
function upgradeBlockers({ members, versions }: ClusterJson): string[] {
  // A replacement that has not joined yet has no address and no versions.
  const present = members.filter(({ status, address }) => status !== 'removed' && address !== '')
  const wait = (what: 'wire' | 'storage') => {
    const highest = (member: MemberJson) => member.speaks[what][1]
    const best = Math.max(...present.map(highest))
    const behind = present.filter((member) => highest(member) < best).map(({ name }) => name)
    // A member that is down, and too old to link, holds nothing back.
    if (behind.length === 0 || best <= versions[what]) return []
    const verb = behind.length === 1 ? 'speaks' : 'speak'
    return [`${what} version ${best} waits for ${behind.join(', ')}, which ${verb} ${versions[what]} at most`]
  }
  return [...wait('wire'), ...wait('storage')]
}

/** A member is joining or leaving if any of its processes is. */
function statusOf(cores: readonly [MemberJson, ...MemberJson[]]): string {
  if (cores[0].hasLeft) return 'left'
  return (cores.find(({ status }) => status !== 'member') ?? cores[0]).status
}

function conditionOf(cores: readonly [MemberJson, ...MemberJson[]]): string {
  const conditions = new Set(cores.map(condition))
  if (conditions.size === 1) return condition(cores[0])
  return cores.map((core) => `${core.name} ${condition(core)}`).join(', ')
}

function condition({ liveness, incomplete }: MemberJson): string {
  const word = liveness === 'self' ? 'up' : liveness
  return incomplete ? `${word}, rebuilding` : word
}
