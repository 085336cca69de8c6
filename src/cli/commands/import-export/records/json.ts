/** The objects of JSON Lines or of a JSON array as records. Numbers keep their digits. */

import { Tokenizer, TokenParser, TokenType } from '@streamparser/json'
import { sourceOf } from '../../../../common/json-scan.js'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import { isObject } from '../../../../protocol/documents/change.js'
import { InvalidEntry, objectIn } from '../entry.js'
import { linesOf } from '../lines.js'
import { namesText, type Place, quoted, type SourceRecord } from './record.js'

/** A line that is no JSON fails alone. */
export async function* lineRecords(
  source: AsyncIterable<Buffer>,
  name: string,
  keyFields: readonly string[],
): AsyncGenerator<SourceRecord> {
  for await (const { number, text } of linesOf(source, name)) {
    const json = text!.trim()
    if (json !== '') yield recordOf({ line: number }, json, keyFields)
  }
}

function recordOf(place: Place, json: string, keyFields: readonly string[]): SourceRecord {
  if (json[0] !== '{') return { ...place, reason: `${quoted(json)} is not a JSON object` }
  try {
    const object = objectIn(json)
    return { ...place, json, key: keyFields.map((field) => keyPart(object, json, field)).join('/') }
  } catch (error) {
    if (!(error instanceof InvalidEntry)) throw error
    return { ...place, reason: error.message }
  }
}

/** A name with dots is a path, unless a field has that very name. */
function keyPart(object: Readonly<Record<string, unknown>>, json: string, field: string): string {
  const path = Object.hasOwn(object, field) ? [field] : field.split('.')
  const value = path.reduce<unknown>(
    (at, name) => (isObject(at) && Object.hasOwn(at, name) ? at[name] : undefined),
    object,
  )
  if (typeof value === 'string' && value !== '' && value.isWellFormed()) return value
  if (typeof value === 'boolean' || Number.isSafeInteger(value)) return String(value)
  if (typeof value === 'number') return path.reduce(sourceOf, json)
  throw new InvalidEntry(`it has no key: ${quoted(field)} ${whyNoKey(object, field, value)}`)
}

function whyNoKey(object: Readonly<Record<string, unknown>>, field: string, value: unknown): string {
  if (value === null || value === '') return 'is empty'
  if (isObject(value))
    return `is an object; name a field in it, such as ${quoted(`${field}.${Object.keys(value)[0] ?? 'id'}`)}`
  if (value !== undefined) return 'is neither a number nor valid text'
  const [list] = Object.entries(object).find(([, one]) => Array.isArray(one) && isObject(one[0])) ?? []
  const advice =
    list && /^\w+$/.test(list)
      ? `. If the records are in "${list}", import the output of jq -c '.${list}[]' FILE`
      : ''
  return `is not among its fields, ${namesText(Object.keys(object))}${advice}`
}

class ExactTokenizer extends Tokenizer {
  /** The last number, as it was written. */
  digits = ''

  protected override parseNumber(digits: string): number {
    this.digits = digits
    return 0
  }
}

/** For arrays of objects, and for objects that follow each other over several lines. Throws Fault at a syntax error. */
export async function* streamedRecords(
  source: AsyncIterable<Buffer>,
  name: string,
  keyFields: readonly string[],
): AsyncGenerator<SourceRecord> {
  const tokenizer = new ExactTokenizer({ separator: '' })
  // It only checks the grammar. The text of a record is put together from the tokens.
  const grammar = new TokenParser({ separator: '', paths: ['$.*'], keepStack: false })
  grammar.onValue = () => {}
  const found: SourceRecord[] = []
  let [line, depth, recordDepth, pendingBytes, json] = [1, 0, 0, 0, '']
  let place = { line: 0, nth: 0 }
  tokenizer.onToken = (info) => {
    grammar.write(info)
    const { token, value } = info
    if (depth === 0) recordDepth = token === TokenType.LEFT_BRACKET ? 1 : 0
    const before = depth
    if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) depth++
    if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) depth--
    if (Math.min(before, depth) < recordDepth || (depth === recordDepth && token === TokenType.COMMA)) return
    if (json === '') place = { line, nth: place.line === line ? place.nth + 1 : 1 }
    json +=
      token === TokenType.NUMBER
        ? tokenizer.digits
        : token === TokenType.STRING
          ? JSON.stringify(value)
          : value
    if (depth > recordDepth) return
    found.push(recordOf(place, json, keyFields))
    json = ''
    pendingBytes = 0
  }
  for await (const block of source) {
    pendingBytes += block.length
    try {
      for (let start = 0, end = 0; start < block.length; start = end) {
        end = block.indexOf(0x0a, start) + 1 || block.length
        tokenizer.write(block.subarray(start, end))
        if (block[end - 1] === 0x0a) line++
      }
    } catch (error) {
      yield* found
      const cause = (error as Error).message.replace(/ (at (chunk )?position|in state) .*/s, '')
      throw new Fault(`line ${line} of ${name} is not JSON: ${cause}`)
    }
    yield* found.splice(0)
    if (pendingBytes > limits.valueBytesCeiling)
      throw new Fault(
        `line ${place.line} of ${name} begins a record larger than any value can be; if it holds the records, import the output of jq -c '.FIELD[]' FILE`,
      )
  }
  if (depth > 0) throw new Fault(`line ${line} of ${name}: the file ends in the middle of its JSON`)
}
