/** An index of a bucket: its creation, and queries, which are listings. */

import type { IndexJson } from '../../common/status/cluster-json.js'
import { isDate } from '../../common/values/realms.js'
import type { Caller } from '../caller.js'
import type { GoOn } from '../closing.js'
import type { Deadline } from '../deadline.js'
import { asIndeterminate, RotundaError } from '../errors.js'
import { badArgument, checkOption } from '../options/arguments.js'
import type { CallOptions, ReadOptions } from '../options/call-options.js'
import { checkOptions, type OptionRow, TAKES } from '../options/option-check.js'
import { traced } from '../tracing.js'
import type { Fields, Reply } from '../transport/target.js'
import { type Mirror, type MirrorOptions, openMirror } from '../watch/mirror.js'
import { TimeField } from './date-terms.js'
import {
  type CountOptions,
  type Listable,
  Listing,
  type ListOptions,
  type Page,
  type PageOptions,
} from './listing.js'

/** What an index sorts by. A Date stands for the stored form of its time; the query rejects with `CODEC` if it cannot. */
export type Term = null | boolean | number | string | Date

/** The fields of a type that have terms, as names joined by dots. Below five levels any name is taken. */
export type FieldPath<Value, Depth extends unknown[] = []> = unknown extends Value
  ? string
  : Value extends Term | undefined | readonly unknown[]
    ? never
    : Depth['length'] extends 5
      ? string
      : {
          [Name in keyof Value & string]:
            | ([TermsOf<Value[Name]>] extends [never] ? never : Name)
            | `${Name}.${FieldPath<Value[Name], [...Depth, 0]>}`
        }[keyof Value & string]

type Scalars<Value> = unknown extends Value ? Term : Extract<Value, Term>
type TermsOf<Value> = Value extends readonly (infer Element)[] ? Scalars<Element> : Scalars<Value>

/** The terms of a field of a type. */
export type TermAt<Value, Path extends string> = unknown extends Value
  ? Term
  : Value extends object
    ? Path extends `${infer Name}.${infer Rest}`
      ? TermAt<Value[Name & keyof Value], Rest>
      : TermsOf<Value[Path & keyof Value]>
    : never

type Bound<Of> = Of extends string ? string : Of extends number ? number : Of extends Date ? Date : never

/** At most one condition, or `from` with `below`. `prefix`, `start` and `end` bound the keys, and need `equals` or `oneOf`, except for the `prefix` of a grouped index. */
export interface Condition<Of = Term> {
  /** Only this term. */
  readonly equals?: Of
  /** Only these terms, up to 100. */
  readonly oneOf?: readonly Of[]
  /** Only numbers or texts from this one on. */
  readonly from?: Bound<Of> | undefined
  /** Only numbers or texts below this one. */
  readonly below?: Bound<Of> | undefined
  /** Only texts that begin with this. */
  readonly startsWith?: (Of extends string | Date ? string : never) | undefined
}

export interface IndexOptions {
  /**
   * Another index than the plain one, which sorts by the keys' groups first. Each query has one group, such as `acme/`, as
   * its `prefix`, with any condition.
   */
  readonly grouped?: boolean | undefined
}

/** Keys come by term, then by key. Each comes once, at its first term that matches. */
export interface Index<Value, Of = Term> {
  /**
   * Creates the index unless it exists, and resolves when queries work. That takes as long as the existing keys need. Only
   * a `timeoutMs` or `signal` of this call ends the wait, and the build goes on then.
   */
  create(options?: CallOptions): Promise<void>
  /** Drops the index if it exists. The keys stay. */
  drop(options?: CallOptions): Promise<void>
  /** The keys that match. */
  keys(options?: Condition<Of> & ListOptions & ReadOptions): AsyncGenerator<string, void, undefined>
  /** The keys that match, with their values. */
  entries(
    options?: Condition<Of> & PageOptions & ReadOptions,
  ): AsyncGenerator<[key: string, value: Value], void, undefined>
  /** One page of `entries`, and the cursors of its neighbours. */
  page(options?: Condition<Of> & PageOptions & ReadOptions): Promise<Page<Value>>
  /** The number of keys that match. It lists them, so it takes as long as `keys`. */
  count(options?: Condition<Of> & CountOptions & ReadOptions): Promise<number>
  /** A live copy of the keys that match, or of the first `limit`, in the order of the query. It ends if the index is dropped. */
  mirror(options?: Condition<Of> & Omit<MirrorOptions, 'key'>): Promise<Mirror<Value>>
}

/** The `this` of a bucket's `index`. Types that came from the bucket's own parameter would make that invariant. */
export interface Indexable<Value> {
  page(): Promise<Page<Value>>
}

const CONDITIONS = ['equals', 'oneOf', 'from', 'below', 'startsWith'] as const
const MAX_TERMS = 100
const POLL_MS = { first: 10, longest: 1_000 }
/** How long `create` waits for the last members once queries work. Until they finish, no other owner may fail. */
const LAST_MEMBERS_MS = 5_000

export function openIndex<Value>(
  caller: Caller,
  bucket: Listable<Value>,
  index: string,
  how: IndexOptions = {},
): Index<Value> {
  if (typeof index !== 'string')
    throw badArgument(
      'index takes the path of a field, such as "address.city"; for two fields, store a combined one',
    )
  checkOption('grouped', how.grouped, typeof how.grouped === 'boolean', 'true or false')
  const fields = { ...bucket.fields, index, ...(how.grouped === true && { grouped: true }) }
  const change = (row: OptionRow, options: CallOptions, then?: (goOn: GoOn) => Promise<void>) =>
    traced(
      caller.platform,
      { op: row.place, bucket: bucket.fields.bucket as string, key: undefined },
      async () => {
        checkOptions(row, options)
        const [goOn, deadline] = [caller.closing.steps(), caller.deadline(options)]
        const done = caller
          .call({ op: row.place, ...fields }, true, deadline)
          .then(() => then?.(goOn).catch((error) => Promise.reject(asIndeterminate(error, 'the definition'))))
        // A build may take hours, and goes on without this client.
        await caller.closing.awaits(done, deadline.timeoutMs)
      },
    )
  const query =
    <Result>(method: keyof Index<Value>, run: (matches: Listable<Value>, options: PageOptions) => Result) =>
    (options: Condition & PageOptions = {}): Result => {
      checkOptions(TAKES.index[method], options)
      const terms = termsOf(options)
      const { equals, oneOf, from, below, startsWith, ...rest } = options
      const dates = terms.flatMap(([name, each]) =>
        name === 'startsWith'
          ? []
          : each.filter(isDate).map((date) => [name === 'oneOf' ? 'equals' : name, date] as const),
      )
      let found: Promise<Fields> | undefined
      const lateFields =
        dates[0] &&
        ((deadline: Deadline) =>
          (found ??= new TimeField(caller, bucket, fields, rest, deadline)
            .termsOf(dates)
            .then((stored) => fieldsOf(terms, stored))))
      // Keys with one term are in their own order. Others need their positions for the cursor of a ListError.
      const positions = !('equals' in options) && method !== 'mirror' && { positions: true }
      const all = { ...fields, ...fieldsOf(terms, []), ...positions }
      return run({ ...bucket, fields: all, lateFields }, rest)
    }
  return {
    create: (options = {}) =>
      change(TAKES.index.create, options, (goOn) => untilBuilt(caller, fields, options, goOn)),
    drop: (options = {}) => change(TAKES.index.drop, options),
    keys: query('keys', (matches, rest) => new Listing(caller, matches).keys(rest)),
    entries: query('entries', (matches, rest) => new Listing(caller, matches).entries(rest)),
    page: async (options) =>
      query('page', (matches, rest) => new Listing(caller, matches).page(rest))(options),
    count: async (options) =>
      query('count', (matches, rest) => new Listing(caller, matches).count(rest))(options),
    mirror: async (options) => query('mirror', (matches, rest) => openMirror(caller, matches, rest))(options),
  }
}

type Terms = (readonly [condition: string, terms: unknown[]])[]

/** The conditions as JSON. `stored` has the terms for their Dates, in their order. */
function fieldsOf(terms: Terms, stored: unknown[]): Fields {
  return Object.fromEntries(
    terms.map(([name, each]) => {
      const json = each.map((term) => (isDate(term) && stored.length > 0 ? stored.shift() : term))
      return [name, JSON.stringify(name === 'oneOf' ? json : json[0])]
    }),
  )
}

/** Copies the conditions. One that is undefined by mistake must not match every key. */
function termsOf(options: Condition): Terms {
  const terms: Terms = []
  for (const name of CONDITIONS) {
    const given = options[name]
    const isList = name === 'oneOf'
    if (given === undefined && !((name === 'equals' || isList) && name in options)) continue
    if (isList && !(Array.isArray(given) && given.length <= MAX_TERMS))
      throw badArgument(`oneOf must be an array of up to ${MAX_TERMS} terms`)
    const copyOf = (term: unknown) => {
      const text = typeof term === 'bigint' ? undefined : JSON.stringify(term)
      if (text === undefined || /^[[{]/.test(text) || (text === 'null' && term !== null))
        throw badArgument(
          `${isList ? 'each of ' : ''}${name} must be a text, a finite number, true, false or null`,
        )
      return isDate(term) ? new Date(+term) : JSON.parse(text)
    }
    terms.push([name, Array.from(isList ? (given as Term[]) : [given], copyOf)])
  }
  return terms
}

async function untilBuilt(
  caller: Caller,
  { index: field, grouped, ...bucket }: Fields,
  options: CallOptions,
  goOn: GoOn,
): Promise<void> {
  const { platform } = caller
  const beganMs = platform.monotonicMs()
  let [seenMs, unusableMs] = [beganMs, beganMs]
  for (let pauseMs = POLL_MS.first; ; pauseMs = Math.min(2 * pauseMs, POLL_MS.longest)) {
    const reply: Reply = await goOn(() =>
      caller.call({ op: 'index.list', ...bucket }, false, caller.deadline(options)),
    )
    const state = (reply.indexes as IndexJson[]).find((one) => one.field === field && one.grouped === grouped)
    const nowMs = platform.monotonicMs()
    const leftMs = beganMs + (options.timeoutMs ?? Number.POSITIVE_INFINITY) - nowMs
    if (state) seenMs = nowMs
    if (!state?.queriesWork) unusableMs = nowMs
    if (state?.ready || (state?.queriesWork && (leftMs <= 0 || nowMs - unusableMs >= LAST_MEMBERS_MS))) return
    // At first, the node that answers may not have heard of it.
    if (nowMs - seenMs >= LAST_MEMBERS_MS)
      throw new RotundaError({
        code: 'BAD_PARAM',
        reason: 'no-index',
        message: `the index on ${field} was dropped`,
      })
    if (leftMs <= 0)
      throw new RotundaError({
        code: 'TIMEOUT',
        reason: 'index-building',
        message: `the index on ${field} is still being built`,
      })
    await caller.deadline(options).pause(Math.min(pauseMs, leftMs))
  }
}
