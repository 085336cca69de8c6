/** One `update` of an atomic key. queue/update-turn.ts runs it, with the key's version as its context. */
import { queueIdOf } from '../bucket.js'
import type { Deadline } from '../deadline.js'
import { RotundaError } from '../errors.js'
import type { Base, Draft, Update } from '../queue/key-work.js'
import type { Migration } from '../schemas/schema-edit.js'
import { SKIP, type Skipped, type Updater } from '../skip.js'
import { type CallReply, type Fields, type KeyState, versionsOf, type Written } from '../transport/target.js'
import { UpdateAttempts } from '../update-attempts.js'
import type { ValueCoder } from '../value-coder.js'
import {
  type AtomicKey,
  type AtomicReply,
  checkAtomicSize,
  isWritten,
  type Versioned,
  versionIn,
} from './atomic-key.js'

interface AtomicUpdateCall<Value> {
  readonly change: Updater<Value, unknown>
  readonly deadline: Deadline
  readonly operation?: string | undefined
  readonly ttl?: Fields | undefined
  /** Applies only if the key is missing. */
  readonly firstTtl?: Fields | undefined
  readonly migration?: Migration
  readonly increments?: boolean
}

/** A year. The node may refuse a longer time to live, which must fail only its own update. */
const SHARED_TTL_SECONDS = 366 * 86_400

function asRead(state: AtomicReply): CallReply {
  const { version, value, contentType } = state
  return version === undefined
    ? state
    : { ...state, context: `${version}`, versions: [{ value: value!, contentType }] }
}

export class AtomicUpdate<Value> implements Update {
  readonly kind = 'update'
  readonly holds = 'atomic'
  declare readonly options: string | undefined
  readonly reruns = true
  letsPass = true
  declare refusal: CallReply | undefined
  readonly #key: AtomicKey
  readonly #coder: ValueCoder<Value>
  readonly #call: AtomicUpdateCall<Value>
  readonly #attempts: UpdateAttempts
  /** By the last draft. */
  #result!: Skipped<Value> | { readonly value: Value }

  constructor(key: AtomicKey, coder: ValueCoder<Value>, call: AtomicUpdateCall<Value>) {
    this.#key = key
    this.#coder = coder
    this.#call = call
    const { bucket, key: name } = key.fields
    this.#attempts = new UpdateAttempts(key.caller, `atomic${queueIdOf(bucket, name)}`, call.operation)
    const isAlone = call.operation || Number((call.ttl ?? call.firstTtl)?.ttl) > SHARED_TTL_SECONDS
    this.options = isAlone ? undefined : 'atomic'
  }

  async read(): Promise<CallReply> {
    const { deadline } = this.#call
    return asRead(await this.#attempts.read(() => this.#readInTurn(deadline), deadline))
  }

  /** A write on a read that is out of turn would race another client's. Near the deadline no read is, so this ends. */
  async #readInTurn(deadline: Deadline): Promise<AtomicReply> {
    const waited = Math.max(0, Math.floor(deadline.timeoutMs - deadline.leftMs))
    const reply = await this.#key.ask('atomic.get', { waited }, deadline)
    return reply.outOfTurn ? this.#readInTurn(deadline) : reply
  }

  /** The function needs no guard: single requests pass an atomic update anyway, and other writes must not. */
  async draft(read: CallReply, before: Draft | undefined): Promise<Draft | undefined> {
    const { change, deadline, ttl, migration, increments } = this.#call
    const [coder, { key }] = [this.#coder, this.#key.fields]
    const stored = before ?? versionsOf(read)[0]
    const value = stored && (await coder.checked(key, coder.decoded(key, stored), deadline, stored.value))
    const encode = coder.editor(key, stored ? [[stored, value as Value]] : [], deadline)
    const repeated = this.#attempts.isRepeat && { repeated: true as const }
    const returned = repeated ? SKIP : await deadline.holds(change(value))
    const encoded = returned === SKIP ? undefined : await encode(returned, { migration, increments })
    if (encoded === undefined) {
      this.#result = { skipped: true, value, ...repeated }
      return undefined
    }
    checkAtomicSize(encoded.bytes)
    this.#result = { value: encoded.value }
    const expiry = ttl ??
      (stored ? before?.expiry : this.#call.firstTtl) ?? { expiresAt: read.expiresAt ?? undefined }
    return { value: encoded.bytes, contentType: coder.codec.contentType, expiry, namesExpiry: true }
  }

  write(
    { value, contentType, expiry }: Draft,
    { context }: Base,
    shared: Deadline,
  ): Promise<(Written & KeyState) | undefined> {
    const version = context === undefined ? undefined : Number(context)
    const send = async ({ operation, age }: Fields, deadline: Deadline) => {
      const reply = await this.#key.writeOnce(
        version,
        { value, contentType, operation, age, ...expiry },
        deadline,
      )
      if (isWritten(reply)) return { context: `${reply.version}`, expiresAt: reply.expiresAt ?? null }
      this.refusal = asRead(reply)
      throw new RotundaError({
        code: 'STALE_READ',
        message: 'another write came first',
        numbers: { counted: 0 },
      })
    }
    return this.#attempts.write(send, value.length, shared)
  }

  /** What the caller gets once the queue has ended the call. A value that a shared write has replaced has the version before it. */
  async resultOf(
    ended: Promise<Written & KeyState>,
  ): Promise<Skipped<Value> | (Versioned & { readonly value: Value })> {
    const { context, expiresAt = null } = await ended.catch((error) =>
      Promise.reject(this.#attempts.told(error)),
    )
    if ('skipped' in this.#result) return this.#result
    return { ...this.#result, ...versionIn({ version: Number(context), expiresAt }) }
  }
}
