/**
 * A Date in a query. An index knows only texts and numbers, and a time can be stored as many of them. If the query asked
 * for another form than the stored one, it would find wrong keys: `2030-03-02 10:00` sorts before `2030-03-02T00:00`.
 *
 * So the client first reads a few values of the field. It then asks in their form, or refuses the query.
 */
import { decoder } from '../../common/encoding/msgpack.js'
import { isDate } from '../../common/values/realms.js'
import type { Caller } from '../caller.js'
import type { GoOn } from '../closing.js'
import { CODECS } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { CodecError } from '../errors.js'
import type { Fields, RawVersion } from '../transport/target.js'
import { ValueCoder } from '../value-coder.js'
import { type Listable, Listing, type PageOptions } from './listing.js'

/** The text of `toISOString`, another ISO text in UTC, that with a space for the T, or a number with this unit in ms. */
type Form = 'iso' | 'utc' | 'sql' | number

type Dates = readonly (readonly [condition: string, date: Date])[]

/** A short listing: the conditions if it is a query, and its options. */
type Probe = readonly [conditions: Fields | undefined, options?: PageOptions]

/** It may go on, as a combined field does. */
const ISO = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/
const UTC = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:?(00)?)$/
const UNITS_MS = [1, 1_000]
/** The texts that begin with a digit. */
const DIGITS = { from: '0', below: ':' }
const SOME_KEYS: Probe[] = [false, true].map((reverse) => [undefined, { limit: 5, reverse }])

/** A client keeps what its probes have found for this long, and for this many probes. */
const KEPT_MS = 60_000
const MAX_KEPT = 10_000
const kept = new WeakMap<Caller, { untilMs: number; forms: Map<string, Form[]> }>()

function jsonTerms(terms: readonly (readonly [string, unknown])[]): Fields {
  return Object.fromEntries(terms.map(([condition, term]) => [condition, JSON.stringify(term)]))
}

/** The indexed field of one query. */
export class TimeField {
  readonly #caller: Caller
  readonly #goOn: GoOn
  readonly #bucket: Listable<unknown>
  /** The fields of a request that name the index. */
  readonly #index: Fields
  readonly #options: PageOptions
  readonly #deadline: Deadline

  constructor(
    caller: Caller,
    bucket: Listable<unknown>,
    index: Fields,
    options: PageOptions,
    deadline: Deadline,
  ) {
    this.#caller = caller
    this.#goOn = caller.closing.steps()
    this.#bucket = bucket
    this.#index = index
    this.#options = options
    this.#deadline = deadline
  }

  /** The stored form of each Date. Rejects with a CodecError. */
  async termsOf(dates: Dates): Promise<(string | number)[]> {
    const forms = await this.#forms(dates)
    const unitMs = forms.find((form) => typeof form === 'number')
    const isSql = forms.includes('sql')
    // The client may have written times with a T among the imported ones. They sort wrongly on the day of a bound.
    if (isSql && dates[0]![0] !== 'equals')
      forms.push(
        ...(await this.#found(dates.map(([, date]) => [{ startsWith: date.toJSON().slice(0, 11) }]))),
      )
    if ((unitMs || isSql) && new Set(forms).size > 1) this.#refuse('it holds times in several forms')
    return dates.map(([condition, date]) => {
      if (unitMs) return +date / unitMs
      // After the year 9999 it begins with a plus, which sorts before all digits.
      const text = date.toJSON()
      if (text[0] === '+' && condition !== 'equals') return DIGITS.below
      if (!isSql && !forms.includes('utc')) return text
      if (condition === 'equals' || +date % 1_000)
        this.#refuse('its texts can only be found by a range of whole seconds')
      return text.slice(0, 19).replace('T', isSql ? ' ' : 'T')
    })
  }

  #refuse(why: string): never {
    // The user may convert the values, and ask again at once.
    kept.delete(this.#caller)
    const { index } = this.#index
    throw new CodecError(
      `a Date cannot query ${index}: ${why}. Query with the stored form, or store toISOString() in JSON, as rotunda import --types ${index}:time does`,
      undefined,
    )
  }

  async #forms(dates: Dates): Promise<Form[]> {
    if (this.#bucket.coder.codec === CODECS.msgpack) this.#refuse('no index reads MessagePack')
    const { prefix, start, end } = this.#options
    // Within some keys, a plain index takes only `equals`.
    const [first, otherwise]: [Probe[], Probe[]] =
      (prefix || start || end) && !this.#index.grouped
        ? [SOME_KEYS, UNITS_MS.map((unitMs) => [{ equals: +dates[0]![1] / unitMs }])]
        : [
            [
              [DIGITS],
              [DIGITS, { reverse: true }],
              [{ below: Number.MAX_VALUE }, { reverse: true }],
              // These find nothing among the texts of `toISOString`, unless it is in the very second.
              ...dates.flatMap(([condition, date]): Probe[] => {
                const [day, second] = [10, 19].map((length) => date.toJSON().slice(0, length))
                const withoutT: Probe = [{ from: day, below: `${day}T` }]
                return condition === 'equals' ? [withoutT, [{ startsWith: second }]] : [withoutT]
              }),
            ],
            SOME_KEYS,
          ]
    const forms = await this.#found(first)
    return forms.length > 0 ? forms : this.#found(otherwise)
  }

  async #found(probes: readonly Probe[]): Promise<Form[]> {
    const nowMs = this.#caller.platform.monotonicMs()
    let known = kept.get(this.#caller)
    if (!known || known.untilMs < nowMs || known.forms.size > MAX_KEPT) {
      known = { untilMs: nowMs + KEPT_MS, forms: new Map() }
      kept.set(this.#caller, known)
    }
    const names = probes.map((probe) => JSON.stringify([this.#index, this.#options.prefix, probe]))
    const each = await this.#deadline.awaits(
      Promise.all(probes.map((probe, at) => known.forms.get(names[at]!) ?? this.#ask(probe))),
    )
    const forms = each.flat()
    // An empty field may get any form next.
    if (forms.length > 0) for (const [at, name] of names.entries()) known.forms.set(name, each[at]!)
    return forms
  }

  async #ask([conditions, options]: Probe): Promise<Form[]> {
    const [caller, bucket] = [this.#caller, this.#bucket]
    const listing = this.#goOn(
      () =>
        new Listing<unknown>(caller, {
          ...bucket,
          fields: conditions ? { ...this.#index, ...jsonTerms(Object.entries(conditions)) } : bucket.fields,
          coder: new ValueCoder(caller, '', { codec: 'bytes' }),
          readOf: async (_, { versions = [] }) => ({
            found: true,
            value: (versions as RawVersion[]).map(({ value }) => value),
          }),
        }),
    )
    const { entries } = await listing.page({
      ...this.#options,
      // These need `equals`.
      ...(this.#index.grouped === true && { start: undefined, end: undefined }),
      cursor: undefined,
      reverse: false,
      onError() {},
      limit: 1,
      ...options,
    })
    const forms = entries.flatMap(([key, values]) =>
      [values].flat().map((bytes) => this.#formsIn(key, bytes as Uint8Array)),
    )
    return [...new Set((await Promise.all(forms)).flat())]
  }

  async #formsIn(key: string, bytes: Uint8Array): Promise<Form[]> {
    const { codec, schema } = this.#bucket.coder
    const decode = () => codec.decode(new Uint8Array(bytes))
    const stored = await this.#fieldOf(() => JSON.parse(decoder.decode(bytes)))
    const decoded = await this.#fieldOf(decode)
    if (stored.length === 0 && decoded.length > 0)
      this.#refuse('no index finds it in the bytes of this codec')
    const shown = schema
      ? await this.#fieldOf(async () => ((await schema['~standard'].validate(decode())) as Fields).value)
      : decoded
    return stored.flatMap((term): Form | [] => {
      const text = JSON.stringify(term)
      // Such as "never".
      if (!/\d/.test(text)) return []
      const form =
        typeof term === 'string'
          ? (ISO.test(term) && 'iso') || (UTC.test(term) && (term[10] === 'T' ? 'utc' : 'sql'))
          : typeof term === 'number' &&
            UNITS_MS.find((unitMs) => shown.some((one) => isDate(one) && Math.abs(+one - term * unitMs) < 2))
      return form || this.#refuse(`the key ${key} has ${text.slice(0, 50)} there`)
    })
  }

  /** The field, or its elements. A value that cannot be read is left to the query itself. */
  async #fieldOf(read: () => unknown): Promise<unknown[]> {
    try {
      const path = (this.#index.index as string).split('.')
      return [path.reduce((value, name) => (value as Fields | undefined)?.[name], await read()) ?? []].flat()
    } catch {
      return []
    }
  }
}
