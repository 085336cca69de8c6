/** Words the loss of partitions: before a removal, after it, and until a loss of any cause is acknowledged. */
import type {
  ConditionJson,
  LossJson,
  MajorityLossJson,
  PartitionShareJson,
  RecordedLoss,
} from '../../common/status/cluster-json.js'
import { share } from '../../common/status/loss-forecast.js'
import { joinNames } from '../../common/status/wording.js'
import type { Check } from '../finding.js'
import type { Survey } from '../survey.js'
import { timeText } from './replicas.js'

/** What removing or replacing `name` would cost atomic keys. */
export function majorityRiskText(name: string, { partitions, of, joining }: MajorityLossJson): string {
  if (joining) return `No partition has moved to ${name} yet, so no write is lost.`
  return `Without ${name}, the atomic keys of ${share(partitions, of)} lose the majority of their owners: their latest writes may be lost, and a lock may be granted twice.`
}

/** The same for a plan. */
export function majorityLossForecast(name: string, loss: MajorityLossJson): string {
  return `${majorityRiskText(name, loss)} This needs --force.`
}

/** The answer to a removal has neither a cause nor members. */
export function lossText({
  name,
  cause = 'removal',
  members = [name],
  partitions,
  of,
}: Omit<RecordedLoss, 'id' | 'atMs'>): string {
  const which = share(partitions, of)
  if (cause === 'damage')
    return `Data may be lost: every copy of ${which} on ${joinNames(members)} had lost rows, and some of these keys may be missing or outdated`
  const what =
    cause === 'removal' ? `the removal of ${name}` : `the loss of the data of ${joinNames(members)}`
  return `Data is lost: ${what} left ${which} without any copy, and these keys read as missing`
}

/** Backups that were taken after the loss, at `atMs`, lack the lost keys. */
export function wayBackText(name: string, atMs?: number): string {
  const [at, hint] =
    atMs === undefined
      ? ['TIME', ', with the time that rotunda doctor gives']
      : [new Date(atMs).toISOString(), '']
  return `Restore the last backup from before the loss: rotunda restore DIR --at ${at} --allow-reaped${hint}. If an old disk has survived, run "rotunda backup --data OLD OUT" and "rotunda restore OUT --allow-reaped" (docs/operate/data-loss.md#losing-every-copy). Then: rotunda acknowledge-loss ${name}`
}

/** Equal for the reports of one loss. */
export function lossKey({ id, cause = 'removal' }: RecordedLoss): string {
  return cause === 'removal' ? id : cause
}

/** Joins what members report: each loss at its largest and earliest, because a member may have heard only in part. */
export function openLosses(reported: readonly LossJson[]): LossJson[] {
  const losses = new Map<string, LossJson>()
  for (const loss of reported.toSorted((one, other) => one.partitions / one.of - other.partitions / other.of))
    losses.set(lossKey(loss), {
      ...loss,
      atMs: Math.min(loss.atMs, losses.get(lossKey(loss))?.atMs ?? loss.atMs),
    })
  return [...losses.values()]
}

export const lostData: Check = ({ members }) =>
  openLosses(members.flatMap(({ report }) => report?.condition.losses ?? [])).map((loss) => ({
    urgency: 'now',
    members: loss.members,
    problem: `${lossText(loss)} since ${timeText(new Date(loss.atMs).toISOString())}`,
    remedy: wayBackText(loss.name, loss.atMs),
  }))

/** The largest report, if any: a member may have heard only in part. */
export function largestOf<Share extends PartitionShareJson>(
  { members }: Survey,
  pick: (condition: ConditionJson) => Share | null | undefined,
): Share[] {
  return members
    .flatMap(({ report }) => (report && pick(report.condition)) ?? [])
    .sort((one, other) => other.partitions / other.of - one.partitions / one.of)
    .slice(0, 1)
}

export const lostMajority: Check = (survey) => {
  const hasAtomicKeys = survey.members.some(({ report }) => report?.condition.atomic != null)
  const atomic = hasAtomicKeys
    ? '. An atomic counter may have gone back, and a held lock may be granted again'
    : ''
  return largestOf(survey, ({ majorityLoss }) => majorityLoss).map(
    ({ name, members, partitions, of, atMs }) => ({
      urgency: 'now',
      members,
      problem: `Acknowledged writes may be lost: most owners of ${share(partitions, of)} lost their data before ${timeText(new Date(atMs).toISOString())}, and with it the writes that the others had missed${atomic}`,
      remedy: `Was another member down or cut off before? Check or repeat the writes since then (docs/operate/data-loss.md#losing-most-copies). Then: rotunda acknowledge-loss ${name}`,
    }),
  )
}

export const unsyncedWrites: Check = (survey) =>
  largestOf(survey, ({ unsyncedLoss }) => unsyncedLoss).map(({ name, members, partitions, of, atMs }) => ({
    urgency: 'soon',
    members,
    problem: `Acknowledged writes may be missing: owners of ${share(partitions, of)} went down before their last writes were on a disk that is left, as in a power cut. They were back at ${timeText(new Date(atMs).toISOString())}`,
    remedy: `Have your applications check or repeat the writes and deletes of the last minute before the outage. --durability fsync prevents this. Then: rotunda acknowledge-loss ${name}`,
  }))
