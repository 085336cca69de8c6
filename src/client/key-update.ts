/** One `update` of a plain key or a document: its read, its drafts, its write and its result. queue/update-turn.ts runs it. */

import type { Deadline } from './deadline.js'
import { amended, RotundaError } from './errors.js'
import type { KeyReader } from './key-reader.js'
import { type KeyWriter, sameExpiry } from './key-writer.js'
import type { Quorum } from './options/call-options.js'
import type { Base, Draft, RunCallback, Update } from './queue/key-work.js'
import { MERGE_ADVICE } from './queue/update-turn.js'
import type { Updated } from './results.js'
import { unmarkElements } from './schemas/elements.js'
import { overlaid } from './schemas/trees.js'
import { SKIP, type Skipped, type Updater } from './skip.js'
import { type CallReply, type Fields, type Marked, markedAs, type Written } from './transport/target.js'
import type { Edited, ValueCoder } from './value-coder.js'

type Key = string | Uint8Array
export type Encode<Value> = ReturnType<ValueCoder<Value>['editor']>
export type UpdateResult<Value> = Updated<Value> | (Skipped<Value> & Marked)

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

export class KeyUpdate<Value> implements Update {
  readonly kind = 'update'
  readonly holds: KeyWriter['holds']
  protected readonly reader: KeyReader<Value>
  readonly #writer: KeyWriter
  protected call: UpdateCall<Value>
  /** The result by the last draft. It lacks its context if that is yet to be written. */
  #result!: UpdateResult<Value>
  #isDeclined = false

  constructor(reader: KeyReader<Value>, writer: KeyWriter, call: UpdateCall<Value>) {
    this.holds = writer.holds
    this.reader = reader
    this.#writer = writer
    this.call = call
  }

  get options(): string | undefined {
    const { r, w, reruns } = this.call
    return `${r} ${w} ${reruns} ${this.holds} ${this.#writer.ordered}`
  }

  get reruns(): boolean {
    return this.call.reruns
  }

  get mayReadMinority(): boolean {
    return typeof this.call.r !== 'string' || this.call.r === 'one'
  }

  read(r = this.call.r): Promise<CallReply> {
    return this.reader.read(this.call.key, r, this.call.deadline)
  }

  async draft(reply: CallReply, before: Draft | undefined, run: RunCallback): Promise<Draft | undefined> {
    const { key, change, ttl, deadline } = this.call
    const { read, encode } = await this.reader.toEdit(key, before ? { versions: [before] } : reply, deadline)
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
      contentType: this.reader.coder.codec.contentType,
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

  async write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    const { key, reruns, w } = this.call
    const how = { reruns, ...base }
    try {
      return await this.#writer.update(key, draft, how, w, shared)
    } catch (error) {
      if (!(how.reruns && error instanceof RotundaError)) throw error
      // An earlier attempt may be on its way, and another run would then count twice.
      if (error.code === 'STALE_READ' && error.isIndeterminate)
        throw amended(error, {
          code: 'TIMEOUT',
          message: 'an attempt got no answer, and the key has changed since',
        })
      if (error.code !== 'QUORUM_UNMET') throw error
      throw amended(error, {
        message: `an exact update needs a majority of the key's owners. ${MERGE_ADVICE}. ${error.message}`,
      })
    }
  }

  /** What the caller gets once the queue has ended the call. */
  async resultOf(ended: Promise<Written>): Promise<UpdateResult<Value>> {
    return this.resultWith(await ended)
  }

  protected resultWith(written: Written): UpdateResult<Value> {
    return this.#isDeclined ? this.#result : { ...this.#result, ...written }
  }
}
