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
  const whole = laidOut(value, contentType, contentEncoding)
  if (whole === undefined)
    return { kind: 'bytes', text: hex(value.subarray(0, HEX_BYTES)), isCut: value.length > HEX_BYTES }
  return {
    kind: whole.kind,
    text: whole.text.slice(0, TEXT_LETTERS),
    isCut: whole.text.length > TEXT_LETTERS,
  }
}

/** Undefined for bytes. */
function laidOut(
  value: Uint8Array,
  contentType: string,
  contentEncoding: string,
): Omit<Readable, 'isCut'> | undefined {
  const text = contentEncoding === '' ? textIn(value) : undefined
  if (text === undefined) return undefined
  const mayBeJson = /\bjson\b/i.test(contentType) || /^\s*[{[]/.test(text) || CONTROL.test(text)
  const json = mayBeJson ? reindented(text)?.replace(INVISIBLE, escaped) : undefined
  return json === undefined ? { kind: 'text', text } : { kind: 'json', text: json }
}

interface Stored {
  readonly value: Uint8Array
  readonly contentType: string
  readonly contentEncoding?: string
}

/** As it is shown, but not cut. Undefined for bytes. */
export function wholeText({ value, contentType, contentEncoding = '' }: Stored): string | undefined {
  return laidOut(value, contentType, contentEncoding)?.text
}

export const shownValue = cached((version: Stored) =>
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
  for (let at = 0; at < value.length; at += HEX_A_LINE) {
    const bytes = [...value.subarray(at, at + HEX_A_LINE)]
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
