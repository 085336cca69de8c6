/**
 * `rotunda restore DIR`: reads a backup range by range, and hands the chosen rows to one of two targets. A merge
 * (merge-target.ts) loses nothing newer. With --overwrite or --into the rows become new writes (overwrite-target.ts).
 */

import { limits } from '../../../common/limits.js'
import { Fault, UsageError } from '../../../config/errors.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import type { SavedBucket } from '../../../protocol/backup/bucket-list.js'
import { shownIn } from '../../../server/restore-effects.js'
import type { CopiedRow } from '../../../wire/backup-rows.js'
import { forEachConcurrently } from '../../concurrency.js'
import { printError } from '../../terminal.js'
import { propertiesIn, restoreProperties } from './bucket-properties.js'
import { recordRecovery } from './cluster-record.js'
import { Members } from './members.js'
import { BATCH_MS, MergeTarget, type RestoreTarget } from './merge-target.js'
import { OverwriteTarget } from './overwrite-target.js'
import { ProgressBar } from './progress-bar.js'
import { RANGES } from './range-file.js'
import { MAX_PAUSE_MS } from './readers.js'
import { RestoreProgress } from './restore-progress.js'
import { Examples, type RestoreOutcome, report, Tally } from './restore-report.js'
import { inFullPages, type Page, type Pages } from './sorted-rows.js'
import { type DamagedFile, rowsOfBucket, StoredBackup } from './stored-backup.js'

/** Ranges in flight, so that reading files overlaps with requests. */
const CONCURRENCY = 6
/** Without a terminal, progress is a line at this interval. */
const LOG_EVERY_MS = 30_000
/** A time may come from another machine's clock. A wrong zone is off by much more. */
const CLOCK_SLACK_MS = 5 * 60_000

export async function restore(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  checkFlags(settings)
  const backup = await StoredBackup.open(operands[0]!, settings.at, settings.salvage)
  let members: Members | undefined
  let mayContinue = false
  try {
    members = await Members.find(settings.url)
    const begunMs = members.nowMs
    checkTimes(backup, settings, begunMs)
    await checkBackup(backup, settings)
    checkReleases(members, settings)
    mayContinue = !settings.dryRun
    const outcome = await new Restore(backup, members, settings).run(begunMs)
    mayContinue = false
    const code = await report(outcome, invocation)
    const { manifest } = backup
    const isOfAnother = manifest.cluster !== members.clusterId && manifest.directory === undefined
    if (isOfAnother && settings.bucket === undefined && !settings.dryRun)
      await recordRecovery(members, manifest, settings, code === 0)
    return code
  } finally {
    members?.close()
    if (!mayContinue) backup.close()
  }
}

function checkReleases(members: Members, settings: Settings): void {
  if (!members.isUpgraded && (isRewrite(settings) || settings.dryRun))
    throw new Fault(
      '--overwrite, --into and --dry-run need release 0.3.0 on every member: upgrade them first',
    )
  if (!members.supportsRecovery && settings.noRevive)
    throw new Fault('--no-revive needs release 0.4.0 on every member: upgrade them first')
}

function isRewrite({ overwrite, into }: Settings): boolean {
  return overwrite || into !== undefined
}

function checkFlags(settings: Settings): void {
  const { bucket, prefix, overwrite, into, prune, writtenAfter, allowReaped, salvage } = settings
  const needs = (other: string, flags: Record<string, unknown>) => {
    const flag = Object.keys(flags).find((name) => flags[name] !== undefined && flags[name] !== false)
    if (flag !== undefined) throw new UsageError(`--${flag} needs --${other}`)
  }
  if (!overwrite) needs('overwrite', { prune, 'written-after': writtenAfter })
  if (writtenAfter === undefined) needs('written-after', { 'no-revive': settings.noRevive })
  if (bucket === undefined) needs('bucket', { overwrite, into, prefix })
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
  // It only spares keys, so the run does no harm.
  if (isAhead(writtenAfter)) printError(`--written-after ${writtenAfter} ${future}`)
  if (at === undefined && manifest.series !== undefined && manifest.begun > (writtenAfter ?? manifest.begun))
    throw new UsageError(
      `the newest point began at ${manifest.begun}, so it holds writes after --written-after: add --at ${writtenAfter} for the last point without them`,
    )
}

/** Throws Fault before anything is written, if the flags make no sense for this backup. */
async function checkBackup(backup: StoredBackup, settings: Settings): Promise<void> {
  const { bucket, prune } = settings
  const { directory, manifest } = backup
  if (prune && manifest.directory !== undefined)
    throw new Fault(
      `${directory} has the keys of one member only, so --prune would delete those of the others`,
    )
  if (bucket === undefined) return
  // --prune has work under a prefix that the backup lacks, and a merge may be meant for the properties alone.
  const prefix = prune ? undefined : settings.prefix
  if (!isRewrite(settings) && prefix === undefined && manifest.buckets?.some((one) => one.bucket === bucket))
    return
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

class Restore {
  readonly #backup: StoredBackup
  readonly #members: Members
  readonly #settings: Settings
  readonly #tally = new Tally(new Examples())
  readonly #damaged: DamagedFile[] = []
  readonly #isChosen: (row: CopiedRow) => boolean
  #floor: Promise<void> | undefined
  /** A salvage has read layers below a damaged one. */
  #hasOlderRows = false

  constructor(backup: StoredBackup, members: Members, settings: Settings) {
    this.#backup = backup
    this.#members = members
    this.#settings = settings
    const { bucket, prefix } = settings
    const tests =
      bucket === undefined ? [() => true] : [false, true].map((is) => rowsOfBucket(bucket, prefix, is))
    this.#isChosen = (row) => tests.some((test) => test(row))
  }

  /** `begunMs`: when the command began, by the cluster's time. */
  async run(begunMs: number): Promise<RestoreOutcome> {
    const [backup, members, settings, tally] = [this.#backup, this.#members, this.#settings, this.#tally]
    const { bucket, overwrite, prune, restoreAtomic, dryRun, writtenAfter } = settings
    // Properties come first: they decide how the restored keys read.
    const saved = this.#savedBuckets()
    const present = await propertiesIn(members)
    const properties = await restoreProperties(members, saved, present, dryRun)
    const buckets = [...(present ?? []), ...saved.filter((one) => properties.set.includes(one.bucket))]
    const rewrite = isRewrite(settings) ? new OverwriteTarget(members, backup, settings) : undefined
    const target =
      rewrite ?? (await MergeTarget.find({ members, manifest: backup.manifest, settings, buckets }))
    const hidden = overwrite ? await rewrite?.hiddenWrites() : undefined
    const warnings = hidden === undefined ? [] : [hidden]
    const { ended } = backup.manifest
    if (writtenAfter !== undefined && ended !== null && ended > writtenAfter)
      warnings.push(
        `the backup ended at ${ended}, after --written-after: bad writes that it holds are not taken back`,
      )
    if (writtenAfter !== undefined && !members.supportsRecovery)
      warnings.push(
        'a member runs a release before 0.4.0, so keys whose time of deletion is unknown come back without being counted apart',
      )
    if (bucket === undefined) await this.#raiseFloor()
    const progress = await this.#progress(begunMs)
    const done = progress.earlier
    const then = overwrite ? ', and are checked again at the end' : ''
    if (done.size > 0)
      printError(`continuing where it stopped: ${done.size} of ${RANGES} ranges are done${then}`)
    // The bad writes may have gone on after the interrupted run, so an overwrite skips nothing.
    const skipped = overwrite ? 0 : done.size
    const ranges = [...Array(RANGES).keys()].sort(
      (one, other) => Number(done.has(one)) - Number(done.has(other)),
    )
    const bar = new ProgressBar(dryRun ? 'Dry run' : 'Restore', RANGES + Number(prune), LOG_EVERY_MS)
    try {
      await forEachConcurrently(ranges, CONCURRENCY, async (range) => {
        const earlier = overwrite ? undefined : done.get(range)
        // `keys` and `written` tell the work of this run.
        if (earlier === undefined) await this.#range(range, target, progress, bar)
        else tally.addAll({ ...earlier, keys: 0, written: 0, known: 0 })
        bar.step()
      })
      if (prune && this.#damaged.length > 0)
        warnings.push('nothing was pruned, because the backup is damaged')
      else if (prune) {
        for (const isAtomic of restoreAtomic ? [false, true] : [false])
          await rewrite?.prune(isAtomic, progress.begunMs, tally)
        const { absent } = backup.manifest
        const lacks = absent.length > 0 ? `only ${absent.join(', ')} held` : 'was lost'
        if (rewrite?.sparesOlderKeys)
          warnings.push(
            `the backup lacks what ${lacks}, so keys that are older than the backup were not pruned`,
          )
      }
      if (this.#hasOlderRows)
        warnings.push('keys whose later changes are in a damaged file may be as in an earlier point')
    } finally {
      bar.stop()
      await progress.flush()
    }
    await progress.remove()
    return { backup, tally, skipped, canTell: target.canTell, damaged: this.#damaged, properties, warnings }
  }

  #savedBuckets(): readonly SavedBucket[] {
    const { bucket, into = bucket } = this.#settings
    const { buckets = [] } = this.#backup.manifest
    return into === undefined
      ? buckets
      : buckets.flatMap((one) => (one.bucket === bucket ? { ...one, bucket: into } : []))
  }

  async #progress(begunMs: number): Promise<RestoreProgress> {
    const { dryRun, allowReaped, bucket, prefix, into, overwrite, writtenAfter, restoreAtomic } =
      this.#settings
    if (dryRun) return new RestoreProgress(begunMs)
    const what = {
      cluster: this.#members.clusterId,
      allowReaped,
      bucket,
      prefix,
      into,
      overwrite,
      writtenAfter,
      restoreAtomic,
    }
    return RestoreProgress.load(this.#backup, what, MAX_PAUSE_MS, begunMs)
  }

  async #range(
    range: number,
    target: RestoreTarget,
    progress: RestoreProgress,
    bar: ProgressBar,
  ): Promise<void> {
    const { salvage, overwrite } = this.#settings
    // Verify all its files before restoring any of them.
    let lastDamaged = -1
    for (const [index, layer] of this.#backup.layers(range).entries()) {
      const damaged = await this.#backup.check(layer)
      if (damaged === undefined) continue
      this.#damaged.push(damaged)
      lastDamaged = index
    }
    const isDamaged = lastDamaged >= 0
    if (isDamaged && !salvage) return
    // Rows below a damaged layer may be out of date. A merge can use them, but they must not replace newer values.
    const firstLayer = overwrite ? Math.max(0, lastDamaged) : 0
    this.#hasOlderRows ||= firstLayer < lastDamaged
    const pages = this.#backup.rows(range, salvage, firstLayer)
    const tally = new Tally(this.#tally.examples)
    for await (const rows of inFullPages(this.#chosen(pages, tally, bar))) {
      if (rows.some(({ rowKey }) => isAtomicRowKey(rowKey))) await this.#raiseFloor()
      await target.restore(rows, tally)
    }
    this.#tally.addAll(tally.counts)
    // A later run must come back for what was left out, and report it again.
    const { unsupported = 0, failed = 0 } = tally.counts
    if (!isDamaged && unsupported + failed === 0) progress.done(range, tally.counts)
  }

  async *#chosen(pages: Pages, tally: Tally, bar: ProgressBar): AsyncGenerator<Page> {
    const settings = this.#settings
    const isUnasked = isRewrite(settings) && !settings.restoreAtomic
    // An older build would take atomic keys for plain ones.
    const takesAtomic = !isUnasked && this.#members.supportsAtomicKeys
    for await (const page of pages) {
      const chosen = page.filter(this.#isChosen)
      const rows = takesAtomic ? chosen : chosen.filter(({ rowKey }) => !isAtomicRowKey(rowKey))
      tally.add('keys', chosen.length)
      tally.add(isUnasked ? 'atomic' : 'unsupported', chosen.length - rows.length)
      bar.read(
        chosen.length,
        chosen.reduce((sum, { object }) => sum + object.length, 0),
      )
      yield rows
    }
  }

  /** Keeps the versions of atomic keys growing, also of those that the backup's cluster had forgotten. */
  async #raiseFloor(): Promise<void> {
    const { atomicFloor } = this.#backup.manifest
    if (atomicFloor === undefined || this.#settings.dryRun || !this.#members.supportsAtomicKeys) return
    this.#floor ??= this.#members
      .askAny({
        method: 'POST',
        path: '/v1/cluster/restore',
        query: { floor: String(atomicFloor), timeout: String(BATCH_MS) },
        headers: { 'Content-Type': 'application/octet-stream' },
        body: new Uint8Array(0),
        timeoutMs: BATCH_MS,
      })
      .then(() => {})
    await this.#floor
  }
}
