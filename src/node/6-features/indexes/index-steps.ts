/** One step of a build, and one of a sweep. index-builder.ts decides when they run. */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import { type LayoutSource, rowKeyIn } from '../../../protocol/groups/layout.js'
import { filedTerms } from '../../../protocol/indexes/extract.js'
import { showsMeeting } from '../../../protocol/indexes/meetings.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { afterPrefix, entryBytes } from '../../1-base/storage/format.js'
import type { IndexPage, StorageGuard } from '../../1-base/storage/index.js'
import { BUILD_ID_BYTES, type Build, entriesFor } from '../../2-local/replica/index-builds.js'
import { type Replica, readEach } from '../../2-local/replica/replica.js'
import type { Rebuilder } from '../../4-upkeep/repair/rebuilder.js'
import type { MergeWriter } from '../../5-requests/merge-writer.js'

export interface StepDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly merges: Pick<MergeWriter, 'writeEarlier'>
  readonly membership: LayoutSource & Pick<Membership, 'ring' | 'self'>
  readonly replica: Pick<Replica, 'readMany' | 'readOwn' | 'indexBuilds'>
  readonly rebuilder: Pick<Rebuilder, 'isMissingElsewhere'>
}

/** `waitsFor` ends the sentence "n1 waits for …". It is empty if the next step can follow. */
export type StepDone = (keys: number, waitsFor: string) => void

export const WAITS = {
  space: 'free disk space',
  writes: 'its disk to take writes',
  scan: 'its database to be readable',
  row: 'the repair of a damaged row',
  keyIndex: 'the repair of its key index',
  owners: 'a majority of the owners of a document',
} as const

const NOTHING = new Uint8Array(0)
const MERGES_IN_STEP = 32
const MERGE_MS = 5_000

/**
 * Files the next keys of the bucket. A commit files all terms of its key while the index is not built, so the step
 * leaves out the keys that are committed beside it. It waits twice for the commits that are queued: they may add a key
 * that the scan must find, or replace a row whose entries would then stay for ever.
 */
export function buildStep(deps: StepDeps, build: Build, maxRows: number, done: StepDone): void {
  const { guard } = deps
  const { fences } = guard.stats
  const ended: StepDone = (keys, waitsFor) => {
    build.untouched = undefined
    done(keys, waitsFor)
  }
  const afterWrites = (next: () => void) => guard.afterWrites((ok) => (ok ? next() : ended(0, WAITS.writes)))
  const range = { bucket: build.bucket, prefix: NOTHING, after: Buffer.from(build.after, 'latin1'), maxRows }
  const scanned = (page: IndexPage): void => {
    if (page.failed || page.damaged) return ended(0, WAITS.scan)
    build.untouched = new Set(page.keys.map(latin1))
    afterWrites(() => fileRows(deps, build, { ...page, fences }, ended))
  }
  afterWrites(() => guard.scanIndex(range, scanned))
}

/** `fences`: their number when the step began. After another, a commit that it relies on may have failed. */
function fileRows(deps: StepDeps, build: Build, page: IndexPage & { fences: number }, done: StepDone): void {
  const { guard, membership, replica, rebuilder } = deps
  const filed: { key: string; entries: string[] }[] = []
  const merged: Uint8Array[] = []
  let [rowBytes, bytes, waitsFor] = [0, 0, '']
  const write = (): void => {
    if (guard.stats.fences > page.fences) return done(0, WAITS.writes)
    const added = filed.flatMap(({ key, entries }) => (build.untouched!.has(key) ? entries : []))
    guard.write([{ type: 'entries', entries: { added, removed: [] } }], (fault) => {
      if (fault !== undefined) return done(0, fault.kind === 'full' ? WAITS.space : WAITS.writes)
      build.after = filed.at(-1)?.key ?? build.after
      build.keys += filed.length
      build.bytes += bytes
      build.isBuilt = page.next === undefined && filed.length === page.keys.length
      // The record must not keep a key that may be erased.
      if (build.isBuilt) build.after = ''
      done(filed.length, waitsFor)
    })
  }
  const rowKeys = page.keys.map((key) => rowKeyIn(membership, build.bucket, key))
  // A damaged row is never repaired if a move has left it behind, or no other owner has its key. A commit that ever
  // replaces it files its terms.
  const awaitsRepair = (rowKey: Uint8Array) =>
    membership.ring.holdersOf(rowKey).includes(membership.self) && !rebuilder.isMissingElsewhere(rowKey)
  const passLostRow = (): void => {
    const rowKey = rowKeys[filed.length]!
    if (waitsFor === '' || awaitsRepair(rowKey)) return write()
    replica.readOwn(rowKey, ({ isDamaged }) => {
      if (isDamaged) {
        filed.push({ key: latin1(page.keys[filed.length]!), entries: [] })
        waitsFor = ''
      }
      write()
    })
  }
  readEach(deps, rowKeys, {
    kind: 'rebuild',
    each: ({ object, known, incomplete }, at) => {
      if (!known || incomplete) {
        waitsFor = WAITS.row
        return false
      }
      const key = latin1(page.keys[at]!)
      const entries = entriesFor(build, key, object && filedTerms(object, [build.path])[0])
      if ('paths' in build.path && object && showsMeeting(object)) merged.push(rowKeys[at]!)
      filed.push({ key, entries })
      rowBytes += object?.length ?? 0
      bytes += entryBytes(entries)
      return rowBytes + bytes < limits.indexStepBytes && merged.length < MERGES_IN_STEP
    },
    done: () => writeMerges(deps, merged, (areStored) => (areStored ? passLostRow() : done(0, WAITS.owners))),
  })
}

/** Does for the writes that have met before the index existed what their coordinators do now. */
function writeMerges(
  { clock, membership, merges }: StepDeps,
  rowKeys: readonly Uint8Array[],
  done: (areStored: boolean) => void,
): void {
  const own = rowKeys.filter((rowKey) => membership.ring.holdersOf(rowKey).includes(membership.self))
  let [left, areStored] = [own.length, true]
  if (left === 0) return done(true)
  const deadlineMs = clock.monotonicMs() + MERGE_MS
  for (const rowKey of own)
    merges.writeEarlier(rowKey, deadlineMs, (isStored) => {
      areStored &&= isStored
      if (--left === 0) done(areStored)
    })
}

export interface Sweep {
  /** Undefined at the end. */
  from: Uint8Array | undefined
}

/** Deletes the next entries that belong to no build. It needs no free space, and seeks past the entries of each build. */
export function sweepStep({ guard, replica }: StepDeps, sweep: Sweep, maxRows: number, done: StepDone): void {
  guard.afterWrites((isOpen) => {
    if (!isOpen) return done(0, WAITS.writes)
    guard.scanRecords(
      'entry',
      { from: sweep.from!, maxRows, keysOnly: true },
      ({ records, next, failed }) => {
        if (failed) return done(0, WAITS.scan)
        const ids = new Set(replica.indexBuilds.all.map(({ id }) => id))
        const isKept = (entry: Uint8Array) => ids.has(latin1(entry.subarray(0, BUILD_ID_BYTES)))
        const removed = records.flatMap(({ key }) => (isKept(key) ? [] : latin1(key)))
        const passed = (fault?: Error): void => {
          if (fault !== undefined) return done(0, WAITS.writes)
          sweep.from = next && isKept(next) ? afterPrefix(next.subarray(0, BUILD_ID_BYTES)) : next
          done(removed.length, '')
        }
        if (removed.length === 0) passed()
        else guard.write([{ type: 'entries', entries: { added: [], removed } }], passed)
      },
    )
  })
}
