/** An index of a bucket: its creation, and queries, which are listings. */

import { joinFields, splitFields } from '../../common/index-fields.js'
import type { IndexJson } from '../../common/status/cluster-json.js'
import type { Caller } from '../caller.js'
import type { GoOn } from '../closing.js'
import { amended, asIndeterminate, hasCode, RotundaError } from '../errors.js'
import { type MirrorSource, SOURCE } from '../mirror-source.js'
import { checkOption } from '../options/arguments.js'
import type { CallOptions, ReadOptions } from '../options/call-options.js'
import { checkOptions, type OptionRow, TAKES } from '../options/option-check.js'
import { traced } from '../tracing.js'
import type { Fields, Reply } from '../transport/target.js'
import { type Mirror, type MirrorOptions, openMirror } from '../watch/mirror.js'
import {
  askedIn,
  type Condition,
  type FieldsCondition,
  fieldsIn,
  requestFields,
  type Term,
} from './conditions.js'
import {
  type CountOptions,
  type Listable,
  Listing,
  type ListOptions,
  type Page,
  type PageOptions,
} from './listing.js'
import { probing } from './probed-query.js'
import { type QueryCall, queryCall } from './probes.js'
import { needsCheck, QueryCheck } from './query-check.js'

export interface IndexOptions {
  /**
   * Another index than the plain one, which sorts by the keys' groups first. Each query has one group, such as `acme/`, as
   * its `prefix`, with any condition.
   */
  readonly grouped?: boolean | undefined
}

/** Keys come by term, then by key. Each comes once, at its first term that matches. */
export interface Index<Value, Of = Term, Where = Condition<Of>> {
  /**
   * Creates the index unless it exists, and resolves when queries work. That takes as long as the existing keys need. Only
   * a `timeoutMs` or `signal` of this call ends the wait, and the build goes on then.
   */
  create(options?: CallOptions): Promise<void>
  /** Drops the index if it exists. The keys stay. */
  drop(options?: CallOptions): Promise<void>
  /** The keys that match. */
  keys(options?: Where & ListOptions & ReadOptions): AsyncGenerator<string, void, undefined>
  /** The keys that match, with their values. */
  entries(
    options?: Where & PageOptions & ReadOptions,
  ): AsyncGenerator<[key: string, value: Value], void, undefined>
  /** One page of `entries`, and the cursors of its neighbours. */
  page(options?: Where & PageOptions & ReadOptions): Promise<Page<Value>>
  /** The number of keys that match. It lists them, so it takes as long as `keys`. */
  count(options?: Where & CountOptions & ReadOptions): Promise<number>
  /** A live copy of the keys that match, or of the first `limit`, in the order of the query. It ends if the index is dropped. */
  mirror(options?: Where & Omit<MirrorOptions, 'key'>): Promise<Mirror<Value>>
}

/** An index of a list of fields. Keys come by the first field, then by the next. A missing later field sorts first. */
export type FieldsIndex<Value, Terms> = Index<Value, Term, FieldsCondition<Terms>>

/** The `this` of a bucket's `index`. Types that came from the bucket's own parameter would make that invariant. */
export interface Indexable<Value> {
  page(): Promise<Page<Value>>
}

/** What a node of 0.11.0 says to several fields. */
const OLD_RULE = /^The field of an index is names joined by dots, such as address.city, (?!or)/
const OLD_NODE =
  'an index of several fields works only once all members run 0.12.0 or later; nothing was changed'
const POLL_MS = { first: 10, longest: 1_000 }
/** How long `create` waits for the last members once queries work. Until they finish, no other owner may fail. */
const LAST_MEMBERS_MS = 5_000

export function openIndex<Value>(
  caller: Caller,
  bucket: Listable<Value>,
  given: unknown,
  how: IndexOptions = {},
): Index<Value> {
  const paths = fieldsIn(given)
  const [index, listed] = [joinFields(paths), Array.isArray(given) ? paths.length : undefined]
  checkOption('grouped', how.grouped, typeof how.grouped === 'boolean', 'true or false')
  const fields = { ...bucket.fields, index, ...(how.grouped === true && { grouped: true }) }
  const failed = (error: unknown): never => {
    const isOld = paths.length > 1 && hasCode(error, 'BAD_PARAM') && OLD_RULE.test(error.message)
    throw isOld ? amended(error, { message: OLD_NODE }) : error
  }
  const source = { ...bucket, failed }
  const change = (
    row: OptionRow,
    options: CallOptions,
    work: (call: QueryCall, send: () => Promise<unknown>) => Promise<unknown>,
  ) =>
    traced(
      caller.platform,
      { op: row.place, bucket: bucket.fields.bucket as string, key: undefined },
      async () => {
        checkOptions(row, options)
        const call = queryCall(caller, source, fields, options, caller.deadline(options))
        const send = () =>
          call.goOn(() => caller.call({ op: row.place, ...fields }, true, call.deadline)).catch(failed)
        // A build may take hours, and goes on without this client.
        await caller.closing.awaits(work(call, send), call.deadline.timeoutMs)
      },
    )
  const query =
    <Result>(method: keyof Index<Value>, run: (matches: Listable<Value>, options: PageOptions) => Result) =>
    (options: Condition & PageOptions = {}): Result => {
      checkOptions(TAKES.index[method], options)
      const asked = askedIn(options, listed)
      const { equals, oneOf, from, below, startsWith, ...rest } = options
      // Keys with one term are in their own order. Others need their positions for the cursor of a ListError.
      const isOneTerm = !asked.isOneOf && asked.heads?.[0]?.length === paths.length
      const positions = !isOneTerm && method !== 'mirror' && { positions: true }
      const all = { ...fields, ...requestFields(asked, paths.length), ...positions }
      return run({ ...source, fields: all, ...probing(caller, source, fields, asked, rest) }, rest)
    }
  return {
    ...{ [SOURCE]: (): MirrorSource => ({ ...bucket, fields, caller }) },
    create: (options = {}) =>
      change(TAKES.index.create, options, async (call, send) => {
        if (needsCheck(bucket, paths)) await new QueryCheck(call).ofValues()
        await send()
        await untilBuilt(caller, fields, options, call.goOn).catch((error) =>
          Promise.reject(asIndeterminate(error, 'the definition')),
        )
      }),
    drop: (options = {}) => change(TAKES.index.drop, options, (_, send) => send()),
    keys: query('keys', (matches, rest) => new Listing(caller, matches).keys(rest)),
    entries: query('entries', (matches, rest) => new Listing(caller, matches).entries(rest)),
    page: async (options) =>
      query('page', (matches, rest) => new Listing(caller, matches).page(rest))(options),
    count: async (options) =>
      query('count', (matches, rest) => new Listing(caller, matches).count(rest))(options),
    mirror: async (options) =>
      query('mirror', (matches, rest) => openMirror(caller, matches, rest).catch(failed))(options),
  }
}

async function untilBuilt(
  caller: Caller,
  { index: field, grouped, ...bucket }: Fields,
  options: CallOptions,
  goOn: GoOn,
): Promise<void> {
  const { platform } = caller
  const name = splitFields(field as string).join(', ')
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
        message: `the index on ${name} was dropped`,
      })
    if (leftMs <= 0)
      throw new RotundaError({
        code: 'TIMEOUT',
        reason: 'index-building',
        message: `the index on ${name} is still being built`,
      })
    await caller.deadline(options).pause(Math.min(pauseMs, leftMs))
  }
}
