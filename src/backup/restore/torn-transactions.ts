/** Tells when a restore may leave parts of transactions. Ask only if the backup's cluster or this one has used any. */

import type { Settings } from '../../config/settings.js'
import { isAtomicRowKey } from '../../protocol/atomic/key-space.js'
import { RANGES } from '../files/range-file.js'
import { rowsOfBucket, type StoredBackup } from '../files/stored-backup.js'
import type { RestoreOutcome } from './restore.js'

const WHOLE = '--all-buckets --overwrite --atomic --prune'

/** A copy into another bucket changes no key of a transaction. */
function writesAtomicKeys({ into, overwrite, restoreAtomic }: Settings): boolean {
  return into === undefined && (restoreAtomic || !overwrite)
}

/** Why these flags need --allow-torn, and what to do instead. Undefined if they do not. */
export async function whyMayTear(backup: StoredBackup, settings: Settings): Promise<string | undefined> {
  const { bucket, overwrite, prune, writtenAfter } = settings
  const { transactions, ended } = backup.manifest
  if (!writesAtomicKeys(settings)) return undefined
  const isPartial = transactions === 'partial'
  const isSome = bucket !== undefined || writtenAfter !== undefined
  if (!isPartial && !isSome && (prune || !overwrite)) return undefined
  if (!prune && !(await hasAtomicKeys(backup, settings))) return undefined
  const orFlag = 'or add --allow-torn and repair them afterwards'
  if (isPartial && ended === null)
    return `the backup is unfinished, so it may hold parts of transactions. Take a finished one, ${orFlag}`
  if (isPartial)
    return `the backup is of too few data directories, or of an outdated one, so it may hold parts of transactions. Make one with --data for each stopped member, ${orFlag}`
  if (!isSome)
    return `without --prune, keys that later transactions have created would stay, and their other writes would not. Add --prune, ${orFlag}`
  const whole = overwrite ? `Take all keys back with ${WHOLE}` : 'Restore all buckets'
  return `the cluster has used transactions, and a restore of only some atomic keys may leave parts of them. ${whole}, look at the old values with --into, ${orFlag}`
}

async function hasAtomicKeys(backup: StoredBackup, { bucket, prefix }: Settings): Promise<boolean> {
  const isChosen = bucket === undefined ? undefined : rowsOfBucket(bucket, prefix, true)
  for (let range = 0; range < RANGES; range++)
    for await (const page of backup.rows(range, true))
      if (page.some((row) => isAtomicRowKey(row.rowKey) && (isChosen?.(row) ?? true))) return true
  return false
}

/** A warning if a restore has written some atomic keys, and left others as they were. */
export function tornNote({ tally, damaged }: RestoreOutcome, settings: Settings): string | undefined {
  const effects = tally.examples.atomicEffects
  const { held = 0, failed = 0, notCompared = 0 } = tally.counts
  const hasWritten =
    notCompared > 0 || (['returned', 'changed', 'removed'] as const).some((one) => effects.has(one))
  const hasLeft = effects.has('newer') || effects.has('deleted') || held + failed + damaged.length > 0
  if (!writesAtomicKeys(settings) || !hasWritten || !hasLeft) return undefined
  return `warning: some atomic keys ${settings.dryRun ? 'would' : 'now'} read as in the backup and others not, so transactions may be torn. ${WHOLE} takes all keys back to an intact backup, while no client writes`
}
