/** What the doctor and the metrics are told of the transactions that stay open. */
import type { StuckTransactionsJson } from '../../../common/status/cluster-json.js'
import type { OpenRecord } from './sweeper.js'

/** The sweeper has tried several times by then. */
const STUCK_MS = 30_000
const NAMED = 3

/** `open` is by id in latin1. Undefined if none is stuck. */
export function stuckTransactions(
  open: ReadonlyMap<string, Readonly<OpenRecord>>,
  nowMs: number,
): StuckTransactionsJson | undefined {
  let count = 0
  let oldest: [string, OpenRecord][] = []
  for (const [id, record] of open) {
    if (nowMs - record.sinceMs < STUCK_MS) continue
    count++
    if (record.sinceMs >= (oldest[NAMED - 1]?.[1].sinceMs ?? Number.POSITIVE_INFINITY)) continue
    oldest.push([id, record])
    oldest = oldest.sort(([, one], [, other]) => one.sinceMs - other.sinceMs).slice(0, NAMED)
  }
  if (count === 0) return undefined
  return {
    count,
    oldest: oldest.map(([id, { sinceMs, failure }]) => ({
      id: Buffer.from(id, 'latin1').toString('hex'),
      seconds: Math.floor((nowMs - sinceMs) / 1_000),
      code: failure?.code,
    })),
  }
}
