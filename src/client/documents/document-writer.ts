/** Sends the writes of documents as changes, so that they make no siblings. What cannot be a change is put. */
import { md5Hex } from '../../common/encoding/md5.js'
import { decoder, encoder } from '../../common/encoding/msgpack.js'
import { queueIdOf } from '../bucket.js'
import { concatBytes } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { checkSize, hasCode, type RotundaError } from '../errors.js'
import type { KeyReader } from '../key-reader.js'
import { type KeyWriter, PutWriter } from '../key-writer.js'
import type { Quorum } from '../options/call-options.js'
import type { Base, Draft } from '../queue/key-work.js'
import { MAY_BE_SHORT } from '../transport/short-attempts.js'
import { type CallReply, type Fields, type Written, writtenIn } from '../transport/target.js'
import { updateText, wholeUpdateText } from './document-update.js'

type Key = string | Uint8Array

/** As `limits.changeBytes`, which would add all limits to the browser bundle. A test compares the two. */
export const MAX_CHANGE_BYTES = 1024 * 1024

export function digestOf(versions: Base['versions']): string {
  return md5Hex(concatBytes(versions.map(({ value }) => value)))
}

export class DocumentWriter<Document> implements KeyWriter {
  readonly holds = 'documents'
  readonly ordered: true | undefined
  readonly #reader: KeyReader<Document>
  readonly #puts: PutWriter<Document>

  constructor(reader: KeyReader<Document>, isOrdered: boolean) {
    this.ordered = isOrdered || undefined
    this.#reader = reader
    this.#puts = new PutWriter(reader)
  }

  put(key: Key, value: Uint8Array, how: Fields, deadline: Deadline): Promise<Written> {
    return this.#puts.put(key, value, how, deadline)
  }

  async set(key: Key, value: Uint8Array, how: Fields, deadline: Deadline): Promise<Written> {
    const text = `{"replaceAll":${decoder.decode(value)}}`
    return (await this.#tryAsChange(key, text, how, deadline)) ?? this.#puts.set(key, value, how, deadline)
  }

  /** A value that `merge` has made of siblings replaces them all. */
  async update(
    key: Key,
    draft: Draft,
    base: Base,
    w: Quorum | undefined,
    deadline: Deadline,
  ): Promise<Written> {
    const [read, sibling] = base.versions
    // As `ttl`, the expiry that was read would undo a later touch. In the operator it applies only if the node lacks the document.
    const { expiresAt } = draft.expiry
    const how = {
      w,
      ...base.attempt,
      ...(base.returns && { return: base.returns }),
      ...(draft.namesExpiry && draft.expiry),
      ...(base.reruns && {
        ordered: true,
        [MAY_BE_SHORT]: !base.hasRivals && w !== 'local' && w !== 'one' && w !== 1,
      }),
    }
    const digest = base.reruns ? digestOf(base.versions) : undefined
    let refused: string | undefined
    // The node checks that the document is as it was read, so it needs no more than the brief text.
    const forms = digest && base.seen !== undefined && !draft.defaults ? [true] : [false, true]
    for (const isBrief of sibling ? [] : forms) {
      // The node would compare what `migrate` has stored with a shortened array.
      const defaults = isBrief && digest ? undefined : draft.defaults
      const text = updateText(
        read?.value,
        draft.value,
        { seen: base.seen, expiresAt, defaults, context: base.life, digest },
        isBrief,
        draft.counts,
      )
      const written = text !== refused && (await this.#tryAsChange(key, text, how, deadline))
      if (written) return written
      refused = text
    }
    const whole = digest && wholeUpdateText(draft.value, { context: base.life, digest })
    // With `seen`, a concurrent delete wins over the put.
    const seen = read && { seen: base.seen || 'none' }
    return (
      (await this.#tryAsChange(key, whole, how, deadline)) ??
      this.#puts.update(key, draft, base, w, deadline, seen)
    )
  }

  /** Resolves with undefined if the value must be put: what was read is no object, or it is beyond the limits of a change. */
  async #tryAsChange(
    key: Key,
    text: string | undefined,
    how: Fields,
    deadline: Deadline,
  ): Promise<Written | undefined> {
    if (text === undefined) return undefined
    try {
      const reply = await this.change(key, text, how, deadline)
      return { ...writtenIn(reply), ...(how.return !== undefined && { reply }) }
    } catch (error) {
      if (hasCode(error, 'TOO_LARGE') && !error.isIndeterminate) return undefined
      throw error
    }
  }

  /** An `update` keeps its own unanswered writes, and so comes with the field `age`. */
  async change(key: Key, text: string, given: Fields, deadline: Deadline): Promise<CallReply> {
    const { isCombined, ...how } = given
    const { unsettled, platform } = this.#reader.caller
    const id = queueIdOf(this.#reader.name, key)
    const [name, nowMs] = [
      'age' in how ? undefined : (how.operation as string | undefined),
      platform.wallMs(),
    ]
    const first = name && !isCombined ? unsettled.find(id, name) : undefined
    const combined = first?.combined
    const value = encoder.encode(combined ?? text)
    // Sent over WebSocket, a larger one might close the connection with all its other calls.
    checkSize('a change', value.length, MAX_CHANGE_BYTES)
    const operation = name ?? this.#reader.caller.operation()
    const age = first && Math.max(0, Math.ceil(nowMs - first.sinceMs))
    const fields = {
      op: 'change',
      bucket: this.#reader.name,
      key,
      value,
      contentType: 'application/json',
      ordered: this.ordered,
    }
    try {
      return await this.#reader.caller.call(
        {
          operation,
          ...fields,
          ...how,
          ...(first && { age }),
          ...(combined && { create: first!.create }),
        },
        true,
        deadline,
      )
    } catch (error) {
      // An abort does not say whether the change was sent.
      if (name && (error as RotundaError | undefined)?.isIndeterminate !== false)
        this.remember(key, text, given, nowMs)
      throw error
    }
  }

  /** Keeps what a repeat of this change needs. */
  remember(key: Key, text: string, { operation, isCombined, create }: Fields, sinceMs: number): void {
    if (typeof operation !== 'string') return
    const combined = isCombined ? text : undefined
    this.#reader.caller.unsettled.add(queueIdOf(this.#reader.name, key), operation, {
      sinceMs,
      combined,
      create,
    })
  }
}
