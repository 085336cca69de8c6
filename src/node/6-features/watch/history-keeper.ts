/** Keeps this member's history of change logs (protocol/watch/log-history.ts) up to date and on disk. */

import type { LogPosition } from '../../../formats/record-fields.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import {
  decodeHistory,
  encodeHistory,
  isSteady,
  type LogHistory,
  withLog,
} from '../../../protocol/watch/log-history.js'
import { RECORDS, validStamp } from '../../1-base/records.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Started } from '../../2-local/startup.js'

export interface HistoryKeeperDeps {
  readonly guard: StorageGuard
  readonly membership: Membership
}

const RETRY_MS = 10_000

/** A record that is missing or out of date costs watches a restart and nothing else, so no request waits for it. */
export class HistoryKeeper {
  readonly #deps: HistoryKeeperDeps
  #history: LogHistory
  /** When to write the record; never if it is up to date. */
  #saveDueMs = 0

  constructor(deps: HistoryKeeperDeps, { report, logHistory }: Started, head: LogPosition) {
    const saved = logHistory && decodeHistory(logHistory)
    const isIntact = saved?.boot === validStamp('logHistory', report)
    this.#deps = deps
    this.#history = isIntact ? saved : { ring: deps.membership.ring.digest, logs: [] }
    this.update(head)
  }

  get logs(): readonly LogPosition[] {
    return this.#history.logs
  }

  /** The first position of the present log that the history covers. */
  get firstSeq(): number {
    return this.logs.at(-1)?.seq ?? 0
  }

  /** Call it when the membership or the log may have changed. */
  update(head: LogPosition): void {
    const { membership } = this.#deps
    const steady = isSteady(membership)
    if (!steady || !sameDigest(this.#history.ring, membership.ring.digest)) this.forget()
    if (!steady || this.logs.at(-1)?.log === head.log) return
    this.#history = withLog(this.#history, head)
    this.#saveDueMs = 0
  }

  forget(): void {
    if (this.logs.length > 0) this.#saveDueMs = 0
    this.#history = { ring: this.#deps.membership.ring.digest, logs: [] }
  }

  tick(nowMs: number): void {
    const { guard, membership } = this.#deps
    const isOfUse = membership.ring.members.length > 1
    if (nowMs < this.#saveDueMs || !isOfUse || guard.state !== 'open') return
    this.#saveDueMs = Number.POSITIVE_INFINITY
    const value = encodeHistory({ ...this.#history, boot: guard.boot })
    guard.write([{ type: 'system', name: RECORDS.logHistory, value }], (fault) => {
      if (fault !== undefined) this.#saveDueMs = Math.min(this.#saveDueMs, nowMs + RETRY_MS)
    })
  }
}
