/** The cells of `--numbers`, as spreadsheets write them. They become JSON digit by digit, so no long number is rounded. */

import { ExactNumber, isFloat, parseExact } from '../../../../protocol/documents/encoding/exact-numbers.js'

export type DecimalMark = 'point' | 'comma'

/** As JSON and databases write it. A leading zero marks a code. */
export const PLAIN_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/
/** Databases have these numbers, and JSON has not. */
export const NOT_FINITE = /^[-+]?(nan|inf|infinity)$/i
/** False for JSON whose numbers all fit a float. */
export const MAY_HAVE_LONG_NUMBER = /\d[\d.]{15}|\d[eE][-+]?\d{3}/

export function isBeyondJson(text: string): boolean {
  return NOT_FINITE.test(text) || (PLAIN_NUMBER.test(text) && !Number.isFinite(Number(text)))
}

/** True if a reader in JavaScript gets another number. Some programs write a float with 17 digits or more, which it keeps. */
export function isRounded(number: string): boolean {
  if (!MAY_HAVE_LONG_NUMBER.test(number) || !(parseExact(number) instanceof ExactNumber)) return false
  return !/[.eE]/.test(number) || !(isFloat(number) || isLongFloat(number))
}

/** SQLite writes the float 0.99 as 0.98999999999999999111. Its first 18 digits are reliable. */
function isLongFloat(number: string): boolean {
  const digitsOf = (text: string) => BigInt(text.replace(/^[-0.]+|e.*|\D/gi, '').padEnd(21, '0'))
  const [given, exact] = [digitsOf(number), digitsOf(Number(number).toPrecision(21))]
  const error = given > exact ? given - exact : exact - given
  return error * 10n ** 18n < exact
}

/** Thousands may be grouped by the other mark, a space or an apostrophe. */
function syntax(mark: string, other: string): RegExp {
  const grouped = String.raw`[1-9]\d{0,2}(?:[${other}\s'’]\d{2,3})*[${other}\s'’]\d{3}`
  return new RegExp(String.raw`^([-+−]?)(?=[${mark}]?\d)(\d*|${grouped})(?:[${mark}](\d*))?([eE][-+]?\d+)?$`)
}

const SYNTAX = { point: syntax('.', ','), comma: syntax(',', '.') }

/** The cell as a JSON number; undefined if it is none with this mark. */
export function numberIn(cell: string, mark: DecimalMark): string | undefined {
  const [, sign, whole, fraction, exponent = ''] = SYNTAX[mark].exec(cell) ?? []
  if (whole === undefined) return undefined
  const digits = whole.replace(/\D/g, '').replace(/^0+/, '') || '0'
  const json = `${sign === '' || sign === '+' ? '' : '-'}${digits}${fraction ? `.${fraction}` : ''}${exponent}`
  return Number.isFinite(Number(json)) ? json : undefined
}

/** The mark that this cell proves. `1,5` proves the comma; `15` and `1,500` prove nothing. */
export function markOf(cell: string): DecimalMark | undefined {
  const [isPoint, isComma] = [SYNTAX.point.test(cell), SYNTAX.comma.test(cell)]
  if (isPoint === isComma) return undefined
  return isPoint ? 'point' : 'comma'
}
