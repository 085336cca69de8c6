/**
 * Pages, route handlers and fetched data, as the `cacheHandler` of Next.js stores them. Pages belong to a build. Data
 * outlives it only in a bucket that the application has named, since nothing else tells its next build from another
 * application. A page that no process has rendered yet comes from the build's files.
 *
 * A page of the build has a tag of its own, which is revalidated when a render replaces it. So it does not come back
 * when that entry has expired, or cannot be read.
 *
 * `res.revalidate()` reaches a handler as a render, whose write may be lost in an outage or overtaken by an earlier render.
 * So it revalidates another tag of the page, as of its own beginning. That outdates every earlier render, of any build.
 *
 * For a page that was `notFound` at the build, Next.js takes a miss for that 404, and does not render. So once that 404
 * is outdated, a miss is shown as an entry that is past its end. Next.js 15 serves that once more, so the entry of such a
 * page is kept for long.
 */
import { limits } from '../../common/limits.js'
import { boundedTtlMs } from '../durations.js'
import type { Entries } from './next-entries.js'
import { nowMs } from './next-line.js'
import type { Freshness, Stamp, Tags } from './next-tags.js'

/** What Next.js gives to a new handler. The handler of images gets no `fs`, and the edge runtime has no files. */
export interface HandlerContext {
  readonly fs?: {
    readFile(path: string, encoding: 'utf8'): Promise<string>
    stat?(path: string): Promise<{ mtime: Date }>
  }
  readonly serverDistDir?: string
  readonly _requestHeaders?: Readonly<Record<string, unknown>>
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
  /** False in the default bucket, which other applications may use too. */
  readonly hasOwnBucket: boolean
  build?: Promise<string>
  notFound?: ReturnType<typeof readNotFound>
}

const TAGS_HEADER = 'x-next-cache-tags'
const STALE_TAG = 'rotunda-stale'
const BUILT_TAG = 'rotunda-built:'
const RENEWED_TAG = 'rotunda-renewed:'
const RENEW_HEADER = 'x-prerender-revalidate'
/** As `lastModified`, it makes Next.js render the page again. */
const OUTDATED = -1
const YEAR_MS = 365 * 24 * 3_600_000

function tagsOf(value: CacheValue): string[] {
  const header = value?.headers?.[TAGS_HEADER]
  return typeof header === 'string' ? header.split(',') : []
}

/**
 * A name for the running build. Its id is not enough: with `deploymentId`, that is a constant. The settings have the
 * deployment's id, which the environment may replace. The manifest has random keys, which differ between applications.
 */
async function readBuild({ fs, serverDistDir }: HandlerContext): Promise<string> {
  const files = ['BUILD_ID', 'required-server-files.json', 'prerender-manifest.json']
  const read = (file: string) =>
    (fs ?? globalThis.process.getBuiltinModule('node:fs/promises')).readFile(
      `${serverDistDir}/../${file}`,
      'utf8',
    )
  const texts =
    serverDistDir === undefined
      ? [process.env.__NEXT_BUILD_ID, process.env.__NEXT_PREVIEW_MODE_ID]
      : await Promise.all(files.map(read))
  const bytes = new TextEncoder().encode([...texts, process.env.NEXT_DEPLOYMENT_ID || ''].join('\0'))
  return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes), 0, 12).toHex()
}

/** The paths that were `notFound` at the build. They have no files. */
async function readNotFound({ fs, serverDistDir }: HandlerContext) {
  const file = `${serverDistDir}/../prerender-manifest.json`
  const paths = new Set<string>(JSON.parse(await fs!.readFile(file, 'utf8')).notFoundRoutes)
  return { paths, builtMs: (await fs!.stat?.(file))?.mtime.getTime() ?? 0 }
}

/** Next.js makes a handler for each request. */
export class Pages {
  readonly #shared: Shared
  readonly #context: HandlerContext
  readonly #files: () => Promise<Handler | undefined>
  /** The last read of each key, which is before its render begins. */
  readonly #reads = new Map<string, { atMs: number; context: CallContext; isNew: boolean }>()

  /** `files` gives Next.js's own handler. */
  constructor(shared: Shared, context: HandlerContext, files: () => Promise<Handler | undefined>) {
    this.#shared = shared
    this.#context = context
    this.#files = files
  }

  async get(key: string, context: CallContext): Promise<Cached | null> {
    const found = await this.#find(key, context)
    if (this.#reads.size >= limits.nextTags) this.#reads.clear()
    this.#reads.set(key, { atMs: nowMs(), context, isNew: found === null })
    if (found?.freshness === 'fresh') return found.cached
    const stale = found?.freshness === 'stale' ? await this.#asStale(found.cached) : null
    if (stale || !(await this.#builtNotFound(key, context.kind))) return stale
    return { value: null, ...found?.cached, lastModified: OUTDATED }
  }

  async set(key: string, value: CacheValue, context: CallContext): Promise<void> {
    const { entries, tags, ttlMs } = this.#shared
    const lastModified = nowMs()
    const read = this.#reads.get(key)
    const stamp = await tags.stamp([...(context.tags ?? []), ...tagsOf(value)], read?.atMs ?? lastModified)
    const entry = { ...value, $: { lastModified, cacheControl: context.cacheControl, stamp } }
    const name = await this.#nameOf(key, value?.kind)
    const isPublished = value !== null && (await this.#builtNotFound(key, value.kind))
    await entries.set(name, entry, boundedTtlMs(isPublished ? Math.max(ttlMs, YEAR_MS) : ttlMs))
    // Any visitor can send the header, so a path that had no page gets no mark.
    if (name.startsWith('page/') && read && !read.isNew && this.#context._requestHeaders?.[RENEW_HEADER])
      await tags.revalidate([RENEWED_TAG + key], 0, read.atMs)
    const kind = value?.kind.startsWith('APP_') ? value.kind : 'PAGES'
    const built = await this.#built(name, key, read?.context ?? { ...context, kind })
    // Only once for a build. Each later render would outdate the page of the next build, too.
    if (built && (await tags.freshnessOfBuilt(built.lastModified, [BUILT_TAG + key])) === 'fresh')
      await tags.revalidate([BUILT_TAG + key], 0)
  }

  async #nameOf(key: string, kind: string | undefined): Promise<string> {
    const isData = kind === 'FETCH' || kind === 'IMAGE'
    if (isData && this.#shared.hasOwnBucket) return `data/${key}`
    this.#shared.build ??= readBuild(this.#context)
    const build = await this.#shared.build.catch((error) => {
      delete this.#shared.build
      throw error
    })
    return isData ? `data/${build}/${key}` : `page/${build}${key}`
  }

  /** The build's 404, if the page was `notFound` then. Only the Pages Router has such pages. */
  async #builtNotFound(key: string, kind: string | undefined): Promise<Cached | undefined> {
    if (kind !== 'PAGES') return undefined
    this.#shared.notFound ??= readNotFound(this.#context)
    const { paths, builtMs } = await this.#shared.notFound.catch((error) => {
      delete this.#shared.notFound
      throw error
    })
    // A key may begin with its route and `/$`, and has `/index` for the root and before a path that begins so.
    const path = key.replace(/^.*?\/\$(?=\/)/, '')
    const isListed = paths.has(path) || paths.has(path.replace(/^\/index(?=\/|$)/, '') || '/')
    return isListed ? { lastModified: builtMs, value: null } : undefined
  }

  /** Null if there is no such entry. Undefined if the cluster cannot say. */
  async #find(
    key: string,
    context: CallContext,
  ): Promise<{ cached: Cached; freshness: Freshness } | null | undefined> {
    const { entries, tags } = this.#shared
    const name = await this.#nameOf(key, context.kind)
    const asked = ({ value }: Cached) => [
      ...(context.tags ?? []),
      ...(context.softTags ?? []),
      ...tagsOf(value),
      ...(name.startsWith('page/') ? [RENEWED_TAG + key] : []),
    ]
    const stored = await entries.get(name)
    if (stored) {
      const { $: facts, ...value } = stored
      const { stamp, ...times } = facts as Cached & { stamp: Stamp }
      const cached = { ...times, value: 'kind' in value ? (value as CacheValue) : null }
      return { cached, freshness: await tags.freshness(stamp, asked(cached)) }
    }
    const cached = await this.#built(name, key, context)
    // Without the cluster, a page that was not found may have been published.
    if (!cached || (cached.value === null && stored === undefined)) return stored
    return {
      cached,
      freshness: await tags.freshnessOfBuilt(cached.lastModified, [...asked(cached), BUILT_TAG + key]),
    }
  }

  async #built(name: string, key: string, context: CallContext): Promise<Cached | null | undefined> {
    if (!name.startsWith('page/')) return undefined
    return (await this.#builtNotFound(key, context.kind)) ?? (await (await this.#files())?.get(key, context))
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
