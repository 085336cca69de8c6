// For those who use it: their settings may know no Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />
/** A client of one cluster: calls, each with its deadline, and the buckets that make them. */

import { isBytes } from '../realms.js'
import { Bucket, type BucketOptions } from './bucket.js'
import { Call, type Outcome } from './call.js'
import { checkedTimeout, Deadline } from './deadline.js'
import { type ClientErrorCode, RotundaError } from './errors.js'
import type { ClientEvent } from './events.js'
import type { Platform } from './platform.js'
import type { Fields, Reply, Targets } from './target.js'

export interface ClientOptions {
  /** Every call settles within it: waiting, connecting and all attempts included. Default 5,000. */
  readonly timeoutMs?: number
  /** Who asks: a token, or a function that gives one, asked again before each connection and when a node no longer takes the last one. */
  readonly token?: string | (() => string | Promise<string>)
  /** Also connect to the addresses that nodes advertise, straight to the owners of keys. Default: not in browsers. */
  readonly direct?: boolean
  /** `http`: one `fetch` a call, and nothing kept between calls. Default `websocket`. */
  readonly transport?: 'websocket' | 'http'
  /** Calls under way at a time; beyond it they are refused with OVERLOADED. Default 10,000. */
  readonly maxPending?: number
  readonly onEvent?: (event: ClientEvent) => void
}

export interface CallOptions {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** What buckets need of a client. */
export interface Caller {
  /** Begins now. */
  deadline(options: CallOptions): Deadline
  /** A name for a write that nobody else takes. */
  operation(): string
  call(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<Reply>
}

/** How a client reaches its nodes; made by those who open one. */
export interface Connections extends Targets {
  close?(): Promise<void>
}

const DEFAULT_TIMEOUT_MS = 5_000
const MOST_PENDING = 10_000

export class Client implements Caller {
  readonly #timeoutMs: number
  readonly #platform: Platform
  readonly #connections: Connections
  readonly #options: ClientOptions
  readonly #calls = new Set<Call>()
  readonly #name: string
  #operations = 0
  #closed: Promise<void> | undefined
  #whenIdle: (() => void) | undefined

  constructor(platform: Platform, connections: Connections, options: ClientOptions) {
    this.#platform = platform
    this.#connections = connections
    this.#options = options
    this.#timeoutMs = checkedTimeout(options.timeoutMs ?? DEFAULT_TIMEOUT_MS)
    this.#name = Array.from({ length: 3 }, () => platform.random().toString(36).slice(2, 9)).join('')
  }

  /** Keys of one bucket. The codec and the merge belong to it: use the same ones wherever it is used. */
  bucket<Value = unknown>(name: string | Uint8Array, options: BucketOptions<Value> = {}): Bucket<Value> {
    return new Bucket(this, name, options)
  }

  deadline({ timeoutMs = this.#timeoutMs, signal }: CallOptions): Deadline {
    return new Deadline(this.#platform, timeoutMs, signal)
  }

  operation(): string {
    this.#operations++
    return `${this.#name}-${this.#operations.toString(36)}`
  }

  async call(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<Reply> {
    const outcome = await this.#outcome(fields, isWrite, deadline)
    // Here, where the caller still stands in the stack.
    if ('reply' in outcome) return outcome.reply
    throw 'aborted' in outcome ? outcome.aborted : new RotundaError(outcome.failure)
  }

  /** Lets calls finish until their deadlines, then hangs up. May be repeated. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    if (this.#calls.size > 0)
      await new Promise<void>((resolve) => {
        this.#whenIdle = resolve
      })
    await this.#connections.close?.()
  }

  #outcome(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<Outcome> {
    if (this.#closed !== undefined) return Promise.resolve(refusal('CLOSED', 'the client was closed', false))
    const most = this.#options.maxPending ?? MOST_PENDING
    if (this.#calls.size >= most)
      return Promise.resolve(refusal('OVERLOADED', `${most} calls of this client are under way`, true))
    const odd = Object.keys(fields).find((name) => !canBeSent(fields[name], name === 'meta'))
    if (odd !== undefined) {
      const code = odd === 'bucket' || odd === 'key' ? 'BAD_KEY' : 'BAD_PARAM'
      return Promise.resolve(refusal(code, `${odd} is nothing that a node could be told`, false))
    }
    return new Promise((resolve) => {
      const startMs = this.#platform.monotonicMs()
      const hasToken = this.#options.token !== undefined
      const request = { fields, isWrite, deadline, hasToken }
      const call = new Call(this.#platform, this.#connections, request, (outcome) => {
        this.#calls.delete(call)
        this.#report(fields, call, outcome, startMs)
        resolve(outcome)
        if (this.#calls.size === 0) this.#whenIdle?.()
      })
      this.#calls.add(call)
      call.start()
    })
  }

  #report({ op, bucket, key }: Fields, { attempts }: Call, outcome: Outcome, startMs: number): void {
    if (attempts.length > 0) this.tell({ type: 'retried', op: String(op), attempts })
    this.#platform.traced?.({
      op: op as string,
      bucket: bucket as string,
      key: key as string | undefined,
      ms: this.#platform.monotonicMs() - startMs,
      outcome: 'reply' in outcome ? 'ok' : 'failure' in outcome ? outcome.failure.code : 'ABORTED',
      attempts: attempts.length + ('reply' in outcome ? 1 : 0),
    })
  }

  /** Whatever a listener throws is its own affair. */
  tell(event: ClientEvent): void {
    try {
      this.#options.onEvent?.(event)
    } catch {
      // Nothing of the client depends on it.
    }
  }
}

/** Programs without types may give anything. Half of a surrogate pair has no bytes: on its way it would become another text. */
function canBeSent(value: unknown, isMap = false): boolean {
  if (isMap) return Object.values(value ?? {}).every((text) => canBeSent(text))
  if (typeof value === 'string') return !/\p{Surrogate}/u.test(value)
  return ['undefined', 'number', 'boolean'].includes(typeof value) || isBytes(value)
}

function refusal(code: ClientErrorCode, message: string, isRetryable: boolean): Outcome {
  return { failure: { code, message, isRetryable, isIndeterminate: false, attempts: [], numbers: {} } }
}
