/** One `update` of a plain key or a document: its read, its drafts, its write and its result. queue/update-turn.ts runs it. */

import type { Deadline } from './deadline.js'
import { amended, hasCode } from './errors.js'
import type { KeyReader } from './key-reader.js'
import { type KeyWriter, sameExpiry } from './key-writer.js'
import type { Quorum } from './options/call-options.js'
import type { Base, Draft, RunCallback, Update } from './queue/key-work.js'
import type { Updated } from './results.js'
import type { EditOptions } from './schemas/schema-edit.js'
import { overlaid } from './schemas/trees.js'
import { SKIP, type Skipped, type Updater } from './skip.js'
import { type CallReply, type Fields, type Marked, markedAs, type Written } from './transport/target.js'
import type { UpdateAttempts } from './update-attempts.js'
import type { Edited } from './value-coder.js'

type Key = string | Uint8Array
export type UpdateResult<Value> = Updated<Value> | (Skipped<Value> & Marked)

export interface UpdateCall<Value> extends Pick<EditOptions, 'operands' | 'migration'> {
  readonly key: Key
  readonly change: Updater<Value, unknown>
  readonly deadline: Deadline
  readonly r: Quorum | undefined
  readonly w: Quorum | undefined
  readonly ttl: Fields | undefined
  readonly reruns: boolean
  readonly attempts: UpdateAttempts
}

export class KeyUpdate<Value> implements Update {
  readonly kind = 'update'
  readonly holds: KeyWriter['holds']
  readonly advice: string =
    'If two results may count as one, use rerun: false; a change of a document counts each'
  readonly #reader: KeyReader<Value>
  readonly #writer: KeyWriter
  readonly #call: UpdateCall<Value>
  /** The result by the last draft. It lacks its context if that is yet to be written. */
  #result!: UpdateResult<Value>

  constructor(reader: KeyReader<Value>, writer: KeyWriter, call: UpdateCall<Value>) {
    this.holds = writer.holds
    this.#reader = reader
    this.#writer = writer
    this.#call = call
  }

  get options(): string | undefined {
    const { r, w, reruns, attempts, migration } = this.#call
    // A later draft could take back what a migration names as its defaults.
    return attempts.operation || migration
      ? undefined
      : `${r} ${w} ${reruns} ${this.holds} ${this.#writer.ordered}`
  }

  get reruns(): boolean {
    return this.#call.reruns
  }

  read(): Promise<CallReply> {
    const { key, r, deadline, attempts } = this.#call
    return attempts.read(() => this.#reader.read(key, r, deadline), deadline)
  }

  async draft(reply: CallReply, before: Draft | undefined, run: RunCallback): Promise<Draft | undefined> {
    const { key, change, ttl, deadline, attempts, operands, migration, reruns } = this.#call
    const state = before ? { versions: [before] } : reply
    const { read, encode } = await this.#reader.toEdit(key, state, deadline, !!operands)
    const repeated = attempts.isRepeat && { repeated: true as const }
    const returned = repeated ? SKIP : await deadline.holds(run(() => change(read.value), deadline.timeoutMs))
    const merges = (!reruns || !!operands) && this.holds === 'documents'
    const edited = returned === SKIP ? undefined : await encode(returned, { operands, migration, merges })
    if (edited === undefined) {
      this.#result = markedAs(reply, { skipped: true as const, value: read.value, ...repeated })
      return undefined
    }
    const { value, bytes, defaults } = edited
    this.#result = markedAs(reply, { value } as Updated<Value>)
    return {
      value: bytes,
      contentType: this.#reader.coder.codec.contentType,
      expiry: ttl ?? before?.expiry ?? sameExpiry(read),
      namesExpiry: ttl !== undefined || before?.namesExpiry === true,
      defaults: overlaid(defaults, before?.defaults),
      counts: this.countsAfter(edited, before),
    }
  }

  protected countsAfter(_edited: Edited<Value>, _before: Draft | undefined): Draft['counts'] {
    return undefined
  }

  async write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    const { key, reruns, w, attempts } = this.#call
    const send = (attempt: Fields, deadline: Deadline) =>
      this.#writer.update(key, draft, { reruns, ...base, attempt }, w, deadline)
    const bytes = base.versions.reduce((sum, { value }) => sum + value.length, draft.value.length)
    try {
      return await attempts.write(send, bytes, shared)
    } catch (error) {
      if (!reruns || !hasCode(error, 'QUORUM_UNMET')) throw error
      // Repeated in another way, an update that may be stored would count twice.
      const advice = error.isIndeterminate ? '' : `${this.advice}. `
      throw amended(error, {
        message: `an exact update needs a majority of the key's owners. ${advice}${error.message}`,
      })
    }
  }

  /** What the caller gets once the queue has ended the call. */
  async resultOf(ended: Promise<Written>): Promise<UpdateResult<Value>> {
    try {
      const written = await ended
      return this.#result.skipped ? this.#result : { ...this.#result, ...written }
    } catch (error) {
      throw this.#call.attempts.told(error)
    }
  }
}
