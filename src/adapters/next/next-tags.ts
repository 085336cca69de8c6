/**
 * Revalidated tags of Next.js. Each has a mark in the cluster, and each process mirrors all marks.
 *
 * Clocks differ, and a process may render just before it hears of a revalidation. So an entry notes which mark of each
 * of its tags was known when its render began, and any other mark outdates it. Times decide only for tags that an entry
 * cannot know: those of the paths that read cached data, and those of pages from the build.
 *
 * Marks expire with the entries, which keeps the mirror small. The pages of a build do not expire, so each revalidation also
 * leaves its time in a lasting record. Only a build that is older than the marks reads these.
 */
import type { Bucket } from '../../client/bucket.js'
import type { RotundaError } from '../../client/errors.js'
import { maximum } from '../../client/merges.js'
import type { Mirror } from '../../client/watch/mirror.js'
import { limits } from '../../common/limits.js'
import { boundedTtlMs } from '../durations.js'
import { anyKey } from '../keys.js'
import { type Line, nowMs } from './next-line.js'

/** Times in milliseconds since 1970. */
interface Mark {
  /** The time of the last revalidation. Each one raises it. */
  readonly revalidatedMs: number
  /** The time of the last revalidation that allowed no stale entries, or 0. */
  readonly expiredMs: number
  /** Until when stale entries may be served. */
  readonly staleUntilMs: number
}

export interface Stamp {
  /** When the render began. */
  readonly startedMs: number
  /** Tags, each with the `revalidatedMs` that was known then, or 0. */
  readonly seen: readonly (readonly [tag: string, revalidatedMs: number])[]
}

export type Freshness = 'fresh' | 'stale' | 'expired'

const PREFIX = 'tag/'
const RECORD_PREFIX = 'last-'
/** Marks outlive the entries that they outdate by this much, for clocks that differ. */
const MARGIN_MS = 3_600_000

function merged(marks: readonly Mark[]): Mark {
  const last = marks.reduce((best, mark) => (mark.revalidatedMs > best.revalidatedMs ? mark : best))
  const expired = marks.map((mark) => (mark.staleUntilMs <= last.revalidatedMs ? mark.revalidatedMs : 0))
  return { ...last, expiredMs: Math.max(...expired, ...marks.map(({ expiredMs }) => expiredMs)) }
}

/** `mark` as the successor of `before`, even if its clock is behind. */
function after(before: Mark | undefined, mark: Mark): Mark {
  if (before === undefined) return mark
  const revalidatedMs = Math.max(mark.revalidatedMs, before.revalidatedMs + 1)
  const expiredMs = mark.expiredMs === mark.revalidatedMs ? revalidatedMs : mark.expiredMs
  return merged([before, { ...mark, revalidatedMs, expiredMs }])
}

function recordKey(markKey: string): string {
  return anyKey(RECORD_PREFIX + markKey)
}

/** A value that is no mark must not fail the pages with its tag. */
function markIn(mirror: Mirror<Mark> | undefined, key: string): Mark | undefined {
  return mirror?.errors.has(key) ? undefined : mirror?.get(key)
}

export class Tags {
  readonly #line: Line
  readonly #ttlMs: number
  #mirror: Mirror<Mark> | undefined
  #isMirroring = false
  /** This process's revalidations that the cluster has not acknowledged, by key. */
  readonly #unsent = new Map<string, Mark>()
  /** The latest marks that this process has made or heard of, with the time of that by its own clock. Oldest first. */
  readonly #recent = new Map<string, { readonly mark: Mark; readonly heardMs: number }>()
  /** Records that were read, by the key of their mark. Later revalidations have marks for `ttlMs` from then. */
  readonly #records = new Map<string, { readonly revalidatedMs: number; readonly readMs: number }>()

  /** `ttlMs`: how long entries live at most. */
  constructor(line: Line, ttlMs: number) {
    this.#line = line
    this.#ttlMs = ttlMs
    line.onReturn = () => void this.#send([...this.#unsent.keys()])
  }

  /** Entries with these tags are served stale for `staleMs`. It holds here at once; what cannot be written now is written later. */
  async revalidate(tags: readonly string[], staleMs: number, revalidatedMs = nowMs()): Promise<void> {
    const keys = tags.map((tag) => anyKey(PREFIX + tag))
    if (this.#unsent.size + keys.filter((key) => !this.#unsent.has(key)).length > limits.nextTags)
      throw new Error(`more than ${limits.nextTags} revalidated tags would wait for the cluster`)
    const staleUntilMs = staleMs > 0 ? revalidatedMs + Math.min(staleMs, this.#ttlMs) : 0
    for (const key of keys) {
      const mark = { revalidatedMs, expiredMs: staleMs > 0 ? 0 : revalidatedMs, staleUntilMs }
      const next = after(this.#known(key), mark)
      this.#hear(key, next)
      if (this.#line.isUsed) this.#unsent.set(key, next)
    }
    await this.#send(keys)
  }

  async stamp(tags: readonly string[], startedMs: number): Promise<Stamp> {
    const seen = (await this.#marksOf(tags)).map(([key, mark], index) => {
      const heardMs = this.#recent.get(key)?.heardMs ?? mark?.revalidatedMs ?? 0
      return [tags[index]!, heardMs <= startedMs ? (mark?.revalidatedMs ?? 0) : 0] as const
    })
    return { startedMs, seen }
  }

  /** Judges an entry by its own tags and by `moreTags`. */
  async freshness(stamp: Stamp, moreTags: readonly string[]): Promise<Freshness> {
    // The marks that would outdate it may have expired.
    if (stamp.startedMs + this.#ttlMs <= nowMs()) return 'expired'
    return await this.#byMarks(stamp, moreTags)
  }

  /** Judges a page of the build, however old. Without the cluster, it goes by what this process knows. */
  async freshnessOfBuilt(builtMs: number, tags: readonly string[]): Promise<Freshness> {
    const marksSinceMs = nowMs() - this.#ttlMs
    const recordedMs = builtMs <= marksSinceMs ? await this.#recordsOf(tags) : []
    if (recordedMs.some((ms) => ms > builtMs && ms <= marksSinceMs)) return 'expired'
    return await this.#byMarks({ startedMs: builtMs, seen: [] }, tags)
  }

  async #recordsOf(tags: readonly string[]): Promise<number[]> {
    const keys = tags.map((tag) => anyKey(PREFIX + tag))
    const readMs = nowMs()
    const known = new Map(keys.map((key) => [key, this.#records.get(key)]))
    const due = keys.filter(
      (key) => (known.get(key)?.readMs ?? Number.NEGATIVE_INFINITY) + this.#ttlMs <= readMs,
    )
    const reads = await this.#line.attempt(() => this.#recordBucket.getMany(due.map(recordKey)))
    if (this.#records.size + due.length > limits.nextTags) this.#records.clear()
    for (const [index, { value = 0 }] of (reads ?? []).entries())
      for (const records of [known, this.#records]) records.set(due[index]!, { revalidatedMs: value, readMs })
    return [...known.values()].map((record) => record?.revalidatedMs ?? 0)
  }

  async #byMarks(stamp: Stamp, moreTags: readonly string[]): Promise<Freshness> {
    const seen = new Map([...moreTags.map((tag) => [tag, stamp.startedMs] as const), ...stamp.seen])
    const seenMs = [...seen.values()]
    let freshness: Freshness = 'fresh'
    for (const [index, [, mark]] of (await this.#marksOf([...seen.keys()])).entries()) {
      if (mark === undefined || mark.revalidatedMs <= seenMs[index]!) continue
      if (mark.expiredMs > seenMs[index]! || mark.staleUntilMs <= nowMs()) return 'expired'
      freshness = 'stale'
    }
    return freshness
  }

  get #bucket(): Bucket<Mark> {
    return this.#line.bucket<Mark>({ merge: merged, rerun: false })
  }

  get #recordBucket(): Bucket<number> {
    return this.#line.bucket<number>({ merge: maximum })
  }

  #known(key: string, stored?: Mark): Mark | undefined {
    const all = [stored, markIn(this.#mirror, key), this.#recent.get(key)?.mark, this.#unsent.get(key)]
    const marks = all.filter((mark) => mark !== undefined)
    return marks.length > 0 ? merged(marks) : undefined
  }

  #hear(key: string, mark: Mark | undefined): void {
    if (mark === undefined || mark.revalidatedMs <= (this.#recent.get(key)?.mark.revalidatedMs ?? 0)) return
    this.#recent.delete(key)
    this.#recent.set(key, { mark, heardMs: nowMs() })
    if (this.#recent.size > limits.nextTags) this.#recent.delete(this.#recent.keys().next().value!)
  }

  /** Reads the marks from the cluster while the mirror is loading or behind. */
  async #marksOf(tags: readonly string[]): Promise<[key: string, mark: Mark | undefined][]> {
    void this.#startMirror()
    const keys = tags.map((tag) => anyKey(PREFIX + tag))
    const reads = this.#mirror?.isCurrent ? [] : await this.#line.attempt(() => this.#bucket.getMany(keys))
    for (const [index, { value }] of (reads ?? []).entries()) this.#hear(keys[index]!, value)
    return keys.map((key, index) => [key, this.#known(key, reads?.[index]?.value)])
  }

  async #startMirror(): Promise<void> {
    if (this.#isMirroring && this.#mirror?.error === undefined) return
    this.#isMirroring = true
    this.#mirror = undefined
    // A client that closes has no mirrors, but still finishes the pending writes.
    const unlessClosed = (error: RotundaError) =>
      error?.code === 'CLOSED' ? undefined : Promise.reject(error)
    const mirror = await this.#line.attempt(() => this.#bucket.mirror({ prefix: PREFIX }).catch(unlessClosed))
    mirror?.subscribe((key) => this.#hear(key, markIn(mirror, key)))
    this.#mirror = mirror
    this.#isMirroring = mirror !== undefined
  }

  async #send(keys: readonly string[]): Promise<void> {
    const send = async (key: string): Promise<void> => {
      const mark = this.#unsent.get(key)
      if (mark === undefined) return
      const ttlMs = this.#ttlMs + MARGIN_MS
      const { value } = await this.#bucket.update(key, (stored) => after(stored, mark), { ttlMs })
      this.#hear(key, value)
      const longest = { ttlMs: boundedTtlMs(Number.POSITIVE_INFINITY) }
      await this.#recordBucket.set(recordKey(key), value.revalidatedMs, longest)
      if (this.#unsent.get(key) === mark) this.#unsent.delete(key)
    }
    await this.#line.attempt(() => Promise.all(keys.map(send)))
  }
}
