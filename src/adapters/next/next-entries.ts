/**
 * The entries of the Next.js cache, of any size. A process keeps the ones it has used last, for when the cluster is away.
 *
 * A large entry is cut into parts, which a later write overwrites in place, so that none are left behind. Each part has the
 * id of its write. A reader that finds parts of different writes has met a write in progress, and uses its own copy.
 */
import type { Bucket } from '../../client/bucket.js'
import { CODECS, concatBytes } from '../../client/codecs.js'
import { limits } from '../../common/limits.js'
import { isBytes, isMap } from '../../common/values/realms.js'
import { anyKey } from '../keys.js'
import { Turns } from '../turns.js'
import type { Line } from './next-line.js'

/** Fields hold bytes, a Map of bytes, Infinity, or what JSON can. */
export type Entry = Readonly<Record<string, unknown>>

interface Part {
  readonly id: string
  /** The number of parts of the write. */
  readonly count: number
  readonly bytes: Uint8Array
}

type Copy = Pick<Part, 'id' | 'bytes'>

function mapFields(entry: Entry, change: (value: unknown) => unknown): Entry {
  const defined = Object.entries(entry).filter(([, value]) => value !== undefined)
  return Object.fromEntries(defined.map(([name, value]) => [name, change(value)]))
}

function encoded(entry: Entry): Uint8Array {
  const json = (value: unknown) => (value === Number.POSITIVE_INFINITY ? '1e999' : JSON.stringify(value))
  const plain = (value: unknown) => (isBytes(value) || isMap(value) ? value : json(value))
  // A copy, since the encoder's buffer may be larger.
  return new Uint8Array(CODECS.msgpack.encode(mapFields(entry, plain)))
}

/** Next.js needs Buffers. */
function revived(value: unknown): unknown {
  if (isMap(value)) return new Map([...value].map(([name, bytes]) => [name, revived(bytes)]))
  return isBytes(value) ? Buffer.from(value) : JSON.parse(value as string)
}

export class Entries {
  readonly #line: Line
  /** No time limit: the line stops waiting for a cluster that is away. */
  readonly #turns = new Turns(Number.POSITIVE_INFINITY)
  /** Least recently used first. */
  readonly #copies = new Map<string, Copy>()
  #copiedBytes = 0

  constructor(line: Line) {
    this.#line = line
  }

  /** Null if the cluster has no such entry. Undefined if it cannot say, and there is no copy. */
  async get(name: string): Promise<Entry | null | undefined> {
    const found = await this.#turns.shared(anyKey(name), undefined, this.#find)
    return found && mapFields(CODECS.msgpack.decode(found.bytes) as Entry, revived)
  }

  set(name: string, entry: Entry, ttlMs: number): Promise<void> {
    return this.#turns.shared(anyKey(name), { bytes: encoded(entry), ttlMs }, this.#write)
  }

  readonly #find = async (key: string): Promise<Copy | null | undefined> => {
    const stored = await this.#line.attempt(() => this.#read(key))
    const found = stored === undefined ? this.#copies.get(key) : stored
    this.#keep(key, found ?? undefined)
    return found
  }

  /** Of several writes that have waited for the key together, only the last is written. */
  readonly #write = async (key: string, writes: { bytes: Uint8Array; ttlMs: number }[]): Promise<void> => {
    const { bytes, ttlMs } = writes.at(-1)!
    const id = crypto.randomUUID()
    if (bytes.length > limits.storeEntryBytes) {
      this.#line.report(
        new Error(`${key} has ${bytes.length} bytes, and only ${limits.storeEntryBytes} are cached`),
      )
      this.#keep(key, undefined)
      return void (await this.#line.attempt(() => this.#bucket.delete(key)))
    }
    this.#keep(key, { id, bytes })
    const count = Math.ceil(bytes.length / limits.storePartBytes)
    const write = (at: string, index: number) => {
      const part = bytes.subarray(index * limits.storePartBytes, (index + 1) * limits.storePartBytes)
      return this.#bucket.set(at, { id, count, bytes: part }, { ttlMs })
    }
    await this.#line.attempt(async () => {
      await Promise.all(this.#laterKeys(key, count).map((at, index) => write(at, index + 1)))
      await write(key, 0)
    })
  }

  get #bucket(): Bucket<Part> {
    // Siblings are not merged by time, because the same write must win in every part.
    const merge = (parts: Part[]) => parts.reduce((best, part) => (part.id > best.id ? part : best))
    return this.#line.bucket<Part>({ codec: 'msgpack', merge })
  }

  #laterKeys(key: string, count: number): string[] {
    return Array.from({ length: count - 1 }, (_, index) => anyKey(`part/${index + 1}/${key}`))
  }

  async #read(key: string): Promise<Copy | null | undefined> {
    const { value: first } = await this.#bucket.get(key)
    if (first === undefined) return null
    const copy = this.#copies.get(key)
    if (copy?.id === first.id) return copy
    const later = await this.#bucket.getMany(this.#laterKeys(key, first.count))
    if (later.some(({ value }) => value?.id !== first.id)) return undefined
    return { id: first.id, bytes: concatBytes([first.bytes, ...later.map(({ value }) => value!.bytes)]) }
  }

  #keep(key: string, copy: Copy | undefined): void {
    const forget = (gone: string): void => {
      const bytes = this.#copies.get(gone)?.bytes
      if (this.#copies.delete(gone)) this.#copiedBytes -= bytes!.length + gone.length
    }
    forget(key)
    if (copy === undefined) return
    this.#copies.set(key, copy)
    this.#copiedBytes += copy.bytes.length + key.length
    while (this.#copiedBytes > limits.nextCopiesBytes) forget(this.#copies.keys().next().value!)
  }
}
