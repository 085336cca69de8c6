/**
 * A Date in a query. An index knows only texts and numbers, and a time can be stored as many of them. If the query asked
 * for another form than the stored one, it would find wrong keys: `2030-03-02 10:00` sorts before `2030-03-02T00:00`.
 *
 * So the client first reads a few values of the field. It then asks in their form, or refuses the query.
 */
import { decoder } from '../../common/encoding/msgpack.js'
import { splitFields } from '../../common/index-fields.js'
import { isDate } from '../../common/values/realms.js'
import { CodecError } from '../errors.js'
import type { Fields } from '../transport/target.js'
import { ValueCoder } from '../value-coder.js'
import { type Asked, requestFields, type Term } from './conditions.js'
import { ask, keptBy, needsTerms, type Probe, type QueryCall, SOME_KEYS } from './probes.js'
import { bytesIn } from './read-terms.js'

/** The text of `toISOString`, another ISO text in UTC, that with a space for the T, or a number with this unit in ms. */
type Form = 'iso' | 'utc' | 'sql' | number

type Dates = readonly (readonly [condition: string, date: Date])[]

/** More may follow the time, such as an id. */
const ISO = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/
const UTC = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:?(00)?)$/
const UNITS_MS = [1, 1_000]
/** The texts that begin with a digit. */
const DIGITS = { from: '0', below: ':' }

export function hasDates({ heads = [], bounds: { from, below } }: Asked): boolean {
  return isDate(from) || isDate(below) || heads.some((head) => head.some(isDate))
}

/** The conditions with the stored form of each Date. Rejects with a CodecError. */
export async function withStoredTimes(given: Asked, call: QueryCall): Promise<Asked> {
  if (given.heads?.length === 0) return given
  const heads = given.heads?.map((head) => [...head])
  const asked = { ...given, ...(heads && { heads }), bounds: { ...given.bounds } }
  const next = heads?.[0]?.length ?? 0
  // Each field is sampled among the keys that have the terms of the fields before it.
  for (const at of splitFields(call.index.index as string).keys()) {
    const inHeads = heads?.filter((head) => isDate(head[at])) ?? []
    const bounds = (['from', 'below'] as const).filter((name) => at === next && isDate(asked.bounds[name]))
    const dates: Dates = [
      ...inHeads.map((head) => ['equals', head[at] as Date] as const),
      ...bounds.map((name) => [name, asked.bounds[name] as Date] as const),
    ]
    const terms: Term[] = dates.length > 0 ? await new TimeField(call, asked, at).termsOf(dates) : []
    for (const head of inHeads) head[at] = terms.shift()!
    for (const name of bounds) asked.bounds[name] = terms.shift()!
  }
  return asked
}

/** A field of the index, in one query. */
class TimeField {
  readonly #call: QueryCall
  readonly #name: string
  readonly #count: number
  readonly #asked: Asked
  /** The conditions of the fields before this one. */
  readonly #before: Omit<Asked, 'bounds'>

  constructor(call: QueryCall, asked: Asked, at: number) {
    const fields = splitFields(call.index.index as string)
    this.#call = call
    this.#name = fields[at]!
    this.#count = fields.length
    this.#asked = asked
    this.#before = at === 0 ? {} : { ...asked, heads: asked.heads!.map((head) => head.slice(0, at)) }
  }

  /** The stored form of each Date. Rejects with a CodecError. */
  async termsOf(dates: Dates): Promise<(string | number)[]> {
    const forms = await this.#forms(dates)
    const unitMs = forms.find((form) => typeof form === 'number')
    const isSql = forms.includes('sql')
    // The client may have written times with a T among the imported ones. They sort wrongly on the day of a bound.
    if (isSql && dates[0]![0] !== 'equals')
      forms.push(
        ...(await this.#found(
          dates.map(([, date]) => this.#probe({ startsWith: date.toJSON().slice(0, 11) })),
        )),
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
    keptBy(this.#call.caller).clear()
    const index = this.#name
    throw new CodecError(
      `a Date cannot query ${index}: ${why}. Query with the stored form, or store toISOString() in JSON, as rotunda import --types ${index}:time does`,
      undefined,
    )
  }

  #probe(bounds: Asked['bounds'], reverse = false): Probe {
    return [requestFields({ ...this.#before, bounds }, this.#count), { limit: 1, reverse }]
  }

  async #forms(dates: Dates): Promise<Form[]> {
    const { heads } = this.#asked
    const inUnit = (unitMs: number): Probe => {
      const inNumbers = heads?.map((head) => head.map((term) => (isDate(term) ? +term / unitMs : term)))
      return [
        requestFields({ ...this.#asked, ...(inNumbers && { heads: inNumbers }) }, this.#count),
        { limit: 1 },
      ]
    }
    const isBound = needsTerms(this.#call)
    const anyTime = isBound
      ? UNITS_MS.map(inUnit)
      : [this.#probe(DIGITS), this.#probe({ below: Number.MAX_VALUE }, true)]
    // These find nothing among the texts of `toISOString`, unless it is in the very second.
    const nearby = dates.flatMap(([condition, date]) => {
      const [day, second] = [date.toJSON().slice(0, 10), date.toJSON().slice(0, 19)]
      const withoutT = this.#probe({ from: day, below: `${day}T` })
      return condition === 'equals' ? [withoutT, this.#probe({ startsWith: second })] : [withoutT]
    })
    for (const probes of isBound
      ? [SOME_KEYS, anyTime]
      : [[...anyTime, this.#probe(DIGITS, true), ...nearby], SOME_KEYS]) {
      const forms = await this.#found(probes)
      if (forms.length > 0) return forms
    }
    // No form can be wrong until the field gets its first time.
    this.#call.unsettled.push(...anyTime, ...(isBound ? SOME_KEYS.slice(0, 1) : []))
    return []
  }

  async #found(probes: readonly Probe[]): Promise<Form[]> {
    const { caller, index, options, deadline } = this.#call
    const kept = keptBy<Form[]>(caller)
    const names = probes.map((probe) => JSON.stringify([index, this.#name, options.prefix, probe]))
    const each = await deadline.awaits(
      Promise.all(probes.map((probe, at) => kept.get(names[at]!) ?? this.#ask(probe))),
    )
    const forms = each.flat()
    // An empty field may get any form next.
    if (forms.length > 0) for (const [at, name] of names.entries()) kept.set(name, each[at]!)
    return forms
  }

  async #ask(probe: Probe): Promise<Form[]> {
    const { entries } = await ask(this.#call, probe, {
      coder: new ValueCoder(this.#call.caller, '', { codec: 'bytes' }),
      readOf: async (_, reply) => ({ found: true, value: bytesIn(reply) }),
    })
    const forms = entries.flatMap(([key, values]) =>
      [values].flat().map((bytes) => this.#formsIn(key, bytes as Uint8Array)),
    )
    return [...new Set((await Promise.all(forms)).flat())]
  }

  async #formsIn(key: string, bytes: Uint8Array): Promise<Form[]> {
    const { codec, schema } = this.#call.bucket.coder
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
      const path = this.#name.split('.')
      return [path.reduce((value, name) => (value as Fields | undefined)?.[name], await read()) ?? []].flat()
    } catch {
      return []
    }
  }
}
