/**
 * Reads hand-written JSON objects (RFC 8259). It accepts what JSON.parse accepts, but also reports positions, duplicate
 * members and readable errors, on every Node version.
 */
import { createRequire } from 'node:module'
import type * as Jsonc from 'jsonc-parser'

/** Loaded on first use: it takes some milliseconds, and most commands read no such file. */
const jsonc = (): typeof Jsonc => createRequire(import.meta.url)('jsonc-parser')

export interface JsonMember {
  readonly name: string
  readonly value: unknown
  /** Where its name begins, in UTF-16 code units. */
  readonly at: number
}

export class JsonSyntaxError extends Error {
  override name = 'JsonSyntaxError'
  readonly at: number
  constructor(at: number, message: string) {
    super(message)
    this.at = at
  }
}

/** The members in their order. Throws JsonSyntaxError. */
export function parseJsonObject(text: string): readonly JsonMember[] {
  checkSyntax(text)
  const root = jsonc().parseTree(text)!
  if (root.type !== 'object') throw unexpected(text, root.offset, '{')
  return root.children!.map(({ children, offset: at }) => {
    const [name, { offset, length }] = children as [Jsonc.Node, Jsonc.Node]
    return { name: name.value, value: JSON.parse(text.slice(offset, offset + length)), at }
  })
}

/** The parser recurses, and would end in a RangeError. Real configurations are far shallower. */
const DEEPEST = 32

function checkSyntax(text: string): void {
  let depth = 0
  const enter = (at: number) => {
    if (++depth > DEEPEST) throw new JsonSyntaxError(at, 'this is nested too deeply')
  }
  const leave = () => void depth--
  const onError = (code: Jsonc.ParseErrorCode, at: number) => {
    throw explained(text, at, jsonc().printParseErrorCode(code))
  }
  const visitor = {
    onObjectBegin: enter,
    onArrayBegin: enter,
    onObjectEnd: leave,
    onArrayEnd: leave,
    onError,
  }
  jsonc().visit(text, visitor, { disallowComments: true })
}

/** `at` is the start of the token that the parser refuses. */
function explained(text: string, at: number, code: string): JsonSyntaxError {
  if (/EndOfString|Character|Unicode/.test(code)) return faultInString(text, at)
  if (code === 'UnexpectedEndOfNumber') return new JsonSyntaxError(at, 'this number lacks its last digits')
  const [before, found] = [text.slice(0, at).trimEnd(), text[at]]
  if (before.endsWith(',') && (found === '}' || found === ']'))
    return new JsonSyntaxError(at, `the comma before this ${found} must go`)
  const wanted = wantedAfter(before)
  // The parser takes `true;` for one unknown word.
  const literal = wanted === VALUE && /^(true|false|null)/.exec(text.slice(at))
  return literal ? explained(text, at + literal[0].length, code) : unexpected(text, at, wanted)
}

const NAME = 'a name in double quotes'
const VALUE = 'a value'
const WANTED: Readonly<Record<string, string>> = {
  PropertyNameExpected: NAME,
  ColonExpected: 'a colon',
  ValueExpected: VALUE,
  CloseBraceExpected: 'a comma or a closing brace }',
  CloseBracketExpected: 'a comma or a closing bracket ]',
}

/** Of an unknown word the parser says only that it is invalid. Of a text that ends early, it says what is missing. */
function wantedAfter(before: string): string {
  if (before.endsWith('{')) return NAME
  if (before.endsWith('[')) return VALUE
  const errors: Jsonc.ParseError[] = []
  jsonc().parseTree(before, errors)
  return errors[0] ? WANTED[jsonc().printParseErrorCode(errors[0].error)]! : 'nothing more'
}

/** Hints for common syntax that is not JSON, by its first character. */
const FOREIGN: ReadonlyMap<string, string> = new Map([
  ...[..."'`‘’‚“”„«»"].map((quote) => [quote, 'strings need straight double quotes, "like this"'] as const),
  ...['/', '#'].map((start) => [start, 'JSON has no comments: remove this one'] as const),
])

function unexpected(text: string, at: number, wanted: string): JsonSyntaxError {
  const [found = ''] = text.slice(at)
  const instead = found === '' ? 'and the file ends' : `not ${JSON.stringify(found)}`
  return new JsonSyntaxError(at, FOREIGN.get(found) ?? `${wanted} is expected here, ${instead}`)
}

/** A string up to its closing quote, or to its first fault. */
const VALID_START = /^"(?:[ !#-[\]-\uffff]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*/

function faultInString(text: string, at: number): JsonSyntaxError {
  const end = at + VALID_START.exec(text.slice(at))![0].length
  const found = text[end]
  if (found === '\\')
    return new JsonSyntaxError(end, String.raw`a backslash is written twice, as in "C:\\data"`)
  if (found === undefined || found === '\r' || found === '\n')
    return new JsonSyntaxError(at, 'the closing double quote is missing')
  return new JsonSyntaxError(end, 'a string cannot contain a control character')
}
