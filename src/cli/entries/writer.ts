/** Puts entries into a bucket, many at a time. */
import { setMaxListeners } from 'node:events'
import type { Client } from '../../client/client.js'
import { RotundaError } from '../../client/errors.js'
import { whyUnreadable } from '../../io/text-file.js'
import { faultOf } from '../reach.js'
import type { Entry } from './entry.js'
import { LeftOut } from './left-out.js'
import { Room } from './room.js'

/** Writes under way, and bytes of their values: enough that no node waits for the one that asks. */
const AT_ONCE = 256
const BYTES_AT_ONCE = 32 * 1024 * 1024

/** What the same key and value would always be answered with: the others go on. */
const OF_ONE = new Set(['BAD_KEY', 'BAD_PARAM', 'TOO_LARGE', 'TOO_MANY_SIBLINGS'])
const OF_ALL = new Set(['UNAUTHENTICATED', 'FORBIDDEN'])
/** So many others without one success between them, and nothing is to be hoped for. */
const HOPELESS = 64

/** Something to be stored, or why it is not. */
export type Item = {
  /** Where it stands, for whoever looks for it: "line 3", or the path of a file. */
  readonly place: string
} & (
  | { readonly reason: string }
  | {
      readonly key: Uint8Array
      /** About what it takes in memory. */
      readonly bytes: number
      readonly entry: () => Entry | Promise<Entry>
      readonly reason?: undefined
    }
)

export class Writer {
  readonly #client: Client
  readonly #bucket: string
  readonly #room = new Room(AT_ONCE, BYTES_AT_ONCE)
  /** The last write of each key that is under way. */
  readonly #last = new Map<string, Promise<void>>()
  readonly leftOut = new LeftOut()
  keys = 0
  bytes = 0
  /** Stored keys whose expiry has passed: no read shows them. */
  expired = 0
  #failedInARow = 0
  #trouble: Error | undefined
  /** Ends what is under way, too: it would only wait for the same. */
  readonly #ended = new AbortController()

  constructor(client: Client, bucket: string) {
    this.#client = client
    this.#bucket = bucket
    setMaxListeners(AT_ONCE, this.#ended.signal)
  }

  /** Throws what would befall all others, too. */
  async store(items: AsyncIterable<Item>): Promise<void> {
    try {
      for await (const item of items) {
        if (this.#trouble !== undefined) break
        if (item.reason !== undefined) this.leftOut.add(item.place, item.reason)
        else await this.#room.begin(item.bytes, () => this.#inTurn(item))
      }
    } finally {
      await this.#room.empty()
    }
    if (this.#trouble !== undefined) throw faultOf(this.#trouble)
  }

  /** After the one before it of the same key: at the same moment neither would replace the other. */
  async #inTurn(item: Exclude<Item, { reason: string }>): Promise<void> {
    const name = Buffer.from(item.key).toString('latin1')
    const before = this.#last.get(name)
    const own = before === undefined ? this.#store(item) : before.then(() => this.#store(item))
    this.#last.set(name, own)
    await own
    if (this.#last.get(name) === own) this.#last.delete(name)
  }

  async #store({ place, entry }: Exclude<Item, { reason: string }>): Promise<void> {
    try {
      const { key, versions } = await entry()
      // The first one takes the place of what is there; the others replace nothing, and stay beside it.
      for (const [index, version] of versions.entries()) await this.#put(key, version, index === 0)
      this.keys++
      if (versions.every(({ expiresAt }) => expiresAt !== undefined && Date.parse(expiresAt) <= Date.now()))
        this.expired++
      this.bytes += versions.reduce((sum, { value }) => sum + value.length, 0)
      this.#failedInARow = 0
    } catch (error) {
      this.#failed(place, error as Error)
    }
  }

  async #put(key: Uint8Array, version: Entry['versions'][number], replace: boolean): Promise<void> {
    const operation = this.#client.operation()
    const fields = { op: 'put', bucket: this.#bucket, key, ...version, replace, operation }
    await this.#client.call(fields, true, this.#client.deadline({ signal: this.#ended.signal }))
  }

  #failed(place: string, error: Error): void {
    if (this.#trouble !== undefined) return
    if (!(error instanceof RotundaError)) {
      // A file that has gone since, or may not be read. Anything else is a bug.
      if ('syscall' in error) this.leftOut.add(place, `it ${whyUnreadable(error as NodeJS.ErrnoException)}`)
      else this.#end(error)
      return
    }
    this.leftOut.add(place, error.message)
    if (OF_ONE.has(error.code)) return
    this.#failedInARow++
    if (OF_ALL.has(error.code) || this.#failedInARow >= HOPELESS) this.#end(error)
  }

  #end(trouble: Error): void {
    this.#trouble = trouble
    this.#ended.abort()
  }
}
