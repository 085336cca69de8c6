/** Keys of other libraries, which know no limit of length. */
import { limits } from '../common/limits.js'
import { sha256 } from './sha-256.js'

const encoder = new TextEncoder()

/** A key that is too long keeps its beginning, and so its namespace, and ends in its SHA-256. */
export function storedKey(key: string): string {
  // A UTF-16 unit takes at most three bytes.
  if (key.length * 3 <= limits.keyBytes) return key
  const bytes = encoder.encode(key)
  if (bytes.length <= limits.keyBytes) return key
  const suffix = `#${sha256(bytes)}`
  const { read } = encoder.encodeInto(key, new Uint8Array(limits.keyBytes - suffix.length))
  return key.slice(0, read) + suffix
}

/** Like `storedKey`, for any text from a request: also an empty one, or one with half of a surrogate pair. */
export function anyKey(key: string): string {
  // The escape character is escaped too, so that different keys stay different.
  const escaped = key.replace(/[\p{Surrogate}\ufffd]/gu, (unit) => `\ufffd${unit.charCodeAt(0).toString(16)}`)
  return storedKey(escaped || '\ufffd')
}
