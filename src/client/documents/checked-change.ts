/**
 * The changes of one turn through a schema. Each is checked against the document as the one before it leaves it
 * (schemas/change-edit.ts). Their operators are sent together, on the condition that the document is as it was:
 *
 *     the only writer     get, change, change, change            it knows the document from its last change
 *     beside a rival      change (STALE_READ), get, change
 *
 * A refusal needs a fresh read, or the write of a later change that confirms what the client knew.
 */
import { backoffMs } from '../../common/backoff.js'
import { md5Hex } from '../../common/encoding/md5.js'
import { decoder, encoder } from '../../common/encoding/msgpack.js'
import { isRemoval } from '../../common/values/removals.js'
import { queueIdOf } from '../bucket.js'
import type { Caller } from '../caller.js'
import { CODECS, jsonText, type Schema } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import {
  amended,
  asIndeterminate,
  hasCode,
  RotundaError,
  repeatableAs,
  SiblingsError,
  timedOut,
} from '../errors.js'
import { BESIDE_DOCUMENT, type KeyReader } from '../key-reader.js'
import type { DocumentChange } from '../queue/key-work.js'
import { ChangeEdit } from '../schemas/change-edit.js'
import { type Refusal, SchemaWrite } from '../schemas/schema-write.js'
import { type Fields, fieldOf, isFields, isSame, jsonTree, overlaid } from '../schemas/trees.js'
import { type CallReply, versionsOf } from '../transport/target.js'
import { combine } from './combined-change.js'
import { unrounded } from './document-update.js'
import { digestOf } from './document-writer.js'
import { KnownDocument } from './known-documents.js'
import { shownText, storedChange } from './stored-change.js'
import { COMBINED } from './unsettled-changes.js'

type Key = string | Uint8Array
type Part = Pick<DocumentChange, 'given' | 'inContext' | 'refusal' | 'isLeft'>
type Versions = readonly { readonly value: Uint8Array }[]

const MAX_PAUSE_MS = 32
/** How long the first change of a turn waits for the checks of the others. */
const GATHER_MS = 50
/** The share of the time after which one node may answer the read, and for which a change holds back. */
const READ_SHARE = 0.25
/** No document has this digest. So the node only says whether it knows the operation, and whether the document exists. */
const PROBE = jsonText({ update: { from: {}, to: {}, digest: '0'.repeat(32) }, set: {} })

/** Undefined for a value that is no JSON object, which the node refuses to change. */
function objectIn(bytes: Uint8Array): Fields | undefined {
  try {
    const value = JSON.parse(decoder.decode(bytes))
    return isFields(value) ? value : undefined
  } catch {
    return undefined
  }
}

function removes({ remove, set }: Fields): boolean {
  const hasNull = (patch: unknown): boolean =>
    patch === null || (isFields(patch) && Object.values(patch).some(hasNull))
  return remove !== undefined || hasNull(set)
}

function withScope(error: unknown): never {
  if (!hasCode(error, 'FORBIDDEN')) throw error
  const message = `a change through a schema reads the document. Give the token the scope read, or use a bucket without the schema: ${error.message}`
  throw amended(error, { message })
}

export interface CheckedCall {
  readonly reader: KeyReader<unknown>
  readonly key: Key
  /** The fields of the request, but `create` as the caller gave it. */
  readonly how: Fields
  readonly deadline: Deadline
  send(text: string, how: Fields): Promise<CallReply>
}

export class CheckedChange {
  readonly #call: CheckedCall
  readonly #caller: Caller
  readonly #schema: Schema
  #parts: readonly Part[]
  #name: string | undefined
  /** Its name may be part of the document, so it must stand for the same changes. */
  #mayBeRepeat: boolean
  /** The error of a read that only one node has answered in the end. */
  #doubt: unknown
  /** The last read went by the bucket's `r`, so only a write confirms it. */
  #isUnconfirmed = false

  constructor(call: CheckedCall, parts: readonly Part[]) {
    this.#call = call
    this.#caller = call.reader.caller
    this.#schema = call.reader.coder.schema!
    this.#parts = parts
    this.#name = call.how.operation as string | undefined
    this.#mayBeRepeat = this.#name !== undefined
  }

  /** Gives each part that fails alone its `refusal`, and marks those that must wait for another turn. */
  async run(): Promise<CallReply> {
    const { reader, key, deadline } = this.#call
    const { platform, unsettled, known: documents } = this.#caller
    const id = queueIdOf(reader.name, key)
    const others = this.#name === undefined ? undefined : unsettled.find(id, this.#name)?.parts
    if (others) this.#parts = others.map((given) => ({ given, inContext: this.#parts[0]!.inContext }))
    const known = documents.get(id) ?? new KnownDocument()
    documents.delete(id)
    const holdMs = Math.min(known.begin(platform), deadline.leftMs * READ_SHARE)
    if (holdMs >= 1) await deadline.pause(holdMs)
    let [isUnsure, needsQuorum] = [false, false]
    let firstReadMs: number | undefined
    for (let runs = 0; ; runs++) {
      const startMs = platform.monotonicMs()
      try {
        const value = runs === 0 && known.value
        if (!value) firstReadMs ??= startMs
        const read = value ? undefined : await this.#read(runs, needsQuorum).catch(withScope)
        const versions = value ? [{ value }] : versionsOf(read!)
        if (runs === 0) known.read((left) => digestOf(versions) === md5Hex(left))
        const written = await this.#attempt(versions, read)
        needsQuorum = !written
        if (!written) continue
        const endMs = platform.monotonicMs()
        documents.set(
          id,
          known.written(written.value, endMs, endMs - startMs, startMs - (firstReadMs ?? startMs)),
        )
        return written.reply
      } catch (error) {
        const { code, isIndeterminate } = Object(error)
        const failed = (cause: unknown) =>
          repeatableAs(this.#name!, isUnsure ? asIndeterminate(cause) : cause)
        if (code !== 'STALE_READ') throw failed(error)
        // The attempt that got no answer may still arrive. Under the same name, the two count once.
        isUnsure ||= isIndeterminate
        this.#mayBeRepeat ||= isUnsure
        if (isUnsure) this.#parts = this.#parts.filter((part) => !part.isLeft && !part.refusal)
        known.lost()
        if (deadline.leftMs < platform.monotonicMs() - startMs + MAX_PAUSE_MS) {
          const message = `the document kept changing while the schema checked this change (runs: ${runs + 1}). Change so busy a document through a bucket without the schema`
          throw failed(timedOut(message))
        }
        if (runs > 0) await deadline.pause(backoffMs(runs, 1, MAX_PAUSE_MS) * platform.random())
      }
    }
  }

  /**
   * Asks as many nodes as the write needs, and one if these do not answer. A quorum also repairs a node that is behind.
   * Only the nodes know the bucket's quorums, which may keep a call within its site. So a first read leaves it to them.
   */
  async #read(runs: number, needsQuorum: boolean): Promise<CallReply> {
    const { reader, key, how, deadline } = this.#call
    const wanted = how.w === 'local' ? how.w : 'quorum'
    this.#doubt = undefined
    this.#isUnconfirmed = !how.w && !needsQuorum && runs % 3 < 2
    if ((how.w !== 1 && how.w !== 'one') || runs % 3 === 2)
      try {
        return await reader.read(key, this.#isUnconfirmed ? undefined : wanted, deadline.share(READ_SHARE))
      } catch (error) {
        if (!(error as RotundaError)?.isRetryable) throw error
        this.#doubt = error
      }
    return reader.read(key, 1, deadline)
  }

  /** Undefined if it needs a read. `value` is the document afterwards, as far as the client can tell. */
  async #attempt(
    versions: Versions,
    read: CallReply | undefined,
  ): Promise<{ reply: CallReply; value?: Uint8Array | undefined } | undefined> {
    const { how, send } = this.#call
    const [stored, ...siblings] = versions.map(({ value }) => objectIn(value)).filter(Boolean)
    const isMissing = versions.length === 0
    const { change, after } = await this.#plan(stored, isMissing)
    // The client cannot tell which sibling the node changes.
    for (const sibling of siblings)
      if (!isSame(change, (await this.#plan(sibling, false)).change)) {
        if (this.#isUnconfirmed) return undefined
        const { reader, key, deadline } = this.#call
        const all = await reader.versions(key, read!, deadline)
        throw new SiblingsError(reader.coder.nameOf(key), all.versions, all.context!, BESIDE_DOCUMENT)
      }
    const parts = this.#parts.filter((part) => !part.isLeft && !part.refusal)
    const isCombined = parts.length > 1
    if (!this.#mayBeRepeat) this.#name = this.#caller.operation() + (isCombined ? COMBINED : '')
    const fields = {
      ...how,
      operation: this.#name,
      create: how.create === true ? undefined : how.create,
      isCombined: isCombined && !this.#mayBeRepeat,
      parts: isCombined ? parts.map(({ given }) => given) : undefined,
    }
    if (change) {
      const { defaults, to = {} } = Object(change.update)
      // The node takes a default that `to` lacks for a field that was removed.
      const update = { from: {}, to: overlaid(defaults, to), defaults, digest: digestOf(versions) }
      // Fallbacks may lack what is to be removed. With a removal of a field that none has, the node demands an owner.
      const guard = (!read || read.sloppy) &&
        parts.some(({ given }) => removes(given!)) && { [this.#caller.operation()]: null }
      const text = jsonText({ ...change, set: { ...(change.set as Fields), ...guard }, update })
      for (const { value } of versions) unrounded(text, decoder.decode(value), value)
      // A concurrent delete would leave only what this change adds.
      if (!isMissing && how.create === undefined && !isRemoval(change) && !(await this.#standsAlone(change)))
        fields.create = false
      try {
        const reply = await send(text, fields)
        const [shown, second] = versionsOf(reply)
        const value = shown ? new Uint8Array(shown.value) : encoder.encode(shownText(after))
        return { reply, value: second || versions[1] ? undefined : value }
      } catch (error) {
        // A refusal may rest on changes that were not written. Nor does the name of this write stand for it.
        for (const part of this.#parts) part.isLeft ||= !!part.refusal
        if (hasCode(error, 'NOT_FOUND') && how.create !== false && !error.isIndeterminate)
          throw new RotundaError({ code: 'STALE_READ', message: 'another write came first' })
        throw error
      }
    }
    if (!read || this.#isUnconfirmed) return undefined
    const nothing = { ...read, versions: [{ value: encoder.encode('{}'), contentType: '' }] } as CallReply
    if (this.#mayBeRepeat || isMissing)
      try {
        const reply = await send(PROBE, { ...fields, create: isMissing ? false : undefined })
        for (const part of this.#parts) part.refusal = undefined
        return { reply }
      } catch (error) {
        const { code } = Object(error)
        if (code !== (isMissing ? 'NOT_FOUND' : 'STALE_READ') || (isMissing && how.create === false))
          throw error
      }
    if (this.#doubt && !isMissing) throw this.#doubt
    const refusal = this.#mayBeRepeat && this.#parts.find((part) => part.refusal)?.refusal
    if (refusal) throw refusal
    return { reply: nothing }
  }

  /** The operators of as many parts as combine. Undefined if they have nothing to write. */
  async #plan(first: Fields | undefined, isMissing: boolean): Promise<{ change?: Fields; after?: unknown }> {
    const { how, deadline } = this.#call
    const { platform } = this.#caller
    const endMs = this.#mayBeRepeat ? Number.POSITIVE_INFINITY : platform.monotonicMs() + GATHER_MS
    const taken: { at: number; text: string; stored: Fields }[] = []
    let [update, end]: [unknown, number] = [undefined, 0]
    for (const part of this.#parts) part.refusal = undefined
    for (const part of this.#parts) {
      if (end > 0 && platform.monotonicMs() > endMs) break
      const before = taken.at(-1)?.stored ?? first
      if (before || !isMissing || (how.create !== false && !isRemoval(part.given!)))
        try {
          const result = await deadline.awaits(part.inContext(() => this.#checked(before, part.given!)))
          const { update: own, ...change } = storedChange(before ?? {}, result)
          // The node applies defaults before all operators.
          if (own && taken.length > 0) break
          update ??= own
          taken.push({ at: end, text: jsonText(change), stored: result.stored })
        } catch (error) {
          if (deadline.leftMs <= 0 || deadline.signal?.aborted) throw error
          part.refusal = error
        }
      end++
    }
    const { text, count } = taken.length > 0 ? combine(taken.map((one) => one.text)) : { text: '', count: 0 }
    end = taken[count]?.at ?? end
    if (this.#mayBeRepeat && end < this.#parts.length)
      this.#parts[0]!.refusal = new RotundaError({
        code: 'REPEAT_TOO_LATE',
        message: 'this change was sent together with others, which no longer fit one write',
        isIndeterminate: true,
      })
    else for (const [at, part] of this.#parts.entries()) part.isLeft = at >= end
    if (count === 0 || (this.#mayBeRepeat && this.#parts.some((part) => part.refusal))) return {}
    return { change: { ...JSON.parse(text), update }, after: taken[count - 1]!.stored }
  }

  async #checked(stored: Fields | undefined, given: Fields) {
    const { reader, key, how } = this.#call
    const shown = stored && (await this.#shownOf(stored))
    const isValid = !stored || shown !== undefined
    const checked = () =>
      new ChangeEdit(this.#schema, stored, shown, given).result().catch((cause) => {
        if (cause instanceof RotundaError) throw cause
        return { reason: `${cause}`, cause } as Refusal
      })
    let result = isValid ? await checked() : undefined
    if (!result || ('reason' in result && result.issues && !stored && how.create === true)) {
      result = await new ChangeEdit(undefined, stored, stored, given).result()
      const value = 'stored' in result && (await this.#shownOf(result.stored))
      if (value && 'stored' in result) {
        const found = { bytes: CODECS.json.encode(result.stored), value }
        const write = new SchemaWrite(this.#schema, CODECS.json)
        const guarded = await write.guarded(found, [{ stored, shown }])
        result =
          'reason' in guarded ? guarded : { ...result, stored: CODECS.json.decode(guarded.bytes) as Fields }
      }
    }
    if (!('reason' in result)) return result
    const context = stored ? '' : 'it is missing, and this change cannot create it: '
    throw reader.coder.refused(key, { ...result, reason: context + result.reason })
  }

  /** Undefined if the schema refuses it. One that throws has not said so, and must not let a change pass unchecked. */
  async #shownOf(stored: unknown): Promise<unknown> {
    const result = await this.#schema['~standard'].validate(jsonTree(stored))
    return result.issues ? undefined : result.value
  }

  async #standsAlone({ update, ...change }: Fields): Promise<boolean> {
    const start = overlaid(fieldOf(update, 'defaults'), fieldOf(update, 'to')) as Fields | undefined
    const alone = await new ChangeEdit(undefined, start, start, change).result()
    return (
      'stored' in alone &&
      !!(await this.#call.deadline.awaits(this.#shownOf(alone.stored).catch(() => false)))
    )
  }
}
