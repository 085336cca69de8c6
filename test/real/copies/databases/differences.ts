/** Compares what the client reads with what the driver of the database reads. */
import { inspect } from 'node:util'
import type { Untyped } from '../untyped.js'
import { Digits, Time } from './database.js'

export interface Difference {
  /** Without the places in arrays. */
  readonly path: string
  /** True if only a part of a millisecond is lost, or the hours that a zone puts after the year 9999. */
  readonly isCut: boolean
  readonly text: string
}

/** `types` are those that the user has given. */
export function differences(
  held: Untyped,
  read: Untyped,
  types: ReadonlyMap<string, string>,
  path = '',
): Difference[] {
  const unless = (isSame: boolean, isCut = false) =>
    isSame ? [] : [{ path, isCut, text: `${path} is ${shown(read)}, not ${shown(held)}` }]
  const isText = types.get(path)?.startsWith('text') === true
  if (held instanceof Digits)
    return unless(
      typeof read === 'string'
        ? exact(read) === exact(held.text) && (isText || !Number.isFinite(Number(read)))
        : typeof read === 'number' && exact(`${read}`) === exact(held.text),
    )
  if (held instanceof Time) {
    const time = held.date instanceof Date ? held.date.toJSON() : undefined
    // A time that JSON has no form for stays the database's text. Its JSON has a T, and minutes in the zone.
    const spelled = (text: string) => text.replace('T', ' ').replace(/([-+]\d\d):00\b/, '$1')
    if (time === undefined || !/^\d{4}-/.test(held.text) || / BC$/.test(held.text))
      return unless(typeof read === 'string' && spelled(read) === spelled(held.text))
    if (time.startsWith('+010000')) return unless(false, read === '9999-12-31T23:59:59.999Z')
    return read === time ? unless(!/\.\d{3}0*[1-9]/.test(held.text), true) : unless(false)
  }
  if (Buffer.isBuffer(held))
    return unless(
      typeof read === 'string' &&
        (held.equals(Buffer.from(read)) || read === held.toString('hex').toUpperCase()),
    )
  if (typeof held === 'number') {
    if (isText || !Number.isFinite(held))
      return unless(typeof read === 'string' && `${Number(read)}` === `${held}`)
    // The driver rounds a long integer within JSON, and the client does not.
    if (typeof read === 'bigint') return unless(Number(read) === held)
    return unless(types.get(path) === 'boolean' ? read === (held === 1) : read === held)
  }
  if (typeof held !== 'object' || held === null) return unless(read === held)
  if (typeof read !== 'object' || read === null || Array.isArray(read) !== Array.isArray(held))
    return unless(false)
  return [...new Set([...Object.keys(held), ...Object.keys(read)])].flatMap((name) =>
    differences(held[name], read[name], types, Array.isArray(held) ? path : path ? `${path}.${name}` : name),
  )
}

/** True for a number, also within an array, that only text keeps whole. */
export function isLongNumber(held: unknown): boolean {
  if (Array.isArray(held)) return held.some(isLongNumber)
  return held instanceof Digits && exact(`${Number(held.text)}`) !== exact(held.text)
}

/** One spelling for each number. */
function exact(text: string): string {
  const [, sign, whole, fraction = '', exponent = 0] =
    /^(-?)(\d+)(?:\.(\d+))?(?:e([-+]?\d+))?$/i.exec(text) ?? []
  if (whole === undefined) return text
  const digits = (whole + fraction).replace(/^0+/, '')
  return digits === ''
    ? '0'
    : `${sign}.${digits.replace(/0+$/, '')}e${+exponent + digits.length - fraction.length}`
}

function shown(value: unknown): string {
  return inspect(value, { breakLength: Number.POSITIVE_INFINITY }).slice(0, 120)
}
