/** Formats values for display without changing them: JSON numbers and names keep their spelling. */
import { isJson, tokensOf } from '../../common/encoding/json-scan.js'

/** The amount of text that the browser lays out at once. */
const TEXT_LETTERS = 4_000
const HEX_BYTES = 512
const HEX_A_LINE = 16

export interface Readable {
  readonly kind: 'json' | 'text' | 'bytes'
  readonly text: string
  /** There is more than `text`. */
  readonly isCut: boolean
}

export function readable(value: Uint8Array, contentType: string, contentEncoding = ''): Readable {
  const text = contentEncoding === '' ? textIn(value) : undefined
  if (text === undefined) return { kind: 'bytes', text: hex(value), isCut: value.length > HEX_BYTES }
  const isJson = /\bjson\b/i.test(contentType) || /^\s*[{[]/.test(text)
  const laidOut = isJson ? reindented(text) : undefined
  const whole = laidOut ?? text
  const isCut = whole.length > TEXT_LETTERS
  return {
    kind: laidOut === undefined ? 'text' : 'json',
    text: isCut ? whole.slice(0, TEXT_LETTERS) : whole,
    isCut,
  }
}

/** Undefined if the value is not text, or would not display faithfully. */
export function textIn(value: Uint8Array, maxBytes = value.length): string | undefined {
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
    const text = decoder.decode(value.subarray(0, maxBytes), { stream: maxBytes < value.length })
    return /[^\P{Cc}\n\r\t]/u.test(text) ? undefined : text
  } catch {
    return undefined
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
