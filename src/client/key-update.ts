/** One `update` of a plain key or a document: its read, its drafts, its write and its result. queue/update-turn.ts runs it. */

import type { Deadline } from './deadline.js'
import type { Quorum } from './options/call-options.js'
import type { Base, Draft, RunCallback, Update } from './queue/key-work.js'
import type { Read, Updated } from './results.js'
import { unmarkElements } from './schemas/elements.js'
import { overlaid } from './schemas/trees.js'
import { SKIP, type Skipped, type Updater } from './skip.js'
import {
  type CallReply,
  type Fields,
  type KeyState,
  type Marked,
  markedAs,
  type Written,
} from './transport/target.js'
import type { Edited, ValueCoder } from './value-coder.js'

type Key = string | Uint8Array
export type Encode<Value> = ReturnType<ValueCoder<Value>['editor']>
export type UpdateResult<Value> = Updated<Value> | (Skipped<Value> & Marked)

/** What an update needs of its bucket. */
export interface Updatable<Value> {
  readonly holdsDocuments: boolean
  readonly ordered: true | undefined
  readonly coder: ValueCoder<Value>
  read(key: Key, r: Quorum | undefined, deadline: Deadline): Promise<CallReply>
  toEdit(key: Key, state: KeyState, deadline: Deadline): Promise<{ read: Read<Value>; encode: Encode<Value> }>
  write(key: Key, draft: Draft, base: Base, w: Quorum | undefined, deadline: Deadline): Promise<Written>
  /** The same keys as documents. */
  asDocuments(): Updatable<Value>
}

export interface UpdateCall<Value> {
  readonly key: Key
  readonly change: Updater<Value, unknown>
  readonly deadline: Deadline
  readonly r: Quorum | undefined
  readonly w: Quorum | undefined
  readonly ttl: Fields | undefined
  readonly reruns: boolean
  readonly normalize: readonly string[] | undefined
}

/** The fields that give a write the expiry of what was read. A new key gets the bucket's default. */
export function sameExpiry({ found, expiresAt }: Read<unknown>): Fields {
  if (!found) return {}
  return expiresAt === undefined ? { ttl: 'none' } : { expiresAt: expiresAt.toISOString() }
}

export class KeyUpdate<Value> implements Update {
  readonly kind = 'update'
  protected bucket: Updatable<Value>
  protected call: UpdateCall<Value>
  /** The result by the last draft. It lacks its context if that is yet to be written. */
  #result!: UpdateResult<Value>
  #isDeclined = false

  constructor(bucket: Updatable<Value>, call: UpdateCall<Value>) {
    this.bucket = bucket
    this.call = call
  }

  get options(): string | undefined {
    const { r, w, reruns } = this.call
    return `${r} ${w} ${reruns} ${this.bucket.ordered}`
  }

  get reruns(): boolean {
    return this.call.reruns
  }

  get holdsDocuments(): boolean {
    return this.bucket.holdsDocuments
  }

  get mayReadMinority(): boolean {
    return typeof this.call.r !== 'string' || this.call.r === 'one'
  }

  read(r = this.call.r): Promise<CallReply> {
    return this.bucket.read(this.call.key, r, this.call.deadline)
  }

  async draft(reply: CallReply, before: Draft | undefined, run: RunCallback): Promise<Draft | undefined> {
    const { key, change, ttl, deadline } = this.call
    const { read, encode } = await this.bucket.toEdit(key, before ? { versions: [before] } : reply, deadline)
    const returned = await deadline.holds(run(() => change(read.value), deadline.timeoutMs))
    if (returned === SKIP) {
      unmarkElements(read.value)
      return this.#decline(reply, { skipped: true, value: read.value })
    }
    const encoded = await this.encoded(encode, returned)
    const { value, bytes, defaults } = encoded
    if (!this.needsWrite(encoded, before)) return this.#decline(reply, { value, context: read.context! })
    this.#isDeclined = false
    this.#result = markedAs(reply, { value } as Updated<Value>)
    return {
      value: bytes,
      contentType: this.bucket.coder.codec.contentType,
      expiry: ttl ?? before?.expiry ?? sameExpiry(read),
      namesExpiry: ttl !== undefined || before?.namesExpiry === true,
      defaults: overlaid(defaults, before?.defaults),
    }
  }

  #decline(reply: CallReply, result: UpdateResult<Value>): undefined {
    this.#isDeclined = true
    this.#result = markedAs(reply, result)
  }

  protected encoded(encode: Encode<Value>, returned: unknown): Promise<Edited<Value>> {
    return encode(returned)
  }

  protected needsWrite(_encoded: Edited<Value>, _before: Draft | undefined): boolean {
    return true
  }

  write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    const { key, reruns, w } = this.call
    return this.bucket.write(key, draft, { reruns, ...base }, w, shared)
  }

  /** What the caller gets once the queue has ended the call. */
  async resultOf(ended: Promise<Written>): Promise<UpdateResult<Value>> {
    return this.resultWith(await ended)
  }

  protected resultWith(written: Written): UpdateResult<Value> {
    return this.#isDeclined ? this.#result : { ...this.#result, ...written }
  }
}
