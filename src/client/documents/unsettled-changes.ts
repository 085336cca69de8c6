/**
 * The changes of documents whose outcome the client could not learn, kept so that the program can repeat them.
 *
 * A repeat tells the node its age, because a document remembers only its latest names. And several calls may have been
 * combined under one name. If each repeated only its own part, the node would apply the first and take the others for
 * its repeats. So the repeat of any of them sends the whole combination again.
 */
import { RotundaError } from '../errors.js'

export interface UnsettledChange {
  /** When its first attempt began, by the wall clock: the monotonic one stands still while a machine sleeps. */
  readonly sinceMs: number
  /** The JSON of a combination. */
  readonly combined?: string | undefined
  /** The field `create` of a combination's request. */
  readonly create?: unknown
  /** The changes of a combination through a schema, as their callers gave them. A repeat checks them again. */
  readonly parts?: readonly Readonly<Record<string, unknown>>[] | undefined
}

/** Ends the name of a combination, so that any client knows that one call's change does not stand for it. */
export const COMBINED = '~combined'

/** The oldest are forgotten beyond this many characters. An entry counts as its texts, and ENTRY_CHARS for itself and each part. */
const MAX_CHARS = 8 * 1024 * 1024
const ENTRY_CHARS = 256

function sizeOf(id: string, { combined = '', parts = [] }: UnsettledChange): number {
  return ENTRY_CHARS * (1 + parts.length) + id.length + combined.length
}

export class UnsettledChanges {
  /** By name and document, oldest first. */
  readonly #changes = new Map<string, UnsettledChange>()
  #chars = 0

  /** An entry stays after a successful repeat, because the other calls of its combination may be repeated too. */
  add(document: string, operation: string, change: UnsettledChange): void {
    const id = `${operation} ${document}`
    if (this.#changes.has(id)) return
    this.#changes.set(id, change)
    this.#chars += sizeOf(id, change)
    for (const [oldest, one] of this.#changes) {
      if (this.#chars <= MAX_CHARS) return
      this.#changes.delete(oldest)
      this.#chars -= sizeOf(oldest, one)
    }
  }

  /** For a blind write, which is added without a document. */
  sinceMsOf(operation: string): number | undefined {
    return this.#chars > 0 ? this.#changes.get(`${operation} `)?.sinceMs : undefined
  }

  /** Throws REPEAT_TOO_LATE for a combination that this client does not know. */
  find(document: string, operation: string): UnsettledChange | undefined {
    const change = this.#changes.get(`${operation} ${document}`)
    if (change !== undefined || !operation.endsWith(COMBINED)) return change
    const message =
      'this change was sent together with others, which this client does not know, so it was not repeated'
    throw new RotundaError({ code: 'REPEAT_TOO_LATE', message, isIndeterminate: true })
  }
}
