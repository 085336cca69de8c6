/** One `update` of an atomic key. queue/update-turn.ts runs it, with the key's version as its context. */
import type { Deadline } from '../deadline.js'
import { RotundaError } from '../errors.js'
import type { Base, Draft, Update } from '../queue/key-work.js'
import { unmarkElements } from '../schemas/elements.js'
import { SKIP, type Skipped, type Updater } from '../skip.js'
import { type CallReply, type Fields, type KeyState, versionsOf, type Written } from '../transport/target.js'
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
  readonly ttl?: Fields | undefined
  /** Applies only if the key is missing. */
  readonly firstTtl?: Fields | undefined
  readonly normalize?: readonly string[] | undefined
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
  /** By the last draft. */
  #result!: Skipped<Value> | { readonly value: Value }

  constructor(key: AtomicKey, coder: ValueCoder<Value>, call: AtomicUpdateCall<Value>) {
    this.#key = key
    this.#coder = coder
    this.#call = call
    this.options = Number((call.ttl ?? call.firstTtl)?.ttl) > SHARED_TTL_SECONDS ? undefined : 'atomic'
  }

  async read(): Promise<CallReply> {
    return asRead(await this.#key.read(this.#call.deadline))
  }

  /** The function needs no guard: single requests pass an atomic update anyway, and other writes must not. */
  async draft(read: CallReply, before: Draft | undefined): Promise<Draft | undefined> {
    const { change, deadline, ttl, normalize } = this.#call
    const [coder, { key }] = [this.#coder, this.#key.fields]
    const stored = before ?? versionsOf(read)[0]
    const value = stored && (await coder.checked(key, coder.decoded(key, stored), deadline, stored.value))
    const encode = coder.editor(key, stored ? [[stored, value as Value]] : [], deadline)
    const returned = await deadline.holds(change(value))
    if (returned === SKIP) {
      unmarkElements(value)
      this.#result = { skipped: true, value }
      return undefined
    }
    const encoded = await encode(returned, { normalize })
    checkAtomicSize(encoded.bytes)
    this.#result = { value: encoded.value }
    const expiry = ttl ??
      (stored ? before?.expiry : this.#call.firstTtl) ?? { expiresAt: read.expiresAt ?? undefined }
    return { value: encoded.bytes, contentType: coder.codec.contentType, expiry, namesExpiry: true }
  }

  async write(
    { value, contentType, expiry }: Draft,
    { context }: Base,
    shared: Deadline,
  ): Promise<Written & KeyState> {
    const version = context === undefined ? undefined : Number(context)
    const reply = await this.#key.writeOnce(version, { value, contentType, ...expiry }, shared)
    if (isWritten(reply)) return { context: `${reply.version}`, expiresAt: reply.expiresAt ?? null }
    this.refusal = asRead(reply)
    throw new RotundaError({ code: 'STALE_READ', message: 'another write came first' })
  }

  /** What the caller gets once the queue has ended the call. A value that a shared write has replaced has the version before it. */
  async resultOf(
    ended: Promise<Written & KeyState>,
  ): Promise<Skipped<Value> | (Versioned & { readonly value: Value })> {
    const { context, expiresAt = null } = await ended
    if ('skipped' in this.#result) return this.#result
    return { ...this.#result, ...versionIn({ version: Number(context), expiresAt }) }
  }
}
