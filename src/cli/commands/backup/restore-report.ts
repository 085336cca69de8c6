/** Prints the outcome of a restore: what clients will see, what was left out, and what to run next. */

import { damageText, lossWarnings, type StoredBackup } from '../../../backup/files/stored-backup.js'
import type { RestoreOutcome } from '../../../backup/restore/restore.js'
import { COUNTS, type Counts, NAMED_LEFT_KEYS } from '../../../backup/restore/tally.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import { indexLabel } from '../../../diagnostics/load/usage.js'
import type { RestoreEffect } from '../../../server/restore-effects.js'
import { commandText } from '../../remote/bucket-setup.js'
import { oneLine, printError, printJson, printLine } from '../../terminal.js'
import { count, keysOf } from './progress-bar.js'

type Totals = Required<Counts> & { readonly differ: number }

/** The flags do not say what becomes of keys whose time of deletion is unknown. */
export function leavesUndatedOpen({ writtenAfter, revive, noRevive }: Settings): boolean {
  return writtenAfter !== undefined && !revive && !noRevive
}

export function undatedText(keys: number): string {
  return `the cluster cannot tell whether ${keysOf(keys)} ${keys === 1 ? 'was' : 'were'} deleted before --written-after. Add --no-revive to leave such keys deleted, or --revive to bring them all back`
}

/** Returns exit code 1 if part of the backup was not restored, or the point was not chosen and is from after a loss. */
export async function report(outcome: RestoreOutcome, invocation: Invocation): Promise<number> {
  const { backup, tally, skipped, canTell, properties, indexes } = outcome
  const { json, dryRun, salvage, overwrite, into, at } = invocation.settings
  const afterLoss = lossWarnings(backup)
  const warnings = [
    ...outcome.warnings,
    ...afterLoss,
    ...leftNotes(outcome, invocation.settings),
    ...staleCopyNotes(outcome, invocation),
  ]
  const counts = Object.fromEntries(COUNTS.map((name) => [name, tally.counts[name] ?? 0])) as Required<Counts>
  const totals = { ...counts, differ: counts.returned + counts.changed + counts.removed }
  const damaged = outcome.damaged.map(({ isOurs, ...file }) => ({ ...file, restored: salvage && isOurs }))
  const { ended } = backup.manifest
  if (json)
    await printJson({
      ...totals,
      skipped,
      canTell,
      damaged,
      dryRun,
      ended,
      properties,
      indexes,
      examples: tally.examples.keys,
      leftKeys: tally.examples.left,
      warnings,
    })
  else for (const line of linesOf(outcome, totals, invocation.settings)) await printLine(oneLine(line))
  for (const file of damaged) {
    const what = file.restored
      ? `${keysOf(file.intact)} of it ${file.intact === 1 ? 'was' : 'were'} restored`
      : 'nothing of it was restored; --salvage restores what can be read'
    printError(`${damageText(file)}: ${what}`)
  }
  for (const { bucket, reason } of properties.failed)
    printError(`the properties of ${bucket} were not set: ${reason}`)
  for (const index of indexes.failed)
    printError(`the index on ${indexLabel(index)} was not created: ${index.reason}`)
  const { held, atomic, failed } = totals
  if (failed > 0)
    printError(
      `${keysOf(failed)} could not be written: remove the cause that is named above, and run the same command again`,
    )
  if (held > 0) printError(heldText(held, canTell))
  // Outside a dry run, their tombstones have gone since the command checked.
  const undecided = leavesUndatedOpen(invocation.settings) ? totals.undated : 0
  if (undecided > 0) printError(undatedText(undecided))
  if (atomic > 0)
    printError(
      `${count(atomic)} atomic ${atomic === 1 ? 'key was' : 'keys were'} left out: --atomic writes them too, and spent tokens then come back`,
    )
  if (!overwrite && into === undefined) suggestOverwrite(outcome, totals, invocation)
  for (const warning of warnings) printError(warning)
  if (afterLoss.length > 0 && backup.manifest.series !== undefined && at === undefined) return 1
  const unset = properties.failed.length + indexes.failed.length
  return held + failed + undecided + damaged.length + unset > 0 ? 1 : 0
}

const MEANINGS: Readonly<Record<Exclude<RestoreEffect, 'same'>, string>> = {
  returned: 'come back',
  changed: 'get other values',
  removed: 'go',
  deleted: 'stay deleted',
  newer: 'stay newer',
  expired: 'have expired',
}

function linesOf(
  { backup, tally, properties, indexes }: RestoreOutcome,
  totals: Totals,
  settings: Settings,
): string[] {
  const { keys, differ, removed, same, deleted, newer, expired, notCompared, undated, spared } = totals
  const { dryRun: isDryRun, revive, into } = settings
  const fate = revive ? `These ${isDryRun ? 'would come' : 'came'} back` : 'These stay deleted'
  const unless0 = (amount: number, text: string) => (amount === 0 ? '' : `, ${count(amount)} ${text}`)
  const would = isDryRun ? 'would be ' : ''
  const restored = `${count(differ - removed + notCompared)} ${would}restored${unless0(removed, `${would}deleted`)}`
  const reads = isDryRun ? 'would read differently' : `${differ === 1 ? 'reads' : 'read'} differently now`
  const stay = `${count(deleted)} stay deleted, ${count(newer)} stay newer${unless0(expired, 'have expired')}`
  const examples = Object.entries(MEANINGS).flatMap(([effect, meaning]) => {
    const [amount, some] = [totals[effect as RestoreEffect], tally.examples.keys[effect]!]
    return amount === 0
      ? []
      : `${count(amount)} ${meaning}: ${[...some, ...(amount > some.length ? ['…'] : [])].join(', ')}`
  })
  const [added, changed] = isDryRun ? ['would add', 'change'] : ['has added', 'changed']
  const buckets = [...properties.set.slice(0, 20), ...(properties.set.length > 20 ? ['…'] : [])].join(', ')
  return [
    `${keysOf(keys)} read, ${restored}${unless0(same, 'known already')}`,
    `${keysOf(differ)} ${reads}; ${stay}${unless0(notCompared, 'could not be compared')}`,
    ...(into === undefined
      ? []
      : [
          `The copy ${added} ${keysOf(totals.returned)} to ${into}, and ${changed} ${count(totals.changed)} there`,
        ]),
    ...(undated === 0 ? [] : [`The time of deletion is unknown for ${keysOf(undated)}. ${fate}`]),
    ...(spared === 0 ? [] : [`Not pruned, because written after the restore began: ${keysOf(spared)}`]),
    ...(isDryRun ? examples : []),
    ...(buckets === '' ? [] : [`Properties ${isDryRun ? 'would be' : 'were'} set for: ${buckets}`]),
    ...indexes.created.map(
      (index) => `The index on ${indexLabel(index)} ${isDryRun ? 'would be created' : 'is being built'}`,
    ),
    ...(backup.manifest.series === undefined
      ? []
      : [`From the point that ended at ${backup.manifest.ended}`]),
    ...(isDryRun ? ['Nothing was written: this was a dry run'] : []),
  ]
}

function heldText(held: number, canTell: boolean): string {
  const keys =
    held === 1 ? '1 key was left out: its value' : `${count(held)} keys were left out: their values`
  const why = canTell
    ? 'may have been deleted since the backup started: tombstone GC has since removed tombstones near them'
    : 'may have been deleted since the backup started: no member has been in the cluster long enough to tell'
  return `${keys} ${why}. Nothing of them was written; --allow-reaped restores them too`
}

/** The commands that would bring back what a merge has left deleted or newer. */
function suggestOverwrite({ backup, tally }: RestoreOutcome, totals: Totals, invocation: Invocation): void {
  const { bucket } = invocation.settings
  const buckets = new Map(tally.examples.deletedIn)
  if (buckets.size === 0 && (totals.deleted > 0 || (bucket !== undefined && totals.newer > 0)))
    buckets.set(bucket ?? 'BUCKET', false)
  for (const [name, isAtomic] of buckets) {
    const flags = { '--bucket': name, '--overwrite': true, '--atomic': isAtomic }
    printError(
      `to undo the deletes and writes since the backup: ${restoreCommand(backup, flags, invocation)}`,
    )
  }
}

const SHOWN_LEFT_KEYS = 20

function leftNotes({ backup, tally }: RestoreOutcome, { dryRun, prune }: Settings): string[] {
  const { left = 0 } = tally.counts
  if (left === 0) return []
  const more = left > SHOWN_LEFT_KEYS ? `, … (--json names up to ${count(NAMED_LEFT_KEYS)})` : ''
  const names = tally.examples.left.slice(0, SHOWN_LEFT_KEYS).join(', ')
  const mayPrune = !prune && backup.manifest.directory === undefined
  return [
    `the restore ${dryRun ? 'would not undo' : 'has not undone'} ${keysOf(left)} written since --written-after, for which the backup has no value, or an expired one: ${names}${more}. Check them for bad values${mayPrune ? '. --prune deletes those that the backup lacks, even if they are good' : ''}`,
  ]
}

function staleCopyNotes({ backup, tally, extraKeys }: RestoreOutcome, invocation: Invocation): string[] {
  const { bucket, into, restoreAtomic, dryRun } = invocation.settings
  const stale = (tally.counts.newer ?? 0) + extraKeys
  if (into === undefined || stale === 0) return []
  const how = {
    '--overwrite': true,
    '--prune': extraKeys + (tally.counts.spared ?? 0) > 0,
    '--atomic': restoreAtomic,
  }
  const command = restoreCommand(backup, { '--bucket': bucket, '--into': into, ...how }, invocation)
  return [
    `${into} was not empty, and ${dryRun ? 'would still differ' : 'still differs'} from the backup in ${keysOf(stale)}; to make them equal, run: ${command}`,
  ]
}

/** It names the same point, prefix and cluster. */
function restoreCommand(
  { directory, manifest }: StoredBackup,
  flags: object,
  invocation: Invocation,
): string {
  const same = { '--prefix': invocation.settings.prefix, '--at': manifest.series && manifest.ended }
  return commandText(['restore', directory], { ...flags, ...same }, invocation)
}
