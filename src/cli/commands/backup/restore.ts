/** `rotunda restore DIR`: checks the flags against the backup and the cluster, restores, and prints the outcome. */

import { RANGES } from '../../../backup/files/range-file.js'
import { rowsOfBucket, StoredBackup } from '../../../backup/files/stored-backup.js'
import { isRewrite, Restore, type RestoreOutcome } from '../../../backup/restore/restore.js'
import { tornNote, whyMayTear } from '../../../backup/restore/torn-transactions.js'
import { committedIn, usesTransactions } from '../../../backup/transactions.js'
import { limits } from '../../../common/limits.js'
import { Fault, UsageError } from '../../../config/errors.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import type { CopiedRow } from '../../../formats/backup-rows.js'
import { shownIn } from '../../../server/restore-effects.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import { propertiesCommand, propertiesOf, setAmong, tokenNotes } from '../../remote/bucket-setup.js'
import { HttpMembers } from '../../remote/http-members.js'
import { printError } from '../../terminal.js'
import { recordRecovery } from './cluster-record.js'
import { TERMINAL } from './progress-bar.js'
import { leavesUndatedOpen, report, undatedText } from './restore-report.js'

/** A time may come from another machine's clock. A wrong zone is off by much more. */
const CLOCK_SLACK_MS = 5 * 60_000

export async function restore(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  checkFlags(settings)
  const backup = await StoredBackup.open(operands[0]!, printError, settings.at, settings.salvage)
  let members: HttpMembers | undefined
  let mayContinue = false
  try {
    members = await HttpMembers.find(settings.url)
    checkTimes(backup, settings, members.nowMs)
    await checkBackup(backup, settings)
    const hasTransactions = backup.manifest.transactions !== undefined || (await usesTransactions(members))
    const risk = hasTransactions && !settings.allowTorn ? await whyMayTear(backup, settings) : undefined
    if (risk !== undefined && !settings.dryRun) throw new Fault(`nothing was restored: ${risk}`)
    if (settings.allBuckets) await prepareOverwrite(members, settings)
    const begunMs = members.nowMs
    if (leavesUndatedOpen(settings) && !settings.dryRun) {
      const preview = new Restore(backup, members, { ...settings, dryRun: true, prune: false }, TERMINAL)
      const { undated } = (await preview.run(begunMs)).tally.counts
      if (undated) throw new Fault(`nothing was restored: ${undatedText(undated)}`)
    }
    mayContinue = !settings.dryRun
    const outcome = await new Restore(backup, members, settings, TERMINAL).run(begunMs)
    mayContinue = false
    const warnings = [...outcome.warnings, ...(await setupNotes(outcome, settings))]
    if (hasTransactions && !settings.allowTorn)
      warnings.push(...[risk ?? tornNote(outcome, settings) ?? []].flat())
    const code = await report({ ...outcome, warnings }, invocation)
    const { manifest } = backup
    const isOfAnother = manifest.cluster !== members.clusterId && manifest.directory === undefined
    const isOfAll = settings.bucket === undefined && (!settings.overwrite || settings.restoreAtomic)
    if (isOfAnother && isOfAll && !settings.dryRun)
      await recordRecovery(members, manifest, settings, code === 0)
    return code
  } finally {
    members?.close()
    if (!mayContinue) backup.close()
  }
}

/** Finishes committed transactions, whose new keys no listing of --prune would show yet. Throws Fault. */
async function prepareOverwrite(members: HttpMembers, { restoreAtomic, dryRun }: Settings): Promise<void> {
  if (members.wire < WIRE_NEEDED.transactions)
    throw new Fault('nothing was restored: --all-buckets works only once all members run 0.12.0 or later')
  if (restoreAtomic && !dryRun) for await (const _finished of committedIn(members));
}

/** A bucket that has properties keeps them, and tokens go by its name. */
async function setupNotes({ backup, properties }: RestoreOutcome, settings: Settings): Promise<string[]> {
  const { bucket, into = bucket, url } = settings
  if (!isRewrite(settings) || bucket === undefined || into === undefined) return []
  const notes = into === bucket ? [] : await tokenNotes(bucket, into, settings)
  const { buckets } = backup.manifest
  if (buckets === undefined || properties.set.length + properties.failed.length > 0) return notes
  const saved = setAmong(buckets.find((one) => one.bucket === bucket)?.properties ?? {})
  const present = await propertiesOf(into, url)
  if (JSON.stringify(present) === JSON.stringify(saved)) return notes
  return [
    `${into} keeps its own properties; to give it those in the backup, run: ${propertiesCommand(into, saved, url)}`,
    ...notes,
  ]
}

function checkFlags(settings: Settings): void {
  const { bucket, prefix, overwrite, into, prune, writtenAfter, revive, noRevive, allowReaped, salvage } =
    settings
  const needs = (other: string, flags: Record<string, unknown>) => {
    const flag = Object.keys(flags).find((name) => flags[name] !== undefined && flags[name] !== false)
    if (flag !== undefined) throw new UsageError(`--${flag} needs --${other}`)
  }
  if (!overwrite) needs('overwrite', { prune, 'written-after': writtenAfter })
  if (writtenAfter === undefined) needs('written-after', { revive, 'no-revive': noRevive })
  if (revive && noRevive) throw new UsageError('give only one of --revive and --no-revive')
  const { allBuckets } = settings
  if (allBuckets && bucket !== undefined) throw new UsageError('give only one of --bucket and --all-buckets')
  if (!overwrite) needs('overwrite', { 'all-buckets': allBuckets })
  if (bucket === undefined && !allBuckets) needs('bucket or --all-buckets', { overwrite })
  if (bucket === undefined) needs('bucket', { into, prefix })
  if (into !== undefined && into === bucket) throw new UsageError('--into names another bucket than --bucket')
  // An unset shell variable must not choose the whole bucket.
  if (prefix === '') throw new UsageError('--prefix is empty; leave it out to restore all keys of the bucket')
  if (Buffer.byteLength(prefix ?? '') > limits.keyBytes)
    throw new UsageError(`--prefix has at most ${limits.keyBytes} bytes`)
  if (allowReaped && isRewrite(settings))
    throw new UsageError(
      '--allow-reaped is for a merge: --overwrite and --into bring deleted keys back anyway',
    )
  if (prune && salvage)
    throw new UsageError('--prune would delete the keys that --salvage cannot read: give only one')
}

/** Refuses times that would choose a point with the mistake in it, and still end with success. */
function checkTimes({ manifest }: StoredBackup, settings: Settings, clusterMs: number): void {
  const { at, writtenAfter, overwrite } = settings
  const nowMs = Math.max(Date.now(), clusterMs)
  const isAhead = (time?: string) =>
    overwrite && time !== undefined && Date.parse(time) > nowMs + CLOCK_SLACK_MS
  const future = `is in the future, for it is now ${new Date(nowMs).toISOString()}: give a local time with its zone, such as +02:00, instead of Z`
  if (isAhead(at)) throw new UsageError(`--at ${at} ${future}`)
  if (isAhead(writtenAfter)) throw new UsageError(`--written-after ${writtenAfter} ${future}`)
  const { series, begun, ended } = manifest
  if (at !== undefined || writtenAfter === undefined || (ended ?? begun) <= writtenAfter) return
  const advice =
    series === undefined
      ? `take an earlier backup, or add --at ${ended ?? begun} to use this one all the same`
      : `add --at ${writtenAfter} for the last point without them`
  throw new UsageError(`the backup ended after --written-after, so it may hold the bad writes: ${advice}`)
}

/** Throws Fault before anything is written, if the flags make no sense for this backup. */
async function checkBackup(backup: StoredBackup, settings: Settings): Promise<void> {
  const { bucket, prune } = settings
  const { directory, manifest } = backup
  if (prune && manifest.directory !== undefined)
    throw new Fault(
      `${directory} has only the keys of the members that it was read from, so --prune would delete those of the others`,
    )
  if (bucket === undefined) return
  // --prune has work under a prefix that the backup lacks, and a merge may be meant for properties or indexes alone.
  const prefix = prune ? undefined : settings.prefix
  const described = [...(manifest.buckets ?? []), ...(manifest.indexes ?? [])]
  if (!isRewrite(settings) && prefix === undefined && described.some((one) => one.bucket === bucket)) return
  const tests = [false, true].map((isAtomic) => rowsOfBucket(bucket, prefix, isAtomic))
  // A point from just after a clear has the bucket's tombstones, which only a merge can use. Expired values count.
  const isOfUse = (row: CopiedRow) =>
    tests.some((test) => test(row)) && (!isRewrite(settings) || shownIn(row.object, 0, false).length > 0)
  for (let range = 0; range < RANGES; range++)
    for await (const page of backup.rows(range, true)) if (page.some(isOfUse)) return
  const [which, flags] =
    prefix === undefined ? ['', '--bucket'] : [` that begins with ${prefix}`, '--bucket and --prefix']
  throw new Fault(
    `no key of the bucket ${bucket}${which} can be read from the backup that ended at ${manifest.ended}: check ${flags}, and see "rotunda backups ${directory} --verify" for earlier points and damage`,
  )
}
