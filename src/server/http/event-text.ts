/** The text of server-sent events (HTML standard, section 9.2). */
import type { ErrorCode } from '../../common/errors.js'
import { EVENT_STREAM } from './accept.js'
import type { HeaderList } from './types.js'

/** Line ends for Python's `splitlines` and other readers, which JSON does not escape. */
const UNICODE_LINE_ENDS = /[\u0085\u2028\u2029]/g
/** Like any text that is no cursor, it leads to a `restart`. */
const UNUSABLE_ID = '0'

export function eventHeaders(): HeaderList {
  return [
    // Events are always UTF-8, but Python's requests reads text without a charset as Latin-1.
    ...['Content-Type', `${EVENT_STREAM}; charset=utf-8`, 'X-Content-Type-Options', 'nosniff'],
    // Proxies that compress would hold events back.
    ...['Cache-Control', 'no-store, no-transform'],
  ]
}

/**
 * The first block of a stream. `retryMs`: how soon an `EventSource` connects again. It repeats the id from which the
 * client goes on, because a stream begins with an empty id, and each blank line makes that the client's last one.
 */
export function openingText(retryMs: number, id: string | undefined): string {
  const idLine = id ? `id: ${/^[!-~]+$/.test(id) ? id : UNUSABLE_ID}\n` : ''
  return `retry: ${retryMs}\n${idLine}\n`
}

/** JSON without any kind of line end, so that a user's text cannot begin another event. */
export function oneLineJson(data: unknown): string {
  return JSON.stringify(data).replace(
    UNICODE_LINE_ENDS,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

export function eventText(name: string, data: unknown): string {
  return eventOfJson(name, oneLineJson(data), undefined)
}

/** `json` comes from `oneLineJson`. */
export function eventOfJson(name: string, json: string, id: string | undefined): string {
  return `event: ${name}\n${id === undefined ? '' : `id: ${id}\n`}data: ${json}\n\n`
}

/** The last event of a stream. */
export function errorEventText(code: ErrorCode, message: string, reason?: string): string {
  return eventText('error', { type: 'error', code, message, reason })
}
