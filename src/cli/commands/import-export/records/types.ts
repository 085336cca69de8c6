/** `--types`: converts the text of a cell or a field to JSON. */
import { parseTime } from '../../../../common/iso-time.js'
import { isJson, withoutSpaces } from '../../../../common/json-scan.js'
import { Fault } from '../../../../config/errors.js'
import type { FieldType } from '../../../../config/parsers.js'
import { InvalidEntry } from '../entry.js'
import { type DecimalMark, markOf, numberIn } from './numbers.js'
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
}

type Refuse = (text: string, why: string) => never

/** How databases write a missing value. */
const MISSING = /^(|null|\\N)$/i

export function converterOf(type: FieldType, field: Field, options: RecordOptions): Converter {
  if (type === 'text') return (text) => JSON.stringify(text)
  const refuse: Refuse = (text, why) => {
    throw new InvalidEntry(`${quoted(text)} in the ${field.kind} ${quoted(field.name)} ${why}`)
  }
  const convert = { number: toNumber, boolean: toBoolean, time: toTime, json: toJson }[type](
    refuse,
    field,
    options,
  )
  return (cell) => {
    const text = cell.trim()
    return MISSING.test(text) && !(type === 'json' && text === 'null') ? undefined : convert(text)
  }
}

function toNumber(refuse: Refuse, field: Field): Converter {
  let { mark } = field
  return (text) => {
    mark ??= markOf(text)
    const number =
      numberIn(text, mark ?? 'point') ??
      refuse(text, `is not a number${markOf(text) ? ` with a decimal ${mark}` : ''}`)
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

function toJson(refuse: Refuse): Converter {
  return (text) =>
    isJson(text)
      ? withoutSpaces(text)
      : refuse(
          text,
          `is not JSON${/^\{[^:]*\}$/.test(text) ? '; select an array of PostgreSQL with to_json()' : ''}`,
        )
}

/** PostgreSQL writes these for times before a place had a standard zone. */
const OFFSET_WITH_SECONDS = /[-+]\d\d:\d\d:\d\d$/
const BEYOND_MILLISECONDS = /[.,]\d{3}0*[1-9]/

/** The text of `toISOString`, which sorts by time, and which the client stores for a Date. */
function toTime(refuse: Refuse, { name }: Field, { timeZone, notes }: RecordOptions): Converter {
  const zone = timeZone === undefined ? undefined : new TimeZone(timeZone)

  function fromClock(text: string): number {
    const clock = text.replace(OFFSET_WITH_SECONDS, '')
    const clockMs =
      parseTime(`${clock}Z`) ?? refuse(text, 'is not a time such as 2030-01-31 or 2030-01-31 08:30:00+01')
    if (clock !== text) return clockMs - offsetIn(text)
    if (zone === undefined)
      throw new Fault(
        `${quoted(text)} in ${quoted(name)} has no time zone: give --time-zone UTC, or another such as Europe/Berlin`,
      )
    const [first, second] = zone.momentsOf(clockMs)
    if (second !== undefined)
      notes.once(
        'repeated hour',
        () =>
          `the clocks of ${timeZone} show ${quoted(text)} twice; such times are stored as the earlier one`,
      )
    return first ?? refuse(text, `is skipped by the clocks of ${timeZone}: check --time-zone`)
  }

  return (text) => {
    const ms = parseTime(text) ?? fromClock(text)
    if (BEYOND_MILLISECONDS.test(text))
      notes.once('microseconds', () => `times such as ${quoted(text)} are cut to milliseconds, as in a Date`)
    return `"${new Date(ms).toISOString()}"`
  }
}
