/**
 * One call of `db.transaction`. It runs the function until the node confirms that all reads of a run still hold.
 *
 *   run  →  wait for the turn of its written keys  →  commit  →  refused: pause, read ahead, run again within the turn
 *
 * The first run waits for no other transaction, so a slow function holds up nobody unless it has lost a race.
 */
import { sayingWritten } from '../../common/written.js'
import type { AtomicKey } from '../atomic/atomic-key.js'
import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import { amended, hasCode, RotundaError } from '../errors.js'
import type { ErrorReply } from '../transport/target.js'
import { commit, type Reading, readingOf, snapshotOf, type Write } from './requests.js'
import { Run } from './run.js'
import { Turn } from './turn.js'
import type { Transaction } from './types.js'

/**
 * The longest pause after a refused commit, as a multiple of its time and as a share of the time that is left. A refusal
 * costs about half of a commit, so even the first pause is long. One that grew would let newer transactions win.
 */
const PAUSE_COMMITS = 12
const PAUSE_SHARE = 1 / 8

const NO_TIME = { code: 'TIMEOUT', message: 'no time is left for another run' } as const

export class TransactionCall {
  readonly #caller: Caller
  readonly #deadline: Deadline
  /** What the call takes of the client's memory without its values. */
  readonly #ownBytes: number
  #turn: Turn | undefined
  #runs = 0
  #lastRefusal: ErrorReply | undefined
  /** When the last run began, or its turn if that was later. */
  #sinceMs = 0

  /** The call must be admitted. */
  constructor(caller: Caller, deadline: Deadline) {
    this.#caller = caller
    this.#deadline = deadline
    this.#ownBytes = deadline.heldBytes
  }

  async perform<Result>(work: (tx: Transaction) => Result | Promise<Result>): Promise<Result> {
    const ending = await this.#lastEnding(work)
      .catch((error) => Promise.reject(this.#explained(error)))
      .finally(() => this.#turn?.end())
    if ('thrown' in ending) throw ending.thrown
    return ending.result
  }

  async #lastEnding<Result>(work: (tx: Transaction) => Result | Promise<Result>) {
    for (let ahead: readonly Reading[] | undefined = []; ;) {
      const run: Run = new Run(this.#caller, this.#deadline, ahead)
      this.#runs++
      this.#sinceMs = this.#nowMs()
      const ending = await run.perform(work)
      if ('result' in ending) run.checkIsComplete()
      ahead = await (ending.writes.length > 0 ? this.#commit(run, ending.writes) : this.#confirm(run))
      if (!ahead) return ending
    }
  }

  /** Resolves with the reads for another run, unless this one counts. A snapshot cannot be refused, however busy its keys are. */
  async #confirm(run: Run): Promise<readonly Reading[] | undefined> {
    const { readings, isOfOneMoment } = run
    if (isOfOneMoment || !(await commit(this.#caller, readings, [], this.#deadline))) return undefined
    return snapshotOf(
      readings.map(({ key }) => key),
      this.#deadline,
    )
  }

  /** Resolves with the reads for another run, unless it has committed. */
  async #commit(run: Run, writes: readonly Write[]): Promise<readonly Reading[] | undefined> {
    const [caller, deadline, { readings }] = [this.#caller, this.#deadline, run]
    // These values take the place of those of earlier runs.
    caller.charge(deadline, this.#ownBytes + deadline.draftBytes - deadline.heldBytes)
    const keys = writes.map(({ key }) => key)
    if (this.#turn) await Promise.all(keys.map((key) => this.#turn!.has(key) || key.afterEarlier(deadline)))
    else if (await this.#takeTurn(keys)) {
      // Reads cost much less than a commit that is refused.
      const again = readings.map(({ key }) => readingOf(key, deadline))
      if ((await versionsIn(again)) !== (await versionsIn(readings))) return again
    }
    run.checkIsComplete()
    const sentMs = this.#nowMs()
    const refusal = await commit(caller, readings, writes, deadline)
    if (!refusal) return undefined
    await this.#pause(refusal, this.#nowMs() - sentMs)
    await this.#widenTurn(readings, keys)
    return readings.flatMap(({ key, snapshot }) => (snapshot ? [] : readingOf(key, deadline)))
  }

  /** Resolves with whether it had to wait. */
  async #takeTurn(keys: readonly AtomicKey[]): Promise<boolean> {
    this.#turn?.end()
    this.#turn = new Turn(keys, this.#deadline)
    await this.#turn.begun
    this.#sinceMs = this.#nowMs()
    return this.#turn.hasWaited
  }

  /** A key that is only read needs a turn too, if this client keeps writing it. */
  async #widenTurn(readings: readonly Reading[], written: readonly AtomicKey[]): Promise<void> {
    const read = readings.map(({ key }) => key)
    if (read.some((key) => !this.#turn!.has(key) && key.isBeingWritten))
      await this.#takeTurn([...written, ...read])
  }

  /** A run that would end too late is not begun, so the call fails while it has certainly written nothing. */
  async #pause(refusal: ErrorReply, commitMs: number): Promise<void> {
    const spareMs = this.#deadline.leftMs - (this.#nowMs() - this.#sinceMs) - commitMs
    this.#lastRefusal = refusal
    if (spareMs <= 0) throw unwritten(refusal.after ?? NO_TIME)
    const longestMs = Math.min(PAUSE_COMMITS * commitMs, PAUSE_SHARE * spareMs)
    await this.#deadline.pause(longestMs * this.#caller.platform.random())
  }

  #explained(error: unknown): unknown {
    if (!this.#lastRefusal || !hasCode(error, 'TIMEOUT') || error === this.#deadline.signal?.reason)
      return error
    // A repeat is told of a conflict, although the first attempt has failed for lack of a majority.
    const { after } = this.#lastRefusal
    if (after?.code === 'QUORUM_UNMET')
      return error.isIndeterminate ? error : unwritten(after, { cause: error })
    const cause = 'other writes come too often, or the function writes a key that it reads without tx'
    const message = `keys kept changing while this transaction ran (runs: ${this.#runs}): ${cause}; ${error.message}`
    return amended(error, { message })
  }

  #nowMs(): number {
    return this.#caller.platform.monotonicMs()
  }
}

function unwritten(
  { code, message }: Pick<ErrorReply, 'code' | 'message'>,
  options?: ErrorOptions,
): RotundaError {
  return new RotundaError({ code, message: sayingWritten(message, 'no'), isRetryable: true }, options)
}

async function versionsIn(readings: readonly Reading[]): Promise<string> {
  const states = await Promise.all(readings.map(({ state }) => state))
  return states.map(({ version }) => version).join()
}
