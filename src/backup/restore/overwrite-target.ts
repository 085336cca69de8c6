/** Sends the rows of one bucket, or of all, to be written anew (src/server/overwrite.ts), and deletes the keys that the backup lacks. */

import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../common/backoff.js'
import { forEachConcurrently } from '../../common/concurrency.js'
import { ERRORS, type ErrorCode } from '../../common/errors.js'
import { Fault } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { count } from '../../diagnostics/amounts.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { makeRowKey, siblingCount, splitRowKey } from '../../kernel/index.js'
import { atomicBucket, isAtomicRowKey } from '../../protocol/atomic/key-space.js'
import { resolvesNewest, type SavedBucket } from '../../protocol/backups/bucket-list.js'
import { visibleVersions } from '../../protocol/documents/versions.js'
import { type RestoreEffect, shownIn } from '../../server/restore-effects.js'
import { versionsOf } from '../../server/values.js'
import { RANGES } from '../files/range-file.js'
import { rowsOfBucket, type StoredBackup } from '../files/stored-backup.js'
import type { Members } from '../members.js'
import type { Warn } from '../output.js'
import { ascending, type Page, RowCursor, RowSorter } from '../sorted-rows.js'
import { describingQuery, type RestoreTarget, rowsRequest, TRIES } from './merge-target.js'
import { shownRow, type Tally } from './tally.js'

const NOTHING = new Uint8Array(0)
const RETRY_MS = 250
const LISTED_KEYS = 1_000
const PRUNES_AT_ONCE = 4
/** If more keys than this keep failing with errors that may pass, the cluster is at fault, and the run ends. */
const MAX_UNSERVED_KEYS = 16

interface Answer {
  readonly effects: readonly (RestoreEffect | 'failed')[]
  /** Absent if 0. */
  readonly undated?: number
  readonly spared?: number
  /** `CODE: message`, of the first row that has failed. The later ones may not have been tried. */
  readonly reason?: string
  /** That code. */
  readonly code?: ErrorCode
}

/** Limits a request to the keys that were last written between two times. */
interface Window {
  readonly afterMs?: number | undefined
  readonly beforeMs?: number | undefined
}

interface KeyPage {
  readonly keys: readonly (string | { readonly key64: string })[]
  readonly cursor: string | null
}

interface BucketPage {
  readonly buckets: readonly (string | { readonly bucket64: string })[]
  readonly cursor: string | null
}

function bucketText(rowKey: Uint8Array): string {
  return Buffer.from(splitRowKey(rowKey).bucket).toString()
}

function storedName(bucket: Uint8Array, isAtomic: boolean): Uint8Array {
  return isAtomic ? atomicBucket(bucket) : bucket
}

/** Sorts the keys of each bucket as a listing does. */
function placeOf(bucket: Uint8Array, key: Uint8Array): Uint8Array {
  return Buffer.concat([Uint8Array.of(bucket.length), bucket, key])
}

export class OverwriteTarget implements RestoreTarget {
  readonly canTell = true
  readonly #members: Members
  readonly #backup: StoredBackup
  readonly #settings: Settings
  readonly #warn: Warn
  /** When the backup began. Its host's clock may have been ahead, but it cannot be later than now. */
  readonly #begunMs: number
  /** The buckets that had `resolve: newest`. */
  readonly #resolvedNewest: ReadonlySet<string>
  #unservedKeys = 0
  /** The number of such keys in each bucket of the backup. */
  readonly #withSiblings = new Map<string, number>()
  #withTombstones = 0
  /** Why some keys that may have been written since --written-after were not checked. */
  #unchecked: string | undefined

  constructor(members: Members, backup: StoredBackup, settings: Settings, warn: Warn) {
    this.#members = members
    this.#backup = backup
    this.#settings = settings
    this.#warn = warn
    this.#begunMs = Math.min(Date.parse(backup.manifest.begun), members.nowMs)
    this.#resolvedNewest = new Set(
      backup.manifest.buckets?.flatMap(({ bucket, properties }) => (properties.resolve ? bucket : [])),
    )
  }

  /** True if the backup could not ask a member, or came after a loss. It may lack older keys, which are not pruned. */
  get sparesOlderKeys(): boolean {
    const { absent, losses } = this.#backup.manifest
    return (absent.length > 0 || losses !== undefined) && this.#settings.into === undefined
  }

  async restore(rows: Page, tally: Tally): Promise<void> {
    const shown = rows.filter((row) => this.#hadValue(row)).map((row) => this.#asShown(row))
    for (const [at, { rowKey, object }] of shown.entries()) {
      if (siblingCount(object) < 2) continue
      const visible = visibleVersions(object, this.#members.nowMs, false)
      const { live, tombstones } = versionsOf(visible)
      // In a bucket with `resolve: newest`, an expired sibling would hide the live ones.
      if (live.length > 0 && !isAtomicRowKey(rowKey)) shown[at] = { rowKey, object: visible }
      const from = bucketText(rowKey)
      if (live.length > 1) this.#withSiblings.set(from, (this.#withSiblings.get(from) ?? 0) + 1)
      if (live.length > 0 && tombstones.length > 0) this.#withTombstones++
    }
    await this.#send(shown, tally)
    // An expired value replaces nothing.
    if (this.#settings.writtenAfter !== undefined && !(this.#settings.prune && this.#settings.into))
      await this.#noteLeft([shown.filter((row) => !this.#hadValue(row, this.#members.nowMs))], tally)
  }

  /** Notes the keys that were written since --written-after, and stay because the backup lacks them. */
  noteLacking(isAtomic: boolean, tally: Tally): Promise<void> {
    return this.#noteLeft(this.lacking(isAtomic, this.#begunMs), tally)
  }

  /** A dry run of their deletion tells which keys were written since. It only informs, so it fails no restore. */
  async #noteLeft(pages: AsyncIterable<Page> | Iterable<Page>, tally: Tally): Promise<void> {
    const query = {
      dryRun: 'true',
      writtenAfter: String(Math.max(0, Date.parse(this.#settings.writtenAfter!))),
    }
    await forEachConcurrently(pages, PRUNES_AT_ONCE, async (page) => {
      for (let [rows, failures] = [page, 0]; rows.length > 0 && this.#unchecked === undefined;) {
        const asked = rows.map(({ rowKey }) => ({ rowKey, object: NOTHING }))
        const { effects, reason = 'TIMEOUT' } = await this.#ask(asked, query)
        for (const row of rows.filter((_, index) => effects[index] === 'removed')) tally.noteLeft(row)
        const failed = rows.filter((_, index) => effects[index] === 'failed')
        failures = failed.length < rows.length ? 0 : failures + 1
        if (failures >= TRIES) throw new Fault(reason)
        if (failures > 0) await sleep(backoffMs(failures, RETRY_MS))
        rows = failed
      }
    }).catch((error: unknown) => {
      if (!(error instanceof Fault)) throw error
      this.#unchecked ??= error.message.replace(/\.$/, '')
    })
  }

  /** Without the siblings that `resolve: newest` hid. The nodes know only the properties of the bucket that they write to. */
  #asShown(row: CopiedRow): CopiedRow {
    if (this.#resolvedNewest.size === 0 || isAtomicRowKey(row.rowKey)) return row
    if (!this.#resolvedNewest.has(bucketText(row.rowKey))) return row
    return { ...row, object: visibleVersions(row.object, this.#begunMs, true) }
  }

  /** How the written keys read otherwise than in the backup. `buckets` are the properties in the cluster. */
  differences(buckets: readonly SavedBucket[]): string[] {
    const { into } = this.#settings
    const found: string[] = []
    if (this.#unchecked !== undefined)
      found.push(
        `keys that the backup lacks may keep bad values, and could not be counted (${this.#unchecked}): run this again with --dry-run`,
      )
    if (this.#withTombstones > 0)
      found.push(
        `${count(this.#withTombstones, 'key')} had a value beside a concurrent delete; only the value is written`,
      )
    for (const [from, keys] of this.#withSiblings)
      if (resolvesNewest(buckets, into ?? from))
        found.push(
          `${into ?? from} has resolve: newest, so ${count(keys, 'key')} kept only the newest of their siblings; to keep all, remove that property, and restore again with --overwrite`,
        )
    return found
  }

  /** A sentence if versions may exist that no read of the owners sees. Ask before writing, which makes hints itself. */
  async hiddenWrites(): Promise<string | undefined> {
    const { all } = this.#members
    const views = await Promise.all(all.map((member) => this.#members.view(member)))
    const hints = views.reduce((sum, view) => sum + (view?.pendingHints ?? 0), 0)
    const away = all.filter((_, index) => views[index] === undefined).map(({ name }) => name)
    const isCounting = views.some((view) => view?.condition?.unknownBacklogs.includes('hints'))
    const reasons = [
      ...(isCounting ? ['a member has not counted its hints yet'] : []),
      ...(away.length > 0 ? [`${away.join(', ')} cannot be asked`] : []),
      ...(hints > 0 ? [`members hold ${count(hints, 'hint')}`] : []),
    ]
    if (reasons.length === 0) return undefined
    return `${reasons.join(', and ')}: a bad write that is only there will return as a sibling. Run this again when "rotunda status" shows all members up and no hints`
  }

  /** Spares keys that were written since `sinceMs`. Throws DamageFault before it deletes. */
  async prune(isAtomic: boolean, sinceMs: number, tally: Tally): Promise<void> {
    // The write time of an atomic key with an expiry is a late guess, and one that is spared can tear a transaction.
    const beforeMs = isAtomic && this.#settings.allBuckets ? undefined : sinceMs
    const afterMs = this.sparesOlderKeys ? this.#begunMs : undefined
    await forEachConcurrently(this.lacking(isAtomic), PRUNES_AT_ONCE, (rows) =>
      this.#send(rows, tally, { afterMs, beforeMs }),
    )
  }

  /** `kinds`: true for atomic keys, and false for plain ones. */
  async hasKeys(kinds: readonly boolean[]): Promise<boolean> {
    for (const isAtomic of kinds)
      for await (const rows of this.#listedBeyond(isAtomic)) if (rows.length > 0) return true
    return false
  }

  /**
   * The keys of the bucket for which the backup has no value at `atMs`. Both are read in the same order. The nodes
   * skip values that have expired since the backup. A copy must not keep older ones in their place, nor a whole restore
   * the writes of later transactions.
   */
  async *lacking(isAtomic: boolean, atMs = this.#lackingAtMs(isAtomic)): AsyncGenerator<Page> {
    const { bucket, prefix, into } = this.#settings
    const isMeant =
      bucket === undefined
        ? ({ rowKey }: CopiedRow) => isAtomicRowKey(rowKey) === isAtomic
        : rowsOfBucket(bucket, prefix, isAtomic)
    const copy = into === undefined ? undefined : storedName(Buffer.from(into), isAtomic)
    await using sorter = new RowSorter()
    for (let range = 0; range < RANGES; range++)
      for await (const page of this.#backup.rows(range)) {
        const rows = page.filter((row) => isMeant(row) && this.#hadValue(row, atMs))
        const names = rows.map(({ rowKey }) => splitRowKey(rowKey))
        await sorter.add(
          names.map((one) => ({ rowKey: placeOf(copy ?? one.bucket, one.key), object: NOTHING })),
        )
      }
    yield* this.#listedBeyond(isAtomic, new RowCursor(sorter.sorted()))
  }

  #lackingAtMs(isAtomic: boolean): number {
    const { into, allBuckets } = this.#settings
    return into !== undefined || (allBuckets && isAtomic) ? this.#members.nowMs : this.#begunMs
  }

  /** A key that was deleted or had expired counts as lacking, whether or not its row had been collected yet. */
  #hadValue(row: CopiedRow, atMs = this.#begunMs): boolean {
    return shownIn(this.#asShown(row).object, atMs, false).length > 0
  }

  async *#listedBeyond(isAtomic: boolean, saved?: RowCursor): AsyncGenerator<Page> {
    const { bucket, into = bucket } = this.#settings
    for (const name of into === undefined ? await this.#buckets(isAtomic) : [Buffer.from(into)])
      yield* this.#listedIn(name, isAtomic, saved)
  }

  /** In the order of `placeOf`. */
  async #buckets(isAtomic: boolean): Promise<Buffer[]> {
    const names: Buffer[] = []
    for (let cursor: string | null | undefined; cursor !== null;) {
      const query = { atomic: String(isAtomic), cursor }
      const answer = await this.#members.askAny({ method: 'GET', path: '/v1/buckets', query })
      const page: BucketPage = this.#members.json<BucketPage>(answer, ['buckets', 'cursor'])
      for (const name of page.buckets)
        names.push(typeof name === 'string' ? Buffer.from(name) : Buffer.from(name.bucket64, 'base64url'))
      cursor = page.cursor
    }
    return names.sort((one, other) => one.length - other.length || one.compare(other))
  }

  async *#listedIn(bucket: Buffer, isAtomic: boolean, saved?: RowCursor): AsyncGenerator<Page> {
    const { prefix } = this.#settings
    const stored = storedName(bucket, isAtomic)
    const path = `/v1/${isAtomic ? 'atomic' : 'kv'}64/${bucket.toString('base64url')}`
    for (let cursor: string | null | undefined; cursor !== null;) {
      const query = {
        prefix: prefix && Buffer.from(prefix).toString('base64url'),
        limit: String(LISTED_KEYS),
        cursor,
      }
      const answer = await this.#members.askAny({ method: 'GET', path, query })
      const page: KeyPage = this.#members.json<KeyPage>(answer, ['keys', 'cursor'])
      const rows: CopiedRow[] = []
      for (const listed of page.keys) {
        const key = typeof listed === 'string' ? Buffer.from(listed) : Buffer.from(listed.key64, 'base64url')
        if ((await saved?.seek(placeOf(stored, key))) === undefined)
          // The hash need not be that of a group: nodes go by the key alone.
          rows.push({ rowKey: makeRowKey(stored, key, false), object: NOTHING })
      }
      yield rows.sort(ascending)
      cursor = page.cursor
    }
  }

  async #ask(rows: Page, query: Readonly<Record<string, string | undefined>>): Promise<Answer> {
    const allBuckets = this.#settings.allBuckets ? 'true' : undefined
    const described = { ...describingQuery(this.#backup.manifest, this.#settings), allBuckets, ...query }
    const answer = await this.#members.askAny(rowsRequest('/v1/cluster/overwrite', described, rows))
    return this.#members.json<Answer>(answer, ['effects'])
  }

  /** --written-after narrows the window further. */
  async #send(rows: Page, tally: Tally, { afterMs, beforeMs }: Window = {}): Promise<void> {
    const { overwrite, writtenAfter, revive, dryRun } = this.#settings
    const timesMs = [afterMs ?? [], writtenAfter === undefined ? [] : Date.parse(writtenAfter)].flat()
    const query = {
      values: overwrite ? undefined : 'keep',
      writtenAfter: timesMs.length === 0 ? undefined : String(Math.max(0, ...timesMs)),
      writtenBefore: beforeMs?.toString(),
      undated: writtenAfter === undefined || revive ? undefined : 'keep',
    }
    for (let [left, failures] = [rows, 0]; left.length > 0;) {
      const { effects, reason, code, undated = 0, spared = 0 } = await this.#ask(left, query)
      tally.addAll({ undated, spared })
      for (const [index, effect] of effects.entries()) {
        if (effect === 'failed') continue
        tally.note(effect, left[index]!)
        if (!dryRun && ['returned', 'changed', 'removed'].includes(effect)) tally.add('written', 1)
      }
      const failed = left.filter((_, index) => effects[index] === 'failed')
      const isRefused = code !== undefined && ERRORS[code]?.retry === false
      failures = isRefused || failed.length < left.length ? 0 : failures + 1
      if (reason !== undefined && (isRefused || failures >= TRIES))
        this.#giveUp(failed.shift()!, reason, isRefused, tally)
      else if (reason !== undefined) await sleep(backoffMs(failures, RETRY_MS))
      left = failed
    }
  }

  #giveUp(row: CopiedRow, reason: string, isRefused: boolean, tally: Tally): void {
    const why = reason.replace(/\.$/, '')
    this.#warn(`${shownRow(row)} cannot be written: ${why}`)
    tally.add('failed', 1)
    if (!isRefused && ++this.#unservedKeys > MAX_UNSERVED_KEYS)
      throw new Fault(
        `keys cannot be written (${why}): check the cluster with "rotunda status", and run the same command again to continue`,
      )
  }
}
