/**
 * JSON whose numbers are not rounded. Programs in other languages send ids of 64 bits, and `JSON.parse` would take
 * 1234567890123456789 and its neighbours for one number.
 */
import { STRING_OR_NUMBER } from '../../../common/encoding/json-scan.js'

/** A number that would come out of a float with other digits. */
export class ExactNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  /** So it is not taken for a JSON object. */
  get [Symbol.toStringTag](): string {
    return 'ExactNumber'
  }

  /** The nearest float. */
  valueOf(): number {
    return Number(this.text)
  }
}

/** A float keeps 15 digits, unless its exponent has three. */
const MAY_BE_ROUNDED = /\d[\d.]{15}|\d[eE][+-]?\d{3}/
/** The same in JSON. It looks only where a number can begin, so hashes and ids in texts seldom cause a second pass. */
const MAY_HOLD_ROUNDED = /(?:^|[:,[])\s*-?\d(?:[\d.]{15}|[\d.]{0,14}[eE][+-]?\d{3})/

/** `JSON.parse`, with an ExactNumber for each number that it would round. Throws SyntaxError. */
export function parseExact(json: string): unknown {
  const rounded = JSON.parse(json)
  if (!MAY_HOLD_ROUNDED.test(json)) return rounded
  const exact: ExactNumber[] = []
  // The second parse has each such number's position in `exact`, as a text, where the first has a number.
  const marked = json.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') || survives(token) ? token : `"${exact.push(new ExactNumber(token)) - 1}"`,
  )
  if (exact.length === 0) return rounded
  type Container = Record<string, unknown>
  const top: Container = { rounded }
  const open: [Container, Container][] = [[top, { rounded: JSON.parse(marked) }]]
  for (const [own, other] of open) {
    for (const [name, value] of Object.entries(own)) {
      if (typeof value === 'object' && value !== null)
        open.push([value as Container, other[name] as Container])
      else if (typeof value !== typeof other[name]) own[name] = exact[Number(other[name])]
    }
  }
  return top.rounded
}

/** `JSON.stringify` for JSON that may hold ExactNumbers and bigints. */
export function stringifyExact(json: unknown): string {
  if (!holdsExact(json)) return JSON.stringify(json)
  if (json instanceof ExactNumber) return json.text
  if (typeof json === 'bigint') return String(json)
  if (Array.isArray(json)) return `[${json.map(stringifyExact).join(',')}]`
  const entries = Object.entries(json as object)
  return `{${entries.map(([name, value]) => `${JSON.stringify(name)}:${stringifyExact(value)}`).join(',')}}`
}

function holdsExact(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return typeof json === 'bigint'
  if (Array.isArray(json)) return json.some(holdsExact)
  for (const name in json) if (holdsExact(json[name as never])) return true
  return json instanceof ExactNumber
}

/** True if the number is a float, in its shortest spelling or with the 17 digits that C prints. */
export function isFloat(number: string): boolean {
  return survives(number) || digitsOf(number) === digitsOf(Number(number).toPrecision(17))
}

function survives(number: string): boolean {
  return !MAY_BE_ROUNDED.test(number) || digitsOf(number) === digitsOf(String(Number(number)))
}

/** The significant digits. A number and its nearest float are equal if these are. */
function digitsOf(number: string): string {
  const digits = number.split(/[eE]/)[0]!.replace(/[-.]/g, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^0+/, '')
}
