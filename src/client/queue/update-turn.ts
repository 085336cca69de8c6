/**
 * One turn of updates in a key's queue. They share a read and a write, and each builds on the draft before it:
 *
 *   update f, update g, update h  →  get, put h(g(f(x)))
 *
 * An update whose read has become stale stays queued, and runs again in a later turn, unless it has `rerun: false`.
 * A delete or an expiry makes a read stale like any write.
 */
import { backoffMs } from '../../common/backoff.js'
import { boundInTurns } from '../async-context.js'
import type { Deadline } from '../deadline.js'
import { addUpToRewrite } from '../documents/document-update.js'
import { amended, hasCode, timedOut } from '../errors.js'
import type { Platform } from '../platform.js'
import { type CallReply, versionsOf, type Written } from '../transport/target.js'
import type { CallbackGuard } from './callback-guard.js'
import { copyOf, hasLikeTime, type Job } from './job.js'
import type { Base, Draft, RunCallback, Update } from './key-work.js'

/** What a turn needs of its queue. */
export interface TurnHost {
  context: string | undefined
  readMs: number
  readonly guard: CallbackGuard
  has(job: Job): boolean
  begin(job: Job): boolean
  wait(job: Job): void
  resolve(jobs: readonly Job[], written: Written | undefined): void
  reject(job: Job, error: unknown): void
  sharedDeadline(jobs: readonly Job[]): Deadline
}

interface Drafted extends Draft {
  readonly job: Job<Update>
  readonly versions: Base['versions']
}

/** Bounds of one shared write: the bytes of its drafts, and the time that the first draft waits for the others. */
const MAX_DRAFT_BYTES = 32 * 1024 * 1024
const GATHER_MS = 50
/** The longest pause before an update runs again. With a longer one, the client that has just won would keep winning. */
const MAX_RERUN_PAUSE_MS = 32
/** A refused write of an atomic key has cost a round of all owners, so its rivals pause for longer. */
const FIRST_ATOMIC_PAUSE_MS = 4
const MAX_ATOMIC_PAUSE_MS = 100

/** `draft` calls the program's functions, and so does a `write` that has to merge siblings. */
export function bindToCaller(update: Update, deadline: Deadline): void {
  const write = update.write.bind(update)
  update.draft = boundInTurns(update.draft.bind(update))
  update.write = (...given) => deadline.inContext(() => write(...given))
}

/** Adds to the timeout of an update that has run in vain why it has, and what else its caller can do. */
export function explained({ work, staleRuns, deadline }: Job, error: unknown, lastRunMs: number): unknown {
  if (work.kind !== 'update' || !staleRuns || !hasCode(error, 'TIMEOUT')) return error
  const advice = !work.advice || error.isIndeterminate ? '' : `. ${work.advice}`
  const cause =
    lastRunMs > deadline.timeoutMs / 3
      ? `the last run took ${Math.round(lastRunMs)} ms, so a node or the function is slow`
      : staleRuns === 1
        ? 'another write came first, and the next run did not end in time'
        : 'other writes come too often, or the function writes its own key'
  const what = work.holds === 'documents' ? 'document' : 'key'
  const message = `the ${what} kept changing while this update's function ran (runs: ${staleRuns}): ${cause}; ${error.message}`
  return amended(error, { message: message.replace(/\.$/, '') + advice })
}

/** The longest pause before the next run. */
function pauseMsOf({ work, staleRuns }: Job<Update>): number {
  return work.holds === 'atomic'
    ? backoffMs(staleRuns! / 2, FIRST_ATOMIC_PAUSE_MS, MAX_ATOMIC_PAUSE_MS)
    : backoffMs(staleRuns!, 1, MAX_RERUN_PAUSE_MS)
}

export class UpdateTurn {
  readonly #platform: Platform
  readonly #queue: TurnHost
  /** Which changes of a document the read has seen. */
  #seen: unknown
  #life: string | undefined

  constructor(platform: Platform, queue: TurnHost) {
    this.#platform = platform
    this.#queue = queue
  }

  /** All of `batch` were called before the read, so each sees what was acknowledged before its call. Those not reached stay queued. */
  async run(batch: Job<Update>[]): Promise<void> {
    const first = batch[0]!
    const { guard } = this.#queue
    const { known } = first
    if (batch.some(({ work }) => work.letsPass)) guard.open()
    // A refusal is no read for the calls that were made after its write was sent.
    const end = known ? batch.findIndex((job) => job.known !== known) : -1
    for (const job of batch) job.known = undefined
    await this.#run(end < 0 ? batch : batch.slice(0, end), known)
    guard.close()
  }

  async #run(batch: Job<Update>[], known: CallReply | undefined): Promise<void> {
    const first = batch[0]!
    let read: CallReply
    try {
      this.#queue.begin(first)
      if (first.staleRuns && !known) await first.deadline.pause(pauseMsOf(first) * this.#platform.random())
      this.#queue.readMs = this.#platform.monotonicMs()
      read = known ?? (await first.work.read())
    } catch (error) {
      return this.#queue.reject(first, error)
    }
    this.#queue.context = read.context
    this.#seen = read.seen
    this.#life = versionsOf(read)[0] && read.context
    const drafts: Drafted[] = []
    const { leftMs } = first.deadline
    const endMs = this.#platform.monotonicMs() + Math.min(GATHER_MS, leftMs / 8)
    let bytes = 0
    for (const job of batch) {
      const waitMs = endMs - this.#platform.monotonicMs()
      const mayShare =
        waitMs > 0 && hasLikeTime(job, leftMs) && bytes <= MAX_DRAFT_BYTES && this.#queue.context
      if (job !== first && !mayShare) break
      if (this.#queue.begin(job)) bytes += await this.#draft(job, read, drafts, waitMs)
    }
    await this.#write(drafts)
  }

  /** Adds the job's draft and returns its size. If that takes longer than `waitMs`, the earlier drafts are written meanwhile. */
  async #draft(job: Job<Update>, read: CallReply, drafts: Drafted[], waitMs: number): Promise<number> {
    let writing: Promise<boolean> | undefined
    const writeEarlier = (): Promise<boolean> => (writing ??= this.#write(drafts.splice(0), true))
    const before = drafts.at(-1)
    const timer = before && this.#platform.later(waitMs, writeEarlier)
    const { guard } = this.#queue
    const run: RunCallback = (callback, timeoutMs) => guard.run(callback, timeoutMs, before && writeEarlier)
    // In a browser, nothing shows that the schema of an increment awaits a call of its key.
    const patience =
      job.work.letsPass === false && this.#platform.later(job.deadline.leftMs / 2, () => guard.open())
    let thrown: readonly [unknown] | undefined
    const draft = await job.work.draft(read, before, run).catch((error) => {
      // That draft may never be written, and the function then runs again.
      if (job.work.reruns && before !== undefined && job.deadline.leftMs > 0) thrown = [error]
      else this.#queue.reject(job, error)
    })
    job.declined = draft ? undefined : { ...(thrown && { thrown }) }
    guard.end()
    timer?.cancel()
    if (patience) patience.cancel()
    if (
      draft &&
      before &&
      !before.versions[1] &&
      job.work.holds === 'documents' &&
      addUpToRewrite(before.versions[0]?.value, before.value, draft.value)
    )
      void writeEarlier()
    const hasEarlierFailed = (await writing) === false
    if (hasEarlierFailed && job.work.reruns) {
      this.#rerun(job)
      return Number.POSITIVE_INFINITY
    }
    if (hasEarlierFailed) {
      const message = 'this update built on an earlier one that failed; nothing was sent'
      this.#queue.reject(job, timedOut(message))
    } else if (draft && this.#queue.has(job))
      drafts.push({ job, versions: writing ? [before!] : versionsOf(read), ...draft })
    else if (this.#queue.has(job)) {
      // It has declined to write. If it saw a draft that is not written yet, it shares that draft's fate.
      if (drafts.length > 0) drafts.push({ ...before!, job })
      else this.#queue.resolve([job], undefined)
    }
    // After a write, what was read is outdated: the batch must end.
    return writing ? Number.POSITIVE_INFINITY : (draft?.value.length ?? 0)
  }

  /** Writes the last draft, which holds the changes of all. Resolves with whether it did. `isBuiltOn`: a further update needs it. */
  async #write(drafts: Drafted[], isBuiltOn = false): Promise<boolean> {
    const { length } = drafts
    for (let last = drafts.at(-1); last !== undefined; drafts.pop(), last = drafts.at(-1)) {
      if (!isBuiltOn && !this.#queue.has(last.job)) continue
      const jobs = drafts.map(({ job }) => job)
      try {
        const life = last.versions[0] && (this.#life ?? this.#queue.context)
        const hasRivals = !!jobs[0]!.staleRuns
        const base = {
          versions: last.versions,
          context: this.#queue.context,
          seen: this.#seen,
          life,
          hasRivals,
        }
        const written = await last.job.work.write(last, base, this.#queue.sharedDeadline(jobs))
        if (written) this.#queue.resolve(jobs, written)
        else last.job.staleRuns = undefined
        return drafts.length === length
      } catch (error) {
        const { code, isIndeterminate } = Object(error)
        // After an unanswered attempt, the delete may have followed this very update.
        if (
          code === 'STALE_READ' ||
          (code === 'DOCUMENT_CHANGED' && last.job.work.reruns && !isIndeterminate)
        ) {
          for (const job of jobs) this.#rerun(job, last.job.work.refusal)
          break
        }
        this.#fail(last.job, error)
        // The drafts before it may be small enough, or round no number.
        if (/^(TOO_LARGE|CODEC)$/.test(code) && !isIndeterminate) continue
        for (const job of jobs.slice(0, -1)) this.#fail(job, copyOf(error))
        break
      }
    }
    return false
  }

  /** The write of an update has failed. One that has only declined on its draft had no part in that, and runs again if it may. */
  #fail(job: Job<Update>, error: unknown): void {
    if (job.declined && job.work.reruns) this.#rerun(job)
    else this.#queue.reject(job, error)
  }

  /** Leaves an update queued for another run. One that would end too late fails now, while it has certainly written nothing. */
  #rerun(job: Job, refusal?: CallReply): void {
    if (!this.#queue.has(job)) return
    job.staleRuns = (job.staleRuns ?? 0) + 1
    // Every other run begins with a pause, after which a refusal would be stale.
    job.known = job.staleRuns % 2 === 1 ? refusal : undefined
    if (job.deadline.leftMs > this.#platform.monotonicMs() - this.#queue.readMs + MAX_RERUN_PAUSE_MS)
      this.#queue.wait(job)
    else this.#queue.reject(job, timedOut('nothing was written'))
  }
}
