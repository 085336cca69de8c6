/**
 * The items of the unstorage driver, of any size. Of concurrent values the later one counts.
 *
 * A large item is stored in parts. A write deletes the parts of the heads that it has replaced, and so begins with a read.
 */
import type { Bucket } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import { CODECS } from '../../client/codecs.js'
import { checkSize, type RotundaError, type Version } from '../../client/errors.js'
import { newest } from '../../client/merges.js'
import type { CallOptions } from '../../client/options/call-options.js'
import { limits } from '../../common/limits.js'
import { type Perform, Turns } from '../turns.js'
import { beginningOf, type Head, Parts, PREFIX_CHARACTERS } from './parts.js'

export interface Item {
  readonly bytes: Uint8Array
  readonly contentType: string
  readonly ttlMs: number | undefined
}

export interface ItemFacts {
  readonly size: number
  readonly writtenAt: Date
  readonly expiresAt: Date | undefined
}

const HEAD_TYPE = 'application/vnd.rotunda.parts+json'
/** No item has such a key: unstorage turns slashes into colons. */
const PARTS = '/parts/'

export function isPart(key: string): boolean {
  return key.startsWith(PARTS)
}

function headOf({ contentType, value }: Version<Uint8Array>): Head | undefined {
  return contentType === HEAD_TYPE ? (CODECS.json.decode(value) as Head) : undefined
}

export class Items {
  readonly #db: Pick<Client, 'bucket'>
  readonly #name: string
  readonly #parts: Parts
  readonly #turns: Turns
  readonly #report: (error: unknown) => void

  constructor(
    db: Pick<Client, 'bucket'>,
    bucket: string,
    timeoutMs: number,
    report: (error: unknown) => void,
  ) {
    this.#db = db
    this.#name = bucket
    this.#parts = new Parts(db, bucket, (key) => PARTS + beginningOf(key))
    this.#turns = new Turns(timeoutMs)
    this.#report = report
  }

  bucket(contentType = CODECS.bytes.contentType): Bucket<Uint8Array> {
    const same = (bytes: Uint8Array) => bytes
    return this.#db.bucket(this.#name, { codec: { contentType, encode: same, decode: same }, merge: newest })
  }

  /** Concurrent callers get the same bytes. */
  get(key: string): Promise<Uint8Array | undefined> {
    return this.#turns.shared(key, undefined, this.#read)
  }

  facts(key: string): Promise<ItemFacts | undefined> {
    return this.#turns.shared(key, undefined, this.#readFacts)
  }

  /** Without `item`, removes the key. */
  async set(key: string, item: Item | undefined): Promise<void> {
    checkSize('an item', item?.bytes.length ?? 0, limits.storeEntryBytes)
    await this.#turns.shared(key, item, this.#write)
  }

  /** Resolves when the calls so far have ended. */
  settled(): Promise<unknown> {
    return this.#turns.settled()
  }

  async clear(prefix: string): Promise<void> {
    await this.settled()
    await this.bucket().clear(prefix ? { prefix } : {})
    if (prefix && prefix.length <= PREFIX_CHARACTERS) await this.bucket().clear({ prefix: PARTS + prefix })
  }

  async #latest(key: string, options: CallOptions): Promise<Version<Uint8Array> | undefined> {
    const { versions } = await this.bucket().versions(key, options)
    const value = versions.length > 0 && newest([], versions)
    return versions.find((version) => version.value === value)
  }

  readonly #readFacts: Perform<undefined, ItemFacts | undefined> = async (key, _, left) => {
    const version = await this.#latest(key, left())
    if (version === undefined) return undefined
    const { value, writtenAt, expiresAt } = version
    return { size: headOf(version)?.size ?? value.length, writtenAt, expiresAt }
  }

  readonly #read: Perform<undefined, Uint8Array | undefined> = async (key, _, left) => {
    for (let incomplete: string | undefined; ;) {
      const version = await this.#latest(key, left())
      const head = version && headOf(version)
      if (head === undefined) return version?.value
      // No write has replaced it, so its parts have expired or were cleared.
      if (head.id === incomplete) return undefined
      const bytes = await this.#parts.read(key, head)
      if (bytes !== undefined) return bytes
      incomplete = head.id
    }
  }

  /** Of several writes that have waited for the key together, only the last is written. */
  readonly #write: Perform<Item | undefined, void> = async (key, items, left) => {
    const item = items.at(-1)
    const old = await this.bucket().versions(key, left()).catch(unless('FORBIDDEN'))
    if (item === undefined) await this.bucket().delete(key, left())
    else if (item.bytes.length <= limits.valueBytes) await this.#put(key, item, old?.context, left())
    else await this.#put(key, await this.#writeParts(key, item), old?.context, {})
    const heads = old?.versions.flatMap((version) => headOf(version) ?? []) ?? []
    for (const head of heads) await this.#parts.delete(key, head).catch(this.#report)
  }

  /** `context` is undefined for a token that may not read. */
  async #put(key: string, item: Item, context: string | null | undefined, options: CallOptions) {
    const bucket = this.bucket(item.contentType)
    const how = { ...options, ttlMs: item.ttlMs }
    const written =
      context !== undefined &&
      (await bucket.put(key, item.bytes, { ...how, context }).catch(unless('TOO_MANY_SIBLINGS')))
    if (!written) await bucket.set(key, item.bytes, how)
  }

  /** Writes the parts of a large item, and resolves with the head that names them. */
  async #writeParts(key: string, { bytes, ttlMs }: Item): Promise<Item> {
    const head = await this.#parts.write(key, bytes, ttlMs)
    return { bytes: CODECS.json.encode(head), contentType: HEAD_TYPE, ttlMs }
  }
}

/** For `catch`: turns an error with this code into undefined. */
function unless(code: RotundaError['code']): (error: RotundaError) => undefined {
  return (error) => {
    if (error?.code !== code) throw error
    return undefined
  }
}
