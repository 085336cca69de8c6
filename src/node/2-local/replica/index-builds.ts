/**
 * This replica's indexes. Each commit of a row takes the changes of its entries along, so the two never differ on the
 * disk. node/6-features/indexes/index-builder.ts files the rows that were there before.
 *
 * The entries of a *build* begin with its random id. An index that cannot be trusted gets a new build, and entries with
 * an unknown id are swept. So nothing ever has to be repaired in place.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { groupOfKey } from '../../../common/groups.js'
import { counted, f64, flag, record, text, u53 } from '../../../formats/layout.js'
import { readVersioned, writeVersioned } from '../../../formats/records.js'
import { rowObject } from '../../../kernel/index.js'
import { definitionOf, hasSeveralFields } from '../../../protocol/indexes/definitions.js'
import { areFiledAlike, filedTerms, type Indexed, indexedBy } from '../../../protocol/indexes/extract.js'
import { GROUP } from '../../../protocol/indexes/terms.js'
import type { KeyCommit } from '../../../protocol/replica/key-queues.js'
import { validStamp } from '../../1-base/records.js'
import { entryBytes } from '../../1-base/storage/format.js'
import type { EntryChanges, OpenReport, RowRead } from '../../1-base/storage/index.js'

/** Bytes are latin1 strings here. */
interface SavedBuild {
  readonly id: string
  /** Of its definition. */
  readonly name: string
  isBuilt: boolean
  /** The keys up to this one are filed, and their number. */
  after: string
  keys: number
  /** An estimate of the entries' size. */
  bytes: number
  /** It has damaged entries, or some that no row accounts for, or sets no keys aside. It serves until a new build has replaced it. */
  isSuspect: boolean
}

export interface Build extends SavedBuild {
  readonly bucket: Uint8Array
  readonly path: Indexed
  readonly grouped: boolean
  /** Commits file it until the record on the disk lacks it, since a start would trust it again. */
  isDropped: boolean
  /** The keys of the builder's step that no commit has filed meanwhile. */
  untouched: Set<string> | undefined
}

export const BUILD_ID_BYTES = 6

const VERSION = 1
const TEXT = text(4_096)
const RECORD = record({
  boot: u53,
  builds: counted(
    record<SavedBuild>({
      id: TEXT,
      name: TEXT,
      isBuilt: flag,
      after: TEXT,
      keys: u53,
      bytes: f64,
      isSuspect: flag,
    }),
    24,
  ),
})
const BUCKET_AT = 3
const NO_TERMS: ReadonlySet<string> = new Set()
const NO_PATHS: readonly Indexed[] = []

export class IndexBuilds {
  /** True if the database may hold entries. */
  wasUsed = false
  /** True if some bucket has an index of several fields. */
  hasTuples = false
  /** Called before a commit that leaves unknown entries behind. The record must reach the disk first, or a crash would forget them. */
  onSuspect: () => void = () => {}
  #all: readonly Build[] = []
  #byBucket = new Map<string, { builds: Build[]; paths: Indexed[] }>()

  /** The builds count only if the boot before this one has kept them: an earlier release writes rows without entries. */
  static resume(stored: RowRead, report: OpenReport): IndexBuilds {
    const resumed = new IndexBuilds()
    resumed.wasUsed = stored !== undefined
    const saved = typeof stored === 'object' ? readVersioned(stored, VERSION, RECORD.read) : undefined
    if (saved?.boot !== validStamp('indexBuilds', report)) return resumed
    const setsAside = saved.builds.some(({ name }) => name === asideMark(saved.boot).name)
    const builds = saved.builds.flatMap((build) => (build.id && unstamped(build, saved.boot)) || [])
    resumed.#set(builds.map((build) => buildOf(setsAside ? build : { ...build, isSuspect: true })))
    return resumed
  }

  record(boot: number): Uint8Array {
    const builds = this.live.map((build) => stamped(build, boot))
    return writeVersioned(VERSION, RECORD, {
      boot,
      builds: builds.length > 0 ? [...builds, asideMark(boot)] : [],
    })
  }

  /** The oldest first. */
  get all(): readonly Build[] {
    return this.#all
  }

  get live(): Build[] {
    return this.#all.filter(({ isDropped }) => !isDropped)
  }

  /** The build that serves this index, or else the one that will. */
  of(name: string): Build | undefined {
    return this.#all.find((build) => build.name === name && !build.isDropped)
  }

  /** The indexed fields of a key. */
  pathsOf(bucket: Uint8Array, key: Uint8Array): readonly Indexed[] {
    const indexed = this.#all.length > 0 && this.#byBucket.get(latin1(bucket))
    if (!indexed) return NO_PATHS
    return groupOfKey(key) ? indexed.paths : indexed.paths.filter((_, at) => !indexed.builds[at]!.grouped)
  }

  /** True if the row's bucket has an index of several fields. */
  hasTuplesOf(rowKey: Uint8Array): boolean {
    if (!this.hasTuples) return false
    const bucket = latin1(rowKey.subarray(BUCKET_AT, BUCKET_AT + rowKey[BUCKET_AT - 1]!))
    return this.#byBucket.get(bucket)?.paths.some((path) => 'paths' in path) === true
  }

  /** Commits are filed in it from now on. */
  add(id: string, name: string): void {
    this.wasUsed = true
    this.#set([
      ...this.#all,
      buildOf({ id, name, isBuilt: false, after: '', keys: 0, bytes: 0, isSuspect: false }),
    ])
  }

  remove(builds: readonly Build[]): void {
    this.#set(this.#all.filter((build) => !builds.includes(build)))
  }

  /**
   * What a commit changes. Call it as the commit goes to the storage. With `isBuffered`, unchanged entries are written
   * too, because after a failed batch only a key's newest write is retried.
   */
  entriesOf({ rowKey, before, row }: KeyCommit, isBuffered: boolean): EntryChanges | undefined {
    const [names, keyAt] = [latin1(rowKey), BUCKET_AT + rowKey[BUCKET_AT - 1]!]
    const indexed = this.#byBucket.get(names.slice(BUCKET_AT, keyAt))
    if (indexed === undefined) return undefined
    const key = names.slice(keyAt)
    const [oldObject, object] = [before, row].map((one) =>
      typeof one === 'object' ? rowObject(one) : undefined,
    )
    const isAlike = oldObject && object && !isBuffered ? areFiledAlike(oldObject, object, indexed.paths) : []
    const builds = indexed.builds.filter(({ isBuilt }, at) => !(isBuilt && isAlike[at]))
    const paths = builds.map(({ path }) => path)
    const termsOf = (one: Uint8Array | undefined) => (one && paths.length > 0 ? filedTerms(one, paths) : [])
    const [old, now] = [termsOf(oldObject), termsOf(object)]
    let [added, removed]: [string[], string[]] = [[], []]
    for (const [at, build] of builds.entries()) {
      const [gone, come] = [
        entriesFor(build, key, old[at], now[at]),
        entriesFor(build, key, now[at], old[at]),
      ]
      removed = removed.concat(gone)
      added = added.concat(build.isBuilt && !isBuffered ? come : entriesFor(build, key, now[at]))
      if (build.isBuilt || key <= build.after) build.bytes += entryBytes(come) - entryBytes(gone)
      if (before === 'unreadable' && !build.isSuspect) {
        build.isSuspect = true
        this.onSuspect()
      }
      build.untouched?.delete(key)
    }
    return { added, removed }
  }

  #set(all: readonly Build[]): void {
    this.#all = all
    this.hasTuples = all.some(({ path }) => 'paths' in path)
    this.#byBucket = new Map()
    for (const build of all) {
      const { builds = [], paths = [] } = this.#byBucket.get(latin1(build.bucket)) ?? {}
      this.#byBucket.set(latin1(build.bucket), { builds: [...builds, build], paths: [...paths, build.path] })
    }
  }
}

/** The entries of a key under these filed terms. */
export function entriesFor(
  { id, grouped }: Build,
  key: string,
  terms = NO_TERMS,
  except = NO_TERMS,
): string[] {
  const entries: string[] = []
  const restAt = grouped ? key.indexOf('/') + 1 : 0
  if (grouped && restAt === 0) return entries
  const [head, rest] = grouped ? [id + GROUP + key.slice(0, restAt), key.slice(restAt)] : [id, key]
  for (const term of terms) if (!except.has(term)) entries.push(head + term + rest)
  return entries
}

/**
 * A release without grouped indexes, or without those of several fields, files nothing right in such a build, but copies it
 * into its first record. So the build names its boot itself.
 */
function needsStamp({ name }: SavedBuild): boolean {
  const definition = definitionOf(name)
  return definition.grouped === true || hasSeveralFields(definition)
}

/** Stands among the builds, and says that this boot has set keys aside in them. 0.11.0 does not, and drops it as a build without an index. */
function asideMark(boot: number): SavedBuild {
  return { id: '', name: `\0${boot}`, isBuilt: true, after: '', keys: 0, bytes: 0, isSuspect: false }
}

function stamped(build: Build, boot: number): SavedBuild {
  return needsStamp(build) ? { ...build, name: `${build.name}\0${boot}` } : build
}

function unstamped(build: SavedBuild, boot: number): SavedBuild | undefined {
  if (!needsStamp(build)) return build
  const stamp = `\0${boot}`
  return build.name.endsWith(stamp) ? { ...build, name: build.name.slice(0, -stamp.length) } : undefined
}

function buildOf(saved: SavedBuild): Build {
  const { bucket, field, grouped = false } = definitionOf(saved.name)
  return { ...saved, bucket, grouped, path: indexedBy(field), isDropped: false, untouched: undefined }
}
