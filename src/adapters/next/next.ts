/**
 * `rotunda/next`: one cache for all replicas of a Next.js application: `export default createCacheHandler(() => open(urls))`.
 * That file is both the `cacheHandler` and the `cacheHandlers` of next.config.js: instances serve the first, static methods the second.
 *
 * Next.js fails a request whose cache fails, so no error of the cluster is thrown. It also bundles the handler for its edge
 * runtime, so nothing here imports a module of Node.
 */
import { boundedTtlMs } from '../durations.js'
import { type ReportOptions, reporter } from '../report.js'
import { checkStoreOptions } from '../store-options.js'
import { Entries } from './next-entries.js'
import { type Database, Line } from './next-line.js'
import { type Handler, type HandlerContext, Pages, type Shared } from './next-pages.js'
import { Tags } from './next-tags.js'
import { UseCache, type UseCacheEntry } from './next-use-cache.js'

export interface CacheHandlerOptions extends ReportOptions {
  /** A bucket for this application alone. Default: `next`, which applications can share, since each build has its own data there. */
  readonly bucket?: string | undefined
  /** How long rendered pages and data are kept. Pages of the build do not expire. Default: a week. */
  readonly ttlMs?: number | undefined
}

type Durations = { expire?: number }

export interface CacheHandlerClass {
  new (context: HandlerContext): Handler & { resetRequestCache(): void }
  get(key: string, softTags?: string[]): Promise<UseCacheEntry | undefined>
  set(key: string, pending: Promise<UseCacheEntry>): Promise<void>
  refreshTags(): Promise<void>
  getExpiration(tags: string[]): Promise<number>
  updateTags(tags: string[], durations?: Durations): Promise<void>
}

type HandlerClass = new (context: HandlerContext) => Handler

const WEEK_MS = 7 * 24 * 3_600_000

/** This is no public API of Next.js, so the manual names only major versions that test/real/ecosystem/frameworks has run. */
async function importFileSystemCache(): Promise<HandlerClass | undefined> {
  if (process.env.NEXT_RUNTIME === 'edge') return undefined
  // biome-ignore-start lint/style/noRestrictedImports: this `server` is a folder of Next.js
  // biome-ignore lint/suspicious/noTsIgnore: Next.js is an optional peer, so it may or may not be there
  // @ts-ignore
  const { default: exported } = await import('next/dist/server/lib/incremental-cache/file-system-cache.js')
  // biome-ignore-end lint/style/noRestrictedImports: see above
  return exported.default ?? exported
}

/** `db` may be a function, which is called at the first request. `next build` and `next dev` never use it. */
export function createCacheHandler(
  db: Database | (() => Database),
  options: CacheHandlerOptions = {},
): CacheHandlerClass {
  checkStoreOptions('createCacheHandler', options)
  const givenMs = Number(options.ttlMs ?? WEEK_MS)
  if (!(givenMs > 0))
    throw new TypeError(`ttlMs must be a number of milliseconds above 0, not ${options.ttlMs}`)
  const ttlMs = boundedTtlMs(Math.min(givenMs, 260 * WEEK_MS))
  const isLocal =
    process.env.NEXT_PHASE === 'phase-production-build' || process.env.NODE_ENV === 'development'
  const report = reporter(options)
  const open = typeof db === 'function' ? db : () => db
  const line = new Line(isLocal ? undefined : open, options.bucket ?? 'next', report)
  const hasOwnBucket = options.bucket !== undefined
  const shared: Shared = { entries: new Entries(line), tags: new Tags(line, ttlMs), ttlMs, hasOwnBucket }
  const useCache = new UseCache(shared)
  let isOldReported = false
  let fileSystemCache: Promise<HandlerClass | undefined> | undefined

  // In the context of a render, Next.js takes Date.now() or a random number for dynamic content, and aborts the prerender.
  const { AsyncLocalStorage } = globalThis as { AsyncLocalStorage?: { snapshot?(): unknown } }
  const outside = (AsyncLocalStorage?.snapshot?.() ?? ((work: () => unknown) => work())) as <Result>(
    work: () => Result,
  ) => Result
  const safely = <Result>(work: () => Promise<Result>) =>
    outside(() => line.awaited(work()).catch((error: unknown) => void report(error)))

  function revalidate(tags: string | string[], durations: Durations | undefined): Promise<void> {
    const staleMs = durations ? (durations.expire ?? Number.POSITIVE_INFINITY) * 1_000 : 0
    return outside(() => line.awaited(shared.tags.revalidate([tags].flat(), staleMs)))
  }

  return class RotundaCacheHandler {
    static get = (key: string, softTags?: string[]) => safely(() => useCache.get(key, softTags))
    static set = (key: string, pending: Promise<UseCacheEntry>) => safely(() => useCache.set(key, pending))
    /** Does nothing, because the mirror keeps the tags current. */
    static refreshTags = async () => {}
    /** Infinity means that `get` checks the soft tags. */
    static getExpiration = async () => Number.POSITIVE_INFINITY
    static updateTags = revalidate

    readonly #pages: Pages
    readonly #files: () => Promise<Handler | undefined>

    constructor(context: HandlerContext) {
      this.#files = async () => {
        fileSystemCache ??= safely(importFileSystemCache)
        const FileSystemCache = await fileSystemCache
        return FileSystemCache && new FileSystemCache({ ...context, ...(!isLocal && { flushToDisk: false }) })
      }
      this.#pages = new Pages(shared, context, this.#files)
    }

    readonly get: Handler['get'] = async (key, context) => {
      // Next.js 15 has replaced this field by `kind`.
      if (!isOldReported && 'kindHint' in Object(context)) {
        isOldReported = true
        report(new Error('The cache handler of Rotunda needs Next.js 15 or later.'))
      }
      return (
        (await safely(async () => (isLocal ? await this.#files() : this.#pages)?.get(key, context))) ?? null
      )
    }

    readonly set: Handler['set'] = (...given) =>
      safely(async () => (isLocal ? await this.#files() : this.#pages)?.set(...given))

    readonly revalidateTag: Handler['revalidateTag'] = async (...given) =>
      isLocal ? await (await this.#files())?.revalidateTag(...given) : await revalidate(...given)

    resetRequestCache(): void {}
  }
}
