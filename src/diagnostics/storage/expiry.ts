/** The check of expired values that stay on the disks, and of the keys that they leave while a member is away. */

import { limits } from '../../common/limits.js'
import type { ConditionJson, ExpiryJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { bytesText, count, duration } from '../amounts.js'
import type { Check, Finding } from '../finding.js'
import { processesByHost, withReason } from '../members.js'
import type { SurveyedMember } from '../survey.js'

const HOUR_SECONDS = 3_600
const DAY_SECONDS = 24 * HOUR_SECONDS
/** A disk that is full within a long weekend cannot wait for working hours. */
const SOON_SECONDS = 4 * DAY_SECONDS
/** Fewer overdue keys are no backlog: they were busy, or their expiry is in doubt after a start. */
const BEHIND_KEYS = 1_000

/** What waits on one host, whose processes share a disk. */
interface Backlog extends ExpiryJson {
  readonly name: string
  readonly tombstones: number
  /** Infinity if it does not grow. */
  readonly fullInSeconds: number
}

/** Every host has a backlog for the same reason, so one finding names the host that is worst off. */
export const expiry: Check = ({ members }) => {
  const backlogs = processesByHost(members)
    .flatMap(backlogOf)
    .sort((one, other) => other.bytes - one.bytes)
    .sort(
      (one, other) =>
        Number(one.fullInSeconds > other.fullInSeconds) - Number(one.fullInSeconds < other.fullInSeconds),
    )
  const stopped = backlogs.find(({ waitsFor }) => waitsFor.length > 0)
  if (stopped !== undefined) return [stoppedFinding(stopped)]
  const behind = backlogs.find(({ keys }) => keys >= BEHIND_KEYS)
  if (behind !== undefined) return [behindFinding(behind)]
  const partial = backlogs.find(({ leftOut, tombstones }) => leftOut.length > 0 && tombstones > 0)
  return partial === undefined ? [] : [partialFinding(partial)]
}

/** Seconds until this growth has used the space above the floor; Infinity if it does not grow or the space is unknown. */
function secondsUntilFull(
  { freeBytes, floorBytes }: ConditionJson['storage'],
  bytesPerSecond: number,
): number {
  if (freeBytes === null || bytesPerSecond <= 0) return Number.POSITIVE_INFINITY
  return Math.max(0, freeBytes - floorBytes) / bytesPerSecond
}

function backlogOf(processes: readonly [SurveyedMember, ...SurveyedMember[]]): Backlog[] {
  const reports = processes.flatMap(({ report }) => {
    if (report?.condition.expiry == null) return []
    return { ...report.condition.expiry, storage: report.condition.storage, tombstones: report.tombstones }
  })
  const [first] = reports
  if (first === undefined) return []
  const sum = (field: 'keys' | 'bytes' | 'tombstones' | 'growthBytesPerHour') =>
    reports.reduce((total, report) => total + report[field], 0)
  return [
    {
      name: processes[0].name,
      keys: sum('keys'),
      bytes: sum('bytes'),
      tombstones: sum('tombstones'),
      growthBytesPerHour: sum('growthBytesPerHour'),
      waitsFor: reports.flatMap(({ waitsFor }) => waitsFor),
      leftOut: reports.flatMap(({ leftOut }) => leftOut),
      fullInSeconds: secondsUntilFull(first.storage, sum('growthBytesPerHour') / HOUR_SECONDS),
    },
  ]
}

function stoppedFinding(backlog: Backlog): Finding {
  const { waitsFor } = backlog
  const remedy = waitsFor.every(({ reason }) => reason === 'clock')
    ? 'Set its clock, and run NTP on its machine'
    : 'Bring the members back, or remove those that are gone for good'
  return findingOf(backlog, `expired values wait for ${namesOf(waitsFor)}: ${amountOf(backlog)}`, remedy)
}

function behindFinding(backlog: Backlog): Finding {
  const remedy = 'It catches up by itself after an outage. If it keeps growing, add a node'
  return findingOf(backlog, `the removal of expired values is behind: ${amountOf(backlog)}`, remedy)
}

function partialFinding(backlog: Backlog): Finding {
  const { name, leftOut, tombstones } = backlog
  const least = tombstones >= limits.tombstones ? 'at least ' : ''
  const held = `: ${name} holds ${least}${count(tombstones, 'key')} without a value`
  const [members, them] =
    new Set(leftOut.map((one) => one.name)).size > 1 ? ['members', 'them'] : ['member', 'it']
  const problem = `expired values are removed without ${namesOf(leftOut)}, but their keys wait for ${them}${held}`
  return findingOf(backlog, problem, `Bring the ${members} back, or replace ${them}, before the disk is full`)
}

function findingOf(
  { name, growthBytesPerHour, fullInSeconds }: Backlog,
  problem: string,
  remedy: string,
): Finding {
  const growth = growthBytesPerHour > 0 ? `, growing by ${bytesText(growthBytesPerHour)} an hour` : ''
  const full = Number.isFinite(fullInSeconds)
    ? `; the disk of ${name} is full in ${spanOf(fullInSeconds)}`
    : ''
  return {
    urgency: fullInSeconds < SOON_SECONDS ? 'soon' : 'later',
    members: [name],
    problem: `${problem}${growth}${full}`,
    remedy: `${remedy}: docs/reference/deleted-data.md#how-values-leave-the-disks`,
  }
}

function amountOf({ name, keys, bytes }: Backlog): string {
  return `${name} holds about ${bytesText(bytes)} in ${count(keys, 'key')}`
}

function namesOf(members: ExpiryJson['waitsFor']): string {
  return joinNames([...new Set(members.map(withReason))])
}

function spanOf(seconds: number): string {
  if (seconds > 365 * DAY_SECONDS) return 'more than a year'
  return `about ${seconds < 2 * DAY_SECONDS ? duration(seconds) : `${Math.round(seconds / DAY_SECONDS)} days`}`
}
