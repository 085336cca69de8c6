/** The client's API for a bucket of documents: JSON objects that are changed in place. See docs/documents.md. */
import { DOCUMENTS_NEED_UPGRADE, isUnknownChange } from '../common/document-upgrade.js'
import { encoder } from '../common/msgpack.js'
import { checkOption, checkOptions } from './arguments.js'
import { Bucket, type BucketOptions, type Read, type SetOptions, ttlField } from './bucket.js'
import type { Caller } from './client.js'
import { jsonText } from './codecs.js'
import type { Deadline } from './deadline.js'
import { type Change, checkOperators } from './document-change.js'
import { CodecError, RotundaError } from './errors.js'
import type { DocumentChange } from './key-work.js'
import type { Fields, Reply } from './target.js'

/** Documents are JSON, so there is no codec. `merge` is needed only where `set`, `put` or `update` may meet other writes. */
export type DocumentsOptions<Document> = Omit<BucketOptions<Document>, 'codec'>

export interface ChangeOptions extends SetOptions {
  /** The document expires after this time, or never with `Infinity`. Default: it keeps its expiry, and a new one gets the bucket's. */
  readonly ttlMs?: number | undefined
  /** Resolve with the document after the change, as `get` does. */
  readonly return?: boolean | undefined
}

/** As `limits.changeBytes`, which would add all limits to the browser bundle. A test compares the two. */
export const MAX_CHANGE_BYTES = 1024 * 1024

type Key = string | Uint8Array

export class Documents<Document extends object> extends Bucket<Document> {
  readonly #caller: Caller
  readonly #name: Key

  constructor(caller: Caller, name: Key, options: DocumentsOptions<Document>) {
    checkOptions(options)
    const { codec } = options as BucketOptions<Document>
    checkOption('codec', codec, codec === 'json', 'left out: documents are JSON')
    super(caller, name, options)
    this.#caller = caller
    this.#name = name
  }

  /**
   * Applies the change whole or not at all, without a read before it. A first change creates the document. Concurrent
   * changes all take effect, and make no siblings. After an error with `isIndeterminate`, it may have been applied.
   */
  change(
    key: Key,
    change: Change<Document>,
    options: ChangeOptions & { readonly return: true },
  ): Promise<Read<Document>>
  change(key: Key, change: Change<Document>, options?: ChangeOptions): Promise<void>
  async change(key: Key, change: Change<Document>, options: ChangeOptions = {}): Promise<unknown> {
    const deadline = this.#caller.deadline(options)
    const { w, ttlMs } = options
    const how = { w, ...ttlField(ttlMs), return: options.return ? 'body' : undefined }
    const work: DocumentChange = {
      kind: 'change',
      options: `${w} ${ttlMs} ${how.return}`,
      text: textOf(change),
      send: (text, shared) => this.#send(key, text, how, shared),
    }
    await this.changeInTurn(key, work, deadline)
    return options.return ? await this.readOf(key, work.reply!, deadline) : undefined
  }

  async #send(key: Key, text: string, how: Fields, deadline: Deadline): Promise<Reply> {
    const value = encoder.encode(text)
    if (value.length > MAX_CHANGE_BYTES) throw tooLarge(value.length)
    const operation = this.#caller.operation()
    const fields = { op: 'change', bucket: this.#name, key, value, contentType: 'application/json' }
    let reply: Reply | undefined
    try {
      reply = await this.#caller.call({ operation, ...fields, ...how }, true, deadline)
      // A node that is short of memory leaves the document out.
      if (how.return === undefined || reply.status !== 'written') return reply
      return await this.#caller.call({ op: 'get', bucket: this.#name, key }, false, deadline)
    } catch (error) {
      if (!(error instanceof RotundaError)) throw error
      // The read has failed, but the caller must not take the change for undone.
      if (reply !== undefined)
        throw new RotundaError({ ...error, message: error.message, isIndeterminate: true })
      if (!isUnknownChange(error)) throw error
      throw new RotundaError({ ...error, code: 'BAD_PARAM', message: DOCUMENTS_NEED_UPGRADE })
    }
  }
}

function textOf(change: unknown): string {
  checkOperators(change)
  try {
    return jsonText(change)
  } catch (error) {
    throw new CodecError(`the change was not sent: ${(error as Error).message}`, undefined, [], error)
  }
}

/** Sent over WebSocket, it might close the connection with all its other calls. */
function tooLarge(gotBytes: number): RotundaError {
  const message = `a change has at most ${MAX_CHANGE_BYTES} bytes, this one ${gotBytes}; nothing was sent`
  return new RotundaError({ code: 'TOO_LARGE', message, numbers: { limitBytes: MAX_CHANGE_BYTES, gotBytes } })
}
