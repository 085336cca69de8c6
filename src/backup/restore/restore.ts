/**
 * Reads a backup range by range, and hands the chosen rows to one of two targets. A merge
 * (merge-target.ts) loses nothing newer. With --overwrite or --into the rows become new writes (overwrite-target.ts).
 */

import { forEachConcurrently } from '../../common/concurrency.js'
import type { IndexDefinitionJson } from '../../common/status/cluster-json.js'
import type { Settings } from '../../config/settings.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { isAtomicRowKey } from '../../protocol/atomic/key-space.js'
import type { SavedBucket } from '../../protocol/backups/bucket-list.js'
import { propertiesIn, type RestoredProperties, restoreProperties } from '../bucket-properties.js'
import { RANGES } from '../files/range-file.js'
import { MAX_PAUSE_MS } from '../files/readers.js'
import { type DamagedFile, rowsOfBucket, type StoredBackup } from '../files/stored-backup.js'
import { type RestoredIndexes, restoreIndexes } from '../indexes.js'
import type { Members } from '../members.js'
import type { Output, Progress } from '../output.js'
import { inFullPages, type Page, type Pages } from '../sorted-rows.js'
import { MergeTarget, type RestoreTarget, rowsRequest } from './merge-target.js'
import { MisplacedRows } from './misplaced-rows.js'
import { OverwriteTarget } from './overwrite-target.js'
import { RestoreProgress } from './restore-progress.js'
import { Examples, Tally } from './tally.js'

/** Ranges in flight, so that reading files overlaps with requests. */
const CONCURRENCY = 6
/** Without a terminal, progress is a line at this interval. */
const LOG_EVERY_MS = 30_000

export interface RestoreOutcome {
  readonly backup: StoredBackup
  readonly tally: Tally
  /** Ranges that an earlier run had done. */
  readonly skipped: number
  /** Keys that the bucket of --into keeps, although the backup lacks them. */
  readonly extraKeys: number
  /** A member could tell what may have been deleted since. */
  readonly canTell: boolean
  readonly damaged: readonly DamagedFile[]
  readonly properties: RestoredProperties
  readonly indexes: RestoredIndexes
  readonly warnings: readonly string[]
}

/** True if the rows become new writes instead of being merged. */
export function isRewrite({ overwrite, into }: Settings): boolean {
  return overwrite || into !== undefined
}

export class Restore {
  readonly #backup: StoredBackup
  readonly #members: Members
  readonly #settings: Settings
  readonly #output: Output
  readonly #tally = new Tally(new Examples())
  readonly #damaged: DamagedFile[] = []
  readonly #isChosen: (row: CopiedRow) => boolean
  readonly #misplaced: MisplacedRows
  #floor: Promise<unknown> | undefined
  /** A salvage has read layers below a damaged one. */
  #hasOlderRows = false

  constructor(backup: StoredBackup, members: Members, settings: Settings, output: Output) {
    this.#backup = backup
    this.#members = members
    this.#settings = settings
    this.#output = output
    this.#misplaced = new MisplacedRows(members)
    const { bucket, prefix } = settings
    const tests =
      bucket === undefined ? [() => true] : [false, true].map((is) => rowsOfBucket(bucket, prefix, is))
    this.#isChosen = (row) => tests.some((test) => test(row))
  }

  /** `begunMs`: when the command began, by the cluster's time. */
  async run(begunMs: number): Promise<RestoreOutcome> {
    const [backup, members, settings, tally] = [this.#backup, this.#members, this.#settings, this.#tally]
    const { bucket, overwrite, prune, restoreAtomic, dryRun } = settings
    // Properties come first: they decide how the restored keys read.
    const saved = this.#savedBuckets()
    const present = await propertiesIn(members)
    const properties = await restoreProperties(members, saved, present, dryRun)
    const buckets = [...present, ...saved.filter((one) => properties.set.includes(one.bucket))]
    const rewrite = isRewrite(settings)
      ? new OverwriteTarget(members, backup, settings, this.#output.warn)
      : undefined
    const target =
      rewrite ?? (await MergeTarget.find({ members, manifest: backup.manifest, settings, buckets }))
    const warnings = [(overwrite && (await rewrite?.hiddenWrites())) || [], this.#timeWarning() ?? []].flat()
    if (bucket === undefined) await this.#raiseFloor()
    const kinds = restoreAtomic ? [false, true] : [false]
    // The backup of one member's directory does not tell which keys the original lacks.
    const isCopy = settings.into !== undefined && !prune && backup.manifest.directory === undefined
    const mayHaveExtra = isCopy && (await rewrite!.hasKeys(kinds))
    let extraKeys = 0
    const progress = await this.#progress(begunMs)
    const done = progress.earlier
    const then = rewrite ? ', and are checked again at the end' : ''
    if (done.size > 0)
      this.#output.warn(`continuing where it stopped: ${done.size} of ${RANGES} ranges are done${then}`)
    // The bucket may have changed since the interrupted run, so a rewrite skips nothing.
    const skipped = rewrite ? 0 : done.size
    const ranges = [...Array(RANGES).keys()].sort(
      (one, other) => Number(done.has(one)) - Number(done.has(other)),
    )
    const bar = this.#output.progress(dryRun ? 'Dry run' : 'Restore', RANGES + Number(prune), LOG_EVERY_MS)
    try {
      await forEachConcurrently(ranges, CONCURRENCY, async (range) => {
        const earlier = rewrite ? undefined : done.get(range)
        // `keys` and `written` tell the work of this run.
        if (earlier === undefined) await this.#range(range, target, progress, bar)
        else tally.addAll({ ...earlier, keys: 0, written: 0, known: 0 })
        bar.step()
      })
      await forEachConcurrently(this.#misplaced.sorted(), CONCURRENCY, (rows) => target.restore(rows, tally))
      if (rewrite) warnings.push(...(await this.#settleLacking(rewrite, kinds, progress.begunMs)))
      if (mayHaveExtra && this.#damaged.length === 0)
        for (const isAtomic of kinds)
          for await (const rows of rewrite!.lacking(isAtomic)) extraKeys += rows.length
      if (rewrite) warnings.push(...rewrite.differences(buckets))
      if (this.#hasOlderRows)
        warnings.push('keys whose later changes are in a damaged file may be as in an earlier point')
    } finally {
      bar.stop()
      await Promise.all([progress.flush(), this.#misplaced.close()])
    }
    // Indexes come last, so that queries show no part of the rows, and the limit of terms refuses no old value.
    const indexes = await restoreIndexes(members, this.#savedIndexes(), dryRun)
    await progress.remove()
    return {
      backup,
      tally,
      skipped,
      extraKeys,
      canTell: target.canTell,
      damaged: this.#damaged,
      properties,
      indexes,
      warnings,
    }
  }

  /** Prunes the keys that the backup lacks, or notes those that --written-after cannot undo. Returns warnings. */
  async #settleLacking(
    target: OverwriteTarget,
    kinds: readonly boolean[],
    begunMs: number,
  ): Promise<string[]> {
    const { prune, writtenAfter } = this.#settings
    if (this.#damaged.length > 0) return prune ? ['nothing was pruned, because the backup is damaged'] : []
    for (const isAtomic of kinds)
      if (prune) await target.prune(isAtomic, begunMs, this.#tally)
      else if (writtenAfter !== undefined) await target.noteLacking(isAtomic, this.#tally)
    if (!prune || !target.sparesOlderKeys) return []
    const { absent } = this.#backup.manifest
    const lacks = absent.length > 0 ? `only ${absent.join(', ')} held` : 'was lost'
    return [`the backup lacks what ${lacks}, so keys that are older than the backup were not pruned`]
  }

  #timeWarning(): string | undefined {
    const [{ writtenAfter }, { ended }] = [this.#settings, this.#backup.manifest]
    if (writtenAfter === undefined || ended === null || ended <= writtenAfter) return undefined
    return `the backup ended at ${ended}, after --written-after: bad writes that it holds are not taken back`
  }

  #savedBuckets(): readonly SavedBucket[] {
    const { bucket, into = bucket } = this.#settings
    const { buckets = [] } = this.#backup.manifest
    return into === undefined
      ? buckets
      : buckets.flatMap((one) => (one.bucket === bucket ? { ...one, bucket: into } : []))
  }

  #savedIndexes(): readonly IndexDefinitionJson[] {
    const { bucket, into = bucket, restoreAtomic } = this.#settings
    const { indexes = [] } = this.#backup.manifest
    if (into === undefined) return indexes
    const takesAtomic = restoreAtomic || !isRewrite(this.#settings)
    return indexes
      .filter((one) => one.bucket === bucket && one.bucket64 === undefined && (takesAtomic || !one.atomic))
      .map((one) => ({ ...one, bucket: into }))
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
    bar: Progress,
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
    let setAside = 0
    for await (const rows of inFullPages(this.#chosen(pages, tally, bar))) {
      if (rows.some(({ rowKey }) => isAtomicRowKey(rowKey))) await this.#raiseFloor()
      // A rewrite goes by keys alone.
      const placed = isRewrite(this.#settings) ? rows : await this.#misplaced.setAside(rows)
      setAside += rows.length - placed.length
      if (placed.length > 0) await target.restore(placed, tally)
    }
    this.#tally.addAll(tally.counts)
    // A later run must come back for what was left out, and report it again.
    const { failed = 0 } = tally.counts
    if (!isDamaged && failed + setAside === 0) progress.done(range, tally.counts)
  }

  async *#chosen(pages: Pages, tally: Tally, bar: Progress): AsyncGenerator<Page> {
    const settings = this.#settings
    const takesAtomic = settings.restoreAtomic || !isRewrite(settings)
    for await (const page of pages) {
      const chosen = page.filter(this.#isChosen)
      const rows = takesAtomic ? chosen : chosen.filter(({ rowKey }) => !isAtomicRowKey(rowKey))
      tally.add('keys', chosen.length)
      tally.add('atomic', chosen.length - rows.length)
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
    if (atomicFloor === undefined || this.#settings.dryRun) return
    this.#floor ??= this.#members.askAny(
      rowsRequest('/v1/cluster/restore', { floor: String(atomicFloor) }, []),
    )
    await this.#floor
  }
}
