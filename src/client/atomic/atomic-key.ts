/** The requests for one atomic key, with values as bytes. Calls that take several of them are in atomic.ts and lock.ts. */

import { boundOnce } from '../async-context.js'
import { queueIdOf } from '../bucket.js'
import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import { asIndeterminate, checkSize, RotundaError } from '../errors.js'
import { checkFields, ownKey } from '../options/arguments.js'
import type { KeyQueue } from '../queue/key-queue.js'
import type { Update } from '../queue/key-work.js'
import { isInCheck } from '../queue/running-callbacks.js'
import type { CallReply, Fields, KeyState, Written } from '../transport/target.js'

/** A node's answer about an atomic key. A refusal shows the key as a read does; a missing key has no version. */
export type AtomicReply = CallReply & { readonly contentType: string; readonly outOfTurn?: true }

/** As `limits.atomicValueBytes`, which would add all limits to the browser bundle. A test compares the two. */
export const MAX_ATOMIC_VALUE_BYTES = 64 * 1024

export interface Versioned {
  /** Grows with every write of the key, also across deletion and expiry. It has gaps. */
  readonly version: number
  /** Absent if the value never expires. */
  readonly expiresAt?: Date
}

export function versionIn({ version, expiresAt }: KeyState): Versioned {
  return expiresAt ? { version: version!, expiresAt: new Date(expiresAt) } : { version: version! }
}

/** Sent over WebSocket, a very large value would close the connection with all its other calls. */
export function checkAtomicSize(value: Uint8Array | undefined): void {
  checkSize('an atomic value', value?.length ?? 0, MAX_ATOMIC_VALUE_BYTES)
}

export function isWritten({ status }: CallReply): boolean {
  return status === 'written'
}

function inDoubt(): RotundaError {
  const message = 'the key has changed, and an unanswered attempt of this write may have succeeded'
  return new RotundaError({ code: 'CONDITION_FAILED', message, isIndeterminate: true })
}

export class AtomicKey {
  declare readonly caller: Caller
  declare readonly fields: { readonly bucket: string | Uint8Array; readonly key: string | Uint8Array }

  /** Throws BAD_KEY. */
  constructor(caller: Caller, bucket: string | Uint8Array, key: string | Uint8Array) {
    this.caller = caller
    this.fields = { bucket, key: ownKey(key) }
    checkFields(this.fields)
  }

  /** The same for a text and its UTF-8. */
  get id(): string {
    return queueIdOf(this.fields.bucket, this.fields.key)
  }

  /** True while a `set`, an update, a transaction or the like of this client has its turn. */
  get isBeingWritten(): boolean {
    return this.caller.isQueued(`write${this.id}`)
  }

  read(deadline: Deadline): Promise<AtomicReply> {
    return this.ask('atomic.get', {}, deadline)
  }

  /**
   * A conditional write: a replace of `version`, or without one a create. `content` has value, content type and expiry.
   * With the `operation` and `age` of an earlier call's write, it is a retry of that.
   */
  async write(version: number | undefined, content: Fields, deadline: Deadline): Promise<AtomicReply> {
    checkAtomicSize(content.value as Uint8Array | undefined)
    const { age, operation = this.caller.operation(), ...rest } = content
    const fields = { operation, ...rest }
    const sent =
      version === undefined
        ? this.#create(fields, age as number | undefined, deadline)
        : this.ask('atomic.replace', { version, ...fields }, deadline)
    if (age === undefined) return await sent
    const reply = await sent.catch((error) => Promise.reject(asIndeterminate(error)))
    if (reply.forgotten) throw inDoubt()
    return reply
  }

  /**
   * A missing key refuses an attempt that it has voided while it had a value (protocol/atomic/creates.ts). No attempt has
   * counted then, so the create goes on with a greater age.
   */
  async #create(fields: Fields, age: number | undefined, deadline: Deadline): Promise<AtomicReply> {
    const reply = await this.ask('atomic.create', age === undefined ? fields : { age, ...fields }, deadline)
    if (reply.forgotten) throw inDoubt()
    if (reply.version !== undefined || reply.isInDoubt) return reply
    return this.#create(fields, 2 * (age ?? 0) + 1_000, deadline)
  }

  /** For loops, which may write again only after a certain refusal. */
  async writeOnce(version: number | undefined, content: Fields, deadline: Deadline): Promise<AtomicReply> {
    const reply = await this.write(version, content, deadline)
    if (reply.isInDoubt && !isWritten(reply)) throw inDoubt()
    return reply
  }

  delete(version: number, deadline: Deadline): Promise<AtomicReply> {
    return this.ask('atomic.delete', { version, operation: this.caller.operation() }, deadline)
  }

  /**
   * A write that the node applies to whichever version the key has.
   * It is never repeated: a busy key forgets within milliseconds whether the first attempt was applied.
   */
  unconditional(op: string, fields: Fields, deadline: Deadline): Promise<AtomicReply> {
    return this.ask(op, { unconditional: true, ...fields }, deadline)
  }

  /** Queues an update behind this client's earlier writes of the key. */
  update(update: Update, deadline: Deadline): Promise<Written> {
    return this.#queueOf('write').add(update, deadline)
  }

  /**
   * Runs `work` after this client's earlier calls of the key in the same `line`, which would only refuse each other.
   * Once it has called `letPass`, the calls of `inOrder` wait neither for it nor for those behind it.
   */
  inTurn<Result>(
    line: 'write' | 'lock',
    deadline: Deadline,
    work: (letPass: () => void) => Promise<Result>,
  ): Promise<Result> {
    const queue = this.#queueOf(line)
    return this.#queued(queue, 'alone', deadline, () =>
      work(() => queue.guard.open()).finally(() => queue.guard.close()),
    )
  }

  /** Sends a request after this client's earlier sets, takes and deletes of the key. Its later ones wait for the answer. */
  inOrder<Result>(deadline: Deadline, request: () => Promise<Result>): Promise<Result> {
    if (isInCheck(this.caller.platform)) return request()
    const queue = this.#queueOf('write')
    return queue.isIdle ? queue.track(request()) : this.#queued(queue, 'get', deadline, request)
  }

  /** Waits as `inOrder` does, and for the requests that are under way. For a request that may go to another node than those. */
  async afterEarlier(deadline: Deadline): Promise<void> {
    const queue = this.#queueOf('write')
    await this.inOrder(deadline, async () => {})
    await queue.readsEnded(deadline)
  }

  #queueOf(line: string): KeyQueue {
    return this.caller.queueOf(line + this.id)
  }

  async #queued<Result>(
    queue: KeyQueue,
    kind: 'alone' | 'get',
    deadline: Deadline,
    work: () => Promise<Result>,
  ): Promise<Result> {
    let result!: Result
    const send = boundOnce(async (): Promise<undefined> => {
      result = await work()
    })
    await queue.add({ kind, send, options: undefined }, deadline, kind === 'get')
    return result
  }

  /** A `read` by the program. */
  get(deadline: Deadline): Promise<AtomicReply> {
    return this.inOrder(deadline, () => this.read(deadline))
  }

  ask(op: string, fields: Fields, deadline: Deadline): Promise<AtomicReply> {
    return this.caller.call(
      { op, ...this.fields, ...fields },
      op !== 'atomic.get',
      deadline,
    ) as Promise<AtomicReply>
  }
}
