/**
 * One run of a transaction's function. It notes what the function reads and writes, and sends only reads.
 *
 * A key's content is a chain of promises: its read, then each `set` or `delete`. A `get` takes the link that is last when it
 * is called. So calls take effect in their order, although reads and schemas take time.
 */
import { AtomicKeys } from '../atomic/atomic.js'
import { AtomicKey, checkAtomicSize } from '../atomic/atomic-key.js'
import { ttlField } from '../bucket.js'
import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import { RotundaError } from '../errors.js'
import { badArgument } from '../options/arguments.js'
import { checkOptions, TAKES } from '../options/option-check.js'
import { asTransaction } from '../queue/running-callbacks.js'
import { SKIP } from '../skip.js'
import type { Editor, ValueCoder } from '../value-coder.js'
import {
  type Content,
  checkedBytesOf,
  handled,
  MAX_TRANSACTION_KEYS,
  type Reading,
  readingOf,
  snapshotOf,
  type Write,
} from './requests.js'
import type { Transaction, TransactionRead, TransactionSetOptions } from './types.js'

type Key = string | Uint8Array
type Coder = ValueCoder<unknown>

/** What the run knows of one key. */
interface Entry {
  readonly key: AtomicKey
  /** Undefined until the key is read or written. */
  content?: Promise<Content>
  isWritten?: true
  /** The function has asked for its value, so a `set` builds on that. */
  isShown?: true
  /** Made by the last `get` of this content, before the function could change what it got. */
  editor?: { readonly coder: Coder; readonly content: Promise<Content>; readonly edit: Editor<unknown> }
}

/** What the function has returned or thrown. It counts only once its reads are known to fit together. */
export type Ending<Result> =
  | { readonly result: Result; readonly writes: readonly Write[] }
  | { readonly thrown: unknown; readonly writes: readonly [] }

const MISSING = Promise.resolve({})
const NOT_AWAITED = 'the function has ended before its tx.get: await each one'
const TOO_LATE =
  'tx was used after its function had ended: await each tx.get, and all else that uses tx, before the function returns'

export class Run {
  /** Of the keys that it has read from the cluster. */
  readonly readings: Reading[] = []
  readonly #caller: Caller
  readonly #deadline: Deadline
  readonly #ahead: ReadonlyMap<string, Reading>
  readonly #entries = new Map<string, Entry>()
  /** The calls of `get` and `getMany` that have not ended. */
  #gets = 0
  #hasEnded = false
  /** It fails the transaction, even if the function catches it. */
  #misuse: Error | undefined

  /** `ahead` are reads that have been sent for this run. It may leave them unused. */
  constructor(caller: Caller, deadline: Deadline, ahead: readonly Reading[]) {
    this.#caller = caller
    this.#deadline = deadline
    this.#ahead = new Map(ahead.map((reading) => [reading.key.id, reading]))
  }

  /** True if one request has given all that it has read. */
  get isOfOneMoment(): boolean {
    return new Set(this.readings.map((reading) => reading.snapshot ?? reading)).size < 2
  }

  /** Rejects if the time is over, or a read has failed, even one whose error the function has caught. */
  async perform<Result>(work: (tx: Transaction) => Result | Promise<Result>): Promise<Ending<Result>> {
    try {
      return await this.#deadline.holds(this.#endingOf(work), 'the function and its reads')
    } finally {
      this.#hasEnded = true
      // A read ends by the same deadline, and its error says more.
      await Promise.all(this.readings.map(({ state }) => state))
    }
  }

  /** Throws if the function has left work behind, whose writes the commit would lack. */
  checkIsComplete(): void {
    if (this.#misuse) throw this.#misuse
  }

  async #endingOf<Result>(work: (tx: Transaction) => Result | Promise<Result>): Promise<Ending<Result>> {
    // Its methods need no `this`, and it shows nothing else of the run.
    const tx = {
      get: (bucket: unknown, key: Key) =>
        this.#counted(async () => (await this.#get(bucket, [key], false))[0]),
      getMany: (bucket: unknown, keys: readonly Key[]) => this.#counted(() => this.#get(bucket, keys, true)),
      set: this.#set.bind(this),
      delete: (bucket: unknown, key: Key, options?: unknown) => {
        if (options !== undefined) throw badArgument('tx.delete takes no options: tx.get protects the key')
        this.#write(this.#entryOf(this.#partsOf(bucket).name, key), MISSING)
      },
    }
    try {
      const result = await asTransaction(this.#caller.platform, this.#caller, () => work(tx as Transaction))
      this.#hasEnded = true
      const written = [...this.#entries.values()].filter(({ isWritten }) => isWritten)
      // Without `await`, its writes rest on a promise in place of a value.
      if (this.#gets > 0 && written.length > 0) this.#misuse ??= badArgument(NOT_AWAITED)
      if (result === SKIP && written.length > 0)
        throw badArgument('SKIP is for update: throw to write nothing')
      if (this.#gets > 0) await this.#awaitStragglers()
      const contents = await Promise.all(written.map(({ content }) => content!))
      const writes = written.map(({ key }, at) => ({ key, content: contents[at]! }))
      this.#deadline.draftBytes = checkedBytesOf(writes)
      return { result, writes }
    } catch (thrown) {
      return { thrown, writes: [] }
    }
  }

  /** A write may follow a `get` that was not awaited. This gives it the time to show. */
  async #awaitStragglers(): Promise<void> {
    await Promise.allSettled(this.readings.map(({ state }) => state))
    await new Promise<void>((resolve) => this.#caller.platform.afterTurn(resolve))
  }

  #counted<Result>(get: () => Promise<Result>): Promise<Result> {
    this.#gets++
    return handled(get().finally(() => this.#gets--))
  }

  async #get(
    bucket: unknown,
    keys: readonly Key[],
    areTogether: boolean,
  ): Promise<TransactionRead<unknown>[]> {
    const { name, coder } = this.#partsOf(bucket)
    if (!Array.isArray(keys)) throw badArgument('getMany takes an array of keys')
    const entries = Array.from(keys, (key) => this.#entryOf(name, key))
    const unread = [...new Set(entries)].filter(({ content }) => !content).map(({ key }) => key)
    for (const reading of this.#readingsOf(unread, areTogether)) {
      this.readings.push(reading)
      this.#entries.get(reading.key.id)!.content = reading.state
    }
    return await Promise.all(entries.map((entry) => this.#show(entry, coder)))
  }

  #readingsOf(keys: readonly AtomicKey[], areTogether: boolean): readonly Reading[] {
    const ahead = keys.map(({ id }) => this.#ahead.get(id))
    if (ahead.every((reading) => reading && (reading.snapshot || !areTogether))) return ahead as Reading[]
    return keys.length > 1 ? snapshotOf(keys, this.#deadline) : [readingOf(keys[0]!, this.#deadline)]
  }

  /** Each call decodes the bytes anew, since the function may change what it got. */
  async #show(entry: Entry, coder: Coder): Promise<TransactionRead<unknown>> {
    const content = entry.content!
    entry.isShown = true
    const stored = await content
    if (!stored.value) return { found: false }
    const [value, edit] = await coder.opened(entry.key.fields.key, stored, this.#deadline)
    entry.editor = { coder, content, edit }
    const { version, expiresAt } = stored
    return {
      found: true,
      value,
      ...(version && { version }),
      ...(expiresAt && { expiresAt: new Date(expiresAt) }),
    }
  }

  #set(bucket: unknown, key: Key, value: unknown, options: TransactionSetOptions = {}): void {
    const { name, coder } = this.#partsOf(bucket)
    checkOptions(TAKES.tx.set, options)
    const { ttlMs } = options
    const ttl = ttlField(ttlMs)
    const entry = this.#entryOf(name, key)
    const { content: before = MISSING, editor, isShown } = entry
    const edit = editor?.coder === coder && editor.content === before ? editor.edit : undefined
    const encode = coder.captured(entry.key.fields.key, value, this.#deadline)
    const next = async (old: Content): Promise<Content> => {
      const base = isShown && old
      const bytes = await encode(base, edit)
      checkAtomicSize(bytes)
      const endMs = this.#caller.platform.wallMs() + ttlMs!
      const expiry = ttl
        ? { ...ttl, expiresAt: new Date(endMs).toJSON() }
        : base && { ttl: old.ttl, expiresAt: old.expiresAt ?? null }
      return { value: bytes, contentType: coder.codec.contentType, ...expiry }
    }
    this.#write(entry, before.then(next))
  }

  /** A write that the schema refuses fails the transaction, even if a later one replaces it. */
  #write(entry: Entry, content: Promise<Content>): void {
    entry.content = handled(entry.content?.then(() => content) ?? content)
    handled(content)
    entry.isWritten = true
  }

  #partsOf(bucket: unknown): { readonly name: Key; readonly coder: Coder } {
    if (!this.#hasEnded) return AtomicKeys.partsOf(bucket, this.#caller)
    this.#misuse = badArgument(TOO_LATE)
    throw this.#misuse
  }

  #entryOf(bucket: Key, name: Key): Entry {
    const key = new AtomicKey(this.#caller, bucket, name)
    const { id } = key
    if (!this.#entries.has(id)) {
      if (this.#entries.size === MAX_TRANSACTION_KEYS) {
        const message = `a transaction has at most ${MAX_TRANSACTION_KEYS} keys; nothing was written`
        this.#misuse = new RotundaError({ code: 'TOO_LARGE', message })
        throw this.#misuse
      }
      this.#entries.set(id, { key })
    }
    return this.#entries.get(id)!
  }
}
