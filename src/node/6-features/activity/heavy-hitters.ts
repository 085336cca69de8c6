/**
 * Finds the heaviest among any number of callers or keys in bounded memory: the summary of Misra and Gries (1982),
 * with weights and several figures at once.
 *
 * Each row has a credit for each figure. When the table is full, the credit at rank k + 1 is taken from all rows, and
 * those with no credit left are dropped. With k = 2:
 *
 *     credits   90  7  3  3  1   ─▶   87  4
 *
 * A cut takes the same amount from k + 1 rows, so no row ever loses more than 1/(k + 1) of the total. Merely keeping
 * the largest would not do: a caller that comes late would be dropped each time before it has caught up.
 */

import { limits } from '../../../common/limits.js'
import type { CallerFigure, CallerJson, HotKeyJson } from '../../../common/status/activity-json.js'
import { CALLER_FIGURES, KEY_FIGURES } from '../../../common/status/terms.js'

type Figures = Partial<Record<CallerFigure, number>>

/** Roughly what costs a node as much as one small request. */
const ROWS_PER_REQUEST = 8
const BYTES_PER_REQUEST = 8_192

/** One number by which to compare callers or keys, in small requests. */
export function loadOf({ requests = 0, rows = 0, bytes = 0, connections = 0, watches = 0 }: Figures): number {
  return requests + (rows + connections + watches) / ROWS_PER_REQUEST + bytes / BYTES_PER_REQUEST
}

export function byLoad(one: Figures, other: Figures): number {
  return loadOf(other) - loadOf(one)
}

interface Entry<Row> {
  /** Its sums since it was last dropped. */
  readonly row: Row
  readonly credits: number[]
  /** The lead of its address over all others, in the majority vote of Boyer and Moore. */
  lead: number
}

export class HeavyHitters<Row extends Figures & { address?: string | undefined }> {
  readonly #figures: readonly CallerFigure[]
  readonly #idOf: (row: Row) => string
  readonly #entries = new Map<string, Entry<Row>>()

  constructor(figures: readonly CallerFigure[], idOf: (row: Row) => string) {
    this.#figures = figures
    this.#idOf = idOf
  }

  get size(): number {
    return this.#entries.size
  }

  add(row: Row): void {
    const id = this.#idOf(row)
    const entry = this.#entries.get(id)
    if (entry === undefined) {
      if (this.size >= limits.activityRows) this.#cut()
      const credits = this.#figures.map((figure) => row[figure]!)
      this.#entries.set(id, { row: { ...row }, credits, lead: loadOf(row) })
      return
    }
    const sums: Figures = entry.row
    this.#figures.forEach((figure, at) => {
      sums[figure]! += row[figure]!
      entry.credits[at]! += row[figure]!
    })
    entry.lead += row.address === entry.row.address ? loadOf(row) : -loadOf(row)
    if (entry.lead >= 0) return
    entry.row.address = row.address
    entry.lead = -entry.lead
  }

  /** The rows that are among the largest in any figure, the heaviest first. */
  heaviest(): Row[] {
    const rows = Array.from(this.#entries.values(), ({ row }) => row)
    const largest = this.#figures.flatMap((figure) =>
      rows
        .filter((row) => row[figure]! > 0)
        .sort((one, other) => other[figure]! - one[figure]!)
        .slice(0, limits.activityRanks),
    )
    return [...new Set(largest)].sort(byLoad)
  }

  #cut(): void {
    const entries = [...this.#entries.values()]
    for (const at of this.#figures.keys()) {
      const sorted = new Float64Array(entries.map(({ credits }) => credits[at]!)).sort()
      const cut = sorted.at(-1 - limits.activityRanks)!
      for (const { credits } of entries) credits[at] = Math.max(0, credits[at]! - cut)
    }
    for (const [id, { credits }] of this.#entries) if (!credits.some(Boolean)) this.#entries.delete(id)
  }
}

/** As in admission, an address tells callers apart only if they have no credentials. */
export function heavyCallers(): HeavyHitters<CallerJson> {
  return new HeavyHitters<CallerJson>(
    CALLER_FIGURES,
    ({ tokenId, subject = '', certificate, address = '' }) => {
      if (tokenId !== undefined) return `t${tokenId} ${subject}`
      return certificate === undefined ? `a${address}` : `c${certificate}`
    },
  )
}

export function heavyKeys(): HeavyHitters<HotKeyJson> {
  return new HeavyHitters<HotKeyJson>(
    KEY_FIGURES,
    ({ atomic, bucket, bucket64 = '', key, key64 = '' }) =>
      `${atomic} ${bucket64} ${key64} ${bucket.length} ${bucket}${key}`,
  )
}
