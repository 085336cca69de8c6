/** When two forms are certainly one value. A backfill replaces the one with the other, and nodes recognise it by this rule. */
import { parseTime } from '../encoding/iso-time.js'
import { isDate, isFields } from './realms.js'

const WORDS = { true: /^(1|t|true|y|yes|on)$/i, false: /^(0|f|false|n|no|off)$/i }

/** NaN unless it is a decimal number, or the text of one, that a float holds with all its digits. */
function numberIn(value: unknown): number {
  const text = typeof value === 'string' || typeof value === 'number' ? `${value}`.trim() : ''
  const isShortFraction = /^[+-]?\d*\.\d+$/.test(text) && text.replace(/\D|0+$/g, '').length <= 15
  return isShortFraction || (/^[+-]?\d+$/.test(text) && Number.isSafeInteger(+text)) ? +text : Number.NaN
}

/** NaN unless it is a time that a Date holds whole. A time of day without a zone means another time on each machine. */
export function timeIn(value: unknown): number {
  if (typeof value === 'number' || isDate(value)) return +value
  const isWhole = typeof value === 'string' && !/[.,]\d{3}0*[1-9]/.test(value)
  return (isWhole ? parseTime(value) : undefined) ?? Number.NaN
}

/**
 * True if `after` has all that `before` has. It may have more fields, texts in another case or with other outer spaces,
 * and numbers, booleans and times in another form.
 */
export function keepsValue(before: unknown, after: unknown): boolean {
  if (before === after || before === undefined) return true
  if (Array.isArray(before) && Array.isArray(after))
    return before.length === after.length && before.every((one, at) => keepsValue(one, after[at]))
  if (isFields(before) && isFields(after))
    return Object.keys(before).every(
      (name) => Object.hasOwn(after, name) && keepsValue(before[name], after[name]),
    )
  if (timeIn(before) === timeIn(after)) return true
  if (typeof after === 'boolean')
    return typeof before !== 'object' && WORDS[`${after}`].test(`${before}`.trim())
  if (typeof before === 'string' && typeof after === 'string')
    return before.trim().toLowerCase() === after.trim().toLowerCase()
  return numberIn(before) === numberIn(after)
}
