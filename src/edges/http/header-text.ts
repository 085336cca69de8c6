/**
 * Texts in HTTP headers. Node's parser gives the bytes of a header as one character each (ISO 8859-1), and writes them back so; a value
 * that came through HTTP therefore keeps its bytes. One that came through another edge may hold any text, and must never break a head.
 */
import { isUtf8 } from 'node:buffer'

const NOT_PRINTABLE_ASCII = /[^\t\x20-\x7e]/
/** Of a header's value, each character a byte. */
export const BREAKS_HEAD = /[^\t\x20-\x7e\x80-\xff]/
const BEYOND_LATIN1 = /[\u0100-\uffff]/

/** The text as it may stand in a head, or undefined where it may not. Characters beyond ISO 8859-1 are written as UTF-8. */
export function asHeader(text: string): string | undefined {
  if (!NOT_PRINTABLE_ASCII.test(text)) return text
  const bytes = BEYOND_LATIN1.test(text) ? Buffer.from(text, 'utf8').toString('latin1') : text
  return BREAKS_HEAD.test(bytes) ? undefined : bytes
}

/** A header's text for people: read as UTF-8 where its bytes are that, as most clients send it. */
export function asText(header: string): string {
  if (!NOT_PRINTABLE_ASCII.test(header) || BEYOND_LATIN1.test(header)) return header
  const bytes = Buffer.from(header, 'latin1')
  return isUtf8(bytes) ? bytes.toString('utf8') : header
}

/**
 * The same text for whoever keeps it. V8 makes the text of a header a view of the whole head it was cut from (whole/head.ts), up to 64 KiB with all that the client said,
 * which would stay in memory with it.
 */
export function toKeep(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1')
}

const DAY_MS = 86_400_000
let lastDay = Number.NaN
/** `Wed, 23 Dec 2026 `, as toUTCString begins on any moment of that day. */
let lastDayText = ''

/** A time as RFC 9110, section 5.6.7 wants it. A date is a hundredth of a get for V8 to write, and most versions are of the same day as the last. */
export function httpDate(wallMs: number): string {
  const day = Math.floor(wallMs / DAY_MS)
  if (day !== lastDay) {
    lastDayText = new Date(wallMs).toUTCString().slice(0, -'00:00:00 GMT'.length)
    lastDay = day
  }
  const seconds = Math.floor((wallMs - day * DAY_MS) / 1000)
  const minutes = Math.floor(seconds / 60)
  return `${lastDayText}${TWO_DIGITS[Math.floor(minutes / 60)]}:${TWO_DIGITS[minutes % 60]}:${TWO_DIGITS[seconds % 60]} GMT`
}

const TWO_DIGITS = Array.from({ length: 60 }, (_, number) => String(number).padStart(2, '0'))

export const META_PREFIX = 'rotunda-meta-'
