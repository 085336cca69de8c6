/** The client's API for a bucket of documents: JSON objects that are changed in place. See docs/develop/documents.md. */

import { encoder } from '../../common/encoding/msgpack.js'
import { type BucketOptions, type OfClient, PlainBucket, ttlField } from '../bucket.js'
import type { Caller } from '../caller.js'
import { jsonText, type Schema } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { amended, asIndeterminate, CodecError, RotundaError, repeatableAs } from '../errors.js'
import type { KeyReader } from '../key-reader.js'
import { ownKey } from '../options/arguments.js'
import type { RepeatOptions, SetOptions } from '../options/call-options.js'
import { checkOptions, TAKES } from '../options/option-check.js'
import type { DocumentChange } from '../queue/key-work.js'
import type { Present } from '../results.js'
import { copyOf, jsonTree } from '../schemas/trees.js'
import { traceMethods } from '../tracing.js'
import {
  type CallReply,
  type Fields,
  type Marked,
  markedAs,
  type RawVersion,
  versionsOf,
} from '../transport/target.js'
import { type CheckedCall, CheckedChange } from './checked-change.js'
import { type Change, checkOperators } from './document-change.js'
import { DocumentWriter } from './document-writer.js'
import { checkOperands } from './operators.js'
import { COMBINED } from './unsettled-changes.js'

/** Documents are JSON, so there is no codec. `merge` is needed only where a `put` may meet other writes. */
export type DocumentsOptions<Document, Input = unknown> = Omit<BucketOptions<Document, Input>, 'codec'>

export interface ChangeOptions extends SetOptions, RepeatOptions {
  /** The document expires after this time, or never with `Infinity`. Default: it keeps its expiry, and a new one gets the bucket's. */
  readonly ttlMs?: number | undefined
  /** Resolve with the document after the change, as `get` does. It is empty if it was deleted or has expired by then. */
  readonly return?: boolean | undefined
  /**
   * With `false` the change rejects with NOT_FOUND if the document is missing, and a concurrent delete wins over it. With
   * `true` it also creates a document that the bucket's schema refuses.
   */
  readonly create?: boolean | undefined
}

/** The result of a change. It is also `void`, as which earlier programs pass it on. */
// biome-ignore lint/suspicious/noConfusingVoidType: see above
export type Changed = Marked & void

type Key = string | Uint8Array

/**
 * `set` and `update` are written as changes here, so they make no siblings with concurrent ones. Only `put` makes siblings. An `update` of a document
 * that was deleted since its read, and a `delete` whose context has missed a change, reject with DOCUMENT_CHANGED.
 */
export interface Documents<Document extends object, Input = never>
  extends Pick<DocumentBucket<Document, Input>, keyof DocumentBucket<object>> {}

export class DocumentBucket<Document extends object, Input = never> extends PlainBucket<
  Document,
  Input,
  DocumentWriter<Document>
> {
  readonly #caller: Caller
  readonly #name: Key
  readonly #schema: Schema | undefined
  readonly #ofClient: OfClient

  static {
    traceMethods<DocumentBucket<object>>(DocumentBucket, ['change'], (bucket) => ({
      platform: bucket.#caller.platform,
      bucket: bucket.#name,
    }))
  }

  constructor(caller: Caller, name: Key, options: DocumentsOptions<Document>, ofClient: OfClient) {
    const isOrdered = (options.rerun ?? ofClient.rerun) === true
    super(caller, name, options, ofClient, (reader) => new DocumentWriter(reader, isOrdered))
    this.#caller = caller
    this.#name = name
    this.#schema = options.schema
    this.#ofClient = ofClient
  }

  /**
   * Applies the change whole or not at all. With a schema, it acts on what reads show, and its result must be valid. A first change creates the document, unless it
   * only removes or has `create: false`. Concurrent changes all take effect, and make no siblings. After an error with `isIndeterminate`, it may
   * have been applied: repeat it with the error's `operation`.
   */
  change(
    key: Key,
    change: Change<Document | Input>,
    options: ChangeOptions & { readonly return: true },
  ): Promise<Present<Document>>
  change(key: Key, change: Change<Document | Input>, options?: ChangeOptions): Promise<Changed>
  async change(
    givenKey: Key,
    change: Change<Document | Input>,
    options: ChangeOptions = {},
  ): Promise<unknown> {
    const key = ownKey(givenKey)
    checkOptions(TAKES.documents.change, options)
    const { w, ttlMs, operation, create } = this.withQuorums(options)
    const deadline = this.#caller.deadline(options)
    const how = {
      w,
      ...ttlField(ttlMs),
      return: options.return ? 'body' : undefined,
      // `true` is the node's default. The node checks other values.
      create: create === true ? undefined : create,
      ...this.reader.coder.digestField(operation, change),
    }
    const schema = this.#schema
    const work: DocumentChange = {
      kind: 'change',
      options: operation ? undefined : `${w} ${ttlMs} ${how.return} ${create} ${this.writer.ordered}`,
      text: textOf(change, schema !== undefined),
      schema,
      given: schema && (copyOf(change) as Fields),
      inContext: (run) => deadline.inContext(run),
      send: (text, shared, parts) => {
        if (schema) {
          const call: CheckedCall = {
            reader: this.reader as KeyReader<unknown>,
            key,
            how: { ...how, w: w ?? this.#ofClient.w, operation, create },
            deadline: shared,
            send: (checked, fields) => this.#sendChange(key, checked, fields, shared),
          }
          return shared.inContext(() => new CheckedChange(call, parts).run())
        }
        const isCombined = parts.length > 1
        const name = operation ?? this.#caller.operation() + (isCombined ? COMBINED : '')
        const sent = this.#sendChange(key, text, { operation: name, isCombined, ...how }, shared)
        return sent.catch((error) => Promise.reject(repeatableAs(name, error)))
      },
    }
    await this.changeInTurn(key, work, deadline)
    if (!how.return) return markedAs(work.reply, {})
    return await this.reader.readOf(key, work.reply!, deadline).catch((error) => {
      // A repeat without the change's operation would count twice.
      throw asIndeterminate(
        error instanceof RotundaError && error.isRetryable ? amended(error, { isRetryable: false }) : error,
        'the change',
      )
    })
  }

  async #sendChange(key: Key, text: string, how: Fields, deadline: Deadline): Promise<CallReply> {
    let reply: CallReply | undefined
    const sinceMs = this.#caller.platform.wallMs()
    try {
      reply = await this.writer.change(key, text, how, deadline)
      if (how.return === undefined) return reply
      // A node that is short of memory leaves the document out.
      const read =
        reply.status === 'written'
          ? markedAs(reply, await this.#caller.call({ op: 'get', bucket: this.#name, key }, false, deadline))
          : reply
      if (versionsOf(read).length > 0) return read
      return {
        ...read,
        context: read.context ?? reply.context,
        versions: [{ value: encoder.encode('{}') } as RawVersion],
      }
    } catch (error) {
      // The change was applied, and only the read has failed.
      if (reply !== undefined) {
        this.writer.remember(key, text, how, sinceMs)
        throw asIndeterminate(error, 'the change')
      }
      throw error
    }
  }
}

/** Through a schema, a change may hold what JSON lacks, such as a Date. */
function textOf(change: unknown, hasSchema: boolean): string {
  checkOperators(change)
  if (hasSchema) checkOperands(change as Fields)
  try {
    return jsonText(hasSchema ? jsonTree(change) : change)
  } catch (error) {
    throw new CodecError(`the change was not sent: ${(error as Error).message}`, undefined, [], error)
  }
}
