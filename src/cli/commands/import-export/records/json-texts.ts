/** Cuts JSON Lines or a JSON array into the texts of their records. */
import { StringDecoder } from 'node:string_decoder'
import { withoutSpaces } from '../../../../common/encoding/json-scan.js'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import { JsonSyntaxError, parseJsonObject } from '../../../json-object.js'
import { linesOf } from '../lines.js'
import { lineBreaksIn, type Place, quoted, type SourceRecord } from './record.js'

/** `parsed` is given if the text has been parsed already. */
export type ToRecord = (place: Place, json: string, parsed?: unknown) => SourceRecord

/** A line that is no JSON fails alone. */
export async function* lineRecords(
  source: AsyncIterable<Buffer>,
  name: string,
  toRecord: ToRecord,
): AsyncGenerator<SourceRecord> {
  for await (const { number, text } of linesOf(source, name)) {
    const json = text!.trim()
    if (json !== '') yield toRecord({ line: number }, json)
  }
}

/** For arrays of objects, and for objects that follow each other over several lines. Throws Fault at a syntax error. */
export async function* streamedRecords(
  source: AsyncIterable<Buffer>,
  name: string,
  toRecord: ToRecord,
): AsyncGenerator<SourceRecord> {
  const [decoder, cutter] = [new StringDecoder(), new Cutter(name)]
  for await (const block of source)
    for (const { place, json, parsed } of cutter.cut(decoder.write(block)))
      yield toRecord(place, json, parsed)
  cutter.end()
}

/** Between records. Files that were joined have byte-order marks there. */
const SPACE = ' \t\r\n\ufeff'
const AFTER_SCALAR = `${SPACE},]}`

/** Finds where each record ends, by its brackets. `JSON.parse` checks all that lies within. */
class Cutter {
  readonly #name: string
  #line = 1
  #place = { line: 0, nth: 0 }
  /** What came last in the array of records. Undefined outside of one. */
  #last: '[' | ',' | 'record' | undefined
  /** The part of a record that earlier blocks held. Undefined between records. */
  #begun: string | undefined
  #depth = 0
  #isInString = false
  #isEscaped = false

  constructor(name: string) {
    this.#name = name
  }

  *cut(text: string) {
    for (let at = 0; at < text.length;) {
      if (this.#begun === undefined && !this.#begins(text[at]!)) {
        at++
        continue
      }
      const end = this.#endOfRecord(text, at)
      const json = (this.#begun ?? '') + text.slice(at, end)
      this.#begun = end === undefined ? json : undefined
      if (end !== undefined)
        yield { place: this.#place, parsed: this.#parsed(json), json: withoutSpaces(json) }
      else if (json.length > limits.valueBytesCeiling)
        throw new Fault(
          `line ${this.#place.line} of ${this.#name} begins a record that is never closed, or larger than any value can be; if it holds the records, import the output of jq -c '.FIELD[]' FILE, or if its names are the keys, that of jq -c 'to_entries[]' FILE without --key-field`,
        )
      at = end ?? text.length
    }
  }

  end(): void {
    if (this.#begun === undefined && this.#last === undefined) return
    const line = this.#begun === undefined ? this.#line : this.#place.line
    throw new Fault(`line ${line} of ${this.#name}: the file ends in the middle of its JSON`)
  }

  /** Takes a character between records. True if it is the first of the next one. */
  #begins(char: string): boolean {
    const [last, line] = [this.#last, this.#line]
    if (char === '\n') this.#line++
    if (SPACE.includes(char)) return false
    if (char === '[' && last === undefined) this.#last = char
    else if (char === ',' && last === 'record') this.#last = char
    else if (char === ']' && (last === '[' || last === 'record')) this.#last = undefined
    else if (last === 'record' || AFTER_SCALAR.includes(char))
      this.#fail(
        line,
        `${last === 'record' ? 'a comma or ]' : 'a record'} is expected here, not ${quoted(char)}`,
      )
    else {
      this.#last &&= 'record'
      this.#place = { line, nth: this.#place.line === line ? this.#place.nth + 1 : 1 }
      return true
    }
    return false
  }

  /** Undefined if the record goes on in the next block. */
  #endOfRecord(text: string, start: number): number | undefined {
    for (let at = start; at < text.length; at++) {
      const char = text[at]!
      if (this.#isInString) {
        // A quote is missing. The parser will say so.
        if (char === '\n') return at
        this.#isInString = this.#isEscaped || char !== '"'
        this.#isEscaped = !this.#isEscaped && char === '\\'
      } else if (char === '"') this.#isInString = true
      else if (char === '{' || char === '[') this.#depth++
      else if (this.#depth === 0 && AFTER_SCALAR.includes(char)) return at
      else if (char === '\n') this.#line++
      else if ((char === '}' || char === ']') && --this.#depth === 0) return at + 1
    }
    return undefined
  }

  #parsed(json: string): unknown {
    try {
      return JSON.parse(json)
    } catch {
      const { at, message } = syntaxErrorIn(json)
      this.#fail(this.#place.line + lineBreaksIn(json.slice(0, at)), message)
    }
  }

  #fail(line: number, cause: string): never {
    throw new Fault(`line ${line} of ${this.#name} is not JSON: ${cause}`)
  }
}

function syntaxErrorIn(json: string): JsonSyntaxError {
  try {
    parseJsonObject(json)
  } catch (error) {
    if (error instanceof JsonSyntaxError) return error
  }
  return new JsonSyntaxError(0, quoted(json))
}
