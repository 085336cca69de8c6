/**
 * Pages, route handlers and fetched data, as the `cacheHandler` of Next.js stores them. Pages belong to a build, and
 * data outlives it. A page that no process has rendered yet comes from the build's files.
 */
import { limits } from '../common/limits.js'
import { boundedTtlMs } from './durations.js'
import type { Entries } from './next-entries.js'
import { nowMs } from './next-line.js'
import type { Stamp, Tags } from './next-tags.js'

/** What Next.js gives to a new handler. The edge runtime has no files. */
export interface HandlerContext {
  readonly fs?: { readFile(path: string, encoding: 'utf8'): Promise<string> }
  readonly serverDistDir?: string
}

export interface CallContext {
  readonly kind?: string
  readonly tags?: readonly string[]
  readonly softTags?: readonly string[]
  readonly cacheControl?: { readonly revalidate: number | false; readonly expire?: number | undefined }
}

/** Null is a page that was not found. */
export type CacheValue = { readonly kind: string; readonly headers?: Record<string, unknown> } | null

export interface Cached {
  readonly lastModified: number
  readonly value: CacheValue
  readonly cacheControl?: CallContext['cacheControl']
}

export interface Handler {
  get(key: string, context: CallContext): Promise<Cached | null>
  set(key: string, value: CacheValue, context: CallContext): Promise<void>
  revalidateTag(tags: string | string[], durations?: { expire?: number }): Promise<void>
}

/** What the handlers of one process share. */
export interface Shared {
  readonly entries: Entries
  readonly tags: Tags
  readonly ttlMs: number
  buildId?: Promise<string>
}

const TAGS_HEADER = 'x-next-cache-tags'
const STALE_TAG = 'rotunda-stale'

function tagsOf(value: CacheValue): string[] {
  const header = value?.headers?.[TAGS_HEADER]
  return typeof header === 'string' ? header.split(',') : []
}

/** Next.js makes a handler for each request. */
export class Pages {
  readonly #shared: Shared
  readonly #context: HandlerContext
  readonly #files: () => Promise<Handler | undefined>
  /** When each key was last read, which is before its render begins. */
  readonly #readMs = new Map<string, number>()

  /** `files` gives Next.js's own handler. */
  constructor(shared: Shared, context: HandlerContext, files: () => Promise<Handler | undefined>) {
    this.#shared = shared
    this.#context = context
    this.#files = files
  }

  async get(key: string, context: CallContext): Promise<Cached | null> {
    const found = await this.#find(key, context)
    const asked = [...(context.tags ?? []), ...(context.softTags ?? []), ...tagsOf(found?.value ?? null)]
    const freshness = found && (await this.#shared.tags.freshness(found.stamp, asked))
    if (this.#readMs.size >= limits.nextTags) this.#readMs.clear()
    this.#readMs.set(key, nowMs())
    if (!found || freshness === 'expired') return null
    const { stamp: _, ...cached } = found
    return freshness === 'fresh' ? cached : await this.#asStale(cached)
  }

  async set(key: string, value: CacheValue, { tags = [], cacheControl }: CallContext): Promise<void> {
    const { entries, ttlMs } = this.#shared
    const lastModified = nowMs()
    const stamp = await this.#shared.tags.stamp(
      [...tags, ...tagsOf(value)],
      this.#readMs.get(key) ?? lastModified,
    )
    // Not `cacheControl.expire`: an older page of the build would take the place of this one.
    const entry = { ...value, $: { lastModified, cacheControl, stamp } }
    await entries.set(await this.#nameOf(key, value?.kind), entry, boundedTtlMs(ttlMs))
  }

  async #nameOf(key: string, kind: string | undefined): Promise<string> {
    if (kind === 'FETCH' || kind === 'IMAGE') return `data/${key}`
    const { fs, serverDistDir } = this.#context
    this.#shared.buildId ??= fs!.readFile(`${serverDistDir}/../BUILD_ID`, 'utf8')
    try {
      return `page/${(await this.#shared.buildId).trim()}${key}`
    } catch (error) {
      delete this.#shared.buildId
      throw error
    }
  }

  async #find(key: string, context: CallContext): Promise<(Cached & { stamp: Stamp }) | undefined> {
    const name = await this.#nameOf(key, context.kind)
    const stored = await this.#shared.entries.get(name)
    if (stored) {
      const { $: facts, ...value } = stored
      return {
        ...(facts as Cached & { stamp: Stamp }),
        value: 'kind' in value ? (value as CacheValue) : null,
      }
    }
    // While the cluster is away, the build's page may have been replaced long ago.
    if (stored === undefined || !name.startsWith('page/')) return undefined
    const built = await (await this.#files())?.get(key, context)
    return built ? { ...built, stamp: { startedMs: built.lastModified, seen: [] } } : undefined
  }

  /** Makes Next.js serve the entry once more, and renew it in the background. */
  async #asStale(cached: Cached): Promise<Cached | null> {
    const { value } = cached
    if (value?.kind === 'FETCH') return { ...cached, lastModified: Number.MIN_SAFE_INTEGER }
    // Next.js takes a page for stale only by its own list of tags, so the page gets a tag that is stale there.
    const files = await this.#files()
    if (files === undefined || value === null) return null
    await files.revalidateTag(STALE_TAG, {})
    const headers = { ...value.headers, [TAGS_HEADER]: [...new Set([...tagsOf(value), STALE_TAG])].join() }
    return {
      ...cached,
      lastModified: Math.min(cached.lastModified, nowMs() - 1_000),
      value: { ...value, headers },
    }
  }
}
