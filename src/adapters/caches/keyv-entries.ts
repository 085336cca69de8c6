/**
 * The entries of the Keyv store, of any size. Of concurrent values the later one counts.
 *
 * Every write reads what it replaces, to delete its parts. For a small write the client keeps these two requests in order.
 * A large value is stored in parts, so its write takes a turn, for which later calls of the key wait.
 */
import type { Bucket } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import { CODECS } from '../../client/codecs.js'
import { checkSize, type Version } from '../../client/errors.js'
import { newest } from '../../client/merges.js'
import { SKIP } from '../../client/skip.js'
import { limits } from '../../common/limits.js'
import { type Expiring, isExpired, pagesOf, purge, setExpiring } from '../expiring.js'
import { sha256 } from '../sha-256.js'
import { Turns } from '../turns.js'
import { beginningOf, type Head, Parts, PREFIX_CHARACTERS } from './parts.js'

export interface Entry extends Expiring<string> {
  /** The whole key, if it is stored under a hash. */
  readonly key?: string
  /** True if Keyv 5 gave the key without its namespace. Absent in the values of older stores. */
  readonly isBare?: boolean
  /** False if its cache has no namespace. Absent in the values of stores up to 0.8.0. */
  readonly hasNamespace?: boolean
  /** A cache without a namespace has cleared it. It stays for the cache with a namespace that it may belong to. */
  readonly isCleared?: true
  /** Set instead of `value` if the value is stored in parts. */
  readonly parts?: Head
}

type Content = Omit<Entry, 'until'>

interface LargeWrite {
  readonly bytes: Uint8Array
  readonly rest: Omit<Content, 'value'>
  readonly ttlMs: number | undefined
}

/** Keys of a cache are often paths. This is a noncharacter of Unicode, which is not for interchange. */
const PARTS = '\u{10ffff}'
/** The value limit, less room for the field `until`. */
const MAX_CONTENT_BYTES = limits.valueBytes - 64

/** Most values are decided without encoding them: a UTF-16 unit takes at most six bytes of JSON. */
function isLarge(content: Content): boolean {
  const { value, key = '' } = content
  if (typeof value === 'string' && (value.length + key.length + 64) * 6 <= MAX_CONTENT_BYTES) return false
  return CODECS.json.encode(content).length > MAX_CONTENT_BYTES
}

function headsOf(versions: readonly Version<Entry>[]): Head[] {
  return versions.flatMap(({ value }) => value?.parts ?? [])
}

export class Entries {
  /** The bucket itself. For a large value it gives the head, not the joined parts. */
  readonly bucket: Bucket<Entry>
  readonly #bytes: Bucket<Uint8Array>
  readonly #parts: Parts
  /** No time limit: each request of a turn has the client's. */
  readonly #turns = new Turns(Number.POSITIVE_INFINITY)
  /** The keys that a small write is reading. Small writes that follow it replace nothing else. */
  readonly #reading = new Set<string>()
  readonly #report: (error: unknown) => void

  constructor(db: Pick<Client, 'bucket'>, bucket: string, report: (error: unknown) => void) {
    this.bucket = db.bucket<Entry>(bucket, { merge: newest })
    this.#bytes = db.bucket(bucket, { codec: 'bytes', merge: newest })
    this.#parts = new Parts(
      db,
      bucket,
      (key) => `${PARTS}${beginningOf(key)}#${sha256(CODECS.text.encode(key))}`,
    )
    this.#report = report
  }

  /** The result includes expired entries. */
  async getMany(keys: readonly string[]): Promise<(Entry | undefined)[]> {
    if (keys.some((key) => this.#turns.isBusy(key)))
      return await Promise.all(keys.map((key) => this.#inOrder(key, () => this.#get(key))))
    const entries = (await this.bucket.getMany(keys)).map(({ value }) => value)
    for (const [at, entry] of entries.entries())
      if (entry?.parts) entries[at] = await this.#whole(keys[at]!, entry)
    return entries
  }

  /** Without `ttlMs`, the bucket's default applies. */
  set(key: string, content: Content, ttlMs: number | undefined): Promise<void> {
    if (!isLarge(content)) return this.#inOrder(key, () => this.#setSmall(key, content, ttlMs))
    const { value, ...rest } = content
    const bytes = CODECS.json.encode(value)
    checkSize('an item', bytes.length, limits.storeEntryBytes)
    return this.#turns.shared(key, { bytes, rest, ttlMs }, this.#setLarge)
  }

  /** Resolves with the entry that it deleted. */
  delete(key: string): Promise<Entry | undefined> {
    return this.#inOrder(key, async () => {
      // The client keeps these in order, so a later call of the key sees the delete.
      const sinceMs = Date.now()
      const [{ versions }] = await Promise.all([this.bucket.versions(key), this.bucket.delete(key)])
      const replaced = headsOf(versions)
      if (replaced.length > 0) await this.#deleteParts(key, replaced, sinceMs)
      return versions.length > 0 ? newest([], versions) : undefined
    })
  }

  /** Live entries, by their stored keys. */
  async *list(prefix: string): AsyncGenerator<[string, Entry]> {
    for await (const [key, bytes] of this.#bytes.entries(prefix ? { prefix } : {})) {
      const entry = key.startsWith(PARTS)
        ? undefined
        : await this.#whole(key, CODECS.json.decode(bytes) as Entry)
      if (entry !== undefined && !isExpired(entry)) yield [key, entry]
    }
  }

  async clear(prefix: string): Promise<void> {
    await this.bucket.clear(prefix ? { prefix } : {})
    if (prefix && prefix.length <= PREFIX_CHARACTERS) await this.bucket.clear({ prefix: PARTS + prefix })
  }

  /** Reads the whole bucket. `isMeant` gets no entry for a value that is unreadable. One of which it cannot tell is only marked. */
  async clearWhere(isMeant: (key: string, entry: Entry | undefined) => boolean | undefined): Promise<void> {
    const remove = (key: string, entry: Entry | undefined) => {
      const meant = isMeant(key, entry)
      if (meant !== undefined) return meant && (entry?.parts ? this.delete(key) : this.bucket.delete(key))
      const marked = (old: Entry | undefined) =>
        old && isMeant(key, old) === undefined
          ? { ...old, hasNamespace: true, isCleared: true as const }
          : SKIP
      return this.bucket.update(key, marked, { rerun: false })
    }
    for await (const page of pagesOf(this.bucket.keys())) {
      const keys = page.filter((key) => !key.startsWith(PARTS))
      const reads = await this.bucket.getMany(keys, { onError() {} })
      await Promise.all(keys.map((key, at) => remove(key, reads[at]!.value)))
    }
  }

  purge(): Promise<number> {
    return purge(this.bucket, (key) => !key.startsWith(PARTS))
  }

  /** The turn only begins `work`. If it waited for the end, a busy key would never work off its backlog. */
  async #inOrder<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    if (!this.#turns.isBusy(key)) return await work()
    const { begun } = await this.#turns.alone(key, async () => ({ begun: work() }))
    return await begun
  }

  async #get(key: string): Promise<Entry | undefined> {
    return await this.#whole(key, (await this.bucket.get(key)).value)
  }

  /** The entry with its value. A write may have replaced the parts, so the key is read again if they are missing. */
  async #whole(key: string, entry: Entry | undefined): Promise<Entry | undefined> {
    while (entry?.parts) {
      const { id } = entry.parts
      const bytes = await this.#parts.read(key, entry.parts)
      if (bytes !== undefined) return { ...entry, value: CODECS.json.decode(bytes) as string }
      entry = (await this.bucket.get(key)).value
      if (entry?.parts?.id === id) return undefined
    }
    return entry
  }

  async #set(key: string, content: Content, ttlMs: number | undefined): Promise<void> {
    if (ttlMs === undefined) await this.bucket.set(key, { ...content, until: null })
    else await setExpiring(this.bucket, key, content, ttlMs)
  }

  async #setSmall(key: string, content: Content, ttlMs: number | undefined): Promise<void> {
    if (this.#reading.has(key)) return await this.#set(key, content, ttlMs)
    const sinceMs = Date.now()
    this.#reading.add(key)
    // The write needs no read: a token may allow only writes, and the old value may be unreadable.
    const read = this.bucket
      .versions(key)
      .then(
        ({ versions }) => headsOf(versions),
        () => [],
      )
      .finally(() => this.#reading.delete(key))
    await this.#set(key, content, ttlMs)
    const deleted = read.then((heads) =>
      heads.length > 0 ? this.#deleteParts(key, heads, sinceMs) : undefined,
    )
    if (!this.#reading.has(key)) await deleted
  }

  /** Deletes the parts of the heads that a write has replaced, and those that have lost their head long before it. */
  async #deleteParts(key: string, replaced: readonly Head[], sinceMs: number): Promise<void> {
    for (const head of replaced) await this.#parts.delete(key, head).catch(this.#report)
    await this.#parts.sweep(key, sinceMs).catch(this.#report)
  }

  /** Of several writes that have waited for the key together, only the last is written. */
  readonly #setLarge = async (key: string, writes: LargeWrite[]): Promise<void> => {
    const { bytes, rest, ttlMs } = writes.at(-1)!
    const sinceMs = Date.now()
    const parts = await this.#parts.write(key, bytes, ttlMs)
    // Read only now: another process may have finished a large write while these parts were sent.
    const read = await this.bucket.versions(key).catch((error) => this.#discard(key, parts, error))
    await this.#set(key, { ...rest, parts } as Content, ttlMs)
    await this.#deleteParts(key, headsOf(read.versions), sinceMs)
  }

  /** Gives up a write whose head was never sent. */
  #discard(key: string, head: Head, error: unknown): never {
    this.#parts.delete(key, head).catch(() => {})
    throw error
  }
}
