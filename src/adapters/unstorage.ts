/**
 * `rotunda/unstorage`: a driver for unstorage (https://unstorage.unjs.io), the storage of Nuxt and Nitro:
 * `createStorage({ driver: rotundaDriver(db) })`, or `{ driver: 'rotunda/unstorage', url }` in their configuration.
 */
import type { Bucket } from '../client/bucket.js'
import type { Client } from '../client/client.js'
import { CODECS } from '../client/codecs.js'
import { newest } from '../client/merges.js'
import { open } from '../client/node.js'
import type { Watch, WatchEvent } from '../client/watch.js'
import { clearTimeout, setTimeout } from '../common/real-timers.js'
import { ttlMsOfSeconds } from './durations.js'
import { storedKey } from './keys.js'
import { type ReportOptions, reporter } from './report.js'

export interface RotundaDriverOptions extends ReportOptions {
  /** Default `unstorage`. */
  readonly bucket?: string
  /** Stands before each key, with a colon. */
  readonly base?: string
  /** Seconds to live, for writes that name no `ttl`. Default: the bucket's `ttlSeconds`, else for ever. */
  readonly ttl?: number
}

/** For a configuration that must be plain data. The driver opens a client at its first call, and closes it in `dispose`. */
export interface RotundaDriverConfig extends RotundaDriverOptions {
  /** The URLs of nodes, as a list or separated by commas. Default: the environment's ROTUNDA_URL. */
  readonly url?: string | readonly string[]
  /** Default: the environment's ROTUNDA_TOKEN. */
  readonly token?: string
  readonly timeoutMs?: number
}

type Database = Pick<Client, 'bucket'>
type WriteOptions = { readonly ttl?: unknown }
type Changes = Watch<WatchEvent<Uint8Array>>
type Listener = (event: 'update' | 'remove', key: string) => unknown

/** `watch` waits this long for the cluster. After that it goes on trying in the background, so that a server can start. */
const WATCH_START_MS = 5_000
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

function openFrom({ url, token = process.env.ROTUNDA_TOKEN, timeoutMs }: RotundaDriverConfig): Client {
  const urls = url ?? process.env.ROTUNDA_URL
  if (!urls) throw new TypeError('the driver needs a client, the option url, or the variable ROTUNDA_URL')
  const list = typeof urls === 'string' ? urls.split(/\s*,\s*/) : urls
  return open(list, { ...(token && { token }), ...(timeoutMs && { timeoutMs: Number(timeoutMs) }) })
}

function bytesOf(value: unknown): Uint8Array {
  if (typeof value === 'string') return CODECS.text.encode(value)
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  if (Object.prototype.toString.call(value) === '[object ArrayBuffer]')
    return new Uint8Array(value as ArrayBuffer)
  throw new TypeError('a raw value must be bytes or text')
}

/** Resolves once changes are shown: the caller may write next, and expects to hear of it. Later errors are reported. */
function follow(changes: Changes, listener: Listener, report: (error: unknown) => void): Promise<void> {
  const tell = async (found: boolean, key: string) => listener(found ? 'update' : 'remove', key)
  return new Promise((resolve, reject) => {
    let fail: (error: unknown) => void = reject
    const started = (): void => {
      clearTimeout(timer)
      fail = report
      resolve()
    }
    const timer = setTimeout(started, WATCH_START_MS)
    const run = async (): Promise<void> => {
      for await (const change of changes)
        if (change.type === 'ready') started()
        else if (change.type === 'change' && typeof change.key === 'string')
          tell(change.found, change.key).catch(report)
    }
    run()
      .catch((error: unknown) => fail(error))
      .finally(started)
  })
}

export function rotundaDriver(from: Database | RotundaDriverConfig = {}, given: RotundaDriverOptions = {}) {
  const db = typeof from.bucket === 'function' ? (from as Database) : undefined
  const options: RotundaDriverConfig = db ? given : (from as RotundaDriverConfig)
  const base = options.base ? `${options.base.replace(/:$/, '')}:` : ''
  const watches = new Set<Changes>()
  let own: Client | undefined

  function bucket(contentType = CODECS.bytes.contentType): Bucket<Uint8Array> {
    if (db === undefined) own ??= openFrom(options)
    const codec = { contentType, encode: bytesOf, decode: (bytes: Uint8Array) => bytes }
    return (db ?? own!).bucket<Uint8Array>(options.bucket ?? 'unstorage', { codec, merge: newest })
  }

  const keyOf = (key: string) => storedKey(base + key)
  const read = async (key: string) => await bucket().get(await keyOf(key))
  const under = (prefix = '') => (base + prefix ? { prefix: base + prefix } : {})

  async function write(key: string, value: unknown, ttl: unknown): Promise<void> {
    const into = bucket(typeof value === 'string' ? CODECS.text.contentType : undefined)
    await into.set(await keyOf(key), bytesOf(value), { ttlMs: ttlMsOfSeconds(ttl ?? options.ttl) })
  }

  async function watch(listener: Listener): Promise<() => Promise<void>> {
    const changes = bucket().watch({ ...under(), initial: false })
    const unwatch = async (): Promise<void> => {
      watches.delete(changes)
      await changes.return()
    }
    watches.add(changes)
    await follow(changes, (event, key) => listener(event, key.slice(base.length)), reporter(options))
    return unwatch
  }

  return {
    name: 'rotunda',
    flags: { ttl: true },
    watch,
    hasItem: async (key: string) => (await read(key)).found,
    async getItem(key: string) {
      const { value } = await read(key)
      return value ? decoder.decode(value) : null
    },
    async getItemRaw(key: string): Promise<Uint8Array | null> {
      const { value } = await read(key)
      return value ? Buffer.from(value.buffer, value.byteOffset, value.length) : null
    },
    async getMeta(key: string) {
      const { versions } = await bucket().versions(await keyOf(key))
      if (versions.length === 0) return null
      const value = newest([], versions)
      const { writtenAt, expiresAt } = versions.find((version) => version.value === value)!
      const ttl = expiresAt && { ttl: Math.ceil((expiresAt.getTime() - Date.now()) / 1_000) }
      return { mtime: writtenAt, size: value.length, ...ttl }
    },
    setItem: (key: string, value: string, how?: WriteOptions) => write(key, value, how?.ttl),
    setItemRaw: (key: string, value: unknown, how?: WriteOptions) => write(key, value, how?.ttl),
    removeItem: async (key: string) => void (await bucket().delete(await keyOf(key))),
    async getKeys(prefix?: string) {
      const keys: string[] = []
      for await (const key of bucket().keys(under(prefix))) keys.push(key.slice(base.length))
      return keys
    },
    clear: async (prefix?: string) => void (await bucket().clear(under(prefix))),
    async dispose(): Promise<void> {
      await Promise.all([...watches].map((changes) => changes.return()))
      watches.clear()
      await own?.close()
      own = undefined
    },
  }
}

export default rotundaDriver
