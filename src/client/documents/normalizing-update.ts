/**
 * An `update` with `normalize`. What that stores depends on the read, so it is written on a condition, as in any exact
 * update. With `rerun: false` the function must still run once, so there may be two steps, in one place of the key's queue:
 *
 *   1. The function runs. Its edits are written: by themselves in a document, with all else in a plain value. If it has
 *      edited nothing, this step normalizes on a condition, and runs again without the function if it must.
 *   2. An edited document is normalized.
 */
import type { Deadline } from '../deadline.js'
import { asIndeterminate, type RotundaError } from '../errors.js'
import { type Encode, KeyUpdate, type UpdateResult } from '../key-update.js'
import type { Base, Draft, RunCallback } from '../queue/key-work.js'
import { SKIP } from '../skip.js'
import { type CallReply, markedAs, type Written } from '../transport/target.js'
import type { Edited } from '../value-coder.js'

function unchanged(value: unknown): unknown {
  return value ?? SKIP
}

export class NormalizingUpdate<Value> extends KeyUpdate<Value> {
  readonly #tidiesDocument = this.holds === 'documents' && this.reader.coder.schema !== undefined
  /** The result of the function's only run, once the update goes on without it. */
  #first: UpdateResult<Value> | undefined
  #encoded!: Edited<Value>
  /** The last draft only normalizes a plain value, in an update with `rerun: false`. */
  #needsCondition = false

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
    return draft && { ...draft, endsTurn: this.#needsCondition }
  }

  protected override async encoded(encode: Encode<Value>, returned: unknown): Promise<Edited<Value>> {
    const onlyUnedited = this.#writesEditsFirst
    this.#encoded = await encode(returned, { normalize: this.call.normalize, onlyUnedited })
    if (onlyUnedited) this.call = { ...this.call, change: unchanged }
    return this.#encoded
  }

  protected override needsWrite({ isEdited, isTidied }: Edited<Value>, before: Draft | undefined): boolean {
    const onlyNormalizes = isEdited === false && !before && !this.call.ttl
    const isPut = this.holds === 'values'
    // Without one, the put would bring a deleted key back, or become the sibling of a concurrent write.
    this.#needsCondition = onlyNormalizes && isPut && !!isTidied && !this.call.reruns
    return !onlyNormalizes || !!isTidied || !(isPut || this.#first)
  }

  override async write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    if (this.#needsCondition) this.#goOnAfter({ context: base.context! })
    const { isEdited, isTidied } = this.#encoded
    const isExact = this.#tidiesDocument && isTidied
    const written = await super.write(draft, isExact ? { ...base, reruns: true } : base, shared)
    return this.#writesEditsFirst && isEdited ? this.#goOnAfter(written!) : written
  }

  #goOnAfter(written: Written): undefined {
    this.#first ??= this.resultWith(written)
    this.call = { ...this.call, change: unchanged, ttl: undefined, reruns: true }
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
      throw this.holds === 'documents' ? asIndeterminate(error, 'the update') : error
    }
  }
}
