/** Joins the values of `--key-field` to a key. */
import { UsageError } from '../../../../config/errors.js'
import { InvalidEntry } from '../entry.js'
import type { RecordOptions } from './options.js'
import { quoted } from './record.js'

const DIGITS = /^\d+$/

/** The function throws InvalidEntry for a value that `--pad` cannot pad. */
export function keyJoiner({
  keyField,
  pad = [],
  notes,
  dialect,
}: RecordOptions): (parts: string[]) => string {
  const widths = new Map(pad)
  for (const field of widths.keys())
    if (!keyField.includes(field))
      throw new UsageError(`--pad names ${quoted(field)}, which is no --key-field`)
  const [twice] = pad.find(([field, width]) => widths.get(field) !== width) ?? []
  if (twice !== undefined) throw new UsageError(`--pad gives ${quoted(twice)} two widths: give one`)
  /** Of the key's last field so far. A leading zero marks a code, which padding could make equal to another. */
  let [areNumbers, fewestDigits, mostDigits] = [true, Number.POSITIVE_INFINITY, 0]

  function checkOrder(part: string, field: string): void {
    areNumbers &&= /^(0|[1-9]\d{0,19})$/.test(part)
    fewestDigits = Math.min(fewestDigits, part.length)
    mostDigits = Math.max(mostDigits, part.length)
    notes.pad = areNumbers && fewestDigits < mostDigits ? `${field}:${mostDigits < 9 ? 10 : 20}` : undefined
  }

  function padded(part: string, at: number): string {
    const field = keyField[at]!
    const width = widths.get(field)
    if (width !== undefined) {
      if (DIGITS.test(part) && part.length <= width) return part.padStart(width, '0')
      throw new InvalidEntry(
        `${quoted(part)} in ${quoted(field)} is not a whole number of up to ${width} digits, as --pad needs`,
        'give --pad more digits, or leave it out',
      )
    }
    // The fields before the last name a tenant or the like, whose order seldom matters.
    if (at < keyField.length - 1) {
      if (part.includes('/'))
        notes.once(
          'slash',
          () =>
            `${quoted(part)} in ${quoted(field)} has a slash, so a listing or a token for ${quoted(`${part.split('/')[0]}/`)} includes its keys`,
        )
    } else if (dialect !== 'rotunda') checkOrder(part, field)
    return part
  }

  return (parts) => parts.map(padded).join('/')
}
