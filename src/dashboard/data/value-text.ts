/** Formats values for display without changing them: JSON numbers and names keep their spelling. */
import { escaped, INVISIBLE, isJson, tokensOf } from '../../common/encoding/json-scan.js'

/** The amount of text that the browser lays out at once. */
const TEXT_LETTERS = 4_000
const HEX_BYTES = 512
const HEX_A_LINE = 16
const CONTROL = /[^\P{Cc}\n\r\t]/u

export interface Readable {
  readonly kind: 'json' | 'text' | 'bytes'
  readonly text: string
  /** There is more than `text`. */
  readonly isCut: boolean
}

export function readable(value: Uint8Array, contentType: string, contentEncoding = ''): Readable {
  const text = contentEncoding === '' ? textIn(value) : undefined
  if (text === undefined) return { kind: 'bytes', text: hex(value), isCut: value.length > HEX_BYTES }
  const mayBeJson = /\bjson\b/i.test(contentType) || /^\s*[{[]/.test(text) || CONTROL.test(text)
  const laidOut = mayBeJson ? reindented(text)?.replace(INVISIBLE, escaped) : undefined
  const whole = laidOut ?? text
  const isCut = whole.length > TEXT_LETTERS
  return {
    kind: laidOut === undefined ? 'text' : 'json',
    text: isCut ? whole.slice(0, TEXT_LETTERS) : whole,
    isCut,
  }
}

export const shownValue = cached(
  (version: { value: Uint8Array; contentType: string; contentEncoding?: string }) =>
    readable(version.value, version.contentType, version.contentEncoding),
)

/** Undefined if the value is not text. Of texts with control characters only JSON counts, where they can be escaped. */
export function textIn(value: Uint8Array): string | undefined {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value)
    return CONTROL.test(text) && !isJson(text) ? undefined : text
  } catch {
    return undefined
  }
}

/** The dashboard is drawn anew every few seconds, and must not go through a large value each time. */
export function cached<From extends object, Result>(compute: (from: From) => Result): (from: From) => Result {
  const results = new WeakMap<From, Result>()
  return (from) => {
    if (!results.has(from)) results.set(from, compute(from))
    return results.get(from)!
  }
}

function hex(value: Uint8Array): string {
  const lines: string[] = []
  for (let at = 0; at < Math.min(value.length, HEX_BYTES); at += HEX_A_LINE) {
    const bytes = [...value.subarray(at, Math.min(at + HEX_A_LINE, HEX_BYTES))]
    lines.push(bytes.map((byte) => byte.toString(16).padStart(2, '0')).join(' '))
  }
  return lines.join('\n')
}

/** Puts each JSON member on its own line, changing only whitespace. Undefined for invalid JSON. */
export function reindented(json: string): string | undefined {
  if (!isJson(json)) return undefined
  let depth = 0
  let [text, before] = ['', '']
  const line = () => `\n${'  '.repeat(depth)}`
  for (const token of tokensOf(json)) {
    const isEmpty = /[{[]/.test(before) && before.length === 1 && /^[}\]]$/.test(token)
    if (/^[}\]]$/.test(token)) {
      depth--
      if (!isEmpty) text += line()
    } else if (/^[{[]$/.test(before) || before === ',') text += line()
    text += token === ':' ? ': ' : token
    if (/^[{[]$/.test(token)) depth++
    before = token
  }
  return text
}
