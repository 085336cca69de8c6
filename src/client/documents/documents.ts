/** The client's API for a bucket of documents: JSON objects that are changed in place. See docs/develop/documents.md. */

import { decoder, encoder } from '../../common/encoding/msgpack.js'
import { isRemoval } from '../../common/values/removals.js'
import { type BucketOptions, type OfClient, PlainBucket, ttlField } from '../bucket.js'
import type { Caller } from '../caller.js'
import { jsonText, type Schema } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { amended, asIndeterminate, CodecError, RotundaError, repeatableAs } from '../errors.js'
import { ownKey } from '../options/arguments.js'
import type { Quorum, RepeatOptions, SetOptions } from '../options/call-options.js'
import { checkOptions, TAKES } from '../options/option-check.js'
import type { DocumentChange } from '../queue/key-work.js'
import type { Present } from '../results.js'
import { ConvertedReads } from '../schemas/converted-reads.js'
import { withRequiredNulls } from '../schemas/required-nulls.js'
import { OF_CHANGE, usesOf, WRITES } from '../schemas/surprises.js'
import { traceMethods } from '../tracing.js'
import {
  type CallReply,
  type Fields,
  type Marked,
  markedAs,
  type RawVersion,
  versionsOf,
} from '../transport/target.js'
import { type Change, checkOperators } from './document-change.js'
import { DocumentWriter } from './document-writer.js'
import { exactSamples, sampleOf } from './exact-documents.js'
import {
  addsObjects,
  differencesOfFirst,
  holdsRemoved,
  leavesOf,
  refusalOfFirst,
  refusalOfOutput,
  staysExact,
  withStoredMembers,
} from './schema-change.js'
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

/** A read that a change can do without may take this share of the time. */
const READ_SHARE = 0.25
/** The same for the last try to find an element. Its write most likely waits for the same nodes. */
const LAST_READ_SHARE = 0.75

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
  /** The deadline of the last remove whose read was FORBIDDEN. */
  #unreadRemove: Deadline | undefined
  /** Such a remove was then written. Since then no read was allowed, and no write was FORBIDDEN. */
  #isWriteOnly = false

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
   * Applies the change whole or not at all. With a schema, `remove` reads first, and an `add` of objects may. A first change creates the document, unless it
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
    const given = textOf(change)
    const mayNeedNulls = this.#schema && given.includes(':null')
    const checksFirst = this.#schema !== undefined && create === undefined
    const work: DocumentChange = {
      kind: 'change',
      options:
        operation || mayNeedNulls
          ? undefined
          : `${w} ${ttlMs} ${how.return} ${create} ${this.writer.ordered}`,
      text: given,
      schema: this.#schema,
      ifMissing: checksFirst
        ? (within) => deadline.inContext(() => this.#refusalOfFirst(key, given, within))
        : undefined,
      send: (text, shared, parts) => {
        const isCombined = parts.length > 1
        const name = operation ?? this.#caller.operation() + (isCombined ? COMBINED : '')
        const fields = { operation: name, isCombined, ...how }
        const sent = this.#schema
          ? shared.inContext(() => this.#sendChecked(key, text, fields, shared, parts))
          : this.#sendChange(key, text, fields, shared)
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

  /** The node says whether the document is missing. The first of the `parts` that would then create it decides whether it may. */
  async #sendChecked(
    key: Key,
    text: string,
    how: Fields,
    deadline: Deadline,
    parts: readonly DocumentChange[],
  ): Promise<CallReply> {
    const given = JSON.parse(text)
    if (given.remove && this.#isWriteOnly && !how.return && !deadline.isOptional)
      try {
        const withOldToken = deadline.withSignal(deadline.signal)
        withOldToken.isOptional = true
        return await this.#sendChecked(key, text, how, withOldToken, parts)
      } catch (error) {
        // The write needs a new token, which may allow the read too.
        const { code, isIndeterminate } = Object(error)
        if (code !== 'FORBIDDEN' || isIndeterminate) throw error
      }
    const withNulls = await deadline.awaits(withRequiredNulls(this.#schema!, given))
    const change = await this.#inStoredForm(key, withNulls ?? given, how, deadline)
    const creator = parts.find((part) => !isRemoval(JSON.parse(part.text)))
    // A removal creates nothing, even if it stores a null.
    const storesNull = withNulls && !creator && how.create === undefined
    const mustExist = storesNull || (await creator?.ifMissing?.(deadline))
    try {
      if (mustExist || withNulls)
        return await this.#sendChange(
          key,
          jsonText(change),
          mustExist ? { ...how, create: false } : how,
          deadline,
        )
    } catch (error) {
      const isMissing = storesNull && (error as RotundaError)?.code === 'NOT_FOUND'
      if (!isMissing) throw error
    }
    return this.#sendChange(
      key,
      jsonText({ ...given, remove: change.remove, add: change.add }),
      how,
      deadline,
    )
  }

  async #refusalOfFirst(key: Key, text: string, deadline: Deadline): Promise<Error | undefined> {
    const [schema, given] = [this.#schema!, JSON.parse(text)]
    if (isRemoval(given)) return undefined
    const refusal = await deadline.awaits(
      withRequiredNulls(schema, given).then((change) => refusalOfFirst(schema, change ?? given)),
    )
    return refusal && this.reader.coder.refused(key, refusal)
  }

  /** Throws CODEC if the change has a part of a read, and would give it another meaning. */
  async #inStoredForm(
    key: Key,
    given: Fields,
    { w = this.#ofClient.w, isCombined }: Fields,
    deadline: Deadline,
  ): Promise<Fields> {
    const [schema, name] = [this.#schema!, this.reader.coder.nameOf(key)]
    const uses = usesOf(given)
    // What the change writes is noted below, where more may be known of it.
    const differs = this.reader.coder.noteUses(
      OF_CHANGE,
      uses.filter((one) => one.uses !== WRITES),
    )
    const [earlier, samples] = [ConvertedReads.of(schema).find(name, undefined), exactSamples(schema)]
    const isExact = (stored: unknown) => stored && deadline.awaits(staysExact(schema, stored, given))
    const needsRead =
      given.remove ??
      (addsObjects(given) && (differs || !(await isExact(JSON.parse(samples.get(name) ?? 'null')))))
    if (needsRead) samples.delete(name)
    // A text or number to add can only be a converted one if an earlier read gave it.
    const remembered = earlier && given.add ? [jsonIn(earlier.bytes)] : []
    const versions = needsRead ? await this.#storedVersions(key, given, w, deadline) : remembered
    let change = given
    if (
      needsRead &&
      versions.length === 1 &&
      holdsRemoved(versions[0], given) &&
      (await isExact(versions[0]))
    )
      samples.set(name, sampleOf(versions[0]))
    else
      for (const stored of versions) {
        const found = await deadline.awaits(withStoredMembers(schema, stored, change, !!isCombined))
        if ('reason' in found) throw this.reader.coder.refused(key, found)
        if (stored && needsRead) {
          this.reader.coder.noteDifferences(found.differing)
          for (const path of found.missed) this.reader.coder.warnOfChange(path)
        }
        change = found.change
      }
    const after =
      earlier && (given.replace ?? given.set ?? given.add)
        ? await deadline.awaits(refusalOfOutput(schema, jsonIn(earlier.bytes), change))
        : undefined
    if (after && 'reason' in after) throw this.reader.coder.refused(key, after)
    // A value that replaces one behind a fallback reads as it is written.
    const differing = after && new Set(after.map((one) => one.path))
    this.reader.coder.noteUses(
      OF_CHANGE,
      uses.filter((one) => one.uses === WRITES && differing?.has(one.path) !== false),
    )
    return change
  }

  /**
   * One node may answer for an `add`, and may confirm that elements are stored as given. Any other element is looked for
   * at the bucket's quorum. No failed read fails a change that could be written. A missing document is undefined.
   */
  async #storedVersions(key: Key, change: Fields, w: unknown, deadline: Deadline): Promise<unknown[]> {
    const { r = w === 'local' ? w : this.#ofClient.r } = this.withQuorums<{ r?: Quorum }>({})
    const isOne = (quorum: unknown) => quorum === 1 || quorum === 'one'
    const writesToFewer = isOne(w) || r === 'all' || Number(r) > 2
    const quorums = !change.remove || isOne(r) ? [1] : writesToFewer ? [1, r] : [r, 1, r]
    for (const [at, quorum] of quorums.entries())
      try {
        const within = deadline.share(at < 2 ? READ_SHARE : LAST_READ_SHARE)
        // A remove needs its read, also if only a new token allows that.
        within.isOptional = !change.remove || deadline.isOptional
        const versions = versionsOf(
          await this.#caller.call({ op: 'get', bucket: this.#name, key, r: quorum }, false, within),
        )
        this.#isWriteOnly = false
        const found = versions.length > 0 ? versions.map(({ value }) => jsonIn(value)) : [undefined]
        if (quorum === r || isOne(r) || found.every((one) => holdsRemoved(one, change))) return found
      } catch (error) {
        const isForbidden = (error as RotundaError)?.code === 'FORBIDDEN'
        if (isForbidden && change.remove) this.#unreadRemove = deadline
        // A token that may only write has read no element either.
        if (isForbidden) return []
        if (!(error as RotundaError)?.isRetryable) throw error
      }
    for (const [path] of leavesOf(change.remove ?? {}))
      this.reader.coder.warn(
        'unread',
        `.${path[0]}`,
        `too few nodes answered a read of ${path.join('.')} in ${this.#name}, so remove takes only elements that are stored as given. Give the bucket r: 1, or repeat the call later`,
      )
    return []
  }

  async #sendChange(key: Key, text: string, how: Fields, deadline: Deadline): Promise<CallReply> {
    let reply: CallReply | undefined
    const sinceMs = this.#caller.platform.wallMs()
    try {
      reply = await this.writer.change(key, text, how, deadline)
      // The program knows this document without a read. The write has succeeded, so it does not wait for the schema.
      if (reply.first && this.#schema)
        void differencesOfFirst(this.#schema, JSON.parse(text)).then((found) =>
          this.reader.coder.noteDifferences(found),
        )
      if (this.#unreadRemove === deadline) this.#isWriteOnly = true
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
      if ((error as RotundaError | undefined)?.code === 'FORBIDDEN') this.#isWriteOnly = false
      // The change was applied, and only the read has failed.
      if (reply !== undefined) {
        this.writer.remember(key, text, how, sinceMs)
        throw asIndeterminate(error, 'the change')
      }
      throw error
    }
  }
}

/** Undefined for a value that is no JSON, which the node refuses to change. */
function jsonIn(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch {
    return undefined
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
