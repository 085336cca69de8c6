/** `--types`: converts the text of a cell or a field to JSON. */
import { LAST_TIME_MS, parseTime } from '../../../../common/encoding/iso-time.js'
import { isJson, STRING_OR_NUMBER, withoutSpaces } from '../../../../common/encoding/json-scan.js'
import { Fault, UsageError } from '../../../../config/errors.js'
import type { FieldType } from '../../../../config/parsers.js'
import { InvalidEntry } from '../entry.js'
import { arrayIn, type Elements } from './arrays.js'
import { NO_DATE } from './likely-types.js'
import { type Notes, typesFlag } from './notes.js'
import {
  type DecimalMark,
  isBeyondJson,
  MAY_HAVE_LONG_NUMBER,
  markOf,
  numberIn,
  PLAIN_NUMBER,
} from './numbers.js'
import type { RecordOptions } from './options.js'
import { quoted } from './record.js'
import { offsetIn, TimeZone } from './time-zone.js'

/** Undefined: the field is left out. Throws InvalidEntry. */
export type Converter = (text: string) => string | undefined

interface Field {
  readonly name: string
  readonly kind: 'column' | 'field'
  /** The decimal mark, if it is known. */
  readonly mark: DecimalMark | undefined
  /** True if `1.234` has a decimal point unless other numbers say otherwise. */
  readonly prefersPoint?: boolean
  /** The type that keeps its values as text. Default: `text`. */
  readonly textType?: FieldType
}

type Refuse = (text: string, why: string, advice?: string) => never
type ElementType = Exclude<FieldType, `${string}[]`>

/** How databases write a missing value. */
const MISSING = /^(|null|\\N)$/i

export const elementTypeOf = (type: FieldType): ElementType => type.replace('[]', '') as ElementType

/** For a file without a column of expiry times, which would use the zone too. */
export function refuseIdleZone({ timeZone, types = [] }: RecordOptions): void {
  if (timeZone && !types.some(([, type]) => type.startsWith('time')))
    throw new UsageError('--time-zone needs --types NAME:time')
}

export function converterOf(type: FieldType, field: Field, options: RecordOptions): Converter {
  if (type === 'text') return (text) => JSON.stringify(text)
  const refuse: Refuse = (text, why, advice = `correct them, or give ${typesFlag(field.name, 'text')}`) => {
    throw new InvalidEntry(`${quoted(text)} in the ${field.kind} ${quoted(field.name)} ${why}`, advice)
  }
  const element = elementTypeOf(type)
  const convert =
    type === element
      ? CONVERTERS[type](refuse, field, options)
      : toArray(refuse, converterOf(element, { ...field, mark: 'point', textType: 'text[]' }, options))
  return (cell) => {
    const text = cell.trim()
    return MISSING.test(text) && !(type === 'json' && text === 'null') ? undefined : convert(text)
  }
}

const CONVERTERS = {
  number: toNumber,
  boolean: toBoolean,
  time: toTime,
  json: toJson,
  'unix-seconds': (refuse: Refuse, field: Field, options: RecordOptions) =>
    fromUnix(3, refuse, field, options),
  'unix-ms': (refuse: Refuse, field: Field, options: RecordOptions) => fromUnix(0, refuse, field, options),
}

function toArray(refuse: Refuse, convert: Converter): Converter {
  const jsonOf = (one: Elements[number]): string =>
    one === null ? 'null' : typeof one === 'string' ? (convert(one) ?? 'null') : `[${one.map(jsonOf)}]`
  return (text) => jsonOf(arrayIn(text) ?? refuse(text, 'is not an array of PostgreSQL, such as {a,b}'))
}

function toNumber(refuse: Refuse, field: Field, { notes }: RecordOptions): Converter {
  let { mark } = field
  return (text) => {
    mark ??= markOf(text)
    const number = numberIn(text, mark ?? 'point')
    if (number === undefined)
      return isBeyondJson(text)
        ? notes.keptAsText(field.name, text, 'number')
        : refuse(text, `is not a number${markOf(text) ? ` with a decimal ${mark}` : ''}`)
    notes.checkNumber(field.name, number, field.textType)
    if (mark !== undefined || !/[.,]/.test(text) || (field.prefersPoint && text.includes('.'))) return number
    return refuse(
      text,
      `may be ${number} or ${numberIn(text, 'comma')}: give --decimal point or --decimal comma`,
    )
  }
}

/** MySQL writes a BIT(1) as a byte. */
function toBoolean(refuse: Refuse): Converter {
  return (text) => {
    if (/^(t|true|y|yes|on|1)$/i.test(text) || text === '\x01') return 'true'
    if (/^(f|false|n|no|off|0)$/i.test(text) || text === '\0') return 'false'
    return refuse(text, 'is not a boolean: true or false, t or f, yes or no, 1 or 0')
  }
}

function toJson(refuse: Refuse, { name, textType }: Field, { notes }: RecordOptions): Converter {
  return (text) => {
    if (!isJson(text))
      refuse(
        text,
        'is not JSON',
        arrayIn(text) && `give ${typesFlag(name, 'text[]')} for an array of PostgreSQL`,
      )
    if (MAY_HAVE_LONG_NUMBER.test(text))
      for (const token of text.match(STRING_OR_NUMBER)!)
        if (token[0] !== '"') notes.checkNumber(name, token, textType)
    return withoutSpaces(text)
  }
}

/** For a number that counts the seconds or milliseconds to a time from 1979 to 2036. A spreadsheet counts days. */
function unixAdvice(name: string, text: string): string | undefined {
  const type = Number(text) < 1e11 ? 'unix-seconds' : 'unix-ms'
  const seconds = Number(text) / (type === 'unix-ms' ? 1_000 : 1)
  return seconds > 3e8 && seconds < 2.1e9 ? `give ${typesFlag(name, type)}` : undefined
}

/** `places`: how many digits after the point are whole milliseconds. */
function fromUnix(places: number, refuse: Refuse, { name }: Field, { notes }: RecordOptions): Converter {
  return (text) => {
    if (!PLAIN_NUMBER.test(text)) refuse(text, 'is not a number')
    const [digits, exponent = 0] = text.split(/e/i)
    const exactMs = Number(`${digits}e${Number(exponent) + places}`)
    if (Math.abs(exactMs) > LAST_TIME_MS) refuse(text, 'is beyond the year 9999', unixAdvice(name, text))
    const advice = places === 0 && exactMs < 1e10 && unixAdvice(name, text)
    if (advice) notes.about(name, 'early times', () => `has ${text}, a time in 1970; for seconds, ${advice}`)
    if (!Number.isInteger(exactMs)) noteCut(notes, name, text)
    return `"${new Date(Math.floor(exactMs)).toISOString()}"`
  }
}

function noteCut(notes: Notes, name: string, text: string): void {
  notes.about(
    name,
    'microseconds',
    () =>
      `has times such as ${quoted(text)}, which are cut to milliseconds, as in a Date; ${typesFlag(name, 'text')} keeps all digits`,
  )
}

/** PostgreSQL writes these for times before a place had a standard zone. */
const OFFSET_WITH_SECONDS = /[-+]\d\d:\d\d:\d\d$/
const DAY_ALONE = /^\d{4}-\d\d-\d\d$/
const BEYOND_MILLISECONDS = /[.,]\d{3}0*[1-9]/

/** The text of `toISOString`, which sorts by time, and which the client stores for a Date. */
function toTime(
  refuse: Refuse,
  { name }: Field,
  { timeZone, repeatedHour, notes }: RecordOptions,
): Converter {
  const zone = timeZone === undefined ? undefined : new TimeZone(timeZone)

  function fromClock(text: string): number {
    const clock = text.replace(OFFSET_WITH_SECONDS, '')
    const clockMs =
      parseTime(`${clock}Z`) ??
      refuse(text, 'is not a time such as 2030-01-31 or 2030-01-31 08:30:00+01', unixAdvice(name, text))
    if (clock !== text) return clockMs - offsetIn(text)
    if (zone === undefined)
      throw new Fault(
        `${quoted(text)} in ${quoted(name)} has no time zone: give --time-zone UTC, or another such as Europe/Berlin`,
      )
    const [first, second] = zone.momentsOf(clockMs)
    if (second !== undefined && repeatedHour === undefined)
      refuse(
        text,
        `is shown twice by the clocks of ${timeZone}`,
        'write the times in UTC, or give --repeated-hour earlier or later',
      )
    if (second !== undefined && repeatedHour === 'later') return second
    return first ?? refuse(text, `is skipped by the clocks of ${timeZone}: check --time-zone`)
  }

  /** A day begins at its midnight in the zone. */
  function fromDayOrMoment(text: string): number | undefined {
    const ms = parseTime(text)
    if (ms === undefined || zone === undefined || !DAY_ALONE.test(text)) return ms
    return zone.momentsOf(ms).at(repeatedHour === 'later' ? -1 : 0) ?? zone.afterSkipped(ms)
  }

  return (text) => {
    if (NO_DATE.test(text)) return notes.keptAsText(name, text, 'time')
    const ms = Math.min(fromDayOrMoment(text) ?? fromClock(text), LAST_TIME_MS)
    if (BEYOND_MILLISECONDS.test(text)) noteCut(notes, name, text)
    else if (ms === LAST_TIME_MS && !/\.999(Z|\+00(:00)?)?$/.test(text))
      notes.about(
        name,
        'late times',
        () =>
          `has ${quoted(text)}, which becomes the last moment of 9999 in UTC; ${typesFlag(name, 'text')} keeps it`,
      )
    return `"${new Date(ms).toISOString()}"`
  }
}
