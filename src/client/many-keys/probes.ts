/** The short listings with which a query learns about the values of its bucket, and what a client keeps of them. */

import type { Caller } from '../caller.js'
import type { GoOn } from '../closing.js'
import type { Deadline } from '../deadline.js'
import type { Fields } from '../transport/target.js'
import { type Listable, Listing, type Page, type PageOptions } from './listing.js'

/** One call of a query, or one look of a live window. */
export interface QueryCall {
  readonly caller: Caller
  readonly goOn: GoOn
  readonly bucket: Listable<unknown>
  /** The fields of a request that name the index. */
  readonly index: Fields
  readonly options: PageOptions
  readonly deadline: Deadline
  /** Gathers the probes whose answer may change with the next write, and the query's result with it. */
  readonly unsettled: Probe[]
}

export function queryCall(
  caller: Caller,
  bucket: Listable<unknown>,
  index: Fields,
  options: PageOptions,
  deadline: Deadline,
): QueryCall {
  return { caller, goOn: caller.closing.steps(), bucket, index, options, deadline, unsettled: [] }
}

/** The conditions of a request, or none for a listing of the bucket; and its own options. */
export type Probe = readonly [conditions: Fields | undefined, options: PageOptions]

export const SOME_KEYS: readonly Probe[] = [false, true].map((reverse) => [undefined, { limit: 5, reverse }])

/** A client keeps what its probes have found for this long, and for this many probes. */
const KEPT_MS = 60_000
const MAX_KEPT = 10_000
const kept = new WeakMap<Caller, { untilMs: number; found: Map<string, unknown> }>()

export function keptBy<Found>(caller: Caller): Map<string, Found> {
  const nowMs = caller.platform.monotonicMs()
  let known = kept.get(caller)
  if (!known || known.untilMs < nowMs || known.found.size > MAX_KEPT) {
    known = { untilMs: nowMs + KEPT_MS, found: new Map() }
    kept.set(caller, known)
  }
  return known.found as Map<string, Found>
}

/** Within some keys, a plain index takes only a term for each field. */
export function needsTerms({ index, options: { prefix, start, end } }: QueryCall): boolean {
  return Boolean(prefix || start || end) && !index.grouped
}

/** The fields of its request, and its options. */
export function requestFor(
  { bucket, index, options }: QueryCall,
  [conditions, own]: Probe,
): [Fields, PageOptions] {
  const { start, end, ...ofGroup } = options
  // In a grouped index, `start` and `end` need a term for each field.
  const range = index.grouped && conditions && !conditions.aside ? ofGroup : options
  return [
    conditions ? { ...index, ...conditions } : bucket.fields,
    { ...range, cursor: undefined, reverse: false, onError() {}, ...own },
  ]
}

/** `reading` replaces parts of the bucket. */
export function ask(
  call: QueryCall,
  probe: Probe,
  reading: Partial<Listable<unknown>>,
): Promise<Page<unknown>> {
  const [fields, options] = requestFor(call, probe)
  return call.goOn(() => new Listing(call.caller, { ...call.bucket, ...reading, fields }).page(options))
}
