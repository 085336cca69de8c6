/**
 * The changes of documents and the updates whose outcome the client could not learn, kept so that the program can repeat them.
 *
 * A repeat tells the node its age, because a document remembers only its latest names. And several calls may have been
 * combined under one name. If each repeated only its own part, the node would apply the first and take the others for
 * its repeats. So the repeat of any of them sends the whole combination again.
 */
import type { Deadline } from '../deadline.js'
import { RotundaError } from '../errors.js'

export interface UnsettledChange {
  /** When its first attempt began, by the wall clock: the monotonic one stands still while a machine sleeps. */
  readonly sinceMs: number
  /** The JSON of a combination. */
  readonly combined?: string | undefined
  /** The field `create` of a combination's request. */
  readonly create?: unknown
  /** Of an update (update-attempts.ts): sends its write again, and what that holds. */
  readonly resend?: (age: number, deadline: Deadline) => Promise<unknown>
  readonly bytes?: number
}

/** Ends the name of a combination or an update, so that any client knows that one call does not stand for its write. */
export const COMBINED = '~combined'

/** The oldest are forgotten beyond this many characters. An entry counts as its texts, and ENTRY_CHARS for itself. */
const MAX_CHARS = 8 * 1024 * 1024
const ENTRY_CHARS = 256

function sizeOf(id: string, { combined = '', bytes = 0 }: UnsettledChange): number {
  return ENTRY_CHARS + id.length + combined.length + bytes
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

  replace(document: string, operation: string, change: UnsettledChange): void {
    const id = `${operation} ${document}`
    const before = this.#changes.get(id)
    if (this.#changes.delete(id)) this.#chars -= sizeOf(id, before!)
    this.add(document, operation, change)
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
      'only the client that has made this operation knows its write, and only for a while, so it was not repeated'
    throw new RotundaError({ code: 'REPEAT_TOO_LATE', message, isIndeterminate: true })
  }
}
