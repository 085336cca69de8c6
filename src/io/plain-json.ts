import { escaped, INVISIBLE } from '../common/encoding/json-scan.js'

/** Escapes invisible characters, so that JSON with untrusted text is safe to print. */
export function plainJson(json: string): string {
  return json.replace(INVISIBLE, escaped)
}

/** Formats any key for one line, without control characters. */
export function shownKey(bucket: string, key: string): string {
  const path = `${bucket}/${key}`
  return /^[\p{L}\p{N}\p{P}\p{S}\p{M} ]+$/u.test(path) ? path : plainJson(JSON.stringify(path))
}

/** Parses JSON whose syntax errors need no explanation. */
export function jsonOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text) ?? undefined
  } catch {
    return undefined
  }
}
