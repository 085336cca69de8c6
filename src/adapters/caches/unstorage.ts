/**
 * `rotunda/unstorage`: a driver for unstorage (https://unstorage.unjs.io), the storage of Nuxt and Nitro:
 * `createStorage({ driver: rotundaDriver(db) })`, or `{ driver: 'rotunda/unstorage', url }` in their configuration.
 */

import type { Client, ClientOptions } from '../../client/client.js'
import { CODECS } from '../../client/codecs.js'
import { RotundaError } from '../../client/errors.js'
import { open } from '../../client/node.js'
import { ISOLATES_REQUESTS } from '../../client/platform.js'
import type { Watch, WatchEvent } from '../../client/watch/watch.js'
import { isConnectionString } from '../../common/network/connection-string.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import { ttlMsOfSeconds } from '../durations.js'
import { storedKey } from '../keys.js'
import { type ReportOptions, reporter } from '../report.js'
import { StoreCalls } from '../store-calls.js'
import { checkStoreOptions } from '../store-options.js'
import { timeoutMsOf } from '../turns.js'
import { Outage } from './outage.js'
import { type ItemFacts, Items, isPart } from './unstorage-items.js'

export interface RotundaDriverOptions extends ReportOptions {
  /** Default `unstorage`. */
  readonly bucket?: string | undefined
  /** A prefix for each key. A colon is added after it. */
  readonly base?: string | undefined
  /** Seconds to live, for writes that name no `ttl`; -1: for ever. Default: the bucket's `ttlSeconds`, else for ever. */
  readonly ttl?: number | undefined
}

/** For a configuration that must be plain data. The driver opens a client at its first call, and closes it in `dispose`. */
export interface RotundaDriverConfig extends RotundaDriverOptions, Pick<ClientOptions, 'zone' | 'r' | 'w'> {
  /** The URLs of nodes, as a list or separated by commas, or a connection string. Default: the environment's ROTUNDA_URL. */
  readonly url?: string | readonly string[] | undefined
  /** Default: that of the connection string, or else the environment's ROTUNDA_TOKEN. */
  readonly token?: string | undefined
  readonly timeoutMs?: number | undefined
  /** Default: `http` on Cloudflare Workers, else `websocket`. */
  readonly transport?: ClientOptions['transport']
}

type Database = Pick<Client, 'bucket'>
type WriteOptions = { readonly ttl?: unknown }
type Changes = Watch<WatchEvent<Uint8Array>>
type Listener = (event: 'update' | 'remove', key: string) => unknown

/** `watch` waits this long for the cluster. After that it goes on trying in the background, so that a server can start. */
const WATCH_START_MS = 5_000
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

function openFrom({
  url,
  token: givenToken,
  transport = ISOLATES_REQUESTS ? 'http' : 'websocket',
  timeoutMs,
  zone,
  r,
  w,
}: RotundaDriverConfig): Client {
  const urls = url ?? process.env.ROTUNDA_URL
  if (!urls) throw new TypeError('the driver needs a client, the option url, or the variable ROTUNDA_URL')
  const list = typeof urls === 'string' ? urls.split(/\s*,\s*/) : urls
  // The environment's token may be that of another cluster.
  const token = givenToken ?? ([list].flat().some(isConnectionString) ? undefined : process.env.ROTUNDA_TOKEN)
  return open(list, {
    transport,
    zone,
    r,
    w,
    ...(token && { token }),
    ...(timeoutMs && { timeoutMs: Number(timeoutMs) }),
  })
}

/** A copy, since the write may wait for its turn. */
function bytesOf(value: unknown): Uint8Array {
  if (typeof value === 'string') return CODECS.text.encode(value)
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice()
  if (Object.prototype.toString.call(value) === '[object ArrayBuffer]')
    return new Uint8Array(value as ArrayBuffer).slice()
  throw new TypeError('a raw value must be bytes or text')
}

/** Modules of Nuxt write with -1 for "for ever". Any other time that has passed would drop the item without a word. */
function ttlMsOf(ttl: unknown): number | undefined {
  if (Number(ttl) === -1) return Number.POSITIVE_INFINITY
  if (!ttl || Number(ttl) >= 0) return ttlMsOfSeconds(ttl)
  throw new RotundaError({
    code: 'BAD_PARAM',
    message: `ttl must be seconds, or -1 for no expiry, not ${ttl}`,
  })
}

/**
 * Resolves once changes are shown: the caller may write next, and expects to hear of it. Later errors are reported.
 * It keeps the keys that exist, because after a `restart` a removal shows only as a key that does not come again.
 */
function follow(changes: Changes, listener: Listener, report: (error: unknown) => void): Promise<void> {
  const tell = async (found: boolean, key: string) => listener(found ? 'update' : 'remove', key)
  return new Promise((resolve, reject) => {
    let isStarted = false
    const started = (): void => {
      clearTimeout(timer)
      isStarted = true
      resolve()
    }
    const timer = setTimeout(started, WATCH_START_MS)
    const run = async (): Promise<void> => {
      const keys = new Set<string>()
      let unconfirmed = new Set<string>()
      for await (const change of changes)
        if (change.type === 'restart') unconfirmed = new Set(keys)
        else if (change.type === 'ready') {
          for (const key of unconfirmed) if (keys.delete(key) && isStarted) tell(false, key).catch(report)
          unconfirmed.clear()
          started()
        } else if (typeof change.key === 'string' && !isPart(change.key)) {
          unconfirmed.delete(change.key)
          const found = change.type === 'error' || change.found
          if (found) keys.add(change.key)
          else keys.delete(change.key)
          if (isStarted) tell(found, change.key).catch(report)
        }
    }
    run()
      .catch((error: unknown) => (isStarted ? report(error) : reject(error)))
      .finally(started)
  })
}

function metaOf(facts: ItemFacts | undefined) {
  if (facts === undefined) return null
  const { writtenAt, expiresAt, size } = facts
  const ttl = expiresAt && { ttl: Math.ceil((expiresAt.getTime() - Date.now()) / 1_000) }
  return { mtime: writtenAt, size, ...ttl }
}

/** `config` stands in place of a client. */
function checkedOptions(
  config: RotundaDriverConfig | undefined,
  given: RotundaDriverOptions,
): RotundaDriverConfig {
  if (config !== undefined && Object.keys(given).length > 0)
    throw new TypeError('without a client, rotundaDriver takes all its options in one object')
  checkStoreOptions(config === undefined ? 'rotundaDriver with a client' : 'rotundaDriver', config ?? given)
  return config ?? given
}

export function rotundaDriver(from: Database | RotundaDriverConfig = {}, given: RotundaDriverOptions = {}) {
  const db = typeof from.bucket === 'function' ? (from as Database) : undefined
  const options = checkedOptions(db ? undefined : (from as RotundaDriverConfig), given)
  const base = options.base ? `${options.base.replace(/:$/, '')}:` : ''
  const watches = new Set<Changes>()
  const report = reporter(options)
  let own: Client | undefined
  let opened: Items | undefined
  let calls: StoreCalls<Database> | undefined

  function items(): Items {
    if (db === undefined) own ??= openFrom(options)
    calls ??= new StoreCalls(db ?? own!)
    opened ??= new Items(calls.db, options.bucket ?? 'unstorage', timeoutMsOf(db ?? own), report)
    return opened
  }

  const keyOf = (key: string) => storedKey(base + key)
  const under = (prefix = '') => (base + prefix ? { prefix: base + prefix } : {})
  const probe = async (key: string, how: object) => await opened?.bucket().get(keyOf(key), how)
  const outage = new Outage(probe, (call) => calls?.awaited(call) ?? call)
  const read = (key: string) => outage.read(items().get(keyOf(key)))
  const factsOf = (key: string) => outage.read(items().facts(keyOf(key)))

  async function write(key: string, value: unknown, ttl: unknown): Promise<void> {
    const { contentType } = typeof value === 'string' ? CODECS.text : CODECS.bytes
    const item = { bytes: bytesOf(value), contentType, ttlMs: ttlMsOf(ttl ?? options.ttl) }
    await outage.write(items().set(keyOf(key), item))
  }

  async function listKeys(prefix: string | undefined): Promise<string[]> {
    await items().settled()
    const keys: string[] = []
    for await (const key of items().bucket().keys(under(prefix)))
      if (!isPart(key)) keys.push(key.slice(base.length))
    return keys
  }

  async function watch(listener: Listener): Promise<() => Promise<void>> {
    const changes = items()
      .bucket()
      // Nobody would begin it again, so it waits for as long as the nodes have no room.
      .watch({ ...under(), timeoutMs: 2 ** 31 - 1 })
    const unwatch = async (): Promise<void> => {
      watches.delete(changes)
      await changes.return()
    }
    watches.add(changes)
    await follow(changes, (event, key) => listener(event, key.slice(base.length)), report)
    return unwatch
  }

  return {
    name: 'rotunda',
    flags: { ttl: true },
    watch,
    hasItem: async (key: string) => (await factsOf(key)) !== undefined,
    async getItem(key: string) {
      const bytes = await read(key)
      return bytes ? decoder.decode(bytes) : null
    },
    async getItemRaw(key: string): Promise<Uint8Array | null> {
      const bytes = await read(key)
      return bytes ? Buffer.from(bytes) : null
    },
    getMeta: async (key: string) => metaOf(await factsOf(key)),
    setItem: (key: string, value: string, how?: WriteOptions) => write(key, value, how?.ttl),
    setItemRaw: (key: string, value: unknown, how?: WriteOptions) => write(key, value, how?.ttl),
    removeItem: async (key: string) => await outage.write(items().set(keyOf(key), undefined)),
    getKeys: (prefix?: string) => outage.read(listKeys(prefix)),
    clear: async (prefix?: string) => await outage.write(items().clear(base + (prefix ?? ''))),
    async dispose(): Promise<void> {
      await Promise.all([...watches].map((changes) => changes.return()))
      watches.clear()
      await opened?.settled()
      await own?.close()
      own = undefined
      opened = calls = undefined
    },
  }
}

export default rotundaDriver
