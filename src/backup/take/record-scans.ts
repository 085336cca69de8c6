/** The scans of transactions' records around the copy of a running cluster (protocol/backups/redo.ts). */

import { limits } from '../../common/limits.js'
import { Fault } from '../../config/errors.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { decodeTouches, type Standing } from '../../protocol/backups/redo.js'
import type { Members } from '../members.js'
import { RowCursor, RowSorter } from '../sorted-rows.js'
import { committedIn, usesTransactions } from '../transactions.js'
import type { RedoLog } from './redo-log.js'

/** From the start of one scan to the end of the next. A record stays for longer, which allows for the nodes' clocks. */
const MAX_SPAN_MS = limits.transactionRepeatMs
const SCAN_EVERY_MS = MAX_SPAN_MS / 4
const NOTHING = new Uint8Array(0)

export class RecordScans {
  readonly #members: Members
  readonly #log: RedoLog
  /** The names of the transactions in the last scan. */
  #known = new RowSorter()
  #sinceLastBegan: (() => number) | undefined
  #longestSpanMs = 0
  #timer: NodeJS.Timeout | undefined
  /** The scan that runs beside the copy, or the last one. */
  #beside = Promise.resolve()
  #failure: { readonly error: unknown } | undefined
  #isCopying = true

  constructor(members: Members, log: RedoLog) {
    this.#members = members
    this.#log = log
  }

  /** Before the first key is copied. */
  async begin(): Promise<void> {
    await this.#scan('old')
    this.#planNext()
  }

  /** Throws what a scan beside the copy has failed with. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** After the last key was copied, and `members.ring` was called. False if the cluster has never used transactions. */
  async end(): Promise<boolean> {
    await this.#stop()
    this.check()
    await this.#scan('taken')
    const log = this.#log
    if (log.count('taken') > 0) await this.#scan('late')
    if (log.count('old') + log.count('taken') === 0 && !(await usesTransactions(this.#members))) return false
    if (this.#longestSpanMs <= MAX_SPAN_MS) return true
    throw new Fault(
      `the backup could not follow the cluster's transactions for ${Math.ceil(this.#longestSpanMs / 60_000)} minutes, so it may hold parts of some. Run it again; if this host was not paused, at a quieter time`,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop()
    await this.#known.close()
  }

  async #stop(): Promise<void> {
    this.#isCopying = false
    clearTimeout(this.#timer)
    await this.#beside
  }

  #planNext(): void {
    if (!this.#isCopying) return
    const scan = async (): Promise<void> => {
      // The first transaction may have come meanwhile.
      if (!this.#members.mayHaveTransactions) await this.#members.ring()
      await this.#scan('taken')
      this.#planNext()
    }
    this.#timer = setTimeout(
      () => {
        this.#beside = scan().catch((error: unknown) => {
          this.#failure = { error }
        })
      },
      Math.max(0, SCAN_EVERY_MS - this.#sinceLastBegan!()),
    )
  }

  async #scan(standing: Standing): Promise<void> {
    const sinceBegan = stopwatch()
    await using earlier = this.#known
    this.#known = new RowSorter()
    const known = new RowCursor(earlier.sorted())
    for await (const page of committedIn(this.#members)) {
      const news: CopiedRow[] = []
      for (const row of page) if ((await known.seek(row.rowKey)) === undefined) news.push(row)
      await this.#known.add(page.map(({ rowKey }) => ({ rowKey, object: NOTHING })))
      await this.#log.add(
        news.map(({ object }) => decodeTouches(object)),
        standing,
      )
    }
    this.#longestSpanMs = Math.max(this.#longestSpanMs, (this.#sinceLastBegan ?? sinceBegan)())
    this.#sinceLastBegan = sinceBegan
  }
}

/** The monotonic clock stands still while the host sleeps, and the wall clock may be set back. */
function stopwatch(): () => number {
  const [monotonicMs, wallMs] = [performance.now(), Date.now()]
  return () => Math.max(performance.now() - monotonicMs, Date.now() - wallMs)
}
