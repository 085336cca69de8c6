/** The client's API for a bucket of documents: JSON objects that are changed in place. See docs/develop/documents.md. */

import { encoder } from '../../common/encoding/msgpack.js'
import { type BucketOptions, type OfClient, PlainBucket, queueIdOf, ttlField } from '../bucket.js'
import type { Caller } from '../caller.js'
import { jsonText } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { amended, asIndeterminate, CodecError, RotundaError, repeatableAs } from '../errors.js'
import { checkOption, ownKey } from '../options/arguments.js'
import type { ReadOptions, RepeatOptions, SetOptions } from '../options/call-options.js'
import { checkOptions, TAKES } from '../options/option-check.js'
import type { DocumentChange } from '../queue/key-work.js'
import type { Present } from '../results.js'
import { copyOf } from '../schemas/trees.js'
import { traceMethods } from '../tracing.js'
import {
  type CallReply,
  type Fields,
  type Marked,
  markedAs,
  type RawVersion,
  versionsOf,
} from '../transport/target.js'
import { UpdateAttempts } from '../update-attempts.js'
import { type Change, checkOperators, operandsOf } from './document-change.js'
import { DocumentWriter } from './document-writer.js'
import { SchemaChange } from './schema-change.js'
import { COMBINED } from './unsettled-changes.js'

/** Documents are JSON, so there is no codec. `merge` is needed only where a `put` may meet other writes. */
export type DocumentsOptions<Document, Input = unknown> = Omit<BucketOptions<Document, Input>, 'codec'>

export interface ChangeOptions extends SetOptions, RepeatOptions {
  /** The document expires after this time, or never with `Infinity`. Default: it keeps its expiry, and a new one gets the bucket's. */
  readonly ttlMs?: number | undefined
  /** Resolve with the document after the change, as `get` does. It is empty if it was deleted or has expired by then. */
  readonly return?: boolean | undefined
  /** With `false` the change rejects with NOT_FOUND if the document is missing, and a concurrent delete wins over it. */
  readonly create?: boolean | undefined
}

/** The result of a change. It is also `void`, for programs that declare it as that. */
// biome-ignore lint/suspicious/noConfusingVoidType: see above
export type Changed = Marked & void

type Key = string | Uint8Array

/**
 * `set` and `update` are written as changes, which make no siblings. Beyond the limits of a change they are
 * puts, which can. A `delete` whose context has missed a change rejects with DOCUMENT_CHANGED. So does an
 * `update` with `rerun: false` whose document was deleted since its read.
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
    this.#ofClient = ofClient
  }

  /**
   * Applies the change whole or not at all. With a schema, it is the exact `update` that applies these operators. A first change creates the document, unless it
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
    checkOperators(change)
    const all = this.withQuorums(options)
    const deadline = this.#caller.deadline(options)
    const reply = await (this.reader.coder.schema
      ? this.#throughSchema(key, change, all, deadline)
      : this.#asOperators(key, change, all, deadline))
    if (!options.return) return markedAs(reply, {})
    return await this.reader.readOf(key, reply, deadline).catch((error) => {
      // A repeat without the change's operation would count twice.
      throw asIndeterminate(
        error instanceof RotundaError && error.isRetryable ? amended(error, { isRetryable: false }) : error,
        'the change',
      )
    })
  }

  async #asOperators(
    key: Key,
    change: object,
    options: ChangeOptions,
    deadline: Deadline,
  ): Promise<CallReply> {
    const { w, ttlMs, operation, create } = options
    const how = {
      w,
      ...ttlField(ttlMs),
      return: options.return ? 'body' : undefined,
      // `true` is the node's default. The node checks other values.
      create: create === true ? undefined : create,
    }
    const work: DocumentChange = {
      kind: 'change',
      options: operation ? undefined : `${w} ${ttlMs} ${how.return} ${create} ${this.writer.ordered}`,
      text: textOf(change),
      send: (text, shared, isCombined) => {
        const name = operation ?? this.#caller.operation() + (isCombined ? COMBINED : '')
        const sent = this.#sendChange(key, text, { operation: name, isCombined, ...how }, shared)
        return sent.catch((error) => Promise.reject(repeatableAs(name, error)))
      },
    }
    await this.changeInTurn(key, work, deadline)
    return work.reply!
  }

  async #sendChange(key: Key, text: string, how: Fields, deadline: Deadline): Promise<CallReply> {
    const sinceMs = this.#caller.platform.wallMs()
    const reply = await this.writer.change(key, text, how, deadline)
    if (how.return === undefined) return reply
    return await this.#withDocument(key, reply, deadline).catch((error) => {
      // The change was applied, and only the read has failed.
      this.writer.remember(key, text, how, sinceMs)
      throw asIndeterminate(error, 'the change')
    })
  }

  async #throughSchema(
    key: Key,
    change: object,
    options: ChangeOptions & ReadOptions,
    deadline: Deadline,
  ): Promise<CallReply> {
    const { operation, create = true } = options
    const w = options.w ?? this.#ofClient.w
    checkOption('create', create, typeof create === 'boolean', 'true or false')
    const returns = options.return ? ('body' as const) : undefined
    // With such a `w`, the read must not need more nodes than the write.
    const r = options.r ?? (w === 'local' || w === 'one' || w === 1 ? w : undefined)
    const operands = operandsOf(copyOf(change) as object)
    const content = operation?.endsWith(COMBINED)
      ? undefined
      : this.reader.coder.digestField(operation, change)
    const how = {
      key,
      operands,
      r,
      w: options.w,
      ttl: ttlField(options.ttlMs),
      mayCreate: create,
      returns,
      deadline,
    }
    return await this.admitted(key, deadline, async () => {
      const id = queueIdOf(this.#name, key)
      const attempts = new UpdateAttempts(this.#caller, id, operation, content?.operationDigest)
      const update = new SchemaChange(this.reader, this.writer, { ...how, attempts })
      const result = await this.updateInTurn(key, update, deadline).catch(async (error) => {
        const isRefused = ['CODEC', 'WRONG_TYPE', 'NOT_FOUND', 'SIBLINGS'].includes(error?.code)
        if (content && isRefused && (await update.hasCounted())) return {}
        throw error
      })
      const { reply = markedAs(result, { status: 'written' }) } = result as { reply?: CallReply }
      if (!returns) return reply as CallReply
      return await this.#withDocument(key, reply as CallReply, deadline).catch((error) => {
        const unrepeatable = error instanceof RotundaError ? amended(error, { isRetryable: false }) : error
        throw repeatableAs(operation, asIndeterminate(unrepeatable, 'the change'))
      })
    })
  }

  /** A node that is short of memory leaves the document out of its answer. */
  async #withDocument(key: Key, reply: CallReply, deadline: Deadline): Promise<CallReply> {
    const read =
      reply.status === 'written' ? markedAs(reply, await this.reader.read(key, undefined, deadline)) : reply
    if (versionsOf(read).length > 0) return read
    return {
      ...read,
      context: read.context ?? reply.context,
      versions: [{ value: encoder.encode('{}') } as RawVersion],
    }
  }
}

function textOf(change: object): string {
  try {
    return jsonText(change)
  } catch (error) {
    throw new CodecError(`the change was not sent: ${(error as Error).message}`, undefined, [], error)
  }
}
