/**
 * Names the writes of one `update`, for all three kinds of key, so that it counts once.
 *
 * Each run of the function has a write of its own. The function runs again only once a node has said that no attempt of the
 * last write has counted. If the call ends before that, the client keeps the write. A call with the same `operation` first
 * sends it again, since its own read could not show that the key has forgotten it.
 */
import { md5Hex } from '../common/encoding/md5.js'
import { encoder } from '../common/encoding/msgpack.js'
import type { Caller } from './caller.js'
import type { Deadline } from './deadline.js'
import { COMBINED, type UnsettledChange } from './documents/unsettled-changes.js'
import { amended, asIndeterminate, hasCode, RotundaError, repeatableAs } from './errors.js'
import type { Fields } from './transport/target.js'

/** Sends one run's write with these further fields. */
type Send<Result> = (attempt: Fields, deadline: Deadline) => Promise<Result>

/** Stands for a write that is known to have counted. */
const COUNTED: UnsettledChange = { sinceMs: 0, resend: async () => {} }

/** Ends the name of a kept write until `told` has given each of its calls another. No operation has a space. */
const SHARED = ' '

function hasNoneCounted(error: unknown): error is RotundaError {
  return hasCode(error, 'STALE_READ') && error.numbers.counted === 0
}

export class UpdateAttempts {
  /** Another call with this operation has counted, so this one only reads. */
  isRepeat = false
  declare readonly operation: string | undefined
  readonly #caller: Caller
  readonly #id: string
  readonly #content: string | undefined
  #earlier: UnsettledChange | undefined

  /**
   * `id` names the key. `content` is the digest of a change's operators. All its runs stand for the same, so the node
   * acknowledges a repeat, and refuses other operators.
   */
  constructor(caller: Caller, id: string, operation?: string, content?: string) {
    this.operation = operation
    this.#caller = caller
    this.#id = `update${id}${content ?? ''}`
    this.#content = content
  }

  /**
   * Runs `read` once it is known what has become of an earlier call's write. Call it in the key's turn, after such a call has
   * ended. Throws REPEAT_TOO_LATE for the operation of another client's error.
   */
  read<Reply>(read: () => Promise<Reply>, deadline: Deadline): Promise<Reply> {
    if (this.operation !== undefined) this.#earlier = this.#caller.unsettled.find(this.#id, this.operation)
    return this.#earlier?.resend && !this.isRepeat ? this.#resend(deadline).then(read) : read()
  }

  async #resend(deadline: Deadline): Promise<void> {
    const { sinceMs, resend } = this.#earlier!
    try {
      await resend!(Math.max(0, Math.ceil(this.#caller.platform.wallMs() - sinceMs)), deadline)
    } catch (error) {
      if (hasNoneCounted(error)) return this.#keep({ sinceMs })
      if (!hasCode(error, 'OPERATION_REUSED'))
        throw repeatableAs(this.operation, inDoubt(asIndeterminate(error), 'REPEAT_TOO_LATE'))
    }
    this.isRepeat = true
    this.#keep(COUNTED)
  }

  /** Resolves with undefined if it `isRepeat`. A STALE_READ is never indeterminate. `bytes` is what `send` holds. */
  async write<Result>(send: Send<Result>, bytes: number, deadline: Deadline): Promise<Result | undefined> {
    const [caller, given] = [this.#caller, this.operation]
    const own = caller.operation()
    // The digest tells this run from the others that have the program's name.
    const attempt =
      given && !given.endsWith(COMBINED)
        ? { operation: asChosen(given), operationDigest: this.#content ?? own }
        : { operation: own }
    const sinceMs = caller.platform.wallMs()
    try {
      const written = await send({ ...attempt, age: undefined }, deadline)
      if (this.#earlier) this.#keep(COUNTED)
      return written
    } catch (error) {
      this.isRepeat = !!given && !this.#content && hasCode(error, 'OPERATION_REUSED')
      if (this.isRepeat) return undefined
      if (hasNoneCounted(error))
        throw new RotundaError({ code: error.code, message: 'another write came first' })
      // An abort does not say whether the write was sent.
      if ((error as RotundaError | undefined)?.isIndeterminate === false) throw error
      const resend = (age: number, deadline: Deadline) => send({ ...attempt, age }, deadline)
      const name = given ?? own + SHARED
      caller.unsettled.replace(this.#id, name, { sinceMs, resend, bytes })
      throw repeatableAs(name, inDoubt(error, 'TIMEOUT'))
    }
  }

  /**
   * The error for this call's program. Several calls may have shared the write, and each may have to run its function
   * again, so each gets an operation of its own. Only this client knows it.
   */
  told(error: unknown): unknown {
    if (this.isRepeat) return repeatableAs(this.operation, asIndeterminate(error, 'the update'))
    if (!(error instanceof RotundaError && error.operation?.endsWith(SHARED))) return error
    const { unsettled } = this.#caller
    const [write, operation] = [
      unsettled.find(this.#id, error.operation),
      this.#caller.operation() + COMBINED,
    ]
    // Its bytes are counted once. If it is forgotten, so is this operation, and a repeat is refused.
    if (write) unsettled.add(this.#id, operation, { ...write, bytes: 0 })
    return repeatableAs(operation, error)
  }

  #keep(write: UnsettledChange): void {
    this.#earlier = write
    this.#caller.unsettled.replace(this.#id, this.operation!, write)
  }
}

/** A key tells the runs of a name apart only if that does not look made up (protocol/coordinator/chosen-names.ts). */
function asChosen(name: string): string {
  return /~$|^[0-9a-z]{21}-[0-9a-z]{1,11}$/.test(name) ? md5Hex(encoder.encode(name)) : name
}

/** Another run could count twice, so a stale read gets this code. */
function inDoubt(error: unknown, code: 'TIMEOUT' | 'REPEAT_TOO_LATE'): unknown {
  if (!hasCode(error, 'STALE_READ')) return error
  const message =
    'an attempt got no answer, and the key has changed too much since to tell whether it has counted'
  return amended(error, { code, message })
}
