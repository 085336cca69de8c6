/**
 * An `update` with `normalize`. What that stores depends on the read, so it is written as a document with `rerun`. Without
 * that option the function must still run once. So the update takes up to three steps, all in one place of the key's queue:
 *
 *   1. The function runs. In a document, its edits are written by themselves. If it has edited nothing, this step
 *      normalizes, and runs again without the function if it must.
 *   2. The value is normalized as a document. A plain value gets here only if the function has left it alone.
 *   3. A plain value that cannot be a document is normalized by a put.
 */
import { CODECS } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { asIndeterminate, type RotundaError } from '../errors.js'
import { type Encode, KeyUpdate, type Updatable, type UpdateCall, type UpdateResult } from '../key-update.js'
import type { Base, Draft, RunCallback } from '../queue/key-work.js'
import { SKIP } from '../skip.js'
import { type CallReply, markedAs, type Written } from '../transport/target.js'
import type { Edited } from '../value-coder.js'

/** The refusals of a value that is no object or too large. */
const NO_DOCUMENT: readonly unknown[] = ['WRONG_TYPE', 'TOO_LARGE', 'BAD_PARAM']

function unchanged(value: unknown): unknown {
  return value ?? SKIP
}

export class NormalizingUpdate<Value> extends KeyUpdate<Value> {
  readonly #ownBucket = this.bucket
  /** The result of the first step, once another follows it. */
  #first: UpdateResult<Value> | undefined
  #encoded!: Edited<Value>
  #isLeftToDocuments = false

  constructor(bucket: Updatable<Value>, call: UpdateCall<Value>) {
    super(bucket, call)
    call.deadline.isBackfill = true
  }

  get #tidiesDocument(): boolean {
    return this.holdsDocuments && this.bucket.coder.schema !== undefined
  }

  get #writesEditsFirst(): boolean {
    return this.#tidiesDocument && !this.call.reruns
  }

  /** A later draft could take back what this one names as its defaults. */
  override get options(): string | undefined {
    return this.#tidiesDocument || this.#first ? undefined : super.options
  }

  override get reruns(): boolean {
    return this.call.reruns || this.#tidiesDocument
  }

  override async draft(reply: CallReply, before: Draft | undefined, run: RunCallback) {
    const draft = await super.draft(reply, before, run)
    return draft && { ...draft, endsTurn: this.#isLeftToDocuments }
  }

  protected override async encoded(encode: Encode<Value>, returned: unknown): Promise<Edited<Value>> {
    const onlyUnedited = this.#writesEditsFirst
    this.#encoded = await encode(returned, { normalize: this.call.normalize, onlyUnedited })
    if (onlyUnedited) this.call = { ...this.call, change: unchanged }
    return this.#encoded
  }

  protected override needsWrite({ isEdited, isTidied }: Edited<Value>, before: Draft | undefined): boolean {
    const onlyNormalizes = isEdited === false && !before && !this.call.ttl
    // A put has no condition: it would bring a deleted key back, or become the sibling of a concurrent write.
    const isPut = !this.holdsDocuments
    this.#isLeftToDocuments =
      onlyNormalizes && isPut && !!isTidied && !this.#first && this.bucket.coder.codec === CODECS.json
    return !onlyNormalizes || !!isTidied || !(isPut || this.#first)
  }

  override async write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    if (this.#isLeftToDocuments) return this.#nextStep(this.bucket.asDocuments(), { context: base.context! })
    const { isEdited, isTidied } = this.#encoded
    try {
      const isExact = this.#tidiesDocument && isTidied
      const written = await super.write(draft, isExact ? { ...base, reruns: true } : base, shared)
      return this.#writesEditsFirst && isEdited ? this.#nextStep(this.bucket, written) : written
    } catch (error) {
      const { code, isIndeterminate } = Object(error)
      if (this.bucket === this.#ownBucket || isIndeterminate || !NO_DOCUMENT.includes(code)) throw error
      return this.#nextStep(this.#ownBucket)
    }
  }

  #nextStep(bucket: Updatable<Value>, written?: Written): undefined {
    this.#first ??= this.resultWith(written!)
    this.bucket = bucket
    this.call = { ...this.call, change: unchanged, ttl: undefined, reruns: bucket.holdsDocuments }
  }

  /** If the key was deleted since the first step, that step's result stands. */
  override async resultOf(ended: Promise<Written>): Promise<UpdateResult<Value>> {
    try {
      const result = await super.resultOf(ended)
      return this.#first && result.skipped ? this.#first : markedAs(this.#first, result)
    } catch (error) {
      if (!this.#first) throw error
      if ((error as RotundaError)?.code === 'DOCUMENT_CHANGED') return this.#first
      // The function's edits are written.
      throw this.#ownBucket.holdsDocuments ? asIndeterminate(error) : error
    }
  }
}
